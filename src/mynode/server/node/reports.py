"""Builds the reports for operators, about a node and its cluster, from the answers of the actors."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from math import inf
from typing import TypeAlias

import trio

from mynode.actors.ports import (
    Members,
    MemberStatus,
    NodeIdentity,
    NodeStatus,
    PeerStatus,
    TrialStatus,
    WorkerStatus,
)
from mynode.actors.protocol import LogStatus
from mynode.actors.state_machine.space import DiskSpace
from mynode.base.address import Address
from mynode.base.ids import NodeId
from mynode.base.security.roster import Roster
from mynode.base.versions import __version__
from mynode.machine.machine import MachineStatus
from mynode.raft.effects import PeerProgress, RaftStatus, Role
from mynode.raft.membership import Membership
from mynode.server.membership.voters import standbys_of

FindAddress: TypeAlias = Callable[[NodeId, Membership], Address | None]
"""Returns a member's address; see `PeerLinks.address`."""


class SharedAsk[T]:
    """Answers concurrent calls with one request to the actors, so that many calls cannot fill their inboxes.

    Each caller gets the answer to a request that was sent after its call, so the answer is never outdated.
    """

    def __init__(self, ask: Callable[[], Awaitable[T]]) -> None:
        self._ask = ask
        self._turn = trio.Lock()
        self._asked = 0
        self._answer: tuple[int, T] | None = None

    async def __call__(self) -> T:
        """The answer to a request that begins after this call."""
        asked_before = self._asked
        async with self._turn:
            if self._answer is None or self._answer[0] <= asked_before:
                self._asked += 1
                self._answer = self._asked, await self._ask()
            return self._answer[1]


def _lag_entries(raft: RaftStatus, peer: PeerProgress) -> int:
    """A peer that has confirmed nothing lacks the leader's log, and its snapshot, which counts as one entry.

    Indexes do not count entries from 1: those of a restored cluster begin at the clock's microseconds.
    """
    return max(0, raft.last_index - (peer.match_index or max(0, raft.first_index - 2)))


def members_report(raft: RaftStatus, identity: NodeIdentity, find_address: FindAddress) -> Members:
    """The members, as far as the node knows."""
    lags = {peer.peer: _lag_entries(raft, peer) for peer in raft.peers if peer.state}
    if raft.role is Role.LEADER:
        lags[raft.node_id] = 0
    membership = raft.membership
    return Members(
        members=tuple(
            MemberStatus(
                node_id=member,
                address=str(find_address(member, membership) or membership.members[member]),
                is_voter=member in membership.voters,
                is_leader=member == raft.leader,
                lag_entries=lags.get(member),
                is_replica=member in membership.replicas,
            )
            for member in sorted(membership.members)
        ),
        removed=tuple(sorted(membership.removed)),
        cluster_id=identity.cluster_id,
    )


def status_report(
    identity: NodeIdentity,
    raft: RaftStatus,
    raft_log: LogStatus,
    machine: MachineStatus,
    *,
    find_address: FindAddress,
    sessions: int,
    uptime_ms: int,
    tick_ms: int,
    troubles: tuple[str, ...],
    warnings: tuple[str, ...],
    backup_age_ms: int | None,
    roster: Roster | None,
    workers: tuple[WorkerStatus, ...],
    space: DiskSpace,
    format_: int,
    trial: TrialStatus | None,
) -> NodeStatus:
    """The node's own status. It includes only peers whose address is known."""
    peers = tuple(
        PeerStatus(
            node_id=peer.peer,
            address=address,
            match_index=peer.match_index,
            lag_entries=_lag_entries(raft, peer) if peer.state else 0,
            state=peer.state,
            last_heard_ms=None if peer.ticks_since_heard is None else peer.ticks_since_heard * tick_ms,
            is_replica=peer.peer in raft.membership.replicas,
        )
        for peer in raft.peers
        if (address := find_address(peer.peer, raft.membership)) is not None
    )
    return NodeStatus(
        node_id=identity.node_id,
        cluster_id=identity.cluster_id,
        version=__version__,
        role=raft.role,
        term=raft.term,
        leader_id=raft.leader,
        leader_address=None if raft.leader is None else find_address(raft.leader, raft.membership),
        commit_index=raft.commit,
        applied_index=machine.applied_index,
        first_log_index=raft_log.first_index,
        last_log_index=raft_log.last_index,
        log_bytes=raft_log.bytes,
        tree_records=machine.records,
        sessions=sessions,
        uptime_ms=uptime_ms,
        peers=peers,
        disk_full=raft_log.is_disk_full,
        troubles=troubles,
        durable_index=raft.durable_index,
        warnings=warnings,
        backup_age_ms=backup_age_ms,
        workers=workers,
        standbys=() if roster is None else tuple(standbys_of(roster, raft.membership)),
        data_bytes=space.file_bytes(),
        spare_bytes=None if (spare_bytes := space.spare_bytes()) == inf else int(spare_bytes),
        refuses_writes=space.is_full(),
        format=format_,
        trial=trial,
    )
