"""The client's connections to a node over gRPC; implements `mynode.client.transport`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import AsyncExitStack
from functools import partial
from typing import Final

from mynode.actors.ports import NodeStatus
from mynode.base.address import Address
from mynode.base.errors import NodeRefusedError, NotProvenError
from mynode.base.limits import KIB, MAX_APPEND_BYTES
from mynode.base.security.access import PLAIN, Access
from mynode.base.sql_errors import SqlError
from mynode.loop.dispatcher import Wait
from mynode.loop.poller import current_poller
from mynode.mvcc.cluster_identity import ClusterIdentity
from mynode.server.rpc.batches import pack_batch, pack_batches
from mynode.server.rpc.call import StreamCall, open_call
from mynode.server.rpc.generated.mynode.v1 import SessionFrame
from mynode.server.rpc.methods import ROAM, Method
from mynode.server.rpc.operator import ask_status
from mynode.server.rpc.protobuf import SESSION_BATCH, only_value
from mynode.server.rpc.relay_codec import ClientCodec
from mynode.session.api import ErrorInfo, KnownMembers, StatementReply, StatementRequest
from mynode.session.relay import Ping, RelayReply, RelayRequest

FRAME_BYTES: Final = MAX_APPEND_BYTES
"""Requests share a frame up to this size."""
_DIVERTED_BYTES: Final = 4 * KIB
"""A longer frame has so many replies that the client answers the first before it takes the last."""


class GrpcTransport:
    """Opens connections to the node at `address`; a `client.transport.Transport`. Use it inside `open_bridge`."""

    def __init__(
        self, address: Address, access: Access = PLAIN, method: Method[SessionFrame, SessionFrame] = ROAM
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
        async with AsyncExitStack() as opening:
            try:
                call = await opening.enter_async_context(open_call(self._address, self._method, access=self._access))
            except NodeRefusedError as refused:
                if isinstance(refused.__cause__, NotProvenError):
                    raise refused.__cause__ from refused
                raise
            return GrpcSessionStream(call, opening.pop_all())

    async def status(self) -> NodeStatus:
        """Ask for the node's status over a new connection; raises `ConnectionFailedError`."""
        return await ask_status(self._address, self._access)


class GrpcSessionStream:
    """A stream for many sessions; a `client.transport.TransportStream`, and its own `DirectStream`."""

    def __init__(self, call: StreamCall[SessionFrame, SessionFrame], resources: AsyncExitStack) -> None:
        self._codec = ClientCodec()
        self._refused: list[StatementReply] = []
        self._call = call
        self._resources = resources
        self.dispatcher = current_poller().dispatcher

    @property
    def direct(self) -> GrpcSessionStream:
        """See `TransportStream`."""
        return self

    async def send(self, requests: Sequence[RelayRequest]) -> None:
        """Send requests, in one frame if they fit. A statement that cannot be encoded gets an error as its reply.

        Raises `ConnectionFailedError` if the stream is broken or was closed.
        """
        if (rest := self.begin_send(requests)) is not None:
            await rest()

    def begin_send(self, requests: Sequence[RelayRequest]) -> Wait | None:
        """See `DirectStream`."""
        items = self._encoded(requests)
        if sum(map(len, items)) < FRAME_BYTES // 2 and self._call.send_nowait(SESSION_BATCH, pack_batch(items)):
            return None
        return partial(self._send_slowly, pack_batches(items, FRAME_BYTES))

    async def _send_slowly(self, batches: Iterable[bytes]) -> None:
        for batch in batches:
            if not self._call.send_nowait(SESSION_BATCH, batch):
                await self._call.send(SessionFrame(batch=batch))

    def divert(self, take: Callable[[Sequence[RelayReply]], None] | None) -> None:
        """See `DirectStream`."""
        self._call.take_at_once = None if take is None else partial(self._take_at_once, take)

    def _take_at_once(self, take: Callable[[Sequence[RelayReply]], None], data: bytes) -> bool:
        if len(data) > _DIVERTED_BYTES or self._refused or not (batch := only_value(SESSION_BATCH, data)):
            return False
        take(self._codec.decode(batch))
        return True

    def _encoded(self, requests: Sequence[RelayRequest]) -> list[bytes]:
        items: list[bytes] = []
        for each in requests:
            try:
                items.append(self._codec.encode(each))
            except SqlError as error:
                if not isinstance(each, StatementRequest):
                    raise
                self._refused.append(StatementReply(each.session_id, each.sequence, 0, error=ErrorInfo.of(error)))
                items.append(self._codec.encode(Ping()))  # Its answer ends the wait of `receive`.
        return items

    async def receive(self) -> list[RelayReply | KnownMembers | ClusterIdentity]:
        """Wait for a frame, then take all that have arrived.

        Raises:
            ConnectionFailedError: the stream is broken or was closed.
            ProtocolViolationError: the node sent an invalid frame.
        """
        received: list[RelayReply | KnownMembers | ClusterIdentity] = []
        for data in await self._call.receive_encoded():
            batch = only_value(SESSION_BATCH, data)
            if batch is None:
                frame = self._call.decode(data)
                batch = frame.batch
                if frame.members:
                    voters, replicas = tuple(frame.members), tuple(frame.replicas)
                    received.append(KnownMembers(frame.members_index, voters, replicas, frame.leader))
                if frame.identity:
                    received.append(ClusterIdentity(frame.identity, tuple(frame.ancestors)))
            if batch:
                received += self._codec.decode(batch)
        if self._refused:
            received += self._refused
            self._refused = []
        return received

    async def close(self) -> None:
        """Close the stream, which ends its sessions on the node."""
        await self._resources.aclose()
