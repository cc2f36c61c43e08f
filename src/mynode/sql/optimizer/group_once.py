"""Computes the groups in a sub-query only once, if each outer row merely picks some of them by their keys.

    WITH d AS (SELECT day, sum(n) AS n FROM sale GROUP BY day) SELECT (SELECT sum(n) FROM d WHERE day <= a.day) FROM d a

    before  SubPlan 1                                   after  SubPlan 1
            ->  Aggregate                                      ->  Aggregate
                  ->  Hash Aggregate                                 ->  Kept Rows
                        ->  Kept Rows                                      Filter: (day <= a.day)
                              Filter: (day <= a.day)                       ->  Materialize
                              ->  Seq Scan on sale                               ->  Hash Aggregate
                                                                                       ->  Seq Scan on sale

This undoes `push_down_filters` where that costs more, which it does unless an index leads to few rows. It computes
groups that nobody asks for, so nothing in them may fail.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.bets import has_stake
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.join_aggregates import fails_for_no_row, without_lookups
from mynode.sql.optimizer.push_down_filters import tells_equals_apart
from mynode.sql.optimizer.rewriting import rewrite_query
from mynode.sql.optimizer.trial import final_cost
from mynode.sql.optimizer.uncorrelate import uncorrelated
from mynode.sql.optimizer.use_index import use_index
from mynode.sql.plan.expressions import (
    ColumnValue,
    Expression,
    PlanColumn,
    as_outer,
    columns_in,
    conjunction,
    conjuncts,
    substitute,
)
from mynode.sql.plan.parts import calls_volatile, outer_columns

_CHEAPER: Final = 0.5
"""Look-ups win a close call, because they conflict with fewer writers."""


def group_once(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Apply():
            subquery = _for_runs(node.subquery, node.input)
            return node if subquery is node.subquery else replace(node, subquery=subquery)
        case plan.LookupJoin():
            right = _for_runs(node.right, node.left)
            return node if right is node.right else replace(node, right=right)
    return node


def _for_runs(subquery: plan.QueryNode, outer_rows: plan.QueryNode) -> plan.QueryNode:
    def cheaper(node: plan.QueryNode) -> plan.QueryNode:
        if not isinstance(node, plan.Aggregation | plan.Distinct) or (once := _once(node)) is None:
            return node
        return once if final_cost(once) < _CHEAPER * estimated_rows(outer_rows) * final_cost(node) else node

    return subquery if has_stake(outer_rows) or calls_volatile(subquery) else rewrite_query(subquery, cheaper)


def _once(node: plan.Aggregation | plan.Distinct) -> plan.Filter | None:
    """All groups, below the conditions that use an outer row."""
    outer = outer_columns(node)
    if not outer or (isinstance(node, plan.Aggregation) and (node.more_keys or not node.keys)):
        return None
    if (found := uncorrelated(without_lookups(node.input), outer, only_existence=False)) is None:
        return None
    rows, condition, passed = found[0], conjunction(tuple(found[1])), tuple(map(ColumnValue, node.input.columns))
    groups = replace(node, input=plan.Project(rows, passed, node.input.columns))
    if condition is None or outer_columns(groups) or not fails_for_no_row(groups):
        return None
    keys: Sequence[Expression] = node.keys if isinstance(node, plan.Aggregation) else passed
    condition = _in_columns(_above(node.input, as_outer(condition, outer)), keys, node.columns)
    if not columns_in(condition).issubset(node.columns[: len(keys)]) or any(
        map(tells_equals_apart, conjuncts(condition))
    ):
        return None
    return plan.Filter(plan.Shared(rewrite_query(groups, use_index), None), condition)


def _above(node: plan.QueryNode, condition: Expression) -> Expression:
    """The condition as it was before it passed the projections at the top of the node."""
    if isinstance(node, plan.Project):
        return _in_columns(_above(node.input, condition), node.values, node.columns)
    return _above(node.input, condition) if isinstance(node, plan.Filter) else condition


def _in_columns(condition: Expression, values: Iterable[Expression], columns: Iterable[PlanColumn]) -> Expression:
    pairs = zip(values, columns, strict=False)
    return substitute(condition, {value: ColumnValue(column) for value, column in pairs if columns_in(value)}.get)
