"""Every operator that can take long can pause often, and a statement ends at the pause in which it is cancelled."""

from __future__ import annotations

from functools import cache

import numpy  # noqa: F401 - A node imports it at its start, so no statement does.
import pytest

from mynode.base.errors import QueryCanceledError
from mynode.base.pausing import Pause, counted_turns, paced
from mynode.session.effects import Answer, Emit
from tests.support.examples import IS_SOAK
from tests.support.sql_sessions import LocalSession, SessionDatabase
from tests.support.work import MOST_CALLS, calls_between_pauses

ROWS = 6_000

STATEMENTS = {
    "scan": "SELECT id FROM t WHERE note = 'no'",
    "range": "SELECT id FROM t WHERE a BETWEEN 1 AND 900 AND note = 'no'",
    "points": f"SELECT id FROM t WHERE id IN ({', '.join(map(str, range(ROWS)))}) AND note = 'no'",
    "sort": "SELECT id FROM t ORDER BY note || a, id DESC",
    "top": "SELECT id FROM t ORDER BY note || a LIMIT 5",
    "hash build": "SELECT count(*) FROM t JOIN t AS s ON t.b = s.b + 0",
    "full join": "SELECT count(*) FROM t FULL JOIN t AS s ON t.b = s.b + 1",
    "skewed join": "SELECT count(*) FROM t JOIN t AS s ON t.c = s.c WHERE t.id < 50",
    "skewed outer join": "SELECT count(*) FROM t LEFT JOIN t AS s ON t.c = s.c AND t.a < s.a WHERE t.id < 50",
    "semi-join": "SELECT id FROM t WHERE EXISTS (SELECT 1 FROM t AS s WHERE s.c = t.c AND s.a > t.a + 999) AND id < 90",
    "nested loop": "SELECT count(*) FROM t, t AS s WHERE t.a + s.a > 3000 AND s.id < 40",
    "look-up join": "SELECT count(*) FROM t JOIN t AS s ON s.id = t.b + 1 WHERE t.id > 0",
    "group": "SELECT b, count(*), sum(a) FROM t GROUP BY b",
    "one group": "SELECT count(DISTINCT b), string_agg(note, ','), stddev(a) FROM t",
    "ordered aggregate": "SELECT string_agg(note, ',' ORDER BY b DESC) FROM t",
    "distinct": "SELECT count(*) FROM (SELECT DISTINCT b, note FROM t) AS s",
    "except": "SELECT id FROM t EXCEPT SELECT b + 1 FROM t",
    "intersect all": "SELECT id FROM t INTERSECT ALL SELECT b FROM t",
    "union": "SELECT id FROM t UNION SELECT b FROM t",
    "with": "WITH w AS (SELECT b, count(*) AS n FROM t GROUP BY b) SELECT count(*) FROM w AS x JOIN w AS y USING (b)",
    "in sub-query": "SELECT count(*) FROM t WHERE (b IN (SELECT id FROM t)) IS NOT FALSE",
    "any": "SELECT count(*) FROM t WHERE (a > ANY (SELECT b + 99999 FROM t WHERE id < 500)) IS NOT TRUE AND id < 900",
    "correlated": "SELECT id FROM t WHERE (SELECT sum(s.a) FROM t AS s WHERE s.id < t.id % 40) > 5 AND t.id < 1000",
    "nested correlated": "SELECT count(*) FROM t WHERE 3 < (SELECT count(*) FROM t AS s WHERE s.id < 20 AND s.a <"
    " (SELECT max(u.a) FROM t AS u WHERE u.id < s.id + t.id % 9)) AND t.id < 100",
    "long function": "SELECT sum(exp((id % 50)::NUMERIC / 7)) FROM t WHERE id < 2000",
    "insert select": "INSERT INTO u SELECT id, b FROM t",
    "upsert": "INSERT INTO t (id, a) SELECT id, b FROM t ON CONFLICT (id) DO UPDATE SET a = excluded.a",
    "update": "UPDATE t SET a = a + 1 RETURNING id",
    "update of keys": "UPDATE t SET id = id + 1",
    "update by a join": "UPDATE t SET a = s.b FROM t AS s WHERE s.id = t.b",
    "delete": "DELETE FROM t RETURNING *",
    "cascade": "DELETE FROM parent",
    "restrict": "DELETE FROM kept",
    "add check": "ALTER TABLE t ADD CONSTRAINT positive CHECK (a >= 0)",
    "add foreign key": "ALTER TABLE t ADD CONSTRAINT refers FOREIGN KEY (b) REFERENCES t",
    "small index": "CREATE INDEX u_x ON v (x)",
    "index": "CREATE INDEX t_b ON t (b)",
    "explain": "EXPLAIN ANALYZE SELECT b, count(*) FROM t GROUP BY b ORDER BY 2 LIMIT 3",
    "catalog": "SELECT count(*) FROM information_schema.columns AS a, information_schema.columns AS b, t WHERE a < b",
}


WRITES = ("insert select", "upsert", "update", "update of keys", "update by a join", "delete", "cascade", "restrict")
"""These make many calls for each row. Outside `make soak` they get a third of the rows, and a third of `MOST_CALLS`."""


@pytest.fixture
def database() -> SessionDatabase:
    return with_rows(ROWS)


