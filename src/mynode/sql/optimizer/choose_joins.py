"""Chooses how each join runs: by index look-ups for each row of one side, or by a hash table of the other side.

    SELECT * FROM orders JOIN items ON items.order_id = orders.id WHERE orders.id = 7

    before  Nested Loop                                     after  Nested Loop
              Join Filter: (order_id = id)                           ->  Index Scan using orders_pkey on orders
              ->  Index Scan using orders_pkey on orders                   Index Cond: (id = 7)
                    Index Cond: (id = 7)                             ->  Index Scan using items_order_id_idx on items
              ->  Seq Scan on items                                        Index Cond: (order_id = orders.id)

Without `WHERE orders.id = 7` the join becomes a Hash Join with `Hash Cond: (orders.id = items.order_id)`.

The side that is looked up can also be a whole plan (`narrowing`).

Look-ups are chosen if they cost less (`costs`), and always for up to `FEW_LOOKUPS` rows, because they read few keys and
so conflict with few other transactions. An inner join may swap its sides, so that the hash table holds the smaller one.
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from dataclasses import replace
from functools import partial
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer import narrowing
from mynode.sql.optimizer.bets import bet_on_few, is_hedged
from mynode.sql.optimizer.comparisons import comparisons, equated_sides
from mynode.sql.optimizer.costs import RUN, VECTOR_GAIN, cost_of, cost_of_lookup, routine_calls, seeks
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows, has_statistics
from mynode.sql.optimizer.normalize.implied_conditions import compared
from mynode.sql.optimizer.normalize.join_arrays import by_elements
from mynode.sql.optimizer.normalize.or_to_in import with_in_lists
from mynode.sql.optimizer.rewriting import rewrite_query
from mynode.sql.optimizer.unite_indexes import unite_indexes
from mynode.sql.optimizer.use_index import is_by_key, use_index
from mynode.sql.optimizer.use_inverted_index import use_inverted_index
from mynode.sql.plan.effects import is_widening
from mynode.sql.plan.expressions import (
    ColumnValue,
    Expression,
    PlanColumn,
    as_outer,
    columns_in,
    conjunction,
    conjuncts,
    is_volatile,
)
from mynode.sql.plan.parts import (
    below_filter,
    is_union,
    is_volatile_plan,
    nodes,
    outer_columns,
    table_scans,
    unfiltered,
)

FEW_LOOKUPS: Final = 200
"""If the left side has at most this many rows, look-ups are used whatever their estimated cost."""
_FEW_SEEKS: Final = 1_000
"""Likewise for all keys that they search for, if each has a list."""
_FEWEST_ASSUMED: Final = 10
"""An estimate of fewer rows is too often wrong to repeat a costly plan for each."""
_MUCH_SMALLER: Final = 0.5
"""Sides are swapped only if that halves the hash table; otherwise rows keep the order of FROM."""
_STREAMING: Final = (plan.Scan, plan.Filter, plan.Project, plan.Barrier, plan.LookupJoin)
"""These nodes pass each row on at once."""


def choose_joins(node: plan.QueryNode) -> plan.QueryNode:
    return _chosen(node, is_ordered=True) if isinstance(node, plan.Join) else node


def _chosen(node: plan.Join, *, is_ordered: bool = False) -> plan.QueryNode:
    """The cheapest form of the join. If `is_ordered`, `order_joins` has considered the inner joins right below it."""
    node = replace(node, rows=estimated_rows(node))
    if node.condition is None:
        return _smaller_right(node)
    orders = [node]
    if node.kind is plan.JoinKind.INNER:
        orders.append(replace(node, left=node.right, right=node.left))
        orders = [each for each in orders if not (is_ordered and _is_inner_join(each.right))]
    lookups = [lookup for join in orders if (lookup := lookup_join(join, node.condition)) is not None]
    hashed = _smaller_right(hashed_join(node, node.condition))
    if not lookups:
        return hashed
    best = min(lookups, key=cost_of)
    is_quadratic = not hashed.keys and estimated_rows(hashed.right) > FEW_LOOKUPS
    is_cheap = _are_few(best) or cost_of(best) < cost_of(hashed)
    return best if is_quadratic or is_cheap else hashed


def _is_inner_join(node: plan.QueryNode) -> bool:
    """A LATERAL is none for `order_joins`. Unlike a chosen join, it has no estimate of its own."""
    return isinstance(node, (plan.Join, plan.LookupJoin)) and node.kind is plan.JoinKind.INNER and node.rows is not None


def _are_few(lookups: plan.LookupJoin) -> bool:
    """Whether there are few look-ups, and they are not known to read most of their table anyway."""
    scans = list(table_scans(lookups.right))
    most = min([FEW_LOOKUPS, *(scan.table_rows / 4 for scan in scans if has_statistics(scan))])
    rows = estimated_rows(lookups.left)
    return rows <= most and (rows - 1) * max(map(seeks, scans), default=1) <= _FEW_SEEKS


def _smaller_right(node: plan.Join) -> plan.Join:
    """The join with its sides swapped, if it is an inner join and the hash table becomes much smaller.

    In a sub-query that runs for each row of its query, the hash table holds the side that does not depend on that row,
    so that it is built only once.
    """
    if node.kind is not plan.JoinKind.INNER:
        return node
    varying = bool(outer_columns(node.left)), bool(outer_columns(node.right))
    if varying == (True, False):
        return node
    if varying != (False, True) and estimated_rows(node.left) >= estimated_rows(node.right) * _MUCH_SMALLER:
        return node
    keys = tuple((right_key, left_key) for left_key, right_key in node.keys)
    return replace(node, left=node.right, right=node.left, keys=keys)


def lookup_join(node: plan.Join, condition: Expression, *, ends_early: bool = False) -> plan.LookupJoin | None:
    """The join as look-ups in the right table, through one or more access paths; None if no path fits.

    Args:
        ends_early: only its first rows are needed. So a view or a table with a policy serves any number of left rows,
            if the statement can give up the plan. A unique key behind a policy always does.
    """
    if node.kind is plan.JoinKind.FULL or is_volatile(condition):
        return None
    right: plan.QueryNode = node.right
    conditions: Sequence[Expression] = conjuncts(condition)
    left_columns = frozenset(node.left.columns)
    if isinstance(right, plan.Filter):
        conditions, right = _cheap_first(right.condition, condition, left_columns), right.input
    if isinstance(right, plan.CatalogRows):
        return _catalog_lookup(node, right, conditions)
    outer = [with_in_lists(as_outer(part, left_columns)) for part in conditions]
    read = partial(_table_lookup, left=left_columns, has_keys=bool(hashed_join(node, condition).keys))
    if isinstance(right, plan.Scan):
        found = read(right, outer)
        return None if found is None else plan.LookupJoin(node.kind, node.left, found, node.rows)
    if (most := _most_per_lookup(node)) <= RUN and not ends_early:
        return None
    # Anything but a comparison of a column could fail for a row that the plan would have rejected.
    tests = comparisons([as_outer(part, left_columns) for part in conjuncts(condition)])
    hints = [test.source for test in tests if isinstance(test.operand, ColumnValue)]
    if (inside := narrowing.Narrowing(read, _chosen).of(right, hints)) is None:
        return None
    finds_one = ends_early and isinstance(scan := unfiltered(inside), plan.Scan) and finds_single_rows(scan)
    if ends_early and is_hedged(node) and (chosen := _without_hash_tables(inside)) is not None:
        inside = chosen
    elif not finds_one and cost_of_lookup(node.kind, inside) >= most:
        return None
    found = plan.Filter(inside, conjunction(tuple(outer)) or condition)
    return bet_on_few(plan.LookupJoin(node.kind, node.left, found, node.rows), cost_of(node.right))


def _without_hash_tables(inside: plan.QueryNode) -> plan.QueryNode | None:
    """A narrowed view with look-ups for all its joins; None if it has a step that collects rows."""
    chosen = rewrite_query(inside, choose_joins)
    is_streaming = all(isinstance(each, _STREAMING) or is_union(each) for each in nodes(chosen))
    return chosen if is_streaming and not is_volatile_plan(chosen) else None


def _cheap_first(own: Expression, joining: Expression, left: Set[PlanColumn]) -> list[Expression]:
    """The parts of a table's filter and of its join's condition. As in PostgreSQL, cheap ones guard the others."""
    first, second = (joining, own) if routine_calls(own) else (own, joining)
    return sorted((*conjuncts(first), *conjuncts(second)), key=partial(_computes, given=left))


def _computes(condition: Expression, given: Set[PlanColumn]) -> bool:
    """Whether the condition does more than compare the columns that are not `given`."""
    operands = (each.arguments[0] if is_widening(each) else each for each in compared(condition))
    return not all(isinstance(each, ColumnValue) or columns_in(each) <= given for each in operands)


def _most_per_lookup(node: plan.Join) -> float:
    """What a look-up in a plan of several nodes may cost. Only a policy's volatile functions may run again."""
    if is_volatile_plan(right := below_filter(node.right)) and not isinstance(right, plan.Barrier):
        return 0
    return cost_of(node.right) / VECTOR_GAIN / max(_FEWEST_ASSUMED, estimated_rows(node.left))


