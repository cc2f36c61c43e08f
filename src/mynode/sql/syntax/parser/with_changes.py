"""A WITH at the top level of a statement, which alone can contain changes of rows."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.dml import parse_delete, parse_insert, parse_update
from mynode.sql.syntax.parser.merge import parse_merge
from mynode.sql.syntax.parser.queries import parse_query, parse_with_changes

CHANGES: Final[Mapping[str, Callable[[Cursor], ast.Modifying]]] = {
    "INSERT": parse_insert,
    "UPDATE": parse_update,
    "DELETE": parse_delete,
    "MERGE": parse_merge,
}
"""By `first_word`."""


def first_word(cursor: Cursor) -> str:
    """The symbol with which a statement begins."""
    return "MERGE" if cursor.token.value == "merge" else cursor.symbol  # MERGE is not a keyword


def parse_with_statement(cursor: Cursor) -> ast.DataStatement:
    """`WITH ... {query | INSERT ... | UPDATE ... | DELETE ... | MERGE ...}`."""
    position = cursor.token.position
    tables = parse_with_changes(cursor, CHANGES)
    if (parse_change := CHANGES.get(first_word(cursor))) is None:
        return _query_after(tables, cursor, position)
    common_tables = tuple(table for table in tables if isinstance(table, ast.CommonTable))
    if len(common_tables) < len(tables):
        return ast.WithChanges(tables, parse_change(cursor), position)
    return replace(parse_change(cursor), common_tables=common_tables, position=position)


def parse_top_query(cursor: Cursor) -> ast.Query | ast.WithChanges:
    """The query of CREATE TABLE AS. It can be in parentheses."""
    position = cursor.token.position
    if cursor.symbol == "WITH":
        return _query_after(parse_with_changes(cursor, CHANGES), cursor, position)
    if not (cursor.symbol == "(" and cursor.following.symbol == "WITH"):
        return parse_query(cursor)
    cursor.advance()
    inner = parse_top_query(cursor)
    cursor.expect(")")
    return parse_query(cursor, inner) if isinstance(inner, ast.Query) else inner


def _query_after(
    tables: tuple[ast.CommonTable | ast.CommonChange, ...], cursor: Cursor, position: int
) -> ast.Query | ast.WithChanges:
    common_tables = tuple(table for table in tables if isinstance(table, ast.CommonTable))
    if len(common_tables) < len(tables):
        return ast.WithChanges(tables, parse_query(cursor), position)
    return replace(parse_query(cursor, common_tables=common_tables), position=position)
