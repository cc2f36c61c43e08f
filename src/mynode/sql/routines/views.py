"""Plans changes of a view with INSTEAD OF triggers. The planner sees a table without an id that has its columns."""

from __future__ import annotations

from mynode.base.invariant import unreachable
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.row_values import row_value
from mynode.sql.plan.expressions import ColumnValue
from mynode.sql.planning.queries import QueryPlanner
from mynode.sql.syntax import ast


def rows_of_view(scan: plan.Scan, tables: TableNames, queries: QueryPlanner) -> plan.QueryNode:
    """The view's rows with the columns of the scan. The column for the key has the whole row."""
    view = tables.catalog.views.get(scan.table.key) or unreachable("the table stands in for a view")
    rows = queries.view(view, ast.TableName(view.schema, view.name, 0))
    values = tuple(map(ColumnValue, rows.columns))
    return plan.Project(rows, (*values, row_value(values)), scan.columns)
