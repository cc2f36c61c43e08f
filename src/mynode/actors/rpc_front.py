"""rpc_front: owns the sessions of all connections, and runs their statements in batches.

    requests ─► rpc_front: a batch ─┬─► replies
                                    └─► what does not fit: the session's own task, alone ─► reply

Waking a task costs as much as a short statement does. So this actor takes all waiting statements at once, and runs them
until each has its reply, or needs a view, a lock or the batcher. Those that wait then share one request.

Every statement begins here. It goes on alone (`actors.sql_session`) once it has computed for a whole turn, needs any
other effect, or must end early. It takes its steps and its stack along (`base.pausing.each_in_turn`), so nothing is
undone, and nobody has to predict which statements are short.

Pure queries need no steps (`session.queries`). They run while their fresh view is on its way, on the view that is
likely to be it, and once more if it was not:

    rpc_front      takes 16 ─ runs them on the newest view ─ it was fresh: replies ─ takes 16 ─ …
    raft                  └── a round trip to a majority ──┘                                └── …
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Generator, Mapping
from contextlib import closing
from dataclasses import dataclass, field
from math import inf
from typing import Any, Final, Protocol, TypeAlias, assert_never

import trio
from msgspec import Struct

from mynode.actors.plumbing.connection import Connection
from mynode.actors.plumbing.mailbox import Forwarded, Inbox
from mynode.actors.plumbing.open_session import Interruption, OpenSession, Reason
from mynode.actors.plumbing.ports import Diverted
from mynode.actors.plumbing.published import Published
from mynode.actors.plumbing.short_waits import SHARED, Guess, ShortWaits
from mynode.actors.protocol import (
    Disconnect,
    EndSessions,
    FrontMessage,
    GatheredControls,
    LinkBroken,
    NewLeader,
    RunAlone,
    SessionBack,
    Submit,
    SubmitEach,
    WakeSession,
    WakeUp,
)
from mynode.actors.sql_session import Services, run_session
from mynode.base.errors import MyNodeError, NodeBusyError, ShuttingDownError
from mynode.base.ids import SessionId
from mynode.base.invariant import invariant
from mynode.base.limits import MAX_SESSIONS, SESSION_INBOX, SHORT_ROWS_BYTES
from mynode.base.pausing import Overrun, each_in_turn, paced
from mynode.base.sql_errors import InFailedTransactionError
from mynode.mvcc.view import ReadView
from mynode.session.api import (
    CancelRequest,
    CloseRequest,
    StatementReply,
    StatementRequest,
)
from mynode.session.backends import Activity
from mynode.session.batch_messages import BatchAnswers, Returned
from mynode.session.effects import Answer, Emit, Limit, Lock, OpenFreshView, OpenView, RunInBatch
from mynode.session.plans import Plan
from mynode.session.queries import Query, QueryRunner
from mynode.session.statement import Statement
from mynode.session.steps import SNAPSHOT, Steps
from mynode.values.sizes import estimated_bytes


class MakeSession(Protocol):
    """Creates a new session."""

    def __call__(self, session_id: SessionId, connection: Connection, wake: Callable[[], None]) -> OpenSession:
        """Create a session that replies on `connection`. For `wake`, see `OpenSession`."""
        ...


@dataclass(slots=True, eq=False)
class _Slot:
    """The place of one session.

    Attributes:
        session: belongs to its task while `alone` is set.
        task: the inbox of that task.
        wake: makes the front look at what the idle session holds.
        alarm: when `wake` is called at the latest. Rather than being cleared for each statement, it rings in vain.
        waiting: its statements that have not begun.
        newest: the sequence number of the last statement that has begun. If it is running, `short` or `alone` is set.
        round: a fresh view of this round or a later one is fresh for that statement; see `ShortWaits.confirmed`.
        pipelined: for how many of the waiting statements that holds too, if they stay in one transaction and batch.
        unwanted: the statements that were cancelled before they began. A pipeline is cancelled in ascending order.
        is_closed: whether it ends as soon as no statement runs.
    """

    id: SessionId
    connection: Connection
    task: Inbox[RunAlone]
    wake: Callable[[], None]
    session: OpenSession
    waiting: deque[StatementRequest] = field(default_factory=deque)
    alarm: float = inf
    newest: int = 0
    round: int = 0
    pipelined: int = 0
    short: ShortStatement | Query | None = None
    alone: Interruption | None = None
    unwanted: range = range(1)
    is_closed: bool = False
    has_ended: bool = False


_NO_SLOTS: Final[Mapping[SessionId, _Slot]] = {}


class ShortStatement(Struct, eq=False):
    """A statement whose steps run in a batch. `since` is when it began to wait."""

    slot: _Slot
    request: StatementRequest
    statement: Statement
    since: float = 0.0


class QueryBatch(Struct, eq=False):
    """Pure queries that run and end together.

    Attributes:
        queries: each has its slot as `owner`. Those that have begun together share an `Activity`.
        version: that of the view on which they have run, if they have.
        overruns: the runs that go on alone, once that view is known to be fresh.
    """

    queries: list[Query] = []
    version: int | None = None
    overruns: dict[Query, Overrun[Query]] = {}

    def keep(self, overrun: Overrun[Query]) -> None:
        """Add one of the `overruns`."""
        self.overruns[overrun.item] = overrun

    def drop_runs(self) -> None:
        """Forget what the queries have found, and end the `overruns`."""
        while self.overruns:
            self.overruns.popitem()[1].steps.close()
        for query in self.queries:
            query.drop_run()


Waiter: TypeAlias = ShortStatement | QueryBatch


class RpcFrontActor:
    """A session opens with its first statement, and ends with a `CloseRequest` or with its connection.

    The same session id on two connections means two sessions here, although the replicated outcome table treats them as
    one. A pipelined statement, sent before the previous one was answered, runs only if the previous one succeeded.

    Args:
        session_count: where it publishes the number of open sessions.
        refusal: returns an error if clients should use other nodes. Sessions in a transaction may finish it.

    Invariants: there are at most `MAX_SESSIONS` slots. A session runs one statement at a time, and each statement gets
    exactly one final reply.
    """

    def __init__(
        self,
        *,
        services: Services,
        waits: ShortWaits[Waiter],
        query_runner: Callable[[ReadView], QueryRunner],
        make_session: MakeSession,
        session_count: Published[int],
        refusal: Callable[[], MyNodeError | None] = lambda: None,
    ) -> None:
        self._services = services
        self._inbox = services.front
        self._alarms = services.alarms
        self._waits = waits
        self._make_session = make_session
        self._refusal = refusal
        self._slots: dict[Connection, dict[SessionId, _Slot]] = {}
        self._startable: list[_Slot] = []
        """Slots that may have become able to begin a statement."""
        self._query_runner = query_runner
        self._unasked: QueryBatch | None = None
        """The queries that wait for the next request for a fresh view."""
        self._batches: dict[QueryBatch, None] = {}
        """All queries that have not ended."""
        self._deadline = inf
        """No statement in a batch has an earlier one."""
        self._replies: defaultdict[Connection, list[StatementReply]] = defaultdict(list)
        """Replies that leave together, before this actor waits or refuses a statement."""
        self._now: Callable[[], float] = trio.current_time
        self._count = session_count
        self._ending: list[trio.Event] = []
        """Of the `EndSessions` that wait for the last session to end."""
        self._draining = False
        self._stopping = False

    # --- the loop -----------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run the actor until it is cancelled. No variable here may hold a view; see `Inbox.drain`."""
        waits, self._now = self._waits, trio.lowlevel.current_clock().current_time
        async with trio.open_nursery() as nursery:
            try:
                while True:
                    self._handle_all(await (self._look_again() if waits.looks_again else self._inbox.drain()), nursery)
                    while True:
                        await self._work()
                        if not (waits.ready or self._startable):
                            self._flush()
                        if not waits.ready and not self._startable:
                            break
                    if (is_unfinished := waits.wait_for_raft) or self._replies:
                        self._services.scheduler.note_short_work(self._now(), is_unfinished=is_unfinished)
                    self._send_replies()
                    self._alarms.set(self._wake_up, min(self._deadline, waits.deadline))
                    if self._ending and not self._count.value:
                        self._confirm_end()
            finally:
                self._inbox.close()
                self._alarms.clear(self._wake_up)
                for slot in self._all_slots():
                    self._alarms.clear(slot.wake)
                while self._batches:
                    self._batches.popitem()[0].drop_runs()

    def _confirm_end(self) -> None:
        for connection in self._slots if self._stopping else ():
            connection.shut()
        while self._ending:
            self._ending.pop().set()

    async def _look_again(self) -> list[FrontMessage]:
        """Take the messages after the sockets have been read once more. Trio runs the tasks of a turn in any order."""
        await trio.lowlevel.checkpoint()
        await trio.lowlevel.checkpoint()
        return self._inbox.clear()

    def _wake_up(self) -> None:
        self._inbox.post(WakeUp())

    def _all_slots(self) -> list[_Slot]:
        return [slot for slots in self._slots.values() for slot in slots.values()]

    def _handle_all(self, messages: list[FrontMessage], nursery: trio.Nursery) -> None:
        for message in messages:
            self._handle(message, nursery)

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
            case GatheredControls(connection, requests):
                self._handle(Submit(connection, tuple(requests)), nursery)
                requests.clear()
            case EndSessions(at_once, done):
                self._draining, self._stopping = True, self._stopping or at_once
                self._ending.append(done)
                self._handle(WakeUp(), nursery)
            case Forwarded():
                self._waits.take(message)
            case BatchAnswers():
                self._waits.answered(message)
            case SessionBack(_, _Slot() as slot):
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
                self._waits.give_up(now := self._now())
                if now >= self._deadline:
                    self._look_at_deadlines(now)
                for each in self._all_slots() if self._draining else ():
                    if self._stopping:
                        self._close(each, ShuttingDownError.of_node())
                    self._startable.append(each)
            case _:
                assert_never(message)

    def _refuse(self, connection: Connection, request: StatementRequest, error: MyNodeError) -> None:
        self._send_replies()
        connection.refuse(request, error)

    def _send_replies(self) -> None:
        diverted: defaultdict[Inbox[Diverted], Diverted] = defaultdict(list)
        for connection, replies in self._replies.items():
            if (diversion := connection.diversion) is None:
                connection.post(replies)
            else:
                diverted[diversion.inbox].append((diversion.line, replies[0]))
        for inbox, message in diverted.items():
            inbox.post(message)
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
        elif self._count.value >= MAX_SESSIONS:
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
        session.session.observed(lambda: trio.current_time() - session.activity.started, cancel)
        self._slots.setdefault(connection, {})[session_id] = slot
        self._count.value += 1
        nursery.start_soon(run_session, slot.task, self._services)

    def _close(self, slot: _Slot, why: MyNodeError) -> None:
        """Refuse the session's waiting statements, and end it once its running statement has its reply."""
        while slot.waiting:
            self._refuse(slot.connection, slot.waiting.popleft(), why)
        slot.is_closed = True
        self._interrupt(slot, Reason.STOP)
        self._startable.append(slot)

    def _end(self, slot: _Slot) -> None:
        slots = self._slots.get(slot.connection, {})
        if slots.get(slot.id) is slot:
            del slots[slot.id]
        slot.has_ended = True
        slot.task.close()
        self._alarms.clear(slot.wake)
        self._count.value -= 1
        slot.session.close()

    def _wake(self, slot: _Slot) -> None:
        """If a statement runs, its end sets the alarm again."""
        slot.alarm = inf
        if slot.short is None and slot.alone is None:
            slot.session.release_idle(self._now())
            self._startable.append(slot)

    def _rest(self, slot: _Slot) -> None:
        """The session has no statement to run."""
        if slot.is_closed or (self._draining and not slot.session.is_in_transaction):
            self._end(slot)
        elif (deadline := slot.session.idle_until()) < slot.alarm:
            slot.alarm = deadline
            self._alarms.set(slot.wake, deadline)

    # --- a batch ------------------------------------------------------------------------------------------------------

    async def _work(self) -> None:
        """One batch: the statements that have their answers, and those that can begin."""
        now, statements = self._now(), list[ShortStatement]()
        ready, self._waits.ready = self._waits.ready, []
        for waiter, answer in ready:
            if isinstance(waiter, QueryBatch):
                await self._answer_queries(waiter, answer)
            elif waiter.slot.short is waiter:
                self._take_answer(waiter, answer, now)
                statements.append(waiter)
        if self._startable and (at_once := self._begin_all(statements)):
            self._batches[batch := QueryBatch(at_once)] = None
            await self._run_queries(batch, self._services.access.newest_view)
            self._end_queries(batch)
        if statements:
            await self._in_turns(each_in_turn(statements, _advance, _rest_of), self._hand_over_stack)
            now = self._now()
            for each in statements:
                if each.slot.short is each:
                    self._follow(each, now)

    def _begin_all(self, statements: list[ShortStatement]) -> list[Query]:
        """Begin the next statement of each idle session. Returns the queries that need not wait for a view."""
        startable, self._startable, waits = self._startable, [], self._waits
        now, version = self._now(), self._services.access.newest_view.version
        refusal = ShuttingDownError.of_node() if self._draining else self._refusal()
        at_once, later = list[Query](), list[Query]()
        running, waiting = Activity(now, version), Activity(now, version, SNAPSHOT)
        for slot in startable:
            if slot.short is not None or slot.alone is not None or slot.has_ended:
                continue
            if not slot.waiting:
                self._rest(slot)
                continue
            session, request = slot.session, slot.waiting.popleft()
            if (refusal is not None or request.runs_ahead) and self._refuses(slot, request, refusal):
                continue
            slot.newest = request.sequence
            if slot.pipelined and session.is_in_transaction:
                slot.pipelined -= 1
            else:
                slot.round, slot.pipelined = waits.round, len(slot.waiting)
            if slot.connection.overflow or not request.timeout_ms or request.sequence in slot.unwanted:
                session.begin(now, version)
                self._begin_alone(slot, request)
            elif session.ending is not None or (query := session.session.pure_query(request)) is None:
                session.begin(now, version)
                slot.short = ShortStatement(slot, request, session.session.execute(request))
                statements.append(slot.short)
            elif query.needs_snapshot and slot.round > waits.confirmed:
                later.append(query)
                slot.short, query.owner, session.backend.activity = query, slot, waiting
            else:
                at_once.append(query)
                slot.short, query.owner, session.backend.activity = query, slot, running
        if later:
            self._wait_for_view(later)
        return at_once

    def _refuses(self, slot: _Slot, request: StatementRequest, refusal: MyNodeError | None) -> bool:
        if refusal is None or slot.session.is_in_transaction:
            if not request.runs_ahead or slot.session.succeeded == request.sequence - 1:
                return False
            refusal = InFailedTransactionError("the statement before it failed")
        self._refuse(slot.connection, request, refusal)
        self._startable.append(slot)
        slot.pipelined = 0
        return True

    async def _in_turns[T](self, calls: Generator[Overrun[T] | None], take: Callable[[Overrun[T]], None]) -> None:
        """Make the calls, and let the event loop serve the network when it is due."""
        with closing(calls):
            for overrun in calls:
                if overrun is not None:
                    take(overrun)
                if self._services.scheduler.is_busy():
                    self._send_replies()
                    await trio.lowlevel.checkpoint()

    def _flush(self) -> None:
        """Send the requests of all that wait."""
        batch, waits = self._unasked, self._waits
        next_round = waits.round
        waits.flush(len(self._replies), batch, 0 if batch is None else len(batch.queries))
        if waits.round != next_round:
            self._unasked = None

    # --- statements with steps ----------------------------------------------------------------------------------------

    def _take_answer(self, short: ShortStatement, answer: Answer, now: float) -> None:
        session, statement = short.slot.session, short.statement
        if type(answer) is ReadView and type(statement.effect) is not Lock:
            session.took_view(now)
        if session.timeouts.logged_s < inf:
            session.note_wait(statement.effect, now - short.since)
        statement.effect, statement.answer = None, answer

    def _follow(self, short: ShortStatement, now: float) -> None:
        """Carry out the effect that the statement has reached, or let its task do that."""
        slot, statement, waits = short.slot, short.statement, self._waits
        session, effect, short.since = slot.session, statement.effect, now
        if type(effect) is Emit and effect.reply.is_final and _is_small(effect.reply):
            statement.advance()
            invariant(statement.has_ended and statement.failure is None, "nothing follows the final reply")
            session.end(now, short.request, effect.reply)
            self._reply(slot, effect.reply)
            if session.is_holding and not (slot.waiting or slot.is_closed or self._draining):
                self._rest(slot)
        elif type(effect) is Limit:
            waits.ready.append((short, None))
        elif not isinstance(effect, SHARED):
            self._hand_over(slot, short.request, paced(statement.rest()))
        elif self._has_view_for(slot, effect):
            waits.ready.append((short, self._services.access.newest_view))
        else:
            session.backend.activity.effect = effect
            session.send_releases()
            self._deadline = min(self._deadline, session.deadline(short.request))
            waits.begin(short, effect)

    def _has_view_for(self, slot: _Slot, effect: object) -> bool:
        if type(effect) is OpenView:
            return self._services.access.newest_view.version >= effect.at_least
        return type(effect) is OpenFreshView and effect.since_arrival and slot.round <= self._waits.confirmed

    def _reply(self, slot: _Slot, reply: StatementReply) -> None:
        slot.short = None
        self._replies[slot.connection].append(reply)
        if slot.waiting or slot.is_closed or self._draining:
            self._startable.append(slot)

    # --- pure queries -------------------------------------------------------------------------------------------------

    def _wait_for_view(self, queries: list[Query]) -> None:
        if self._unasked is None:
            self._batches[batch := QueryBatch()] = None
            self._unasked = batch
            self._waits.begin(batch, SNAPSHOT)
        self._unasked.queries += queries
        for each in {(query.request.timeout_ms, query.runner.data.limit_ms): query for query in queries}.values():
            self._deadline = min(self._deadline, each.owner.session.deadline(each.request))

    async def _answer_queries(self, batch: QueryBatch, answer: Answer) -> None:
        if isinstance(answer, Guess):
            await self._run_queries(batch, answer.view)
            return
        if not isinstance(answer, ReadView):  # Their steps ask again, and report the error.
            batch.drop_runs()
        elif batch.version != answer.version:
            await self._run_queries(batch, answer)
        self._end_queries(batch)

    async def _run_queries(self, batch: QueryBatch, view: ReadView) -> None:
        if batch.version is not None:
            batch.drop_runs()
        batch.version = view.version
        await self._in_turns(each_in_turn(batch.queries, self._query_runner(view).run, _rest_of_query), batch.keep)

    def _end_queries(self, batch: QueryBatch) -> None:
        """Answer the queries that have their rows, and count them. The others go on with their steps."""
        self._batches.pop(batch, None)
        now = self._now()
        alike: defaultdict[tuple[Activity, Plan, str, int], list[OpenSession]] = defaultdict(list)
        for query in batch.queries:
            slot: _Slot = query.owner
            session, request, completion = slot.session, query.request, query.completion
            if completion is None:
                self._decline(slot, query, batch.overruns.get(query), now)
                continue
            columns = query.plan.prepared.columns or None
            self._reply(slot, query.runner.last_reply(request, query.version, columns, query.rows, completion))
            session.succeeded = request.sequence
            alike[session.backend.activity, query.plan, request.sql, completion.rows_affected].append(session)
            if session.is_holding:
                if query.needs_snapshot:
                    session.took_view(now)
                session.send_releases()
                if query.needs_snapshot or slot.alarm == inf:
                    self._startable.append(slot)
        for (activity, _, _, rows), sessions in alike.items():
            seconds = activity.took_s = now - activity.started
            sessions[0].session.count(seconds, rows, None, len(sessions))
            for session in sessions if seconds >= sessions[0].timeouts.logged_s else ():
                session.note_wait(activity.effect, seconds if activity.effect else 0)
                session.log_slow(seconds)

    def _decline(self, slot: _Slot, query: Query, overrun: Overrun[Query] | None, now: float) -> None:
        session, request = slot.session, query.request
        if overrun is None and (query.error is not None or not query.can_go_on):
            query.drop_run()
            session.begin(session.activity.started, session.activity.version)
            slot.short = ShortStatement(slot, request, session.session.execute(request), now)
            self._waits.ready.append((slot.short, None))
            return
        session.leave_batch(now if query.needs_snapshot else None)
        if overrun is None:
            self._hand_over(slot, request, paced(_rest_of_query(query)))
        else:
            self._hand_over(slot, request, overrun.steps, overrun.effect)

    # --- going on alone -----------------------------------------------------------------------------------------------

    def _begin_alone(self, slot: _Slot, request: StatementRequest) -> None:
        self._hand_over(slot, request, paced(slot.session.session.execute(request).rest()))
        if request.sequence in slot.unwanted:
            self._interrupt(slot, Reason.CANCEL)

    def _hand_over(
        self, slot: _Slot, request: StatementRequest, steps: Generator[Any, object], effect: object = None
    ) -> None:
        slot.short, slot.alone, slot.pipelined = None, Interruption(), 0
        if not slot.task.post(RunAlone(slot.session, request, steps, effect, slot.alone, slot)):
            steps.close()  # The node is being cancelled.

    def _hand_over_stack(self, overrun: Overrun[ShortStatement]) -> None:
        self._hand_over(overrun.item.slot, overrun.item.request, overrun.steps, overrun.effect)

    def _look_at_deadlines(self, now: float) -> None:
        self._deadline = inf
        for slot in self._all_slots():
            if (short := slot.short) is None:
                continue
            if (deadline := slot.session.deadline(short.request)) <= now:
                self._interrupt(slot, Reason.TIME)
            else:
                self._deadline = min(self._deadline, deadline)

    def _interrupt(self, slot: _Slot, reason: Reason) -> None:
        """End the running statement early, if there is one. Its task tells it why, at the effect for which it waits."""
        match short := slot.short:
            case ShortStatement(request=request, statement=statement):
                self._waits.forget(short)
                if type(statement.effect) is RunInBatch:
                    statement.effect, statement.answer = None, Returned(is_unsure=True)
                self._hand_over(slot, request, paced(statement.rest()))
            case Query(request=request):
                self._take_out(short)
                short.drop_run()
                slot.session.begin(slot.session.activity.started, slot.session.activity.version)
                self._begin_alone(slot, request)
        if slot.alone is not None:
            slot.alone.request(reason)

    def _take_out(self, query: Query) -> None:
        for batch in [each for each in self._batches if query in each.queries]:
            batch.queries.remove(query)
            if (overrun := batch.overruns.pop(query, None)) is not None:
                overrun.steps.close()
            if not batch.queries:
                del self._batches[batch]
                self._waits.forget(batch)
                self._unasked = None if self._unasked is batch else self._unasked


def _advance(short: ShortStatement) -> None:
    short.statement.advance()


def _rest_of(short: ShortStatement) -> Steps[None]:
    return short.statement.rest()


def _rest_of_query(query: Query) -> Steps[None]:
    slot: _Slot = query.owner
    return slot.session.session.go_on(query).rest()


def _is_small(reply: StatementReply) -> bool:
    """Nothing waits for the client in a batch, so the queue of its connection must not get large replies from it."""
    rows = reply.rows
    return not rows or (isinstance(rows, (list, tuple)) and estimated_bytes(rows) <= SHORT_ROWS_BYTES)


def _busy(why: str) -> NodeBusyError:
    return NodeBusyError(why, hint="Close sessions that are not needed, or use another node.")
