"""Streams to the other nodes of the cluster."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager

import trio

from mynode.actors.ports import NodeIdentity, PeerMessage, PeerStream
from mynode.base.address import Address
from mynode.base.errors import NodeRefusedError, RemovedError, WrongIncarnationError
from mynode.base.ids import Incarnation, NodeId
from mynode.base.limits import MAX_REQUEST_FRAME_BYTES
from mynode.base.measures import Measures
from mynode.base.security.access import Access
from mynode.base.security.certificates import Certificates
from mynode.base.security.cluster_token import ClusterToken, UncheckedToken
from mynode.base.security.keyring import Keyring
from mynode.base.versions import FORMAT
from mynode.server.rpc.batches import FRAME_OVERHEAD_BYTES, pack_batches
from mynode.server.rpc.call import StreamCall, open_call
from mynode.server.rpc.generated.mynode.v1 import PeerFrame, StreamResponse
from mynode.server.rpc.methods import PEER_STREAM
from mynode.server.rpc.peer_codec import encode_peer_batch, encode_peer_messages
from mynode.server.rpc.protobuf import PEER_BATCH, Encoded, delimited
from mynode.values.rules import own_rules


class GrpcPeerTransport:
    """Opens streams to other nodes; a `PeerTransport`.

    Args:
        here: the address at which other nodes reach this one.
        incarnation: this node's incarnation.
        token: the cluster's token; both sides of a stream prove that they have it.
        certificates: for TLS; both sides then also need certificates that name their nodes.
        measures: counts what is sent.

    Attributes:
        removed: set when a peer says that this node has left the roster.
    """

    def __init__(
        self,
        identity: NodeIdentity,
        here: Address,
        incarnation: Incarnation,
        token: ClusterToken,
        certificates: Certificates | None = None,
        measures: Measures | None = None,
    ) -> None:
        self._token = UncheckedToken(token) if isinstance(certificates, Keyring) else token
        self.removed = trio.Event()
        self._access = Access(certificates)
        self._identity = identity
        self._here = str(here)
        self._incarnation = incarnation
        self._rules = dict(own_rules())
        self._measures = measures or Measures()

    @asynccontextmanager
    async def connect(self, peer: NodeId, address: Address, incarnation: Incarnation) -> AsyncIterator[PeerStream]:
        """See `PeerTransport.connect`."""
        me = self._identity
        hello = PeerFrame(
            sender=me.node_id,
            receiver=peer,
            cluster_id=me.cluster_id,
            address=self._here,
            sender_incarnation=self._incarnation,
            format=FORMAT,
            rules=self._rules,
            receiver_incarnation=incarnation,
        )
        async with AsyncExitStack() as opened:
            node = NodeIdentity(me.cluster_id, peer)
            opening = open_call(address, PEER_STREAM, hello=hello, token=self._token, node=node, access=self._access)
            try:
                call = await opened.enter_async_context(opening)
            except NodeRefusedError as refusal:
                if isinstance(refusal.__cause__, RemovedError):
                    self.removed.set()
                if isinstance(refusal.__cause__, WrongIncarnationError):
                    raise refusal.__cause__ from None
                raise
            yield _GrpcPeerStream(call, peer, self._measures)


class _GrpcPeerStream:
    def __init__(self, call: StreamCall[PeerFrame, StreamResponse], peer: NodeId, measures: Measures) -> None:
        self._call = call
        self._peer = peer
        self._measures = measures

    async def send(self, messages: Sequence[PeerMessage]) -> None:
        """See `PeerStream.send`. Uses several frames if one is too small."""
        for batch in pack_batches(encode_peer_messages(messages), MAX_REQUEST_FRAME_BYTES - FRAME_OVERHEAD_BYTES):
            self._count(batch)
            await self._call.send(Encoded(delimited(PEER_BATCH, batch)))

    def send_nowait(self, messages: Sequence[PeerMessage]) -> bool:
        """See `PeerStream.send_nowait`."""
        if not self._call.send_nowait(PEER_BATCH, batch := encode_peer_batch(messages)):
            return False
        self._count(batch)
        return True

    def _count(self, batch: bytes) -> None:
        self._measures.frames[self._peer] += 1
        self._measures.sent_bytes[self._peer] += len(batch)
