"""A session together with its limits of time and memory. rpc_front and the session's task hand it to each other."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from enum import Enum
from math import inf
from typing import Final

import structlog
import trio

from mynode.actors.plumbing.connection import Connection
from mynode.actors.plumbing.state_access import StateAccess
from mynode.actors.shared.health import Health, Trouble
from mynode.actors.shared.scheduler import SMALL_BYTES, Scheduler, Seat
from mynode.base.errors import CorruptionError, MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.limits import IDLE_HOLD_S, IDLE_VIEW_S
from mynode.session.api import StatementReply, StatementRequest, TransactionStatus
from mynode.session.backends import terminated
from mynode.session.effects import Lock
from mynode.session.session import Session
from mynode.session.statistics import StatementCounts
from mynode.session.vacuum import Vacuum

log = structlog.get_logger(__name__)


class Timeouts(Frozen):
    """The node's time limits, in seconds.

    Attributes:
        idle_in_transaction_s: how long a transaction that has written may be idle, unless its session sets another
            limit.
        statement_s: for a statement, unless its client or its session sets a shorter one; 0 for no limit.
        view_s: how old a read view may become; then the statement that reads it ends.
        logged_s: statements that take at least this long are logged.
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


class Interruption:
    """Ends a statement that runs alone, like a cancel scope: anybody can `request` it, and the statement's task looks.

    Attributes:
        reason: of the first request. From then on, every effect fails that is not needed to end the statement.
        is_final: whether any request was of a kind that no routine may handle.
        stop_waiting: ends the wait of the current effect.
    """

    __slots__ = ("is_final", "reason", "stop_waiting")

    def __init__(self) -> None:
        self.reason: Reason | None = None
        self.is_final = False
        self.stop_waiting: Callable[[], None] | None = None

    def request(self, reason: Reason = Reason.TIME) -> None:
        """End the statement."""
        self.reason = self.reason or reason
        self.is_final |= reason in (Reason.STOP, Reason.MEMORY)
        if self.stop_waiting is not None:
            self.stop_waiting()


