"""rpc_front: owns the sessions of all connections, and queues their statements.

    requests ─► rpc_front: a queue for each session ─► sql_session ─► replies

This module opens and ends the sessions. `actors.sql_session` runs their statements, and `actors.rpc_front.lock_service`
keeps the locks. The front's turns run in the task that has read the requests (`mynode.loop.dispatcher`), so a statement
that need not wait is answered before that task goes on.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from math import inf
from typing import Final, Protocol, assert_never

import trio

from mynode.actors.inbox import Forwarded, Inbox
from mynode.actors.protocol import (
    CarryJob,
    Disconnect,
    EndSessions,
    FrontMessage,
    GatheredControls,
    LinkBroken,
    NewLeader,
    Submit,
    SubmitEach,
    TickNow,
    WakeSession,
    WakeUp,
)
from mynode.actors.published import Published
from mynode.actors.rpc_front.connection import Connection
from mynode.actors.rpc_front.lock_service import FrontLocks
from mynode.actors.sql_session.actor import Front, StatementRunner
from mynode.actors.sql_session.open_session import OpenSession, Reason
from mynode.base.errors import MyNodeError, NodeBusyError, ShuttingDownError
from mynode.base.ids import SessionId
from mynode.base.limits import MAX_SESSIONS, SESSION_INBOX
from mynode.base.sql_errors import InFailedTransactionError
from mynode.loop.alarms import Alarms
from mynode.loop.dispatcher import Wait, after_next_poll
from mynode.session.api import (
    CancelRequest,
    CloseRequest,
    StatementRequest,
)
from mynode.session.batch_messages import BatchAnswers


class MakeSession(Protocol):
    """Creates a new session."""

    def __call__(self, session_id: SessionId, connection: Connection, wake: Callable[[], None]) -> OpenSession:
        """Create a session that replies on `connection`. For `wake`, see `OpenSession`."""
        ...


_NO_SESSIONS: Final[Mapping[SessionId, OpenSession]] = {}


class RpcFrontActor:
    """A session opens with its first statement, and ends with a `CloseRequest` or with its connection.

    The same session id on two connections means two sessions here, although the replicated outcome table treats them as
    one. A pipelined statement, sent before the previous one was answered, runs only if the previous one succeeded.

    Args:
        session_count: where it publishes the number of open sessions.
        sessions_beside: returns the number of those in the node's other processes.
        refusal: returns an error if clients should use other nodes. Sessions in a transaction may finish it.

    Invariants: there are at most `MAX_SESSIONS` sessions. A session runs one statement at a time, and each statement
    gets exactly one final reply.
    """

    def __init__(
        self,
        *,
        inbox: Inbox[FrontMessage],
        runner: StatementRunner,
        locks: FrontLocks,
        alarms: Alarms,
        make_session: MakeSession,
        session_count: Published[int],
        sessions_beside: Callable[[], int] = int,
        refusal: Callable[[], MyNodeError | None] = lambda: None,
    ) -> None:
        self._inbox, self._alarms = inbox, alarms
        self._runner, self._waits, self._locks = runner, runner.waits, locks
        self._make_session, runner.front = make_session, Front(self._current_refusal, self._admits)
        self._refusal = refusal
        self._sessions: dict[Connection, dict[SessionId, OpenSession]] = {}
        self._closing: dict[OpenSession, None] = {}
        """Those that have left `_sessions`, until they have ended."""
        self._signals: set[tuple[Connection, SessionId, int | None]] = set()
        """The wake-ups, and the cancels with their statements, that were sent since the front took its messages."""
        self._count, self._sessions_beside = session_count, sessions_beside
        self._alarm = inf
        self._ending: list[trio.Event] = []
        """Of the `EndSessions` that wait for the last session to end."""
        self._draining = False
        self._stopping = False

    # --- the loop -----------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        try:
            async with trio.open_nursery() as self._runner.nursery:
                self._runner.nursery.start_soon(self._locks.run)
                try:
                    await self._inbox.serve(self._turn)
                finally:
                    self._inbox.close()
        finally:
            self._alarms.clear(self._ring)
            for session in self._all_sessions():
                self._alarms.clear(session.wake)
                if session.is_running:  # Its stack must not be left to the garbage collector.
                    session.work.close()

    def _turn(self, messages: list[FrontMessage]) -> Wait | None:
        """Run statements until all of them wait, or the event loop must serve the network."""
        runner, waits = self._runner, self._waits
        if self._signals:
            self._signals.clear()
        for message in messages:
            if type(message) is SubmitEach:
                self._queue(message.statements)
            else:
                self._handle(message)
        while True:
            has_run_all = runner.run()
            runner.flush()
            if not (has_run_all and waits.ready):
                break
        if runner.deadline < self._alarm or waits.deadline < self._alarm:
            self._alarm = min(runner.deadline, waits.deadline)
            self._alarms.set(self._ring, self._alarm)
        if self._ending and not self._count.value:
            self._confirm_end()
        if not has_run_all:
            return trio.lowlevel.checkpoint
        return after_next_poll if waits.looks_again else None

    def _confirm_end(self) -> None:
        for connection in self._sessions if self._stopping else ():
            connection.shut()
        while self._ending:
            self._ending.pop().set()

    def _ring(self) -> None:
        self._inbox.post(TickNow())

    def _all_sessions(self) -> list[OpenSession]:
        return [*[each for sessions in self._sessions.values() for each in sessions.values()], *self._closing]

    def _handle(self, message: FrontMessage) -> None:
        match message:
            case Forwarded():
                self._waits.take(message)
            case BatchAnswers():
                self._waits.answered(message)
            case WakeUp() | SubmitEach():
                pass
            case CarryJob():
                self._waits.jobs.append((message, message.job))
            case Submit():
                for request in message.requests:
                    if isinstance(request, StatementRequest):
                        self._queue([(message.connection, request)])
                    else:
                        self._control(message.connection, request)
            case GatheredControls(connection, requests):
                self._handle(Submit(connection, tuple(requests)))
                requests.clear()
            case EndSessions(at_once, done):
                self._draining, self._stopping = True, self._stopping or at_once
                self._runner.is_draining = True
                self._ending.append(done)
                for each in self._all_sessions():
                    if self._stopping:
                        self._close(each, ShuttingDownError.of_node())
                    self._runner.startable.append(each)
            case WakeSession(connection, session_id):
                if (woken := self._sessions.get(connection, {}).get(session_id)) is not None:
                    self._wake(woken)
            case Disconnect(connection):
                for gone in self._sessions.pop(connection, {}).values():
                    self._close(gone, _busy("the session is closed"))
            case NewLeader(term, leader):
                self._waits.follow(None if leader is None else (leader, term))
            case LinkBroken(peer):
                self._waits.link_broke(peer)
            case TickNow():
                self._alarm = inf
                self._waits.give_up(now := trio.current_time())
                if now >= self._runner.deadline:
                    self._runner.look_at_deadlines(self._all_sessions(), now)
            case _:
                assert_never(message)

    # --- sessions -----------------------------------------------------------------------------------------------------

    def _queue(self, statements: list[tuple[Connection, StatementRequest]]) -> None:
        """Move the statements from the list to the queues of their sessions."""
        startable = self._runner.startable
        for connection, request in statements:
            session = self._sessions.get(connection, _NO_SESSIONS).get(request.session_id)
            if session is None or self._stopping or len(session.waiting) >= SESSION_INBOX:
                if (refusal := self._why_not(session)) is not None:
                    connection.refuse(request, refusal)
                    continue
                session = self._open(connection, request.session_id)
            session.waiting.append(request)
            startable.append(session)
        statements.clear()

    def _why_not(self, session: OpenSession | None) -> MyNodeError | None:
        """None only if a new session can be opened."""
        if self._stopping or (session is None and self._draining):
            return ShuttingDownError.of_node()
        if session is not None:
            return _busy("the session has too many statements waiting")
        is_full = self._count.value + self._sessions_beside() >= MAX_SESSIONS
        return _busy(f"the node has {MAX_SESSIONS} open sessions") if is_full else None

    def _current_refusal(self) -> MyNodeError | None:
        """See `Front`."""
        return ShuttingDownError.of_node() if self._draining else self._refusal()

    def _admits(self, session: OpenSession, refusal: MyNodeError | None) -> bool:
        """See `Front`. A session without a statement rests."""
        if not session.waiting:
            if not session.has_ended:
                self._rest(session)
            return False
        request = session.waiting[0]
        if refusal is None or session.is_in_transaction:
            if not request.runs_ahead or session.succeeded == request.sequence - 1:
                return True
            refusal = InFailedTransactionError("the statement before it failed")
        session.connection.refuse(session.waiting.popleft(), refusal)
        self._runner.startable.append(session)
        session.pipelined = 0
        return False

    def _control(self, connection: Connection, request: CancelRequest | CloseRequest) -> None:
        session = self._sessions.get(connection, _NO_SESSIONS).get(request.session_id)
        match request:
            case CancelRequest(sequence=sequence):
                if session is not None and sequence == session.newest:
                    self._runner.interrupt(session, Reason.CANCEL)
                elif session is not None and sequence > session.newest:
                    unwanted = session.unwanted
                    session.unwanted = range(unwanted.start if sequence == unwanted.stop else sequence, sequence + 1)
            case CloseRequest(session_id):
                if session is not None:
                    del self._sessions[connection][session_id]
                    self._close(session, _busy("the session is closed"))
            case _:
                assert_never(request)

    def _open(self, connection: Connection, session_id: SessionId) -> OpenSession:
        post, signals = self._inbox.post, self._signals

        def wake() -> None:
            if _is_new(signals, (connection, session_id, None)):
                post(WakeSession(connection, session_id))

        def cancel() -> None:
            """The request names the present statement, so that it cannot hit a later one."""
            if _is_new(signals, (connection, session_id, session.newest)):
                soon(post, Submit(connection, (CancelRequest(session_id, session.newest),)))

        soon = trio.lowlevel.current_trio_token().run_sync_soon
        session = self._make_session(session_id, connection, wake)
        session.session.observed(lambda: trio.current_time() - session.activity.started, cancel)
        self._sessions.setdefault(connection, {})[session_id] = session
        self._count.value += 1
        return session

    def _close(self, session: OpenSession, why: MyNodeError) -> None:
        """Refuse the session's waiting statements, and end it once its running statement has its reply."""
        while session.waiting:
            session.connection.refuse(session.waiting.popleft(), why)
        if self._sessions.get(session.connection, _NO_SESSIONS).get(session.id) is not session:
            self._closing[session] = None
        session.is_closed = True
        session.detach()
        self._runner.interrupt(session, Reason.STOP)
        self._runner.startable.append(session)

    def _end(self, session: OpenSession) -> None:
        sessions = self._sessions.get(session.connection, {})
        if sessions.get(session.id) is session:
            del sessions[session.id]
        self._closing.pop(session, None)
        session.has_ended = True
        self._alarms.clear(session.wake)
        self._count.value -= 1
        session.close()

    def _wake(self, session: OpenSession) -> None:
        """If a statement runs, its end sets the alarm again."""
        session.alarm = inf
        if not session.is_running:
            session.release_idle(trio.current_time())
            self._runner.startable.append(session)

    def _rest(self, session: OpenSession) -> None:
        """The session has no statement to run."""
        if session.is_closed or (self._draining and not session.is_in_transaction):
            self._end(session)
        elif (deadline := session.idle_until()) < session.alarm:
            session.alarm = deadline
            self._alarms.set(session.wake, deadline)


def _busy(why: str) -> NodeBusyError:
    return NodeBusyError(why, hint="Close sessions that are not needed, or use another node.")


def _is_new[T](signals: set[T], signal: T) -> bool:
    """Note a signal. A query can signal a session once for each row, but the inbox has room only for a few messages."""
    is_new = signal not in signals
    signals.add(signal)
    return is_new
