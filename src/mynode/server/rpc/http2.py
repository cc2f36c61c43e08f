"""Makes grpclib's HTTP/2 robust: messages, connections and unsent bytes are bounded, dead peers are detected, and
nothing that arrives on the port can stop the node.

grpclib alone reads messages of any length, keeps streams that a client resets at once, raises exceptions for unknown
frames, and notices a silent peer only when the kernel does.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import ClassVar, Final, cast

from grpclib.client import Channel
from grpclib.encoding.base import CodecBase, StatusDetailsCodecBase
from grpclib.protocol import AbstractHandler, Buffer, Connection, EventsProcessor, H2Protocol, Stream
from grpclib.server import Server
from grpclib.utils import Wrapper
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.events import ConnectionTerminated, Event, StreamReset
from h2.exceptions import ProtocolError
from h2.settings import SettingCodes

from mynode.base.limits import (
    FIRST_MESSAGE_TIMEOUT_S,
    KEEPALIVE_S,
    KIB,
    MAX_CONNECTIONS,
    MAX_KEPT_BYTES,
    MAX_REQUEST_FRAME_BYTES,
    MAX_UNSENT_BYTES,
    MEMBER_CONNECTIONS,
    MIB,
)
from mynode.base.log import Log
from mynode.base.log_throttle import LogThrottle
from mynode.base.process.forks import keep_from_children
from mynode.base.security.cluster_token import Greeting
from mynode.server.rpc.bridge import as_asyncio, current_loop
from mynode.server.rpc.direct import DirectBuffer, PlainFrames, buffer_of, check_size
from mynode.server.rpc.internals import (
    GracefulH2Connection,
    Servable,
    configuration,
    drop_traceback,
    http2_of,
    incomplete_bytes,
)

log = Log(__name__)

WINDOW_BYTES: Final = 8 * MIB
"""How many bytes a stream, and a connection, can send before the receiver has taken them."""
HTTP2_FRAME_BYTES: Final = 256 * KIB
"""The default of HTTP/2 is 16 KiB, but small frames take as much time as large ones."""
FRAME_HEADER_BYTES: Final = 9
MAX_HEADER_BYTES: Final = 64 * KIB
CALL_BYTES: Final = 16 * KIB
"""The measured memory of a call that has just begun."""
MIN_KEPT_BYTES: Final = 5 * CALL_BYTES
"""The total of all connections is checked only when a connection holds more than this."""
PING: Final = b"mynode??"
"""A ping has exactly eight bytes."""

CONFIGURATION: Final = configuration(WINDOW_BYTES)
_CLOSED: Final = "the connection was closed"


def goodbye(reason: bytes) -> bytes:
    """The bytes with which the server turns a client away."""
    http2 = H2Connection(H2Configuration(client_side=False))
    http2.initiate_connection()
    http2.close_connection(ErrorCodes.INADEQUATE_SECURITY, additional_data=reason)
    return http2.data_to_send()


class BoundedStream(Stream):
    """A stream with bounded messages.

    It refuses a long message by its announced length, before any of it is stored. In a client, it also still returns
    the messages that had arrived before the stream was reset: a stopping node sends its last replies and a reset
    together.

    Attributes:
        max_message_bytes: the limit, except for messages that go to `DirectBuffer.deliver`.
    """

    connection: BoundedConnection
    max_message_bytes = MAX_REQUEST_FRAME_BYTES

    def __terminated__(self, reason: str) -> None:
        if self.headers is None:
            super().__terminated__(reason)
        else:
            self.buffer.eof()

    def init_stream(self, stream_id: int, connection: Connection) -> None:
        super().init_stream(stream_id, connection)
        self.buffer = cast(Buffer, DirectBuffer(partial(connection.ack, stream_id), self.connection.keep))

    async def recv_data(self, size: int) -> bytes:
        check_size(size, self.max_message_bytes)
        return await super().recv_data(size)


class BoundedConnection(Connection):
    """A connection that measures the memory of its calls, and knows whether its caller has the cluster's token.

    Attributes:
        greeting: the greeting for the next call that needs a proof; see `guard.Guard`.
        is_proven: the caller has proven that it has the cluster's token.
        is_on_trial: the connection is beyond the limit, and stays open only if the caller proves that in time; see
            `OpenConnections`.
        login: the header with which a user has logged in, the user and their id; see `callers`.
        kept_bytes: the approximate memory of open calls, with messages that are incomplete or not read.
        hangs_up: the connection closes as soon as one of its calls ends.
        farewell: why the other side is closing it; empty until its GOAWAY has arrived.
    """

    greeting: Greeting | None = None
    is_proven = False
    is_on_trial = False
    login: tuple[str, str, int] | None = None
    kept_bytes = 0
    hangs_up = False
    farewell = ""

    def keep(self, change: int) -> None:
        """Change `kept_bytes`."""
        self.kept_bytes += change

    def hang_up(self) -> None:
        """Close the connection once the current call is answered."""
        self.hangs_up = True

    def say_goodbye(self) -> None:
        """Tell the other side, by GOAWAY, that the connection is closing."""
        if not self.is_closing():
            http2_of(self).close_connection()
            self.flush()

    def ack(self, stream_id: int, size: int) -> None:
        if not self.is_closing():
            super().ack(stream_id, size)

    def create_stream(self, *, stream_id: int | None = None, wrapper: Wrapper | None = None) -> Stream:
        """Without `stream_id`, the stream is for an outgoing call.

        Raises `ConnectionResetError` if the other side has closed the connection, or is closing it.
        """
        if stream_id is None and (self.farewell or self.is_closing()):
            raise ConnectionResetError(self.farewell or _CLOSED)
        return BoundedStream(self, self._connection, self._transport, stream_id=stream_id, wrapper=wrapper)


class TolerantProcessor(EventsProcessor):
    """Ignores unknown events, and releases a stream as soon as it is reset."""

    connection: BoundedConnection

    def __init__(self, handler: AbstractHandler, connection: BoundedConnection) -> None:
        super().__init__(handler, connection)
        self._releases: dict[int, Callable[[], None]] = {}

    def process(self, event: Event) -> None:
        if type(event) in getattr(self, "processors", ()):
            super().process(event)

    def process_connection_terminated(self, event: ConnectionTerminated) -> None:
        """Handle GOAWAY. Unless it reports an error, calls in progress go on, and the caller closes the connection.

        The frame's last stream counts only streams that its receiver opened, so it says nothing to a server.
        """
        self.connection.farewell = (event.additional_data or b"").decode("utf-8", "replace") or _CLOSED
        is_client = http2_of(self.connection).config.client_side
        is_refused = is_client and max(self.streams, default=0) > (event.last_stream_id or 0)
        if event.error_code != ErrorCodes.NO_ERROR or is_refused or not self.streams:
            self.close()

    def close(self, reason: str = "Connection closed") -> None:
        """End all calls. The reason that the other side gave wins, even if the socket closes before they notice."""
        super().close(self.connection.farewell or reason)

    def register(self, stream: Stream) -> Callable[[], None]:
        stream_id = cast(int, stream.id)
        self._releases[stream_id] = super().register(stream)
        self.connection.keep(CALL_BYTES)
        return partial(self._end_call, stream_id, stream)

    def _end_call(self, stream_id: int, stream: Stream) -> None:
        self._release(stream_id)
        if stream.headers is None and stream.wrapper is not None:
            drop_traceback(stream.wrapper)

    def process_stream_reset(self, event: StreamReset) -> None:
        stream = self.streams.get(event.stream_id)
        super().process_stream_reset(event)
        # A handler releases its stream at its end, but not if it was cancelled before it began. In a client (which has
        # headers), the stream is released later, after the remaining messages were read.
        if stream is not None and stream.headers is None:
            self._release(event.stream_id)

    def _release(self, stream_id: int) -> None:
        release = self._releases.pop(stream_id, None)
        if release is not None:
            stream = self.streams[stream_id]
            release()
            buffer_of(stream).drop()
            self.connection.keep(-CALL_BYTES)
            if self.connection.hangs_up:
                self.connection.say_goodbye()
                self.close()


class OpenConnections:
    """The connections of one port: up to `MAX_CONNECTIONS`, and up to `MEMBER_CONNECTIONS` more on trial.

    When the limit is reached, a new connection replaces an older one that has no calls, so idle connections keep nobody
    out.

    If all connections are in use, new ones are accepted on trial, so that other nodes and operators can always connect.
    They must prove within a few seconds that they have the cluster's token, and cannot run SQL. If there are too many
    on trial, the oldest of them is closed.
    """

    def __init__(self, most: int = MAX_CONNECTIONS) -> None:
        self._most = most
        self._all: dict[BoundedProtocol, float] = {}
        """When each was opened, by asyncio's clock; the oldest comes first."""

    def __len__(self) -> int:
        return len(self._all)

    def __iter__(self) -> Iterator[BoundedProtocol]:
        return iter(list(self._all))

    def add(self, new: BoundedProtocol) -> None:
        """A connection was opened: make room for it, or put it on trial."""
        now_s = asyncio.get_running_loop().time()
        if len(self) >= min(self._most, MAX_CONNECTIONS):
            self._close_unused(now_s - FIRST_MESSAGE_TIMEOUT_S)
        if len(self) >= min(self._most, MAX_CONNECTIONS):
            on_trial = [each for each in self if each.connection.is_on_trial]
            if len(on_trial) >= MEMBER_CONNECTIONS:
                self._close(on_trial[0], "there are too many connections")
            new.connection.is_on_trial = True
            asyncio.get_running_loop().call_later(FIRST_MESSAGE_TIMEOUT_S, self._end_trial, new)
        self._all[new] = now_s

    def _close_unused(self, before_s: float) -> None:
        """Close the oldest connection without calls, if it was opened before this time."""
        for each, since_s in self._all.items():
            if since_s > before_s:
                return
            if not each.connection.kept_bytes and not each.connection.is_proven:
                self._close(each, "it has no calls, and a new connection needs its slot")
                return

    def _close(self, connection: BoundedProtocol, reason: str) -> None:
        """Close a connection. It is removed at once, so that the next new connection does not choose it again."""
        self.discard(connection)
        connection.give_up(reason)

    def discard(self, old: BoundedProtocol) -> None:
        """A connection was closed."""
        self._all.pop(old, None)

    def bound_kept(self) -> None:
        """If all open calls together need more than `MAX_KEPT_BYTES`, close the connection that needs most.

        Connections of other nodes and operators are never closed for that.
        """
        if sum([each.connection.kept_bytes for each in self._all]) > MAX_KEPT_BYTES:
            strangers = [each for each in self._all if not each.connection.is_proven]
            greediest = max(strangers, key=lambda each: each.connection.kept_bytes, default=None)
            if greediest is not None:
                self._close(greediest, "it leaves too many calls unfinished")

    def _end_trial(self, connection: BoundedProtocol) -> None:
        if connection in self._all and connection.connection.is_on_trial:
            connection.give_up("there are too many connections")


