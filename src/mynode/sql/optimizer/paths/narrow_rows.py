"""The last step of choosing paths: no operator decodes, copies or holds a column that nothing above it uses.

Scans learn which columns they need not decode. If only the number of rows matters, as in `SELECT count(*) FROM t`, they
decode none. Below a node that holds rows, such as a sort or a hash join, a projection leaves out the unused columns.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from mynode.base.pausing import with_pauses
from mynode.sql import plan
from mynode.sql.optimizer.normalize.prune_columns import Wanted, picked, pruned
from mynode.sql.plan.expressions import ColumnValue, Constant, PlanColumn
from mynode.sql.plan.parts import nodes_read_whole
from mynode.values.types import SHORT_TYPES

_FEW_ROWS: Final = 1_000
"""A sort that keeps at most this many rows needs little memory."""


def narrow_rows(top: plan.QueryNode) -> plan.QueryNode:
    """Takes a whole query, whose top node keeps all its columns."""
    return picked(top, top, top.columns, _descend)


def _descend(above: plan.QueryNode, node: plan.QueryNode, wanted: Wanted) -> plan.QueryNode:
    rows = _own_way(node, wanted) or _completed(pruned(node, wanted, _descend))
    if above is node or not isinstance(rows, (plan.PathScan, plan.Filter, plan.HashJoin)):
        return rows
    match above:
        case plan.HashJoin(kind=plan.JoinKind.INNER) if node is above.left and not isinstance(node, plan.HashJoin):
            return rows  # The join does not hold these rows.
        case plan.Sort(first=(Constant(int(first)), None)) if first <= _FEW_ROWS:
            return _without_long(rows, wanted)
        case plan.Aggregation() if not any(call.order for call in above.aggregates):
            return _without_long(rows, wanted)
        case plan.Sort() | plan.HashJoin() | plan.Aggregation() | plan.Windowed() | plan.Filter(kept=True):
            return _only(rows, wanted)
    return rows


def _own_way(node: plan.QueryNode, wanted: Wanted) -> plan.QueryNode | None:
    match node:
        case plan.PathScan():
            key = None if node.table.partitioning is not None and node.key not in wanted else node.key  # for `tableoid`
            unused = _unused(node.table_columns, wanted)
            return replace(node, key=key, unused=unused, bare=key is None and len(unused) == len(node.table_columns))
        case plan.CatalogRows():
            return plan.CatalogRows(node.name, node.columns, node.key, node.settled, _unused(node.columns, wanted))
    return None


def _completed(rows: plan.QueryNode) -> plan.QueryNode:
    match rows:
        case plan.With():
            whole = (each for each in nodes_read_whole(rows.input) if isinstance(each, plan.WithScan))
            return replace(rows, is_read_whole=any(each.key == rows.key for each in whole))
    return rows


def _unused(columns: tuple[PlanColumn, ...], wanted: Wanted) -> frozenset[int]:
    return frozenset([ordinal for ordinal, column in enumerate(columns) if column not in wanted])


def _only(rows: plan.QueryNode, wanted: Wanted) -> plan.QueryNode:
    kept = tuple(column for column in with_pauses(rows.columns) if column in wanted)
    if len(kept) == len(rows.columns):
        return rows
    return plan.Project(rows, tuple(map(ColumnValue, kept)), kept)


def _without_long(rows: plan.QueryNode, wanted: Wanted) -> plan.QueryNode:
    """For a node that holds only some rows at a time. Copying all to leave out short values would not pay."""
    is_light = all(column in wanted or column.type in SHORT_TYPES for column in with_pauses(rows.columns))
    return rows if is_light else _only(rows, wanted)
