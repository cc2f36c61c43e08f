"""The system tables that show what the session itself keeps: its cursors and its prepared statements."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from mynode.session.cursors import Cursors
from mynode.sql.catalog.types import format_type
from mynode.sql.execution import prepared_calls
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse
from mynode.values.types import ObjectId, Row


def cursor_rows(cursors: Cursors) -> tuple[str, list[Row]]:
    """The columns and rows of `pg_cursors`. psycopg closes a cursor only if it finds it there."""
    return "name is_holdable is_binary is_scrollable", [
        (name, cursor.holds, False, cursor.scrolls is not False) for name, cursor in cursors.items() if name
    ]


def prepared_rows(
    of_sql: Mapping[str, str], of_driver: Iterable[tuple[str, str, tuple[int, ...]]]
) -> tuple[str, list[Row]]:
    """The columns and rows of `pg_prepared_statements`. For PREPARE, only the declared types are listed."""
    rows: list[Row] = [(name, text, _types(oids), False) for name, text, oids in of_driver]
    for name, text in of_sql.items():
        if isinstance(tree := parse(text), ast.Prepare):
            types = prepared_calls.declared_types(tree).values()
            rows.append((name, text, tuple(ObjectId((each.domain or each).oid, str(each)) for each in types), True))
    return "name statement parameter_types from_sql", rows


def _types(oids: Iterable[int]) -> tuple[ObjectId, ...]:
    return tuple(ObjectId(oid, format_type(oid, None).replace("???", str(oid))) for oid in oids)
