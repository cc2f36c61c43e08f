"""Frames that go past h2 have the same effect as those that go through it."""

from __future__ import annotations

from itertools import pairwise
from types import SimpleNamespace

import pytest
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.events import DataReceived, ResponseReceived, StreamEnded, TrailersReceived
from h2.exceptions import FlowControlError
from h2.settings import SettingCodes
from hypothesis import given
from hypothesis import strategies as st

from mynode.server.rpc.direct import PlainFrames, answer_nowait
from mynode.server.rpc.internals import count_received, count_sent

FRAME = b"\0\0\1\0\0\0\0\0\1x"
"""As data, it must not be taken for a frame."""


def connected() -> tuple[H2Connection, H2Connection]:
    client, server = H2Connection(), H2Connection(H2Configuration(client_side=False))
    client.initiate_connection()
    client.send_headers(1, [(":method", "POST"), (":path", "/"), (":scheme", "http"), (":authority", "a")])
    server.receive_data(client.data_to_send())
    return client, server


@given(
    st.lists(st.tuples(st.sampled_from([b"", b"a", FRAME]), st.sampled_from([None, None, 3]), st.booleans())),
    st.sets(st.sampled_from([9, 10, 19, 28]) | st.integers(0, 100)),
)
def test_the_same_bytes_arrive_wherever_reads_end(sent: list[tuple[bytes, int | None, bool]], cuts: set[int]) -> None:
    client, server = connected()
    for data, padding, pings in sent:
        client.send_data(1, data, pad_length=padding)
        if pings:
            client.ping(bytes(8))
    wire, arrived = client.data_to_send(), []
    stream = SimpleNamespace(buffer=SimpleNamespace(add=lambda data, _: arrived.append(data)))
    processor = SimpleNamespace(connection=SimpleNamespace(_connection=server), streams={1: stream})
    frames = PlainFrames(processor)
    for start, end in pairwise([0, *sorted(cuts), None]):
        events = server.receive_data(frames.receive(wire[start:end]))
        arrived += [event.data for event in events if isinstance(event, DataReceived)]
    assert b"".join(arrived) == b"".join(data for data, _, _ in sent)
    assert server.inbound_flow_control_window == client.outbound_flow_control_window
    assert server.streams[1].inbound_flow_control_window == client.local_flow_control_window(1)


def test_flow_control_holds_on_both_sides() -> None:
    client, server = connected()
    assert not count_sent(client, 1, 20_000), "longer than a frame"
    assert [count_sent(client, 1, 16_000) for _ in range(5)] == [True, True, True, True, False]
    assert all(count_received(server, 1, 16_000) for _ in range(4))
    assert not count_received(server, 1, 16_000), "h2 must read a frame beyond the window"
    with pytest.raises(FlowControlError):
        server.receive_data((16_000).to_bytes(3) + b"\0\0" + (1).to_bytes(4) + bytes(16_000))


def test_a_stream_that_has_ended_is_left_to_h2() -> None:
    client, server = connected()
    client.end_stream(1)
    server.receive_data(client.data_to_send())
    assert not count_sent(client, 1, 1)
    assert not count_received(server, 1, 1)


def call_at(server: H2Connection, written: list[bytes]) -> SimpleNamespace:
    connection = SimpleNamespace(
        _connection=server,
        _transport=SimpleNamespace(write=written.append),
        is_closing=lambda: False,
        write_ready=SimpleNamespace(is_set=lambda: True),
    )
    return SimpleNamespace(_stream=SimpleNamespace(id=1, connection=connection))


def test_an_answer_is_one_write_that_closes_the_stream_on_both_sides() -> None:
    (client, server), written = connected(), []
    client.end_stream(1)
    server.receive_data(client.data_to_send())
    assert answer_nowait(call_at(server, written), b"hello")
    (wire,) = written
    events = {type(event): event for event in client.receive_data(wire)}
    assert list(events) == [ResponseReceived, DataReceived, TrailersReceived, StreamEnded]
    assert events[ResponseReceived].headers == [(b":status", b"200"), (b"content-type", b"application/grpc+proto")]
    assert events[DataReceived].data == b"\0\0\0\0\5hello"
    assert events[TrailersReceived].headers == [(b"grpc-status", b"0")]
    assert server.open_inbound_streams == client.open_outbound_streams == 0
    assert server.outbound_flow_control_window == client.inbound_flow_control_window


@pytest.mark.parametrize("obstacle", ["still sending", "reset", "small window", "new table size"])
def test_other_answers_are_left_to_grpclib(obstacle: str) -> None:
    (client, server), written = connected(), []
    if obstacle != "still sending":
        client.end_stream(1)
    if obstacle == "reset":
        client.reset_stream(1)
    if obstacle == "small window":
        client.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 9})
    if obstacle == "new table size":
        client.update_settings({SettingCodes.HEADER_TABLE_SIZE: 0})
    server.receive_data(client.data_to_send())
    assert not answer_nowait(call_at(server, written), b"hello")
    assert not written
