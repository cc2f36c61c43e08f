"""A node that was away catches up although its disk has no room for two copies of the data (in virtual time)."""

from contextlib import asynccontextmanager, suppress
from itertools import count

import pytest
import trio

from mynode.actors.rpc_front.logins import Logins
from mynode.base.disk.ballast import BALLAST_FILE
from mynode.base.errors import DiskError, NoQuorumError
from mynode.base.limits import KIB, MIB
from mynode.server.node import NodeFiles
from mynode.storage.starting_over import FORMER_LOG_FILE
from mynode.tools.inspect.check import check_disk
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient

DISK_BYTES = 6 * MIB
ROWS = 36
INSERT = f"INSERT INTO t (v) VALUES (repeat('x', {100 * KIB}))"
COUNT = "SELECT count(*) FROM t"


@asynccontextmanager
async def left_behind(nursery):
    """A cluster whose disks are two thirds full, its leader, and a stopped node that needs a snapshot."""
    cluster = InProcessCluster(3, seed=1, nursery=nursery, segment_bytes=64 * KIB)
    for disk in cluster.disks.values():
        disk.capacity_bytes = DISK_BYTES
    await cluster.start_all()
    leader = await cluster.leader()
    away, sql = leader % 3 + 1, SqlClient(cluster.nodes[leader]).execute
    await sql("CREATE TABLE t (id serial PRIMARY KEY, v text)")
    for _ in range(ROWS - 2):
        await sql(INSERT)
    await sql("VACUUM (FULL, DISCARD_HISTORY)")
    end = cluster.nodes[away].raft.standing.last_index
    await cluster.crash(away)
    await trio.sleep(61)
    for statement in (INSERT, INSERT, "VACUUM (FULL, DISCARD_HISTORY)"):
        await sql(statement, timeout_s=60)
    await trio.sleep(61)
    for node in cluster.nodes.values():
        assert (await node.raft_status()).first_index > end + 1
    yield cluster, leader, away


async def until(condition):
    with trio.fail_after(60):
        while not condition():  # noqa: ASYNC110
            await trio.sleep(2**-10)


def has_caught_up(cluster, away):
    versions = {node.newest_view.value.version for node in cluster.nodes.values()}
    return away in cluster.nodes and len(versions) == 1 and not cluster.nodes[away].troubles


def is_empty(cluster, away):
    return away in cluster.nodes and not cluster.nodes[away].raft.standing.last_index


async def assert_it_carries_a_majority(cluster, leader, away):
    await until(lambda: has_caught_up(cluster, away))
    await cluster.crash(leader)
    sql = SqlClient(cluster.nodes[away]).execute
    await sql("INSERT INTO t (v) VALUES ('short')", timeout_s=30)
    assert await sql(COUNT) == [(ROWS + 1,)]


@pytest.mark.parametrize("is_needed", [False, True])
async def test_it_catches_up(nursery, autojump_clock, is_needed):
    async with left_behind(nursery) as (cluster, leader, away):
        other, term = 6 - leader - away, cluster.nodes[leader].raft.standing.term
        if is_needed:
            await cluster.crash(other)
        await cluster.start(away)
        await until(lambda: has_caught_up(cluster, away))
        assert FORMER_LOG_FILE in cluster.disks[away].list()
        if is_needed:
            await cluster.start(other)
        else:
            assert cluster.nodes[leader].raft.standing.term == term, "nobody was disturbed"
        await assert_it_carries_a_majority(cluster, leader, away)


async def test_meanwhile_it_serves_nobody_but_helps_to_elect_a_leader(nursery, autojump_clock):
    async with left_behind(nursery) as (cluster, leader, away):
        await cluster.start(away)
        await until(lambda: is_empty(cluster, away))
        await cluster.crash(leader)
        node = cluster.nodes[away]
        assert "is catching up" in node.troubles[0]
        with pytest.raises(NoQuorumError):
            node.front.connect()
        assert (node.front.identity(), node.front.pong().is_ready) == (None, False)
        cluster.network.partition([away], [6 - leader - away])
        with pytest.raises(NoQuorumError), trio.fail_after(60):
            await Logins(node.front).catch_up()
        cluster.network.heal()
        await until(lambda: has_caught_up(cluster, away))
        assert await SqlClient(node).execute(COUNT) == [(ROWS,)]
        assert node.front.identity() == cluster.nodes[6 - leader - away].front.identity() is not None


async def test_it_keeps_its_data_if_the_snapshot_would_not_fit_anyway(nursery, autojump_clock):
    async with left_behind(nursery) as (cluster, leader, away):
        await SqlClient(cluster.nodes[leader]).execute(INSERT)
        disk = cluster.disks[away]
        disk.delete(BALLAST_FILE)  # Otherwise the files would take more than the disk has.
        disk.foreign_bytes = DISK_BYTES - cluster.engines[leader].file_bytes() - 200 * KIB
        node = await cluster.start(away)
        await trio.sleep(20)
        assert cluster.nodes[away] is node
        assert "no room for the snapshot" in node.troubles[0]
        disk.foreign_bytes = 0
        await until(lambda: has_caught_up(cluster, away))


async def run_until_the_power_fails(cluster, node_id, operations):
    """Returns the files as the node finds them afterwards."""
    disk = cluster.disks[node_id]
    disk.fail_power_after(operations)
    with suppress(DiskError):
        await cluster.start(node_id)
    await until(lambda: disk.is_without_power)
    await cluster.crash(node_id)
    assert not check_disk(disk).problems
    return NodeFiles.open(disk.copy(), "")


def promises_of(files):
    raft_log = files.raft_log
    return raft_log.hard_state, max((raft_log.term_of(raft_log.last_index), raft_log.last_index), files.former_log.end)


async def test_the_power_may_fail_at_each_step(nursery, autojump_clock):
    """Each round begins with the same old disk. That goes unnoticed, because none gets as far as to acknowledge."""
    async with left_behind(nursery) as (cluster, leader, away):
        old, emptied = cluster.disks[away], []
        vote, end = promises = promises_of(NodeFiles.open(old.copy(), ""))
        for operations in count():
            cluster.disks[away] = old.copy(seed=operations)
            cluster.disks[away].capacity_bytes = DISK_BYTES
            files = await run_until_the_power_fails(cluster, away, operations)
            if files.engine.applied_index > end[1]:
                break
            assert promises_of(files) == promises
            emptied += [] if files.engine.applied_index else [cluster.disks[away]]
        assert files.raft_log.hard_state == vote
        assert len(emptied) > 10
        cluster.disks[away] = emptied[0]
        for operations in range(0, 12, 2):  # This disk goes on from one failure to the next.
            assert promises_of(await run_until_the_power_fails(cluster, away, operations)) == promises
        await cluster.start(away)
        await assert_it_carries_a_majority(cluster, leader, away)
