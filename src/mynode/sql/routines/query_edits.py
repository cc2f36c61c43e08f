"""Edits a stored query so that it keeps its columns when a name or a row type changes.

    mood is renamed to feeling      SELECT 'sad'::mood      SELECT 'sad'::feeling AS mood
    t gets a column                 SELECT (f()).*          SELECT (f()).a, (f()).b
    t.a is renamed to z             SELECT a FROM f()       SELECT f.z AS a FROM f()

The edits are made at the change, not at CREATE VIEW, so they also reach the views that older versions stored.
"""

from __future__ import annotations

from collections.abc import Iterator

from mynode.base.pausing import with_pauses
from mynode.relation.schema import Table
from mynode.sql.binding.column_names import implied_name
from mynode.sql.binding.notes import Notes
from mynode.sql.plan.expressions import ColumnValue, OuterValue, PlanColumn, walk
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import parse_stored
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.queries import parse_query
from mynode.values.types import SqlType


def with_column_names(text: str, original: str) -> str:
    """The text with an alias for each column that had another name in the original. The two differ only in names."""
    for item, old in with_pauses(zip(_items(parse_stored(text)), _items(parse_stored(original)), strict=True)):
        if item.alias is None and (name := implied_name(old.expression)) != implied_name(item.expression):
            written = _expression_at(text, item.position)
            text = _replaced(text, item.position, written, f"{written} AS {quoted(name)}")
    return text


class RowsOfTable:
    """The places where a bound query takes apart values of a table's row type.

    A row type has no identity, so rows with the same columns also count. The caller must check the edited texts.
    """

    def __init__(self, table: Table, text: str, tree: object, notes: Notes) -> None:
        self._table, self._text, self._tree, self._notes = table, text, tree, notes
        self._columns = set(self._columns_of_functions())

    def without_stars(self) -> str:
        """The text with `(row).a, (row).b` in place of `(row).*`."""
        text = self._text
        for item in with_pauses(_items(self._tree)):
            star = item.expression
            if isinstance(star, ast.Field) and star.name is None and item.alias is None and self._is_row(star.row):
                written = _expression_at(text, item.position)
                row, _, rest = written.rpartition("*")
                entries = ", ".join(row + quoted(column.name) + rest for column in self._table.columns)
                text = _replaced(text, item.position, written, entries)
        return text

    def following(self, new: Table) -> str:
        """The text for the changed table. A column that a new name could hide gets the name of its source."""
        text = self._text
        for position, name in with_pauses(sorted(dict(self._references(new)).items(), reverse=True)):
            text = _replaced(text, position, *name)
        return with_column_names(text, self._text)

    def _references(self, new: Table) -> Iterator[tuple[int, tuple[str, str]]]:
        """The positions of the names that must change, with their old and new texts."""
        old = {column.slot: column.name for column in self._table.columns}
        fresh = {column.name for column in new.columns if old.get(column.slot) != column.name}
        renamed = {old[each.slot]: each.name for each in new.columns if each.slot in old and each.name in fresh}
        for node in with_pauses(ast.walk(self._tree)):
            match node:
                case ast.Field(row, str() as name, _, at) if name in renamed and self._is_row(row):
                    yield at, (_cursor_at(self._text, at).token.text, quoted(renamed[name]))
                case ast.ColumnReference(table, name, at) if (column := self._column(node)) and column.source:
                    now = renamed.get(name, name) if column in self._columns else name
                    if now != name or (table is None and name in fresh):
                        yield at, (_name_at(self._text, at), f"{quoted(column.source)}.{quoted(now)}")

    def _column(self, node: ast.Expression) -> PlanColumn | None:
        value = self._notes.bound(node)
        return value.column if isinstance(value, ColumnValue | OuterValue) else None

    def _columns_of_functions(self) -> Iterator[PlanColumn]:
        """The columns without aliases of the functions in FROM that return such rows."""
        for node in with_pauses(ast.walk(self._tree)):
            if isinstance(node, ast.FunctionTable) and (source := self._notes.source(node)):
                results = filter(None, map(self._notes.result, node.calls))
                yield from source.columns[len(node.columns) :] if any(map(self._is_row_type, results)) else ()

    def _is_row_type(self, type_: SqlType) -> bool:
        return [name for name, _ in type_.fields] == [column.name for column in self._table.columns]

    def _is_row(self, node: ast.Expression) -> bool:
        if (value := self._notes.bound(node)) is None or not self._is_row_type(value.type):
            return False
        if not isinstance(node, ast.WholeRow | ast.ColumnReference) or self._column(node):
            return True
        # The row of a table or sub-query in FROM keeps the columns that it had; see `Binder.row_to_take_apart`.
        return any(isinstance(part, ColumnValue | OuterValue) and part.column in self._columns for part in walk(value))


def _items(tree: object) -> list[ast.SelectExpression]:
    """The items of all select lists, last first, so that an edit does not move those that remain."""
    items = {node.position: node for node in with_pauses(ast.walk(tree)) if isinstance(node, ast.SelectExpression)}
    return [items[position] for position in sorted(items, reverse=True)]


def _cursor_at(text: str, position: int) -> Cursor:
    cursor = Cursor(text, parse_query, parse_expression)
    cursor.skip_to(position - 1)
    return cursor


def _expression_at(text: str, position: int) -> str:
    parse_expression(cursor := _cursor_at(text, position))
    return cursor.text_since(position)


def _name_at(text: str, position: int) -> str:
    cursor = _cursor_at(text, position)
    cursor.advance()
    while cursor.accept("."):
        cursor.advance()
    return cursor.text_since(position)


def _replaced(text: str, position: int, old: str, new: str) -> str:
    """The spaces keep words apart, as in `SELECT"a"FROM`."""
    before, after = text[: position - 1], text[position - 1 + len(old) :]
    return before + " " * before[-1:].isalnum() + new + " " * after[:1].isalpha() + after
