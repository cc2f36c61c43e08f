"""Decides the next change of the members, so that a cluster has an odd number of voters, and as many as it can.

A *standby* is a machine of the roster that could vote, but is a replica for now. Other replicas, and members that are
not in the roster, keep their role. Each change is one step, and the first row that applies decides:

| the members                                           | so                                                    |
|-------------------------------------------------------|-------------------------------------------------------|
| lack a machine of the roster                          | the member at its address is removed, and it is added |
| have an odd number of voters, and two ready standbys  | one is promoted                                       |
| have an odd number, a dead voter, and a ready standby | it is promoted                                        |
| have an even number, and a ready standby              | it is promoted                                        |
| have an even number, and no standby that is alive     | a voter is demoted, a dead one first                  |

Only a promotion or a removal makes the number even. So a failure alone never lowers it. Of two voters, none is demoted
while a dead standby may still return.
"""

from __future__ import annotations

from collections.abc import Set

from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId
from mynode.base.security.roster import Roster
from mynode.raft.membership import ChangeKind, Membership, MembershipChange


class Liveness(Frozen):
    """What the leader knows about the other members.

    Attributes:
        ready: those that answer, and have caught up.
        dead: those that have been silent for long.
    """

    leader: NodeId
    ready: Set[NodeId]
    dead: Set[NodeId]


def standbys_of(roster: Roster, membership: Membership) -> list[NodeId]:
    """In ascending order."""
    return [each for each in membership.replicas if each in roster.machines and not roster.machines[each].is_replica]


def next_change(roster: Roster, membership: Membership, liveness: Liveness) -> MembershipChange | None:
    """See above; None if all is as it should be."""
    for node_id, machine in roster.machines.items():
        if node_id not in membership.members and node_id not in membership.removed:
            if machine.replaces in membership.members:
                return MembershipChange(ChangeKind.REMOVE, machine.replaces)
            return MembershipChange(ChangeKind.ADD_REPLICA, node_id, machine.address)
    voters, standbys = membership.voters, standbys_of(roster, membership)
    ready = [each for each in standbys if each in liveness.ready]
    movable = [each for each in voters if each in roster.machines and not roster.machines[each].is_replica]
    dead = [each for each in movable if each in liveness.dead]
    if len(voters) % 2:
        is_promoted = len(ready) >= 2 or (ready and dead)
        return MembershipChange(ChangeKind.PROMOTE, ready[0]) if is_promoted else None
    if ready:
        return MembershipChange(ChangeKind.PROMOTE, ready[0])
    if not standbys or (len(voters) > 2 and set(standbys) <= liveness.dead):
        followers = [each for each in movable if each != liveness.leader]
        last = max(followers, key=lambda each: (each in dead, each not in liveness.ready, each), default=None)
        return None if last is None else MembershipChange(ChangeKind.DEMOTE, last)
    return None
