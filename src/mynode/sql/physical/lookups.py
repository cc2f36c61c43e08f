"""Recognizes a nested loop whose right side only looks up and filters the rows of a table.

Such a join can find the partners of a whole batch at once, and can become a hash join (`lower_vectors.hash_instead`).
"""

from __future__ import annotations

from typing import Final

from mynode.base.frozen import Frozen
from mynode.relation.paths import AccessPath, access_paths
from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows, has_statistics
from mynode.sql.optimizer.paths.costs import can_batch
from mynode.sql.physical.demands import FEW_IN_LEAF
from mynode.sql.physical.nodes import BatchedLookups, Compute, RowNode, Scan
from mynode.sql.plan.effects import computes_volatile
from mynode.sql.plan.expressions import ColumnValue, Expression, as_inner

_MOST_PARTNERS: Final = 64


class Lookup(Frozen):
    """The right side of a `plan.LookupJoin` that only finds and filters the rows of a table.

    Attributes:
        keys: pairs of a value of the outer row, and the column that must equal it.
    """

    scan: plan.PathScan
    path: AccessPath
    keys: list[tuple[Expression, ColumnValue]]
    conditions: list[Expression]


def lookup_of(join: plan.LookupJoin, *, with_keys: bool = False, in_order: bool = False) -> Lookup | None:
    """What the right side does; None if it does more than a hash join could.

    Args:
        with_keys: its rows may have their keys.
        in_order: they may have to come in the ascending order of the path.
    """
    node = join.right
    conditions: list[Expression] = []
    while isinstance(node, (plan.Filter, plan.Project)):
        if isinstance(node, plan.Filter):
            conditions.insert(0, node.condition)
        elif node.values != tuple(map(ColumnValue, node.columns)):
            return None
        node = node.input
    if not isinstance(node, plan.PathScan) or (path := node.path) is None or path not in access_paths(node.table):
        return None
    needs_order = node.is_ordered and (node.reverse or not in_order)
    if node.table.partitioning is not None or needs_order or (node.key is not None and not with_keys):
        return None
    columns = [ColumnValue(node.table_columns[column.ordinal]) for column in path.columns]
    match node.access:
        case plan.KeyPoints((key,), ()):
            return Lookup(node, path, list(zip(key, columns, strict=False)), conditions)
    return None


def batched_lookups(join: plan.LookupJoin, right: RowNode, *, is_read_whole: bool) -> BatchedLookups | None:
    """For a join with this lowered right side. Only if it `is_read_whole` may it read ahead in rows that it locks."""
    lookup = lookup_of(join, with_keys=is_read_whole, in_order=True)
    scan = right.input if isinstance(right, Compute) else right
    if lookup is None or not isinstance(scan, Scan) or right.columns != scan.columns or computes_volatile(join.right):
        return None
    logical, path = lookup.scan, lookup.path
    is_unique = path.is_unique and len(lookup.keys) == len(path.columns)
    most = FEW_IN_LEAF if path.is_primary or logical.bare else _MOST_PARTNERS
    if (
        scan.budget is not None
        or not can_batch(logical)
        or (has_statistics(logical) and estimated_rows(logical) > most)
    ):
        return None
    if join.kind in plan.ONE_SIDED and not (is_unique or logical.bare):  # It would fetch more than the first partner.
        return None
    own = set(join.left.columns)
    keys = tuple(as_inner(value, own) for value, _ in lookup.keys)
    condition = as_inner(lookup.conditions[0], own) if lookup.conditions else None
    return BatchedLookups(scan, path, keys, condition, is_unique, most)
