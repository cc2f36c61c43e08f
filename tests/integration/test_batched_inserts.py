"""The same INSERT of several sessions runs once for all their rows, and each session gets its own outcome."""

from itertools import product

import pytest
from msgspec.structs import replace
from trio.testing import wait_all_tasks_blocked

from mynode.base.limits import SHORT_RESULT_BYTES
from mynode.base.pausing import pause_if_due
from mynode.relation.rows import TableRows
from mynode.session.batch import Batch
from mynode.sql.execution.build import Builder
from tests.conftest import CALLS_PER_TURN
from tests.support.crowd import crowd_on, watch_shortcut

SESSIONS = 12
"""Enough for the tables to take their rows in bulk."""


@pytest.fixture(autouse=True)
def joint(monkeypatch):
    """How many jobs each call of `Batch.repeat` has run."""
    watch_shortcut(monkeypatch)
    counts, repeat = [], Batch.repeat

    def counted(self, jobs):
        counts.append(len(members := (yield from repeat(self, jobs))))
        return members

    monkeypatch.setattr(Batch, "repeat", counted)
    return counts


async def together(crowd, sql, values):
    return await crowd.run([crowd.request(session, sql, value) for session, value in enumerate(values)])


@pytest.mark.parametrize(
    "schema",
    [
        "CREATE TABLE u (v INTEGER)",
        "CREATE TABLE u (v INTEGER PRIMARY KEY, w INTEGER GENERATED ALWAYS AS (v * 2) STORED UNIQUE)",
        "CREATE TABLE u (v INTEGER) PARTITION BY RANGE (v); CREATE TABLE low PARTITION OF u FOR VALUES FROM (0) TO (5);"
        " CREATE TABLE high PARTITION OF u DEFAULT",
    ],
)
@pytest.mark.parametrize("has_literals", [False, True])
async def test_all_rows_are_inserted_once(schema, has_literals, joint, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(0, schema + "; INSERT INTO u VALUES (100); INSERT INTO u VALUES (101)")
        await crowd.script(0, "INSERT INTO u VALUES (102); DELETE FROM u")
        await crowd.open(SESSIONS)
        requests = [
            crowd.request(v, f"INSERT INTO u VALUES ({v})")
            if has_literals
            else crowd.request(v, "INSERT INTO u VALUES (?)", v)
            for v in range(SESSIONS)
        ]
        crowd.connection.submit(requests)
        assert {reply.completion.tag for reply in await crowd.replies(SESSIONS)} == {"INSERT 0 1"}
        assert joint == [SESSIONS - 1]
        assert await crowd.other.execute("SELECT v FROM u ORDER BY v") == [(v,) for v in range(SESSIONS)]


@pytest.mark.parametrize(
    ("wrong", "sqlstate"), [(0, "23505"), (3, "23505"), (-1, "23514"), (99, "23503"), (None, "23502"), (2**40, "22003")]
)
async def test_a_wrong_row_fails_alone_and_wastes_only_its_number(wrong, sqlstate, autojump_clock):
    async with crowd_on(1) as crowd:
        await crowd.script(0, "INSERT INTO t SELECT g, 0 FROM generate_series(-1, 20) g")
        await crowd.script(0, "CREATE TABLE u (v INTEGER PRIMARY KEY CHECK (v >= 0) REFERENCES t, id SERIAL)")
        await crowd.script(0, "INSERT INTO u VALUES (20)")
        await crowd.open(SESSIONS)
        values = [*range(7), wrong, *range(8, SESSIONS)]
        assert await together(crowd, "INSERT INTO u VALUES (?)", values) == [*[[]] * 7, sqlstate, *[[]] * 4]
        ((count, last),) = await crowd.other.execute("SELECT count(DISTINCT id), max(id) FROM u")
        assert count == SESSIONS
        assert last <= SESSIONS + 1


@pytest.mark.parametrize(
    ("check", "is_joint"), [("", True), ("CHECK (nextval('other') > 0)", False)], ids=["value", "constraint"]
)
async def test_each_session_knows_its_own_numbers(check, is_joint, joint, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(0, f"CREATE SEQUENCE other; CREATE TABLE u (id INTEGER, v INTEGER {check})")
        await crowd.other.execute("SELECT nextval('s'), nextval('other')")
        await crowd.open(SESSIONS)
        sql = "INSERT INTO u VALUES (CASE WHEN $1 % 3 > 0 THEN nextval('s') END, $1)"
        assert await together(crowd, sql, range(SESSIONS)) == [[]] * SESSIONS
        assert joint == [SESSIONS - 1 if is_joint else 0]
        stored = await crowd.other.execute("SELECT id FROM u ORDER BY v")
        last = await crowd.run([crowd.request(session, "SELECT currval('s')") for session in range(SESSIONS)])
        assert last == ["55000" if row == (None,) else [row] for row in stored]


async def test_only_the_session_whose_key_is_locked_waits(joint, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.open(SESSIONS)
        await crowd.script(SESSIONS, "SET default_transaction_isolation = 'read committed'; BEGIN")
        await crowd.script(SESSIONS, "INSERT INTO t VALUES (5, 1)")
        crowd.connection.submit(crowd.inserts(*range(SESSIONS)))
        assert await crowd.answers(SESSIONS - 1) == [[]] * (SESSIONS - 1)
        assert joint[0] == sum(joint) == SESSIONS - 1
        await wait_all_tasks_blocked()
        crowd.connection.submit([crowd.request(SESSIONS, "COMMIT")])
        assert await crowd.answers(2) == ["23505", []]


async def test_sessions_with_other_settings_do_not_join(joint, autojump_clock):
    async with crowd_on(1) as crowd:
        await crowd.open(SESSIONS)
        await crowd.script(6, "CREATE ROLE guest; SET ROLE guest")
        assert await crowd.run(crowd.inserts(*range(SESSIONS))) == [*[[]] * 6, "42501", *[[]] * 5]
        assert joint == [5, 4]


async def test_jobs_run_one_by_one_after_an_internal_error(joint, monkeypatch, autojump_clock):
    monkeypatch.setattr(Builder, "insert_all", lambda *_: 1 / 0)
    async with crowd_on(1) as crowd:
        await crowd.open(SESSIONS)
        assert await crowd.run(crowd.inserts(*range(SESSIONS))) == [[]] * SESSIONS
        assert joint == [0]


@pytest.mark.parametrize(
    ("returning", "expected", "is_joint"),
    [
        ("*", lambda v: (v + 2, v, 2 * v), True),
        ("w, v AS id, w", lambda v: (2 * v, v, 2 * v), True),
        ("$1", lambda v: (v,), False),
        ("lastval()", lambda v: (v + 2,), False),
        ("(SELECT count(*) FROM u)", lambda v: (v + 1,), False),
    ],
)
async def test_each_session_gets_its_own_returned_row(returning, expected, is_joint, joint, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(0, "CREATE TABLE u (id SERIAL, v INTEGER, w INTEGER GENERATED ALWAYS AS (v * 2) STORED)")
        await crowd.other.execute("INSERT INTO u (v) VALUES (-1)")
        await crowd.open(SESSIONS)
        values = range(SESSIONS)
        answers = await together(crowd, f"INSERT INTO u (v) VALUES ($1) RETURNING {returning}", values)
        assert answers == [[expected(v)] for v in values]
        assert joint == [SESSIONS - 1 if is_joint else 0]


async def test_a_long_returned_row_stays_out_of_the_batch(joint, autojump_clock):
    async with crowd_on(1) as crowd:
        await crowd.script(0, "CREATE TABLE u (v TEXT)")
        await crowd.open(SESSIONS)
        values = ["a", "b", "c" * (SHORT_RESULT_BYTES // 2), "d"]
        assert await together(crowd, "INSERT INTO u VALUES (?) RETURNING v, v", values) == [[(v, v)] for v in values]
        assert joint == [0]
        assert await crowd.other.execute("SELECT v FROM u ORDER BY v") == [(v,) for v in values]


@pytest.mark.parametrize(("turns", "expected"), [(8, SESSIONS - 1), (40, 0)])
async def test_joint_rows_may_take_several_turns_but_not_many(turns, expected, joint, monkeypatch, autojump_clock):
    insert_all = TableRows.insert_all

    def slowly(*arguments):
        keys = insert_all(*arguments)
        for _ in range(turns * CALLS_PER_TURN):
            pause_if_due()
        return keys

    async with crowd_on(1) as crowd:
        await crowd.open(SESSIONS)
        monkeypatch.setattr(TableRows, "insert_all", slowly)
        assert await crowd.run(crowd.inserts(*range(SESSIONS))) == [[]] * SESSIONS
        assert joint == [expected]
        assert await crowd.other.execute("SELECT count(*) FROM t") == [(SESSIONS,)]


@pytest.mark.parametrize(("failing", "attempts"), [(range(20), 3), ((10,), 20)], ids=["often", "once"])
async def test_an_insert_that_often_fails_is_seldom_tried_jointly(failing, attempts, joint, autojump_clock):
    async with crowd_on(1) as crowd:
        await crowd.open(SESSIONS)
        for turn in range(20):
            keys = list(range(turn * SESSIONS, (turn + 1) * SESSIONS))
            keys[-1] -= turn in failing
            assert (await crowd.run(crowd.inserts(*keys))).count("23505") == (turn in failing)
        assert len(joint) == attempts


@pytest.mark.parametrize("sent", [str, lambda value: value], ids=["text", "binary"])
async def test_rows_with_other_nulls_are_inserted_jointly(sent, joint, autojump_clock):
    rows = list(product((None, 1), (None, "a"), (None, True)))
    async with crowd_on(3) as crowd:
        await crowd.script(0, "CREATE TABLE u (a INTEGER, b TEXT, c BOOLEAN)")
        await crowd.open(len(rows))
        sql = "INSERT INTO u VALUES (?, ?, ?) RETURNING *"
        requests = [crowd.request(at, sql, *[each and sent(each) for each in row]) for at, row in enumerate(rows)]
        assert await crowd.run(requests) == [[row] for row in rows]
        assert joint == [len(rows) - 1]


@pytest.mark.parametrize("last", [99, 0, 5])
async def test_do_nothing_is_joint_until_a_row_conflicts(last, joint, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.open(SESSIONS)
        keys, is_new = range(SESSIONS - 1), last == 99
        sql = "INSERT INTO t VALUES (?, 0) ON CONFLICT DO NOTHING RETURNING id"
        assert await together(crowd, sql, [*keys, last]) == [*([(key,)] for key in keys), [(last,)] * is_new]
        assert joint == [len(keys) * is_new]


async def test_inserts_join_across_other_statements(joint, autojump_clock):
    texts = "INSERT INTO t VALUES (?, 0)", "INSERT INTO u VALUES (?)", "DELETE FROM gone WHERE id = ?"
    async with crowd_on(3) as crowd:
        await crowd.script(0, "CREATE TABLE u (id INTEGER); CREATE TABLE gone AS SELECT generate_series(0, 99) AS id")
        await crowd.open(SESSIONS)
        answers = await crowd.run([crowd.request(v, f"{texts[v % 3]} RETURNING id", v) for v in range(SESSIONS)])
        assert answers == [[(v,)] for v in range(SESSIONS)]
        assert joint == [SESSIONS // 3 - 1] * 2
        assert await crowd.other.execute("SELECT id FROM u ORDER BY id") == [(v,) for v in range(1, SESSIONS, 3)]


async def test_a_value_that_needs_another_plan_runs_by_itself(joint, autojump_clock):
    async with crowd_on(1) as crowd:
        await crowd.open(SESSIONS)
        answers = await together(crowd, "INSERT INTO t VALUES ($1 * 2, 0) RETURNING id", [1, 2, 3.5, True])
        assert answers == [[(2,)], [(4,)], [(7,)], "42883"]
        assert joint == [0]


@pytest.mark.parametrize("has_literals", [False, True])
async def test_rows_with_other_declared_types_are_joint(has_literals, joint, autojump_clock):
    sql, types = "INSERT INTO u VALUES ({}, {}) RETURNING *", {7: "smallint", 70_000: "integer", True: "boolean"}
    rows = [row for row in product((7, None, 70_000), (True, None)) if any(row)]

    def request(at, row):
        if has_literals:
            return crowd.request(at, sql.format(*row).replace("None", "NULL"))
        return replace(crowd.request(at, sql.format("$1", "$2"), *row), parameter_types=tuple(map(types.get, row)))

    async with crowd_on(1) as crowd:
        await crowd.script(0, "CREATE TABLE u (n BIGINT, b BOOLEAN)")
        await crowd.open(SESSIONS)
        for row in rows:
            await crowd.run([request(0, row)])
        rows = [(n and n + has_literals, b) for n, b in rows if n]
        assert await crowd.run([request(at, row) for at, row in enumerate(rows)]) == [[row] for row in rows]
        assert joint == [len(rows) - 1]
