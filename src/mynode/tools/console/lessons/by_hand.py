"""Lessons in which everything happens at a chosen moment: Raft cores whose clocks and messages are moved by hand."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import permutations
from random import Random

from mynode.base.ids import NodeId
from mynode.base.invariant import invariant
from mynode.base.limits import ELECTION_TICKS
from mynode.raft.config import RaftConfig, Restored
from mynode.raft.core import RaftCore
from mynode.raft.effects import Role, Send
from mynode.raft.events import Event, Persisted, Propose, Receive, Tick
from mynode.raft.messages import EntryKind, Proposal
from mynode.tools.verification.simulation.recording import Recorder

NODES = range(1, 6)


class Puppets:
    """Five Raft cores. A message takes a millisecond, unless its receiver is `away`.

    Attributes:
        away: nodes that nobody reaches, and that reach nobody.
    """

    def __init__(self) -> None:
        self._now_s = 0.0
        self.recorder = Recorder(lambda: self._now_s, is_on=False)
        config = RaftConfig(1, tuple(NODES), max_append_entries=1)
        self.cores = {
            node: RaftCore(RaftConfig(node, config.voters, max_append_entries=1), Restored(), Random(node))
            for node in NODES
        }
        self.away: set[NodeId] = set()
        self._sent: list[tuple[NodeId, Send]] = []

    def step(self, title: str, text: str) -> None:
        """The next step of the lesson."""
        self._now_s += 0.001
        self.recorder.step(title, text)
        self.recorder.links(pair for pair in permutations(NODES, 2) if self.away & {*pair})

    def happen(self, node: NodeId, *events: Event) -> None:
        """Feed events to a node. Its writes become durable at once."""
        effects = self.cores[node].step(events)
        sends = [*effects.send]
        if effects.persist is not None:
            sends += effects.send_after_persist
            self._sent += [(node, send) for send in sends]
            self.happen(node, Persisted(effects.persist.number))
        else:
            self._sent += [(node, send) for send in [*sends, *effects.send_after_persist]]
        self.recorder.state(node, self.cores[node].standing())

    def deliver(self, order: Callable[[NodeId, NodeId], object] = lambda sender, to: 0) -> bool:
        """Deliver the sent messages, sorted by `order`. Returns whether there were any."""
        sent, self._sent = sorted(self._sent, key=lambda each: str(order(each[0], each[1].to))), []
        began, self._now_s = self._now_s, self._now_s + 0.001
        for sender, send in sent:
            arrives = not {sender, send.to} & self.away
            self.recorder.message(began, sender, send.to, [send.message], arrives=arrives)
            if arrives:
                self.happen(send.to, Receive(sender, send.message))
        return bool(sent)

    def wait(self, nodes: Iterable[NodeId], ticks: int) -> None:
        """Let time pass for some nodes."""
        for _ in range(ticks):
            self._now_s += 0.001
            for node in nodes:
                self.happen(node, Tick())

    def stand(self, *candidates: NodeId) -> None:
        """Let time pass until exactly these nodes campaign. The others have forgotten the last leader."""
        self.wait([node for node in NODES if node not in {*candidates, *self.away}], ELECTION_TICKS)
        self._sent.clear()
        for node in candidates:
            while not any(sender == node for sender, _ in self._sent):
                self.happen(node, Tick())

    def give_up(self, leader: NodeId) -> None:
        """Let time pass for a leader that reaches nobody, until it steps down."""
        self.wait([leader], 2 * ELECTION_TICKS)
        self._sent.clear()

    def elect(self, node: NodeId) -> None:
        """Let this node win an election."""
        while self.role(node) is not Role.LEADER:
            if not self.deliver():
                self.stand(node)

    def settle(self) -> None:
        """Deliver everything."""
        while self.deliver():
            continue

    def role(self, node: NodeId) -> Role:
        """The node's role."""
        return self.cores[node].status().role

    def last(self, node: NodeId) -> tuple[int, int]:
        """The node's last index and commit index."""
        status = self.cores[node].status()
        return status.last_index, status.commit


