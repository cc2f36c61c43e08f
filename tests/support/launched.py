"""`mynode cluster` as a person runs it, for tests."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from multiprocessing.connection import Connection
from pathlib import Path

import trio

from mynode.base.address import Address
from mynode.base.errors import AddressInUseError
from mynode.testing.cluster import NodeProcess, free_addresses
from mynode.tools.cluster.directory import check_addresses_free, local_members
from tests.support.forked_nodes import ForkedProcess

TIMEOUT_S = 90


class Launched:
    """A launcher of three nodes and what it says."""

    def __init__(self, process: NodeProcess, output: trio.abc.ReceiveStream, directory: Path, base_port: int) -> None:
        self.process = process
        self._output = output
        self.directory = directory
        self.base_port = base_port
        self.said = ""

    @property
    def addresses(self) -> list[Address]:
        return [Address("127.0.0.1", self.base_port + offset) for offset in range(3)]

    async def hear(self, text: str) -> None:
        """Read on until it says `text`, or ends."""
        with trio.fail_after(TIMEOUT_S):
            while text not in self.said:
                chunk = await self._output.receive_some()
                assert chunk, f"it ended without {text!r}:\n{self.said}"
                self.said += chunk.decode()

    async def end(self) -> int:
        """Read to the end; the exit code."""
        with trio.fail_after(TIMEOUT_S):
            async for chunk in self._output:
                self.said += chunk.decode()
            return await self.process.wait()


def free_base_port() -> int:
    """The first of three free ports in a row; those of the proxy, the console and a replica are free, too."""
    while True:
        base_port = free_addresses(1)[0].port
        with suppress(AddressInUseError):
            check_addresses_free(local_members(6, base_port - 2).values())
            return base_port


@asynccontextmanager
async def launched(
    directory: Path, *, forked: bool = False, options: Sequence[str] = (), program: Sequence[str] = ("-m", "mynode")
) -> AsyncIterator[Launched]:
    """A `forked` launcher starts sooner, but has all modules already: it cannot show that its imports work."""
    base_port = free_base_port()
    arguments = ["cluster", "--nodes", "3", "--base-port", str(base_port), "--data-dir", str(directory), *options]
    ours, theirs = os.pipe()
    process: NodeProcess
    with Connection(theirs) as pipe:
        if forked:
            process = ForkedProcess(arguments, os.environ, pipe)
        else:
            process = await trio.lowlevel.open_process(
                [sys.executable, *program, *arguments], stdin=subprocess.DEVNULL, stdout=pipe, stderr=pipe
            )
    async with trio.lowlevel.FdStream(ours) as output:
        try:
            yield Launched(process, output, directory, base_port)
        finally:
            with suppress(ProcessLookupError):
                process.send_signal(signal.SIGKILL)
            with trio.CancelScope(shield=True):
                await process.wait()
