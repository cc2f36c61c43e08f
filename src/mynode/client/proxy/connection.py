"""What `mynode.server.postgres` takes for a connection to a node. Behind it is a session that can be on any node."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from random import Random
from typing import Final

from msgspec.structs import replace

from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import SessionId
from mynode.base.limits import MAX_UNREAD_NOTIFICATION_BYTES
from mynode.base.progress import CopyProgress
from mynode.client.journal import Journal
from mynode.client.lasting import LastingSession
from mynode.client.nodes import Node, NodeSet
from mynode.loop.dispatcher import Dispatcher
from mynode.relation.records import StoredRows, decode_records
from mynode.server.postgres.kept_memory import KeptMemory
from mynode.server.postgres.names import Names
from mynode.server.postgres.statements import Statement
from mynode.session.api import (
    CancelRequest,
    ClientState,
    SessionRequest,
    StatementReply,
    StatementRequest,
)
from mynode.session.relay import Context, LoggedIn, NamesUpdate, Prepared
from mynode.session.signals import Signal, lost, size_of
from mynode.values.sizes import measured_bytes

_FEW_RECORDS: Final = 512
"""Fewer are decoded, because `server.postgres.stored_rows` takes long to start."""
_RECORD_BYTES: Final = 41
"""What a `bytes` takes in a list, besides its content."""
_LONG_SQL: Final = 16_384
"""Shorter statements are not worth counting."""


class NamesAtOnce(Frozen, eq=False):
    """The client's names at one moment. Implements `client.journal.Names`."""

    statements: Mapping[str, Prepared] = {}
    portals: Mapping[str, int] = {}
    binds: int = 0
    copy: CopyProgress | None = None

    def bytes_beside(self, earlier: object) -> int:
        """See `client.journal.Names`."""
        is_shared = isinstance(earlier, NamesAtOnce) and earlier.statements is self.statements
        return 300 + 40 * (len(self.portals) + (0 if is_shared else len(self.statements)))

    def since(self, told: object, session_id: SessionId) -> NamesUpdate:
        """See `client.journal.Names`."""
        old, new = told.statements if isinstance(told, NamesAtOnce) else {}, self.statements
        changes: dict[str, Prepared | None] = {}
        if old is not new:
            changes = dict.fromkeys(old.keys() - new.keys())
            changes |= {name: each for name, each in new.items() if old.get(name) is not each}
        return NamesUpdate(session_id, changes, self.portals, self.binds, self.copy)


