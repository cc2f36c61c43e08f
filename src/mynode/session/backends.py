"""A session as others see it and reach it: its process id, its row in `pg_stat_activity`, and its notifications."""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from math import inf
from typing import Final, Protocol
from weakref import proxy

from msgspec import Struct

from mynode.base.errors import MyNodeError, QueryCanceledError, ShuttingDownError
from mynode.base.ids import NodeId, SessionId, Version
from mynode.base.invariant import unreachable
from mynode.base.limits import MAX_IDENTIFIER_BYTES, MIB
from mynode.base.pausing import in_place
from mynode.base.progress import Progress
from mynode.base.sql_errors import FeatureNotSupportedError
from mynode.base.tape import Tape
from mynode.mvcc.taken_ids import taken_in
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.names import SearchPath
from mynode.relation.notifications import Channel, Notification, notify
from mynode.session.api import ClientState, TransactionStatus, short_id
from mynode.session.host import Host, ReadFigures
from mynode.session.listeners import Listener, Listeners, SendSignal
from mynode.session.settings import Settings
from mynode.session.signals import Signal
from mynode.session.state import SessionState
from mynode.session.statistics import Statistics
from mynode.session.tickets import FIRST_ROAMING_PID
from mynode.session.transaction_block import TransactionBlock
from mynode.sql.runtime.counts import Counts, ReadCounts, Reset
from mynode.sql.runtime.lock_questions import FindBlockers, ListLocks, ListWaits, LockList
from mynode.sql.runtime.session import BackendRow, NodeFigures
from mynode.transactions.advisory import AdvisoryLocks
from mynode.transactions.effects import OpenFreshView, open_view
from mynode.transactions.held_locks import HeldLocks

PIDS_PER_NODE: Final = 2**15
"""Node 1 has the process ids below this number, node 2 the next ones, and so on. All fit into an INTEGER."""
LOCKS_LOST: Final = "terminating connection because the session has lost its advisory locks"
_QUERY_CHARS: Final = 1_024
_STATES: Final = {
    TransactionStatus.IDLE: "idle",
    TransactionStatus.OPEN: "idle in transaction",
    TransactionStatus.FAILED: "idle in transaction (aborted)",
}
_WAIT_EVENTS: Final = {
    "Lock": ("Lock", "transactionid"),
    "RunInBatch": ("IPC", "SyncRep"),
    "Sleep": ("Timeout", "PgSleep"),
    "Emit": ("Client", "ClientWrite"),
    "Propose": ("IPC", "SyncRep"),
    **dict.fromkeys(("OpenView", "OpenFreshView"), ("IPC", "ReadIndex")),
    **dict.fromkeys(("TakeNumbers", "ReadState", "WriteState"), ("IPC", "Sequence")),
}
"""The type and name of the wait event, by the class of an effect. Its attribute `wait_event` can refine the name."""


def terminated() -> QueryCanceledError:
    """The error for the next statement of a transaction that `pg_terminate_backend` has ended."""
    return QueryCanceledError("the transaction was rolled back due to administrator command", hint="Run ROLLBACK.")


def node_pids(node: NodeId) -> range:
    """The process ids for the sessions that cannot leave this node."""
    return range((node - 1) * PIDS_PER_NODE + 1, node * PIDS_PER_NODE)


def may_be_on(pid: int, node: NodeId) -> bool:
    """Whether a session with this process id can be on this node."""
    return pid >= FIRST_ROAMING_PID or pid // PIDS_PER_NODE + 1 == node


class SessionFacts(Protocol):
    """What a `Backend` uses of its session; see `session.data.SessionData`."""

    advisory: AdvisoryLocks
    block: TransactionBlock | None
    locks: HeldLocks
    needs_defaults: bool
    state: SessionState
    tape: Tape | None
    temporary: str | None

    @property
    def database(self) -> str:
        """The database in which its statements run."""

    @property
    def search_path(self) -> SearchPath:
        """The schemas in which it looks for names."""

    @property
    def transaction_status(self) -> TransactionStatus:
        """Whether it is in a transaction, and whether that has failed."""

    @property
    def user(self) -> str:
        """The authenticated user."""

    def get(self, name: str) -> str:
        """The value of a setting."""

    def use(self, settings: Settings) -> None:
        """Replace all settings."""


