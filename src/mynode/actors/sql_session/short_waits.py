"""The effects that need no task. Statements which wait together share one request.

A round trip for a fresh view costs the node as much as a dozen reads by key. So busy clients should share one, instead
of taking turns in two groups: while several clients wait for a view, or have just been answered, the next request waits
for them. The node never idles for this.
"""

from __future__ import annotations

from collections import deque
from copy import copy
from itertools import repeat
from math import inf
from random import Random
from typing import Any, Final

import trio

from mynode.actors.inbox import Forwarded, Inbox, Reply
from mynode.actors.protocol import BatcherMessage, CarryJob, FrontMessage, Jobs
from mynode.actors.sql_session.open_session import OpenSession
from mynode.actors.state_machine.state_access import StateAccess
from mynode.actors.tracer import Post
from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId, Term, Version
from mynode.base.invariant import unreachable
from mynode.base.limits import BATCH_JOBS, BATCH_PATIENCE_S
from mynode.mvcc.view import ReadView
from mynode.session.batch_messages import BatchAnswer, BatchAnswers, BatchedStatement, BatchRequests, Job, Returned
from mynode.session.effects import Answer, Lock, RunInBatch

FEWEST_BUSY: Final = 3
MOST_LOOKS: Final = 4
"""A request for a fresh view waits for at most so many turns that answer `FEWEST_BUSY` clients."""


class _Ask(Frozen):
    """Who waits for a reply. `round` and `lease_s` are given if the reply is a fresh view."""

    waiters: list[OpenSession]
    round: int = 0
    lease_s: float = -inf


