"""FOR UPDATE, FOR SHARE and related clauses after a query, and LOCK TABLE."""

from __future__ import annotations

from typing import Final

from mynode.mvcc.locks import TABLE_MODES
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.names import parse_column, parse_relations

_MODE_WORDS: Final = tuple(f"{name} " for name in TABLE_MODES)


def parse_locking(cursor: Cursor) -> ast.Locking:
    """`FOR {UPDATE | NO KEY UPDATE | SHARE | KEY SHARE} [OF table, ...] [SKIP LOCKED | NOWAIT]`."""
    position = cursor.advance().position
    if cursor.accept("NO"):
        cursor.expect("KEY")
        cursor.expect("UPDATE")
        mode = "NO KEY UPDATE"
    elif cursor.accept("UPDATE"):
        mode = "UPDATE"
    else:
        mode = "KEY SHARE" if cursor.accept("KEY") else "SHARE"
        if cursor.token.value != "share":
            raise cursor.error("SHARE")
        cursor.advance()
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
    return ast.Locking(mode, tuple(tables), wait, position)


def parse_lock(cursor: Cursor) -> ast.LockTable:
    """`LOCK [TABLE] table, ... [IN mode MODE] [NOWAIT]`."""
    position = cursor.advance().position
    cursor.accept("TABLE")
    tables = parse_relations(cursor)
    mode = "ACCESS EXCLUSIVE"
    if cursor.accept("IN"):
        mode = ""
        while any(name.startswith(f"{mode} {cursor.token.text.upper()} ".lstrip()) for name in _MODE_WORDS):
            mode = f"{mode} {cursor.advance().text.upper()}".lstrip()
        if mode not in TABLE_MODES or cursor.token.value != "mode":
            raise cursor.error("MODE" if mode in TABLE_MODES else "a lock mode")
        cursor.advance()
    if is_nowait := cursor.token.value == "nowait":
        cursor.advance()
    return ast.LockTable(tables, mode, is_nowait, position)
