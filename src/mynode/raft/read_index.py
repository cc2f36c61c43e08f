"""Read index: linearizable reads without a log entry (section 8 of the paper, dissertation 6.4).

The leader notes its commit index, proves with a heartbeat round that it still leads, and answers with that index. Any
node that has applied it can serve the read. For example, node 2 reads while node 1 leads:

    node 2   asks for a read index ──►                                 ──► waits until it has applied 41, then reads
    node 1     notes its commit index, 41 ─► heartbeats ─► a quorum answers ─► "41"

The read sees every write acknowledged before it began. Node 1 or an earlier leader committed such a write at or before
41. No newer leader can have committed it, or a quorum would not have answered node 1.

- A new leader does not know what is committed until an entry of its own term is; until then reads wait.
- A round proves nothing about reads that arrive after it began; they wait for the next round, and share it.
- A follower's request counts like its answer to a heartbeat, but only for its own reads: it was sent in this term, and
  after they began. So its reads need one answer less. With three nodes, they need no round at all.
- With a lease (see `lease`) no round is needed: reads are answered in the step in which they arrive.
"""

from __future__ import annotations

from dataclasses import dataclass

from mynode.base.ids import LogIndex, NodeId
from mynode.raft.effects import ReadReady
from mynode.raft.messages import ReadIndexRequest, ReadIndexResponse
from mynode.raft.replication import Leadership
from mynode.raft.state import NodeState


class ReadRounds:
    """The leader's side, for one term: the waiting reads, and the round that will confirm the leadership.

    Invariant: `_round` is 0 (no round is running) if and only if `_asked` is empty.
    """

    def __init__(self, state: NodeState, leadership: Leadership) -> None:
        self._state = state
        self._leadership = leadership
        self._waiting: dict[tuple[NodeId, int], None] = {}
        self._asked: dict[tuple[NodeId, int], None] = {}
        self._round = 0
        self._index: LogIndex = 0
        self._asker = state.node_id
        """The node from which all reads of the round come; this node if there are several."""

    def ask(self, origin: NodeId, token: int) -> None:
        """A node, perhaps this one, wants a read index. If it asks twice, it may be answered twice."""
        self._waiting[origin, token] = None

    def cancel(self, token: int) -> None:
        """Drop a local read that nobody waits for any more."""
        own = (self._state.node_id, token)
        self._waiting.pop(own, None)
        self._asked.pop(own, None)
        if not self._asked:
            self._round = 0

    def own_tokens(self) -> list[int]:
        """This node's own unanswered reads."""
        return [token for origin, token in (*self._asked, *self._waiting) if origin == self._state.node_id]

    def confirm(self) -> None:
        """Answer the reads of a confirmed round, and the waiting ones that need none. Then begin the next round."""
        state, leadership = self._state, self._leadership
        if self._round and leadership.round_is_confirmed(self._round, self._asker):
            self._end_round()
        if not self._waiting or state.commit < leadership.first_index:
            return
        if leadership.has_lease:
            self._asked |= self._waiting
            self._waiting = {}
            self._index = state.commit
            self._end_round()
            return
        for origin, token in list(self._waiting):
            if state.has_majority((state.node_id, origin)):
                del self._waiting[origin, token]
                self._answer(origin, token, state.commit)
        if self._waiting and not self._round:
            self._asked, self._waiting = self._waiting, {}
            origins = {origin for origin, _ in self._asked}
            self._index, self._asker = state.commit, origins.pop() if len(origins) == 1 else state.node_id
            self._round = leadership.ask_quorum(self._asker)

    def tick(self) -> None:
        """The running round has no quorum yet: ask everybody, not only the nodes that were quick last time."""
        if self._round:
            self._leadership.send_heartbeats()

    def _end_round(self) -> None:
        for origin, token in self._asked:
            self._answer(origin, token, self._index)
        self._asked = {}
        self._round = 0

    def _answer(self, origin: NodeId, token: int, index: LogIndex) -> None:
        state = self._state
        if origin == state.node_id:
            state.effects.read_ready.append(ReadReady(token, index))
        else:
            state.send(origin, ReadIndexResponse(state.term, token, index))


@dataclass(slots=True)
class _Batch:
    """Local reads that share one request to the leader, and its token."""

    tokens: list[int]
    resend_at: int = 0


class LocalReads:
    """The asking side, on every node: reads of local clients until they are answered.

    Its tokens count up from a random number, so that an answer meant for an earlier process of this node matches
    nothing. When the term or the leader changes, all reads are asked again under new tokens, and late answers match
    nothing either.

    Invariants: a read is in exactly one place: `_unsent`, one batch, or the leader's `ReadRounds`.
    """

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self._unsent: list[int] = []
        self._batches: dict[int, _Batch] = {}
        self._next_token = state.random.getrandbits(40) << 20

    def add(self, token: int) -> None:
        """A local client wants to read."""
        self._unsent.append(token)

    def put_back(self, tokens: list[int]) -> None:
        """This node no longer leads: take back the reads that it had not answered."""
        self._unsent = tokens + self._unsent

    def cancel(self, token: int) -> None:
        """Nobody waits for this read any more."""
        for tokens in (self._unsent, *[batch.tokens for batch in self._batches.values()]):
            if token in tokens:
                tokens.remove(token)

    def leader_changed(self) -> None:
        """The term or the leader changed: answers to earlier requests no longer count."""
        asked = [token for batch in self._batches.values() for token in batch.tokens]
        self._batches.clear()
        self.put_back(asked)

    def ask_leader(self) -> None:
        """Another node leads, or none does: forward all waiting reads in one batch, once the last batch is answered.

        Reads that arrive meanwhile could not join the leader's running round anyway, so they lose no time.
        """
        if self._state.leader is not None and self._unsent and not self._batches:
            batch = _Batch(self._unsent)
            self._batches[self._next_token] = batch
            self._unsent = []
            self._send(self._next_token, batch)
            self._next_token += 1

    def tick(self) -> None:
        """Repeat a request, with its token, if no answer came within about a heartbeat interval."""
        for token, batch in list(self._batches.items()):
            if not batch.tokens:
                del self._batches[token]
            elif batch.resend_at <= self._state.now:
                self._send(token, batch)

    def _send(self, token: int, batch: _Batch) -> None:
        state = self._state
        batch.resend_at = state.now + state.config.heartbeat_ticks + 1
        if state.leader is not None:
            state.send(state.leader, ReadIndexRequest(state.term, token))

    def ask(self, rounds: ReadRounds) -> None:
        """This node leads: its reads wait for the next round."""
        for token in self._unsent:
            rounds.ask(self._state.node_id, token)
        self._unsent = []

    def answered(self, sender: NodeId, response: ReadIndexResponse) -> None:
        """Handle an answer from this term's leader. Index 0 means "not yet": the request is repeated later."""
        if sender != self._state.leader or response.index == 0:
            return
        batch = self._batches.pop(response.token, None)
        if batch is not None:
            self._state.effects.read_ready.extend(ReadReady(token, response.index) for token in batch.tokens)
