"""The order in which a scan returns its rows.

With the path (a, b) and the condition `a = 1`, all rows have the same `a`, so they come in the order of `b`, or in its
reverse. Entries with equal values are in the order of the primary key, so an index on (b) also has the order (b, id).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import takewhile

from msgspec.structs import replace

from mynode.relation.paths import AccessPath, primary_path
from mynode.relation.schema import KeyColumn
from mynode.sql import plan
from mynode.sql.optimizer.paths.usable_paths import keys_of
from mynode.sql.plan.expressions import Expression, IsNull, Not, is_nullable
from mynode.values.compare import sorts_like_its_key


def ordered_by(
    scan: plan.PathScan, keys: Sequence[plan.SortKey], constant: Collection[Expression]
) -> plan.PathScan | None:
    """The scan, forwards or backwards; None if neither way has the order of the keys. See also `is_reversed`."""
    path = scan.path or primary_path(scan.table)
    if path is None or (reverse := is_reversed(scan, path, keys, constant)) is None:
        return None
    if scan.search is not None and reverse:  # It returns the rows in the order of the table.
        return None
    is_table_order = path.is_primary and not reverse and isinstance(scan.access, plan.FullScan)
    return replace(scan, path=None if is_table_order else path, reverse=reverse, is_ordered=True)


def without_nulls(scan: plan.PathScan, conditions: Sequence[Expression]) -> plan.PathScan:
    """The scan without the NULLs of the column by which it is ordered, if the conditions reject them."""
    access, number = scan.access, first_in_order(scan.access)
    keys = () if scan.path is None else keys_of(scan, scan.path)[number : number + 1]
    test = next((each for each in conditions for key in keys if each == Not(IsNull(key))), None)
    match access:
        case _ if test is None:
            return scan
        case plan.FullScan():
            access = plan.KeyRange((), None, None)
        case plan.KeyPoints((key,), ()):
            access = plan.KeyRange(key, None, None)
        case plan.SkipScan(tests) if len(tests) <= number or tests[number] is None:
            access = replace(access, tests=(*tests[:number], plan.KeyTest(()), *tests[number + 1 :]))
    return replace(scan, access=access, settled=(*scan.settled, test)) if number in never_null(access) else scan


def is_reversed(
    scan: plan.PathScan,
    path: AccessPath,
    keys: Sequence[plan.SortKey],
    constant: Collection[Expression] = (),
    *,
    fixed: int = 0,
) -> bool | None:
    """Whether the path must be read backwards for the order of the keys; None if neither way has it.

    Args:
        constant: values that are the same in all rows that count, and not NULL.
        fixed: only rows with the same values in so many first columns need this order.
    """
    access, values = scan.access, keys_of(scan, path)
    fixed, first = max(fixed, _fixed(access)), max(fixed, first_in_order(access))
    not_null = {*constant, *(values[number] for number in never_null(access) if number < len(values))}
    order = list(zip(values[first:], path.columns[first:], strict=True))
    is_total = path.is_unique and first == fixed and all(each in not_null or not is_nullable(each) for each in values)
    primary = primary_path(scan.table)
    if not is_total and primary is not None and (first == fixed or not path.is_unique):
        last = zip(keys_of(scan, primary), primary.columns, strict=True)
        order += [(value, column) for value, column in last if value not in (*values[:fixed], *values[first:])]
        is_total = True
    order = [(value, column) for value, column in order if value not in constant]
    wanted = [key for key in keys if key.value not in values[:fixed] and key.value not in constant]
    if len(wanted) > len(order) and not is_total:  # After a unique key, further keys decide nothing.
        return None
    for reverse in (False, True):
        if all(
            key.value == value
            and _same_order(key, column, is_nullable(value) and value not in not_null, reverse=reverse)
            for key, (value, column) in zip(wanted, order, strict=False)
        ):
            return reverse
    return None


def first_in_order(access: plan.Access) -> int:
    """The number of the path's column with which the order of the rows begins."""
    return max(_fixed(access), access.merged if isinstance(access, plan.SkipScan) else 0)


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
        case plan.SkipScan():
            return access.fixed
    return 0


def never_null(access: plan.Access) -> Collection[int]:
    """The numbers of the path's columns that are never NULL."""
    match access:
        case plan.KeyRange() | plan.KeyRanges():
            return range(_fixed(access) + 1)
        case plan.KeyPoints(keys, null_ordinals):
            return set(range(len(keys[0]))).difference(null_ordinals)
        case plan.SkipScan(tests):
            return {number for number, test in enumerate(tests) if test is not None and not test.is_null}
    return ()


def _same_order(key: plan.SortKey, column: KeyColumn, nullable: bool, *, reverse: bool) -> bool:
    if key.descending != (column.descending != reverse) or not sorts_like_its_key(key.value.type):
        return False
    return not nullable or key.nulls_first == (column.nulls_first != reverse)
