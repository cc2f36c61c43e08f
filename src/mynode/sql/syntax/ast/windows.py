"""Windows: the rows around the current one that a window function sees."""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING

from mynode.base.frozen import Frozen
from mynode.sql.syntax.ast.node import Located

if TYPE_CHECKING:
    from mynode.sql.syntax.ast.expressions import Expression, Identifier
    from mynode.sql.syntax.ast.queries import OrderItem


class FrameMode(Enum):
    """What the offsets of a frame count: rows, differences of the value in ORDER BY, or groups of equal rows."""

    ROWS = "ROWS"
    RANGE = "RANGE"
    GROUPS = "GROUPS"


class FrameEdge(Enum):
    """Where a frame starts or ends. The members are in row order."""

    FIRST = "UNBOUNDED PRECEDING"
    BEFORE = "PRECEDING"
    CURRENT = "CURRENT ROW"
    AFTER = "FOLLOWING"
    LAST = "UNBOUNDED FOLLOWING"


class Exclusion(Enum):
    """Which rows a frame leaves out: the words after EXCLUDE."""

    NOTHING = "NO OTHERS"
    CURRENT_ROW = "CURRENT ROW"
    GROUP = "GROUP"
    TIES = "TIES"


class FrameBound(Located):
    """`UNBOUNDED PRECEDING`, `offset PRECEDING`, `CURRENT ROW` and the like. Only BEFORE and AFTER have an offset."""

    edge: FrameEdge
    offset: Expression | None
    position: int


class Frame(Located):
    """`{ROWS | RANGE | GROUPS} BETWEEN start AND end [EXCLUDE exclusion]`."""

    mode: FrameMode
    start: FrameBound
    end: FrameBound
    exclusion: Exclusion
    position: int


class Window(Located):
    """`([base] [PARTITION BY ...] [ORDER BY ...] [frame])`. `base` names a window that this one refines."""

    base: Identifier | None
    partition_by: tuple[Expression, ...]
    order_by: tuple[OrderItem, ...]
    frame: Frame | None
    position: int


class NamedWindow(Frozen):
    """`name AS window` in the WINDOW clause of a SELECT."""

    name: Identifier
    window: Window
