"""Queries that read many rows: a million sales, or the shop's 50,000 orders."""

from __future__ import annotations

from typing import Final

from benches.everyday.data import keys, shop
from benches.everyday.system import System

_SALES: Final = 1_000_000
_DASHBOARD: Final = (
    "SELECT region, count(*), sum(quantity * cents) FROM sale GROUP BY 1 ORDER BY 1",
    "SELECT product, sum(quantity) FROM sale WHERE day >= '2024-07-01' GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10",
)


def window(db: System) -> None:
    """Running totals and ranks."""
    _on_shop(
        db,
        """SELECT max(running), sum(place) FROM (SELECT sum(total) OVER w AS running, rank() OVER w AS place
           FROM orders WINDOW w AS (PARTITION BY customer_id ORDER BY placed, id)) AS ranked""",
    )


def subqueries(db: System) -> None:
    _on_shop(
        db,
        """SELECT country, count(*) FROM customer c
           WHERE NOT EXISTS (SELECT FROM orders WHERE customer_id = c.id AND status = 'new' AND total > 500)
             AND (SELECT max(total) FROM orders WHERE customer_id = c.id) > 800 GROUP BY 1 ORDER BY 1""",
    )


def texts_and_dates(db: System) -> None:
    _on_shop(
        db,
        """SELECT to_char(placed, 'YYYY-MM'), upper(status), count(DISTINCT substr(note, 1, 2)),
                  max(date_trunc('week', placed)), round(avg(total), 2) FROM orders GROUP BY 1, 2 ORDER BY 1, 2""",
    )


def recursive(db: System) -> None:
    """Walk down a tree."""
    _on_shop(
        db,
        """WITH RECURSIVE below (id, depth) AS (SELECT 1, 0 UNION ALL
               SELECT c.id, depth + 1 FROM below b JOIN customer c ON c.id IN (2 * b.id, 2 * b.id + 1))
           SELECT depth, count(*) FROM below GROUP BY 1 ORDER BY 1""",
    )


def small(db: System) -> None:
    """A hundred reports on about 300 orders each."""
    db.need(shop)
    sql = """SELECT c.country, count(*), sum(o.total) FROM orders o JOIN customer c ON c.id = o.customer_id
             WHERE o.placed >= date '2024-01-01' + %s::int AND o.placed < date '2024-01-03' + %s::int
             GROUP BY 1 ORDER BY 1"""
    with db.timed():
        for day in db.random.sample(range(340), 100):
            db.ask(sql, day, day)


def repeated(db: System) -> None:
    db.need(_sales)
    _dashboard(db)
    with db.timed():
        _dashboard(db)


def join(db: System) -> None:
    db.need(shop, _sales)
    with db.timed():
        db.ask("SELECT country, sum(cents) FROM sale JOIN customer c ON c.id = customer_id GROUP BY 1 ORDER BY 1")


def changing(db: System) -> None:
    """After thirty scattered updates."""
    db.need(_sales)
    for key in keys(db, 30, _SALES):
        db.ask("UPDATE sale SET quantity = quantity + 1 WHERE id = %s", key)
    with db.timed():
        _dashboard(db)


def cold(db: System) -> None:
    """After a restart."""
    db.need(_sales)
    db.stop()
    with db.timed():
        _dashboard(db)


def _on_shop(db: System, sql: str) -> None:
    """Twice, with an update before each run."""
    db.need(shop)
    with db.timed():
        for key in keys(db, 2):
            db.ask("UPDATE orders SET total = total + 1 WHERE id = %s", key)
            db.ask(sql)


def _dashboard(db: System) -> None:
    for sql in _DASHBOARD:
        db.ask(sql)


def _sales(db: System) -> None:
    db.execute("""CREATE TABLE sale (id int PRIMARY KEY, customer_id int, product int, region text, quantity int,
                                     cents int, day date)""")
    rows, regions = db.size(_SALES), ("north", "south", "east", "west", "centre")
    with db.connection.cursor().copy("COPY sale FROM STDIN") as copy:
        for first in range(1, rows + 1, 1_000):
            mixed = [(n, n * 2_654_435_761 % 4_294_967_291) for n in range(first, min(first + 1_000, rows + 1))]
            copy.write(
                "".join(
                    f"{n}\t{m % 9_973 + 1}\t{m % 499}\t{regions[m % 5]}\t{m % 7 + 1}\t{m % 9_001}\t"
                    f"2024-{m % 12 + 1:02}-{m % 23 + 1:02}\n"
                    for n, m in mixed
                )
            )
    db.execute("VACUUM ANALYZE sale")
    _dashboard(db)
    _dashboard(db)
