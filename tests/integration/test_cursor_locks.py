"""A cursor locks a row when it fetches it, and has the effects of each row once, however often a FETCH has to run."""

import pytest

from tests.support.proxied import proxied
from tests.support.waiting import users

TABLE = "CREATE TABLE t (id int PRIMARY KEY, n int)", "INSERT INTO t SELECT g, g FROM generate_series(1, 5) g"
LEVELS = ["read committed", "repeatable read", "serializable"]
FREE_ROWS = "SELECT id FROM t ORDER BY id FOR UPDATE SKIP LOCKED"


def declare(query):
    return "BEGIN", f"DECLARE c CURSOR FOR {query}"


@pytest.mark.parametrize("level", LEVELS)
async def test_workers_share_the_rows(nursery, autojump_clock, level):
    work = "UPDATE t SET n = 0 WHERE CURRENT OF c"
    async with users(nursery, *TABLE, level=level) as (_, (a, b, c)):
        assert await a(*declare(FREE_ROWS), "FETCH c") == [1]
        assert await b(*declare(FREE_ROWS), "FETCH 2 c") == [2, 3]
        assert await a(work, "FETCH c") == [4]
        assert await c(FREE_ROWS) == [5]
        assert await b(work, "COMMIT") == []
        assert await a(work, "FETCH ALL c") == [5]
        assert await a("COMMIT", "SELECT n FROM t ORDER BY id") == [0, 2, 0, 0, 5]


@pytest.mark.parametrize(
    ("condition", "rest"),
    [
        ("n % 2 = 1 ORDER BY id FOR UPDATE", [3, 5]),
        ("n % 2 = 1 ORDER BY -id % 9 DESC FOR UPDATE SKIP LOCKED", [3, 5]),
        ("n % 2 = 1 AND pg_try_advisory_xact_lock(id) ORDER BY id FOR UPDATE", [3, 5]),
        ("is_odd(n) ORDER BY id FOR SHARE", [3, 5]),
        ("n % 2 = 1 ORDER BY id LIMIT 2 FOR UPDATE", [3]),
        ("n % 2 = 1 AND n <> 33 ORDER BY id LIMIT 2 FOR UPDATE", [5]),
        ("id IN (SELECT id FROM t WHERE n < 6) AND n % 2 = 1 ORDER BY id LIMIT 9 OFFSET 0 FOR UPDATE", [3, 5]),
    ],
)
async def test_a_row_that_did_not_match_at_the_opening_is_not_fetched(nursery, autojump_clock, condition, rest):
    is_odd = "CREATE FUNCTION is_odd(n int) RETURNS bool STABLE LANGUAGE plpgsql AS 'BEGIN RETURN n % 2 = 1; END'"
    async with users(nursery, *TABLE, is_odd) as (_, (a, b, _)):
        assert await a(*declare(f"SELECT id FROM t WHERE {condition}"), "FETCH c") == [1]
        assert await b("UPDATE t SET n = 10 * id + 3 WHERE id > 1") == []
        assert await a("FETCH 9 c") == rest


async def test_a_routine_locks_only_the_rows_that_it_fetches(nursery, autojump_clock):
    body = "DECLARE c CURSOR FOR TABLE t FOR UPDATE; BEGIN OPEN c; MOVE 2 FROM c; END"
    async with users(nursery, *TABLE) as (_, (a, b, _)):
        await a("BEGIN", f"DO $$ {body} $$")
        assert await b(FREE_ROWS) == [3, 4, 5]


async def test_read_committed_fetches_the_newest_version_of_the_rows_of_its_snapshot(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, c)):
        assert await a(*declare("SELECT n FROM t WHERE n > 0 ORDER BY id FOR UPDATE"), "FETCH c") == [1]
        await b("UPDATE t SET n = 20 WHERE id = 2", "DELETE FROM t WHERE id = 3", "INSERT INTO t VALUES (6, 6)")
        assert await a("FETCH c") == [20]
        await c("BEGIN", "UPDATE t SET n = 0 WHERE id = 4", "UPDATE t SET n = 50 WHERE id = 5")
        waiting = await a.waits("FETCH ALL c")
        await c("COMMIT")
        assert await waiting.result() == [50]


