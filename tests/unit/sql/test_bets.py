"""A plan that hopes for an early end gives up when the wanted rows come last."""

import pytest

from mynode.mvcc.transaction import Transaction
from tests.support.sql_database import SqlDatabase

ROWS = 6000


@pytest.fixture(scope="module")
def database():
    database = SqlDatabase()
    database.execute("CREATE TABLE t (id INT PRIMARY KEY, n INT UNIQUE, late BOOL, owner INT, tags TEXT[])")
    database.execute("CREATE TABLE owner (id INT PRIMARY KEY, is_new BOOL)")
    database.execute("CREATE INDEX ON t USING gin (tags)")
    tags = "CASE WHEN n % 4 = 0 THEN '{a}' WHEN n % 4 = 1 THEN '{b}' ELSE '{c}' END::text[]"
    database.execute(f"INSERT INTO t SELECT n, n, n > 5400, n / 10, {tags} FROM generate_series(1, {ROWS}) AS n")
    database.execute("INSERT INTO owner SELECT n, n > 540 FROM generate_series(0, 600) AS n")
    database.execute("ANALYZE")
    return database


def fetched(database, sql, parameters=()):
    """The rows, and how many were read one by one."""
    transaction = Transaction(database.view)
    transaction.reads.is_exact = True
    rows = database.run(transaction, sql, parameters).rows
    assert not transaction.reads.whole
    return rows, len(transaction.reads.keys)


@pytest.mark.parametrize(
    ("sql", "found"),
    [
        ("SELECT n FROM t WHERE late ORDER BY n LIMIT 2", [5401, 5402]),
        ("SELECT min(n) FROM t WHERE late", [5401]),
        ("SELECT n FROM t WHERE late OR n = 3 ORDER BY n LIMIT 2", [3, 5401]),
        ("SELECT DISTINCT n FROM t WHERE late ORDER BY n LIMIT 2", [5401, 5402]),
        ("SELECT n FROM t JOIN owner AS o ON o.id = owner WHERE is_new ORDER BY n LIMIT 2", [5410, 5411]),
        ("SELECT n FROM t WHERE tags @> '{a,b}' ORDER BY n LIMIT 2", []),
        ("WITH w AS MATERIALIZED (SELECT n FROM t WHERE late ORDER BY n LIMIT 1) TABLE w UNION TABLE w", [5401]),
    ],
)
def test_a_lost_bet_ends_early(database, sql, found):
    for _ in range(2):
        rows, count = fetched(database, sql)
        assert rows == [(n,) for n in found]
        assert 100 < count < ROWS // 3


def test_the_same_plan_still_wins_for_other_values(database):
    sql = "SELECT n FROM t WHERE late = $1 ORDER BY n DESC LIMIT 2"
    assert fetched(database, sql, (False,))[0] == [(5400,), (5399,)]
    rows, count = fetched(database, sql, (True,))
    assert rows == [(6000,), (5999,)]
    assert count < 20


def test_no_query_starts_again_after_it_has_returned_rows(database):
    sql = "SELECT n FROM generate_series(1, 3000) AS n UNION ALL (SELECT n FROM t WHERE late ORDER BY n LIMIT 1)"
    assert database.rows(sql) == [(n,) for n in (*range(1, 3001), 5401)]


def test_no_query_with_effects_starts_again(database):
    database.execute("CREATE SEQUENCE s")
    sql = "SELECT nextval('s') UNION ALL (SELECT n FROM t WHERE late ORDER BY n LIMIT 1)"
    assert database.rows(sql) == [(1,), (5401,)]
