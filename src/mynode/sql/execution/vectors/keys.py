"""Gives equal keys the same small number, which is what a hash table does for rows.

Integers that lie close together index an array directly, and others are sorted. Values without numbers go through a
dict, once for each of their vector's `values`. Keys with several values are numbered one value after another.
"""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Sequence
from itertools import count, repeat
from typing import Any, Final
from uuid import UUID

import numpy as np

from mynode.base.pausing import pause_if_due
from mynode.sql.execution.vectors.columns import (
    Array,
    Batch,
    Mask,
    Numbers,
    Objects,
    Ordinals,
    Packed,
    Vector,
    as_numbers,
    as_objects,
    portions,
)
from mynode.sql.physical.kinds import Kind, kind_of
from mynode.values.nans import NESTED, canonical
from mynode.values.types import SqlType

_LONGEST_TABLE: Final = 2**21
"""An array with so many places is faster to fill than a batch is to sort."""
_PLACES_PER_ROW: Final = 8
_GOLDEN: Final = np.int64(0x9E3779B97F4A7C15 - 2**64)


def _hashable(values: list[Any]) -> list[Any]:
    if (type_ := type(next((value for value in values if value is not None), None))) in NESTED:
        return list(map(canonical, values))
    if type_ is str:
        return values
    if type_ is UUID:
        return [value and value.int for value in values]
    return [value if value == value else canonical(value) for value in values]


def _integers(vector: Vector, type_: SqlType) -> Numbers | None:
    """The values as integers, for the types that always have the same integer for a value."""
    kind = kind_of(type_)
    return None if kind is None or kind in (Kind.NUMERIC, Kind.FLOAT, Kind.INTERVAL) else as_numbers(vector, kind)


def hashes(vectors: Sequence[Vector], types: Sequence[SqlType], seed: int) -> Array:
    """For each row, a number below 2 ** 31 that is the same for equal keys, in whatever form the vectors have them."""
    mixed = np.full(len(vectors[0]), seed, np.int64)
    for vector, type_ in zip(vectors, types, strict=True):
        if isinstance(vector, Numbers) and vector.kind is Kind.NUMERIC:
            mixed += np.where(vector.are_null(), hash(None), _hashes_of_decimals(vector))
        elif (numbers := _integers(vector, type_)) is None:
            mixed += as_objects(vector).mapped(lambda values: map(hash, _hashable(values)), np.int64)
        else:
            mixed += numbers.wide if numbers.nulls is None else np.where(numbers.nulls, 0, numbers.wide)
        for _ in range(2):
            mixed *= _GOLDEN
            mixed ^= mixed >> 29
    return mixed >> 32 & 2**31 - 1


def _hashes_of_decimals(numbers: Numbers) -> Array:
    """What `hash` returns for them, without making them; see "Hashing of numeric types" in Python's manual."""
    prime = sys.hash_info.modulus
    factor = pow(10, -numbers.scale, prime)
    parts = [(abs(part.astype(object)) * factor % prime).astype(np.int64) for part in portions(numbers.data)]
    magnitudes: Array = np.concatenate(parts)
    signs: Array = np.where(numbers.data < 0, -1, 1)
    found: Array = magnitudes * signs
    return np.where(found == -1, -2, found)


# --- groups -----------------------------------------------------------------------------------------------------------


def grouped(vectors: Sequence[Vector], length: int) -> tuple[Ordinals, Ordinals]:
    """For each row, the number of its group; and the first row of each group, in ascending order.

    For example, the keys b a b c give 0 1 0 2 and 0 1 3. NULLs are equal here. There must be at least one row.
    """
    room = max(_PLACES_PER_ROW * length, 2**16)
    codes, size = np.zeros(length, np.int64), 1
    for vector in vectors:
        pause_if_due()
        own, own_size = _codes(vector, room)
        if size * own_size >= 2**62:
            codes, size = _ranked(codes)
        codes, size = own if size == 1 else codes * own_size + own, size * own_size
    if size > room:
        codes, size = _ranked(codes)
    rows = np.arange(length, dtype=np.int32)
    table = np.full(size, length, np.int32)
    np.minimum.at(table, codes, rows)
    firsts = np.sort(table[table < length]) if size < length else np.flatnonzero(table.take(codes) == rows)
    table[codes.take(firsts)] = rows[: len(firsts)]
    return table.take(codes).astype(np.intp), firsts


def same_values(vectors: Sequence[Vector], length: int) -> tuple[Ordinals, Ordinals] | None:
    """Like `grouped`, but the rows of a group cannot be told apart, as 1.0 and 1.00 or 0 and -0 can.

    It compares no Python values, so one value can have several groups. None if no two rows are in a group.
    """
    parts = []
    for vector in vectors:
        if isinstance(vector, Objects):
            parts.append(Numbers(Kind.INTEGER, vector.codes))
        elif isinstance(vector, Packed):
            parts.append(Numbers(Kind.INTEGER, vector.codes, vector.nulls))
        elif vector.is_long:
            return None
        else:
            data = vector.data.view(np.int64) if vector.kind is Kind.FLOAT else vector.data
            parts.append(Numbers(Kind.INTEGER, data, vector.nulls))
            parts += [] if vector.scales is None else [Numbers(Kind.INTEGER, vector.scales)]
    groups, firsts = grouped(parts, length)
    return (groups, firsts) if len(firsts) < length else None


