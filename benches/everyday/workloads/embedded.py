"""A node inside the program, beside sqlite3 with a write-ahead log. Both sync each commit."""

from __future__ import annotations

import sqlite3
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any, Final

from benches import servers
from benches.everyday.data import keys
from benches.everyday.system import System
lazy import mynode

_ROWS: Final = 50_000
_PROGRAM: Final = """
import sys, {0}
connection = {0}.connect(sys.argv[1])
print(connection.cursor().execute("SELECT body FROM note WHERE id = 1").fetchall())
connection.close()
"""


def start(db: System) -> None:
    """A program that opens a small database, reads a row, and ends."""
    db.need(_small)
    program = _PROGRAM.format("sqlite3" if db.is_peer else "mynode")
    with db.timed_without_server():
        db.answer(servers.run(sys.executable, "-c", program, _target(db, "small")))


def read_by_key(db: System) -> None:
    db.need(_large)
    with _cursor(db, "large") as cursor:
        cursor.execute("SELECT max(body) FROM note").fetchall()
        with db.timed_without_server():
            for key in keys(db, 1_000, _ROWS):
                db.answer(cursor.execute("SELECT kind, body FROM note WHERE id = ?", (key,)).fetchall())


def update(db: System) -> None:
    """Each statement commits."""
    db.need(_large)
    with _cursor(db, "large") as cursor:
        with db.timed_without_server():
            for key in keys(db, 150, _ROWS):
                cursor.execute("UPDATE note SET kind = kind + 1 WHERE id = ?", (key,))
        db.answer(cursor.execute("SELECT sum(kind) FROM note").fetchall())


def load(db: System) -> None:
    """`executemany` in one transaction."""
    with _cursor(db, f"load{db.round}") as cursor:
        with db.timed_without_server():
            _fill(cursor, db.size(20_000))
        db.answer(cursor.execute("SELECT count(*), sum(kind) FROM note").fetchall())


def report(db: System) -> None:
    """Groups and a top ten, five times after opening the database."""
    db.need(_large)
    with _cursor(db, "large") as cursor, db.timed_without_server():
        for _ in range(5):
            db.answer(cursor.execute("SELECT kind, count(*), max(body) FROM note GROUP BY 1 ORDER BY 1").fetchall())
            db.answer(cursor.execute("SELECT id FROM note ORDER BY body DESC, id LIMIT 10").fetchall())


def _target(db: System, name: str) -> str:
    return f"{'' if db.is_peer else 'file:'}{db.directory / name}"


@contextmanager
def _cursor(db: System, name: str) -> Iterator[Any]:
    with closing((sqlite3 if db.is_peer else mynode).connect(_target(db, name), autocommit=True)) as connection:
        if db.is_peer:
            connection.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")
        yield connection.cursor()


def _fill(cursor: Any, rows: int) -> None:
    cursor.execute("CREATE TABLE note (id INTEGER PRIMARY KEY, kind INTEGER NOT NULL, body TEXT)")
    cursor.execute("BEGIN")
    notes = ((number, number * 7_919 % 100, f"note {number * 104_729 % 1_000_003}") for number in range(1, rows + 1))
    cursor.executemany("INSERT INTO note VALUES (?, ?, ?)", notes)
    cursor.execute("COMMIT")


def _small(db: System) -> None:
    with _cursor(db, "small") as cursor:
        _fill(cursor, 100)


def _large(db: System) -> None:
    with _cursor(db, "large") as cursor:
        _fill(cursor, db.size(_ROWS))
