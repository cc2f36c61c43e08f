"""Moves a large database from PostgreSQL to three nodes with 512 MiB each, and back, with PostgreSQL's own tools.

    python benches/dumps.py

Prints a Markdown table. Exits with 1 if a tool complains, a copy differs, or the nodes held an election. For Linux.
"""

# ruff: noqa: T201
from __future__ import annotations

import argparse
import subprocess
import sys
import time
from contextlib import ExitStack
from tempfile import TemporaryDirectory
from typing import Final

from servers import connected
from size import nodes, perform, take_peak_mib, term, url_of
from tpch import postgres

WAYS: Final = {
    "pg_dump \\| psql": 'pg_dump --no-owner "$1" | psql --quiet --output /dev/null "$2"',
    "pg_restore --jobs 2": 'pg_dump --format custom --file "$3" "$1" && pg_restore --no-owner --jobs 2 -d "$2" "$3"',
}
SUMMARY: Final = """
    SELECT count(*), sum(u), sum(amount), sum(length(note)), min(note), max(note),
           (SELECT count(*) FROM kinds), (SELECT count(*) FROM pg_constraint WHERE conrelid = 't'::regclass)
    FROM t"""


def move(way: str, source: str, target: str) -> float:
    """Returns the seconds. psql exits with 0 after an error, so any message counts as a failure."""
    with TemporaryDirectory() as directory:
        began = time.monotonic()
        command = ["bash", "-o", "pipefail", "-c", WAYS[way], "-", source, target, f"{directory}/dump"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode or done.stderr:
        sys.exit(f"{way} failed: {done.stderr}")
    return time.monotonic() - began


def there_and_back(way: str, options: argparse.Namespace) -> None:
    with ExitStack() as stack:
        own = stack.enter_context(postgres()).connection
        home = own.info.dsn
        own.execute("CREATE TABLE kinds (id INT PRIMARY KEY); INSERT INTO kinds SELECT generate_series(0, 999)")
        own.execute("CREATE TABLE t (id INT, k INT, u INT, amount NUMERIC(10, 2), note TEXT)")
        perform(own, "COPY", options.rows, options.width)
        own.execute("ALTER TABLE t ADD PRIMARY KEY (id), ADD FOREIGN KEY (k) REFERENCES kinds")
        expected = own.execute(SUMMARY).fetchone()
        ports, pids, _ = stack.enter_context(nodes(options))
        away, first_term = url_of(ports[0]), term(ports[0])
        there_s = move(way, home, away)
        own.execute("DROP TABLE t, kinds")
        back_s = move(way, away, home)
        print(f"| `{way}` | {there_s:.0f} | {back_s:.0f} | {max(map(take_peak_mib, pids))} |", flush=True)
        with connected(home) as connection:
            if connection.execute(SUMMARY).fetchone() != expected:
                sys.exit("the copy differs")
        if term(ports[0]) != first_term:
            sys.exit("the nodes held an election")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", type=int, default=5_000_000)
    parser.add_argument("--width", type=int, default=400, help="characters in each row's text")
    parser.add_argument("--nodes", type=int, default=3)
    arguments = parser.parse_args()
    print("| way | to MyNode, seconds | back, seconds | MiB |\n|---|--:|--:|--:|")
    for each in WAYS:
        there_and_back(each, arguments)
