"""The columns that a bound definition reads, in a form that can be compared before and after a change of a table.

Plans cannot be compared instead: a new column changes all their ids, and a whole row is meant to change with its table.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import NamedTuple, TypeAlias

from mynode.base.pausing import with_pauses
from mynode.relation.schema import Table
from mynode.sql.binding.notes import Notes
from mynode.sql.binding.row_values import all_entries
from mynode.sql.plan.expressions import Case, ColumnValue, Expression, OuterValue, PlanColumn
from mynode.sql.syntax import ast
from mynode.values.types import UNKNOWN, SqlType, is_composite

Changes: TypeAlias = Sequence[tuple[Table, Table]]
"""Tables and views before and after a statement."""


class Read(NamedTuple):
    """A column, or an entry of a row value.

    Attributes:
        name: for an entry, its name in the row type, whatever its alias is.
        row: the names of all entries of that type; empty for other columns.
        source: the number of its item of FROM, and of its row in that item: `unnest(a, b)` has two. An alias would
            not do, because an outer query can have it too.
    """

    name: str
    type: SqlType = UNKNOWN
    row: tuple[str, ...] = ()
    source: tuple[int, int] | None = None
    has_alias: bool = False

    def fits(self, table: Table) -> bool:
        """Whether its row can be one of the table. Row types have no identity, and their entries can have aliases."""
        return len(self.row) >= len(table.columns) > 0 and self.row[len(table.columns) :] in ((), ("ordinality",))

    def is_same(self, new: Read, changes: Changes) -> bool:
        """Whether `new` is the same column after the changes."""
        if (self.source, self.type.oid, self.type.collation) != (new.source, new.type.oid, new.type.collation):
            return False
        slots = ((self.slot_in(was), new.slot_in(now)) for was, now in changes)
        return next((was == now for was, now in slots if None not in (was, now)), self.name == new.name)

    def slot_in(self, table: Table) -> int | None:
        """The slot of the table's column with the same name and place, if its row fits."""
        pairs = zip(self.row, table.columns, strict=False) if self.fits(table) else ()
        return next((column.slot for name, column in pairs if name == column.name == self.name), None)


class Reads:
    """What each node of a definition reads.

    Args:
        lost: the parts of the tree that an edit will remove.
        aliased: the items of FROM that an edit will give an alias for each column.
    """

    def __init__(
        self, text: str, tree: object, notes: Notes, lost: Sequence[object] = (), aliased: Sequence[object] = ()
    ) -> None:
        self.text, self.notes = text, notes
        skipped = {id(node) for part in lost for node in with_pauses(ast.walk(part))}
        self.nodes = [node for node in with_pauses(ast.walk(tree)) if id(node) not in skipped]
        self._columns: dict[PlanColumn, Read] = {}
        items = (node for node in self.nodes if isinstance(node, (ast.NamedTable, ast.DerivedTable, ast.FunctionTable)))
        for number, item in with_pauses(enumerate(items)):
            row = 0
            for ordinal, column in enumerate(source.columns if (source := notes.source(item)) else ()):
                read = _entry(*notes.entries[column]) if column in notes.entries else Read(column.name, column.type)
                row += column in notes.entries and notes.entries[column][1] == 0
                has_alias = ordinal < len(item.columns) or id(item) in map(id, aliased)
                self._columns[column] = read._replace(source=(number, row), has_alias=has_alias)

    def is_same(self, new: Reads, changes: Changes) -> bool:
        """Whether `new` reads the same columns after the changes. The two texts differ only in names."""
        was, now = list(self._all()), list(new._all())
        if list(map(len, was)) != list(map(len, now)):
            return False
        pairs = zip(chain(*was), chain(*now), strict=True)
        return all(read.is_same(other, changes) for read, other in with_pauses(pairs))

    def is_cast(self, row: ast.RowValue, table: Table) -> bool:
        """Whether the row is converted to a type with the table's column names."""
        names = [column.name for column in table.columns]
        return any([name for name, _ in each.type.fields] == names for each in self.notes.casts(row))

    def named_by(self, node: object) -> list[tuple[str, Read]]:
        """What a name or a `*` stands for, with the names that the text can use."""
        if isinstance(node, ast.ColumnReference):
            value = self.notes.bound(node)
            return [] if value is None else [(node.column, self._column(value) or Read("", value.type))]
        if (row := self.notes.row(node)) is None or not row.type.fields:
            return []
        is_source = not isinstance(node, ast.Field) or isinstance(node.row, (ast.ColumnReference, ast.WholeRow))
        if is_source and isinstance(row, Case):  # the optional side of an outer join
            ((_, row),) = row.branches
        entries = [
            (name, self._column(value) or _entry(row.type, ordinal))
            for ordinal, (name, value) in enumerate(all_entries(row, 0))
        ]
        if isinstance(node, ast.Field) and node.name is not None:  # A later column can have the name of an alias.
            return [each for each in entries if each[0] == node.name][:1]
        return entries

    def source_of(self, column: PlanColumn) -> tuple[int, int] | None:
        """The `Read.source` of a column."""
        return self._columns[column].source if column in self._columns else None

    def _column(self, value: Expression) -> Read | None:
        return self._columns.get(value.column) if isinstance(value, (ColumnValue, OuterValue)) else None

    def _all(self) -> Iterator[list[Read]]:
        notes = self.notes
        for node in with_pauses(self.nodes):
            match node:
                case ast.ColumnReference() | ast.Field() | ast.WholeRow() | ast.Star():
                    yield [read for _, read in self.named_by(node)]
                case ast.Join() if names := notes.join_columns(node):
                    yield list(map(Read, names))
                    yield [read for each, read in self._columns.items() if each.name in names and each in notes.columns]


def _entry(row: SqlType, ordinal: int) -> Read:
    name, type_ = row.fields[ordinal]
    if is_composite(row):  # `type_uses` protects its attributes.
        return Read("", type_)
    return Read(name, type_, tuple(each for each, _ in row.fields))
