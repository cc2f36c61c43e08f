"""GROUP BY and DISTINCT for vectors.

Each batch is reduced to one row for each of its groups, with partial results such as a sum and a count. These rows are
collected, and are reduced again in the same way whenever they have doubled. So no hash table lives from batch to batch.

    k  a b a    b b c          k      a b    b c          k      a b c
    v  1 2 3    4 5 6    ─►    sum    4 2    9 6    ─►    sum    4 11 6
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import Any, Final, TypeAlias

import numpy as np

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.execution.vectors.columns import (
    BATCH_ROWS,
    LIMIT,
    Batch,
    Kind,
    Numbers,
    Objects,
    Ordinals,
    Vector,
    Vectors,
    as_numbers,
    as_objects,
    enlarged,
    joined,
    kind_of,
    only_nulls,
    vector_of,
)
from mynode.sql.execution.vectors.expressions import Evaluate, Test
from mynode.sql.execution.vectors.keys import grouped
from mynode.sql.execution.vectors.spilling import NUMBER, Held, merged, numbered, read, spread, without_numbers
from mynode.sql.functions.aggregates import AGGREGATES
from mynode.sql.functions.function import Aggregate
from mynode.values.types import BIGINT, NUMERIC, SqlType

Reduce: TypeAlias = Callable[[Vector, Ordinals, int], Vector]
"""From values, the group of each, and the number of groups: one value for each group."""

_SUMS: Final = {kind_of(each.parameter): each for each in AGGREGATES if each.name == "sum" and each.parameter}
_FIRST_PARTIAL: Final = -2


class Partial(Frozen):
    """A partial result: how it is computed from values, and from other partial results."""

    first: Reduce
    again: Reduce


class Call(Frozen):
    """An aggregate of a query, whose result has the id `column`. `argument` is None for `count(*)`."""

    aggregate: Aggregate
    argument: Evaluate | None
    filter: Test | None
    column: int


# --- reducing ---------------------------------------------------------------------------------------------------------


def _count(vector: Vector, groups: Ordinals, count: int) -> Vector:
    has_nulls = not isinstance(vector, Numbers) or vector.nulls is not None
    counts = np.bincount(groups[~vector.are_null()] if has_nulls else groups, minlength=count)
    return Numbers(Kind.INTEGER, counts, None, len(groups))


def _known(numbers: Numbers, groups: Ordinals) -> tuple[Numbers, Ordinals]:
    if numbers.nulls is None:
        return numbers, groups
    rows = np.flatnonzero(~numbers.nulls)
    return replace(numbers, nulls=None).take(rows), groups.take(rows)


def _sum(kind: Kind, vector: Vector, groups: Ordinals, count: int) -> Vector:
    numbers = as_numbers(vector, kind)
    if numbers is None or (numbers.most * len(numbers) >= LIMIT and np.abs(numbers.data / 1).sum() >= 0.99 * LIMIT):
        return _by_python(_SUMS[kind], vector, groups, count)
    is_complete = numbers.nulls is None
    numbers, groups = _known(numbers, groups)
    totals, scales = np.zeros(count, np.int64), None
    if count == 1:
        totals[0] = numbers.data.sum(dtype=np.int64)
    else:
        np.add.at(totals, groups, numbers.wide)
    if numbers.scales is not None:
        scales = np.zeros(count, np.int8)
        np.maximum.at(scales, groups, numbers.scales)
    nulls = None if is_complete else np.bincount(groups, minlength=count) == 0
    return Numbers.of(kind, totals, nulls, numbers.scale, scales)


def _extreme(aggregate: Aggregate, vector: Vector, groups: Ordinals, count: int) -> Vector:
    """`min` or `max`. Of equal values, such as 1.0 and 1.00, the first one is the result."""
    kind = kind_of(aggregate.result)
    numbers = None if kind is None else as_numbers(vector, kind)
    if numbers is None:
        return _by_python(aggregate, vector, groups, count)
    numbers, groups = _known(numbers, groups)
    if not len(numbers):
        return only_nulls(count)
    data, is_min = numbers.data, aggregate.name == "min"
    best = np.full(count, data.max() if is_min else data.min())
    (np.minimum if is_min else np.maximum).at(best, groups, data)
    winners = np.flatnonzero(data == best.take(groups))
    rows = np.full(count, len(numbers))
    np.minimum.at(rows, groups.take(winners), winners)
    nulls = rows == len(numbers)
    found = numbers.take(np.where(nulls, 0, rows))
    return found.with_nulls(nulls) if nulls.any() else found


def _by_python(aggregate: Aggregate, vector: Vector, groups: Ordinals, count: int) -> Vector:
    """For an aggregate whose state is None or a value that it can take again."""
    if count == 1:
        return Objects.of([aggregate.step(None, [each for each in as_objects(vector).to_list() if each is not None])])
    values: list[list[Any]] = [[] for _ in range(count)]
    for group, value in with_pauses(zip(groups.tolist(), as_objects(vector).to_list(), strict=True)):
        if value is not None:
            values[group].append(value)
    return Objects.of([aggregate.step(None, each) for each in with_pauses(values)])


_COUNT: Final = Partial(_count, partial(_sum, Kind.INTEGER))


def _partials(aggregate: Aggregate) -> tuple[Partial, ...]:
    if aggregate.name == "count":
        return (_COUNT,)
    if aggregate.name in ("min", "max"):
        return (Partial(*[partial(_extreme, aggregate)] * 2),)
    if aggregate.name not in ("sum", "avg"):
        return (Partial(*[partial(_by_python, aggregate)] * 2),)
    total = Partial(*[partial(_sum, Kind.NUMERIC if aggregate.parameter is NUMERIC else Kind.INTEGER)] * 2)
    return (total,) if aggregate.name == "sum" else (total, _COUNT)


def _finished(aggregate: Aggregate, partials: Sequence[Vector]) -> Vector:
    first = partials[0]
    if aggregate.name == "avg":
        states = zip(*(as_objects(each).to_list() for each in partials), strict=True)
        return Objects.of([aggregate.finish((total or 0, count)) for total, count in with_pauses(states)])
    if aggregate.name != "sum" or aggregate.parameter is NUMERIC:
        return first
    if isinstance(first, Numbers):
        return first if aggregate.result is BIGINT else replace(first, kind=Kind.NUMERIC)
    return vector_of(list(map(aggregate.finish, with_pauses(first.to_list()))), aggregate.result)


# --- the operator -----------------------------------------------------------------------------------------------------


class Aggregation:
    """One row for each group, in the order of their first rows. Without keys, all rows are one group.

    Args:
        keys: for the id of each key in the result, its type and its value.
        used: the ids of the input's columns that the keys and the calls use.
    """

    def __init__(
        self, source: Vectors, keys: dict[int, tuple[SqlType, Evaluate]], calls: Sequence[Call], used: Iterable[int]
    ) -> None:
        self._source = source
        self._keys = {id_: value for id_, (_, value) in keys.items()}
        self._types = {id_: type_ for id_, (type_, _) in keys.items()}
        self._used = list(used)
        self._partials: dict[int, Partial] = {}
        self._calls: list[tuple[Call, list[int]]] = []
        """Each call with the ids of the columns for its partial results."""
        for call in calls:
            own = {_FIRST_PARTIAL - len(self._partials) - at: each for at, each in enumerate(_partials(call.aggregate))}
            self._partials |= own
            self._calls.append((call, list(own)))

    def __call__(self, context: ExecutionContext) -> Iterator[Batch]:
        """Run the operator."""
        partials = (self._reduced(batch, context) for batch in enlarged(self._source(context), self._used))
        is_empty = True
        for groups in self._combined(partials, 0, context):
            is_empty = False
            for start in range(0, len(groups), BATCH_ROWS):
                batch = groups.take(np.arange(start, min(start + BATCH_ROWS, len(groups))))
                results = {
                    call.column: _finished(call.aggregate, [batch[at] for at in ids]) for call, ids in self._calls
                }
                yield batch.beside(results, self._keys)
        if is_empty and not self._keys:
            empty = {call.column: call.aggregate.finish(call.aggregate.initial) for call, _ in self._calls}
            yield Batch(1, {id_: Objects.of([value]) for id_, value in empty.items()})

    def _reduced(self, batch: Batch, context: ExecutionContext) -> Batch:
        keys = {id_: value(batch, context) for id_, value in self._keys.items()}
        groups, firsts = _groups(list(keys.values()), len(batch))
        vectors = {id_: vector.take(firsts) for id_, vector in keys.items()}
        for call, ids in self._calls:
            pause_if_due()
            values = _values(call, batch, context)
            vectors |= {id_: self._partials[id_].first(values, groups, len(firsts)) for id_ in ids}
        return Batch(len(firsts), vectors).compact()

    def _reduced_again(self, batches: Sequence[Batch]) -> Batch:
        if len(batches) == 1 and NUMBER not in batches[0].ids:
            return batches[0]
        batch = joined(batches)
        groups, firsts = _groups([batch[id_] for id_ in self._keys], len(batch))
        vectors = batch.take(firsts).vectors([*self._keys, NUMBER])
        for id_, each in self._partials.items():
            pause_if_due()
            vectors[id_] = each.again(batch[id_], groups, len(firsts))
        return Batch(len(firsts), vectors).compact()

    def _combined(self, partials: Iterator[Batch], depth: int, context: ExecutionContext) -> Iterator[Batch]:
        """One row of partial results for each group."""
        memory, room = context.memory, 4 * BATCH_ROWS
        with closing(Held(memory, depth)) as held:
            for batch in partials:
                held.add(batch)
                if held.rows > room or len(held.batches) > _MOST_BATCHES or held.must_spill:
                    was_full, before = held.must_spill, held.rows
                    held.add(self._reduced_again(held.close()))
                    room = max(room, 2 * held.rows)
                    if self._keys and (held.must_spill or (was_full and 2 * held.rows > before)):
                        break
            else:
                if held.batches:
                    held.add(self._reduced_again(held.close()))
                    yield held.batches[0]
                return
            with ExitStack() as stack:
                spools = spread(numbered(chain(held.close(), partials)), self._types, depth, memory, stack)
                results = merged((self._combined(read(spool), depth + 1, context) for spool in spools), memory)
                yield from results if depth else without_numbers(results)


_MOST_BATCHES: Final = 256


def _groups(keys: Sequence[Vector], length: int) -> tuple[Ordinals, Ordinals]:
    return grouped(keys, length) if keys else (np.zeros(length, np.intp), np.zeros(1, np.intp))


def _values(call: Call, batch: Batch, context: ExecutionContext) -> Vector:
    """The argument for each row; NULL for the rows that the filter rejects, for which it is not computed."""
    mask = None if call.filter is None else call.filter(batch, context)
    if call.argument is None:
        return Numbers(Kind.BOOLEAN, np.ones(len(batch), bool), None if mask is None else ~mask, 1)
    if mask is None:
        return call.argument(batch, context)
    if not mask.any():
        return only_nulls(len(batch))
    return call.argument(batch.where(mask), context).take(np.cumsum(mask) - 1).with_nulls(~mask)
