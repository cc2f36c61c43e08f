"""Carries out the effects of short statements for rpc_front, so that those which wait together share one request.

Queries run early, on the newest view, while their fresh view is on its way. Later ones then wait for the next request,
and that waits until the clients have had a moment to send more. So busy clients share one round trip instead of taking
turns in two groups. That matters, because a round trip costs as much processor time as a dozen reads by key.

    rpc_front      begins 16 ─ runs them on the newest view ─ it was fresh: replies ─ begins 16 ─ …
    raft                   └── a round trip to a majority ──┘                                 └── …

The first statement of a transaction cannot run early. It waits while the node is busy with the later statements of
other transactions, so that more can join it. The node never idles for this.
"""

from __future__ import annotations

from itertools import repeat
from math import inf
from random import Random
from typing import Any, Final

import trio

from mynode.actors.plumbing.commit_delay import Load
from mynode.actors.plumbing.mailbox import Forwarded, Inbox, Reply
from mynode.actors.plumbing.state_access import StateAccess
from mynode.actors.protocol import BatcherMessage, FrontMessage, Jobs, RunEarly
from mynode.actors.shared.links import PeerLinks
from mynode.base.errors import MyNodeError
from mynode.base.ids import NodeId, Term
from mynode.base.invariant import unreachable
from mynode.base.limits import BATCH_JOBS, BATCH_PATIENCE_S
from mynode.mvcc.view import ReadView
from mynode.session.batch_messages import BatchAnswers, BatchRequests, Job, Returned
from mynode.session.effects import (
    Answer,
    EarlyQuery,
    Lock,
    OpenFreshView,
    OpenView,
    RunInBatch,
    SessionEffect,
)
from mynode.transactions.lock_messages import Busy

FEWEST_EARLY: Final = 3
"""Fewer queries take less time than waking rpc_front once more."""
_FEWEST_BUSY: Final = 3
MOST_OVERTAKING: Final = 100
"""A request for a fresh view waits only during turns that answer several clients, and for about so many answers."""


class ShortWaits[T]:
    """The waits of short statements. Answers come through the front's inbox, and end up in `ready`.

    Attributes:
        ready: statements that can continue, each with its answer or its error, and those that get `RunEarly`.
        is_gathering: whether statements wait for the next fresh view, which is asked for after `end_gathering`.

    Invariants: `_sent` has the jobs that the batcher of `_leader` has not answered, oldest first. `_early` is a part of
    `_readers`. A statement gets its `RunEarly` before its fresh view, or not at all.
    """

    def __init__(
        self,
        node_id: NodeId,
        *,
        front: Inbox[FrontMessage],
        batcher: Inbox[BatcherMessage],
        access: StateAccess,
        links: PeerLinks,
        load: Load,
        random: Random,
    ) -> None:
        self._node_id = node_id
        self._front = front
        self._batcher = batcher
        self._access = access
        self._links = links
        self._load = load
        self._epoch = random.getrandbits(62)
        self._leader: tuple[NodeId, Term] | None = None
        self._readers: list[T] = []
        self._early: list[T] = []
        self._fresh: Reply[ReadView] | None = None
        """The request whose statements have run early, until the next one may leave."""
        self._asked: dict[Reply[ReadView], list[T]] = {}
        """The requests for views that are neither answered nor abandoned, with their statements."""
        self._jobs: list[tuple[T, Job]] = []
        self._sent: dict[int, tuple[T, float]] = {}
        self._number = 0
        self._overtaken = 0
        """How many answers `_readers` have waited for."""
        self.ready: list[tuple[T, Answer]] = []
        self.is_gathering = False

    def begin(self, statement: T, effect: SessionEffect) -> None:
        """Begin to wait for an effect. What can be shared leaves with `flush`."""
        if type(effect) is EarlyQuery:
            self._readers.append(statement)
            self._early.append(statement)
        elif type(effect) is RunInBatch:
            self._jobs.append((statement, effect.job))
        elif type(effect) is OpenFreshView:
            self._readers.append(statement)
        elif type(effect) is Lock:
            granted: Forwarded[ReadView | Busy] = Forwarded(self._front.post, [statement])
            self._access.ask_locks(effect, granted)
        elif type(effect) is OpenView:
            view: Forwarded[ReadView] = Forwarded(self._front.post, waiting := [statement])
            self._asked[view] = waiting
            self._access.ask_view(effect.at_least, view)
        else:
            unreachable(f"a short statement cannot wait for {effect}")

    def flush(self, answered: int = 0) -> None:
        """Send the jobs for the batcher, and ask for a fresh view. Without a leader, no request waits for another.

        Args:
            answered: how many connections get a reply in this turn.
        """
        if self._readers and (self._fresh is None or self._leader is None):
            self._overtaken += answered
            if self._early or answered < max(_FEWEST_BUSY, len(self._readers)) or self._overtaken > MOST_OVERTAKING:
                self._ask_for_view()
            else:
                self.is_gathering = True
        while self._jobs:
            jobs, self._jobs = self._jobs[:BATCH_JOBS], self._jobs[BATCH_JOBS:]
            numbered = list(enumerate([job for _, job in jobs], self._number + 1))
            if self._send(numbered):
                deadline = trio.current_time() + BATCH_PATIENCE_S
                self._sent.update(enumerate([(statement, deadline) for statement, _ in jobs], self._number + 1))
                self._number += len(jobs)
            else:
                self.ready += [(statement, Returned(is_unsure=False)) for statement, _ in jobs]

    def _ask_for_view(self) -> None:
        readers, early, self._readers, self._early = self._readers, self._early, [], []
        self._overtaken = 0
        fresh: Forwarded[ReadView] = Forwarded(self._front.post, readers)

        def meanwhile(view: ReadView) -> None:
            self._front.post(RunEarly(early, fresh, view))

        try:
            self._access.ask_fresh_view(fresh, meanwhile if len(early) >= FEWEST_EARLY else None)
        except MyNodeError as error:
            self.ready += zip(readers, repeat(error))
        else:
            self._asked[fresh] = readers

    def forget(self, statement: T) -> None:
        """The statement waits no more. A node that cannot reach its leader would otherwise keep it and its session."""
        for waiting in (self._readers, self._early, *self._asked.values()):
            if statement in waiting:
                waiting.remove(statement)
        for reply in [reply for reply, waiting in self._asked.items() if not waiting]:
            del self._asked[reply]
            reply.abandoned = True
            if reply is self._fresh:
                self._fresh = None

    def run_early(self, message: RunEarly) -> None:
        """Let the statements run, and hold further requests for a fresh view back."""
        self.ready += zip(message.statements, repeat(message))
        if not message.fresh.abandoned:  # It may never be answered.
            self._fresh = message.fresh

    def take(self, reply: Forwarded[Any], statements: list[T]) -> None:
        """Take a view or a lock for these statements."""
        self.ready += zip(statements, repeat(reply.outcome()))
        self._asked.pop(reply, None)
        if reply is self._fresh:
            self.is_gathering = bool(self._readers)
            if not self.is_gathering:
                self._fresh = None

    def end_gathering(self) -> None:
        """Let the next `flush` ask for a fresh view."""
        self.is_gathering, self._fresh = False, None

    def _send(self, jobs: list[tuple[int, Job]]) -> bool:
        if self._leader is None:
            return False
        leader, term = self._leader
        requests = BatchRequests(term, self._epoch, jobs, self._load.percent(trio.current_time()))
        if leader == self._node_id:
            return self._batcher.offer(Jobs(leader, requests))
        return self._links.post(leader, (requests,))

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
