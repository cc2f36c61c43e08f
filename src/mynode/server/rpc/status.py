"""Converts a node's status and its list of members to messages and back.

The messages have the fields of the classes, with the same names; only fields of other types are converted here.
"""

from __future__ import annotations

from dataclasses import fields
from typing import Any, Final

from mynode.actors.ports import Members, MemberStatus, NodeStatus, PeerStatus, TrialStatus, WorkerStatus
from mynode.base.address import Address
from mynode.base.errors import ConfigError, ProtocolViolationError
from mynode.raft.effects import Role
from mynode.server.rpc.generated.mynode import v1

_ROLES: Final = {
    Role.FOLLOWER: v1.Role.FOLLOWER,
    Role.PRE_CANDIDATE: v1.Role.PRE_CANDIDATE,
    Role.CANDIDATE: v1.Role.CANDIDATE,
    Role.LEADER: v1.Role.LEADER,
    Role.LEARNER: v1.Role.LEARNER,
    Role.REPLICA: v1.Role.REPLICA,
}
_ROLES_BACK: Final = {message: role for role, message in _ROLES.items()}


def _fields(
    cls: type[NodeStatus | PeerStatus | MemberStatus | WorkerStatus], source: object, /, **converted: object
) -> dict[str, Any]:
    """The values of the fields of `cls`: the converted ones, and the others from an object with the same fields."""
    return {field.name: getattr(source, field.name) for field in fields(cls)} | converted


def status_to_message(status: NodeStatus) -> v1.StatusResponse:
    """Convert a node's status to a message."""
    converted = {
        "role": _ROLES[status.role],
        "leader_id": status.leader_id or 0,
        "leader_address": str(status.leader_address or ""),
        "troubles": list(status.troubles),
        "warnings": list(status.warnings),
        "standbys": list(status.standbys),
        "trial": None if status.trial is None else _trial_to_message(status.trial),
        "workers": [v1.WorkerStatus(**_fields(WorkerStatus, each)) for each in status.workers],
        "peers": [v1.PeerStatus(**_fields(PeerStatus, peer, address=str(peer.address))) for peer in status.peers],
    }
    return v1.StatusResponse(**_fields(NodeStatus, status, **converted))


def status_from_message(message: v1.StatusResponse) -> NodeStatus:
    """Convert a message to a node's status; raises `ProtocolViolationError` if it is invalid."""
    try:
        converted = {
            "role": _ROLES_BACK[message.role],
            "leader_id": message.leader_id or None,
            "leader_address": Address.parse(message.leader_address) if message.leader_address else None,
            "troubles": tuple(message.troubles),
            "warnings": tuple(message.warnings),
            "standbys": tuple(message.standbys),
            "trial": None if message.trial is None else _trial_from_message(message.trial),
            "workers": tuple(WorkerStatus(**_fields(WorkerStatus, each)) for each in message.workers),
            "peers": tuple(
                PeerStatus(**_fields(PeerStatus, peer, address=Address.parse(peer.address))) for peer in message.peers
            ),
        }
    except (KeyError, ConfigError) as error:
        raise ProtocolViolationError(f"the node's status is invalid: {error}") from error
    return NodeStatus(**_fields(NodeStatus, message, **converted))


def _trial_to_message(trial: TrialStatus) -> v1.TrialStatus:
    return v1.TrialStatus(
        remaining_ms=trial.remaining_ms,
        older_nodes=list(trial.older_nodes),
        silent_nodes=list(trial.silent_nodes),
        waiting_features=list(trial.waiting_features),
    )


def _trial_from_message(message: v1.TrialStatus) -> TrialStatus:
    nodes = tuple(message.older_nodes), tuple(message.silent_nodes)
    return TrialStatus(message.remaining_ms, *nodes, tuple(message.waiting_features))


def members_to_message(members: Members) -> v1.MembersResponse:
    """Convert the list of members to a message."""
    listed = [v1.Member(**_fields(MemberStatus, member)) for member in members.members]
    return v1.MembersResponse(members=listed, removed=list(members.removed), cluster_id=members.cluster_id)


def members_from_message(message: v1.MembersResponse) -> Members:
    """Convert a message to the list of members."""
    listed = tuple(MemberStatus(**_fields(MemberStatus, member)) for member in message.members)
    return Members(listed, tuple(message.removed), message.cluster_id)
