"""The messages between the nodes' fronts and the batcher on the leader (`session.batch`). They can be lost."""

from __future__ import annotations

from typing import TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.ids import SessionId, Term, Version
from mynode.session.api import ColumnInfo, TypeNames
lazy from mynode.mvcc.locks import Locks
lazy from mynode.mvcc.readset import KeyRange


class BatchedStatement(Frozen, tag=1):
    """A short write outside a transaction. The attributes are those of `StatementRequest`, except:

    Attributes:
        floor: as in `TransactionCommand`.
        parameters: encoded by `values.packing.pack`.
        context: the session's user and settings; see `SessionData.context`.
    """

    session: SessionId
    sequence: int
    floor: Version
    sql: str
    parameters: bytes
    parameter_types: TypeNames
    known_columns: tuple[ColumnInfo, ...]
    context: bytes


class BatchedCommit(Frozen, tag=2):
    """A small transaction. The attributes are those of the `TransactionCommand` that would commit it alone.

    Attributes:
        keys, ranges, present: its `ReadSet`.
        took_s: the time since its BEGIN; see `actors.rpc_front.commit_delay`.
    """

    session: SessionId
    sequence: int
    floor: Version
    view: Version
    keys: tuple[bytes, ...]
    ranges: tuple[KeyRange, ...]
    present: tuple[bytes, ...]
    writes: dict[bytes, bytes | None]
    took_s: float = 0.0


Job: TypeAlias = BatchedStatement | BatchedCommit


class Settled(Frozen, tag=1):
    """The job has this outcome. It is in the outcome table, unless its batch has written nothing.

    Attributes:
        numbers: the last number that the statement took from each sequence, for `currval`; None if that is not known.
        has_released: whether its entry has released the locks of its session.
    """

    version: Version
    result: bytes
    numbers: dict[int, int] | None
    has_released: bool


class Lost(Frozen, tag=2):
    """The transaction has read something that has changed since."""


class Blocked(Frozen, tag=3):
    """The job needs locks that others hold. If `is_unsure`, an entry with it may still be applied."""

    locks: Locks
    is_unsure: bool


class Returned(Frozen, tag=4, forbid_unknown_fields=False):
    """The job's session must commit it. `is_unsure` is as in `Blocked`. Nodes of 0.5.0 append an unused field."""

    is_unsure: bool


BatchAnswer: TypeAlias = Settled | Lost | Blocked | Returned


class BatchRequests(Frozen, tag=83, forbid_unknown_fields=False):
    """Jobs for the leader of `term`, each with a number. The numbers of one `epoch`, which is one process, rise.

    Nodes of 0.5.0 append an unused field.
    """

    term: Term
    epoch: int
    jobs: list[tuple[int, Job]]


class BatchAnswers(Frozen, tag=84):
    """Answers to the jobs with these numbers."""

    epoch: int
    answers: list[tuple[int, BatchAnswer]]


BatchMessage: TypeAlias = BatchRequests | BatchAnswers
