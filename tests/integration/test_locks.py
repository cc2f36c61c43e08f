"""Row and table locks and the three levels, with one session on each node."""

from random import Random

import pytest
import trio

from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.tools.verification.simulation.in_process import LATENCY_S
from tests.support.waiting import User, users

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER UNIQUE)", "INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)"
CHILD = "CREATE TABLE child (parent INTEGER REFERENCES t)"
ROW_MODES = ["KEY SHARE", "SHARE", "NO KEY UPDATE", "UPDATE"]


@pytest.mark.parametrize(
    ("level", "answer"),
    [("read committed", ([12], [])), ("repeatable read", ("40001", [])), ("serializable", ([11], "40001"))],
)
async def test_a_writer_waits_and_then_follows_its_level(nursery, autojump_clock, level, answer):
    async with users(nursery, *TABLE, level=level) as (_, (a, b, c)):
        await b("BEGIN", "SELECT sum(n) FROM t")
        await a("BEGIN", "UPDATE t SET n = n + 1 WHERE id = 1")
        waiting = await b.waits("UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n")
        assert await c("SELECT n FROM t WHERE id = 1") == [10]
        await a("COMMIT")
        assert (await waiting.result(), await b("COMMIT")) == answer


@pytest.mark.parametrize(
    ("level", "sees", "commit"),
    [("read committed", [61], []), ("repeatable read", [60], []), ("serializable", [60], "40001")],
)
async def test_only_serializable_prevents_write_skew(nursery, autojump_clock, level, sees, commit):
    async with users(nursery, *TABLE, level=level) as (_, (a, b, _)):
        assert await b("BEGIN", "SELECT sum(n) FROM t", "SHOW transaction_isolation") == [level]
        await a("BEGIN", "SELECT sum(n) FROM t", "UPDATE t SET n = 11 WHERE id = 1", "COMMIT")
        assert await b("SELECT sum(n) FROM t") == sees
        assert await b("UPDATE t SET n = 21 WHERE id = 2", "COMMIT") == commit


async def test_row_modes_conflict_as_in_postgresql(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, _)):
        for strength, held in enumerate(ROW_MODES):
            await a("BEGIN", f"SELECT id FROM t WHERE id = 1 FOR {held}")
            answers = [await b(f"SELECT id FROM t WHERE id = 1 FOR {mode} NOWAIT") for mode in ROW_MODES]
            assert answers == [[1]] * (3 - strength) + ["55P03"] * (strength + 1)
            await a("ROLLBACK")


async def test_locks_hold_for_many_rows_in_sub_queries_and_in_views(nursery, autojump_clock):
    many = "INSERT INTO t SELECT n, -n FROM generate_series(4, 3000) AS n"
    async with users(nursery, *TABLE, many, "CREATE VIEW v AS SELECT id FROM t") as (_, (a, b, _)):
        assert await a("BEGIN", "SELECT count(*) FROM (SELECT id FROM v WHERE id > 1 FOR UPDATE) AS q") == [2999]
        assert await b("SELECT id FROM t FOR SHARE SKIP LOCKED") == [1]
        waiting = await b.waits("UPDATE t SET n = 0 WHERE id = 3000")
        await a("COMMIT")
        assert await waiting.result() == []


