"""Work through the proxy, beside PostgreSQL without one."""

from __future__ import annotations

from benches.everyday.data import BALANCES, keys, pgbench, shop
from benches.everyday.system import System


def read_by_key(db: System) -> None:
    db.need(shop)
    with db.session(through_proxy=True), db.timed(proxy=True):
        for key in keys(db, 300):
            db.ask("SELECT * FROM customer WHERE id = %s", key, prepare=True)


def transaction(db: System) -> None:
    db.need(shop)
    with db.session(through_proxy=True), db.timed(proxy=True):
        for key in keys(db, 60):
            with db.connection.transaction():
                db.ask("SELECT balance FROM customer WHERE id = %s", key)
                db.ask("UPDATE customer SET balance = balance + 1 WHERE id = %s", key)
    db.ask(BALANCES)


def many_readers(db: System) -> None:
    """Sixteen clients."""
    db.need(shop)
    pgbench(db, "SELECT name, balance FROM customer WHERE id = :id", 100, through_proxy=True)


def many_rows(db: System) -> None:
    db.need(shop)
    with db.session(through_proxy=True), db.timed(proxy=True):
        db.ask("SELECT * FROM orders ORDER BY id")
