"""The leader's read rounds, without a step of the Raft core on either side.

A read index needs only one fact from the followers: that they are still in the leader's term (`raft.read_index`). So
the task that has read the request answers it from the published term, and the one that reads the answer counts it:

    leader    notes its commit index, 41 ─► ReadIndexRequest ─►            ─► a quorum has answered ─► the view of 41
    follower                                   its published term is the same ─┘

That is sound because raft publishes a new term before it sends anything in it, such as a vote. So if a majority still
shows the term after a read has begun, no later leader was elected before that read. Everything else is left to the
core: other terms, leases, a new leader, and the reads of followers.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from mynode.actors.inbox import Inbox, Reply
from mynode.actors.protocol import OpenViews, StateMessage
from mynode.actors.published import PublishedRaft
from mynode.actors.raft.links import PeerLinks
from mynode.actors.state_machine.newest_view import NewestView
from mynode.base.errors import NodeBusyError
from mynode.base.ids import LogIndex, NodeId, Term
from mynode.mvcc.view import ReadView
from mynode.raft.effects import Role
from mynode.raft.messages import ReadIndexRequest, ReadIndexResponse
from mynode.transactions.effects import LeadersView, Proof


class TermChecks:
    """One round runs at a time. Reads that arrive meanwhile share the next one.

    Attributes:
        was_used: set by each round and each `leaders_view`; raft resets it.

    Invariant: there are `_witnesses` only while this node leads with the published members, and has committed an entry
    of its term. Raft calls `stop` in the step that ends this.
    """

    def __init__(
        self,
        *,
        links: PeerLinks,
        published: PublishedRaft,
        newest: NewestView,
        state_machine: Inbox[StateMessage],
        random: Random,
    ) -> None:
        self._links, self._published, self._newest, self._state_machine = links, published, newest, state_machine
        self._witnesses: Sequence[NodeId] = ()
        self._asked: list[Reply[ReadView]] = []
        self._next: list[Reply[ReadView]] = []
        self._proof: Proof | None = None
        self._next_proof: Proof | None = None
        """These are for the running round and the next one, like the two lists."""
        self._is_running = False
        self._heard: set[NodeId] = set()
        self._token = 1 << 61 | random.getrandbits(40) << 20
        """Above the core's tokens. An answer that was meant for an earlier process of this node matches nothing."""
        self._term: Term = 0
        self._index: LogIndex = 0
        self.was_used = False

    # --- for those who read -------------------------------------------------------------------------------------------

    def ask(self, reply: Reply[ReadView]) -> bool:
        """Answer with a fresh view. Returns False if the caller must ask raft instead."""
        if not self._witnesses:
            return False
        self._next.append(reply)
        if not self._is_running:
            self._begin()
        return True

    def leaders_view(self) -> LeadersView | None:
        """The view with which a round would be answered; None if `ask` would fail, or the node must apply first."""
        view, standing = self._newest.value, self._published.standing
        if not (self._witnesses and view.version >= standing.commit and view.term == standing.term):
            return None
        self._next_proof = proof = self._next_proof or Proof(view.term)
        self.was_used = True  # An idle node would not begin that round.
        return LeadersView(view, proof)

    def _begin(self) -> None:
        standing = self._published.standing
        self._asked, self._next, self._heard, self.was_used = self._next, [], set(), True
        self._proof, self._next_proof, self._is_running = self._next_proof, None, True
        self._token, self._term, self._index = self._token + 1, standing.term, standing.commit
        for peer in self._witnesses:
            self._links.post(peer, (ReadIndexRequest(self._term, self._token),))

    # --- for the streams of peers -------------------------------------------------------------------------------------

    def answers(self, sender: NodeId, request: ReadIndexRequest) -> bool:
        """Returns False if the request is for raft."""
        standing = self._published.standing
        if request.term != standing.term or standing.role is not Role.FOLLOWER:
            return False
        self._links.post(sender, (ReadIndexResponse(request.term, request.token, 0),))
        return True

    def counts(self, sender: NodeId, response: ReadIndexResponse) -> bool:
        """Returns False if the response is for raft."""
        if response.token != self._token or response.term != self._term:
            return False
        if self._is_running and sender in self._published.membership.voters:
            self._heard.add(sender)
            if len(self._heard) >= len(self._witnesses):
                self._end()
        return True

    def _end(self) -> None:
        asked, self._asked, self._is_running = self._asked, [], False
        if self._proof is not None:
            self._proof.is_given = True
        if (view := self._newest.value).version >= self._index or not asked:
            for reply in asked:
                reply.answer(view)
        elif not self._state_machine.offer(OpenViews(self._index, tuple(asked))):
            for reply in asked:
                reply.answer(NodeBusyError("the node has too many requests waiting"))
        if self._next:
            self._begin()

    # --- for raft -----------------------------------------------------------------------------------------------------

    def tick(self, witnesses: Sequence[NodeId]) -> None:
        """Ask these followers from now on. A round that has no quorum yet asks all voters."""
        self._witnesses = witnesses
        if self._is_running:
            for peer in self._published.membership.voters.keys() - self._heard:
                self._links.post(peer, (ReadIndexRequest(self._term, self._token),))
        elif self._next_proof is not None:
            self._begin()

    def stop(self) -> list[Reply[ReadView]]:
        """Take no more reads until the next `tick`. Returns those that are not answered."""
        waiting = self._asked + self._next
        self._witnesses, self._asked, self._next = (), [], []
        self._proof, self._next_proof, self._is_running = None, None, False
        return waiting
