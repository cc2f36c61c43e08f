"""How far long work has come. Code at any depth reports it, and the `pg_stat_progress_*` views show it."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import Annotated, Final, TypeAlias

from msgspec import Meta

from mynode.base.frozen import Frozen

_Count: TypeAlias = Annotated[int, Meta(ge=0, le=2**63 - 1)]
_Id: TypeAlias = Annotated[int, Meta(ge=0, lt=2**32)]


class Progress(Frozen):
    """The present phase of a statement.

    Attributes:
        done, total: in rows or, while a transaction commits, in writes. The total is an estimate; 0 if there is none.
        table, index: the ids of an index that is being built, and of its table; otherwise 0.
    """

    phase: str
    done: _Count
    total: _Count = 0
    table: _Id = 0
    index: _Id = 0


class CopyProgress(Frozen):
    """A COPY, which a connection carries out in many statements.

    Attributes:
        table, schemas: the name of its table, empty for a query, and where to look for it. A query for its oid would
            make the transaction depend on the whole catalog.
        excluded: the rows that its condition has left out.
    """

    sql: str
    is_from: bool
    table: str
    schemas: tuple[str, ...]
    size_bytes: _Count = 0
    rows: _Count = 0
    excluded: _Count = 0


_LISTENER: Final[ContextVar[Callable[[Progress], None] | None]] = ContextVar("listener for progress", default=None)


def report_to(listener: Callable[[Progress], None]) -> None:
    """Send this task's reports to `listener`, until the next call."""
    _LISTENER.set(listener)


def report(progress: Progress) -> None:
    """Tell the session how far its statement is. Call this once for each batch, not for each row."""
    if (listener := _LISTENER.get()) is not None:
        listener(progress)
