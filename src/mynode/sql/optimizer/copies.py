"""Copies tables with their filters and joins, for rules that read them twice. Each copy needs new columns."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TypeAlias

from mynode.sql import plan
from mynode.sql.optimizer.rewriting import column_for
from mynode.sql.optimizer.use_index import use_index, without_index
from mynode.sql.plan.expressions import ColumnValue, Expression, PlanColumn, substitute
from mynode.sql.plan.parts import below_filter, inputs, nodes

Columns: TypeAlias = Mapping[PlanColumn, PlanColumn]
"""For each column, that of the copy."""


def is_plain(node: plan.QueryNode) -> bool:
    """Whether the node can be copied."""
    if isinstance(node, (plan.Filter, plan.Project, plan.Join)):
        return all(map(is_plain, inputs(node)))
    return isinstance(node, plan.Scan) and node.key is None


def new_columns(node: plan.QueryNode) -> Columns:
    """Columns for the copy of a plain node."""
    made = (
        each.table_columns if isinstance(each, plan.Scan) else each.columns
        for each in nodes(node)
        if isinstance(each, (plan.Scan, plan.Project))
    )
    return {column: column_for(ColumnValue(column)) for columns in made for column in columns}


def renamed(expression: Expression, columns: Columns) -> Expression:
    """The expression for the copy."""

    def change(part: Expression) -> Expression | None:
        if not isinstance(part, ColumnValue):
            return None
        return ColumnValue(replace(part.column, id=columns[part.column].id))  # A left join can have made it nullable.

    return substitute(expression, change)


def _each(expressions: tuple[Expression, ...], columns: Columns) -> tuple[Expression, ...]:
    return tuple(renamed(expression, columns) for expression in expressions)


def with_columns(scan: plan.Scan, columns: Columns) -> plan.Scan:
    """A scan that reads the table in the same way, but has new columns."""
    computed = tuple(
        replace(path, keys=_each(path.keys, columns), conditions=_each(path.conditions, columns))
        for path in scan.computed
    )
    own = tuple(map(columns.__getitem__, scan.table_columns))
    return replace(scan, table_columns=own, computed=computed, settled=_each(scan.settled, columns))


def copied(node: plan.QueryNode, columns: Columns) -> plan.QueryNode:
    """A plain node with new columns."""
    if isinstance(node, plan.Join):
        condition = node.condition and renamed(node.condition, columns)
        return plan.Join(node.kind, copied(node.left, columns), copied(node.right, columns), condition)
    if isinstance(node, plan.Project):
        return plan.Project(
            copied(node.input, columns), _each(node.values, columns), tuple(map(columns.__getitem__, node.columns))
        )
    scan = below_filter(node)
    if not isinstance(scan, plan.Scan):
        assert isinstance(node, plan.Filter)
        return plan.Filter(copied(scan, columns), renamed(node.condition, columns))
    table = with_columns(scan, columns)
    table = replace(table, path=None, access=plan.FullScan(), settled=(), search=None, is_ordered=False, reverse=False)
    whole = without_index(node)
    return use_index(plan.Filter(table, renamed(whole.condition, columns))) if isinstance(whole, plan.Filter) else table
