"""A sub-query or a LATERAL runs only once for outer rows with the same values."""

import re
from contextlib import nullcontext

import pytest

from mynode.sql.execution import batched_subqueries, laterals, subqueries
from tests.support.sql_database import SqlDatabase
from tests.support.vectors import vectors_everywhere

SCHEMA = """
CREATE TABLE o (id int PRIMARY KEY, x int, n numeric, f float8);
INSERT INTO o SELECT g, nullif(g % 20, 3), ('{1.0,1.00,2}'::numeric[])[g % 3 + 1], ('{0,-0}'::float8[])[g % 2 + 1]
FROM generate_series(1, 900) g;
CREATE TABLE c (id int PRIMARY KEY, k int, v int);
INSERT INTO c SELECT g, g % 17, g % 11 FROM generate_series(1, 500) g;
CREATE INDEX ON c (k);
ANALYZE
"""
FIRST = "LEFT JOIN LATERAL (SELECT v FROM c WHERE c.k = o.x LIMIT 1) AS l ON true"


@pytest.fixture(scope="module")
def database():
    return SqlDatabase.after(SCHEMA.split(";"))


def most_runs(database, query):
    return max(map(int, re.findall(r"loops=(\d+)", str(database.rows(f"EXPLAIN ANALYZE {query}")))))


@pytest.mark.parametrize(("column", "texts"), [("n", ["1.0", "1.00", "2"]), ("f", ["-0", "0"])])
def test_equal_numbers_that_look_different_have_runs_of_their_own(database, column, texts):
    query = f"SELECT DISTINCT (SELECT {column}::text FROM c ORDER BY v, id LIMIT 1) FROM o ORDER BY 1"
    assert database.rows(query) == [(text,) for text in texts]
    assert most_runs(database, query) == len(texts)


@pytest.mark.parametrize(
    "value",
    [
        "(SELECT id FROM c WHERE k = x ORDER BY v, id LIMIT 1)",
        "(SELECT id FROM c WHERE k = x + o.id / 800 * 20 ORDER BY v, id LIMIT 1)",
        "id % 2 = 0 OR EXISTS (SELECT FROM c WHERE k = x AND v > 9 OFFSET 2)",
        "CASE WHEN x <> 5 THEN (SELECT 9 / (x - 5) FROM c WHERE k = x LIMIT 1) END",
        "id % 11 + 1 IN (SELECT v FROM c WHERE k = x ORDER BY id LIMIT 3)",
    ],
)
def test_rows_whose_results_are_known_get_them_together(database, monkeypatch, value):
    query = f"SELECT id, {value} FROM o"
    found = database.rows(query)
    monkeypatch.setattr(subqueries._Digests, "are_few", lambda *_: False)
    assert database.rows(query) == found


@pytest.mark.parametrize("kind", ["INNER", "LEFT"])
@pytest.mark.parametrize(
    "lateral",
    [
        "SELECT id FROM c WHERE k = x ORDER BY v, id LIMIT 3",
        "SELECT FROM c WHERE k = x ORDER BY v LIMIT 2",
        "SELECT array_agg(id ORDER BY v, id) FROM c WHERE k = x HAVING count(*) > 29",
    ],
)
def test_a_lateral_has_the_rows_of_single_runs(database, monkeypatch, kind, lateral):
    query = f"SELECT o.id, l::text FROM o {kind} JOIN LATERAL ({lateral}) l ON true"
    found = database.rows(query)
    assert most_runs(database, query) <= 60
    monkeypatch.setattr(laterals, "_most_rows", lambda _: None)
    assert database.copy().rows(query) == found
    assert most_runs(database.copy(), query) == 900


def test_a_volatile_lateral_runs_for_each_row(database):
    lateral = "SELECT gen_random_uuid() AS u FROM c WHERE k = coalesce(x, 0) % 17 LIMIT 1"
    assert database.rows(f"SELECT count(DISTINCT u) FROM o, LATERAL ({lateral}) l") == [(900,)]


