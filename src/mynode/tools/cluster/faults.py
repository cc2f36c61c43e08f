"""Breaks the nodes of a cluster on this machine on purpose, and repairs them.

| action   | does                                                                                      |
|----------|-------------------------------------------------------------------------------------------|
| `kill`   | ends the process at once (SIGKILL); it stays down until `restart` or `heal`               |
| `pause`  | stops the process without ending it (SIGSTOP), until `resume`, `restart` or `heal`        |
| `restart`| starts a killed node; stops a running one cleanly and starts it again                     |
| `cut`    | loses all messages between the first node and the others                                  |
| `delay`  | delays them                                                                               |
| `fill`   | makes each write to the disk fail                                                         |
| `heal`   | repairs everything that is broken at these nodes; without nodes, everything               |

The launcher reports each process to `Faults`, and asks it before it starts one again.
"""

from __future__ import annotations

import signal
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from enum import StrEnum
from functools import partial
from itertools import permutations
from operator import ne
from typing import Final, assert_never

import trio
from trio_util import AsyncValue

from mynode.base.errors import ConfigError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId
from mynode.server.node.faults import NodeFaults
from mynode.tools.cluster.forking import ForkedNode

DEFAULT_DELAY_MS: Final = 100
MAX_DELAY_MS: Final = 60_000


class Action(StrEnum):
    """What can be done to nodes; see above."""

    KILL = "kill"
    PAUSE = "pause"
    RESUME = "resume"
    RESTART = "restart"
    CUT = "cut"
    DELAY = "delay"
    FILL = "fill"
    HEAL = "heal"


class Fault(Frozen):
    """A request to break or repair something.

    Attributes:
        nodes: for `cut` and `delay`, the first node and its affected peers; all peers if none are listed.
        one_way: only messages from the first node are lost or late.
        delay_ms: for `delay`.
    """

    action: Action
    nodes: tuple[NodeId, ...] = ()
    one_way: bool = False
    delay_ms: int = DEFAULT_DELAY_MS


class Faults:
    """What is broken in a cluster, by node.

    Attributes:
        killed, paused: the nodes in these states.
        broken: links and disks. The launcher tells each node its part, also after a restart.

    Invariant: `_processes` holds the running processes, including paused ones.
    """

    def __init__(self, nodes: Iterable[NodeId]) -> None:
        self.killed: AsyncValue[frozenset[NodeId]] = AsyncValue(frozenset())
        self.paused: frozenset[NodeId] = frozenset()
        self.broken = {node: AsyncValue(NodeFaults()) for node in nodes}
        self._processes: dict[NodeId, trio.Process | ForkedNode] = {}

    # --- for the launcher --------------------------------------------------------------------------------------------

    @contextmanager
    def running(self, node: NodeId, process: trio.Process | ForkedNode) -> Iterator[None]:
        """Register the node's process for the duration of the block."""
        self._processes[node] = process
        if node in self.killed.value:  # killed while it was starting
            process.send_signal(signal.SIGKILL)
        try:
            yield
        finally:
            del self._processes[node]
            self.paused -= {node}

    async def tell(self, node: NodeId, process: trio.Process | ForkedNode) -> None:
        """Tell the node what is broken, now and after each change."""
        assert process.stdin is not None
        with suppress(trio.BrokenResourceError):  # the process has ended
            while True:
                faults = self.broken[node].value
                await process.stdin.send_all(faults.line())
                await self.broken[node].wait_value(partial(ne, faults))

    async def may_start(self, node: NodeId) -> None:
        """If the node was killed on purpose, wait until it may restart."""
        await self.killed.wait_value(lambda killed: node not in killed)

    # --- for people --------------------------------------------------------------------------------------------------

    def act(self, fault: Fault) -> None:
        """Break or repair something. Raises `ConfigError` if the request makes no sense."""
        self._check(fault)
        match fault.action:
            case Action.KILL:
                self.killed.value |= set(fault.nodes)
                self._signal(fault.nodes, signal.SIGKILL)
            case Action.PAUSE:
                self.paused |= self._signal(fault.nodes, signal.SIGSTOP)
            case Action.RESUME:
                self._resume(fault.nodes)
            case Action.RESTART:
                running = [node for node in fault.nodes if node not in self.killed.value]
                self._signal(running, signal.SIGTERM)
                self._resume(fault.nodes)
            case Action.CUT:
                for sender, receiver in self._links(fault):
                    here = self.broken[sender]
                    here.value = replace(here.value, cut=here.value.cut | {receiver})
            case Action.DELAY:
                for sender, receiver in self._links(fault):
                    here = self.broken[sender]
                    here.value = replace(here.value, delay_ms={**here.value.delay_ms, receiver: fault.delay_ms})
            case Action.FILL:
                for node in fault.nodes:
                    self.broken[node].value = replace(self.broken[node].value, disk_is_full=True)
            case Action.HEAL:
                self._heal(set(fault.nodes or self.broken))
            case _:
                assert_never(fault.action)

    def _check(self, fault: Fault) -> None:
        for node in fault.nodes:
            if node not in self.broken:
                raise ConfigError(f"there is no node {node}", hint=f"Nodes are {_list(self.broken)}.")
        if not fault.nodes and fault.action is not Action.HEAL:
            raise ConfigError(f"{fault.action} needs the number of a node")
        if not 0 < fault.delay_ms <= MAX_DELAY_MS:
            raise ConfigError(f"a delay is 1 to {MAX_DELAY_MS} ms, not {fault.delay_ms}")

    def _links(self, fault: Fault) -> list[tuple[NodeId, NodeId]]:
        """The links that a fault affects, as senders and receivers."""
        first, *others = fault.nodes
        there = [(first, other) for other in others or self.broken if other != first]
        return there if fault.one_way else [*there, *((receiver, sender) for sender, receiver in there)]

    def _signal(self, nodes: Sequence[NodeId], number: signal.Signals) -> frozenset[NodeId]:
        """Send a signal to each of these nodes that is running, and return their ids."""
        running = frozenset(nodes) & self._processes.keys()
        for node in running:
            self._processes[node].send_signal(number)
        return running

    def _resume(self, nodes: Iterable[NodeId]) -> None:
        """Restart these nodes if they were killed, and resume them if they are paused."""
        self.killed.value -= set(nodes)
        self.paused -= self._signal([*nodes], signal.SIGCONT)

    def _heal(self, nodes: set[NodeId]) -> None:
        self._resume(nodes)
        for node, faults in self.broken.items():
            if node in nodes:
                faults.value = NodeFaults()
            else:
                delay_ms = {peer: delay for peer, delay in faults.value.delay_ms.items() if peer not in nodes}
                faults.value = replace(faults.value, cut=faults.value.cut - nodes, delay_ms=delay_ms)

    def report(self) -> dict[str, object]:
        """All current faults: lists of nodes, and lists of links as sender, receiver and any delay in milliseconds."""
        links = [*permutations(self.broken, 2)]
        return {
            "killed": [[node] for node in sorted(self.killed.value)],
            "paused": [[node] for node in sorted(self.paused)],
            "full": [[node] for node, faults in self.broken.items() if faults.value.disk_is_full],
            "cut": [[a, b] for a, b in links if b in self.broken[a].value.cut],
            "delayed": [[a, b, ms] for a, b in links if (ms := self.broken[a].value.delay_ms.get(b))],
        }


def _list(nodes: Iterable[NodeId]) -> str:
    return ", ".join(map(str, nodes))
