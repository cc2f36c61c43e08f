"""The order and the equality of values, as PostgreSQL defines them.

- NaN equals NaN, and is greater than all other numbers. -0.0 equals 0.0. For NUMERIC, 1.0 equals 1.00.
- Text is compared by code points; BYTEA and UUID by their bytes.
- Arrays are compared by the first element that differs. There, NULL is the greatest value. Their dimensions and
  bounds count only if all elements are equal.
- `compare` returns None (unknown) for NULL. In an ascending order, NULL comes last.
"""

from __future__ import annotations

import operator
import sys
from collections.abc import Callable, Hashable
from datetime import date, datetime
from decimal import Decimal
from typing import Any, Final, TypeAlias
from uuid import UUID

from mynode.base.pausing import MOST_AT_ONCE, pause_if_due, with_pauses
from mynode.values.arrays import Bounded, dimensions, elements, like
from mynode.values.citext import Citext
from mynode.values.documents import Json
from mynode.values.embeddings.classes import Embedding
from mynode.values.intervals import Interval
from mynode.values.nans import canonical
from mynode.values.padding import spelled
from mynode.values.ranges import Multirange, Range
from mynode.values.records import Record
from mynode.values.types import CITEXT, DENSE_EMBEDDINGS, FLOAT, INTERVAL, JSONB, NUMERIC, REAL, RECORD, SqlType, Value

OrderKey: TypeAlias = tuple[object, ...]

_FEW_ELEMENTS: Final = 32
_ORDERED: Final = frozenset((int, bool, float, Decimal, date, datetime, UUID))


def compare(left: Value, right: Value) -> int | None:
    """-1, 0 or 1 if `left` is less than, equal to or greater than `right`; None (unknown) if one of them is NULL.

    Both must be values of the same SQL type.
    """
    if left is None or right is None:
        return None
    left_key, right_key = order_key(left), order_key(right)
    return (left_key > right_key) - (left_key < right_key)


def order_key(value: Value) -> OrderKey:
    """The key by which Python sorts values of one SQL type in SQL's ascending order, with NULL last."""
    if value is None:
        return (2,)
    if value != value:
        return (1,)
    if isinstance(value, Record):
        return (0, _plain(value.values) or ArrayKey(value.values))
    if isinstance(value, tuple):
        if value and isinstance(value[0], tuple):
            return _matrix_key(value)
        if type(value) is Bounded:
            return (1.5, ArrayKey(tuple(value)), value.order_to_plain, value.lower)
        return (1.5, _plain(value) or ArrayKey(value), 0)
    return (0, value)


def _matrix_key(array: tuple[Any, ...]) -> OrderKey:
    """For several dimensions. The 2 puts it after each array of one dimension that has the same elements."""
    flat, lengths = tuple(elements(array)), dimensions(array)
    lower = array.lower if type(array) is Bounded else (1,) * len(lengths)
    return (1.5, _plain(flat) or ArrayKey(flat), 2, len(lengths), lengths, lower)


def _plain(values: tuple[Any, ...]) -> tuple[Any, ...] | None:
    """A tuple that Python compares correctly and quickly, if there is one. Rows in it are tuples too."""
    if len(values) > _FEW_ELEMENTS:
        return None
    has_rows = False
    for value in values:
        kind = type(value)
        if kind is Record:
            has_rows = True
        elif not (len(value) < LONG_KEY_CHARS if kind is str else kind in _ORDERED and value == value):
            return None
    if not has_rows:
        return values
    parts = tuple([_plain(each.values) or None if type(each) is Record else each for each in values])
    return None if None in parts else parts


def _with_rows(plain: tuple[Any, ...]) -> tuple[Any, ...]:
    """The inverse of `_plain`."""
    return tuple([Record((), _with_rows(each)) if type(each) is tuple else each for each in plain])


def has_labels(type_: SqlType) -> bool:
    """Whether values of this type are labels of an enumerated type, or contain some."""
    return any(part.labels for part in type_.parts())


def sorts_like_its_key(type_: SqlType) -> bool:
    """Whether `key_codec` keeps the order. It sorts labels as texts, and arrays by their sub-arrays."""
    entries = (entry for _, entry in type_.fields)
    return type_.element is None and not type_.labels and all(map(sorts_like_its_key, entries))


def order_key_for(type_: SqlType) -> Callable[[Value], OrderKey]:
    """`order_key` for any type. Labels are texts in Python, but sort in their declared order."""
    return (lambda value: order_key(_numbered(value, type_))) if has_labels(type_) else order_key


def _numbered(value: Value, type_: SqlType) -> Value:
    single = type_.element or type_
    if isinstance(value, tuple):
        return like(value, tuple([_numbered(element, single) for element in with_pauses(value)]))
    if isinstance(value, Record):
        return Record((), tuple(map(_numbered, value.values, [entry for _, entry in single.fields])))
    return single.labels.index(value) if single.labels and value is not None else value


