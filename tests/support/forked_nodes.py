"""Real nodes and commands that start in a few milliseconds: forks of one process that has imported MyNode already.

To import it takes a node as much of the processor as the rest of a short test. Forked processes are like any others
(signals, files, sockets, exit codes), but they share the seed of Python's string hashes. So some tests use
`mynode.testing.cluster.real_cluster` directly, whose nodes differ in it.
"""

from __future__ import annotations

import multiprocessing
import os
import sys
import tempfile
from collections.abc import Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from multiprocessing.connection import Connection
from pathlib import Path

import trio

import mynode.trio
from mynode.base.address import Address
from mynode.base.ids import NodeId
from mynode.cluster.directory import ClusterPlan
from mynode.cluster.launcher import node_command, node_environment
from mynode.testing import cluster
from mynode.testing.cluster import RealCluster
from tests.support.examples import IS_SOAK

NODES = 5 if IS_SOAK else 3
"""For tests in which one node fails at a time."""
STEADY_LEADER = {"election_ticks": 200}
"""Settings for tests that expect no election: a busy machine may stall the leader for more than the usual second."""

_CONTEXT = multiprocessing.get_context("forkserver")
_CONTEXT.set_forkserver_preload(["tests.support.preloaded"])


class ForkedProcess:
    """`mynode` with some arguments; a `mynode.testing.cluster.NodeProcess`.

    Args:
        output: the file to which standard output and error are added.
    """

    def __init__(self, arguments: list[str], environment: Mapping[str, str], output: Path) -> None:
        stdin, self._stdin = _CONTEXT.Pipe(duplex=False)  # a node stops when this process is gone
        self._process = _CONTEXT.Process(
            target=_run_mynode, args=(arguments, dict(environment), stdin, output), daemon=True
        )
        self._process.start()
        stdin.close()
        assert self._process.pid is not None
        self.pid = self._process.pid

    def send_signal(self, signal: int) -> None:
        os.kill(self.pid, signal)

    async def wait(self) -> int:
        await trio.lowlevel.wait_readable(self._process.sentinel)
        self._process.join()
        code = self._process.exitcode
        assert code is not None
        self._process.close()
        self._stdin.close()
        return code


def _run_mynode(arguments: list[str], environment: dict[str, str], stdin: Connection, output: Path) -> None:
    from mynode import cli

    os.setsid()
    os.environ.clear()
    os.environ.update(environment)
    with output.open("ab") as file:
        for descriptor, source in enumerate((stdin.fileno(), file.fileno(), file.fileno())):
            os.dup2(source, descriptor)
    sys.argv = ["mynode", *arguments]
    cli.main()


async def run_mynode(*arguments: str) -> tuple[int, str]:
    """`mynode` with these arguments: its exit code and all that it wrote."""
    with tempfile.TemporaryDirectory() as directory:
        output = Path(directory) / "output"
        code = await ForkedProcess(list(arguments), os.environ, output).wait()
        return code, output.read_text("utf-8")


async def until_answers(address: Address) -> None:
    """Wait until the node there is up."""
    async with mynode.trio.connect(str(address)) as client:
        while True:
            if (await client.status())[0].status is not None:
                return
            await trio.sleep(0.05)


async def open_node(plan: ClusterPlan, node_id: NodeId, log: Path) -> ForkedProcess:
    await trio.lowlevel.checkpoint()
    arguments = node_command(plan, node_id)[3:]  # without `python -m mynode`
    return ForkedProcess(arguments, node_environment(), log)


def real_cluster(
    directory: Path,
    *,
    nodes: int = 5,
    settings: Mapping[str, str | int] | None = None,
    start: Iterable[NodeId] | None = None,
    cluster_id: str = "test",
    addresses: Sequence[Address] = (),
) -> AbstractAsyncContextManager[RealCluster]:
    """As `mynode.testing.cluster.real_cluster`, of forked nodes."""
    return cluster.real_cluster(
        directory,
        nodes=nodes,
        settings=settings,
        start=start,
        open_node=open_node,
        cluster_id=cluster_id,
        addresses=addresses,
    )
