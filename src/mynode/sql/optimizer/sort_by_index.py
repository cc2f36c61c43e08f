"""Removes a sort if an index, or the primary key, returns the rows in the wanted order or in its reverse.

    SELECT * FROM t WHERE a = 1 ORDER BY b DESC          with the primary key (a, b)

    before  Sort                                    after  Index Scan Backward using t_pkey on t
              Sort Key: b DESC                               Index Cond: (a = 1)
              ->  Index Scan using t_pkey on t
                    Index Cond: (a = 1)

All these rows have the same `a`, so the order of the key (a, b) is the order of `b`.

Index entries with equal values are in the order of the primary key, so an index on (b) also has the order (b, id).

If the path by which the table is read has the wrong order, another path may have the right one. That pays if only the
first rows are wanted, and the conditions let enough rows pass. With statistics, costs decide. Without them, the rule
takes another path only if it does not read many more rows.

For `ORDER BY a, b LIMIT 10`, an index on (a) still saves reading the rows after the tenth `a`. Such a path also
replaces the search of an inverted index, in the executions whose terms are common.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import takewhile
from math import sqrt
from typing import Final

from mynode.relation.paths import AccessPath, primary_path
from mynode.relation.schema import KeyColumn
from mynode.sql import plan
from mynode.sql.optimizer.bets import bet, bet_on_index, rows_worth
from mynode.sql.optimizer.comparisons import comparisons
from mynode.sql.optimizer.costs import RUN, UNEVEN, cost_of, cost_of_start, page_rows, wanted_rows
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows, has_statistics, rows_in_reach
from mynode.sql.optimizer.push_down_limits import first_rows
from mynode.sql.optimizer.selectivity import are_known_at_start, known, passing_share
from mynode.sql.optimizer.usable_paths import keys_of, usable_paths
from mynode.sql.optimizer.use_index import Use, uses, without_index
from mynode.sql.plan.expressions import ColumnValue, Constant, Expression, conjuncts, is_nullable
from mynode.sql.plan.parts import below_filter, filter_conditions, unfiltered
from mynode.values.compare import has_labels
from mynode.values.types import BIGINT
lazy from mynode.sql.inverted import api as inverted
lazy from mynode.sql.optimizer import key_grids, label_order

_FEW: Final = 0.02
_COMMON: Final = 0.5


def sort_by_index(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Sort):
        return node
    if isinstance(node.input, plan.Join):
        joined = _below_join(node, node.input)
        return (joined and bet(joined, rows_worth(joined, cost_of(node)))) or node
    if isinstance(barrier := below_filter(node.input), plan.Barrier):
        return _behind(node, barrier) or _by_first_key(node)
    if (ordered := _without_sort(node)) is not node:
        return ordered
    shorter = _without_fixed_keys(node)
    if shorter is not node and (ordered := sort_by_index(shorter)) is not shorter:
        return ordered
    return _by_first_key(node)


def _without_fixed_keys(node: plan.Sort) -> plan.Sort:
    """`WHERE state = 'open' ORDER BY state, created` needs only the order of `created`."""
    scan = below_filter(node.input)
    tests = comparisons((*filter_conditions(node.input), *scan.settled) if isinstance(scan, plan.Scan) else ())
    fixed = [test.operand for test in tests if test.operator == "=" and isinstance(test.operand, ColumnValue)]
    keys = tuple(key for key in node.keys if key.value not in fixed)
    return replace(node, keys=keys) if 0 < len(keys) < len(node.keys) else node


def _below_join(node: plan.Sort, join: plan.Join) -> plan.QueryNode | None:
    """A semi or anti join only filters its left side, and so keeps its order: `WHERE kind = ANY ($1) ORDER BY id`."""
    if node.first is None or join.kind not in plan.ONE_SIDED or not join.keys:
        return None
    needed = wanted_rows(*node.first) * estimated_rows(join.left) / max(1, estimated_rows(join))
    below = plan.Sort(join.left, node.keys, (Constant(round(needed), BIGINT), None))
    ordered = _below_join(below, join.left) if isinstance(join.left, plan.Join) else _without_sort(below)
    return None if ordered is None or ordered is below else replace(join, left=ordered)


def _behind(node: plan.Sort, barrier: plan.Barrier) -> plan.QueryNode | None:
    """An index can order the rows that a policy allows. A filter above the barrier makes that one of the `bets`."""
    if node.first is None:
        return None
    share = estimated_rows(node.input) / max(1, rows := estimated_rows(barrier))
    needed = min(rows, wanted_rows(*node.first) / share) if share else rows
    ordered = sort_by_index(plan.Sort(barrier.input, node.keys, (Constant(round(needed), BIGINT), None)))
    if isinstance(ordered, plan.Sort):
        return None
    if not isinstance(node.input, plan.Filter):
        return replace(barrier, input=ordered)
    filtered = replace(node.input, input=replace(barrier, input=ordered))
    is_cheaper = cost_of(filtered) * min(1, UNEVEN * needed / max(1, rows)) <= cost_of(node)
    return bet(filtered, rows_worth(filtered, cost_of(node))) if is_cheaper else None


def _by_first_key(node: plan.Sort) -> plan.Sort:
    """Sorts only the first rows in the order of the first key and their ties, if even its commonest value is rare."""
    if node.first is None or len(node.keys) < 2:
        return node
    scan = unfiltered(node.input)
    if not isinstance(scan, plan.Scan) or finds_single_rows(scan) or not has_statistics(scan):
        return node
    if (column := known(node.keys[0].value, (scan,))) is None:
        return node
    rows = estimated_rows(node.input)
    if (needed := wanted_rows(*node.first) + rows * column.statistics.greatest_share) > _FEW * rows:
        return node
    ordered = sort_by_index(plan.Sort(node.input, node.keys[:1], (Constant(round(needed), BIGINT), None)))
    if isinstance(ordered, plan.Sort):
        return node
    return replace(node, input=plan.TiedLimit(ordered, first_rows(*node.first), None, (node.keys[0].value,)))


def _without_sort(node: plan.Sort) -> plan.QueryNode:
    if any(has_labels(key.value.type) for key in node.keys):
        return label_order.by_labels(node, _without_sort) or node
    below = node.input
    scan = below_filter(below)
    if not isinstance(scan, plan.Scan):
        return node
    path = scan.path or primary_path(scan.table)
    ordered = None if path is None else _ordered_by(scan, path, node.keys)
    if scan.search is not None:  # It returns the rows in the order of the table.
        if ordered is None or ordered.path is not None:
            return _instead_of_search(node, scan, scan.search) or node
    elif ordered is None and isinstance(below, plan.Filter) and below.kept:
        ordered = next(_whole_paths(scan, conjuncts(below.condition), node.keys), None) if node.first else None
    elif ordered is None:
        is_chosen = finds_single_rows(scan) or (isinstance(scan.access, plan.KeyGrid) and scan.access.distinct)
        return node if is_chosen else _by_other_path(node, scan) or node
    elif isinstance(below, plan.Filter):
        return bet_on_index(replace(below, input=ordered)) or node
    if ordered is None:
        return node
    return replace(below, input=ordered) if isinstance(below, plan.Filter) else ordered


def _instead_of_search(node: plan.Sort, scan: plan.Scan, search: plan.IndexSearch) -> plan.QueryNode | None:
    """Like `_by_other_path`, if so many rows have the terms that the first ones are found sooner without them."""
    whole, knowledge = without_index(node.input), scan.knowledge
    if node.first is None or knowledge is None or not isinstance(whole, plan.Filter) or not has_statistics(scan):
        return None
    table, conditions = whole.input, conjuncts(whole.condition)
    ways = _ordered_ways(table, conditions, node.keys) if isinstance(table, plan.Scan) else []
    if not ways or not are_known_at_start(search.values):
        return None
    way = min(ways, key=estimated_rows)
    others = [each for each in conditions if each not in (*conjuncts(search.condition), *way.settled)]
    # In order, it takes `read / share` rows to find the wanted ones. The search has `share * table_rows`.
    read = UNEVEN * wanted_rows(*node.first) / max(passing_share(others, table), 1 / scan.table_rows)
    least = sqrt(read / scan.table_rows)
    if least >= _COMMON:
        return None
    knowledge.asked[test := inverted.search_test(scan.table, search, scan.table_rows, least)] = None
    share = knowledge.assumed.get(test, 0)
    return bet(Use(way).filtered(conditions), share * scan.table_rows) if share >= least else None


def _by_other_path(node: plan.Sort, scan: plan.Scan) -> plan.QueryNode | None:
    """The sort's input, read by another path that has the order; None if there is none, or sorting is better."""
    whole = without_index(node.input)
    table, conditions = below_filter(whole), filter_conditions(whole)
    if not isinstance(table, plan.Scan):
        return None
    ways = _ordered_ways(table, conditions, node.keys, may_merge=node.first is not None)
    if not ways or not conditions:
        return ways[0] if ways else None
    if has_statistics(scan):
        rows = estimated_rows(node.input)
        part = 1 if node.first is None else min(1, UNEVEN * page_rows(node.first, scan) / max(rows, 1))
        best = min(ways, key=partial(_cost_of_part, part))
        is_better = _cost_of_part(part, best) <= cost_of(node)
    else:
        best = min(ways, key=lambda way: (rows_in_reach(way), estimated_rows(way)))
        is_better = node.first is not None if scan.path is None else rows_in_reach(best) < 2 * rows_in_reach(scan)
    ordered = Use(best).filtered(conditions)
    if is_better and node.first is not None and ordered is not best:
        return bet(ordered, rows_worth(ordered, cost_of(node)))
    return ordered if is_better else None


