"""MERGE, which becomes one statement for each of its WHEN clauses. All of them see the tables as they were before.

    MERGE INTO stock AS t USING delivery AS s ON t.id = s.id
    WHEN MATCHED AND s.pieces = 0 THEN DELETE
    WHEN MATCHED THEN UPDATE SET pieces = t.pieces + s.pieces
    WHEN NOT MATCHED THEN INSERT (id, pieces) VALUES (s.id, s.pieces)

means

    DELETE FROM stock AS t USING delivery AS s WHERE t.id = s.id AND s.pieces = 0
    UPDATE stock AS t SET pieces = t.pieces + s.pieces FROM delivery AS s
        WHERE t.id = s.id AND (s.pieces = 0) IS NOT TRUE
    INSERT INTO stock (id, pieces) SELECT s.id, s.pieces FROM delivery AS s
        WHERE NOT EXISTS (SELECT FROM stock AS t WHERE t.id = s.id)

Each AND here keeps its order, so a condition is computed only for the rows that reach its WHEN. However the clauses are
written, rows are deleted first and inserted last, so that a unique value that one clause frees is free for the others.
"""

from __future__ import annotations

from collections.abc import Sequence

from mynode.base.sql_errors import FeatureNotSupportedError, SqlSyntaxError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.dml import parse_overriding, parse_set
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.names import parse_changed_table, parse_columns
from mynode.sql.syntax.parser.queries import parse_insert_values
from mynode.sql.syntax.parser.sources import parse_sources


def parse_merge(cursor: Cursor, common_tables: tuple[ast.CommonTable, ...] = ()) -> ast.Merge:
    """`MERGE INTO table [[AS] alias] USING source ON condition when ...`."""
    position = cursor.advance().position
    cursor.expect("INTO")
    table = parse_changed_table(cursor)
    cursor.expect("USING")
    sources = parse_sources(cursor)
    match sources:
        case [ast.DerivedTable(query, alias, columns)]:  # As a part of WITH, a volatile query runs only once.
            name = ast.TableName(None, "*SOURCE*", position)
            common_tables += (ast.CommonTable(name.name, (), query, None, position),)
            sources = (ast.NamedTable(name, alias, columns, position),)
    cursor.expect("ON")
    merging = _Merging(table, sources, parse_expression(cursor))
    merging.parse_when(cursor)
    while cursor.symbol == "WHEN":
        merging.parse_when(cursor)
    changes = sorted(merging.changes, key=lambda change: (ast.Delete, ast.Update, ast.Insert).index(type(change)))
    return ast.Merge(table, tuple(changes) or (merging.nothing(),), position, common_tables)


