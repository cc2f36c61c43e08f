"""EXECUTE, which is a statement and can also be the query of CREATE TABLE AS."""

from __future__ import annotations

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression


def parse_execute(cursor: Cursor) -> ast.Execute:
    """`EXECUTE name [(argument, ...)]`."""
    position = cursor.advance().position
    name = cursor.name("a statement name").value
    arguments: list[ast.Expression] = []
    if cursor.accept("("):
        arguments.append(parse_expression(cursor))
        while cursor.accept(","):
            arguments.append(parse_expression(cursor))
        cursor.expect(")")
    return ast.Execute(name, tuple(arguments), position)