@pytest.mark.parametrize(
    ("query", "free"),
    [
        ("SELECT id FROM v ORDER BY minus LIMIT 1 FOR UPDATE SKIP LOCKED", [1, 2]),
        ("SELECT id FROM (SELECT * FROM v) AS s ORDER BY minus LIMIT 1 FOR UPDATE", [1, 2]),
        ("SELECT v.id FROM t JOIN v ON v.id = t.id + 1 WHERE t.n = 10 FOR UPDATE OF v", [1, 3]),
        ("SELECT v.id FROM v LEFT JOIN t ON false ORDER BY 1 LIMIT 1 FOR UPDATE OF v", [2, 3]),
        ("SELECT a FROM (t JOIN v ON v.id = t.id + 1) AS j (a) WHERE n = 10 FOR UPDATE", [3]),
        ("SELECT a FROM (v JOIN t ON v.id = t.id + 1) AS j (a), t WHERE j.n = 10 AND t.n = 30 FOR UPDATE OF j", [3]),
        ("SELECT a FROM (t LEFT JOIN t AS u ON u.id = t.id + 1) AS j (a) WHERE a = 1 FOR UPDATE", [3]),
        ("SELECT t.id FROM t LEFT JOIN t AS u ON u.id = t.id + 1 WHERE t.id = 3 FOR UPDATE SKIP LOCKED", [1, 2]),
        ("SELECT t.id FROM t LEFT JOIN t AS u ON u.id = t.id + 1 WHERE u.n = 20 FOR UPDATE", [3]),
        (
            "SELECT t.id FROM t LEFT JOIN (t AS u JOIN t AS w USING (id)) AS j ON false WHERE t.id = 1 FOR UPDATE",
            [2, 3],
        ),
        ("SELECT id FROM (SELECT id FROM t FOR UPDATE) AS s ORDER BY -id LIMIT 1 FOR UPDATE", []),
        ("SELECT id FROM locking ORDER BY -id LIMIT 1 FOR UPDATE", []),
        ("SELECT id FROM v, (SELECT FROM t WHERE id = 1 FOR UPDATE) AS s ORDER BY -id LIMIT 1 FOR UPDATE", [2]),
    ],
)
async def test_views_and_named_joins_lock_the_rows_that_the_query_returns(nursery, autojump_clock, query, free):
    views = "CREATE VIEW v AS SELECT id, -n AS minus FROM t", "CREATE VIEW locking AS SELECT id FROM t FOR UPDATE"
    async with users(nursery, *TABLE, *views) as (_, (a, b, _)):
        assert len(await a("BEGIN", query)) == 1
        assert await b("SELECT id FROM t FOR SHARE SKIP LOCKED") == free


@pytest.mark.parametrize(
    "query",
    [
        "SELECT id FROM page WHERE id > 1",
        "SELECT id FROM page JOIN t USING (id) WHERE n = 20 FOR SHARE OF t",
        "SELECT id FROM (TABLE t ORDER BY id LIMIT 1) s JOIN t USING (id) WHERE t.n = 20 FOR UPDATE OF s SKIP LOCKED",
        "SELECT id FROM (TABLE t ORDER BY id LIMIT (SELECT 1) FOR UPDATE SKIP LOCKED) AS s WHERE n = 20",
    ],
)
async def test_an_inner_limit_skips_a_locked_row_that_the_outer_query_would_drop(nursery, autojump_clock, query):
    view = "CREATE VIEW page AS SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
    async with users(nursery, *TABLE, view) as (_, (a, b, _)):
        await a("BEGIN", "SELECT FROM t WHERE id = 1 FOR UPDATE")
        assert await b("BEGIN", query) == [2]


async def test_order_by_cannot_name_the_hidden_key_of_a_lock(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, _, _)):
        assert await a("SELECT n FROM t ORDER BY 2 FOR UPDATE") == "42P10"


async def test_waiters_are_served_in_their_order(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, c)):
        await a("BEGIN", "SELECT FROM t WHERE id = 1 FOR NO KEY UPDATE")
        second = await b.waits("BEGIN", "UPDATE t SET n = 11 WHERE id = 1")
        third = await c.waits("BEGIN", "SELECT n FROM t WHERE id = 1 FOR SHARE")
        await a("COMMIT")
        await second.result()
        await third.goes_on()
        await b("COMMIT")
        assert await third.result() == [11]


async def test_for_share_overtakes_a_writer_but_not_for_ever(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, c)):
        share = "SELECT n FROM t WHERE id = 1 FOR SHARE NOWAIT"
        await a("BEGIN", share)
        writer = await b.waits("UPDATE t SET n = 11 WHERE id = 1")
        assert [await c(share) for _ in range(17)] == [[10]] * 16 + ["55P03"]
        await a("COMMIT")
        assert await writer.result() == []


async def test_a_transaction_that_raises_its_level_keeps_its_view_and_fails_early(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, c)):
        for user in (b, c):
            await user("BEGIN ISOLATION LEVEL SERIALIZABLE", "SELECT n FROM t WHERE id = 2")
        await a("BEGIN", "UPDATE t SET n = 11 WHERE id = 1")
        waiting = await b.waits("UPDATE t SET n = n + 1 WHERE id = 1")
        await a("COMMIT")
        assert await waiting.result() == "40001"
        await a("UPDATE t SET n = 21 WHERE id = 2")
        assert await c("DELETE FROM t WHERE id = 3") == "40001"


