"""Notes on what the parts of a syntax tree turned out to mean.

A bound expression has lost its spelling: `a BETWEEN 1 AND 2` has become two comparisons, and `'7'::integer` a constant.
The syntax tree has the spelling, but no types. Storing and printing a definition need both, so they bind the tree in
`taking_notes`, and then walk it with the notes.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from copy import copy
from typing import Any, Final, NamedTuple

from mynode.relation.definitions import Use
from mynode.relation.routines import Routine
from mynode.sql.analysis.binding.scope import Source
from mynode.sql.plan.expressions import ColumnValue, Expression, OuterValue, PlanColumn, walk
from mynode.sql.syntax import ast


class Merged(NamedTuple):
    """A column of USING or NATURAL: its name, the two columns that it compares, and the one that it becomes."""

    name: str
    left: PlanColumn
    right: PlanColumn
    column: PlanColumn


class Notes:
    """The meaning of nodes, by their identity: equal nodes can mean different things.

    Attributes:
        columns: the columns that the text names. A whole row names none.
        members: for each column of FROM that can change, its key in `ast.Known`, and what a query that uses it needs.
        found: the user-defined operators that it names without their schemas.
        has_versions: it has the OLD and NEW of a trigger.
        retired: the values of the columns that system tables no longer have; see `planning.retired_columns`.
        routines: the user-defined functions that it calls, by the `id()` of the call.
        keys: the oids of the tables whose primary keys let GROUP BY select their other columns.
    """

    __slots__ = (
        "_bound", "_casts", "_join_columns", "_kept", "_meanings", "_results", "_sources", "_twins",
        "columns", "found", "has_versions", "keys", "members", "retired", "routines", "rows",
    )  # fmt: skip

    def __init__(self) -> None:
        self._bound: dict[int, Expression] = {}
        self._casts: defaultdict[int, list[Expression]] = defaultdict(list)
        self._results: dict[int, Expression] = {}
        self._meanings: dict[int, Any] = {}
        self._sources: dict[int, Source] = {}
        self._join_columns: dict[int, tuple[Merged, ...]] = {}
        self._twins: dict[int, object] = {}
        self._kept: list[object] = []  # so that no id is used again
        self.columns: set[PlanColumn] = set()
        self.members: dict[PlanColumn, tuple[object, Use | None]] = {}
        self.found: list[Routine] = []
        self.has_versions = False
        self.keys: set[int] = set()
        self.retired: dict[PlanColumn, Expression] = {}
        self.routines: dict[int, Routine] = {}
        self.rows: dict[int, Expression] = {}

    def add(self, node: ast.Expression, bound: Expression) -> Expression:
        """Note what the node means. The binder must continue with the result, a copy that no other node shares."""
        bound = self._bound[id(node)] = copy(bound)
        self._kept += (node, bound)
        return bound

    def add_cast(self, before: Expression, after: Expression) -> None:
        """Note that an expression was converted to another type."""
        self._casts[id(before)].append(after)
        self._kept.append(before)

    def add_source(self, reference: ast.TableReference, source: Source) -> None:
        """Note the name and the columns of an item of FROM."""
        self._sources[id(reference)] = source
        self._kept.append(reference)

    def add_version(self, target: ast.NamedTable, source: Source) -> None:
        """Note the old, the new or the excluded row of the table that a statement changes."""
        self._meanings.setdefault(id(target), []).append(source)
        self._kept.append(target)

    def versions(self, target: ast.NamedTable) -> Sequence[Source]:
        """See `add_version`."""
        found: Sequence[Source] = self._meanings.get(id(target), ())
        return found

    def width(self, source: ast.Query) -> int:
        """The number of columns of the query of an INSERT."""
        return int(self._meanings[id(source)])

    def add_result(self, node: ast.FunctionCall, call: Expression) -> None:
        """Note the call of a function that may return rows. Then the node does not stand for the call as a value."""
        self._results[id(node)] = call
        self._kept.append(node)

    def result(self, node: ast.FunctionCall) -> Expression | None:
        """See `add_result`."""
        return self._results.get(self._key(node))

    def add_meaning(self, node: object, meaning: object) -> None:
        """Note what `relation`, `spelling`, `width` or `outputs` return for a node."""
        self._meanings[id(node)] = meaning
        self._kept.append(node)

    def add_routine(self, node: object, routine: Routine) -> None:
        """Note the user-defined function, operator or cast that a node means."""
        self.routines[id(node)] = routine
        self._kept.append(node)

    def add_join(self, join: ast.Join, columns: tuple[Merged, ...]) -> None:
        """Note the columns that USING or NATURAL compares."""
        self._join_columns[id(join)] = columns
        self._kept.append(join)

    def add_twin(self, node: ast.Expression, earlier: ast.Expression) -> None:
        """Note that a sub-query or a grouping key is not bound, because it repeats an earlier one."""
        for part, twin in zip(ast.walk(node), ast.walk(earlier), strict=True):
            if part is not twin:
                self._twins[id(part)] = twin
        self._kept.append(node)

    def _key(self, node: object) -> int:
        while id(node) in self._twins:
            node = self._twins[id(node)]
        return id(node)

    def bound(self, node: ast.Expression) -> Expression | None:
        """What the node means; None if it was not bound on its own, like the ARRAY in `ARRAY[]::text[]`."""
        return self._bound.get(id(node)) or self._bound.get(self._key(node))

    def all_bound(self) -> Iterator[Expression]:
        """What all nodes mean, before and after their conversions."""
        yield from self._bound.values()
        yield from self._results.values()
        yield from (each for uses in self._casts.values() for each in uses)

    def casts(self, node: ast.Expression, use: int = 0) -> list[Expression]:
        """The node's value after each of its conversions. The operand of BETWEEN has two uses, and others have one."""
        found: list[Expression] = []
        value = self.bound(node)
        while value is not None and (uses := self._casts.get(id(value))):
            value = uses[min(use, len(uses) - 1)]
            found.append(value)
        return found

    def source(self, reference: ast.TableReference) -> Source | None:
        """The name and the columns of an item of FROM."""
        return self._sources.get(self._key(reference))

    def relation(self, name: ast.TableName) -> Any:
        """The table, view, sequence or system table that a name means; None for a query of WITH."""
        return self._meanings.get(self._key(name))

    def spelling(self, node: object) -> ast.Expression | ast.Values | None:
        """What a name stands for that is no column, such as a parameter; or the usual form for one of the `notations`.

        For `VALUES (table.*)`, the same with each column written out.
        """
        may_have_one = isinstance(node, (ast.ColumnReference, ast.Values, ast.Field, ast.FunctionCall))
        meaning: ast.Expression | ast.Values | None = self._meanings.get(self._key(node)) if may_have_one else None
        return meaning and (self.spelling(meaning) or meaning)

    def outputs(self, item: ast.SelectItem) -> list[tuple[str, Expression]] | None:
        """The names and values of the columns that a `*` stands for; None for other items."""
        return self._meanings.get(self._key(item))

    def row(self, node: object) -> Expression | None:
        """The row that a node takes apart."""
        return self.rows.get(self._key(node))

    def routine(self, call: object) -> Routine | None:
        """The user-defined function or operator that a node means, if it means one."""
        return self.routines.get(self._key(call))

    def join_columns(self, join: ast.Join) -> tuple[Merged, ...]:
        """The columns that USING or NATURAL compares."""
        return self._join_columns.get(self._key(join), ())


_NOTES: Final[ContextVar[Notes | None]] = ContextVar("notes of the binder", default=None)
current_notes: Final = _NOTES.get
"""The notes that are being taken; None for ordinary statements."""


@contextmanager
def taking_notes() -> Iterator[Notes]:
    """Everything that is bound in this block is noted."""
    notes = Notes()
    token = _NOTES.set(notes)
    try:
        yield notes
    finally:
        _NOTES.reset(token)


def note_meaning(node: object, meaning: object) -> None:
    """`Notes.add_meaning`, if notes are being taken."""
    if (notes := current_notes()) is not None:
        notes.add_meaning(node, meaning)


def note_row(row: Expression, name: str | None = None) -> None:
    """`note_columns` for those that make up a row, also of an outer query; or only for the one with this name."""
    parts = walk(row) if current_notes() is not None else ()
    columns = (each.column for each in parts if isinstance(each, (ColumnValue, OuterValue)))
    note_columns(each for each in columns if name in (None, each.name))


def note_columns(columns: Iterable[PlanColumn]) -> None:
    """Note that the text names these columns, if notes are being taken."""
    notes = current_notes()
    if notes is not None:
        notes.columns.update(columns)
