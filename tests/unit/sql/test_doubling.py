"""Short statements whose planning could take twice as long with each level. Such a test would never end."""

import pytest

from tests.support.sql_database import SqlDatabase

LEVELS = 32


@pytest.fixture(scope="module")
def database():
    database = SqlDatabase()
    database.execute("CREATE TABLE t (id INT PRIMARY KEY, a INT)")
    database.execute("INSERT INTO t VALUES (1, 1), (2, 2)")
    return database


def pipeline(step):
    steps = "".join(f", q{n + 1} AS ({step.format(f'q{n}')})" for n in range(LEVELS))
    return f"WITH q0 AS (TABLE t){steps}, q AS (TABLE q{LEVELS})"


@pytest.mark.parametrize(
    "step",
    [
        "SELECT * FROM {} ORDER BY a LIMIT 9",
        "SELECT id, a FROM (SELECT *, dense_rank() OVER (ORDER BY a) AS r FROM {}) AS w WHERE r <= 3",
    ],
)
def test_each_node_is_estimated_once(database, step):
    query = f"{pipeline(step)} SELECT sum(q.a) FROM q JOIN t USING (id)"
    assert "cost=" in database.rows(f"EXPLAIN {query}")[0][0]
    assert database.rows(query) == [(3,)]


@pytest.mark.parametrize("end", ["a FROM q WHERE a < 2", "a FROM q ORDER BY a LIMIT 1", "min(a) FROM q"])
def test_a_value_does_not_double_with_each_projection_that_it_passes(database, end):
    assert database.rows(f"{pipeline('SELECT CASE WHEN a > 0 THEN a END AS a FROM {}')} SELECT {end}") == [(1,)]
