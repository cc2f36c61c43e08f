"""Each statement in `privileges.sql` needs the same privileges as in PostgreSQL.

There is one role for each privilege, which has all the others. The comment after a statement lists the privileges
without which PostgreSQL 15 refuses it, or `never` if all of them together are not enough. To write the comments anew:

    python -m tests.postgresql.test_privileges 'host=localhost user=postgres'
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

import psycopg

from tests.support.sql_sessions import SessionDatabase

Run = Callable[[str], str | None]
"""Runs a statement, and returns the SQLSTATE of its error."""

FILE: Final = Path(__file__).with_name("privileges.sql")
OBJECTS: Final = """
    CREATE SCHEMA s; CREATE TABLE s.t (id INT PRIMARY KEY, a INT); CREATE INDEX i ON s.t (a);
    INSERT INTO s.t VALUES (1, 1); CREATE VIEW v AS SELECT * FROM s.t; CREATE SEQUENCE s.q;
    CREATE TABLE counted (id SERIAL, b INT GENERATED ALWAYS AS IDENTITY); GRANT INSERT ON counted TO PUBLIC;
    GRANT USAGE ON SEQUENCE counted_id_seq TO PUBLIC; CREATE TYPE s.mood AS ENUM ('sad'); CREATE DOMAIN s.d AS INT;
    CREATE SEQUENCE closed; CREATE ROLE crew; CREATE ROLE other; CREATE SCHEMA own AUTHORIZATION crew;
    REVOKE TEMP ON DATABASE postgres FROM PUBLIC; SET ROLE crew; CREATE TABLE own.o (id INT PRIMARY KEY, b INT);
    INSERT INTO own.o VALUES (1, 1), (2, 2); CREATE SEQUENCE own.p; CREATE VIEW own.w AS SELECT 1 AS a; RESET ROLE"""
PRIVILEGES: Final = {
    **{name: f"{name} ON s.t" for name in ("select", "insert", "update", "delete", "truncate", "references")},
    "view": "SELECT ON v",
    "usage": "USAGE ON SCHEMA s",
    "create": "CREATE ON SCHEMA s",
    "temp": "TEMP ON DATABASE postgres",
    "sequence_select": "SELECT ON SEQUENCE s.q",
    "sequence_update": "UPDATE ON SEQUENCE s.q",
    "sequence_usage": "USAGE ON SEQUENCE s.q",
}


def lines_with_needs(run: Run) -> Iterator[str]:
    def refuses(missing: str, statements: str) -> bool:
        run("SAVEPOINT trial")
        error = next(filter(None, map(run, [f"SET ROLE without_{missing}", *statements.split(";")])), None)
        run("ROLLBACK TO trial")
        assert error in (None, "42501"), (statements, error)
        return error is not None

    for line in FILE.read_text().splitlines():
        sql = line.partition("; --")[0]
        needs = ["never"] if refuses("nothing", sql) else [name for name in PRIVILEGES if refuses(name, sql)]
        yield " ".join([f"{sql}; --", *needs])


def set_up(run: Run) -> None:
    statements = OBJECTS.split(";")
    for missing in ("nothing", *PRIVILEGES):
        statements.append(f"CREATE ROLE without_{missing} IN ROLE crew")
        statements += [f"GRANT {what} TO without_{missing}" for name, what in PRIVILEGES.items() if name != missing]
    for sql in statements:
        assert run(sql) is None, sql


def test_statements_need_the_same_privileges_as_in_postgresql() -> None:
    session = SessionDatabase().session()
    session.execute("SET database = postgres")

    def run(sql: str) -> str | None:
        error = session.answer(sql).error
        return None if error is None else error.sqlstate

    set_up(run)
    run("BEGIN")
    assert list(lines_with_needs(run)) == FILE.read_text().splitlines()


def ask_postgresql(server: str) -> None:
    with psycopg.connect(server, dbname="postgres", prepare_threshold=None) as connection:

        def run(sql: str) -> str | None:
            try:
                connection.execute(sql)
            except psycopg.Error as error:
                return error.sqlstate
            return None

        set_up(run)
        FILE.write_text("".join(f"{line}\n" for line in lines_with_needs(run)))
        connection.rollback()


if __name__ == "__main__":
    ask_postgresql(sys.argv[1])
