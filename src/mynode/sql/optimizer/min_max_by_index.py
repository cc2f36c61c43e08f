"""Finds `min(a)` and `max(a)` as the first or last value of an index or the primary key, instead of reading all rows.

    SELECT min(a), max(id) FROM t

    before  Aggregate                     after  Nested Loop
              Output: min(a), max(id)              ->  Aggregate
              ->  Seq Scan on t                          Output: min(a)
                                                         ->  Limit
                                                               Limit: 1
                                                               ->  Index Scan using t_a_idx on t
                                                                     Index Cond: (a IS NOT NULL)
                                                   ->  Aggregate
                                                         Output: max(id)
                                                         ->  Limit
                                                               Limit: 1
                                                               ->  Index Scan Backward using t_pkey on t

The aggregates stay, because they return NULL for a table without rows.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.bets import bet, bet_on_index, is_hedged, rows_worth
from mynode.sql.optimizer.costs import cost_of
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows
from mynode.sql.optimizer.rewriting import replaced, would_swell
from mynode.sql.optimizer.sort_by_index import sort_by_index
from mynode.sql.optimizer.usable_paths import keys_of, usable_paths
from mynode.sql.plan.expressions import (
    AggregateCall,
    ColumnValue,
    Constant,
    Expression,
    conjuncts,
    is_nullable,
    is_volatile,
)
from mynode.sql.plan.parts import below_filter, is_volatile_plan, looked_up, outer_columns
from mynode.values.types import BIGINT
lazy from mynode.sql.optimizer import key_grids

_ONE: Final = Constant(1, BIGINT)
_STAKE: Final = 0.02
"""Of the usual one. Vectors find the extreme of many rows far sooner than their cost says."""


def min_max_by_index(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Aggregation) or node.keys or not node.aggregates:
        return node
    joined: plan.QueryNode | None = None
    for call, column in zip(node.aggregates, node.columns, strict=True):
        first = _candidates(node.input, call)
        if first is None:
            return node
        aggregate = plan.Aggregation(first, (), (call,), (column,))
        joined = aggregate if joined is None else plan.Join(plan.JoinKind.INNER, joined, aggregate, None)
    return joined or node


def _candidates(node: plan.QueryNode, call: AggregateCall) -> plan.QueryNode | None:
    """Like `_first_row`, also through a view or a UNION ALL. Each branch gives one row."""

    def below(rows: plan.QueryNode, values: Iterable[Expression]) -> plan.QueryNode | None:
        argument = call.argument and replaced(call.argument, node.columns, values)
        return _candidates(rows, replace(call, argument=argument))

    match node:
        case plan.Project() if not any(map(is_volatile, node.values)):
            if call.argument and would_swell(call.argument, node):
                return None
            first = below(node.input, node.values)
            return first and replace(node, input=first)
        case plan.SetOperation(plan.SetOperator.UNION):
            left, right = (below(side, map(ColumnValue, side.columns)) for side in (node.left, node.right))
            return left and right and replace(node, left=left, right=right)
    return _first_row(node, call)


def _first_row(node: plan.QueryNode, call: AggregateCall) -> plan.Limit | None:
    """A plan that reads only the row with the least or greatest value, and no row if all values are NULL.

    None if no path gives the rows in this order.
    """
    if call.aggregate.name not in ("min", "max") or call.filter is not None or call.argument is None:
        return None
    if call.argument.type.labels:
        return None  # No index has the order of an enumerated type.
    return _first_by(node, call.argument, call) or _as_sorted(node, call.argument, call)


def _as_sorted(node: plan.QueryNode, value: Expression, call: AggregateCall) -> plan.Limit | None:
    """By the path that `ORDER BY value LIMIT 1` would take. If a filter rejects its rows, it is one of the `bets`."""
    scan = node.input if isinstance(node, plan.Filter) and not node.kept else node
    if not isinstance(scan, plan.Scan) or scan.path is None or finds_single_rows(scan) or is_volatile_plan(node):
        return None
    for nulls_first in (False, True) if is_nullable(value) else (False,):
        key = plan.SortKey(value, call.aggregate.name == "max", nulls_first)
        rows = sort_by_index(plan.Sort(node, (key,), (_ONE, None)))
        first = _first_by(rows, value, call) if is_nullable(value) else plan.Limit(rows, _ONE, None)
        if first is None or not isinstance(other := below_filter(rows), plan.Scan):
            continue
        if rows is not other and not outer_columns(node):
            stake = _STAKE * rows_worth(first.input, cost_of(node))
            staked = bet(first.input, stake) if is_hedged(node) else None
            return None if staked is None else replace(first, input=staked)
        is_narrow = all(each in other.settled for each in scan.settled)
        return first if is_narrow and estimated_rows(other) <= estimated_rows(scan) else None
    return None


def _first_by(node: plan.QueryNode, value: Expression, call: AggregateCall) -> plan.Limit | None:
    descending = call.aggregate.name == "max"
    match node:
        case plan.Scan() as scan:
            ordered = _ordered(scan, value, (), descending=descending)
            return None if ordered is None else plan.Limit(ordered, _ONE, None)
        case plan.Barrier():
            first = _first_row(node.input, call)
            return first and replace(first, input=replace(node, input=first.input))
        case plan.Filter(input=plan.Scan() as scan, condition=condition) as below if not is_volatile(condition):
            if below.kept and looked_up(condition)[0]:
                return None  # a hash table already finds the few rows
            ordered = _ordered(scan, value, conjuncts(condition), descending=descending)
            if ordered is None:
                return None
            filtered = replace(below, input=ordered)
            chosen = bet_on_index(filtered) if scan.path else bet(filtered, rows_worth(filtered, cost_of(below)))
            return None if chosen is None else plan.Limit(chosen, _ONE, None)
    return None


def _ordered(
    scan: plan.Scan, value: Expression, conditions: Sequence[Expression], *, descending: bool
) -> plan.Scan | None:
    """The scan in the order of the value, without rows in which it is NULL; None if no path has this order.

    The order of a path is that of its first column that is not fixed. With an index on (a, b), `WHERE a = 3` fixes `a`,
    so its rows come in the order of `b`.
    """
    fixed = _fixed_columns(scan.access)
    if scan.search is not None:
        return None
    if fixed is None:
        return _of_grid(scan, value, descending=descending)
    if scan.path is not None:
        paths = [(scan.path, keys_of(scan, scan.path))]
    else:
        paths = [(usable.path, usable.keys) for usable in usable_paths(scan, conditions)]
    for path, keys in paths:
        if keys[len(fixed) : len(fixed) + 1] == (value,):
            access = scan.access
            if not isinstance(access, plan.KeyRange) and (fixed or is_nullable(value)):
                access = plan.KeyRange(fixed, None, None)
            reverse = path.columns[len(fixed)].descending != descending
            return replace(scan, path=path, access=access, reverse=reverse, is_ordered=True)
    return None


def _of_grid(scan: plan.Scan, value: Expression, *, descending: bool) -> plan.Scan | None:
    """Likewise if the columns before the value have several values, which are listed, or later ones have tests."""
    keys = () if scan.path is None or finds_single_rows(scan) else keys_of(scan, scan.path)
    return key_grids.ordered_by(scan, keys.index(value), descending=descending) if value in keys else None


def _fixed_columns(access: plan.Access) -> tuple[Expression, ...] | None:
    """The values of the path's leading columns that are the same in all rows; None if there are several
    combinations.
    """
    match access:
        case plan.FullScan():
            return ()
        case plan.KeyRange(prefix):
            return prefix
        case plan.KeyPoints((key,), ()):
            return key
    return None
