"""FOR UPDATE, FOR SHARE and related clauses after a query."""

from __future__ import annotations

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.names import parse_column


def parse_locking(cursor: Cursor) -> ast.Locking:
    """`FOR {UPDATE | NO KEY UPDATE | SHARE | KEY SHARE} [OF table, ...] [SKIP LOCKED | NOWAIT]`."""
    position = cursor.advance().position
    is_weaker = cursor.accept("NO")
    if is_weaker or cursor.symbol == "KEY":
        cursor.expect("KEY")
    is_shared = not is_weaker and cursor.token.value == "share"
    if is_shared:
        cursor.advance()
    elif not cursor.accept("UPDATE"):
        raise cursor.error("SHARE")
    tables: list[ast.Identifier] = []
    if cursor.token.value == "of":
        cursor.advance()
        tables.append(parse_column(cursor))
        while cursor.accept(","):
            tables.append(parse_column(cursor))
    wait = ast.LockWait.WAIT
    if cursor.token.value == "nowait":
        cursor.advance()
        wait = ast.LockWait.NOWAIT
    elif cursor.token.value == "skip":
        cursor.advance()
        if cursor.token.value != "locked":
            raise cursor.error("LOCKED")
        cursor.advance()
        wait = ast.LockWait.SKIP
    return ast.Locking(is_shared, tuple(tables), wait, position)
