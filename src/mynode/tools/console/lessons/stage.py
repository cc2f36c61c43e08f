"""The stage of a lesson: a cluster in one process, in virtual time."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from random import Random
from typing import Final

import structlog
import trio
from trio.testing import MockClock

from mynode.base.ids import NodeId
from mynode.base.pausing import counted_turns
from mynode.client.client import Client, open_client
from mynode.client.options import ClientOptions
from mynode.raft.effects import Role
from mynode.tools.verification.simulation.in_process import LATENCY_S, InProcessCluster
from mynode.tools.verification.simulation.main import deterministic_scheduling
from mynode.tools.verification.simulation.recording import Recorder

SEED: Final = 5
TIMEOUT_S: Final = 60
PATIENCE_TICKS: Final = 100
"""How long a leader keeps its log for a silent node. It is short, so that a lesson on snapshots is quick to record."""


class Stage:
    """A cluster of five nodes, a client, and the recorder. Nothing is recorded before the first `step`."""

    def __init__(self, cluster: InProcessCluster, client: Client, recorder: Recorder) -> None:
        self.cluster = cluster
        self.client = client
        self._recorder = recorder
        self.say = recorder.say
        self._noticed_s: float | None = None

    def step(self, title: str, text: str) -> None:
        """The next step begins. Directly after `until`, it includes the event that was waited for."""
        self.look()
        now_s = trio.current_time()
        self._recorder.step(title, text, began_s=now_s - LATENCY_S if now_s == self._noticed_s else now_s)

    def look(self) -> None:
        """Record the states of all nodes."""
        for node in self.cluster.disks:
            self.cluster.network.look(node)

    async def until(self, is_so: Callable[[], bool]) -> None:
        """Wait until the condition holds."""
        while True:
            if is_so():
                self._noticed_s = trio.current_time()
                return
            await trio.sleep(LATENCY_S)

    async def until_found(self, look: Callable[[], Awaitable[object]], wanted: object) -> None:
        """Like `until`, for a condition that asks the nodes."""
        found = await look()
        while found != wanted:
            await trio.sleep(LATENCY_S)
            found = await look()
        self._noticed_s = trio.current_time()

    def has(self, role: Role) -> bool:
        """Whether a running node has this role."""
        return any(node.raft.standing.role is role for node in self.cluster.nodes.values())

    def commit(self, node: NodeId) -> int:
        """The node's commit index."""
        return self.cluster.nodes[node].raft.standing.commit

    def last(self, node: NodeId) -> int:
        """The index of the node's last entry."""
        return self.cluster.nodes[node].raft.standing.last_index

    async def run(self, sql: str, *, at: NodeId | None = None) -> object:
        """Run a statement, perhaps at a certain node; returns the first value of its result, if there is one."""
        async with self.client.session(node=None if at is None else at - 1) as session:
            rows = (await session.execute(sql)).rows
        return rows[0][0] if rows else None


Play = Callable[[Stage], Awaitable[None]]


def played(play: Play) -> Callable[[], str]:
    """A function that lets nodes play a lesson, and returns the recording."""

    async def run(recorder: Recorder) -> None:
        async with trio.open_nursery() as nursery:
            cluster = InProcessCluster(
                5,
                seed=SEED,
                nursery=nursery,
                checkpoint_entries=20,
                segment_bytes=4_096,
                follower_patience_ticks=PATIENCE_TICKS,
            )
            cluster.network.recorder = recorder
            options = ClientOptions(timeout=5)
            async with open_client(cluster.transports(), options, random=Random(SEED)) as client:
                with trio.fail_after(TIMEOUT_S):
                    stage = Stage(cluster, client, recorder)
                    await play(stage)
                    stage.look()
            nursery.cancel_scope.cancel()

    def record() -> str:
        structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
        recorder = Recorder(trio.current_time, is_on=False)
        with deterministic_scheduling(SEED), counted_turns(1_000):
            trio.run(run, recorder, clock=MockClock(autojump_threshold=0))
        return recorder.text()

    return record
