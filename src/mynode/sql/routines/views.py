"""Changes of a view with INSTEAD OF triggers. The planner sees a table without an id that has its columns."""

from __future__ import annotations

from collections.abc import Collection

from mynode.base.invariant import unreachable
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.row_values import row_value
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.plan.expressions import ColumnValue
from mynode.sql.planning.queries import QueryPlanner
from mynode.sql.routines.triggers import Firing
from mynode.sql.syntax import ast
from mynode.values.records import Record
from mynode.values.types import Row


def rows_of_view(scan: plan.Scan, tables: TableNames, queries: QueryPlanner) -> plan.QueryNode:
    """The view's rows with the columns of the scan. The column for the key has the whole row."""
    view = tables.catalog.views.get(scan.table.key) or unreachable("the table stands in for a view")
    rows = queries.view(view, ast.TableName(view.schema, view.name, 0))
    values = tuple(map(ColumnValue, rows.columns))
    return plan.Project(rows, (*values, row_value(values)), scan.columns)


class ViewWriter:
    """Hands the rows of one execution to the INSTEAD OF triggers. `begin` and `end` are as for a `RowWriter`."""

    def __init__(self, table: Table, assigned: Collection[int], context: ExecutionContext) -> None:
        self._table, self._assigned, self._context = table, assigned, context
        self._firings: dict[str, Firing] = {}

    def begin(self, event: str) -> None:
        """Fire the BEFORE statement triggers."""
        self._firings[event] = Firing(self._table, event, self._assigned, self._context)

    def write(self, event: str, row: Row) -> Row | None:
        """The row that the triggers return, and then a key that is not NULL; None if they skip it.

        Except for an INSERT, `row` has its old values in the place of a key.
        """
        width = len(self._table.columns)
        old = key.values if event != "INSERT" and isinstance(key := row[width], Record) else None
        returned = self._firings[event].before(old, None if event == "DELETE" else row[:width])
        return None if returned is None else (*returned, b"")

    def end(self) -> None:
        """Queue the AFTER statement triggers."""
        for firing in reversed(self._firings.values()):
            firing.end()
