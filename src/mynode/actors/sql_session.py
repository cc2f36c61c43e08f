"""sql_session: one task per SQL session. It runs the sync class `Session` and carries out its effects."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from math import inf
from random import Random
from typing import Final, assert_never

import structlog
import trio

from mynode.actors.alarms import Alarms
from mynode.actors.driving import back_off, drive
from mynode.actors.errands import ErrandsActor
from mynode.actors.health import Health, Trouble
from mynode.actors.mailbox import Inbox, Reply
from mynode.actors.protocol import Connection, LaneAsk, RouterMessage, Ticket
from mynode.actors.session_door import SessionDoor
from mynode.actors.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.actors.tracer import Tracer
from mynode.actors.turns import SMALL_BYTES, Seat, Turns
from mynode.base.errors import (
    CorruptionError,
    InvariantViolation,
    MyNodeError,
    NoQuorumError,
    OutcomeUnknownError,
    QueryCanceledError,
    ShuttingDownError,
)
from mynode.base.frozen import Frozen
from mynode.base.ids import ProposalId
from mynode.base.invariant import without_message
from mynode.base.limits import (
    IDLE_IN_TRANSACTION_TIMEOUT_S,
    LANE_PATIENCE_MS,
    PRECEDENCE_PATIENCE_MS,
    VIEW_TIMEOUT_S,
)
from mynode.base.pausing import Errand, Pause, paced
from mynode.base.sql_errors import InFailedTransactionError, LockNotAvailableError
from mynode.machine.outcomes import Conflicted, Outcome
from mynode.mvcc.view import ReadView
from mynode.session.api import ErrorInfo, StatementReply, StatementRequest, TransactionStatus
from mynode.session.backends import terminated
from mynode.session.claims_api import ClaimRequest, ClaimResponse
from mynode.session.effects import (
    Answer,
    Backoff,
    Claim,
    CollectMarks,
    Emit,
    GoFirst,
    HeadStart,
    Limit,
    OpenFreshView,
    OpenView,
    Propose,
    RunInLane,
    SessionEffect,
)
from mynode.session.lane_api import LaneAnswer, LaneRefusal
from mynode.session.session import Session
from mynode.session.statistics import StatementCounts
from mynode.session.transaction_block import view_too_old
from mynode.sql.syntax.similar import without_literals

log = structlog.get_logger(__name__)

_WAITS: Final[Mapping[type, str]] = {
    OpenView: "view_ms",
    OpenFreshView: "view_ms",
    Propose: "commit_ms",
    RunInLane: "commit_ms",
    Claim: "locks_ms",
    Emit: "client_ms",
}
"""Labels for what a slow statement waited for, in the log. Any other wait is for other statements."""


class Timeouts(Frozen):
    """The node's time limits, in seconds.

    Attributes:
        idle_in_transaction_s: how long a transaction that has written may be idle, unless its session sets another
            limit.
        statement_s: for a statement, unless its client or its session sets a shorter one; 0 for no limit.
        view_s: how old a read view may become; then the statement that reads it ends.
        logged_s: statements that take at least this long are logged.
    """

    idle_in_transaction_s: float = IDLE_IN_TRANSACTION_TIMEOUT_S
    statement_s: float = 0
    view_s: float = VIEW_TIMEOUT_S
    logged_s: float = inf


DEFAULT_TIMEOUTS: Final = Timeouts()


class SqlSessionActor:
    """Runs one statement at a time, and sends exactly one final reply to each, whatever happens.

    A transaction that has written and is idle for too long is rolled back. If the client has gone, the transaction ends
    with this task. A view that is held for too long is released, because it prevents pages from being reused: an idle
    transaction gets a new view with its next statement, and a running statement that reads the old view ends.

    A pipelined statement, sent before the previous one was answered, runs only if the previous one succeeded.

    A statement can end early by its deadline, by `cancel`, or because the node stops. If it is waiting for the outcome
    of a proposal then, raft is told to abandon the proposal, and its answer says what is known.
    """

    def __init__(
        self,
        session: Session,
        *,
        inbox: Inbox[StatementRequest],
        connection: Connection,
        access: StateAccess,
        lane_router: Inbox[RouterMessage],
        groups: Inbox[Ticket],
        random: Random,
        timeouts: Timeouts,
        turns: Turns,
        alarms: Alarms,
        health: Health,
        tracer: Tracer,
        errands: ErrandsActor,
    ) -> None:
        self._session = session
        self._inbox = inbox
        self._connection = connection
        self._door = SessionDoor(
            session, inbox, connection, groups, alarms, on_view=self._view_begins, on_end=self._ended_short
        )
        self._access = access
        self._lane_router = lane_router
        self._random = random
        self._timeouts = timeouts
        self._turns = turns
        self._alarms = alarms
        self._health = health
        self._tracer = tracer
        self._errands = errands
        self._seat: Seat | None = None
        """For a statement that takes turns with others, or a transaction that holds much memory; see `turns`."""
        self._is_out_of_memory = self._is_terminated = False
        self._idle_deadline = inf
        self._cancelled_by_client = False
        self._draining = False
        self._stopping = False
        self._running: int | None = None
        self._newest = 0
        self._succeeded = 0
        """The sequence number of the last statement that succeeded."""
        self._rows = 0
        self._sqlstate: str | None = None
        """The row count and error code of the last final reply."""
        self._waits: Counter[str] = Counter()
        """How many ms the statement has waited, by the name of the effect; only if slow statements are logged."""
        self._unwanted = range(1)
        """The statements that were cancelled before they ran. A pipeline is cancelled in ascending order."""
        self._client_ms = 0
        self._limit_ms = inf
        self._is_interrupted = False
        """Whether the running statement must end. If so, one effect fails; the clean-up effects after it still run."""
        self._stop_waiting: Callable[[], None] | None = None
        """Ends the wait of the current effect."""
        self._started = 0.0
        self._view_deadline = inf
        self._current: SessionEffect | Pause | None = None
        self._head_starts: list[HeadStart] = []
        self._claimant: ProposalId | None = None
        """The id under which the open transaction has claimed rows."""

    # --- called by rpc_front ------------------------------------------------------------------------------------------

    def submit(self, request: StatementRequest) -> bool:
        """Accept a statement. Returns False if too many wait."""
        is_idle = self._running is None and self._door.ticket is None and not self._inbox and not request.runs_ahead
        return (is_idle and self._try_shortcut(request, may_leave=True)) or self._door.queue(request)

    def _try_shortcut(self, request: StatementRequest, *, may_leave: bool) -> bool:
        """Returns whether the statement is done, or has left for a group; see `actors.session_door`."""
        if self._stopping or request.sequence in self._unwanted or self._connection.overflow:
            return False
        if (counts := self._session.if_short(request)) is None or (way := self._session.way_of(counts)) is None:
            return False
        if way == "at once":
            return not self._turns.is_busy() and self._door.run_at_once(request, counts)
        if not may_leave or self._seat is not None or self._claimant is not None:  # Others may wait for what it holds.
            return False
        return self._door.send_away(request, counts, way, self._timeouts.statement_s or inf)

    def cancel(self, sequence: int) -> None:
        """Cancel the statement `sequence`, whether it runs or waits. Does nothing if it has ended."""
        if self._running == sequence:
            self._cancelled_by_client = True
            self._interrupt()
        elif sequence > self._newest:
            self._unwanted = range(self._unwanted.start if sequence == self._unwanted.stop else sequence, sequence + 1)
            if self._door.ticket is not None and self._door.ticket.request.sequence == sequence:
                self._door.recall()

    def _interrupt(self) -> None:
        self._is_interrupted = True
        if self._stop_waiting is not None:
            self._stop_waiting()

    def _end_for_memory(self) -> bool:
        """See `Seat.end`."""
        if self._running is None:
            self._is_out_of_memory = self._session.is_holding
            if self._is_out_of_memory:
                self._alarms.set(self._release_idle, trio.current_time())
        elif isinstance(self._current, Emit) and not self._current.reply.is_final:
            self._is_out_of_memory = True
            self._interrupt()
        return self._is_out_of_memory

    @property
    def is_in_transaction(self) -> bool:
        """Whether an explicit transaction is open, failed or not."""
        return self._session.transaction_status is not TransactionStatus.IDLE

    def drain(self) -> None:
        """End the session once it runs no statement and has no open transaction. Waiting statements are refused."""
        self._draining = True
        if self._is_drained:
            self._refuse_waiting()

    @property
    def _is_drained(self) -> bool:
        return self._draining and self._running is None and self._door.ticket is None and not self.is_in_transaction

    def _refuse_waiting(self) -> None:
        for request in self._inbox.close():
            self._connection.refuse(request, ShuttingDownError.of_node())

    def stop(self) -> list[StatementRequest]:
        """Cancel the running statement, because the node or the session ends. Returns the waiting requests."""
        self._door.recall()
        left = self._inbox.close()
        self._stopping = True
        self._interrupt()
        return left

    # --- the loop ----------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run statements until the session ends."""
        post = trio.lowlevel.current_trio_token().run_sync_soon
        door = self._door
        self._session.observed(
            lambda: trio.current_time() - (door.ticket.started if door.ticket else self._started),
            lambda: post(self.cancel, door.ticket.request.sequence if door.ticket else self._running or 0),
        )
        backend = self._session.standing.backend
        backend.effect, backend.roll_back = lambda: self._running and self._current, self._roll_back_soon
        try:
            while True:
                for request in await self._inbox.drain():
                    if self._is_drained:
                        self._connection.refuse(request, ShuttingDownError.of_node())
                    elif request.runs_ahead and self._succeeded != request.sequence - 1:
                        self._connection.refuse(request, InFailedTransactionError("the statement before it failed"))
                    elif not (self.is_in_transaction and self._try_shortcut(request, may_leave=False)):
                        await self._execute(request)
                if self._is_drained:
                    self._refuse_waiting()
        except (trio.EndOfChannel, trio.ClosedResourceError):
            return
        finally:
            self._give_claims_back()
            self._alarms.clear(self._release_idle)
            self._session.end()
            if self._seat is not None:
                self._seat.rest(0)
                self._turns.leave(self._seat)

    def _rest(self, now: float) -> None:
        """After a statement, keep only what the transaction or a cursor needs, and only for a limited time."""
        session = self._session
        if self._claimant is not None and not self.is_in_transaction:
            self._give_claims_back()
        if session.is_holding:
            self._give_back()
            self._idle_deadline = now + session.idle_timeout_s(self._timeouts.idle_in_transaction_s)
            if self._is_out_of_memory or self._is_terminated or (now >= self._view_deadline and session.holds_view):
                self._release_idle()
            else:
                self._set_idle_alarm()
        elif self._seat is not None:
            self._give_back()
        self._is_terminated = False

    def _roll_back_soon(self) -> None:
        """For `pg_terminate_backend`: end the transaction, after the cancelled statement if one runs."""
        self._is_terminated = self._running is not None or self._session.is_holding
        self._alarms.set(self._release_idle, trio.current_time())

    def _set_idle_alarm(self) -> None:
        view_deadline = self._view_deadline if self._session.holds_view else inf
        self._alarms.set(self._release_idle, min(self._idle_deadline, view_deadline))

    def _release_idle(self) -> None:
        """Release what an idle session must not hold any longer, and set an alarm for the rest."""
        if self._running is not None or self._door.ticket is not None or not self._session.is_holding:
            return
        now = trio.current_time()
        if self._is_out_of_memory or self._is_terminated:
            self._session.end_transaction(self._turns.used_up() if self._is_out_of_memory else terminated())
            self._is_terminated = False
            self._idle_deadline = inf
            self._give_claims_back()
            self._give_back()
        elif now >= self._idle_deadline:
            self._session.time_out_transaction()
            self._idle_deadline = inf
            self._give_claims_back()
        elif now >= self._view_deadline and self._session.holds_view:
            self._session.let_go_of_view()
        self._set_idle_alarm()

    def _ended_short(self, reply: StatementReply, counts: StatementCounts, started: float, now: float) -> None:
        self._started, self._newest, self._rows, self._sqlstate = started, reply.sequence, 0, None
        self._note_end(reply)
        self._session.ended(now - started, self._rows, self._sqlstate, counts)
        if now - started >= self._timeouts.logged_s:
            self._waits.clear()
            self._log_slow(now - started)
        self._rest(now)
        if self._draining and self._is_drained:
            self._refuse_waiting()

    async def _execute(self, request: StatementRequest) -> None:
        self._running = self._newest = request.sequence
        returned, self._door.returned = self._door.returned, None
        self._started = returned.started if returned and returned.request is request else trio.current_time()
        self._client_ms = request.timeout_ms
        self._limit_ms = 1000 * self._timeouts.statement_s or inf
        self._current = None
        self._waits.clear()
        self._rows, self._sqlstate = 0, None
        self._cancelled_by_client = request.sequence in self._unwanted
        self._is_interrupted = self._stopping or self._cancelled_by_client or not request.timeout_ms
        steps = paced(self._session.execute(request))
        if not self._session.holds_view:
            self._view_deadline = inf
        self._set_deadline()
        try:
            if self._turns.is_busy() and not await self._gets_first_turn():
                self._connection.refuse(request, self._why_interrupted())
            else:
                await drive(steps, self._perform if self._timeouts.logged_s == inf else self._perform_timed)
        except Exception as error:
            log.error("internal error", sql=without_literals(request.sql), exception=without_message(error))
            failure = InvariantViolation(f"internal error: {type(error).__name__}: {error}")
            info, status = ErrorInfo.of(failure), self._session.transaction_status
            await self._connection.put(
                StatementReply(request.session_id, request.sequence, 0, error=info, transaction=status)
            )
        finally:
            self._alarms.clear(self._interrupt)
            self._stop_waiting = None
            steps.close()
            while self._head_starts:
                self._access.give_up(self._head_starts.pop())
            self._running = None
            seconds = trio.current_time() - self._started
            self._session.ended(seconds, self._rows, self._sqlstate)
            if seconds >= self._timeouts.logged_s:
                self._log_slow(seconds)
            self._rest(self._started + seconds)
            self._cancelled_by_client = False

    async def _gets_first_turn(self) -> bool:
        self._seat = self._seat or Seat(self._end_for_memory)
        with self._until_interrupted() as scope:
            await self._turns.begin(self._seat)
        return not scope.cancelled_caught

    def _until_interrupted(self) -> trio.CancelScope:
        scope = trio.CancelScope()
        self._stop_waiting = scope.cancel
        if self._is_interrupted:
            scope.cancel()
        return scope

    async def _perform_timed(self, effect: SessionEffect | Pause) -> Answer:
        began = trio.current_time()
        try:
            return await self._perform(effect)
        finally:
            self._waits[_WAITS.get(type(effect), "others_ms")] += round(1000 * (trio.current_time() - began))

    def _log_slow(self, seconds: float) -> None:
        text, plan = self._session.explained(self._access.newest_view)
        waits = {name: ms for name, ms in self._waits.items() if ms}
        log.warning("slow statement", ms=round(1000 * seconds), sql=text, error=self._sqlstate, **waits, plan=plan)

    def _give_back(self) -> None:
        """After a statement, the session holds only what its transaction has written."""
        self._is_out_of_memory = False
        held_bytes = self._session.held_bytes
        if held_bytes > SMALL_BYTES and self._seat is None:
            self._seat = Seat(self._end_for_memory)
        if self._seat is not None:
            self._seat.rest(held_bytes)
            self._turns.leave(self._seat)
            if held_bytes <= SMALL_BYTES:
                self._seat = None

    @property
    def _deadline(self) -> float:
        """The statement's deadline, given the limits of its client, its session and the node."""
        return self._started + min(self._client_ms, self._limit_ms) / 1000

    def _set_deadline(self) -> None:
        self._alarms.set(self._interrupt, min(self._deadline, self._view_deadline))

    def _view_begins(self) -> None:
        self._view_deadline = trio.current_time() + self._timeouts.view_s

    def _took_view(self, view: ReadView) -> ReadView:
        self._view_begins()
        self._set_deadline()
        return view

    def _why_interrupted(self) -> MyNodeError:
        if isinstance(self._current, RunInLane):
            return OutcomeUnknownError(
                "the write was not confirmed in time and may still be applied",
                hint="Send it again with the same session and sequence number: it is applied at most once.",
            )
        if self._is_out_of_memory:
            return self._turns.used_up()
        if self._cancelled_by_client:
            return QueryCanceledError("canceling statement due to user request")
        if self._stopping:
            return ShuttingDownError.of_node()
        if self._view_deadline <= self._deadline:
            return view_too_old()
        if self._limit_ms < self._client_ms:
            limit = f"{self._limit_ms:g} ms"
            return QueryCanceledError(f"canceling statement due to statement timeout: not done in {limit}")
        waited = f"within {self._client_ms / 1000:g} s"
        if isinstance(self._current, OpenFreshView):
            return NoQuorumError(
                f"no quorum: the leader could not be confirmed {waited}",
                hint="The statement was not executed. Check the nodes with `mynode status`, then send it again.",
            )
        return QueryCanceledError(f"canceling statement due to statement timeout: not done {waited}")

    async def _perform(self, effect: SessionEffect | Pause) -> Answer:
        """Carry out an effect. The common effects avoid a cancel scope, which would double their cost."""
        self._current = effect
        if self._seat is not None and not isinstance(effect, Pause):
            self._turns.leave(self._seat)
        match effect:
            case Emit(reply) if reply.is_final:
                self._note_end(reply)
                await self._connection.put(reply)
                return None
            case OpenFreshView() if not self._is_interrupted:
                fresh = self._access.ask_fresh_view()
                self._stop_waiting = fresh.interrupt
                await fresh.arrived()
                if fresh.is_answered:
                    return self._took_view(fresh.take())
            case OpenView(at_least) if (view := self._access.newest_view).version >= at_least:
                return self._took_view(view)
            case Propose() if not self._is_interrupted and (now := trio.current_time()) < self._deadline:
                outcome: Reply[Outcome] = Reply()
                self._stop_waiting = outcome.interrupt
                settled = await self._access.propose(
                    effect.command, outcome, now + OUTCOME_PATIENCE_S, effect.head_start, effect.trace
                )
                if not (self._is_interrupted and isinstance(settled, Conflicted)):
                    return settled
            case _ if not isinstance(effect, OpenFreshView | Propose):
                with self._until_interrupted():
                    return await self._wait_for(effect)
        self._alarms.clear(self._interrupt)
        self._is_interrupted = False
        raise self._why_interrupted()

    def _note_end(self, reply: StatementReply) -> None:
        if reply.completion is not None:
            self._succeeded = reply.sequence
            self._rows = max(0, reply.completion.rows_affected)
        elif reply.error is not None:
            self._sqlstate = reply.error.sqlstate
            if self._sqlstate == CorruptionError.sqlstate:
                self._health.begins(Trouble.FILES_DAMAGED, f"its files are damaged: {reply.error.message}")

    async def _wait_for(
        self, effect: OpenView | GoFirst | CollectMarks | RunInLane | Claim | Emit | Limit | Pause | Backoff | Errand
    ) -> Answer:
        match effect:
            case OpenView(at_least):
                return self._took_view(await self._access.open_view(at_least))
            case GoFirst(areas):
                head_start = await self._access.go_first(areas, PRECEDENCE_PATIENCE_MS)
                self._head_starts.append(head_start)
                self._took_view(head_start.view)
                return head_start
            case CollectMarks(proposals):
                return await self._tracer.collect(proposals)
            case RunInLane(request):
                return await self._run_in_lane(request)
            case Claim():
                return await self._claim(effect)
            case Emit(reply):
                await self._connection.put(reply)
            case Limit(timeout_ms):
                self._limit_ms = timeout_ms or inf
                self._set_deadline()
            case Pause():
                self._seat = self._seat or Seat(self._end_for_memory)
                await self._turns.next(self._seat)
            case Errand():
                result: Answer = await self._errands.perform(effect)
                return result
            case Backoff(attempt):
                await back_off(attempt, self._random)
            case _:
                assert_never(effect)
        return None

    async def _claim(self, claim: Claim) -> ClaimResponse:
        self._claimant = self._claimant or self._access.claimant()
        request = ClaimRequest(self._claimant, claim.keys, claim.is_shared, claim.wait)
        try:
            with trio.move_on_after(claim.patience_ms / 1000 if claim.patience_ms else inf):
                return await self._access.claim(request)
        except trio.Cancelled:
            self._give_claims_back()
            raise
        self._give_claims_back()
        raise LockNotAvailableError("canceling statement due to lock timeout")

    def _give_claims_back(self) -> None:
        if self._claimant is not None:
            self._access.give_back(self._claimant)
            self._claimant = None

    async def _run_in_lane(self, request: StatementRequest) -> LaneAnswer:
        reply: Reply[LaneAnswer] = Reply()
        if not self._lane_router.post(LaneAsk(request, reply)):
            return LaneRefusal.NOT_EXECUTED
        with trio.move_on_after(LANE_PATIENCE_MS / 1000):
            return await reply.wait()
        return LaneRefusal.MAYBE_EXECUTED
