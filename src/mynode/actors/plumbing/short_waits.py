"""Carries out the effects of rpc_front's batches, so that statements which wait together share one request.

A round trip for a fresh view costs the node as much as a dozen reads by key. So busy clients should share one, instead
of taking turns in two groups: while several clients wait for a view, or have just been answered, the next request waits
for them. The node never idles for this.
"""

from __future__ import annotations

from itertools import repeat
from math import inf
from random import Random
from typing import Any, Final

import trio

from mynode.actors.plumbing.mailbox import Forwarded, Inbox, Reply
from mynode.actors.plumbing.state_access import StateAccess
from mynode.actors.protocol import BatcherMessage, FrontMessage, Jobs
from mynode.actors.shared.tracer import Post
from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId, Term
from mynode.base.invariant import unreachable
from mynode.base.limits import BATCH_JOBS, BATCH_PATIENCE_S
from mynode.mvcc.view import ReadView
from mynode.session.batch_messages import BatchAnswers, BatchedStatement, BatchRequests, Job, Returned
from mynode.session.effects import Answer, Lock, OpenFreshView, OpenView, RunInBatch
from mynode.transactions.lock_messages import Busy

FEWEST_BUSY: Final = 3
MOST_LOOKS: Final = 4
"""A request for a fresh view waits for at most so many turns that answer `FEWEST_BUSY` clients."""


class Guess(Frozen):
    """Comes before a fresh view, and is likely to be that view; see `ReadAsk.guess`."""

    view: ReadView


class _Ask[T](Frozen):
    """Who waits for a reply. `round` and `lease_s` are given if the reply is a fresh view."""

    waiters: list[T]
    round: int = 0
    is_guess: bool = False
    lease_s: float = -inf


