"""A session on its node: its waiting and running statements, and its limits of time and memory."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Awaitable, Callable, Mapping
from enum import Enum
from math import inf
from typing import Final

import trio

from mynode.actors.health import Health, Trouble
from mynode.actors.rpc_front.connection import Connection
from mynode.actors.sql_session.scheduler import SMALL_BYTES, Scheduler, Seat
from mynode.actors.state_machine.state_access import StateAccess
from mynode.base.errors import CorruptionError, MyNodeError, NoQuorumError, QueryCanceledError, ShuttingDownError
from mynode.base.frozen import Frozen
from mynode.base.ids import SessionId, Version
from mynode.base.limits import IDLE_HOLD_S, IDLE_VIEW_S
from mynode.base.log import Log
from mynode.base.pausing import NO_WORK, Work
from mynode.mvcc.view import ReadView
from mynode.session.api import NO_TIMEOUT_MS, StatementReply, StatementRequest
from mynode.session.backends import Activity, terminated
from mynode.session.effects import Answer, Emit, LeadersView, Lock, OpenFreshView, OpenView, Propose, RunInBatch
from mynode.session.session import Session
from mynode.session.settings import SLOW_DURATION, SLOW_STATEMENTS
from mynode.session.state import SessionState
from mynode.session.statistics import Ended
from mynode.session.system_settings import stored_default
from mynode.session.transaction_block import view_too_old
from mynode.session.vacuum import Vacuum
from mynode.transactions.held_locks import Releases

log = Log(__name__)

_WAITS: Final[Mapping[type, str]] = {
    OpenView: "view_ms",
    OpenFreshView: "view_ms",
    Propose: "commit_ms",
    RunInBatch: "commit_ms",
    Lock: "locks_ms",
    Emit: "client_ms",
}
"""Labels for what a slow statement waited for, in the log. Any other wait is for other statements."""
_WITHOUT_VIEW: Final = frozenset((OpenView, OpenFreshView, RunInBatch))
"""A statement that waits for one of these is about to leave its view anyway."""
NO_REQUEST: Final = StatementRequest(b"", 0, "", (), 0, False, 0)
_LOOK_S: Final = 1.0
"""How often a busy session reads the stored threshold for slow statements."""


class Timeouts(Frozen):
    """The node's time limits, in seconds.

    Attributes:
        idle_in_transaction_s: how long a transaction that has written may be idle, unless its session sets another
            limit.
        statement_s: for a statement, unless its client or its session sets a shorter one; 0 for no limit.
        view_s: how old a read view may become; then the statement that reads it ends.
        logged_s: statements that take at least this long are logged, unless `log_min_duration_statement` is set.
    """

    idle_in_transaction_s: float = inf
    statement_s: float = 0
    view_s: float = inf
    logged_s: float = inf


DEFAULT_TIMEOUTS: Final = Timeouts()


class Reason(Enum):
    """Why a statement must end early."""

    TIME = "its deadline has passed"
    CANCEL = "its client has cancelled it"
    STOP = "its session or its node ends"
    MEMORY = "the node needs its memory"


class OpenSession:
    """rpc_front queues its statements, and sql_session runs them.

    A view prevents pages from being reused. So a transaction that is idle for `IDLE_VIEW_S` releases its view, unless a
    cursor reads it, and gets it back with its next statement. If `timeouts` say so, an idle transaction that has
    written is rolled back, and a view that is too old is released even if that ends a cursor or a running statement.

    Attributes:
        wake: asks rpc_front to call `release_idle` soon.
        alarm: when `wake` is called at the latest. Rather than being cleared for each statement, it rings in vain.
        waiting: its statements that have not begun.
        newest, succeeded: the sequence numbers of the last statement that has begun, and of the last that succeeded.
        unwanted: the statements that were cancelled before they began. A pipeline is cancelled in ascending order.
        is_closed: whether it ends as soon as no statement runs.
        backend: the session as others see it.
        locks: those of the session.
        times_waits: whether it needs `note_answer`.
        logged_s: a statement that takes at least this long is logged.
        view_deadline: when the view that it holds is too old.
        seat: for a statement that takes turns with others, or a transaction that holds much memory; see `turns`.
        ending: why the transaction must end as soon as the session is idle.

    Attributes while it `is_running` a statement:
        request, work: the statement, and its steps.
        activity: its run, timed by Trio's clock.
        round: a fresh view of this round or a later one is fresh for it; see `ShortWaits.confirmed`.
        pipelined: for how many of the waiting statements that holds too, if they stay in one transaction.
        has_deadline: false if nothing limits its time.
        reason: why it must end early. From then on, every effect fails that is not needed to end it.
        spent_ms: how much of its `statement_timeout` the earlier parts of its COPY have used up.
        long_wait: what its task is to wait for.
        stop_waiting: ends that wait.
        setvals: a run, and by sequence the name of its last `setval`.
        waits: how many ms it has waited, by what for; only if slow statements are logged.
    """

    __slots__ = (
        "__weakref__", "_access", "_copied_at", "_data", "_default_logged_s", "_first_version", "_has_limits",
        "_health", "_is_fatal", "_is_orphan", "_limit_ms", "_looked_at", "_looks_at", "_run_by", "_scheduler",
        "_shortest_idle_s", "_waits_since", "activity", "alarm", "backend", "connection", "ending", "has_deadline",
        "has_ended", "has_task", "id", "is_closed", "locks", "logged_s", "long_wait", "newest", "pipelined", "reason",
        "request", "round", "seat", "session", "setvals", "spent_ms", "stop_waiting", "succeeded", "timeouts",
        "times_waits", "unwanted", "view_deadline", "waiting", "waits", "wake", "work",
    )  # fmt: skip

    def __init__(
        self,
        session_id: SessionId,
        session: Session,
        connection: Connection,
        wake: Callable[[], None],
        *,
        access: StateAccess,
        timeouts: Timeouts,
        scheduler: Scheduler,
        health: Health,
    ) -> None:
        self.id, self.session, self.connection, self.wake = session_id, session, connection, wake
        self._access, self._scheduler, self._health = access, scheduler, health
        self._data, self.locks = session.data, session.data.locks
        self.timeouts = timeouts
        self._shortest_idle_s = min(timeouts.idle_in_transaction_s, IDLE_VIEW_S)
        self.alarm = self.view_deadline = self.logged_s = self._default_logged_s = inf
        self.waiting: deque[StatementRequest] = deque()
        self.newest = self.succeeded = self.round = self.pipelined = 0
        self.unwanted = range(1)
        self.has_deadline = self._has_limits = self.times_waits = False
        self.is_closed = self.has_ended = self.has_task = False
        self.request, self.work = NO_REQUEST, NO_WORK
        self.reason: Reason | None = None
        self._is_fatal = False
        """Whether any interruption was of a kind that no routine may handle."""
        self._limit_ms: float = inf
        self.long_wait: Callable[[], Awaitable[Answer]] | None = None
        self.stop_waiting: Callable[[], None] | None = None
        self.setvals: tuple[Activity | None, dict[int, bytes]] = None, {}
        self._looks_at = -inf
        self._looked_at: SessionState | None = None
        """The state from which its limits and `_run_by` follow."""
        self._run_by = session.data.run_by
        self._waits_since = self.spent_ms = 0.0
        self.seat: Seat | None = None
        self.waits: Counter[str] = Counter()
        self.ending: MyNodeError | None = None
        self._is_orphan = False
        self._copied_at = -inf
        """When its COPY was last found to wait for data."""
        self._first_version: Version = 0
        """The node's newest version when the transaction began."""
        backend = self.backend = session.data.backend
        self.activity = backend.activity
        backend.roll_back = self._terminate
        backend.oldest_version = self._oldest_version

    @property
    def is_running(self) -> bool:
        """Whether a statement has begun, and has not ended."""
        return self.request is not NO_REQUEST

    @property
    def is_in_transaction(self) -> bool:
        """Whether an explicit transaction is open, failed or not."""
        return self._data.block is not None

    # --- a statement --------------------------------------------------------------------------------------------------

    def begin(self, now: float, version: Version, round_: int) -> Work:
        """The next statement begins. `version` is the node's newest, and `round_` its next request for a fresh view."""
        data = self._data
        if self.ending is not None:
            self.release_idle(now)
        request = self.request = self.waiting.popleft()
        if (block := data.block) is None:
            self.view_deadline, self._first_version = inf, version
        elif not block.holds_view:
            self.view_deadline = inf
        if self.pipelined and block is not None:
            self.pipelined -= 1
        else:
            self.round, self.pipelined = round_, len(self.waiting)
        self.activity = self.backend.activity = Activity(now, version)
        self.newest = request.sequence
        work = self.work = self.session.execute(request)
        if data.state is not self._looked_at or now >= self._looks_at:
            self._find_limits(now)
        self.has_deadline = request.timeout_ms != NO_TIMEOUT_MS or self._has_limits
        if not request.timeout_ms or request.sequence in self.unwanted:
            self.interrupt(Reason.CANCEL if request.sequence in self.unwanted else Reason.TIME)
        return work

    def _find_limits(self, now: float) -> None:
        """The stored threshold for slow statements reaches open sessions too, because pools keep them for days."""
        data = self._data
        self.take_limit()
        settings, self._looked_at, self._run_by = data.state.settings, data.state, data.run_by
        if now >= self._looks_at:
            stored = stored_default(self._access.newest_view, self.connection.user_id, data.database, SLOW_STATEMENTS)
            self._default_logged_s = self.timeouts.logged_s if stored is None else _threshold_s(stored)
            self._looks_at = now + _LOOK_S
        own = settings.local.get(SLOW_STATEMENTS) or settings.session.get(SLOW_STATEMENTS)
        self.logged_s = self._default_logged_s if own is None else _threshold_s(own)
        self.times_waits = self.timeouts.view_s < inf or self.logged_s < inf
        self._has_limits = self._limit_ms < inf or self.timeouts.view_s < inf

    def _oldest_version(self) -> Version | None:
        block, activity = self._data.block, self.activity
        is_running = activity.took_s is None
        if block is None:
            return activity.version if is_running and not isinstance(activity.effect, Vacuum) else None
        if not is_running and (not block.can_time_out or trio.current_time() - self._idle_since > IDLE_HOLD_S):
            return None
        transaction = block.transaction
        return self._first_version if transaction is None else min(self._first_version, transaction.version)

    def take_limit(self, spent_ms: float = 0) -> None:
        """The statement has found a stored `statement_timeout`, or continues a COPY that has spent so much of it."""
        own_ms, self.spent_ms, self.has_deadline, self._looked_at = self._data.limit_ms, spent_ms, True, None
        self._limit_ms = (1000 * self.timeouts.statement_s if own_ms is None else own_ms) or inf

    def deadline(self) -> float:
        """When the statement must end, by the limits of its client, its session and the node."""
        deadline = self.activity.started + min(self.request.timeout_ms, self._limit_ms - self.spent_ms) / 1000
        if self.view_deadline < deadline and type(self.activity.effect) not in _WITHOUT_VIEW:
            return self.view_deadline
        return deadline

    def interrupt(self, reason: Reason) -> None:
        """End the statement early. If its task waits, that ends too."""
        self.reason = self.reason or reason
        self._is_fatal |= reason in (Reason.STOP, Reason.MEMORY)
        if self.stop_waiting is not None:
            self.stop_waiting()

    def go_on(self) -> bool:
        """See `GoOn`. As in PostgreSQL, `statement_timeout` strikes only once. The client's own deadline stays."""
        is_timeout = self._limit_ms < self.request.timeout_ms and self.deadline() < self.view_deadline
        if self._is_fatal or self.backend.is_terminated or not (self.reason is Reason.CANCEL or is_timeout):
            return False
        if self.reason is Reason.TIME:
            self._limit_ms, self._looked_at = inf, None
        self.reason, self.backend.client.is_cancelled = None, False
        return True

    def why_interrupted(self) -> MyNodeError:
        """The error for the `reason`."""
        client_ms, effect = self.request.timeout_ms, self.activity.effect
        if self.reason is Reason.MEMORY:
            return self._scheduler.used_up()
        if self.reason is Reason.CANCEL:
            return QueryCanceledError("canceling statement due to user request")
        if self.reason is Reason.STOP:
            return ShuttingDownError.of_node()
        if self.view_deadline <= self.deadline():
            return view_too_old()
        if self._limit_ms < client_ms:
            detail = f"It was not done in {self._limit_ms:g} ms."
            return QueryCanceledError("canceling statement due to statement timeout", detail=detail)
        waited = f"within {client_ms / 1000:g} s"
        is_behind = self._access.newest_view.version < self.request.floor  # as a node that is cut off stays
        if isinstance(effect, OpenFreshView) or (is_behind and isinstance(effect, OpenView)):
            return NoQuorumError(
                f"no quorum: the leader could not be confirmed {waited}",
                hint="The statement was not executed. Check the nodes with `mynode status`, then send it again.",
            )
        hint = "It was waiting for a lock; pg_locks shows who holds it." if isinstance(effect, Lock) else None
        return QueryCanceledError(f"canceling statement due to statement timeout: not done {waited}", hint=hint)

    def note_answer(self, answer: Answer, now: float) -> None:
        """The statement gets the answer to its effect."""
        effect, since = self.activity.effect, self._waits_since
        if isinstance(effect, (OpenFreshView, OpenView)) and isinstance(answer, (ReadView, LeadersView)):
            self.view_deadline = now + self.timeouts.view_s
        if effect is not None and self.logged_s < inf:
            self.waits[_WAITS.get(type(effect), "others_ms")] += round(1000 * (now - since))

    def note_effect(self, now: float) -> None:
        """The statement has yielded an effect."""
        self._waits_since = now

    def send_releases(self, unlock: Callable[[Releases], None] | None = None) -> None:
        """Send the locks that the session has released. Call this before the session waits or replies.

        Args:
            unlock: takes them instead of a message, in rpc_front.
        """
        locks = self.locks
        if locks.releases and not ((roaming := self._data.roaming) is not None and roaming.keeps_locks):
            if not self._is_orphan:
                (unlock or self._access.unlock)(locks.releases)
            locks.releases = []

    def end(self, now: float, reply: StatementReply, ended: list[Ended]) -> bool:
        """The statement has ended, with this final reply. Keep only what the transaction or a cursor needs.

        The caller must then `send_releases`, and count what this adds to `ended`.

        Returns: whether rpc_front has something to do for the session.
        """
        data, backend, activity = self._data, self.backend, self.activity
        seconds = activity.took_s = now - activity.started
        if (completion := reply.completion) is None:
            rows, sqlstate = 0, self._note_error(reply)
        else:
            self.succeeded, rows, sqlstate = reply.sequence, completion.rows_affected, None
            if self.request.is_bulk:
                self.session.count_calls(completion.runs - 1)
        activity.effect = backend.progress = None
        if self.reason is not None or backend.is_terminated:
            self.reason, self._is_fatal, backend.is_terminated = None, False, False
        self.request, self.work = NO_REQUEST, NO_WORK  # They may be long.
        if reply.parameter_types is None:  # A description is not a call.
            run_by = self._run_by if data.state is self._looked_at else data.run_by
            ended.append((backend.sql, run_by, seconds, rows, sqlstate, data.block is None))
        if self.times_waits:
            if seconds >= self.logged_s:
                self._log_slow(seconds, sqlstate)
            self.waits.clear()
        if data.advisory.is_used:
            data.settle_advisory_locks()
        if data.block is None and not data.cursors.by_name:
            self.ending = None
            if self.seat is not None:
                self._give_back()
        else:
            if self.seat is not None or data.held_bytes > SMALL_BYTES:
                self._give_back()
            if self.ending is not None or data.state.settings.effective.idle_timeout_ms:
                return True
            if self.alarm > now + self._shortest_idle_s or self.alarm > self.view_deadline:
                return True  # `idle_until` may be earlier.
        return self.is_closed or bool(self.waiting)

    def _note_error(self, reply: StatementReply) -> str | None:
        """Returns its SQLSTATE."""
        if reply.error is None:
            return None
        if reply.error.sqlstate == CorruptionError.sqlstate:
            self._health.begins(Trouble.FILES_DAMAGED, f"its files are damaged: {reply.error.message}")
        return reply.error.sqlstate

    def _log_slow(self, seconds: float, sqlstate: str | None) -> None:
        """Log the statement that has ended, with its `waits`."""
        text, plan = self.session.explained(self._access.newest_view)
        waits = {name: ms for name, ms in self.waits.items() if ms}
        log.warning("slow statement", ms=round(1000 * seconds), sql=text, error=sqlstate, **waits, plan=plan)

    # --- between statements -------------------------------------------------------------------------------------------

    @property
    def _idle_since(self) -> float:
        activity = self.backend.activity
        return activity.started + (activity.took_s or 0)

    @property
    def _idle_deadline(self) -> float:
        timeout_s = self.session.idle_timeout_s(self.timeouts.idle_in_transaction_s)
        return max(self._idle_since, self._copied_at) + timeout_s

    def idle_until(self) -> float:
        """When `release_idle` has something to do."""
        if (block := self._data.block) is None and not self._data.cursors.by_name:
            return inf
        if self.ending is not None:
            return self.activity.started
        if block is None or not block.holds_view:
            return self._idle_deadline
        unused = inf if self._data.cursors.by_name else self._idle_since + IDLE_VIEW_S
        return min(self._idle_deadline, self.view_deadline, unused)

    def release_idle(self, now: float) -> None:
        """Release what an idle session must not hold any longer."""
        session = self.session
        if self.ending is not None:
            session.end_transaction(self.ending)
            session.data.settle_advisory_locks()
            self.ending = None
            self._give_back()
        elif now >= self._idle_deadline and self._data.backend.client.copy:  # It waits for data, so it is not idle.
            self._copied_at = now
        elif now >= self._idle_deadline:
            session.time_out_transaction()
        elif session.holds_view and now >= self.idle_until():
            session.let_go_of_view()
        self.send_releases()

    def _terminate(self) -> None:
        """For `pg_terminate_backend`: end the transaction, after the cancelled statement if one runs."""
        self.ending = terminated()
        self.wake()

    def detach(self) -> None:
        """The session will end here. If it may go on elsewhere with its locks, it releases nothing any more.

        Nor does one that has not arrived, because only the locks actor knows what it has taken over.
        """
        data = self._data
        self._is_orphan |= data.roaming is not None and data.roaming.keeps_locks
        has_locks = data.block is not None and bool(self.locks.held) and not self.backend.client.has_vanished
        self._is_orphan |= (has_locks or data.advisory.since is not None) and data.may_go_on_elsewhere

    def close(self) -> None:
        """End the session, and release all that it holds."""
        self.detach()
        self.session.end()
        self.send_releases()
        if self._is_orphan:
            self._access.orphan(self.locks.pid, may_move=self._data.may_go_on_elsewhere)
        if self.seat is not None:
            self.seat.rest(0)
            self._scheduler.leave(self.seat)

    # --- memory -------------------------------------------------------------------------------------------------------

    def take_seat(self) -> Seat:
        """The seat, which is created when it is first needed."""
        self.seat = self.seat or Seat(self._end_for_memory)
        return self.seat

    def _end_for_memory(self) -> bool:
        """See `Seat.end`."""
        if self.stop_waiting is not None and type(self.activity.effect) is Emit:
            self.interrupt(Reason.MEMORY)
            return True
        if self.activity.took_s is None or not self.session.is_holding:
            return False
        self.ending = self._scheduler.used_up()
        self.wake()
        return True

    def _give_back(self) -> None:
        """After a statement, the session holds only what its transaction has written."""
        held_bytes = self._data.held_bytes
        if held_bytes > SMALL_BYTES or self.seat is not None:
            seat = self.take_seat()
            seat.rest(held_bytes)
            self._scheduler.leave(seat)
            if held_bytes <= SMALL_BYTES:
                self.seat = None


def _threshold_s(text: str) -> float:
    return inf if (ms := SLOW_DURATION.number(SLOW_STATEMENTS, text)) < 0 else ms / 1000
