"""Splits a statement's result into batches that respect the row and byte limits."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from mynode.base.limits import BYTES_PER_BATCH, MAX_RESULT_ROW_BYTES, MAX_ROW_BYTES, ROWS_PER_BATCH
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import ProgramLimitExceededError
from mynode.sql.execution.context import Batches, Execute, Execution, ExecutionContext, PerRow, RowsOf, in_batches
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.plan.result import Completion
from mynode.values.sizes import value_bytes
from mynode.values.types import BYTEA, JSON, JSONB, NUMERIC, TEXTS, Row, SqlType


def long_ordinals(columns: Sequence[PlanColumn]) -> list[int]:
    """The ordinals of the columns whose values can be long."""
    return [ordinal for ordinal, column in with_pauses(enumerate(columns)) if _can_be_long(column.type)]


def _can_be_long(type_: SqlType) -> bool:
    return type_ in (*TEXTS, BYTEA, NUMERIC, JSON, JSONB) or type_.element is not None or bool(type_.fields)


def select(source: Batches, long: list[int], tag: str = "SELECT") -> Execute:
    """A statement that returns the rows of an operator in full batches.

    It raises `ProgramLimitExceededError` for a row that is too large.

    Args:
        long: the `long_ordinals` of the columns.
    """

    def run(context: ExecutionContext) -> Execution:
        count = 0
        waiting: list[Row] = []
        for batch in source(context):
            waiting = waiting + batch if waiting else batch
            if len(waiting) >= ROWS_PER_BATCH or _size(waiting, long) >= BYTES_PER_BATCH:
                count += len(waiting)
                yield from _sized(waiting, long)
                waiting = []
        if waiting:
            count += len(waiting)
            yield from _sized(waiting, long)
        return Completion(f"{tag} {count}" if tag == "SELECT" else tag, count)

    return run


def select_at_once(rows_of: RowsOf, long: list[int]) -> Execute:
    """Like `select`, for an operator that returns at most one row."""
    can_be_too_large = len(long) > MAX_RESULT_ROW_BYTES // MAX_ROW_BYTES

    def run(context: ExecutionContext) -> Execution:
        rows = rows_of(context)
        if rows:
            if can_be_too_large:
                _sized(rows, long)
            yield rows
        return Completion(f"SELECT {len(rows)}", len(rows))

    return run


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

    def of(self, rows: Sequence[Row], context: ExecutionContext) -> list[Row]:
        """The rows to return for these changed rows. Raises `QueryMemoryError`."""
        returned = self._compute(rows, context)
        context.memory.keep(returned)
        return returned

    def batches(self, returned: list[Row]) -> Iterator[list[Row]]:
        """The returned rows in batches. Raises `ProgramLimitExceededError` for a row that is too large."""
        for batch in in_batches(returned):
            yield from _sized(batch, self._long)


def _sized(rows: list[Row], long: list[int]) -> list[list[Row]]:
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
    return [*_sized(rows[:middle], long), *_sized(rows[middle:], long)]


def _size(rows: list[Row], long: list[int]) -> int:
    values = [row[ordinal] for ordinal in long for row in rows]
    return sum([value_bytes(value) if type(value) is tuple else value.__sizeof__() for value in values])
