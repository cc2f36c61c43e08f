"""Sub-queries that run for many outer rows at once, against those that run for each."""

import pytest

from mynode.base.sql_errors import CardinalityError, DivisionByZeroError
from mynode.mvcc.transaction import Transaction
from mynode.sql.execution import batched_subqueries
from tests.support.sql_database import SqlDatabase

SCHEMA = """
CREATE TABLE o (id int PRIMARY KEY, x int, doc json);
INSERT INTO o SELECT g, nullif(g * 7 % 50, 14), json_build_array(g, 1) FROM generate_series(1, 70) g;
CREATE TABLE c (id int PRIMARY KEY, k int, v int, s text);
INSERT INTO c SELECT g, CASE WHEN g > 400 THEN 1000 ELSE g * g % 97 END, nullif(g % 11, 4), 's' || g % 3
FROM generate_series(1, 2000) g;
CREATE INDEX ON c (k);
CREATE TABLE p (k int, n int, PRIMARY KEY (k, n));
INSERT INTO p SELECT g / 4, g FROM generate_series(1, 200) g
"""


@pytest.fixture(scope="module")
def database():
    return SqlDatabase.after(SCHEMA.split(";"))


@pytest.fixture
def answered(monkeypatch):
    """For each attempt, how many outer rows it was given and how many it answered."""
    counts, attempt = [], batched_subqueries._answered

    def counting(steps, values, context):
        found = attempt(steps, values, context)
        counts.append((len(values), len(found)))
        return found

    monkeypatch.setattr(batched_subqueries, "_answered", counting)
    return counts


def outcome(database, query):
    """The rows and the read set, with a new plan."""
    database = database.copy()
    database.run(transaction := Transaction(database.view), "UPDATE c SET v = 99, k = k + 1 WHERE id = 50")
    rows = database.run(transaction, query).rows
    return rows, set(transaction.reads.keys), set(transaction.reads.ranges)


def of_single_runs(database, query):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(batched_subqueries, "_pays", lambda *_: False)
        return outcome(database, query)


@pytest.mark.parametrize(
    "value",
    [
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
    ],
)
def test_a_value_has_the_result_and_read_set_of_single_runs(database, answered, value):
    query = f"SELECT id, {value} FROM o"
    assert outcome(database, query) == of_single_runs(database, query)
    assert answered
    assert all(given == found for given, found in answered)


@pytest.mark.parametrize("kind", ["INNER", "LEFT"])
@pytest.mark.parametrize(
    "query",
    [
        "SELECT to_json(c) FROM c WHERE k = x OFFSET 1",
        "SELECT id FROM c WHERE k = x ORDER BY v, id LIMIT 2",
        "SELECT s, count(*) FROM c WHERE k = x GROUP BY s",
        "SELECT json_agg(l) FROM c, LATERAL (SELECT json_agg(n + x) FROM p WHERE p.k = v) l WHERE c.k = x",
    ],
)
def test_a_lateral_has_the_result_and_read_set_of_single_runs(database, answered, kind, query):
    query = f"SELECT * FROM o {kind} JOIN LATERAL ({query}) l ON true"
    assert outcome(database, query) == of_single_runs(database, query)
    assert answered


@pytest.mark.parametrize("shape", ["SELECT ({}) FROM o", "SELECT l.* FROM o LEFT JOIN LATERAL ({}) l ON true"])
def test_single_runs_take_over_at_an_outer_row_with_many_rows(database, answered, shape):
    query = shape.format("SELECT id FROM c WHERE k = CASE WHEN o.id = 20 THEN 1000 ELSE x END ORDER BY -id LIMIT 1")
    assert outcome(database, query) == of_single_runs(database, query)
    assert answered == [(35, 19)]


@pytest.mark.parametrize(
    "value",
    [
        "(SELECT n FROM p WHERE k = x ORDER BY n LIMIT 1)",
        "id < 0 OR EXISTS (SELECT FROM c WHERE k = x AND v > o.id)",
        "CASE WHEN id = 3 THEN (SELECT id FROM c WHERE k = x ORDER BY v LIMIT 1) END",
        "(SELECT id FROM c WHERE k = x ORDER BY random() LIMIT 1)",
    ],
)
def test_a_query_that_can_stop_early_or_has_effects_runs_for_each_row(database, answered, value):
    assert len(database.rows(f"SELECT {value} FROM o")) == 70
    assert not answered


@pytest.mark.parametrize(
    ("value", "error"),
    [
        ("(SELECT 1 / (id - 1) FROM c WHERE k = o.id ORDER BY 1 LIMIT 1)", DivisionByZeroError),
        ("(SELECT v FROM c WHERE k = o.id)", CardinalityError),
    ],
)
def test_an_error_is_raised_by_a_single_run(database, answered, value, error):
    with pytest.raises(error):
        database.rows(f"SELECT {value} FROM o")
    assert answered


@pytest.mark.parametrize(
    "query",
    [
        "SELECT DISTINCT rpad(id::text, 9999) FROM {}",
        "SELECT id FROM {} ORDER BY rpad(id::text, 9999) LIMIT 1",
        "SELECT length(string_agg(rpad(s, 9999), ',')) FROM {}",
    ],
)
def test_long_computed_values_are_not_all_held_together(database, answered, query):
    query = f"SELECT l.* FROM (SELECT id FROM o LIMIT 64) o, LATERAL ({query}) l"
    query = query.format("c WHERE id BETWEEN o.id AND o.id + 15")
    assert outcome(database, query) == of_single_runs(database, query)
    assert answered == [(64, 0)]


def test_a_volatile_query_runs_with_the_rest_of_its_row(database):
    database = database.copy()
    database.execute("CREATE SEQUENCE s")
    query = "SELECT coalesce((SELECT nextval('s') FROM c WHERE id = o.id), 0), currval('s') FROM o"
    assert database.rows(query) == [(number, number) for number in range(1, 71)]
