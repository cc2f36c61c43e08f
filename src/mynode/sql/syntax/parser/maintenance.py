"""COMMENT ON, VACUUM, ANALYZE and REINDEX."""

from __future__ import annotations

from typing import Final

from mynode.base.sql_errors import FeatureNotSupportedError, SqlSyntaxError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.names import parse_columns, parse_large_object, parse_table
from mynode.sql.syntax.parser.refused import (
    AboutExtensions,
    AboutMaterialized,
    AboutPolicies,
    AboutPublications,
    AboutRoutines,
    WithoutEffect,
)
from mynode.sql.syntax.tokens import END, STRING

_COMMENTED: Final = {kind.value: kind for kind in ast.Commented}
_OF_ANALYZE: Final = frozenset(("verbose", "skip_locked", "buffer_usage_limit", "automatic"))
_OF_VACUUM: Final = _OF_ANALYZE | {
    "full", "freeze", "analyze", "analyse", "disable_page_skipping", "index_cleanup", "truncate", "parallel",
    "process_main", "process_toast", "skip_database_stats", "only_database_stats",
}  # fmt: skip


def parse_comment(cursor: Cursor) -> ast.CommentOn | ast.CommentOnRole | ast.CommentOnDatabase:
    """`COMMENT ON {kind name | COLUMN table.column | CONSTRAINT name ON [DOMAIN] name} IS {'text' | NULL}`."""
    position = cursor.advance().position
    cursor.expect("ON")
    kind = _COMMENTED.get(cursor.token.value.upper())
    if cursor.token.value in ("function", "procedure", "aggregate", "routine", "trigger", "operator", "cast"):
        raise AboutRoutines
    if cursor.token.value in ("extension", "collation", "text"):
        raise AboutExtensions
    if cursor.token.value == "materialized":
        raise AboutMaterialized
    if cursor.token.value == "publication":
        raise AboutPublications
    if cursor.token.value == "policy":
        raise AboutPolicies
    if cursor.token.value == "statistics":  # CREATE STATISTICS has no effect either.
        raise WithoutEffect("COMMENT")
    if cursor.token.value in ("role", "database"):
        shared = ast.CommentOnRole if cursor.advance().value == "role" else ast.CommentOnDatabase
        name = cursor.name("a name")
        return shared(ast.Identifier(name.value, name.position), _parse_text(cursor), position)
    if kind is None:
        raise cursor.unsupported(f"COMMENT ON {cursor.token.text.upper()} is", "Leave the comment out.")
    cursor.advance()
    part = None
    if kind is ast.Commented.CONSTRAINT:
        name = cursor.name("a constraint name")
        part = ast.Identifier(name.value, name.position)
        cursor.expect("ON")
        relation = parse_table(cursor)
        if (relation.schema, relation.name) == (None, "domain") and cursor.symbol != "IS":
            kind, relation = ast.Commented.DOMAIN_CONSTRAINT, parse_table(cursor)
    elif kind is ast.Commented.LARGE_OBJECT:
        cursor.expect_word("OBJECT")
        relation = parse_large_object(cursor)
    elif kind is ast.Commented.COLUMN:
        relation, part = parse_qualified_column(cursor)
    else:
        relation = parse_table(cursor)
    return ast.CommentOn(kind, relation, part, _parse_text(cursor), position)


def _parse_text(cursor: Cursor) -> str | None:
    cursor.expect("IS")
    return None if cursor.accept("NULL") else cursor.expect(STRING).value or None


def parse_qualified_column(cursor: Cursor) -> tuple[ast.TableName, ast.Identifier]:
    """`[schema.]table.column`."""
    names = [cursor.name("a table name")]
    while cursor.symbol == "." and len(names) < 3:
        cursor.advance()
        names.append(cursor.word("a name"))
    if len(names) == 1:
        raise cursor.error(".")
    schema = names[0].value if len(names) == 3 else None
    table, column = names[-2:]
    return ast.TableName(schema, table.value, names[0].position), ast.Identifier(column.value, column.position)


def parse_maintenance(cursor: Cursor) -> ast.Maintain:
    """`VACUUM | ANALYZE [(options) | words] [table [(columns)], ...]`."""
    token = cursor.advance()
    command = "VACUUM" if token.value == "vacuum" else "ANALYZE"
    options = _parse_options(cursor, command)
    tables: list[ast.TableName] = []
    columns: list[tuple[ast.Identifier, ...]] = []
    while cursor.accept("ONLY") or cursor.at_name():
        tables.append(parse_table(cursor))
        columns.append(parse_columns(cursor) if cursor.symbol == "(" else ())
        if not cursor.accept(","):
            break
    analyzes = command == "ANALYZE" or not options.isdisjoint(("analyze", "analyse"))
    if any(columns) and not analyzes:
        raise FeatureNotSupportedError("ANALYZE option must be specified when a column list is provided")
    analyzed = tuple(columns) if analyzes else None
    is_full = command == "VACUUM" and "full" in options
    return ast.Maintain(command, tuple(tables), token.position, analyzed, "automatic" in options, is_full)


def _parse_options(cursor: Cursor, command: str) -> set[str]:
    """`(option [value], ...)`, or some words without parentheses. Returns the options that are on."""
    options = set()
    if cursor.accept("("):
        while True:
            token = cursor.advance()
            if (name := token.value) not in (_OF_VACUUM if command == "VACUUM" else _OF_ANALYZE):
                raise SqlSyntaxError(f'unrecognized {command} option "{name}"', position=token.position)
            if cursor.symbol in (",", ")", END) or cursor.advance().value.lower() not in ("false", "off", "0"):
                options.add(name)
            if not cursor.accept(","):
                break
        cursor.expect(")")
    while cursor.symbol in _OPTIONS:
        options.add(cursor.advance().value)
    return options


def parse_reindex(cursor: Cursor) -> ast.Reindex:
    """`REINDEX [(options)] {INDEX | TABLE | SCHEMA | DATABASE | SYSTEM} [CONCURRENTLY] name`.

    An empty name stands for the session's database.
    """
    position = cursor.advance().position
    is_concurrent = False
    if cursor.accept("("):
        while cursor.symbol not in (")", END):
            if cursor.advance().value == "concurrently":
                is_concurrent = str(cursor.token.value).lower() not in ("false", "off", "0")
        cursor.expect(")")
    kind = cursor.token.value
    if kind not in ("index", "table", "schema", "database", "system"):
        raise cursor.error("INDEX", "TABLE", "SCHEMA", "DATABASE", "SYSTEM")
    cursor.advance()
    is_concurrent |= bool(cursor.accept("CONCURRENTLY"))
    is_own = kind in ("database", "system") and cursor.symbol in (";", END)
    return ast.Reindex(
        kind, ast.TableName(None, "", position) if is_own else parse_table(cursor), position, is_concurrent
    )


_OPTIONS: Final = frozenset({"FULL", "FREEZE", "VERBOSE", "ANALYZE", "ANALYSE"})
