"""Encodes many rows column by column, so that most loops run in C. The bytes are those of single rows.

The pieces are strings with one character for each byte (Latin-1), because numbers, dates and ASCII texts need no
conversion to become such a string.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, date, datetime, time
from decimal import Decimal
from functools import partial
from itertools import chain, islice, repeat
from operator import add, attrgetter, countOf
from types import NoneType
from typing import Any, Final
from uuid import UUID

from msgspec import json

from mynode.server.postgres.copy_data import TextFormat
from mynode.server.postgres.replies import pack_head, pack_length
from mynode.session.api import Row
from mynode.values.arrays import may_need_quotes
from mynode.values.citext import Citext, Collated
from mynode.values.datetimes import format_offset
from mynode.values.documents import Json, Jsonb
from mynode.values.output import Encode, Padded, text_of, text_of_real
from mynode.values.styles import styles
from mynode.values.text import FLOAT_DIGITS, REAL_DIGITS, format_floats
from mynode.values.time_zones import session_zone

_LENGTHS_KEPT: Final = 1_024


class _Lengths(dict[int, str]):
    """The four bytes of a length."""

    def __missing__(self, length: int) -> str:
        found = pack_length(length).decode("latin-1")
        if length < _LENGTHS_KEPT:
            self[length] = found
        return found


_length: Final = _Lengths().__getitem__
_own_text: Final = attrgetter("text")
_zone_of: Final = attrgetter("tzinfo")


def data_rows(encoders: Sequence[Encode], rows: Sequence[Row], kind: bytes) -> bytes:
    """See `server.postgres.rows.data_rows`. There must be a row and a column."""
    count, step = len(encoders), 1 + 2 * len(encoders)
    pieces = [""] * (step * len(rows))
    fixed = 4 * count + 6
    totals: Iterable[int] = repeat(0, len(rows))
    for at, encode, values in zip(range(1, step, 2), encoders, zip(*rows, strict=True), strict=True):
        if (type_ := _only_type(values)) is not NoneType:
            texts = _texts(encode, values, type_)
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
    heads = {total: pack_head(kind, fixed + total, count).decode("latin-1") for total in set(totals)}
    pieces[::step] = map(heads.__getitem__, totals)
    return "".join(pieces).encode("latin-1")


def copy_data(encoders: Sequence[Encode], rows: Sequence[Row], form: TextFormat) -> bytes:
    """A `d` message with a line for each row."""
    columns = [_fields(texts, form) for texts in map(column_texts, encoders, zip(*rows, strict=True))]
    lines = map(form.delimiter.decode("latin-1").join, zip(*columns, strict=True))
    return "".join([f"d{_length(len(line) + 5)}{line}\n" for line in lines]).encode("latin-1")


def _fields(texts: Sequence[str | None], form: TextFormat) -> list[str]:
    null, data = form.null.decode("latin-1"), "".join(filter(None, texts)).encode("latin-1")
    if len(data.translate(None, form.special)) == len(data) and (null or "" not in texts):
        return [null if text is None else text for text in texts]
    fields = iter(form.fields([text.encode("latin-1") for text in texts if text is not None]))
    return [null if text is None else next(fields).decode("latin-1") for text in texts]


def column_texts(encode: Encode, values: Sequence[Any]) -> Sequence[str | None]:
    """The encoded values, with a character for each byte. None stays None."""
    present = [value for value in values if value is not None]
    texts = _texts(encode, present, _only_type(present))
    if len(present) == len(values):
        return texts
    each = iter(texts)
    return [None if value is None else next(each) for value in values]


def _only_type(values: Sequence[object]) -> type:
    """The type of all values; that of None if there are none, or they have several."""
    kind = type(values[0]) if values else NoneType
    return kind if countOf(map(type, values), kind) == len(values) else NoneType


def _texts(encode: Encode, values: Sequence[Any], kind: type) -> Sequence[str]:
    texts = None
    if type(encode) is Padded and kind is str:
        texts = _strings(list(map(str.ljust, values, repeat(encode.width))))
    elif (write := _AT_ONCE.get((encode, kind))) is not None:
        texts = write(values)
    return texts or list(map(bytes.decode, map(encode, values), repeat("latin-1")))


def _strings(values: Sequence[str]) -> Sequence[str] | None:
    if "".join(values).isascii():
        return values
    texts = "\0".join(values).encode().decode("latin-1").split("\0")
    return texts if len(texts) == len(values) else None


def _as_in_json(values: Sequence[object]) -> list[str]:
    return json.encode(values)[2:-2].decode().split('","')


def _numerics(values: Sequence[Decimal]) -> list[str] | None:
    texts = list(map(str, values))
    return None if "E" in "".join(texts) else texts  # SQL writes no exponents.


def _bytes(values: Sequence[bytes]) -> list[str] | None:
    return None if styles().escapes_bytes else ["\\x" + value.hex() for value in values]


def _timestamps(values: Sequence[datetime]) -> list[str] | None:
    zones, zone = set(map(_zone_of, values)), session_zone()
    offsets: Iterable[str] = repeat("+00" if UTC in zones else "")
    if zones not in ({None}, {UTC}) or styles().date_format != "ISO":
        return None
    if UTC in zones and zone is not UTC:
        try:
            shifts: list[Any] = list(map(datetime.utcoffset, map(datetime.astimezone, values, repeat(zone))))
        except OverflowError:
            return None
        values, offsets = list(map(add, values, shifts)), map(format_offset, shifts)
    texts = json.encode(values)[2:-2].decode().replace("T", " ").replace("Z", "").split('","')
    return [(text.rstrip("0") if "." in text else text) + offset for text, offset in zip(texts, offsets, strict=False)]


def _times(values: Sequence[time]) -> list[str]:
    return [text.rstrip("0") if "." in text else text for text in _as_in_json(values)]


def _arrays(values: Sequence[tuple[Any, ...]]) -> Sequence[str] | None:
    """None unless all elements are numbers, UUIDs, or texts that need no quotes."""
    elements = list(chain.from_iterable(values))
    if (kind := _only_type(elements)) is int:
        return ["{" + text + "}" for text in json.encode(values)[2:-2].decode().split("],[")]
    if kind in (float, Decimal, UUID):
        texts = iter(_texts(text_of, elements, kind))
        return ["{" + ",".join(islice(texts, len(value))) + "}" for value in values]
    if kind is not str or may_need_quotes(elements):
        return None
    return _strings(["{" + text + "}" for text in map(",".join, values)])


_AT_ONCE: Final[dict[tuple[object, type], Callable[[Sequence[Any]], Sequence[str] | None]]] = {
    (text_of, str): _strings,
    (str.encode, str): _strings,
    **{
        (text_of, kind): lambda values: _strings(list(map(_own_text, values)))
        for kind in (Json, Jsonb, Citext, Collated)
    },
    (text_of, int): lambda values: json.encode(values)[1:-1].decode().split(","),
    (text_of, bool): lambda values: list(map("ft".__getitem__, values)),
    (text_of, Decimal): _numerics,
    (text_of, float): partial(format_floats, FLOAT_DIGITS),
    (text_of_real, float): partial(format_floats, REAL_DIGITS),
    (text_of, bytes): _bytes,
    (text_of, date): lambda values: _as_in_json(values) if styles().date_format == "ISO" else None,
    (text_of, UUID): _as_in_json,
    (text_of, datetime): _timestamps,
    (text_of, time): _times,
    (text_of, tuple): _arrays,
}
"""By the encoder and the type of all values: a quicker way to their `column_texts`, which may decline with None."""
