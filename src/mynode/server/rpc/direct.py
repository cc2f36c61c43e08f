"""Delivers the messages of a stream directly in the callback of the socket that received them.

grpclib wakes an asyncio task twice per message, for its length and for its bytes. That takes about as long as the
rest of the work for a message. Here, the bytes of a stream go to a function that never waits.

A gRPC message consists of a byte that is 1 if it is compressed (which this server does not offer), its length as 4
bytes, big-endian, and its bytes.

Messages travel in DATA frames of HTTP/2 (RFC 9113, section 6.1): 3 bytes of length, the type 0, a byte of flags, a
stream id of 4 bytes, and the data. h2 takes longer for a frame than Raft takes for the message in it. So frames
without flags are read and written here, and h2 only counts their bytes. So is the answer to a unary call, whose
headers never differ. All other frames take the usual path.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from struct import Struct
from typing import Any, Final

from grpclib.const import Status
from grpclib.exceptions import GRPCError
from grpclib.protocol import Connection, EventsProcessor, Stream
from grpclib.server import Stream as ServerCall

from mynode.base.invariant import unreachable
from mynode.base.limits import KIB, LONG_BYTES, MAX_REQUEST_FRAME_BYTES
from mynode.server.rpc.internals import count_answer, count_received, count_sent, http2_of, stream_of, transport_of
from mynode.server.rpc.protobuf import DELIMITED, field_tag, varint
from mynode.server.rpc.transport import PolledTransport

PREFIX: Final = Struct(">?I")
_pack_prefix: Final = PREFIX.pack
_SHORT_HEAD: Final = Struct(">IBI?IBB").pack
_LONGER_HEAD: Final = Struct(">IBI?IBBB").pack
"""The header of a frame, the prefix of its message, and the tag and the length of that message's only field."""
_FRAME: Final = Struct(">IBI")
"""The header of a frame: 256 * length + type, flags, stream id."""
_HEADERS: Final = 1
_END_STREAM: Final = 1
_END_HEADERS: Final = 4
"""The type of a frame, and two flags."""
_OK_HEADERS: Final = b"\x88\x0f\x10\x16application/grpc+proto"
_OK_TRAILERS: Final = b"\x00\x0bgrpc-status\x010"
"""`:status: 200`, `content-type` and `grpc-status: 0`, in the forms of HPACK that change no table (RFC 7541, 6.2.2)."""
ACKNOWLEDGED_AT_ONCE: Final = 16 * KIB
"""Received bytes are acknowledged in steps of this size: small enough that the unacknowledged rest of all streams of a
connection, 100 at most, never fills its window."""


def check_size(size: int, most: int = MAX_REQUEST_FRAME_BYTES) -> None:
    """Raise `GRPCError` if a message is too long. Checked with its announced length, before any of it is stored."""
    if size > most:
        raise GRPCError(Status.RESOURCE_EXHAUSTED, f"a message of {size} bytes exceeds the limit of {most}")


