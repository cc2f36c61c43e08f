"""Writes `StoredRows` as messages, straight from their records, with numpy.

Making a Python object for each value, and a text for each object, takes most of the time of an export. But a record
already has the text of a string, a NUMERIC or a JSON document, so these bytes are only copied:

    record     93 | 2a | a2 61 62 | d6 01 31 2e 35 30           42, 'ab', 1.50
    message    D <length> <3> | <2> 34 32 | <2> 61 62 | <4> 31 2e 35 30

Integers and dates are formatted a column at a time. All other values are decoded and encoded as usual. The result is
always that of `postgres.rows`. Like `vectors.decoding`, this declines records that it cannot walk over.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date
from typing import Any, Final, NamedTuple

import numpy as np

from mynode.postgres.copy_data import TextFormat
from mynode.postgres.formats import Encode, text_of
from mynode.postgres.rows import column_texts
from mynode.relation.records import StoredRows, array_of, decode_record
from mynode.sql.execution.vectors.columns import Array
from mynode.sql.execution.vectors.decoding import INTEGER_TAGS, NIL, Buffer, integers_at, offsets_of
from mynode.values.packing import DATE_CODE, JSON_CODE, JSONB_CODE, NUMERIC_CODE

_STRING_HEADS: Final = {**dict.fromkeys(range(0xA0, 0xC0), 1), 0xD9: 2, 0xDA: 3, 0xDB: 5}
_EXTENSION_HEADS: Final = {**dict.fromkeys(range(0xD4, 0xD9), 2), 0xC7: 3, 0xC8: 4, 0xC9: 6}
"""For each tag, the number of bytes before the data. The last byte of an extension's head is its code."""
_HEADS: Final = np.array([(_STRING_HEADS | _EXTENSION_HEADS | {NIL: 1}).get(tag, 0) for tag in range(256)])
_STRING, _EXTENSION, _INTEGER, _OTHER = 1, 2, 4, 8
_FORMS: Final = np.full(256, _OTHER, np.uint8)
"""For each tag, its kind of value as a bit. NULL has none."""
for _tags, _form in (_STRING_HEADS, _STRING), (_EXTENSION_HEADS, _EXTENSION), (INTEGER_TAGS, _INTEGER), ([NIL], 0):
    _FORMS[list(_tags)] = _form
_HAS_TEXT: Final = np.isin(np.arange(256), [NUMERIC_CODE, JSON_CODE, JSONB_CODE])
_EPOCH: Final = date(1970, 1, 1).toordinal()
_POWERS: Final = 10 ** np.arange(1, 20, dtype=np.uint64)
_DIGITS: Final = np.array([b"%04d" % number for number in range(10_000)]).view(np.uint32)
_DAYS: Final = np.array([b"-%02d-%02d" % (month, day) for month in range(1, 13) for day in range(1, 32)])
_DATE: Final = np.dtype([("year", _DIGITS.dtype), ("rest", _DAYS.dtype)])
_DATA_ROW: Final = np.dtype([("kind", "S1"), ("length", ">i4"), ("count", ">u2")])
_COPY_DATA: Final = np.dtype([("kind", "S1"), ("length", ">i4")])
_LENGTH: Final = np.dtype(">i4")


class _Column(NamedTuple):
    """For each row, where its value is in `data`. A NULL has the length 0."""

    data: bytes
    starts: Array
    lengths: Array
    nulls: Array


def data_rows(encoders: Sequence[Encode], rows: StoredRows) -> bytes | None:
    """See `postgres.rows.data_rows`; None if declined."""
    if (columns := _columns(encoders, rows)) is None:
        return None
    sizes = sum([column.lengths for column in columns], np.array(_DATA_ROW.itemsize + 4 * len(columns)))
    out, places, ends = _messages(sizes, _DATA_ROW, kind=b"D", count=len(columns))
    for column in columns:
        _put(out, places, (column.lengths - column.nulls).astype(_LENGTH))
        _copy(column, out, places + 4, ends)
        places += 4 + column.lengths
    return bytes(out)


def copy_data(encoders: Sequence[Encode], rows: StoredRows, form: TextFormat) -> bytes | None:
    """A `d` message with a line for each row; None if declined."""
    if (columns := _columns(encoders, rows)) is None:
        return None
    columns = [_escaped(column, form) for column in columns]
    widths = [column.lengths + len(form.null) * column.nulls + 1 for column in columns]
    out, places, ends = _messages(sum(widths, np.array(_COPY_DATA.itemsize)), _COPY_DATA, kind=b"d")
    for column, width in zip(columns, widths, strict=True):
        _copy(column, out, places, ends)
        if form.null:
            _put(out, places[column.nulls], np.array([form.null]))
        places += width
        _put(out, places - 1, np.array([b"\n" if column is columns[-1] else form.delimiter]))
    return bytes(out)


def _escaped(column: _Column, form: TextFormat) -> _Column:
    data = _joined(column)
    if len(data.translate(None, form.special)) == len(data):
        return column
    found = np.flatnonzero(np.isin(np.frombuffer(data, np.uint8), list(form.special)))
    ends = np.cumsum(column.lengths)
    ends += np.searchsorted(found, ends)
    lengths = np.diff(ends, prepend=0)
    return _Column(form.escape(data), ends - lengths, lengths, column.nulls)


