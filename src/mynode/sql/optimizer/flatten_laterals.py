"""Moves look-ups and values out of a plan that runs for each outer row, so that they get the rows in batches.

| before | after |
|---|---|
| `t, LATERAL (SELECT price - tax AS net) AS amounts` | `SELECT *, price - tax AS net FROM t` |
| `SELECT (SELECT e FROM (SELECT a, b) e) FROM t` | `SELECT ROW(a, b) FROM t` |
| `t, unnest(t.ids) i JOIN u ON u.id = i` | `(t CROSS JOIN unnest(t.ids) i) JOIN u ON u.id = i` |

In the last line, the join binds tighter than the comma.

The rule comes after all that place conditions and choose joins. So it changes neither the order of the rows, nor the
rows that a condition sees, and look-ups stay look-ups until they have met many rows.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import replace
from functools import partial
from math import prod

from mynode.sql import plan
from mynode.sql.optimizer.estimate import different_values, estimated_rows
from mynode.sql.optimizer.rewriting import change_expressions
from mynode.sql.plan.expressions import ColumnValue, Expression, PlanColumn, as_inner
from mynode.sql.plan.parts import is_volatile_plan, outer_columns


def flatten_laterals(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.LookupJoin(plan.JoinKind.INNER, left, right, stake=None):
            if _can_be_split(right, frozenset(left.columns)) and _may_move(left, right):
                return _beside(left, right)
        case plan.LookupJoin(plan.JoinKind.LEFT, left, right, stake=None):
            if _has_one_row(right) and _may_move(left, right):
                return _beside(left, right)
        case plan.Apply(left, right, plan.OnlyValue(), column) if not column.deferred:
            if _has_one_row(right) and _may_move(left, right) and _are_different(left, right):
                return _projected(_beside(left, right), left, (ColumnValue(right.columns[0]),), (column,))
    return node


def _has_one_row(node: plan.QueryNode) -> bool:
    while isinstance(node, plan.Project):
        node = node.input
    return isinstance(node, plan.ValueRows) and len(node.rows) == 1


def _can_be_split(node: plan.QueryNode, outer: Set[PlanColumn]) -> bool:
    """Whether its top can take the rows of all runs together, and has look-ups or a row of values below it."""
    while isinstance(node, plan.Project | plan.Filter):
        node = node.input
    if isinstance(node, plan.LookupJoin):  # A hash join would read its table even if there is no outer row.
        return node.stake is None and not outer_columns(node.left).isdisjoint(outer)
    return _has_one_row(node)


def _may_move(left: plan.QueryNode, right: plan.QueryNode) -> bool:
    """A projection that passes on a deferred column would raise its error."""
    is_correlated = not outer_columns(right).isdisjoint(left.columns)
    return is_correlated and not is_volatile_plan(right) and not any(column.deferred for column in left.columns)


def _are_different(left: plan.QueryNode, subquery: plan.QueryNode) -> bool:
    """Whether it gains little that the sub-query keeps its results for equal values of the outer row."""
    used = outer_columns(subquery).intersection(left.columns)
    return 2 * prod(different_values(ColumnValue(column), left) for column in used) >= estimated_rows(left)


def _beside(left: plan.QueryNode, right: plan.QueryNode) -> plan.QueryNode:
    """Each left row with each row that the right side has for it."""
    own = frozenset(left.columns)
    if _can_be_split(right, own):
        match change_expressions(right, partial(as_inner, outer=own)):
            case plan.Filter(source, condition):
                return plan.Filter(_beside(left, source), condition)
            case plan.Project(source, values, columns):
                return _projected(_beside(left, source), left, values, columns)
            case plan.ValueRows((values,), columns):
                return _projected(left, left, values, columns) if columns else left
            case plan.LookupJoin() as join:
                return replace(join, left=_beside(left, join.left), rows=None)
    return plan.LookupJoin(plan.JoinKind.INNER, left, right)


def _projected(
    source: plan.QueryNode, left: plan.QueryNode, values: tuple[Expression, ...], columns: tuple[PlanColumn, ...]
) -> plan.Project:
    return plan.Project(source, (*map(ColumnValue, left.columns), *values), (*left.columns, *columns))
