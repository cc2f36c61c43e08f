"""Estimates how much memory rows take."""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal
from types import NoneType
from typing import Any, Final

from msgspec.msgpack import Ext

from mynode.base.limits import LONG_BYTES
from mynode.values.citext import Citext, Collated
from mynode.values.documents import Json, Jsonb
from mynode.values.embeddings.classes import CLASSES
from mynode.values.ranges import Multirange
from mynode.values.records import Record
from mynode.values.sorted_texts import SortedText
from mynode.values.types import Row

_SAMPLED: Final = 16
_ROW_BYTES: Final = 72
_VALUE_BYTES: Final = 40
_RANGE_BYTES: Final = 250
_OF_ANY_SIZE: Final = frozenset(
    (str, bytes, Decimal, Citext, Collated, SortedText, Json, Jsonb, Record, Multirange, tuple, list, Ext, *CLASSES)
)


def estimated_bytes(rows: Sequence[Row]) -> int:
    """The approximate size of the rows in memory, estimated from every sixteenth row.

    The last row counts by itself, because a long row ends its batch.
    """
    if len(rows) <= 1:
        return _ROW_BYTES + _VALUE_BYTES * len(rows[0]) + _values_bytes(rows) if rows else 0
    sample = rows[:-1:_SAMPLED]
    more = _values_bytes(rows[-1:]) + _values_bytes(sample) * (len(rows) - 1) // len(sample)
    return len(rows) * (_ROW_BYTES + _VALUE_BYTES * len(rows[0])) + more


def _values_bytes(rows: Sequence[Row]) -> int:
    size = 0
    for row in rows:
        for value in row:
            if type(value) in _OF_ANY_SIZE:
                size += value.__sizeof__() if type(value) is str else value_bytes(value)
    return size


def measured_bytes(rows: Sequence[Row]) -> int:
    """Like `estimated_bytes`, but it looks at every value and element, so uneven sizes cannot mislead it."""
    if not rows:
        return 0
    more = _mixed_bytes(rows[0]) if len(rows) == 1 else sum(map(_column_bytes, zip(*rows, strict=False)))
    return len(rows) * (_ROW_BYTES + _VALUE_BYTES * len(rows[0])) + more


def _column_bytes(values: Sequence[Any]) -> int:
    """Like `_mixed_bytes`, but faster for many values of one type."""
    if (kinds := set(map(type, values))).isdisjoint(_OF_ANY_SIZE):
        return 0
    return sum(map(str.__sizeof__, filter(None, values))) if kinds <= {str, NoneType} else _mixed_bytes(values)


def _mixed_bytes(values: Sequence[Any]) -> int:
    size = 0
    for value in values:
        if type(value) in _OF_ANY_SIZE:
            size += value.__sizeof__() if type(value) is str else _whole_bytes(value)
    return size


def _whole_bytes(value: Any) -> int:
    parts = value.values if isinstance(value, Record) else value
    return _VALUE_BYTES * len(parts) + _column_bytes(parts) if isinstance(parts, (tuple, list)) else value_bytes(value)


def value_bytes(value: Any) -> int:
    """The size of a value. An array's size is estimated from two of its elements."""
    if isinstance(value, Record):
        return estimated_bytes((value.values,))
    if isinstance(value, Multirange):
        return len(value.parts) * _RANGE_BYTES
    if isinstance(value, (tuple, list)) and value:  # A scan leaves an unused array as a list.
        ends = (value[0], value[-1])[: len(value)]
        return len(value) * (8 + sum(map(value_bytes, ends)) // len(ends))
    if isinstance(value, Ext):  # a value that a scan left encoded
        return memoryview(value.data).nbytes
    size: int = value.__sizeof__()
    return size


def has_long_value(rows: Sequence[Row]) -> bool:
    """Whether this batch is a row with a value of more than `LONG_BYTES`. Results have such rows one by one."""
    if len(rows) == 1:
        for value in rows[0]:
            if value.__sizeof__() > LONG_BYTES:
                return True
    return False