def _cost_of_part(part: float, scan: plan.Scan) -> float:
    return cost_of_start(scan) + (cost_of(scan) - RUN) * part


def _ordered_ways(
    table: plan.Scan, conditions: Sequence[Expression], keys: Sequence[plan.SortKey], *, may_merge: bool = False
) -> list[plan.Scan]:
    ways = (
        _ordered_by(use.scan, use.scan.path, keys) or (_merged_by(use.scan, keys) if may_merge else None)
        for use in uses(table, conditions)
        if use.scan.path is not None
    )
    return [*filter(None, ways), *_whole_paths(table, conditions, keys)]


def _whole_paths(
    scan: plan.Scan, conditions: Sequence[Expression], keys: Sequence[plan.SortKey]
) -> Iterator[plan.Scan]:
    """For a scan of the whole table: the scans of whole paths that have the order of the keys."""
    for usable in usable_paths(scan, conditions) if scan.path is None else ():
        if (ordered := _ordered_by(scan, usable.path, keys)) is not None:
            yield ordered


def _ordered_by(scan: plan.Scan, path: AccessPath, keys: Sequence[plan.SortKey]) -> plan.Scan | None:
    """The scan by the path, forwards or backwards; None if neither is the order of the keys."""
    if (reverse := is_reversed(scan, path, keys)) is None:
        return None
    is_table_order = scan.path is None and path.is_primary and not reverse
    return replace(scan, path=None if is_table_order else path, reverse=reverse, is_ordered=True)


