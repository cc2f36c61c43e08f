"""DECLARE, FETCH, MOVE and CLOSE."""

from __future__ import annotations

from typing import Final

from mynode.base.sql_errors import NumericOutOfRangeError
from mynode.sql.syntax import ast
from mynode.sql.syntax.ast import FetchFrom
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.queries import QUERY_STARTS, parse_query
from mynode.sql.syntax.tokens import INTEGER

_MAX_COUNT: Final = 2**63 - 1
_ONE: Final = {
    "next": (FetchFrom.HERE, 1),
    "prior": (FetchFrom.HERE_BACK, 1),
    "first": (FetchFrom.START, 1),
    "last": (FetchFrom.START, -1),
}
_COUNTED: Final = {
    "absolute": FetchFrom.START,
    "relative": FetchFrom.HERE_TO_ONE,
    "forward": FetchFrom.HERE,
    "backward": FetchFrom.HERE_BACK,
}


def parse_declare(cursor: Cursor) -> ast.DeclareCursor:
    """`DECLARE name [BINARY] [ASENSITIVE | INSENSITIVE] [[NO] SCROLL] CURSOR [{WITH | WITHOUT} HOLD] FOR query`."""
    position = cursor.advance().position
    name = cursor.name("a cursor name").value
    scrolls: bool | None = None
    while cursor.token.value != "cursor":
        word = cursor.token.value
        if word == "binary":
            raise cursor.unsupported("binary cursors are")
        if word == "no":
            cursor.advance()
        if cursor.token.value == "scroll":
            scrolls = word != "no"
        elif word not in ("insensitive", "asensitive"):
            raise cursor.error("CURSOR", "SCROLL", "NO SCROLL")
        cursor.advance()
    cursor.advance()
    holds = cursor.accept("WITH")
    if holds or cursor.accept("WITHOUT"):
        if cursor.token.value != "hold":
            raise cursor.error("HOLD")
        cursor.advance()
    cursor.expect("FOR")
    if cursor.symbol not in QUERY_STARTS:
        raise cursor.error("SELECT", "VALUES", "WITH")
    query_position = cursor.token.position
    return ast.DeclareCursor(name, scrolls, holds, parse_query(cursor), query_position, position)


def parse_fetch(cursor: Cursor) -> ast.Fetch:
    """`{FETCH | MOVE} [direction [FROM | IN]] name`."""
    token = cursor.advance()
    start, count = _parse_direction(cursor)
    if not cursor.accept("FROM"):
        cursor.accept("IN")
    name = cursor.name("a cursor name").value
    return ast.Fetch(name, start, count, token.value == "move", token.position)


def _parse_direction(cursor: Cursor) -> tuple[FetchFrom, int | None]:
    """`[NEXT | PRIOR | FIRST | LAST | ABSOLUTE n | RELATIVE n | n | ALL | {FORWARD | BACKWARD} [n | ALL]]`.

    A word at the end of the statement is the name of the cursor: `FETCH next` reads from the cursor `next`.
    """
    if cursor.accept("ALL"):
        return FetchFrom.HERE, None
    if cursor.symbol in (INTEGER, "-", "+"):
        return FetchFrom.HERE, _parse_count(cursor)
    word = cursor.token.value
    is_last = cursor.following.symbol in (";", "end of statement")
    if is_last or word not in _ONE | _COUNTED:
        return FetchFrom.HERE, 1
    cursor.advance()
    if word in _ONE:
        return _ONE[word]
    start = _COUNTED[word]
    if cursor.symbol in (INTEGER, "-", "+"):
        return start, _parse_count(cursor)
    if start in (FetchFrom.START, FetchFrom.HERE_TO_ONE):
        raise cursor.error("a number")
    return start, None if cursor.accept("ALL") else 1


def _parse_count(cursor: Cursor) -> int:
    sign = cursor.advance().symbol if cursor.symbol in ("-", "+") else ""
    token = cursor.expect(INTEGER)
    if len(token.value) > len(str(_MAX_COUNT)) or int(token.value) > _MAX_COUNT:
        raise NumericOutOfRangeError(
            f'value "{token.text[:40]}" is out of range for type bigint', position=token.position
        )
    return int(f"{sign}{token.value}")


def parse_close(cursor: Cursor) -> ast.CloseCursor:
    """`CLOSE name | ALL`."""
    position = cursor.advance().position
    return ast.CloseCursor(None if cursor.accept("ALL") else cursor.name("a cursor name").value, position)
