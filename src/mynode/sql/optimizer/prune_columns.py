"""Removes columns, aggregates and sub-queries that nothing uses. Calls of volatile functions stay, for their effects.

    SELECT total FROM (SELECT a, sum(b) AS total, max(c || d) FROM t GROUP BY a) AS groups   becomes
    SELECT total FROM (SELECT a, sum(b) AS total FROM t GROUP BY a) AS groups

The rule goes from the top of the plan down and tells each node which of its columns are wanted. Joins and sorts then
keep narrower rows. If only the number of rows matters, as in `SELECT count(*) FROM t`, rows are not decoded at all.
An unused left join that cannot add rows is removed. Of indexes that serve equally, one with all used columns is read.
"""

from __future__ import annotations

from collections.abc import Iterable, Set
from dataclasses import replace
from itertools import compress
from typing import Final, TypeAlias, assert_never

from mynode.base.pausing import with_pauses
from mynode.relation.paths import access_paths
from mynode.sql import plan
from mynode.sql.optimizer.estimate import finds_single_rows
from mynode.sql.optimizer.single_rows import is_one_to_one
from mynode.sql.plan.expressions import ColumnValue, Constant, Expression, PlanColumn, columns_of, is_volatile
from mynode.sql.plan.parts import (
    below_filter,
    calls_volatile,
    expressions,
    nodes_read_whole,
    outer_columns,
    with_scans,
)
from mynode.values.types import SHORT_TYPES
lazy from mynode.sql.optimizer import fetch_late

Wanted: TypeAlias = Set[PlanColumn]

_FEW_ROWS: Final = 1_000
"""A sort that keeps at most this many rows needs little memory."""


def prune_columns(node: plan.QueryNode) -> plan.QueryNode:
    """Prune the whole plan. The top node keeps all its columns."""
    pruned = _pruned(node, frozenset(with_pauses(node.columns)))
    return plan.Project(pruned, (), ()) if pruned.columns and not node.columns else pruned


def _pruned(node: plan.QueryNode, wanted: Wanted) -> plan.QueryNode:
    """The node with at least the wanted columns. If all are wanted, it has the same columns as before."""
    match node:
        case plan.ValueRows() | plan.FunctionRows():
            return node
        case plan.CatalogRows(columns=columns):
            return replace(node, unused=frozenset(at for at, column in enumerate(columns) if column not in wanted))
        case plan.Scan():
            if node.table.partitioning is not None and node.key not in wanted:  # It is there for `tableoid`.
                node = replace(node, key=None)
            unused = frozenset(ordinal for ordinal, column in enumerate(node.table_columns) if column not in wanted)
            return _covered(replace(node, unused=unused, bare=not wanted and node.key is None))
        case plan.Limit() if (late := _fetched_late(node, wanted)) is not None:
            return late
        case plan.Sort(first=(Constant(int(first)), None)) if first <= _FEW_ROWS:
            return replace(node, input=_lightened(node.input, wanted | columns_of(expressions(node))))
        case plan.Sort() | plan.Filter(kept=True):
            return replace(node, input=_narrowed(node.input, wanted | columns_of(expressions(node))))
        case plan.Filter(input=plan.Apply() as apply) if _can_wait(apply, wanted):
            filtered = replace(node, input=_pruned(apply, wanted | columns_of(expressions(node))))
            kept = tuple(column for column in filtered.columns if column in wanted)
            return plan.Project(filtered, tuple(map(ColumnValue, kept)), kept)
        case (
            plan.Filter()
            | plan.Limit()
            | plan.TiedLimit()
            | plan.FirstOfEach()
            | plan.Shared(key=None)
            | plan.Barrier()
        ):
            return replace(node, input=_pruned(node.input, wanted | columns_of(expressions(node))))
        case plan.Project():
            return _project(node, wanted)
        case plan.Aggregation():
            return _aggregation(node, wanted)
        case plan.Windowed():
            return _windowed(node, wanted)
        case plan.Distinct() | plan.Shared():
            return replace(node, input=prune_columns(node.input))
        case plan.SetOperation(plan.SetOperator.UNION):
            needed = wanted | columns_of(key.value for key in node.order)
            are_kept = [column in needed for column in node.columns]
            left, right = _picked(node.left, are_kept), _picked(node.right, are_kept)
            return replace(node, left=left, right=right, columns=tuple(compress(node.columns, are_kept)))
        case plan.SetOperation() | plan.Recursion():
            return replace(node, left=prune_columns(node.left), right=prune_columns(node.right))
        case plan.Join() | plan.LookupJoin() if wanted.isdisjoint(node.right.columns) and is_one_to_one(node):
            return _pruned(node.left, wanted)
        case plan.Join():
            needed = wanted | columns_of(expressions(node))
            if node.kind is plan.JoinKind.INNER and isinstance(node.left, (plan.Scan, plan.Filter)):
                left = _pruned(node.left, needed & frozenset(node.left.columns))  # the join does not keep these rows
            else:
                left = _narrowed(node.left, needed)
            return replace(node, left=left, right=_narrowed(node.right, needed))
        case plan.LookupJoin():
            left = _pruned(node.left, (wanted | outer_columns(node.right)) & frozenset(node.left.columns))
            return replace(node, left=left, right=_pruned(node.right, wanted & frozenset(node.right.columns)))
        case plan.Apply():
            return _apply(node, wanted)
        case plan.InitPlan():
            return replace(node, input=_pruned(node.input, wanted), result=prune_columns(node.result))
        case plan.With():
            return _with_query(node, _pruned(node.input, wanted))
        case plan.WithScan():
            picked = {column: id_ for column, id_ in zip(node.columns, node.picked, strict=True) if column in wanted}
            return replace(node, columns=tuple(picked), picked=tuple(picked.values()))
    assert_never(node)


