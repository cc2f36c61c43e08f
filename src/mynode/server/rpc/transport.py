"""asyncio's transport for a `PolledSocket`, with or without TLS.

The standard library's transports need a pass through their loop for each read, and several more calls for TLS.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from contextlib import suppress
from contextvars import copy_context
from typing import Any, Final

from mynode.base.limits import MIB
from mynode.loop.poller import Poller
from mynode.loop.sockets import PolledSocket
from mynode.loop.tls import Tls

HANDSHAKE_TIMEOUT_S: Final = 10.0
WRITE_BUFFER_BYTES: Final = 1 * MIB
"""Writers wait while more than this many bytes are unsent."""


class PolledTransport(asyncio.Transport):
    """Owns its socket. The poller calls the protocol's `data_received`, outside asyncio's loop.

    Args:
        waiter: gets its result once the protocol has the connection, or else the error of TLS's handshake.

    Attributes:
        is_writable: whether it is open, and not too much is unsent.

    Invariant: the protocol gets `connection_lost` once, and only after `connection_made`.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        poller: Poller,
        connection: socket.socket,
        protocol: asyncio.Protocol,
        waiter: asyncio.Future[None],
        tls: Tls | None,
    ) -> None:
        super().__init__({"socket": connection, "ssl_object": None if tls is None else tls.connection})
        self._names: dict[str, object] = {"sockname": connection.getsockname()}
        with suppress(OSError):  # The other side has left already, which the first read reports.
            self._names["peername"] = connection.getpeername()
        self._loop, self._connection, self._protocol, self._waiter, self._tls = loop, connection, protocol, waiter, tls
        self._socket = PolledSocket(poller, connection, self)
        self._in_context = copy_context().run
        """The tasks that the protocol creates inherit this context, as with asyncio's own transports."""
        self._handshake: asyncio.TimerHandle | None = None
        self._is_made = self._is_closing = self._is_closed = self.is_writable = False
        loop.call_soon(self._begin)

    def _begin(self) -> None:
        if self._is_closing:
            return
        self._socket.resume_reading()
        if self._tls is None:
            self._make()
        else:
            too_slow = ConnectionAbortedError(f"the TLS handshake took more than {HANDSHAKE_TIMEOUT_S:g} s")
            self._handshake = self._loop.call_later(HANDSHAKE_TIMEOUT_S, self.ended, too_slow)
            self._shake_hands(self._tls, b"")

    def _shake_hands(self, tls: Tls, received: bytes) -> None:
        try:
            is_done = tls.shake_hands(received)
        except ssl.SSLError as error:
            self._socket.write(tls.encrypt(b""))  # the alert
            return self.ended(error.with_traceback(None))
        self._socket.write(tls.encrypt(b""))
        if is_done:
            self._socket.tls = tls
            self._socket.pause_reading()
            self._loop.call_soon(self._make)

    def _make(self) -> None:
        if self._is_closing:
            return
        if self._handshake is not None:
            self._handshake.cancel()
        self._is_made = self.is_writable = True
        self._protocol.connection_made(self)
        if not self._waiter.done():
            self._waiter.set_result(None)
        if self._tls is not None and not self._is_closing:
            self._socket.resume_reading()

    # --- for the socket -----------------------------------------------------------------------------------------------

    def data_received(self, data: bytes) -> None:
        """See `Receiver`."""
        if self._is_made:
            self._in_context(self._protocol.data_received, data)
        elif self._tls is not None:
            self._shake_hands(self._tls, data)

    def drained(self) -> None:
        """See `Receiver`."""
        if self._is_closing:
            self.abort()
        elif self._is_made and not self.is_writable:
            self.is_writable = True
            self._protocol.resume_writing()

    def ended(self, error: OSError | None) -> None:
        """See `Receiver`."""
        if not (self._is_made or self._waiter.done()):
            self._waiter.set_exception(error or ConnectionResetError("the other side left during the TLS handshake"))
        if error is None:
            self.close()
        else:
            self._close_now(error)

    # --- for the protocol ---------------------------------------------------------------------------------------------

    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Send the data, which must not change afterwards. Once the transport is closing, it is dropped."""
        if not self._is_closing:
            self._socket.write(data)
            if self._socket.unsent_bytes > WRITE_BUFFER_BYTES and self.is_writable:
                self.is_writable = False
                self._protocol.pause_writing()

    def get_write_buffer_size(self) -> int:
        """How many bytes are unsent."""
        return self._socket.unsent_bytes

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        """`socket`, `sockname`, `peername` or `ssl_object`."""
        return self._names.get(name) or super().get_extra_info(name, default)

    def is_closing(self) -> bool:
        """Whether it is closed, or only sends what is left."""
        return self._is_closing

    def close(self) -> None:
        """Read no more, and close the connection once all is sent."""
        if not self._is_closing:
            self._is_closing, self.is_writable = True, False
            self._socket.pause_reading()
            if self._socket.tls is not None:
                self._socket.tls.close()
                self._socket.write(b"")
            if not (self._socket.unsent and self._is_made):
                self.abort()

    def abort(self) -> None:
        """Close the connection at once; unsent bytes are lost."""
        self._close_now(None)

    def _close_now(self, error: OSError | None) -> None:
        if not self._is_closed:
            self._is_closing, self._is_closed, self.is_writable = True, True, False
            self._socket.stop()
            if self._handshake is not None:
                self._handshake.cancel()
            self._loop.call_soon(self._lose, error)

    def _lose(self, error: OSError | None) -> None:
        """A cycle with the protocol or the socket would keep the connection's memory."""
        protocol = self._protocol
        del self._protocol, self._waiter
        self._socket.release()
        try:
            if self._is_made:
                protocol.connection_lost(error)
        finally:
            self._connection.close()
