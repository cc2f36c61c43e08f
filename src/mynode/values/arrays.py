"""Arrays: tuples of values. An array of several dimensions is a tuple of tuples of the same length.

    ARRAY[1, NULL]           (1, None)           {1,NULL}
    ARRAY[[1, 2], [3, 4]]    ((1, 2), (3, 4))    {{1,2},{3,4}}
    ARRAY['a b', 'NULL']     ('a b', 'NULL')     {"a b","NULL"}

The text form is PostgreSQL's. An element is in double quotes if it is empty, is the word NULL, or contains a space, a
comma, a brace, a quote or a backslash. In quotes, a backslash precedes each quote and backslash. Boxes have
semicolons between them, and need no quotes.

Subscripts begin at 1 in a plain tuple. Any other array, such as `[5:6]={1,2}`, is a `Bounded`, whose parts are plain.
A function that builds a tuple gives it bounds with `with_bounds` or `like`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import date, datetime
from decimal import Decimal
from itertools import chain
from math import prod
from typing import TYPE_CHECKING, Any, Final, TypeAlias
from uuid import UUID

import msgpack

from mynode.base.limits import MAX_ARRAY_ELEMENTS, MAX_ROW_BYTES, PORTION
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import (
    ArraySubscriptError,
    InvalidTextRepresentationError,
    ProgramLimitExceededError,
)
from mynode.values.citext import Citext
from mynode.values.documents import Json
from mynode.values.portions import contains, has_more_items, in_quotes, joined, unescape
from mynode.values.records import Record
from mynode.values.types import MAX_INTEGER, Value
lazy from mynode.values import packing

Array: TypeAlias = tuple[Any, ...]

MAX_DIMENSIONS: Final = 6
BOUNDED_CODE: Final = 32
MAX_ELEMENTS: Final = MAX_ARRAY_ELEMENTS
_SHORT_NUMERIC_BYTES: Final = Decimal().__sizeof__()
_FEW: Final = 1_000
_SHORT_LENGTH: Final = 64
_SHORT: Final = frozenset((int, float, bool, UUID, date, datetime, type(None)))
_OF_ANY_LENGTH: Final = (str, bytes, tuple, Citext, Json, Record)
_TOKEN: Final = r'\s*(?:([{},])|"((?:[^"\\]|\\.)*+)"|((?:[^\s{},"\\]|\\.)(?:[^{},"\\]|\\.)*+))'
_SIMPLE_ELEMENT: Final = re.compile(r'[-\w.:+@/]++|"[^"\\]*+"')
_SIMPLE: Final = re.compile(rf"\{{(?:{_SIMPLE_ELEMENT.pattern})(?>(?:,(?:{_SIMPLE_ELEMENT.pattern}))*)\}}")
"""Such as a list of ids. Many drivers quote every element."""
_SIMPLE_CHARS: Final = 500_000
_AT_ONCE: Final = 100_000
"""So many characters or elements can be checked without a pause."""
_BOUNDS: Final = re.compile(r"\s*((?:\[[+-]?\d{1,30}(?::[+-]?\d{1,30})?\]\s*){1,7})=\s*", re.ASCII)
_BOUND: Final = re.compile(r"\[(?:([+-]?\d+):)?([+-]?\d+)")
_FEW_ELEMENTS: Final = 256
_NOT_PLAIN: Final = re.compile(r'[\s{},"\\]', re.ASCII)


if TYPE_CHECKING:  # msgpack has no types.
    _Extension = tuple[Any, ...]
else:
    _Extension = msgpack.ExtType


class Bounded(_Extension):
    """An array with elements, of which a lower bound is not 1. It equals only arrays with the same bounds.

    msgpack packs every other subclass of `tuple` like a tuple, which would lose the bounds. From an `ExtType`, it takes
    `code` and `data`. So no code that packs rows has to look for these arrays.

    Attributes:
        lower: the first subscript of each dimension.
    """

    code = BOUNDED_CODE
    lower: tuple[int, ...]

    @property
    def data(self) -> bytes:
        """Its packed form."""
        return packing.pack_bounded(self)

    @property
    def order_to_plain(self) -> int:
        """1 if it sorts after the plain array with the same elements, and -1 if before it."""
        return 1 if self.lower > (1,) * len(self.lower) else -1

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Bounded) and self.lower == other.lower and tuple.__eq__(self, other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return tuple.__hash__(self)

    def __reduce__(self) -> tuple[Any, ...]:
        return with_bounds, (tuple(self), self.lower)

    def __repr__(self) -> str:
        return f"{bounds_text(self)}={tuple(self)!r}"


class BoundedList(list[Any]):
    """A `Bounded` array as programs get it. It compares like any list, and keeps its bounds as a parameter.

    Attributes:
        lower_bounds: the first subscript in SQL of each dimension. In Python, the first index is 0.
    """

    def __init__(self, elements: Iterable[object], lower_bounds: Sequence[int]) -> None:
        super().__init__(elements)
        self.lower_bounds = tuple(lower_bounds)

    def __repr__(self) -> str:
        return f"BoundedList({list(self)!r}, {self.lower_bounds!r})"


class Vector(tuple[Any, ...]):
    """A value of `int2vector` or `oidvector`. Its text is `1 2 3`, and its first subscript is 0."""

    __slots__ = ()


def with_bounds(array: Array, lower: Sequence[int]) -> Array:
    """The elements with this first subscript for each dimension. Raises `ProgramLimitExceededError`."""
    if not array or set(lower) <= {1}:
        return tuple(array)
    for first, size in zip(lower, dimensions(array), strict=True):
        if not -MAX_INTEGER - 1 <= first <= MAX_INTEGER - size:
            raise ProgramLimitExceededError(f"array lower bound is too large: {first}")
    bounded = tuple.__new__(Bounded, array)
    bounded.lower = tuple(lower)
    return bounded


def like(model: Array | None, array: Array) -> Array:
    """The array with the lower bounds of another one, which has as many dimensions."""
    return array if model is None or type(model) is tuple else with_bounds(array, lower_bounds(model))


def lower_bounds(array: Array) -> tuple[int, ...]:
    """The first subscript of each dimension."""
    return array.lower if type(array) is Bounded else (first_number(array),) * len(dimensions(array))


class Expanded(list[Any]):
    """An array of one dimension that its only owner changes in place. Only functions that say so accept it."""

    __slots__ = ("_length", "first")

    def __init__(self, array: Array) -> None:
        super().__init__(array)
        self.first: int = first_number(array)
        self._length = _length(array)

    def put(self, subscript: int, value: Value) -> bool:
        """Replace an element, or add one at the end. Returns False instead if it cannot, or would be too large."""
        ordinal, length = subscript - self.first, self._length + (1 if type(value) is int else _length(value))
        if 0 <= ordinal < len(self):
            length -= 1 if type(old := self[ordinal]) is int else _length(old)
            if length > MAX_ROW_BYTES:
                return False
            self[ordinal] = value
        elif ordinal == len(self) < MAX_ELEMENTS and length <= MAX_ROW_BYTES and subscript < MAX_INTEGER:
            self.append(value)
        else:
            return False
        self._length = length
        return True

    def as_array(self) -> Array:
        """Its present value."""
        return tuple(self) if self.first == 1 else with_bounds(tuple(self), (self.first,))


def first_number(array: Array | Expanded) -> int:
    """The first subscript of the first dimension."""
    if type(array) is Expanded:
        return array.first
    return array.lower[0] if type(array) is Bounded else 0 if type(array) is Vector else 1


def bounds_text(array: Array) -> str:
    """Such as `[0:2][1:5]`."""
    pairs = zip(lower_bounds(array), dimensions(array), strict=True)
    return "".join(f"[{first}:{first + size - 1}]" for first, size in pairs)


def shaped(flat: Sequence[Any], sizes: Sequence[int], lower: Sequence[int]) -> Array:
    """The array with these elements, and these lengths and first subscripts of its dimensions."""
    for size in reversed(sizes[1:]):
        flat = [tuple(flat[start : start + size]) for start in with_pauses(range(0, len(flat), size or 1))]
    return with_bounds(tuple(flat), lower)


def dimensions(array: Array) -> tuple[int, ...]:
    """The length of each dimension. An empty array has none."""
    lengths: list[int] = []
    part: Value = array
    while isinstance(part, (tuple, Expanded)) and part:
        lengths.append(len(part))
        part = part[0]
    return tuple(lengths)


def elements(array: Array) -> Iterator[Any]:
    """The elements of all dimensions, in their order."""
    if not array or (array[0] is not None and not isinstance(array[0], tuple)):
        return with_pauses(array)
    return chain.from_iterable(elements(each) if isinstance(each, tuple) else (each,) for each in with_pauses(array))


def within_limits(array: Array) -> Array:
    """Returns the array, if it is small enough for a row. Raises `ProgramLimitExceededError`.

    The elements can share memory, so the array can be much larger in a row than here.
    """
    count = prod(dimensions(array))
    types = set(map(type, array)) if count == len(array) <= _AT_ONCE else {tuple}
    if types <= _SHORT or (count <= _FEW and not any(issubclass(each, _OF_ANY_LENGTH) for each in types)):
        return array
    lengths = map(len, array) if types == {str} else map(_length, elements(array))
    if count > MAX_ELEMENTS or sum(lengths) > MAX_ROW_BYTES:
        raise too_large()
    return array


def too_large() -> ProgramLimitExceededError:
    """The error for an array with more than `MAX_ELEMENTS`, or more bytes than a row."""
    return ProgramLimitExceededError("array size exceeds the maximum allowed")


def grown(array: Array, new: Value, subscript: int | None = None) -> Array:
    """Like `within_limits`, if only this element is new. So a loop that fills an array seldom measures all of it.

    Args:
        subscript: that of the element, unless it was added at an end.
    """
    is_harmless = (subscript or len(array)) % _FEW and len(array) <= MAX_ELEMENTS and _length(new) <= _SHORT_LENGTH
    return array if is_harmless else within_limits(array)


def _length(value: Value) -> int:
    if isinstance(value, (str, bytes)):
        return len(value)
    if isinstance(value, (Json, Citext)):
        return len(value.text)
    if isinstance(value, (Record, tuple)):
        return sum(map(_length, with_pauses(value.values if isinstance(value, Record) else value)))
    return 1 + abs(value.adjusted()) + value.__sizeof__() - _SHORT_NUMERIC_BYTES if isinstance(value, Decimal) else 1


def even(array: Array) -> Array:
    """The array itself, if the arrays in it are of the same length in each dimension. Raises `ArraySubscriptError`."""
    _shape(array, 1)
    return within_limits(array)


def _shape(array: Array, depth: int) -> tuple[int, ...]:
    if depth > MAX_DIMENSIONS:
        raise ProgramLimitExceededError(f"number of array dimensions exceeds the maximum allowed ({MAX_DIMENSIONS})")
    if len(array) <= _AT_ONCE and set(map(type, array)) <= {int, str}:
        return (len(array),)
    inner = {_shape(element, depth + 1) if isinstance(element, tuple) else () for element in with_pauses(array)}
    if len(inner) > 1:
        raise ArraySubscriptError("multidimensional arrays must have sub-arrays with matching dimensions")
    return (len(array), *next(iter(inner), ()))


def change_elements(array: Array, change: Callable[..., Value]) -> Array:
    """The array with `change` applied to each element that is not NULL."""
    changed = tuple(
        [
            None
            if element is None
            else change_elements(element, change)
            if isinstance(element, tuple)
            else change(element)
            for element in with_pauses(array)
        ]
    )
    return like(array, changed)


def nested(parts: tuple[Any, ...]) -> Array:
    """An array of arrays. All of them must have the same dimensions. Raises `ArraySubscriptError`."""
    known = [part for part in parts if part is not None]
    if not any(known):
        return ()
    shapes = {dimensions(part) for part in known}
    lower = set() if set(map(type, known)) == {tuple} else set(map(lower_bounds, with_pauses(known)))
    if len(shapes) > 1 or len(lower) > 1 or len(known) < len(parts):
        raise ArraySubscriptError("multidimensional arrays must have array expressions with matching dimensions")
    if len(shapes.pop()) >= MAX_DIMENSIONS:
        raise ProgramLimitExceededError(f"number of array dimensions exceeds the maximum allowed ({MAX_DIMENSIONS})")
    return with_bounds(within_limits(tuple(map(tuple, parts))), (1, *lower.pop())) if lower else within_limits(parts)


# --- texts -----------------------------------------------------------------------------------------------------------


def format_array(array: Array, format_value: Callable[[Value], str], delimiter: str = ",") -> str:
    """The text form of an array. `format_value` formats one element."""
    if isinstance(array, Vector):
        return " ".join(map(format_value, array))

    def shown(value: Value) -> str:
        if value is None:
            return "NULL"
        if isinstance(value, tuple):
            return format_array(value, format_value, delimiter)
        if isinstance(value, bool):
            return "t" if value else "f"
        return _quoted(format_value(value)) if delimiter == "," else format_value(value)

    bounds = f"{bounds_text(array)}=" if type(array) is Bounded else ""
    return f"{bounds}{{{joined(map(shown, with_pauses(array)), delimiter)}}}"


def short_array_text(array: Array) -> str | None:
    """A quick way to the text form; None unless the array has only a few integers, or a few short texts."""
    kinds = set(map(type, array)) if type(array) is tuple and len(array) <= _FEW_ELEMENTS else None
    if kinds == {int}:
        return f"{{{','.join(map(str, array))}}}"
    if kinds == {str} and sum(map(len, array)) <= PORTION:
        return f"{{{','.join(map(_quoted, array))}}}"
    return None


def may_need_quotes(texts: Sequence[str]) -> bool:
    """False only if each of these elements is written as it is."""
    whole = "".join(texts)
    return not all(texts) or "NULL" in whole.upper() or _NOT_PLAIN.search(whole) is not None


def _quoted(text: str) -> str:
    is_null = len(text) == 4 and text.upper() == "NULL"
    return in_quotes(text) if is_null or not text or contains(text, _NOT_PLAIN) else text


def simple_texts(text: str) -> Sequence[str | None] | None:
    """The texts of the elements; None unless it is a short array with one dimension and without escapes."""
    if len(text) > _SIMPLE_CHARS or 2 * text.count(",") > _AT_ONCE or not _SIMPLE.fullmatch(text):
        return None
    if '"' not in text and "NULL" not in text.upper():
        return text[1:-1].split(",")
    parts = _SIMPLE_ELEMENT.findall(text)
    return [part[1:-1] if part[0] == '"' else None if part.upper() == "NULL" else part for part in parts]


def parse_array(
    text: str,
    parse_element: Callable[[str], Value],
    parse_all: Callable[[Sequence[str | None]], list[Value]] | None = None,
    delimiter: str = ",",
) -> Array:
    """The array with this text form. `parse_all` is a quicker way to parse many elements, and keeps None.

    Raises `InvalidTextRepresentationError`, those of bounds, and the errors of `parse_element`.
    """
    if delimiter == "," and (texts := simple_texts(text)) is not None:
        if parse_all is not None:
            values = parse_all(texts[:_FEW])
            for start in range(_FEW, len(texts), _FEW):
                pause_if_due()
                values += parse_all(texts[start : start + _FEW])
            return tuple(values)
        return tuple([None if each is None else parse_element(each) for each in with_pauses(texts)])
    if has_more_items(text, MAX_ELEMENTS) if delimiter == "," else text.count(delimiter) >= MAX_ELEMENTS:
        raise too_large()
    bounds = _BOUNDS.match(text)
    ranges = [_range(*each) for each in _BOUND.findall(bounds[1])] if bounds else []
    try:
        return _within(ranges, _parsed(text, bounds.end() if bounds else 0, parse_element, delimiter))
    except _MalformedError as error:
        raise InvalidTextRepresentationError(f'malformed array literal: "{text[:60]}"', detail=str(error)) from None


class _MalformedError(Exception):
    """The text is not an array. The message says why."""


def _range(first: str, last: str) -> range:
    low, high = int(first or 1), int(last)
    if not all(-MAX_INTEGER - 1 <= each <= MAX_INTEGER for each in (low, high + (high >= low))):
        raise ProgramLimitExceededError("array bound is out of integer range")
    if high < low:
        raise ArraySubscriptError("upper bound cannot be less than lower bound")
    return range(low, high + 1)


def _within(ranges: Sequence[range], array: Array) -> Array:
    if ranges and tuple(map(len, ranges)) != dimensions(array):
        raise _MalformedError("Specified array dimensions do not match array contents.")
    return with_bounds(array, [each.start for each in ranges])


def _parsed(text: str, start: int, parse_element: Callable[[str], Value], delimiter: str) -> Array:
    """Reads the text once from left to right. A stack contains the arrays that are still open."""
    if not text[start:].lstrip().startswith("{"):
        raise _MalformedError('Array value must start with "{" or dimension information.')
    waiting: list[list[Any]] = []
    is_due = True
    """An element or an inner array comes next, rather than a comma or a brace."""
    tokens = re.compile(_TOKEN.replace(",", delimiter), re.ASCII | re.DOTALL)
    for token in with_pauses(tokens.finditer(text, start)):
        if token.start() != start:
            break
        start = token.end()
        symbol, quoted, plain = token.groups()
        if symbol == "{" and is_due and len(waiting) < MAX_DIMENSIONS:
            waiting.append([])
        elif symbol == delimiter and not is_due:
            is_due = True
        elif symbol == "}" and waiting and (not is_due or not waiting[-1]):
            finished = _closed(waiting.pop())
            is_due = False
            if not waiting:
                if text[start:].strip():
                    raise _MalformedError("Junk after closing right brace.")
                return finished if all(_lengths(finished)) else ()
            waiting[-1].append(finished)
        elif symbol is None and is_due and waiting:
            waiting[-1].append(_element(quoted, plain, parse_element))
            is_due = False
        else:
            raise _MalformedError(f'Unexpected "{token.group().strip()[:60]}" character.')
    raise _MalformedError("Unexpected end of input.")


def _lengths(part: Array) -> tuple[int, ...]:
    """Like `dimensions`, with a 0 at the end for a part without elements."""
    return (len(part), *(_lengths(part[0]) if part and isinstance(part[0], tuple) else ()))


def _closed(parts: list[Any]) -> Array:
    inner = {_lengths(part) if isinstance(part, tuple) else None for part in parts}
    if len(inner) > 1:
        raise _MalformedError("Multidimensional arrays must have sub-arrays with matching dimensions.")
    return tuple(parts)


def _element(quoted: str | None, plain: str | None, parse_element: Callable[[str], Value]) -> Value:
    if plain is None:
        return parse_element(_unescaped(quoted or ""))
    text = plain.rstrip(" \t\n\r\f\v")
    return None if text.upper() == "NULL" else parse_element(_unescaped(text))


def _unescaped(text: str) -> str:
    return (unescape(text, "\\", str) or "") if "\\" in text else text
