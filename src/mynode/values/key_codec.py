"""Encodes values as keys whose bytes have the same order as the values have in SQL.

    encode_key((7, "ab"))  <  encode_key((7, "b"))  <  encode_key((8,))

A key consists of the encodings of its values, one after another. Each encoding shows where it ends. So keys with
several values have the right order, too, and the key of the first values is a prefix of the whole key. The first byte
of an encoding is a tag:

| tag  | value     | then                                                                           |
|------|-----------|--------------------------------------------------------------------------------|
| 0x10 | FALSE     | nothing                                                                        |
| 0x11 | TRUE      | nothing                                                                        |
| 0x20 | INTEGER   | value + 2**63, 8 bytes big-endian                                              |
| 0x30 | FLOAT     | IEEE bits, 8 bytes big-endian; negative: all inverted, else sign bit inverted   |
| 0x38 | NUMERIC   | a class, 1 byte; of 2 and 4: exponent + 2**31, 4 bytes big-endian, then digits  |
| 0x40 | TEXT      | UTF-8 with 0x00 written as 0x00 0xFF, then 0x00                                 |
| 0x48 | BYTEA     | the bytes, written as those of TEXT                                            |
| 0x50 | DATE      | day 1 is 0001-01-01, 4 bytes big-endian                                        |
| 0x58 | TIMESTAMP | microseconds since 1970 + 2**63, 8 bytes big-endian                            |
| 0x60 | TIMESTAMPTZ | the same, in UTC                                                             |
| 0x68 | UUID      | its 16 bytes                                                                   |
| 0x70 | array, row | its elements or entries, each as here, then 0x02                               |
| 0x78 | TIME      | microseconds since midnight, 8 bytes big-endian                                |
| 0x80 | TIMETZ    | microseconds since midnight in UTC + 2**63, 8 bytes; seconds west + 2**31, 4 bytes |
| 0x88 | INTERVAL  | days + 2**31, 4 bytes; microseconds of the day, 8 bytes. A month has 30 days.  |
| 0x90 | JSONB     | the bytes of `documents.Jsonb.order`                                           |
| 0x98 | INET      | 4 or 16, 1 byte; the network; the length of the prefix, 1 byte; the address    |
| 0xA0 | range     | its two cuts (`ranges`); 0x00 if it is empty                                   |
| 0xA8 | multirange | its ranges, each as here, then 0x02                                           |
| 0xF0 | NULL      | nothing (last in an ascending order)                                           |

The classes of NUMERIC are 1 -Infinity, 2 negative, 3 zero, 4 positive, 5 Infinity, 6 NaN. A number is written as
0.d1d2d3… times 10**exponent, where d1 is not 0. Zeros at its end are left out, so 1.0 and 1.00 have the same key. Each
byte contains two digits, plus 1. A 0x00 ends the digits. For class 2, all bytes after the class are inverted.

A column of an index can also have a descending order, and its NULLs first or last (`column_encoder`):

| column           | value that is not NULL             | NULL |
|------------------|------------------------------------|------|
| ASC NULLS LAST   | as above                           | 0xF0 |
| ASC NULLS FIRST  | as above                           | 0x01 |
| DESC NULLS FIRST | as above, 0x01, all bits inverted  | 0x0F |
| DESC NULLS LAST  | as above, 0x01, all bits inverted  | 0xFE |

Without the 0x01, an inverted encoding could be a prefix of another, and the two would sort in the wrong order.

An array with other lower bounds than 1 ends with 0x01 or 0x03 instead, as they are less or greater than ones. Then
follow the bounds, as an array.

A CITEXT is encoded as the TEXT in lower case, and an embedding as the BYTEA of its `order`.
An infinite value has only zeros or only ones after its tag. A DATE before the year 1 sorts just above `-infinity`: it
is that key, 0xFF, and its day + 2**31 in 4 bytes.

-0.0 is encoded like 0.0, and all NaNs are encoded alike, above infinity. No tag is 0xFF, so `prefix + b"\\xff"` is
above all keys that begin with `prefix`. UTF-8 has the order of the code points. `key_parts` decodes some keys.
"""

