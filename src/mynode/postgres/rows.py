"""Encodes the rows of a result as `D` messages.

Many rows are encoded column by column, so that all loops run in C. The pieces are then strings with one character for
each byte (Latin-1), because numbers, dates and ASCII texts need no conversion to become such a string.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import UTC, date, datetime
from decimal import Decimal
from itertools import repeat
from operator import add, attrgetter, countOf
from struct import Struct
from typing import TYPE_CHECKING, Any, Final
from uuid import UUID

from msgspec import json

from mynode.base.process.imports import LateModule
from mynode.postgres.formats import Encode, Padded, text_of
from mynode.relation.records import StoredRows
from mynode.session.api import Row
from mynode.values.documents import Json, Jsonb
from mynode.values.time_zones import session_zone

if TYPE_CHECKING:
    from mynode.postgres import stored_rows as stored_rows
else:
    stored_rows = LateModule("mynode.postgres.stored_rows", "large results")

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
_PLAIN: Final = frozenset((int, str, bool, Decimal, date, datetime, UUID, Json, Jsonb))
_text_of_json: Final = attrgetter("text")
_zone_of: Final = attrgetter("tzinfo")


def data_rows(encoders: Sequence[Encode], rows: Sequence[Row]) -> bytes:
    """The messages for these rows, each of which has a value for each encoder. Raises what the encoders raise."""
    count = len(encoders)
    if len(rows) > _FEW_ROWS and count:
        return (type(rows) is StoredRows and stored_rows.data_rows(encoders, rows)) or _by_column(encoders, rows)
    messages: list[bytes] = []
    for row in rows:
        parts: list[bytes] = []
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
    count, step = len(encoders), 1 + 2 * len(encoders)
    pieces = [""] * (step * len(rows))
    fixed = 4 * count + 6
    totals: Iterable[int] = repeat(0, len(rows))
    for at, encode, values in zip(range(1, step, 2), encoders, zip(*rows, strict=True), strict=True):
        texts = _plain(encode, values)
        if texts is not None:
            sizes = lengths = list(map(len, texts))
        else:
            found = column_texts(encode, values)
            texts = [text or "" for text in found]
            sizes, lengths = list(map(len, texts)), [-1 if text is None else len(text) for text in found]
        if lengths.count(lengths[0]) == len(lengths):
            pieces[at::step] = [_length(lengths[0])] * len(rows)
            fixed += sizes[0]
        else:
            pieces[at::step] = map(_length, lengths)
            totals = map(add, totals, sizes)
        pieces[at + 1 :: step] = texts
    totals = list(totals)
    heads = {total: _HEAD(b"D", fixed + total, count).decode("latin-1") for total in set(totals)}
    pieces[::step] = map(heads.__getitem__, totals)
    return "".join(pieces).encode("latin-1")


def copy_data(pieces: Sequence[str]) -> bytes:
    """A `d` message for each piece, whose characters are bytes."""
    return "".join([f"d{_length(len(piece) + 4)}{piece}" for piece in pieces]).encode("latin-1")


def column_texts(encode: Encode, values: Sequence[Any]) -> Sequence[str | None]:
    """The encoded values, with a character for each byte. None stays None."""
    present = [value for value in values if value is not None]
    texts = (present and _plain(encode, present)) or [encode(value).decode("latin-1") for value in present]
    if len(present) == len(values):
        return texts
    each = iter(texts)
    return [None if value is None else next(each) for value in values]


def _plain(encode: Encode, values: Sequence[Any]) -> Sequence[str] | None:
    """Like `column_texts`; None unless all values are of the same simple kind, and in the text format."""
    kind = type(values[0])
    if type(encode) is Padded and countOf(map(type, values), str) == len(values) and "".join(values).isascii():
        return list(map(str.ljust, values, repeat(encode.width)))
    if encode is not text_of or kind not in _PLAIN or countOf(map(type, values), kind) != len(values):
        return None
    if kind in (Json, Jsonb):
        kind, values = str, list(map(_text_of_json, values))
    if kind is str:
        return values if "".join(values).isascii() else None
    if kind is int:
        return json.encode(values)[1:-1].decode().split(",")
    if kind in (date, UUID):
        return json.encode(values)[2:-2].decode().split('","')
    if kind is datetime:
        return _timestamps(values)
    if kind is bool:
        return list(map("ft".__getitem__, values))
    texts = list(map(str, values))
    return None if "E" in "".join(texts) else texts  # SQL writes no exponents.


def _timestamps(values: Sequence[datetime]) -> list[str] | None:
    """None if they must be converted to another time zone."""
    zones = set(map(_zone_of, values))
    if zones != {None} and (zones != {UTC} or session_zone() is not UTC):
        return None
    texts = json.encode(values)[2:-2].decode().replace("T", " ").replace("Z", "").split('","')
    offset = "+00" if UTC in zones else ""
    return [(text.rstrip("0") if "." in text else text) + offset for text in texts]
