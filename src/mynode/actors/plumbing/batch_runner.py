"""Runs the statements of rpc_front's sessions in batches, and hands over those that do not fit.

Waking a task costs as much as a short statement does. So a batch takes all waiting statements at once, and runs them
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
from collections.abc import Callable, Generator, Iterable
from contextlib import closing
from dataclasses import dataclass, field
from itertools import chain
from math import inf
from typing import Any, TypeAlias

import trio
from msgspec import Struct

from mynode.actors.plumbing.connection import Connection
from mynode.actors.plumbing.mailbox import Inbox
from mynode.actors.plumbing.open_session import Interruption, OpenSession, Reason, RunAlone
from mynode.actors.plumbing.ports import Diverted, Recipient
from mynode.actors.plumbing.short_waits import SHARED, Guess, ShortWaits
from mynode.actors.plumbing.state_access import StateAccess
from mynode.actors.shared.scheduler import Scheduler
from mynode.base.ids import SessionId
from mynode.base.invariant import invariant, without_message
from mynode.base.limits import SHORT_ROWS_BYTES
from mynode.base.log import Log
from mynode.base.pausing import Overrun, each_in_turn, paced
from mynode.mvcc.view import ReadView
from mynode.session.api import (
    StatementReply,
    StatementRequest,
)
from mynode.session.backends import Activity
from mynode.session.batch_messages import Returned
from mynode.session.effects import Answer, Emit, Limit, Lock, OpenFreshView, OpenView, RunInBatch
from mynode.session.plans import Plan
from mynode.session.queries import Query, QueryRunner
from mynode.session.statement import Statement
from mynode.session.steps import SNAPSHOT, Steps
from mynode.values.sizes import estimated_bytes

log = Log(__name__)


@dataclass(slots=True, eq=False)
class Slot:
    """The place of one session.

    Attributes:
        session: belongs to its task while `alone` is set.
        start_task: starts that task, and returns its inbox.
        task: that inbox, once a statement has gone on alone.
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
    start_task: Callable[[], Inbox[RunAlone]]
    wake: Callable[[], None]
    session: OpenSession
    task: Inbox[RunAlone] | None = None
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


class ShortStatement(Struct, eq=False):
    """A statement whose steps run in a batch. `since` is when it began to wait."""

    slot: Slot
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


