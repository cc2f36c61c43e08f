"""batcher: on the leader, commits the short writes and small transactions of all nodes, one batch after another."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Generator
from dataclasses import dataclass
from math import inf
from typing import Any, Final, assert_never

import trio
from msgspec import Struct
from trio_util import AsyncValue

from mynode.actors.inbox import Forwarded, Inbox
from mynode.actors.protocol import BatcherMessage, FrontMessage, Jobs, SessionsWait, WakeUp
from mynode.actors.raft.links import PeerLinks
from mynode.actors.rpc_front.commit_delay import CommitDelay
from mynode.actors.rpc_front.gate_preview import GatePreview
from mynode.actors.sql_session.scheduler import Scheduler
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.errors import MyNodeError, OutcomeUnknownError
from mynode.base.ids import NodeId, ProposalId, Term
from mynode.base.limits import BATCH_TRIES, MAX_SESSIONS
from mynode.base.pausing import Pause, paced
from mynode.loop.alarms import Alarms
from mynode.loop.dispatcher import Wait
from mynode.machine.outcomes import Committed, Outcome, may_commit_later
from mynode.mvcc.locks import NOWAIT
from mynode.mvcc.view import ReadView
from mynode.raft.effects import LeaderChange
from mynode.session.batch import Batch, Batches, Member
from mynode.session.batch_messages import (
    BatchAnswer,
    BatchAnswers,
    BatchedCommit,
    BatchRequests,
    Blocked,
    Job,
    Returned,
    Settled,
)
from mynode.transactions.lock_messages import TurnedAway

MOST_WAITING: Final = 2 * MAX_SESSIONS
"""Further jobs are returned to their sessions."""
MOST_PROPOSED: Final = 2
"""While the disks write one batch, the next one can reach them. More would only make batches smaller."""
_MOST_IN_TURN: Final = 256


class _Task(Struct, eq=False):
    """A job, and where its answer goes.

    Attributes:
        sender: the node, and the epoch of its front.
        tries: how many of its batches have lost a conflict.
        is_unsure: whether one of its batches may still be applied.
    """

    job: Job
    sender: tuple[NodeId, int]
    number: int
    term: Term
    tries: int = 0
    is_unsure: bool = False


@dataclass(slots=True, eq=False)
class _Proposal:
    """A batch on its way through the log or, if it writes nothing, waiting for a fresh view.

    `id` is that of its entry, until it is abandoned.
    """

    batch: Batch
    members: list[tuple[_Task, Member]]
    outcome: Forwarded[Outcome | TurnedAway] | Forwarded[ReadView]
    began: float
    id: ProposalId | None = None


class BatcherActor:
    """While batches are on their way through the log, the next one gathers.

    A batch that reads what an earlier, unapplied one writes would lose. It is dropped, and for a while each batch waits
    for the outcome of the last. That while doubles each time.

    Invariant: a job is said not to be executed only if it was received once, and no entry with it can be applied.
    """

    def __init__(
        self,
        node_id: NodeId,
        batches: Batches,
        *,
        inbox: Inbox[BatcherMessage],
        front: Inbox[FrontMessage],
        access: StateAccess,
        links: PeerLinks,
        leader: AsyncValue[LeaderChange | None],
        alarms: Alarms,
        gate: GatePreview,
        scheduler: Scheduler,
    ) -> None:
        self._node_id = node_id
        self._batches = batches
        self._inbox = inbox
        self._front = front
        self._access = access
        self._links = links
        self._leader = leader
        self._alarms = alarms
        self._gate = gate
        self._scheduler = scheduler
        self._commits: deque[_Task] = deque()
        self._statements: deque[_Task] = deque()
        self._delay = CommitDelay()
        self._proposed: list[_Proposal] = []
        self._running: Generator[Pause] | None = None
        """The rest of a batch that has paused."""
        self._in_turn = self._penalty = 0
        """How many more batches wait for the one before, and how many will after the next dropped one."""
        self._last_jobs: dict[NodeId, tuple[int, int]] = {}
        """The epoch and the number of the last job from each node."""
        self._answers: defaultdict[tuple[NodeId, int], list[tuple[int, BatchAnswer]]] = defaultdict(list)

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        try:
            await self._inbox.serve(self._take_turn)
        finally:
            self._alarms.clear(self._wake_up)
            if self._running is not None:
                self._running.close()

    def _take_turn(self, messages: list[BatcherMessage]) -> Wait | None:
        now, deadline = self._take(messages), inf
        if self._proposed:
            self._follow_proposals(now)
        if (self._statements or self._commits) and (not self._proposed or self._may_overlap()):
            if self._delay.holds_back(now):
                deadline = self._delay.deadline
            else:
                self._delay.release(now)
                self._send_answers()
                self._running = self._run_batch()
                if next(self._running, None) is not None:
                    return self._finish_batch
                self._running = None
        self._send_answers()
        self._scheduler.note_short_work(now, bool(self._proposed))
        self._alarms.set(self._wake_up, min(deadline, self._patience_ends()))
        return None

    async def _finish_batch(self) -> None:
        await trio.lowlevel.checkpoint()
        for _ in self._running or ():
            await trio.lowlevel.checkpoint()
        self._running = None

    def _patience_ends(self) -> float:
        return min([each.began + OUTCOME_PATIENCE_S for each in self._proposed if each.id is not None], default=inf)

    def _may_overlap(self) -> bool:
        """Whether a batch may follow one that has no outcome yet. A smaller one would only split the clients up."""
        is_free = not self._in_turn and len(self._proposed) < MOST_PROPOSED
        return is_free and len(self._statements) + len(self._commits) >= len(self._proposed[-1].members)

    def _wake_up(self) -> None:
        self._inbox.post(WakeUp())

    def _take(self, messages: list[BatcherMessage]) -> float:
        """Returns the time."""
        now = trio.current_time()
        for message in messages:
            match message:
                case Jobs(node, requests):
                    self._take_jobs(node, requests, now)
                case SessionsWait(sessions):
                    self._delay.excuse(sessions)
                case WakeUp() | Forwarded():
                    pass
                case _:
                    assert_never(message)
        return now

    def _take_jobs(self, node: NodeId, requests: BatchRequests, now: float) -> None:
        sender, term, leads = (node, requests.epoch), requests.term, requests.term == self._led_term()
        epoch, last = self._last_jobs.get(node, (None, 0))
        is_new = epoch != requests.epoch
        room = MOST_WAITING - len(self._commits) - len(self._statements)
        for number, job in requests.jobs:
            task = _Task(job, sender, number, term)
            if not leads or (number <= last and not is_new):
                self._answer(task, Returned(is_unsure=True))  # It may be a copy of one that has run.
                continue
            epoch, last, is_new, room = requests.epoch, number, False, room - 1
            if room < 0:
                self._answer(task, Returned(is_unsure=False))
            elif type(job) is BatchedCommit:
                self._commits.append(task)
                self._delay.add(job.session, now, job.took_s)
            else:
                self._statements.append(task)
                self._delay.add(job.session, now)
        if epoch is not None:
            self._last_jobs[node] = epoch, last

    def _led_term(self) -> Term | None:
        change = self._leader.value
        return change.term if change is not None and change.leader == self._node_id else None

    def _run_batch(self) -> Generator[Pause]:
        batch = self._batches.begin(self._access.newest_view, self._gate.held, self._gate.must_wait)
        earlier = [each.batch for each in self._proposed]
        members: list[tuple[_Task, Member]] = []
        yield from paced(self._fill(batch, members))
        if any(map(batch.depends_on, earlier)):
            batch.drop()
            self._in_turn = self._penalty = min(2 * self._penalty + 2, _MOST_IN_TURN)
            for task, _ in reversed(members):
                self._put_back(task)
        elif not batch.has_writes and any(task.is_unsure or member.asked for task, member in members):
            batch.drop()  # A fresh view neither bars an earlier attempt nor checks locks. The sessions can do that.
            for task, _ in members:
                self._answer(task, Returned(task.is_unsure))
        elif members:
            self._in_turn, self._penalty = max(0, self._in_turn - 1), self._penalty // (2 if earlier else 1)
            self._propose(batch, members)
        if self._statements or self._commits:
            self._wake_up()

    def _propose(self, batch: Batch, members: list[tuple[_Task, Member]]) -> None:
        outcome: Forwarded[Any] = Forwarded(self._inbox.post, None)
        self._proposed.append(proposal := _Proposal(batch, members, outcome, trio.current_time()))
        try:
            if batch.has_writes:
                clients = [task.sender[0] for task, _ in members].count(self._node_id)
                proposal.id = self._access.ask_outcome(batch.command(), outcome, clients=clients)
            else:
                self._access.ask_fresh_view(outcome)
        except MyNodeError as error:
            outcome.answer(error.with_traceback(None))  # A cycle through this frame would keep the batch's view.

    def _follow_proposals(self, now: float) -> None:
        """Settle the batches whose outcomes have arrived."""
        for proposal in list(self._proposed):
            if proposal.outcome.is_answered:
                self._proposed.remove(proposal)
                if proposal.batch.has_writes:
                    self._access.commits.add(now - proposal.began)
                self._settle(proposal.batch, proposal.members, proposal.outcome.outcome())
            elif proposal.id is not None and now >= proposal.began + OUTCOME_PATIENCE_S:
                self._access.abandon(proposal.id)
                proposal.id = None

    def _settle(
        self, batch: Batch, members: list[tuple[_Task, Member]], outcome: Outcome | TurnedAway | ReadView | MyNodeError
    ) -> None:
        if isinstance(outcome, Committed) or (isinstance(outcome, ReadView) and batch.holds(outcome)):
            version, has_released = outcome.version, batch.has_writes
            for task, member in members:
                self._answer(task, Settled(version, member.request.result, member.last_numbers, has_released))
        elif isinstance(outcome, MyNodeError):
            for task, _ in members:
                self._answer(task, Returned(task.is_unsure or isinstance(outcome, OutcomeUnknownError)))
        else:
            for task, member in reversed(members):
                task.is_unsure |= may_commit_later(outcome, batch.reads)
                self._try_again(task, batch, member, outcome if isinstance(outcome, TurnedAway) else None)

    def _fill(self, batch: Batch, members: list[tuple[_Task, Member]]) -> Generator[Pause]:
        """Under `paced`: run waiting jobs until the batch is full.

        COMMITs come first: their entry releases their locks, so the statements may then change the same rows.
        """
        for waiting in (self._commits, self._statements):
            later: list[_Task] = []
            while waiting and not batch.is_full:
                if self._scheduler.is_busy():
                    yield Pause()
                task = waiting.popleft()
                is_again, is_ours = task.is_unsure or task.tries > 0, task.term == self._led_term()
                added = batch.add(task.job, is_again=is_again) if is_ours else Returned(is_unsure=False)
                if isinstance(added, Member):
                    members.append((task, added))
                elif added is None:
                    later.append(task)
                elif task.is_unsure and not isinstance(added, Settled):
                    self._answer(task, Returned(is_unsure=True))
                else:
                    self._answer(task, added)
            waiting.extendleft(reversed(later))

    def _try_again(self, task: _Task, batch: Batch, member: Member, turned_away: TurnedAway | None) -> None:
        """The job's batch has lost a conflict, or was turned away, perhaps only because of other jobs."""
        locks = {} if turned_away is None else batch.blocking(member, turned_away.locks)
        must_not_wait = any(modes & NOWAIT for modes in locks.values())  # In the next batch, it can skip these rows.
        task.tries += turned_away is None or must_not_wait
        # A node that gets its own entry in a snapshot proposes it again, and sees only the conflict of the copy.
        task.is_unsure |= batch.has_outcome(member, self._access.newest_view) or (
            turned_away is not None and not turned_away.is_final
        )
        if locks and not must_not_wait:
            self._answer(task, Blocked(locks, task.is_unsure))
        elif task.tries >= BATCH_TRIES:
            self._answer(task, Returned(task.is_unsure))
        else:
            self._put_back(task)

    def _put_back(self, task: _Task) -> None:
        (self._commits if isinstance(task.job, BatchedCommit) else self._statements).appendleft(task)

    def _answer(self, task: _Task, answer: BatchAnswer) -> None:
        self._answers[task.sender].append((task.number, answer))

    def _send_answers(self) -> None:
        for (node, epoch), answers in self._answers.items():
            if node == self._node_id:
                self._front.post(BatchAnswers(epoch, answers))
            else:
                self._links.post(node, (BatchAnswers(epoch, answers),))
        self._answers.clear()
