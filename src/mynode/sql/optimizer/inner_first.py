"""Moves an inner join before an outer join it does not depend on, so that it can be ordered with other inner joins.

    SELECT ... FROM a LEFT JOIN b ON b.id = a.b JOIN c ON c.id = a.c WHERE c.name = 'x'

    before:  (a LEFT JOIN b) JOIN c        reads all of a and b
    after:   (a JOIN c) LEFT JOIN b        can begin with the row of c, and look up the rest

The rows are the same: whether a row of `a` has a partner in `c` does not depend on `b`. An outer join keeps each row of
its left side at least once in both plans. The same holds for the join of an IN or EXISTS.
A join passes a `LEFT JOIN LATERAL` only if it repeats no row, so that the sub-query cannot run more often.

In the same way, a join comes before a function that runs for each row of a table: `FROM a, unnest(a.list) JOIN c ...`.
Django uses this form to list the columns of a table's indexes, with the function in a sub-query.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final, TypeGuard

from mynode.sql import plan
from mynode.sql.optimizer.single_rows import adds_no_rows, has_one_row
from mynode.sql.plan.expressions import ColumnValue, Expression, PlanColumn, columns_in, is_volatile, substitute
from mynode.sql.plan.parts import calls_volatile

_MOVING: Final = (plan.JoinKind.INNER, *plan.ONE_SIDED)


def inner_first(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Join) or node.kind not in _MOVING or node.condition is None:
        return node
    used = columns_in(node.condition)
    left, is_steady = node.left, not is_volatile(node.condition)
    if _is_independent(left, used) and (node.kind is plan.JoinKind.INNER or is_steady):
        return replace(left, left=inner_first(replace(node, left=left.left)))
    if _is_outer_lateral(left) and used.isdisjoint(left.right.columns) and is_steady and adds_no_rows(node):
        return replace(left, left=inner_first(replace(node, left=left.left)))
    if node.kind is not plan.JoinKind.INNER:
        return node
    if _is_independent(node.right, used):
        return replace(node.right, left=inner_first(replace(node, right=node.right.left)))
    if isinstance(node.left, plan.Project) and _calls_for_each(node.left.input):
        return _renamed_later(node, node.condition, node.left)
    return node


def _is_independent(side: plan.QueryNode, used: set[PlanColumn]) -> TypeGuard[plan.Join | plan.LookupJoin]:
    """Whether the side is an outer join or calls a function for each row, and its right side has no used columns."""
    if isinstance(side, plan.Join):
        return side.kind is plan.JoinKind.LEFT and used.isdisjoint(side.right.columns)
    return _calls_for_each(side) and used.isdisjoint(side.right.columns)


def _is_outer_lateral(node: plan.QueryNode) -> TypeGuard[plan.LookupJoin]:
    """Whether it keeps each left row, and has no effects."""
    if not isinstance(node, plan.LookupJoin) or calls_volatile(node.right):
        return False
    return node.kind is plan.JoinKind.LEFT or (node.kind is plan.JoinKind.INNER and has_one_row(node.right))


def _calls_for_each(node: plan.QueryNode) -> TypeGuard[plan.LookupJoin]:
    return (
        isinstance(node, plan.LookupJoin)
        and node.kind is plan.JoinKind.INNER
        and isinstance(node.right, plan.FunctionRows)
        and not any(function.volatile for function in node.right.functions)
    )


def _renamed_later(node: plan.Join, condition: Expression, left: plan.Project) -> plan.QueryNode:
    """Move the join below the projection on its left side, if the projection only passes columns on."""
    if not all(isinstance(value, ColumnValue) for value in left.values):
        return node
    values = dict(zip(left.columns, left.values, strict=True))
    below = substitute(condition, lambda part: values.get(part.column) if isinstance(part, ColumnValue) else None)
    joined = inner_first(replace(node, left=left.input, condition=below))
    return plan.Project(joined, (*left.values, *map(ColumnValue, node.right.columns)), node.columns)
