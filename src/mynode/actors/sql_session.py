"""sql_session: one task per SQL session. It takes over the statements that do not fit into a batch."""

from __future__ import annotations

from dataclasses import replace
from hashlib import blake2b
from math import inf
from random import Random
from typing import Final, assert_never

import trio

from mynode.actors.plumbing.cluster_services import ClusterServices
from mynode.actors.plumbing.driving import back_off, drive
from mynode.actors.plumbing.mailbox import Inbox, Reply
from mynode.actors.plumbing.open_session import Reason, RunAlone
from mynode.actors.plumbing.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.actors.protocol import FrontMessage, SessionBack
from mynode.actors.shared.alarms import Alarms
from mynode.actors.shared.scheduler import Scheduler
from mynode.actors.shared.tracer import Traces
from mynode.base.errors import (
    InvariantViolation,
    MyNodeError,
    NoQuorumError,
    QueryCanceledError,
    QueryMemoryError,
    ReserveError,
    ShuttingDownError,
)
from mynode.base.frozen import Frozen
from mynode.base.invariant import without_message
from mynode.base.log import Log
from mynode.base.pausing import GoOn, NodeRequest, Pause
from mynode.machine.commands import FoldCommand, StageCommand
from mynode.machine.outcomes import Outcome
from mynode.mvcc.view import ReadView
from mynode.relation.counter_records import WriteState
from mynode.session.api import ErrorInfo, StatementReply
from mynode.session.arrival import announce_effect
from mynode.session.batch_messages import Returned
from mynode.session.effects import (
    Answer,
    Backoff,
    CollectMarks,
    CopyLimit,
    Emit,
    Limit,
    Lock,
    OpenFreshView,
    OpenView,
    Propose,
    RunInBatch,
    SessionEffect,
)
from mynode.session.statistics import Ended
from mynode.session.transaction_block import view_too_old
from mynode.sql.builtins.slots import Await
from mynode.sql.syntax.masking import without_literals
from mynode.transactions.lock_messages import Busy, TurnedAway

log = Log(__name__)

CLEAN_UP_PATIENCE_S: Final = 1.0
"""How long a statement that was ended early waits for the entry that makes this final."""
_BULK_COMMANDS: Final = StageCommand, FoldCommand


class Services(Frozen):
    """What the tasks of all sessions of a node use."""

    front: Inbox[FrontMessage]
    access: StateAccess
    cluster: ClusterServices
    scheduler: Scheduler
    alarms: Alarms
    tracer: Traces
    random: Random


async def run_session(inbox: Inbox[RunAlone], services: Services) -> None:
    """Run each statement that arrives, and hand its session back. Ends when rpc_front closes the inbox."""
    try:
        while True:
            for job in await inbox.drain():
                await _Alone(job, services).run(job)
                services.front.post(SessionBack(job.slot))
                del job  # Its request may be long.
    except trio.EndOfChannel, trio.ClosedResourceError:
        return
    finally:
        for job in inbox.close():
            job.steps.close()


