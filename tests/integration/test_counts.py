"""The counts of statements and tables cover all nodes, and outlast a restart."""

import pytest
import trio

from mynode.server.jobs.counts_keeper import COUNTS_FILE, INTERVAL_S, CountsKeeperActor
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient

CALLS = "SELECT calls, rows FROM pg_stat_statements WHERE query = 'SELECT n FROM t WHERE id = $1'"
USE = "SELECT idx_scan, n_tup_ins, n_tup_upd, n_tup_del FROM pg_stat_user_tables WHERE relname = 't'"


@pytest.fixture
async def cluster(nursery):
    """Each of the three nodes has looked up one row."""
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    await cluster.start_all()
    await cluster.leader()
    await ask(cluster, 1, "CREATE EXTENSION pg_stat_statements")
    await ask(cluster, 1, "CREATE TABLE t (id serial PRIMARY KEY, n integer)")
    await ask(cluster, 2, "INSERT INTO t (n) SELECT generate_series(1, 10)")
    for node in cluster.nodes:
        await ask(cluster, node, f"SELECT n FROM t WHERE id = {node}")
    return cluster


async def ask(cluster, node, sql):
    cluster.sessions = getattr(cluster, "sessions", 0) + 1
    return await SqlClient(cluster.nodes[node], session_id=cluster.sessions.to_bytes(16)).execute(sql)


async def test_every_node_shows_the_sum_and_resets_all(cluster, autojump_clock):
    await ask(cluster, 3, "UPDATE t SET n = 0 WHERE n < 4")
    await ask(cluster, 1, "DELETE FROM t WHERE n = 9")
    for node in cluster.nodes:
        assert (await ask(cluster, node, CALLS), await ask(cluster, node, USE)) == ([(3, 3)], [(3, 10, 3, 1)])
    await ask(cluster, 2, "SELECT pg_stat_statements_reset()")
    assert (await ask(cluster, 3, CALLS), await ask(cluster, 3, USE)) == ([], [(3, 10, 3, 1)])
    await ask(cluster, 2, "SELECT pg_stat_reset()")
    assert await ask(cluster, 1, USE) == [(0, 0, 0, 0)]


async def test_counts_outlast_a_stop_and_a_crash(cluster, autojump_clock):
    since = await ask(cluster, 1, "SELECT stats_reset FROM pg_stat_statements_info")
    await cluster.stop(3)
    assert await ask(cluster, 1, CALLS) == [(2, 2)]
    await trio.sleep(INTERVAL_S + 1)
    await cluster.crash(1)
    await cluster.crash(2)
    await cluster.start_all()
    await cluster.leader()
    assert (await ask(cluster, 3, CALLS), await ask(cluster, 3, USE)) == ([(3, 3)], [(3, 10, 0, 0)])
    assert await ask(cluster, 2, "SELECT stats_reset FROM pg_stat_statements_info") == since


async def test_a_damaged_file_loses_only_its_counts(cluster, autojump_clock):
    await cluster.stop(3)
    cluster.disks[3].open(COUNTS_FILE).write(20, b"damage")
    await cluster.start(3)
    await cluster.leader()
    assert await ask(cluster, 3, CALLS) == [(2, 2)]


async def test_an_idle_node_writes_nothing_and_forgets_dropped_tables(cluster, autojump_clock, monkeypatch):
    await ask(cluster, 1, "DROP TABLE t")
    for node in cluster.nodes.values():
        node._counts_keeper._most_tallies = 0
    await trio.sleep(INTERVAL_S + 1)
    assert not any(node.registry.statistics.tallies for node in cluster.nodes.values())
    written = []
    monkeypatch.setattr(CountsKeeperActor, "_write", written.append)
    await trio.sleep(INTERVAL_S + 1)
    assert not written
