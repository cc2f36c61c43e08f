"""Breaks the processes of a local cluster, one thing after another, and notes when."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import permutations, product
from pathlib import Path
from random import Random
from typing import Final, TypeAlias

import trio

from mynode.base.ids import NodeId
from mynode.client.client import Client
from mynode.tools.cluster.directory import ClusterPlan
from mynode.tools.cluster.faults import Action, Fault, Faults
from mynode.tools.verification.torture.network import Links, Network

_HELD_S: Final = (2.5, 5.0)
_CALM_S: Final = (1.5, 3.0)
_STATUS_TIMEOUT_S: Final = 2.0
_LOST_PERCENT: Final = 20
_FLICKER_S: Final = 0.05

Nodes: TypeAlias = tuple[NodeId, ...]
"""The leader, and then the other members in random order."""


def _between(some: Nodes, others: Nodes) -> Links:
    return [*product(some, others), *product(others, some)]


MEMBERS: Final = "member replaced"
CLOCK: Final = "clock wrong"
PACKETS: Final = "packets lost"
TRANSFER: Final = "leadership transferred"
ALL_KILLED: Final = "all nodes killed"
_OF_NODES: Final[Mapping[str, Callable[[Nodes], Fault]]] = {
    "leader killed": lambda nodes: Fault(Action.KILL, nodes[:1]),
    "leader paused": lambda nodes: Fault(Action.PAUSE, nodes[:1]),
    "leader slow": lambda nodes: Fault(Action.DELAY, nodes[:1], delay_ms=200),
    "follower killed": lambda nodes: Fault(Action.KILL, nodes[1:2]),
    "follower paused": lambda nodes: Fault(Action.PAUSE, nodes[1:2]),
    "follower slow": lambda nodes: Fault(Action.DELAY, nodes[1:2], delay_ms=200),
    "two nodes killed": lambda nodes: Fault(Action.KILL, nodes[:2]),
    "two disks full": lambda nodes: Fault(Action.FILL, nodes[:2]),
    ALL_KILLED: lambda nodes: Fault(Action.KILL, nodes),
}
_PARTITIONS: Final[Mapping[str, Callable[[Nodes], Links]]] = {
    "leader isolated": lambda nodes: _between(nodes[:1], nodes[1:]),
    "leader unheard": lambda nodes: [*product(nodes[:1], nodes[1:])],
    "leader deaf": lambda nodes: [*product(nodes[1:], nodes[:1])],
    "leader in a minority": lambda nodes: _between(nodes[:2], nodes[2:]),
    "bridge": lambda nodes: _between(nodes[:2], nodes[3:]),  # only one node reaches both halves
    "ring": lambda nodes: [(node, nodes[index - far]) for index, node in enumerate(nodes) for far in (2, 3)],
}
FAULTS: Final = (*_OF_NODES, *_PARTITIONS, PACKETS, CLOCK, MEMBERS, TRANSFER)
MILD_FAULTS: Final = tuple(f"{who} {what}" for who in ("leader", "follower") for what in ("killed", "paused", "slow"))
"""Clients behind a proxy must not notice these."""
WORKER_FAULTS: Final = {"worker killed": signal.SIGKILL, "worker paused": signal.SIGSTOP}
"""For nodes with workers. These are mild too."""


@dataclass(slots=True)
class Disturbance:
    """A fault, and when it began and was repaired, in nanoseconds since the start of the clients."""

    name: str
    leader: NodeId
    began: int
    ended: int = 0


class Nemesis:
    """Injects each kind of fault in turn, in random order.

    Args:
        spare: nodes that wait to join.
        clocks: for each node, the file that says how wrong its clock is; empty without libfaketime.
        now: nanoseconds since the start of the clients.
        say: called with a line about each fault.
    """

    def __init__(
        self,
        client: Client,
        plan: ClusterPlan,
        faults: Faults,
        random: Random,
        *,
        network: Network,
        spare: Sequence[NodeId],
        clocks: Mapping[NodeId, Path],
        now: Callable[[], int],
        say: Callable[[str], None],
    ) -> None:
        self._client = client
        self._plan = plan
        self._faults = faults
        self._random = random
        self._network = network
        self.members = [node for node in plan.members if node not in spare]
        self._spare = [*spare]
        self._clocks = clocks
        self._now = now
        self._say = say
        self.disturbances: list[Disturbance] = []

    async def run(self, names: Sequence[str], seconds: float) -> None:
        """Inject these faults again and again, until time runs out and the cluster has recovered."""
        end = trio.current_time() + seconds
        leader = await self.leader()
        while True:
            for name in self._random.sample(names, len(names)):
                others = [node for node in self.members if node != leader]
                if name != MEMBERS or self._spare:
                    await self._disturb(name, (leader, *self._random.sample(others, len(others))))
                await self.leader()
                await trio.sleep(self._random.uniform(*_CALM_S))
                leader = await self.leader()
                if trio.current_time() >= end:
                    return

    async def leader(self) -> NodeId:
        """The leader, as soon as all members run and follow it."""
        while True:
            statuses = [report.status for report in await self._client.status(timeout=_STATUS_TIMEOUT_S)]
            followed = [each.leader_id for each in statuses if each and each.node_id in self.members]
            for node in self.members:
                if followed.count(node) == len(self.members):
                    return node
            await trio.sleep(0.2)

    async def _disturb(self, name: str, nodes: Nodes) -> None:
        self._say(f"{name}; node {nodes[0]} was the leader")
        disturbance = Disturbance(name, nodes[0], self._now())
        self.disturbances.append(disturbance)
        try:
            if name == MEMBERS:
                await self._replace(self._random.choice(nodes[:2]))
            elif name == TRANSFER:
                await self._operate("transfer-leader", str(nodes[1]))
            else:
                with trio.move_on_after(self._random.uniform(*_HELD_S)):
                    await self._break(name, nodes)
        finally:
            self._heal()
            disturbance.ended = self._now()

    async def _break(self, name: str, nodes: Nodes) -> None:
        """Inject a fault, and wait until this is cancelled."""
        if name in _OF_NODES:
            self._faults.act(_OF_NODES[name](nodes))
        elif name in _PARTITIONS:
            self._cut(_PARTITIONS[name](nodes))
        elif name in WORKER_FAULTS:
            await self._signal_worker(WORKER_FAULTS[name])
        elif name == CLOCK:
            self._clocks[nodes[0]].write_text(f"{self._random.choice((-3600, -5, 5, 3600)):+d}")
        elif self._network.namespaces:
            self._network.drop([*permutations(nodes, 2)], _LOST_PERCENT)
        else:  # packets cannot be dropped here, so drop whole messages
            random = Random(self._random.random())
            while True:
                self._cut([link for link in permutations(nodes, 2) if random.randrange(100) < _LOST_PERCENT])
                await trio.sleep(_FLICKER_S)
                self._faults.act(Fault(Action.HEAL, nodes))
        await trio.sleep_forever()

    async def _signal_worker(self, number: signal.Signals) -> None:
        """Hit one of the workers that have sessions, and let it continue when this is cancelled."""
        busy: list[tuple[NodeId, int, int]] = []
        while not busy:
            await trio.sleep(_FLICKER_S)
            busy = await self._workers_with_sessions()
        node, worker, pid = self._random.choice(busy)
        self._say(f"worker {worker} of node {node} gets {number.name}")
        with suppress(ProcessLookupError):  # Its node has replaced it.
            os.kill(pid, number)
            if number is signal.SIGSTOP:
                try:
                    await trio.sleep_forever()
                finally:
                    with suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGCONT)

    async def _workers_with_sessions(self) -> list[tuple[NodeId, int, int]]:
        """The node, the number and the process id of each."""
        statuses = [each.status for each in await self._client.status(timeout=_STATUS_TIMEOUT_S) if each.status]
        return [
            (status.node_id, each.number, each.pid)
            for status in statuses
            for each in status.workers
            if each.pid and each.sessions
        ]

    def _cut(self, links: Links) -> None:
        if self._network.namespaces:
            self._network.drop(links)
        else:
            for link in links:
                self._faults.act(Fault(Action.CUT, link, one_way=True))

    def _heal(self) -> None:
        self._cut(())
        self._faults.act(Fault(Action.HEAL, tuple(self.members)))
        for clock in self._clocks.values():
            if clock.read_text() != "+0":
                clock.write_text("+0")

    async def _replace(self, leaving: NodeId) -> None:
        """Add a new node, then remove `leaving` for good."""
        joining = self._spare.pop()
        self._faults.act(Fault(Action.RESTART, (joining,)))
        await self._operate("members", "add", f"{joining}={self._plan.members[joining]}")
        self.members.append(joining)
        await self._operate("members", "remove", str(leaving))
        self.members.remove(leaving)

    async def _operate(self, *arguments: str) -> None:
        """Run a command of `mynode` until it succeeds, as an operator would."""
        command = [sys.executable, "-m", "mynode", *arguments]
        command += [*(str(self._plan.members[node]) for node in self.members)]
        command += ["--cluster-token-file", str(self._plan.token_file)]
        while True:
            done = await trio.run_process(command, check=False, capture_stdout=True, capture_stderr=True)
            if done.returncode == 0 or b"is a member already" in done.stderr:
                return
            self._say(f"trying again after {' '.join(done.stderr.decode().split())}")
