"""Random queries run here and in a real PostgreSQL: both answer alike, or fail alike.

The queries are those of `postgres_queries`, with windows, grouping sets, recursive queries, arrays, JSON and LATERAL.

    python -m tests.support.postgres_comparison [--statements 100000] [--seed S]
    python -m tests.support.postgres_comparison --case C

It starts a PostgreSQL of its own in a temporary folder. If none is installed, it says so and does nothing.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any, Final

import psycopg

from mynode.base.errors import InvariantViolation, MyNodeError
from mynode.base.limits import WORK_BYTES
from mynode.values.types import Row
from tests.support.postgres_queries import PostgresQueryGenerator
from tests.support.random_cases import Mismatch, Tally, bag, command
from tests.support.spilling import spilling
from tests.support.sql_database import SqlDatabase
from tests.support.sql_queries import TABLE, TEXTS, Columns

MODULE: Final = "tests.support.postgres_comparison"
QUERIES_PER_CASE: Final = 20

_KEYS: Final = ("", ", PRIMARY KEY (id)", ", PRIMARY KEY (id)", ", UNIQUE (a, id)")
_NOT_SUPPORTED: Final = "0A000"
"""For example, a FULL JOIN needs an equality."""
_TIMED_OUT: Final = "57014"
_OVERFLOW: Final = "22003"
"""Whether an overflow occurs depends on the order in which conditions are tested."""


class Comparison:
    """Compares with the PostgreSQL behind this connection."""

    def __init__(self, other: psycopg.Connection[Any]) -> None:
        self._other = other

    def run_case(self, case: int, tally: Tally) -> None:
        """Raises `Mismatch`, or the error of what is no mistake of a query."""
        random, database = Random(case), SqlDatabase()
        relations: dict[str, Columns] = {}
        setup: list[str] = []
        with self._other.transaction(force_rollback=True):
            for table in ("t", "u"):
                columns = ", ".join(f"{name} {kind.value}{' NOT NULL' * (name == 'id')}" for name, kind in TABLE)
                rows = ", ".join(_row(random, number) for number in range(random.choice((1, 4, 8))))
                for statement in (
                    f"CREATE TABLE {table} ({columns}{random.choice(_KEYS)})",
                    f"INSERT INTO {table} VALUES {rows}",
                    f"CREATE INDEX {table}_0 ON {table} ({', '.join(name for name, _ in random.sample(TABLE, 2))})",
                ):
                    setup.append(f"{statement};")
                    database.execute(statement)
                    self._other.execute(statement)
                relations[table] = TABLE
            for _ in range(QUERIES_PER_CASE):
                query = PostgresQueryGenerator(random, relations).query()
                tally.statements += 1
                self._compare(query, database, setup, tally)

    def _compare(self, query: str, database: SqlDatabase, setup: Sequence[str], tally: Tally) -> None:
        expected, expected_error = self._ask(query)
        if expected_error[:5] in (_NOT_SUPPORTED, _TIMED_OUT):  # Some of these would run for hours here.
            tally.left_out["queries that PostgreSQL does not support or finish"] += 1
            return
        found: list[Row] = []
        error = ""
        try:
            with spilling(WORK_BYTES):
                found = database.rows(query)
        except InvariantViolation:
            raise
        except MyNodeError as raised:
            error = f"{raised.sqlstate}: {raised}"
        if error[:5] != expected_error[:5] and _OVERFLOW in (error[:5], expected_error[:5]):
            tally.left_out["overflows in only one of them"] += 1
        elif error[:5] != expected_error[:5] or _plain(found) != _plain(expected):
            here, there = error or bag(found), expected_error or bag(expected)
            raise Mismatch("\n".join([*setup, f"{query};", f"  here: {here}", f"  PostgreSQL: {there}"]))
        else:
            tally.checks["query refused by both" if error else "query"] += 1

    def _ask(self, query: str) -> tuple[list[Row], str]:
        try:
            with self._other.transaction():
                return self._other.execute(query).fetchall(), ""
        except psycopg.Error as error:
            return [], f"{error.sqlstate}: {error}"


def _row(random: Random, number: int) -> str:
    values = (
        random.randint(-3, 3),
        random.randint(-100, 100),
        f"'{random.choice(TEXTS)}'",
        random.randint(-8, 8) / 4,
        random.random() < 0.5,
    )
    return f"({number}, {', '.join('NULL' if random.random() < 0.2 else str(value) for value in values)})"


def _plain(rows: Sequence[Row]) -> object:
    return bag(tuple(tuple(value) if isinstance(value, list) else value for value in row) for row in rows)


@contextmanager
def own_postgres() -> Iterator[psycopg.Connection[Any] | None]:
    """A connection to a new server, which is stopped at the end; None if PostgreSQL is not installed."""
    installed = shutil.which("postgres")
    if installed is None:
        yield None
        return
    programs = Path(installed).resolve().parent
    user = "nobody" if os.getuid() == 0 else None  # PostgreSQL refuses to run as root.
    with TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        if user is not None:
            shutil.chown(folder, user)

        def run(program: str, *arguments: str) -> None:
            subprocess.run(
                [programs / program, "-D", f"{folder}/data", *arguments],
                check=True,
                stdout=subprocess.DEVNULL,
                user=user,
                cwd=folder,
            )

        run("initdb", "--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8", "--locale=C")
        options = f"-k {folder} -c listen_addresses= -c fsync=off -c jit=off -c statement_timeout=20s"
        run("pg_ctl", "-w", "-l", f"{folder}/log", "-o", options, "start")
        try:
            with psycopg.connect(host=folder, user="postgres", dbname="postgres", autocommit=True) as connection:
                yield connection
        finally:
            run("pg_ctl", "-m", "immediate", "stop")


def main(arguments: list[str]) -> int:
    with own_postgres() as connection:
        if connection is None:
            sys.stdout.write("no comparison with PostgreSQL: `postgres` is not installed\n")
            return 0
        return command(MODULE, "Compare SQL with PostgreSQL.", Comparison(connection).run_case, arguments)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