def _table_lookup(
    node: plan.QueryNode, conditions: Sequence[Expression], *, left: Set[PlanColumn], has_keys: bool
) -> plan.QueryNode | None:
    """The look-up in a scan, whose own filter comes first. With keys for a hash join, only an equality will do."""
    if isinstance(node, plan.Filter):
        conditions, node = (*conjuncts(node.condition), *conditions), node.input
    if not isinstance(node, plan.Scan) or (condition := conjunction((*conditions, *node.settled))) is None:
        return None
    filtered = plan.Filter(replace(node, path=None, access=plan.FullScan(), settled=(), search=None), condition)
    lookup = use_inverted_index(unite_indexes(use_index(filtered)))
    scans = list(table_scans(lookup))
    if all(is_by_key(scan, left) for scan in scans):
        return lookup
    if has_keys:
        return None
    return lookup if all(_is_between(scan, left) for scan in scans) else by_elements(filtered)


def _is_between(scan: plan.Scan, left: Set[PlanColumn]) -> bool:
    """Whether the scan reads a range with two ends for each left row: `ON b.at BETWEEN a.since AND a.until`."""
    access = scan.access
    return isinstance(access, plan.KeyRange) and bool(access.low and access.high and outer_columns(scan) & left)


def _catalog_lookup(
    node: plan.Join, rows: plan.CatalogRows, conditions: Sequence[Expression]
) -> plan.LookupJoin | None:
    left_columns = frozenset(node.left.columns)
    condition = conjunction((*(as_outer(part, left_columns) for part in conditions), *rows.settled))
    if condition is None:
        return None
    lookup = use_index(plan.Filter(replace(rows, key=None, settled=()), condition))
    catalog_reads = (below for below in nodes(lookup) if isinstance(below, plan.CatalogRows))
    is_by_key = any(outer_columns(read) & left_columns for read in catalog_reads)
    return plan.LookupJoin(node.kind, node.left, lookup, node.rows) if is_by_key else None


def hashed_join(node: plan.Join, condition: Expression) -> plan.Join:
    """The join with the equalities of the condition as its keys."""
    left, right = frozenset(node.left.columns), frozenset(node.right.columns)
    keys: list[tuple[Expression, Expression]] = []
    rest: list[Expression] = []
    for part in conjuncts(condition):
        pair = equated_sides(part, left, right)
        if pair is None:
            rest.append(part)
        else:
            keys.append(pair)
    return replace(node, keys=tuple(keys), condition=conjunction(tuple(rest)), whole_condition=condition)