from __future__ import annotations

import math
import uuid
from collections.abc import Callable, Iterable, Sequence
from datetime import date, datetime, time
from decimal import Decimal
from functools import cache, lru_cache
from struct import Struct, pack
from types import NoneType
from typing import Any, Final

from mynode.base.invariant import unreachable
from mynode.base.pausing import with_pauses
from mynode.values.arrays import Bounded
from mynode.values.citext import Citext
from mynode.values.datetimes import (
    MICROSECOND,
    SECOND,
    ZonedTime,
    microseconds_of,
    microseconds_of_all,
    since_midnight,
)
from mynode.values.documents import Jsonb
from mynode.values.embeddings.classes import Embedding
from mynode.values.inet import Inet
from mynode.values.infinite_times import (
    Infinite,
    extreme,
)
from mynode.values.intervals import MICROSECONDS_PER_SECOND, InfiniteInterval, Interval
from mynode.values.numeric_keys import INVERTED, encode_numeric
from mynode.values.ranges import Multirange, Range
from mynode.values.records import Record
from mynode.values.types import ObjectId, Value

FALSE_TAG: Final = 0x10
TRUE_TAG: Final = 0x11
INTEGER_TAG: Final = 0x20
FLOAT_TAG: Final = 0x30
NUMERIC_TAG: Final = 0x38
TEXT_TAG: Final = 0x40
BYTEA_TAG: Final = 0x48
DATE_TAG: Final = 0x50
TIMESTAMP_TAG: Final = 0x58
TIMESTAMPTZ_TAG: Final = 0x60
UUID_TAG: Final = 0x68
ARRAY_TAG: Final = 0x70
TIME_TAG: Final = 0x78
TIMETZ_TAG: Final = 0x80
INTERVAL_TAG: Final = 0x88
JSONB_TAG: Final = 0x90
INET_TAG: Final = 0x98
RANGE_TAG: Final = 0xA0
MULTIRANGE_TAG: Final = 0xA8
NULL_TAG: Final = 0xF0

INTEGER_OFFSET: Final = 2**63
_SIGN: Final = 2**63
_SIGN_INVERTED: Final = bytes(byte ^ 0x80 for byte in range(256))
_ALL_BITS: Final = 2**64 - 1

_TAGGED_WORD: Final = Struct(">BQ")
_WORD: Final = Struct(">Q")
_FLOAT: Final = Struct(">d")

_NULL_BEFORE_ALL: Final = b"\x01"
_VALUE_END: Final = b"\x01"

_FALSE: Final = bytes((FALSE_TAG,))
_TRUE: Final = bytes((TRUE_TAG,))
_NULL: Final = bytes((NULL_TAG,))
_NUMERIC: Final = bytes((NUMERIC_TAG,))
_TEXT: Final = bytes((TEXT_TAG,))
_BYTEA: Final = bytes((BYTEA_TAG,))
_UUID: Final = bytes((UUID_TAG,))
_JSONB: Final = bytes((JSONB_TAG,))
_ARRAY: Final = bytes((ARRAY_TAG,))
_ARRAY_END: Final = 0x02
"""This is below all tags, so that an array comes before longer ones that begin with it."""

_DAY: Final = Struct(">I")
_TAGGED_DAY: Final = Struct(">BI")
_TAGGED_ZONED_TIME: Final = Struct(">BQI")
_TAGGED_INTERVAL: Final = Struct(">BIQ")
_OFFSET_32: Final = 2**31


def encode_value(value: Value) -> bytes:
    """The encoding of one value. Integers have at most 64 bits."""
    return _ENCODERS[type(value)](value)


def encode_key(values: Iterable[Value]) -> bytes:
    """The encodings of the values, one after another."""
    return b"".join(map(encode_value, values))


def encode_values(values: Sequence[Value]) -> list[bytes]:
    """`encode_value` for each of the values."""
    return _encode_all(b"", values, encode_value)


