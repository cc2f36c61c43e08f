"""A report over a whole large table sorts it, instead of fetching each row through an index."""

import pytest

from tests.support.sql_database import SqlDatabase
from tests.support.vectors import twin

SORTED = (
    "SELECT id, lag(total) OVER (PARTITION BY customer ORDER BY id) FROM sale",
    "SELECT id, row_number() OVER (ORDER BY customer DESC, id DESC), total FROM sale",
    "SELECT DISTINCT ON (shop) total FROM sale ORDER BY shop, day DESC NULLS LAST",
    "SELECT DISTINCT ON (shop) total FROM sale ORDER BY shop DESC, day NULLS FIRST",
    "SELECT array_agg(total) FROM (SELECT total FROM sale ORDER BY customer) AS ordered",
    "SELECT sum(total) OVER (ORDER BY customer) FROM sale ORDER BY id LIMIT 5",
)
BY_INDEX = (
    "SELECT total FROM sale ORDER BY customer",
    "SELECT sum(total) OVER (ORDER BY customer) FROM sale LIMIT 5",
    "SELECT count(*) OVER (ORDER BY customer) FROM sale",
    "SELECT lag(note) OVER (ORDER BY customer) FROM sale",
    "SELECT lag(total) OVER (ORDER BY name) FROM sale",
    "SELECT lag(total) OVER (ORDER BY -id) FROM sale",
    "SELECT EXISTS (SELECT FROM (SELECT sum(total) OVER (ORDER BY customer) s FROM sale) r WHERE s > 9)",
)


@pytest.fixture(scope="module")
def sales():
    database = SqlDatabase()
    database.execute(
        """CREATE TABLE sale (id INT PRIMARY KEY, customer INT, shop TEXT, day DATE, total NUMERIC, note TEXT,
        name TEXT COLLATE "en-US-x-icu")"""
    )
    database.execute(
        """INSERT INTO sale SELECT g, nullif(g * 7 % 90, 3), nullif(g % 170, 5), DATE '2026-01-01' + nullif(g % 7, 1),
        g / 4.0, repeat('a', 300), md5(g::text) FROM generate_series(1, 400) g"""
    )
    for columns in ("customer", "shop, day DESC NULLS LAST", "name", "(-id)"):
        database.execute(f"CREATE INDEX ON sale ({columns})")
    database.execute("ANALYZE")
    return database


@pytest.mark.parametrize("sql", SORTED + BY_INDEX)
def test_the_rows_and_their_order_stay(sales, monkeypatch, sql):
    def outcome():
        database = twin(sales)
        return database.rows(sql), any("Seq Scan" in line for (line,) in database.rows(f"EXPLAIN {sql}"))

    rows, scans = outcome()
    monkeypatch.setattr("mynode.sql.optimizer.node_rules._CACHED_ROWS", 0)
    assert not scans
    assert outcome() == (rows, sql in SORTED)
