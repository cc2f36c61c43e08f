"""Each form of a dependent join, against the plain loop."""

import re
from contextlib import nullcontext
from unittest.mock import patch

import pytest

from mynode.base.sql_errors import CardinalityError, DivisionByZeroError
from mynode.mvcc.transaction import Transaction
from mynode.sql.execution import dependent_join
from mynode.sql.optimizer.unnest import stage
from tests.support.sql_database import SqlDatabase
from tests.support.vectors import vectors_everywhere

SCHEMA = """
CREATE TABLE o (id int PRIMARY KEY, x int, doc json, num numeric);
INSERT INTO o SELECT g, nullif(g * 7 % 50, 14), json_build_array(g, 1), ('{1.0,1.00,2}'::numeric[])[g % 3 + 1]
FROM generate_series(1, 70) g;
CREATE TABLE c (id int PRIMARY KEY, k int, v int, s text);
INSERT INTO c SELECT g, CASE WHEN g > 400 THEN 1000 ELSE g * g % 97 END, nullif(g % 11, 4), 's' || g % 3
FROM generate_series(1, 2000) g;
CREATE INDEX ON c (k);
CREATE TABLE p (k int, n int, PRIMARY KEY (k, n));
INSERT INTO p SELECT g / 4, g FROM generate_series(1, 200) g
"""
VALUES = (
    "(SELECT upper(s) || o.id FROM c WHERE id = x)",
    "(SELECT id FROM c WHERE k = x ORDER BY v DESC, abs(id - o.id) LIMIT 1)",
    "(SELECT id FROM c WHERE k = x AND v > o.id % 5 ORDER BY v NULLS FIRST, id LIMIT 1 OFFSET 1)",
    "coalesce((SELECT json_agg(c ORDER BY v, id) FROM c WHERE k = x), doc)",
    "(SELECT array_agg(DISTINCT v)::text || count(*) || doc FROM c WHERE k = x)",
    "ARRAY(SELECT n FROM p WHERE k = x ORDER BY n)",
    "ARRAY(SELECT DISTINCT s FROM c WHERE k = x)",
    "ARRAY(SELECT DISTINCT ON (s) id FROM c WHERE k = x ORDER BY s, v)",
    "ARRAY(SELECT s || sum(v) || doc FROM c WHERE k = x GROUP BY s HAVING count(*) > 1)",
    "ARRAY(SELECT e::text FROM json_array_elements(doc) e ORDER BY 1)",
    "(SELECT id FROM c WHERE k = x ORDER BY v, id LIMIT 1) > 99 OR id = 1",
    "id > ALL (SELECT v FROM c WHERE k = x)",
    "EXISTS (SELECT FROM p WHERE k = x AND n = x * 4 + id % 5)",
    "(id % 9, 's1') IN (SELECT v, s || '' FROM c WHERE k = x ORDER BY -id LIMIT 3)",
    "EXISTS (SELECT FROM c WHERE k = x GROUP BY s HAVING sum(v) > 9)",
    "ARRAY(SELECT (SELECT max(n + o.id) FROM p WHERE p.k = c.v) FROM c WHERE k = x)",
    "ARRAY(SELECT CASE WHEN v > 0 THEN (SELECT 9 / c.v FROM p WHERE p.k = 1 AND n = 5) END FROM c WHERE k = x)",
    "ARRAY(SELECT s FROM p LEFT JOIN c ON c.id = n AND v < o.id WHERE p.k = x ORDER BY s)",
    "(SELECT num::text || count(*) FROM c WHERE k = num)",
    "(SELECT count(*) FROM c WHERE k IS NOT DISTINCT FROM x)",
    "(SELECT count(*) FROM c WHERE k = x GROUP BY k)",
    "(SELECT v FROM c WHERE id = x)",
    "x > 20 OR NOT EXISTS (SELECT FROM c WHERE k = x)",
    "ARRAY(SELECT rank() OVER (ORDER BY v) FROM c WHERE k = x ORDER BY 1)",
    "ARRAY(SELECT v FROM c WHERE k = x EXCEPT SELECT n FROM p WHERE k = o.id ORDER BY 1)",
)
LATERALS = (
    "SELECT to_json(c) FROM c WHERE k = x OFFSET 1",
    "SELECT id FROM c WHERE k = x ORDER BY v, id LIMIT 2",
    "SELECT s, count(*) FROM c WHERE k = x GROUP BY s",
    "SELECT json_agg(l) FROM c, LATERAL (SELECT json_agg(n + x) FROM p WHERE p.k = v) l WHERE c.k = x",
    "SELECT id, num FROM c WHERE k = x AND id < 300 ORDER BY v, id LIMIT 100 OFFSET 1",
    "SELECT array_agg(id ORDER BY v, id) FROM c WHERE k = x HAVING count(*) > 8",
    "SELECT count(*), max(v) + x FROM c WHERE k = x",
)
QUERIES = (
    *(f"SELECT id, {value} FROM o" for value in VALUES),
    *(
        f"SELECT o.id, l::text FROM o {kind} JOIN LATERAL ({each}) l ON true"
        for each in LATERALS
        for kind in ("", "LEFT")
    ),
)


