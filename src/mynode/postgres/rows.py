"""Encodes the rows of a result as `D` messages.

Many rows are encoded column by column, so that all loops run in C. The pieces are then strings with one character for
each byte (Latin-1), because numbers, dates and ASCII texts need no conversion to become such a string.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import date
from decimal import Decimal
from functools import lru_cache
from itertools import chain
from struct import Struct
from types import NoneType
from typing import Any, Final

from mynode.postgres.formats import Encode, text_of
from mynode.session.api import Row

_FEW_ROWS: Final = 8
_LENGTHS_KEPT: Final = 1_024
_HEAD: Final = Struct("!ciH").pack
_LENGTH: Final = Struct("!i").pack
_NULL: Final = _LENGTH(-1)


class _Lengths(dict[int, str]):
    """The four bytes of a length."""

    def __missing__(self, length: int) -> str:
        found = _LENGTH(length).decode("latin-1")
        if length < _LENGTHS_KEPT:
            self[length] = found
        return found


_length: Final = _Lengths().__getitem__
_PLAIN: Final[Mapping[type, Callable[[Any], str]]] = {
    int: repr,
    Decimal: str,
    date: lru_cache(4_096)(date.isoformat),
}
"""Faster than `text_of`, and the same, unless a `Decimal` gets an exponent."""


def data_rows(encoders: Sequence[Encode], rows: Sequence[Row]) -> bytes:
    """The messages for these rows, each of which has a value for each encoder. Raises what the encoders raise."""
    count = len(encoders)
    if len(rows) > _FEW_ROWS and count:
        return _by_column(encoders, rows)
    messages = []
    for row in rows:
        parts = []
        for encode, value in zip(encoders, row, strict=True):
            if value is None:
                parts.append(_NULL)
            else:
                data = encode(value)
                parts += _LENGTH(len(data)), data
        body = b"".join(parts)
        messages += _HEAD(b"D", len(body) + 6, count), body
    return b"".join(messages)


def _by_column(encoders: Sequence[Encode], rows: Sequence[Row]) -> bytes:
    pieces: list[Iterable[str]] = []
    sizes: list[Sequence[int]] = []
    for encode, values in zip(encoders, zip(*rows, strict=True), strict=True):
        kinds = set(map(type, values))
        if NoneType in kinds:
            present = iter(_encoded(encode, [value for value in values if value is not None], kinds - {NoneType}))
            texts: Sequence[str] = ["" if value is None else next(present) for value in values]
            sizes.append(list(map(len, texts)))
            lengths = [-1 if value is None else size for value, size in zip(values, sizes[-1], strict=True)]
        else:
            texts = _encoded(encode, values, kinds)
            sizes.append(lengths := list(map(len, texts)))
        pieces += map(_length, lengths), texts
    totals, count = list(map(sum, zip(*sizes, strict=True))), len(encoders)
    heads = {total: _HEAD(b"D", total + 4 * count + 6, count).decode("latin-1") for total in set(totals)}
    return "".join(chain.from_iterable(zip(map(heads.__getitem__, totals), *pieces, strict=True))).encode("latin-1")


def _encoded(encode: Encode, values: Sequence[Any], kinds: set[type]) -> Sequence[str]:
    if encode is text_of and len(kinds) == 1:
        (kind,) = kinds
        if kind is str and all(map(str.isascii, values)):
            return values
        if kind in _PLAIN:
            texts = list(map(_PLAIN[kind], values))
            if kind is not Decimal or "E" not in "".join(texts):
                return texts
    return [encode(value).decode("latin-1") for value in values]
