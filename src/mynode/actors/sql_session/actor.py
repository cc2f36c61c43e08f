"""sql_session: runs statements, and carries out the effects that their steps yield (`session.effects`).

Every statement takes the same way. It runs until it must wait, and goes on when it has its answer:

    ready ─► its next step ─► an effect ─┬─ answered at once: a view at hand, free locks ──────► its next step
      ▲                                  ├─ one request for many: a fresh view, the batcher ─┐
      │                                  ├─ anything else: a task waits for the answer ──────┤
      │                                  └─ the final reply ─► the connection                │
      └──────────────────────────────────────────────────────────────────────────────────────┘

A statement that has computed for a whole turn yields `Pause`, which its task answers when the others have had theirs.
So nobody has to predict which statements are short, and a short one needs no task, timer or cancel scope.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from math import inf
from typing import Any, Final

import trio

from mynode.actors.inbox import Inbox
from mynode.actors.protocol import FrontMessage, WakeUp
from mynode.actors.rpc_front.lock_service import FrontLocks
from mynode.actors.sql_session.long_waits import LongWaits
from mynode.actors.sql_session.open_session import NO_REQUEST, OpenSession, Reason
from mynode.actors.sql_session.scheduler import Scheduler
from mynode.actors.sql_session.short_waits import ShortWaits
from mynode.actors.state_machine.state_access import StateAccess
from mynode.base.errors import InvariantViolation, MyNodeError, QueryMemoryError
from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable, without_message
from mynode.base.log import Log
from mynode.base.pausing import TURN_S, End, GoOn, Pause, Stack, on_spare_stack
from mynode.session.api import ErrorInfo, StatementReply
from mynode.session.arrival import announce_effect
from mynode.session.batch_messages import Returned
from mynode.session.effects import (
    Answer,
    CopyLimit,
    Emit,
    Limit,
    Lock,
    OpenFreshView,
    OpenView,
    RunInBatch,
)
from mynode.session.statistics import Ended, Statistics
from mynode.sql.builtins.slots import Announcement
from mynode.sql.syntax.masking import without_literals

log = Log(__name__)

_WAITS: Final = object()
"""Instead of an answer: the statement waits for one, or has ended."""
_WAKE_UP: Final = WakeUp()


class Front(Frozen):
    """What rpc_front decides for the runner.

    Attributes:
        refusal: returns why no statement may begin outside a transaction, if so.
        admits: gets an idle session and that error. If no statement of the session may begin, it deals with the
            session and returns False.
    """

    refusal: Callable[[], MyNodeError | None]
    admits: Callable[[OpenSession, MyNodeError | None], bool]


class StatementRunner:
    """Runs the statements that rpc_front begins, in its turns and in the tasks of those that have waited there.

    Attributes:
        waits: has the statements that are ready, and those that share a request.
        nursery: for the tasks.
        front: decides about a session that cannot simply begin a statement.
        startable: the sessions that may have become able to begin a statement, or have ended their last one.
        deadline: no waiting statement has an earlier one.
        is_draining: whether sessions end as soon as they can, so that each gets into `startable`.

    Invariants: a statement gets exactly one final reply, whatever happens. Between two steps it is in one place: in
    `waits`, with its task, or in `_answered`. Only its own steps can pause.
    """

    nursery: trio.Nursery
    front: Front

    def __init__(
        self,
        waits: ShortWaits,
        long_waits: LongWaits,
        *,
        front: Inbox[FrontMessage],
        access: StateAccess,
        locks: FrontLocks,
        scheduler: Scheduler,
        statistics: Statistics,
    ) -> None:
        self.waits, self._long_waits = waits, long_waits
        self._inbox, self._access, self._locks, self._newest = front, access, locks, access.newest
        self._scheduler, self._is_busy, self._statistics = scheduler, scheduler.is_busy, statistics
        self._clock = trio.lowlevel.current_clock().current_time
        self._answered: list[tuple[OpenSession, StatementReply, bool]] = []
        """The statements that have their final reply, and whether that is still to be sent."""
        self._replies = 0
        """How many were sent since the last `flush`."""
        self.startable: list[OpenSession] = []
        self._stepping: OpenSession | None = None
        self.deadline = inf
        self.is_draining = False

    # --- the loop -----------------------------------------------------------------------------------------------------

    def run(self) -> bool:
        """Run statements until all of them wait. False if the network must be served first."""
        ready = self.waits.ready
        while True:
            if self.startable:
                self._begin_all()
            if ready and not self._is_busy() and (effect := on_spare_stack(self._step_all)) is not None:
                session, self._stepping = self._stepping or unreachable("only a step yields an effect"), None
                if (answer := self._interpret(session, effect)) is not _WAITS:
                    ready.appendleft((session, answer))
                continue
            if self._answered:
                self._end_all()
            if ready or not self.startable:
                return not ready

    def _begin_all(self) -> None:
        """Begin the next statement of each idle session."""
        startable, self.startable, waits, refusal = self.startable, [], self.waits, self.front.refusal()
        now, version = self._clock(), self._newest.value.version
        round_ = waits.confirmed if self._access.is_newest_fresh() else waits.round
        self._locks.refresh()
        for session in startable:
            if session.request is not NO_REQUEST:
                continue
            is_usual = refusal is None and session.waiting and not session.waiting[0].runs_ahead
            if not (is_usual or self.front.admits(session, refusal)):
                continue
            if not (work := session.begin(now, version, round_)).is_brief:
                waits.ready.append((session, None))
            elif (answer := self._interpret(session, work.first_step())) is not _WAITS:
                waits.ready.append((session, answer))

    def _step_all(self, stack: Stack) -> None:
        """Advance the ready statements, and go on with those that follow them in their sessions."""
        ready, looks_at = self.waits.ready, stack.began
        while ready:
            session, answer = ready.popleft()
            self._stepping = session
            if session.times_waits:
                session.note_answer(answer, self._clock())
            if (answer := self._interpret(session, session.work.step(stack, answer))) is not _WAITS:
                ready.appendleft((session, answer))
            elif not ready and self._answered:
                self._end_all()
                if self.startable:
                    self._begin_all()
            if ready and stack.began > looks_at + TURN_S / 4:
                if self._is_busy():
                    break
                looks_at = stack.began
        self._stepping = None

    def _interpret(self, session: OpenSession, effect: object) -> Answer:
        """Carry out the effect. Returns its answer, or `_WAITS`."""
        session.activity.effect = effect
        if session.times_waits:
            session.note_effect(self._clock())
        if session.locks.releases:
            session.send_releases(self._locks.unlock)
        if session.seat is not None and type(effect) is not Pause:
            self._scheduler.leave(session.seat)
        handler = _HANDLERS.get(type(effect))
        return self._wait_long(session, effect) if handler is None else handler(self, session, effect)

    def _end_all(self) -> None:
        answered, self._answered, now = self._answered, [], self._clock()
        ended: list[Ended] = []
        for session, reply, is_unsent in answered:
            if session.end(now, reply, ended) or self.is_draining:
                self.startable.append(session)
            if session.locks.releases:
                session.send_releases(self._locks.unlock)
            if is_unsent:
                session.connection.post(reply)
        self._replies += len(answered)
        self._statistics.add(ended)

    def flush(self) -> None:
        """Send the requests of all that wait."""
        replies, self._replies = self._replies, 0
        if (is_unfinished := self.waits.flush(replies)) or replies:
            self._scheduler.note_short_work(self._clock(), is_unfinished)

    # --- effects ------------------------------------------------------------------------------------------------------

    def _open_fresh_view(self, session: OpenSession, effect: OpenFreshView) -> Answer:
        if session.reason is not None:
            return session.why_interrupted()
        if effect.since_arrival and session.round <= self.waits.confirmed:
            return self._newest.value
        if effect.takes_leaders_view and (view := self._access.leaders_view()) is not None:
            return view
        self.waits.readers.append(session)
        return self._wait(session) if session.has_deadline else _WAITS

    def _open_view(self, session: OpenSession, effect: OpenView) -> Answer:
        if (view := self._newest.value).version >= effect.at_least:
            return view
        if session.reason is not None:
            return session.why_interrupted()
        self.waits.ask_view(session, effect.at_least)
        return self._wait(session)

    def _lock(self, session: OpenSession, effect: Lock) -> Answer:
        if session.reason is not None:
            return session.why_interrupted()
        if (granted := self._locks.take_if_free(effect)) is not None:
            return granted
        self.waits.ask_locks(session, effect)
        return self._wait(session)

    def _run_in_batch(self, session: OpenSession, effect: RunInBatch) -> Answer:
        if session.reason is not None:
            return Returned(is_unsure=False)
        session.pipelined = 0  # The batcher can answer before this node has applied the entry.
        self.waits.jobs.append((session, effect.job))
        return self._wait(session)

    def _take_copy_limit(self, session: OpenSession, effect: CopyLimit) -> Answer:
        session.take_limit(effect.spent_ms)
        if self._clock() < session.deadline():
            return None
        session.interrupt(Reason.TIME)
        return session.why_interrupted()

    def _emit(self, session: OpenSession, effect: Emit) -> Answer:
        if (reply := effect.reply).completion is None and reply.error is None:
            return self._wait_long(session, effect)
        if (failure := session.work.finish()) is not None:
            log.error("internal error after a reply", exception=without_message(failure))
        if session.connection.overflow:  # Its client has not read the earlier replies.
            self.nursery.start_soon(self._put_final, session, reply)
        else:
            self._answered.append((session, reply, True))
        return _WAITS

    def _fail(self, session: OpenSession, _: End) -> Answer:
        """The steps have ended without a final reply."""
        request, error = session.request, session.work.take_failure()
        if isinstance(error, MemoryError):
            error = QueryMemoryError("the operating system has refused the node more memory")
        elif not isinstance(error, MyNodeError):
            error = error or InvariantViolation("the statement has ended without a reply")
            log.error("internal error", sql=without_literals(request.sql), exception=without_message(error))
            error = InvariantViolation(f"internal error: {type(error).__name__}: {error}")
        info, status = ErrorInfo.of(error), session.session.transaction_status
        reply = StatementReply(session.id, request.sequence, 0, error=info, transaction=status)
        return self._emit(session, Emit(reply))

    async def _put_final(self, session: OpenSession, reply: StatementReply) -> None:
        await session.connection.put(reply)
        self._answered.append((session, reply, False))
        self._inbox.offer(_WAKE_UP)

    # --- waiting ------------------------------------------------------------------------------------------------------

    def _wait(self, session: OpenSession) -> Answer:
        if (deadline := session.deadline()) < self.deadline:
            self.deadline = deadline
        return _WAITS

    def _wait_long(self, session: OpenSession, effect: object) -> Answer:
        session.pipelined, session.long_wait = 0, partial(self._long_waits.perform, session, effect)
        if not session.has_task:
            session.has_task = True
            self.nursery.start_soon(self._follow, session)
        return self._wait(session)

    async def _follow(self, session: OpenSession) -> None:
        """The task of a statement. It goes on with the statement for as long as that needs a task."""
        while (wait := session.long_wait) is not None:
            answers, session.long_wait, wait = [await _answer_of(wait)], None, None
            deadline = self.deadline
            with self._inbox.dispatcher:
                while answers[0] is not _WAITS:
                    if session.times_waits:
                        session.note_answer(answers[0], self._clock())
                    answers.append(self._interpret(session, session.work.advance(answers.pop())))
                if session.long_wait is None or self.deadline < deadline:
                    self._inbox.offer(_WAKE_UP)
        session.has_task = False

    def look_at_deadlines(self, sessions: Iterable[OpenSession], now: float) -> None:
        """Interrupt the statements whose time is up. The sessions must be all that the front has."""
        self.deadline = inf
        for session in sessions:
            if session.is_running and session.reason is None:
                if (deadline := session.deadline()) <= now:
                    self.interrupt(session, Reason.TIME)
                else:
                    self.deadline = min(self.deadline, deadline)

    def interrupt(self, session: OpenSession, reason: Reason) -> None:
        """End the running statement early, if there is one. It learns why at the effect for which it waits."""
        if session.is_running:
            session.interrupt(reason)
            if self.waits.forget(session):
                is_job = type(session.activity.effect) is RunInBatch
                self.waits.ready.append((session, Returned(is_unsure=True) if is_job else session.why_interrupted()))


_HANDLERS: Final[Mapping[type, Callable[[StatementRunner, OpenSession, Any], Answer]]] = {
    OpenFreshView: StatementRunner._open_fresh_view,
    OpenView: StatementRunner._open_view,
    Lock: StatementRunner._lock,
    RunInBatch: StatementRunner._run_in_batch,
    Emit: StatementRunner._emit,
    Limit: lambda _, session, _effect: session.take_limit(),
    CopyLimit: StatementRunner._take_copy_limit,
    GoOn: lambda _, session, _effect: session.go_on(),
    Announcement: lambda _, session, _effect: _announcement(session),
    End: StatementRunner._fail,
}


async def _answer_of(wait: Callable[[], Awaitable[Answer]]) -> Answer:
    """An error is an answer too, which the step raises."""
    try:
        return await wait()
    except MyNodeError as error:
        return error.with_traceback(None)
    except Exception as error:
        return error


def _announcement(session: OpenSession) -> Answer:
    data = session.session.data
    return None if data.roaming is None else announce_effect(data, data.roaming)
