"""A client's connection, which can begin unencrypted and then change to TLS."""

from __future__ import annotations

import os
import socket
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

import trio

from mynode.actors.rpc_front.logins import Caller
from mynode.base.errors import ProtocolViolationError
from mynode.base.invariant import invariant
from mynode.base.security.certificates import ServerContext
from mynode.loop.dispatcher import Dispatcher
from mynode.loop.poller import open_poller
from mynode.loop.sockets import PolledSocket, Receiver
from mynode.loop.streams import PumpedStream, pumped
from mynode.loop.tls import Tls

RECEIVE_BYTES: Final = 64 * 1024
GOODBYE_TIMEOUT_S: Final = 0.5
_QUIET_S: Final = 0.02


class ClientStream:
    """A stream over TCP or TLS. `encrypt` switches from the first to the second. It owns the given stream.

    Attributes:
        descriptor: that of the socket; -1 if it is closed, or the stream is of another kind.

    Invariant: `_unsent` is sent before anything else. It is encrypted already.
    """

    __slots__ = ("_is_cut_off", "_stream", "_tls", "_unsent", "descriptor")

    def __init__(self, stream: trio.abc.Stream) -> None:
        self._stream = stream
        self._tls: Tls | None = None
        self._unsent: bytes | bytearray | memoryview = b""
        self._is_cut_off = False
        """Whether a send has not ended. The client would take any further bytes for the rest of it."""
        self.descriptor = stream.socket.fileno() if type(stream) is trio.SocketStream else -1

    async def receive_some(self, max_bytes: int = RECEIVE_BYTES) -> bytes | bytearray:
        """The next data; empty at the end of the stream. With TLS, it can be longer by one record."""
        if (tls := self._tls) is None:
            return await self._receive(max_bytes)
        data = tls.decrypt(b"")  # It may have arrived with the handshake.
        while not (data or tls.has_ended) and (received := await self._receive(max_bytes)):
            data = tls.decrypt(received)
        return data

    async def _receive(self, max_bytes: int = RECEIVE_BYTES) -> bytes | bytearray:
        """Wait before reading: right after a reply, a read would find nothing and waste a system call."""
        if self.descriptor >= 0:
            await trio.lowlevel.wait_readable(self.descriptor)
            with suppress(OSError):  # Trio tries again, and reports a broken connection in its usual way.
                return os.read(self.descriptor, max_bytes)
        return await self._stream.receive_some(max_bytes)

    def _send_nowait(self, data: bytes | bytearray | memoryview) -> bool:
        """Whether the socket has taken all of the data. If not, `_flush` must come next, and sends the rest."""
        if self._tls is not None:
            data = self._tls.encrypt(data)
        try:
            self._unsent = data[os.write(self.descriptor, data) :]
        except OSError:  # as in `_receive`
            self._unsent = data
        return not self._unsent

    async def _flush(self) -> None:
        if self._unsent:
            data, self._unsent, self._is_cut_off = self._unsent, b"", True
            await self._stream.send_all(data)
            self._is_cut_off = False

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Send without a task switch if the socket takes everything at once."""
        if self._unsent:
            await self._flush()
        if not self._send_nowait(data):
            await self._flush()

    @asynccontextmanager
    async def line(self, receiver: Receiver, dispatcher: Dispatcher) -> AsyncIterator[PolledSocket | PumpedStream]:
        """During the block, the connection is a line that hands what arrives to the receiver."""
        if self.descriptor < 0:
            async with pumped(self, receiver, dispatcher) as pumped_line:
                yield pumped_line
            return
        async with open_poller(dispatcher) as poller:
            borrowed = socket.socket(fileno=self.descriptor)
            borrowed.setblocking(False)
            line = PolledSocket(poller, borrowed, receiver, self._tls)
            try:
                yield line
            finally:
                self._is_cut_off = bool(line.unsent_bytes)
                line.stop()
                line.release()
                borrowed.detach()

    async def close(self, last: bytes = b"", *, lingers: bool = False) -> None:
        """Send the last bytes if the client still reads, end TLS with its close_notify, and close the connection.

        This takes at most `GOODBYE_TIMEOUT_S`, and cannot be cancelled. After a cancelled send, nothing is sent.

        Args:
            lingers: whether to discard what the client still sends. Closing with unread bytes resets the connection,
                and then the client can lose replies that were already sent.
        """
        with trio.move_on_after(GOODBYE_TIMEOUT_S, shield=True):
            try:
                with suppress(trio.BrokenResourceError, trio.ClosedResourceError, trio.TooSlowError):
                    if not self._is_cut_off:
                        await self.send_all(last)
                        if self._tls is not None:
                            self._tls.close()
                            await self.send_all(b"")
                    while lingers:
                        with trio.fail_after(_QUIET_S):
                            lingers = bool(await self._receive())
            finally:
                self.descriptor = -1
                await self._stream.aclose()

    @property
    def end_point(self) -> bytes | None:
        """What a login can be bound to (`ServerContext.end_point`); None without TLS."""
        context = None if self._tls is None else self._tls.connection.context
        return context.end_point if isinstance(context, ServerContext) else None

    @property
    def caller(self) -> Caller:
        """What is known about the client."""
        stream, certificate = self._stream, None if self._tls is None else self._tls.connection.getpeercert()
        if not isinstance(stream, trio.SocketStream):
            return Caller("", is_here=True)
        return Caller.of(stream.socket.getpeername(), stream.socket.getsockname(), certificate)

    @property
    def is_encrypted(self) -> bool:
        """Whether this is TLS."""
        return self._tls is not None

    async def encrypt(self, context: ssl.SSLContext, *, nothing_waits: bool = True) -> None:
        """Switch to TLS. `nothing_waits` confirms that no unencrypted data is buffered (CVE-2021-23214).

        Raises `trio.BrokenResourceError` if the handshake fails. Then `close` tells the client why.
        """
        invariant(not self.is_encrypted, "a connection changes to TLS once")
        if not nothing_waits:
            raise ProtocolViolationError("received unencrypted data after SSL request")
        tls = self._tls = Tls(context)
        is_done = False
        while not is_done:
            if not (received := await self._receive()):
                raise trio.BrokenResourceError("the client left during the TLS handshake")
            try:
                is_done = tls.shake_hands(bytes(received))
            except ssl.SSLError as error:
                raise trio.BrokenResourceError from error
            await self.send_all(b"")