class DirectBuffer:
    """The received bytes of a stream. It replaces grpclib's buffer, and works like it until `deliver` is called.

    Invariants:
    - `_data` holds the bytes that were neither read nor delivered. After `deliver`, this is an incomplete message,
      which is examined again only when it has `_wanted` bytes. So a message in tiny pieces takes no more work than a
      whole one.
    - Received bytes are either acknowledged, so that the other side may send more, or counted in `_unacknowledged`.
    - `_kept` is the length of `_data`, as reported to `keep`.
    - Bytes that arrive after the end or the error of a delivery are dropped.
    """

    def __init__(self, acknowledge: Callable[[int], None], keep: Callable[[int], None] = lambda _: None) -> None:
        """`keep` is called with each change of the number of bytes stored here."""
        self._acknowledge = acknowledge
        self._keep = keep
        self._kept = 0
        self._data = bytearray()
        self._wanted = PREFIX.size
        self._unacknowledged = 0
        self._has_ended = False
        self._changed = asyncio.Event()
        self._take: Callable[[bytes], None] | None = None
        self._holds_back = False
        self._is_taken = True
        """Whether the reader has taken all complete messages. Then one that is longer than the window may come."""
        self._most_bytes = MAX_REQUEST_FRAME_BYTES
        self._end: asyncio.Future[None] | None = None

    # --- called by grpclib ----------------------------------------------------------------------------------------

    def add(self, data: bytes, ack_size: int) -> None:
        """The connection has received these bytes. `ack_size` includes padding."""
        self._unacknowledged += ack_size
        if (take := self._take) is None or (end := self._end) is None:
            self._data += data
            self._changed.set()
        elif not end.done():
            try:
                if (
                    self._data
                    or not 0 <= (size := len(data) - 5) <= self._most_bytes
                    or data[:5] != _pack_prefix(False, size)
                ):
                    self._deliver(data, take)
                else:  # one whole message
                    self._is_taken = False
                    take(data[5:])
            except Exception as error:
                self._data.clear()
                end.set_exception(error)
        if self._data or self._kept:
            self._tell_kept()
        if self._unacknowledged < ACKNOWLEDGED_AT_ONCE or self._end is None:
            return
        if not self._holds_back or self._is_taken or self._end.done():
            self.acknowledge()

    def eof(self) -> None:
        """The other side has ended the stream."""
        self._has_ended = True
        self._changed.set()
        self._finish()

    async def read(self, size: int) -> bytes:
        """The next `size` bytes; empty at the end of the stream. Raises `GRPCError` if the stream ends within them."""
        while len(self._data) < size and not self._has_ended:
            self.acknowledge()
            self._changed.clear()
            await self._changed.wait()
        if 0 < len(self._data) < size:
            raise GRPCError(Status.INVALID_ARGUMENT, "the stream ended within a message")
        data = bytes(self._data[:size])
        del self._data[:size]
        self._tell_kept()
        return data

    def unacked_size(self) -> int:
        """How many received bytes are not acknowledged yet; the caller then acknowledges them."""
        size, self._unacknowledged = self._unacknowledged, 0
        return size

    # --- called by MyNode -----------------------------------------------------------------------------------------

    def deliver(
        self, take: Callable[[bytes], None], *, holds_back: bool, most_bytes: int = MAX_REQUEST_FRAME_BYTES
    ) -> asyncio.Future[None]:
        """From now on, call `take` with each complete message, including those that have arrived already.

        Args:
            take: must not wait. An exception ends the delivery.
            holds_back: acknowledge received bytes only when `acknowledge` is called, so that the flow control of HTTP/2
                limits how many wait.
            most_bytes: the limit for one message.

        Returns: a future that is done when the other side has ended the stream. It fails with the exception of `take`,
            or with a `GRPCError` for invalid messages. Cancelling it ends the delivery.
        """
        self._end = asyncio.get_running_loop().create_future()
        self._take, self._holds_back, self._most_bytes = take, holds_back, most_bytes
        waiting = bytes(self._data)
        self._data.clear()
        self.add(waiting, 0)
        if self._has_ended:
            self._finish()
        return self._end

    def allow(self, most_bytes: int) -> None:
        """Change the limit for one message."""
        self._most_bytes = most_bytes

    def fail(self, error: Exception) -> None:
        """End the delivery with this error, because a delivered message turned out to be invalid later."""
        if self._end is not None and not self._end.done():
            self._end.set_exception(error)

    def acknowledge(self) -> None:
        """Allow the other side to send as many bytes as have arrived, once there are enough for a frame."""
        self._is_taken = True
        if self._unacknowledged >= ACKNOWLEDGED_AT_ONCE:
            self._acknowledge(self.unacked_size())

    def drop(self) -> None:
        """The call has ended: drop the remaining bytes, and their receiver."""
        self._take = None
        self._data.clear()
        self._tell_kept()

    def _tell_kept(self) -> None:
        if len(self._data) != self._kept:
            change, self._kept = len(self._data) - self._kept, len(self._data)
            self._keep(change)

    def _deliver(self, data: bytes, take: Callable[[bytes], None]) -> None:
        if self._data:
            self._data += data
            if len(self._data) < self._wanted:
                return
            if self._wanted > LONG_BYTES:  # A long message is copied only once.
                message, data = (
                    bytes(memoryview(self._data)[PREFIX.size : self._wanted]),
                    bytes(self._data[self._wanted :]),
                )
                self._data.clear()
                self._is_taken = False
                take(message)
            else:
                data = bytes(self._data)
                self._data.clear()
        start, self._wanted = 0, PREFIX.size
        while len(data) - start >= PREFIX.size:
            is_compressed, size = PREFIX.unpack_from(data, start)
            if is_compressed:
                raise GRPCError(Status.UNIMPLEMENTED, "compressed messages are not supported")
            if size > self._most_bytes:
                check_size(size, self._most_bytes)
            end = start + PREFIX.size + size
            if end > len(data):
                self._wanted = end - start
                break
            self._is_taken = False
            take(data[start + PREFIX.size : end])
            start = end
        self._data += data[start:]

    def _finish(self) -> None:
        if self._end is not None and not self._end.done():
            if self._data:
                self._end.set_exception(GRPCError(Status.INVALID_ARGUMENT, "the stream ended within a message"))
            else:
                self._end.set_result(None)


