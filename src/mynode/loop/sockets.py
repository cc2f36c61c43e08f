"""A connected socket that never waits: the poller hands it what arrives, and sends what did not fit."""

from __future__ import annotations

import socket
from collections import deque
from typing import Final, Protocol

from mynode.base.limits import KIB
from mynode.loop.poller import READABLE, WRITABLE, Poller
from mynode.loop.tls import Tls

READ_BYTES: Final = 64 * KIB
"""With more, malloc maps and unmaps memory for each read."""


class Receiver(Protocol):
    """The user of a `PolledSocket`. The poller calls these methods, and so can `resume_reading`."""

    def data_received(self, data: bytes) -> None:
        """These bytes have arrived."""

    def drained(self) -> None:
        """Bytes that had to wait have been sent, and none are left."""

    def ended(self, error: OSError | None) -> None:
        """Nothing more will arrive. With an error, nothing more can be sent either."""


class PolledSocket:
    """It does not own the socket. Call `stop` before that is closed, or used in another way.

    Attributes:
        tls: encrypts all that is written, and decrypts all that is read. It can be set at any time.
        unsent, unsent_bytes: what waits because the other side reads too slowly. It is encrypted already.

    Invariant: the poller watches for room exactly while something is unsent, unless the socket is stopped.
    """

    __slots__ = (
        "_descriptor", "_is_stopped", "_poller", "_receiver", "_recv", "_send", "tls", "unsent", "unsent_bytes",
    )  # fmt: skip

    def __init__(self, poller: Poller, connection: socket.socket, receiver: Receiver, tls: Tls | None = None) -> None:
        self._poller, self._receiver, self.tls = poller, receiver, tls
        self._descriptor, self._recv, self._send = connection.fileno(), connection.recv, connection.send
        self.unsent: deque[bytes | bytearray | memoryview] = deque()
        self.unsent_bytes = 0
        self._is_stopped = False

    def resume_reading(self) -> None:
        """Begin to receive, or go on."""
        if not self._is_stopped:
            self._poller.watch(self._descriptor, READABLE, self._read)
            if self.tls is not None:
                self._decrypt(self.tls, b"")  # Data may have arrived with the handshake.

    def pause_reading(self) -> None:
        """Leave what arrives to the operating system, and so make the other side wait."""
        if not self._is_stopped:
            self._poller.forget(self._descriptor, READABLE)

    def stop(self) -> None:
        """Neither read nor write any more. What is `unsent` stays."""
        if not self._is_stopped:
            self._is_stopped = True
            self._poller.forget(self._descriptor, READABLE)
            self._poller.forget(self._descriptor, WRITABLE)

    def release(self) -> None:
        """After `stop`: drop what is unsent, and the receiver, with which the socket forms a cycle."""
        self.unsent.clear()
        self.unsent_bytes = 0
        del self._receiver

    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Send the data, which must not change afterwards. If the connection is broken, `ended` follows."""
        if self.tls is not None:
            data = self.tls.encrypt(data)
        if not (self.unsent or self._is_stopped):
            try:
                if (sent := self._send(data)) == len(data):
                    return
            except OSError:  # If it is more than a lack of room, `_write_unsent` meets it again.
                sent = 0
            data = memoryview(data)[sent:]
            self._poller.watch(self._descriptor, WRITABLE, self._write_unsent)
        self.unsent.append(data)
        self.unsent_bytes += len(data)

    def _read(self) -> None:
        try:
            data = self._recv(READ_BYTES)
        except BlockingIOError:
            return None
        except OSError as error:
            return self._break(error)
        if not data:
            self._end()
        elif (tls := self.tls) is None:
            self._receiver.data_received(data)
        else:
            self._decrypt(tls, data)

    def _decrypt(self, tls: Tls, received: bytes) -> None:
        if data := tls.decrypt(received):
            self._receiver.data_received(data)
        if tls.has_ended and not self._is_stopped:
            self._end()

    def _write_unsent(self) -> None:
        unsent = self.unsent
        try:
            while unsent:
                self.unsent_bytes -= (sent := self._send(unsent[0]))
                if sent < len(unsent[0]):
                    unsent[0] = memoryview(unsent[0])[sent:]
                    return None
                unsent.popleft()
        except BlockingIOError:
            return None
        except OSError as error:
            return self._break(error)
        self._poller.forget(self._descriptor, WRITABLE)
        self._receiver.drained()

    def _end(self) -> None:
        self.pause_reading()
        self._receiver.ended(None)

    def _break(self, error: OSError) -> None:
        self.stop()
        self.unsent.clear()
        self.unsent_bytes = 0
        self._receiver.ended(error.with_traceback(None))
