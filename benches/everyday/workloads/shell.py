"""`mynode sql`, beside psql."""

from __future__ import annotations

from benches import servers
from benches.everyday.data import JOURNAL_SUMMARY, journal, keys, shop
from benches.everyday.system import System


def start(db: System) -> None:
    """`-c 'SELECT 1'`."""
    _run(db, "-c", "SELECT 1 AS one")


def script(db: System) -> None:
    """A file with 300 statements."""
    db.need(shop, journal)
    pair = "SELECT name FROM customer WHERE id = {0};\nINSERT INTO journal (customer_id) VALUES ({0}) RETURNING body;\n"
    (path := db.directory / "script.sql").write_text("".join(map(pair.format, keys(db, 150))))
    _run(db, "-f", str(path))
    db.ask(JOURNAL_SUMMARY)


def many_rows(db: System) -> None:
    """A table as CSV."""
    db.need(shop)
    _run(db, "-c", "SELECT * FROM orders ORDER BY id")


def _run(db: System, *arguments: str) -> None:
    if db.checkout is None:
        command = "psql", "--no-psqlrc", "--quiet", "--csv", db.url()
    else:
        command = servers.python_of(db.checkout), "-m", "mynode", "sql", "--format=csv", db.address
    with db.timed(client=True):
        output = servers.run(*command, *arguments)
    db.answer([line for line in output.splitlines() if line.strip('"')])
