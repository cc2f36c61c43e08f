"""Reads only the first row of each group, if a path begins with the columns of the groups: a loose index scan.

    SELECT DISTINCT ON (device) * FROM reading ORDER BY device, at DESC          with the path (device, at)

The scan goes backwards, and jumps from the last entry of one device to that of the one before. The nodes above it stay.
The rule also serves DISTINCT, `row_number() … = 1`, and a GROUP BY whose only aggregate is `min` or `max`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import inf

from mynode.relation.paths import primary_path
from mynode.sql import plan
from mynode.sql.optimizer.comparisons import comparisons
from mynode.sql.optimizer.costs import VECTOR_GAIN, cost_of
from mynode.sql.optimizer.estimate import has_statistics
from mynode.sql.optimizer.selectivity import known
from mynode.sql.optimizer.usable_paths import usable_paths
from mynode.sql.optimizer.use_index import without_index
from mynode.sql.plan.expressions import ColumnValue, Constant, Expression, conjuncts, is_nullable
from mynode.sql.plan.parts import below_filter, filter_conditions
from mynode.values.compare import has_labels
from mynode.values.types import BIGINT
lazy from mynode.sql.optimizer import key_grids


def skip_duplicates(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.FirstOfEach(input=plan.Sort(first=None) as sort):
            order = [key for key in sort.keys if key.value not in node.keys]
            firsts = _firsts(sort.input, node.keys, order, cost_of(sort))
            return replace(node, input=replace(sort, input=firsts)) if firsts else node
        case plan.Filter(input=plan.Windowed(input=plan.Sort(first=None) as sort) as numbered):
            groups, keys = numbered.calls[0].window.partition, numbered.calls[0].window.order
            if _keeps_first(node, numbered) and (firsts := _firsts(sort.input, groups, keys, cost_of(sort))):
                return replace(node, input=replace(numbered, input=replace(sort, input=firsts)))
        case plan.Distinct(input=plan.Project() as chosen):
            firsts = _firsts(chosen.input, chosen.values, ())
            return plan.Distinct(replace(chosen, input=firsts)) if firsts else node
        case plan.Aggregation(more_keys=(), aggregates=()) if node.keys:
            return replace(node, input=_firsts(node.input, node.keys, ()) or node.input)
        case plan.Aggregation(more_keys=(), aggregates=(call,)) if node.keys and call.aggregate.name in ("min", "max"):
            if call.filter is None and call.argument is not None and not is_nullable(call.argument):
                order = [plan.SortKey(call.argument, call.aggregate.name == "max", False)]
                return replace(node, input=_firsts(node.input, node.keys, order) or node.input)
    return node


def _keeps_first(node: plan.Filter, numbered: plan.Windowed) -> bool:
    if [call.function.name for call in numbered.calls] != ["row_number"]:
        return False
    tests = (each for each in comparisons(conjuncts(node.condition)) if each.operand == ColumnValue(*numbered.results))
    return any(each.operator in ("=", "<=") and each.values == (Constant(1, BIGINT),) for each in tests)


def _firsts(
    rows: plan.QueryNode, groups: Sequence[Expression], order: Sequence[plan.SortKey], most: float | None = None
) -> plan.Scan | None:
    """A scan that has the first row of each group in this order, if it costs less than `most`, or little."""
    whole = without_index(rows)
    table, conditions = below_filter(whole), filter_conditions(whole)
    if not isinstance(table, plan.Scan) or table.path is not None:  # A kept filter holds on to its path.
        return None
    if table.is_locked or any(has_labels(key.value.type) for key in order):
        return None
    if not any(set(groups) <= set(path.keys) for path in usable_paths(table, conditions)) or not has_statistics(table):
        return None
    scans = key_grids.first_of_groups(table, conditions, groups, order)
    if isinstance(old := below_filter(rows), plan.Scan) and old.is_ordered:  # It has replaced a sort.
        is_merged = isinstance(old.access, plan.KeyGrid) and old.access.merged
        path = None if order or is_merged else old.path or primary_path(old.table)
        scans = (replace(each, reverse=old.reverse) for each in scans if each.path == path)
        if any(column.statistics.is_skewed for each in groups if (column := known(each, (old,)))):
            most = inf  # One of the first values may have most of the rows.
    best = min(scans, key=cost_of, default=None)
    return best if best and cost_of(best) < (most or cost_of(rows) / VECTOR_GAIN) else None
