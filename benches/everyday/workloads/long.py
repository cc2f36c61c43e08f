"""Rows with a value of 20 kB."""

from __future__ import annotations

from random import Random
from typing import Final

from benches.everyday.data import keys
from benches.everyday.system import System

_ROWS: Final = 2_000


def update_short_column(db: System) -> None:
    """Of all rows."""
    db.need(_pages)
    with db.timed():
        db.ask("UPDATE page SET views = views + 1")
    db.ask("SELECT sum(views) FROM page")


def group_by(db: System) -> None:
    """On short columns, ten times, with an update before each."""
    db.need(_pages)
    with db.timed():
        for key in keys(db, 10, _ROWS):
            db.ask("UPDATE page SET views = views + 1 WHERE id = %s", key)
            db.ask("SELECT section, count(*), sum(views) FROM page GROUP BY 1 ORDER BY 1")


def read_by_key(db: System) -> None:
    db.need(_pages)
    with db.timed():
        for key in keys(db, 300, _ROWS):
            db.ask("SELECT * FROM page WHERE id = %s", key, prepare=True)


def replace_value(db: System) -> None:
    db.need(_pages)
    with db.timed():
        for key in keys(db, 100, _ROWS):
            db.ask("UPDATE page SET body = %s WHERE id = %s", _text(db.random), key, prepare=True)
    db.ask("SELECT max(md5(body)) FROM page WHERE id <= 100")


def read_pages(db: System) -> None:
    """Twenty rows at a time."""
    db.need(_pages)
    with db.timed():
        for key in keys(db, 50, _ROWS):
            db.ask("SELECT * FROM page WHERE id >= %s ORDER BY id LIMIT 20", key, prepare=True)


def search_values(db: System) -> None:
    db.need(_pages)
    with db.timed():
        for word in ("abcde", "12345", "f00ba"):
            db.ask("SELECT count(*) FROM page WHERE strpos(body, %s) > 0", word)


def load(db: System) -> None:
    rows = [(number, _text(db.random)) for number in range(db.size(_ROWS // 2))]
    db.execute("CREATE TABLE upload (id int PRIMARY KEY, body text)")
    with db.timed(), db.connection.cursor().copy("COPY upload FROM STDIN") as copy:
        for row in rows:
            copy.write_row(row)
    db.ask("SELECT sum(length(body)) FROM upload")
    db.execute("DROP TABLE upload")


def _text(random: Random) -> str:
    return random.randbytes(10_000).hex()


def _pages(db: System) -> None:
    random = Random(1)
    db.execute("CREATE TABLE page (id int PRIMARY KEY, section int, views int, body text)")
    with db.connection.cursor().copy("COPY page FROM STDIN") as copy:
        for number in range(1, db.size(_ROWS) + 1):
            copy.write_row((number, number % 20, 0, _text(random)))
    db.execute("VACUUM ANALYZE page")
