"""What the valid constraints of a table tell about all its rows, so that a change of the schema need not read them."""

from __future__ import annotations

from dataclasses import replace

from mynode.relation.schema import Column, Table
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.binding.stored_expressions import row_rules
from mynode.sql.plan.expressions import ColumnValue, Expression, IsNull, Not, PlanColumn, conjuncts


def never_false(table: Table, ids: ColumnIds) -> tuple[tuple[PlanColumn, ...], list[Expression]]:
    """The table's columns, and conditions on them that are TRUE or NULL for each row."""
    checks = tuple(check for check in table.checks if not check.not_valid)
    rules = row_rules(replace(table, checks=checks, partition=None), ids)
    return rules.columns, [part for check in rules.checks for part in conjuncts(check.condition)]


def never_null(table: Table, ids: ColumnIds) -> list[Column]:
    """The columns that are NOT NULL, or have a CHECK that says so."""
    values, conditions = never_false(table, ids)
    return [
        column
        for column, value in zip(table.columns, values, strict=True)
        if column.not_null or Not(IsNull(ColumnValue(value))) in conditions
    ]
