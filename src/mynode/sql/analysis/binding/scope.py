"""Scopes: the tables and columns that expressions can use at one point in a statement.

In `SELECT a.x, y FROM t AS a JOIN u ON ...`, the scope of the select list has the sources `a` and `u`. `a.x` is a
column of the source `a`; `y` must be a column of exactly one source.
"""

from __future__ import annotations

import difflib
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import replace
from itertools import count
from typing import Final

from msgspec import structs

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import AmbiguousAliasError, AmbiguousColumnError, UndefinedColumnError, UndefinedTableError
from mynode.relation.names import RelationKey, name_of
from mynode.relation.schema import NO_ID, Table, View, once_for_table
from mynode.sql.analysis.binding.repetitions import Repetitions
from mynode.sql.analysis.binding.whole_types import whole_of
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.runtime.result import NO_ORIGIN, Origin
from mynode.sql.syntax import ast
from mynode.values.types import SqlType

MERGE_ACTION: Final = "\0action"
"""The name of the source, and of its only column, that `merge_action()` reads."""


class ColumnIds:
    """Creates the columns of one plan, each with its own id.

    All binders of the plan also share its `repetitions`, and what they have found out about calls and fields by
    a trial. Without that, nested ones would take exponential time.
    """

    __slots__ = ("_next", "_subqueries", "kinds_of_calls", "notations", "repetitions")

    def __init__(self) -> None:
        self.repetitions = Repetitions()
        self.kinds_of_calls: dict[int, tuple[ast.FunctionCall, str | None]] = {}
        self.notations: dict[int, tuple[ast.Expression, ast.Expression | None]] = {}
        self._next = count(1)
        self._subqueries = count(1)

    def column(
        self,
        name: str,
        type_: SqlType,
        *,
        nullable: bool,
        source: str | None = None,
        is_conditional: bool = False,
        declared: SqlType | None = None,
        origin: Origin = NO_ORIGIN,
    ) -> PlanColumn:
        """A new column. For the arguments see `PlanColumn`."""
        pause_if_due()
        return PlanColumn(next(self._next), name, type_, nullable, source, is_conditional, declared, origin)

    def subquery_name(self, *, runs_once: bool) -> str:
        """The name of the next sub-query in EXPLAIN."""
        return f"{'InitPlan' if runs_once else 'SubPlan'} {next(self._subqueries)}"

    def id(self) -> int:
        """An id for something that is not a column, such as a CASE."""
        return next(self._next)

    def of_table(self, table: Table, alias: str) -> tuple[PlanColumn, ...]:
        """A new column for each column of the table, in the same order."""
        pause_if_due()
        return tuple([structs.replace(each, id=next(self._next), source=alias) for each in _columns_of(table)])

    def of_new_row(self, table: Table) -> tuple[PlanColumn, ...]:
        """Like `of_table`, for a row whose NOT NULL constraints may not have been checked yet."""
        return tuple(
            self.column(
                each.name, each.type.base, nullable=True, source=table.name, declared=whole_of(each.type, each.domain)
            )
            for each in table.columns
        )


@once_for_table
def _columns_of(table: Table) -> tuple[PlanColumn, ...]:
    """The columns without ids and without an alias."""
    oid = table.oid if table.id != NO_ID and table.query is None else None
    return tuple(
        PlanColumn(
            0,
            column.name,
            column.type.base,
            nullable=not column.not_null or column.is_virtual,
            declared=whole_of(column.type, column.domain),
            origin=NO_ORIGIN if oid is None else (oid, column.slot + 1),
        )
        for column in with_pauses(table.columns)
    )


class Reads(Frozen):
    """Turns the uses of a relation's columns into the privileges that they need.

    Attributes:
        slots: the slots of its columns, by the ids of their `PlanColumn`s.
        need: takes the slot of a column that is read; None for a system column.
    """

    slots: Mapping[int, int]
    need: Callable[[int | None], None]


class Source(Frozen):
    """A table, view or sub-query in FROM.

    Attributes:
        name: its alias or, without one, its own name.
        key: the columns of its primary key, if it has one.
        oid: the table's number in `pg_class`, which `tableoid` returns; 0 for everything else.
        row_key: the column with the keys of the rows, in a statement that locks them, or names `ctid` or `xmin`.
        qualified: the name with its schema, as in `schema.table.column`; None if there is an alias.
        optional: an outer join can return rows without it, whose columns are all NULL.
        marker: a hidden column that is NULL only in the rows that an outer join returns without this source.
            For a partitioned table it is the key of the row, which tells its partition.
        is_value: it is a function with one column, so its name means this column rather than a row.
        row: all its columns under their own names, if `columns` have aliases or are those of an `ast.Known`.
        rows_of: what gives its whole row a named type, if anything does: a relation, or the result of a function.
        xmax: in the RETURNING of an upsert, a hidden column that is 1 for updated rows and 0 for inserted ones.
        joined: for the alias of a join, the sources that it hides. `FOR UPDATE` still locks them.
        reads: given if the columns that the statement names decide which privileges it needs.
        is_locked: see `plan.Scan`.
        is_new: its rows are those that the statement has written, as in RETURNING.
        needs_name: only qualified names mean its columns, as for `old` and `new` in RETURNING.
    """

    name: str
    columns: tuple[PlanColumn, ...]
    key: tuple[PlanColumn, ...] = ()
    oid: int = 0
    row_key: PlanColumn | None = None
    qualified: str | None = None
    optional: bool = False
    is_value: bool = False
    marker: PlanColumn | None = None
    row: tuple[PlanColumn, ...] = ()
    xmax: PlanColumn | None = None
    joined: tuple[Source, ...] = ()
    is_locked: bool = False
    is_new: bool = False
    rows_of: Table | View | SqlType | None = None
    reads: Reads | None = None
    needs_name: bool = False

    def note_read(self, columns: Collection[PlanColumn]) -> None:
        """Note that the statement names these columns. Those of other sources are ignored."""
        for column in columns if self.reads else ():
            if self.reads and column.id in self.reads.slots:
                self.reads.need(self.reads.slots[column.id])
        for source in self.joined:
            source.note_read(columns)

    @property
    def all_columns(self) -> tuple[PlanColumn, ...]:
        """The columns, and the marker if there is one."""
        return self.columns if self.marker is None else (*self.columns, self.marker)

    def is_called(self, table: str) -> bool:
        """Whether the column qualifier `table` refers to this source. The qualifier can include a schema."""
        return table in (self.name, self.qualified)

    def is_meant(self, table: str | None) -> bool:
        """Whether a column with this qualifier, or without any, can belong to this source."""
        return not self.needs_name if table is None else self.is_called(table)