def differ(keys: Batch) -> Mask:
    """For each row but the first, whether it belongs to another group than the row before it."""
    found = np.zeros(len(keys) - 1, bool)
    for vector in keys.vectors().values():
        codes, _ = _codes(vector, 2**62)
        found |= codes[1:] != codes[:-1]
    return found


def _codes(vector: Vector, room: int) -> tuple[Array, int]:
    """A number from 0 for each row, the same for equal values, and a limit for these numbers."""
    if isinstance(vector, Numbers) and vector.is_long:  # Sorting them would take long, without a pause.
        vector = Objects(np.arange(len(vector)), vector.data).with_nulls(vector.are_null())
    if not isinstance(vector, Numbers):
        known: defaultdict[Any, int] = defaultdict(count().__next__)
        return as_objects(vector).mapped(lambda values: map(known.__getitem__, _hashable(values)), np.int64), len(known)
    is_float = vector.kind is Kind.FLOAT
    low, high = (0, room) if is_float else (int(vector.data.min()), int(vector.data.max()))
    codes, size = _ranked(vector.data) if high - low >= room else (vector.wide - low, high - low + 1)
    return (codes, size) if vector.nulls is None else (np.where(vector.nulls, size, codes), size + 1)


def _ranked(values: Array) -> tuple[Array, int]:
    pause_if_due()
    order = None if (values[1:] >= values[:-1]).all() else np.argsort(values)
    ordered = values if order is None else values.take(order)
    ranks = np.zeros(len(values), np.int64)
    np.cumsum(ordered[1:] != ordered[:-1], out=ranks[1:])
    size = int(ranks[-1]) + 1
    if order is not None:
        ranks[order] = ranks.copy()
    pause_if_due()
    return ranks, size


# --- joins ------------------------------------------------------------------------------------------------------------


class _Finder:
    """Finds, for an integer, one of the places where some known integers have it; always the same one."""

    def __init__(self, known: Array) -> None:
        pause_if_due()
        self._low = int(known.min())
        span = int(known.max()) - self._low + 1
        self._sorted: Array | None = None
        if span <= max(_LONGEST_TABLE, _PLACES_PER_ROW * len(known)):
            self._places: Array = np.full(span + 2, -1, np.int32)
            self._places[known - self._low + 1] = np.arange(len(known), dtype=np.int32)
        else:
            self._places = np.argsort(known)
            self._sorted = known.take(self._places)

    def places(self, wanted: Array) -> Array:
        """The place of each integer, or -1."""
        if self._sorted is None:
            offsets = np.subtract(wanted, self._low, dtype=np.int64)  # An overflow cannot end up inside the span.
            offsets += 1
            return self._places.take(offsets, mode="clip")
        at = np.searchsorted(self._sorted, wanted)
        return np.where(self._sorted.take(at, mode="clip") == wanted, self._places.take(at, mode="clip"), -1)


class _Column:
    """Like a `_Finder`, for the values of a vector. NULL is never found."""

    def __init__(self, known: Vector, type_: SqlType) -> None:
        self._type = type_
        self._finder: _Finder | None = None
        self._by_value: dict[Any, int] = {}
        if (numbers := _integers(known, type_)) is not None:
            self._finder = _Finder(numbers.wide)
        else:
            by_value = self._by_value
            objects = as_objects(known).trimmed()
            values = objects.values.take(np.flatnonzero(np.bincount(objects.codes)))  # A filter leaves unused ones.
            used = Objects(np.arange(len(values)), values)
            used.mapped(lambda values: [by_value.setdefault(key, len(by_value)) for key in _hashable(values)], int)
            by_value.pop(None, None)

    def places(self, wanted: Vector) -> Array:
        numbers = _integers(wanted, self._type)
        if self._finder is None or numbers is None:
            find = self._by_value.get
            return as_objects(wanted).mapped(lambda values: map(find, _hashable(values), repeat(-1)), np.int32)
        places = self._finder.places(numbers.data)
        return places if numbers.nulls is None else np.where(numbers.nulls, -1, places)


class KeyIndex:
    """The keys of the rows on one side of a join. There is at least one row, and no key has a NULL.

    Attributes:
        numbers: the number of each row's key, which is less than the number of rows.
    """

    def __init__(self, vectors: Sequence[Vector], types: Sequence[SqlType]) -> None:
        self._length = len(vectors[0])
        self._columns = [_Column(vector, type_) for vector, type_ in zip(vectors, types, strict=True)]
        self._pairs: list[_Finder] = []
        self.numbers = self._columns[0].places(vectors[0])
        for column, vector in zip(self._columns[1:], vectors[1:], strict=True):
            pairs = self._paired(self.numbers, column.places(vector))
            self._pairs.append(_Finder(pairs))
            self.numbers = self._pairs[-1].places(pairs)

    def _paired(self, first: Array, second: Array) -> Array:
        return first.astype(np.int64) * self._length + second

    def find(self, vectors: Sequence[Vector]) -> tuple[Ordinals, Array]:
        """The rows whose keys are known, and the numbers of these keys."""
        numbers = self._columns[0].places(vectors[0])
        rows = np.flatnonzero(numbers >= 0)
        numbers = numbers.take(rows)
        for column, pairs, vector in zip(self._columns[1:], self._pairs, vectors[1:], strict=True):
            own = column.places(vector.take(rows))
            numbers = np.where(own < 0, -1, pairs.places(self._paired(numbers, own)))
            rows, numbers = rows[numbers >= 0], numbers[numbers >= 0]
        return rows, numbers