def _picked(side: plan.QueryNode, are_kept: Iterable[bool]) -> plan.QueryNode:
    """A side of UNION ALL with exactly these columns, in their order."""
    columns = tuple(compress(side.columns, are_kept))
    pruned = _pruned(side, frozenset(columns))
    return pruned if pruned.columns == columns else _projection(pruned, map(ColumnValue, columns), columns)


def _with_query(node: plan.With, users: plan.QueryNode) -> plan.QueryNode:
    """The query keeps the columns that its users read. One that runs once may have more users in another plan."""
    uses = [each for each in with_scans(users) if each.key == node.key]
    if not uses:
        return users
    picked = {id_ for each in uses for id_ in each.picked}
    wanted = {column for column in node.query.columns if column.id in picked}
    query = prune_columns(node.query) if node.runs_once else _narrowed(node.query, wanted)
    is_read_whole = any(isinstance(each, plan.WithScan) and each.key == node.key for each in nodes_read_whole(users))
    return replace(node, input=users, query=query, is_read_whole=is_read_whole)


def _covered(scan: plan.Scan) -> plan.Scan:
    """The scan by another index that has the same rows in its range, if that makes it index-only."""
    match scan.access:
        case plan.KeyPoints((key, *_)) if not finds_single_rows(scan):
            width = len(key)
        case plan.KeyRange(prefix):
            width = len(prefix) + 1
        case _:
            return scan
    if scan.is_ordered or not scan.fetches or scan.path not in (paths := access_paths(scan.table)):
        return scan
    alike = (path for path in paths if path.columns[:width] == scan.path.columns[:width])
    return next((other for path in alike if (other := replace(scan, path=path)).is_index_only), scan)


def _can_wait(node: plan.QueryNode, wanted: Wanted) -> bool:
    """Whether a filter's sub-query need run only for some rows. It does so if a projection then drops its column."""
    if any(column.deferred and column in wanted for column in node.columns):  # Passing one on would compute it.
        return False
    while isinstance(node, plan.Apply):
        if node.column.deferred and outer_columns(node.subquery):
            return True
        node = node.input
    return False


def _fetched_late(node: plan.Limit, wanted: Wanted) -> plan.QueryNode | None:
    sort = node.input if isinstance(node.input, plan.Sort) and node.input.first else None
    scan = node.input if sort is None else below_filter(sort.input)
    if not isinstance(scan, plan.Scan) or scan.table_rows <= plan.UNKNOWN_ROWS:
        return None
    if sort is not None:
        joined = fetch_late.fetch_late(node, sort, scan, wanted)
    else:
        joined = fetch_late.skip_entries(node, scan, wanted) if node.limit and node.offset and scan.fetches else None
    return joined and _pruned(plan.Project(joined, tuple(map(ColumnValue, node.columns)), node.columns), wanted)


