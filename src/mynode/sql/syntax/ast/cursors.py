"""Cursors: DECLARE, FETCH, MOVE and CLOSE."""

from __future__ import annotations

from enum import Enum

from mynode.sql.syntax.ast.node import Located
from mynode.sql.syntax.ast.queries import Query


class DeclareCursor(Located):
    """`DECLARE name [[NO] SCROLL] CURSOR [WITH HOLD] FOR query`.

    Attributes:
        scrolls: None if neither SCROLL nor NO SCROLL is given.
    """

    name: str
    scrolls: bool | None
    holds: bool
    query: Query
    query_position: int
    position: int


class FetchFrom(Enum):
    """Where a FETCH begins to count, and in which direction. HERE_TO_ONE returns only the last row that it counts."""

    HERE = "forward"
    HERE_BACK = "backward"
    START = "absolute"
    HERE_TO_ONE = "relative"


class Fetch(Located):
    """`FETCH [direction] {FROM | IN} name`, or MOVE, which returns no rows (`moves`).

    | direction               | start       | count    |
    |-------------------------|-------------|----------|
    | none, NEXT              | HERE        | 1        |
    | 5, FORWARD 5            | HERE        | 5        |
    | ALL, FORWARD ALL        | HERE        | None     |
    | PRIOR, BACKWARD         | HERE_BACK   | 1        |
    | FIRST, LAST, ABSOLUTE 5 | START       | 1, -1, 5 |
    | RELATIVE 5              | HERE_TO_ONE | 5        |
    """

    cursor: str
    start: FetchFrom
    count: int | None
    moves: bool
    position: int


class CloseCursor(Located):
    """`CLOSE name | ALL`. The name is None for ALL."""

    name: str | None
    position: int
