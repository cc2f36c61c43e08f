"""Who takes part in consensus: voters, learners and replicas, and how an operator changes them, one step at a time.

A configuration is the payload of an `EntryKind.CONFIG` log entry. Each node uses the newest one in its log, committed
or not (dissertation 4.1). Only one node is added, promoted, demoted or removed at a time, so that every majority of
the old voters overlaps with every majority of the new ones:

| from      | to            | majorities                | can two leaders be elected in one term?              |
|-----------|---------------|---------------------------|------------------------------------------------------|
| 1 2 3     | 1 2 3 4       | 2 of 3, 3 of 4            | no: two such sets always share a node, with one vote |
| 1 2 3     | 1 2 3 4 5     | 2 of 3, 3 of 5            | yes: 1 2 by the old voters, 3 4 5 by the new ones    |

| payload       | is                                                             |
|---------------|----------------------------------------------------------------|
| configuration | msgpack [voters, learners, removed], or                        |
|               | [voters, learners, removed, replicas] if there are replicas    |
| voters        | [[node id, address, incarnation], …], ascending by id;         |
|               | learners and replicas likewise                                 |
| incarnation   | str, of the node's data directory; empty while it is not known |
| removed       | [node id, …], ascending                                        |

Learners and replicas receive the log, and count in no quorum. A learner is on its way to becoming a voter, so the
others wait for it where they wait for voters, and it has no clients. A replica has clients, and is left behind if it is
slow.

Addresses are opaque to Raft. The id of a removed node is never used again, so that nothing the old node still holds or
says, however late, can be mistaken for a member's (RethinkDB lost updates that way: issue 5289).

A member's incarnation is recorded when the member first introduces itself, and never changes. A node that returns with
another incarnation has lost its data directory, and with it its votes and acknowledged entries; it could vote twice in
one term. The other nodes refuse it (`mynode.server.node`), as they refuse a removed node.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum

import msgpack

from mynode.base import limits
from mynode.base.errors import ProtocolViolationError
from mynode.base.frozen import Frozen
from mynode.base.ids import Incarnation, LogIndex, NodeId
from mynode.base.invariant import invariant
from mynode.raft.messages import Entry, EntryKind


class ChangeKind(Enum):
    """How an operator can change the members."""

    ADD_LEARNER = "add a learner"
    """The node receives the log but does not count in any quorum, so it can catch up without risk (4.2.1)."""
    ADD_REPLICA = "add a replica"
    """New in format 4."""
    PROMOTE = "make a learner or a replica a voter"
    DEMOTE = "make a voter a replica"
    REMOVE = "remove a node"
    MOVE = "change a member's address"


class ChangeRefusal(Enum):
    """Why a membership change was refused."""

    NOT_LEADER = "this node does not lead"
    CHANGE_RUNNING = "the leader is new or is handing over, or another change is not committed yet"
    NOT_CAUGHT_UP = "the learner has not caught up"
    UNHEALTHY = "fewer than a majority of the remaining voters have answered lately"
    MEMBER_ALREADY = "it is a member already"
    NOT_MEMBER = "it is not a member"
    NOT_LEARNER = "it is a voter already"
    NOT_VOTER = "it is not a voter"
    LAST_VOTER = "it is the last voter"
    REMOVED_BEFORE = "a node with this id was removed, and ids are never reused"
    ADDRESS_TAKEN = "another member has this address"
    ELSEWHERE = "its own settings name another address; change `advertise` or `members` there, and restart it"
    TOO_MANY = "the cluster has the maximum number of members"
    TOO_LONG = "the members' addresses and the ids of removed nodes would take too much room"
    OVERTAKEN = "another leader overwrote its log entry"


class MembershipChange(Frozen):
    """One step from one configuration to the next. `PROMOTE`, `DEMOTE` and `REMOVE` do not use `address`."""

    kind: ChangeKind
    node_id: NodeId
    address: str = ""


@dataclass(frozen=True, slots=True)
class Membership:
    """A configuration: each member's address by its id, ascending.

    A node is a voter, a learner, a replica, removed or unknown. `incarnations` holds the known incarnations of members.
    """

    voters: Mapping[NodeId, str] = field(default_factory=dict)
    learners: Mapping[NodeId, str] = field(default_factory=dict)
    removed: frozenset[NodeId] = frozenset()
    incarnations: Mapping[NodeId, Incarnation] = field(default_factory=dict)
    replicas: Mapping[NodeId, str] = field(default_factory=dict)

    @property
    def members(self) -> Mapping[NodeId, str]:
        """Voters, learners and replicas: their addresses by node id."""
        return {**self.voters, **self.learners, **self.replicas}

    @property
    def quorum(self) -> int:
        """How many voters are a majority."""
        return len(self.voters) // 2 + 1

    def unknown_of(self, heard: Mapping[NodeId, Incarnation]) -> dict[NodeId, Incarnation]:
        """The entries of `heard` that belong to members and are not recorded yet."""
        members, known = self.members, self.incarnations
        return {node_id: each for node_id, each in heard.items() if node_id in members and node_id not in known}

    def knowing(self, heard: Mapping[NodeId, Incarnation]) -> Membership:
        """The same members, with missing incarnations filled in from `heard`."""
        return replace(self, incarnations={**self.incarnations, **self.unknown_of(heard)})

    def moved(self, addresses: Mapping[NodeId, str]) -> Membership:
        """The same members, at these addresses. Empty addresses, and those of other nodes, are ignored."""
        voters, learners, replicas = (
            {node_id: addresses.get(node_id) or old for node_id, old in nodes.items()}
            for nodes in (self.voters, self.learners, self.replicas)
        )
        return replace(self, voters=voters, learners=learners, replicas=replicas)

    def after(self, change: MembershipChange) -> Membership | ChangeRefusal:
        """The configuration after the change, or the reason why the change is not allowed."""
        node_id, removed = change.node_id, self.removed
        voters, learners, replicas = dict(self.voters), dict(self.learners), dict(self.replicas)
        match change.kind:
            case ChangeKind.ADD_LEARNER | ChangeKind.ADD_REPLICA:
                if (refusal := self._refusal_to_add(change)) is not None:
                    return refusal
                (learners if change.kind is ChangeKind.ADD_LEARNER else replicas)[node_id] = change.address
            case ChangeKind.PROMOTE:
                if node_id not in learners and node_id not in replicas:
                    return ChangeRefusal.NOT_LEARNER if node_id in voters else ChangeRefusal.NOT_MEMBER
                voters[node_id] = (learners if node_id in learners else replicas).pop(node_id)
            case ChangeKind.DEMOTE:
                if node_id not in voters or len(voters) == 1:
                    return ChangeRefusal.LAST_VOTER if node_id in voters else ChangeRefusal.NOT_VOTER
                replicas[node_id] = voters.pop(node_id)
            case ChangeKind.MOVE:
                if node_id not in self.members:
                    return ChangeRefusal.NOT_MEMBER
                if any(at == change.address for other, at in self.members.items() if other != node_id):
                    return ChangeRefusal.ADDRESS_TAKEN
                return _if_it_fits(self.moved({node_id: change.address}))
            case ChangeKind.REMOVE:
                if node_id not in self.members:
                    return ChangeRefusal.NOT_MEMBER
                if list(voters) == [node_id]:
                    return ChangeRefusal.LAST_VOTER
                for nodes in (voters, learners, replicas):
                    nodes.pop(node_id, None)
                removed |= {node_id}
        incarnations = {known: each for known, each in self.incarnations.items() if known not in removed}
        after = Membership(_ascending(voters), _ascending(learners), removed, incarnations, _ascending(replicas))
        return after if node_id in self.members else _if_it_fits(after)

    def _refusal_to_add(self, change: MembershipChange) -> ChangeRefusal | None:
        if change.node_id in self.members:
            return ChangeRefusal.MEMBER_ALREADY
        if change.node_id in self.removed:
            return ChangeRefusal.REMOVED_BEFORE
        if change.address and change.address in self.members.values():
            return ChangeRefusal.ADDRESS_TAKEN
        return ChangeRefusal.TOO_MANY if len(self.members) > limits.MAX_PEERS else None


def _if_it_fits(membership: Membership) -> Membership | ChangeRefusal:
    fits = len(encode_membership(membership)) <= limits.MAX_MEMBERSHIP_BYTES
    return membership if fits else ChangeRefusal.TOO_LONG


def _ascending(nodes: Mapping[NodeId, str]) -> dict[NodeId, str]:
    return dict(sorted(nodes.items()))


def encode_membership(membership: Membership) -> bytes:
    """The payload of a configuration's log entry; the table above gives its format."""

    def items(nodes: Mapping[NodeId, str]) -> list[tuple[NodeId, str, Incarnation]]:
        return [(node_id, address, membership.incarnations.get(node_id, "")) for node_id, address in nodes.items()]

    lists = [items(membership.voters), items(membership.learners), sorted(membership.removed)]
    encoded: bytes = msgpack.packb([*lists, items(membership.replicas)] if membership.replicas else lists)
    return encoded


