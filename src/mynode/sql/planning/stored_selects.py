"""Binds the parts of a stored `SELECT ... FROM table WHERE ...` over a given row: for writable views and policies."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import SqlError
from mynode.relation.names import qualified
from mynode.relation.schema import Table, View
from mynode.sql.binding.binder import Binder
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.scope import ColumnIds, Scope, Source
from mynode.sql.binding.session_context import as_stored
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.planning.queries import QueryPlanner
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_stored_query


def select_of(view: View) -> tuple[ast.Select, ast.NamedTable]:
    """The view's SELECT, and the only item of its FROM."""
    match parse_stored_query(view.query).body:
        case ast.Select(sources=[ast.NamedTable() as named]) as select:
            return select, named
    return unreachable("the view selects from one table")


@contextmanager
def binding(
    named: ast.NamedTable,
    table: Table,
    row: Sequence[PlanColumn],
    inner: TableNames,
    ids: ColumnIds,
    key: PlanColumn | None = None,
    *,
    is_new: bool = False,
) -> Iterator[Binder]:
    """The binder for a row of the table, whose columns have the names in the stored text. `inner` is `in_view`.

    Args:
        key, is_new: those of a row that the statement changes; see `Source`.
    """
    use = inner.bound(named.table) or unreachable("a view knows its table")
    by_slot = {column.slot: value for column, value in zip(table.columns, row, strict=True)}
    names = [*(each.name for each in named.columns), *(name for name, _ in use.columns[len(named.columns) :])]
    pairs = zip(names, use.columns, strict=True)
    columns = tuple(replace(by_slot[slot], name=name) for name, (_, slot) in pairs if slot in by_slot)
    full_name = None if named.alias else qualified(named.table.schema or table.schema, named.table.name)
    oid = table.id and table.oid
    source = Source(named.alias or named.table.name, columns, oid=oid, qualified=full_name, row=tuple(row))
    source = replace(source, row_key=key if oid and not is_new else None, is_locked=True, is_new=is_new)
    try:
        with as_stored():
            yield QueryPlanner(inner, ParameterTypes({}), ids).binder(Scope((source,)), "stored conditions")
    except SqlError as error:
        error.position = None
        raise
