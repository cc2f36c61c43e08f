"""Turns an EXISTS that has not become a join into an IN, if all its values cost less than its runs.

    SELECT * FROM post WHERE author = 5 OR EXISTS (SELECT FROM comment WHERE post_id = post.id AND writer = 5)

    before  SubPlan 1                               after  SubPlan 1 (hashed, for id)
            ->  Index Scan on comment                      ->  Index Scan on comment
                  Index Cond: (post_id = post.id)                Index Cond: (writer = 5)
                  Filter: (writer = 5)                           Filter: (NOT (post_id IS NULL))

The sub-query then runs once, and each row only looks for its `id` in a set. IN and EXISTS differ for NULL, so the outer
value must not be nullable. The set has values that nobody asks for, so no condition may fail for some rows.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer import uncorrelate
from mynode.sql.optimizer.bets import knowledge_in
from mynode.sql.optimizer.comparisons import equated_sides
from mynode.sql.optimizer.estimate import estimated_rows, has_statistics
from mynode.sql.optimizer.join_aggregates import fails_for_no_row
from mynode.sql.optimizer.join_subqueries import only_existence
from mynode.sql.optimizer.normalize.push_down_filters import push_down_filters
from mynode.sql.optimizer.rewriting import change_inputs, column_for, rewrite_query
from mynode.sql.optimizer.trial import final_cost
from mynode.sql.optimizer.use_index import use_index
from mynode.sql.plan.expressions import Call, ColumnValue, Constant, IsNull, Not, is_nullable
from mynode.sql.plan.parts import is_volatile_plan, outer_columns, table_scans
from mynode.values.types import BIGINT

_MOST_RUNS: Final = 50
"""Unless all rows are needed, a LIMIT may end the query early. So the set may cost only this many runs."""
_SURE_SHARE: Final = 0.2
"""A query that returns its rows often has far fewer than estimated, unlike one that counts them."""


def exists_to_in(node: plan.QueryNode) -> plan.QueryNode:
    if isinstance(node, plan.Aggregation):  # It needs all rows.
        return change_inputs(node, _for_all_rows)
    if isinstance(node, plan.Apply) and (knowledge := knowledge_in(node)) and node.column.id in knowledge.read_whole:
        return _as_set(node, _SURE_SHARE) or node
    return _as_set(node, 0) or node


def _for_all_rows(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, (plan.Filter, plan.Apply)):
        return node
    node = node if (below := _for_all_rows(node.input)) is node.input else replace(node, input=below)
    return _as_set(node, 1) or node


def _as_set(node: plan.QueryNode, share: float) -> plan.Apply | None:
    """`share` is that of the estimated runs which the set may cost, if these are more than `_MOST_RUNS`."""
    if not isinstance(node, plan.Apply) or not isinstance(node.question, plan.AnyRow):
        return None
    outer, source = frozenset(node.input.columns), only_existence(node.subquery)
    if (found := uncorrelate.uncorrelated(source, outer, only_existence=True)) is None:
        return None
    rows, conditions = found
    if len(conditions) != 1 or not isinstance(equal := conditions[0], Call):
        return None
    sides = equated_sides(equal, outer, frozenset(rows.columns))
    if sides is None or not isinstance(sides[0], ColumnValue) or is_nullable(sides[0]):
        return None
    scans = table_scans(rows)
    if outer_columns(rows) or is_volatile_plan(node.subquery) or not all(map(has_statistics, scans)):
        return None
    if not fails_for_no_row(rows):
        return None
    estimated = estimated_rows(rewrite_query(node.input, use_index)) / 2
    if (runs := min(estimated, max(_MOST_RUNS, share * estimated))) <= 1:
        return None
    operand, value = sides
    known = push_down_filters.rewrite(plan.Filter(rows, Not(IsNull(value)))) if is_nullable(value) else rows
    values = plan.Project(known, (value,), (column_for(value),))
    if _cost(values) > runs * _cost(plan.Limit(source, Constant(1, BIGINT), None)):
        return None
    return replace(node, subquery=values, question=plan.AnyMatch((operand,), (equal.function,)))


def _cost(node: plan.QueryNode) -> float:
    return final_cost(rewrite_query(node, use_index))
