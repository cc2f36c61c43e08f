"""The parts of the optimizer that a node imports on first use."""

from typing import TYPE_CHECKING

from mynode.base.process.imports import LateModule

__all__ = ["fetch_late", "key_grids"]

if TYPE_CHECKING:
    from mynode.sql.optimizer import fetch_late, key_grids
else:
    fetch_late = LateModule("mynode.sql.optimizer.fetch_late", "large sorts")
    key_grids = LateModule("mynode.sql.optimizer.key_grids", "scans of several columns of an index")
