"""Sorts a large table after all, if a window, a DISTINCT ON or an aggregate would read all of it through an index.

    SELECT avg(total) OVER (PARTITION BY customer) FROM sale          with an index on (customer)

    before  WindowAgg                                   after  WindowAgg
              ->  Index Scan using sale_customer_idx             ->  Sort
                                                                       ->  Seq Scan on sale

`sort_by_index` has chosen the index, because it cannot see whether a LIMIT follows, or which columns are needed.
Fetching each row takes several times as long as sorting vectors. A plain ORDER BY keeps its index, since a cursor may
stop early.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from mynode.relation.paths import AccessPath, access_paths, primary_path
from mynode.sql import plan
from mynode.sql.optimizer.rewriting import rewrite_query
from mynode.sql.plan.expressions import ColumnValue, SortKey
from mynode.sql.plan.parts import are_read_whole, inputs
from mynode.values.types import NUMERIC, SHORT_TYPES, TEXT, UUID, VARCHAR

_QUICKLY_SORTED: Final = frozenset((*SHORT_TYPES, NUMERIC, TEXT, UUID, VARCHAR))
_WIDEST_BYTES: Final = 200


def sort_after_all(top: plan.QueryNode, scans: list[plan.Scan]) -> plan.QueryNode:
    """The plan with sorts in place of some of these scans, each of which reads a whole path for its order."""
    candidates, sorts = {id(scan): scan for scan in scans}, dict[int, plan.QueryNode]()
    waiting = [(top, True, False)]
    while waiting:
        node, is_read_whole, is_report = waiting.pop()
        if is_read_whole and is_report and (scan := candidates.get(id(node))) and scan.path:
            sorts[id(scan)] = _sorted(scan, scan.path) or scan
        is_report |= isinstance(node, (plan.Windowed, plan.FirstOfEach, plan.Aggregation, plan.Sort))
        pairs = zip(inputs(node), are_read_whole(node, is_read_whole), strict=False)
        waiting += [(below, is_whole, is_report) for below, is_whole in pairs]
    return rewrite_query(top, lambda node: sorts.get(id(node), node)) if sorts else top


def _sorted(scan: plan.Scan, path: AccessPath) -> plan.Sort | None:
    """The same rows in the same order; None if they are wide, or their keys are slow to compare."""
    statistics = scan.knowledge and scan.knowledge.statistics.get(scan.table.id)
    if not statistics or path not in access_paths(scan.table) or scan.table.partitioning is not None:
        return None
    primary = primary_path(scan.table) if scan.reverse else None  # Forwards, a stable sort leaves ties in that order.
    order = (*path.columns, *(primary.columns if primary else ()))
    unused = scan.unused.difference(each.ordinal for each in order)
    known = [statistics.column(column) for at, column in enumerate(scan.table.columns) if at not in unused]
    if sum(_WIDEST_BYTES if each is None else each.values.width for each in known) >= _WIDEST_BYTES:
        return None
    values = [ColumnValue(scan.table_columns[each.ordinal]) for each in order]
    if not _QUICKLY_SORTED.issuperset(value.type for value in values):
        return None
    keys = (
        SortKey(value, each.descending != scan.reverse, each.nulls_first != scan.reverse)
        for value, each in zip(values, order, strict=True)
    )
    return plan.Sort(replace(scan, path=None, is_ordered=False, reverse=False, unused=unused), tuple(keys))
