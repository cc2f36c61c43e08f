"""Copies tables with their filters and joins, for rules that read them twice. Each copy needs new columns."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TypeAlias

from mynode.sql import plan
from mynode.sql.optimizer.rewriting import column_for
from mynode.sql.optimizer.use_index import use_index, without_index
from mynode.sql.plan.expressions import ColumnValue, Expression, PlanColumn, substitute
from mynode.sql.plan.parts import nodes

Columns: TypeAlias = Mapping[PlanColumn, PlanColumn]
"""For each column, that of the copy."""


def is_plain(node: plan.QueryNode, kinds: tuple[plan.JoinKind, ...] = (plan.JoinKind.INNER,)) -> bool:
    """Whether the node can be copied, and has only these kinds of joins."""
    match node:
        case plan.Scan():
            return node.key is None
        case plan.Filter():
            return is_plain(node.input, kinds)
        case plan.Join(kind) if kind in kinds:
            return is_plain(node.left, kinds) and is_plain(node.right, kinds)
    return False


def new_columns(node: plan.QueryNode) -> Columns:
    """Columns for the copy of a plain node."""
    scans = (each for each in nodes(node) if isinstance(each, plan.Scan))
    return {column: column_for(ColumnValue(column)) for each in scans for column in each.table_columns}


def renamed(expression: Expression, columns: Columns) -> Expression:
    """The expression for the copy."""

    def change(part: Expression) -> Expression | None:
        if not isinstance(part, ColumnValue):
            return None
        return ColumnValue(replace(part.column, id=columns[part.column].id))  # A left join can have made it nullable.

    return substitute(expression, change)


def copied(node: plan.QueryNode, columns: Columns) -> plan.QueryNode:
    """A plain node with new columns."""

    def each(expressions: tuple[Expression, ...]) -> tuple[Expression, ...]:
        return tuple(renamed(expression, columns) for expression in expressions)

    if isinstance(node, plan.Join):
        condition = node.condition and renamed(node.condition, columns)
        return plan.Join(node.kind, copied(node.left, columns), copied(node.right, columns), condition)
    scan = node.input if isinstance(node, plan.Filter) else node
    if not isinstance(scan, plan.Scan):
        assert isinstance(node, plan.Filter)
        return plan.Filter(copied(scan, columns), renamed(node.condition, columns))
    computed = (replace(path, keys=each(path.keys), conditions=each(path.conditions)) for path in scan.computed)
    table = replace(scan, table_columns=tuple(map(columns.__getitem__, scan.table_columns)), computed=tuple(computed))
    table = replace(table, path=None, access=plan.FullScan(), settled=(), search=None, is_ordered=False, reverse=False)
    whole = without_index(node)
    return use_index(plan.Filter(table, renamed(whole.condition, columns))) if isinstance(whole, plan.Filter) else table
