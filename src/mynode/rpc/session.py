"""`SqlService.Session`: a client's stream, which carries many SQL sessions."""

from __future__ import annotations

import asyncio
from operator import attrgetter
from typing import Final

from grpclib.server import Stream

from mynode.actors.plumbing.ports import ClientConnection
from mynode.base.errors import ShuttingDownError
from mynode.base.limits import LONG_BYTES, MAX_MESSAGE_BYTES
from mynode.rpc.bridge import in_asyncio, in_trio
from mynode.rpc.direct import buffer_of, send_long, send_nowait
from mynode.rpc.generated.mynode.v1 import SessionFrame
from mynode.rpc.internals import stream_of
from mynode.rpc.protobuf import SESSION_BATCH, MessageCodec, ProtoMessage, delimited, only_value
from mynode.rpc.session_codec import decode_requests, encode_replies, pack_batch, pack_batches
from mynode.session.api import KnownMembers, StatementRequest

_ending: Final = attrgetter("completion", "error")
"""A final reply has one of these."""


def members_frame(members: KnownMembers) -> SessionFrame:
    """The frame that tells a client of the members."""
    voters, replicas = list(members.addresses), list(members.replicas)
    return SessionFrame(members=voters, members_index=members.index, replicas=replicas, leader=members.leader)


class SessionCall:
    """Carries frames between a stream and its `ClientConnection`.

    Frames are read directly in asyncio's callback. A Trio task writes, because replies come from Trio. If the client
    does not read, the writer waits and does not call `replies`, so its sessions wait too.

    Invariant: `_unanswered` is the number of received statements whose final reply is not sent yet.
    """

    def __init__(self, stream: Stream[SessionFrame, ProtoMessage], connection: ClientConnection) -> None:
        self._stream = stream
        self._connection = connection
        self._codec = MessageCodec()
        self._unanswered = 0
        self._reads_on = True
        self._stop = asyncio.get_running_loop().create_future()

    def stop(self) -> None:
        """Accept no more requests. `run` ends once the running ones are answered."""
        if not self._stop.done():
            self._stop.set_result(None)

    async def run(self) -> None:
        """Run until the client has ended its side and has all replies, or until `stop`.

        Raises:
            ShuttingDownError: the node is stopping, or has closed the connection because the client does not read.
            ProtocolViolationError: the client sent an invalid frame.
        """
        try:
            await self._stream.send_initial_metadata()
        except BaseException:  # The client has left during its login.
            self._connection.close()
            raise
        reader = buffer_of(stream_of(self._stream)).deliver(self._read, holds_back=False, most_bytes=MAX_MESSAGE_BYTES)
        writer = in_trio(self._write)
        try:
            await asyncio.wait({reader, writer, self._stop}, return_when=asyncio.FIRST_COMPLETED)
            self._reads_on = False
            client_ended = reader.done()
            if client_ended:
                reader.result()
            else:
                reader.cancel()
            if self._unanswered:
                await asyncio.wait({writer})
            if writer.done():
                writer.result()
            if not client_ended or self._unanswered:
                raise ShuttingDownError.of_node()
        finally:
            self._connection.close()
            reader.cancel()
            writer.cancel()
            await asyncio.gather(reader, writer, return_exceptions=True)

    def _read(self, data: bytes) -> None:
        is_long = len(data) > LONG_BYTES
        batch = only_value(SESSION_BATCH, memoryview(data)) if is_long else only_value(SESSION_BATCH, data)
        requests = decode_requests(batch or self._codec.decode(data, SessionFrame).batch)
        self._unanswered += list(map(type, requests)).count(StatementRequest)
        self._connection.submit(requests)

    async def _write(self) -> None:
        while self._reads_on or self._unanswered:
            replies = await self._connection.replies()
            members = self._connection.take_members()
            if members is not None:
                await in_asyncio(self._stream.send_message(members_frame(members)))
            elif not replies:
                return
            items, finals = encode_replies(replies), sum(map(any, map(_ending, replies)))
            del replies
            if items and max(map(len, items)) > LONG_BYTES:
                await self._send_long(items)
            for batch in pack_batches(items):
                if not send_nowait(stream_of(self._stream), delimited(SESSION_BATCH, batch)):
                    await in_asyncio(self._stream.send_message(SessionFrame(batch=batch)))
            self._unanswered -= finals

    async def _send_long(self, items: list[bytes]) -> None:
        """Send each item as a batch of its own, and remove it from the list."""
        while items:
            await in_asyncio(send_long(stream_of(self._stream), SESSION_BATCH, pack_batch((b"",)), items.pop(0)))
