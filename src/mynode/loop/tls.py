"""One side of a TLS connection, without I/O: bytes in, bytes out.

`trio.SSLStream` can only be used by a task, and switches tasks several times for each message. A `ssl.SSLSocket` reads
for as long as a client sends records without data, so that client could stall the node.
"""

from __future__ import annotations

import ssl
from contextlib import suppress
from typing import Final

from mynode.base.log import Log

log = Log(__name__)

_RECORD_BYTES: Final = 16_384
_AT_ONCE_BYTES: Final = 4 * _RECORD_BYTES
"""A `MemoryBIO` never shrinks, so an idle connection would keep the memory of its longest reply."""


class Tls:
    """Only `shake_hands` raises. A later error is logged, and ends the client's data.

    Attributes:
        connection: tells the certificates.
        has_ended: whether no more data will come.

    Invariant: after `decrypt`, only an incomplete record is kept. So more data needs more bytes from the socket.
    """

    __slots__ = ("_incoming", "_is_open", "_outgoing", "connection", "has_ended")

    def __init__(self, context: ssl.SSLContext, server_name: str | None = None) -> None:
        """A client gives the `server_name` that the certificate must have."""
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.connection = context.wrap_bio(self._incoming, self._outgoing, server_name is None, server_name)
        self.has_ended = self._is_open = False

    def shake_hands(self, received: bytes) -> bool:
        """Whether these bytes complete the handshake. `encrypt` returns the answer. Raises `ssl.SSLError`."""
        self._incoming.write(received)
        with suppress(ssl.SSLWantReadError):
            self.connection.do_handshake()
            self._is_open = True
        return self._is_open

    def decrypt(self, received: bytes | bytearray) -> bytes:
        """The data of all records that are complete by now, which may be none."""
        incoming, parts = self._incoming, []
        incoming.write(received)
        try:
            while incoming.pending and not self.has_ended:
                parts.append(part := self.connection.read(_RECORD_BYTES))
                self.has_ended = not part
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError as error:
            self._fail(error)
        return b"".join(parts)

    def encrypt(self, data: bytes | bytearray | memoryview) -> bytes:
        """The bytes to send: messages of TLS itself, such as an alert, and the data if the connection is open."""
        if len(data) > _AT_ONCE_BYTES:
            view, starts = memoryview(data), range(0, len(data), _AT_ONCE_BYTES)
            return b"".join([self.encrypt(view[start : start + _AT_ONCE_BYTES]) for start in starts])
        if data and self._is_open:
            try:
                self.connection.write(data)
            except ssl.SSLError as error:
                self._fail(error)
        return self._outgoing.read()

    def close(self) -> None:
        """Let `encrypt` return the close_notify, without waiting for the client's."""
        if self._is_open:
            self._is_open = False
            with suppress(ssl.SSLError):
                self.connection.unwrap()

    def _fail(self, error: ssl.SSLError) -> None:
        log.info("connection closed", reason=str(error))
        self.has_ended, self._is_open = True, False