class BoundedProtocol(H2Protocol):
    """The protocol of one connection, in a server or a client.

    Invariant: it is in `open_connections` from `connection_made` until the connection is closed.
    """

    connection: BoundedConnection
    _throttle: ClassVar = LogThrottle()

    def __init__(self, base: H2Protocol, open_connections: OpenConnections) -> None:
        super().__init__(base.handler, base.config, base.h2_config)
        self._open_connections = open_connections
        self._transport: asyncio.Transport | None = None
        self._silent_rounds = 0
        self._timer: asyncio.TimerHandle | None = None
        self._loop = current_loop()
        self.closed: asyncio.Future[None] = self._loop.create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Like grpclib's method, but with the classes of this module, larger frames, and a limit for connections."""
        self._transport = cast(asyncio.Transport, transport)
        keep_from_children(self)
        http2 = GracefulH2Connection(config=self.h2_config)
        http2.initiate_connection()
        initial = http2.local_settings.initial_window_size
        http2.increment_flow_control_window(self.config.http2_connection_window_size - initial)
        http2.update_settings(
            {
                SettingCodes.INITIAL_WINDOW_SIZE: self.config.http2_stream_window_size,
                SettingCodes.MAX_FRAME_SIZE: HTTP2_FRAME_BYTES,
            }
        )
        # Otherwise h2 would accept long frames only after the read in which our settings are acknowledged.
        http2.max_inbound_frame_size = HTTP2_FRAME_BYTES
        self.connection = BoundedConnection(http2, self._transport, config=self.config)
        self.processor = TolerantProcessor(self.handler, self.connection)
        self._plain_frames = PlainFrames(self.processor)
        self._open_connections.add(self)
        self.connection.flush()
        self._begin_round()

    def fileno(self) -> int:
        """The socket's descriptor; -1 without a socket."""
        socket = None if self._transport is None else self._transport.get_extra_info("socket")
        return -1 if socket is None else int(socket.fileno())

    def data_received(self, data: bytes) -> None:
        """Handle received bytes. Errors close only this connection. Plain frames need no pass of asyncio's loop."""
        self._silent_rounds, connection = 0, self.connection
        try:
            rest = self._plain_frames.receive(data)
        except Exception as error:
            return self._fail(error)
        if rest or connection.kept_bytes > MIN_KEPT_BYTES or not connection.write_ready.is_set():
            self._loop.run_now(partial(self._feed, rest))

    def _feed(self, data: bytes) -> None:
        if self.connection.is_closing():
            return
        try:
            for event in self.connection.feed(data):
                self.processor.process(event)
            if not self.connection.is_closing():
                self.connection.flush()
        except Exception as error:
            self._fail(error)
        else:
            self._check_bounds()

    def _fail(self, error: Exception) -> None:
        if isinstance(error, (ProtocolError, UnicodeError)):
            self._log_end("it does not speak HTTP/2", str(error))
            self.connection.flush()
            self.processor.close()
        else:
            log.error("connection closed", reason="internal error", exc_info=error)
            self.abort()

    def _check_bounds(self) -> None:
        if self._transport is None or self.connection.is_closing():
            return
        if self._transport.get_write_buffer_size() > MAX_UNSENT_BYTES:
            self.give_up("it sends but does not read")
            return
        # h2 refuses a frame that is too long only after receiving all of it, up to 16 MiB, and endless headers only
        # after 64 frames.
        frame_bytes, header_bytes = incomplete_bytes(http2_of(self.connection))
        if frame_bytes > HTTP2_FRAME_BYTES + FRAME_HEADER_BYTES:
            self.give_up("it sends a frame that is too long")
        elif header_bytes > MAX_HEADER_BYTES:
            self.give_up("it sends headers that are too long")
        elif self.connection.kept_bytes > MIN_KEPT_BYTES:
            self._open_connections.bound_kept()

    def connection_lost(self, exc: BaseException | None) -> None:
        """The connection is closed."""
        self._open_connections.discard(self)
        if self._timer is not None:
            self._timer.cancel()
        super().connection_lost(exc)
        self._transport = None
        if not self.closed.done():
            self.closed.set_result(None)

    def stop(self) -> None:
        """Send GOAWAY, and close the connection once everything is sent."""
        self.connection.say_goodbye()
        self.processor.close()

    def give_up(self, reason: str) -> None:
        """Close the connection at once, and log the reason."""
        self._log_end(reason)
        self.abort()

    def _log_end(self, reason: str, detail: str = "") -> None:
        left_out = self._throttle.due(reason)
        if left_out is not None:
            log.info("connection closed", reason=f"{reason}: {detail}" if detail else reason, **left_out)

    def abort(self) -> None:
        """Close the connection at once; unsent bytes are lost."""
        if self._transport is not None:
            self._transport.abort()

    def _begin_round(self) -> None:
        """Connections that were opened at about the same time end their rounds together, in one wake-up."""
        loop, step_s = asyncio.get_running_loop(), KEEPALIVE_S / 4
        self._timer = loop.call_at(round(loop.time() / step_s) * step_s + KEEPALIVE_S, self._keep_alive)

    def _keep_alive(self) -> None:
        """Send a ping after some silence, and close the connection if the silence continues.

        This counts rounds instead of seconds, with one in reserve. So if this process was stalled, it reads the bytes
        that have arrived meanwhile before it decides that the peer is dead.
        """
        self._silent_rounds += 1
        if self._silent_rounds > 3:
            self.give_up("the peer is silent")
            return
        if self._silent_rounds == 2 and not self.connection.is_closing():
            http2_of(self.connection).ping(PING)
            self.connection.flush()
        self._begin_round()


