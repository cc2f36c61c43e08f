"""A long scan by rows may test its filter on vectors. Its rows, its errors and its conflicts stay the same."""

import pytest

from mynode.mvcc.stretches import COLUMN_CACHE
from mynode.mvcc.transaction import Transaction
from mynode.relation.records import ROW_CACHE
from mynode.sql.execution.vectors import scan
from tests.support.sql_database import SqlDatabase
from tests.support.vectors import answer, twin

STATEMENTS = (
    "DELETE FROM t WHERE price < 0.3 RETURNING id, price",
    "UPDATE t SET id = id + 7 + 20000 WHERE k = 3 AND price > 9 RETURNING *",
    "UPDATE t SET k = 0 WHERE id BETWEEN 1000 AND 9000 AND (k = 5 OR k IS NULL) RETURNING id",
    "SELECT id FROM t WHERE k < 2 AND added = 1 FOR UPDATE",
    "SELECT id, s FROM t WHERE k = 7 ORDER BY id LIMIT 90",
    "SELECT id, s FROM t WHERE k = 7 AND id < 11000 ORDER BY id DESC LIMIT 90",
    "SELECT id FROM t WHERE price + id / 6000 * 9 > 9.9 LIMIT 4000",
    "SELECT id FROM t WHERE 1 / (id - 9000) > 0 LIMIT 1",
    "SELECT id FROM t WHERE 1 / (id - 9000) < 0 OR id = 8000 LIMIT 1",
    "SELECT n, (SELECT id FROM t WHERE id > n AND k + id > 9000 * n ORDER BY id LIMIT 1) FROM generate_series(0, 2) n",
)


@pytest.fixture(scope="module")
def loaded():
    database = SqlDatabase()
    database.execute("CREATE TABLE t (id INT PRIMARY KEY, gone INT, k INT, price NUMERIC(4, 2), s TEXT)")
    database.execute("""INSERT INTO t SELECT g, 0, nullif(g % 101, 9), g * 7 % 1000 / 100.0,
        repeat('x', CASE g WHEN 7077 THEN 100000 ELSE 3 END) FROM generate_series(1, 12000) g""")
    database.execute("ALTER TABLE t DROP COLUMN gone, ADD COLUMN added INT DEFAULT 1")
    database.execute("DELETE FROM t WHERE id % 50 = 0 AND id <> 9000 AND id <> 8000")
    database.execute("ANALYZE t")
    return database


@pytest.fixture
def decodings(monkeypatch):
    """Makes scans long after a few rows. Has the number of records in each call of the decoder for vectors."""
    monkeypatch.setattr(COLUMN_CACHE, "_entries", {})
    monkeypatch.setattr(ROW_CACHE, "limit_bytes", 2**40)
    monkeypatch.setattr("mynode.mvcc.stretches.TWIGS", 1)
    monkeypatch.setattr("mynode.sql.execution.scan._LONG_ROWS", 500)
    calls, decoded = [], scan.decoded
    monkeypatch.setattr(scan, "decoded", lambda records, *more: calls.append(len(records)) or decoded(records, *more))
    return calls


@pytest.mark.parametrize("sql", STATEMENTS)
def test_the_answer_is_the_same(loaded, decodings, monkeypatch, sql):
    with monkeypatch.context() as patch:
        patch.setattr("mynode.sql.execution.scan._LONG_ROWS", 10**6)
        expected = answer(twin(loaded), sql)
    for _ in range(3):
        assert answer(twin(loaded), sql) == expected
    assert decodings


def test_only_stretches_that_stay_the_same_are_decoded(loaded, decodings):
    database, sql = twin(loaded), "SELECT id FROM t WHERE k > 200 LIMIT 1"
    for number in range(3):
        database.execute(f"UPDATE t SET s = '{number}' WHERE id = ANY (ARRAY(SELECT generate_series(1, 12000, 100)))")
        assert database.rows(sql) == decodings == []
    for _ in range(3):
        assert database.rows(sql) == []
    assert sum(decodings) == 11_762


def test_rows_without_room_are_not_decoded(decodings, monkeypatch):
    monkeypatch.setattr(ROW_CACHE, "limit_bytes", 0)
    database = SqlDatabase()
    database.execute("CREATE TABLE t AS SELECT g FROM generate_series(1, 12000) g")
    database.execute("ANALYZE t")
    assert database.rows("DELETE FROM t WHERE g > 11999 RETURNING g") == [(12_000,)]
    assert sum(decodings) == 12_000


@pytest.mark.parametrize("sql", ["SELECT id FROM t WHERE {} LIMIT 1", "DELETE FROM t WHERE {} RETURNING id"])
@pytest.mark.usefixtures("decodings")
def test_a_slow_test_stays_behind_a_sub_query(loaded, monkeypatch, sql):
    calls = []
    monkeypatch.setattr("mynode.sql.functions.encodings._digest", lambda *given: calls.append(given) or b"")
    for _ in range(3):
        assert twin(loaded).rows(sql.format("k = (SELECT 7) AND md5(id::text) = 'a'")) == []
    assert 0 < len(calls) < 1_000


def test_own_writes_are_seen(loaded, decodings):
    database, sql = twin(loaded), "SELECT id FROM t WHERE k > 200 LIMIT 1"
    assert database.rows(sql) == database.rows(sql) == []
    assert decodings
    transaction = Transaction(database.view)
    database.run(transaction, "UPDATE t SET k = 300 WHERE id = 9001")
    assert database.run(transaction, sql).rows == [(9001,)]
    decodings.clear()
    moved = "UPDATE t SET id = id + 49 WHERE id % 1000 IN (1, 50) AND price >= 0 RETURNING id"
    assert database.run(transaction, moved).rows == [(id_ + 49,) for id_ in range(1, 12_000, 1_000)]
    assert decodings


@pytest.mark.parametrize(
    ("rest", "changed", "commits"),
    [("> 200", 11_999, False), ("+ id = 7005", 5_001, False), ("+ id = 7005", 11_999, True)],
)
def test_the_range_that_it_has_passed_is_read(loaded, decodings, rest, changed, commits):
    database, sql = twin(loaded), f"SELECT id FROM t WHERE k {rest} ORDER BY id LIMIT 1"
    database.rows(sql)
    transaction = Transaction(database.view)
    database.run(transaction, sql)
    database.run(transaction, "DELETE FROM t WHERE id = 1")
    assert decodings
    database.execute(f"UPDATE t SET k = 300 WHERE id = {changed}")
    assert bool(database.commit(transaction)) == commits