async def test_a_table_keeps_its_columns_for_a_transaction_that_has_queried_it(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, c)):
        await b("BEGIN", "SELECT * FROM t")
        assert await a("COMMENT ON TABLE t IS 'x'", "CREATE INDEX ON t (n)") == []
        waiting = await a.waits("ALTER TABLE t DROP n")
        assert await c("BEGIN", "SELECT max(n) FROM t") == [30]  # It neither waits nor holds up the change.
        assert await b("UPDATE t SET n = 0 WHERE id = 1 RETURNING n") == [0]
        await b("COMMIT")
        assert await waiting.result() == []


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
@pytest.mark.parametrize("rows", [0, 3, 500])
async def test_truncate_waits_for_writers_and_removes_their_rows(nursery, autojump_clock, level, rows):
    async with users(nursery, TABLE[0], f"INSERT INTO t SELECT n, n FROM generate_series(1, {rows}) AS n") as found:
        a, b, c = found[1]
        await a("BEGIN", "INSERT INTO t VALUES (-1, -1)")
        truncating = await b.waits(f"BEGIN ISOLATION LEVEL {level}", "TRUNCATE t")
        await a("COMMIT")
        assert await truncating.result() == []
        inserting = await c.waits("INSERT INTO t VALUES (-2, -1)")
        assert await b("COMMIT") == await inserting.result() == []
        assert await a("SELECT id FROM t") == await a("SELECT id FROM t WHERE n < 1000") == [-2]


@pytest.mark.parametrize("sql", ["DROP TRIGGER never ON new", "DROP FUNCTION new(INTEGER)"])
async def test_an_error_does_not_rest_on_an_outdated_catalog(nursery, autojump_clock, sql):
    function = "CREATE FUNCTION new(INTEGER) RETURNS INTEGER LANGUAGE sql AS 'SELECT 1'"
    async with users(nursery) as (cluster, (a, b, c)):
        cluster.network.partition([b.node], [a.node, c.node])
        await a("CREATE TABLE new ()", function)
        waiting = await b.waits(sql)
        cluster.network.heal()
        assert await waiting.result(5) == ("42704" if "TRIGGER" in sql else [])


async def test_savepoints_errors_and_timeouts_release_locks(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, c)):
        free = "SELECT id FROM t ORDER BY id FOR UPDATE SKIP LOCKED"
        await a("BEGIN", "DELETE FROM t WHERE id = 1", "SAVEPOINT s", "DELETE FROM t WHERE id = 2")
        assert await b("SET lock_timeout = 100", "BEGIN", "DELETE FROM t WHERE id = 3", "DELETE FROM t") == "55P03"
        assert await c(free) == [3]
        await a("ROLLBACK TO s")
        assert await c(free) == [2, 3]


async def test_a_deadlock_across_nodes_fails_the_request_that_closes_it(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, c)):
        for id_, user in enumerate((a, b, c), 1):
            await user("BEGIN", f"UPDATE t SET n = n + 1 WHERE id = {id_}")
        first = await a.waits("UPDATE t SET n = n + 1 WHERE id = 2")
        second = await b.waits("UPDATE t SET n = n + 1 WHERE id = 3", "COMMIT")
        assert await c("UPDATE t SET n = n + 1 WHERE id = 1") == "40P01"
        assert (await second.result(), await first.result()) == ([], [])
        assert await a("COMMIT", "SELECT n FROM t ORDER BY id") == [11, 22, 31]


