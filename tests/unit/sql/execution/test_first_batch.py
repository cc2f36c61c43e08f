"""A query reads no more than its LIMIT needs, and runs no sub-query whose result cannot matter."""

import pytest

from mynode.mvcc.keyspace import ROWS
from mynode.mvcc.transaction import Transaction
from tests.support.sql_database import SqlDatabase


@pytest.fixture(scope="module")
def database():
    made = SqlDatabase()
    made.execute("CREATE TABLE sale (id INT PRIMARY KEY, shop INT, note TEXT)")
    made.execute("INSERT INTO sale SELECT n, n % 10, 'old' FROM generate_series(1, 1000) AS n")
    made.execute("UPDATE sale SET note = '5' WHERE id > 990")
    made.execute("CREATE INDEX ON sale (shop, id)")
    return made


def fetched(database, query, parameters=()):
    transaction = Transaction(database.view)
    rows = database.run(transaction, query, parameters).rows
    return rows, sum(key.startswith(ROWS) for key in transaction.reads.keys)


@pytest.mark.parametrize(
    ("tail", "parameters", "returned", "read"),
    [
        ("LIMIT 1", (), 1, 1),
        ("LIMIT 30 OFFSET 3", (), 30, 33),
        ("LIMIT $1", (2,), 2, 2),
        ("LIMIT $1 OFFSET $2", (None, 98), 2, 100),
        ("LIMIT $1", (10**12,), 100, 100),
    ],
)
def test_a_limit_fetches_only_its_rows(database, tail, parameters, returned, read):
    rows, keys = fetched(database, f"SELECT note FROM sale WHERE shop = 3 ORDER BY id DESC {tail}", parameters)
    assert (len(rows), keys) == (returned, read)


def test_a_filter_sees_further_rows_only_if_the_first_fails_it(database):
    query = "SELECT id FROM sale WHERE shop = 3 AND {} ORDER BY id DESC LIMIT 1"
    assert fetched(database, query.format("note::int > 0")) == ([(993,)], 1)
    assert database.rows(query.format("note = 'old'")) == [(983,)]


def test_an_exists_fetches_one_row(database):
    query = "SELECT EXISTS (SELECT FROM sale WHERE shop = n AND note > '') FROM generate_series(1, 3) AS n"
    assert fetched(database, query) == ([(True,)] * 3, 3)


@pytest.mark.parametrize(
    "query",
    [
        "SELECT count(*) FROM generate_series(1, 50) AS n WHERE n <> 7 OR {} <> 'old'",
        "SELECT count(*) FROM generate_series(1, 50) AS n WHERE (n = 7 AND {} <> 'old') OR n <> 7",
        "SELECT count(nullif(x, true)) FROM (SELECT n = 7 AND {} = 'old' AS x FROM generate_series(1, 50) AS n) AS t",
    ],
)
def test_a_subquery_runs_only_if_the_other_operands_leave_the_result_open(database, query):
    assert fetched(database, query.format("(SELECT note FROM sale WHERE id = n)")) == ([(49,)], 1)


def test_and_guards_a_subquery(database):
    exists = "note <> 'old' AND EXISTS (SELECT FROM sale AS other WHERE id = sale.note::int)"
    assert database.rows(f"SELECT count(*) FROM sale WHERE ({exists}) OR id = 1") == [(11,)]
    assert database.rows(f"SELECT {exists} FROM sale WHERE id IN (1, 1000) ORDER BY id") == [(False,), (True,)]


def test_a_guarded_subquery_that_cannot_fail_can_become_a_join(database):
    query = "SELECT id > 5 AND (SELECT count({}) FROM sale AS other WHERE other.note = sale.note) > 10 FROM sale"
    assert "Join" in str(database.rows(f"EXPLAIN {query.format('*')}"))
    assert "Domain Scan" in str(database.rows(f"EXPLAIN {query.format('1 / shop')}"))
    assert database.rows(query.format("*")).count((True,)) == 985


def test_the_join_for_an_aggregate_does_not_run_a_guarded_subquery_beside_it(database):
    guarded = "CASE WHEN note <> 'old' THEN (SELECT shop FROM sale AS other WHERE id = sale.note::int) END"
    query = f"SELECT {guarded}, (SELECT count(*) FROM sale AS other WHERE other.note = sale.note) FROM sale"
    assert set(database.rows(query)) == {(None, 990), (5, 10)}


@pytest.mark.parametrize(
    "query",
    [
        "SELECT CASE WHEN id < 0 THEN (SELECT sum(1e308::float) FROM sale AS s WHERE s.note = sale.note) END FROM sale",
        "SELECT 1 FROM sale WHERE CASE WHEN true THEN id + 0 < 0 AND id IN (SELECT 1 / shop FROM sale) END",
    ],
)
def test_a_subquery_in_a_branch_that_no_row_takes_does_not_fail(database, query):
    assert set(database.rows(query)) <= {(None,)}


def test_a_search_of_an_inverted_index_fetches_its_first_rows_one_by_one():
    database = SqlDatabase()
    database.execute("CREATE TABLE post (id INT PRIMARY KEY, tags INT[])")
    database.execute("INSERT INTO post SELECT n, ARRAY[n % 10] FROM generate_series(1, 1000) AS n")
    database.execute("CREATE INDEX ON post USING gin (tags)")
    assert fetched(database, "SELECT id FROM post WHERE tags @> '{3}' LIMIT 2") == ([(3,), (13,)], 2)
