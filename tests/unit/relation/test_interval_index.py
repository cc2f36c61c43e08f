"""Indexes of ranges and exclusion constraints, against comparing every pair of rows."""

from datetime import datetime, timedelta
from decimal import Decimal
from random import Random

import pytest

from mynode.base.sql_errors import ExclusionViolationError
from mynode.mvcc.locks import CONFLICTS
from mynode.mvcc.transaction import Transaction
from tests.support.sql_database import SqlDatabase

START = datetime(2000, 1, 1)
BOUNDS = {
    "int8range": int,
    "numrange": lambda number: Decimal(f"1.{number + 10**6:025}") if number % 2 else Decimal(number) / 8,
    "daterange": lambda number: (START + timedelta(number)).date(),
    "tsrange": lambda number: START + timedelta(milliseconds=300 * number),
}


def random_range(random: Random, name: str) -> str:
    start = random.randrange(-300, 300)
    bounds = sorted(map(BOUNDS[name], (start, start + random.choice((0, 1, 2, 15, 16, 17, 257)))))
    lower, upper = ("" if random.random() < 0.02 else bound for bound in bounds)
    return f"'{random.choice('[(')}{lower},{upper}{random.choice('])')}'::{name}"


@pytest.mark.parametrize("name", BOUNDS)
def test_a_search_finds_what_a_scan_finds(name):
    random, database = Random(1), SqlDatabase()
    database.execute(f"CREATE TABLE t (id serial PRIMARY KEY, r {name})")
    database.execute("CREATE INDEX ON t USING gist (r)")
    database.execute("INSERT INTO t (r) VALUES " + ", ".join(f"({random_range(random, name)})" for _ in range(60)))
    assert "Index Scan" in database.rows("EXPLAIN SELECT id FROM t WHERE r && $1", ("empty",))[0][0]
    for _ in range(20):
        ((value,),) = database.rows(f"SELECT {random_range(random, name)}::text")
        found = database.rows("SELECT id FROM t WHERE r && $1", (value,))
        assert found == database.rows("SELECT id FROM t WHERE NOT isempty(r * $1)", (value,))


@pytest.mark.parametrize("name", BOUNDS)
def test_writers_that_overlap_exclude_each_other_by_locks_and_by_predicates(name):
    random, database = Random(2), SqlDatabase()
    database.execute(f"CREATE TABLE t (id integer PRIMARY KEY, r {name}, EXCLUDE USING gist (r WITH &&))")
    writers = {random_range(random, name): Transaction(database.view) for _ in range(14)}
    for number, (value, writer) in enumerate(writers.items()):
        database.run(writer, f"INSERT INTO t VALUES ({number}, {value})")
    values = ", ".join(f"({number}, {value})" for number, value in enumerate(writers))
    pairs = database.rows(f"WITH v (n, r) AS (VALUES {values}) SELECT a.n, b.n FROM v a, v b WHERE a.r && b.r")
    assert len(pairs) > len(writers)
    for one, other in ([[*writers.values()][number] for number in pair] for pair in pairs):
        assert any(CONFLICTS[modes] & other.notes.wanted.get(key, 0) for key, modes in one.notes.wanted.items())
        assert any(
            each.low <= key < each.high and each.matters(key, value)
            for each in one.notes.predicates
            for key, value in other.writes.in_order()
        )


def test_a_check_reads_few_entries(monkeypatch):
    database, scan, read = SqlDatabase(), Transaction.scan, []
    database.execute("CREATE TABLE t (r int4range PRIMARY KEY, EXCLUDE USING gist (r WITH &&))")
    database.execute("INSERT INTO t SELECT int4range(10 * n, 10 * n + 1 + n % 9) FROM generate_series(1, 300) AS n")
    monkeypatch.setattr(Transaction, "scan", lambda *given: (read.append(each) or each for each in scan(*given)))
    database.execute("INSERT INTO t VALUES ('[1509,1510)')")
    with pytest.raises(ExclusionViolationError):
        database.execute("INSERT INTO t VALUES ('[2000,)')")
    assert 0 < len(read) < 20
