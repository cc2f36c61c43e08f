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
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, contextmanager
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from signal import SIGTERM

import trio

import mynode.trio
from mynode.base.address import Address
from mynode.base.ids import NodeId
from mynode.server.node import running
from mynode.server.workers.pool import WorkerSetup
from mynode.testing import cluster
from mynode.testing.cluster import RealCluster
from mynode.tools.cluster.directory import ClusterPlan, write_node_configs
from mynode.tools.cluster.launcher import node_command, node_environment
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
        output: the file or pipe to which standard output and error are added.
    """

    def __init__(self, arguments: list[str], environment: Mapping[str, str], output: Path | Connection) -> None:
        stdin, self._stdin = _CONTEXT.Pipe(duplex=False)  # a node stops when this process is gone
        self._process = _CONTEXT.Process(
            target=_run_mynode, args=(arguments, dict(environment), stdin, output), daemon=True
        )
        self._process.start()
        stdin.close()
        assert self._process.pid is not None
        self.pid = self._process.pid
        self._code: int | None = None

    def send_signal(self, signal: int) -> None:
        if self._code is None:
            os.kill(self.pid, signal)

    async def wait(self) -> int:
        if self._code is None:
            await trio.lowlevel.wait_readable(self._process.sentinel)
            self._process.join()
            self._code = self._process.exitcode
            assert self._code is not None
            self._process.close()
            self._stdin.close()
        return self._code


def _run_mynode(
    arguments: list[str], environment: dict[str, str], stdin: Connection, output: Path | Connection
) -> None:
    from mynode.tools import cli

    os.setsid()
    os.environ.clear()
    os.environ.update(environment)
    if "MYNODE_WORKERS" in environment:  # The core would keep the first sessions, and most tests have no more.
        running.WorkerSetup = partial(WorkerSetup, core_sessions=0)
    with output.open("ab") if isinstance(output, Path) else output as file:
        for descriptor, source in enumerate((stdin.fileno(), file.fileno(), file.fileno())):
            os.dup2(source, descriptor)
    # The inherited objects remember whether their old files could seek.
    sys.stdout, sys.stderr = (os.fdopen(descriptor, "w", buffering=1, closefd=False) for descriptor in (1, 2))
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
        with trio.fail_after(cluster.START_TIMEOUT_S):
            while True:
                if (await client.status())[0].status is not None:
                    return
                await trio.sleep(0.05)


async def open_node(plan: ClusterPlan, node_id: NodeId, log: Path) -> ForkedProcess:
    await trio.lowlevel.checkpoint()
    arguments = node_command(plan, node_id)[3:]  # without `python -m mynode`
    return ForkedProcess(arguments, node_environment(), log)


@contextmanager
def running_node(directory: Path) -> Iterator[str]:
    """As `mynode.testing.database.running_node`, of a forked node."""
    plan = ClusterPlan("test", directory, {1: cluster.free_addresses(1)[0]})
    write_node_configs(plan, {"log_level": "warning"})
    node = trio.run(open_node, plan, 1, directory / "node.log")
    try:
        trio.run(until_answers, plan.members[1])
        yield str(plan.members[1])
    finally:
        node.send_signal(SIGTERM)
        trio.run(node.wait)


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
