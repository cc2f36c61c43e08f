"""Plans changes of a view with INSTEAD OF triggers. The planner sees a table without an id that has its columns."""

from __future__ import annotations

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import FeatureNotSupportedError
from mynode.relation.schema import NO_ID, Column, Table, View
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.row_values import row_value
from mynode.sql.plan.expressions import ColumnValue
from mynode.sql.planning.queries import QueryPlanner
from mynode.sql.routines.errors import RoutineError
from mynode.sql.syntax import ast


def table_for_view(view: View, statement: ast.Insert | ast.Update | ast.Delete) -> Table:
    """The table that stands in for a view. Raises `SqlError` unless a trigger carries out such a statement."""
    event = type(statement).__name__.upper()
    if not any(trigger.timing == "INSTEAD OF" and event in trigger.events for trigger in view.triggers):
        hint = f"Give the view an INSTEAD OF {event} trigger."
        raise RoutineError("55000", f'cannot {event.lower()} rows of view "{view.name}"', hint=hint)
    if isinstance(statement, ast.Insert) and statement.on_conflict is not None:
        raise FeatureNotSupportedError("ON CONFLICT is not supported for views", position=statement.position)
    columns = tuple(Column(column.name, column.type, False, slot) for slot, column in enumerate(view.columns))
    return Table(
        *(NO_ID, view.name, columns, None, len(columns), len(columns)),
        schema=view.schema,
        owner=view.owner,
        grants=view.grants,
        triggers=view.triggers,
    )


def rows_of_view(scan: plan.Scan, tables: TableNames, queries: QueryPlanner) -> plan.QueryNode:
    """The view's rows with the columns of the scan. The column for the key has the whole row."""
    view = tables.catalog.views.get(scan.table.key) or unreachable("the table stands in for a view")
    rows = queries.view(view, ast.TableName(view.schema, view.name, 0))
    values = tuple(map(ColumnValue, rows.columns))
    return plan.Project(rows, (*values, row_value(values)), scan.columns)
