"""A client's connection inside the node: carries requests from the transport to the sessions, and replies back."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence, Sized
from typing import Final, Protocol

import trio

from mynode.base.errors import MyNodeError, NodeBusyError
from mynode.base.ids import SessionId
from mynode.base.limits import CONNECTION_OUTBOX_PARTS, CONNECTION_OUTBOX_REPLIES, MAX_UNREAD_NOTIFICATION_BYTES
from mynode.relation.roles import SUPERUSER
from mynode.session.api import (
    ClientState,
    ErrorInfo,
    SessionRequest,
    StatementReply,
    StatementRequest,
)
from mynode.session.signals import Signal, size_of
from mynode.values.sizes import has_long_value

REFUSALS: Final = 1_024
"""If a client does not read, at most this many refusals wait; then the connection is closed."""


class Connection(Protocol):
    """A client connection, as the node's sessions use it."""

    user_id: int | None
    """See `Identity.login_id`."""

    client: ClientState

    pid: int
    """The process id of its newest session."""

    overflow: Sized
    """Not empty while the client reads too slowly. Then a reply must wait in `put`."""

    @property
    def user(self) -> str:
        """The authenticated user."""

    async def put(self, reply: StatementReply) -> None:
        """Queue a reply; waits while the client does not read."""

    def post(self, reply: StatementReply) -> None:
        """Queue a final reply without waiting. Its statement must have ended while `overflow` was empty."""

    def refuse(self, request: SessionRequest, error: MyNodeError) -> None:
        """Answer a statement with an error, without passing it to a session."""

    def signal(self, session_id: SessionId, signal: Signal) -> bool:
        """Queue a session's signal, unless it has notifications and too many wait. Returns whether it was queued."""

    def shut(self) -> None:
        """Accept no more replies."""


class Router(Protocol):
    """What a connection needs of its node; implemented by `server.sessions.entrance`."""

    def submit_one(self, connection: Connection, request: StatementRequest) -> None:
        """Hand the statement to its session."""

    def submit(self, connection: Connection, requests: Sequence[SessionRequest]) -> Sequence[SessionRequest]:
        """Hand requests to their sessions, and return those that the node cannot take."""

    def closed(self, connection: Connection) -> None:
        """End the connection's sessions."""


class FrontConnection:
    """Connects one client stream or call with its sessions. Implements `Connection` and `ClientConnection`.

    While a client does not read, its sessions wait in `put`, so a slow client needs little memory. Large results come
    in parts, which have an even lower limit.

    Args:
        user: the authenticated user, who owns all sessions of the connection.

    Invariant: `overflow` is `waiting` while that has `CONNECTION_OUTBOX_REPLIES` or more, and otherwise empty.
    """

    def __init__(self, router: Router, user: str = SUPERUSER) -> None:
        self.user = user
        self.user_id: int | None = None
        self.client, self.pid = ClientState(), 0
        self._router = router
        self.waiting: deque[StatementReply] = deque()
        self.overflow: Sized = ()
        self._parts = self._refusals = 0
        """How many of the waiting replies are not final, and how many refusals have joined an overflow."""
        self._readers, self._writers = trio.lowlevel.ParkingLot(), trio.lowlevel.ParkingLot()
        self.is_closed = False
        self.on_news: Callable[[], object] = self._readers.unpark_all
        self.on_signal: Callable[[Signal], None] | None = None
        self._signals: list[tuple[SessionId, Signal]] = []
        self._signal_bytes = 0

    # --- the transport's side ----------------------------------------------------------------------------------------

    def run(self, request: StatementRequest) -> None:
        """See `SessionConnection`."""
        if not self.is_closed:
            self._router.submit_one(self, request)

    def submit(self, requests: Sequence[SessionRequest]) -> None:
        """See `SessionConnection`. Does nothing on a closed connection, where nobody would read the answer."""
        for request in () if self.is_closed else self._router.submit(self, requests):
            self.refuse(
                request,
                NodeBusyError("the node has too many requests waiting", hint="Send the statement again later."),
            )

    def take(self) -> StatementReply:
        """See `SessionConnection`."""
        reply = self.waiting.popleft()
        if self._parts or self.overflow is self.waiting:
            self._parts -= not reply.is_final
            if len(self.waiting) < CONNECTION_OUTBOX_REPLIES:
                self.overflow, self._refusals = (), 0
                self._writers.unpark_all()
        return reply

    def take_all(self) -> list[StatementReply]:
        """See `ClientConnection`."""
        signals = () if self.on_signal is not None else self.take_signals()
        told = [reply for session, signal in signals for reply in signal.replies(session)]
        return told + [self.take() for _ in range(len(self.waiting))]

    async def replies(self) -> list[StatementReply]:
        """See `ClientConnection`."""
        await trio.lowlevel.checkpoint()
        while not ((replies := self.take_all()) or self.is_closed):
            await self._readers.park()
        return replies

    def take_signals(self) -> list[tuple[SessionId, Signal]]:
        """See `SessionConnection`."""
        signals, self._signals, self._signal_bytes = self._signals, [], 0
        return signals

    def close(self) -> None:
        """The client has gone: close its sessions and cancel their statements."""
        if not self.is_closed:
            self.shut()
            self._router.closed(self)

    # --- the node's side ---------------------------------------------------------------------------------------------

    async def put(self, reply: StatementReply) -> None:
        """Queue a reply; waits while the client does not read. If the client has gone, drop it.

        A cancellation does not interrupt this wait for a final reply, because every statement needs one.
        """
        with trio.CancelScope(shield=reply.is_final):
            await trio.lowlevel.checkpoint()
            while not self.is_closed and (
                self.overflow or (self._parts >= CONNECTION_OUTBOX_PARTS and not reply.is_final)
            ):
                await self._writers.park()
        self._parts += not (reply.is_final or self.is_closed)
        self.post(reply)
        if not reply.is_final and has_long_value(reply.rows):  # The session reads no further one meanwhile.
            while not self.is_closed and any(each is reply for each in self.waiting):
                await self._writers.park()

    def post(self, reply: StatementReply) -> None:
        """See `Connection.post`."""
        if not self.is_closed:
            self.waiting.append(reply)
            if len(self.waiting) >= CONNECTION_OUTBOX_REPLIES:
                self.overflow = self.waiting
            self.on_news()

    def signal(self, session_id: SessionId, signal: Signal) -> bool:
        """See `Connection.signal`."""
        if signal.notifications and self._signal_bytes > MAX_UNREAD_NOTIFICATION_BYTES:
            return False
        self._signals.append((session_id, signal))
        self._signal_bytes += size_of(signal.notifications)
        if self.on_signal is None:
            self.on_news()
        else:
            self.on_signal(signal)
        return True

    def refuse(self, request: SessionRequest, error: MyNodeError) -> None:
        """Answer a statement with an error, without passing it to a session."""
        if isinstance(request, StatementRequest):
            self._refusals += bool(self.overflow)
            self.post(StatementReply(request.session_id, request.sequence, 0, error=ErrorInfo.of(error)))
            if self._refusals > REFUSALS:
                self.close()

    def shut(self) -> None:
        """Accept no more replies. Waiting ones can still be read."""
        self.is_closed = True
        self._writers.unpark_all()
        self.on_news()
