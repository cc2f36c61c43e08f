"""Moves an inner join before an outer join it does not depend on, so that it can be ordered with other inner joins.

    SELECT ... FROM a LEFT JOIN b ON b.id = a.b JOIN c ON c.id = a.c WHERE c.name = 'x'

    before:  (a LEFT JOIN b) JOIN c        reads all of a and b
    after:   (a JOIN c) LEFT JOIN b        can begin with the row of c, and look up the rest

The rows are the same: whether a row of `a` has a partner in `c` does not depend on `b`. An outer join keeps each row of
its left side at least once in both plans. The same holds for the join of an IN or EXISTS.
A join passes a LATERAL, or the sub-queries in the select list of a view, only if it repeats no row. So they cannot run
more often.

In the same way, a join comes before a function that runs for each row of a table: `FROM a, unnest(a.list) JOIN c ...`.
Django uses this form to list the columns of a table's indexes, with the function in a sub-query.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final, TypeGuard

from mynode.sql import plan
from mynode.sql.optimizer.rewriting import replaced
from mynode.sql.optimizer.single_rows import adds_no_rows, has_one_row
from mynode.sql.plan.effects import is_safe
from mynode.sql.plan.expressions import ColumnValue, PlanColumn, columns_in, columns_of, is_volatile
from mynode.sql.plan.parts import calls_volatile, expressions, nodes, outer_columns

_MOVING: Final = (plan.JoinKind.INNER, *plan.ONE_SIDED)


def inner_first(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Join) or node.kind not in _MOVING or node.condition is None:
        return node
    used = columns_in(node.condition)
    left, is_steady = node.left, not is_volatile(node.condition)
    if _is_independent(left, used) and (node.kind is plan.JoinKind.INNER or is_steady):
        return replace(left, left=inner_first(replace(node, left=left.left)))
    if is_steady and (passed := _before_subqueries(node)) is not None:
        return passed
    if node.kind is not plan.JoinKind.INNER:
        return node
    if _is_independent(node.right, used):
        return replace(node.right, left=inner_first(replace(node, right=node.right.left)))
    if isinstance(node.left, plan.Project) and _calls_for_each(node.left.input):
        can_wait = adds_no_rows(node) or all(isinstance(value, ColumnValue) for value in node.left.values)
        return (can_wait and _projected_later(node, node.left, inner_first)) or node
    swapped = replace(node, left=node.right, right=left)
    return (is_steady and _before_subqueries(swapped)) or node


def _before_subqueries(node: plan.Join) -> plan.QueryNode | None:
    """The join below the LATERAL or the sub-queries of its left side; None if they could then run more often."""
    used = columns_of(expressions(node))
    match left := node.left:
        case plan.LookupJoin() if used.isdisjoint(left.right.columns):
            keeps_each_row = left.kind is plan.JoinKind.LEFT or has_one_row(left.right)
            computed = (each for part in (node, *nodes(node.right)) for each in expressions(part))
            is_harmless = keeps_each_row or all(map(is_safe, computed))  # The join will see the rejected rows, too.
            if is_harmless and not calls_volatile(left.right) and adds_no_rows(node):
                return replace(left, left=inner_first(replace(node, left=left.left)))
        case plan.Apply() if left.column not in used and outer_columns(left.subquery):
            if not calls_volatile(left) and adds_no_rows(node):
                return replace(left, input=inner_first(replace(node, left=left.input)))
        case plan.Project(plan.Apply() | plan.LookupJoin() | plan.Project()):
            return _projected_later(node, left, _before_subqueries)
    return None


def _is_independent(side: plan.QueryNode, used: set[PlanColumn]) -> TypeGuard[plan.Join | plan.LookupJoin]:
    """Whether the side is an outer join or calls a function for each row, and its right side has no used columns."""
    if isinstance(side, plan.Join):
        return side.kind is plan.JoinKind.LEFT and used.isdisjoint(side.right.columns)
    return _calls_for_each(side) and used.isdisjoint(side.right.columns)


def _calls_for_each(node: plan.QueryNode) -> TypeGuard[plan.LookupJoin]:
    return (
        isinstance(node, plan.LookupJoin)
        and node.kind is plan.JoinKind.INNER
        and isinstance(node.right, plan.FunctionRows)
        and not any(function.volatile for function in node.right.functions)
    )


def _projected_later(
    node: plan.Join, left: plan.Project, move: Callable[[plan.Join], plan.QueryNode | None]
) -> plan.Project | None:
    """The join below the projection on its left side, if it needs no computed value, and can then `move`."""
    values = dict(zip(left.columns, left.values, strict=True))
    tested = (values[column] for column in columns_of(expressions(node)) & values.keys())
    if not all(isinstance(value, ColumnValue) for value in tested) or any(map(is_volatile, left.values)):
        return None
    condition = node.condition and replaced(node.condition, left.columns, left.values)
    added = () if node.kind in plan.ONE_SIDED else node.right.columns
    joined = move(replace(node, left=left.input, condition=condition))
    return None if joined is None else plan.Project(joined, (*left.values, *map(ColumnValue, added)), node.columns)
