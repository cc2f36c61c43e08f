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

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.bets import bet, bet_on_index, rows_worth
from mynode.sql.optimizer.costs import cost_of
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows
from mynode.sql.optimizer.late import key_grids
from mynode.sql.optimizer.rewriting import replaced, would_swell
from mynode.sql.optimizer.usable_paths import keys_of, usable_paths
from mynode.sql.optimizer.use_index import uses, without_index
from mynode.sql.plan.expressions import (
    AggregateCall,
    ColumnValue,
    Constant,
    Expression,
    conjuncts,
    is_nullable,
    is_volatile,
)
from mynode.sql.plan.parts import below_filter, looked_up
from mynode.values.types import BIGINT

_ONE: Final = Constant(1, BIGINT)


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
    ways = chain([node], _other_ways(node))
    return next(filter(None, (_first_by(way, call.argument, call) for way in ways)), None)


def _other_ways(node: plan.QueryNode) -> Iterator[plan.QueryNode]:
    """The same rows by other paths that settle at least the same conditions."""
    scan, whole = below_filter(node), without_index(node)
    if not isinstance(scan, plan.Scan) or not isinstance(scan.access, plan.KeyPoints) or finds_single_rows(scan):
        return
    if isinstance(whole, plan.Filter) and isinstance(whole.input, plan.Scan) and whole.input.path is None:
        parts = conjuncts(whole.condition)
        for use in sorted(uses(whole.input, parts), key=lambda use: estimated_rows(use.scan)):
            is_narrow = estimated_rows(use.scan) <= estimated_rows(scan)
            if is_narrow and all(each in use.scan.settled for each in scan.settled):
                yield use.filtered(parts)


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
            chosen = bet_on_index(filtered, 1) if scan.path else bet(filtered, rows_worth(filtered, cost_of(below)))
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
