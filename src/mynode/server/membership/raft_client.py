"""Asks raft for its status, and for changes of the members or the leader."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import trio

from mynode.actors.inbox import Inbox, Reply
from mynode.actors.protocol import (
    ChangeAsk,
    RaftMessage,
    RaftStatusAsk,
    ReleaseSequences,
    SequencesMessage,
    TransferAsk,
)
from mynode.actors.published import PublishedRaft
from mynode.actors.state_machine.state_access import ProposalIds
from mynode.base.errors import NoQuorumError, NotLeaderError, OutcomeUnknownError, ShuttingDownError
from mynode.base.ids import NodeId
from mynode.base.log import Log
from mynode.raft.effects import RaftStatus
from mynode.raft.membership import ChangeKind, Membership, MembershipChange

log = Log(__name__)

TRANSFER_TIMEOUT_S: Final = 5.0
"""How long an operator waits for the new leader after a transfer."""
CHANGE_TIMEOUT_S: Final = 5.0
"""How long an operator waits for a change of the members to be committed."""


@dataclass(frozen=True, slots=True)
class RaftClient:
    """Any task can use it. Its methods raise `ShuttingDownError`."""

    node_id: NodeId
    raft: PublishedRaft
    inbox: Inbox[RaftMessage]
    sequences: Inbox[SequencesMessage]
    proposal_ids: ProposalIds

    async def status(self) -> RaftStatus:
        """What raft knows now."""
        reply: Reply[RaftStatus] = Reply()
        if not self.inbox.offer(RaftStatusAsk(reply)):
            raise ShuttingDownError.of_node()
        return await reply.wait()

    async def change_members(self, change: MembershipChange) -> None:
        """See `ClusterPort.change_members`."""
        if change.kind is ChangeKind.REMOVE and change.node_id == self.node_id:
            leader = await self.transfer_leadership(None)
            raise NotLeaderError(f"node {leader} leads now and can remove this node")
        reply: Reply[Membership] = Reply()
        ask = ChangeAsk(self.proposal_ids.next(), change, reply)
        if not self.inbox.offer(ask):
            raise ShuttingDownError.of_node()
        with trio.move_on_after(CHANGE_TIMEOUT_S):
            membership = await reply.wait()
            log.info(
                "members changed",
                voters=list(membership.voters),
                learners=list(membership.learners),
                replicas=list(membership.replicas),
            )
            return
        raise OutcomeUnknownError(
            "the change of the members was not committed in time, but may still be",
            hint="`mynode members list` shows the result.",
        )

    async def release_sequences(self) -> None:
        """See `ReleaseSequences`."""
        done = trio.Event()
        if self.raft.leads and self.sequences.offer(ReleaseSequences(done)):
            await done.wait()

    async def transfer_leadership(self, to: NodeId | None) -> NodeId:
        """See `ClusterPort.transfer_leadership`."""
        await self.release_sequences()
        reply: Reply[NodeId] = Reply()
        if not self.inbox.offer(TransferAsk(to, reply)):
            raise ShuttingDownError("the node is stopping, or too busy to hand leadership over")
        with trio.move_on_after(TRANSFER_TIMEOUT_S):
            return await reply.wait()
        raise NoQuorumError("leadership was handed over, but no new leader is known yet")
