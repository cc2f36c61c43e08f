"""Changes of the schema that reach the work of other sessions, and index builds that must leave nothing behind."""

import pytest
import trio

from mynode.base.errors import MyNodeError
from mynode.tools.verification.simulation.in_process import SqlClient
from tests.support.waiting import users

WEAKER = ["read committed", "repeatable read"]
TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER)", "INSERT INTO t SELECT g, g FROM generate_series(1, 99) g"
BUILD = "CREATE UNIQUE INDEX CONCURRENTLY i ON t (a)"
UNFINISHED = "SELECT indexrelid::regclass::text FROM pg_index WHERE NOT indisvalid"
FUNCTION = "CREATE OR REPLACE FUNCTION f(INTEGER) RETURNS INTEGER IMMUTABLE LANGUAGE sql AS 'SELECT $1 + {}'"


@pytest.fixture
def small_batches(monkeypatch):
    monkeypatch.setattr("mynode.relation.index_build.ROWS_INDEXED_AT_ONCE", 20)
    monkeypatch.setattr("mynode.relation.sorted_run.INDEX_CHUNK_ROWS", 10)
    monkeypatch.setattr("mynode.session.index_build.INDEX_BATCH_ROWS", 10)


@pytest.mark.parametrize("level", WEAKER)
@pytest.mark.parametrize(
    ("shared", "own", "value", "change"),
    [
        ("CREATE TYPE k AS ENUM ('a')", ["CREATE TEMP TABLE t (a k)"], "'a'", "ALTER TYPE k RENAME VALUE 'a' TO 'z'"),
        ("CREATE TYPE k AS (x TEXT)", ["CREATE TEMP TABLE t (a k)"], "ROW('a')", "ALTER TYPE k ADD ATTRIBUTE y TEXT"),
        ("CREATE DOMAIN k INTEGER", ["CREATE TEMP TABLE t (a k)"], "9", "ALTER DOMAIN k ADD CHECK (VALUE < 5)"),
        (FUNCTION.format(1), ["CREATE TEMP TABLE t (a INTEGER)", "CREATE INDEX ON t (f(a))"], "1", FUNCTION.format(2)),
    ],
    ids=["enum", "composite", "domain", "function"],
)
async def test_write_to_a_temporary_table_beside_a_change(nursery, autojump_clock, level, shared, own, value, change):
    async with users(nursery, shared, level=level) as (_, (admin, owner, _)):
        assert await owner(*own, "BEGIN", f"INSERT INTO t VALUES ({value})") == []
        assert await admin(change) == []
        assert await owner("COMMIT") == "40001"


@pytest.mark.parametrize("level", WEAKER)
async def test_new_check_of_a_domain_beside_a_write_to_a_temporary_table(nursery, autojump_clock, level):
    async with users(nursery, "CREATE DOMAIN d INTEGER", level=level) as (_, (admin, owner, _)):
        assert await owner("CREATE TEMP TABLE t (a d)") == []
        assert await admin("BEGIN", "ALTER DOMAIN d ADD CHECK (VALUE < 5)") == []
        assert await owner("INSERT INTO t VALUES (9)") == []
        assert await admin("COMMIT") == "40001"


async def test_grant_beside_a_new_table_in_another_database(nursery, autojump_clock):
    async with users(nursery, "CREATE DATABASE other", "CREATE ROLE ann", level="serializable") as (_, (one, two, _)):
        assert await one("BEGIN", "CREATE TABLE report (id INTEGER)", "GRANT SELECT ON report TO ann") == []
        assert await two("SET database = other", "CREATE TABLE unrelated (id INTEGER)") == []
        assert await one("COMMIT") == []


@pytest.mark.parametrize("begin", ["BEGIN", "BEGIN READ ONLY"])
@pytest.mark.usefixtures("unseen_sessions")
async def test_transaction_in_a_dropped_database_does_not_read_the_next(nursery, autojump_clock, begin):
    async with users(nursery, "CREATE DATABASE old") as (_, (admin, reader, _)):
        assert await reader("SET database = old", begin, "SELECT 1") == [1]
        assert await admin("DROP DATABASE old", "CREATE DATABASE other", "SET database = other", *TABLE) == []
        assert await reader("SELECT count(*) FROM t") == "3D000"


@pytest.mark.parametrize("begin", [(), ("BEGIN",)], ids=["alone", "in_block"])
@pytest.mark.parametrize("lock", ["LOCK TABLE t", "UPDATE t SET a = 0"])
@pytest.mark.usefixtures("unseen_sessions")
async def test_waiter_in_a_dropped_database_does_not_read_the_next(nursery, autojump_clock, begin, lock):
    async with users(nursery, "CREATE DATABASE old") as (_, (admin, reader, holder)):
        assert await holder("SET database = old", *TABLE, "BEGIN", lock) == []
        reading = await reader.waits("SET database = old", *begin, "SELECT a FROM t WHERE id = 1 FOR UPDATE")
        assert await admin("DROP DATABASE old", "CREATE DATABASE other", "SET database = other", *TABLE) == []
        assert (await holder("ROLLBACK"), await reading.result()) == ([], "40001")