@pytest.mark.parametrize("changed", [3, 2])
async def test_a_commit_keeps_its_locks_just_until_its_batch_has_succeeded(nursery, autojump_clock, changed):
    async with (
        users(nursery, *TABLE) as (cluster, (holder, _, _)),
        open_client(cluster.transports(), ClientOptions(), random=Random(2)) as client,
    ):
        waiter, in_batch, alone = (User(client.session(node=holder.node - 1), 0, nursery) for _ in range(3))
        locked, other = "UPDATE t SET n = n - 1 WHERE id = 1", "UPDATE t SET n = n + 1 WHERE id = 3"
        answers = []

        async def run(user, sql, delay):
            await trio.sleep(delay)
            answers.append(await user(sql))

        for step in range(8):
            await holder("BEGIN", locked)
            waiting = await waiter.waits("BEGIN ISOLATION LEVEL READ COMMITTED", locked, "COMMIT")
            async with trio.open_nursery() as racing:
                racing.start_soon(run, alone, f"DO $$BEGIN {CHANGE.format(changed)} END$$", 0)
                racing.start_soon(run, in_batch, other, step * LATENCY_S / 2)
                racing.start_soon(run, holder, "COMMIT", step * LATENCY_S / 2)
            answers.append(await waiting.result(within_s=20 * LATENCY_S))
        assert answers == [[]] * 32


async def test_a_statement_outside_a_batch_waits_for_its_rows_in_their_order(nursery, autojump_clock):
    change = "UPDATE t SET n = n + 1 WHERE id = {}"
    async with users(nursery, *TABLE) as (_, (a, b, c)):
        await a("BEGIN", change.format(2))
        waiting = await b.waits(f"DO $$BEGIN {change.format(1)}; {change.format(2)}; END$$")
        orderly = await c.waits("BEGIN", change.format(1))
        await a("COMMIT")
        assert (await waiting.result(), await orderly.result()) == ([], [])
        assert await c(change.format(2), "COMMIT", "SELECT n FROM t ORDER BY id") == [12, 23, 30]


LOCK = "PERFORM FROM t WHERE id = {} FOR UPDATE;"
CHANGE = "UPDATE t SET n = n + 1 WHERE id = {};"


def downwards(first, second):
    body = f"BEGIN {first.format(2)} {second.format(1)} {CHANGE.format(3)} RETURN 1; END"
    return f"CREATE FUNCTION downwards() RETURNS integer LANGUAGE plpgsql AS '{body}'"


@pytest.mark.parametrize("first", [LOCK, CHANGE])
@pytest.mark.parametrize("second", [LOCK, CHANGE])
async def test_a_routine_locks_rows_in_the_order_of_its_statements(nursery, autojump_clock, first, second):
    async with users(nursery, *TABLE, downwards(first, second)) as (_, (a, b, _)):
        await a("BEGIN", "SELECT id FROM t WHERE id = 2 FOR UPDATE")
        waiting = await b.waits("BEGIN", "SELECT downwards()")
        assert await a("SELECT id FROM t WHERE id = 1 FOR UPDATE") == [1]
        await a("COMMIT")
        assert await waiting.result() == [1]


@pytest.mark.parametrize("use", [LOCK.replace("UPDATE", "NO KEY UPDATE"), CHANGE])
async def test_a_foreign_key_does_not_bring_the_lock_of_a_later_statement_forward(nursery, autojump_clock, use):
    child = "CREATE TABLE child (parent integer REFERENCES t)"
    function = downwards("INSERT INTO child VALUES ({});", use + use.format(2))
    async with users(nursery, *TABLE, child, function) as (_, (a, b, _)):
        await a("BEGIN", "UPDATE t SET n = 0 WHERE id = 1")
        waiting = await b.waits("BEGIN", "SELECT downwards()")
        await a("UPDATE t SET n = 0 WHERE id = 2", "COMMIT")
        assert await waiting.result() == [1]


@pytest.mark.parametrize("share", ["INSERT INTO child VALUES ({});", LOCK.replace("UPDATE", "SHARE")])
@pytest.mark.parametrize("use", [LOCK, CHANGE])
async def test_a_routine_gives_way_to_the_holder_of_a_row_that_it_shares_first(nursery, autojump_clock, share, use):
    async with users(nursery, *TABLE, CHILD, downwards(share, use + use.format(2))) as (_, (a, b, _)):
        await a("BEGIN", "SELECT FROM t WHERE id = 2 FOR UPDATE")
        waiting = await b.waits("BEGIN", "SELECT downwards()")
        assert await a("UPDATE t SET n = 0 WHERE id = 1", "COMMIT") == []
        assert await waiting.result() == [1]


