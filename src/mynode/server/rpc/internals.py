"""The only module that uses private attributes of grpclib and h2. A test fails if a new version lacks one of them."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Mapping
from typing import Any, Final, Protocol

from grpclib.client import Channel
from grpclib.client import Stream as ClientCall
from grpclib.config import Configuration
from grpclib.const import Handler
from grpclib.protocol import Connection, Stream
from grpclib.server import Server
from grpclib.server import Stream as ServerCall
from grpclib.utils import Wrapper
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.events import ConnectionTerminated, Event
from h2.frame_buffer import FrameBuffer
from h2.stream import H2Stream, StreamInputs, StreamState

PRIVATE: Final = {
    Connection: ("_connection", "_transport"),
    H2Connection: ("incoming_buffer", "_inbound_flow_control_window_manager", "_receive_goaway_frame"),
    H2Stream: ("state_machine", "outbound_flow_control_window", "_inbound_window_manager", "_expected_content_length"),
    Server: ("_handlers", "_protocol_factory"),
    Channel: ("_protocol_factory",),
    ServerCall: ("_stream", "_recv_type", "_send_type", "_send_trailing_metadata_done"),
    ClientCall: ("_stream",),
    Wrapper: ("_error",),
    FrameBuffer: ("_data", "_headers_buffer"),
    Configuration: ("_keepalive_time",),
}
"""The private attributes by class. `BoundedServer` and `BoundedChannel` override `_protocol_factory`."""
_OPEN: Final = StreamState.OPEN
_ANSWER: Final = StreamInputs.SEND_HEADERS, StreamInputs.SEND_END_STREAM


class GracefulH2Connection(H2Connection):
    """Stays usable after a GOAWAY without an error, so that calls in progress can finish (RFC 9113, section 6.8).

    h2 itself refuses to send or receive anything after any GOAWAY.
    """

    def _receive_goaway_frame(self, frame: Any) -> tuple[list[Any], list[Event]]:
        if frame.error_code != ErrorCodes.NO_ERROR:
            return super()._receive_goaway_frame(frame)
        event = ConnectionTerminated()
        event.error_code, event.last_stream_id = ErrorCodes.NO_ERROR, frame.last_stream_id
        event.additional_data = frame.additional_data or None
        return [], [event]


class Servable(Protocol):
    """A gRPC service, as grpclib expects it."""

    def __mapping__(self) -> Mapping[str, Handler]: ...


def configuration(window_bytes: int) -> Configuration:
    """A configuration with flow-control windows of this size.

    It turns grpclib's own keep-alive off, because that would wait for a dead peer to read the remaining bytes.
    """
    return Configuration(
        _keepalive_time=None, http2_connection_window_size=window_bytes, http2_stream_window_size=window_bytes
    )


def stream_of(call: ServerCall[Any, Any] | ClientCall[Any, Any]) -> Stream:
    """The HTTP/2 stream of a call."""
    return call._stream


def http2_of(connection: Connection) -> H2Connection:
    """The state of h2 for a connection."""
    return connection._connection


def socket_names(connection: Connection) -> tuple[object, object]:
    """The remote and local addresses of a connection."""
    transport = connection._transport
    return transport.get_extra_info("peername"), transport.get_extra_info("sockname")


def tls_of(connection: Connection) -> ssl.SSLObject | None:
    """None if the connection is not encrypted."""
    found: ssl.SSLObject | None = connection._transport.get_extra_info("ssl_object")
    return found


def incomplete_bytes(http2: H2Connection) -> tuple[int, int]:
    """The received length of an incomplete frame, and the length of headers that are not complete."""
    incoming = http2.incoming_buffer
    return len(incoming._data), sum([len(frame.data) for frame in incoming._headers_buffer])


def count_received(http2: H2Connection, stream_id: int, size: int) -> bool:
    """Count a DATA frame without flags for flow control, as if h2 had read it.

    Returns False if h2 must read the bytes itself: it is within a frame or headers, or has more to check.
    """
    stream, incoming = http2.streams.get(stream_id), http2.incoming_buffer
    if stream is None or incoming._data or incoming._headers_buffer or size > http2.max_inbound_frame_size:
        return False
    machine = stream.state_machine
    if machine.state is not _OPEN or not machine.headers_received or stream._expected_content_length is not None:
        return False
    whole, own = http2._inbound_flow_control_window_manager, stream._inbound_window_manager
    if size > whole.current_window_size or size > own.current_window_size:
        return False
    whole.current_window_size -= size
    own.current_window_size -= size
    return True


def count_sent(http2: H2Connection, stream_id: int, size: int, state: StreamState = _OPEN) -> bool:
    """Count a DATA frame for flow control, as if h2 had sent it. Returns False if it must not be sent now."""
    stream = http2.streams.get(stream_id)
    if stream is None or stream.state_machine.state is not state or size > http2.max_outbound_frame_size:
        return False
    if size > stream.outbound_flow_control_window or size > http2.outbound_flow_control_window:
        return False
    stream.outbound_flow_control_window -= size
    http2.outbound_flow_control_window -= size
    return True


def count_answer(call: ServerCall[Any, Any], size: int) -> bool:
    """Note that the call has ended with headers, one DATA frame and trailers, as if grpclib had sent them.

    Returns False if it must do that itself: for example, the next headers must confirm a new size of HPACK's table.
    """
    http2, stream_id = http2_of(call._stream.connection), call._stream.id or 0
    if http2.encoder.header_table.resized or not count_sent(http2, stream_id, size, StreamState.HALF_CLOSED_REMOTE):
        return False
    for sent in _ANSWER:
        http2.streams[stream_id].state_machine.process_input(sent)
    call._send_trailing_metadata_done = True
    return True


def transport_of(connection: Connection) -> asyncio.Transport:
    """The transport of an open connection."""
    return connection._transport


def drop_traceback(wrapper: Wrapper) -> None:
    """After a call that was cut off. The traceback of its error forms a cycle that would keep the whole connection."""
    if wrapper._error is not None:
        wrapper._error.__traceback__ = wrapper._error.__context__ = None
