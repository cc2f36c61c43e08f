"""`SqlService.Relay` and `SqlService.Roam`: streams that carry roaming sessions (`session.relay`)."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final

import trio
from grpclib.server import Stream

from mynode.actors.rpc_front.relay import Relay
from mynode.base.errors import ShuttingDownError
from mynode.base.limits import LONG_BYTES, MAX_MESSAGE_BYTES, MIB
from mynode.loop.dispatcher import Wait
from mynode.mvcc.cluster_identity import ClusterIdentity
from mynode.server.rpc.batches import pack_batch, pack_batches
from mynode.server.rpc.bridge import in_asyncio, in_trio
from mynode.server.rpc.direct import DirectSender, buffer_of, send_long
from mynode.server.rpc.generated.mynode.v1 import SessionFrame
from mynode.server.rpc.internals import stream_of
from mynode.server.rpc.protobuf import SESSION_BATCH, MessageCodec, ProtoMessage, only_value
from mynode.server.rpc.relay_codec import NodeCodec
from mynode.session.api import KnownMembers

_BEFORE_LOGIN_BYTES: Final = MIB
"""The longest frame until somebody has logged in."""


def _members_frame(members: KnownMembers) -> SessionFrame:
    voters, replicas = list(members.addresses), list(members.replicas)
    return SessionFrame(members=voters, members_index=members.index, replicas=replicas, leader=members.leader)


class RelayCall:
    """Carries frames between a stream and its `Relay`.

    Frames are read in asyncio's callback, and written in a turn. If the client does not read, the writer waits and
    takes no replies, so its sessions wait too.
    """

    _sender: DirectSender

    def __init__(self, stream: Stream[SessionFrame, ProtoMessage], relay: Relay, *, is_for_proxy: bool) -> None:
        self._stream = stream
        self._relay = relay
        self._codec = NodeCodec(is_for_proxy=is_for_proxy, refuse=relay.refuse)
        self._writing = trio.CancelScope()
        self._is_limited = not relay.has_admitted

    def stop(self) -> None:
        """The node's sessions have ended. `run` ends once their last replies are sent."""
        self._relay.close()

    async def run(self) -> None:
        """Run until the client ends its side, or until `stop`.

        Raises:
            ShuttingDownError: the node is stopping, or has closed the relay because the client does not read.
            ProtocolViolationError: the client sent an invalid frame.
        """
        try:
            await self._stream.send_initial_metadata()
        except BaseException:  # The client has left during its login.
            self._relay.close()
            raise
        self._sender = DirectSender(stream_of(self._stream), SESSION_BATCH)
        most_bytes = _BEFORE_LOGIN_BYTES if self._is_limited else MAX_MESSAGE_BYTES
        reader = buffer_of(stream_of(self._stream)).deliver(self._read, holds_back=False, most_bytes=most_bytes)
        writer, logins = in_trio(self._write), in_trio(self._relay.run)
        try:
            await asyncio.wait({reader, writer}, return_when=asyncio.FIRST_COMPLETED)
            if not reader.done():
                writer.result()
                raise ShuttingDownError.of_node()
            reader.result()
        finally:
            self._relay.close()
            for task in reader, writer, logins:
                task.cancel()
            await asyncio.gather(reader, writer, logins, return_exceptions=True)

    def _read(self, data: bytes) -> None:
        batch = (
            only_value(SESSION_BATCH, memoryview(data)) if len(data) > LONG_BYTES else only_value(SESSION_BATCH, data)
        )
        batch, branches = batch or MessageCodec().decode(data, SessionFrame).batch, self._relay.branches
        self._relay.submit(self._codec.decode(batch if branches is None else branches.route(batch)))

    async def _write(self) -> None:
        with self._writing:
            await self._relay.serve(self._write_waiting)

    def _write_waiting(self) -> Wait | None:
        relay = self._relay
        items = self._codec.encode(relay.take_replies())
        if relay.branches is not None:
            items += relay.branches.take()
        if self._is_limited and relay.has_admitted:
            buffer_of(stream_of(self._stream)).allow(MAX_MESSAGE_BYTES)
            self._is_limited = False
        if relay.has_facts or sum(map(len, items)) > LONG_BYTES:
            return partial(self._write_slowly, items, *relay.take_facts())
        if items and not self._sender.send_nowait(pack_batch(items)):
            return partial(self._write_slowly, items, None, None)
        if relay.is_closed:
            self._writing.cancel()
        return None

    async def _write_slowly(
        self, items: list[bytes], members: KnownMembers | None, identity: ClusterIdentity | None
    ) -> None:
        stream = stream_of(self._stream)
        if identity is not None:
            pong, ancestors = pack_batch([items.pop(0)]), list(identity.ancestors)
            frame = SessionFrame(batch=pong, identity=identity.id, ancestors=ancestors)
            await in_asyncio(self._stream.send_message(frame))
        while items and max(map(len, items)) > LONG_BYTES:
            await in_asyncio(send_long(stream, SESSION_BATCH, pack_batch((b"",)), items.pop(0)))
        for batch in pack_batches(items):
            if not self._sender.send_nowait(batch):
                await in_asyncio(self._stream.send_message(SessionFrame(batch=batch)))
        if members is not None:  # The first frame must have the `Pong`.
            await in_asyncio(self._stream.send_message(_members_frame(members)))