async def test_routines_that_share_a_row_before_they_change_it_do_not_deadlock(nursery, autojump_clock):
    function = downwards(LOCK.replace("UPDATE", "SHARE"), CHANGE + CHANGE.format(2))
    async with users(nursery, *TABLE, function) as (_, (a, b, c)):
        await a("BEGIN", "SELECT FROM t WHERE id = 1 FOR UPDATE")
        both = [await each.waits("BEGIN", "SELECT downwards()", "COMMIT") for each in (b, c)]
        await a("COMMIT")
        assert [await each.result() for each in both] == [[], []]


async def test_a_routine_that_gives_way_in_vain_reports_the_deadlock(nursery, autojump_clock):
    function = downwards("INSERT INTO child VALUES ({});", CHANGE + CHANGE.format(2))
    async with users(nursery, *TABLE, CHILD, function) as (_, (a, b, _)):
        await a("BEGIN", "SELECT FROM t WHERE id = 2 FOR UPDATE")
        waiting = await b.waits("BEGIN", CHANGE.format(3), "SELECT downwards()")
        assert (await a(CHANGE.format(3)), await waiting.result()) == ([], "40P01")


async def test_a_routine_keeps_its_order_after_many_statements_without_rows(nursery, autojump_clock):
    in_vain = "FOR i IN 1..1100 LOOP UPDATE t SET n = 0 WHERE id = -i; END LOOP;"
    async with users(nursery, *TABLE, downwards(in_vain + CHANGE, CHANGE)) as (_, (a, b, _)):
        await a("BEGIN", "UPDATE t SET n = 0 WHERE id = 2")
        waiting = await b.waits("BEGIN", "SELECT downwards()")
        assert await a("UPDATE t SET n = 5 WHERE id = 1", "COMMIT") == []
        assert await waiting.result() == [1]


async def test_a_routine_in_a_batch_gives_way_to_a_transaction(nursery, autojump_clock):
    async with users(nursery, *TABLE, downwards(CHANGE, CHANGE)) as (_, (a, b, c)):
        for _ in range(3):
            await b("SELECT downwards()")
        await c("BEGIN", "SELECT id FROM t WHERE id = 1 FOR UPDATE")
        await a("BEGIN", "SELECT id FROM t WHERE id = 2 FOR UPDATE")
        waiting = await b.waits("SELECT downwards()")
        await c("COMMIT")
        await trio.sleep(1)
        assert await a("SELECT id FROM t WHERE id = 1 FOR UPDATE") == [1]
        await a("COMMIT")
        assert await waiting.result() == [1]
        assert await a("SELECT n FROM t ORDER BY id") == [14, 24, 34]


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
@pytest.mark.parametrize(
    ("first", "second", "error"),
    [
        ("INSERT INTO t VALUES (4, 40)", "INSERT INTO t VALUES (5, 40)", "23505"),
        ("DELETE FROM t WHERE id = 1", "INSERT INTO child VALUES (1)", "23503"),
        ("INSERT INTO child VALUES (1)", "DELETE FROM t WHERE id = 1", "23503"),
        ("INSERT INTO t VALUES (4, NULL)", "ALTER TABLE t ALTER n SET NOT NULL", "23502"),
    ],
)
async def test_a_race_gives_the_error_of_its_constraint(nursery, autojump_clock, first, second, error, end):
    async with users(nursery, *TABLE, CHILD) as (_, (a, b, _)):
        await a("BEGIN", first)
        waiting = await b.waits("BEGIN", second, "COMMIT")
        await a(end)
        assert await waiting.result() == (error if end == "COMMIT" else [])


