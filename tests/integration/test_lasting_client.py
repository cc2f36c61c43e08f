"""MyNode's own client gets the proxy's survival; `test_proxy` has the details."""

from contextlib import asynccontextmanager
from random import Random

import pytest
import trio

from mynode.base.errors import NodeBusyError, NoQuorumError
from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.tools.verification.simulation.in_process import LATENCY_S, InProcessCluster
from tests.support.proxied import Proxied
from tests.support.waiting import User


@asynccontextmanager
async def roaming(nursery):
    """The cluster, a user on a follower, and one on the leader."""
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    await cluster.start_all()
    leader = await cluster.leader()
    transports = cluster.transports()
    async with open_client([*transports[leader:], *transports[:leader]], ClientOptions(), random=Random(1)) as client:
        a, b = User(client.session(), leader % 3 + 1, nursery), User(client.session(node=2), leader, nursery)
        await b("CREATE TABLE t (id serial PRIMARY KEY, n integer)", "INSERT INTO t (n) VALUES (0)")
        yield Proxied(cluster, None, nursery), a, b
        for node in cluster.disks:
            cluster.network.resume(node)


@pytest.mark.parametrize("fault", ["kill", "freeze", "cut off"])
async def test_a_session_and_its_transaction_go_on(nursery, autojump_clock, fault):
    async with roaming(nursery) as (it, a, b):
        await a("SET my.value = 7", "PREPARE p AS SELECT 3", "LISTEN news", "CREATE TEMP TABLE own AS SELECT 5 AS n")
        [id_] = await a("SELECT pg_advisory_lock(1)", "BEGIN", "INSERT INTO t (n) VALUES (1) RETURNING id")
        await it.harm(fault, a.node)
        await b("NOTIFY news, 'meanwhile'")
        assert await a("UPDATE t SET n = 2", "COMMIT", "SELECT id, n FROM t ORDER BY id") == [(1, 2), (id_, 2)]
        assert a.session.address != it.cluster.address(a.node)
        assert [each.payload for each in await a.session.notifications()] == ["meanwhile"]
        await trio.sleep(10)
        assert await b("SELECT pg_try_advisory_lock(1)") == [False]
        assert await a("EXECUTE p", "SELECT current_setting('my.value'), n FROM own") == [("7", 5)]
        a.session.close()
        assert await b.begins("SELECT pg_advisory_lock(1)").result() == [""]


async def test_a_commit_in_flight_is_settled_and_the_next_statements_get_new_numbers(nursery, autojump_clock):
    async with roaming(nursery) as (it, a, b):
        await a("BEGIN", "SET my.value = 1", "UPDATE t SET n = n + 1")
        it.cluster.muted.add(a.node)
        running = await a.waits("COMMIT")
        await it.harm("kill", a.node)
        assert await running.result(3) == []
        assert await a("UPDATE t SET n = n + 1 RETURNING n, current_setting('my.value')") == [(2, "1")]
        assert await b("SELECT n FROM t") == [2]


async def test_a_transaction_that_cannot_go_on_fails_as_before(nursery, autojump_clock):
    async with roaming(nursery) as (it, a, b):
        await a("BEGIN ISOLATION LEVEL READ COMMITTED", "INSERT INTO t (n) VALUES (1)", "SELECT sum(n) FROM t")
        await b("UPDATE t SET n = 5")
        heal = await it.harm("kill", a.node)
        assert await a("COMMIT") == "40001"
        await heal()
        await a("BEGIN", "UPDATE t SET n = 6")
        it.cluster.network.partition([1], [2], [3])
        assert await a("COMMIT", within_s=5) == "40003"
        it.cluster.network.heal()
        assert await a("SELECT count(*) FROM t") == [1]


async def test_an_abandoned_statement_does_not_run_again(nursery, autojump_clock):
    async with roaming(nursery) as (it, a, b):
        await a("LISTEN news")
        it.cluster.muted.add(a.node)
        assert await a("UPDATE t SET n = n + 1", within_s=0.3) == "40003"
        running = await a.waits("UPDATE t SET n = n + 10 RETURNING n")
        await it.harm("kill", a.node)
        assert await running.result(3) == [11]
        assert await b("SELECT n FROM t") == [11]


