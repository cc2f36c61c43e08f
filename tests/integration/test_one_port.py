"""Every protocol on one port: the first bytes of a connection decide."""

from __future__ import annotations

import socket
from contextlib import suppress
from dataclasses import replace
from struct import pack
from unittest.mock import Mock

import pytest
import trio
import trio.testing
from grpclib.client import Channel
from grpclib.health.v1.health_grpc import HealthStub
from grpclib.health.v1.health_pb2 import HealthCheckRequest, HealthCheckResponse

from mynode.base.address import Address
from mynode.server.rpc.bridge import as_asyncio, await_in_asyncio, open_bridge
from mynode.server.rpc.channel import GrpcTransport
from tests.support.grpc import serving
from tests.support.ports import STATUS, ScriptedNode


async def say(port: int, data: bytes, *, at_once: bool = True) -> bytes:
    """All that is answered to these bytes, up to the end of the connection."""
    answer = bytearray()
    with trio.fail_after(10):
        async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
            for portion in [data] if at_once else [data[:1], data[1:]]:
                await stream.send_all(portion)
                await trio.testing.wait_all_tasks_blocked()
            with suppress(trio.BrokenResourceError):  # it may have hung up already
                await stream.send_eof()
                async for part in stream:
                    answer += part
    return bytes(answer)


@pytest.mark.parametrize("at_once", [True, False])
async def test_each_protocol_is_known_by_its_first_bytes(at_once: bool) -> None:
    async with serving(ScriptedNode()) as address:
        request = b"GET /health/live HTTP/1.1\r\nHost: test\r\n\r\n"
        assert (await say(address.port, request, at_once=at_once)).endswith(b"\r\n\r\nlive\n")
        assert await say(address.port, pack("!ii", 8, 80_877_103), at_once=at_once) == b"N"
        assert (await GrpcTransport(address).status()).node_id


@pytest.mark.parametrize(
    ("request_line", "answer"),
    [
        (b"GET /health/ready HTTP/1.1", b"HTTP/1.1 200 OK"),
        (b"HEAD /health/ready HTTP/1.1", b"HTTP/1.1 200 OK"),
        (b"OPTIONS /health/ready HTTP/1.0", b"HTTP/1.1 200 OK"),
        (b"GET /metrics HTTP/1.1", b"HTTP/1.1 200 OK"),
        (b"HEAD /metrics HTTP/1.1", b"HTTP/1.1 200 OK"),
        (b"GET /other HTTP/1.1", b"HTTP/1.1 404 Not Found"),
        (b"POST /metrics HTTP/1.1", b"HTTP/1.1 405 Method Not Allowed"),
    ],
)
async def test_http_answers_what_monitoring_asks(request_line: bytes, answer: bytes) -> None:
    async with serving(ScriptedNode()) as address:
        assert (await say(address.port, request_line + b"\r\nHost: test\r\n\r\n")).startswith(answer)


async def health(address: Address, service: str) -> int:
    """What gRPC's health service says."""
    async with open_bridge():
        with as_asyncio():
            channel = Channel(address.host, address.port)
        try:
            response = await await_in_asyncio(HealthStub(channel).Check(HealthCheckRequest(service=service)))
            return int(response.status)
        finally:
            channel.close()


async def test_a_node_in_trouble_is_not_ready() -> None:
    node = ScriptedNode()
    node.status_now = replace(node.status_now, troubles=("its disk is full",))
    async with serving(node) as address:
        answer = await say(address.port, b"GET /health/ready HTTP/1.1\r\nHost: test\r\n\r\n")
        assert await say(address.port, b"OPTIONS /health/ready HTTP/1.0\r\n\r\n") == answer
        assert await health(address, "mynode.v1.SqlService") == HealthCheckResponse.NOT_SERVING
        assert await health(address, "mynode.v1.RaftService") == HealthCheckResponse.SERVING
        node.status_now = STATUS
        assert await health(address, "mynode.v1.SqlService") == HealthCheckResponse.SERVING
    assert answer.startswith(b"HTTP/1.1 503 Service Unavailable")
    assert answer.endswith(b"its disk is full\n")


@pytest.mark.parametrize("garbage", [b"", b"\xff\xfe", b"\x16\x03\x01", b"\0\0\0\x04", b"hello"])
async def test_strangers_are_sent_away_and_the_port_goes_on(garbage: bytes) -> None:
    async with serving(ScriptedNode()) as address:
        await say(address.port, garbage)
        assert (await GrpcTransport(address).status()).node_id


@pytest.mark.parametrize("beginning", [b"", b"G", b"GET /health/live", b"PRI * HT", b"\0\0\0\x08"])
async def test_a_connection_that_breaks_ends_nothing_else(beginning: bytes) -> None:
    async with serving(ScriptedNode()) as address:
        stream = await trio.open_tcp_stream("127.0.0.1", address.port)
        await stream.send_all(beginning)
        await trio.testing.wait_all_tasks_blocked()
        stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, pack("ii", 1, 0))  # Closing sends a reset.
        await stream.aclose()
        await trio.testing.wait_all_tasks_blocked()
        assert (await GrpcTransport(address).status()).node_id


async def test_an_internal_error_ends_only_its_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail(*_: object) -> None:
        raise KeyError("a mistake")

    monkeypatch.setattr("mynode.server.listener.port.serve_http", fail)
    async with serving(ScriptedNode()) as address:
        assert await say(address.port, b"GET / HTTP/1.1\r\n\r\n") == b""
        assert (await GrpcTransport(address).status()).node_id


@pytest.mark.parametrize("beginning", [b"", b"\0", b"\0\0\0\x08", b"GET /health/live"])
async def test_connections_that_say_nothing_make_room(beginning: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("mynode.server.listener.port.MAX_UNKNOWN_CONNECTIONS", 1)
    monkeypatch.setattr("mynode.server.listener.port.connections_per_protocol", lambda: 1)
    monkeypatch.setattr("mynode.server.listener.port.log", log := Mock())
    async with serving(ScriptedNode()) as address:
        silent = [await trio.open_tcp_stream("127.0.0.1", address.port) for _ in range(3)]
        with trio.fail_after(9):  # After ten seconds, they would be closed anyway.
            for stream in silent:
                await stream.send_all(beginning)
                await trio.testing.wait_all_tasks_blocked()
            with suppress(trio.BrokenResourceError):
                assert await silent[0].receive_some() == b""
            assert (await say(address.port, b"GET /health/live HTTP/1.1\r\nHost: test\r\n\r\n")).endswith(b"live\n")
        for stream in silent:
            await stream.aclose()
    log.exception.assert_not_called()


async def test_a_client_that_must_make_room_during_its_login_is_told_why(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("mynode.server.listener.port.MAX_UNKNOWN_CONNECTIONS", 0)
    monkeypatch.setattr("mynode.server.listener.port.connections_per_protocol", lambda: 1)
    async with serving(ScriptedNode()) as address, await trio.open_tcp_stream("127.0.0.1", address.port) as first:
        await first.send_all(pack("!ii", 8, 80_877_103))
        assert await first.receive_some() == b"N"
        async with await trio.open_tcp_stream("127.0.0.1", address.port):
            assert b"C53300\0Msorry, too many clients already" in await first.receive_some()
