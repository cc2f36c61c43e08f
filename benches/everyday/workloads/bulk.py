"""Statements that write or return many rows."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import date, timedelta
from hashlib import md5
from typing import Final

from benches.everyday.data import shop
from benches.everyday.system import System

_ROWS: Final = 65_000
_COLUMNS: Final = "id int PRIMARY KEY, kind int, amount numeric(12, 2), day date, code text"
_SUMMARY: Final = "SELECT count(*), sum(kind), sum(amount), max(day), max(code) FROM {}"


def copy_in(db: System) -> None:
    """CSV into a table with a primary key."""
    with _table(db):
        lines = _lines(db)
        with db.timed():
            _copy(db, "bulk", lines)


def copy_in_indexed(db: System) -> None:
    """The same with two more indexes."""
    with _table(db, "kind", "code"):
        lines = _lines(db)
        with db.timed():
            _copy(db, "bulk", lines)


def copy_out(db: System) -> None:
    db.need(_source)
    with db.timed(), db.connection.cursor().copy("COPY source TO STDOUT (FORMAT csv)") as copy:
        db.answer(sorted(map(bytes, copy)))


def cursor(db: System) -> None:
    """Fetch a table, a thousand rows at a time."""
    db.need(_source)
    with db.timed(), db.connection.transaction():
        db.execute("DECLARE everything CURSOR FOR SELECT * FROM source ORDER BY id")
        for _ in range(db.size(_ROWS) // 1_000 + 1):
            db.ask("FETCH 1000 FROM everything")


def insert_select(db: System) -> None:
    """With a foreign key and a check."""
    db.need(shop)
    db.execute(
        "CREATE TABLE invoice (id serial PRIMARY KEY, order_id int REFERENCES orders, tax numeric CHECK (tax >= 0))"
    )
    with db.timed():
        db.ask(
            "INSERT INTO invoice (order_id, tax) SELECT id, round(total * 0.19, 2) FROM orders WHERE status <> 'new'"
        )
    db.ask("SELECT count(*), sum(tax) FROM invoice")
    db.execute("DROP TABLE invoice")


def insert_values(db: System) -> None:
    """Statements with 500 rows of literals each."""
    rows = [f"({n}, {n % 1000}, {n % 997}.25, '2024-03-{n % 28 + 1:02}', 'code {n}')" for n in range(db.size(20_000))]
    with _table(db), db.timed():
        for first in range(0, len(rows), 500):
            db.ask(f"INSERT INTO bulk VALUES {', '.join(rows[first : first + 500])}")


def update(db: System) -> None:
    """Half of the rows, in a column without an index."""
    with _table(db, "kind", is_filled=True), db.timed():
        db.ask("UPDATE bulk SET amount = amount + 1 WHERE id % 2 = 0")


def upsert(db: System) -> None:
    """Half of the rows exist."""
    db.need(_source)
    with _table(db, is_filled=True), db.timed():
        db.ask("""INSERT INTO bulk SELECT id * 2, kind, amount, day, code FROM source WHERE kind < 400
                  ON CONFLICT (id) DO UPDATE SET amount = bulk.amount + excluded.amount""")


def delete_and_vacuum(db: System) -> None:
    """All rows of a table with three indexes. MyNode's VACUUM collects garbage only with FULL."""
    vacuum = "VACUUM bulk" if db.is_peer else "VACUUM (FULL, DISCARD_HISTORY)"
    with _table(db, "kind", "code", is_filled=True):
        db.execute(vacuum)
        with db.timed():
            db.ask("DELETE FROM bulk WHERE id >= 0")
            db.execute(vacuum)


def create_index(db: System) -> None:
    """On a number and a date, and a unique one on a text."""
    db.need(_source)
    with db.timed():
        db.execute("CREATE INDEX by_kind ON source (kind, day)", "CREATE UNIQUE INDEX by_code ON source (code)")
    db.ask("SELECT id FROM source WHERE kind = 7 ORDER BY day, id")
    db.execute("DROP INDEX by_kind, by_code")


def partitions(db: System) -> None:
    """Fill six partitions, and query one year."""
    db.need(_source)
    db.execute("CREATE TABLE yearly (id int, amount numeric, day date, PRIMARY KEY (day, id)) PARTITION BY RANGE (day)")
    for year in range(2020, 2026):
        db.execute(f"CREATE TABLE y{year} PARTITION OF yearly FOR VALUES FROM ('{year}-01-01') TO ('{year + 1}-01-01')")
    with db.timed():
        db.ask("INSERT INTO yearly SELECT id, amount, day FROM source WHERE kind < 500")
        db.ask("SELECT count(*), sum(amount) FROM yearly WHERE day BETWEEN '2022-01-01' AND '2022-12-31'")
    db.execute("DROP TABLE yearly")


@contextmanager
def _table(db: System, *indexed: str, is_filled: bool = False) -> Iterator[None]:
    """The table `bulk`, whose rows are compared at the end."""
    db.execute("DROP TABLE IF EXISTS bulk", f"CREATE TABLE bulk ({_COLUMNS})")
    if is_filled:
        _copy(db, "bulk", _lines(db))
    db.execute(*(f"CREATE INDEX ON bulk ({column})" for column in indexed), *["ANALYZE bulk"] * is_filled)
    yield
    db.ask(_SUMMARY.format("bulk"))
    db.execute("DROP TABLE bulk")


def _lines(db: System) -> list[str]:
    def line(n: int) -> str:
        day, code = date(2020, 1, 1) + timedelta(n % 2_000), md5(b"%d" % n).hexdigest()
        return f"{n},{n * 7_919 % 1_000},{n * 37 % 100_000 / 100:.2f},{day},{code}\n"

    return list(map(line, range(db.size(_ROWS))))


def _copy(db: System, table: str, lines: list[str]) -> None:
    with db.connection.cursor().copy(f"COPY {table} FROM STDIN (FORMAT csv)") as copy:
        for first in range(0, len(lines), 1_000):
            copy.write("".join(lines[first : first + 1_000]))


def _source(db: System) -> None:
    db.execute(f"CREATE TABLE source ({_COLUMNS})")
    _copy(db, "source", _lines(db))
    db.execute("VACUUM ANALYZE source")
