"""Clocks that are hours off, on real actors in virtual time: the past, now() and batched commits stay right."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime

import pytest
import trio
from trio.testing import MockClock

from mynode.base.errors import NoQuorumError
from mynode.base.ids import NodeId
from mynode.tools.verification.simulation.in_process import InProcessCluster, NodeClock, SqlClient

HOUR_S = 3600.0
START_S = 1_700_000_000.0


def true_time() -> datetime:
    return datetime.fromtimestamp(START_S + trio.current_time(), UTC)


@asynccontextmanager
async def cluster_of(size: int, *, seed: int, errors_s: dict[NodeId, float]) -> AsyncIterator[InProcessCluster]:
    """A cluster whose clocks are so many seconds off from before it starts."""
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(size, seed=seed, nursery=nursery)
        for node_id in cluster.disks:
            cluster.clocks[node_id] = NodeClock(cluster.network, node_id)
            set_clock(cluster, node_id, errors_s.get(node_id, 0.0))
        await cluster.start_all()
        yield cluster
        nursery.cancel_scope.cancel()


def set_clock(cluster: InProcessCluster, node_id: NodeId, error_s: float) -> None:
    cluster.clocks[node_id].offset_s = START_S + error_s


async def lead(cluster: InProcessCluster, node_id: NodeId) -> None:
    leader = await cluster.leader()
    if leader != node_id:
        await cluster.nodes[leader].transfer_leadership(node_id)
        await cluster.nodes[node_id].raft.leader.wait_value(
            lambda change: change is not None and change.leader == node_id
        )


async def test_wrong_clocks_spoil_neither_the_past_nor_the_present(autojump_clock: MockClock) -> None:
    """Each node leads in turn, while its clock is an hour ahead, an hour behind, or jumps."""
    async with cluster_of(3, seed=1, errors_s={1: HOUR_S}) as cluster:
        await lead(cluster, 1)
        writer = SqlClient(cluster.nodes[3])
        await writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, step INTEGER NOT NULL)")
        await writer.execute("INSERT INTO t VALUES (1, 0)")
        written = [trio.current_time()]
        wrong = [(1, HOUR_S), (2, -HOUR_S), (1, -HOUR_S), (2, HOUR_S), (3, 0.0)]
        for step, (leader, error_s) in enumerate(wrong, start=1):
            for node_id in cluster.nodes:
                set_clock(cluster, node_id, 0.0)
            await trio.sleep(3)
            set_clock(cluster, leader, error_s)
            await lead(cluster, leader)
            await trio.sleep_until(written[-1] + 10)
            await writer.execute("UPDATE t SET step = ? WHERE id = 1", step)
            written.append(trio.current_time())
            await trio.sleep(1)
            for node_id, node in cluster.nodes.items():
                reader = SqlClient(node)
                if node_id == leader and error_s:
                    with pytest.raises(NoQuorumError, match="its clock is 60 min"):
                        await reader.execute("SELECT 1")
                    continue
                for earlier, at in enumerate(written):
                    ago_ms = round(1000 * (trio.current_time() - at - 0.5))
                    sql = f"SELECT step, now() FROM t AS OF SYSTEM TIME '-{ago_ms}ms'"
                    ((seen, now),) = await reader.execute(sql)
                    assert seen == earlier, f"node {node_id} in step {step}"
                    assert isinstance(now, datetime)
                    assert abs((now - true_time()).total_seconds()) < 0.1


async def test_all_clocks_set_back_at_once(autojump_clock: MockClock) -> None:
    """They were an hour ahead, all of them. Nobody writes afterwards, and yet the last second is the last second."""
    async with cluster_of(3, seed=2, errors_s=dict.fromkeys((1, 2, 3), HOUR_S)) as cluster:
        client = SqlClient(cluster.nodes[await cluster.leader()])
        await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        await trio.sleep(60)
        await client.execute("INSERT INTO t VALUES (1)")
        for node_id in cluster.nodes:
            set_clock(cluster, node_id, 0.0)
        await trio.sleep(6)
        for node in cluster.nodes.values():
            reader = SqlClient(node)
            assert await reader.execute("SELECT id FROM t AS OF SYSTEM TIME '-1s'") == [(1,)]
            ((now,),) = await reader.execute("SELECT now()")
            assert isinstance(now, datetime)
            assert abs((now - true_time()).total_seconds()) < 0.1


async def test_one_node_follows_its_own_clock(autojump_clock: MockClock) -> None:
    async with cluster_of(1, seed=3, errors_s={}) as cluster:
        client = SqlClient(cluster.nodes[await cluster.leader()])
        await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        for row, error_s in enumerate((HOUR_S, 0.0, -HOUR_S, HOUR_S, 30.0, 29.0)):
            set_clock(cluster, 1, error_s)
            await client.execute("INSERT INTO t VALUES (?)", row)
            await trio.sleep(2)
            ((count,),) = await client.execute("SELECT count(*) FROM t AS OF SYSTEM TIME '-1s'")
            assert count == row + 1
