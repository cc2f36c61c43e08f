"""Sorts vectors. Each key becomes arrays of integers, and only the rows that are read become Python values."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from itertools import chain
from typing import Any, TypeAlias

import numpy as np

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.execution.sort import SortPass, in_order
from mynode.sql.execution.vectors.columns import (
    BATCH_ROWS,
    LIMIT,
    Array,
    Batch,
    Ordinals,
    Vector,
    as_numbers,
    as_objects,
    joined,
)
from mynode.sql.execution.vectors.expressions import Computed
from mynode.sql.execution.vectors.keys import grouped
from mynode.sql.execution.vectors.kinds import Kind, kind_of
from mynode.sql.execution.vectors.spilling import FIRST_KEY, LOOSE_BYTES, Held
from mynode.sql.plan.expressions import Expression
from mynode.values.types import Row

Rows: TypeAlias = Iterator[list[Row]]


class Key(Frozen):
    """A key of a sort.

    Attributes:
        by_python: sorts rows whose first column has the key's values, as the key wants them.
    """

    value: Expression
    descending: bool
    nulls_first: bool
    by_python: SortPass

    def arrays(self, vector: Vector, context: ExecutionContext) -> list[Array]:
        """Arrays of integers whose ascending order is that of the rows. The first one has the highest priority."""
        kind = kind_of(self.value.type)
        numbers = None if kind is None else as_numbers(vector, kind)
        if numbers is None or numbers.is_long:
            return [self._ranks(vector, context)]
        data = numbers.data
        if kind is Kind.FLOAT:  # Its bits are in the right order, except for the sign. Adding 0 turns -0 into 0.
            bits = (data + 0.0).view(np.int64)
            data = np.where(bits < 0, bits ^ (LIMIT - 1), bits)
        data = ~data if self.descending else data
        if numbers.nulls is None:
            return [data]
        return [numbers.nulls != self.nulls_first, np.where(numbers.nulls, 0, data)]

    def _ranks(self, vector: Vector, context: ExecutionContext) -> Array:
        groups, firsts = grouped([vector], len(vector))
        values = as_objects(vector.take(firsts)).to_list()
        rows: list[Any] = in_order(list(zip(values, range(len(values)), strict=True)), [self.by_python], context)
        ranks = np.empty(len(rows), np.min_scalar_type(len(rows)))
        ranks[[group for _, group in rows]] = np.arange(len(rows))
        return ranks.take(groups)


class Sort:
    """A stable sort.

    Args:
        wanted: the ids of the columns of the result.
        as_rows: converts batches.
        by_rows: sorts rows. It takes over if the vectors outgrow `work_mem`.
    """

    def __init__(
        self,
        keys: Sequence[Key],
        wanted: Iterable[int],
        as_rows: Callable[[Iterable[Batch]], Rows],
        by_rows: Callable[[Rows, ExecutionContext], Rows],
    ) -> None:
        self._keys = {FIRST_KEY - ordinal: key for ordinal, key in enumerate(keys)}
        self._computed = Computed.of({id_: key.value for id_, key in self._keys.items()})
        self._wanted = list(wanted)
        self._as_rows = as_rows
        self._by_rows = by_rows

    def run(self, batches: Iterator[Batch], most: int | None, context: ExecutionContext) -> Rows:
        """The sorted rows, or only so many of the first ones."""
        keyed = self._computed.beside(batches, self._wanted, context)
        with closing(Held(context.memory, 0)) as held:
            for batch in keyed:
                held.add((batch if most is None else self._candidates(batch, most, context)).compact())
                is_much = held.rows > BATCH_ROWS // 8 or held.size_bytes > LOOSE_BYTES or held.must_spill
                if most is not None and is_much and held.rows > 2 * most:
                    held.add(self._sorted(joined(held.close()), most, context).compact())
                if held.must_spill:
                    yield from self._by_rows(self._as_rows(chain(_popped(held.close()), keyed)), context)
                    return
            if held.rows:
                held.batches[:] = [joined(held.batches)]
                rows = self._sorted(held.batches[0], most, context)
                yield from self._as_rows(rows.take(part) for part in _growing(len(rows)))

    def _candidates(self, batch: Batch, most: int, context: ExecutionContext) -> Batch:
        """The rows that can be among the first ones, as far as the first key tells."""
        if not 0 < most < len(batch):
            return batch
        *nulls, data = self._keys[FIRST_KEY].arrays(batch[FIRST_KEY], context)
        are_early = ~nulls[0] if nulls else np.ones(len(batch), bool)
        if len(early := data[are_early]) < most:
            return batch
        return batch.where(are_early & (data <= np.partition(early, most - 1)[most - 1]))

    def _sorted(self, batch: Batch, most: int | None, context: ExecutionContext) -> Batch:
        order: Ordinals = np.arange(len(batch))
        for id_, key in reversed(self._keys.items()):
            for digits in chain.from_iterable(map(_digits, reversed(key.arrays(batch[id_], context)))):
                pause_if_due()
                order = order.take(np.argsort(digits.take(order), kind="stable"))
        return batch.take(order[:most])


def _digits(array: Array) -> Iterator[Array]:
    """The integers in parts of 16 bits, the lowest first. numpy sorts these so fast that no pause is needed."""
    offsets = (array.astype(np.int64) - int(array.min())).view(np.uint64)
    for shift in range(0, int(offsets.max()).bit_length(), 16):
        yield (offsets >> shift).astype(np.uint16)


def _popped(batches: list[Batch]) -> Iterator[Batch]:
    while batches:
        yield batches.pop(0)


def _growing(count: int) -> Iterator[Ordinals]:
    """The ordinals in parts, of which the first ones are small because a LIMIT may need no others."""
    start, step = 0, 256
    while start < count:
        yield np.arange(start, min(start + step, count))
        start, step = start + step, min(4 * step, BATCH_ROWS)