class BatchRunner:
    """A part of rpc_front. It has a slot from the `run` that begins its statement until the reply or the hand-over.

    Args:
        query_runner: makes the runner for the pure queries on a view.

    Attributes:
        waits: takes the answers to what the statements wait for.
        done: the slots whose statements have ended, if the front has something to do for them.
        deadline: no statement in a batch has an earlier one.
        is_draining: whether sessions end as soon as they can, so that every slot gets into `done`.
    """

    def __init__(
        self,
        waits: ShortWaits[Waiter],
        *,
        access: StateAccess,
        scheduler: Scheduler,
        query_runner: Callable[[ReadView], QueryRunner],
    ) -> None:
        self.waits = waits
        self._access = access
        self._scheduler = scheduler
        self._query_runner = query_runner
        self._unasked: QueryBatch | None = None
        """The queries that wait for the next request for a fresh view."""
        self._batches: dict[QueryBatch, None] = {}
        """All queries that have not ended."""
        self._replies: defaultdict[Connection, list[StatementReply]] = defaultdict(list)
        self.done: list[Slot] = []
        self.deadline = inf
        self.is_draining = False

    def close(self) -> None:
        """The node is cancelled. Runs that wait to go on alone must not be left to the garbage collector."""
        while self._batches:
            self._batches.popitem()[0].drop_runs()

    # --- a batch ------------------------------------------------------------------------------------------------------

    async def run(self, new: list[tuple[Slot, StatementRequest]]) -> None:
        """One batch: the statements that have their answers, and these, whose sessions are idle."""
        statements: list[ShortStatement] = []
        ready, self.waits.ready = self.waits.ready, []
        for waiter, answer in ready:
            if isinstance(waiter, QueryBatch):
                await self._answer_queries(waiter, answer)
            elif waiter.slot.short is waiter:
                self._take_answer(waiter, answer)
                statements.append(waiter)
        if new and (at_once := self._begin_all(new, statements)):
            self._batches[batch := QueryBatch(at_once)] = None
            await self._run_queries(batch, self._access.newest_view)
            self._end_queries(batch)
        if statements:
            await self._in_turns(each_in_turn(statements, _advance, _rest_of), self._hand_over_stack)
            now = trio.current_time()
            for each in statements:
                if each.slot.short is each:
                    self._follow(each, now)

    def _begin_all(self, new: list[tuple[Slot, StatementRequest]], statements: list[ShortStatement]) -> list[Query]:
        """Add those that have steps to `statements`. Returns the pure queries that need not wait for a view."""
        now, version, waits = trio.current_time(), self._access.newest_view.version, self.waits
        round_ = waits.confirmed if self._access.is_newest_fresh() else waits.round
        at_once: list[Query] = []
        later: list[Query] = []
        running, waiting = Activity(now, version), Activity(now, version, SNAPSHOT)
        for slot, request in new:
            session, slot.newest = slot.session, request.sequence
            if slot.pipelined and session.is_in_transaction:
                slot.pipelined -= 1
            else:
                slot.round, slot.pipelined = round_, len(slot.waiting)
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

    async def _in_turns[T](self, calls: Generator[Overrun[T] | None], take: Callable[[Overrun[T]], None]) -> None:
        """Make the calls, and let the event loop serve the network when it is due."""
        with closing(calls):
            for overrun in chain(calls, [None]):
                if overrun is not None:
                    take(overrun)
                if self._scheduler.is_busy():
                    self.send_replies()
                    await trio.lowlevel.checkpoint()

    def send_replies(self) -> None:
        """Call this before the front waits, or refuses a statement."""
        diverted: defaultdict[Recipient, Diverted] = defaultdict(list)
        for connection, replies in self._replies.items():
            if (diversion := connection.diversion) is None:
                connection.post(replies)
            else:
                diverted[diversion.inbox].append((diversion.line, replies[0]))
        for inbox, message in diverted.items():
            inbox.post(message)
        self._replies.clear()

    def flush(self) -> None:
        """Send the requests of all that wait."""
        batch, waits = self._unasked, self.waits
        next_round = waits.round
        waits.flush(len(self._replies), batch, 0 if batch is None else len(batch.queries))
        if waits.round != next_round:
            self._unasked = None
        if (is_unfinished := waits.wait_for_raft) or self._replies:
            self._scheduler.note_short_work(trio.current_time(), is_unfinished=is_unfinished)

    # --- statements with steps ----------------------------------------------------------------------------------------

    def _take_answer(self, short: ShortStatement, answer: Answer) -> None:
        session, statement = short.slot.session, short.statement
        if type(answer) is ReadView and type(statement.effect) is not Lock:
            session.took_view(trio.current_time())
        if session.timeouts.logged_s < inf:
            session.note_wait(statement.effect, trio.current_time() - short.since)
        statement.effect, statement.answer = None, answer

    def _follow(self, short: ShortStatement, now: float) -> None:
        """Carry out the effect that the statement has reached, or let its task do that."""
        slot, statement, waits = short.slot, short.statement, self.waits
        session, effect, short.since = slot.session, statement.effect, now
        if type(effect) is Emit and effect.reply.is_final and _is_small(effect.reply):
            statement.advance()
            if statement.failure is not None:
                log.error("internal error after a reply", exception=without_message(statement.failure))
            invariant(statement.has_ended, "no effect follows the final reply")
            session.end(now, short.request, effect.reply)
            self._reply(slot, effect.reply)
            if session.is_holding:
                self.done.append(slot)
        elif type(effect) is Limit:
            waits.ready.append((short, None))
        elif not isinstance(effect, SHARED):
            self._hand_over(slot, short.request, paced(statement.rest()))
        elif self._has_view_for(slot, effect):
            waits.ready.append((short, self._access.newest_view))
        else:
            if type(effect) is RunInBatch:  # The batcher can answer before this node has applied the entry.
                slot.pipelined = 0
            session.backend.activity.effect = effect
            session.send_releases()
            self.deadline = min(self.deadline, session.deadline(short.request))
            waits.begin(short, effect)

    def _has_view_for(self, slot: Slot, effect: object) -> bool:
        if type(effect) is OpenView:
            return self._access.newest_view.version >= effect.at_least
        return type(effect) is OpenFreshView and effect.since_arrival and slot.round <= self.waits.confirmed

    def _reply(self, slot: Slot, reply: StatementReply) -> None:
        slot.short = None
        self._replies[slot.connection].append(reply)
        if slot.waiting or slot.is_closed or self.is_draining:
            self.done.append(slot)

    # --- pure queries -------------------------------------------------------------------------------------------------

    def _wait_for_view(self, queries: list[Query]) -> None:
        if self._unasked is None:
            self._batches[batch := QueryBatch()] = None
            self._unasked = batch
            self.waits.begin(batch, SNAPSHOT)
        self._unasked.queries += queries
        for each in {(query.request.timeout_ms, query.runner.data.limit_ms): query for query in queries}.values():
            self.deadline = min(self.deadline, each.owner.session.deadline(each.request))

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
        now = trio.current_time()
        alike: defaultdict[tuple[Activity, Plan, str, int], list[OpenSession]] = defaultdict(list)
        for query in batch.queries:
            slot: Slot = query.owner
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
                    self.done.append(slot)
        for (activity, _, _, rows), sessions in alike.items():
            seconds = activity.took_s = now - activity.started
            sessions[0].session.count(seconds, rows, None, len(sessions))
            for session in sessions if seconds >= sessions[0].timeouts.logged_s else ():
                session.note_wait(activity.effect, seconds if activity.effect else 0)
                session.log_slow(seconds)

    def _decline(self, slot: Slot, query: Query, overrun: Overrun[Query] | None, now: float) -> None:
        session, request = slot.session, query.request
        if overrun is None and (query.error is not None or not query.can_go_on):
            query.drop_run()
            session.begin(session.activity.started, session.activity.version)
            slot.short = ShortStatement(slot, request, session.session.execute(request), now)
            self.waits.ready.append((slot.short, None))
            return
        session.leave_batch(now if query.needs_snapshot else None)
        if overrun is None:
            self._hand_over(slot, request, paced(_rest_of_query(query)))
        else:
            self._hand_over(slot, request, overrun.steps, overrun.effect)

    # --- going on alone -----------------------------------------------------------------------------------------------

    def _begin_alone(self, slot: Slot, request: StatementRequest) -> None:
        self._hand_over(slot, request, paced(slot.session.session.execute(request).rest()))
        if request.sequence in slot.unwanted:
            self.interrupt(slot, Reason.CANCEL)

    def _hand_over(
        self, slot: Slot, request: StatementRequest, steps: Generator[Any, object], effect: object = None
    ) -> None:
        slot.short, slot.alone, slot.pipelined = None, Interruption(), 0
        if slot.task is None:
            slot.task = slot.start_task()
        if not slot.task.post(RunAlone(slot.session, request, steps, effect, slot.alone, slot)):
            steps.close()  # The node is being cancelled.

    def _hand_over_stack(self, overrun: Overrun[ShortStatement]) -> None:
        self._hand_over(overrun.item.slot, overrun.item.request, overrun.steps, overrun.effect)

    def look_at_deadlines(self, slots: Iterable[Slot], now: float) -> None:
        """Interrupt the statements of these slots whose time is up. The slots must be all that the front has."""
        self.deadline = inf
        for slot in slots:
            if (short := slot.short) is None:
                continue
            if (deadline := slot.session.deadline(short.request)) <= now:
                self.interrupt(slot, Reason.TIME)
            else:
                self.deadline = min(self.deadline, deadline)

    def interrupt(self, slot: Slot, reason: Reason) -> None:
        """End the running statement early, if there is one. Its task tells it why, at the effect for which it waits."""
        match short := slot.short:
            case ShortStatement(request=request, statement=statement):
                self.waits.forget(short)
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
                self.waits.forget(batch)
                self._unasked = None if self._unasked is batch else self._unasked


def _advance(short: ShortStatement) -> None:
    short.statement.advance()


def _rest_of(short: ShortStatement) -> Steps[None]:
    return short.statement.rest()


def _rest_of_query(query: Query) -> Steps[None]:
    slot: Slot = query.owner
    return slot.session.session.go_on(query).rest()


def _is_small(reply: StatementReply) -> bool:
    """Nothing waits for the client in a batch, so the queue of its connection must not get large replies from it."""
    rows = reply.rows
    return not rows or (isinstance(rows, (list, tuple)) and estimated_bytes(rows) <= SHORT_ROWS_BYTES)
