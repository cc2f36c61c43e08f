"""Precedence: lets a transaction that has repeatedly failed validation commit, by holding back conflicting proposals.

An optimistic transaction starves if others keep changing the data that it reads before it can finish. After a failure,
it asks the leader's node for precedence and names the areas of the key space that it read (`keyspace.Areas`, usually
whole tables). While it has precedence, the leader holds back every other proposal that writes there.

    t1 reads a whole table, which takes 300 ms; others write its rows, each in 5 ms

    t1 ── fails ─► asks ─────────────┐
                                     ▼
    leader's log  w w w w w w w w w (#90)  ·  ·  ·  t1  w w w w w
                                     │     w w w w w wait ┘
    t1 ◄─ "precedence after #90" ────┘
    t1 waits until its node has applied #90, reads, and is proposed: nothing that it read has changed

Precedence ends when t1 is proposed, gives up or takes too long; then the others follow in their original order. It only
helps progress: validation still decides which transaction commits, so precedence may end at any time.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final, TypeAlias, assert_never

from mynode.actors.claims import Claims
from mynode.actors.mailbox import Reply
from mynode.actors.ports import PrecedenceMessage, PrecedenceRequest, PrecedenceResponse
from mynode.actors.protocol import ClaimAsk, ClaimFromPeer, PrecedenceAsk, PrecedenceFromPeer
from mynode.base.errors import ProtocolViolationError
from mynode.base.ids import LogIndex, NodeId, ProposalId, Term
from mynode.base.limits import KIB, MAX_HELD_BYTES, PRECEDENCE_REST_TICKS, PRECEDENCE_TICKS
from mynode.machine.commands import DrawCommand, PartCommand, RetainCommand, decode_command
from mynode.mvcc.keyspace import Areas, is_within
from mynode.raft import events
from mynode.raft.messages import ForwardProposals, Proposal
from mynode.session.claims_api import ClaimMessage

_Message: TypeAlias = PrecedenceMessage | ClaimMessage
_EventOf: TypeAlias = Callable[[tuple[Proposal, ...]], events.Event]
"""Wraps proposals in the core's event for local proposals, or for a peer's."""

_LONGEST_READ: Final = 256 * KIB
"""Larger proposals are never held back: decoding one would take the leader milliseconds, and they are rare."""
NOBODY: Final[LogIndex] = 0
"""The answer if no leader gives precedence."""


class Precedence:
    """Both sides of precedence: requests of this node's transactions and, while this node leads, those of all nodes.

    Args:
        post: sends messages to another node; False if they are dropped.

    Invariants: at most one transaction has precedence. After a long one, nobody has it for `PRECEDENCE_REST_TICKS`, so
    that the others make progress. `_held` is empty while nobody has precedence.
    """

    def __init__(self, node_id: NodeId, post: Callable[[NodeId, tuple[_Message, ...]], bool]) -> None:
        self._claims = Claims(node_id, post)
        """Orders the transactions that want the same rows."""
        self._node_id = node_id
        self._post = post
        self._leader: NodeId | None = None
        self._askers: dict[ProposalId, Reply[LogIndex]] = {}
        self._queue: dict[ProposalId, tuple[NodeId, Areas]] = {}
        """The waiting proposals in the order of their requests: the node and the areas of each."""
        self._holder: ProposalId | None = None
        self._asker = node_id
        """The node of `_holder`."""
        self._areas: Areas = frozenset()
        self._held: list[tuple[_EventOf, Proposal]] = []
        self._held_bytes = 0
        self._released: list[events.Event] = []
        self._ticks = 0
        """Ticks since `_holder` got precedence or, if nobody has it, since it last ended."""
        self._rest_ticks = 0

    def take(self, message: PrecedenceAsk | PrecedenceFromPeer | ClaimAsk | ClaimFromPeer) -> None:
        """Handle a local request, or a message from another node."""
        match message:
            case PrecedenceAsk():
                self._ask(message)
            case PrecedenceFromPeer(sender, asked):
                self._receive(sender, asked)
            case ClaimAsk() | ClaimFromPeer():
                self._claims.take(message)
            case _:
                assert_never(message)

    # --- the transaction's side ---------------------------------------------------------------------------------------

    def _ask(self, ask: PrecedenceAsk) -> None:
        if ask.reply is not None:
            self._askers[ask.proposal] = ask.reply
        request = PrecedenceRequest(ask.proposal, ask.areas)
        if self._leader is None or not self._send(self._leader, request):
            self._answer(PrecedenceResponse(ask.proposal, NOBODY))

    def _answer(self, response: PrecedenceResponse) -> None:
        reply = self._askers.pop(response.proposal, None)
        if reply is not None:
            reply.answer(response.after)

    def _send(self, node: NodeId, message: PrecedenceMessage) -> bool:
        if node != self._node_id:
            return self._post(node, (message,))
        self._receive(node, message)
        return True

    # --- the leader's side --------------------------------------------------------------------------------------------

    def _receive(self, sender: NodeId, message: PrecedenceMessage) -> None:
        match message:
            case PrecedenceResponse():
                self._answer(message)
            case PrecedenceRequest(proposal, areas) if areas and self._leader == self._node_id:
                self._queue[proposal] = sender, areas
            case PrecedenceRequest(proposal, areas) if areas:
                self._send(sender, PrecedenceResponse(proposal, NOBODY))
            case PrecedenceRequest(proposal):
                self._queue.pop(proposal, None)
                if proposal == self._holder:
                    self._end()
            case _:
                assert_never(message)

    def grant(self, last_index: Callable[[], LogIndex]) -> None:
        """Grant precedence to the next transaction if its turn has come, and grant the claims that no longer conflict.

        `last_index` returns the end of the log, which then includes all proposals that were not held back.
        """
        self._claims.settle(last_index)
        if self._holder is not None or not self._queue or self._ticks < self._rest_ticks:
            return
        self._holder = next(iter(self._queue))
        self._asker, self._areas = self._queue.pop(self._holder)
        self._ticks = 0
        self._send(self._asker, PrecedenceResponse(self._holder, last_index()))

    def tick(self) -> None:
        """End precedence that takes too long."""
        self._claims.tick()
        self._ticks += 1
        if self._holder is not None and self._ticks >= PRECEDENCE_TICKS:
            self._end()

    def follow(self, leader: NodeId | None) -> None:
        """Refuse all open requests, which a change of leader may have lost. `leader` is None if there is no leader."""
        self._claims.follow(leader)
        self._leader = leader
        self._end()
        self._queue.clear()
        self._refuse_all()

    def lost(self, peer: NodeId) -> None:
        """The link to the peer broke: messages may be lost, and the peer may be dead."""
        self._claims.lost(peer)
        self._queue = {proposal: asked for proposal, asked in self._queue.items() if asked[0] != peer}
        if peer == self._asker:
            self._end()
        if peer == self._leader:
            self._refuse_all()

    def _refuse_all(self) -> None:
        for proposal in list(self._askers):
            self._answer(PrecedenceResponse(proposal, NOBODY))

    def _end(self) -> None:
        if self._holder is None:
            return
        self._rest_ticks = min(self._ticks, PRECEDENCE_REST_TICKS)
        self._holder, self._ticks = None, 0
        self._released += [event_of((proposal,)) for event_of, proposal in self._held]
        self._held.clear()
        self._held_bytes = 0

    # --- proposals that are held back ---------------------------------------------------------------------------------

    def admitted(self, steps: list[events.Event]) -> list[events.Event]:
        """The events for the core: proposals that must wait are removed, and those whose wait is over are added."""
        if self._holder is None and not self._released:
            return steps
        found, self._released = self._released, []
        for step in steps:
            match step:
                case events.Propose(proposals):
                    found += self._sifted(proposals, events.Propose)
                case events.Receive(sender, ForwardProposals(term, proposals)):
                    found += self._sifted(proposals, partial(_forwarded, sender, term))
                case _:
                    found.append(step)
        found += self._released
        self._released = []
        return found

    def _sifted(self, proposals: tuple[Proposal, ...], event_of: _EventOf) -> list[events.Event]:
        now: list[Proposal] = []
        for proposal in proposals:
            if proposal.id == self._holder:
                self._end()
            elif self._holder is not None and self._is_in_the_way(proposal):
                self._held.append((event_of, proposal))
                self._held_bytes += len(proposal.payload)
                continue
            now.append(proposal)
        if self._held_bytes > MAX_HELD_BYTES:
            self._end()
        return [event_of(tuple(now))] if now else []

    def _is_in_the_way(self, proposal: Proposal) -> bool:
        if len(proposal.payload) > _LONGEST_READ:
            return False
        try:
            command = decode_command(proposal.payload)
        except ProtocolViolationError:
            return False
        if isinstance(command, RetainCommand | DrawCommand | PartCommand):
            return False
        return any(is_within(key, self._areas) for key, _ in command.writes)

    def withdraw(self, proposal: ProposalId) -> bool:
        """If a proposal of this node is held back, drop it before it reaches the core. Returns whether it was."""
        for number, (event_of, held) in enumerate(self._held):
            if held.id == proposal and event_of is events.Propose:
                del self._held[number]
                self._held_bytes -= len(held.payload)
                return True
        return False


def _forwarded(sender: NodeId, term: Term, proposals: tuple[Proposal, ...]) -> events.Event:
    return events.Receive(sender, ForwardProposals(term, proposals))