@pytest.fixture(scope="module")
def database():
    return SqlDatabase.after(SCHEMA.split(";"))


def outcome(database, query):
    """The rows and the read set, with a new plan."""
    database = database.copy()
    database.run(transaction := Transaction(database.view), "UPDATE c SET v = 99, k = k + 1 WHERE id = 50")
    rows = database.run(transaction, query).rows
    return repr(rows), set(transaction.reads.keys), set(transaction.reads.ranges)


def runs_of(database, query):
    """How often the first sub-query runs."""
    lines = "\n".join(line for (line,) in database.copy().rows(f"EXPLAIN ANALYZE {query}"))
    return int(re.search(r"(?m)^ *(?:SubPlan|Lateral).*\n.*loops=(\d+)", lines)[1])


@pytest.mark.parametrize("query", QUERIES)
def test_each_form_has_the_rows_of_the_loop(database, query):
    with patch.multiple(stage, with_domain=lambda *_, **__: None, _for_all_keys=lambda *_, **__: None):
        expected = outcome(database, query)[0]
    with patch.multiple(stage, _for_all_keys=lambda *_, **__: None, _may_stop_early=lambda _: False):
        assert outcome(database, query)[0] == expected
    with patch.multiple(stage, _narrows_little=lambda *_, **__: True):
        assert outcome(database, query)[0] == expected


@pytest.mark.parametrize("value", VALUES[:4])
def test_a_domain_has_the_read_set_of_the_loop(database, value):
    query = f"SELECT {value} FROM o WHERE id < 30"
    assert runs_of(database, query) == 1
    with patch.object(stage, "with_domain", lambda *_, **__: None):
        assert runs_of(database, query) == 29
        expected = outcome(database, query)
    assert outcome(database, query) == expected


def test_a_loop_runs_once_for_the_same_values_but_again_for_equal_ones(database):
    query = "SELECT DISTINCT (SELECT num::text FROM c WHERE id > num ORDER BY id LIMIT 1) FROM o ORDER BY 1"
    assert database.rows(query) == [("1.0",), ("1.00",), ("2",)]
    assert runs_of(database, query) == 3


def test_a_volatile_lateral_runs_for_each_row(database):
    lateral = "SELECT gen_random_uuid() AS u FROM c WHERE k <= num LIMIT 1"
    assert database.rows(f"SELECT count(DISTINCT u) FROM o, LATERAL ({lateral}) l") == [(70,)]


def test_a_volatile_query_runs_with_the_rest_of_its_row(database):
    database = database.copy()
    database.execute("CREATE SEQUENCE s")
    query = "SELECT coalesce((SELECT nextval('s') FROM c WHERE id = o.id), 0), currval('s') FROM o"
    assert database.rows(query) == [(number, number) for number in range(1, 71)]


@pytest.mark.parametrize(
    ("value", "error"),
    [
        ("(SELECT sum(k * 0 / (o.id - 40)) FROM p WHERE k = o.id)", DivisionByZeroError),
        ("(SELECT 0 FROM p WHERE k = o.id AND n <= 4 * k + o.id / 40)", CardinalityError),
    ],
)
def test_an_error_comes_after_the_rows_before_it(database, value, error):
    assert len(database.rows(f"SELECT id FROM o WHERE {value} < 1 LIMIT 39")) == 39
    with pytest.raises(error):
        database.rows(f"SELECT id FROM o WHERE {value} < 1 LIMIT 40")


def test_a_domain_whose_results_are_too_large_is_cut(database):
    query = "SELECT ARRAY(SELECT rpad(s, 9999) FROM c WHERE k = o.id ORDER BY v, id) FROM o"
    expected = database.rows(query)
    with patch.object(dependent_join, "DOMAIN_BYTES", 100_000):
        assert runs_of(database, query) > 10
        assert database.rows(query) == expected


@pytest.mark.parametrize("way", [nullcontext, vectors_everywhere])
@pytest.mark.parametrize(
    ("lateral", "rest", "count"),
    [
        ("LEFT JOIN LATERAL (SELECT v FROM c WHERE k = x LIMIT 1) l ON true", "JOIN c ON c.id = w.x WHERE y > 0", 67),
        (", LATERAL (SELECT count(*) FROM c WHERE c.v = o.x) AS n", "WHERE y > 0", 70),
    ],
)
def test_an_error_in_an_unused_branch_passes_joins(database, way, lateral, rest, count):
    view = f"SELECT *, CASE WHEN id < 0 THEN (SELECT id FROM c WHERE k <> o.id) ELSE 1 END AS y FROM o {lateral}"
    with way():
        assert database.copy().rows(f"SELECT sum(y), max(w::text) FROM ({view}) AS w {rest}")[0][0] == count
