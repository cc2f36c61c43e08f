"""Reads by a leader's lease, in virtual time: they cost no message. That they are never stale is tests/property."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.inbox import Inbox
from mynode.actors.protocol import ReadAsk
from mynode.base.errors import NoQuorumError
from mynode.base.limits import HEARTBEAT_TICKS, TICK_MS
from mynode.server.node import Timing
from mynode.tools.verification.simulation.in_process import LATENCY_S, InProcessCluster, SqlClient

HEARTBEATS_S = 3 * HEARTBEAT_TICKS * TICK_MS / 1000
CREATE = "CREATE TABLE t (id INTEGER PRIMARY KEY, value INTEGER NOT NULL)"


@asynccontextmanager
async def cluster_with(*, lease_reads: bool, size: int = 3) -> AsyncIterator[InProcessCluster]:
    """A table t of one row (1, 0), which all nodes have applied."""
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(size, seed=1, nursery=nursery, lease_reads=lease_reads)
        await cluster.start_all()
        client = SqlClient(cluster.nodes[await cluster.leader()])
        await client.execute(CREATE)
        await client.execute("INSERT INTO t VALUES (1, 0)")
        await trio.sleep(HEARTBEATS_S)
        yield cluster
        nursery.cancel_scope.cancel()


async def time_of_read(cluster: InProcessCluster, node_id: int) -> float:
    """Virtual seconds, of which the network alone takes any."""
    client = SqlClient(cluster.nodes[node_id])
    await client.execute("SHOW database")  # A session enters its database with a read of its own.
    before = trio.current_time()
    assert await client.execute("SELECT value FROM t WHERE id = 1") == [(0,)]
    return trio.current_time() - before


@pytest.mark.parametrize(
    ("size", "lease_reads", "round_trips"),
    [(3, False, (1, 1)), (5, False, (1, 1)), (3, True, (0, 1)), (5, True, (0, 1))],
)
async def test_what_a_read_waits_for(size, lease_reads, round_trips, autojump_clock: MockClock) -> None:
    async with cluster_with(lease_reads=lease_reads, size=size) as cluster:
        leader = await cluster.leader()
        follower = next(node_id for node_id in cluster.nodes if node_id != leader)
        for node_id, expected in zip((leader, follower), round_trips, strict=True):
            assert await time_of_read(cluster, node_id) == pytest.approx(2 * LATENCY_S * expected)


async def test_a_leader_that_is_cut_off_reads_no_longer_than_its_lease(autojump_clock: MockClock) -> None:
    async with cluster_with(lease_reads=True) as cluster:
        leader = await cluster.leader()
        cluster.network.partition([leader], [node_id for node_id in cluster.nodes if node_id != leader])
        assert await time_of_read(cluster, leader) == 0
        await trio.sleep(Timing().promise_ms / 1000)
        with pytest.raises(NoQuorumError):
            await SqlClient(cluster.nodes[leader]).execute("SELECT value FROM t WHERE id = 1")


@pytest.mark.parametrize("sql", ["SELECT value FROM t WHERE id = 1", "SELECT count(*) FROM pg_class", "SHOW database"])
async def test_a_read_at_the_leader_does_not_even_ask_raft(sql, monkeypatch, autojump_clock: MockClock) -> None:
    async with cluster_with(lease_reads=True) as cluster:
        client, posted, post = SqlClient(cluster.nodes[await cluster.leader()]), set(), Inbox.post
        monkeypatch.setattr(Inbox, "post", lambda inbox, message: posted.add(type(message)) or post(inbox, message))
        assert await client.execute(sql)
        assert posted
        assert ReadAsk not in posted


async def test_a_leader_that_was_paused_knows_before_its_next_tick_that_its_lease_is_over(autojump_clock) -> None:
    async with cluster_with(lease_reads=True) as cluster:
        leader = await cluster.leader()
        client = SqlClient(cluster.nodes[leader])
        assert await client.execute("SELECT value FROM t") == [(0,)]
        cluster.network.pause(leader)
        await trio.sleep(5)
        await SqlClient(cluster.nodes[await cluster.leader()]).execute("UPDATE t SET value = 1")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(resume_soon, cluster, leader)
            assert await client.execute("SELECT value FROM t") == [(1,)]


async def resume_soon(cluster: InProcessCluster, node_id: int) -> None:
    await trio.sleep(0.1)
    cluster.network.resume(node_id)