MERGE = "MERGE INTO t USING (VALUES ({})) s (id) ON {} WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (4)"
UPSERT = "WITH u AS (UPDATE t SET n = 0 WHERE id = 4 RETURNING 1) INSERT INTO t SELECT 4 WHERE NOT EXISTS (TABLE u)"
BOTH_MATCH = "UPDATE t SET n = 10 + id WHERE id < 3; INSERT INTO t VALUES (4, 2)"
RECHECKS = [
    ("UPDATE t SET n = n + 10", "DELETE FROM t WHERE n = 20 RETURNING id", []),
    ("UPDATE t SET n = n + 10", "DELETE FROM t WHERE n + 0 BETWEEN 20 AND 30 RETURNING n", [30]),
    (
        "UPDATE t SET n = 11 WHERE id = 1; INSERT INTO t VALUES (4, 40)",
        "UPDATE t SET n = -n RETURNING n",
        [-11, -20, -30],
    ),
    ("UPDATE t SET n = n + 1", "UPDATE t SET n = n + (SELECT sum(n) FROM t) WHERE id = 1 RETURNING n", [71]),
    ("UPDATE t SET n = n + 1", "SELECT n FROM t WHERE n % 30 <> 11 ORDER BY id LIMIT 1 FOR UPDATE", [21]),
    ("UPDATE t SET n = 1 WHERE id = 1; INSERT INTO t VALUES (0, 0)", "SELECT n FROM t WHERE id < 2 FOR SHARE", [1]),
    (BOTH_MATCH, "SELECT id FROM t WHERE n / 10 = 1 AND id NOT IN (SELECT n FROM t) FOR UPDATE", [1]),
    (
        BOTH_MATCH,
        "WITH d AS (DELETE FROM t WHERE n / 10 = 1 AND id NOT IN (SELECT n FROM t) RETURNING id) TABLE d",
        [1],
    ),
    ("UPDATE t SET id = 7 WHERE id = 1", "UPDATE t SET n = 11 WHERE n = 10 RETURNING id", [7]),
    ("DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (4, 10)", "DELETE FROM t WHERE n = 10 RETURNING id", []),
    ("DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 11)", "DELETE FROM t WHERE id = 1 RETURNING n", []),
    ("UPDATE t SET id = 7 WHERE id = 1; INSERT INTO t VALUES (1, 11)", "DELETE FROM t WHERE n = 10 RETURNING id", [7]),
    ("INSERT INTO t VALUES (4, 40)", UPSERT, "23505"),
    ("INSERT INTO t VALUES (4, 40)", MERGE.format(4, "t.id = s.id"), "23505"),
    ("UPDATE t SET n = 11 WHERE id = 1", MERGE.format(10, "t.n = s.id") + "; SELECT count(*) FROM t", [4]),
    (
        "INSERT INTO t VALUES (4, 40)",
        "INSERT INTO t VALUES (4, 0) ON CONFLICT (id) DO UPDATE SET n = t.n + 1 RETURNING n",
        [41],
    ),
    ("LOCK t; INSERT INTO t VALUES (4, 40)", "DELETE FROM t WHERE id > 3 RETURNING n", [40]),
]


async def test_a_statement_that_has_waited_rechecks_only_its_rows(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, _)):
        for first, second, answer in RECHECKS:
            assert await a("DELETE FROM t", TABLE[1], "BEGIN", *first.split("; ")) == []
            waiting = await b.waits("BEGIN", *second.split("; "))
            await a("COMMIT")
            assert (second, await waiting.result()) == (second, answer)
            await b("ROLLBACK")


async def test_a_function_catches_a_busy_lock_and_runs_once_if_no_row_has_changed(nursery, autojump_clock):
    function = """CREATE FUNCTION take(k INTEGER) RETURNS BIGINT LANGUAGE plpgsql AS $$ BEGIN
        PERFORM FROM t WHERE id = k FOR UPDATE NOWAIT; RETURN nextval('s');
        EXCEPTION WHEN lock_not_available THEN RETURN 0; END $$"""
    async with users(nursery, *TABLE, "CREATE SEQUENCE s", function) as (_, (a, b, _)):
        assert await a("BEGIN", "SELECT take(1)") == [1]
        assert await b("BEGIN", "SELECT take(1), take(2) > 1") == [(0, True)]


async def test_repeatable_read_finds_a_newer_parent_only_in_a_partitioned_table(nursery, autojump_clock):
    parts = "CREATE TABLE p (id INTEGER PRIMARY KEY) PARTITION BY LIST (id)", "CREATE TABLE q PARTITION OF p DEFAULT"
    child = "CREATE TABLE c (t INTEGER REFERENCES t, p INTEGER REFERENCES p)"
    async with users(nursery, *TABLE, *parts, child, level="repeatable read") as (_, (a, b, _)):
        await b("BEGIN", "TABLE t", "SAVEPOINT s")
        await a("INSERT INTO t VALUES (4)", "INSERT INTO p VALUES (4)")
        assert await b("INSERT INTO c (t) VALUES (4)") == "23503"
        assert await b("ROLLBACK TO s", "INSERT INTO c (p) VALUES (4)") == []
        waiting = await a.waits("DELETE FROM p")
        assert (await b("COMMIT"), await waiting.result()) == ([], "23503")


