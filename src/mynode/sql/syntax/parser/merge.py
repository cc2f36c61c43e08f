"""MERGE."""

from __future__ import annotations

from mynode.base.sql_errors import SqlSyntaxError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.dml import parse_overriding, parse_returning, parse_set
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.names import parse_changed_table, parse_columns
from mynode.sql.syntax.parser.queries import parse_insert_values
from mynode.sql.syntax.parser.sources import parse_sources


def parse_merge(cursor: Cursor) -> ast.Merge:
    """`MERGE INTO table [[AS] alias] USING source ON condition when ... [RETURNING ...]`."""
    position = cursor.advance().position
    cursor.expect("INTO")
    table = parse_changed_table(cursor)
    cursor.expect("USING")
    sources = parse_sources(cursor)
    cursor.expect("ON")
    condition = parse_expression(cursor)
    clauses = [_parse_when(cursor, table)]
    while cursor.symbol == "WHEN":
        clause = _parse_when(cursor, table)
        if any(each.match is clause.match and each.condition is None for each in clauses):
            raise SqlSyntaxError(
                "unreachable WHEN clause specified after unconditional WHEN clause", position=clause.position
            )
        clauses.append(clause)
    return ast.Merge(table, sources, condition, tuple(clauses), position, (), *parse_returning(cursor))


def _parse_when(cursor: Cursor, table: ast.NamedTable) -> ast.MergeClause:
    """`WHEN [NOT] MATCHED [BY {SOURCE | TARGET}] [AND condition] THEN action`."""
    position = cursor.token.position
    cursor.expect("WHEN")
    is_matched = not cursor.accept("NOT")
    if cursor.token.value != "matched":
        raise cursor.error("MATCHED")
    cursor.advance()
    by_source = not is_matched and cursor.accept("BY") and cursor.expect_word("SOURCE", "TARGET") == "SOURCE"
    condition = parse_expression(cursor) if cursor.accept("AND") else None
    cursor.expect("THEN")
    action: ast.Change | None = None
    if cursor.accept("DO"):
        cursor.expect("NOTHING")
    else:
        action = _parse_matched(cursor, table) if is_matched or by_source else _parse_insert(cursor, table)
    return ast.MergeClause(is_matched, condition, action, position, by_source)


def _parse_matched(cursor: Cursor, table: ast.NamedTable) -> ast.Update | ast.Delete:
    """`UPDATE SET column = value, ...` or `DELETE`."""
    position = cursor.token.position
    if cursor.accept("DELETE"):
        return ast.Delete(table, (), None, (), (), position)
    cursor.expect("UPDATE")
    return ast.Update(table, parse_set(cursor), (), None, (), (), position)


def _parse_insert(cursor: Cursor, table: ast.NamedTable) -> ast.Insert:
    """`INSERT [(columns)] [OVERRIDING ...] {VALUES (...) | DEFAULT VALUES}`."""
    position = cursor.token.position
    cursor.expect("INSERT")
    columns = parse_columns(cursor) if cursor.symbol == "(" else None
    overriding = parse_overriding(cursor) if cursor.accept("OVERRIDING") else None
    if columns is None and cursor.accept_words("DEFAULT", "VALUES"):
        return ast.Insert(table, None, overriding, ast.DefaultValues(position), None, (), (), position)
    if cursor.symbol != "VALUES":
        raise cursor.error("VALUES")
    given = parse_insert_values(cursor)
    if not isinstance(given, ast.Values):
        raise cursor.error("WHEN")
    if len(given.rows) > 1:
        raise SqlSyntaxError("MERGE inserts one row for each source row", position=given.position)
    return ast.Insert(table, columns, overriding, given, None, (), (), position)
