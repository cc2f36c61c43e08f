"""The launcher: runs each node as a child process, shows its log with a prefix, and restarts it when it dies.

The launcher stops by setting `_stopping`, not by cancellation: each supervisor sends its node SIGTERM and waits until
it has ended. So the launcher never exits while a node is running.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import traceback
from collections.abc import Awaitable, Callable

import trio
from trio_util import move_on_when

from mynode.base.errors import ConfigError, OtherVersionError
from mynode.base.ids import NodeId
from mynode.base.process.exit_codes import EXIT_DAMAGED, EXIT_HUNG, EXIT_REMOVED, EXIT_USAGE
from mynode.tools.cluster.directory import ClusterPlan
from mynode.tools.cluster.faults import Faults
from mynode.tools.cluster.forking import ForkedNode
from mynode.tools.cluster.terminal import Terminal

STOP_TIMEOUT_S = 15
"""A node that still runs this long after SIGTERM is killed."""
FIRST_RESTART_DELAY_S = 0.5
MAX_RESTART_DELAY_S = 15.0
STEADY_AFTER_S = 30
"""Restart delays double up to the maximum. They are reset once a node has run for this long."""
_MAX_LINE_BYTES = 64 * 1024
NODE_VARIABLES = frozenset(
    f"MYNODE_{key}" for key in ("NODE_ID", "CLUSTER_ID", "LISTEN", "MEMBERS", "DATA_DIR", "CLUSTER_TOKEN_FILE")
)
"""Settings that the launcher writes for each node, so variables in its own environment must not override them."""


def node_command(plan: ClusterPlan, node_id: NodeId) -> list[str]:
    """The command line of a node, which stops when this process ends."""
    return [sys.executable, "-m", "mynode", "node", "--config", str(plan.config_file(node_id)), "--follow-stdin"]


def node_environment() -> dict[str, str]:
    """This process's environment, without settings that apply to a single node."""
    return {key: value for key, value in os.environ.items() if key not in NODE_VARIABLES}


