"""A cluster of real node processes for tests. The test can kill, stop, pause and restart them.

    async with real_cluster(tmp_path) as cluster:
        leader = await cluster.wait_for_leader()
        await cluster.kill(leader)

No process is left when the block ends.
"""

from __future__ import annotations

import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Protocol, TypeAlias

import trio

from mynode.actors.ports import NodeStatus
from mynode.base.address import Address
from mynode.base.ids import NodeId
from mynode.base.invariant import invariant
from mynode.client.status import StatusReport
from mynode.testing.ports import free_addresses as free_addresses
from mynode.tools.cluster.directory import ClusterPlan, write_joining_config, write_node_configs
from mynode.tools.cluster.launcher import node_command, node_environment
from mynode.tools.cluster.survey import survey, wait_for_leader

START_TIMEOUT_S = 90
_POLL_INTERVAL_S = 0.05
_LOG_TAIL_LINES = 40


class NodeProcess(Protocol):
    """The methods of a node's process that are used here."""

    @property
    def pid(self) -> int:
        """The process id."""
        ...

    def send_signal(self, signal: int, /) -> None:
        """Send a signal to the process."""
        ...

    async def wait(self) -> int:
        """Wait until the process ends; returns its exit code, or minus the number of the signal that killed it."""
        ...


OpenNode: TypeAlias = Callable[[ClusterPlan, NodeId, Path], Awaitable[NodeProcess]]
"""Starts a node that appends to this log file. It must stop when the calling process ends."""


async def open_node(plan: ClusterPlan, node_id: NodeId, log: Path) -> NodeProcess:
    """Start a node in the same way as `mynode cluster` does."""
    with log.open("ab") as file:
        return await trio.lowlevel.open_process(
            node_command(plan, node_id),
            stdin=subprocess.PIPE,  # the node stops when this process is gone
            stdout=file,
            stderr=file,
            env=node_environment(),
            start_new_session=True,
        )


