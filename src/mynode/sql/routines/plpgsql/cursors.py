"""The cursors of PL/pgSQL. A cursor keeps all rows in a spool, and lasts until the client's statement ends.

A cursor is for the caller if it was given a name, or if its routine has a `refcursor` in its signature. The session
takes over those that are still open.
"""

from __future__ import annotations

from mynode.sql.execution.spool import Spool
from mynode.sql.functions.system import SessionSettings
from mynode.sql.routines.frames import Result
from mynode.values.types import Row


class Cursor:
    """The rows of a query and a position: 0 is before the first row, and one more than their number after the last.

    Attributes:
        rows: a value beyond the result's `names` is that of `ast.Query.with_keys`.
        is_in_loop: a FOR loop reads the rows, and frees them when it ends.
    """

    __slots__ = ("_position", "_spool", "is_for_caller", "is_in_loop", "result", "rows")

    def __init__(self, result: Result, spool: Spool[Row]) -> None:
        self.is_for_caller = self.is_in_loop = False
        self.result = result
        self.rows = spool.readable()
        self._spool = spool
        self._position = 0

    def close(self) -> None:
        """Free the rows, unless a loop still reads them. Raises nothing."""
        if not self.is_in_loop:
            self._spool.close()

    def move(self, direction: str, count: int | None) -> int:
        """Move by or to `count`, or to an end if it is None. Returns the number of rows that FETCH would return."""
        total, start = len(self.rows), self._position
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
        """Give the session the rows and the position."""
        result, width = self.result, len(self.result.names)
        columns = list(zip(result.names, (each.base for each in result.types), strict=True))
        rows = ([row[:width] for row in batch] for batch in self._spool.batches())
        session.adopt_cursor(name, columns, rows, self._position)

    @property
    def current_keys(self) -> Row | None:
        """The keys of the row at the position, for WHERE CURRENT OF; None if there is no such row."""
        if self.row is None:
            return None
        row = self.rows[self._position - 1]
        keys = row[-1] if len(row) > len(self.result.names) else ()
        return keys if isinstance(keys, tuple) else ()

    @property
    def row(self) -> Row | None:
        """The row at the position."""
        is_on_row = 0 < self._position <= len(self.rows)
        return self.rows[self._position - 1][: len(self.result.names)] if is_on_row else None
