"""Uses the conditions on the later columns of a path, which make neither points nor a range (`plan.SkipScan`).

With the path (a, b, c):

    a IN (1, 3) AND b > 5               a range for each `a`
    a = 1 AND c = 7                     the entries of (1) are tested, so only the matching rows are fetched
    b = 2                               jumps from one `a` to the next, if statistics show that there are few
    a IN (1, 3) ORDER BY b LIMIT 10     the ranges are merged, so that only their first entries are read
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import prod
from typing import Final

from msgspec.structs import replace

from mynode.sql import plan
from mynode.sql.optimizer.comparisons import IS_NULL, Comparison, comparisons
from mynode.sql.optimizer.estimate import finds_single_rows, has_statistics
from mynode.sql.optimizer.paths.keys import equality_of, range_of
from mynode.sql.optimizer.paths.loose_bounds import loose_bounds
from mynode.sql.optimizer.paths.orders import is_reversed
from mynode.sql.optimizer.paths.usable_paths import UsablePath, keys_of, usable_paths, with_primary_key
from mynode.sql.plan.expressions import Expression, is_steady
from mynode.values.key_parts import is_flat

MOST_RANGES: Final = 2_000


def skip_scans(scan: plan.PathScan, usable: UsablePath, parts: Sequence[Expression]) -> Iterator[plan.PathScan]:
    """The scans of this path that use more conditions than points or a range can."""
    longer = with_primary_key(scan, usable) or usable
    implied = list(loose_bounds(scan, longer.keys, parts))
    found = _tests(longer.keys, [*comparisons(parts), *implied])
    leading = plan.SkipScan(tuple(test for test, _ in found)).listed + 1
    for width in dict.fromkeys((min(leading, len(found)), len(found))):
        access = plan.SkipScan(tuple(test for test, _ in found[:width]))
        if not width or access.tests[-1] is None or (width <= leading and not _needs_skips(access)):
            continue
        sources = [each.source for _, used in found[:width] for each in used if all(each is not i for i in implied)]
        path = longer.path if width > len(usable.keys) else usable.path
        skipping = replace(scan, path=path, access=access, settled=(*usable.settled, *sources))
        if width <= leading or _may_sift(skipping, access):
            yield skipping


def _needs_skips(access: plan.SkipScan) -> bool:
    """Whether a skip scan without gaps is neither points nor a range."""
    has_null = any(test is not None and test.is_null for test in access.tests)
    return access.listed < len(access.tests) and (access.fixed < access.listed or has_null)


def _may_sift(scan: plan.PathScan, access: plan.SkipScan) -> bool:
    """Testing entries beats fetching their rows. Only statistics can show that it beats reading rows in order."""
    if _has_outer_values(access.tests) and not _has_outer_values(access.tests[: access.listed]):
        return False  # A join would test the same entries again for each row.
    return (access.tests[0] is not None and scan.path is not None and not scan.path.is_primary) or has_statistics(scan)


def _has_outer_values(tests: Sequence[plan.KeyTest | None]) -> bool:
    return not all(is_steady(each) for test in tests if test is not None for each in test.operands)


def _tests(
    keys: Sequence[Expression], conditions: Sequence[Comparison]
) -> list[tuple[plan.KeyTest | None, list[Comparison]]]:
    """The test of each column up to the last that has one, with the conditions that it is made from."""
    found: list[tuple[plan.KeyTest | None, list[Comparison]]] = []
    for key in keys:
        found.append(_test(key, conditions))
        if plan.SkipScan(tuple(test for test, _ in found)).ranges > MOST_RANGES:
            found.pop()
            break
        if not is_flat(key.type):
            break
    while found and found[-1][0] is None:
        found.pop()
    return found


def _test(key: Expression, conditions: Sequence[Comparison]) -> tuple[plan.KeyTest | None, list[Comparison]]:
    if (equal := equality_of(key, conditions)) is None:
        return range_of(key, conditions)
    return plan.KeyTest(equal.values, is_null=equal.operator == IS_NULL), [equal]


def _as_skip_scan(scan: plan.PathScan) -> plan.SkipScan | None:
    """Its access as a skip scan, which points are too if they combine all their values; otherwise None."""
    match scan.access:
        case plan.SkipScan():
            return scan.access
        case plan.KeyPoints(keys, nulls) if len(keys) <= MOST_RANGES:
            columns = [tuple(dict.fromkeys(values)) for values in zip(*keys, strict=True)]
            if prod(map(len, columns)) == len(set(keys)):
                return plan.SkipScan(tuple(plan.KeyTest(each, is_null=at in nulls) for at, each in enumerate(columns)))
    return None


def merged_scans(scan: plan.PathScan) -> Iterator[plan.PathScan]:
    """The scan with the ranges of its listed values merged, so that its order begins with a later column."""
    access = None if finds_single_rows(scan) else _as_skip_scan(scan)
    if access is not None:
        for width in range(access.fixed + 1, access.listed + 1):
            yield replace(scan, access=replace(access, merged=width))


def first_of_groups(
    table: plan.PathScan, conditions: Sequence[Expression], groups: Sequence[Expression], order: Sequence[plan.SortKey]
) -> Iterator[plan.PathScan]:
    """The scans that skip all but the first row of each group in this order: loose index scans."""
    for scan, access in _settling_all(table, conditions):
        assert scan.path is not None
        keys = keys_of(scan, scan.path)
        width = len({*keys[: access.fixed], *groups})
        can_split = all(is_flat(key.type) for key in keys[:width])
        if set(keys[:width]) == {*keys[: access.fixed], *groups} and can_split:
            firsts = replace(scan, access=replace(access, distinct=width), is_ordered=True)
            if (reverse := is_reversed(firsts, scan.path, order, fixed=width)) is not None:
                yield replace(firsts, reverse=reverse)


def _settling_all(scan: plan.PathScan, parts: Sequence[Expression]) -> Iterator[tuple[plan.PathScan, plan.SkipScan]]:
    """For a scan of a whole table: each path whose skips settle all the conditions."""
    for usable in usable_paths(scan, parts):
        found = _tests(usable.keys, list(comparisons(parts)))
        settled = (*usable.settled, *(each.source for _, used in found for each in used))
        if set(map(id, parts)) <= set(map(id, settled)):
            yield replace(scan, path=usable.path, settled=settled), plan.SkipScan(tuple(test for test, _ in found))
