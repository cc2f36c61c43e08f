"""Real processes: one is down while the log is cut, gets a snapshot, and both sides are killed in the middle."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import pytest
import trio

import mynode
import mynode.trio
from mynode.base.disk import Space
from mynode.base.disk.real import RealDisk
from mynode.base.ids import NodeId
from mynode.base.limits import FOLLOWER_PATIENCE_TICKS, KIB, MIB
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.client.client import Client
from mynode.config import load_config
from mynode.server.node import run_node
from mynode.storage.incoming_snapshot import is_part
from mynode.storage.starting_over import FORMER_LOG_FILE
from mynode.testing.cluster import RealCluster
from mynode.tools.inspect.check import run_check
from tests.support.forked_nodes import NODES, real_cluster, until_answers

pytestmark = pytest.mark.cluster

TICK_MS = 10  # so that the log is kept for a silent node for six seconds only
SETTINGS: dict[str, str | int] = {
    "tick_ms": TICK_MS,
    "heartbeat_ticks": 10,
    "election_ticks": 120,
    "checkpoint_entries": 100,
    "log_segment_bytes": 512 * 1024,
}
VALUE = "v" * 8_000
WRITERS = 8


def addresses(cluster: RealCluster, *node_ids: NodeId) -> str:
    return ",".join(str(cluster.plan.members[node_id]) for node_id in node_ids or cluster.node_ids)


async def insert(client: Client, first: int, count: int) -> None:
    async def insert_every(start: int) -> None:
        for number in range(start, first + count, WRITERS):
            statement = "INSERT INTO t VALUES (?, ?) ON CONFLICT DO NOTHING"
            await client.execute(statement, (number, f"{number} {VALUE}"), timeout=60)

    async with trio.open_nursery() as nursery:
        for writer in range(WRITERS):
            nursery.start_soon(insert_every, first + writer)


async def first_indexes(cluster: RealCluster) -> dict[NodeId, int]:
    """Where the log begins on each running node."""
    return {status.node_id: status.first_log_index for status in await cluster.statuses()}


async def wait_for_a_part(cluster: RealCluster, sender: NodeId, receiver: NodeId) -> None:
    """Wait until some of a snapshot has arrived.

    The two nodes run in turns, and each part needs both. So however slow this process is, they cannot send all of it.
    """
    disk = RealDisk(cluster.plan.node_directory(receiver))
    with trio.fail_after(60):
        while not any(disk.open(name).size() for name in disk.list() if is_part(name)):
            for running, waiting in ((sender, receiver), (receiver, sender)):
                cluster.pause(waiting)
                cluster.resume(running)
                await trio.sleep(0.05)


async def test_a_snapshot_is_sent_to_a_node_that_was_down_though_both_sides_are_killed(tmp_path: Path) -> None:
    async with real_cluster(tmp_path, nodes=NODES, settings=SETTINGS) as cluster:
        leader = await cluster.wait_for_leader()
        down = next(node_id for node_id in cluster.node_ids if node_id != leader)
        async with mynode.trio.connect(addresses(cluster)) as client:
            await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, value TEXT NOT NULL)")
            await insert(client, 0, 100)
            await cluster.wait_until_caught_up()
            await cluster.kill(down)
            log_kept_until = trio.current_time() + FOLLOWER_PATIENCE_TICKS * TICK_MS / 1000
            await insert(client, 100, 900)
            await trio.sleep_until(log_kept_until)
            rows = 1_000
            with trio.fail_after(120):
                while min((await first_indexes(cluster)).values()) < 200:
                    for _ in range(10):  # The log is cut after a checkpoint, and by whole segments.
                        await client.execute("INSERT INTO t VALUES (-1, ?)", (VALUE,))
                        await client.execute("DELETE FROM t WHERE id = -1")
                    await trio.sleep(0.1)
            leader = await cluster.wait_for_leader()
            await cluster.start(down)
            await wait_for_a_part(cluster, leader, down)
            await cluster.kill(down, leader)
            assert "snapshot installed" not in cluster.log(down), "the kill came in the middle"
            await cluster.start(down, leader)
            await insert(client, rows, 40)
            rows += 40
        await cluster.wait_until_caught_up(timeout_s=120)
        assert (await first_indexes(cluster))[down] >= 200, "its log begins after a snapshot"
        for node_id in cluster.node_ids:
            async with mynode.trio.connect(addresses(cluster, node_id)) as client:
                result = await client.execute("SELECT id, value = id || ? FROM t ORDER BY id", (f" {VALUE}",))
            assert result.rows == [(number, True) for number in range(rows)]
        await cluster.kill()
        assert run_check(tmp_path) == EXIT_DONE


async def test_a_node_without_room_for_two_copies_starts_over_in_its_process(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with real_cluster(tmp_path, nodes=3, settings=SETTINGS) as cluster:
        leader = await cluster.wait_for_leader()
        down = next(node_id for node_id in cluster.node_ids if node_id != leader)
        async with mynode.trio.connect(addresses(cluster, leader)) as client:
            await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, value TEXT NOT NULL)")
            await insert(client, 0, 400)
            await client.execute("VACUUM (FULL, DISCARD_HISTORY)")
            await cluster.wait_until_caught_up()
            await cluster.stop(down)
            end = max(status.last_log_index for status in await cluster.statuses())
            with trio.fail_after(120):
                while min((await first_indexes(cluster)).values()) <= end + 1:
                    await client.execute(f"INSERT INTO t VALUES (-1, repeat('x', {200 * KIB}))")
                    await client.execute("DELETE FROM t WHERE id = -1")
                    await client.execute("VACUUM (FULL, DISCARD_HISTORY)")
        directory = cluster.plan.node_directory(down)

        def used_bytes() -> int:
            disk = RealDisk(directory)
            with suppress(FileNotFoundError):
                return sum((directory / name).stat().st_size for name in disk.list())
            return used_bytes()

        monkeypatch.setattr(RealDisk, "space", lambda _: Space(6 * MIB, max(0, 6 * MIB - used_bytes())))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(run_node, load_config(cluster.plan.config_file(down)))
            await until_answers(cluster.plan.members[down])
            async with mynode.trio.connect(addresses(cluster, down)) as client:
                with trio.fail_after(60):
                    while not (now := (await client.status())[0].status) or now.first_log_index <= end:  # noqa: ASYNC110
                        await trio.sleep(0.1)
                assert (await client.execute("SELECT count(*) FROM t")).rows == [(400,)]
            nursery.cancel_scope.cancel()
        assert (directory / FORMER_LOG_FILE).exists()
        assert run_check(directory) == EXIT_DONE
