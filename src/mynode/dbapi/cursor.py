"""`Cursor` of PEP 249."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from types import TracebackType
from typing import TYPE_CHECKING, TypeAlias

from mynode.client.result import Result
from mynode.dbapi.errors import InterfaceError, ProgrammingError
from mynode.session.api import Row

if TYPE_CHECKING:
    from mynode.dbapi.connection import Connection

ColumnDescription: TypeAlias = tuple[str, str, None, None, None, None, None]
"""Name and type code. The sizes and `null_ok` are not provided."""


class Cursor:
    """Runs statements on its connection and holds the whole result of the last one. `Connection.cursor` creates it.

    Attributes:
        arraysize: how many rows `fetchmany` returns by default.
        description: the columns of the last result; None if the last statement returns no rows.
        rowcount: how many rows the last statement returned or changed; -1 if that does not apply.
    """

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.arraysize = 1
        self.description: tuple[ColumnDescription, ...] | None = None
        self.rowcount = -1
        self._rows: list[Row] = []
        self._next = 0
        self._is_closed = False

    # --- statements --------------------------------------------------------------------------------------------------

    def execute(self, operation: str, parameters: Sequence[object] = ()) -> Cursor:
        """Run one statement with a value for each `?`; returns this cursor.

        Raises:
            Error: a subclass of it, by SQLSTATE; see `mynode.dbapi.errors`.
            KeyboardInterrupt: on Ctrl-C, which cancels the statement.
        """
        self._forget()
        result = self.connection.run(operation, parameters)
        self._hold(result)
        return self

    def executemany(self, operation: str, seq_of_parameters: Iterable[Sequence[object]]) -> Cursor:
        """Run an INSERT, UPDATE or DELETE for each item of the sequence, in order, up to the first that fails.

        This is equivalent to one call of `execute` per item, but takes only a few round trips. With autocommit, the
        changes made for the items before a failure stay. `rowcount` is the total, and the rows of RETURNING can be
        fetched. An error names the item that caused it, counted from 1.
        """
        self._forget()
        result = self.connection.run_many(operation, seq_of_parameters)
        self._hold(result)
        return self

    def setinputsizes(self, sizes: Sequence[object]) -> None:
        """Does nothing, as PEP 249 allows."""

    def setoutputsize(self, size: int, column: int | None = None) -> None:
        """Does nothing, as PEP 249 allows."""

    # --- results -----------------------------------------------------------------------------------------------------

    def fetchone(self) -> Row | None:
        """The next row, or None after the last."""
        rows = self._take(1)
        return rows[0] if rows else None

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """The next `size` rows, fewer at the end."""
        return self._take(self.arraysize if size is None else size)

    def fetchall(self) -> list[Row]:
        """All remaining rows."""
        return self._take(len(self._rows))

    def __iter__(self) -> Cursor:
        return self

    def __next__(self) -> Row:
        row = self.fetchone()
        if row is None:
            raise StopIteration
        return row

    # --- the end -----------------------------------------------------------------------------------------------------

    def close(self) -> None:
        """Drop the result; the cursor cannot be used afterwards. May be called twice."""
        self._rows = []
        self._is_closed = True

    def __enter__(self) -> Cursor:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _forget(self) -> None:
        self._check_open()
        self.description = None
        self.rowcount = -1
        self._rows = []
        self._next = 0

    def _hold(self, result: Result) -> None:
        if result.columns:
            self.description = tuple(
                (column.name, column.type_name, None, None, None, None, None) for column in result.columns
            )
            self._rows = result.rows
            self.rowcount = len(result.rows)
        else:
            self.rowcount = result.rows_affected

    def _take(self, count: int) -> list[Row]:
        self._check_open()
        if self.description is None:
            raise ProgrammingError("the last statement returned no rows to fetch", sqlstate="24000")
        rows = self._rows[self._next : self._next + max(0, count)]
        self._next += len(rows)
        return rows

    def _check_open(self) -> None:
        if self._is_closed:
            raise InterfaceError("the cursor is closed", sqlstate="24000")
        self.connection.check_open()
