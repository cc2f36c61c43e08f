"""Nodes restart from their last checkpoint and the log after it; real actors in virtual time."""

from __future__ import annotations

from itertools import pairwise

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.state_machine.checkpointer import CHECKPOINT_INTERVAL_S
from mynode.storage.pages import PageEngine
from mynode.storage.pages.check import check_pages
from mynode.storage.pages.checkpoint import PageCheckpoint
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient


async def test_a_cluster_restarts_from_its_checkpoints(autojump_clock: MockClock) -> None:
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(3, seed=1, nursery=nursery)
        await cluster.start_all()
        client = SqlClient(cluster.nodes[await cluster.leader()])
        await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, value TEXT)")
        for number in range(20):
            await client.execute("INSERT INTO t VALUES (?, 'before')", number)
        await trio.sleep(2 * CHECKPOINT_INTERVAL_S)
        await client.execute("UPDATE t SET value = 'after' WHERE id = 7")
        await client.execute("DELETE FROM t WHERE id = 8")
        for node_id in tuple(cluster.nodes):
            await cluster.crash(node_id)
            assert check_pages(cluster.disks[node_id]).problems == []
            assert PageEngine.open_read_only(cluster.disks[node_id]).applied_index >= 21
        await cluster.start_all()
        client = SqlClient(cluster.nodes[await cluster.leader()])
        expected = [(number, "after" if number == 7 else "before") for number in range(20) if number != 8]
        assert await client.execute("SELECT id, value FROM t ORDER BY id") == expected
        nursery.cancel_scope.cancel()


async def test_what_is_in_memory_only_is_bounded(autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("mynode.base.limits.CHECKPOINT_BYTES", 1_000_000)
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        await cluster.start_all()
        client = SqlClient(cluster.nodes[await cluster.leader()])
        await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, value TEXT)")
        for number in range(30):
            await client.execute("INSERT INTO t VALUES (?, ?)", number, "x" * 100_000)
            await trio.sleep(0.2)
            assert cluster.engines[1].unwritten_bytes < 2_000_000
        assert trio.current_time() < CHECKPOINT_INTERVAL_S
        assert cluster.engines[1].durable_index > 20
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize(("checkpoint_bytes", "step_s"), [(9_000_000, 0.006), (1_000_000, 0.001)])
async def test_a_checkpoint_rests_between_slices_unless_it_must_free_memory(
    checkpoint_bytes: int, step_s: float, autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    times, write_slice = [], PageCheckpoint.write_slice

    def slow_slice(checkpoint: PageCheckpoint) -> bool:
        autojump_clock.jump(0.001)
        if has_more := write_slice(checkpoint):
            times.append(trio.current_time())
        return has_more

    monkeypatch.setattr("mynode.base.limits.CHECKPOINT_BYTES", checkpoint_bytes)
    monkeypatch.setattr(PageCheckpoint, "write_slice", slow_slice)
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        await cluster.start_all()
        client = SqlClient(cluster.nodes[await cluster.leader()])
        await client.execute("CREATE TABLE t AS SELECT repeat('x', 1500) FROM generate_series(1, 1000)")
        await trio.sleep(1.5 * CHECKPOINT_INTERVAL_S)
        assert [after - before for before, after in pairwise(times[:4])] == pytest.approx([step_s] * 3)
        nursery.cancel_scope.cancel()
