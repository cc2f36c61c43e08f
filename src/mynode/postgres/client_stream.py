"""A client's connection, which can begin unencrypted and then change to TLS."""

from __future__ import annotations

import os
import ssl
from contextlib import suppress
from typing import Final

import trio

from mynode.actors.plumbing.logins import Caller
from mynode.base.errors import ProtocolViolationError
from mynode.base.invariant import invariant
from mynode.base.security.certificates import ServerContext
from mynode.postgres.exchange import RECEIVE_BYTES

GOODBYE_TIMEOUT_S: Final = 0.5
_QUIET_S: Final = 0.02


async def encrypted(stream: trio.abc.Stream, context: ssl.SSLContext) -> trio.SSLStream[trio.abc.Stream]:
    """Wrap the stream in TLS. Raises `trio.BrokenResourceError` if the handshake fails."""
    secured = trio.SSLStream(stream, context, server_side=True)
    await secured.do_handshake()
    return secured


class ClientStream:
    """A `ByteStream` over TCP or TLS. `encrypt` switches from the first to the second."""

    def __init__(self, stream: trio.abc.Stream) -> None:
        self._stream = stream

    async def receive_some(self, max_bytes: int = RECEIVE_BYTES) -> bytes | bytearray:
        """Wait before reading: right after a reply, a read would find nothing and waste a system call."""
        stream = self._stream
        if type(stream) is trio.SocketStream and (descriptor := stream.socket.fileno()) >= 0:
            await trio.lowlevel.wait_readable(descriptor)
            with suppress(OSError):  # Trio tries again, and reports a broken connection in its usual way.
                return os.read(descriptor, max_bytes)
        return await stream.receive_some(max_bytes)

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Send without a task switch if the socket takes everything at once."""
        stream, sent = self._stream, 0
        if type(stream) is trio.SocketStream:
            with suppress(OSError):
                sent = os.write(stream.socket.fileno(), data)
        if sent < len(data):
            await stream.send_all(data[sent:])

    async def close(self, last: bytes = b"", *, lingers: bool = False) -> None:
        """Send the last bytes if the client still reads, end TLS with its close_notify, and close the connection.

        This takes at most `GOODBYE_TIMEOUT_S`, and cannot be cancelled.

        Args:
            lingers: whether to discard what the client still sends. Closing with unread bytes resets the connection,
                and then the client can lose replies that were already sent.
        """
        with trio.move_on_after(GOODBYE_TIMEOUT_S, shield=True):
            async with self._stream:
                with suppress(trio.BrokenResourceError, trio.ClosedResourceError, trio.TooSlowError):
                    await self.send_all(last)
                    while lingers:
                        with trio.fail_after(_QUIET_S):
                            lingers = bool(await self.receive_some())

    @property
    def end_point(self) -> bytes | None:
        """What a login can be bound to (`ServerContext.end_point`); None without TLS."""
        context = self._stream.context if isinstance(self._stream, trio.SSLStream) else None
        return context.end_point if isinstance(context, ServerContext) else None

    @property
    def caller(self) -> Caller:
        """What is known about the client."""
        stream, certificate = self._stream, None
        if isinstance(stream, trio.SSLStream):
            certificate, stream = stream.getpeercert(), stream.transport_stream
        if not isinstance(stream, trio.SocketStream):
            return Caller("", is_here=True)
        return Caller.of(stream.socket.getpeername(), stream.socket.getsockname(), certificate)

    @property
    def descriptor(self) -> int | None:
        """The socket, unless the connection is encrypted."""
        return self._stream.socket.fileno() if type(self._stream) is trio.SocketStream else None

    @property
    def is_encrypted(self) -> bool:
        """Whether this is TLS."""
        return isinstance(self._stream, trio.SSLStream)

    async def encrypt(self, context: ssl.SSLContext, *, nothing_waits: bool) -> None:
        """Switch to TLS. `nothing_waits` confirms that no unencrypted data is buffered (CVE-2021-23214)."""
        invariant(not self.is_encrypted, "a connection changes to TLS once")
        if not nothing_waits:
            raise ProtocolViolationError("received unencrypted data after SSL request")
        self._stream = await encrypted(self._stream, context)