def encode_byteas(prefix: bytes, values: Iterable[bytes]) -> list[bytes]:
    """The prefix followed by `encode_value` of each of the values."""
    head = prefix + _BYTEA
    return [head + value.replace(b"\0", b"\0\xff") + b"\0" for value in values]


def _encode_all(prefix: bytes, values: Sequence[Any], encode: Callable[[Value], bytes]) -> list[bytes]:
    """The prefix followed by each of the values, as a `column_encoder` encodes it. Faster for the usual types."""
    if encode in _DESCENDING and None not in values:
        return [prefix + (key + _VALUE_END).translate(INVERTED) for key in encode_values(values)]
    types = set(map(type, values)) if encode is encode_value else None
    if types == {int}:
        return _encode_integers(prefix + bytes((INTEGER_TAG,)), values)
    if types == {datetime} and (counts := microseconds_of_all(values)):
        tag = TIMESTAMP_TAG if values[0].tzinfo is None else TIMESTAMPTZ_TAG
        return _encode_integers(prefix + bytes((tag,)), counts)
    if types == {date}:
        head, pack_day = prefix + bytes((DATE_TAG,)), _DAY.pack
        return [head + pack_day(day) for day in map(date.toordinal, values)]
    if types == {uuid.UUID}:
        return [prefix + _UUID + value.bytes for value in values]
    if types == {str}:
        head, texts = prefix + _TEXT, map(str, with_pauses(values))
        return [head + text.encode().replace(b"\0", b"\0\xff") + b"\0" for text in texts]
    return [prefix + encode(value) for value in with_pauses(values)]


def _encode_integers(head: bytes, values: Sequence[Value]) -> list[bytes]:
    """All are packed at once. Adding `INTEGER_OFFSET` is the same as inverting the sign bit."""
    words, width = pack(f">{len(values)}q", *values), len(head) + _WORD.size
    keys = bytearray(head.ljust(width) * len(values))
    keys[len(head) :: width] = words[:: _WORD.size].translate(_SIGN_INVERTED)
    for at in range(1, _WORD.size):
        keys[len(head) + at :: width] = words[at :: _WORD.size]
    return list(_splitter(width, len(values)).unpack(keys))


@lru_cache(16)
def _splitter(width: int, count: int) -> Struct:
    return Struct(f"{width}s" * count)


def encode_descending(value: Value) -> bytes:
    """The encoding of a value that is not NULL, for a descending column."""
    return (encode_value(value) + _VALUE_END).translate(INVERTED)


def null_encoding(*, descending: bool, nulls_first: bool) -> bytes:
    """The encoding of NULL for a column with this order. It is one byte."""
    ascending = _NULL if nulls_first == descending else _NULL_BEFORE_ALL
    return ascending.translate(INVERTED) if descending else ascending


@cache
def column_encoder(*, descending: bool, nulls_first: bool) -> Callable[[Value], bytes]:
    """The function that encodes values for a column with this order."""
    if not descending and not nulls_first:
        return encode_value
    null = null_encoding(descending=descending, nulls_first=nulls_first)
    encode = encode_descending if descending else encode_value
    return lambda value: null if value is None else encode(value)


_DESCENDING: Final = tuple(column_encoder(descending=True, nulls_first=first) for first in (False, True))


def encode_columns(
    prefix: bytes, rows: Sequence[Sequence[Value]], columns: Iterable[tuple[int, Callable[[Value], bytes]]]
) -> list[bytes]:
    """The key of each row: the prefix, and its values at some ordinals, each of which has its `column_encoder`."""
    first, *others = [
        _encode_all(b"" if number else prefix, [row[ordinal] for row in rows], encode)
        for number, (ordinal, encode) in enumerate(columns)
    ]
    return list(map(b"".join, zip(first, *others, strict=True))) if others else first


