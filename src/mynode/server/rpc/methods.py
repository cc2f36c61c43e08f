"""The table of all gRPC methods in protos/, shared by server and client."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from grpclib.const import Cardinality

from mynode.server.rpc.generated.mynode.v1 import (
    AddMemberRequest,
    BackupPart,
    BackupRequest,
    ExecuteRequest,
    ExecuteResponse,
    FinishUpgradeRequest,
    FinishUpgradeResponse,
    GreetRequest,
    GreetResponse,
    InviteRequest,
    InviteResponse,
    JoinRequest,
    JoinResponse,
    ListMembersRequest,
    MembersResponse,
    MoveMemberRequest,
    PeerFrame,
    PromoteMemberRequest,
    RemoveMemberRequest,
    RotateRequest,
    RotateResponse,
    SessionFrame,
    StatusRequest,
    StatusResponse,
    StreamResponse,
    TransferLeadershipRequest,
    TransferLeadershipResponse,
    WatchReport,
    WatchRequest,
)
from mynode.server.rpc.protobuf import ProtoMessage


@dataclass(frozen=True, slots=True)
class Method[Request: ProtoMessage, Response: ProtoMessage]:
    """A gRPC method: its route, which side streams, and the types of its messages."""

    route: str
    cardinality: Cardinality
    request: type[Request]
    response: type[Response]


EXECUTE: Final = Method("/mynode.v1.SqlService/Execute", Cardinality.UNARY_UNARY, ExecuteRequest, ExecuteResponse)
ROAM: Final = Method("/mynode.v1.SqlService/Roam", Cardinality.STREAM_STREAM, SessionFrame, SessionFrame)
RELAY: Final = Method("/mynode.v1.SqlService/Relay", Cardinality.STREAM_STREAM, SessionFrame, SessionFrame)
GREET: Final = Method("/mynode.v1.ClusterService/Greet", Cardinality.UNARY_UNARY, GreetRequest, GreetResponse)
STATUS: Final = Method("/mynode.v1.ClusterService/Status", Cardinality.UNARY_UNARY, StatusRequest, StatusResponse)
WATCH: Final = Method("/mynode.v1.ClusterService/Watch", Cardinality.UNARY_STREAM, WatchRequest, WatchReport)
TRANSFER_LEADERSHIP: Final = Method(
    "/mynode.v1.ClusterService/TransferLeadership",
    Cardinality.UNARY_UNARY,
    TransferLeadershipRequest,
    TransferLeadershipResponse,
)
FINISH_UPGRADE: Final = Method(
    "/mynode.v1.ClusterService/FinishUpgrade", Cardinality.UNARY_UNARY, FinishUpgradeRequest, FinishUpgradeResponse
)
LIST_MEMBERS: Final = Method(
    "/mynode.v1.ClusterService/ListMembers", Cardinality.UNARY_UNARY, ListMembersRequest, MembersResponse
)
MOVE_MEMBER: Final = Method(
    "/mynode.v1.ClusterService/MoveMember", Cardinality.UNARY_UNARY, MoveMemberRequest, MembersResponse
)
ADD_MEMBER: Final = Method(
    "/mynode.v1.ClusterService/AddMember", Cardinality.UNARY_UNARY, AddMemberRequest, MembersResponse
)
PROMOTE_MEMBER: Final = Method(
    "/mynode.v1.ClusterService/PromoteMember", Cardinality.UNARY_UNARY, PromoteMemberRequest, MembersResponse
)
REMOVE_MEMBER: Final = Method(
    "/mynode.v1.ClusterService/RemoveMember", Cardinality.UNARY_UNARY, RemoveMemberRequest, MembersResponse
)
INVITE: Final = Method("/mynode.v1.ClusterService/Invite", Cardinality.UNARY_UNARY, InviteRequest, InviteResponse)
JOIN: Final = Method("/mynode.v1.ClusterService/Join", Cardinality.UNARY_UNARY, JoinRequest, JoinResponse)
ROTATE: Final = Method("/mynode.v1.ClusterService/Rotate", Cardinality.UNARY_UNARY, RotateRequest, RotateResponse)
BACKUP: Final = Method("/mynode.v1.ClusterService/Backup", Cardinality.STREAM_STREAM, BackupRequest, BackupPart)
PEER_STREAM: Final = Method("/mynode.v1.RaftService/Stream", Cardinality.STREAM_UNARY, PeerFrame, StreamResponse)
