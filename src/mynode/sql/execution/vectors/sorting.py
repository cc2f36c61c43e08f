"""Sorts vectors. Each key becomes arrays of integers, and only the rows that are read become Python values."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from itertools import chain
from typing import Any, TypeAlias

import numpy as np

from mynode.base.frozen import Frozen
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.execution.sort import SortPass, in_order
from mynode.sql.execution.vectors.columns import (
    BATCH_ROWS,
    LIMIT,
    Array,
    Batch,
    Objects,
    Ordinals,
    Vector,
    as_numbers,
    as_objects,
    joined,
)
from mynode.sql.execution.vectors.expressions import Computed
from mynode.sql.execution.vectors.keys import grouped
from mynode.sql.execution.vectors.kinds import Kind, kind_of
from mynode.sql.execution.vectors.radix import BY_BYTES, radix_order, ranked
from mynode.sql.execution.vectors.runs import FEWEST_ROWS, Runs
from mynode.sql.execution.vectors.spilling import FIRST_KEY, LOOSE_BYTES, Held, numbers_of
from mynode.sql.plan.expressions import ColumnValue, Expression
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
        return self.by_numpy(vector) or [self._ranks(vector, context)]

    def by_numpy(self, vector: Vector) -> list[Array]:
        """The `arrays`, if Python need not compare the values; otherwise none."""
        kind = kind_of(self.value.type)
        if kind is None:
            numbers = ranked(vector) if self.value.type in BY_BYTES and isinstance(vector, Objects) else None
        else:
            numbers = as_numbers(vector, kind)
        if numbers is None or numbers.is_long:
            return []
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
        by_rows: sorts rows. Beyond `work_mem`, it takes over if `Runs` do not suit the rows or the keys.
    """

    def __init__(
        self,
        keys: Sequence[Key],
        wanted: Iterable[int],
        as_rows: Callable[[Iterable[Batch]], Rows],
        by_rows: Callable[[Rows, ExecutionContext], Rows],
    ) -> None:
        self._wanted = list(wanted)
        self._keys: dict[int, Key] = {}
        """By the ids of their vectors. A column of the result is not held twice."""
        for ordinal, key in enumerate(keys):
            own = key.value.column.id if isinstance(key.value, ColumnValue) and not key.value.column.deferred else None
            self._keys.setdefault(own if own is not None and own in self._wanted else FIRST_KEY - ordinal, key)
        self._computed = Computed.of({id_: key.value for id_, key in self._keys.items() if id_ not in self._wanted})
        self._as_rows = as_rows
        self._by_rows = by_rows

    def run(self, batches: Iterator[Batch], most: int | None, context: ExecutionContext) -> Rows:
        """The sorted rows, or only so many of the first ones."""
        keyed = self._computed.beside(batches, self._wanted, context)
        with closing(Held(context.memory, 0)) as held, closing(Runs(context.memory, self._keys)) as runs:
            for batch in keyed:
                held.add((batch if most is None else self._candidates(batch, most, context)).compact())
                is_much = held.rows > BATCH_ROWS // 8 or held.size_bytes > LOOSE_BYTES or held.must_spill
                if most is not None and is_much and held.rows > 2 * most:
                    held.add(self._sorted(joined(held.close()), most, context).compact())
                if held.must_spill:
                    if not (held.rows >= FEWEST_ROWS and runs.can_be_merged and self._is_quick(held.batches[-1])):
                        rest = chain(runs.unmerged(), _popped(held.close()), keyed)
                        yield from self._by_rows(self._as_rows(rest), context)
                        return
                    runs.add(self._sorted(joined(held.close()), most, context))
            if runs:
                if held.rows:
                    runs.add(self._sorted(joined(held.close()), most, context))
                yield from self._merged(runs, most, context)
            elif held.rows:
                held.batches[:] = [joined(held.batches)]
                rows = self._sorted(held.batches[0], most, context)
                yield from self._as_rows(rows.take(part) for part in _growing(len(rows)))

    def _is_quick(self, batch: Batch) -> bool:
        """Whether it pays to sort such rows twice, as `Runs` does."""
        return all(key.by_numpy(batch[id_]) for id_, key in self._keys.items())

    def _merged(self, runs: Runs, most: int | None, context: ExecutionContext) -> Rows:
        if not runs.can_be_merged:
            return self._by_rows(self._as_rows(runs.unmerged()), context)
        merged = runs.merged(lambda batch: self._order(batch, context, by_number=True), most)
        return self._as_rows(rows.take(part) for rows in merged for part in _growing(len(rows)))

    def _candidates(self, batch: Batch, most: int, context: ExecutionContext) -> Batch:
        """The rows that can be among the first ones, as far as the first key tells."""
        if not 0 < most < len(batch):
            return batch
        id_, key = next(iter(self._keys.items()))
        *nulls, data = key.arrays(batch[id_], context)
        are_early = ~nulls[0] if nulls else np.ones(len(batch), bool)
        if len(early := data[are_early]) < most:
            return batch
        return batch.where(are_early & (data <= np.partition(early, most - 1)[most - 1]))

    def _sorted(self, batch: Batch, most: int | None, context: ExecutionContext) -> Batch:
        return batch.take(self._order(batch, context)[:most])

    def _order(self, batch: Batch, context: ExecutionContext, *, by_number: bool = False) -> Ordinals:
        keys = (each for id_, key in reversed(self._keys.items()) for each in key.arrays(batch[id_], context)[::-1])
        return radix_order(chain([numbers_of(batch)] if by_number else [], keys), len(batch))


def _popped(batches: list[Batch]) -> Iterator[Batch]:
    while batches:
        yield batches.pop(0)


def _growing(count: int) -> Iterator[Ordinals]:
    """The ordinals in parts, of which the first ones are small because a LIMIT may need no others."""
    start, step = 0, 256
    while start < count:
        yield np.arange(start, min(start + step, count))
        start, step = start + step, min(4 * step, BATCH_ROWS)