async def test_changed_rows_do_not_stretch_a_limit(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, _)):
        assert await a(*declare("SELECT id FROM t ORDER BY n LIMIT 3 FOR UPDATE"), "FETCH 2 c") == [1, 2]
        await b("UPDATE t SET n = id - 10 WHERE id > 2")
        assert await a("FETCH ALL c") == [3]


@pytest.mark.parametrize(("page", "rest"), [("OFFSET 1", [3, 5]), ("LIMIT 9", [2, 3, 5])])
async def test_deleted_rows_do_not_shorten_a_page(nursery, autojump_clock, page, rest):
    async with users(nursery, *TABLE) as (_, (a, b, _)):
        await a(*declare(f"SELECT id FROM t ORDER BY id {page} FOR UPDATE"), "SAVEPOINT s", "FETCH c", "ROLLBACK TO s")
        await b("DELETE FROM t WHERE id IN (SELECT id FROM t WHERE id IN (1, 4) FOR UPDATE SKIP LOCKED)")
        assert await a("FETCH ALL c") == rest


async def test_a_busy_or_changed_row_is_an_error_of_its_fetch(nursery, autojump_clock):
    async with users(nursery, *TABLE, level="repeatable read") as (_, (a, b, c)):
        await b("BEGIN", "UPDATE t SET n = 0 WHERE id = 2")
        assert await a(*declare("SELECT id FROM t ORDER BY id FOR SHARE NOWAIT"), "FETCH c") == [1]
        assert await c(*declare("SELECT id FROM t ORDER BY id FOR SHARE"), "FETCH c") == [1]
        assert await a("FETCH c") == "55P03"
        await b("COMMIT")
        assert await c("FETCH c") == "40001"


async def test_the_default_level_waits_and_goes_on_but_allows_no_write_skew(nursery, autojump_clock):
    async with users(nursery, *TABLE, level="serializable") as (_, (a, b, _)):
        await b("BEGIN", "UPDATE t SET n = 10 WHERE id = 1")
        waiting = await a.waits(*declare("SELECT n FROM t WHERE n < 20 ORDER BY id FOR UPDATE"), "FETCH c")
        await b("COMMIT")
        assert await waiting.result() == [10]
        assert await a("MOVE ALL c", "UPDATE t SET n = 0 WHERE id = 1") == []
        assert await b("INSERT INTO t SELECT 6, n FROM t WHERE id = 1") == []
        assert await a("COMMIT") == "40001"


@pytest.mark.parametrize("level", ["read committed", "serializable"])
async def test_a_fetch_that_has_waited_has_its_effects_once(nursery, autojump_clock, level):
    total = "CREATE TABLE total AS SELECT 0 AS n"
    add = "CREATE FUNCTION add(int) RETURNS int LANGUAGE sql AS 'UPDATE total SET n = n + $1 RETURNING n'"
    async with users(nursery, *TABLE, total, add, level=level) as (_, (a, b, _)):
        await b("BEGIN", "SELECT add(100)")
        waiting = await a.waits(*declare("SELECT add(id) FROM t ORDER BY id"), "FETCH 2 c")
        await b("COMMIT")
        assert await waiting.result() == [101, 103]
        assert await a("FETCH c") == [106]
        assert await a("COMMIT", "TABLE total") == [106]


CLAIMS = (
    "CREATE TABLE claim (id int PRIMARY KEY)",
    "CREATE FUNCTION claim(n int) RETURNS bool LANGUAGE plpgsql"
    " AS $$ BEGIN INSERT INTO claim VALUES (n) ON CONFLICT DO NOTHING; RETURN FOUND; END $$",
)


