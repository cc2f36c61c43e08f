"""Parses CREATE, REFRESH, ALTER, DROP and COMMENT ON for materialized views."""

from __future__ import annotations

from typing import TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.sql_errors import FeatureNotSupportedError, SqlSyntaxError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.names import (
    parse_cascade,
    parse_columns,
    parse_table,
    parse_tables,
    skip_storage_parameters,
)
from mynode.sql.syntax.parser.queries import parse_query
from mynode.sql.syntax.tokens import END, STRING


class Create(Frozen):
    """`CREATE MATERIALIZED VIEW [IF NOT EXISTS] name [(columns)] ... AS query [WITH [NO] DATA]`."""

    view: ast.CreateView
    if_not_exists: bool
    with_data: bool


class Refresh(Frozen):
    """`REFRESH MATERIALIZED VIEW [CONCURRENTLY] name [WITH [NO] DATA]`."""

    name: ast.TableName
    concurrently: bool
    with_data: bool


class Alter(Frozen):
    """`ALTER MATERIALIZED VIEW [IF EXISTS] name ...`. `as_table` is the text of the same ALTER TABLE."""

    name: ast.TableName
    if_exists: bool
    as_table: str


class Comment(Frozen):
    """`COMMENT ON MATERIALIZED VIEW name IS text`."""

    name: ast.TableName
    text: str | None


Statement: TypeAlias = Create | Refresh | Alter | Comment | ast.DropTable


def command_of(text: str) -> str:
    """The command tag of an `ast.MaterializedStatement`."""
    verb = Cursor(text, parse_query, parse_expression).token.text.upper()
    return verb if verb == "COMMENT" else f"{verb} MATERIALIZED VIEW"


def parse_statement_text(text: str) -> Statement:
    """The syntax tree of an `ast.MaterializedStatement`. Raises `SqlError`."""
    cursor = Cursor(text, parse_query, parse_expression)
    if cursor.symbol == "EXPLAIN":
        raise cursor.unsupported("EXPLAIN of a statement about a materialized view is", "Explain its query.")
    verb = cursor.expect_word("CREATE", "REFRESH", "ALTER", "DROP", "COMMENT")
    if verb == "COMMENT":
        cursor.expect("ON")
    cursor.expect_word("MATERIALIZED")
    cursor.expect("VIEW")
    if verb == "ALTER":  # The blanks keep the positions in errors right.
        as_table = "ALTER TABLE".ljust(cursor.token.position - 1) + text[cursor.token.position - 1 :]
        if_exists = cursor.accept_words("IF", "EXISTS")
        return Alter(parse_table(cursor), if_exists, as_table)
    statement = {"CREATE": _create, "REFRESH": _refresh, "DROP": _drop, "COMMENT": _comment}[verb](cursor)
    while cursor.accept(";"):
        pass
    cursor.expect(END)
    return statement


def _create(cursor: Cursor) -> Statement:
    if_not_exists = cursor.accept_words("IF", "NOT", "EXISTS")
    name = parse_table(cursor)
    columns = parse_columns(cursor) if cursor.symbol == "(" else ()
    if cursor.accept("USING"):
        cursor.expect_word("HEAP")
    if cursor.accept("WITH"):
        skip_storage_parameters(cursor)
    if cursor.token.value == "tablespace":
        cursor.advance()
        cursor.expect_word("PG_DEFAULT")
    cursor.expect("AS")
    with cursor.without_parameters():
        query = parse_query(cursor)
    if cursor.as_of is not None:
        raise FeatureNotSupportedError("AS OF SYSTEM TIME is for queries only", position=cursor.as_of.position)
    if cursor.into is not None:
        raise SqlSyntaxError("SELECT ... INTO is not allowed here", position=cursor.into[1].position)
    view = ast.CreateView(name, False, columns, query, 1)
    return Create(view, if_not_exists, _with_data(cursor))


def _refresh(cursor: Cursor) -> Statement:
    concurrently = cursor.accept("CONCURRENTLY")
    return Refresh(parse_table(cursor), concurrently, _with_data(cursor))


def _with_data(cursor: Cursor) -> bool:
    if not cursor.accept("WITH"):
        return True
    has_none = cursor.accept("NO")
    cursor.expect_word("DATA")
    return not has_none


def _drop(cursor: Cursor) -> Statement:
    if_exists = cursor.accept_words("IF", "EXISTS")
    return ast.DropTable(parse_tables(cursor), if_exists, parse_cascade(cursor), 1, is_materialized=True)


def _comment(cursor: Cursor) -> Statement:
    name = parse_table(cursor)
    cursor.expect("IS")
    return Comment(name, None if cursor.accept("NULL") else cursor.expect(STRING).value or None)
