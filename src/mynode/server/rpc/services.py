"""The three gRPC services of protos/. Each maps methods to calls of the node's ports."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

import trio
from grpclib.const import Handler
from grpclib.server import Stream

from mynode.actors.ports import Applicant, ClusterPort, Hello, NodeIdentity, PeerPort, Refuse, SessionPort
from mynode.actors.rpc_front.logins import Logins
from mynode.base.address import Address
from mynode.base.errors import (
    ConfigError,
    NotProvenError,
    ProtocolViolationError,
    RemovedError,
    ShuttingDownError,
    WrongIncarnationError,
)
from mynode.base.limits import MAX_NODE_ID
from mynode.base.security.certificates import Certificates
from mynode.base.security.join_token import JoinToken, new_secret
from mynode.raft.membership import ChangeKind, MembershipChange
from mynode.server.rpc.backup import send_backup
from mynode.server.rpc.bridge import in_trio
from mynode.server.rpc.callers import caller_of, check_watcher, user_of_call
from mynode.server.rpc.direct import buffer_of
from mynode.server.rpc.errors import handler
from mynode.server.rpc.execute import execute
from mynode.server.rpc.generated.mynode import v1
from mynode.server.rpc.guard import Guard, first_message, refuse_on_trial
from mynode.server.rpc.internals import stream_of, tls_of
from mynode.server.rpc.methods import (
    ADD_MEMBER,
    BACKUP,
    EXECUTE,
    FINISH_UPGRADE,
    GREET,
    INVITE,
    JOIN,
    LIST_MEMBERS,
    MOVE_MEMBER,
    PEER_STREAM,
    PROMOTE_MEMBER,
    RELAY,
    REMOVE_MEMBER,
    ROAM,
    ROTATE,
    STATUS,
    TRANSFER_LEADERSHIP,
    WATCH,
)
from mynode.server.rpc.peer_codec import decode_peer_messages
from mynode.server.rpc.protobuf import PEER_BATCH, MessageCodec, ProtoMessage, only_value
from mynode.server.rpc.relay import RelayCall
from mynode.server.rpc.status import members_to_message, status_to_message
from mynode.server.rpc.watch import send_reports


class SqlService:
    """`mynode.v1.SqlService`. It keeps track of open calls, so that a stopping node can finish them."""

    def __init__(self, sessions: SessionPort, logins: Logins) -> None:
        self._sessions = sessions
        self._logins = logins
        self._calls: set[RelayCall] = set()
        self._open = 0
        self._idle = trio.Event()
        self._stopping = False

    def __mapping__(self) -> dict[str, Handler]:
        return {
            EXECUTE.route: handler(EXECUTE, self._execute),
            ROAM.route: handler(ROAM, partial(self._relay, is_for_proxy=False)),
            RELAY.route: handler(RELAY, partial(self._relay, is_for_proxy=True)),
        }

    async def stop(self) -> None:
        """Refuse new calls, and wait until the replies of all running statements are sent. Called from Trio."""
        self._stopping = True
        for call in self._calls:
            call.stop()
        while self._open:
            self._idle = trio.Event()
            await self._idle.wait()

    @contextmanager
    def _counted[Request: ProtoMessage](self, stream: Stream[Request, ProtoMessage]) -> Iterator[None]:
        if self._stopping:
            raise ShuttingDownError.of_node()
        refuse_on_trial(stream)
        self._open += 1
        try:
            yield
        finally:
            self._open -= 1
            if not self._open:
                self._idle.set()

    async def _execute(self, stream: Stream[v1.ExecuteRequest, ProtoMessage]) -> None:
        with self._counted(stream):
            user = await user_of_call(stream, self._logins)
            await execute(stream, partial(self._sessions.connect, user))

    async def _relay(self, stream: Stream[v1.SessionFrame, ProtoMessage], *, is_for_proxy: bool) -> None:
        with self._counted(stream):
            user = None if is_for_proxy else await user_of_call(stream, self._logins)
            relay = self._sessions.relay(self._logins, caller_of(stream), user)
            await self._run(RelayCall(stream, relay, is_for_proxy=is_for_proxy))

    async def _run(self, call: RelayCall) -> None:
        self._calls.add(call)
        try:
            await call.run()
        finally:
            self._calls.discard(call)


class ClusterService:
    """`mynode.v1.ClusterService`. Calls that change something, and backups, are for operators; see `guard`."""

    def __init__(self, cluster: ClusterPort, guard: Guard, logins: Logins) -> None:
        self._logins = logins
        self._cluster = cluster
        self._guard = guard

    def __mapping__(self) -> dict[str, Handler]:
        guarded = partial(self._guard.handler, for_operators=True)
        return {
            GREET.route: handler(GREET, self._guard.greet),
            STATUS.route: handler(STATUS, self._status),
            WATCH.route: handler(WATCH, self._watch),
            LIST_MEMBERS.route: handler(LIST_MEMBERS, self._list_members),
            TRANSFER_LEADERSHIP.route: guarded(TRANSFER_LEADERSHIP, self._transfer_leadership),
            FINISH_UPGRADE.route: guarded(FINISH_UPGRADE, self._finish_upgrade),
            ADD_MEMBER.route: guarded(ADD_MEMBER, self._add_member),
            PROMOTE_MEMBER.route: guarded(PROMOTE_MEMBER, self._promote_member),
            MOVE_MEMBER.route: guarded(MOVE_MEMBER, self._move_member),
            REMOVE_MEMBER.route: guarded(REMOVE_MEMBER, self._remove_member),
            BACKUP.route: guarded(BACKUP, self._back_up, only_reads=True),
            INVITE.route: self._guard.handler(INVITE, self._invite),
            ROTATE.route: self._guard.handler(ROTATE, self._rotate),
            JOIN.route: handler(JOIN, self._join),
        }

    async def _status(self, stream: Stream[v1.StatusRequest, ProtoMessage]) -> None:
        await first_message(stream)
        await stream.send_message(status_to_message(await in_trio(self._cluster.status)))

    async def _watch(self, stream: Stream[v1.WatchRequest, ProtoMessage]) -> None:
        await first_message(stream)
        await check_watcher(stream, self._logins)
        await in_trio(send_reports, stream, self._cluster)

    async def _list_members(self, stream: Stream[v1.ListMembersRequest, ProtoMessage]) -> None:
        await first_message(stream)
        await self._send_members(stream)

    async def _transfer_leadership(
        self, stream: Stream[v1.TransferLeadershipRequest, ProtoMessage], request: v1.TransferLeadershipRequest
    ) -> None:
        leader = await in_trio(self._cluster.transfer_leadership, request.node_id or None)
        await stream.send_message(v1.TransferLeadershipResponse(leader_id=leader))

    async def _finish_upgrade(
        self, stream: Stream[v1.FinishUpgradeRequest, ProtoMessage], _request: v1.FinishUpgradeRequest
    ) -> None:
        await stream.send_message(v1.FinishUpgradeResponse(was_on_trial=await in_trio(self._cluster.finish_upgrade)))

    async def _add_member(
        self, stream: Stream[v1.AddMemberRequest, ProtoMessage], request: v1.AddMemberRequest
    ) -> None:
        address = str(Address.parse(request.address))
        if not 1 <= request.node_id <= MAX_NODE_ID:
            raise ConfigError(f"a node's id must be 1 to {MAX_NODE_ID}, not {request.node_id}")
        kind = ChangeKind.ADD_REPLICA if request.is_replica else ChangeKind.ADD_LEARNER
        await self._change(stream, MembershipChange(kind, request.node_id, address))

    async def _promote_member(
        self, stream: Stream[v1.PromoteMemberRequest, ProtoMessage], request: v1.PromoteMemberRequest
    ) -> None:
        await self._change(stream, MembershipChange(ChangeKind.PROMOTE, request.node_id))

    async def _move_member(
        self, stream: Stream[v1.MoveMemberRequest, ProtoMessage], request: v1.MoveMemberRequest
    ) -> None:
        address = str(Address.parse(request.address))
        await self._change(stream, MembershipChange(ChangeKind.MOVE, request.node_id, address))

    async def _remove_member(
        self, stream: Stream[v1.RemoveMemberRequest, ProtoMessage], request: v1.RemoveMemberRequest
    ) -> None:
        await self._change(stream, MembershipChange(ChangeKind.REMOVE, request.node_id))

    async def _invite(self, stream: Stream[v1.InviteRequest, ProtoMessage], _request: v1.InviteRequest) -> None:
        roster = await in_trio(self._cluster.roster.invite, secret := new_secret())
        await stream.send_message(v1.InviteResponse(token=JoinToken.of(roster, secret).text))

    async def _join(self, stream: Stream[v1.JoinRequest, ProtoMessage]) -> None:
        request = await first_message(stream)
        if (address := Address.parse(request.address)).is_wildcard:
            raise ConfigError(f"other nodes cannot connect to {address}")
        applicant = Applicant(request.secret, request.public_key, str(address), request.is_replica)
        try:
            node_id, roster = await in_trio(self._cluster.roster.admit, applicant)
        except NotProvenError as error:
            self._guard.log_refusal(JOIN.route, stream.peer.addr(), error)
            raise
        cluster_id = (await in_trio(self._cluster.members)).cluster_id
        await stream.send_message(v1.JoinResponse(node_id=node_id, cluster_id=cluster_id, roster=roster.encoded()))

    async def _rotate(self, stream: Stream[v1.RotateRequest, ProtoMessage], request: v1.RotateRequest) -> None:
        url = await in_trio(self._cluster.roster.rotate, request.backup_key, request.store)
        await stream.send_message(v1.RotateResponse(backup_url=url))

    async def _back_up(self, stream: Stream[v1.BackupRequest, ProtoMessage], request: v1.BackupRequest) -> None:
        await in_trio(send_backup, stream, request, self._cluster)

    async def _change[Request: ProtoMessage](
        self, stream: Stream[Request, ProtoMessage], change: MembershipChange
    ) -> None:
        await in_trio(self._cluster.change_members, change)
        await self._send_members(stream)

    async def _send_members[Request: ProtoMessage](self, stream: Stream[Request, ProtoMessage]) -> None:
        await stream.send_message(members_to_message(await in_trio(self._cluster.members)))


class RaftService:
    """`mynode.v1.RaftService`: receives the streams of other nodes.

    The first frame names the sender, which has proven its knowledge of the token, and whose certificate must be its own
    if this node has `certificates`. Later frames must not name a sender.
    """

    def __init__(
        self, peers: PeerPort, identity: NodeIdentity, guard: Guard, certificates: Certificates | None
    ) -> None:
        self._peers = peers
        self._certificates = certificates
        self._codec = MessageCodec()
        self._identity = identity
        self._guard = guard

    def __mapping__(self) -> dict[str, Handler]:
        return {PEER_STREAM.route: self._guard.handler(PEER_STREAM, self._stream)}

    async def _stream(self, stream: Stream[v1.PeerFrame, ProtoMessage], hello: v1.PeerFrame) -> None:
        self._check(hello)
        if self._certificates is not None:
            self._certificates.check_peer(hello.sender, tls_of(stream_of(stream).connection))
        address = Address.parse(hello.address) if hello.address else None
        self._peers.greet(
            hello.sender,
            address,
            Hello(hello.sender_incarnation, hello.receiver_incarnation, hello.format or 1, hello.rules),
        )
        await stream.send_initial_metadata()
        buffer = buffer_of(stream_of(stream))

        def refuse(reason: str) -> None:
            buffer.fail(ProtocolViolationError(f"node {hello.sender} sent an impossible message: {reason}"))

        try:
            await buffer.deliver(partial(self._receive, hello, refuse), holds_back=False)
        finally:
            self._peers.hung_up(hello.sender)
        await stream.send_message(v1.StreamResponse())

    def _receive(self, hello: v1.PeerFrame, refuse: Refuse, data: bytes) -> None:
        batch = only_value(PEER_BATCH, data)
        if batch is None:
            frame = self._codec.decode(data, v1.PeerFrame)
            if frame.sender or frame.receiver or frame.sender_incarnation:
                raise ProtocolViolationError(f"a later frame of node {hello.sender}'s stream names a sender")
            batch = frame.batch
        # The sender's incarnation may have been recorded since the stream began.
        if self._peers.is_known_otherwise(hello.sender, hello.sender_incarnation):
            raise WrongIncarnationError.of(hello.sender)
        if self._certificates is not None and self._certificates.has_left(hello.sender):
            raise RemovedError.of(hello.sender)
        self._peers.receive(hello.sender, decode_peer_messages(batch), refuse)

    def _check(self, hello: v1.PeerFrame) -> None:
        """Refuse streams for other nodes, so that a node that was moved or renamed cannot take part in elections."""
        me = self._identity
        is_for_me = (hello.cluster_id, hello.receiver) == (me.cluster_id, me.node_id)
        if not is_for_me or hello.sender == me.node_id or not 1 <= hello.sender <= MAX_NODE_ID:
            raise ProtocolViolationError(
                f'a stream from node {hello.sender} to node {hello.receiver} of cluster "{hello.cluster_id}" '
                f'arrived at node {me.node_id} of cluster "{me.cluster_id}"'
            )