async def test_failed_build_leaves_no_index_on_another_partition(nursery, autojump_clock, small_batches):
    async with users(
        nursery,
        "CREATE TABLE t (a INTEGER) PARTITION BY RANGE (a)",
        "CREATE TABLE t1 PARTITION OF t FOR VALUES FROM (0) TO (100)",
        "CREATE TABLE t2 PARTITION OF t DEFAULT",
        "INSERT INTO t SELECT generate_series(1, 199) UNION ALL SELECT 190",
    ) as (_, (user, _, _)):
        assert await user(BUILD) == "23505"
        assert (await user(UNFINISHED), await user("INSERT INTO t VALUES (5)")) == ([], [])


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("ALTER TABLE t RENAME TO u", "42P01"),
        ("ALTER TABLE t RENAME a TO b", "42703"),
        ("ALTER INDEX i RENAME TO j", "42704"),
        ("COMMENT ON INDEX i IS 'new'", []),
    ],
)
async def test_change_during_a_build(nursery, autojump_clock, small_batches, change, expected):
    async with users(nursery, *TABLE) as (cluster, (_, builder, other)):
        for clock in cluster.clocks.values():
            clock.disk_delay_s = 0.05
        building = builder.begins(BUILD)
        await building.goes_on(0.3)
        assert await other(change) == []
        assert (await building.result(60), await other(UNFINISHED)) == (expected, [])


async def test_failed_retry_of_a_build_leaves_no_index(nursery, autojump_clock, small_batches):
    async with users(nursery, *TABLE) as (cluster, (_, builder, other)):
        for clock in cluster.clocks.values():
            clock.disk_delay_s = 0.05
        building = builder.begins(BUILD)
        await building.goes_on(0.3)
        cluster.hang_up(builder.node)
        await building.goes_on(0.4)
        assert await other("ALTER TABLE t RENAME a TO b") == []
        assert (await building.result(60), await other(UNFINISHED)) == ("42703", [])


async def answer(statement):
    try:
        return await statement
    except MyNodeError as error:
        return error.sqlstate


async def overtaken(nursery, cluster, cut_off, *others):
    """Begins the build on a node that is cut off. Returns the same session on another node."""
    first = SqlClient(cluster.nodes[cut_off.node])
    await first.execute("SELECT 1")
    await trio.sleep(1)
    cluster.network.partition([cut_off.node], [each.node for each in others])
    nursery.start_soon(lambda: answer(first.execute(BUILD, timeout_s=60)))
    await trio.sleep(0.5)
    return SqlClient(cluster.nodes[others[0].node], session_id=first.session_id, sequence=first.sequence)


async def test_old_attempt_does_not_bring_a_dropped_index_back(nursery, autojump_clock, small_batches):
    async with users(nursery, *TABLE) as (cluster, (leader, cut_off, other)):
        again = await overtaken(nursery, cluster, cut_off, leader, other)
        assert (await again.retry(BUILD), await again.execute("DROP INDEX i")) == ([], [])
        cluster.network.heal()
        await trio.sleep(30)
        assert (await other(UNFINISHED), await other("INSERT INTO t VALUES (500, 5)")) == ([], [])


async def test_old_attempt_does_not_succeed_after_the_error_of_its_retry(nursery, autojump_clock, small_batches):
    async with users(nursery, *TABLE, "INSERT INTO t VALUES (100, 99)") as (cluster, (leader, cut_off, other)):
        again = await overtaken(nursery, cluster, cut_off, leader, other)
        assert await answer(again.retry(BUILD)) == "23505"
        assert await other("DELETE FROM t WHERE id = 100") == []
        cluster.network.heal()
        await trio.sleep(30)
        assert await other("SELECT indexname FROM pg_indexes WHERE tablename = 't'") == ["t_pkey"]


MOOD = "CREATE TYPE m AS ENUM ('a')", "CREATE FUNCTION f(m) RETURNS TEXT IMMUTABLE LANGUAGE sql AS $$SELECT 'z'$$"
CAST, CASTING_VIEW = "CREATE CAST (m AS TEXT) WITH FUNCTION f(m)", "CREATE VIEW v AS SELECT 'a'::m::TEXT AS c"


@pytest.mark.parametrize("level", ["read committed", "serializable"])
async def test_dropping_a_cast_waits_for_a_definition_that_uses_it(nursery, autojump_clock, level):
    async with users(nursery, *MOOD, CAST, level=level) as (_, (one, other, _)):
        assert await one("BEGIN", CASTING_VIEW) == []
        waiting = await other.waits("DROP CAST (m AS TEXT)")
        assert (await one("COMMIT"), await waiting.result()) == ([], "2BP01")
        assert await one("SELECT c FROM v") == ["z"]


@pytest.mark.parametrize("level", ["read committed", "serializable"])
@pytest.mark.parametrize("begin", [(), ("BEGIN",)], ids=["alone", "in_block"])
@pytest.mark.parametrize("is_partitioned", [False, True], ids=["plain", "partitioned"])
async def test_a_rewrite_beside_a_writer_runs_once(nursery, autojump_clock, level, begin, is_partitioned):
    table = (f"{TABLE[0]} PARTITION BY RANGE (id)", "CREATE TABLE rest PARTITION OF t DEFAULT", TABLE[1])
    setup = *(table if is_partitioned else TABLE), "CREATE SEQUENCE calls"
    async with users(nursery, *setup, level=level) as (_, (writer, admin, _)):
        assert await writer("BEGIN ISOLATION LEVEL READ COMMITTED", "INSERT INTO t VALUES (100, 0)") == []
        altering = await admin.waits(*begin, "ALTER TABLE t ALTER a TYPE BIGINT USING nextval('calls')")
        assert await writer("COMMIT") == []
        assert await altering.result() == []
        assert await admin("SELECT min(a) || ' to ' || max(a) FROM t") == ["1 to 100"]
