"""Splits a statement's result into batches that respect the row and byte limits."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from decimal import Decimal
from itertools import chain
from operator import itemgetter, methodcaller
from typing import Final

from msgspec import Struct

from mynode.base.limits import BYTES_PER_BATCH, MAX_RESULT_ROW_BYTES, MAX_ROW_BYTES, ROWS_PER_BATCH, SHORT_ROWS_BYTES
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import ProgramLimitExceededError
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.runtime.context import (
    Batches,
    Execute,
    Execution,
    ExecutionContext,
    Memory,
    PerRow,
    RowsOf,
)
from mynode.sql.runtime.result import Completion
from mynode.sql.runtime.spool import Spool
from mynode.values.sizes import estimated_bytes, value_bytes
from mynode.values.types import BYTEA, JSON, JSONB, NUMERIC, TEXTS, Row, SqlType, Value

_size_of: Final = methodcaller("__sizeof__")
_SELECTED: Final = Completion("SELECT 0", 0), Completion("SELECT 1", 1)

_LONG_TYPES: Final = frozenset((*TEXTS, BYTEA, NUMERIC, JSON, JSONB))


def long_ordinals(columns: Sequence[PlanColumn]) -> list[int]:
    """The ordinals of the columns whose values can be long."""
    return [ordinal for ordinal, column in with_pauses(enumerate(columns)) if _can_be_long(column.type)]


def _can_be_long(type_: SqlType) -> bool:
    return type_ in _LONG_TYPES or type_.element is not None or bool(type_.fields)


def select(source: Batches, long: list[int], tag: str = "SELECT", *, is_paced: bool = False) -> Execute:
    """A statement that returns the rows of an operator, and joins small batches.

    It raises `ProgramLimitExceededError` for a row that is too large.

    Args:
        long: the `long_ordinals` of the columns.
        is_paced: it joins no batches.
    """
    usual = 1 if is_paced else ROWS_PER_BATCH

    def run(context: ExecutionContext) -> Execution:
        count = size = 0
        waiting: list[Row] = []
        enough = 1 if context.transaction.notes.reads_exactly else usual  # A cursor must not read ahead then.
        for batch in source(context):
            if waiting and len(waiting) + len(batch) > ROWS_PER_BATCH:
                yield waiting
                waiting, size = [], 0
            count += len(batch)
            waiting, size = waiting + batch if waiting else batch, size + _size(batch, long)
            if len(waiting) >= enough or size >= BYTES_PER_BATCH:
                fits = len(waiting) <= ROWS_PER_BATCH and size < BYTES_PER_BATCH
                yield from (waiting,) if fits else sized(waiting, long)
                waiting, size = [], 0
        if waiting:
            yield waiting
        return Completion(f"{tag} {count}" if tag == "SELECT" else tag, count)

    return run


def select_at_once(rows_of: RowsOf, long: list[int]) -> Execute:
    """Like `select`, for an operator that returns at most one row."""
    can_be_too_large = len(long) > MAX_RESULT_ROW_BYTES // MAX_ROW_BYTES

    def run(context: ExecutionContext) -> Execution:
        rows = rows_of(context)
        if rows:
            if can_be_too_large:
                sized(rows, long)
            yield rows
        return _SELECTED[len(rows)]

    return run


class KeptBatches(Struct, eq=False):
    """Batches of a result that cannot be sent yet. Beyond `work_mem`, they wait in a temporary file.

    Small batches are joined, so that a statement which changes its rows one by one does not send them so.
    """

    size_bytes: int = 0
    _spool: Spool[list[Row]] | None = None
    _last: list[Row] = []
    _last_bytes: int = 0

    def __bool__(self) -> bool:
        return bool(self._last)

    def __iter__(self) -> Iterator[list[Row]]:
        return chain(self._spool or (), [self._last] if self._last else ())

    def few_rows(self) -> list[Row] | None:
        """All rows, if they are one short batch."""
        return self._last if self._spool is None and self._last_bytes <= SHORT_ROWS_BYTES else None

    def add(self, batch: list[Row]) -> None:
        """Raises the errors of `Spool.add`."""
        if not batch:
            return
        size_bytes = estimated_bytes(batch)
        if self._last and (
            len(self._last) + len(batch) > ROWS_PER_BATCH or self._last_bytes + size_bytes > BYTES_PER_BATCH
        ):
            self._spool = Spool(Memory()) if self._spool is None else self._spool
            self._spool.add((self._last,), self._last_bytes)
            self._last, self._last_bytes = [], 0
        self._last += batch
        self._last_bytes += size_bytes
        self.size_bytes += size_bytes


class Returning:
    """RETURNING: the rows that a statement returns for its changed rows.

    They are held until the statement is done, because it can still fail.

    Args:
        compute: computes the returned rows from the input rows of the statement (see `plan.Insert`).
        columns: the columns of the returned rows.
    """

    __slots__ = ("_compute", "_long")

    def __init__(self, compute: PerRow, columns: Sequence[PlanColumn]) -> None:
        self._compute = compute
        self._long = long_ordinals(columns)

    def add(self, returned: KeptBatches, rows: Sequence[Row], context: ExecutionContext) -> None:
        """Keep the rows to return for these changed rows.

        Raises `ProgramLimitExceededError` for a row that is too large, and the errors of `KeptBatches.add`.
        """
        if rows:
            for batch in sized(self._compute(rows, context), self._long):
                returned.add(batch)


def sized(rows: list[Row], long: list[int]) -> list[list[Row]]:
    """The rows in batches that respect the row limit and, approximately, the byte limit."""
    size = sum([rows[0][ordinal].__sizeof__() for ordinal in long]) if len(rows) == 1 else _size(rows, long)
    if len(rows) == 1 and size > MAX_RESULT_ROW_BYTES:
        raise ProgramLimitExceededError(
            f"a row of the result has about {size:,} bytes, more than {MAX_RESULT_ROW_BYTES:,}",
            hint="Ask for fewer columns at a time.",
        )
    if (len(rows) <= ROWS_PER_BATCH and size <= BYTES_PER_BATCH) or len(rows) == 1:
        return [rows]
    middle = len(rows) // 2
    return [*sized(rows[:middle], long), *sized(rows[middle:], long)]


def _size(rows: list[Row], long: list[int]) -> int:
    return sum([_column_size(list(filter(None, map(itemgetter(ordinal), rows)))) for ordinal in long])


def _column_size(values: list[Value]) -> int:
    if values and (kind := type(values[0])) in (str, bytes, Decimal):
        with suppress(TypeError):  # They have several types.
            return sum(map(kind.__sizeof__, values))
    return sum(map(value_bytes if tuple in map(type, values) else _size_of, values))
