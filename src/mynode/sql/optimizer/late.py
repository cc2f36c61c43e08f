"""The parts of the optimizer that a node imports on first use."""

from typing import TYPE_CHECKING

from mynode.base.process.imports import LateModule

__all__ = ["fetch_late", "given_values", "group_twice", "key_grids", "label_order"]

if TYPE_CHECKING:
    from mynode.sql.optimizer import fetch_late, given_values, group_twice, key_grids, label_order
else:
    fetch_late = LateModule("mynode.sql.optimizer.fetch_late", "large sorts")
    given_values = LateModule("mynode.sql.optimizer.given_values", "joins with values")
    group_twice = LateModule("mynode.sql.optimizer.group_twice", "large grouping sets")
    key_grids = LateModule("mynode.sql.optimizer.key_grids", "scans of several columns of an index")
    label_order = LateModule("mynode.sql.optimizer.label_order", "sorts by enumerated types")