class Activity(Struct, eq=False):
    """The run of a statement.

    Attributes:
        started: when it began, by the node's monotonic clock.
        version: the node's newest version at that time.
        effect: what it waits for, or has last waited for.
        took_s: how long it has run; None until it has ended.
    """

    started: float
    version: Version
    effect: object = None
    took_s: float | None = None


class Backends:
    """The sessions of a node, by process id."""

    def __init__(self, node_id: NodeId, statistics: Statistics, host: Host) -> None:
        self.host = host
        self.node_id = node_id
        self.statistics = statistics
        self.listeners = Listeners(host)
        self.by_pid: dict[int, Backend] = {}
        self.created = 0
        """How many sessions there have been."""
        self.left_indexes: set[int] = set()
        """The taken indexes of transactions that are over, until the reaper has ended them."""
        self._pids, self._newest = host.pids() or node_pids(node_id), -1

    def taken_indexes(self) -> tuple[frozenset[int], float]:
        """The indexes that the sessions' transactions have taken, and the lowest that one may be about to get."""
        backends = self.by_pid.values()
        return frozenset(each.taken for each in backends), min((each.awaited for each in backends), default=inf)

    def new(self, data: SessionFacts, pid: int = 0) -> Backend:
        """The backend of a new session, with this process id if it is free.

        Other process ids go round, so that one is reused as late as possible.
        """
        while not pid or pid in self.by_pid:
            self._newest = (self._newest + 1) % len(self._pids)
            pid = self._pids[self._newest]
        self.by_pid[pid] = Backend(self, data, pid)
        self.created += 1
        return self.by_pid[pid]

    def rows(self, pid: int | None, now: datetime) -> list[BackendRow]:
        """The rows of all sessions of this node, or of one. The texts are cut so that all fit into one frame."""
        found = [(each.row(now), each.client.command) for each in self.by_pid.values() if pid in (None, each.pid)]
        chars = min(_QUERY_CHARS, MIB // 4 // max(1, len(found)))
        # Masking a text can pause, and a session can end meanwhile. So it begins only when all have been read.
        return [
            replace(row, query=command or self.statistics.counts_of(row.query).text[:chars]) for row, command in found
        ]

    def signal(self, pid: int, terminates: bool, secret: int | None = None) -> bool:
        """Cancel the statement of a session of this node, or terminate it. Returns whether there is such a session.

        A sender whose privileges were not checked must give the session's `secret`.
        """
        backend = self.by_pid.get(pid)
        if backend is None or secret not in (None, backend.client.secret):
            return False
        backend.cancel()
        backend.client.is_cancelled = True
        if terminates:
            backend.terminate()
            backend.leave_database()
        return True

    def databases(self) -> dict[int, str]:
        """The database of each session, by its process id."""
        return {pid: backend.current_database for pid, backend in self.by_pid.items()}

    def oldest_version(self) -> Version | None:
        """The oldest version that a session of this node may still read or be validated against."""
        versions = (backend.oldest_version() for backend in self.by_pid.values())
        return min((version for version in versions if version is not None), default=None)

    def without_events(self) -> tuple[int, ...]:
        """The process ids of the sessions whose open transactions have changed rows without recording events."""
        return tuple(pid for pid, backend in self.by_pid.items() if backend.lacks_events)

    def lose_advisory_locks(self, before: float, view: ReadView) -> None:
        """See `Backend.lose_advisory_locks`."""
        for backend in list(self.by_pid.values()):
            backend.lose_advisory_locks(before, view)


class Backend:
    """One session. This is `runtime.session.SessionBackend`.

    Attributes:
        database: the database to which it counts as connected, or empty; see `admission`.
        sql: the running statement, or the last one.
        activity: its run.
        elapsed_s: returns the time since the statement began.
        cancel: requests its cancellation.
        oldest_version: returns the oldest version that it needs, if any.
        roll_back: requests the end of its transaction. The session's actor sets these four.
        send: queues a signal for the client.
        began: when the session began.
        session: the id by which its client knows it.
        progress: what the running statement has last reported.
        committing: the transaction whose COMMIT is running. The session has left it already.
        listener: collects its notifications, once it has run LISTEN.
    """

    def __init__(self, backends: Backends, data: SessionFacts, pid: int) -> None:
        self._backends = backends
        self._data: SessionFacts = proxy(data)
        self.listener: Listener | None = None
        self.pid = pid
        self.database = ""
        self.sql = ""
        self.activity = Activity(0.0, 0, took_s=0.0)
        self.send: SendSignal = _drop
        self.began: datetime | None = None
        self.client = ClientState()
        self.taken, self.awaited = 0, inf
        """The index that its transaction has taken as its id; and while it waits for one, a lower bound of that."""
        self.is_terminated = False
        """From `terminate` until a statement has ended."""
        self.session: SessionId = b""
        self.progress: Progress | None = None
        self._figures: tuple[Activity, NodeFigures] | None = None
        self.committing: TransactionBlock | None = None
        self._reset_callbacks()

    def _reset_callbacks(self) -> None:
        self.elapsed_s: Callable[[], float] = float
        self.cancel: Callable[[], None] = _nothing
        self.oldest_version: Callable[[], Version | None] = _nothing
        self.roll_back: Callable[[], None] = _nothing

    @property
    def statistics(self) -> Statistics:
        """Those of its node."""
        return self._backends.statistics

    def counts(self, request: ReadCounts) -> Counts:
        """See `SessionBackend`."""
        others = self._backends.host.counts_elsewhere(request)
        if self._backends.host.has_workers:
            of_node = Counts.unpacked(self._backends.host.ask_core(request).packed)
            return Counts.merged(of_node or unreachable("the core runs the same release"), others)
        return Counts.merged(self.statistics.counts(statements=request.statements, tables=request.tables), others)

    def reset_counts(self, reset: Reset) -> None:
        """See `SessionBackend`."""
        self._backends.host.reset_elsewhere(reset)
        if self._backends.host.has_workers:
            self._backends.host.ask_core(reset)
        else:
            self.statistics.reset(reset)

    @property
    def system_id(self) -> int:
        """See `Host`."""
        return self._backends.host.system_id

    def figures(self) -> NodeFigures:
        """See `SessionBackend`. A statement asks the core only once, although it may need them for each row."""
        if not (host := self._backends.host).has_workers:
            return self.statistics.figures(self._backends.databases())
        if self._figures is None or self._figures[0] is not self.activity:
            self._figures = self.activity, host.ask_core(ReadFigures())
        return self._figures[1]

    @property
    def current_database(self) -> str:
        """The database in which its statements run."""
        return self._data.database

    @property
    def is_own(self) -> bool:
        """Whether its client is the node itself."""
        return self.client.is_own

    @property
    def query(self) -> str:
        """The text of its running statement, with the constants that other sessions are not shown."""
        return self.sql if self.client.copy is None else self.client.copy.sql

    @property
    def is_in_block(self) -> bool:
        """Whether it is in an explicit transaction."""
        return self._data.block is not None

    @property
    def is_unattached(self) -> bool:
        """Whether it is idle, and has nothing that a move could lose."""
        data = self._data
        has_state = data.block or data.advisory.since is not None or data.temporary or self.listener
        return self.activity.took_s is not None and not (has_state or self.client.cursors or self.client.copy)

    @property
    def lacks_events(self) -> bool:
        """See `WriteSet.lacks_events`. A statement outside a transaction does not count, since it can run again."""
        block = self.committing or self._data.block
        return block is not None and block.transaction is not None and block.transaction.writes.lacks_events

    def older_members(self, subjects: Collection[str]) -> Collection[NodeId]:
        """See `Host`."""
        return self._backends.host.older_members(subjects)

    def newest_view(self) -> ReadView | None:
        """See `Host`."""
        return self._backends.host.newest_view()

    def fresh_view(self) -> ReadView | None:
        """`newest_view`, with all that was acknowledged before the statement. A transaction's snapshot may be older."""
        if (view := self.newest_view()) is None or self._data.block is None:
            return view
        return in_place(open_view(OpenFreshView(since_arrival=True)))

    def has_newest_rights(self) -> bool:
        """See `Host`."""
        return self._backends.host.has_newest_rights()

    def spread(self, version: Version) -> None:
        """See `Host`. The version is committed, so whatever ends the wait is no error."""
        with suppress(MyNodeError):
            self._backends.host.spread(version)

    def attach(self, session: SessionId, send: SendSignal, client: ClientState, now: datetime) -> None:
        """The session begins, for this client."""
        self.session, self.send, self.client, self.began = session, send, client, now

    def end(self) -> None:
        """Call this at the end of the session. The actor's callbacks are dropped, because they form cycles."""
        self._backends.by_pid.pop(self.pid, None)
        self._reset_callbacks()
        if self.client.on_end is not None:
            if self.listener is not None:
                self.listener.report()
            self.client.on_end()
        self.end_id()
        if self.listener is not None:
            self.listener.end(ShuttingDownError.of_node())

    def terminate(self, message: str = "terminating connection due to administrator command") -> None:
        """A PostgreSQL connection closes when it gets the signal. A session of MyNode's own client goes on, as it does
        after the loss of its node, without its transaction, its advisory locks and its channels.
        """
        why, advisory = ShuttingDownError(message), self._data.advisory
        advisory.is_lost, self.is_terminated = advisory.since is not None, True
        self.roll_back()
        if self.listener is not None:
            self.listener.end(why)
        self.send(Signal.ending(why))

    def leave_database(self) -> None:
        """A session that goes on after `terminate` must enter its database again."""
        self.database, self._data.needs_defaults = "", True

    # --- ids of transactions -----------------------------------------------------------------------------------------

    def take_index(self, take: Callable[[NodeId], int]) -> int:
        """The result of `take`, which the session holds until `end_id`, or until its next transaction takes one."""
        self.end_id()
        self.awaited = 0 if (view := self.newest_view()) is None else view.version + 1
        try:
            self.taken = take(self._backends.node_id)
        finally:
            self.awaited = inf
        return self.taken

    def end_id(self) -> None:
        """The transaction is over. If its COMMIT is still on its way, the log decides between that and the reaper."""
        taken, self.taken, client = self.taken, 0, self.client
        if client.ticket is not None and client.on_end is None and not client.has_left:
            return  # The session has gone to another node, where a replay may want the id.
        if taken and (view := self.newest_view()) is not None and taken in taken_in(view):
            self._backends.left_indexes.add(taken)
            self._backends.host.left_id()

    # --- locks --------------------------------------------------------------------------------------------------------

    def holds_locks(self) -> bool:
        """Whether the session holds or has asked for any lock."""
        return bool(self._data.locks.held)

    def advisory(self) -> AdvisoryLocks:
        """The session's advisory locks."""
        return self._data.advisory

    def advisory_prefix(self, transaction: Transaction) -> bytes:
        """See `AdvisoryLocks.prefix_in`."""
        return self._data.advisory.prefix_in(transaction, self._data.database)

    def lose_advisory_locks(self, before: float, view: ReadView) -> None:
        """Terminate the session if it holds advisory locks from before this version, or in a dropped database."""
        advisory = self._data.advisory
        if advisory.since is None or advisory.is_lost:
            return
        if (advisory.since < before or advisory.has_in_dropped_database(view)) and advisory.is_holding:
            self.cancel()
            self.terminate(LOCKS_LOST)

    # --- pg_stat_activity ---------------------------------------------------------------------------------------------

    def note_progress(self, progress: Progress) -> None:
        """See `base.progress`. The commit of a statement that has built an index counts as part of the build."""
        if not progress.table and (last := self.progress) is not None:
            progress = replace(progress, table=last.table, index=last.index)
        self.progress = progress

    def row(self, now: datetime) -> BackendRow:
        """The session's row, in which the text still has its constants. This never pauses."""
        data = self._data
        started = now - timedelta(seconds=self.elapsed_s()) if self.sql else None
        state, changed, wait = _STATES[data.transaction_status], started, ("Client", "ClientRead")
        in_transaction_since = None if data.block is None else data.block.began
        effect, took_s = self.activity.effect, self.activity.took_s
        if took_s is None:
            kind, name = _WAIT_EVENTS.get(type(effect).__name__, ("", ""))
            state, wait = "active", (kind, getattr(effect, "wait_event", name))
            in_transaction_since = in_transaction_since or started
        elif started is not None:
            changed = started + timedelta(seconds=took_s)
        copy, progress = self.client.copy, self.progress if took_s is None else None
        command = self.client.command
        return BackendRow(
            pid=self.pid,
            datname=self.database,
            usename=data.user,
            application_name=data.get("application_name")[:MAX_IDENTIFIER_BYTES],
            client_addr=self.client.host,
            backend_start=_us(self.began),
            xact_start=_us(in_transaction_since),
            query_start=_us(started),
            state_change=_us(changed),
            wait_event_type=wait[0],
            wait_event=wait[1],
            state="active" if copy or command else state,
            query=self.query,
            held_bytes=0 if self.listener is None else self.listener.held_bytes,
            session="" if progress is None else short_id(self.session),
            progress=progress,
            copy=copy and replace(copy, sql="", schemas=copy.schemas or tuple(data.search_path)),
        )

    def rows(self, pid: int | None, now: datetime) -> list[BackendRow]:
        """The rows of all sessions of the cluster, or of one."""
        backends = self._backends
        rows = [
            replace(row, wait_event_type="", wait_event="") if row.pid == self.pid else row
            for row in backends.rows(pid, now)
        ]
        if pid is None or pid not in backends.by_pid:
            here = {row.pid for row in rows}
            rows += [row for row in backends.host.sessions_elsewhere(pid) if row.pid not in here]
        return sorted(rows, key=lambda row: row.pid)

    def is_beside(self, pid: int) -> bool:
        """See `SessionBackend`."""
        return pid in self._backends.by_pid or (self._backends.host.has_workers and pid in self.figures().sessions)

    def signal(self, pid: int, *, terminates: bool) -> bool:
        """Like `Backends.signal`, for a session of any node."""
        return self._backends.signal(pid, terminates) or self._backends.host.signal_elsewhere(pid, terminates)

    def once[T](self, kind: str, perform: Callable[[], T]) -> T:
        """See `SessionBackend`."""
        return perform() if (tape := self._data.tape) is None else tape.effect(kind, perform)

    def locks(self, question: ListLocks | ListWaits) -> LockList | None:
        """The locks of the cluster."""
        return self._backends.host.locks(question)

    def blockers(self, pid: int) -> tuple[int, ...]:
        """The sessions for which this one waits."""
        return self._backends.host.blockers(FindBlockers(pid)).pids

    # --- notifications ------------------------------------------------------------------------------------------------

    def notify(self, transaction: Transaction, channel: str, payload: str) -> None:
        """See `relation.notifications.notify`."""
        if self._data.block is None and not transaction.record_reads:
            raise FeatureNotSupportedError(
                "this query cannot send a notification, because it runs as a plain read",
                hint="Run it in a transaction.",
            )
        notify(transaction, Notification(channel, payload, self.pid))

    def listen(self, channel: Channel) -> None:
        """Run LISTEN."""
        self._forget_ended()
        data = self._data
        data.use(data.state.settings.listening(channel))
        self.listener = self.listener or Listener(self._backends.listeners, self.send)
        self.listener.collect(channel)

    def listen_from(self, heard: Version, channels: frozenset[Channel]) -> None:
        """See `Listener.resume`."""
        if channels:
            self.listener = Listener(self._backends.listeners, self.send)
            self.listener.resume(channels, heard)

    def unlisten(self, name: str | None) -> None:
        """Run UNLISTEN, for all channels if `name` is None."""
        settings = self._data.state.settings
        if settings.channels:
            kept = frozenset(channel for channel in settings.channels if name not in (None, channel[1]))
            self._data.use(replace(settings, channels=kept))

    def channels(self) -> list[str]:
        """The names of the channels on which the session listens, as of its last commit."""
        self._forget_ended()
        block = self._data.block
        return sorted(name for _, name in (self._data.state if block is None else block).settings.channels)

    def settle(self) -> None:
        """Call this before each final reply. It passes on the notifications that have waited for a transaction."""
        self._forget_ended()
        if self.listener is not None:
            data = self._data
            self.listener.settle(data.state.settings.channels if data.block is None else None)

    def _forget_ended(self) -> None:
        """A listener that has ended takes the session's channels with it, also those that a rollback restores."""
        if self.listener is not None and self.listener.has_ended:
            if self._data.block is not None:
                self._data.block.forget_channels()
            self.listener = None
            self.unlisten(None)


def _us(moment: datetime | None) -> int | None:
    return None if moment is None else max(0, round(moment.timestamp() * 1_000_000))


def _nothing() -> None:
    return None


def _drop(_: Signal) -> bool:
    return True
