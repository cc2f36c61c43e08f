"""DISCARD, which connection pools send before another client gets the connection."""

from __future__ import annotations

from typing import Final

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor

_PARTS: Final = frozenset(("plans", "sequences", "temp", "temporary"))


def parse_discard(cursor: Cursor) -> ast.Discard:
    """`DISCARD ALL | PLANS | SEQUENCES | TEMP`."""
    position = cursor.advance().position
    if cursor.accept("ALL"):
        return ast.Discard("ALL", position)
    if cursor.token.value not in _PARTS:
        raise cursor.error("PLANS", "SEQUENCES", "TEMP")
    return ast.Discard(cursor.advance().value.upper().removesuffix("ORARY"), position)
