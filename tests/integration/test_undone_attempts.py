"""A statement that runs again must find its session as its first run did."""

import pytest
import trio

from mynode.tools.verification.simulation.in_process import SqlClient
from tests.support.waiting import users

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)", "INSERT INTO t VALUES (1, 0), (2, 0)"
AUDITED = (
    *TABLE,
    "CREATE TABLE audit (id INTEGER)",
    "CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN"
    " IF current_setting('app.noted', true) IS DISTINCT FROM 'yes' THEN"
    " PERFORM set_config('app.noted', 'yes', true); INSERT INTO audit VALUES (new.id);"
    " END IF; RETURN NULL; END$$",
    "CREATE TRIGGER note AFTER UPDATE ON t FOR EACH ROW EXECUTE FUNCTION note()",
)
BUMP = "CREATE FUNCTION bump() RETURNS int LANGUAGE sql AS 'UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n'"


@pytest.mark.parametrize("level", ["read committed", "serializable"])
async def test_setting_of_an_attempt_that_lost(nursery, autojump_clock, level):
    async with users(nursery, *AUDITED, level=level) as (_, (holder, writer, _)):
        await holder("BEGIN", "SELECT n FROM t WHERE id = 1 FOR UPDATE")
        writing = await writer.waits("UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n")
        await holder("COMMIT")
        assert (await writing.result(), await holder("SELECT id FROM audit")) == ([1], [1])


async def test_setting_of_a_statement_that_failed(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (user, _, _)):
        await user("SET app.tenant = '1'")
        assert await user("INSERT INTO t VALUES (1, set_config('app.tenant', '2', false)::int)") == "23505"
        assert await user("SHOW app.tenant") == ["1"]


@pytest.mark.parametrize("begin", [(), ("BEGIN",)], ids=["alone", "in_block"])
async def test_unlock_by_a_run_that_was_undone(nursery, autojump_clock, begin):
    async with users(nursery, *TABLE) as (_, (other, owner, third)):
        await owner("SELECT pg_advisory_lock(1)")
        await other("BEGIN", "UPDATE t SET n = 5 WHERE id = 1")
        ending = await owner.waits(*begin, "UPDATE t SET n = 9 WHERE id = 1 AND n = 0 RETURNING pg_advisory_unlock(id)")
        await other("COMMIT")
        assert await ending.result() == "55L01"  # No row, so the client would believe that it still has the lock.
        assert await third("SELECT pg_try_advisory_lock(1)") == [True]


async def test_argument_of_execute_that_writes(nursery, autojump_clock):
    async with users(nursery, *TABLE, BUMP) as (_, (other, user, _)):
        await user("PREPARE p(int) AS SELECT $1")
        assert await user("BEGIN", "EXECUTE p(bump())") == [1]
        adding = other.begins("UPDATE t SET n = n + 10 WHERE id = 1")
        await trio.sleep(0.5)
        assert (await user("COMMIT"), await adding.result()) == ([], [])
        assert await other("SELECT n FROM t WHERE id = 1") == [11]


@pytest.mark.parametrize("sql", ["EXECUTE p(bump())", "DECLARE c CURSOR WITH HOLD FOR SELECT bump()"])
async def test_function_that_cannot_write_outside_a_transaction(nursery, autojump_clock, sql):
    async with users(nursery, *TABLE, BUMP) as (_, (other, user, _)):
        await user("PREPARE p(int) AS SELECT $1")
        assert (await user(sql), await other("SELECT n FROM t WHERE id = 1")) == ("25006", [0])


@pytest.mark.parametrize(
    ("change", "sql", "expected"),
    [
        ("ALTER TYPE mood ADD VALUE 'new'", "EXECUTE p('new'::mood::text)", ["new"]),
        ("ALTER DOMAIN d ADD CHECK (VALUE < 5)", "EXECUTE p(7::d::text)", "23514"),
        ("ALTER TYPE mood ADD VALUE 'new'", "EXECUTE q('new')", ["new"]),
    ],
    ids=["enum", "domain", "parameter"],
)
async def test_types_in_arguments_of_execute_are_fresh(nursery, autojump_clock, change, sql, expected):
    types = "CREATE TYPE mood AS ENUM ('old')", "CREATE DOMAIN d AS INTEGER"
    async with users(nursery, *types) as (cluster, (leader, user, _)):
        await user("PREPARE p(text) AS SELECT $1", "PREPARE q(mood) AS SELECT $1::text")
        await trio.sleep(1)
        cluster.network.cut = {(leader.node, user.node)}  # This node lags for a moment.
        await SqlClient(cluster.nodes[leader.node]).execute(change)  # Another client, so the floor does not rise.
        executing = user.begins(sql)
        await trio.sleep(0.05)
        cluster.network.heal()
        assert await executing.result(10) == expected


async def test_argument_of_execute_is_serializable(nursery, autojump_clock):
    now = "CREATE FUNCTION n_now() RETURNS int STABLE LANGUAGE sql AS 'SELECT n FROM t WHERE id = 1'"
    async with users(nursery, *TABLE, now, level="serializable") as (_, (other, user, _)):
        await user("PREPARE put(int) AS UPDATE t SET n = $1 WHERE id = 1")
        await other("BEGIN", "UPDATE t SET n = n + 10 WHERE id = 1")
        putting = await user.waits("EXECUTE put(n_now() + 1)")
        assert (await other("COMMIT"), await putting.result()) == ([], [])
        assert await other("SELECT n FROM t WHERE id = 1") == [11]


async def test_execute_for_many_rows_computes_all_arguments(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (user, _, _)):
        await user("PREPARE add(int, int) AS INSERT INTO t VALUES ($1, $2)")
        await user.session.execute_many("EXECUTE add($2, $1 * 100)", [(5, 3), (6, 4)])
        assert await user("SELECT * FROM t WHERE id > 2 ORDER BY id") == [(3, 500), (4, 600)]


async def test_prepared_statement_knows_a_new_label(nursery, autojump_clock):
    async with users(nursery, "CREATE TYPE mood AS ENUM ('old')") as (_, (user, _, _)):
        assert await user("PREPARE q(mood) AS SELECT $1::text", "ALTER TYPE mood ADD VALUE 'new'") == []
        assert await user("EXECUTE q('new')") == ["new"]
