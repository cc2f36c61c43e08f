"""rpc_front: owns the sessions of all connections, and decides which of two ways each statement takes.

    requests ─► rpc_front ─┬─ short: its steps run here, in a batch with those of other sessions ─► reply
                           └─ alone: the session is handed to its own task, and comes back afterwards ─► reply

Waking a task costs as much as a short statement does. So this actor takes all waiting requests at once, and runs the
short ones (`session.short_statements`) until each needs a view, a lock or the batcher; then they share one request. A
short statement that cannot finish that way, or must end early, starts again alone.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from math import inf
from typing import Final, Protocol, TypeAlias, assert_never

import structlog
import trio
from msgspec import Struct
from trio_util import AsyncValue

from mynode.actors.plumbing.connection import Connection, FrontConnection
from mynode.actors.plumbing.mailbox import Forwarded, Inbox
from mynode.actors.plumbing.open_session import Interruption, OpenSession, Reason
from mynode.actors.plumbing.ports import ClientConnection
from mynode.actors.plumbing.short_waits import ShortWaits
from mynode.actors.protocol import (
    FRONT_REQUESTS,
    Disconnect,
    FrontMessage,
    LinkBroken,
    NewLeader,
    RunAlone,
    RunEarly,
    SessionBack,
    Submit,
    SubmitEach,
    WakeSession,
    WakeUp,
)
from mynode.actors.sql_session import Services, run_session
from mynode.base.errors import MyNodeError, NodeBusyError, NoQuorumError, ShuttingDownError
from mynode.base.ids import SessionId
from mynode.base.invariant import invariant, without_message
from mynode.base.limits import MAX_SESSIONS, SESSION_INBOX
from mynode.base.sql_errors import InFailedTransactionError
from mynode.relation.roles import ALWAYS, SUPERUSER, Roles
from mynode.session.api import (
    CancelRequest,
    CloseRequest,
    KnownMembers,
    SessionRequest,
    StatementReply,
    StatementRequest,
)
from mynode.session.batch_messages import BatchAnswers
from mynode.session.effects import Answer, EarlyQuery, Lock, OpenFreshView, OpenView
from mynode.session.short import NeedsSessionError, Shared
from mynode.session.short_statements import ShortSteps
from mynode.session.statistics import StatementCounts

log = structlog.get_logger(__name__)


class MakeSession(Protocol):
    """Creates a new session."""

    def __call__(self, session_id: SessionId, connection: Connection, wake: Callable[[], None]) -> OpenSession:
        """Create a session that replies on `connection`. For `wake`, see `OpenSession`."""
        ...


LoadRoles: TypeAlias = Callable[[bool], Awaitable[Roles]]


async def no_roles(_: bool) -> Roles:
    """The roles of a new cluster."""
    return {role.name: role for role in ALWAYS}


@dataclass(slots=True, eq=False)
class _Slot:
    """The place of one session.

    Attributes:
        session: None while its task has it.
        task: the inbox of that task.
        wake: makes the front look at the session's deadlines.
        alarm: when `wake` is called at the latest. Rather than being cleared after each statement, it rings in vain.
        waiting: its statements that have not begun.
        newest: the sequence number of the last statement that has begun. If it is running, `short` or `alone` is set.
        unwanted: the statements that were cancelled before they began. A pipeline is cancelled in ascending order.
        is_closed: whether it ends as soon as no statement runs.
    """

    id: SessionId
    connection: Connection
    task: Inbox[RunAlone]
    wake: Callable[[], None]
    session: OpenSession | None
    waiting: deque[StatementRequest] = field(default_factory=deque)
    alarm: float = inf
    newest: int = 0
    short: ShortStatement | None = None
    alone: Interruption | None = None
    unwanted: range = range(1)
    is_closed: bool = False


_NO_SLOTS: Final[Mapping[SessionId, _Slot]] = {}
_FRESH_VIEWS: Final = frozenset((OpenFreshView, EarlyQuery))


class ShortStatement(Struct, eq=False):
    """A short statement that has begun."""

    slot: _Slot
    session: OpenSession
    request: StatementRequest
    counts: StatementCounts
    steps: ShortSteps


class RpcFrontActor:
    """A session opens with its first statement, and ends with a `CloseRequest` or with its connection.

    The same session id on two connections means two sessions here, although the replicated outcome table treats them as
    one. A pipelined statement, sent before the previous one was answered, runs only if the previous one succeeded.

    Args:
        refusal: returns an error if clients should use other nodes. Sessions in a transaction may finish it.

    Invariants: there are at most `MAX_SESSIONS` slots. A session runs one statement at a time, and each statement gets
    exactly one final reply.
    """

    def __init__(
        self,
        *,
        services: Services,
        waits: ShortWaits[ShortStatement],
        shared: Shared,
        make_session: MakeSession,
        is_ready: Callable[[], bool],
        members: AsyncValue[KnownMembers],
        refusal: Callable[[], MyNodeError | None] = lambda: None,
        load_roles: LoadRoles = no_roles,
        user_id: Callable[[str], int | None] = lambda _: None,
    ) -> None:
        self._load_roles = load_roles
        self._user_id = user_id
        self._services = services
        self._inbox = services.front
        self._alarms = services.alarms
        self._waits = waits
        self._members = members
        self._followers: set[Connection] = set()
        self._controls: dict[Connection, list[SessionRequest]] = {}
        """See `_submit`. A client would not send them again."""
        self._make_session = make_session
        self._is_ready = is_ready
        self._refusal = refusal
        self._slots: dict[Connection, dict[SessionId, _Slot]] = {}
        self._startable: list[_Slot] = []
        """Slots that may have become able to begin a statement."""
        self._shared = shared
        self._replies: defaultdict[Connection, list[StatementReply]] = defaultdict(list)
        """Replies that leave together, before this actor waits or refuses a statement."""
        self._now: Callable[[], float] = trio.current_time
        self._time = 0.0
        """When the last statement ended or the work began, which is when the next statement begins."""
        self._count = 0
        self._idle = trio.Event()
        self._draining = False
        self._stopping = False

    # --- for transports and the node ----------------------------------------------------------------------------------

    @property
    def session_count(self) -> int:
        """The number of open sessions."""
        return self._count

    async def roles(self, *, fresh: bool) -> Roles:
        """See `SessionPort.roles`."""
        return await self._load_roles(fresh)

    def connect(self, user: str = SUPERUSER, *, with_members: bool = False) -> FrontConnection:
        """A new client connection; see `SessionPort.connect`.

        Raises:
            ShuttingDownError: the node is stopping.
            NoQuorumError: the node is still joining the cluster, and may be far behind.
        """
        if self._draining or self._stopping:
            raise ShuttingDownError.of_node()
        if not self._is_ready():
            raise NoQuorumError("this node has not joined the cluster yet", hint="Use another node.")
        connection = FrontConnection(self._submit, self._closed, user)
        if user != SUPERUSER:
            connection.user_id = self._user_id(user)
        if with_members:
            self._followers.add(connection)
            connection.tell(self._members.value)
        return connection

    def _submit(self, connection: Connection, requests: Sequence[SessionRequest]) -> Sequence[SessionRequest]:
        """If the inbox is full, the connection's requests to cancel or close gather in one further message."""
        if self._inbox.offer(Submit(connection, requests)):
            return ()
        if controls := [request for request in requests if not isinstance(request, StatementRequest)]:
            if connection not in self._controls:
                self._inbox.post(Submit(connection, self._controls.setdefault(connection, [])))
            gathered = self._controls[connection]
            gathered += controls[: FRONT_REQUESTS - len(gathered)]
        return requests

    def submit_each(self, statements: Sequence[tuple[ClientConnection, StatementRequest]]) -> None:
        """See `SessionPort.submit_each`. The connections bound the number of such messages."""
        ours = [(connection, request) for connection, request in statements if isinstance(connection, FrontConnection)]
        invariant(len(ours) == len(statements), "all connections come from `connect`")
        if not self._inbox.post(SubmitEach(ours)):
            for connection, request in ours:
                connection.refuse(request, ShuttingDownError.of_node())

    async def cancel_elsewhere(self, pid: int, secret: int) -> None:
        """See `SessionPort.cancel_elsewhere`."""
        await self._services.cluster.cancel_elsewhere(pid, secret)

    def _closed(self, connection: Connection) -> None:
        self._followers.discard(connection)
        self._inbox.post(Disconnect(connection))

    async def drain(self) -> None:
        """Accept no new work, and return when all sessions have ended.

        A session ends as soon as it runs no statement and has no open transaction. New statements outside a transaction
        are refused, so that clients send them to another node.
        """
        self._draining = True
        await self._all_ended()

    async def stop(self) -> None:
        """Refuse new requests, cancel running statements, and return when each has its final reply in the queue."""
        self._stopping = True
        await self._all_ended()
        for connection in self._slots:
            connection.shut()

    async def _all_ended(self) -> None:
        if self._idle.is_set():
            self._idle = trio.Event()
        if self._inbox.post(WakeUp()):
            await self._idle.wait()

    # --- the loop -----------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run the actor until it is cancelled. No variable here may hold a view; see `Inbox.drain`."""
        waits, self._now = self._waits, trio.lowlevel.current_clock().current_time
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._tell_members)
            try:
                while True:
                    self._handle_all(await (self._gather() if waits.is_gathering else self._inbox.drain()), nursery)
                    while True:
                        await self._work()
                        waits.flush(len(self._replies))
                        if not (waits.ready or self._startable):
                            break
                    if (is_unfinished := waits.wait_for_raft) or self._replies:
                        self._services.scheduler.note_short_work(self._now(), is_unfinished=is_unfinished)
                    self._send_replies()
                    self._shared.reads.clear()
                    self._alarms.set(self._wake_up, waits.deadline)
                    if not self._count and (self._draining or self._stopping):
                        self._idle.set()
            finally:
                self._inbox.close()
                self._alarms.clear(self._wake_up)
                for slot in self._all_slots():
                    self._alarms.clear(slot.wake)

    async def _gather(self) -> list[FrontMessage]:
        """Take the messages after the sockets have been read once more. Trio runs the tasks of a turn in any order."""
        await trio.lowlevel.checkpoint()
        await trio.lowlevel.checkpoint()
        self._waits.end_gathering()
        return self._inbox.clear()

    async def _tell_members(self) -> None:
        async for members in self._members.eventual_values():
            for connection in self._followers:
                connection.tell(members)

    def _wake_up(self) -> None:
        self._inbox.post(WakeUp())

    def _all_slots(self) -> list[_Slot]:
        return [slot for slots in self._slots.values() for slot in slots.values()]

    def _handle_all(self, messages: list[FrontMessage], nursery: trio.Nursery) -> None:
        for message in messages:
            self._handle(message, nursery)
        self._controls.clear()

    def _handle(self, message: FrontMessage, nursery: trio.Nursery) -> None:
        match message:
            case SubmitEach():
                for connection, statement in message.statements:
                    self._queue(connection, statement, nursery)
            case Submit():
                for request in message.requests:
                    if isinstance(request, StatementRequest):
                        self._queue(message.connection, request, nursery)
                    else:
                        self._control(message.connection, request)
            case Forwarded() if isinstance(message.subject, list):
                self._waits.take(message, message.subject)
            case RunEarly():
                self._waits.run_early(message)
            case BatchAnswers():
                self._waits.answered(message)
            case SessionBack(session, _Slot() as slot):
                slot.session, slot.alone = session, None
                self._startable.append(slot)
            case WakeSession(connection, session_id):
                if (woken := self._slots.get(connection, {}).get(session_id)) is not None:
                    self._look_at_deadlines(woken)
            case Disconnect(connection):
                for gone in self._slots.pop(connection, {}).values():
                    self._close(gone, _busy("the session is closed"))
            case NewLeader(term, leader):
                self._waits.follow(None if leader is None else (leader, term))
            case LinkBroken(peer):
                self._waits.link_broke(peer)
            case WakeUp() | Forwarded() | SessionBack():
                self._waits.give_up(trio.current_time())
                for each in self._all_slots() if self._draining or self._stopping else ():
                    if self._stopping:
                        self._close(each, ShuttingDownError.of_node())
                    self._startable.append(each)
            case _:
                assert_never(message)

    async def _work(self) -> None:
        """Continue the short statements that have their answers, then begin new statements."""
        is_busy = self._services.scheduler.is_busy
        if self._waits.ready:
            ready, self._waits.ready, now = self._waits.ready, [], self._now()
            for statement, answer in ready:
                if is_busy():
                    await self._pause()
                if statement.slot.short is not statement:
                    continue
                effect = statement.session.effect
                if type(answer) is RunEarly and type(effect) is EarlyQuery:
                    try:
                        effect.run_early(answer.view)
                    except Exception as error:
                        self._continue(statement, error)
                else:
                    if type(effect) in _FRESH_VIEWS:
                        statement.session.took_view(now)
                    self._continue(statement, answer)
        if self._startable:
            startable, self._startable, self._time = self._startable, [], self._now()
            refusal = ShuttingDownError.of_node() if self._draining else self._refusal()
            for slot in startable:
                if is_busy():
                    await self._pause()
                if slot.session is not None and slot.short is None:
                    self._start_next(slot, slot.session, refusal)

    async def _pause(self) -> None:
        self._send_replies()
        await trio.lowlevel.checkpoint()
        self._time = self._now()

    def _refuse(self, connection: Connection, request: StatementRequest, error: MyNodeError) -> None:
        self._send_replies()
        connection.refuse(request, error)

    def _send_replies(self) -> None:
        for connection, replies in self._replies.items():
            connection.post(replies)
        self._replies.clear()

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
        elif self._count >= MAX_SESSIONS:
            self._refuse(connection, request, _busy(f"the node has {MAX_SESSIONS} open sessions"))
        else:
            self._open(nursery, connection, request.session_id)
            self._queue(connection, request, nursery)

    def _control(self, connection: Connection, request: CancelRequest | CloseRequest) -> None:
        slot = self._slots.get(connection, _NO_SLOTS).get(request.session_id)
        match request:
            case CancelRequest(sequence=sequence):
                if slot is not None and sequence == slot.newest:
                    self._interrupt(slot, Reason.CANCEL)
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
        post = self._inbox.post

        def wake() -> None:
            post(WakeSession(connection, session_id))

        def cancel() -> None:
            """The request names the present statement, so that it cannot hit a later one."""
            soon(post, Submit(connection, (CancelRequest(session_id, slot.newest),)))

        soon = trio.lowlevel.current_trio_token().run_sync_soon
        session = self._make_session(session_id, connection, wake)
        slot = _Slot(session_id, connection, Inbox(1), wake, session)
        session.session.observed(lambda: trio.current_time() - session.started, cancel)
        self._slots.setdefault(connection, {})[session_id] = slot
        self._count += 1
        nursery.start_soon(run_session, slot.task, self._services)

    def _close(self, slot: _Slot, why: MyNodeError) -> None:
        """Refuse the session's waiting statements, and end it once its running statement has its reply."""
        while slot.waiting:
            self._refuse(slot.connection, slot.waiting.popleft(), why)
        slot.is_closed = True
        self._interrupt(slot, Reason.STOP)
        self._startable.append(slot)

    def _end(self, slot: _Slot, session: OpenSession) -> None:
        slots = self._slots.get(slot.connection, {})
        if slots.get(slot.id) is slot:
            del slots[slot.id]
        slot.session = None
        slot.task.close()
        self._alarms.clear(slot.wake)
        self._count -= 1
        session.close()

    def _look_at_deadlines(self, slot: _Slot) -> None:
        now, slot.alarm = self._now(), inf
        if slot.short is not None:
            if now >= (deadline := slot.short.session.deadline(slot.short.request)):
                self._interrupt(slot, Reason.TIME)
            else:
                self._wake_by(slot, deadline)
        elif slot.session is not None:
            slot.session.release_idle(now)
            self._startable.append(slot)

    def _wake_by(self, slot: _Slot, deadline: float) -> None:
        if deadline < slot.alarm:
            slot.alarm = deadline
            self._alarms.set(slot.wake, deadline)

    def _interrupt(self, slot: _Slot, reason: Reason) -> None:
        """End the running statement early, if there is one. Only one that runs alone can tell its client why."""
        if slot.short is not None:
            self._waits.forget(slot.short)
            self._continue(slot.short, NeedsSessionError("the statement must end early"))
        if slot.alone is not None:
            slot.alone.request(reason)

    # --- statements ---------------------------------------------------------------------------------------------------

    def _start_next(self, slot: _Slot, session: OpenSession, refusal: MyNodeError | None) -> None:
        """Begin the next statement of an idle session, or let it rest."""
        if slot.waiting:
            request = slot.waiting.popleft()
            if refusal is not None and not session.is_in_transaction:
                self._refuse(slot.connection, request, refusal)
            elif request.runs_ahead and session.succeeded != request.sequence - 1:
                self._refuse(slot.connection, request, InFailedTransactionError("the statement before it failed"))
            else:
                self._start(slot, session, request)
                return
            self._startable.append(slot)
        elif slot.is_closed or (self._draining and not session.is_in_transaction):
            self._end(slot, session)
        else:
            self._wake_by(slot, session.idle_until())

    def _start(self, slot: _Slot, session: OpenSession, request: StatementRequest) -> None:
        slot.newest = request.sequence
        session.begin(self._time)
        is_unwanted = request.sequence in slot.unwanted
        counts = None if is_unwanted or slot.connection.overflow else session.session.if_short(request)
        if counts is None:
            self._hand_over(slot, session, request)
            if is_unwanted:
                self._interrupt(slot, Reason.CANCEL)
            return
        steps = session.session.run_short(request, counts)
        statement = slot.short = ShortStatement(slot, session, request, counts, steps)
        self._continue(statement, None)
        if slot.short is statement and (deadline := session.deadline(request)) < slot.alarm:
            self._wake_by(slot, deadline)

    def _hand_over(self, slot: _Slot, session: OpenSession, request: StatementRequest) -> None:
        slot.session, slot.alone = None, Interruption()
        slot.task.post(RunAlone(session, request, slot.alone, slot))

    def _continue(self, statement: ShortStatement, answer: Answer) -> None:
        """Run a short statement to its next wait, or to its end. An error as the answer is raised in its steps."""
        steps, session, slot = statement.steps, statement.session, statement.slot
        reply: StatementReply | None = None
        try:
            effect = steps.throw(answer) if isinstance(answer, Exception) else steps.send(answer)
            while type(effect) is OpenView and (view := self._services.access.newest_view).version >= effect.at_least:
                effect = steps.send(view)
        except StopIteration as stop:
            reply = stop.value
        except MyNodeError as error:
            reply = session.session.short_failed(statement.request, statement.counts, error)
        except Exception as error:  # If it comes again when the statement runs alone, the client gets it.
            log.error("internal error", sql=statement.counts.text, exception=without_message(error))
        else:
            last, session.effect = session.effect, effect
            if type(effect) is Lock or type(last) is OpenView:  # The latter may have brought a stored timeout.
                self._wake_by(slot, session.deadline(statement.request))
            if session.locks.releases:
                session.send_releases()
            self._waits.begin(statement, effect)
            return
        slot.short = None
        if reply is None:
            self._hand_over(slot, session, statement.request)
            return
        self._time = self._now()
        session.end(self._time, reply, statement.counts)
        self._replies[slot.connection].append(reply)
        if slot.waiting or slot.is_closed or self._draining:
            self._startable.append(slot)
        elif session.is_holding and (until := session.idle_until()) < slot.alarm:
            self._wake_by(slot, until)


def _busy(why: str) -> NodeBusyError:
    return NodeBusyError(why, hint="Close sessions that are not needed, or use another node.")
