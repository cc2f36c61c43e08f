"""What statements ask the leader about locks, its answers, and `pg_blocking_pids`.

`transactions.lock_report` answers, and `catalog.activity` makes the rows of `pg_locks`.
"""

from __future__ import annotations

from functools import partial
from typing import Annotated, Final, Literal, TypeAlias

from msgspec import Meta

from mynode.base.frozen import Frozen
from mynode.base.pausing import Errand, wait_for
from mynode.sql.functions.function import Function
from mynode.values.arrays import Array, elements
from mynode.values.types import BOOLEAN, INTEGER, array_of

_Pid: TypeAlias = Annotated[int, Meta(ge=0, lt=2**31)]
_Id: TypeAlias = Annotated[int, Meta(ge=0, lt=2**32)]
LockType: TypeAlias = Literal["relation", "tuple", "advisory", "object", "fence"]
_INTEGERS: Final = array_of(INTEGER) or INTEGER


class Lock(Frozen):
    """One mode that a session holds or waits for. Keys of rows are users' data, so they are not part of it.

    Attributes:
        table: the id of its table, if it has one.
        advisory: for an advisory lock, the id of its database, and `classid`, `objid` and `objsubid` of `pg_locks`.
    """

    pid: _Pid
    type: LockType
    mode: str
    is_granted: bool
    table: _Id | None = None
    advisory: tuple[_Id, _Id, _Id, Literal[1, 2]] | None = None


class ListLocks(Errand, tag="list locks"):
    """Asks for all locks. Result: a `LockList`."""


class ListWaits(Errand, tag="list waits"):
    """Asks for the locks that are not granted. Result: a `LockList`, or None if no leader answers the first time."""


class FindBlockers(Errand, tag="find blockers"):
    """Asks for whom a session waits. Result: `Blockers`."""

    pid: int


class LockList(Frozen, tag="locks"):
    """The locks that were asked for."""

    locks: tuple[Lock, ...] = ()


class Blockers(Frozen, tag="blockers"):
    """The holders of a conflicting lock, and those who wait for one further ahead in the queue."""

    pids: tuple[_Pid, ...] = ()


LockQuestion: TypeAlias = ListLocks | ListWaits | FindBlockers


def _blocking_pids(pid: int) -> Array:
    blockers: Blockers = wait_for(FindBlockers(pid))
    return blockers.pids


def _is_blocked(pid: int, by: Array) -> bool:
    return not set(_blocking_pids(pid)).isdisjoint(elements(by))


_VOLATILE: Final = partial(Function, volatile=True)
LOCK_QUESTIONS: Final = (
    _VOLATILE("pg_blocking_pids", (INTEGER,), _INTEGERS, _blocking_pids),
    _VOLATILE("pg_isolation_test_session_is_blocked", (INTEGER, _INTEGERS), BOOLEAN, _is_blocked),
)
