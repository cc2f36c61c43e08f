"""rpc_front: owns the sessions of all connections, and runs their statements in batches.

    requests ─► rpc_front: a batch ─┬─► replies
                                    └─► what does not fit: the session's own task, alone ─► reply

This module queues the requests of each session, and opens and ends the sessions. `plumbing.batch_runner` runs the
batches, and `plumbing.lock_service` keeps the locks. The front's turns run in the task that has read the requests
(`plumbing.mailbox`), so a statement that need not wait is answered before that task goes on.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping
from functools import partial
from math import inf
from typing import Final, Protocol, assert_never

import trio

from mynode.actors.plumbing.batch_runner import BatchRunner, Slot
from mynode.actors.plumbing.connection import Connection
from mynode.actors.plumbing.lock_service import FrontLocks
from mynode.actors.plumbing.mailbox import Forwarded, Inbox
from mynode.actors.plumbing.open_session import OpenSession, Reason, RunAlone
from mynode.actors.plumbing.published import Published
from mynode.actors.protocol import (
    CarryJob,
    Disconnect,
    EndSessions,
    FrontMessage,
    GatheredControls,
    LinkBroken,
    NewLeader,
    SessionBack,
    Submit,
    SubmitEach,
    WakeSession,
    WakeUp,
)
from mynode.actors.sql_session import Services, run_session
from mynode.base.errors import MyNodeError, NodeBusyError, ShuttingDownError
from mynode.base.ids import SessionId
from mynode.base.limits import MAX_SESSIONS, SESSION_INBOX
from mynode.base.sql_errors import InFailedTransactionError
from mynode.loop.dispatcher import Wait, after_next_poll
from mynode.session.api import (
    CancelRequest,
    CloseRequest,
    StatementRequest,
)
from mynode.session.batch_messages import BatchAnswers
from mynode.session.effects import RunInBatch


class MakeSession(Protocol):
    """Creates a new session."""

    def __call__(self, session_id: SessionId, connection: Connection, wake: Callable[[], None]) -> OpenSession:
        """Create a session that replies on `connection`. For `wake`, see `OpenSession`."""
        ...


_NO_SLOTS: Final[Mapping[SessionId, Slot]] = {}


class RpcFrontActor:
    """A session opens with its first statement, and ends with a `CloseRequest` or with its connection.

    The same session id on two connections means two sessions here, although the replicated outcome table treats them as
    one. A pipelined statement, sent before the previous one was answered, runs only if the previous one succeeded.

    Args:
        session_count: where it publishes the number of open sessions.
        sessions_beside: returns the number of those in the node's other processes.
        refusal: returns an error if clients should use other nodes. Sessions in a transaction may finish it.

    Invariants: there are at most `MAX_SESSIONS` slots. A session runs one statement at a time, and each statement gets
    exactly one final reply.
    """

    def __init__(
        self,
        *,
        services: Services,
        batches: BatchRunner,
        locks: FrontLocks,
        make_session: MakeSession,
        session_count: Published[int],
        sessions_beside: Callable[[], int] = int,
        refusal: Callable[[], MyNodeError | None] = lambda: None,
    ) -> None:
        self._services = services
        self._inbox = services.front
        self._alarms, self._is_busy = services.alarms, services.scheduler.is_busy
        self._batches, self._waits = batches, batches.waits
        self._locks = locks
        self._paused: Generator[None] | None = None
        """The rest of a turn that has had to let the event loop serve the network."""
        self._make_session = make_session
        self._refusal = refusal
        self._slots: dict[Connection, dict[SessionId, Slot]] = {}
        self._startable: list[Slot] = []
        """Slots that may have become able to begin a statement."""
        self._signals: set[tuple[Connection, SessionId, int | None]] = set()
        """The wake-ups, and the cancels with their statements, that were sent since the front took its messages."""
        self._count, self._sessions_beside = session_count, sessions_beside
        self._ending: list[trio.Event] = []
        """Of the `EndSessions` that wait for the last session to end."""
        self._draining = False
        self._stopping = False

    # --- the loop -----------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._locks.run)
            try:
                await self._inbox.serve(partial(self._turn, nursery))
            finally:
                self._inbox.close()
                self._alarms.clear(self._wake_up)
                for slot in self._all_slots():
                    self._alarms.clear(slot.wake)
                if self._paused is not None:
                    self._paused.close()
                self._batches.close()

    def _turn(self, nursery: trio.Nursery, messages: list[FrontMessage]) -> Wait | None:
        self._signals.clear()
        for message in messages:
            self._handle(message, nursery)
        work = self._work()
        for _ in work:
            self._paused = work
            return partial(self._finish_turn, work)
        return after_next_poll if self._waits.looks_again else None

    def _work(self) -> Generator[None]:
        """Run batches until all statements wait. Yields whenever the event loop must serve the network."""
        batches, waits = self._batches, self._waits
        while True:
            while self._startable or waits.ready:
                if self._is_busy():
                    batches.send_replies()
                    yield
                yield from batches.run(self._take_next() if self._startable else [])
                self._startable += batches.done
                batches.done.clear()
            batches.flush()
            if not waits.ready:
                break
        batches.send_replies()
        self._alarms.set(self._wake_up, min(batches.deadline, waits.deadline))
        if self._ending and not self._count.value:
            self._confirm_end()

    async def _finish_turn(self, work: Generator[None]) -> None:
        """No message is handled meanwhile, since a statement may have paused in the middle of its batch."""
        while self._paused is not None:
            await trio.lowlevel.checkpoint()
            with self._inbox.dispatcher:
                if next(work, work) is work:
                    self._paused = None
        if self._waits.looks_again:
            await after_next_poll()

    def _confirm_end(self) -> None:
        for connection in self._slots if self._stopping else ():
            connection.shut()
        while self._ending:
            self._ending.pop().set()

    def _wake_up(self) -> None:
        self._inbox.post(WakeUp())

    def _all_slots(self) -> list[Slot]:
        return [slot for slots in self._slots.values() for slot in slots.values()]

    def _handle(self, message: FrontMessage, nursery: trio.Nursery) -> None:
        match message:
            case SubmitEach():
                for connection, statement in message.statements:
                    self._queue(connection, statement, nursery)
            case Forwarded():
                self._waits.take(message)
            case BatchAnswers():
                self._waits.answered(message)
            case CarryJob():
                self._waits.begin(message, RunInBatch(message.job))
            case Submit():
                for request in message.requests:
                    if isinstance(request, StatementRequest):
                        self._queue(message.connection, request, nursery)
                    else:
                        self._control(message.connection, request)
            case GatheredControls(connection, requests):
                self._handle(Submit(connection, tuple(requests)), nursery)
                requests.clear()
            case EndSessions(at_once, done):
                self._draining, self._stopping = True, self._stopping or at_once
                self._batches.is_draining = True
                self._ending.append(done)
                self._handle(WakeUp(), nursery)
            case SessionBack(Slot() as slot):
                slot.alone = None
                self._startable.append(slot)
            case WakeSession(connection, session_id):
                if (woken := self._slots.get(connection, {}).get(session_id)) is not None:
                    self._wake(woken)
            case Disconnect(connection):
                for gone in self._slots.pop(connection, {}).values():
                    self._close(gone, _busy("the session is closed"))
            case NewLeader(term, leader):
                self._waits.follow(None if leader is None else (leader, term))
            case LinkBroken(peer):
                self._waits.link_broke(peer)
            case WakeUp() | SessionBack():
                self._waits.give_up(now := trio.current_time())
                if now >= self._batches.deadline:
                    self._batches.look_at_deadlines(self._all_slots(), now)
                for each in self._all_slots() if self._draining else ():
                    if self._stopping:
                        self._close(each, ShuttingDownError.of_node())
                    self._startable.append(each)
            case _:
                assert_never(message)

    def _refuse(self, connection: Connection, request: StatementRequest, error: MyNodeError) -> None:
        self._batches.send_replies()
        connection.refuse(request, error)

    # --- sessions -----------------------------------------------------------------------------------------------------

    def _queue(self, connection: Connection, request: StatementRequest, nursery: trio.Nursery) -> None:
        slot = self._slots.get(connection, _NO_SLOTS).get(request.session_id)
        if self._stopping or (slot is None and self._draining):
            self._refuse(connection, request, ShuttingDownError.of_node())
        elif slot is not None and len(slot.waiting) < SESSION_INBOX:
            slot.waiting.append(request)
            self._startable.append(slot)
        elif slot is not None:
            self._refuse(connection, request, _busy("the session has too many statements waiting"))
        elif self._count.value + self._sessions_beside() >= MAX_SESSIONS:
            self._refuse(connection, request, _busy(f"the node has {MAX_SESSIONS} open sessions"))
        else:
            self._open(nursery, connection, request.session_id)
            self._queue(connection, request, nursery)

    def _take_next(self) -> list[tuple[Slot, StatementRequest]]:
        """The next statement of each idle session. A session that has none rests."""
        startable, self._startable = dict.fromkeys(self._startable), []
        refusal = ShuttingDownError.of_node() if self._draining else self._refusal() if startable else None
        new: list[tuple[Slot, StatementRequest]] = []
        for slot in startable:
            if slot.short is not None or slot.alone is not None or slot.has_ended:
                continue
            if not slot.waiting:
                self._rest(slot)
                continue
            request = slot.waiting.popleft()
            if (refusal is None and not request.runs_ahead) or not self._refuses(slot, request, refusal):
                new.append((slot, request))
        return new

    def _refuses(self, slot: Slot, request: StatementRequest, refusal: MyNodeError | None) -> bool:
        if refusal is None or slot.session.is_in_transaction:
            if not request.runs_ahead or slot.session.succeeded == request.sequence - 1:
                return False
            refusal = InFailedTransactionError("the statement before it failed")
        self._refuse(slot.connection, request, refusal)
        self._startable.append(slot)
        slot.pipelined = 0
        return True

    def _control(self, connection: Connection, request: CancelRequest | CloseRequest) -> None:
        slot = self._slots.get(connection, _NO_SLOTS).get(request.session_id)
        match request:
            case CancelRequest(sequence=sequence):
                if slot is not None and sequence == slot.newest:
                    self._batches.interrupt(slot, Reason.CANCEL)
                elif slot is not None and sequence > slot.newest:
                    unwanted = slot.unwanted
                    slot.unwanted = range(unwanted.start if sequence == unwanted.stop else sequence, sequence + 1)
            case CloseRequest(session_id):
                if slot is not None:
                    del self._slots[connection][session_id]
                    self._close(slot, _busy("the session is closed"))
            case _:
                assert_never(request)

    def _open(self, nursery: trio.Nursery, connection: Connection, session_id: SessionId) -> None:
        post, signals = self._inbox.post, self._signals

        def wake() -> None:
            if _is_new(signals, (connection, session_id, None)):
                post(WakeSession(connection, session_id))

        def cancel() -> None:
            """The request names the present statement, so that it cannot hit a later one."""
            if _is_new(signals, (connection, session_id, slot.newest)):
                soon(post, Submit(connection, (CancelRequest(session_id, slot.newest),)))

        soon = trio.lowlevel.current_trio_token().run_sync_soon
        session = self._make_session(session_id, connection, wake)
        slot = Slot(session_id, connection, partial(_start_task, nursery, self._services), wake, session)
        session.session.observed(lambda: trio.current_time() - session.activity.started, cancel)
        self._slots.setdefault(connection, {})[session_id] = slot
        self._count.value += 1

    def _close(self, slot: Slot, why: MyNodeError) -> None:
        """Refuse the session's waiting statements, and end it once its running statement has its reply."""
        while slot.waiting:
            self._refuse(slot.connection, slot.waiting.popleft(), why)
        slot.is_closed = True
        slot.session.detach()
        self._batches.interrupt(slot, Reason.STOP)
        self._startable.append(slot)

    def _end(self, slot: Slot) -> None:
        slots = self._slots.get(slot.connection, {})
        if slots.get(slot.id) is slot:
            del slots[slot.id]
        slot.has_ended = True
        self._batches.send_replies()  # A relay sends nothing about a session after its end.
        if slot.task is not None:
            slot.task.close()
        self._alarms.clear(slot.wake)
        self._count.value -= 1
        slot.session.close()

    def _wake(self, slot: Slot) -> None:
        """If a statement runs, its end sets the alarm again."""
        slot.alarm = inf
        if slot.short is None and slot.alone is None:
            slot.session.release_idle(trio.current_time())
            self._startable.append(slot)

    def _rest(self, slot: Slot) -> None:
        """The session has no statement to run."""
        if slot.is_closed or (self._draining and not slot.session.is_in_transaction):
            self._end(slot)
        elif (deadline := slot.session.idle_until()) < slot.alarm:
            slot.alarm = deadline
            self._alarms.set(slot.wake, deadline)


def _start_task(nursery: trio.Nursery, services: Services) -> Inbox[RunAlone]:
    inbox: Inbox[RunAlone] = Inbox(1)
    nursery.start_soon(run_session, inbox, services)
    return inbox


def _busy(why: str) -> NodeBusyError:
    return NodeBusyError(why, hint="Close sessions that are not needed, or use another node.")


def _is_new[T](signals: set[T], signal: T) -> bool:
    """Note a signal. A query can signal a session once for each row, but the inbox has room only for a few messages."""
    is_new = signal not in signals
    signals.add(signal)
    return is_new