def _merged_by(scan: plan.Scan, keys: Sequence[plan.SortKey]) -> plan.Scan | None:
    """The scan in the order of the keys, by merging the ranges of its listed values; None if that is not possible."""
    is_listed = isinstance(scan.access, plan.KeyPoints) and len(scan.access.keys) > 1
    if scan.path is None or not (is_listed or isinstance(scan.access, plan.KeyGrid)) or finds_single_rows(scan):
        return None
    grid = key_grids.as_grid(scan)
    widths = () if grid is None else range(grid.fixed + 1, grid.listed + 1)
    ways = (_ordered_by(replace(scan, access=replace(grid, merged=width)), scan.path, keys) for width in widths if grid)
    return next(filter(None, ways), None)


def is_reversed(scan: plan.Scan, path: AccessPath, keys: Sequence[plan.SortKey], *, fixed: int = 0) -> bool | None:
    """Whether the path must be read backwards for the order of the keys; None if neither way has it.

    Args:
        fixed: only rows with the same values in so many first columns need this order.
    """
    access, values = scan.access, keys_of(scan, path)
    fixed, first, not_null = max(fixed, _fixed(access)), max(fixed, first_in_order(access)), never_null(access)
    order = list(zip(values[first:], path.columns[first:], strict=True))
    wanted = [key for key in keys if key.value not in values[:fixed]]
    finds_nulls = any(is_nullable(value) and number not in not_null for number, value in enumerate(values[:fixed]))
    is_total = path.is_unique and first == fixed and not (finds_nulls or any(is_nullable(each) for each, _ in order))
    primary = primary_path(scan.table)
    if not is_total and primary is not None and (first == fixed or not path.is_unique):
        last = zip(keys_of(scan, primary), primary.columns, strict=True)
        order += [(value, column) for value, column in last if value not in (*values[:fixed], *values[first:])]
        is_total = True
    if is_total:
        wanted = _without_redundant(wanted, [value for value, _ in order])
    if len(wanted) > len(order):
        return None
    for reverse in (False, True):
        fits = [
            key.value == value
            and _same_order(key, key_column, is_nullable(value) and number not in not_null, reverse=reverse)
            for number, (key, (value, key_column)) in enumerate(zip(wanted, order, strict=False), first)
        ]
        if all(fits):
            return reverse
    return None


