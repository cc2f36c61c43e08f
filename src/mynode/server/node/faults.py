"""Deliberate faults at one node: links to other nodes that lose or delay messages, and a full disk.

Only the process that has started a node can break it. It writes lines to the node's standard input (`--follow-stdin`).
Each line says everything that is broken from now on:

    {"cut": [2, 3], "delay_ms": {"4": 100}, "disk_is_full": false}

A link is broken at the sender. So a link that is cut in both directions is cut at both of its nodes.
"""

from __future__ import annotations

import json
import resource
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

import trio

from mynode.actors.ports import PeerMessage, PeerStream, PeerTransport
from mynode.base.address import Address
from mynode.base.errors import ConfigError, ConnectionFailedError
from mynode.base.ids import Incarnation, NodeId


@dataclass(frozen=True, slots=True)
class NodeFaults:
    """What is broken at a node.

    Attributes:
        cut: messages to these nodes are lost.
        delay_ms: messages to these nodes leave this much later, together with those that came meanwhile.
        disk_is_full: no file can be written.
    """

    cut: frozenset[NodeId] = frozenset()
    delay_ms: Mapping[NodeId, int] = field(default_factory=dict)
    disk_is_full: bool = False

    def line(self) -> bytes:
        """The line that describes these faults to a node."""
        told = {"cut": sorted(self.cut), "delay_ms": self.delay_ms, "disk_is_full": self.disk_is_full}
        return json.dumps(told).encode() + b"\n"

    @classmethod
    def parse(cls, line: bytes) -> NodeFaults:
        """The inverse of `line`; raises `ConfigError`."""
        try:
            told = json.loads(line)
            delay_ms = {int(peer): int(delay) for peer, delay in told["delay_ms"].items()}
            return cls(frozenset(map(int, told["cut"])), delay_ms, bool(told["disk_is_full"]))
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            raise ConfigError(f"a line on standard input describes no faults: {error}") from error


class Breaker:
    """Injects faults into this process.

    A full disk is imitated by the system's limit for the size of files, so every write fails as it would on a full
    disk, whichever part of the node makes it.
    """

    def __init__(self) -> None:
        self.faults = NodeFaults()
        self._usual_file_bytes = resource.getrlimit(resource.RLIMIT_FSIZE)

    def set(self, faults: NodeFaults) -> None:
        """Replace the current faults."""
        self.faults = faults
        usual, most = self._usual_file_bytes
        resource.setrlimit(resource.RLIMIT_FSIZE, (0 if faults.disk_is_full else usual, most))


class BreakableTransport:
    """A `PeerTransport` with the faults of `breaker`."""

    def __init__(self, transport: PeerTransport, breaker: Breaker) -> None:
        self._transport = transport
        self._breaker = breaker

    @asynccontextmanager
    async def connect(self, peer: NodeId, address: Address, incarnation: Incarnation) -> AsyncIterator[PeerStream]:
        """See `PeerTransport.connect`."""
        if peer in self._breaker.faults.cut:
            raise ConnectionFailedError(f"the link to node {peer} is cut on purpose")
        async with self._transport.connect(peer, address, incarnation) as stream:
            yield _BreakableStream(stream, peer, self._breaker)


class _BreakableStream:
    def __init__(self, stream: PeerStream, peer: NodeId, breaker: Breaker) -> None:
        self._stream = stream
        self._peer = peer
        self._breaker = breaker

    def send_nowait(self, messages: Sequence[PeerMessage]) -> bool:
        """See `PeerStream.send_nowait`."""
        faults = self._breaker.faults
        return self._peer not in faults.cut and self._peer not in faults.delay_ms and self._stream.send_nowait(messages)

    async def send(self, messages: Sequence[PeerMessage]) -> None:
        """See `PeerStream.send`."""
        if delay_ms := self._breaker.faults.delay_ms.get(self._peer):
            await trio.sleep(delay_ms / 1_000)
        if self._peer not in self._breaker.faults.cut:
            await self._stream.send(messages)
