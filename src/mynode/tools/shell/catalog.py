"""Tables, columns and constraints, queried in SQL, for the command `\\d` and for completion."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from mynode.base.identifiers import read_identifier
from mynode.base.own_settings import EQUALS
from mynode.client.result import Result
from mynode.client.session import Session
from mynode.sql.syntax.keywords import quoted

MAX_TABLES_COMPLETED = 200
"""Completion knows the columns of this many tables at most, since each table takes a statement."""


_LAST_NAME = re.compile(r'(?:"(?:[^"]|"")+"|[^\s".;]+)$')
_REST = (
    f"""SELECT column_name, CASE
        WHEN is_identity {EQUALS} 'YES' THEN pg_catalog.format('GENERATED %s AS IDENTITY', identity_generation)
        ELSE coalesce(column_default, pg_catalog.format('GENERATED ALWAYS AS (%s) STORED', generation_expression)) END
    FROM information_schema.columns WHERE table_name {EQUALS} ?
    AND (is_identity {EQUALS} 'YES' OR column_default IS NOT NULL OR is_generated {EQUALS} 'ALWAYS')
    ORDER BY ordinal_position""",
    f"""SELECT conname, pg_catalog.pg_get_constraintdef(c.oid, true)
    FROM pg_catalog.pg_constraint AS c JOIN pg_catalog.pg_class AS t ON t.oid {EQUALS} conrelid
    WHERE contype {EQUALS} 'c' AND relname {EQUALS} ? ORDER BY 1""",
    f"""SELECT r.constraint_name, pg_catalog.string_agg(k.column_name, ', ' ORDER BY k.ordinal_position),
        (SELECT pg_catalog.min(u.table_name) FROM information_schema.constraint_column_usage AS u
        WHERE u.constraint_name {EQUALS} r.constraint_name),
        pg_catalog.format('ON DELETE %s ON UPDATE %s', delete_rule, update_rule)
    FROM information_schema.referential_constraints AS r
    JOIN information_schema.key_column_usage AS k ON k.constraint_name {EQUALS} r.constraint_name
    WHERE k.table_name {EQUALS} ? GROUP BY r.constraint_name, delete_rule, update_rule ORDER BY 1""",
    f"""SELECT pg_catalog.pg_get_viewdef(oid, true) FROM pg_catalog.pg_class
    WHERE relkind {EQUALS} 'v' AND relname {EQUALS} ?""",
)
"""The queries of `describe_rest`, each with a table's name as its parameter."""


@dataclass(frozen=True, slots=True)
class Names:
    """The columns of each table, by the table's name."""

    columns: dict[str, tuple[str, ...]] = field(default_factory=dict)

    @property
    def tables(self) -> tuple[str, ...]:
        """The names of all tables."""
        return tuple(self.columns)


async def list_tables(session: Session) -> Result:
    """One row for each table, beginning with its name."""
    return await session.execute("SHOW TABLES")


async def describe_table(session: Session, table: str) -> Result:
    """One row for each column, beginning with its name. `table` is written as in SQL, with quotes where needed."""
    return await session.execute(f"SHOW COLUMNS FROM {table}")


async def describe_indexes(session: Session, table: str) -> list[str]:
    """One line for each index, such as `"city_pkey" PRIMARY KEY (id)`; none for a view."""
    lines: list[str] = []
    for name, kind, columns, is_ready in (await session.execute(f"SHOW INDEXES FROM {table}")).rows:
        words = [f'"{name!s}"', *([] if kind is None else [str(kind)]), f"({columns!s})"]
        lines.append(" ".join(words if is_ready else [*words, "half-built"]))
    return lines


async def describe_rest(session: Session, table: str) -> dict[str, list[str]]:
    """Lines about defaults, constraints and a view's query, by heading. Empty sections are left out."""
    values = (_bare_name(table),)
    defaults, checks, references, queries = [(await session.execute(query, values)).rows for query in _REST]
    found = {
        "Defaults:": [f"{quoted(str(name))}: {default!s}" for name, default in defaults],
        "Check constraints:": [f'"{name!s}" {condition!s}' for name, condition in checks],
        "Foreign keys:": [
            f'"{name!s}" FOREIGN KEY ({columns!s}) REFERENCES {quoted(str(other))} {actions!s}'
            for name, columns, other, actions in references
        ],
        "View:": [line for (query,) in queries for line in str(query).splitlines()],
    }
    return {heading: lines for heading, lines in found.items() if lines}


def _bare_name(table: str) -> str:
    """The table's name without schema and quotes: `public."My table"` becomes `My table`, and `CITY` becomes `city`."""
    found = _LAST_NAME.search(table)
    if found is None:
        return table
    return read_identifier(found[0])


async def load_names(session: Session) -> Names:
    """The names of all tables and their columns, quoted for SQL where needed."""
    tables = [quoted(str(row[0])) for row in (await list_tables(session)).rows]
    columns: dict[str, tuple[str, ...]] = {}
    for table in tables[:MAX_TABLES_COMPLETED]:
        rows = (await describe_table(session, table)).rows
        columns[table] = tuple(quoted(str(row[0])) for row in rows)
    return Names(columns)
