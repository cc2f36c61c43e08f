"""The window functions that are not aggregates, such as `rank()` and `lag(price)`.

Each function gets a partition and returns one value for each of its rows, in their order. For example, for the prices
5, 7, 7, 9 with `ORDER BY price`, `rank` returns 1, 2, 2, 4.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain, pairwise, repeat
from typing import Final, Protocol, TypeAlias

from mynode.base.sql_errors import InvalidArgumentForNthValueError, InvalidArgumentForNtileError
from mynode.values.types import (
    ANY,
    BIGINT,
    FLOAT,
    INTEGER,
    SqlType,
    Value,
)

Span: TypeAlias = tuple[range, ...]
"""The rows of a frame by their numbers: one range or, where EXCLUDE leaves rows out, several."""


class Partition(Protocol):
    """The rows of one partition as a window function sees them."""

    @property
    def peers(self) -> Sequence[int]:
        """The number of the first row of each group of peers, and at the end the number of rows.

        Peers are rows that are equal in ORDER BY.
        """

    def frames(self) -> Iterator[Span]:
        """The frame of each row."""

    def argument(self, number: int, row: int, missing: Value = None) -> Value:
        """The value of one of the function's arguments for a row; `missing` if the call does not have it."""


@dataclass(frozen=True, slots=True, eq=False)
class WindowFunction:
    """A function that only exists with OVER.

    Attributes:
        parameters: their types. All that are ANY have the same type.
        required: how many of them a call must have.
        result: ANY means the type of the first argument.
        values: computes the value for each row of a partition.
    """

    name: str
    parameters: tuple[SqlType, ...]
    required: int
    result: SqlType
    values: Callable[[Partition], Iterator[Value]]
    nullable: bool = False


def _row_numbers(partition: Partition) -> Iterator[Value]:
    return iter(range(1, partition.peers[-1] + 1))


def _for_each_group(partition: Partition, value: Callable[[int, int, int], Value]) -> Iterator[Value]:
    """A value that all rows of a group share, from the group's number, its first row, and the first row after it."""
    groups = enumerate(pairwise(partition.peers))
    return chain.from_iterable(repeat(value(number, start, end), end - start) for number, (start, end) in groups)


def _ranks(partition: Partition) -> Iterator[Value]:
    return _for_each_group(partition, lambda number, start, end: start + 1)


def _dense_ranks(partition: Partition) -> Iterator[Value]:
    return _for_each_group(partition, lambda number, start, end: number + 1)


def _percent_ranks(partition: Partition) -> Iterator[Value]:
    others = max(partition.peers[-1] - 1, 1)
    return _for_each_group(partition, lambda number, start, end: start / others)


def _shares_up_to(partition: Partition) -> Iterator[Value]:
    size = partition.peers[-1]
    return _for_each_group(partition, lambda number, start, end: end / size)


def _tiles(partition: Partition) -> Iterator[Value]:
    """`ntile(3)` of seven rows: 1, 1, 1, 2, 2, 3, 3. The first tiles get the rows that do not divide evenly."""
    size, tiles = partition.peers[-1], partition.argument(0, 0)
    if not isinstance(tiles, int):
        yield from repeat(None, size)
        return
    if tiles <= 0:
        raise InvalidArgumentForNtileError("argument of ntile must be greater than zero")
    each, larger = divmod(size, tiles)
    for number in range(min(tiles, size)):
        yield from repeat(number + 1, each + (number < larger))


def _shifted(partition: Partition, direction: int) -> Iterator[Value]:
    """The value of the row at the given offset; if there is no such row, the third argument or NULL."""
    size = partition.peers[-1]
    for row in range(size):
        offset = partition.argument(1, row, 1)
        if not isinstance(offset, int):
            yield None
        elif 0 <= row + direction * offset < size:
            yield partition.argument(0, row + direction * offset)
        else:
            yield partition.argument(2, row)


def _firsts(partition: Partition) -> Iterator[Value]:
    for frame in partition.frames():
        first = next(filter(None, frame), None)
        yield None if first is None else partition.argument(0, first[0])


def _lasts(partition: Partition) -> Iterator[Value]:
    for frame in partition.frames():
        last = next(filter(None, reversed(frame)), None)
        yield None if last is None else partition.argument(0, last[-1])


def _nths(partition: Partition) -> Iterator[Value]:
    for row, frame in enumerate(partition.frames()):
        number = partition.argument(1, row)
        if not isinstance(number, int):
            yield None
            continue
        if number <= 0:
            raise InvalidArgumentForNthValueError("argument of nth_value must be greater than zero")
        found = None
        for part in frame:
            if number <= len(part):
                found = part[number - 1]
                break
            number -= len(part)
        yield None if found is None else partition.argument(0, found)


WINDOW_FUNCTIONS: Final = {
    function.name: function
    for function in (
        WindowFunction("row_number", (), 0, BIGINT, _row_numbers),
        WindowFunction("rank", (), 0, BIGINT, _ranks),
        WindowFunction("dense_rank", (), 0, BIGINT, _dense_ranks),
        WindowFunction("percent_rank", (), 0, FLOAT, _percent_ranks),
        WindowFunction("cume_dist", (), 0, FLOAT, _shares_up_to),
        WindowFunction("ntile", (INTEGER,), 1, INTEGER, _tiles, nullable=True),
        WindowFunction("lag", (ANY, INTEGER, ANY), 1, ANY, partial(_shifted, direction=-1), nullable=True),
        WindowFunction("lead", (ANY, INTEGER, ANY), 1, ANY, partial(_shifted, direction=1), nullable=True),
        WindowFunction("first_value", (ANY,), 1, ANY, _firsts, nullable=True),
        WindowFunction("last_value", (ANY,), 1, ANY, _lasts, nullable=True),
        WindowFunction("nth_value", (ANY, INTEGER), 2, ANY, _nths, nullable=True),
    )
}
