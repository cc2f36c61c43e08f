"""The arguments of EXECUTE are part of their statement: they have one value, and their effects last."""

import pytest
import trio

from tests.support.waiting import users

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)", "INSERT INTO t VALUES (1, 0), (2, 0)"
PUT = "CREATE FUNCTION put(x int) RETURNS int LANGUAGE sql AS 'UPDATE t SET n = x WHERE id = 1 RETURNING n'"
N_NOW = "CREATE FUNCTION n_now() RETURNS int STABLE LANGUAGE sql AS 'SELECT n FROM t WHERE id = 1'"
WRITE = "PREPARE p(text) AS UPDATE t SET n = 1 WHERE id = 1 RETURNING $1"
QUERY = "PREPARE p(text) AS SELECT $1 FROM put(1)"


async def test_volatile_argument_of_a_write_that_waits(nursery, autojump_clock):
    rows = "INSERT INTO t SELECT g, 0 FROM generate_series(3, 50) g"
    async with users(nursery, *TABLE, rows) as (_, (other, user, _)):
        await user("PREPARE p(int) AS UPDATE t SET n = n + 1 WHERE id = $1 RETURNING n")
        await other("BEGIN", "UPDATE t SET n = 10")
        adding = await user.waits("EXECUTE p(1 + floor(random() * 50))")
        await other("COMMIT")
        assert (await adding.result(), await other("SELECT sum(n) FROM t")) == ([11], [501])


async def test_setting_in_an_argument_of_a_query_that_writes(nursery, autojump_clock):
    async with users(nursery, *TABLE, PUT) as (_, (user, _, _)):
        assert await user("SET app.tenant = '1'", QUERY, "EXECUTE p(set_config('app.tenant', '2', false))") == ["2"]
        assert await user("SHOW app.tenant") == ["2"]


async def test_argument_of_a_query_that_writes_is_serializable(nursery, autojump_clock):
    async with users(nursery, *TABLE, PUT, N_NOW, level="serializable") as (_, (other, user, _)):
        await user("PREPARE p(int) AS SELECT put($1)")
        await other("BEGIN", "UPDATE t SET n = n + 10 WHERE id = 1")
        putting = await user.waits("EXECUTE p(n_now() + 1)")
        await other("COMMIT")
        assert (await putting.result(), await other("SELECT n FROM t WHERE id = 1")) == ([11], [11])


@pytest.mark.parametrize(("prepare", "begin"), [(QUERY, ()), (WRITE, ("BEGIN",))], ids=["query", "in_block"])
async def test_lock_in_an_argument(nursery, autojump_clock, prepare, begin):
    async with users(nursery, *TABLE, PUT) as (_, (other, user, _)):
        assert await user(prepare, *begin, "EXECUTE p(pg_try_advisory_lock(1)::text)") == ["true"]
        await trio.sleep(0.1)
        assert await other("SELECT pg_try_advisory_lock(1)") == [False]


async def test_unlock_in_an_argument(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (other, user, _)):
        await user(WRITE, "SELECT pg_advisory_lock(1)", "BEGIN")
        assert (await user("EXECUTE p(pg_advisory_unlock(1)::text)"), await user("COMMIT")) == (["true"], [])
        await trio.sleep(0.1)
        assert await other("SELECT pg_try_advisory_lock(1)") == [True]


async def test_deadlock_in_an_argument_is_40001_at_serializable(nursery, autojump_clock):
    async with users(nursery, *TABLE, PUT, level="serializable") as (_, (other, user, _)):
        await user("PREPARE p(int) AS INSERT INTO t VALUES (3, $1)")
        await other("BEGIN", "SELECT n FROM t WHERE id = 1 FOR UPDATE")
        await user("BEGIN", "SELECT n FROM t WHERE id = 2 FOR UPDATE")
        await other.waits("SELECT n FROM t WHERE id = 2 FOR UPDATE")
        assert await user("EXECUTE p(put(1))") == "40001"