class _Merging:
    """Collects the statements for the WHEN clauses.

    `_earlier` holds the earlier conditions, separately for MATCHED and NOT MATCHED; None means unconditional.
    """

    __slots__ = ("_earlier", "_on", "_sources", "_table", "changes")

    def __init__(
        self,
        table: ast.NamedTable,
        sources: tuple[ast.TableReference, ...],
        condition: ast.Expression,
    ) -> None:
        self.changes: list[ast.Change] = []
        self._table = table
        self._sources = sources
        self._on = condition
        self._earlier: dict[bool, list[ast.Expression | None]] = {True: [], False: []}

    def parse_when(self, cursor: Cursor) -> None:
        """`WHEN [NOT] MATCHED [AND condition] THEN action`."""
        position = cursor.token.position
        cursor.expect("WHEN")
        is_matched = not cursor.accept("NOT")
        if cursor.token.value != "matched":
            raise cursor.error("MATCHED")
        cursor.advance()
        condition = parse_expression(cursor) if cursor.accept("AND") else None
        cursor.expect("THEN")
        earlier = self._earlier[is_matched]
        if None in earlier:
            raise SqlSyntaxError("unreachable WHEN clause specified after unconditional WHEN clause", position=position)
        tests: list[ast.Expression] = [
            ast.IsTruth(clause, True, True, position) for clause in earlier if clause is not None
        ]
        tests += [] if condition is None else [condition]
        earlier.append(condition)
        if cursor.accept("DO"):
            cursor.expect("NOTHING")
        elif is_matched:
            self.changes.append(self._parse_matched(cursor, _all([self._on, *tests], position)))
        else:
            self.changes.append(self._parse_insert(cursor, tests))

    def nothing(self) -> ast.Delete:
        """A change that affects no rows, so that names are checked even in a MERGE that has only DO NOTHING."""
        position = self._table.position
        never = ast.BooleanLiteral(False, position)
        return ast.Delete(self._table, self._sources, _all([self._on, never], position), (), (), position)

    def _parse_matched(self, cursor: Cursor, where: ast.Expression) -> ast.Change:
        """`UPDATE SET column = value, ...` or `DELETE`."""
        position = cursor.token.position
        if cursor.accept("DELETE"):
            return ast.Delete(self._table, self._sources, where, (), (), position)
        cursor.expect("UPDATE")
        return ast.Update(self._table, parse_set(cursor), self._sources, where, (), (), position)

    def _parse_insert(self, cursor: Cursor, tests: list[ast.Expression]) -> ast.Insert:
        """`INSERT [(columns)] [OVERRIDING ...] {VALUES (...) | DEFAULT VALUES}`."""
        position = cursor.token.position
        cursor.expect("INSERT")
        columns = parse_columns(cursor) if cursor.symbol == "(" else None
        overriding = parse_overriding(cursor) if cursor.accept("OVERRIDING") else None
        if cursor.accept_words("DEFAULT", "VALUES"):
            columns, values = (), list[ast.Expression]()
        else:
            if cursor.symbol != "VALUES":
                raise cursor.error("VALUES")
            given = parse_insert_values(cursor)
            if not isinstance(given, ast.Values):
                raise cursor.error("WHEN")
            columns, values = _without_defaults(columns, given)
        found = ast.Select((), (self._table,), self._on, (), None, False, position)
        is_missing = ast.Unary(ast.UnaryOperator.NOT, ast.Exists(_query(found), position), position)
        items = tuple(ast.SelectExpression(value, None, value.position) for value in values)
        rows = ast.Select(items, self._sources, _all([is_missing, *tests], position), (), None, False, position)
        target = ast.NamedTable(self._table.table, None, (), self._table.position)
        return ast.Insert(target, columns, overriding, _query(rows), None, (), (), position)


def _without_defaults(
    columns: tuple[ast.Identifier, ...] | None, given: ast.Values
) -> tuple[tuple[ast.Identifier, ...] | None, list[ast.Expression]]:
    """The columns and their values, except DEFAULT values: an omitted column gets its default anyway."""
    if len(given.rows) > 1:
        raise SqlSyntaxError("MERGE inserts one row for each source row", position=given.position)
    (row,) = given.rows
    values = [value for value in row if not isinstance(value, ast.Default)]
    if len(values) < len(row):
        if columns is None:
            raise FeatureNotSupportedError(
                "DEFAULT in a MERGE without a list of columns is not supported",
                position=given.position,
                hint="Name the columns that get values: INSERT (a, b) VALUES (1, 2).",
            )
        if len(columns) != len(row):
            raise SqlSyntaxError(
                "INSERT has different numbers of target columns and expressions", position=given.position
            )
        columns = tuple(
            column for column, value in zip(columns, row, strict=True) if not isinstance(value, ast.Default)
        )
    return columns, values


def _all(conditions: Sequence[ast.Expression], position: int) -> ast.Expression:
    if len(conditions) == 1:
        return conditions[0]
    return ast.Logical(ast.LogicalOperator.AND, tuple(conditions), position, in_order=True)


def _query(select: ast.Select) -> ast.Query:
    return ast.Query(select, (), None, None, (), select.position)