def _messages(sizes: Array, head: np.dtype[Any], **fields: object) -> tuple[bytearray, Array, Array]:
    """Messages of these sizes that have only their heads, and where the body of each begins and ends."""
    ends, heads = np.cumsum(sizes), np.empty(len(sizes), head)
    for name, value in {**fields, "length": sizes - 1}.items():
        heads[name] = value
    _put(out := bytearray(ends[-1]), ends - sizes, heads)
    return out, ends - sizes + head.itemsize, ends


# --- from records to texts --------------------------------------------------------------------------------------------


def _columns(encoders: Sequence[Encode], rows: StoredRows) -> list[_Column] | None:
    buffer = Buffer(rows.records)
    if (offsets := offsets_of(buffer, rows.records, max(rows.slots) + 1)) is None:
        return None
    return [
        _column(buffer, offsets[slot], offsets[slot + 1], encode)
        for slot, encode in zip(rows.slots, encoders, strict=True)
    ]


def _column(buffer: Buffer, starts: Array, ends: Array, encode: Encode) -> _Column:
    tags = buffer.bytes.take(starts).astype(np.intp)
    nulls, forms = tags == NIL, np.bitwise_or.reduce(_FORMS.take(tags)) if encode is text_of else _OTHER
    if forms == _INTEGER:
        return _integers(integers_at(buffer, tags, ends), nulls)
    if forms in (_STRING, _EXTENSION):
        firsts = starts + _HEADS.take(tags)
        codes = buffer.bytes.take(firsts - 1)
        if forms == _STRING or (_HAS_TEXT.take(codes) | nulls).all():
            return _Column(buffer.data, firsts, ends - firsts, nulls)
        if ((codes == DATE_CODE) | nulls).all():
            days = np.where(nulls, _EPOCH, integers_at(buffer, tags, ends))
            if days.min() > 0 and days.max() <= date.max.toordinal():  # Others are infinite.
                return _dates(days - _EPOCH, nulls)
    stored = _joined(_Column(buffer.data, starts, ends - starts, nulls))
    texts = [text or "" for text in column_texts(encode, decode_record(array_of(len(starts), stored)))]
    lengths = np.fromiter(map(len, texts), np.intp, len(texts))
    return _Column("".join(texts).encode("latin-1"), np.cumsum(lengths) - lengths, lengths, nulls)


def _integers(numbers: Array, nulls: Array) -> _Column:
    """Each is written four digits at a time, at the end of a field that has room for the longest and its sign."""
    rest = np.abs(numbers).astype(np.uint64)
    lengths = np.searchsorted(_POWERS, rest, "right") + 1
    fields = np.empty((len(rest), lengths.max() // 4 + 1), _DIGITS.dtype)
    for group in reversed(fields.T):
        higher = rest // 10_000
        group[:], rest = _DIGITS.take((rest - higher * 10_000).view(np.int64)), higher
    lengths += numbers < 0
    starts = np.arange(1, len(fields) + 1) * fields.strides[0] - lengths
    fields.view(np.uint8).ravel()[starts[numbers < 0]] = ord("-")
    return _Column(fields.tobytes() + bytes(fields.strides[0]), starts, np.where(nulls, 0, lengths), nulls)


def _dates(days: Array, nulls: Array) -> _Column:
    """The days count from 1970."""
    months = days.astype("datetime64[D]").astype("datetime64[M]")
    years, month = np.divmod(months.view(np.int64), 12)
    fields = np.empty(len(days), _DATE)
    fields["year"] = _DIGITS.take(years + 1970)
    fields["rest"] = _DAYS.take(31 * month + days - months.astype("datetime64[D]").view(np.int64))
    return _Column(fields.tobytes(), np.arange(len(days)) * _DATE.itemsize, np.where(nulls, 0, _DATE.itemsize), nulls)


# --- copying ----------------------------------------------------------------------------------------------------------


def _joined(column: _Column) -> bytes:
    ends = np.cumsum(column.lengths)
    _copy(column, out := bytearray(ends[-1]), ends - column.lengths, ends)
    return bytes(out)


def _copy(column: _Column, out: bytearray, places: Array, limits: Array) -> None:
    """Copy each value to its place. The bytes between its end and its limit may be overwritten too.

    numpy copies only items of equal size. So all values are copied as if they were the longest, if there is room.
    Otherwise a value of 11 bytes, say, is copied as its first 8 and its last 8.
    """
    width = column.lengths.max()
    if 0 < width <= min((limits - places).min(), len(column.data) - column.starts.max()):
        _windows(out, width)[places] = _windows(column.data, width)[column.starts]
        return
    bits = np.frexp(column.lengths)[1]
    for count in np.flatnonzero(np.bincount(bits)[1:]).tolist():
        rows, width = np.flatnonzero(bits == count + 1), 2**count
        source, target = _windows(column.data, width), _windows(out, width)
        starts, begins, rests = column.starts[rows], places[rows], column.lengths[rows] - width
        target[begins] = source[starts]
        if rests.any():
            target[begins + rests] = source[starts + rests]


def _put(out: bytearray, places: Array, items: Array) -> None:
    """Write an item at each place, or the same one at all."""
    _windows(out, items.itemsize)[places] = items.view(f"V{items.itemsize}")


def _windows(data: bytes | bytearray, width: int) -> Array:
    """The `width` bytes at each offset."""
    return np.ndarray(max(0, len(data) - width + 1), f"V{width}", data, strides=(1,))
