"""The cursors of PL/pgSQL. A cursor holds all rows of its query, and lasts until the client's statement ends.

A routine with a `refcursor` in its signature opens cursors for its caller, so the session takes over those still open.
"""

from __future__ import annotations

from mynode.sql.functions.system import SessionSettings
from mynode.sql.routines.frames import Result
from mynode.values.types import Row


class Cursor:
    """The rows of a query and a position: 0 is before the first row, and one more than their number after the last."""

    __slots__ = ("_position", "is_for_caller", "result", "size_bytes")

    def __init__(self, result: Result, size_bytes: int, *, is_for_caller: bool = False) -> None:
        self.is_for_caller = is_for_caller
        self.result = result
        self.size_bytes = size_bytes
        self._position = 0

    def move(self, direction: str, count: int | None) -> int:
        """Move by or to `count`, or to an end if it is None. Returns the number of rows that FETCH would return."""
        total, start = len(self.result.rows), self._position
        if count is None:
            count = total + 1
        if direction == "absolute":
            wanted = count if count >= 0 else total + 1 + count
        else:
            wanted = start - count if direction == "backward" else start + count
        end = self._position = max(0, min(wanted, total + 1))
        if direction in ("absolute", "relative") or wanted == start:
            return int(self.row is not None)
        return max(0, min(end, total) - start if wanted > start else start - max(end, 1))

    def hand_over(self, name: str, session: SessionSettings) -> None:
        """Give the session the rows that were not fetched yet."""
        result = self.result
        session.adopt_cursor(name, list(zip(result.names, result.types, strict=True)), result.rows[self._position :])

    @property
    def current_keys(self) -> Row | None:
        """The keys of the row at the position, for WHERE CURRENT OF; None if there is no such row."""
        if self.row is None:
            return None
        keys = self.result.keys[self._position - 1] if self.result.keys else ()
        return keys if isinstance(keys, tuple) else ()

    @property
    def row(self) -> Row | None:
        """The row at the position."""
        return self.result.rows[self._position - 1] if 0 < self._position <= len(self.result.rows) else None
