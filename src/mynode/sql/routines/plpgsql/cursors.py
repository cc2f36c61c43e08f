"""The cursors of PL/pgSQL. A cursor keeps the rows that it has computed, and lasts until the client's statement ends.

A cursor is for the caller if it was given a name, or if its routine has a `refcursor` in its signature. The session
takes over those that are still open.
"""

from __future__ import annotations

from math import inf

from mynode.base.sql_errors import PrerequisiteStateError
from mynode.sql.execution.spool import Spool
from mynode.sql.functions.system import SessionSettings
from mynode.sql.routines.frames import Result
from mynode.values.types import Row


class Cursor:
    """The rows of a query and a position: 0 is before the first row, and one more than their number after the last.

    Args:
        result: that of `Frame.execute` with `OPENS`, which puts the rows into `spool`.

    Attributes:
        rows: those that were computed so far. A value beyond the result's `names` is that of `ast.Query.with_keys`.
        is_in_loop: a FOR loop reads the rows, and frees them when it ends.
    """

    __slots__ = (
        "_has_failed",
        "_has_keys",
        "_position",
        "_rest",
        "is_for_caller",
        "is_in_loop",
        "names",
        "rows",
        "types",
    )

    def __init__(self, result: Result, spool: Spool[Row]) -> None:
        self.is_for_caller = self.is_in_loop = self._has_failed = False
        self.names, self.types = result.names, result.types
        self.rows = spool
        self._rest, self._has_keys = result.rest, result.has_keys
        self._position = 0

    def close(self) -> None:
        """Free the rows and the query, unless a loop still reads them. Raises nothing."""
        if not self.is_in_loop:
            self.rows.close()
            self._stop()

    def compute(self, total: float) -> bool:
        """Compute rows until there are so many. Returns whether there are. Raises the errors of the query."""
        if self._has_failed:
            raise PrerequisiteStateError("the cursor cannot be run: its query has failed")
        try:
            while self._rest is not None and len(self.rows) < total:
                rest, self._has_failed = self._rest, True  # The query's own functions cannot fetch from it either.
                has_more, self._has_failed = rest.compute(total - len(self.rows)), False
                if not has_more:
                    self._stop()
        except BaseException:
            self._stop()
            raise
        return len(self.rows) >= total

    def _stop(self) -> None:
        rest, self._rest = self._rest, None
        if rest is not None:
            rest.close()

    def move(self, direction: str, count: int | None) -> int:
        """Move by or to `count`, or to an end if it is None. Returns the number of rows that FETCH would return."""
        start, steps = self._position, inf if count is None else count
        if direction == "absolute":
            self.compute(steps if steps >= 0 else inf)
            wanted = steps if steps >= 0 else len(self.rows) + 1 + steps
        else:
            self.compute(wanted := start - steps if direction == "backward" else start + steps)
        total = len(self.rows)
        end = self._position = int(max(0, min(wanted, total + 1)))
        if direction in ("absolute", "relative") or wanted == start:
            return int(self.row is not None)
        return max(0, min(end, total) - start if wanted > start else start - max(end, 1))

    def give_to_caller(self) -> None:
        """Make it `is_for_caller`. Only a query with locks or effects can go on after the routine's statement."""
        self.is_for_caller = True
        if self._rest is not None and self._rest.query is None:
            self.compute(inf)

    def hand_over(self, name: str, session: SessionSettings) -> None:
        """Give the session the rows, the position and the rest of the query."""
        columns = list(zip(self.names, (each.base for each in self.types), strict=True))
        query = self._rest and self._rest.query
        if session.adopt_cursor(name, columns, self.rows.batches(), self._position, query, has_keys=self._has_keys):
            self._rest = None

    @property
    def current_keys(self) -> Row | None:
        """The keys of the row at the position, for WHERE CURRENT OF; None if there is no such row."""
        if self.row is None:
            return None
        row = self.rows[self._position - 1]
        keys = row[-1] if len(row) > len(self.names) else ()
        return keys if isinstance(keys, tuple) else ()

    @property
    def row(self) -> Row | None:
        """The row at the position."""
        is_on_row = 0 < self._position <= len(self.rows)
        return self.rows[self._position - 1][: len(self.names)] if is_on_row else None
