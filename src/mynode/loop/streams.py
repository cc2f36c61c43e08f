"""Lets a stream without a socket, such as one of the simulation, stand in for a `PolledSocket`."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Protocol

import trio
from trio_util import AsyncBool

from mynode.loop.dispatcher import Dispatcher
from mynode.loop.poller import open_helpers
from mynode.loop.sockets import READ_BYTES, Receiver


class ByteStream(Protocol):
    """A connected stream, such as `trio.StapledStream`."""

    async def receive_some(self, max_bytes: int = READ_BYTES) -> bytes | bytearray:
        """The next bytes; empty at the end of the stream."""

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Send all of these bytes."""


class PumpedStream:
    """One task reads, and another one writes. For the methods, see `PolledSocket`."""

    def __init__(self, stream: ByteStream, receiver: Receiver, dispatcher: Dispatcher) -> None:
        self._stream, self._receiver, self._dispatcher = stream, receiver, dispatcher
        self._unsent: deque[bytes | bytearray] = deque()
        self.unsent_bytes = 0
        self._is_reading, self._is_writing = AsyncBool(), AsyncBool()

    def write(self, data: bytes | bytearray) -> None:
        """Send the data."""
        if data:
            self._unsent.append(data)
            self.unsent_bytes += len(data)
            self._is_writing.value = True

    def pause_reading(self) -> None:
        """Deliver no more for now."""
        self._is_reading.value = False

    def resume_reading(self) -> None:
        """Deliver what arrives."""
        self._is_reading.value = True

    async def read_all(self) -> None:
        """Run until the stream ends."""
        try:
            while await self._is_reading.wait_value(True) and (data := await self._stream.receive_some(READ_BYTES)):
                with self._dispatcher:
                    self._receiver.data_received(bytes(data))
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            self._receiver.ended(ConnectionResetError(str(error)))
        else:
            self._receiver.ended(None)

    async def write_all(self) -> None:
        """Run until the stream breaks."""
        try:
            while await self._is_writing.wait_value(True):
                while self._unsent:
                    await self._stream.send_all(self._unsent[0])
                    self.unsent_bytes -= len(self._unsent.popleft())
                self._is_writing.value = False
                with self._dispatcher:
                    self._receiver.drained()
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            self._receiver.ended(ConnectionResetError(str(error)))


@asynccontextmanager
async def pumped(stream: ByteStream, receiver: Receiver, dispatcher: Dispatcher) -> AsyncIterator[PumpedStream]:
    """The stream's tasks run during the block."""
    line = PumpedStream(stream, receiver, dispatcher)
    async with open_helpers() as nursery:
        nursery.start_soon(line.read_all)
        nursery.start_soon(line.write_all)
        yield line