class ProxyConnection:
    """The connection of one client. Implements `SessionConnection`, `SessionSource` and `client.lasting.Owner`.

    Its session begins to look for a node at `connect`.

    Invariant: it holds the parts of a result for which the node has had credits, and at most
    `MAX_UNREAD_NOTIFICATION_BYTES` of notifications. It tells `kept` of everything that it adds to `waiting_bytes`.
    """

    def __init__(
        self,
        nodes: NodeSet,
        login: LoggedIn,
        *,
        random: Random,
        rank: Callable[[Node], float],
        others: dict[ProxyConnection, None],
        kept: KeptMemory,
        dispatcher: Dispatcher,
    ) -> None:
        journal = Journal(login.ticket, nodes.budget)
        self.session = LastingSession(
            nodes, login.session_id, journal, self, random=random, choose=lambda tried: nodes.best(tried, rank)
        )
        self.rank = rank
        self.client, self.pid = ClientState(), login.pid
        self.on_signal: Callable[[Signal], None] | None = None
        self.dispatcher, self.is_closed = dispatcher, False
        self.on_news: Callable[[], object] = int
        self._others, self._kept = others, kept
        self.waiting: deque[StatementReply] = deque()
        self._sizes: deque[int] = deque()
        self._taken_bytes = 0
        self._has_taken_part = False
        self._long_sql: dict[int, int] = {}
        """The lengths of the long statements that have no final reply, by their sequence numbers."""
        self._signals: list[tuple[SessionId, Signal]] = []
        self._signal_bytes = 0
        self._reported: Mapping[str, str] | None = None
        self._is_superuser = self._is_listening = False
        self._names = NamesAtOnce()
        self._statements: dict[str, Statement | None] = {}
        """Those from which `_names` was made."""

    def waiting_bytes(self, *, is_sending: bool) -> int:
        """About how much memory its unanswered statements, and the rows and notifications for its client need.

        A reply stays in memory after it was taken: a part until the next reply is taken, and a final reply while the
        proxy `is_sending` to the client.
        """
        size_bytes = sum(self._long_sql.values()) + sum(self._sizes) + self._signal_bytes
        if isinstance(names := self.client.names, Names):
            size_bytes += sum([each.row_bytes for each in names.portals.values()])
        return size_bytes + (self._taken_bytes if is_sending or self._has_taken_part else 0)

    # --- for `mynode.server.postgres` ---------------------------------------------------------------------------------

    def connect(self, user: str) -> ProxyConnection:
        """See `SessionSource`."""
        self._others[self] = None
        self.session.move()
        return self

    def is_superuser(self, role: str) -> bool:
        """See `SessionSource`."""
        return self._is_superuser

    def submit(self, requests: Sequence[SessionRequest]) -> None:
        """See `SessionConnection`."""
        for request in requests:
            if isinstance(request, StatementRequest):
                self.run(request)
            elif isinstance(request, CancelRequest):
                self.session.cancel(request.sequence)

    def run(self, request: StatementRequest) -> None:
        """See `SessionConnection`."""
        if not self.is_closed:
            if len(request.sql) > _LONG_SQL:
                self._long_sql[request.sequence] = len(request.sql)
                self._kept.note_transit(len(request.sql))
            self.session.submit(request, self._names_now())

    def take(self) -> StatementReply:
        """See `SessionConnection`. A part counts as taken only when it is needed.

        Waiting parts with records become one, because few of them take nearly as long to encode as many.
        """
        reply, self._taken_bytes = self.waiting.popleft(), self._sizes.popleft()
        self._has_taken_part = reply.completion is None and reply.error is None
        if self._has_taken_part:
            self.session.took_part()
        if type(rows := reply.rows) is not StoredRows:
            return reply
        while self.waiting and not reply.is_final and type(more := self.waiting[0].rows) is StoredRows:
            rows = StoredRows([*rows.records, *more.records], rows.slots, decode_records)
            self._taken_bytes += self._sizes.popleft()
            reply = replace(self.waiting.popleft(), columns=reply.columns, rows=rows)
            self._has_taken_part = not reply.is_final
            if self._has_taken_part:
                self.session.took_part()
        if len(rows) < _FEW_RECORDS:
            self._taken_bytes = _size_of(reply := replace(reply, rows=list(rows)))
        return reply

    def take_signals(self) -> list[tuple[SessionId, Signal]]:
        """See `SessionConnection`."""
        signals, self._signals, self._signal_bytes = self._signals, [], 0
        return signals

    def close(self) -> None:
        """See `SessionConnection`. Its memory is free at once, although it forms a cycle with its session."""
        self._end_session()
        self.waiting.clear()
        self._sizes.clear()
        self._signals, self._signal_bytes, self._taken_bytes = [], 0, 0

    def _end_session(self) -> None:
        self._others.pop(self, None)
        self.session.close()
        self.is_closed = True
        self.on_news()

    def _names_now(self) -> NamesAtOnce:
        """The unnamed portal matters to the node only while another portal can run."""
        names, known = self.client.names, self._names
        if not isinstance(names, Names):
            return known
        has_named_portal = len(names.portals) > ("" in names.portals)
        if (unnamed := names.statements.get("")) is not self._statements.get(""):
            self._statements[""] = unnamed  # No SQL can name it, so it does not count as a change.
            if unnamed is None:
                del self._statements[""]
        statements = known.statements
        if names.statements != self._statements:
            before, self._statements = self._statements, dict(names.statements)
            statements = {
                name: statements[name] if before.get(name) is each else _prepared(names, name, each)
                for name, each in names.statements.items()
                if name
            }
        elif not (has_named_portal or known.portals) and self.client.copy == known.copy:
            return known
        portals = {name: each.number for name, each in names.portals.items()} if has_named_portal else {}
        if (statements, portals, self.client.copy) != (known.statements, known.portals, known.copy):
            self._names = NamesAtOnce(statements, portals, names.binds, self.client.copy)
        return self._names

    # --- for the session ----------------------------------------------------------------------------------------------

    def deliver(self, reply: StatementReply) -> None:
        """See `Owner`."""
        if self._reported is not None:
            reply = replace(reply, reported=self._reported)
        if self._long_sql and reply.is_final:
            self._long_sql.pop(reply.sequence, None)
        self.waiting.append(reply)
        self._sizes.append(size_bytes := _size_of(reply) if reply.rows else 0)
        if size_bytes:
            self._kept.note_transit(size_bytes)
        self.on_news()

    def signal(self, signal: Signal) -> None:
        """See `Owner`."""
        if not (signal.notifications or signal.ended) and signal.is_listening == self._is_listening:
            return
        if self._signal_bytes > MAX_UNREAD_NOTIFICATION_BYTES and signal.ended is None:
            signal = Signal.ending(lost("the client has not read them for too long"))
            if self._signals[-1][1] == signal:
                return
        self._is_listening = signal.is_listening
        self._signals.append((self.session.id, signal))
        self._signal_bytes += (size_bytes := size_of(signal.notifications))
        self._kept.note_transit(size_bytes)
        if self.on_signal is not None:
            self.on_signal(signal)

    def follow(self, context: Context) -> None:
        """See `Owner`."""
        self._reported, self._is_superuser = context.reported, context.is_superuser
        self.client.cursors = frozenset(context.cursors)
        if isinstance(names := self.client.names, Names):
            for name in (*context.deallocated, *(each.name for each in context.added)):
                names.statements.pop(name, None)
            for each in context.added:
                names.prepare(each.name, each.whole, each.sql, each.types, each.columns)
            for name in context.closed:
                names.close_portal(name)

    def ended(self, why: MyNodeError) -> None:
        """See `Owner`."""
        self.signal(Signal.ending(why))
        self._end_session()


def _size_of(reply: StatementReply) -> int:
    rows = reply.rows
    return sum(map(len, rows.records)) + _RECORD_BYTES * len(rows) if type(rows) is StoredRows else measured_bytes(rows)


def _prepared(names: Names, name: str, statement: Statement) -> Prepared:
    whole, columns = names.prepared(name)
    return Prepared(
        whole, statement.prepare or statement.sql, statement.parameter_oids, bool(statement.prepare), columns
    )
