"""The messages of a *relay*: a stream that carries roaming sessions (`session.roaming`), besides their statements.

A proxy's relay needs no login, because each of its sessions has its own. That of MyNode's own client belongs to the
user who has opened it.

    proxy   LogIn … LogIn          Move          NamesUpdate, statement            Credit           Ping
    node        LoggedIn … ticket       reply                   Context, part … part      last part       Pong
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Annotated, Final, TypeAlias

from msgspec import Meta

from mynode.base.frozen import Frozen
from mynode.base.ids import Natural, NodeId, SessionId, Version
from mynode.base.progress import CopyProgress
from mynode.base.sql_errors import DuplicatePreparedStatementError, InvalidStatementNameError
from mynode.session.api import ColumnInfo, ErrorInfo, SessionRequest, StatementReply
from mynode.session.signals import Signal
from mynode.values.types import SqlType

Id: TypeAlias = Annotated[bytes, Meta(min_length=16, max_length=16)]
FAILING: Final = "!"
"""A text that is not SQL. It fails a transaction, and does nothing else. As a first statement it fetches a ticket; then
its parameter is the number of the session's real first statement, whose answer was lost."""

# --- to the node ------------------------------------------------------------------------------------------------------


class Ping(Frozen, tag=10):
    """Asks for a `Pong`."""


class LogIn(Frozen, tag=11):
    """A step of a login: first the user's name, then each message of SCRAM. Answered by `LoggedIn`."""

    session_id: Id
    text: Annotated[str, Meta(max_length=4_096)]


class StrangerLogsIn(LogIn, tag=20):
    """The first step for a client that is neither root nor the proxy's user on its machine. 0.5.0 cannot read it."""


class Leave(Frozen, tag=12):
    """The session goes on at another node. This one ends it, and sends nothing more about it."""

    session_id: Id


class Credit(Frozen, tag=13):
    """The client has taken a part of a result, so the node may send another."""

    session_id: Id


class Holding(Frozen, tag=16):
    """Where the client has transactions with locks, which a new leader must not give away; see `client.holders`.

    It replaces the stream's last one.

    Attributes:
        places: the ids of nodes, and `NO_NODE` while such a transaction moves.
        session_id, opening: those of one such transaction. They prove that the client has logged in.
    """

    places: Annotated[frozenset[Natural], Meta(max_length=256)]
    session_id: Id = bytes(16)
    opening: bytes = b""


class Prepared(Frozen):
    """A prepared statement of PostgreSQL's protocol, as `ProtocolNames.prepared` and `listed` tell it."""

    whole: str
    text: str
    oids: tuple[Natural, ...]
    is_from_sql: bool
    columns: tuple[ColumnInfo, ...]


class NamesUpdate(Frozen):
    """What a proxy's client has named, for the statements that follow. `statements` has only the changes."""

    session_id: SessionId
    statements: Mapping[str, Prepared | None]
    portals: Mapping[str, int]
    binds: int
    copy: CopyProgress | None


RelayRequest: TypeAlias = SessionRequest | Ping | LogIn | StrangerLogsIn | Leave | Credit | Holding | NamesUpdate

# --- to the client ----------------------------------------------------------------------------------------------------


class Pong(Frozen, tag=10):
    """The node's state. It `is_ready` if it knows a leader and has no problem that sends clients elsewhere."""

    node_id: NodeId
    version: Version
    is_ready: bool
    is_leader: bool
    is_replica: bool


class LoggedIn(Frozen, tag=11):
    """The answer to a `LogIn`. The login goes on unless it has a `ticket` or an `error`."""

    session_id: SessionId
    text: str = ""
    ticket: bytes = b""
    user: str = ""
    pid: int = 0
    error: ErrorInfo | None = None


class Gone(Frozen, tag=12):
    """The node does not have the session any more, for example because it stops."""

    session_id: SessionId


class Told(Frozen, tag=13):
    """A signal of the session."""

    session_id: SessionId
    signal: Signal


class Added(Frozen):
    """See `ProtocolNames.prepare`."""

    name: str
    whole: str
    sql: str
    types: tuple[SqlType, ...]
    columns: tuple[ColumnInfo, ...]


