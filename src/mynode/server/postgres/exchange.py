"""Receives requests from one client, and sends the replies."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Final, Protocol

import trio

from mynode.base.errors import ShuttingDownError
from mynode.loop.driver import Driver, in_task
from mynode.loop.sockets import READ_BYTES
from mynode.server.postgres.kept_memory import Share
from mynode.server.postgres.replies import notice
from mynode.server.postgres.requests import Bind, Close, CopyData, Flush, Parse, Request, RequestReader, Sync
from mynode.session.api import Notice

SEND_BYTES: Final = 64 * 1024
READ_AT_ONCE: Final = 1_000
"""A request can be just a few bytes long, so parsing all that arrive together could take too long."""
_SENT_ALONE_BYTES: Final = 8_000
"""libpq sends a request of about this size before it writes the next one."""


class Line(Protocol):
    """The connection to a client, whose methods never wait; see `mynode.loop.sockets.PolledSocket`."""

    unsent_bytes: int

    def write(self, data: bytes | bytearray) -> None:
        """Send the data, now or later."""

    def pause_reading(self) -> None:
        """Deliver no more for now."""

    def resume_reading(self) -> None:
        """Deliver what arrives."""


class Exchange:
    """Returns the requests in order, and collects the replies. It is the `Receiver` of its line.

    The replies are sent when no request is left, or when they have more than `SEND_BYTES`.

    Args:
        reader: has the bytes that have arrived with the start-up.
        share: counts the memory that the client keeps.

    Attributes:
        line: must be set before the first request is taken.
        requests: those that have been read, and not taken yet.
        replies: the bytes to send. Append replies here.
        arrived: the bytes that have not been read yet.
        needs_care: false if it is enough to write the `replies`, wait for bytes and `read` them. Otherwise, call
            `receive`.

    Invariant: the line is paused once more than `READ_BYTES` wait that nobody has asked for yet.
    """

    __slots__ = (
        "_driver",
        "_has_left",
        "_is_broken",
        "_is_paused",
        "_is_stopping",
        "_reader",
        "_unasked",
        "arrived",
        "line",
        "needs_care",
        "replies",
        "requests",
        "share",
    )  # fmt: skip

    line: Line

    def __init__(self, driver: Driver, reader: RequestReader, share: Share) -> None:
        self._driver, self._reader, self.share = driver, reader, share
        self.requests: deque[Request] = deque()
        self.replies = bytearray()
        self._unasked: Callable[[], bytes] | None = None
        self.arrived = b""
        self._is_paused = self.needs_care = True
        self._has_left = self._is_broken = self._is_stopping = False

    # --- for the line and the server ----------------------------------------------------------------------------------

    def data_received(self, data: bytes) -> None:
        """See `Receiver`."""
        self.arrived += data
        if len(self.arrived) > READ_BYTES:
            self._is_paused = self.needs_care = True
            self.line.pause_reading()
        self._driver.go_on()

    def drained(self) -> None:
        """See `Receiver`."""
        self._driver.wake()

    def ended(self, error: OSError | None) -> None:
        """See `Receiver`. As in PostgreSQL, the requests that have arrived are carried out all the same."""
        self._has_left = self.needs_care = True
        self._is_broken |= error is not None
        self._driver.wake()

    def stop(self) -> None:
        """Read no more from the client. Requests that have been read are still answered."""
        self._is_stopping = self.needs_care = True
        self._driver.wake()

    def check_running(self) -> None:
        """Raises `ShuttingDownError` after `stop`."""
        if self._is_stopping:
            raise ShuttingDownError.of_node()

    # --- requests -----------------------------------------------------------------------------------------------------

    async def receive(self) -> bool:
        """Send the replies, and wait until there are `requests`. Returns False if the client has left instead.

        Raises `SynchronizationLostError`, `ShuttingDownError`, and the error of `flush`.
        """
        if self.replies or self.line.unsent_bytes:
            await self.flush()
        if self._reader.buffer and self._take(self._reader.requests(b"", READ_AT_ONCE)):
            await in_task(trio.lowlevel.checkpoint)
            return True
        while await self._prepare_to_wait():
            if not self.arrived:
                await self._driver.wait()
            if self.arrived and not self._is_stopping and self.read():
                return True
        return bool(self.requests)

    async def _prepare_to_wait(self) -> bool:
        """Returns whether anything has arrived or can still arrive."""
        self.check_running()
        while not self.arrived and self._unasked is not None and (data := self._unasked()):
            await self.send(data)
            self.check_running()
        if self._is_paused and not (self._has_left or self.arrived):
            self._is_paused = False
            self.line.resume_reading()
        self._look()
        return not self._has_left or bool(self.arrived)

    def tell_unasked(self, unasked: Callable[[], bytes] | None) -> None:
        """While the client listens, this function returns the bytes to send although it has not asked for them."""
        self._unasked, self.needs_care = unasked, True

    def _look(self) -> None:
        is_unusual = self._is_paused or self._has_left or self._is_stopping or self._unasked is not None
        self.needs_care = is_unusual or not self._reader.is_between_requests

    def read(self) -> bool:
        """Make requests of what has `arrived`. Returns whether one can be taken."""
        data, self.arrived = self.arrived, b""
        found = self._reader.requests(data, READ_AT_ONCE)
        if len(found) > 1 and not (self.needs_care or self._reader.buffer):
            self.requests += found
            return True
        return self._take(found)

    def _take(self, found: list[Request]) -> bool:
        """A long `Parse` waits for the next byte: unless a `Bind` follows, it costs a plan of its own."""
        reader, share, requests = self._reader, self.share, self.requests
        requests += found
        if self.needs_care or not reader.is_between_requests:
            self._look()
            share.incomplete_bytes = len(reader.buffer)
            if share.incomplete_bytes > READ_BYTES:
                share.memory.check()
        if len(requests) == 1 and type(last := requests[0]) is Parse:
            return len(last.sql) + 4 * len(last.parameter_types) < _SENT_ALONE_BYTES or not reader.is_between_requests
        return len(requests) > 0

    async def next_request(self) -> Request | None:
        """The next request; None if the client has left. Raises the errors of `receive`."""
        return self.requests.popleft() if self.requests or await self.receive() else None

    @property
    def is_between_requests(self) -> bool:
        """Whether no part of a further request has been read."""
        return self._reader.is_between_requests

    def more_copy_data(self) -> Iterator[bytes]:
        """Take the pieces of data that follow, as far as they have arrived."""
        while self.requests and isinstance(request := self.requests[0], CopyData):
            self.requests.popleft()
            yield request.data

    def peek(self) -> Request | None:
        """The next request, if it has already arrived."""
        return self.requests[0] if self.requests else None

    def bind_follows(self) -> bool:
        """Whether the client has begun to send a `Bind` after this request."""
        return isinstance(self.requests[0], Bind) if self.requests else self._reader.is_at_bind

    def sync_follows(self) -> bool:
        """Whether the client has already sent a `Sync` after this request.

        Then no other statement can join its transaction.
        """
        for request in self.requests:
            if type(request) is Sync:
                return True
            if type(request) is not Close and type(request) is not Flush:
                break
        return False

    # --- replies ------------------------------------------------------------------------------------------------------

    def tell(self, notices: Iterable[Notice]) -> None:
        """Append these notices to the replies."""
        for each in notices:
            self.replies += notice(each)

    async def flush(self) -> None:
        """Send all replies, and wait while the client does not read. Raises `trio.BrokenResourceError`."""
        data, self.replies = self.replies, bytearray()
        self.line.write(data)
        while self.line.unsent_bytes and not self._is_broken:
            await self._driver.wait()
        if self._is_broken:
            raise trio.BrokenResourceError("the client has gone")

    async def send(self, data: bytes | bytearray) -> None:
        """Like `flush`, with these replies."""
        self.replies += data
        await self.flush()

    async def flush_if_large(self) -> None:
        """Send the replies if there are many."""
        if len(self.replies) > SEND_BYTES:
            await self.flush()
