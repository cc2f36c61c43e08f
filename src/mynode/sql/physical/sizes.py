"""Estimates what the columns of a table would take as vectors. It is loaded without numpy."""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from mynode.sql import plan
from mynode.sql.physical.kinds import kind_of
from mynode.sql.plan.expressions import PlanColumn

BULKY_BYTES: Final = 8 * 2**20
"""Columns of this size are not kept for the few rows that pass a filter."""
_OBJECT_BYTES: Final = 60
"""What a Python object and its place in a vector take, besides the value."""


def object_bytes(scan: plan.PathScan, columns: Set[PlanColumn]) -> float:
    """About how much memory the different values of these columns take, unless they are kept as numbers."""
    statistics = scan.knowledge and scan.knowledge.statistics.get(scan.table.id)
    stored = (each for each, own in zip(scan.table.columns, scan.table_columns, strict=True) if own in columns)
    found = (statistics.column(each) for each in stored if statistics and not kind_of(each.type))
    values = (each.values for each in found if each is not None)
    return sum((each.distinct or scan.table_rows) * (each.width + _OBJECT_BYTES) for each in values)