class _Alone:
    """One statement. It gets exactly one final reply, whatever happens.

    It can end early by its deadline, by a cancellation, or because the node stops. If it is waiting for the outcome of
    a proposal then, raft is told to abandon the proposal, and its answer says what is known.
    """

    __slots__ = ("_final", "_interruption", "_limit_ms", "_open", "_request", "_services", "_setvals", "_spent_ms")

    def __init__(self, job: RunAlone, services: Services) -> None:
        self._open = job.session
        self._request = job.request
        self._interruption = job.interruption
        self._services = services
        self._final: StatementReply | None = None
        self._setvals: dict[int, bytes] = {}
        self._limit_ms = job.session.limit_ms
        self._spent_ms = 0.0

    async def run(self, job: RunAlone) -> None:
        opened, request, services = self._open, self._request, self._services
        if not request.timeout_ms:
            self._interruption.request()
        self._set_deadline()
        try:
            if job.effect is None and services.scheduler.is_busy():
                with self._until_interrupted():  # Its steps must still run, to end a transaction or settle an entry.
                    await services.scheduler.begin(opened.take_seat())
            await drive(job.steps, self._perform if opened.logged_s == inf else self._perform_timed, job.effect)
        except Exception as error:
            failure = error if isinstance(error, MyNodeError) else None
            if isinstance(error, MemoryError):
                failure = QueryMemoryError("the operating system has refused the node more memory")
            elif failure is None:
                log.error("internal error", sql=without_literals(request.sql), exception=without_message(error))
                failure = InvariantViolation(f"internal error: {type(error).__name__}: {error}")
            info, status = ErrorInfo.of(failure), opened.session.transaction_status
            await opened.connection.put(
                StatementReply(request.session_id, request.sequence, 0, error=info, transaction=status)
            )
        finally:
            services.alarms.clear(self._interruption.request)
            self._interruption.stop_waiting = None
            job.steps.close()
            ended: list[Ended] = []
            opened.end(trio.current_time(), request, self._final, ended)
            opened.send_releases()
            opened.backend.statistics.add(ended)

    # --- ending early -------------------------------------------------------------------------------------------------

    def _until_interrupted(self) -> trio.CancelScope:
        scope = trio.CancelScope()
        self._interruption.stop_waiting = scope.cancel
        if self._interruption.reason is not None:
            scope.cancel()
        return scope

    @property
    def _deadline(self) -> float:
        """The statement's deadline, given the limits of its client, its session and the node."""
        return self._open.activity.started + min(self._request.timeout_ms, self._limit_ms - self._spent_ms) / 1000

    def _set_deadline(self) -> None:
        if self._interruption.reason is None:
            self._services.alarms.set(self._interruption.request, min(self._deadline, self._open.view_deadline))

    def _go_on(self) -> bool:
        """See `GoOn`. As in PostgreSQL, `statement_timeout` strikes only once. The client's own deadline stays."""
        interruption, backend = self._interruption, self._open.session.data.backend
        is_timeout = self._limit_ms < self._request.timeout_ms and self._deadline < self._open.view_deadline
        if interruption.is_final or backend.is_terminated or not (interruption.reason is Reason.CANCEL or is_timeout):
            return False
        if interruption.reason is Reason.TIME:
            self._limit_ms = inf
        interruption.reason, backend.client.is_cancelled = None, False
        self._set_deadline()
        return True

    def _took_view(self, view: ReadView) -> ReadView:
        self._open.took_view(trio.current_time())
        self._set_deadline()
        return view

    def _why_interrupted(self) -> MyNodeError:
        reason, client_ms = self._interruption.reason, self._request.timeout_ms
        if reason is Reason.MEMORY:
            return self._services.scheduler.used_up()
        if reason is Reason.CANCEL:
            return QueryCanceledError("canceling statement due to user request")
        if reason is Reason.STOP:
            return ShuttingDownError.of_node()
        if self._open.view_deadline <= self._deadline:
            return view_too_old()
        if self._limit_ms < client_ms:
            detail = f"It was not done in {self._limit_ms:g} ms."
            return QueryCanceledError("canceling statement due to statement timeout", detail=detail)
        waited = f"within {client_ms / 1000:g} s"
        is_behind = self._services.access.newest_view.version < self._request.floor  # as a node that is cut off stays
        if isinstance(self._open.activity.effect, OpenFreshView) or (
            is_behind and isinstance(self._open.activity.effect, OpenView)
        ):
            return NoQuorumError(
                f"no quorum: the leader could not be confirmed {waited}",
                hint="The statement was not executed. Check the nodes with `mynode status`, then send it again.",
            )
        hint = (
            "It was waiting for a lock; pg_locks shows who holds it."
            if isinstance(self._open.activity.effect, Lock)
            else None
        )
        return QueryCanceledError(f"canceling statement due to statement timeout: not done {waited}", hint=hint)

    # --- effects ------------------------------------------------------------------------------------------------------

    async def _perform_timed(self, effect: SessionEffect | Pause | NodeRequest) -> Answer:
        began = trio.current_time()
        try:
            return await self._perform(effect)
        finally:
            self._open.note_wait(effect, trio.current_time() - began)

    async def _perform(self, effect: SessionEffect | Pause | NodeRequest) -> Answer:
        """Carry out an effect. The common effects avoid a cancel scope, which would double their cost."""
        opened, interruption, access = self._open, self._interruption, self._services.access
        if type(effect) is Await and (roaming := opened.session.data.roaming) is not None:
            await drive(announce_effect(opened.session.data, roaming), self._perform)
        opened.activity.effect = effect
        opened.send_releases()
        if opened.seat is not None and not isinstance(effect, Pause):
            self._services.scheduler.leave(opened.seat)
        match effect:
            case Emit(reply) if reply.is_final:
                self._final = reply
                await opened.connection.put(reply)
                return None
            case OpenView(at_least) if (view := access.newest_view).version >= at_least:
                return self._took_view(view)
            case GoOn():
                return self._go_on()
            case OpenFreshView() | Lock() if interruption.reason is not None:
                pass
            case OpenFreshView():
                fresh: Reply[ReadView] = Reply()
                access.ask_fresh_view(fresh)
                interruption.stop_waiting = fresh.interrupt
                await fresh.arrived()
                if fresh.is_answered:
                    return self._took_view(fresh.take())
            case Lock():
                granted: Reply[ReadView | Busy] = Reply()
                access.ask_locks(effect, granted)
                interruption.stop_waiting = granted.interrupt
                await granted.arrived()
                if granted.is_answered:
                    return granted.take()
            case Propose():
                if isinstance(effect.command, FoldCommand):
                    access.check_own_room()  # The statement's view holds the old pages. The collector has no such view.
                if isinstance(effect.command, _BULK_COMMANDS):
                    with self._until_interrupted():
                        await self._services.cluster.keep_pace(is_urgent=True)
                if (now := trio.current_time()) >= self._deadline:
                    interruption.request()
                if interruption.reason is None or effect.is_clean_up:
                    outcome: Reply[Outcome | TurnedAway] = Reply()
                    interruption.stop_waiting = outcome.interrupt
                    deadline = now + (OUTCOME_PATIENCE_S if interruption.reason is None else CLEAN_UP_PATIENCE_S)
                    try:
                        return await access.propose(effect.command, outcome, deadline, effect.trace)
                    except ReserveError:
                        if interruption.reason is None:  # Otherwise that has ended its wait for disk space.
                            raise
            case _:
                with self._until_interrupted():
                    return await self._wait_for(effect)
        self._services.alarms.clear(interruption.request)
        raise self._why_interrupted()

    async def _wait_for(
        self, effect: OpenView | RunInBatch | CollectMarks | Emit | Limit | Pause | NodeRequest | Backoff
    ) -> Answer:
        opened, services = self._open, self._services
        match effect:
            case OpenView(at_least):
                return self._took_view(await services.access.open_view(at_least))
            case CollectMarks(proposals):
                return await services.tracer.collect(proposals)
            case Emit(reply):
                opened.sending = self._interruption
                try:
                    await opened.connection.put(reply)
                finally:
                    opened.sending = None
            case CopyLimit(spent_ms):
                self._spent_ms = spent_ms
                if trio.current_time() >= self._deadline:
                    raise self._why_interrupted()
                self._set_deadline()
            case Limit():
                self._limit_ms = opened.limit_ms
                self._set_deadline()
            case Pause():
                await services.scheduler.next(opened.take_seat())
            case NodeRequest():
                if isinstance(effect, WriteState) and effect.state is not None:
                    effect = self._named(effect)
                result: Answer = await services.cluster.perform(effect)
                return result
            case Backoff(attempt):
                await back_off(attempt, services.random)
            case RunInBatch():
                return Returned(is_unsure=False)
            case _:
                assert_never(effect)
        return None

    def _named(self, setval: WriteState) -> WriteState:
        """Every attempt at the statement gives this call the same name, so that no late copy sets the sequence back.

        The name covers the earlier calls for the sequence: once a retry has set another value, it skips no later call.
        """
        locks, roaming = self._open.session.data.locks, self._open.session.data.roaming
        statement = first = locks.session, locks.sequence  # A procedure has another identity after its first COMMIT.
        if roaming is not None and statement == (roaming.ticket.session, roaming.repetition[0]):
            first = locks.session, roaming.repetition[1]
        before = self._setvals.get(setval.counter, first)
        name = self._setvals[setval.counter] = blake2b(repr((before, setval)).encode(), digest_size=16).digest()
        return replace(setval, call=(name, self._services.access.newest_view.version, *statement))
