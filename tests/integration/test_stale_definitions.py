"""Writes whose node has not applied a change of the schema yet, and retries that come after such a change."""

import pytest
import trio

from mynode.tools.verification.simulation.in_process import LATENCY_S, SqlClient
from tests.support.waiting import users

BASE = (
    "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)",
    "INSERT INTO t VALUES (1, 0)",
    "CREATE DOMAIN d AS INTEGER",
    "CREATE SCHEMA first",
)
CASES = [
    ("UPDATE t SET n = 7::d WHERE id = 1 RETURNING n", "ALTER DOMAIN d ADD CHECK (VALUE < 5)", "23514"),
    ("UPDATE t SET n = 7 WHERE id = 1 RETURNING n", "CREATE TABLE first.t (id INTEGER, n INTEGER)", []),
]


@pytest.mark.parametrize(("sql", "change", "expected"), CASES, ids=["domain", "search_path"])
async def test_alone_on_a_lagging_follower(nursery, autojump_clock, sql, change, expected):
    async with users(nursery, *BASE, level="serializable") as (cluster, (admin, writer, _)):
        await writer("SET search_path = first, public")
        await trio.sleep(1)
        cluster.network.cut = {(admin.node, writer.node)}
        await SqlClient(cluster.nodes[admin.node]).execute(change)  # Another client, so the floor does not rise.
        writing = writer.begins(sql)
        await trio.sleep(0.05)
        cluster.network.heal()
        assert await writing.result(10) == expected


@pytest.mark.parametrize(("sql", "change", "expected"), CASES, ids=["domain", "search_path"])
async def test_in_the_first_batch_of_a_new_leader(nursery, autojump_clock, sql, change, expected):
    async with users(nursery, *BASE, level="serializable") as (cluster, (admin, *others)):
        for writer in others:
            await writer("SET search_path = first, public", sql, sql, sql)
        await trio.sleep(1)
        for clock in cluster.clocks.values():
            clock.disk_delay_s = 0.02
        core = cluster.nodes[admin.node]._raft._core
        changing, last = admin.begins(change), core.last_index
        while core.last_index == last:  # noqa: ASYNC110
            await trio.sleep(LATENCY_S)
        await trio.sleep(3 * LATENCY_S)
        cluster.network.cut = {(admin.node, each.node) for each in others}  # They do not learn of the commit.
        assert await changing.result() == []
        await cluster.kill(admin.node)
        leader = await cluster.leader()
        (writer,) = [each for each in others if each.node == leader]
        assert await writer(sql) == expected


SET_UP = (
    "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)",
    "INSERT INTO t VALUES (1, 10)",
    "CREATE FUNCTION f() RETURNS INTEGER LANGUAGE sql AS 'UPDATE t SET n = n + 1 RETURNING n'",
    "CREATE ROLE guest",
    "GRANT ALL ON t TO guest",
    "CREATE TABLE src (v INTEGER)",
    "INSERT INTO src VALUES (1)",
    "GRANT ALL ON src TO guest",
)


@pytest.mark.parametrize(
    ("sql", "change"),
    [
        ("SELECT f()", "DROP FUNCTION f"),
        ("SELECT f()", "REVOKE EXECUTE ON FUNCTION f FROM PUBLIC"),
        ("SELECT f() FROM src", "REVOKE ALL ON src FROM guest"),
        ("SELECT f()", "CREATE OR REPLACE FUNCTION f() RETURNS INTEGER STABLE LANGUAGE sql AS 'SELECT -1'"),
        ("UPDATE t SET n = n + 1 RETURNING n", "REVOKE ALL ON t FROM guest"),
        ("UPDATE t SET n = n + 1 RETURNING n", "ALTER SYSTEM SET default_transaction_read_only = on"),
        ("SELECT f()", "ALTER SYSTEM SET default_transaction_read_only = on"),
    ],
)
async def test_retry_of_a_write_after_a_change(nursery, autojump_clock, sql, change):
    async with users(nursery, *SET_UP) as (cluster, (admin, writer, _)):
        assert await writer("SET ROLE guest") == []
        cluster.muted.add(writer.node)
        writing = writer.begins(sql)
        await trio.sleep(0.1)
        assert await admin("SELECT n FROM t") == [11]
        assert not isinstance(await admin(change), str)
        cluster.hang_up(writer.node)  # The connection breaks, and the reply is lost with it.
        cluster.muted.clear()
        assert await writing.result(30) == [11]
