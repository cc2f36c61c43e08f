"""Work on a database with 200 tables."""

from __future__ import annotations

from typing import Final

from benches import servers
from benches.everyday.system import System

_TABLES: Final = 200


def migrate(db: System) -> None:
    """Create and alter the tables, each in a transaction."""
    db.execute("CREATE DATABASE migrated")
    with db.session("migrated"):
        with db.timed():
            _create_tables(db)
        db.ask("SELECT count(*) FROM pg_indexes WHERE schemaname = 'public'")
    db.execute("DROP DATABASE migrated")


def dump(db: System) -> None:
    """pg_dump."""
    db.need(_application)
    with db.timed():
        output = servers.run("pg_dump", "--no-owner", db.url("application"))
    db.answer(sorted(line for line in output.splitlines() if line.startswith(("CREATE", "COPY", "    ADD"))))


def introspect(db: System) -> None:
    """The columns and keys of single tables, as frameworks ask for them."""
    db.need(_application)
    columns = """SELECT column_name::text, data_type::text, is_nullable::text FROM information_schema.columns
                 WHERE table_schema = 'public' AND table_name = %s ORDER BY ordinal_position"""
    constraints = """SELECT conname::text, pg_get_constraintdef(c.oid) FROM pg_constraint c
                     JOIN pg_class t ON t.oid = c.conrelid WHERE t.relname = %s AND contype <> 'n' ORDER BY 1"""
    with db.session("application"), db.timed():
        for _ in range(40):
            table = f"t{db.random.randrange(db.size(_TABLES))}"
            db.ask(columns, table)
            db.ask(constraints, table)


def copy_database(db: System) -> None:
    """As test suites do for each test."""
    db.need(_application)
    with db.timed():
        db.execute("CREATE DATABASE copied TEMPLATE application", "DROP DATABASE copied")


def _create_tables(db: System) -> None:
    for number in range(db.size(_TABLES)):
        with db.connection.transaction():
            db.execute(
                f"""CREATE TABLE t{number} (id bigserial PRIMARY KEY, name varchar(100) NOT NULL UNIQUE,
                    amount numeric(12, 2) CHECK (amount >= 0), created timestamptz NOT NULL DEFAULT now())""",
                f"ALTER TABLE t{number} ADD COLUMN parent_id bigint REFERENCES t{number // 2}",
                f"CREATE INDEX t{number}_parent ON t{number} (parent_id)",
            )


def _application(db: System) -> None:
    db.execute("CREATE DATABASE application")
    with db.session("application"):
        _create_tables(db)
        db.execute("ANALYZE")
