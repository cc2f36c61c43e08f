"""LISTEN, UNLISTEN and NOTIFY."""

from __future__ import annotations

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.tokens import STRING


def parse_listen(cursor: Cursor) -> ast.Listen:
    """`LISTEN channel`."""
    position = cursor.advance().position
    return ast.Listen(cursor.name("a channel").value, position)


def parse_unlisten(cursor: Cursor) -> ast.Unlisten:
    """`UNLISTEN * | channel`."""
    position = cursor.advance().position
    return ast.Unlisten(None if cursor.accept("*") else cursor.name("a channel").value, position)


def parse_notify(cursor: Cursor) -> ast.Notify:
    """`NOTIFY channel [, 'payload']`."""
    position = cursor.advance().position
    channel = cursor.name("a channel").value
    return ast.Notify(channel, cursor.expect(STRING).value if cursor.accept(",") else "", position)
