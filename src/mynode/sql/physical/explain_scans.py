"""EXPLAIN of a scan: its table, its path, and the keys that it reads."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import assert_never

from mynode.sql import plan
from mynode.sql.physical.nodes import Reads, Scan, VectorScan
from mynode.sql.physical.shown import Shown
from mynode.sql.plan.expression_text import describe, describe_list


def shown_scan(scan: Scan | VectorScan) -> Shown:
    """The scan, without a filter."""
    reverse, search = (scan.reverse, scan.search) if isinstance(scan, Scan) else (False, None)
    table = scan.table
    alias = scan.table_columns[0].source if scan.table_columns else None
    name = table.name if alias in (None, table.name) else f"{table.name} {alias}"
    path = scan.path
    facts = {"Relation Name": table.name, "Alias": alias or table.name}
    if path is None and search is not None:
        indexes, details = ", ".join(search.indexes), (f"Index Cond: {describe(search.condition)}",)
        facts = {"Node Type": "Inverted Index Scan", "Index Name": indexes, **facts}
        return Shown(f"Inverted Index Scan using {indexes} on {name}", details, facts=facts)
    if path is None:
        return Shown(f"Seq Scan on {name}", facts={"Node Type": "Seq Scan", **facts})
    fetches = isinstance(scan, Scan) and scan.reads is Reads.FETCHED_RECORDS
    kind = "Index Scan" if fetches or path.is_primary else "Index Only Scan"
    title = f"{kind}{' Backward' if reverse else ''} using {path.name} on {name}"
    direction = "Backward" if reverse else "Forward"
    facts = {"Node Type": kind, "Scan Direction": direction, "Index Name": path.name, **facts}
    computed = scan.origin.computed if isinstance(scan.origin, plan.PathScan) else ()
    names = next((list(map(describe, each.keys)) for each in computed if each.path == path), None)
    if names is None:
        names = [column.expression or table.columns[column.ordinal].name for column in path.columns]
    match scan.access:
        case plan.FullScan():
            return Shown(title, facts=facts)
        case plan.KeyPoints(keys):
            return Shown(title, (f"Index Cond: {_points(names[: len(keys[0])], scan.access)}",), facts=facts)
        case plan.KeyRange():
            return Shown(title, (f"Index Cond: {_range(names, scan.access)}",), facts=facts)
        case plan.KeyRanges(ranges):
            return Shown(title, (f"Index Cond: ({' OR '.join(_range(names, each) for each in ranges)})",), facts=facts)
        case plan.SkipScan():
            return Shown(title, tuple(_grid(names, scan.access)), facts=facts)
    assert_never(scan.access)


def _grid(names: Sequence[str], grid: plan.SkipScan) -> Iterator[str]:
    tests = [
        _points([name], plan.KeyPoints(tuple((value,) for value in test.values), (0,) * test.is_null))[1:-1]
        if test.values
        else _range([name], plan.KeyRange((), test.low, test.high))[1:-1]
        for name, test in zip(names, grid.tests, strict=False)
        if test is not None
    ]
    if tests:
        yield f"Index Cond: ({' AND '.join(tests)})"
    if grid.merged:
        yield f"Merged Across: {', '.join(names[: grid.merged])}"
    if grid.distinct:
        yield f"First of Each: {', '.join(names[: grid.distinct])}"


def _points(names: Sequence[str], points: plan.KeyPoints) -> str:
    keys, nulls = points.keys, points.null_ordinals
    if len(keys) == 1:
        pairs = enumerate(zip(names, keys[0], strict=True))
        tests = (
            f"{name} {'IS NULL' if ordinal in nulls else f'= {describe(value)}'}" for ordinal, (name, value) in pairs
        )
        return f"({' AND '.join(tests)})"
    if len(names) == 1:
        return f"({names[0]} IN ({describe_list([key[0] for key in keys])}))"
    found = f"(({', '.join(names)}) IN ({', '.join(f'({describe_list(key)})' for key in keys)}))"
    return " AND ".join((found, *(f"({names[ordinal]} IS NULL)" for ordinal in nulls)))


def _range(names: Sequence[str], access: plan.KeyRange) -> str:
    conditions = [f"{name} = {describe(value)}" for name, value in zip(names, access.prefix, strict=False)]
    if access.low is not None and access.low.inclusive and access.low == access.high:
        return f"({' AND '.join((*conditions, f'{names[len(conditions)]} = {describe(access.low.value)}'))})"
    for bound, symbol in ((access.low, ">"), (access.high, "<")):
        if bound is not None:
            name = names[len(access.prefix)]
            conditions.append(f"{name} {symbol}{'=' if bound.inclusive else ''} {describe(bound.value)}")
    if access.low is None and access.high is None:
        conditions.append(f"{names[len(access.prefix)]} IS NOT NULL")
    return f"({' AND '.join(conditions)})"