async def test_a_parent_that_repeatable_read_still_sees_is_a_conflict(nursery, autojump_clock):
    async with users(nursery, *TABLE, CHILD, level="repeatable read") as (_, (a, b, _)):
        await b("BEGIN", "SELECT FROM t")
        await a("DELETE FROM t WHERE id = 1")
        assert await b("INSERT INTO child VALUES (1)") == "40001"


async def test_a_table_lock_stops_writers_but_not_readers(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, c)):
        await a("BEGIN", "LOCK TABLE t IN SHARE MODE")
        waiting = await b.waits("INSERT INTO t VALUES (4, 40)")
        assert await c("SELECT count(*) FROM t") == [3]
        assert await c("BEGIN", "LOCK TABLE t IN EXCLUSIVE MODE NOWAIT") == "55P03"
        await a("COMMIT")
        assert await waiting.result() == []


@pytest.mark.parametrize("level", ["read committed", "serializable"])
async def test_a_long_update_finishes_beside_writers(nursery, autojump_clock, level):
    many = "CREATE TABLE big AS SELECT id, 0 AS n FROM generate_series(1, 500) AS id"
    async with users(nursery, many, "CREATE UNIQUE INDEX ON big (id)", level=level) as (_, (a, b, c)):
        written, is_done = [], False

        async def write(user):
            while not is_done:
                written.append(await user(f"UPDATE big SET n = n + 1 WHERE id = {len(written) % 500 + 1}"))

        async with trio.open_nursery() as writers:
            writers.start_soon(write, a)
            writers.start_soon(write, b)
            while len(written) < 5:
                await c("SELECT 1 FROM big LIMIT 1")
            assert await c("UPDATE big SET n = n + 1000") == []
            is_done = True
        assert written == [[]] * len(written)
        assert await c("SELECT sum(n) FROM big") == [500_000 + len(written)]


