"""Asks all nodes of a cluster for their status, and waits for a leader."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import trio

from mynode.base.address import Address
from mynode.base.ids import NodeId
from mynode.client.status import StatusReport
from mynode.raft.effects import Role
from mynode.trio import connect

_POLL_INTERVAL_S = 0.1


async def survey(addresses: Sequence[Address]) -> list[StatusReport]:
    """The report of every node, in the order of `addresses`; it has an error if the node does not answer."""
    async with connect(",".join(map(str, addresses))) as client:
        return await client.status()


async def wait_for_leader(addresses: Sequence[Address], *, accept: Callable[[NodeId], bool] = lambda _: True) -> NodeId:
    """Wait until a majority of the nodes follows a leader that `accept` accepts. The caller sets a deadline."""
    async with connect(",".join(map(str, addresses))) as client:
        while True:
            leader = agreed_leader(await client.status())
            if leader is not None and accept(leader):
                return leader
            await trio.sleep(_POLL_INTERVAL_S)


def agreed_leader(reports: Sequence[StatusReport]) -> NodeId | None:
    """The node that leads and that a majority of all nodes but replicas follows, itself too; None if there is none."""
    statuses = [report.status for report in reports if report.status is not None]
    for candidate in statuses:
        replicas = {str(peer.address) for peer in candidate.peers if peer.is_replica}
        voters = [report.status for report in reports if report.address not in replicas]
        followers = [
            status
            for status in voters
            if status and (status.leader_id, status.term) == (candidate.node_id, candidate.term)
        ]
        if candidate.role is Role.LEADER and 2 * len(followers) > len(voters):
            return candidate.node_id
    return None
