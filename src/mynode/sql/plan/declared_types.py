"""The types of a query's columns, including the modifiers of the table columns they come from."""

from __future__ import annotations

from mynode.sql import plan
from mynode.sql.plan.expressions import ColumnValue, PlanColumn
from mynode.sql.plan.parts import nodes
from mynode.values.types import SqlType


def declared_types(query: plan.QueryNode) -> list[SqlType]:
    """The type of each column that the query returns.

    For example, with `a VARCHAR(20)` the query `SELECT a, upper(a) FROM t` returns a VARCHAR(20) and a TEXT. A view or
    table created from the query has these types.
    """
    declared: dict[PlanColumn, SqlType] = {}
    shown: dict[PlanColumn, PlanColumn] = {}
    for node in nodes(query):
        match node:
            case plan.Scan(table=table):
                declared.update(
                    (column, known.type) for column, known in zip(node.columns, table.columns, strict=False)
                )
            case plan.Project(values=values, columns=columns) | plan.Aggregation(keys=values, columns=columns):
                pairs = zip(columns, values, strict=False)
                shown.update(
                    (column, value.column)
                    for column, value in pairs
                    if isinstance(value, ColumnValue) and value.column != column
                )
    found = []
    for column in query.columns:
        source = column
        while source in shown:
            source = shown[source]
        type_ = declared.get(source, column.type)
        found.append(type_ if type_.base is column.type else column.type)
    return found