@cache
def with_rows(rows: int) -> SessionDatabase:
    database = SessionDatabase()
    session = database.session()
    for sql in (
        "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER, b INTEGER, c INTEGER, note TEXT)",
        "CREATE INDEX t_a ON t (a)",
        "CREATE TABLE u (id INTEGER PRIMARY KEY, b INTEGER UNIQUE)",
        "CREATE TABLE v (x INTEGER)",
        "CREATE TABLE parent (id INTEGER PRIMARY KEY)",
        "CREATE TABLE child (id INTEGER PRIMARY KEY, up INTEGER REFERENCES parent ON DELETE CASCADE)",
        "CREATE TABLE kept (id INTEGER PRIMARY KEY)",
        "CREATE TABLE keeping (id INTEGER PRIMARY KEY, up INTEGER REFERENCES kept)",
        f"INSERT INTO t SELECT n, n * 7 % 997, n * 7919 % {rows}, n % 2, n::TEXT FROM generate_series(0, {rows - 1}) n",
    ):
        session.execute(sql)
    for sql in (
        "INSERT INTO v SELECT id FROM t WHERE id < 4000",
        "INSERT INTO parent SELECT id FROM t",
        "INSERT INTO child SELECT id, id FROM t",
        "INSERT INTO kept SELECT id FROM t",
        "INSERT INTO keeping (id) SELECT id FROM t",
    ):
        session.execute(sql)
    return database


def prepare(database: SessionDatabase, sql: str) -> None:
    """Leaves nothing to do but to run the statement."""
    database.engine.prepare(database.engine.parse(sql), database.machine.view())


@pytest.mark.parametrize(
    ("form", "item", "separator"),
    [
        ("SELECT 1 FROM t GROUP BY GROUPING SETS (({}), ())", "a + {}", ", "),
        ("SELECT 1 FROM t WHERE EXISTS (SELECT) AND {}", "b > {}", " AND "),
        ("SELECT ARRAY[{}] FROM t", "generate_series(a, {})", ", "),
    ],
)
def test_comparing_many_expressions_with_each_other_can_pause(database, form, item, separator) -> None:
    prepare(database, form.format(item.format(1)))  # It may import modules.
    with calls_between_pauses() as counts:
        prepare(database, form.format(separator.join(map(item.format, range(150)))))
    assert max(counts) <= MOST_CALLS


@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("SELECT substring('a' SIMILAR 'a' ESCAPE repeat('a b', 9000))", "22025"),
        ("SELECT repeat('1', 5000)::regclass", "22003"),
        (f"CREATE FUNCTION f({', '.join(f'a{n} int' for n in range(300))}) RETURNS int RETURN 1", "54011"),
    ],
    ids=["escape", "oid", "parameters"],
)
def test_a_long_mistake_is_refused_without_a_long_step(database, sql, sqlstate) -> None:
    session = database.session()
    session.answer(sql.replace("000", ""))  # It may import modules.
    with calls_between_pauses() as counts:
        answer = session.answer(sql)
    assert answer.error.sqlstate == sqlstate
    assert max(counts) <= MOST_CALLS


def test_planning_a_long_definition_can_pause(database) -> None:
    form = "ALTER TABLE t ADD CHECK (a IN ({}))"
    prepare(database, form.format("1, 2"))  # It may import modules.
    with calls_between_pauses() as counts:
        prepare(database, form.format(", ".join(map(str, range(1_500)))))
    assert max(counts) <= MOST_CALLS


def begin(session: LocalSession, name: str) -> None:
    if name != "index":
        session.execute("BEGIN")


def undo(session: LocalSession, name: str) -> None:
    session.execute("DROP INDEX IF EXISTS t_b" if name == "index" else "ROLLBACK")


@pytest.mark.parametrize("name", STATEMENTS)
def test_little_is_done_between_two_chances_to_pause(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    divisor = 3 if name in WRITES and not IS_SOAK else 1
    database = with_rows(ROWS // divisor)
    session = database.session()
    begin(session, name)
    prepare(database, STATEMENTS[name])
    monkeypatch.setattr("mynode.relation.sorted_run.INDEX_CHUNK_ROWS", 250)  # Here, entries are applied without pauses.
    with calls_between_pauses() as counts:
        answer = session.answer(STATEMENTS[name])
    undo(session, name)
    assert answer.error is None
    assert len(counts) > 20
    assert max(counts) <= MOST_CALLS // divisor


@pytest.mark.parametrize("name", STATEMENTS)
def test_a_cancelled_statement_ends_at_once(database: SessionDatabase, name: str) -> None:
    session = database.session()
    begin(session, name)
    prepare(database, STATEMENTS[name])
    steps = paced(session.steps(session.request(STATEMENTS[name])))
    with counted_turns(5):
        pauses = 0
        answer: Answer = None
        while pauses < 3:
            effect = steps.send(answer)
            if isinstance(effect, Pause):
                pauses, answer = pauses + 1, None
            else:
                answer = database.perform(effect)
        final = steps.throw(QueryCanceledError("canceled"))
        assert isinstance(final, Emit), "nothing is done first"
        assert final.reply.error is not None
        assert final.reply.error.sqlstate == QueryCanceledError.sqlstate
        assert next(steps, None) is None
    undo(session, name)
