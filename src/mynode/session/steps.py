"""Building blocks for the steps of a statement: effects that check the type of their answer, and the format in which
the outcome table stores results.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator, Sequence
from dataclasses import astuple, dataclass
from typing import Final, TypeAlias, TypeVar, assert_never

import msgpack

from mynode.base.errors import ErrorSubject, MyNodeError, OutcomeUnknownError
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, SessionId, Version
from mynode.base.limits import (
    KIB,
    MAX_READ_SET_BYTES,
    MAX_STORED_RESULT_BYTES,
    MAX_TRANSACTION_BYTES,
    WRITES_PART_BYTES,
)
from mynode.base.pausing import pause_if_due
from mynode.base.remote_errors import RemoteError, error_from_wire
from mynode.base.sql_errors import ProgramLimitExceededError, SqlError
from mynode.machine.commands import Command, PartCommand, TransactionCommand
from mynode.machine.outcomes import Committed, Outcome, Refused
from mynode.mvcc.keyspace import Areas
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import Write as KeyWrite
from mynode.relation.records import decode_record, encode_record
from mynode.session.api import ColumnInfo, Completion, Notice, Row, StatementRequest
from mynode.session.effects import (
    Answer,
    GoFirst,
    HeadStart,
    OpenFreshView,
    OpenView,
    Propose,
    RunInLane,
    SessionEffect,
)
from mynode.session.lane_api import LaneAnswer, LaneRefusal, LaneSettled
from mynode.sql.engine import ParsedStatement
from mynode.values.packing import pack

T = TypeVar("T")
Steps: TypeAlias = Generator[SessionEffect, Answer, T]

_MOST_AT_ONCE_BYTES: Final = MAX_TRANSACTION_BYTES - MAX_READ_SET_BYTES - MAX_STORED_RESULT_BYTES - KIB
"""Writes of this size fit into one entry, whatever the transaction has read and returns."""


def open_view(effect: OpenView | OpenFreshView) -> Steps[ReadView]:
    """Open a view of the data."""
    answer = yield effect
    if not isinstance(answer, ReadView):
        raise AssertionError(f"{effect} was answered with {answer}")
    return answer


@dataclass(slots=True)
class Write:
    """A statement outside a transaction that has no outcome yet.

    Attributes:
        request: as the client sent it.
        parsed: its statement.
        floor: a version from before the first attempt at the statement.
        numbers: the session's `last_numbers` before the statement. Every attempt starts with them.
        is_retry: whether an earlier attempt may have an unknown outcome.
        is_unsure: whether this request itself has made such an attempt.
        areas: what the attempts that ended in a conflict have read.
    """

    request: StatementRequest
    parsed: ParsedStatement
    floor: Version
    numbers: dict[int, int]
    is_retry: bool
    is_unsure: bool = False
    areas: Areas = frozenset()


class WriteResult(Frozen):
    """The result of a statement that writes. `columns` and `rows` are those of RETURNING."""

    completion: Completion
    columns: tuple[ColumnInfo, ...] = ()
    rows: tuple[Row, ...] | list[Row] = ()

    def check_size(self) -> None:
        """Check that the outcome table can store the result. Raises `ProgramLimitExceededError`."""
        if self.rows and len(encode_result(self)) > MAX_STORED_RESULT_BYTES:
            raise ProgramLimitExceededError(
                f"the rows returned are over the limit of {MAX_STORED_RESULT_BYTES} bytes",
                hint="Return fewer rows, or run it in a transaction.",
            )


class Done(Frozen):
    """The result of a statement that this session has run and committed itself. So it need not be decoded.

    Attributes:
        version: the version in which it is committed.
    """

    result: WriteResult
    version: Version


def propose(
    session: SessionId,
    sequence: int,
    floor: Version,
    transaction: Transaction,
    answer: WriteResult | SqlError,
    head_start: HeadStart | None = None,
) -> Steps[Outcome]:
    """Propose what a transaction has read and written, with the answer for the client.

    If the answer is an error, only the answer is stored, in the outcome table.
    """
    writes = () if isinstance(answer, SqlError) else transaction.writes.in_order()
    parts: list[LogIndex] = []
    if writes and transaction.writes.size_bytes > _MOST_AT_ONCE_BYTES:
        for part in _parts(writes):
            outcome = yield from propose_command(PartCommand(part))
            if not isinstance(outcome, Committed):
                return outcome
            parts.append(outcome.version)
        writes = ()
    return (
        yield from propose_command(
            TransactionCommand(
                session=session,
                sequence=sequence,
                floor=floor,
                view=transaction.version,
                reads=transaction.reads,
                writes=writes,
                result=encode_result(answer),
                parts=tuple(parts),
            ),
            head_start,
        )
    )


def _parts(writes: Sequence[KeyWrite]) -> Iterator[tuple[KeyWrite, ...]]:
    """The writes in parts of about `limits.WRITES_PART_BYTES`."""
    start = size = 0
    for end, (key, value) in enumerate(writes, 1):
        size += len(key) + len(value or b"")
        if size >= WRITES_PART_BYTES or end == len(writes):
            pause_if_due()
            yield tuple(writes[start:end])
            start, size = end, 0


def propose_command(command: Command, head_start: HeadStart | None = None) -> Steps[Outcome]:
    """Propose an entry. Returns its outcome."""
    outcome = yield Propose(command, head_start)
    if not isinstance(outcome, Outcome):
        raise AssertionError(f"a proposal was answered with {outcome}")
    return outcome


def go_first(reads: Areas) -> Steps[HeadStart]:
    """Wait for precedence: while it lasts, no other statement writes where this one reads.

    Args:
        reads: what it will probably read; see `ReadSet.areas`.
    """
    head_start = yield GoFirst(reads)
    if not isinstance(head_start, HeadStart):
        raise AssertionError(f"GoFirst was answered with {head_start}")
    return head_start


def run_in_lane(request: StatementRequest) -> Steps[LaneAnswer]:
    """Send a statement to the hot lane."""
    answer = yield RunInLane(request)
    if not isinstance(answer, LaneSettled | LaneRefusal):
        raise AssertionError(f"RunInLane was answered with {answer}")
    return answer


def encode_result(answer: WriteResult | SqlError) -> bytes:
    """Encodes an answer for the outcome table as a msgpack array:

    | answer    | array                                                                       |
    |-----------|-----------------------------------------------------------------------------|
    | no rows   | [tag, rows affected]                                                        |
    | rows      | [tag, rows affected, columns: [[name, type name], …], rows: [record, …]]    |
    | error     | [sqlstate, message, position, hint, detail], then the fields of its subject |

    If the statement ran more than once, [rows affected, runs] replaces the rows affected. If there are notices, that
    element is [rows affected, runs, notices: [the fields of each, ...]].
    """
    match answer:
        case WriteResult():
            done = answer.completion
            is_plain = done.runs == 1 and not done.notices
            counts = done.rows_affected if is_plain else (done.rows_affected, done.runs, *_packable(done.notices))
            if not answer.columns:
                return pack((done.tag, counts))
            shape = [(column.name, column.type_name) for column in answer.columns]
            return pack((done.tag, counts, shape, [encode_record(row) for row in answer.rows]))
        case SqlError():
            subject = () if answer.subject is None else (astuple(answer.subject),)
            return pack((answer.sqlstate, answer.message, answer.position, answer.hint, answer.detail, *subject))
        case _:
            assert_never(answer)


def decode_result(result: bytes) -> WriteResult | MyNodeError:
    """Decodes what `encode_result` returns."""
    match msgpack.unpackb(result):
        case [tag, counts]:
            return WriteResult(_completion(tag, counts))
        case [tag, counts, shape, records]:
            columns = tuple(ColumnInfo(name, type_name) for name, type_name in shape)
            return WriteResult(_completion(tag, counts), columns, list(map(decode_record, records)))
        case [sqlstate, message, position, hint, detail, *subject]:
            about = ErrorSubject(*subject[0]) if subject else None
            error = error_from_wire(sqlstate, message, position=position, hint=hint, detail=detail, subject=about)
            if isinstance(error, SqlError):
                return error
            # RAISE can give any code to an error, also one that means a bug or a stopping node.
            return RemoteError(message, sqlstate=sqlstate, position=position, hint=hint, detail=detail, subject=about)
        case other:
            raise AssertionError(f"an outcome of {len(other)} elements")


def _packable(notices: tuple[Notice, ...]) -> tuple[list[tuple[str | None, ...]], ...]:
    return ([notice.packed() for notice in notices],) if notices else ()


def _completion(tag: str, counts: int | tuple[int, int] | tuple[int, int, list[list[str]]]) -> Completion:
    match counts:
        case int():
            return Completion(tag, counts)
        case [rows_affected, runs]:
            return Completion(tag, rows_affected, runs)
        case [rows_affected, runs, notices]:
            return Completion(tag, rows_affected, runs, tuple(Notice(*notice) for notice in notices))


def is_forgotten(outcome: Outcome) -> bool:
    """Whether the entry was refused because the outcome table may have forgotten an earlier attempt.

    Nothing was written.
    """
    return isinstance(outcome, Refused) and outcome.sqlstate == OutcomeUnknownError.sqlstate
