"""What several groups of workloads share. The rows of these tables are the same on all systems."""

from __future__ import annotations

from typing import Final

from benches import servers
from benches.everyday.system import System

CUSTOMERS: Final = 10_000
ORDERS: Final = 50_000


def scattered(limit: int, salt: int = 0) -> str:
    """SQL for a number below `limit` that looks random, from the row's number `n`."""
    return f"(((n::bigint * {2_654_435_761 + 1_000_003 * salt}) % 4294967291 / 7) % {limit})::int"


def series(rows: int) -> str:
    return f"generate_series(1, {rows}) AS n"


def keys(db: System, count: int, rows: int = CUSTOMERS) -> list[int]:
    return [db.random.randint(1, db.size(rows)) for _ in range(count)]


def shop(db: System) -> None:
    customers = db.size(CUSTOMERS)
    db.execute(
        """CREATE TABLE customer (id int PRIMARY KEY, name text NOT NULL, email text NOT NULL UNIQUE, country int,
                                  balance bigint NOT NULL, joined timestamptz NOT NULL)""",
        f"""INSERT INTO customer SELECT n, 'Customer ' || n, 'c' || n || '@example.com', {scattered(40)}, 1000,
                timestamptz '2020-01-01 00:00+00' + n * interval '1 hour' FROM {series(customers)}""",
        """CREATE TABLE orders (id int PRIMARY KEY, customer_id int NOT NULL REFERENCES customer, status text NOT NULL,
                                total numeric(10, 2) NOT NULL, placed timestamp NOT NULL, note text)""",
        f"""INSERT INTO orders SELECT n, 1 + {scattered(customers)}, (ARRAY['new', 'paid', 'sent', 'done'])[1 + n % 4],
                {scattered(100_000, 1)} / 100.0, timestamp '2024-01-01' + {scattered(500_000, 2)} * interval '1 minute',
                CASE WHEN n % 3 > 0 THEN md5(n::text) END FROM {series(db.size(ORDERS))}""",
        "CREATE INDEX ON orders (customer_id)",
        "CREATE INDEX ON orders (placed, id)",
        "VACUUM ANALYZE customer, orders",
    )


def journal(db: System) -> None:
    """A table that only gets inserts."""
    db.execute(
        """CREATE TABLE journal (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer_id int NOT NULL,
                                 body text, at timestamptz NOT NULL DEFAULT now())""",
        "CREATE INDEX ON journal (customer_id)",
    )


JOURNAL_SUMMARY: Final = "SELECT count(*), sum(customer_id) FROM journal"
BALANCES: Final = "SELECT sum(balance * id) FROM customer"


def pgbench(db: System, sql: str, each: int, *, through_proxy: bool = False) -> None:
    """Time sixteen clients, which run `sql` for `each` random customers as `:id`."""
    script = db.directory / "script.sql"
    script.write_text(f"\\set id random(1, {db.size(CUSTOMERS)})\n{sql};\n")
    options = f"--no-vacuum --protocol=prepared --client=16 --max-tries=100 --random-seed={db.round} -t{each}"
    with db.timed(proxy=through_proxy):
        servers.run("pgbench", *options.split(), f"--file={script}", db.url(through_proxy=through_proxy))