class RealCluster:
    """The node processes of one cluster. Create it with `real_cluster`.

    Attributes:
        plan: the nodes' addresses and directories.
    """

    def __init__(self, plan: ClusterPlan, settings: Mapping[str, str | int], open_node: OpenNode) -> None:
        self.plan = plan
        self._settings = settings
        self._open_node = open_node
        self._processes: dict[NodeId, NodeProcess] = {}
        self._paused: set[NodeId] = set()

    @property
    def addresses(self) -> tuple[Address, ...]:
        """The nodes' addresses, in the order of `node_ids`."""
        return self.plan.addresses

    @property
    def node_ids(self) -> tuple[NodeId, ...]:
        """The ids of all nodes, running or not."""
        return tuple(self.plan.members)

    @property
    def running(self) -> tuple[NodeId, ...]:
        """The nodes that were started and not stopped or killed since."""
        return tuple(self._processes)

    def process_id(self, node_id: NodeId) -> int:
        """The node's process id."""
        return self._processes[node_id].pid

    def log(self, node_id: NodeId) -> str:
        """Everything the node wrote to standard output and error, since its first start."""
        path = self._log_path(node_id)
        return path.read_text("utf-8", "replace") if path.exists() else ""

    # --- changing ----------------------------------------------------------------------------------------------------

    async def start(self, *node_ids: NodeId) -> None:
        """Start these nodes, or all that do not run if none is named. Does not wait until they are ready."""
        for node_id in node_ids or [node for node in self.node_ids if node not in self._processes]:
            invariant(node_id not in self._processes, f"node {node_id} is not running yet")
            self._paused.discard(node_id)
            self._processes[node_id] = await self._open_node(self.plan, node_id, self._log_path(node_id))

    async def join(self, node_id: NodeId, *, cluster_id: str | None = None) -> Address:
        """Start a new node, which then waits until it is added to the cluster; returns its address."""
        address = free_addresses(1)[0]
        plan = self.plan if cluster_id is None else replace(self.plan, cluster_id=cluster_id)
        write_joining_config(plan, node_id, address, self._settings)
        await self.start(node_id)
        return address

    async def kill(self, *node_ids: NodeId) -> None:
        """Kill these nodes (SIGKILL), or all if none is named, at the same moment, and wait until they have ended."""
        chosen = node_ids or self.running
        for node_id in chosen:
            self._processes[node_id].send_signal(signal.SIGKILL)
        for node_id in chosen:
            await self._processes.pop(node_id).wait()

    async def stop(self, node_id: NodeId) -> int:
        """Stop the node with SIGTERM; returns its exit code."""
        self._processes[node_id].send_signal(signal.SIGTERM)
        return await self.wait_for_end(node_id)

    async def wait_for_end(self, node_id: NodeId) -> int:
        """Wait until the node's process ends by itself; returns its exit code."""
        code = await self._processes[node_id].wait()
        del self._processes[node_id]
        return code

    def empty(self, node_id: NodeId) -> None:
        """Delete the data of a stopped node, but not its configuration."""
        for path in self.plan.node_directory(node_id).iterdir():
            if path != self.plan.config_file(node_id):
                path.unlink()

    async def restart(self, node_id: NodeId) -> None:
        """Kill the node and start it again."""
        await self.kill(node_id)
        await self.start(node_id)

    def pause(self, node_id: NodeId) -> None:
        """Pause the node's process (SIGSTOP); its connections stay open."""
        self._processes[node_id].send_signal(signal.SIGSTOP)
        self._paused.add(node_id)

    def resume(self, node_id: NodeId) -> None:
        """Let a paused process continue."""
        self._processes[node_id].send_signal(signal.SIGCONT)
        self._paused.discard(node_id)

    # --- watching ----------------------------------------------------------------------------------------------------

    async def status(self) -> list[StatusReport]:
        """Every node's own status report, in the order of `node_ids`."""
        return await survey(self.addresses)

    async def statuses(self) -> list[NodeStatus]:
        """The status of each of `node_ids` that runs and is not paused, as soon as they all answer."""
        awake = [address for node, address in self.plan.members.items() if node in {*self.running} - self._paused]
        with trio.fail_after(START_TIMEOUT_S):
            while True:
                known = [report.status for report in await survey(awake) if report.status is not None]
                if len(known) == len(awake):
                    return known
                await trio.sleep(_POLL_INTERVAL_S)

    async def wait_for_leader(
        self, *, timeout_s: float = START_TIMEOUT_S, accept: Callable[[NodeId], bool] = lambda _: True
    ) -> NodeId:
        """Wait until the nodes have started, and a majority follows a leader for which `accept` is true.

        Raises:
            trio.TooSlowError: this took longer than `timeout_s`.
        """
        with trio.fail_after(timeout_s):
            await self.statuses()
            return await wait_for_leader(self.addresses, accept=accept)

    async def wait_until_caught_up(self, *, timeout_s: float = START_TIMEOUT_S) -> None:
        """Wait until every running node has applied all entries that are committed now."""
        with trio.fail_after(timeout_s):
            statuses = await self.statuses()
            commit = max(status.commit_index for status in statuses)
            while any(status.applied_index < commit for status in statuses):
                await trio.sleep(_POLL_INTERVAL_S)
                statuses = await self.statuses()

    def log_tails(self) -> str:
        """The last lines of every node's log, to show when a test fails."""
        parts = []
        for node_id in self.node_ids:
            lines = self.log(node_id).splitlines()[-_LOG_TAIL_LINES:]
            parts += [f"--- node {node_id}", *lines]
        return "\n".join(parts)

    def _log_path(self, node_id: NodeId) -> Path:
        return self.plan.directory / f"node-{node_id}.log"


@asynccontextmanager
async def real_cluster(
    directory: Path,
    *,
    nodes: int = 5,
    settings: Mapping[str, str | int | None] | None = None,
    start: Iterable[NodeId] | None = None,
    open_node: OpenNode = open_node,
    cluster_id: str = "test",
    addresses: Sequence[Address] = (),
) -> AsyncIterator[RealCluster]:
    """Run a cluster of `nodes` processes on free ports, with its data in `directory`. Kills them all at the end.

    Args:
        settings: `NodeConfig` fields for every node, such as `election_ticks`. `workers` is 0 unless it is given.
            None leaves a field out.
        start: the nodes to start now; all if None.
        open_node: how to start a node's process.
        cluster_id: the id in the data directories, if there are any.
        addresses: one for each node; free ones if empty.
    """
    plan = ClusterPlan(cluster_id, directory, dict(enumerate(addresses or free_addresses(nodes), start=1)))
    given: dict[str, str | int | None] = {"log_level": "info", "log_format": "logfmt", "workers": 0}
    given |= settings or {}
    all_settings = {key: value for key, value in given.items() if value is not None}
    write_node_configs(plan, all_settings)
    cluster = RealCluster(plan, all_settings, open_node)
    try:
        for node_id in plan.members if start is None else start:
            await cluster.start(node_id)
        yield cluster
    except BaseException:
        sys.stderr.write(cluster.log_tails() + "\n")  # pytest shows it with the failure
        raise
    finally:
        with trio.CancelScope(shield=True):
            if cluster.running:
                await cluster.kill()
