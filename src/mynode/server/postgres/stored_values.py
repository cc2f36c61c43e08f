"""Encodes one column of many records for `server.postgres.stored_rows`, in the text or the binary format.

`_WRITERS` has a function for each frequent pair of an encoder and a stored form. It may decline, as for an infinite
time. Such columns, and all others, are decoded and encoded as usual.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import date, timedelta
from functools import partial
from typing import Final, NamedTuple

import numpy as np

from mynode.relation.records import array_of, decode_record
from mynode.server.postgres import binary
from mynode.server.postgres.by_column import column_texts
from mynode.server.postgres.byte_columns import Column, joined, put, windows
from mynode.sql.execution.vectors.columns import EPOCH_DAY, LIMIT, Array
from mynode.sql.execution.vectors.decoding import INTEGER_TAGS, NIL, Buffer, integers_at, numerics_at
from mynode.sql.execution.vectors.times import are_safe, on_the_clock
from mynode.values import packing
from mynode.values.datetimes import format_offset, microseconds_of
from mynode.values.output import Encode, text_of
from mynode.values.time_zones import session_zone

_STRING, _BYTES, _INTEGER, _FLOAT, _BOOLEAN, _EXTENSION, _OTHER = range(256, 263)
"""Stored forms. Those below 256 are the codes of extensions."""
_TAGS: Final = {
    _STRING: {**dict.fromkeys(range(0xA0, 0xC0), 1), 0xD9: 2, 0xDA: 3, 0xDB: 5},
    _BYTES: {0xC4: 2, 0xC5: 3, 0xC6: 5},
    _INTEGER: dict.fromkeys(INTEGER_TAGS, 1),
    _FLOAT: {0xCB: 1},
    _BOOLEAN: {0xC2: 1, 0xC3: 1},
    _EXTENSION: {**dict.fromkeys(range(0xD4, 0xD9), 2), 0xC7: 3, 0xC8: 4, 0xC9: 6},
}
"""For each tag, the number of bytes before the data. The last byte of an extension's head is its code."""
_FORMS: Final = np.full(256, _OTHER, np.int16)
_HEADS: Final = np.ones(256, np.intp)
for _form, _heads in _TAGS.items():
    _FORMS[list(_heads)], _HEADS[list(_heads)] = _form, list(_heads.values())

_MILLION: Final = 1_000_000
_BASE: Final = 10_000
_BASE_POWERS: Final = _BASE ** np.arange(4, -1, -1)
_POWERS: Final = 10 ** np.arange(1, 20, dtype=np.uint64)
_DIGITS: Final = np.array([b"%04d" % number for number in range(_BASE)]).view(np.uint32)
_ZEROS: Final = (np.arange(_BASE)[:, None] % (10, 100, 1_000, _BASE) == 0).sum(axis=1)
"""How many of these digits are trailing zeros."""
_DAYS: Final = np.array([b"-%02d-%02d" % (month, day) for month in range(1, 13) for day in range(1, 32)])
_MINUTES: Final = np.array([b" %02d:%02d" % divmod(minute, 60) for minute in range(24 * 60)])
_SECONDS: Final = np.array([b":%02d.%02d" % divmod(hundredth, 100) for hundredth in range(60 * 100)])
_DATE: Final = [("year", _DIGITS.dtype), ("day", _DAYS.dtype)]
_TIMESTAMP: Final = np.dtype(
    [*_DATE, ("minute", _MINUTES.dtype), ("second", _SECONDS.dtype), ("rest", _DIGITS.dtype), ("offset", "S9")]
)
_HEXADECIMAL: Final = np.array([b"%02x" % byte for byte in range(256)]).view(np.uint16)


class _Stored(NamedTuple):
    """The values of one column. `firsts` is where their data begins."""

    buffer: Buffer
    tags: Array
    starts: Array
    firsts: Array
    ends: Array
    nulls: Array

    def integers(self, for_null: int = 0) -> Array:
        return np.where(self.nulls, for_null, integers_at(self.buffer, self.tags, self.ends))

    def bytes(self, count: int) -> Array:
        return windows(self.buffer.data, count)[self.firsts].view(np.uint8).reshape(-1, count)

    def fields(self, fields: Array, lengths: Array | None = None, skipped: Array | int = 0) -> Column:
        """The column for an array with a field for each row. A value is a whole field, or a part of it."""
        width = fields.nbytes // len(fields)
        sizes = np.where(self.nulls, 0, width if lengths is None else lengths)
        return Column(fields.tobytes() + bytes(width), np.arange(len(fields)) * width + skipped, sizes, self.nulls)