@pytest.mark.parametrize("test", ["x IN", "x NOT IN", "(x, 1) IN", "x > ALL", "10 / (id / 891) = ANY"])
def test_a_guarded_list_is_made_only_for_the_rows_that_need_it(database, test):
    values = "nullif(v, 7), 1" if "," in test else "nullif(v, 7)"
    condition = f"{test} (SELECT {values} FROM c WHERE k = o.id % 17 AND c.id < o.id - 850)"
    query = f"SELECT id, CASE WHEN id > 890 THEN {condition} END FROM o"
    assert database.rows(query)[890:] == database.rows(f"SELECT id, {condition} FROM o WHERE id > 890")
    assert most_runs(database, query) == 10


def test_a_lateral_runs_at_most_a_batch_ahead_of_a_limit(database):
    lateral = "SELECT id FROM c ORDER BY 9 / (x - 15), id LIMIT 100"
    assert database.rows(f"SELECT l.id FROM (SELECT * FROM o ORDER BY id + 0) o, LATERAL ({lateral}) l LIMIT 1") == [
        (1,)
    ]


@pytest.mark.parametrize(
    ("guard", "is_batched"), [("id % 9 > 0", True), ("id % 9 = 0", False), ("random() < 2", False)]
)
def test_a_guarded_subquery_runs_ahead_only_if_many_rows_need_it(database, monkeypatch, guard, is_batched):
    calls, answered = [], batched_subqueries._answered
    monkeypatch.setattr(batched_subqueries, "_answered", lambda *given: calls.append(1) or answered(*given))
    found = database.rows(
        f"SELECT CASE WHEN {guard} THEN (SELECT p.id - o.id FROM o AS p WHERE p.id = o.id) END FROM o"
    )
    assert set(found) - {(None,)} == {(0,)}
    assert bool(calls) is is_batched


@pytest.mark.parametrize(
    "query",
    [
        "SELECT count(*) FROM c LEFT JOIN o ON o.x = c.id AND (o.id > 9 OR {})",
        "SELECT count(v) FROM c, (SELECT x, id > 9 OR {} AS v FROM o) AS o (x, is_late) WHERE is_late AND x = c.id",
    ],
)
def test_a_guarded_subquery_also_waits_below_a_join_on_vectors(database, query):
    query = query.format("EXISTS (SELECT FROM c WHERE k = o.id % 17 AND c.id > o.id)")
    with vectors_everywhere():
        assert most_runs(database.copy(), query) == 9
        assert database.copy().rows(query) == database.rows(query)


@pytest.mark.parametrize("way", [nullcontext, vectors_everywhere])
@pytest.mark.parametrize(
    ("lateral", "rest", "count"),
    [
        (FIRST, "JOIN c ON c.id = w.x WHERE y > 0", 810),
        (FIRST, "WHERE y > 0 AND w.id IN (SELECT id FROM c WHERE k = 1)", 30),
        (", LATERAL (SELECT count(*) FROM c WHERE c.v = o.x) AS n", "WHERE y > 0", 900),
    ],
)
def test_an_error_in_an_unused_branch_passes_joins(database, way, lateral, rest, count):
    view = f"SELECT *, CASE WHEN id < 0 THEN (SELECT id FROM c WHERE k <> o.id) ELSE 1 END AS y FROM o {lateral}"
    with way():
        assert database.copy().rows(f"SELECT sum(y), max(w::text) FROM ({view}) AS w {rest}")[0][0] == count


def test_a_sub_query_of_a_row_farther_out_answers_whole_batches(database, monkeypatch):
    asked, digest_of = [], subqueries._Runs.digest_of
    monkeypatch.setattr(subqueries._Runs, "digest_of", lambda runs, row: asked.append(row) or digest_of(runs, row))
    inner = "SELECT count(*) FROM generate_series(1, 9000) g WHERE g = 0 OR g IN (SELECT id FROM c WHERE id < o.id)"
    assert database.rows(f"SELECT ({inner}) FROM o WHERE id IN (3, 5) ORDER BY id") == [(2,), (4,)]
    assert len(asked) < 2000
