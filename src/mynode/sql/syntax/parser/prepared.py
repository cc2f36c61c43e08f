"""EXECUTE, which is a statement and can also be the query of CREATE TABLE AS."""

from __future__ import annotations

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.names import parse_list


def parse_execute(cursor: Cursor) -> ast.Execute:
    """`EXECUTE name [(argument, ...)]`."""
    position = cursor.advance().position
    name = cursor.name("a statement name").value
    arguments = parse_list(cursor, parse_expression) if cursor.accept("(") else ()
    return ast.Execute(name, arguments, position)