def _encode_timestamp(value: datetime) -> bytes:
    count = extreme(value, 64) if isinstance(value, Infinite) else microseconds_of(value)
    return _TAGGED_WORD.pack(TIMESTAMP_TAG if value.tzinfo is None else TIMESTAMPTZ_TAG, count + INTEGER_OFFSET)


def _encode_date(value: date) -> bytes:
    day = extreme(value, 32) + _OFFSET_32 if isinstance(value, Infinite) else value.toordinal()
    if day > 0 or isinstance(value, Infinite):
        return _TAGGED_DAY.pack(DATE_TAG, day)
    return _TAGGED_DAY.pack(DATE_TAG, 0) + _TAGGED_DAY.pack(0xFF, day + _OFFSET_32)


def _encode_zoned_time(value: ZonedTime) -> bytes:
    west = -value.offset
    moment = (since_midnight(value) + west) // MICROSECOND + INTEGER_OFFSET
    return _TAGGED_ZONED_TIME.pack(TIMETZ_TAG, moment, west // SECOND + _OFFSET_32)


def _encode_interval(value: Interval) -> bytes:
    of_day = value.seconds * MICROSECONDS_PER_SECOND + value.microseconds
    return _TAGGED_INTERVAL.pack(INTERVAL_TAG, value.days + _OFFSET_32, of_day)


def _encode_bounded(value: Bounded) -> bytes:
    end = _ARRAY_END + value.order_to_plain
    return _ARRAY + encode_key(value) + bytes((end,)) + encode_value(value.lower)


def _encode_float(value: float) -> bytes:
    if value != value:
        value = math.nan
    bits = _WORD.unpack(_FLOAT.pack(value + 0.0))[0]  # -0.0 + 0.0 is 0.0
    return _TAGGED_WORD.pack(FLOAT_TAG, bits ^ (_ALL_BITS if bits & _SIGN else _SIGN))


class _Encoders(dict[type, Callable[[Any], bytes]]):
    """By the class of the value. A `match` would take longer to find the later classes than to encode their values."""

    def __missing__(self, class_: type) -> Callable[[Any], bytes]:
        for base in class_.__mro__:
            if base in self:
                return self.setdefault(class_, self[base])
        unreachable(f"{class_.__name__} cannot be a key")


_ENCODERS: Final = _Encoders(
    {
        NoneType: lambda _: _NULL,
        bool: lambda value: _TRUE if value else _FALSE,
        int: lambda value: _TAGGED_WORD.pack(INTEGER_TAG, value + INTEGER_OFFSET),
        ObjectId: lambda value: encode_value(value.oid),
        float: _encode_float,
        Decimal: lambda value: _NUMERIC + encode_numeric(value),
        str: lambda value: _TEXT + value.encode().replace(b"\0", b"\0\xff") + b"\0",
        Citext: lambda value: encode_value(value.folded),
        bytes: lambda value: _BYTEA + value.replace(b"\0", b"\0\xff") + b"\0",
        uuid.UUID: lambda value: _UUID + value.bytes,
        datetime: _encode_timestamp,
        date: _encode_date,
        time: lambda value: _TAGGED_WORD.pack(TIME_TAG, since_midnight(value) // MICROSECOND),
        ZonedTime: _encode_zoned_time,
        Interval: _encode_interval,
        InfiniteInterval: lambda value: bytes((INTERVAL_TAG, *[0xFF * (value.sign > 0)] * (_TAGGED_INTERVAL.size - 1))),
        Inet: lambda value: bytes((INET_TAG, value.size, *value.network, value.bits, *value.address)),
        Embedding: lambda value: encode_value(value.order),
        Jsonb: lambda value: _JSONB + value.order,
        Record: lambda value: encode_value(value.values),
        Range: lambda value: bytes((RANGE_TAG,)) + (value.low + value.high or b"\0"),
        Multirange: lambda value: bytes((MULTIRANGE_TAG,)) + encode_key(value.parts) + bytes((_ARRAY_END,)),
        Bounded: _encode_bounded,
        tuple: lambda value: _ARRAY + encode_key(value) + bytes((_ARRAY_END,)),
    }
)