async def test_a_procedure_that_has_committed_a_part_is_not_run_again(nursery, autojump_clock):
    async with roaming(nursery) as (it, a, b):
        work = "DO $$ BEGIN UPDATE t SET n = n + 1; COMMIT; PERFORM pg_sleep(5); UPDATE t SET n = n + 10; END $$"
        running = await a.waits(work)
        await it.harm("kill", a.node)
        assert await running.result(10) == "40003"
        assert await b("SELECT n FROM t") == [1]


@pytest.mark.parametrize("first", ["CREATE TEMP TABLE t AS SELECT 5 AS n", "CALL make()"])
async def test_a_temporary_table_outlives_the_lost_answer_to_the_first_statement(nursery, autojump_clock, first):
    async with roaming(nursery) as (it, a, b):
        await a("CREATE PROCEDURE make() LANGUAGE plpgsql AS 'BEGIN CREATE TEMP TABLE t AS SELECT 5 AS n; END'")
        await b("SELECT 1")
        a.session.close()
        it.cluster.clocks[a.node].disk_delay_s = 0.1
        seen = it.cluster.nodes[b.node].newest_view
        version, running = seen.value.version, a.begins(first)
        while seen.value.version == version:  # noqa: ASYNC110
            await trio.sleep(LATENCY_S / 4)
        await it.harm("kill", a.node)
        assert await running.result(10) == []
        await trio.sleep(300)  # The sweeper drops the schemas of sessions that it does not find.
        assert await a("SELECT n FROM t") == [5]


@pytest.mark.parametrize(
    ("before", "is_closed", "expected"),
    [("SELECT 1", False, "55L02"), ("SELECT 1", True, []), ("DISCARD TEMP", False, [])],
)
async def test_lost_temporary_tables_fail_one_statement(nursery, autojump_clock, before, is_closed, expected):
    async with roaming(nursery) as (it, a, pinned):
        await pinned("CREATE TEMP TABLE t (n integer)", "LISTEN news", before)
        heal = await it.harm("kill", pinned.node)
        await heal()
        await trio.sleep(5)
        if is_closed:
            pinned.session.close()
        assert await pinned("ROLLBACK") == []
        assert await pinned("DELETE FROM t") == expected
        assert await pinned("SELECT count(*) FROM t") == await a("SELECT count(*) FROM t") == [1 if expected else 0]


@pytest.mark.parametrize("sql", ["INSERT INTO t (n) VALUES (1)", "SELECT n FROM t"])
async def test_a_busy_node_does_not_hide_that_there_is_no_quorum(nursery, autojump_clock, monkeypatch, sql):
    """A node is busy for a session that comes back before its last stay has ended."""

    def not_ended(*_):
        raise NodeBusyError("the session has not ended on this node yet")

    async with roaming(nursery) as (it, a, _):
        await a("SELECT 1")
        for node in {1, 2, 3} - {a.node}:
            await it.cluster.stop(node)
        await trio.sleep(10)
        monkeypatch.setattr("mynode.session.arrival.OpenFreshView", not_ended)
        with pytest.raises(NoQuorumError):
            await a.session.execute(sql, timeout=15)


@pytest.mark.parametrize(("before", "after"), [(["DISCARD ALL"], []), (["BEGIN", "DISCARD TEMP"], ["COMMIT"])])
async def test_discarded_tables_stay_gone_when_the_session_moves(nursery, autojump_clock, before, after):
    async with roaming(nursery) as (it, a, _):
        await a("CREATE TEMP TABLE draft (n integer)", *before)
        await it.harm("kill", a.node)
        assert await a("SELECT count(*) FROM pg_class WHERE relname = 'draft'") == [0]
        assert await a(*after, "CREATE TEMP TABLE draft AS SELECT 5 AS n", "TABLE draft") == [5]