class Launcher:
    """Runs the nodes of a plan until a signal.

    Args:
        plan: the nodes, whose configuration files exist.
        terminal: shows the nodes' logs and the launcher's messages.
        beside: tasks that run beside the nodes, such as the console. One that fails is started again.
        command: returns a node's command line.

    Attributes:
        faults: breaks the nodes on purpose.
    """

    def __init__(
        self,
        plan: ClusterPlan,
        terminal: Terminal,
        *beside: Callable[[Faults], Awaitable[None]],
        command: Callable[[ClusterPlan, NodeId], list[str]] = node_command,
    ) -> None:
        self._plan = plan
        self._terminal = terminal
        self._beside = beside
        self._command = command
        self.faults = Faults(plan.members)
        self._stopping = trio.Event()
        self._failure: ConfigError | None = None
        self._damaged: set[NodeId] = set()
        self._forked: dict[NodeId, ForkedNode] = {}

    def fork_nodes(self) -> None:
        """Start the nodes now, which is quicker than in `run`. Call this before Trio starts."""
        if sys.platform == "linux":
            for node_id in self._plan.members:
                self._forked[node_id] = ForkedNode(node_command(self._plan, node_id), node_environment())

    async def run(self) -> None:
        """Run until a signal has stopped all nodes. If a node cannot start, stop the others and raise `ConfigError`."""
        async with trio.open_nursery() as nursery:
            await nursery.start(self._stop_on_signal)
            async with trio.open_nursery() as nodes:
                for node_id in self._plan.members:
                    nodes.start_soon(self._supervise, node_id)
                for task in self._beside:
                    nodes.start_soon(self._run_until_stopping, task)
            nursery.cancel_scope.cancel()
        if self._failure is not None:
            raise self._failure

    async def _stop_on_signal(self, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        try:
            with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM, signal.SIGHUP) as signals:
                task_status.started()
                async for _ in signals:
                    if not self._stopping.is_set():
                        self._terminal.say("stopping all nodes")
                    self._stopping.set()
        finally:
            self._stopping.set()

    async def _run_until_stopping(self, task: Callable[[Faults], Awaitable[None]]) -> None:
        delay = FIRST_RESTART_DELAY_S
        async with move_on_when(self._stopping.wait):
            while True:
                try:
                    return await task(self.faults)
                except Exception:
                    self._terminal.say(f"{traceback.format_exc()}the nodes go on; what failed restarts in {delay:g} s")
                await trio.sleep(delay)
                delay = min(2 * delay, MAX_RESTART_DELAY_S)

    async def _supervise(self, node_id: NodeId) -> None:
        """Run the node, and restart it until the launcher stops."""
        delay = FIRST_RESTART_DELAY_S
        while True:
            async with move_on_when(self._stopping.wait):
                await self.faults.may_start(node_id)
            if self._stopping.is_set() and node_id not in self._forked:
                break
            started = trio.current_time()
            code, last_line = await self._run_node(node_id)
            if self._stopping.is_set():
                break
            if code == EXIT_USAGE:
                self._failure = ConfigError(f"node {node_id} cannot start: {last_line.removeprefix('mynode: error: ')}")
                self._stopping.set()
                break
            if code == EXIT_DAMAGED:
                self._give_up(node_id, last_line.removeprefix("mynode: error: "))
                break
            if code == EXIT_REMOVED:
                self._terminal.say(f"node {node_id} was removed from the cluster and is not started again")
                break
            if trio.current_time() - started > STEADY_AFTER_S:
                delay = FIRST_RESTART_DELAY_S
            if node_id in self.faults.killed.value:
                self._terminal.say(f"node {node_id} was killed on purpose; `mynode fault restart {node_id}` starts it")
                continue
            self._terminal.say(f"node {node_id} {_how_it_ended(code)}; it restarts in {delay:g} s")
            async with move_on_when(self._stopping.wait):
                await trio.sleep(delay)
            delay = min(2 * delay, MAX_RESTART_DELAY_S)

    def _give_up(self, node_id: NodeId, reason: str) -> None:
        """A node with damaged files is not restarted. The others continue, unless all nodes have damaged files."""
        state = "of another version" if OtherVersionError.WORDS in reason else "damaged"
        self._terminal.say(f"node {node_id} is not restarted, because its files are {state}: {reason}")
        self._damaged.add(node_id)
        if self._damaged == set(self._plan.members):
            self._failure = ConfigError(f"no node can start: the files of node {node_id} are {state}: {reason}")
            self._stopping.set()

    async def _run_node(self, node_id: NodeId) -> tuple[int, str]:
        """Run the node once. Returns its exit code (negative: the signal that killed it) and its last log line."""
        with trio.CancelScope(shield=True):
            process = self._forked.pop(node_id, None) or await trio.lowlevel.open_process(
                self._command(self._plan, node_id),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                env=node_environment(),
                start_new_session=True,  # so that Ctrl-C reaches only the launcher
            )
            with self.faults.running(node_id, process):
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self.faults.tell, node_id, process)
                    nursery.start_soon(self._stop_node_when_stopping, process)
                    last_line = await self._show_log(node_id, process)
                    code = await process.wait()
                    nursery.cancel_scope.cancel()
        return code, last_line

    async def _stop_node_when_stopping(self, process: trio.Process | ForkedNode) -> None:
        await self._stopping.wait()
        process.send_signal(signal.SIGTERM)
        process.send_signal(signal.SIGCONT)  # in case it is paused
        await trio.sleep(STOP_TIMEOUT_S)
        process.send_signal(signal.SIGKILL)

    async def _show_log(self, node_id: NodeId, process: trio.Process | ForkedNode) -> str:
        """Copy the node's output to the terminal until it ends; returns the last line."""
        last_line = ""
        rest = b""
        assert process.stdout is not None
        async for chunk in process.stdout:
            *lines, rest = (rest + chunk).split(b"\n")
            if len(rest) > _MAX_LINE_BYTES:
                lines, rest = [*lines, rest], b""
            for line in lines:
                last_line = line.decode("utf-8", "replace")
                self._terminal.node_line(node_id, last_line)
        return last_line


def _how_it_ended(code: int) -> str:
    if code < 0:
        return f"was killed by {signal.Signals(-code).name}"
    if code == EXIT_HUNG:
        return "hung, and has ended itself"
    return f"exited with code {code}"