def encoded(buffer: Buffer, starts: Array, ends: Array, encode: Encode) -> Column:
    """The values between these offsets, as `encode` would write them."""
    tags = buffer.bytes.take(starts).astype(np.intp)
    stored = _Stored(buffer, tags, starts, starts + _HEADS.take(tags), ends, tags == NIL)
    forms = _FORMS.take(tags)
    forms = np.where(forms == _EXTENSION, buffer.bytes.take(stored.firsts - 1), forms)[~stored.nulls]
    write = _WRITERS.get((encode, int(forms[0]))) if len(forms) else _copied
    if write is not None and (forms == forms[:1]).all() and (column := write(stored)) is not None:
        return column
    values = decode_record(array_of(len(starts), joined(Column(buffer.data, starts, ends - starts, stored.nulls))))
    texts = [text or "" for text in column_texts(encode, values)]
    lengths = np.fromiter(map(len, texts), np.intp, len(texts))
    return Column("".join(texts).encode("latin-1"), np.cumsum(lengths) - lengths, lengths, stored.nulls)


def _copied(stored: _Stored) -> Column:
    return Column(stored.buffer.data, stored.firsts, stored.ends - stored.firsts, stored.nulls)


def _without_rules(stored: _Stored) -> Column:
    """The texts of values with a collation. Each follows the value's only NUL."""
    zeros = np.flatnonzero(stored.buffer.bytes == 0)
    firsts = np.where(stored.nulls, stored.ends, zeros.take(np.searchsorted(zeros, stored.firsts)) + 1)
    return Column(stored.buffer.data, firsts, stored.ends - firsts, stored.nulls)


def _days(stored: _Stored) -> Array | None:
    """The days since 1970; None if one is infinite."""
    days = stored.integers(EPOCH_DAY)
    return days - EPOCH_DAY if days.min() > 0 and days.max() <= date.max.toordinal() else None


# --- the text format --------------------------------------------------------------------------------------------------


