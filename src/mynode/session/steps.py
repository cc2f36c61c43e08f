"""Building blocks for the steps of a statement, and the format in which the outcome table stores results."""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import astuple
from functools import lru_cache

import msgpack

from mynode.base.caches import cached
from mynode.base.errors import ErrorSubject, MyNodeError, QueryCanceledError, ReserveError
from mynode.base.frozen import Frozen
from mynode.base.remote_errors import RemoteError, error_from_wire
from mynode.base.sql_errors import SqlError
from mynode.machine.commands import TransactionCommand
from mynode.machine.outcomes import Committed, Conflicted, Outcome, Refused
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.view import ReadView
from mynode.relation.records import decode_record, encode_record
from mynode.session.api import ColumnInfo, Completion, Notice, Row
from mynode.session.effects import Answer, OpenView, SessionEffect
from mynode.transactions.coordinator import Submission
from mynode.transactions.effects import open_view as open_view
from mynode.transactions.effects import propose_command as propose_command
from mynode.values.packing import pack

type Steps[T] = Generator[SessionEffect, Answer, T]


class WriteResult(Frozen):
    """The result of a statement that writes. `columns` and `rows` are those of RETURNING."""

    completion: Completion
    columns: tuple[ColumnInfo, ...] = ()
    rows: tuple[Row, ...] | list[Row] = ()


def store_error(
    submission: Submission, error: MyNodeError, view: ReadView, *reads: bytes, is_clean_up: bool = False
) -> Steps[Outcome]:
    """Make an error the statement's outcome, unless it has one. From then on, no attempt at it can be applied.

    The entry conflicts if one of the keys in `reads` has changed since the view.
    """
    session, sequence, floor = submission.session, submission.sequence, submission.floor
    read = ReadSet(dict.fromkeys(reads))
    command = TransactionCommand(session, sequence, floor, view.version, read, (), encode_result(error))
    return (yield from propose_command(command, is_clean_up=is_clean_up))


def conclusively[T](submission: Submission, steps: Steps[T]) -> Steps[T | Committed | Refused]:
    """Run the steps that commit a statement, so that an error means that it was not executed.

    If they fail while an entry of the statement may still be applied, the log decides between the error and that entry.
    Without an answer from the log, the error is raised with `submission.is_unsure` still set.
    """
    try:
        outcome: T | Committed | Refused = yield from steps
    except (SqlError, QueryCanceledError, ReserveError) as error:
        if not submission.is_unsure:
            raise
        stored = yield from store_error(submission, error, (yield from open_view(OpenView(0))), is_clean_up=True)
        if isinstance(stored, Conflicted):
            raise
        outcome = stored
    submission.is_unsure = False
    return outcome


def encode_result(answer: WriteResult | MyNodeError) -> bytes:
    """Encodes an answer for the outcome table as a msgpack array:

    | answer    | array                                                                       |
    |-----------|-----------------------------------------------------------------------------|
    | no rows   | [tag, rows affected]                                                        |
    | rows      | [tag, rows affected, columns: [[name, type name], …], rows: [record, …]]    |
    | error     | [sqlstate, message, position, hint, detail], then the fields of its subject |

    The context of an error in a routine follows its subject, whose fields are all nil if it has none.
    If the statement ran more than once, [rows affected, runs] replaces the rows affected. If there are notices, that
    element is [rows affected, runs, notices: [the fields of each, ...]].
    """
    if not isinstance(answer, WriteResult):
        more: tuple[object, ...] = () if answer.subject is None else (astuple(answer.subject),)
        if answer.context is not None:
            more = astuple(answer.subject or ErrorSubject(schema=None)), answer.context
        return pack((answer.sqlstate, answer.message, answer.position, answer.hint, answer.detail, *more))
    done = answer.completion
    is_plain = done.runs == 1 and not done.notices
    counts = done.rows_affected if is_plain else (done.rows_affected, done.runs, *_packable(done.notices))
    if not answer.columns:
        return _tag_only(done.tag, done.rows_affected) if is_plain else pack((done.tag, counts))
    shape = [(column.name, column.type_name) for column in answer.columns]
    return pack((done.tag, counts, shape, [encode_record(row) for row in answer.rows]))


@lru_cache(256)
def _tag_only(tag: str, rows_affected: int) -> bytes:
    return pack((tag, rows_affected))


def decode_result(result: bytes) -> WriteResult | MyNodeError:
    """Decodes what `encode_result` returns."""
    match msgpack.unpackb(result, use_list=False):
        case [tag, counts]:
            return WriteResult(_completion(tag, counts))
        case [tag, counts, shape, records]:
            return WriteResult(_completion(tag, counts), _columns(shape), list(map(decode_record, records)))
        case [sqlstate, message, position, hint, detail, *more]:
            about = ErrorSubject(*more[0]) if more and any(more[0]) else None
            error = error_from_wire(sqlstate, message, position=position, hint=hint, detail=detail, subject=about)
            if not isinstance(error, SqlError):
                # RAISE can give any code to an error, also one that means a bug or a stopping node.
                error = RemoteError(
                    message, sqlstate=sqlstate, position=position, hint=hint, detail=detail, subject=about
                )
            error.context = more[1] if len(more) > 1 else None
            return error
        case other:
            raise AssertionError(f"an outcome of {len(other)} elements")


@cached(12)  # A connection keeps its encoders for as long as it gets the same object.
def _columns(shape: tuple[tuple[str, str], ...]) -> tuple[ColumnInfo, ...]:
    return tuple(ColumnInfo(name, type_name) for name, type_name in shape)


def _packable(notices: tuple[Notice, ...]) -> tuple[list[tuple[str | None, ...]], ...]:
    return ([notice.packed() for notice in notices],) if notices else ()


def _completion(tag: str, counts: int | tuple[int, int] | tuple[int, int, tuple[tuple[str, ...], ...]]) -> Completion:
    match counts:
        case int():
            return Completion(tag, counts)
        case [rows_affected, runs]:
            return Completion(tag, rows_affected, runs)
        case [rows_affected, runs, notices]:
            return Completion(tag, rows_affected, runs, tuple(Notice(*notice) for notice in notices))
