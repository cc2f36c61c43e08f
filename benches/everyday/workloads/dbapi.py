"""MyNode's DB-API library, beside psycopg."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import psycopg

from benches.everyday.data import BALANCES, JOURNAL_SUMMARY, journal, keys, shop
from benches.everyday.system import System
lazy import mynode


def read_by_key(db: System) -> None:
    with _timed_cursor(db, autocommit=True) as (cursor, mark):
        for key in keys(db, 300):
            db.answer(cursor.execute(f"SELECT name, balance FROM customer WHERE id = {mark}", (key,)).fetchall())


def transaction(db: System) -> None:
    with _timed_cursor(db) as (cursor, mark):
        for key in keys(db, 60):
            db.answer(cursor.execute(f"SELECT balance FROM customer WHERE id = {mark}", (key,)).fetchall())
            cursor.execute(f"UPDATE customer SET balance = balance + 1 WHERE id = {mark}", (key,))
            cursor.connection.commit()
    db.ask(BALANCES)


def executemany(db: System) -> None:
    rows = [(key, f"imported {key}") for key in keys(db, db.size(4_000))]
    with _timed_cursor(db) as (cursor, mark):
        cursor.executemany(f"INSERT INTO journal (customer_id, body) VALUES ({mark}, {mark})", rows)
        cursor.connection.commit()
    db.ask(JOURNAL_SUMMARY)


def many_rows(db: System) -> None:
    with _timed_cursor(db, autocommit=True) as (cursor, _):
        db.answer(cursor.execute("SELECT * FROM orders ORDER BY id").fetchall())


@contextmanager
def _timed_cursor(db: System, *, autocommit: bool = False) -> Iterator[tuple[Any, str]]:
    """Yields a cursor, and its placeholder."""
    db.need(shop, journal)
    connect, target, mark = (psycopg.connect, db.url(), "%s") if db.is_peer else (mynode.connect, db.address, "?")
    with connect(target, autocommit=autocommit) as connection, db.timed(client=True):
        yield connection.cursor(), mark