class ArrayKey:
    """The sort key for an array. The first elements that differ decide, and then the length.

    It can pause between its elements. It can also be compared with the results of `_plain`.
    """

    __slots__ = ("value",)

    def __init__(self, value: tuple[Any, ...]) -> None:
        self.value = value

    def __eq__(self, other: object) -> bool:
        if isinstance(other, ArrayKey):
            return len(self.value) == len(other.value) and self._compared(other) == 0
        return isinstance(other, tuple) and self._compared(other) == 0

    def __lt__(self, other: ArrayKey | tuple[Any, ...]) -> bool:
        return self._compared(other) < 0

    def __gt__(self, other: ArrayKey | tuple[Any, ...]) -> bool:
        return self._compared(other) > 0

    def __le__(self, other: ArrayKey | tuple[Any, ...]) -> bool:
        return self._compared(other) <= 0

    def __ge__(self, other: ArrayKey | tuple[Any, ...]) -> bool:
        return self._compared(other) >= 0

    def __hash__(self) -> int:
        return hash(canonical(self.value))

    def _compared(self, other: ArrayKey | tuple[Any, ...]) -> int:
        """-1, 0 or 1 if the array is less than, equal to or greater than the other one."""
        pause_if_due()
        others = other.value if isinstance(other, ArrayKey) else _with_rows(other)
        pairs = zip(self.value, others, strict=False)
        for mine, theirs in pairs if len(self.value) <= MOST_AT_ONCE else with_pauses(pairs):
            if mine == theirs:
                continue
            left, right = order_key(mine), order_key(theirs)
            if left != right:
                return -1 if left < right else 1
        return (len(self.value) > len(others)) - (len(self.value) < len(others))


LONG_KEY_CHARS: Final = 1_024
"""Texts and bytes of at least this length are compared by `LongKey`."""
AFTER_TEXTS: Final = chr(sys.maxunicode) * LONG_KEY_CHARS
"""The sort key of a NULL that comes after all texts."""


class LongKey:
    """The sort key for a long text or long bytes.

    It compares like the value itself, but can pause before each comparison.
    """

    __slots__ = ("value",)

    def __init__(self, value: str | bytes) -> None:
        self.value: Any = value

    def __eq__(self, other: object) -> bool:
        return self._compared(other, operator.eq)

    def __lt__(self, other: object) -> bool:
        return self._compared(other, operator.lt)

    def __gt__(self, other: object) -> bool:
        return self._compared(other, operator.gt)

    def __hash__(self) -> int:
        return hash(self.value)

    def _compared(self, other: object, compare: Callable[[Any, Any], bool]) -> bool:
        pause_if_due()
        if other is AFTER_TEXTS:
            return compare(0, 1)
        return compare(self.value, other.value if isinstance(other, LongKey) else other)


def float_equal(left: float, right: float) -> bool:
    """`left = right`, where NaN equals NaN."""
    return left == right or (left != left and right != right)


def float_less(left: float, right: float) -> bool:
    """`left < right`, where NaN is the greatest number."""
    return left < right or (right != right and left == left)


def float_less_or_equal(left: float, right: float) -> bool:
    """`left <= right`, where NaN is the greatest number."""
    return left <= right or right != right


def numeric_equal(left: Decimal, right: Decimal) -> bool:
    """`left = right`, where NaN equals NaN."""
    return left == right or (left != left and right != right)


def numeric_less(left: Decimal, right: Decimal) -> bool:
    """`left < right`, where NaN is the greatest number.

    Python raises an exception when it orders a Decimal NaN.
    """
    return left == left and (right != right or left < right)


def numeric_less_or_equal(left: Decimal, right: Decimal) -> bool:
    """`left <= right`, where NaN is the greatest number."""
    return right != right or (left == left and left <= right)


_HAS_EQUAL_FORMS: Final = frozenset((NUMERIC, REAL, FLOAT, INTERVAL, JSONB, CITEXT, *DENSE_EMBEDDINGS))


def has_equal_forms(type_: SqlType) -> bool:
    """Whether values can be equal but not the same: 1.0 and 1.00, 0.0 and -0.0, `1 month` and `30 days`."""
    single = (type_.element or type_).base
    if single.subtype is not None:
        return has_equal_forms(single.subtype)
    return single in _HAS_EQUAL_FORMS or single.oid == RECORD.oid or single.collation is not None


def exact(value: object) -> Hashable:
    """A key that two values of one type share only if no function can tell them apart.

    Whatever lets one value stand for another, such as a cache, must compare these keys and not the values.
    """
    match value:
        case str() | int() | None:
            return (type(value), spelled(value)) if isinstance(value, str) and type(value) is not str else value
        case Decimal() | float():
            return str(value)
        case Interval():
            return value.parts
        case Json() | Citext():
            return value.text
        case Embedding():
            return value.data
        case Record():
            return value.names, exact(value.values)
        case Range():
            return value, exact(value.lower), exact(value.upper)
        case Multirange():
            return exact(value.parts)
        case tuple():
            return like(value, tuple(map(exact, with_pauses(value))))
    return value
