"""The client's connections to a node over gRPC; implements `mynode.client.transport`."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AsyncExitStack

from mynode.actors.plumbing.ports import NodeStatus
from mynode.base.address import Address
from mynode.base.errors import NodeRefusedError, NotProvenError
from mynode.base.limits import MAX_TRANSACTION_BYTES
from mynode.base.security.access import PLAIN, Access
from mynode.base.sql_errors import SqlError
from mynode.rpc.call import StreamCall, open_call
from mynode.rpc.generated.mynode.v1 import SessionFrame
from mynode.rpc.methods import ROAM, SESSION, Method
from mynode.rpc.operator import ask_status
from mynode.rpc.protobuf import SESSION_BATCH, delimited, only_value
from mynode.rpc.relay_codec import ClientCodec
from mynode.rpc.session_codec import decode_replies, encode_request, pack_batches
from mynode.session.api import ErrorInfo, KnownMembers, SessionRequest, StatementReply, StatementRequest
from mynode.session.relay import Ping, RelayReply, RelayRequest


class GrpcTransport:
    """Opens connections to the node at `address`; a `client.transport.Transport`. Use it inside `open_bridge`."""

    def __init__(
        self, address: Address, access: Access = PLAIN, method: Method[SessionFrame, SessionFrame] = SESSION
    ) -> None:
        self._method = method
        self._address = address
        self._access = access

    @property
    def address(self) -> str:
        """`host:port`."""
        return str(self._address)

    async def connect(self) -> GrpcSessionStream:
        """Open a session stream over a new connection.

        Raises `ConnectionFailedError`, or `NotProvenError` if the user cannot log in.
        """
        try:
            return await self._open(self._method)
        except NodeRefusedError as refused:
            if self._method is not ROAM or refused.__cause__ is not None:
                raise
            return await self._open(SESSION)  # A node of the last release does not know the method.

    async def _open(self, method: Method[SessionFrame, SessionFrame]) -> GrpcSessionStream:
        async with AsyncExitStack() as opening:
            try:
                call = await opening.enter_async_context(open_call(self._address, method, access=self._access))
            except NodeRefusedError as refused:
                if isinstance(refused.__cause__, NotProvenError):
                    raise refused.__cause__ from refused
                raise
            return GrpcSessionStream(call, opening.pop_all(), None if method is SESSION else ClientCodec())

    async def status(self) -> NodeStatus:
        """Ask for the node's status over a new connection; raises `ConnectionFailedError`."""
        return await ask_status(self._address, self._access)


class GrpcSessionStream:
    """A stream for many sessions; a `client.transport.TransportStream`. One task sends and one receives."""

    def __init__(
        self, call: StreamCall[SessionFrame, SessionFrame], resources: AsyncExitStack, relay: ClientCodec | None = None
    ) -> None:
        self._relay = relay
        self._refused: list[StatementReply] = []
        self._call = call
        self._resources = resources

    async def send(self, requests: Sequence[RelayRequest]) -> None:
        """Send requests, in one frame if they fit.

        Raises:
            ConnectionFailedError: the stream is broken or was closed.
            SqlError: a request cannot be encoded (see `encode_request`); nothing was sent. A relay refuses that one.
        """
        for batch in pack_batches(self._encoded(requests), MAX_TRANSACTION_BYTES):
            if not self._call.send_nowait(delimited(SESSION_BATCH, batch)):
                await self._call.send(SessionFrame(batch=batch))

    def _encoded(self, requests: Sequence[RelayRequest]) -> list[bytes]:
        if self._relay is None:
            return [encode_request(each) for each in requests if isinstance(each, SessionRequest)]
        items: list[bytes] = []
        for each in requests:
            try:
                items.append(self._relay.encode(each))
            except SqlError as error:
                if not isinstance(each, StatementRequest):
                    raise
                self._refused.append(StatementReply(each.session_id, each.sequence, 0, error=ErrorInfo.of(error)))
                items.append(self._relay.encode(Ping()))  # Its answer ends the wait of `receive`.
        return items

    async def receive(self) -> list[RelayReply | KnownMembers]:
        """Wait for a frame, then take all that have arrived.

        Raises:
            ConnectionFailedError: the stream is broken or was closed.
            ProtocolViolationError: the node sent an invalid frame.
        """
        received: list[RelayReply | KnownMembers] = []
        for data in await self._call.receive_encoded():
            batch = only_value(SESSION_BATCH, data)
            if batch is None:
                frame = self._call.decode(data)
                batch = frame.batch
                if frame.members:
                    voters, replicas = tuple(frame.members), tuple(frame.replicas)
                    received.append(KnownMembers(frame.members_index, voters, replicas, frame.leader))
            if batch:
                received += decode_replies(batch) if self._relay is None else self._relay.decode(batch)
        if self._refused:
            received += self._refused
            self._refused = []
        return received

    async def close(self) -> None:
        """Close the stream, which ends its sessions on the node."""
        await self._resources.aclose()
