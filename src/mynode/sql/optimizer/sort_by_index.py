"""Removes a sort if an index, or the primary key, returns the rows in the wanted order or in its reverse.

    SELECT * FROM t WHERE a = 1 ORDER BY b DESC          with the primary key (a, b)

    before  Sort                                    after  Index Scan Backward using t_pkey on t
              Sort Key: b DESC                               Index Cond: (a = 1)
              ->  Index Scan using t_pkey on t
                    Index Cond: (a = 1)

All these rows have the same `a`, so the order of the key (a, b) is the order of `b`.

If the table is already read by an access path, only this path is considered. Otherwise the rule tries the primary key,
or an index if that saves sorting the whole table or if only the first rows are wanted.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from mynode.relation.paths import AccessPath
from mynode.relation.schema import KeyColumn
from mynode.sql import plan
from mynode.sql.optimizer.usable_paths import keys_of, usable_paths
from mynode.sql.plan.expressions import Expression, conjuncts, is_nullable
from mynode.values.compare import has_labels


def sort_by_index(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Sort):
        return node
    if any(has_labels(key.value.type) for key in node.keys):
        return node
    match node.input:
        case plan.Scan() as scan:
            return _ordered_scan(scan, node.keys, (), any_index=True) or node
        case plan.Filter(input=plan.Scan() as scan, condition=condition) as below:
            ordered = _ordered_scan(scan, node.keys, conjuncts(condition), any_index=node.first is not None)
            return node if ordered is None else replace(below, input=ordered)
    return node


def _ordered_scan(
    scan: plan.Scan, keys: Sequence[plan.SortKey], conditions: Sequence[Expression], *, any_index: bool
) -> plan.Scan | None:
    """The scan in the order of the keys; None if no access path has this order.

    Args:
        conditions: the conditions that the rows must pass.
        any_index: whether to read the whole table by an index if the primary key does not help.
    """
    if scan.path is not None:
        return _ordered_by(scan, scan.path, keys_of(scan, scan.path), keys)
    for usable in usable_paths(scan, conditions):
        path = usable.path
        if path.is_primary or (any_index and scan.search is None):
            ordered = _ordered_by(scan, path, usable.keys, keys)
            if ordered is not None:
                is_table_order = path.is_primary and not ordered.reverse
                return scan if is_table_order else None if scan.search else replace(ordered, path=path)
    return None


def _ordered_by(
    scan: plan.Scan, path: AccessPath, values: Sequence[Expression], keys: Sequence[plan.SortKey]
) -> plan.Scan | None:
    """The scan by the path, forwards or backwards; None if neither is the order of the keys.

    Args:
        values: the value of each column of the path.
    """
    fixed, not_null = _fixed_and_not_null(scan, path)
    order = list(zip(values[fixed:], path.columns[fixed:], strict=True))
    wanted = [key for key in keys if key.value not in values[:fixed]]
    if path.is_unique and not any(is_nullable(value) for value, _ in order):
        wanted = _without_redundant(wanted, [value for value, _ in order])
    if len(wanted) > len(order):
        return None
    for reverse in (False, True):
        fits = [
            key.value == value
            and _same_order(key, key_column, is_nullable(value) and number >= not_null, reverse=reverse)
            for number, (key, (value, key_column)) in enumerate(zip(wanted, order, strict=False))
        ]
        if all(fits):
            return replace(scan, reverse=reverse)
    return None


def _fixed_and_not_null(scan: plan.Scan, path: AccessPath) -> tuple[int, int]:
    """The number of leading path columns that are constant, and of columns after them that are never NULL."""
    match scan.access:
        case plan.KeyRange(prefix):
            return len(prefix), 1
        case plan.KeyPoints(keys) if len(keys) == 1:
            return len(keys[0]), 0
        case plan.KeyPoints(keys, null_ordinals):
            return 0, min(null_ordinals, default=len(keys[0]))
    return 0, 0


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
