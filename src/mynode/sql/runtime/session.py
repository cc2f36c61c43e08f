"""The session that runs a statement, as the statement sees it. `mynode.session` implements these protocols."""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from datetime import datetime
from random import Random
from typing import Annotated, Any, Protocol, TypeAlias

from msgspec import Meta

from mynode.base.frozen import Frozen
from mynode.base.limits import MAX_TIME_MS
from mynode.base.measures import Checkpoints
from mynode.base.progress import CopyProgress, Progress
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.sql.runtime.counts import Counts, ReadCounts, Reset
from mynode.sql.runtime.lock_questions import ListLocks, ListWaits, LockList
from mynode.values.types import Row

_Time: TypeAlias = Annotated[int, Meta(ge=0, le=1000 * MAX_TIME_MS)]
"""Microseconds since 1970."""


class BackendRow(Frozen):
    """What a node reports about a session. Most fields are columns of `pg_stat_activity`, with '' for NULL.

    `held_bytes` is the size of the notifications that wait for the end of its transaction. `session` is the
    `short_id` by which its client knows it, if it has `progress`.
    """

    pid: Annotated[int, Meta(ge=0, lt=2**31)]
    datname: str
    usename: str
    application_name: str
    client_addr: str
    backend_start: _Time | None
    xact_start: _Time | None
    query_start: _Time | None
    state_change: _Time | None
    wait_event_type: str
    wait_event: str
    state: str
    query: str
    held_bytes: int
    session: str = ""
    progress: Progress | None = None
    copy: CopyProgress | None = None


class Advisory(Protocol):
    """See `transactions.advisory.AdvisoryLocks`."""

    def lock(self, key: bytes, modes: int) -> Generator[Any, Any, bool]:
        """Take a lock."""

    def unlock(self, key: bytes, mode: int) -> bool:
        """Release a lock."""

    def once(self, key: bytes, modes: int, call: Callable[[], bool]) -> bool:
        """Make one of these calls, unless the statement is a replay."""


class NodeStatistics(Protocol):
    """What the session's node has counted since it `started`; see `session.statistics.Statistics`."""

    started: datetime


class NodeFigures(Frozen):
    """What a node counts only for itself, in all its processes.

    Attributes:
        sessions: the database of each session, by its process id.
        transactions: by database, how many were committed and rolled back, and since when.
    """

    sessions: Mapping[int, str]
    transactions: Mapping[str, tuple[int, int, datetime]]
    checkpoints: Checkpoints
    cache_misses: int | None


class SessionBackend(Protocol):
    """The session that runs the statement; see `session.backends.Backend`."""

    pid: int

    @property
    def statistics(self) -> NodeStatistics:
        """Those of its node."""

    def counts(self, request: ReadCounts) -> Counts:
        """The sum for all nodes that answer."""

    def reset_counts(self, reset: Reset) -> None:
        """Carry it out on all nodes that answer."""

    @property
    def system_id(self) -> int:
        """The id of its cluster as a number."""

    def figures(self) -> NodeFigures:
        """Those of its node."""

    @property
    def is_own(self) -> bool:
        """Whether its client is the node itself."""

    @property
    def query(self) -> str:
        """The text of its running statement."""

    @property
    def is_in_block(self) -> bool:
        """Whether it is in an explicit transaction."""

    def rows(self, pid: int | None, now: datetime) -> list[BackendRow]:
        """The rows of all sessions of the cluster, or of one."""

    def fresh_view(self) -> ReadView | None:
        """Like `newest_view`, with all that was acknowledged before the statement."""

    def newest_view(self) -> ReadView | None:
        """That of its node, if it has one."""

    def is_beside(self, pid: int) -> bool:
        """Whether the session with this process id is on its node."""

    def signal(self, pid: int, *, terminates: bool) -> bool:
        """Cancel a session's statement, or terminate the session. Returns whether there is such a session."""

    def once[T](self, kind: str, perform: Callable[[], T]) -> T:
        """Do something that no rollback undoes. A replay only gets the original's result; see `base.tape`."""

    def locks(self, question: ListLocks | ListWaits) -> LockList | None:
        """The locks of the cluster."""

    def blockers(self, pid: int) -> tuple[int, ...]:
        """The sessions for which this one waits."""

    def notify(self, transaction: Transaction, channel: str, payload: str) -> None:
        """Send a notification when the transaction commits."""

    def channels(self) -> list[str]:
        """The channels on which the session listens."""

    def advisory(self) -> Advisory:
        """The session's advisory locks."""

    def advisory_prefix(self, transaction: Transaction) -> bytes:
        """The start of the keys of advisory locks in the session's database."""