def _integers(stored: _Stored) -> Column:
    """Each is written four digits at a time, at the end of a field that has room for the longest and its sign."""
    numbers = stored.integers()
    rest = np.abs(numbers).astype(np.uint64)
    lengths = np.searchsorted(_POWERS, rest, "right") + 1
    fields = np.empty((len(rest), lengths.max() // 4 + 1), _DIGITS.dtype)
    for group in reversed(fields.T):
        higher = rest // _BASE
        group[:], rest = _DIGITS.take((rest - higher * _BASE).view(np.int64)), higher
    lengths += numbers < 0
    skipped, negative = fields.strides[0] - lengths, np.flatnonzero(numbers < 0)
    fields.view(np.uint8)[negative, skipped[negative]] = ord("-")
    return stored.fields(fields, lengths, skipped)


def _dates(stored: _Stored) -> Column | None:
    return None if (days := _days(stored)) is None else stored.fields(_with_dates(np.empty(len(days), _DATE), days))


def _with_dates(fields: Array, days: Array) -> Array:
    months = days.astype("datetime64[D]").astype("datetime64[M]")
    years, month = np.divmod(months.view(np.int64), 12)
    fields["year"] = _DIGITS.take(years + 1970)
    fields["day"] = _DAYS.take(31 * month + days - months.astype("datetime64[D]").view(np.int64))
    return fields


def _timestamps(stored: _Stored, *, has_zone: bool) -> Column | None:
    moments = stored.integers()
    times = on_the_clock(moments, session_zone()) if has_zone else moments
    if times is None or not are_safe(times):
        return None
    minutes, microseconds = np.divmod(times, 60 * _MILLION)
    days, minute = np.divmod(minutes, len(_MINUTES))
    hundredths, rest = np.divmod(microseconds, _BASE)
    fields = _with_dates(np.empty(len(times), _TIMESTAMP), days)
    fields["minute"], fields["second"] = _MINUTES.take(minute), _SECONDS.take(hundredths)
    fields["rest"] = _DIGITS.take(rest)
    zeros = np.where(rest, _ZEROS.take(rest), 4 + (hundredths % 10 == 0) + 2 * (hundredths % 100 == 0))
    lengths = len("2000-01-01 00:00:00.000000") - zeros
    if has_zone:
        shifts, which = np.unique(times - moments, return_inverse=True)
        offsets = np.array([format_offset(timedelta(microseconds=each)).encode() for each in shifts.tolist()])
        put(fields.view(np.uint8).data, np.arange(len(times)) * fields.itemsize + lengths, offsets.take(which))
        lengths += np.char.str_len(offsets).take(which)
    return stored.fields(fields, lengths)


def _times(stored: _Stored) -> Column | None:
    """They are stored like the timestamps of one day."""
    found, day = _timestamps(stored, has_zone=False), len("1970-01-01 ") * ~stored.nulls
    return found and found._replace(starts=found.starts + day, lengths=found.lengths - day)


def _uuids(stored: _Stored) -> Column:
    digits = _HEXADECIMAL.take(stored.bytes(16)).view(np.uint8)
    return stored.fields(np.insert(digits, (8, 12, 16, 20), ord("-"), axis=1))


# --- the binary format ------------------------------------------------------------------------------------------------


def _binary_integers(size: int, stored: _Stored) -> Column:
    return stored.fields(stored.integers().astype(f">i{size}"))


def _binary_dates(stored: _Stored) -> Column | None:
    days = _days(stored)
    return None if days is None else stored.fields((days + EPOCH_DAY - binary.EPOCH_TIME.toordinal()).astype(">i4"))


def _binary_timestamps(stored: _Stored) -> Column | None:
    times = stored.integers()
    return stored.fields((times - microseconds_of(binary.EPOCH_TIME)).astype(">i8")) if are_safe(times) else None


def _binary_intervals(stored: _Stored) -> Column:
    """The same three numbers, in reverse order."""
    return stored.fields(stored.bytes(16).view(">u4").take((2, 3, 1, 0), axis=1))


def _binary_jsonb(stored: _Stored) -> Column:
    """The version takes the place of the extension's code."""
    data, firsts = stored.buffer.bytes.copy(), stored.firsts - ~stored.nulls
    data[stored.firsts - 1] = ord(binary.VERSION)
    return Column(data.tobytes(), firsts, stored.ends - firsts, stored.nulls)


def _binary_numerics(stored: _Stored) -> Column | None:
    """A field has room for a head and five digits. The head then overwrites the leading zeros."""
    numbers = numerics_at(stored.buffer, stored.tags, stored.starts, stored.ends)
    if numbers is None or numbers.most * (factor := 10 ** (-numbers.scale % 4)) >= LIMIT:
        return None
    digits = np.abs(numbers.data)[:, None] * factor // _BASE_POWERS % _BASE
    is_set, most = digits > 0, len(_BASE_POWERS)
    first, has_any = is_set.argmax(axis=1), numbers.data != 0
    counts = (most - is_set[:, ::-1].argmax(axis=1) - first) * has_any
    weights = (most - 1 - first + -numbers.scale // 4) * has_any
    scales = numbers.scale if numbers.scales is None else numbers.scales
    fields, rows = np.zeros((len(digits), 4 + most), ">i2"), np.arange(len(digits))
    fields[:, 4:] = digits
    for at, part in enumerate((counts, weights, (numbers.data < 0) * binary.NEGATIVE, scales)):
        fields[rows, first + at] = part
    return stored.fields(fields, 2 * (4 + counts), 2 * first)


_WRITERS: Final[dict[tuple[Encode, int], Callable[[_Stored], Column | None]]] = {
    **{(text_of, form): _copied for form in (_STRING, packing.NUMERIC_CODE, packing.JSON_CODE, packing.JSONB_CODE)},
    (text_of, packing.CITEXT_CODE): _copied,
    (text_of, packing.COLLATED_CODE): _without_rules,
    (text_of, _INTEGER): _integers,
    (text_of, _BOOLEAN): lambda stored: stored.fields(np.where(stored.integers(), b"t", b"f")),
    (text_of, packing.DATE_CODE): _dates,
    (text_of, packing.TIMESTAMP_CODE): partial(_timestamps, has_zone=False),
    (text_of, packing.TIMESTAMPTZ_CODE): partial(_timestamps, has_zone=True),
    (text_of, packing.TIME_CODE): _times,
    (text_of, packing.UUID_CODE): _uuids,
    (str.encode, _STRING): _copied,
    (bytes, _BYTES): _copied,
    (binary.encode_float(8), _FLOAT): _copied,
    (binary.encode_time, packing.TIME_CODE): _copied,
    (binary.encode_uuid, packing.UUID_CODE): _copied,
    (binary.encode_json, packing.JSON_CODE): _copied,
    (binary.encode_jsonb, packing.JSONB_CODE): _binary_jsonb,
    **{(binary.encode_int(size), _INTEGER): partial(_binary_integers, size) for size in (2, 4, 8)},
    (binary.encode_boolean, _BOOLEAN): partial(_binary_integers, 1),
    (binary.encode_numeric, packing.NUMERIC_CODE): _binary_numerics,
    (binary.encode_interval, packing.INTERVAL_CODE): _binary_intervals,
    (binary.encode_date, packing.DATE_CODE): _binary_dates,
    (binary.encode_timestamp, packing.TIMESTAMP_CODE): _binary_timestamps,
    (binary.encode_timestamptz, packing.TIMESTAMPTZ_CODE): _binary_timestamps,
}