def decode_membership(payload: bytes) -> Membership:
    """The configuration that a payload encodes. Raises `ProtocolViolationError` if it is malformed."""
    try:
        match msgpack.unpackb(payload):
            case [list(voters), list(learners), list(removed), *rest] if len(rest) <= 1 and all(
                type(each) is int for each in removed
            ):
                known: dict[NodeId, Incarnation] = {}
                replicas = _nodes(rest[0], known) if rest else {}
                membership = Membership(
                    _nodes(voters, known), _nodes(learners, known), frozenset(removed), known, replicas
                )
            case _:
                raise ProtocolViolationError("a configuration is not three or four lists of nodes")
    except (ValueError, TypeError, msgpack.UnpackException) as error:
        raise ProtocolViolationError(f"a configuration is malformed: {error}") from error
    if not voters or len(membership.members) < len(voters) + len(learners) + len(replicas):
        raise ProtocolViolationError("a configuration has no voter, or a node with two roles")
    if membership.removed & membership.members.keys():
        raise ProtocolViolationError("a configuration has a member that was removed")
    return membership


def _nodes(items: Iterable[object], incarnations: dict[NodeId, Incarnation]) -> dict[NodeId, str]:
    """The addresses by node id; puts the incarnations into `incarnations`."""
    nodes: dict[NodeId, str] = {}
    for item in items:
        match item:
            case [int(node_id), str(address), str(incarnation)] if node_id > 0 and node_id not in nodes:
                nodes[node_id] = address
                if incarnation:
                    incarnations[node_id] = incarnation
            case _:
                raise ProtocolViolationError("a configuration holds an item that is not a node")
    return _ascending(nodes)


