"""Receives requests from one client, and sends the replies."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Final, Protocol

import trio

from mynode.base.errors import ShuttingDownError
from mynode.postgres.client_stream import RECEIVE_BYTES, ClientStream
from mynode.postgres.kept_memory import Share
from mynode.postgres.replies import notice
from mynode.postgres.requests import Bind, Close, CopyData, Flush, Parse, Request, RequestReader, Sync
from mynode.session.api import Notice

SEND_BYTES: Final = 64 * 1024
READ_AT_ONCE: Final = 1_000
"""A request can be just a few bytes long, so parsing all that arrive together could take too long."""
ANSWERED_AT_ONCE: Final = 64
"""After this many requests, other tasks run."""
_SENT_ALONE_BYTES: Final = 8_000
"""libpq sends a request of about this size before it writes the next one."""


class ByteStream(Protocol):
    """A connected socket, such as `trio.SocketStream`."""

    async def receive_some(self, max_bytes: int = RECEIVE_BYTES) -> bytes | bytearray:
        """The next bytes; empty at the end of the stream."""

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Send all of these bytes."""


class Exchange:
    """Returns the requests in order, and collects the replies. They are sent when no request is left, or when they have
    more than `SEND_BYTES`.

    Args:
        stream: the connection, after its start-up.
        reader: has the bytes that have arrived with the start-up.
        share: counts the memory that the client keeps.

    Attributes:
        replies: the bytes to send. Append replies here.
        unasked: while the client listens, returns the bytes to send although it has not asked for them.
        recall: while another task reads from the client, asks it to stop that.
        scope: the client is served within this scope, so that `stop` can end the wait for a request.
    """

    __slots__ = (
        "_is_idle",
        "_is_stopping",
        "_reader",
        "_requests",
        "_stream",
        "_taken",
        "_waiting",
        "recall",
        "replies",
        "scope",
        "share",
        "unasked",
    )

    def __init__(self, stream: ByteStream, reader: RequestReader, share: Share) -> None:
        self.share = share
        self._taken = 0
        self._stream = stream
        self._reader = reader
        self._requests: deque[Request] = deque()
        self.replies = bytearray()
        self.scope = trio.CancelScope()
        self._is_idle = self._is_stopping = False
        self._waiting: trio.CancelScope | None = None
        self.unasked: Callable[[], bytes] | None = None
        self.recall: Callable[[], None] | None = None

    def tell(self, notices: Iterable[Notice]) -> None:
        """Append these notices to the replies."""
        for each in notices:
            self.replies += notice(each)

    def wake(self) -> None:
        """Call `unasked` soon, if the client is idle."""
        if self._waiting is not None:
            self._waiting.cancel()
        if self.recall is not None:
            self.recall()

    async def _receive_or_wake(self, unasked: Callable[[], bytes]) -> bytes | bytearray | None:
        """The client's next bytes; None if there is something to send first."""
        self.replies += unasked()
        if not self.replies:
            with trio.CancelScope() as self._waiting:
                return await self._stream.receive_some(RECEIVE_BYTES)
        return None

    def stop(self) -> None:
        """Read no more from the client. Requests that have been read are still answered."""
        self._is_stopping = True
        if self._is_idle:
            self.scope.cancel()
        self.wake()

    def check_running(self) -> None:
        """Raises `ShuttingDownError` after `stop`."""
        if self._is_stopping:
            raise ShuttingDownError.of_node()

    async def next_request(self) -> Request | None:
        """The next request; None if the client has left. Raises `SynchronizationLostError`, `ShuttingDownError`."""
        while not self._has_next():
            await self.flush()
            self._requests.extend(islice(self._reader.requests(), READ_AT_ONCE))
            self.share.incomplete_bytes = self._reader.waiting_bytes
            if self._has_next():
                break
            if self.share.incomplete_bytes > RECEIVE_BYTES:
                self.share.memory.check()
            data = await self.receive()
            if data is None:
                continue
            if not data:
                return None
            self._reader.feed(data)
        self._taken += 1
        if self._taken % ANSWERED_AT_ONCE == 0:
            await trio.lowlevel.checkpoint()
        return self._requests.popleft()

    def _has_next(self) -> bool:
        """A long `Parse` waits for the next byte: unless a `Bind` follows, it costs a plan of its own."""
        if len(self._requests) == 1 and isinstance(last := self._requests[0], Parse):
            is_short = len(last.sql) + 4 * len(last.parameter_types) < _SENT_ALONE_BYTES
            return is_short or not self._reader.is_between_requests
        return bool(self._requests)

    @property
    def is_drained(self) -> bool:
        """Whether everything that has arrived was taken as a request, and more may be read."""
        return not (self._requests or self._is_stopping) and self._reader.is_between_requests

    @property
    def socket(self) -> ClientStream | None:
        """The stream, if it can be polled."""
        return self._stream if isinstance(self._stream, ClientStream) and self._stream.descriptor >= 0 else None

    async def receive(self) -> bytes | bytearray | None:
        """The next bytes; empty if the client has left, None if there are replies. Raises `ShuttingDownError`."""
        self.check_running()
        self._is_idle = True
        unasked = self.unasked
        data = await (self._stream.receive_some(RECEIVE_BYTES) if unasked is None else self._receive_or_wake(unasked))
        self._is_idle = False
        return data

    def put_back(self, data: bytes | bytearray) -> None:
        """Let `next_request` read bytes that were received in another way."""
        self._reader.feed(data)
        self._requests.extend(islice(self._reader.requests(), READ_AT_ONCE))
        self.share.incomplete_bytes = self._reader.waiting_bytes

    def more_copy_data(self) -> Iterator[bytes]:
        """Take the pieces of data that follow, as far as they have arrived."""
        while self._requests and isinstance(request := self._requests[0], CopyData):
            self._requests.popleft()
            yield request.data

    def peek(self) -> Request | None:
        """The next request, if it has already arrived."""
        return self._requests[0] if self._requests else None

    def bind_follows(self) -> bool:
        """Whether the client has begun to send a `Bind` after this request."""
        return isinstance(self._requests[0], Bind) if self._requests else self._reader.is_at_bind

    def sync_follows(self) -> bool:
        """Whether the client has already sent a `Sync` after this request.

        Then no other statement can join its transaction.
        """
        for request in self._requests:
            if not isinstance(request, (Close, Flush)):
                return isinstance(request, Sync)
        return False

    async def flush(self) -> None:
        """Send all replies."""
        if self.replies:
            data, self.replies = self.replies, bytearray()
            await self._stream.send_all(data)

    async def send(self, data: bytes | bytearray) -> None:
        """Send this at once. While there are no `replies`, another task may wait in `next_request` meanwhile."""
        await self._stream.send_all(data)

    async def flush_if_large(self) -> None:
        """Send the replies if there are many."""
        if len(self.replies) > SEND_BYTES:
            await self.flush()