async def test_locks_and_queues_survive_the_leader(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (cluster, (a, b, c)):
        await a("BEGIN", "UPDATE t SET n = 21 WHERE id = 2")
        await b("BEGIN", "UPDATE t SET n = n + 1 WHERE id = 1")
        waiting = await c.waits("BEGIN", "UPDATE t SET n = n + 1 WHERE id < 3", "COMMIT")
        await cluster.kill(a.node)
        await waiting.goes_on(8)
        assert await b("COMMIT") == []
        assert await waiting.result() == []
        assert await b("SELECT n FROM t ORDER BY id") == [12, 21, 30]


async def test_a_holder_that_is_cut_off_loses_its_locks_but_no_update_is_lost(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (cluster, (a, b, c)):
        await b("BEGIN", "UPDATE t SET n = n + 1 WHERE id = 1")
        cluster.network.partition([b.node], [a.node, c.node])
        waiting = await c.waits("UPDATE t SET n = n + 2 WHERE id = 1 RETURNING n")
        assert await waiting.result(6) == [12]
        cluster.network.heal()
        assert await b("COMMIT") == "40001"
        assert await c("SELECT n FROM t WHERE id = 1") == [12]


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
@pytest.mark.parametrize("lock", ["LOCK TABLE t IN EXCLUSIVE MODE", "LOCK t IN SHARE MODE", "DO 'BEGIN LOCK t; END'"])
async def test_a_lost_table_lock_fails_the_commit_that_relied_on_it(nursery, autojump_clock, level, lock):
    async with users(nursery, *TABLE) as (cluster, (a, b, c)):
        assert await b(f"BEGIN ISOLATION LEVEL {level}", lock, "SELECT n FROM t WHERE id = 1") == [10]
        cluster.network.partition([b.node], [a.node, c.node])
        waiting = await c.waits("UPDATE t SET n = n + 2 WHERE id = 1 RETURNING n")
        assert await waiting.result(6) == [12]
        cluster.network.heal()
        assert await b("UPDATE t SET n = 10 + 5 WHERE id = 2", "COMMIT") == "40001"
        assert await c("SELECT n FROM t ORDER BY id") == [12, 20, 30]


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
async def test_writes_before_a_table_lock_do_not_fail_its_holder(nursery, autojump_clock, level):
    async with users(nursery, *TABLE) as (_, (a, b, _)):
        await a("BEGIN", "UPDATE t SET n = 11 WHERE id = 1")
        await b(f"BEGIN ISOLATION LEVEL {level}", "SELECT 1")
        waiting = await b.waits("LOCK t")
        await a("COMMIT")
        assert await waiting.result() == []
        assert await b("LOCK t", "UPDATE t SET n = 21 WHERE id = 2", "COMMIT") == []


async def test_workers_take_different_jobs_by_index(nursery, autojump_clock):
    jobs = "INSERT INTO t SELECT n, 10 * n FROM generate_series(4, 300) AS n"
    take = "DELETE FROM t WHERE id IN (SELECT id FROM t ORDER BY n LIMIT 2 FOR UPDATE SKIP LOCKED) RETURNING id"
    async with users(nursery, *TABLE, jobs, level="serializable") as (_, everybody):
        assert [await user("BEGIN", take) for user in everybody] == [[1, 2], [3, 4], [5, 6]]
        assert [await user("COMMIT") for user in everybody] == [[], [], []]
        assert "Seq Scan" not in "".join(await everybody[0](f"EXPLAIN {take}"))


@pytest.mark.parametrize(("changed", "answer"), [(500, "40001"), (902, [])])
async def test_a_worker_depends_on_the_jobs_before_its_own(nursery, autojump_clock, changed, answer):
    jobs = "INSERT INTO t SELECT n, CASE WHEN n > 900 THEN -n ELSE 10 * n END FROM generate_series(4, 999) AS n"
    take = "DELETE FROM t WHERE id = (SELECT id FROM t WHERE n % 2000 < 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)"
    async with users(nursery, *TABLE, jobs, level="serializable") as (_, (a, b, _)):
        assert await a("BEGIN", f"{take} RETURNING id") == [901]
        await b(f"UPDATE t SET n = -1 WHERE id = {changed}")
        assert await a("COMMIT") == answer


async def test_serializable_writers_need_to_know_only_40001(nursery, autojump_clock):
    async with users(nursery, *TABLE, level="serializable") as (_, (a, b, _)):
        await a("BEGIN", "UPDATE t SET n = n + 1 WHERE id = 1")
        await b("BEGIN", "UPDATE t SET n = n + 2 WHERE id = 2")
        waiting = await a.waits("UPDATE t SET n = n + 1 WHERE id = 2", "COMMIT")
        assert await b("UPDATE t SET n = n + 2 WHERE id = 1") == "40001"
        assert await waiting.result() == []
        assert await b("ROLLBACK", "SELECT n FROM t ORDER BY id") == [11, 21, 30]


async def test_a_serializable_write_of_a_row_that_was_read_waits_at_commit(nursery, autojump_clock):
    table = "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)", "INSERT INTO t VALUES (1, 10)"
    async with users(nursery, *table, level="serializable") as (_, (a, b, _)):
        await a("BEGIN", "UPDATE t SET n = 11 WHERE id = 1")
        assert await b("BEGIN", "SELECT n FROM t WHERE id = 1", "UPDATE t SET n = 12 WHERE id = 1") == []
        waiting = await b.waits("COMMIT")
        assert (await a("COMMIT"), await waiting.result()) == ([], "40001")


@pytest.mark.parametrize(("column", "answer"), [("other", [1]), ("id", "55P03")])
async def test_an_upsert_that_sets_a_key_locks_for_update(column, answer, nursery, autojump_clock):
    async with users(nursery, *TABLE, "ALTER TABLE t ADD other INTEGER") as (_, (writer, reader, _)):
        await writer("BEGIN", f"INSERT INTO t VALUES (1, 0) ON CONFLICT (id) DO UPDATE SET {column} = 1")
        assert await reader("SELECT id FROM t WHERE id = 1 FOR KEY SHARE NOWAIT") == answer
