"""The part of the optimizer that a node imports on first use."""

from typing import TYPE_CHECKING

from mynode.base.process.imports import LateModule

__all__ = ["key_grids"]

if TYPE_CHECKING:
    from mynode.sql.optimizer import key_grids
else:
    key_grids = LateModule("mynode.sql.optimizer.key_grids", "scans of several columns of an index")
