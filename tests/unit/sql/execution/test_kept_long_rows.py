"""Statements on rows that are kept without their long columns."""

from weakref import ref

import pytest

from mynode.base import intake
from mynode.relation.records import ROW_CACHE
from tests.support.sql_database import SqlDatabase

ROWS, CHARS = 40, 30_000
SHORT_QUERIES = {
    "SELECT sum(n) FROM t": [(820,)],
    "SELECT sum(n) FROM t WHERE owner = 1": [(190,)],
    "SELECT sum(t.n) FROM generate_series(1, 40) AS g JOIN t ON t.id = g": [(820,)],
}


@pytest.fixture
def database():
    database = SqlDatabase.after(
        [
            "CREATE TABLE t (id INT PRIMARY KEY, gone TEXT, body TEXT NOT NULL, n INT, owner INT, doc JSONB)",
            "CREATE INDEX ON t (owner)",
            f"""INSERT INTO t SELECT g, repeat('g', 9000), repeat('x', {CHARS}), g, g % 4,
                to_jsonb(repeat('y', CASE g WHEN 7 THEN 9000 ELSE 1 END)) FROM generate_series(1, {ROWS}) AS g""",
            "ALTER TABLE t DROP gone",
        ]
    )
    for _ in range(5):
        database.rows("SELECT sum(n) FROM t")
    return database


@pytest.mark.parametrize("query", SHORT_QUERIES)
def test_a_query_of_short_columns_reads_no_long_value(database, query):
    before = intake.read_bytes
    assert (database.rows(query), intake.read_bytes) == (SHORT_QUERIES[query], before)


def test_counting_rows_reads_no_long_value_even_the_first_time():
    database = SqlDatabase.after(["CREATE TABLE t AS SELECT repeat('x', 3000) AS s FROM generate_series(1, 100)"])
    before = intake.read_bytes
    assert (database.rows("SELECT count(*) FROM t"), intake.read_bytes) == ([(100,)], before)


@pytest.mark.parametrize(
    "query",
    [
        "SELECT sum(length(body)), max(length(doc::text)) FROM t",
        "SELECT sum(length(body)), max(length(doc::text)) FROM generate_series(1, 40) AS g JOIN t ON t.id = g",
        "SELECT sum(length((to_json(t) ->> 'body'))), max(length((to_json(t) -> 'doc')::text)) FROM t",
        "SELECT sum(length(body)), max(length(doc::text)) FROM (SELECT * FROM t ORDER BY n LIMIT 40) AS page",
        f"SELECT {ROWS * CHARS}, max(length(doc::text)) FROM t",
    ],
)
def test_a_query_of_long_columns_gets_them(database, query):
    assert database.rows(query) == [(ROWS * CHARS, 9002)]


@pytest.mark.parametrize(
    ("change", "table"),
    [
        ("UPDATE t SET n = n + 1", "t"),
        ("UPDATE t SET n = 0 FROM generate_series(1, 40) AS g WHERE id = g", "t"),
        ("ALTER TABLE t ALTER n TYPE TEXT", "t"),
        ("CREATE TABLE u AS SELECT * FROM t", "u"),
        ("CREATE TABLE u AS SELECT t.* FROM generate_series(1, 40) AS g JOIN t ON t.id = g", "u"),
    ],
)
def test_a_change_keeps_the_long_columns(database, change, table):
    database.execute(change)
    assert database.rows(f"SELECT sum(length(body)), max(length(doc::text)) FROM {table}") == [(ROWS * CHARS, 9002)]


@pytest.mark.parametrize(("chars", "least", "most"), [(10_000, 10_000, 12_000), (30_000, 100, 1_000)])
def test_a_long_element_in_the_middle_of_an_array_is_counted_or_left_out(chars, least, most):
    array = f"ARRAY['a', repeat('x', {chars}), 'b']"
    database = SqlDatabase.after([f"CREATE TABLE t AS SELECT g, {array} FROM generate_series(1, {ROWS}) AS g"])
    for _ in range(5):
        database.rows("SELECT sum(g) FROM t")
    leaves = [leaf for leaf, _, _ in database.view.tree.leaves(b"", None) if leaf.long and leaf.decoded]
    assert ROWS * least <= sum(ROW_CACHE._sizes.get(ref(leaf), 0) for leaf in leaves) <= ROWS * most
