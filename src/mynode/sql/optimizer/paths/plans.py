"""Small pieces from which the paths are put together."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial, reduce
from math import inf

from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows
from mynode.sql.plan.expressions import ColumnValue, Constant, Expression, PlanColumn, conjunction
from mynode.sql.plan.parts import inputs, is_union


def with_only(rows: plan.QueryNode, columns: tuple[PlanColumn, ...]) -> plan.QueryNode:
    """The rows with exactly these of their columns, in this order."""
    return rows if rows.columns == columns else plan.Project(rows, tuple(map(ColumnValue, columns)), columns)


def filter_of(rows: plan.QueryNode, conditions: Sequence[Expression]) -> plan.QueryNode:
    """The rows that pass all conditions."""
    condition = conjunction(tuple(conditions))
    return rows if condition is None else plan.Filter(rows, condition)


def union_of(branches: Iterable[plan.QueryNode], columns: tuple[PlanColumn, ...]) -> plan.QueryNode:
    """The rows of one branch after another."""
    return reduce(partial(plan.SetOperation, plan.SetOperator.UNION, columns=columns), branches)


def sorts_first(node: plan.QueryNode) -> bool:
    """Whether the plan has its order only from sorts, and not from an index."""
    waiting = [node]
    for each in waiting:  # the list grows during the loop
        if not isinstance(each, plan.Sort):
            if not inputs(each):
                return False
            waiting += inputs(each) if is_union(each) else inputs(each)[:1]
    return True


def most_rows(node: plan.QueryNode) -> float:
    """How many rows the plan can return at most, whatever the data is."""
    match node:
        case plan.Limit(limit=Constant(int(rows))):
            return rows
        case plan.ValueRows() | plan.Aggregation(keys=()):
            return estimated_rows(node)
        case plan.Scan() if finds_single_rows(node):
            return estimated_rows(node)
        case plan.Project() | plan.Filter() | plan.Sort() | plan.Distinct() | plan.Apply() | plan.Barrier():
            return most_rows(node.input)
        case plan.LookupJoin():
            return most_rows(node.left) * max(1, most_rows(node.right))
    return inf
