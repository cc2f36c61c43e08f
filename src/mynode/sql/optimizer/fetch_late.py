"""Sorts only the keys of many rows, and then fetches the few that a LIMIT keeps: late materialization.

    SELECT * FROM article WHERE state = 'live' ORDER BY published DESC LIMIT 10

becomes

    SELECT article.* FROM (SELECT id FROM article WHERE state = 'live' ORDER BY published DESC LIMIT 10) AS page
    JOIN article USING (id)

The scan then needs three columns, which it can keep as vectors, and no long values. `prune_columns` asks for this.
If an index has the order, OFFSET skips its entries in the same way.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import replace
from typing import Final

from mynode.relation.covering import covered
from mynode.relation.paths import AccessPath, primary_path
from mynode.sql import plan
from mynode.sql.optimizer.copies import Columns, copied, new_columns, renamed, with_columns
from mynode.sql.optimizer.costs import wanted_rows
from mynode.sql.optimizer.estimate import PAGE_ROWS, estimated_rows, has_statistics
from mynode.sql.optimizer.skip_index import skip_index
from mynode.sql.plan.expressions import OuterValue, PlanColumn, columns_of
from mynode.sql.plan.parts import expressions, outer_columns
from mynode.values.types import SHORT_TYPES

_LEAST_ROWS: Final = 2_000
_SORTED_PER_FETCHED: Final = 50
_FEW_COLUMNS: Final = 2
"""So many further short values cost less to carry along."""


def fetch_late(node: plan.Limit, sort: plan.Sort, scan: plan.Scan, wanted: Set[PlanColumn]) -> plan.QueryNode | None:
    """The limit over this sort of the scan's rows, with the wanted columns; None if that would not be faster."""
    path = primary_path(scan.table)
    if path is None or scan.key is not None or scan.search is not None or scan.table.partitioning is not None:
        return None
    key = [scan.table_columns[column.ordinal] for column in path.columns]
    carried = set(scan.table_columns).intersection(wanted).difference(key, columns_of(expressions(sort)))
    if len(carried) <= _FEW_COLUMNS and all(column.type in SHORT_TYPES for column in carried):
        return None
    fetched = wanted_rows(node.limit)
    if not has_statistics(scan) or estimated_rows(sort.input) < max(_LEAST_ROWS, _SORTED_PER_FETCHED * fetched):
        return None
    if outer_columns(node) or scan.is_ordered:
        return None
    columns = new_columns(scan)
    order = tuple(replace(each, value=renamed(each.value, columns)) for each in sort.keys)
    page = replace(node, input=skip_index(plan.Sort(copied(sort.input, columns), order, sort.first)))
    return _fetched(page, scan, path, columns)


def skip_entries(node: plan.Limit, scan: plan.Scan, wanted: Set[PlanColumn]) -> plan.QueryNode | None:
    """The limit with a long OFFSET over this scan of an index, which then fetches only the rows of the page."""
    path = primary_path(scan.table)
    if path is None or scan.path is None or scan.key is not None or scan.table.partitioning is not None:
        return None
    entry = covered(scan.table, scan.path)
    has_key = all(column.ordinal in entry for column in path.columns)
    if not has_key or entry.issuperset(at for at, column in enumerate(scan.table_columns) if column in wanted):
        return None
    if wanted_rows(node.offset) < PAGE_ROWS or outer_columns(node):
        return None
    columns = new_columns(scan)
    return _fetched(replace(node, input=with_columns(scan, columns)), scan, path, columns)


def _fetched(page: plan.Limit, scan: plan.Scan, path: AccessPath, columns: Columns) -> plan.LookupJoin:
    point = plan.KeyPoints((tuple(OuterValue(columns[scan.table_columns[each.ordinal]]) for each in path.columns),))
    row = replace(scan, path=path, access=point, settled=(), is_ordered=False, reverse=False, stake=None)
    return plan.LookupJoin(plan.JoinKind.INNER, page, row, wanted_rows(page.limit))
