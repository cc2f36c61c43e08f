"""No client mistakes another cluster for its own, although it has the same name, token and addresses."""

from contextlib import closing
from random import Random

import pytest
import trio

from mynode.base.errors import ClusterReplacedError, OutcomeUnknownError
from mynode.client.client import open_client
from mynode.client.known_cluster import ABSENCE_S
from mynode.machine.succession import first_version, inherited
from mynode.mvcc.cluster_identity import identity_of
from mynode.raft.effects import HardState, Persist
from mynode.server.backup.new_cluster import write_tree
from mynode.storage.incoming_snapshot import INSTALL_NAME, finish_install
from mynode.storage.pages.format import FILE_NAME
from mynode.storage.raft_log import RaftLog
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from tests.support.proxied import proxied

TABLE = "CREATE TABLE t AS SELECT 1 AS n"
REFUSED = ClusterReplacedError.sqlstate


async def newest(cluster):
    return await cluster.nodes[await cluster.leader()].slots.fresh_view()


async def lose_all(cluster):
    for node in list(cluster.nodes):
        await cluster.kill(node)
    for node in cluster.disks:
        cluster.empty(node)


async def restore(cluster, view):
    """What `mynode restore` and `mynode recover` do, on disks in memory."""
    await lose_all(cluster)
    version = first_version(view.version, 0)
    state = list(inherited(view.scan_leaves(b"", None), view.version, version))
    for disk in cluster.disks.values():
        write_tree(disk, state, version)
        disk.rename(FILE_NAME, INSTALL_NAME)
        with closing(RaftLog.open(disk)) as raft_log:
            raft_log.append([Persist(1, HardState(1, None), ())])
            finish_install(disk, raft_log)
    await cluster.start_all()


async def found_anew(cluster):
    """The new cluster has the same table, and soon a higher version."""
    await lose_all(cluster)
    await cluster.start_all()
    client = SqlClient(cluster.nodes[await cluster.leader()])
    for sql in (TABLE, *["UPDATE t SET n = 0"] * 10):
        await client.execute(sql)
    return client


async def test_an_identity_lasts_and_a_restore_draws_a_descendant(nursery, autojump_clock):
    async with proxied(nursery, TABLE) as site:
        cluster = site.cluster
        first = identity_of(await newest(cluster))
        await (await site.harm("kill", await cluster.leader()))()
        assert {identity_of(node.newest_view.value) for node in cluster.nodes.values()} == {first}
        await restore(cluster, await newest(cluster))
        second = identity_of(await newest(cluster))
        await restore(cluster, await newest(cluster))
        third = identity_of(await newest(cluster))
        assert (first.ancestors, second.ancestors, third.ancestors) == ((), (first.id,), (second.id, first.id))


async def test_the_proxy_refuses_a_new_cluster_until_its_own_is_restored(nursery, autojump_clock):
    async with proxied(nursery, TABLE) as site:
        cluster, idle, busy = site.cluster, await site.connect(), await site.connect()
        await busy("BEGIN", "INSERT INTO t VALUES (2)")
        backup = await newest(cluster)
        direct = await found_anew(cluster)
        early = await site.connect()
        for client in (idle, busy):
            await client.answer()
        assert [each.closed for each in (idle, busy, early, await site.connect())] == [REFUSED] * 4
        assert await direct.execute("SELECT n FROM t") == [(0,)]
        assert not site.proxy.upstreams[""].is_ready

        await restore(cluster, backup)
        await trio.sleep(3 * ABSENCE_S)
        assert await (await site.connect())("SELECT n FROM t") == ["1"]


async def test_a_restored_cluster_ends_open_sessions_and_admits_new_ones(nursery, autojump_clock):
    async with proxied(nursery, TABLE) as site:
        old = await site.connect()
        await restore(site.cluster, await newest(site.cluster))
        new = await site.connect()
        assert await new("SELECT n, current_setting('transaction_isolation') FROM t") == [("1", "read committed")]
        assert await old.answer() == old.closed == REFUSED


async def test_the_own_cluster_can_come_back(nursery, autojump_clock):
    async with proxied(nursery, TABLE) as site:
        cluster = site.cluster
        disks, incarnations = dict(cluster.disks), dict(cluster._incarnations)
        await found_anew(cluster)
        assert (await site.connect()).closed == REFUSED
        await lose_all(cluster)
        cluster.disks, cluster._incarnations = disks, incarnations
        await cluster.start_all()
        await trio.sleep(ABSENCE_S)
        assert await (await site.connect())("SELECT n FROM t") == ["1"]


async def test_a_write_in_flight_has_an_unknown_outcome(nursery, autojump_clock):
    async with proxied(nursery, TABLE) as site:
        a = await site.connect()
        site.cluster.muted |= {1, 2, 3}
        await a.send("INSERT INTO t VALUES (2)")
        await trio.sleep(0.1)
        await lose_all(site.cluster)
        site.cluster.muted.clear()
        await site.cluster.start_all()
        assert await a.answer() == OutcomeUnknownError.sqlstate


@pytest.mark.parametrize("is_copy", [False, True], ids=["a stranger", "a restored copy"])
async def test_a_stray_node_is_not_used_and_ends_no_session(nursery, autojump_clock, is_copy):
    async with proxied(nursery, TABLE) as site:
        stray = InProcessCluster(1, seed=9, nursery=nursery)
        await stray.start_all()
        if is_copy:
            await restore(stray, await newest(site.cluster))
        a = await site.connect()
        await a("BEGIN", "INSERT INTO t VALUES (2)")
        nodes = site.proxy.upstreams[""].nodes
        nodes.nodes += (nodes._node(stray.relay_transports()[0], is_configured=True),)
        await trio.sleep(3 * ABSENCE_S)
        await site.harm("kill", await site.cluster.leader())
        await trio.sleep(3 * ABSENCE_S)
        assert await a("COMMIT") == []
        for _ in range(4):
            assert await (await site.connect())("SELECT sum(n) FROM t") == ["3"]


@pytest.fixture
async def cluster(nursery):
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    await cluster.start_all()
    return cluster


async def test_the_library_refuses_a_new_cluster(cluster, autojump_clock):
    async with open_client(cluster.transports(), random=Random(1)) as client, client.session() as session:
        await session.execute(TABLE)  # It has connected before there was an identity.
        direct = await found_anew(cluster)
        for runner in (client, session, session, client, client.session()):
            with pytest.raises(ClusterReplacedError):
                await runner.execute("INSERT INTO t VALUES (2)", timeout=30)
        assert await direct.execute("SELECT n FROM t") == [(0,)]


@pytest.mark.parametrize("sql", ["SELECT 1", "SET my.tenant = 7", "LISTEN news"])
async def test_the_library_goes_on_with_a_restored_cluster_and_tells_its_sessions(cluster, autojump_clock, sql):
    async with open_client(cluster.transports(), random=Random(1)) as client, client.session() as session:
        await client.execute(TABLE)
        await session.execute(sql)
        await restore(cluster, await newest(cluster))
        await trio.sleep(0.1)  # It notices that its node is gone, so the next statement is not in doubt.
        assert (await client.execute("SELECT n FROM t", timeout=30)).rows == [(1,)]
        await trio.sleep(1)
        with pytest.raises(ClusterReplacedError):
            await session.execute("INSERT INTO t VALUES (2)")
        assert (await session.execute("SELECT n FROM t")).rows == [(1,)]
