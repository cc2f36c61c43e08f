"""Statements on a few rows, over PostgreSQL's protocol."""

from __future__ import annotations

from benches.everyday.data import BALANCES, JOURNAL_SUMMARY, ORDERS, journal, keys, pgbench, shop
from benches.everyday.system import System


def read_by_key(db: System) -> None:
    """A prepared statement."""
    db.need(shop)
    with db.timed():
        for key in keys(db, 600):
            db.ask("SELECT * FROM customer WHERE id = %s", key, prepare=True)


def read_with_literals(db: System) -> None:
    """Each statement has another text, as with drivers that fill in the parameters themselves."""
    db.need(shop)
    with db.timed():
        for key in keys(db, 200):
            db.ask(f"SELECT id, name, balance FROM customer WHERE email = 'c{key}@example.com'")


def join(db: System) -> None:
    """The newest orders of one customer."""
    db.need(shop)
    sql = """SELECT c.name, o.id, o.total FROM customer c JOIN orders o ON o.customer_id = c.id
             WHERE c.id = %s ORDER BY o.placed DESC, o.id LIMIT 3"""
    with db.timed():
        for key in keys(db, 400):
            db.ask(sql, key)


def page(db: System) -> None:
    """Fifty rows in the order of an index."""
    db.need(shop)
    sql = "SELECT * FROM orders WHERE placed > timestamp '2024-01-01' + %s * interval '1 hour' ORDER BY placed, id"
    with db.timed():
        for _ in range(150):
            db.ask(f"{sql} LIMIT 50", db.random.randrange(8_000))


def list_of_keys(db: System) -> None:
    """Forty rows by `= ANY`."""
    db.need(shop)
    with db.timed():
        for _ in range(150):
            db.ask("SELECT id, status, total FROM orders WHERE id = ANY (%s::int[]) ORDER BY id", keys(db, 40, ORDERS))


def insert(db: System) -> None:
    db.need(journal)
    with db.timed():
        for key in keys(db, 200):
            db.ask("INSERT INTO journal (customer_id, body) VALUES (%s, %s) RETURNING customer_id", key, "signed in")
    db.ask(JOURNAL_SUMMARY)


def upsert(db: System) -> None:
    db.execute("CREATE TABLE IF NOT EXISTS hits (page text PRIMARY KEY, n int NOT NULL)")
    sql = "INSERT INTO hits VALUES (%s, 1) ON CONFLICT (page) DO UPDATE SET n = hits.n + 1 RETURNING n"
    with db.timed():
        for key in keys(db, 200, 500):
            db.ask(sql, f"/page/{key}", prepare=True)


def transaction(db: System) -> None:
    """A locking read, two updates, and an insert under a savepoint."""
    db.need(shop, journal)
    with db.timed():
        for payer, payee in zip(keys(db, 60), keys(db, 60), strict=True):
            with db.connection.transaction():
                db.ask("SELECT balance FROM customer WHERE id = %s FOR UPDATE", payer)
                db.ask("UPDATE customer SET balance = balance - 5 WHERE id = %s", payer)
                db.ask("UPDATE customer SET balance = balance + 5 WHERE id = %s", payee)
                with db.connection.transaction():
                    db.ask("INSERT INTO journal (customer_id, body) VALUES (%s, 'paid')", payer)
    db.ask(BALANCES)


def executemany(db: System) -> None:
    """A pipeline of inserts in one transaction."""
    db.need(journal)
    rows = [(key, f"imported {key}") for key in keys(db, db.size(2_000))]
    with db.timed(), db.connection.transaction():
        db.connection.cursor().executemany("INSERT INTO journal (customer_id, body) VALUES (%s, %s)", rows)
    db.ask(JOURNAL_SUMMARY)


def queue(db: System) -> None:
    """Add a job with a notification, take it with SKIP LOCKED, and delete it."""
    db.execute("CREATE TABLE IF NOT EXISTS job (id serial PRIMARY KEY, state text DEFAULT 'new', payload jsonb)")
    db.execute("CREATE INDEX IF NOT EXISTS job_new ON job (id) WHERE state = 'new'")
    take = """UPDATE job SET state = 'running' WHERE id =
              (SELECT id FROM job WHERE state = 'new' ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING payload"""
    with db.timed():
        for key in keys(db, 50):
            db.execute(f"""INSERT INTO job (payload) VALUES ('{{"customer": {key}}}'); NOTIFY jobs""")
            db.ask(take)
            db.ask("DELETE FROM job WHERE state = 'running'")


def connect(db: System) -> None:
    """A connection for each query."""
    db.need(shop)
    with db.timed():
        for key in keys(db, 40):
            with db.session():
                db.ask("SELECT name FROM customer WHERE id = %s", key)


def many_readers(db: System) -> None:
    """Sixteen clients."""
    db.need(shop)
    pgbench(db, "SELECT name, balance FROM customer WHERE id = :id", 200)


def many_writers(db: System) -> None:
    """Sixteen clients."""
    db.need(shop)
    pgbench(db, "UPDATE customer SET balance = balance + 1 WHERE id = :id", 60)
    db.ask(BALANCES)
