"""Plans joins that return their first rows at once: one input is read bit by bit, and the others are looked up.

Look-ups keep the order of their left side. That can be a table, a view of tables and joins, or a UNION ALL of those,
whose sorted branches are merged. Whether such a plan is worthwhile is up to `join_in_order`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.bets import has_skewed_key, is_hedged
from mynode.sql.optimizer.choose_joins import FEW_LOOKUPS, hashed_join, lookup_join
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows, has_statistics
from mynode.sql.optimizer.order_joins import collect_inner_joins
from mynode.sql.optimizer.push_down_sorts import keys_below, keys_of_branch
from mynode.sql.optimizer.rewriting import with_first_input, would_swell
from mynode.sql.optimizer.sort_by_index import sort_by_index
from mynode.sql.plan.expressions import (
    ColumnValue,
    Constant,
    Expression,
    columns_in,
    columns_of,
    conjunction,
    is_volatile,
)
from mynode.sql.plan.parts import (
    below_filter,
    inputs,
    is_union,
    is_volatile_plan,
    locks_for_each_row,
    nodes,
    unfiltered,
)
from mynode.values.types import BIGINT

_KEEP_LEFT: Final = (*plan.ONE_SIDED, plan.JoinKind.LEFT)
_MOST_TRIES: Final = 3


def streamed(joins: plan.QueryNode, keys: Sequence[plan.SortKey], share: float) -> plan.QueryNode | None:
    """The joined rows in the order of the keys; None if an index is missing.

    Args:
        keys: if there are none, it begins with an input that has a strict filter.
        share: the part of the rows that is probably needed.
    """
    used, choices = columns_of(key.value for key in keys), first_inputs(joins)
    for first, _ in choices if keys else sorted(choices, key=_kept_share)[:_MOST_TRIES]:
        start = _start(first, keys, share) if used <= set(first.columns) else None
        if joined := start and _beginning_with(joins, first, start):
            return joined
    return None


def first_inputs(joins: plan.QueryNode) -> list[tuple[plan.QueryNode, plan.Scan]]:
    """The inputs with which the joins can begin, each with its first table, which has statistics."""
    parts, _ = collect_inner_joins(split_joins(joins)[0])
    return [(each, scan) for each in parts if (scan := _first_table(each, joins)) is not None]


def _first_table(part: plan.QueryNode, joins: plan.QueryNode) -> plan.Scan | None:
    """It looks into a view only if the statement can give up the plan."""
    if isinstance(table := unfiltered(part), plan.Scan):
        return table if has_statistics(table) else None
    is_view = isinstance(part, plan.Project) and not any(map(is_volatile, part.values))
    branches = inputs(part) if (is_view or is_union(part)) and is_hedged(joins) else ()
    return next((scan for each in branches for _, scan in first_inputs(each)), None)


def _kept_share(table: tuple[plan.QueryNode, plan.Scan]) -> float:
    return estimated_rows(table[0]) / max(1, table[1].table_rows)


def _start(first: plan.QueryNode, keys: Sequence[plan.SortKey], share: float) -> plan.QueryNode | None:
    """One of the `first_inputs`, in the order of the keys."""
    match first:
        case plan.Project():
            swells = any(would_swell(key.value, first) for key in keys)
            rows = None if swells else streamed(first.input, keys_below(keys, first), share)
            return rows and replace(first, input=rows)
        case plan.SetOperation():
            if not all(isinstance(key.value, ColumnValue) for key in keys):
                return None
            left, right = (streamed(side, keys_of_branch(keys, first, side), share) for side in inputs(first))
            return left and right and replace(first, left=left, right=right, order=tuple(keys))
    needed = Constant(round(share * estimated_rows(first)), BIGINT)
    ordered = sort_by_index(plan.Sort(first, tuple(keys), (needed, None))) if keys else first
    return None if isinstance(ordered, plan.Sort) else ordered


def split_joins(joins: plan.QueryNode) -> tuple[plan.QueryNode, list[plan.QueryNode]]:
    """The inner joins, and from the top down the nodes above them that keep the order of their first input."""
    others: list[plan.QueryNode] = []
    while _keeps_order(joins):
        others.append(joins)
        joins = inputs(joins)[0]
    return joins, others


def _keeps_order(node: plan.QueryNode) -> bool:
    match node:
        case plan.Join():
            return node.kind in _KEEP_LEFT or (node.kind is plan.JoinKind.INNER and _follows_function(node))
        case plan.LookupJoin(right=each) | plan.Apply(subquery=each):
            return not is_volatile_plan(each) or locks_for_each_row(node)
        case plan.Filter(plan.Join() | plan.LookupJoin() | plan.Apply(), condition):
            return (not is_volatile(condition) and is_hedged(node)) or locks_to_choose(node)
    return False


def locks_to_choose(node: plan.QueryNode) -> bool:
    """Whether it tests rows by locking something. Before a sort, that would take the locks of all candidates."""
    while isinstance(node, (plan.Filter, plan.Join, plan.LookupJoin, plan.Apply)):
        if locks_for_each_row(node):
            return True
        node = inputs(node)[0]
    return False


def _follows_function(node: plan.QueryNode) -> bool:
    """Whether these joins begin with `t CROSS JOIN unnest(t.ids)` or the like. The function needs `t` first."""
    while isinstance(node, (plan.Join, plan.Filter)):
        node = inputs(node)[0]
    return isinstance(node, plan.LookupJoin) and isinstance(node.right, plan.FunctionRows) and is_hedged(node)


def _beginning_with(joins: plan.QueryNode, first: plan.QueryNode, start: plan.QueryNode) -> plan.QueryNode | None:
    """The joins as look-ups from `start`, which replaces the input `first`. None if an index is missing."""
    inner, others = split_joins(joins)
    parts, conditions = collect_inner_joins(inner)
    joined = _looked_up(start, [each for each in parts if each is not first], conditions)
    for node in reversed(others):
        joined = joined and _above(joined, node)
    return joined


def _above(joined: plan.QueryNode, node: plan.QueryNode) -> plan.QueryNode | None:
    """The node with another first input."""
    if isinstance(node, plan.Join):
        found = _joined(node := replace(node, left=joined))
        if found is not None and node.kind is plan.JoinKind.INNER:
            tests = (each.condition for each in nodes(found.right) if isinstance(each, plan.Filter))
            return None if any(_may_reject_many(each, found.right) for each in tests) else found
        return found or _by_small_set(node)
    if isinstance(node, plan.Filter) and _may_reject_many(node.condition, joined):
        return None
    return with_first_input(node, joined)


def _may_reject_many(condition: Expression, joined: plan.QueryNode) -> bool:
    """Whether it tests rows that are looked up by a skewed key."""
    used = columns_in(condition)
    return any(has_skewed_key(each) for each in nodes(joined) if not used.isdisjoint(each.columns))


def _by_small_set(node: plan.Join) -> plan.Join | None:
    """A hash table of few rows keeps the order, too. Later rules leave a join alone that has only keys."""
    if node.kind not in plan.ONE_SIDED or node.condition is None or estimated_rows(node.right) > FEW_LOOKUPS:
        return None
    hashed = hashed_join(node, node.condition)
    return hashed if hashed.condition is None else None


def _looked_up(
    joined: plan.QueryNode, parts: list[plan.QueryNode], conditions: list[Expression]
) -> plan.QueryNode | None:
    """Adds the inputs by look-ups, first those that leave the fewest rows. None if an input has no index for that."""
    while parts:
        choices: list[tuple[float, int, plan.LookupJoin]] = []
        for number, right in enumerate(parts):
            columns = {*joined.columns, *right.columns}
            condition = conjunction(tuple(each for each in conditions if columns_in(each) <= columns))
            if (lookup := _joined(plan.Join(plan.JoinKind.INNER, joined, right, condition))) is not None:
                choices.append((estimated_rows(lookup), number, lookup))
        if not choices:
            return None
        _, number, joined = min(choices)
        del parts[number]
        conditions = [each for each in conditions if not columns_in(each) <= set(joined.columns)]
    return joined


def _joined(join: plan.Join) -> plan.LookupJoin | None:
    if join.condition is None:
        scan = below_filter(join.right)
        is_one = isinstance(scan, plan.Scan) and finds_single_rows(scan) and estimated_rows(scan) <= 1
        is_quick = is_one and join.kind is plan.JoinKind.INNER and not is_volatile_plan(join.right)
        return plan.LookupJoin(join.kind, join.left, join.right, estimated_rows(join)) if is_quick else None
    return lookup_join(replace(join, rows=estimated_rows(join)), join.condition, ends_early=True)