def buffer_of(stream: Stream) -> DirectBuffer:
    """The buffer of a stream, which must belong to one of our connections."""
    buffer = stream.buffer
    return buffer if isinstance(buffer, DirectBuffer) else unreachable("every stream has a `DirectBuffer`")


class PlainFrames:
    """Hands the DATA frames that a connection receives to their streams. A long one goes there piece by piece."""

    __slots__ = ("_http2", "_left", "_processor", "_stream_id")

    def __init__(self, processor: EventsProcessor) -> None:
        self._processor, self._http2 = processor, http2_of(processor.connection)
        self._stream_id = self._left = 0
        """The stream of the last frame, and how many of its bytes have not arrived yet."""

    def receive(self, data: bytes) -> bytes:
        """Take the DATA frames at the beginning of `data`. Returns the rest, which is for h2."""
        start, end = self._continue(data) if self._left else 0, len(data)
        while (body := start + 9) <= end:
            length_and_type, flags, stream_id = _FRAME.unpack_from(data, start)
            size, stream = length_and_type >> 8, self._processor.streams.get(stream_id)
            if length_and_type & 0xFF or flags or stream is None or not count_received(self._http2, stream_id, size):
                break
            if (start := body + size) > end:
                self._stream_id, self._left, size = stream_id, start - end, end - body
            stream.buffer.add(data[body:start], size)
        return data[start:]

    def _continue(self, data: bytes) -> int:
        """Take what belongs to the last frame, and return its length. The stream may have been released meanwhile."""
        size = min(self._left, len(data))
        self._left -= size
        if (stream := self._processor.streams.get(self._stream_id)) is None:
            self._processor.connection.ack(self._stream_id, size)
        else:
            stream.buffer.add(data[:size], size)
        return size


class DirectSender:
    """Sends messages that have only one field of bytes, each in one frame. The stream's headers must be sent."""

    __slots__ = ("_http2", "_id", "_tag", "_transport")

    def __init__(self, stream: Stream, field: int) -> None:
        self._id, self._tag = stream.id or unreachable("the stream is open"), field_tag(field, DELIMITED)
        self._http2 = http2_of(stream.connection)
        transport = transport_of(stream.connection)
        self._transport = transport if isinstance(transport, PolledTransport) else unreachable("the poller serves it")

    def send_nowait(self, value: bytes) -> bool:
        """Returns False, and sends nothing, if that is not possible now. No other message may be half sent."""
        if (size := len(value)) < 0x80:
            head = _SHORT_HEAD((size + 7) << 8, 0, self._id, False, size + 2, self._tag, size)
        elif size < 0x4000:
            head = _LONGER_HEAD((size + 8) << 8, 0, self._id, False, size + 3, self._tag, size & 0x7F | 0x80, size >> 7)
        elif size > self._http2.max_outbound_frame_size:
            return False
        else:
            field = b"%c%b" % (self._tag, varint(size))
            head = _frame_head(self._id, len(field) + size) + field
        if not (self._transport.is_writable and count_sent(self._http2, self._id, len(head) - 9 + size)):
            return False
        self._transport.write(head + value)
        return True


def answer_nowait(call: ServerCall[Any, Any], message: bytes) -> bool:
    """End a unary call that has sent nothing yet, with this message and the status OK, in one write.

    Returns False, and sends nothing, if that is not possible now.
    """
    stream = stream_of(call)
    if stream.id is None or not _is_writable(stream.connection) or not count_answer(call, PREFIX.size + len(message)):
        return False
    headers = _FRAME.pack(len(_OK_HEADERS) << 8 | _HEADERS, _END_HEADERS, stream.id) + _OK_HEADERS
    trailers = _FRAME.pack(len(_OK_TRAILERS) << 8 | _HEADERS, _END_HEADERS | _END_STREAM, stream.id) + _OK_TRAILERS
    transport_of(stream.connection).write(headers + _frame_head(stream.id, len(message)) + message + trailers)
    return True


def _is_writable(connection: Connection) -> bool:
    return not connection.is_closing() and connection.write_ready.is_set()


def _frame_head(stream_id: int, message_bytes: int) -> bytes:
    return _FRAME.pack((PREFIX.size + message_bytes) << 8, 0, stream_id) + PREFIX.pack(False, message_bytes)


async def send_long(stream: Stream, field: int, *parts: bytes) -> None:
    """Send a message that has only this field of bytes, without copying the parts of its value.

    The stream's headers must be sent, and nobody else may send meanwhile.
    """
    size = sum(map(len, parts))
    head = bytes((field_tag(field, DELIMITED),)) + varint(size)
    for part in (PREFIX.pack(False, len(head) + size) + head, *parts):
        await stream.send_data(part)
