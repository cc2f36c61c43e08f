"""The binary format of values: what `*send` and `*recv` of PostgreSQL's types write and read.

| type                      | bytes                                                                              |
|---------------------------|------------------------------------------------------------------------------------|
| boolean                   | 1: 0 or 1                                                                          |
| smallint, integer, bigint | 2, 4, 8: two's complement, big endian like all numbers here                        |
| real, double precision    | 4, 8: IEEE 754                                                                     |
| numeric                   | count, weight, sign, scale (2 bytes each), then digits of base 10,000 (2 each)     |
| text types                | UTF-8                                                                              |
| date                      | 4: days since 2000-01-01                                                           |
| timestamps                | 8: microseconds since 2000-01-01 00:00, in UTC if with a time zone                 |
| time                      | 8: microseconds since midnight                                                     |
| time with time zone       | the same, then 4: seconds west of UTC                                              |
| interval                  | 8: microseconds; 4: days; 4: months                                                |
| uuid                      | 16                                                                                 |
| arrays, rows              | see below                                                                          |

Example of numeric: -12345.67 has the digits 1, 2345 and 6700. The first counts 10,000 ** 1, so the weight is 1; the
sign is 0x4000 and the scale 2: 0003 0001 4000 0002 0001 0929 1A2C.

An array begins with 4-byte numbers: the number of dimensions, whether there are NULLs, the oid of the element type, and
the length and first subscript of each dimension. Then each element follows as its length (-1 for NULL) and its bytes.
A row begins with the number of its entries. Each entry is like an element, but follows the oid of its type.
A range is a byte of flags, then the length and the bytes of each bound that it has. A multirange is the number of its
ranges, then the length and the bytes of each.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from functools import lru_cache
from itertools import islice
from math import prod
from struct import Struct, error
from typing import Any, Final
from uuid import UUID

from mynode.base.limits import MAX_RANGES, ROWS_PER_BATCH
from mynode.base.sql_errors import (
    DatetimeOverflowError,
    InvalidBinaryRepresentationError,
    InvalidTimeZoneOffsetError,
)
from mynode.values.arrays import (
    MAX_DIMENSIONS,
    MAX_ELEMENTS,
    Array,
    dimensions,
    elements,
    lower_bounds,
    shaped,
    too_large,
)
from mynode.values.datetimes import SECOND, ZonedTime, shifted, since_midnight, time_of_day, with_offset
from mynode.values.distant_times import date_of_ordinal
from mynode.values.documents import Json
from mynode.values.infinite_times import (
    Infinite,
    extreme,
    infinite_date,
    infinite_timestamp,
    sign_of_extreme,
)
from mynode.values.intervals import MICROSECONDS_PER_DAY, Interval
from mynode.values.range_forms import between
from mynode.values.ranges import EMPTY, Multirange, Range, united
from mynode.values.records import Record
from mynode.values.time_zones import MAX_ZONE_HOURS
from mynode.values.types import SqlType, Value

VERSION: Final = b"\x01"
"""Comes before the text of a JSONB or a JSON path."""
_EPOCH: Final = date(2000, 1, 1).toordinal()
EPOCH_TIME: Final = datetime(2000, 1, 1)
_EPOCH_UTC: Final = datetime(2000, 1, 1, tzinfo=UTC)
_MICROSECOND: Final = timedelta(microseconds=1)
_INT32: Final = Struct("!i")
_INT64: Final = Struct("!q")
_INTERVAL: Final = Struct("!qii")
_INTEGERS: Final = {2: Struct("!h"), 4: _INT32, 8: _INT64}
_FLOATS: Final = {4: Struct("!f"), 8: Struct("!d")}
_NUMERIC_HEAD: Final = Struct("!HhHH")
_BASE_DIGITS: Final = 4
NEGATIVE: Final = 0x4000
_NAN: Final = 0xC000
_INFINITY: Final = 0xD000
_NEGATIVE_INFINITY: Final = 0xF000
_MAX_SCALE: Final = 0x3FFF
_SPECIAL: Final = {_NAN: Decimal("NaN"), _INFINITY: Decimal("Infinity"), _NEGATIVE_INFINITY: Decimal("-Infinity")}


def of_size(data: bytes, size: int) -> bytes:
    """Returns the data if it has this size. Raises `InvalidBinaryRepresentationError`."""
    if len(data) != size:
        raise InvalidBinaryRepresentationError(f"incorrect binary data format: {len(data)} bytes instead of {size}")
    return data


def encode_int(size: int) -> Callable[[int], bytes]:
    """The encoder for integers of 2, 4 or 8 bytes. `server.postgres.stored_values` recognizes it by comparison."""
    return _INTEGERS[size].pack


def decode_int(size: int) -> Callable[[bytes], int]:
    """The decoder for integers of 2, 4 or 8 bytes."""
    return _decoder(_INTEGERS[size])


def _decoder(form: Struct) -> Callable[[bytes], Any]:
    unpack, size = form.unpack, form.size
    return lambda data: unpack(data if len(data) == size else of_size(data, size))[0]


def encode_oid(value: int) -> bytes:
    """An OID as an unsigned 4-byte integer."""
    return value.to_bytes(4, "big")


def decode_oid(data: bytes) -> int:
    """The inverse of `encode_oid`."""
    return int.from_bytes(of_size(data, 4), "big")


def encode_float(size: int) -> Callable[[float], bytes]:
    """The encoder for floats of 4 or 8 bytes."""
    return _FLOATS[size].pack


def decode_float(size: int) -> Callable[[bytes], float]:
    """The decoder for floats of 4 or 8 bytes."""
    return _decoder(_FLOATS[size])


def encode_boolean(value: bool) -> bytes:
    """One byte, 0 or 1."""
    return b"\1" if value else b"\0"


def decode_boolean(data: bytes) -> bool:
    """The inverse of `encode_boolean`."""
    return of_size(data, 1) != b"\0"


def encode_uuid(value: UUID) -> bytes:
    """Its 16 bytes."""
    return value.int.to_bytes(16)


def encode_json(value: Json) -> bytes:
    """Its text."""
    return value.text.encode()


def encode_jsonb(value: Json) -> bytes:
    """The `VERSION` and its text."""
    return VERSION + value.text.encode()


# --- numeric ---------------------------------------------------------------------------------------------------------


def encode_numeric(value: Decimal) -> bytes:
    """See the example above."""
    if not value.is_finite():
        sign = _NAN if value.is_nan() else _NEGATIVE_INFINITY if value < 0 else _INFINITY
        return _NUMERIC_HEAD.pack(0, 0, sign, 0)
    whole, _, fraction = f"{value:f}".partition(".")
    text = (whole + fraction + "0" * (-len(fraction) % _BASE_DIGITS)).lstrip("-0")
    if not text:
        return _NUMERIC_HEAD.pack(0, 0, 0, len(fraction))
    text = "0" * (-len(text) % _BASE_DIGITS) + text
    weight = (len(text) - len(fraction)) // _BASE_DIGITS - 1
    digits = [int(text[at : at + _BASE_DIGITS]).to_bytes(2) for at in range(0, len(text.rstrip("0")), _BASE_DIGITS)]
    sign = NEGATIVE if whole[0] == "-" else 0
    return _NUMERIC_HEAD.pack(len(digits), weight, sign, len(fraction)) + b"".join(digits)


def decode_numeric(data: bytes) -> Decimal:
    """The inverse of `encode_numeric`. Raises `InvalidBinaryRepresentationError`."""
    if len(data) < _NUMERIC_HEAD.size:
        raise InvalidBinaryRepresentationError("insufficient data left in message")
    return _numeric_decoder(data[: _NUMERIC_HEAD.size], len(data))(data)


@lru_cache(64)
def _numeric_decoder(head: bytes, size: int) -> Callable[[bytes], Decimal]:
    """The values of a column have only a few different heads."""
    count, weight, sign, scale = _NUMERIC_HEAD.unpack(head)
    if size != len(head) + 2 * count:
        raise InvalidBinaryRepresentationError("incorrect binary data format")
    if sign in _SPECIAL:
        return lambda _: _SPECIAL[sign]
    digits, whole = Struct(f"!{len(head)}x{count}H").unpack, max(weight + 1, 0)
    places = ["0000"] * (whole - weight - 1) + ["%04d"] * count
    places += ["0000"] * (whole + scale // _BASE_DIGITS + 1 - len(places))
    form = f"{'-' if sign else '+'}0{''.join(places[:whole])}.{''.join(places[whole:])}"
    is_valid, end = sign in (0, NEGATIVE) and scale <= _MAX_SCALE, form.index(".") + 1 + scale

    def decode(data: bytes) -> Decimal:
        text = form % digits(data)
        if len(text) != len(form) or not is_valid:  # A valid digit is as long as its placeholder.
            raise InvalidBinaryRepresentationError('invalid sign, scale or digit in external "numeric" value')
        return Decimal(text[:end])

    return decode


# --- dates and times -------------------------------------------------------------------------------------------------


def encode_date(value: date) -> bytes:
    """The days since 2000."""
    return _INT32.pack(extreme(value, 32) if isinstance(value, Infinite) else value.toordinal() - _EPOCH)


def decode_date(data: bytes) -> date:
    """The inverse of `encode_date`."""
    (days,) = _INT32.unpack(of_size(data, 4))
    try:
        return date.fromordinal(days + _EPOCH)
    except ValueError, OverflowError:
        if sign := sign_of_extreme(days, 32):
            return infinite_date(sign)
        return date_of_ordinal(days + _EPOCH)


def encode_timestamp(value: datetime) -> bytes:
    """The microseconds since 2000."""
    return _INT64.pack(extreme(value, 64) if isinstance(value, Infinite) else (value - EPOCH_TIME) // _MICROSECOND)


def encode_timestamptz(value: datetime) -> bytes:
    """The microseconds since 2000 in UTC."""
    return _INT64.pack(extreme(value, 64) if isinstance(value, Infinite) else (value - _EPOCH_UTC) // _MICROSECOND)


def decode_timestamp(data: bytes) -> datetime:
    """The inverse of `encode_timestamp`."""
    return _time_after(EPOCH_TIME, data)


def decode_timestamptz(data: bytes) -> datetime:
    """The inverse of `encode_timestamptz`."""
    return _time_after(_EPOCH_UTC, data)


def _time_after(epoch: datetime, data: bytes) -> datetime:
    microseconds = int.from_bytes(of_size(data, 8), "big", signed=True)
    try:
        return epoch + microseconds * _MICROSECOND
    except OverflowError:
        if sign := sign_of_extreme(microseconds, 64):
            return infinite_timestamp(sign, epoch.tzinfo is not None)
        return shifted(epoch, microseconds * _MICROSECOND)


def encode_time(value: time) -> bytes:
    """The microseconds since midnight."""
    return _INT64.pack(since_midnight(value) // _MICROSECOND)


def decode_time(data: bytes) -> time:
    """The inverse of `encode_time`."""
    microseconds = int.from_bytes(of_size(data, 8), "big", signed=True)
    if not 0 <= microseconds <= MICROSECONDS_PER_DAY:
        raise DatetimeOverflowError("time out of range")
    return time_of_day(microseconds * _MICROSECOND)


def encode_timetz(value: ZonedTime) -> bytes:
    """The microseconds since midnight, and the seconds west of UTC."""
    return encode_time(value) + _INT32.pack(-value.offset // SECOND)


def decode_timetz(data: bytes) -> ZonedTime:
    """The inverse of `encode_timetz`."""
    (west,) = _INT32.unpack(of_size(data, 12)[8:])
    if abs(west) >= 3600 * (MAX_ZONE_HOURS + 1):
        raise InvalidTimeZoneOffsetError("time zone displacement out of range")
    return with_offset(decode_time(data[:8]), -west * SECOND)


def encode_interval(value: Interval) -> bytes:
    """The microseconds, days and months."""
    months, days, microseconds = value.parts
    return _INTERVAL.pack(microseconds, days, months)


def decode_interval(data: bytes) -> Interval:
    """The inverse of `encode_interval`."""
    microseconds, days, months = _INTERVAL.unpack(of_size(data, _INTERVAL.size))
    return Interval(months, days, microseconds)


# --- arrays ----------------------------------------------------------------------------------------------------------

_ARRAY_HEAD: Final = Struct("!iii")
_DIMENSION: Final = Struct("!ii")
_NULL_LENGTH: Final = -1


def encode_array(element_oid: int, encode: Callable[[Any], bytes]) -> Callable[[Array], bytes]:
    """The encoder for arrays of this type. `encode` encodes its elements."""

    def encode_all(array: Array) -> bytes:
        sizes = dimensions(array)
        flat = array if len(sizes) == 1 and len(array) <= ROWS_PER_BATCH else list(elements(array))
        parts = [_ARRAY_HEAD.pack(len(sizes), None in flat, element_oid)]
        parts += map(_DIMENSION.pack, sizes, lower_bounds(array))
        for element in flat:
            data = b"" if element is None else encode(element)
            parts += (_INT32.pack(_NULL_LENGTH if element is None else len(data)), data)
        return b"".join(parts)

    return encode_all


def decode_array(decode: Callable[[bytes], Value]) -> Callable[[bytes], Value]:
    """The decoder for arrays. It raises `InvalidBinaryRepresentationError`."""

    def decode_all(data: bytes) -> Value:
        try:
            count, _, _ = _ARRAY_HEAD.unpack_from(data)
            if not 0 <= count <= MAX_DIMENSIONS:
                raise InvalidBinaryRepresentationError(f"invalid number of dimensions: {count}")
            offset = _ARRAY_HEAD.size + count * _DIMENSION.size
            heads = [_DIMENSION.unpack_from(data, at) for at in range(_ARRAY_HEAD.size, offset, _DIMENSION.size)]
            if (expected := prod([size for size, _ in heads])) > MAX_ELEMENTS:
                raise too_large()
            found: list[Any] = []
            while offset < len(data) and len(found) < expected:
                (length,) = _INT32.unpack_from(data, offset)
                offset += _INT32.size
                found.append(None if length == _NULL_LENGTH else decode(data[offset : offset + length]))
                offset += max(length, 0)
        except error:
            raise InvalidBinaryRepresentationError("insufficient data left in message") from None
        return _shaped(found, heads) if offset == len(data) else _wrong_size()

    return decode_all


def _shaped(flat: list[Any], heads: list[tuple[int, ...]]) -> Value:
    """`heads` has the length and the lower bound of each dimension."""
    sizes = [size for size, _ in heads]
    if any(size < 0 for size in sizes) or len(flat) != (prod(sizes) if sizes else 0):
        return _wrong_size()
    return shaped(flat, sizes, [first for _, first in heads])


def _wrong_size() -> Value:
    raise InvalidBinaryRepresentationError("the number of array elements does not match the dimensions")


# --- rows ------------------------------------------------------------------------------------------------------------


def encode_record(entries: Sequence[tuple[int, Callable[[Any], bytes]]]) -> Callable[[Record], bytes]:
    """The encoder for rows whose entries have these type oids and encoders."""

    def encode_all(record: Record) -> bytes:
        parts = [_INT32.pack(len(entries))]
        for (oid, encode), value in zip(entries, record.values, strict=True):
            data = b"" if value is None else encode(value)
            parts += (encode_oid(oid), _INT32.pack(_NULL_LENGTH if value is None else len(data)), data)
        return b"".join(parts)

    return encode_all


def decode_record(decoders: Sequence[Callable[[bytes], Value]], data: bytes) -> tuple[Value, ...]:
    """The entries of a row. Raises `InvalidBinaryRepresentationError`."""
    if data[: _INT32.size] != _INT32.pack(len(decoders)):
        raise InvalidBinaryRepresentationError(f"wrong number of columns, expected {len(decoders)}")
    entries, offset = [], _INT32.size
    for decode in decoders:
        (length,) = _INT32.unpack(of_size(data[offset + 4 : offset + 8], 4))  # It follows the oid.
        offset += 8
        entries.append(None if length == _NULL_LENGTH else decode(of_size(data[offset : offset + length], length)))
        offset += max(length, 0)
    of_size(data, offset)
    return tuple(entries)


# --- ranges ----------------------------------------------------------------------------------------------------------

_IS_EMPTY, _HAS_LOWER, _HAS_UPPER, _NO_LOWER, _NO_UPPER = 1, 2, 4, 8, 16


def _counted(data: bytes) -> bytes:
    return _INT32.pack(len(data)) + data


def _all_counted(data: bytes) -> Iterator[bytes]:
    offset = 0
    while offset < len(data):
        (length,) = _INT32.unpack(of_size(data[offset : offset + 4], 4))
        yield of_size(data[offset + 4 : offset + 4 + length], length)
        offset += 4 + length


def encode_ranges(encode: Callable[[Any], bytes]) -> Callable[[Range | Multirange], bytes]:
    """The encoder for ranges and multiranges. `encode` encodes a bound."""

    def encode_all(value: Range | Multirange) -> bytes:
        if isinstance(value, Multirange):
            return _INT32.pack(len(value.parts)) + b"".join([_counted(encode_all(each)) for each in value.parts])
        flags = _HAS_LOWER * value.includes_lower + _HAS_UPPER * value.includes_upper
        flags += _NO_LOWER * (value.lower is None) + _NO_UPPER * (value.upper is None)
        bounds = [_counted(encode(each)) for each in (value.lower, value.upper) if each is not None]
        return b"".join([bytes((flags if value.low else _IS_EMPTY,)), *bounds])

    return encode_all


def decode_ranges(type_: SqlType, decode: Callable[[bytes], Value]) -> Callable[[bytes], Range | Multirange]:
    """The decoder for a range or multirange type. It raises an `SqlError`."""

    def decode_one(data: bytes) -> Range:
        flags = of_size(data[:1], 1)[0]
        are_given = [not flags & (_IS_EMPTY | missing) for missing in (_NO_LOWER, _NO_UPPER)]
        bounds = list(islice(_all_counted(data[1:]), 3))
        if len(bounds) != sum(are_given):
            raise InvalidBinaryRepresentationError("incorrect binary data format of a range")
        lower, upper = (decode(bounds.pop(0)) if is_given else None for is_given in are_given)
        brackets = ("[" if flags & _HAS_LOWER else "(") + ("]" if flags & _HAS_UPPER else ")")
        return EMPTY if flags & _IS_EMPTY else between(lower, upper, brackets)

    def decode_many(data: bytes) -> Multirange:
        parts = list(islice(_all_counted(data[4:]), MAX_RANGES + 1))
        if data[:4] != _INT32.pack(len(parts)):
            raise InvalidBinaryRepresentationError("incorrect binary data format of a multirange")
        return united(map(decode_one, parts))

    return decode_one if type_.multirange else decode_many