class ShortWaits:
    """The waits that need no task. Answers come through the front's inbox, and end up in `ready`.

    Attributes:
        ready: the statements that can continue, each with its answer or its error.
        readers: those that wait for the next request for a fresh view.
        jobs: those that wait for the next message to the batcher, and the jobs of workers.
        round: the number of the next request for a fresh view.
        confirmed: the highest number of such a request that has been answered. The node's newest view has all that was
            acknowledged before it left.
        looks_again: whether `flush` must be called again as soon as the sockets have been read.

    Invariant: `_sent` has the jobs that the batcher of `_leader` has not answered, oldest first.
    """

    def __init__(
        self,
        node_id: NodeId,
        *,
        front: Inbox[FrontMessage],
        batcher: Inbox[BatcherMessage],
        access: StateAccess,
        post: Post,
        random: Random,
    ) -> None:
        self._node_id = node_id
        self._front = front
        self._batcher = batcher
        self._access = access
        self._post = post
        self._epoch = random.getrandbits(62)
        self._leader: tuple[NodeId, Term] | None = None
        self.ready: deque[tuple[OpenSession, Answer]] = deque()
        self.readers: list[OpenSession] = []
        self.jobs: list[tuple[OpenSession | CarryJob, Job]] = []
        self._late: list[tuple[OpenSession | CarryJob, Job]] = []
        """The jobs that have waited for one turn, so that releases could go first."""
        self._views: dict[Reply[Any], list[OpenSession]] = {}
        """The requests for views that are neither answered nor abandoned, with their waiters."""
        self._locks: dict[OpenSession, list[OpenSession]] = {}
        """For each statement that waits for locks, the waiters of its request."""
        self._sent: dict[int, tuple[OpenSession | CarryJob, float]] = {}
        self._number = self._looks = 0
        self._busy_view: Reply[ReadView] | None = None
        """The last request for a fresh view, while at least `FEWEST_BUSY` statements wait for it."""
        self.looks_again = False
        self.round, self.confirmed = 1, 0

    def ask_view(self, waiter: OpenSession, at_least: Version) -> None:
        """Begin to wait for a version that this node has not applied yet."""
        view: Forwarded[ReadView] = Forwarded(self._front.post, _Ask(waiters := [waiter]))
        self._views[view] = waiters
        self._access.ask_view(at_least, view)

    def ask_locks(self, waiter: OpenSession, lock: Lock) -> None:
        """Begin to wait for locks."""
        waiters = self._locks[waiter] = [waiter]
        self._access.ask_locks(lock, Forwarded(self._front.post, _Ask(waiters)))

    def flush(self, answered: int) -> bool:
        """Send the jobs for the batcher, and ask for a fresh view unless more readers are about to come.

        Args:
            answered: how many clients get a reply in this turn.

        Returns: whether any statement waits for a view or for the batcher. Locks can take any time.
        """
        self.looks_again = False
        if self.readers and (self._busy_view is None or self._leader is None):
            if answered >= FEWEST_BUSY and self._looks < MOST_LOOKS:
                self.looks_again, self._looks = True, self._looks + 1
            else:
                self._ask_for_view()
        if self.jobs or self._late:
            self._send_jobs()
        return bool(self._views or self._sent or self.readers)

    def _send_jobs(self) -> None:
        """A statement with SKIP LOCKED must not overtake a worker's release, of which its client may know."""
        if any(type(job) is BatchedStatement for _, job in self.jobs) and self._access.take_releases():
            due, self._late, self.jobs, self.looks_again = self._late, self.jobs, [], True
        else:
            due, self._late, self.jobs = self._late + self.jobs, [], []
        while due:
            jobs, due = due[:BATCH_JOBS], due[BATCH_JOBS:]
            numbered = list(enumerate([job for _, job in jobs], self._number + 1))
            if self._send(numbered):
                deadline = trio.current_time() + BATCH_PATIENCE_S
                self._sent.update(enumerate([(waiter, deadline) for waiter, _ in jobs], self._number + 1))
                self._number += len(jobs)
            else:
                for waiter, _ in jobs:
                    self._answer_job(waiter, Returned(is_unsure=False))

    def _ask_for_view(self) -> None:
        readers, self.readers = self.readers, []
        fresh: Forwarded[ReadView] = Forwarded(self._front.post, _Ask(readers, self.round, self._access.next_lease()))
        self.round, self._looks = self.round + 1, 0
        try:
            self._access.ask_fresh_view(fresh)
        except MyNodeError as error:
            self._wake(readers, error)
        else:
            self._views[fresh] = readers
            self._busy_view = fresh if len(readers) >= FEWEST_BUSY else None

    def forget(self, waiter: OpenSession) -> bool:
        """It waits no more. Returns whether it did. A node that cannot reach its leader would otherwise keep it."""
        for waiters in (self.readers, self._locks.pop(waiter, []), *self._views.values()):
            if waiter in waiters:
                waiters.remove(waiter)
                self._abandon_views()
                return True
        jobs = len(self.jobs) + len(self._late) + len(self._sent)
        if type(waiter.activity.effect) is RunInBatch:
            self.jobs = [each for each in self.jobs if each[0] is not waiter]
            self._late = [each for each in self._late if each[0] is not waiter]
            self._sent = {number: each for number, each in self._sent.items() if each[0] is not waiter}
        return len(self.jobs) + len(self._late) + len(self._sent) < jobs

    def _abandon_views(self) -> None:
        for reply in [reply for reply, waiters in self._views.items() if not waiters]:
            del self._views[reply]
            reply.abandoned = True
            if reply is self._busy_view:
                self._busy_view = None

    def take(self, reply: Forwarded[Any]) -> None:
        """Take a view or a lock."""
        ask, answer = reply.subject, reply.outcome()
        if not isinstance(ask, _Ask):
            unreachable("rpc_front has asked for nothing else")
        if self._views.pop(reply, None) is None:
            for waiter in ask.waiters:
                del self._locks[waiter]
        elif reply is self._busy_view:  # It would keep its view.
            self._busy_view = None
        if type(answer) is ReadView and ask.round > self.confirmed:
            self.confirmed = ask.round
            self._access.renew_lease(ask.lease_s)
        self._wake(ask.waiters, answer)

    def _wake(self, waiters: list[OpenSession], answer: Answer) -> None:
        """Each gets an error of its own, because its step adds a traceback and notices to it."""
        if isinstance(answer, MyNodeError):
            self.ready += [(waiter, copy(answer)) for waiter in waiters]
        else:
            self.ready += zip(waiters, repeat(answer))

    def _answer_job(self, waiter: OpenSession | CarryJob, answer: BatchAnswer) -> None:
        if type(waiter) is OpenSession:
            self.ready.append((waiter, answer))
        elif isinstance(waiter, CarryJob):
            waiter.reply.answer(answer)

    def _send(self, jobs: list[tuple[int, Job]]) -> bool:
        if self._leader is None:
            return False
        leader, term = self._leader
        requests = BatchRequests(term, self._epoch, jobs)
        if leader == self._node_id:
            return self._batcher.offer(Jobs(leader, requests))
        return self._post(leader, (requests,))

    def answered(self, message: BatchAnswers) -> None:
        """Take the batcher's answers."""
        if message.epoch == self._epoch:
            for number, answer in message.answers:
                if number in self._sent:
                    self._answer_job(self._sent.pop(number)[0], answer)

    def follow(self, leader: tuple[NodeId, Term] | None) -> None:
        """Use this node's batcher in this term, or none. The last one may never answer."""
        self._leader = leader
        self.give_up(inf)

    def link_broke(self, peer: NodeId) -> None:
        """Messages to or from this node may be lost."""
        if self._leader is not None and self._leader[0] == peer:
            self.give_up(inf)

    @property
    def deadline(self) -> float:
        """When the oldest job counts as lost."""
        return next(iter(self._sent.values()))[1] if self._sent else inf

    def give_up(self, now: float) -> None:
        """Return the jobs to their sessions whose deadline is not after `now`."""
        while self._sent and self.deadline <= now:
            self._answer_job(self._sent.pop(next(iter(self._sent)))[0], Returned(is_unsure=True))
