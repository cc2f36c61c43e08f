"""ORDER BY, in queries and in the arguments of aggregates."""

from __future__ import annotations

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor


def parse_order_by(cursor: Cursor) -> tuple[ast.OrderItem, ...]:
    """`expression [ASC | DESC] [NULLS FIRST | LAST], ...` after ORDER BY."""
    items = [_parse_order_item(cursor)]
    while cursor.accept(","):
        items.append(_parse_order_item(cursor))
    return tuple(items)


def _parse_order_item(cursor: Cursor) -> ast.OrderItem:
    position = cursor.token.position
    expression = cursor.expression_parser(cursor)
    if cursor.symbol == "USING":
        cursor.advance()
        if cursor.symbol not in ("<", ">"):
            raise cursor.unsupported("ORDER BY ... USING with operators other than < and > is")
        return ast.OrderItem(expression, cursor.advance().symbol == ">", parse_direction(cursor)[1], position)
    return ast.OrderItem(expression, *parse_direction(cursor), position)


def parse_direction(cursor: Cursor) -> tuple[bool, bool | None]:
    """`[ASC | DESC] [NULLS FIRST | LAST]`. Returns whether it is DESC, and whether NULLs come first (None: default)."""
    descending = not cursor.accept("ASC") and cursor.accept("DESC")
    if not cursor.accept("NULLS"):
        return descending, None
    nulls_first = cursor.accept("FIRST")
    if not nulls_first:
        cursor.expect("LAST")
    return descending, nulls_first