class Scope(Frozen):
    """The sources that expressions can use, in the order of FROM.

    Attributes:
        visible: the columns of `*`, which are also those that can be used without the name of a source. None: all
            columns of all sources. It is needed for USING and NATURAL, which merge two columns into one.
    """

    sources: tuple[Source, ...] = ()
    visible: tuple[PlanColumn, ...] | None = None

    def columns(self) -> Iterator[PlanColumn]:
        """The columns of `*`."""
        if self.visible is not None:
            yield from self.visible
            return
        for source in self.sources:
            pause_if_due()
            yield from source.columns

    def note_read(self, columns: Collection[PlanColumn]) -> None:
        """Call this for all columns that a name, a `*` or a whole row stands for. Otherwise they need no privilege."""
        for source in self.sources:
            source.note_read(columns)

    def with_nulls(self) -> Scope:
        """The same columns, all of which can be NULL, as keys can after GROUP BY ROLLUP."""

        def nullable(columns: tuple[PlanColumn, ...]) -> tuple[PlanColumn, ...]:
            return tuple(replace(column, nullable=True) for column in columns)

        sources = tuple(replace(each, columns=nullable(each.columns), row=nullable(each.row)) for each in self.sources)
        return Scope(sources, self.visible and nullable(self.visible))

    def all_columns(self) -> set[PlanColumn]:
        """All columns, including those that `*` leaves out."""
        return {column for source in self.sources for column in (*source.all_columns, *source.row)}.union(
            self.visible or ()
        )

    def has(self, name: str) -> bool:
        """Whether there is a column with this name that can be used without its source."""
        return any(column.name == name for column in self.columns())

    def source(self, name: str, position: int) -> Source:
        """The source with this name. Raises `UndefinedTableError` or `AmbiguousAliasError`."""
        found = [source for source in self.sources if source.is_called(name)]
        if len(found) > 1:
            raise AmbiguousAliasError(f'table reference "{name}" is ambiguous', position=position)
        if not found:
            shown = name_of(RelationKey(name))
            raise UndefinedTableError(f'missing FROM-clause entry for table "{shown}"', position=position)
        return found[0]

    def column(self, table: str | None, name: str, position: int) -> PlanColumn:
        """The column that `table.name` or, if `table` is None, `name` refers to.

        Raises `UndefinedColumnError`, `AmbiguousColumnError` or `UndefinedTableError`.
        """
        if table is not None:
            self.source(table, position)
        found = self.find(table, name, position)
        if found is not None:
            return found
        written = f'"{name}"' if table is None else f"{table}.{name}"
        raise UndefinedColumnError(f"column {written} does not exist", position=position, hint=self._hint(name))

    def find(self, table: str | None, name: str, position: int) -> PlanColumn | None:
        """Like `column`, but returns None if there is no such column. Raises `AmbiguousColumnError`."""
        candidates = self.columns() if table is None else self._columns_of(table, position)
        found = [column for column in candidates if column.name == name]
        if len(found) > 1:
            raise AmbiguousColumnError(f'column reference "{name}" is ambiguous', position=position)
        return found[0] if found else None

    def table_oid(self, name: str | None) -> int:
        """The oid of the source with this name, or of the only table; 0 if there is none."""
        found = [source.oid for source in self.sources if source.oid and source.is_meant(name)]
        return found[0] if len(found) == 1 else 0

    def stored_source(self, column: ast.ColumnReference) -> Source | None:
        """The table to which a system column belongs. Raises `AmbiguousColumnError`."""
        found = [each for each in self.sources if each.oid and each.is_meant(column.table)]
        if len(found) > 1:
            raise AmbiguousColumnError(f'column reference "{column.column}" is ambiguous', position=column.position)
        return found[0] if found else None

    def addressed(self, name: str | None, position: int) -> Source | None:
        """The table to which `ctid` belongs: that with this name, or the only one that no outer join can leave out.

        Raises `AmbiguousColumnError`.
        """
        sources = [each for each in self.sources if (not each.optional if name is None else each.is_called(name))]
        found = [each for each in sources if each.row_key or (each.oid and (each.is_new or (name and each.needs_name)))]
        if len(found) > 1:
            raise AmbiguousColumnError('column reference "ctid" is ambiguous', position=position)
        return found[0] if found else None

    def has_source(self, name: str) -> bool:
        """Whether there is a source with this name."""
        return any(source.is_called(name) for source in self.sources)

    def _columns_of(self, table: str, position: int) -> tuple[PlanColumn, ...]:
        return self.source(table, position).columns if self.has_source(table) else ()

    def _hint(self, name: str) -> str | None:
        names = {column.name: column for column in self.columns()}
        near = difflib.get_close_matches(name, names, 1, cutoff=0.5)
        return f'Perhaps you meant to reference the column "{names[near[0]].source}.{near[0]}".' if near else None