def first_in_order(access: plan.Access) -> int:
    """The number of the path's column with which the order of the rows begins."""
    return max(_fixed(access), access.merged if isinstance(access, plan.KeyGrid) else 0)


def _fixed(access: plan.Access) -> int:
    """The number of the path's first columns that have one value."""
    match access:
        case plan.KeyRange(prefix):
            return len(prefix)
        case plan.KeyRanges(ranges):
            columns = zip(*(each.prefix for each in ranges), strict=False)
            return sum(1 for _ in takewhile(lambda values: len(set(values)) == 1, columns))
        case plan.KeyPoints((key,)):
            return len(key)
        case plan.KeyGrid():
            return access.fixed
    return 0


def never_null(access: plan.Access) -> Collection[int]:
    """The numbers of the path's columns that are never NULL."""
    match access:
        case plan.KeyRange() | plan.KeyRanges():
            return range(_fixed(access) + 1)
        case plan.KeyPoints(keys, null_ordinals):
            return set(range(len(keys[0]))).difference(null_ordinals)
        case plan.KeyGrid(tests):
            return {number for number, test in enumerate(tests) if test is not None and not test.is_null}
    return ()


def _same_order(key: plan.SortKey, column: KeyColumn, nullable: bool, *, reverse: bool) -> bool:
    if key.descending != (column.descending != reverse):
        return False
    return not nullable or key.nulls_first == (column.nulls_first != reverse)


def _without_redundant(keys: list[plan.SortKey], unique: Sequence[Expression]) -> list[plan.SortKey]:
    """The sort keys up to the last one that matters, given that the columns in `unique` identify a row.

    For example, `ORDER BY id, name` is `ORDER BY id` if `id` is unique.
    """
    seen: set[Expression] = set()
    for count, key in enumerate(keys, 1):
        seen.add(key.value)
        if seen.issuperset(unique):
            return keys[:count]
    return keys