@dataclass(slots=True)
class Segment:
    """The part of a CALL or DO between two of its COMMITs; see `sql.routines.segments`.

    Attributes:
        start: where it begins; None at the routine's start.
        end: where the last run stopped; None at the routine's end.
    """

    start: Any = None
    end: Any = None


class SessionSettings(Protocol):
    """The settings of the session that runs the statement."""

    number: int
    segment: Segment | None
    """None unless the running statement may end its transaction."""

    @property
    def backend(self) -> SessionBackend:
        """The session, as other sessions see it."""

    def get(self, name: str) -> str:
        """The value of a setting. Raises `UndefinedSettingError`."""

    def set(self, name: str, text: str | None, *, local: bool, catalog: Catalog | None) -> str:
        """Set a setting, `local` for the rest of the transaction. Returns the new value. Raises the errors of SET."""

    def clause(self, name: str, text: str, catalog: Catalog) -> AbstractContextManager[None]:
        """A block in which a routine's SET clause holds for this setting. Raises the errors of SET."""

    def mark(self) -> Any:
        """The point to which `rollback_to` returns; see `session.marks`."""

    def rollback_to(self, mark: Any) -> bool:
        """Restore the settings, locks and cursors of the mark. Returns whether `set_variables` is needed."""

    def text_of(self, name: str, values: tuple[str, ...] | None) -> str | None:
        """The values of a SET as one text; None for DEFAULT."""

    def check_default(self, name: str, text: str | None, catalog: Catalog) -> None:
        """Raises an `SqlError` unless a role or a database can have this default."""

    def reload(self) -> None:
        """Read the stored defaults again before the next statement outside a transaction."""

    def set_variables(self) -> None:
        """Let the engine see changed settings at once, rather than from the next statement on."""

    def meaning(self) -> object:
        """A token that changes with the settings on which plans and privileges depend."""

    def saved_settings(self) -> Any:
        """All settings as they are now, for `restore_settings`. It is the same object until one of them changes."""

    def restore_settings(self, saved: Any, *, keeps_custom: bool = False) -> None:
        """Undo every SET since then. With `keeps_custom`, those of applications, such as `app.tenant`, stay."""

    def unlock_all(self) -> None:
        """Release the advisory locks of the session level."""

    def forbid_replay(self) -> None:
        """An effect follows that no tape can hold. Raises `PrerequisiteStateError` if this is a replay already."""

    def take_index(self) -> int:
        """An index of the log that nobody else gets. It waits for a majority of the nodes."""

    def prepared_text(self, name: str) -> str:
        """The PREPARE with this name. Raises `InvalidStatementNameError`."""

    def has_cursor(self, name: str) -> bool:
        """Whether the session has a cursor with this name."""

    def current_keys(self, name: str) -> Row | None:
        """The keys of the rows on which a cursor stands; None if it is on none. Raises `InvalidCursorNameError`."""

    def adopt_cursor(self, name: str, cursor: Any) -> bool:
        """Keep a routine's `Cursor` for the client, if a transaction is open. Raises `DuplicateCursorError`."""

    def begin_temporary(self, random: Random) -> None:
        """Give the session a schema for temporary objects."""

    def listed(self) -> tuple[str, list[Row]]:
        """The names of the columns, and the rows, of `pg_settings`."""

    def statement_rows(self, table: str) -> tuple[str, list[Row]]:
        """The names of the columns, and the rows, of `pg_prepared_statements` or `pg_cursors`."""
