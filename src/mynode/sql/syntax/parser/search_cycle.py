"""SEARCH and CYCLE, which can follow a recursive WITH query."""

from __future__ import annotations

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor


def parse_search(cursor: Cursor) -> ast.Search | None:
    """`SEARCH {DEPTH | BREADTH} FIRST BY column, ... SET name`, if it is there."""
    if not _accept(cursor, "search"):
        return None
    breadth_first = _accept(cursor, "breadth")
    if not breadth_first and not _accept(cursor, "depth"):
        raise cursor.error("DEPTH", "BREADTH")
    cursor.expect("FIRST")
    cursor.expect("BY")
    by = _parse_names(cursor)
    cursor.expect("SET")
    return ast.Search(breadth_first, by, _parse_name(cursor))


def parse_cycle(cursor: Cursor) -> ast.Cycle | None:
    """`CYCLE column, ... SET mark [TO value DEFAULT value] USING path`, if it is there."""
    position = cursor.token.position
    if not _accept(cursor, "cycle"):
        return None
    columns = _parse_names(cursor)
    cursor.expect("SET")
    mark = _parse_name(cursor)
    value: ast.Expression = ast.BooleanLiteral(True, position)
    default: ast.Expression = ast.BooleanLiteral(False, position)
    if cursor.accept("TO"):
        value = cursor.expression_parser(cursor)
        cursor.expect("DEFAULT")
        default = cursor.expression_parser(cursor)
    cursor.expect("USING")
    return ast.Cycle(columns, mark, value, default, _parse_name(cursor))


def _accept(cursor: Cursor, word: str) -> bool:
    """Whether the current token was this word, which is an ordinary name elsewhere."""
    found = cursor.token.text.lower() == word
    if found:
        cursor.advance()
    return found


def _parse_names(cursor: Cursor) -> tuple[ast.Identifier, ...]:
    names = [_parse_name(cursor)]
    while cursor.accept(","):
        names.append(_parse_name(cursor))
    return tuple(names)


def _parse_name(cursor: Cursor) -> ast.Identifier:
    token = cursor.name("a column name")
    return ast.Identifier(token.value, token.position)
