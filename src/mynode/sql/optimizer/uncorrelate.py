"""Decorrelation: makes a sub-query independent of the outer row, by moving the conditions that use it into a join.

    SELECT * FROM t WHERE EXISTS (SELECT 1 FROM u WHERE u.t_id = t.id AND u.b > 5)

    t.id    u.t_id  u.b        correlated                          decorrelated
    1       1       4          for each row of t:                  t Semi Join ON u.t_id = t.id
    2       1       6            u Filter u.t_id = t.id                u Filter u.b > 5
    3       3       3                     AND u.b > 5

The correlated sub-query runs three times and reads nine rows of `u`. The decorrelated one runs once, reads three rows,
and returns the row (1, 6). The join matches it with row 1 of `t`.

`uncorrelated` walks down the sub-query. It removes each condition that uses the outer row, and returns these conditions
for the join. They may move only past nodes that treat each row by itself. For example, `LIMIT 1` keeps one row for each
row of `t` in the correlated sub-query, but a single row in the decorrelated one, so such a sub-query stays correlated.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import replace
from typing import TypeAlias

from mynode.sql import plan
from mynode.sql.plan.effects import is_safe
from mynode.sql.plan.expressions import (
    ColumnValue,
    Expression,
    OuterValue,
    PlanColumn,
    as_inner,
    columns_of,
    conjunction,
    conjuncts,
    walk,
)
from mynode.sql.plan.parts import outer_columns

Uncorrelated: TypeAlias = tuple[plan.QueryNode, list[Expression]]
"""A sub-query that does not use the outer row, and the conditions of its join with the outer rows."""


def uses(expression: Expression, outer: Set[PlanColumn]) -> bool:
    """Whether the expression uses one of these columns of the outer row."""
    return any(isinstance(node, OuterValue) and node.column in outer for node in walk(expression))


def uncorrelated(node: plan.QueryNode, outer: Set[PlanColumn], *, only_existence: bool) -> Uncorrelated | None:
    """The sub-query without the columns of the outer row, or None if it cannot do without them.

    Args:
        only_existence: the caller asks only whether there are rows, not how many or in which order.
    """
    if not outer_columns(node) & outer:
        return node, []
    match node:
        case plan.Filter():
            return _filter(node, outer, only_existence)
        case plan.Project():
            return _project(node, outer, only_existence)
        case plan.Join():
            return _join(node, outer, only_existence)
        case plan.Apply(input=source, subquery=subquery, question=question):
            is_free = not outer_columns(subquery) & outer
            compared = question.operands if isinstance(question, plan.AnyMatch) else ()
            if is_free and not any(uses(operand, outer) for operand in compared):
                below = uncorrelated(source, outer, only_existence=only_existence)
                return below and (replace(node, input=below[0]), below[1])
        case plan.Barrier() if not any(uses(each, outer) for each in node.guards):
            below = uncorrelated(node.input, outer, only_existence=only_existence)
            if below and all(map(is_safe, below[1])):  # They have passed it on their way down; see `barriers`.
                return replace(node, input=below[0]), below[1]
        case plan.Distinct() | plan.Sort(first=None) if only_existence:
            return uncorrelated(node.input, outer, only_existence=True)
    return None


def _split(condition: Expression | None, outer: Set[PlanColumn]) -> tuple[Expression | None, list[Expression]]:
    """The part of a condition that stays in the sub-query, and the parts that move to the join, as the join sees them.

    For example, `u.t_id = t.id AND u.b > 5` is split into `u.b > 5` and [`u.t_id = t.id`].
    """
    parts = () if condition is None else conjuncts(condition)
    staying = tuple(part for part in parts if not uses(part, outer))
    return conjunction(staying), [as_inner(part, outer) for part in parts if uses(part, outer)]


def _filter(node: plan.Filter, outer: Set[PlanColumn], only_existence: bool) -> Uncorrelated | None:
    below = uncorrelated(node.input, outer, only_existence=only_existence)
    if below is None:
        return None
    staying, moving = _split(node.condition, outer)
    return (below[0] if staying is None else plan.Filter(below[0], staying)), [*below[1], *moving]


def _project(node: plan.Project, outer: Set[PlanColumn], only_existence: bool) -> Uncorrelated | None:
    """The projection, extended by the columns that the moved conditions use (`u.t_id` in the module's example)."""
    below = uncorrelated(node.input, outer, only_existence=only_existence)
    if below is None or any(uses(value, outer) for value in node.values):
        return None
    source, conditions = below
    needed = columns_of(conditions)
    passed = tuple(column for column in source.columns if column in needed and column not in node.columns)
    values = (*node.values, *map(ColumnValue, passed))
    return plan.Project(source, values, (*node.columns, *passed)), conditions


def _join(node: plan.Join, outer: Set[PlanColumn], only_existence: bool) -> Uncorrelated | None:
    left = uncorrelated(node.left, outer, only_existence=only_existence)
    if left is None or node.kind is plan.JoinKind.FULL:
        return None
    staying, moving = _split(node.condition, outer)
    if node.kind is plan.JoinKind.INNER:
        right = uncorrelated(node.right, outer, only_existence=only_existence)
        if right is None:
            return None
        return replace(node, left=left[0], right=right[0], condition=staying), [*left[1], *right[1], *moving]
    if moving or outer_columns(node.right) & outer:
        return None
    return replace(node, left=left[0]), left[1]