class OpenSession:
    """Its owner is the session's task while a statement runs alone, and rpc_front at all other times.

    A view prevents pages from being reused. So a transaction that is idle for `IDLE_VIEW_S` releases its view, unless a
    cursor reads it, and gets it back with its next statement. If `timeouts` say so, an idle transaction that has
    written is rolled back, and a view that is too old is released even if that ends a cursor or a running statement.

    Args:
        wake: asks rpc_front to call `release_idle` soon.

    Attributes:
        started: when the current or last statement began, by Trio's clock.
        view_deadline: when the view that it holds is too old.
        succeeded: the sequence number of the last statement that succeeded.
        seat: for a statement that takes turns with others, or a transaction that holds much memory; see `turns`.
        waits: how many ms the statement has waited, by what for; only if slow statements are logged.
        effect: what the running statement waits for, or has last waited for.
        locks: those of the session.
        is_holding: whether the last statement has left a transaction or a cursor open.
        sending: the interruption of a statement that waits for its client to read a part of its result.
    """

    def __init__(
        self,
        session: Session,
        connection: Connection,
        wake: Callable[[], None],
        *,
        access: StateAccess,
        timeouts: Timeouts,
        scheduler: Scheduler,
        health: Health,
    ) -> None:
        self.session = session
        self.connection = connection
        self.timeouts = timeouts
        self._wake = wake
        self._access = access
        self._scheduler = scheduler
        self._health = health
        self.started = 0.0
        self.view_deadline = inf
        self.succeeded = 0
        self.seat: Seat | None = None
        self.waits: Counter[str] = Counter()
        self.sending: Interruption | None = None
        self.effect: object = None
        self.is_holding = False
        self._data, self.locks = session.data, session.data.locks
        self._is_running = False
        self._ending: MyNodeError | None = None
        """Why the transaction must end as soon as the session is idle."""
        self._idle_deadline = inf
        self._idle_since = 0.0
        self._first_version: Version = 0
        """The node's newest version when the transaction began, or the statement if there is none."""
        backend = session.data.backend
        backend.effect, backend.roll_back = lambda: self.effect, self._terminate
        backend.oldest_version = self._oldest_version

    @property
    def is_in_transaction(self) -> bool:
        """Whether an explicit transaction is open, failed or not."""
        return self.session.transaction_status is not TransactionStatus.IDLE

    # --- a statement --------------------------------------------------------------------------------------------------

    def begin(self, now: float) -> None:
        """A statement begins."""
        if self._ending is not None:
            self.release_idle(now)
        self.started, self._is_running = now, True
        if (block := self._data.block) is None or not block.holds_view:
            self.view_deadline = inf
            if block is None:
                self._first_version = self._access.newest_view.version

    def _oldest_version(self) -> Version | None:
        block = self._data.block
        if block is None:
            return self._first_version if self._is_running and not isinstance(self.effect, Vacuum) else None
        if not self._is_running and (not block.can_time_out or trio.current_time() - self._idle_since > IDLE_HOLD_S):
            return None
        transaction = block.transaction
        return self._first_version if transaction is None else min(self._first_version, transaction.version)

    def deadline(self, request: StatementRequest) -> float:
        """When the short statement must end, by the limits of its client, its session and the node."""
        own_ms = self._data.state.settings.effective.statement_timeout_ms
        limit_s = (self.timeouts.statement_s if own_ms is None else own_ms / 1000) or inf
        deadline = self.started + min(request.timeout_ms / 1000, limit_s)
        waits_with_view = type(self.effect) is Lock and self._data.block is not None
        return min(deadline, self.view_deadline) if waits_with_view else deadline

    def took_view(self, now: float) -> None:
        """The statement has got a view."""
        self.view_deadline = now + self.timeouts.view_s

    def send_releases(self) -> None:
        """Send the locks that the session has released. Call this before the session waits or replies."""
        locks = self.locks
        if locks.releases:
            self._access.unlock(locks.releases)
            locks.releases = []

    def end(self, now: float, reply: StatementReply | None, counts: StatementCounts | None = None) -> None:
        """The statement has ended, with this final reply. Keep only what the transaction or a cursor needs."""
        session, data, seconds = self.session, self._data, now - self.started
        self._is_running, self.effect, rows, sqlstate = False, None, 0, None
        if reply is not None and reply.completion is not None:
            self.succeeded, rows = reply.sequence, reply.completion.rows_affected
        elif reply is not None and reply.error is not None:
            sqlstate = reply.error.sqlstate
            if sqlstate == CorruptionError.sqlstate:
                self._health.begins(Trouble.FILES_DAMAGED, f"its files are damaged: {reply.error.message}")
        if reply is None or reply.parameter_types is None:
            session.ended(seconds, rows, sqlstate, counts)
        else:
            session.described(seconds)
        if seconds >= self.timeouts.logged_s:
            text, plan = session.explained(self._access.newest_view)
            waits = {name: ms for name, ms in self.waits.items() if ms}
            log.warning("slow statement", ms=round(1000 * seconds), sql=text, error=sqlstate, **waits, plan=plan)
        if self.waits:
            self.waits.clear()
        if data.advisory.is_used:
            data.settle_advisory_locks()
        if data.block is not None or data.cursors.by_name:
            self.is_holding, self._idle_since = True, now
            self._idle_deadline = now + session.idle_timeout_s(self.timeouts.idle_in_transaction_s)
        else:
            self.is_holding, self._ending, self._idle_deadline = False, None, inf
        if self.seat is not None or (self.is_holding and data.held_bytes > SMALL_BYTES):
            self._give_back()
        if self.locks.releases:
            self.send_releases()

    # --- between statements -------------------------------------------------------------------------------------------

    def idle_until(self) -> float:
        """When `release_idle` has something to do."""
        if (block := self._data.block) is None and not self._data.cursors.by_name:
            return inf
        if self._ending is not None:
            return self.started
        if block is None or not block.holds_view:
            return self._idle_deadline
        unused = inf if self._data.cursors.by_name else self._idle_since + IDLE_VIEW_S
        return min(self._idle_deadline, self.view_deadline, unused)

    def release_idle(self, now: float) -> None:
        """Release what an idle session must not hold any longer."""
        session = self.session
        if self._ending is not None:
            session.end_transaction(self._ending)
            session.data.settle_advisory_locks()
            self._idle_deadline, self._ending = inf, None
            self._give_back()
        elif now >= self._idle_deadline and self._data.backend.client.copy:  # It waits for data, so it is not idle.
            self._idle_deadline = now + session.idle_timeout_s(self.timeouts.idle_in_transaction_s)
        elif now >= self._idle_deadline:
            session.time_out_transaction()
            self._idle_deadline = inf
        elif session.holds_view and now >= self.idle_until():
            session.let_go_of_view()
        self.send_releases()

    def _terminate(self) -> None:
        """For `pg_terminate_backend`: end the transaction, after the cancelled statement if one runs."""
        self._ending = terminated()
        self._wake()

    def close(self) -> None:
        """End the session, and release all that it holds."""
        self.session.end()
        self.send_releases()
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
        if self.sending is not None:
            self.sending.request(Reason.MEMORY)
            return True
        if self._is_running or not self.session.is_holding:
            return False
        self._ending = self._scheduler.used_up()
        self._wake()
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