class ShortWaits[T]:
    """The waits of a node's batches. Answers come through the front's inbox, and end up in `ready`.

    Attributes:
        ready: the waiters that can continue, each with its answer or its error.
        round: the number of the next request for a fresh view.
        confirmed: the highest number of such a request that has been answered. The node's newest view has all that was
            acknowledged before it left.
        looks_again: whether `flush` must be called again as soon as the sockets have been read.

    Invariants: `_sent` has the jobs that the batcher of `_leader` has not answered, oldest first. A waiter gets its
    `Guess` before its fresh view, or not at all.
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
        self._readers: list[T] = []
        self._asked: dict[Reply[ReadView], list[T]] = {}
        """The requests for views that are neither answered nor abandoned, with their waiters."""
        self._jobs: list[tuple[T, Job]] = []
        self._late: list[tuple[T, Job]] = []
        """The jobs that have waited for one turn, so that releases could go first."""
        self._sent: dict[int, tuple[T, float]] = {}
        self._number = self._looks = 0
        self._has_statement = False
        """Whether one of `_jobs` is a statement."""
        self._busy_view: Reply[ReadView] | None = None
        """The last request for a fresh view, while at least `FEWEST_BUSY` statements wait for it."""
        self.looks_again = False
        self.ready: list[tuple[T, Answer]] = []
        self.round, self.confirmed = 1, 0

    def begin(self, waiter: T, effect: OpenFreshView | OpenView | Lock | RunInBatch) -> None:
        """Begin to wait for an effect. What can be shared leaves with `flush`."""
        match effect:
            case RunInBatch():
                self._jobs.append((waiter, effect.job))
                self._has_statement |= type(effect.job) is BatchedStatement
            case Lock():
                granted: Forwarded[ReadView | Busy] = Forwarded(self._front.post, _Ask([waiter]))
                self._access.ask_locks(effect, granted)
            case OpenFreshView():
                self._readers.append(waiter)
            case OpenView():
                view: Forwarded[ReadView] = Forwarded(self._front.post, _Ask(waiters := [waiter]))
                self._asked[view] = waiters
                self._access.ask_view(effect.at_least, view)

    def flush(self, answered: int, queries: T | None = None, count: int = 0) -> None:
        """Send the jobs for the batcher, and ask for a fresh view unless more readers are about to come.

        Args:
            answered: how many clients get a reply in this turn.
            queries: a reader that stands for `count` pure queries. If they are several, it may get a `Guess`.
        """
        is_held = self._busy_view is not None and self._leader is not None
        self.looks_again = bool(self._readers) and not is_held and answered >= FEWEST_BUSY and self._looks < MOST_LOOKS
        if self.looks_again:
            self._looks += 1
        elif self._readers and not is_held:
            self._ask_for_view(queries if count >= FEWEST_BUSY else None)
        if self._jobs or self._late:
            self._send_jobs()

    def _send_jobs(self) -> None:
        """A statement with SKIP LOCKED must not overtake a worker's release, of which its client may know."""
        if self._has_statement and self._access.take_releases():
            due, self._late, self.looks_again = self._late, self._jobs, True
        else:
            due, self._late = self._late + self._jobs, []
        self._jobs, self._has_statement = [], False
        while due:
            jobs, due = due[:BATCH_JOBS], due[BATCH_JOBS:]
            numbered = list(enumerate([job for _, job in jobs], self._number + 1))
            if self._send(numbered):
                deadline = trio.current_time() + BATCH_PATIENCE_S
                self._sent.update(enumerate([(waiter, deadline) for waiter, _ in jobs], self._number + 1))
                self._number += len(jobs)
            else:
                self.ready += [(waiter, Returned(is_unsure=False)) for waiter, _ in jobs]

    def _ask_for_view(self, guessing: T | None) -> None:
        readers, self._readers, post = self._readers, [], self._front.post
        fresh: Forwarded[ReadView] = Forwarded(post, _Ask(readers, self.round, False, self._access.next_lease()))
        self.round, self._looks = self.round + 1, 0
        try:
            self._access.ask_fresh_view(fresh, None if guessing is None else Forwarded(post, _Ask([guessing], 0, True)))
        except MyNodeError as error:
            self.ready += zip(readers, repeat(error.with_traceback(None)))
        else:
            self._asked[fresh] = readers
            self._busy_view = fresh if guessing is not None or len(readers) >= FEWEST_BUSY else None

    def forget(self, waiter: T) -> None:
        """It waits no more. A node that cannot reach its leader would otherwise keep it and its session."""
        for waiters in (self._readers, *self._asked.values()):
            if waiter in waiters:
                waiters.remove(waiter)
        for reply in [reply for reply, waiters in self._asked.items() if not waiters]:
            del self._asked[reply]
            reply.abandoned = True
            if reply is self._busy_view:
                self._busy_view = None

    def take(self, reply: Forwarded[Any]) -> None:
        """Take a view or a lock."""
        ask, answer = reply.subject, reply.outcome()
        if not isinstance(ask, _Ask):
            unreachable("rpc_front has asked for nothing else")
        if isinstance(answer, ReadView):
            self.confirmed = max(self.confirmed, ask.round)
            self._access.renew_lease(ask.lease_s)
            answer = Guess(answer) if ask.is_guess else answer
        self.ready += zip(ask.waiters, repeat(answer))
        self._asked.pop(reply, None)
        if reply is self._busy_view:  # It would keep its view.
            self._busy_view = None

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
            sent = self._sent
            self.ready += [(sent.pop(number)[0], answer) for number, answer in message.answers if number in sent]

    def follow(self, leader: tuple[NodeId, Term] | None) -> None:
        """Use this node's batcher in this term, or none. The last one may never answer."""
        self._leader = leader
        self.give_up(inf)

    def link_broke(self, peer: NodeId) -> None:
        """Messages to or from this node may be lost."""
        if self._leader is not None and self._leader[0] == peer:
            self.give_up(inf)

    @property
    def wait_for_raft(self) -> bool:
        """Whether any statement waits for a view or for the batcher. Locks can take any time."""
        return bool(self._asked or self._sent or self._readers)

    @property
    def deadline(self) -> float:
        """When the oldest job counts as lost."""
        return next(iter(self._sent.values()))[1] if self._sent else inf

    def give_up(self, now: float) -> None:
        """Return the jobs to their sessions whose deadline is not after `now`."""
        while self._sent and self.deadline <= now:
            self.ready.append((self._sent.pop(next(iter(self._sent)))[0], Returned(is_unsure=True)))