def _project(node: plan.Project, wanted: Wanted) -> plan.QueryNode:
    pairs = with_pauses(zip(node.values, node.columns, strict=True))
    kept = [(value, column) for value, column in pairs if column in wanted or is_volatile(value)]
    if not kept:
        return _pruned(node.input, frozenset())
    values, columns = zip(*kept, strict=True)
    return _projection(_pruned(node.input, columns_of(values)), values, columns)


def _projection(rows: plan.QueryNode, values: Iterable[Expression], columns: tuple[PlanColumn, ...]) -> plan.Project:
    """A deferred column that is only passed on keeps its error for a later node, so its value is read as a plain one.

    Only the last rule can afford that: an earlier one might merge the value into an expression, which would then
    compute with the error instead of raising it.
    """
    passed = (
        ColumnValue(replace(column, deferred=False)) if column.deferred and value == ColumnValue(column) else value
        for value, column in zip(values, columns, strict=True)
    )
    return plan.Project(rows, tuple(passed), columns)


def _aggregation(node: plan.Aggregation, wanted: Wanted) -> plan.QueryNode:
    width = len(node.keys)
    pairs = zip(node.aggregates, node.columns[width:], strict=True)
    kept = [(call, column) for call, column in pairs if column in wanted or is_volatile(call)]
    calls = tuple(call for call, _ in kept)
    keys = [key for each in (node.keys, *node.more_keys) for key in each]
    narrowed = _narrowed if any(call.order for call in calls) else _lightened  # ORDER BY holds all rows
    return replace(
        node,
        input=narrowed(node.input, columns_of((*keys, *calls))),
        aggregates=calls,
        columns=(*node.columns[:width], *(column for _, column in kept)),
    )


def _windowed(node: plan.Windowed, wanted: Wanted) -> plan.QueryNode:
    pairs = zip(node.calls, node.results, strict=True)
    kept = [(call, result) for call, result in pairs if result in wanted or is_volatile(call)]
    if not kept:
        return _pruned(node.input, wanted)
    calls = tuple(call for call, _ in kept)
    source = _narrowed(node.input, (wanted | columns_of(calls)) - set(node.results))
    return plan.Windowed(source, calls, tuple(result for _, result in kept))


def _apply(node: plan.Apply, wanted: Wanted) -> plan.QueryNode:
    if node.column not in wanted and not calls_volatile(node.subquery):
        return _pruned(node.input, wanted)
    needed = wanted | columns_of(expressions(node)) | outer_columns(node.subquery)
    of_subquery = frozenset(() if isinstance(node.question, plan.AnyRow) else node.subquery.columns)
    source = _pruned(node.input, needed & frozenset(node.input.columns))
    return replace(node, input=source, subquery=_pruned(node.subquery, of_subquery))


def _narrowed(node: plan.QueryNode, wanted: Wanted) -> plan.QueryNode:
    """The node with exactly the wanted columns. Used below a node that keeps or copies its input rows."""
    wanted_here = wanted & frozenset(with_pauses(node.columns))
    pruned = _pruned(node, wanted_here)
    kept = tuple(column for column in pruned.columns if column in wanted_here)
    if len(kept) == len(pruned.columns) or not isinstance(pruned, (plan.Scan, plan.Filter, plan.Join)):
        return pruned
    return _projection(pruned, map(ColumnValue, kept), kept)


def _lightened(node: plan.QueryNode, wanted: Wanted) -> plan.QueryNode:
    """The node without unwanted long values. Used below a node that holds only some rows at a time.

    Copying all rows just to leave out short values would cost more than it saves.
    """
    is_light = all(column in wanted or column.type in SHORT_TYPES for column in with_pauses(node.columns))
    return _pruned(node, wanted & frozenset(node.columns)) if is_light else _narrowed(node, wanted)
