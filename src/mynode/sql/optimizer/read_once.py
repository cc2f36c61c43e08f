"""Computes the rows of a sub-query only once, if each outer row merely picks some of them.

    WITH d AS (SELECT day, sum(n) AS n FROM sale GROUP BY day) SELECT (SELECT sum(n) FROM d WHERE day <= a.day) FROM d a

    before  SubPlan 1                                   after  SubPlan 1
            ->  Aggregate                                      ->  Aggregate
                  ->  Hash Aggregate                                 ->  Kept Rows
                        ->  Kept Rows                                      Filter: (day <= a.day)
                              Filter: (day <= a.day)                       ->  Materialize
                              ->  Seq Scan on sale                               ->  Hash Aggregate
                                                                                       ->  Seq Scan on sale

This undoes `push_down_filters` where that costs more. It computes rows that nobody asks for, so none may fail.

If the outer row gives the keys of an index, nothing shows how few rows it leads to. So the index stays, except for a
range with one end in a table that the outer query reads whole. Such a range has half of the rows on average.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.bets import has_stake
from mynode.sql.optimizer.costs import PAIRED, UNEVEN
from mynode.sql.optimizer.estimate import estimated_rows, has_statistics
from mynode.sql.optimizer.join_aggregates import fails_for_no_row, without_lookups
from mynode.sql.optimizer.normalize.push_down_filters import tells_equals_apart
from mynode.sql.optimizer.rewriting import change_expressions, change_inputs, column_for, materialized, rewrite_query
from mynode.sql.optimizer.trial import final_cost
from mynode.sql.optimizer.uncorrelate import uncorrelated
from mynode.sql.optimizer.use_index import use_index
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Constant,
    Expression,
    PlanColumn,
    as_outer,
    columns_in,
    conjunction,
    conjuncts,
    substitute,
)
from mynode.sql.plan.parts import calls_volatile, looked_up, nodes, outer_columns, table_scans
from mynode.values.types import BIGINT

_GROUPS: Final = (plan.Aggregation, plan.Distinct)
_CHEAPER: Final = 0.5
"""A close call is not worth the memory."""
_MOST_PER_RUN: Final = 10
"""Outer rows that are a smaller part of the inner ones may well be the top few, whose ranges are short."""


def read_once(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Apply():
            subquery = _for_runs(node.subquery, node.input, may_stop=isinstance(node.question, plan.AnyRow))
            return node if subquery is node.subquery else replace(node, subquery=subquery)
        case plan.LookupJoin():
            right = _for_runs(node.right, node.left, may_stop=node.kind in plan.ONE_SIDED)
            return node if right is node.right else replace(node, right=right)
    return node


def _for_runs(subquery: plan.QueryNode, outer_rows: plan.QueryNode, *, may_stop: bool) -> plan.QueryNode:
    """`may_stop` says whether a run can need only its first row."""
    if has_stake(outer_rows) or calls_volatile(subquery):
        return subquery
    may_stop = may_stop or any(map(_needs_few, nodes(subquery)))
    whole = {each.table.id for each in table_scans(outer_rows) if isinstance(each.access, plan.FullScan)}

    def is_cheaper(once: plan.Filter, node: plan.QueryNode, *, has_index: bool) -> bool:
        runs, first = estimated_rows(outer_rows), node.input if isinstance(node, _GROUPS) else node
        if has_index and estimated_rows(once.input) > _MOST_PER_RUN * runs:
            return False
        each = final_cost(plan.Limit(first, Constant(UNEVEN, BIGINT), None) if may_stop and has_index else node)
        tested = 0 if looked_up(once.condition)[0] else estimated_rows(once.input)
        return final_cost(once.input) + runs * tested * PAIRED < _CHEAPER * runs * each

    def changed(node: plan.QueryNode) -> plan.QueryNode:
        if not outer_columns(node):
            return node
        indexed = [each for each in table_scans(node) if outer_columns(each)]
        may_change = all(_is_open(each) and each.table.id in whole for each in indexed)
        if may_change and isinstance(node, (*_GROUPS, plan.Filter, plan.Join) if indexed else _GROUPS):
            once = _once(node)
            if once is not None and is_cheaper(once, node, has_index=bool(indexed)):
                return once
        return change_inputs(node, changed)

    return changed(subquery)


def _is_open(scan: plan.Scan) -> bool:
    """Whether it reads a range with one end, which cannot fail. A filter would test that before its guards."""
    access = scan.access
    has_one_end = isinstance(access, plan.KeyRange) and not access.prefix and not (access.low and access.high)
    return has_one_end and has_statistics(scan) and fails_for_no_row(scan)


def _needs_few(node: plan.QueryNode) -> bool:
    if isinstance(node, plan.Aggregation):
        return any(call.aggregate.name in ("min", "max") for call in node.aggregates)
    return isinstance(node, (plan.Limit, plan.TiedLimit, plan.Apply))


def _once(node: plan.QueryNode) -> plan.Filter | None:
    """All rows or groups, below the conditions that use an outer row."""
    if isinstance(node, plan.Aggregation) and (node.more_keys or not node.keys):
        return None
    outer, source = outer_columns(node), node.input if isinstance(node, _GROUPS) else node
    found = uncorrelated(without_lookups(source), outer, only_existence=False)
    if found is None or (condition := conjunction(tuple(as_outer(each, outer) for each in found[1]))) is None:
        return None
    rows = found[0]
    if isinstance(node, _GROUPS):
        passed = tuple(map(ColumnValue, source.columns))
        keys: Sequence[Expression] = node.keys if isinstance(node, plan.Aggregation) else passed
        rows = replace(node, input=plan.Project(rows, passed, source.columns))
        condition = _in_columns(_above(source, condition), keys, node.columns)
        is_of_keys = columns_in(condition).issubset(node.columns[: len(keys)])
        if not is_of_keys or any(map(tells_equals_apart, conjuncts(condition))):
            return None
    if outer_columns(rows) or set(rows.columns) != set(node.columns) or _can_fail(rows, found[1][0]):
        return None
    return plan.Filter(materialized(rewrite_query(rows, use_index), estimated_rows(rows)), condition)


def _can_fail(rows: plan.QueryNode, first_test: Expression) -> bool:
    """Whether it computes a risky value for more rows than before. The first test has got its operands for all."""
    operands = first_test.arguments if isinstance(first_test, Call) else ()
    known: dict[Expression, Expression] = {each: ColumnValue(column_for(each)) for each in operands}
    rest = rewrite_query(rows, lambda node: change_expressions(node, lambda value: substitute(value, known.get)))
    return not fails_for_no_row(rest)


def _above(node: plan.QueryNode, condition: Expression) -> Expression:
    """The condition as it was before it passed the projections at the top of the node."""
    if isinstance(node, plan.Project):
        return _in_columns(_above(node.input, condition), node.values, node.columns)
    return _above(node.input, condition) if isinstance(node, plan.Filter) else condition


def _in_columns(condition: Expression, values: Iterable[Expression], columns: Iterable[PlanColumn]) -> Expression:
    pairs = zip(values, columns, strict=False)
    return substitute(condition, {value: ColumnValue(column) for value, column in pairs if columns_in(value)}.get)
