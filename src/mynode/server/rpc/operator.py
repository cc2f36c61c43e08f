"""An operator's calls to one node, over gRPC. Use them inside `open_bridge`."""

from __future__ import annotations

from dataclasses import asdict
from functools import partial
from typing import Final, assert_never

import trio

from mynode.actors.ports import Applicant, Members, NodeIdentity, NodeStatus
from mynode.base.address import Address
from mynode.base.errors import ConnectionFailedError
from mynode.base.ids import NodeId
from mynode.base.invariant import unreachable
from mynode.base.security.access import PLAIN, Access
from mynode.base.security.cluster_token import ClusterToken
from mynode.raft.membership import ChangeKind, MembershipChange
from mynode.server.rpc.call import ask, greet, open_channel
from mynode.server.rpc.generated.mynode.v1 import (
    AddMemberRequest,
    FinishUpgradeRequest,
    InviteRequest,
    JoinRequest,
    ListMembersRequest,
    MoveMemberRequest,
    PromoteMemberRequest,
    RemoveMemberRequest,
    RotateRequest,
    StatusRequest,
    TransferLeadershipRequest,
)
from mynode.server.rpc.methods import (
    ADD_MEMBER,
    FINISH_UPGRADE,
    INVITE,
    JOIN,
    LIST_MEMBERS,
    MOVE_MEMBER,
    PROMOTE_MEMBER,
    REMOVE_MEMBER,
    ROTATE,
    STATUS,
    TRANSFER_LEADERSHIP,
)
from mynode.server.rpc.status import members_from_message, status_from_message

STATUS_TIMEOUT_S: Final = 5.0
CHANGE_TIMEOUT_S: Final = 10.0
"""Longer than the node's own timeouts for these requests, so that its error arrives."""


async def ask_status(address: Address, access: Access = PLAIN, token: ClusterToken | None = None) -> NodeStatus:
    """The status of the node at `address`; raises `ConnectionFailedError`, `ShuttingDownError`."""
    response = await ask(address, STATUS, StatusRequest(), timeout_s=STATUS_TIMEOUT_S, token=token, access=access)
    return status_from_message(response)


async def ask_identity(address: Address, token: ClusterToken, access: Access = PLAIN) -> NodeIdentity:
    """The identity of the node at `address`, which must prove that it has the token; raises the errors of `greet`."""
    with open_channel(address, access) as channel, trio.move_on_after(STATUS_TIMEOUT_S):
        greeting = await greet(channel, address, token)
        return NodeIdentity(greeting.cluster_id, greeting.node_id)
    raise ConnectionFailedError(f"{address} does not answer")


async def ask_transfer(
    address: Address, to: NodeId | None, token: ClusterToken | None, access: Access = PLAIN
) -> NodeId:
    """See `ClusterPort.transfer_leadership`; raises its errors and those of `call.ask`."""
    request = TransferLeadershipRequest(node_id=to or 0)
    response = await ask(address, TRANSFER_LEADERSHIP, request, timeout_s=CHANGE_TIMEOUT_S, token=token, access=access)
    return response.leader_id


async def ask_to_finish_upgrade(address: Address, token: ClusterToken | None, access: Access = PLAIN) -> bool:
    """See `ClusterPort.finish_upgrade`; raises its errors and those of `call.ask`."""
    request = FinishUpgradeRequest()
    response = await ask(address, FINISH_UPGRADE, request, timeout_s=CHANGE_TIMEOUT_S, token=token, access=access)
    return response.was_on_trial


async def ask_members(address: Address, token: ClusterToken | None = None, access: Access = PLAIN) -> Members:
    """See `ClusterPort.members`; raises the errors of `call.ask`. With a token, the node must prove that it has it."""
    response = await ask(
        address, LIST_MEMBERS, ListMembersRequest(), timeout_s=STATUS_TIMEOUT_S, token=token, access=access
    )
    return members_from_message(response)


async def ask_change(
    address: Address, change: MembershipChange, token: ClusterToken | None, access: Access = PLAIN
) -> Members:
    """See `ClusterPort.change_members`; raises its errors and those of `call.ask`. Returns the new members."""
    number = change.node_id
    ask_proven = partial(ask, address, timeout_s=CHANGE_TIMEOUT_S, token=token, access=access)
    match change.kind:
        case ChangeKind.ADD_LEARNER | ChangeKind.ADD_REPLICA:
            is_replica = change.kind is ChangeKind.ADD_REPLICA
            request = AddMemberRequest(node_id=number, address=change.address, is_replica=is_replica)
            response = await ask_proven(ADD_MEMBER, request)
        case ChangeKind.PROMOTE:
            response = await ask_proven(PROMOTE_MEMBER, PromoteMemberRequest(node_id=number))
        case ChangeKind.MOVE:
            response = await ask_proven(MOVE_MEMBER, MoveMemberRequest(node_id=number, address=change.address))
        case ChangeKind.REMOVE:
            response = await ask_proven(REMOVE_MEMBER, RemoveMemberRequest(node_id=number))
        case ChangeKind.DEMOTE:
            unreachable("only the steward demotes")
        case _:
            assert_never(change.kind)
    return members_from_message(response)


async def ask_invitation(address: Address, token: ClusterToken, access: Access) -> str:
    """A new join token; see `RosterPort.invite`."""
    return (await ask(address, INVITE, InviteRequest(), timeout_s=CHANGE_TIMEOUT_S, token=token, access=access)).token


async def ask_to_join(address: Address, applicant: Applicant, access: Access) -> tuple[NodeId, str, bytes]:
    """The machine's id, that of its cluster, and the encoded roster; see `RosterPort.admit`."""
    request = JoinRequest(**asdict(applicant))
    response = await ask(address, JOIN, request, timeout_s=CHANGE_TIMEOUT_S, access=access)
    return response.node_id, response.cluster_id, response.roster


async def ask_rotation(
    address: Address, backup_key: bytes, store: dict[str, str], token: ClusterToken, access: Access
) -> str:
    """See `RosterPort.rotate`."""
    request = RotateRequest(backup_key=backup_key, store=store)
    return (await ask(address, ROTATE, request, timeout_s=CHANGE_TIMEOUT_S, token=token, access=access)).backup_url