class Context(Frozen):
    """What a proxy must know before the session's next final reply.

    Attributes:
        reported: see `StatementReply`.
        cursors: the names of the session's cursors.
        added, deallocated, closed: the prepared statements and portals that the statement has added or removed.
    """

    session_id: SessionId
    reported: Mapping[str, str] | None
    is_superuser: bool
    cursors: tuple[str, ...]
    added: tuple[Added, ...] = ()
    deallocated: tuple[str, ...] = ()
    closed: tuple[str, ...] = ()


RelayReply: TypeAlias = StatementReply | Pong | LoggedIn | Gone | Told | Context


class MirroredNames:
    """A node's copy of the names of a proxy's client. Implements `ProtocolNames`.

    Invariant: between two statements, it has exactly what the updates have said. What a statement changes goes to the
    proxy, and comes back with the next update. So a replay, whose changes the proxy ignores, leaves no difference.
    """

    def __init__(self) -> None:
        self.binds = self.size_bytes = 0
        self._statements: dict[str, Prepared] = {}
        self._portals: Mapping[str, int] = {}
        self._added: dict[str, Added] = {}
        self._deallocated: set[str] = set()
        self._closed: set[str] = set()
        self.has_changes = False

    def update(self, update: NamesUpdate) -> None:
        """Follow the proxy."""
        for name, prepared in update.statements.items():
            self.size_bytes += _size(prepared) - _size(self._statements.pop(name, None))
            if prepared is not None:
                self._statements[name] = prepared
        self._portals, self.binds = update.portals, update.binds

    def take_changes(self) -> tuple[tuple[Added, ...], tuple[str, ...], tuple[str, ...]]:
        """The last three fields of a `Context`."""
        changes = tuple(self._added.values()), tuple(self._deallocated), tuple(self._closed)
        self._added, self._deallocated, self._closed, self.has_changes = {}, set(), set(), False
        return changes

    def _has(self, name: str) -> bool:
        return name in self._added or (name in self._statements and name not in self._deallocated)

    def _check(self, name: str) -> None:
        if not self._has(name):
            raise InvalidStatementNameError(f'prepared statement "{name}" does not exist')

    def prepare(
        self, name: str, whole: str, sql: str, types: Sequence[SqlType], columns: tuple[ColumnInfo, ...]
    ) -> None:
        """See `ProtocolNames.prepare`."""
        if self._has(name):
            raise DuplicatePreparedStatementError(f'prepared statement "{name}" already exists')
        self._added[name], self.has_changes = Added(name, whole, sql, tuple(types), columns), True

    def prepared(self, name: str) -> tuple[str, tuple[ColumnInfo, ...]]:
        """See `ProtocolNames.prepared`."""
        self._check(name)
        found = self._added.get(name) or self._statements[name]
        return found.whole, found.columns

    def deallocate(self, name: str | None) -> None:
        """See `ProtocolNames.deallocate`."""
        for each in [listed[0] for listed in self.listed()] if name is None else (name,):
            self._check(each)
            if self._added.pop(each, None) is None:
                self._deallocated.add(each)
            self.has_changes = True

    def listed(self) -> Iterable[tuple[str, str, tuple[int, ...], bool, tuple[ColumnInfo, ...]]]:
        """See `ProtocolNames.listed`."""
        kept = ((name, each) for name, each in self._statements.items() if name not in self._deallocated)
        return [(name, each.text, each.oids, each.is_from_sql, each.columns) for name, each in kept] + [
            (name, each.whole, tuple(type_.oid for type_ in each.types), True, each.columns)
            for name, each in self._added.items()
        ]

    def portal_names(self) -> Iterable[str]:
        """See `ProtocolNames.portal_names`."""
        return [name for name in self._portals if name not in self._closed]

    def close_portal(self, name: str) -> bool:
        """See `ProtocolNames.close_portal`."""
        if is_open := name in self._portals and name not in self._closed:
            self._closed.add(name)
            self.has_changes = True
        return is_open

    def close_portals(self, binds: int = 0) -> None:
        """See `ProtocolNames.close_portals`."""
        for name, number in self._portals.items():
            if number >= binds:
                self.close_portal(name)


def _size(prepared: Prepared | None) -> int:
    return 0 if prepared is None else 200 + len(prepared.whole) + len(prepared.text) + 100 * len(prepared.columns)
