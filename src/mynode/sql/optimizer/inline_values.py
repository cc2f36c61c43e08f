"""Turns a LATERAL or a sub-query that only computes values of the current row into a projection.

    SELECT sum(net) FROM t, LATERAL (SELECT price - tax AS net) AS amounts

becomes

    SELECT sum(net) FROM (SELECT *, price - tax AS net FROM t) AS amounts

A projection needs no run for each row, and can use vectors. The same holds for `(SELECT e FROM (SELECT a, b) e)`,
which gives a row its names for JSON. The rule comes late, so that no condition on these values moves below the
conditions that keep them from failing.
"""

from __future__ import annotations

from math import prod

from mynode.sql import plan
from mynode.sql.optimizer.estimate import different_values, estimated_rows
from mynode.sql.plan.expressions import ColumnValue, Expression, PlanColumn, as_inner
from mynode.sql.plan.parts import expressions, is_volatile_plan, outer_columns


def inline_values(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.LookupJoin(plan.JoinKind.INNER | plan.JoinKind.LEFT as kind, left, right, stake=None):
            if _has_one_row(right, may_filter=kind is plan.JoinKind.INNER) and _may_move(left, right):
                return _beside(left, right)
        case plan.Apply(left, right, plan.OnlyValue(), column) if not column.deferred:
            if _has_one_row(right, may_filter=False) and _may_move(left, right) and _are_different(left, right):
                return _projected(_beside(left, right), left, (ColumnValue(right.columns[0]),), (column,))
    return node


def _has_one_row(node: plan.QueryNode, *, may_filter: bool) -> bool:
    while isinstance(node, plan.Project) or (may_filter and isinstance(node, plan.Filter)):
        node = node.input
    return isinstance(node, plan.ValueRows) and len(node.rows) == 1


def _may_move(left: plan.QueryNode, right: plan.QueryNode) -> bool:
    """A projection that passes on a deferred column would raise its error."""
    is_correlated = not outer_columns(right).isdisjoint(left.columns)
    return is_correlated and not is_volatile_plan(right) and not any(column.deferred for column in left.columns)


def _are_different(left: plan.QueryNode, subquery: plan.QueryNode) -> bool:
    """Whether it gains little that the sub-query keeps its results for equal values of the outer row."""
    used = outer_columns(subquery).intersection(left.columns)
    return 2 * prod(different_values(ColumnValue(column), left) for column in used) >= estimated_rows(left)


def _beside(left: plan.QueryNode, right: plan.QueryNode) -> plan.QueryNode:
    """Each left row with the columns of the right side, which `_has_one_row`."""
    if isinstance(right, plan.Filter):
        return plan.Filter(_beside(left, right.input), as_inner(right.condition, frozenset(left.columns)))
    if isinstance(right, plan.Project):
        return _projected(_beside(left, right.input), left, right.values, right.columns)
    return _projected(left, left, tuple(expressions(right)), right.columns) if right.columns else left


def _projected(
    source: plan.QueryNode, left: plan.QueryNode, values: tuple[Expression, ...], columns: tuple[PlanColumn, ...]
) -> plan.Project:
    own = frozenset(left.columns)
    computed = (as_inner(value, own) for value in values)
    return plan.Project(source, (*map(ColumnValue, left.columns), *computed), (*left.columns, *columns))