class BoundedServer(Server):
    """A grpclib server with bounded connections, which it can close."""

    def __init__(
        self,
        handlers: Collection[Servable],
        *,
        codec: CodecBase,
        status_details_codec: StatusDetailsCodecBase,
        max_connections: int = MAX_CONNECTIONS,
    ) -> None:
        with as_asyncio():
            super().__init__(handlers, codec=codec, status_details_codec=status_details_codec, config=CONFIGURATION)
        self.open_connections = OpenConnections(max_connections)

    def _protocol_factory(self) -> H2Protocol:
        return BoundedProtocol(super()._protocol_factory(), self.open_connections)

    async def accept(self, connection: socket.socket, context: ssl.SSLContext | None) -> None:
        """Serve a connection that was already accepted, with TLS if there is a context."""
        await asyncio.get_running_loop().connect_accepted_socket(self._protocol_factory, connection, ssl=context)

    async def stop(self, flush_timeout_s: float) -> None:
        """Cancel all calls and close all connections, after their last bytes are sent or after the timeout."""
        handlers = list(self._handlers)
        for handler in handlers:
            handler.close()
        connections = list(self.open_connections)
        for connection in connections:
            connection.stop()
        if connections:
            await asyncio.wait([connection.closed for connection in connections], timeout=flush_timeout_s)
        for connection in self.open_connections:
            connection.abort()
        await asyncio.gather(*[handler.wait_closed() for handler in handlers])


class BoundedChannel(Channel):
    """A client's connection.

    Args:
        context: for TLS; None for an unencrypted connection.
        server_name: what the node's certificate must name, instead of `host`.
        metadata: sent with every call.
    """

    def __init__(
        self,
        host: str,
        port: int,
        *,
        codec: CodecBase,
        context: ssl.SSLContext | None = None,
        server_name: str | None = None,
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        self.metadata = metadata or {}
        config = replace(CONFIGURATION, ssl_target_name_override=server_name)
        with as_asyncio():
            super().__init__(host, port, codec=codec, ssl=context, config=config)

    def _protocol_factory(self) -> H2Protocol:
        return BoundedProtocol(super()._protocol_factory(), OpenConnections())
