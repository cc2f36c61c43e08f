"""A node repeats a proposal that it does not find in its log. No copy may contradict what the client is told."""

from random import Random

import pytest
import trio

from mynode.base.errors import OutcomeUnknownError
from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.machine.machine import Machine
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from tests.support.waiting import users

FAMILY = (
    "CREATE TABLE parent (id INTEGER PRIMARY KEY)",
    "CREATE TABLE child (id INTEGER PRIMARY KEY, parent INTEGER REFERENCES parent)",
    "INSERT INTO parent VALUES (1)",
    "INSERT INTO child VALUES (1, NULL)",
)


@pytest.mark.parametrize("cut_s", [1.2, 3])
async def test_commit_whose_parent_came_back(nursery, autojump_clock, cut_s):
    async with users(nursery, *FAMILY, level="serializable") as (cluster, (leader, writer, reader)):
        await trio.sleep(1)
        assert await writer("BEGIN", "SELECT parent FROM child WHERE id = 1") == [None]
        assert await writer("UPDATE child SET parent = 1 WHERE id = 1") == []
        cluster.network.cut = {(leader.node, writer.node)}
        assert await leader("DELETE FROM parent") == []
        committing = await writer.waits("COMMIT")
        assert await leader("INSERT INTO parent VALUES (1)") == []
        await trio.sleep(cut_s)
        cluster.network.heal()
        assert await committing.result(60) == []  # The first entry has lost, but its copy has found the parent.
        assert await reader("SELECT parent FROM child") == [1]


async def test_commit_that_a_snapshot_hides_and_the_cluster_has_forgotten(nursery, autojump_clock, monkeypatch):
    monkeypatch.setitem(Machine.__init__.__kwdefaults__, "max_outcomes", 20)
    cluster = InProcessCluster(
        3, seed=1, nursery=nursery, checkpoint_entries=20, segment_bytes=4_096, follower_patience_ticks=20
    )
    await cluster.start_all()
    leader = await cluster.leader()
    follower = leader % 3 + 1
    other = SqlClient(cluster.nodes[leader])
    await other.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)")
    await other.execute("CREATE TABLE filler (value TEXT)")
    await other.execute("INSERT INTO t VALUES (1, 0)")
    writer = SqlClient(cluster.nodes[follower])
    await writer.execute("BEGIN")
    await writer.execute("UPDATE t SET n = n + 1 WHERE id = 1")

    async def fall_behind():
        await trio.sleep(0.1)
        assert await other.execute("SELECT n FROM t") == [(1,)]
        cluster.network.pause(follower)
        await trio.sleep(3)
        for _ in range(4):
            for _ in range(30):
                await other.execute("INSERT INTO filler VALUES ($1)", "x" * 1_500)
            await trio.sleep(1.5)
        async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as crowd:
            for _ in range(30):
                await crowd.session(node=leader - 1).execute("INSERT INTO filler VALUES ('')")
        cluster.network.resume(follower)
        await trio.sleep(0.1)
        cluster.network.heal()

    cluster.network.cut = {(leader, follower)}
    nursery.start_soon(fall_behind)
    with pytest.raises(OutcomeUnknownError):
        await writer.execute("COMMIT", timeout_s=60)