@pytest.mark.parametrize("clause", ["", "FOR UPDATE"])
@pytest.mark.parametrize(("end", "fetched"), [("COMMIT", [2, 4]), ("ROLLBACK", [2, 3])])
async def test_a_fetch_that_waits_tests_each_row_once(nursery, autojump_clock, clause, end, fetched):
    """Its second run must claim row 2 again, but not row 1."""
    async with users(nursery, *TABLE, *CLAIMS) as (_, (a, b, _)):
        assert await a(*declare(f"SELECT id FROM t WHERE claim(id) ORDER BY id {clause}"), "FETCH c") == [1]
        await b("BEGIN", "INSERT INTO claim VALUES (3)")
        waiting = await a.waits("FETCH 2 c")
        await b(end)
        assert await waiting.result() == fetched
        assert await a("SELECT id FROM claim ORDER BY id") == list(range(1, fetched[-1] + 1))
        assert await a("FETCH ALL c") == list(range(fetched[-1] + 1, 6))


async def test_a_source_that_starts_again_keeps_its_snapshot(nursery, autojump_clock):
    async with users(nursery, *TABLE, *CLAIMS) as (_, (a, b, _)):
        assert await a(*declare("SELECT n FROM t WHERE claim(id) ORDER BY id"), "FETCH c") == [1]
        await b("BEGIN", "INSERT INTO claim VALUES (2)", "UPDATE t SET n = 0", "INSERT INTO t VALUES (0, 0)")
        waiting = await a.waits("FETCH c")
        await b("COMMIT")
        assert await waiting.result() + await a("FETCH ALL c") == [3, 4, 5]


async def test_a_changed_row_does_not_repeat_earlier_tests(nursery, autojump_clock):
    async with users(nursery, *TABLE, *CLAIMS) as (_, (a, b, _)):
        assert await a(*declare("SELECT n FROM t WHERE claim(id) ORDER BY id FOR UPDATE"), "FETCH c") == [1]
        await b("UPDATE t SET n = 30 WHERE id = 3")
        assert await a("FETCH 2 c") == [2, 30]
        assert await a("SELECT count(*) FROM claim") == [3]


@pytest.mark.parametrize("level", LEVELS)
async def test_workers_share_the_rows_by_advisory_locks(nursery, autojump_clock, level):
    query = "SELECT id FROM t WHERE pg_try_advisory_xact_lock(id) ORDER BY id"
    async with users(nursery, *TABLE, level=level) as (_, (a, b, c)):
        assert await a(*declare(query), "FETCH c") == [1]
        assert await b(*declare(query), "FETCH 2 c") == [2, 3]
        assert await a("FETCH c") == [4]
        assert await c(query) == [5]


async def test_a_cursor_with_too_many_calls_computes_the_rest(nursery, autojump_clock, monkeypatch):
    monkeypatch.setattr("mynode.sql.execution.recorded_calls.MOST_BYTES", 300)
    async with users(nursery, *TABLE, *CLAIMS) as (_, (a, _, _)):
        await a(*declare("SELECT id FROM t WHERE claim(id) ORDER BY id"))
        assert [await a("FETCH c") for _ in range(3)] == [[1], [2], [3]]
        assert await a("SELECT count(*) FROM claim") == [5]
        assert await a("FETCH ALL c") == [4, 5]


