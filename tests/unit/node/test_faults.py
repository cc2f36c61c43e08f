"""Faults on purpose: lost and late messages, and a full disk."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.ports import ClockReading, PeerMessage
from mynode.base.address import Address
from mynode.base.disk.real import RealDisk
from mynode.base.errors import ConfigError, ConnectionFailedError, DiskFullError
from mynode.server.node.faults import BreakableTransport, Breaker, NodeFaults

HERE = Address("127.0.0.1", 1)


class Recorder:
    """A transport, and its only stream, that keeps what was sent and when."""

    def __init__(self) -> None:
        self.sent: list[tuple[float, int]] = []

    @asynccontextmanager
    async def connect(self, *_: object) -> AsyncIterator[Recorder]:
        yield self

    async def send(self, messages: Sequence[PeerMessage]) -> None:
        self.sent += [(trio.current_time(), message.time_ms) for message in messages]


async def test_messages_over_cut_links_are_lost_and_over_slow_ones_late(autojump_clock: MockClock) -> None:
    breaker, recorder = Breaker(), Recorder()
    transport = BreakableTransport(recorder, breaker)
    began = trio.current_time()
    async with transport.connect(2, HERE, "") as stream:
        await stream.send([ClockReading(1)])
        breaker.set(NodeFaults(cut=frozenset({2})))
        await stream.send([ClockReading(2)])
        with pytest.raises(ConnectionFailedError):
            async with transport.connect(2, HERE, ""):
                pass
        breaker.set(NodeFaults(delay_ms={2: 500}))
        await stream.send([ClockReading(3)])
    assert recorder.sent == [(began, 1), (began + 0.5, 3)]


def test_on_a_full_disk_every_write_fails_until_it_has_space_again(tmp_path: Path) -> None:
    breaker = Breaker()
    file = RealDisk(tmp_path).create("data")
    file.write(0, b"before")
    breaker.set(NodeFaults(disk_is_full=True))
    try:
        with pytest.raises(DiskFullError):
            file.write(0, b"full")
    finally:
        breaker.set(NodeFaults())
    file.write(0, b"after")
    file.close()


def test_a_line_says_what_is_broken() -> None:
    faults = NodeFaults(frozenset({3, 2}), {4: 100}, disk_is_full=True)
    assert NodeFaults.parse(faults.line()) == faults
    for line in (b"", b"help", b"{}", b"[1]", b'{"cut": 1, "delay_ms": {}, "disk_is_full": 0}'):
        with pytest.raises(ConfigError):
            NodeFaults.parse(line)