def election() -> str:
    """How a leader is elected."""
    puppets = Puppets()
    puppets.step(
        "Nobody leads",
        "Five nodes each keep a copy of one database. The copies stay equal only if all make the same writes in the "
        "same order, so one node must choose that order: the leader. At the start there is none. Each node sets a "
        "timer to a random length, and waits.",
    )
    puppets.wait(NODES, ELECTION_TICKS - 1)
    puppets.step(
        "The first timer runs out",
        "Node 2 asks the others: would you vote for me? This is only a poll, and the node is only a "
        "pre-candidate. Nodes that still hear from a leader would say no, so one bad cable cannot disturb a working "
        "cluster.",
    )
    puppets.wait(NODES, 1)
    while puppets.role(2) is Role.FOLLOWER:
        puppets.happen(2, Tick())
    invariant(puppets.role(2) is Role.PRE_CANDIDATE, "it only polls")
    puppets.deliver()
    puppets.deliver()
    invariant(puppets.role(2) is Role.CANDIDATE, "a majority has said yes")
    puppets.step(
        "It asks for votes",
        "A majority says yes, so node 2 starts a real election. Elections are numbered, and the number is called "
        "the term. Each node has one vote per term. It writes its vote to disk before it answers, so it cannot vote "
        "twice, even after a restart.",
    )
    puppets.elect(2)
    puppets.step(
        "A majority decides",
        "Three votes of five are enough: only two are left for anyone else. The winner adds an empty entry to the "
        "log, the list of all writes, to mark the start of its term. From now on it sends heartbeats, small "
        "messages that reset the others' timers.",
    )
    puppets.settle()
    invariant({puppets.last(node)[0] for node in NODES} == {1}, "the winner has added one entry")
    return puppets.recorder.text()


def split_vote() -> str:
    """Two candidates get two votes each."""
    puppets = Puppets()
    puppets.elect(5)
    puppets.settle()
    puppets.away = {5}
    puppets.step(
        "Two at the same time",
        "The leader, node 5, is cut off. Nodes 1 and 2 notice it at the same moment, and both ask whether the "
        "others would vote for them. Everybody would: such a question binds nobody.",
    )
    puppets.stand(1, 2)
    puppets.deliver()
    puppets.deliver()
    puppets.step(
        "Two votes each",
        "Both begin the next term and ask for votes. Node 3 hears from node 1 first, and node 4 from node 2. Nobody "
        "has a second vote in this term, so each candidate has two votes. It needs three of five.",
    )
    # Node 3 reads the messages of node 1 first, the others those of node 2.
    while puppets.deliver(lambda sender, to: abs(sender - (1 if to == 3 else 2))):
        continue
    invariant(Role.LEADER not in map(puppets.role, (1, 2, 3, 4)), "nobody wins")
    puppets.step(
        "Random timers break the tie",
        "A term without a leader only costs time. All nodes set their timers again, to random lengths, so another "
        "tie is unlikely. This time node 1 is first. It starts the next term, in which everyone has a new vote.",
    )
    puppets.elect(1)
    puppets.settle()
    return puppets.recorder.text()


def figure_8() -> str:
    """Figure 8 of "In Search of an Understandable Consensus Algorithm": an entry on a majority is overwritten."""
    puppets = Puppets()
    puppets.elect(1)
    puppets.settle()
    puppets.away = {3, 4, 5}
    puppets.step(
        "Node 1 begins to write",
        "This is the one exception to the rule that a majority of copies makes a write final. Keep your eye on "
        "entry 2. Node 1 leads term 1 and puts a write there, but reaches only node 2. The client has no answer "
        "yet.",
    )
    puppets.happen(1, Propose((Proposal(b"write", EntryKind.COMMAND, b"x"),)))
    puppets.settle()
    written, committed = puppets.last(1)
    puppets.away = {1, 2}
    puppets.step(
        "Node 5 writes a different entry 2",
        "Nodes 3, 4 and 5 never saw the write. They are a majority, and elect node 5 for term 2. Like every new "
        "leader, it adds an empty entry: its own entry 2. It is cut off before anyone gets a copy.",
    )
    puppets.give_up(1)
    puppets.elect(5)
    puppets.away = {1, 2, 3, 4}
    puppets.settle()
    puppets.give_up(5)
    puppets.away = {4, 5}
    puppets.step(
        "Node 1 returns",
        "Node 1 reaches nodes 2 and 3, which elect it for term 3. Its empty entry becomes entry 3.",
    )
    puppets.elect(1)
    puppets.step(
        "Three of five have it",
        "Node 1 copies entry 2, the old write, to node 3. Now a majority has it, and yet it stays orange. A leader "
        "counts copies only for entries of its own term, so the write becomes final only when a majority has entry "
        "3 as well. Why so careful?",
    )
    while puppets.last(3)[0] < written or puppets.last(1)[0] < written:
        invariant(puppets.deliver(), "node 3 gets the write")
    invariant(puppets.last(1)[1] == committed, "the write is not committed")
    puppets.away = {1}
    puppets.step(
        "The write is overwritten",
        "Node 1 is cut off again, and node 5 returns. Voters compare logs by the term of the last entry, and 2 "
        "beats 1, so nodes 3 and 4 elect node 5. Its entry 2 replaces the write. No promise is broken, because node "
        "1 never told the client that the write was safe.",
    )
    puppets.elect(5)
    puppets.settle()
    invariant(puppets.last(5)[1] >= written, "another entry was committed at that index")
    return puppets.recorder.text()