class Memberships:
    """The configurations in the log and its snapshot, each with the index from which it applies.

    When the log is truncated, the configuration before the truncated one applies again (canonical/raft crashed here:
    issue 323). Configurations older than the newest snapshot are forgotten.

    Invariants: indexes ascend; there is at least one configuration, and the first is committed.
    """

    def __init__(self, index: LogIndex, membership: Membership) -> None:
        self._history: list[tuple[LogIndex, Membership]] = [(index, membership)]

    @property
    def newest(self) -> Membership:
        """The configuration in use."""
        return self._history[-1][1]

    @property
    def newest_index(self) -> LogIndex:
        """The index of the newest configuration. Until it is committed, no other change may begin."""
        return self._history[-1][0]

    def at(self, index: LogIndex) -> Membership:
        """The configuration as of this index, which is not before the newest snapshot."""
        return next(membership for since, membership in reversed(self._history) if since <= index)

    def counting(self, commit: LogIndex) -> list[Membership]:
        """The newest committed configuration, and all uncommitted ones."""
        first = max(number for number, (since, _) in enumerate(self._history) if since <= commit or number == 0)
        return [membership for _, membership in self._history[first:]]

    def appended(self, entries: Iterable[Entry]) -> bool:
        """Follow the configurations in new entries. Returns whether there were any; raises `ProtocolViolationError`."""
        brought = [(entry.index, decode_membership(entry.payload)) for entry in entries if entry.kind is _CONFIG]
        self._history += brought
        return bool(brought)

    def truncated(self, first: LogIndex) -> bool:
        """The log was truncated from `first` on. Returns whether that removed a configuration."""
        before = len(self._history)
        while len(self._history) > 1 and self._history[-1][0] >= first:
            self._history.pop()
        return len(self._history) < before

    def forget_before(self, index: LogIndex) -> None:
        """Drop what applied only before `index`."""
        while len(self._history) > 1 and self._history[1][0] <= index:
            del self._history[0]

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        indexes = [index for index, _ in self._history]
        invariant(indexes == sorted(set(indexes)), "configurations are in order")


_CONFIG = EntryKind.CONFIG
