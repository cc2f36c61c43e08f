"""After a fault, the cluster soon acknowledges writes again. In virtual time: a busy machine changes nothing."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from itertools import pairwise
from random import Random

import pytest
import trio
from trio.testing import MockClock

from mynode.base.disk.memory import Operation
from mynode.base.errors import DiskFullError, MyNodeError
from mynode.base.ids import NodeId
from mynode.client.client import Client, open_client
from mynode.client.options import ClientOptions
from mynode.tools.verification.simulation.in_process import InProcessCluster
from tests.support.examples import seeds

WRITERS = 5  # one on each node
SEEDS = seeds(1, soak=50)
WATCHED_S = 3.0

Break = Callable[[InProcessCluster, NodeId], Awaitable[None]]


async def kill_leader(cluster: InProcessCluster, leader: NodeId) -> None:
    await cluster.kill(leader)


async def kill_two(cluster: InProcessCluster, leader: NodeId) -> None:
    await cluster.kill(leader)
    await cluster.kill(leader % 5 + 1)


async def isolate(cluster: InProcessCluster, leader: NodeId) -> None:
    cluster.network.partition([leader], [node for node in cluster.nodes if node != leader])


async def pause(cluster: InProcessCluster, leader: NodeId) -> None:
    cluster.network.pause(leader)


async def fill_two(cluster: InProcessCluster, leader: NodeId) -> None:
    """The leader and its first choice as a successor. Not even space that was reserved can be written."""

    def refuse(operation: Operation, name: str) -> None:
        if operation is Operation.WRITE:
            raise DiskFullError(f"cannot write {name}")

    for node in (leader, min(cluster.nodes.keys() - {leader})):
        cluster.disks[node].meet_faults = refuse  # type: ignore[method-assign]


async def kill_all(cluster: InProcessCluster, leader: NodeId) -> None:
    for node in [*cluster.nodes]:
        await cluster.kill(node)
    await cluster.start_all()


@pytest.mark.parametrize(
    ("break_", "limit_s"),
    [(kill_leader, 1.0), (kill_two, 1.0), (isolate, 1.5), (pause, 1.5), (fill_two, 0.5), (kill_all, 2.5)],
)
async def test_writes_go_on(break_: Break, limit_s: float, autojump_clock: MockClock) -> None:
    silences = [await longest_silence(break_, seed) for seed in SEEDS]
    assert max(silences) < limit_s, silences


@pytest.mark.parametrize("is_leader", [True, False])
@pytest.mark.parametrize("last", ["UPDATE t SET n = n + 1", "DO 'BEGIN UPDATE t SET n = n + 1; END'", "COMMIT"])
async def test_a_client_without_a_timeout_leaves_a_node_that_is_cut_off(nursery, autojump_clock, is_leader, last):
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    await cluster.start_all()
    leader = await cluster.leader()
    own = leader if is_leader else leader % 3 + 1
    transports = sorted(cluster.transports(), key=lambda each: each.address != cluster.address(own))
    async with open_client(transports) as client, client.session() as session:
        await session.execute("CREATE TABLE t AS SELECT 0 AS n")
        if last == "COMMIT":
            await session.begin()
            await session.execute("UPDATE t SET n = n + 1")
        await isolate(cluster, own)
        await client.session(node=1).execute("CREATE TABLE later ()")  # The client knows of more than its node has.
        with trio.fail_after(15):
            await session.execute(last)
        assert (await session.execute("TABLE t")).rows == [(1,)]


async def longest_silence(break_: Break, seed: int) -> float:
    """The longest time in seconds without an acknowledged write, with clients on all nodes."""
    acknowledged: list[float] = []

    async def write(client: Client, first: int) -> None:
        number = first
        while True:
            number += WRITERS
            try:
                await client.execute("INSERT INTO t VALUES ($1)", (number,), timeout=5)
            except MyNodeError:
                continue
            acknowledged.append(trio.current_time())
            await trio.sleep(0.2)

    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(5, seed=seed, nursery=nursery)
        await cluster.start_all()
        leader = await cluster.leader()
        options = ClientOptions(spread="round_robin")
        async with open_client(cluster.transports(), options, random=Random(seed)) as client:
            await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
            async with trio.open_nursery() as writers:
                for first in range(WRITERS):
                    writers.start_soon(write, client, first)
                await trio.sleep(0.5)
                began = trio.current_time()
                await break_(cluster, leader)
                await trio.sleep(WATCHED_S)
                writers.cancel_scope.cancel()
        nursery.cancel_scope.cancel()
    times = [began, *(time for time in acknowledged if time > began), began + WATCHED_S]
    return max(after - before for before, after in pairwise(times))
