"""Adds the offset to constants from the time when every session was in UTC: `'2026-01-01 12:00+00'`.

Only constants in ISO form are changed, and only where the record itself shows that they have a time zone.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_stored_expression, parse_stored_query
from mynode.upgrade.text_edits import Edits, with_parents

_WITHOUT_OFFSET: Final = re.compile(r"\d{4}-\d\d-\d\d([ T]\d\d?:\d\d(?::\d\d(?:\.\d+)?)?)?", re.ASCII)


def with_utc_times(
    text: str, *, is_query: bool = False, is_zoned: bool = False, zoned_columns: Collection[str] = ()
) -> str:
    """The text of an expression or query. `is_zoned` says that its value is a TIMESTAMPTZ, like `zoned_columns`."""
    edits = Edits(text)
    for parent, node in with_parents(parse_stored_query(text) if is_query else parse_stored_expression(text)):
        if not (isinstance(node, ast.StringLiteral) and (found := _WITHOUT_OFFSET.fullmatch(node.value))):
            continue
        if is_zoned if parent is None else _is_zoned_in(parent, zoned_columns):
            edits.replace(node.position, f"'{node.value}{'' if found[1] else ' 00:00'}+00'")
    return edits.result()


def _is_zoned_in(parent: object, zoned_columns: Collection[str]) -> bool:
    match parent:
        case ast.Cast():
            return parent.type.name.lower() in ("timestamptz", "timestamp with time zone")
        case ast.Binary(ast.BinaryOperator.CONCATENATE):
            return False
        case ast.Binary() | ast.Between() | ast.InList():
            columns = [part.column for part in ast.parts(parent) if isinstance(part, ast.ColumnReference)]
            return any(column in zoned_columns for column in columns)
    return False