PAGES = [
    ("SELECT id FROM t ORDER BY id OFFSET 2 LIMIT 1 {}", [3], [4, 5]),
    ("SELECT id FROM t ORDER BY -n OFFSET 1 LIMIT 2 {}", [4, 3], [1, 2]),
    ("SELECT id FROM t WHERE id > 2 ORDER BY id OFFSET 2 {}", [5], [1, 2]),
    ("SELECT id FROM t WHERE id > 2 OFFSET 9 {}", [], [1, 2]),
    ("SELECT id FROM t ORDER BY id OFFSET 2 LIMIT 0 {}", [], [1, 2, 3, 4, 5]),
    ("SELECT id FROM t ORDER BY id OFFSET NULL LIMIT 1 {}", [1], [2, 3, 4, 5]),
    ("SELECT id FROM t ORDER BY id OFFSET (SELECT min(n) FROM t) LIMIT 1 + floor(random()) {}", [2], [3, 4, 5]),
    ("SELECT t.id FROM t JOIN t u ON u.id = t.id + 1 ORDER BY t.id OFFSET 1 LIMIT 1 {}", [2], [4, 5]),
    ("SELECT id FROM (SELECT * FROM t) s ORDER BY id OFFSET 1 LIMIT 1 {}", [2], [3, 4, 5]),
    ("SELECT id FROM (SELECT * FROM t ORDER BY id OFFSET 1 LIMIT 1) s {}", [2], [3, 4, 5]),
    ("SELECT id FROM (SELECT * FROM t ORDER BY id {}) s OFFSET 1 LIMIT 1", [2], [3, 4, 5]),
    ("WITH s AS (SELECT * FROM t ORDER BY id {}) SELECT id FROM s OFFSET 1 LIMIT 1", [2], [3, 4, 5]),
    ("SELECT (SELECT id FROM t ORDER BY id OFFSET 2 LIMIT 1 {})", [3], [4, 5]),
    ("SELECT EXISTS (SELECT FROM t ORDER BY id OFFSET 1 {})::int", [1], [3, 4, 5]),
    ("UPDATE t SET n = 0 WHERE id IN (SELECT id FROM t ORDER BY id OFFSET 1 LIMIT 1 {}) RETURNING id", [2], [3, 4, 5]),
    ("DECLARE c CURSOR FOR SELECT id FROM t ORDER BY id OFFSET 2 {}; FETCH c", [3], [4, 5]),
    ("DECLARE c CURSOR FOR SELECT id FROM t ORDER BY id OFFSET 1 LIMIT 2 {}; FETCH c; FETCH 9 c", [3], [4, 5]),
]
"""A query, its rows, and those that stay free in PostgreSQL 18."""


@pytest.mark.parametrize("level", LEVELS)
async def test_the_rows_before_an_offset_are_locked(nursery, autojump_clock, level):
    async with users(nursery, *TABLE, level=level) as (_, (a, b, _)):
        for clause in ("FOR UPDATE", "FOR KEY SHARE NOWAIT", "FOR NO KEY UPDATE SKIP LOCKED"):
            for query, rows, free in PAGES:
                found = await a("BEGIN", *query.format(clause).split(";")), await b(FREE_ROWS)
                assert found == (rows, free), query.format(clause)
                await a("ROLLBACK")


@pytest.mark.parametrize("level", LEVELS)
async def test_a_busy_row_before_an_offset_counts(nursery, autojump_clock, level):
    page = "SELECT id FROM t ORDER BY id OFFSET 1 LIMIT 1 FOR UPDATE"
    async with users(nursery, *TABLE, level=level) as (_, (a, b, c)):
        await b("BEGIN", "SELECT FROM t WHERE id = 1 FOR UPDATE")
        assert await a(f"{page} NOWAIT") == "55P03"
        for statements in (("BEGIN", f"{page} SKIP LOCKED"), (*declare(f"{page} SKIP LOCKED"), "FETCH c")):
            assert (await a(*statements), await c(FREE_ROWS)) == ([3], [4, 5])
            await a("ROLLBACK")
        waiting = await a.waits("BEGIN", page)
        await b("COMMIT")
        assert await waiting.result() == [2]


async def test_a_deleted_row_before_an_offset_moves_the_page(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, _)):
        await b("BEGIN", "DELETE FROM t WHERE id = 1")
        waiting = await a.waits("BEGIN", "SELECT id FROM t ORDER BY id OFFSET 1 LIMIT 1 FOR UPDATE")
        await b("COMMIT")
        assert await waiting.result() == [3]


@pytest.mark.parametrize("route", ["leader", "followers"])
async def test_a_cursor_with_a_volatile_condition_outlives_its_node(nursery, autojump_clock, route):
    async with proxied(nursery, *TABLE, *CLAIMS) as it:
        a = await it.at(route)
        assert await a(*declare("SELECT id FROM t WHERE claim(id) ORDER BY id"), "FETCH 2 c") == ["1", "2"]
        await it.harm("kill", a.place)
        assert await a("FETCH c") == ["3"]
        assert await a("COMMIT", "SELECT count(*) FROM claim") == ["3"]
