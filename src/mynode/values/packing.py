"""Values in msgpack, for rows on disk and in messages.

msgpack has types for NULL, BOOLEAN, integers, floats, text and bytes. The others are extension types:

| code | type        | data                                                                        |
|------|-------------|-----------------------------------------------------------------------------|
| 1    | NUMERIC     | its text in ASCII: digits with a point, no exponent; or NaN, ±Infinity      |
| 2    | DATE        | day 1 is 0001-01-01, 4 bytes big-endian, signed                             |
| 3    | TIMESTAMP   | microseconds since 1970, 8 bytes big-endian, signed                         |
| 4    | TIMESTAMPTZ | the same, in UTC                                                            |
| 5    | UUID        | its 16 bytes                                                                |
| 6    | TIME        | microseconds since midnight, 8 bytes big-endian; for 24:00, the byte 24     |
| 7    | TIMETZ      | the same, then the seconds east of UTC, 4 bytes big-endian, signed          |
| 8    | INTERVAL    | months and days, 4 bytes each, microseconds, 8 bytes; big-endian, signed    |
| 9    | JSON        | its text in UTF-8                                                           |
| 10   | JSONB       | its canonical text in UTF-8                                                 |
| 11   | INET        | the length of the prefix, 1 byte; the address, 4 or 16 bytes                |
| 30   | range       | a msgpack array: both bounds and its brackets; empty for the empty range    |
| 31   | multirange  | a msgpack array with such an array for each range                           |
| 32   | array       | if a lower bound is not 1: a msgpack array of the bounds and the plain array |
| 20   | CITEXT      | its text in UTF-8                                                           |
| 21   | collated    | the rules of its collation, a NUL, and its text in UTF-8                    |
| 22   | pg_lsn, ltree | `L` or `T`, and its text in UTF-8                                         |
| 40-42 | vector, halfvec, sparsevec | see `embeddings.classes`                                    |
| 50   | a pointer   | only in records; see `relation.long_values`                                 |

An array is a msgpack array. A `regclass` or a similar value becomes its name, and a row value its text. Neither is ever
stored on disk.

Decoding checks everything, and raises `ValueError` for other data.

An infinite date or timestamp is the greatest or the least signed number of its size. So is each part of an infinite
interval.
"""

from __future__ import annotations

import re
import struct
import threading
import uuid
from collections.abc import Callable, Iterable, Sequence
from datetime import date, datetime, time
from decimal import Decimal
from functools import lru_cache, partial
from io import BytesIO
from itertools import repeat
from struct import Struct
from types import NoneType
from typing import Any, Final

import msgpack
import msgspec
from msgspec.msgpack import Ext

from mynode.base.errors import MyNodeError
from mynode.base.limits import LONG_BYTES, MAX_COLUMNS, MIB
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import DatetimeOverflowError
from mynode.values.arrays import BOUNDED_CODE, Array, Bounded, even, with_bounds
from mynode.values.citext import Citext, Collated
from mynode.values.datetimes import (
    END_OF_DAY,
    EPOCH,
    EPOCH_UTC,
    MICROSECOND,
    SECOND,
    EndOfDay,
    ZonedEndOfDay,
    ZonedTime,
    after_midnight,
    from_microseconds,
    in_utc,
    microseconds_of,
    microseconds_of_all,
    since_midnight,
    with_offset,
)
from mynode.values.distant_times import DistantDate, DistantTimestamp, date_of_ordinal
from mynode.values.documents import Json, Jsonb
from mynode.values.embeddings.classes import BY_CODE as EMBEDDINGS
from mynode.values.embeddings.classes import Embedding
from mynode.values.inet import Inet
from mynode.values.infinite_times import (
    InfiniteDate,
    InfiniteTimestamp,
    extreme,
    infinite_date,
    infinite_timestamp,
    sign_of_extreme,
)
from mynode.values.intervals import InfiniteInterval, Interval
from mynode.values.numeric import INFINITY, MAX_SCALE, MAX_WHOLE_DIGITS, NAN, NEGATIVE_INFINITY, checked, format_numeric
from mynode.values.portions import portions
from mynode.values.range_forms import between, brackets_of
from mynode.values.ranges import EMPTY, Multirange, Range, united
from mynode.values.records import Record
from mynode.values.sorted_texts import SortedText, pack_sorted, unpack_sorted
from mynode.values.text import format_text
from mynode.values.types import ObjectId, Value
lazy from mynode.values.extended import api as extended_types

NUMERIC_CODE: Final = 1
DATE_CODE: Final = 2
TIMESTAMP_CODE: Final = 3
TIMESTAMPTZ_CODE: Final = 4
UUID_CODE: Final = 5
TIME_CODE: Final = 6
TIMETZ_CODE: Final = 7
INTERVAL_CODE: Final = 8
JSON_CODE: Final = 9
JSONB_CODE: Final = 10
INET_CODE: Final = 11
RANGE_CODE: Final = 30
MULTIRANGE_CODE: Final = 31
CITEXT_CODE: Final = 20
COLLATED_CODE: Final = 21
SORTED_TEXT_CODE: Final = 22
POINTER_CODE: Final = 50

_INFINITE_TYPES: Final = (InfiniteDate, InfiniteTimestamp, InfiniteInterval)
EXTENSION_TYPES: Final = frozenset(
    (Decimal, date, datetime, time, ZonedTime, Interval, uuid.UUID, Inet, Citext, *_INFINITE_TYPES)
).union(EMBEDDINGS.values(), (DistantDate, DistantTimestamp, EndOfDay, ZonedEndOfDay))
"""The Python types of the values above that clients can send. They send JSON as text, because it must be checked."""

_extension: Final[Callable[[tuple[int, bytes]], msgpack.ExtType]] = partial(tuple.__new__, msgpack.ExtType)
"""Skips the checks of the constructor, which take longer than packing a row."""
_NATIVE_TYPES: Final = frozenset((NoneType, bool, int, float, str, bytes, Ext))
_encode: Final = msgspec.msgpack.Encoder().encode
_LAST_DIGIT: Final = ord("9")
_BIN_32: Final = 0xC6
_EXT_32: Final = 0xC9
_STR_32: Final = 0xDB
_LONG_HEAD: Final = Struct(">BI")
_UUID_BYTES: Final = 16
_DAY: Final = Struct(">i")
_MICROSECONDS: Final = Struct(">q")
_ZONED_TIME: Final = Struct(">qi")
_OFFSET: Final = Struct(">i")
_END_OF_DAY: Final = bytes((24,))
"""In place of the microseconds."""
_INTERVAL: Final = Struct(">iiq")
_SPECIAL_NUMERICS: Final = {
    b"NaN": NAN,
    b"Infinity": INFINITY,
    b"-Infinity": NEGATIVE_INFINITY,
}
_NUMERIC: Final = re.compile(rb"-?[0-9]{1,%d}(\.[0-9]{1,%d})?" % (MAX_WHOLE_DIGITS, MAX_SCALE))


def pack_value(value: object) -> msgpack.ExtType | str:
    """Encodes a value for which msgpack has no type. This is its `default` function.

    Raises:
        OverflowError: an integer is too wide for msgpack.
        TypeError: the object is not a SQL value.
    """
    if isinstance(value, Decimal):
        return _extension((NUMERIC_CODE, format_numeric(value).encode("ascii")))
    if type(value) is date:
        return _extension((DATE_CODE, _DAY.pack(value.toordinal())))
    if isinstance(value, datetime):
        code = TIMESTAMP_CODE if value.tzinfo is None else TIMESTAMPTZ_CODE
        if type(value) is not datetime and isinstance(value, InfiniteTimestamp):
            return _extension((code, _MICROSECONDS.pack(extreme(value, 64))))
        return _extension((code, _MICROSECONDS.pack(microseconds_of(value if value.tzinfo is None else in_utc(value)))))
    if isinstance(value, uuid.UUID):
        return _extension((UUID_CODE, value.bytes))
    if isinstance(value, Json):
        return _extension((JSONB_CODE if isinstance(value, Jsonb) else JSON_CODE, value.text.encode()))
    match value:
        case int():
            raise OverflowError("an integer of more than 64 bits")
        case InfiniteDate():
            return msgpack.ExtType(DATE_CODE, extreme(value, 32).to_bytes(4, signed=True))
        case date():
            return msgpack.ExtType(DATE_CODE, _DAY.pack(value.toordinal()))
        case ZonedEndOfDay():
            return msgpack.ExtType(TIMETZ_CODE, _END_OF_DAY + _OFFSET.pack(value.offset // SECOND))
        case EndOfDay():
            return msgpack.ExtType(TIME_CODE, _END_OF_DAY)
        case ZonedTime():
            since, seconds = since_midnight(value) // MICROSECOND, value.offset // SECOND
            return msgpack.ExtType(TIMETZ_CODE, _ZONED_TIME.pack(since, seconds))
        case time():
            return _extension((TIME_CODE, _MICROSECONDS.pack(since_midnight(value) // MICROSECOND)))
        case Interval():
            return _extension((INTERVAL_CODE, _INTERVAL.pack(*value.parts)))
        case Inet():
            return _extension((INET_CODE, bytes((value.bits,)) + value.address))
        case Range():
            return msgpack.ExtType(RANGE_CODE, pack(_range_fields(value) if value.low else ()))
        case Multirange():
            return msgpack.ExtType(MULTIRANGE_CODE, pack(list(map(_range_fields, value.parts))))
        case Embedding():
            return _extension((value.code, value.data))
        case SortedText():
            return msgpack.ExtType(SORTED_TEXT_CODE, pack_sorted(value))
        case Collated():
            return msgpack.ExtType(COLLATED_CODE, f"{value.folding.rules}\0{value.text}".encode())
        case Citext():
            return msgpack.ExtType(CITEXT_CODE, value.text.encode())
        case Ext():  # a value that a scan left encoded
            return msgpack.ExtType(value.code, bytes(value.data))
        case ObjectId():
            return value.name
        case Record():
            return format_text(value)
    raise TypeError(f"{type(value).__name__} is not a SQL value")


def pack_bounded(array: Bounded) -> bytes:
    """The data of such an extension value."""
    return pack((array.lower, tuple(array)))


def _unpack_bounded(data: bytes) -> Array:
    def element(code: int, packed: bytes) -> Value:
        if code == BOUNDED_CODE:
            raise ValueError("only a whole array has bounds")
        return unpack_value(code, packed)

    try:
        lower, array = msgpack.unpackb(data, ext_hook=element, use_list=False)
        if type(array) is tuple and set(map(type, lower)) == {int}:
            return with_bounds(even(array), lower)
    except (MyNodeError, TypeError) as error:
        raise ValueError("invalid array with bounds") from error
    raise ValueError("invalid array with bounds")


def _range_fields(value: Range) -> tuple[Value, ...]:
    return value.lower, value.upper, brackets_of(value)


def _unpack_ranges(code: int, data: bytes) -> Range | Multirange:
    def bound(inner: int, packed: bytes) -> Value:
        if inner in (RANGE_CODE, MULTIRANGE_CODE):
            raise ValueError("a range is not a bound")
        return unpack_value(inner, packed)

    fields = msgpack.unpackb(data, ext_hook=bound, use_list=False)
    try:
        if code == RANGE_CODE:
            return between(*fields) if fields else EMPTY
        return united(between(*each) for each in fields)
    except MyNodeError, TypeError, LookupError, struct.error, RecursionError:
        raise ValueError("invalid bounds of a range") from None


class _Packers(threading.local):
    """An idle packer for each thread. Creating one takes longer than packing a row."""

    idle: msgpack.Packer | None = None


_packers: Final = _Packers()


def pack(item: object) -> bytes:
    """Encode SQL values, or arrays of them, as msgpack. Raises `TypeError`, `ValueError` or `OverflowError`."""
    packer, _packers.idle = _packers.idle, None
    if packer is None:
        packer = msgpack.Packer(default=pack_value)
    packed: bytes = packer.pack(item)
    if len(packed) < MIB:  # Its buffer never shrinks.
        _packers.idle = packer
    return packed


def pack_each(items: Iterable[object]) -> list[bytes]:
    """`pack` for each item."""
    packer, _packers.idle = _packers.idle or msgpack.Packer(default=pack_value), None
    packed = list(map(packer.pack, items))
    if sum(map(len, packed)) < MIB:
        _packers.idle = packer
    return packed


def pack_long(item: object) -> bytes:
    """Like `pack`, for an item with long values. They are copied once instead of two or three times, with pauses."""
    _write_long(buffer := BytesIO(), item)
    return buffer.getvalue()


def _write_long(buffer: BytesIO, item: object) -> None:
    long = item.text if isinstance(item, Json) else item
    if isinstance(item, (tuple, list)) and len(item) <= MAX_COLUMNS and type(item) is not Bounded:
        buffer.write(msgpack.Packer().pack_array_header(len(item)))
        for each in item:
            _write_long(buffer, each)
    elif isinstance(long, (str, bytes)) and len(long) > LONG_BYTES:
        code = bytes((JSONB_CODE if isinstance(item, Jsonb) else JSON_CODE,)) if isinstance(item, Json) else b""
        head = buffer.tell()
        start = head + buffer.write(bytes(_LONG_HEAD.size) + code)
        for portion in map(str.encode, portions(long, MIB)) if isinstance(long, str) else portions(long, MIB):
            buffer.write(portion)
        end = buffer.tell()
        buffer.seek(head)
        buffer.write(_LONG_HEAD.pack(_EXT_32 if code else _STR_32 if isinstance(long, str) else _BIN_32, end - start))
        buffer.seek(end)
    else:
        buffer.write(pack(item))


def pack_rows(columns: Sequence[Sequence[Value]]) -> list[bytes]:
    """`pack` for each row of these columns, in a third of the time."""
    return list(map(_encode, zip(*map(_encodable, columns), strict=True)))


def _encodable(column: Sequence[Any]) -> Iterable[object]:
    """The values of a column in forms that msgspec encodes as `pack` would."""
    types = set(map(type, column))
    if types <= _NATIVE_TYPES:
        return column
    if types <= {date, NoneType}:
        return map(_date_extension, column)
    if NoneType in types:
        present = iter(_encodable([value for value in column if value is not None]))
        return [None if value is None else next(present) for value in column]
    if types == {Decimal} and b"E" not in (texts := " ".join(map(str, column)).encode()).upper():
        return map(Ext, repeat(NUMERIC_CODE), texts.split())
    if types == {datetime} and (counts := microseconds_of_all(column)):
        code = TIMESTAMP_CODE if column[0].tzinfo is None else TIMESTAMPTZ_CODE
        return map(Ext, repeat(code), map(_MICROSECONDS.pack, counts))
    if types == {uuid.UUID}:
        return [Ext(UUID_CODE, value.int.to_bytes(_UUID_BYTES)) for value in column]
    return map(msgspec.Raw, pack_each(with_pauses(column)))


@lru_cache(8_192)
def _date_extension(value: date | None) -> Ext | None:
    return None if value is None else Ext(*pack_value(value))


def unpack_value(code: int, data: bytes) -> Value:
    """The inverse of `pack_value`, which is msgpack's `ext_hook`."""
    if code in (JSON_CODE, JSONB_CODE):
        if len(data) > LONG_BYTES:
            pause_if_due()  # It has just been copied.
        return (Jsonb if code == JSONB_CODE else Json)(data.decode())
    if code in (RANGE_CODE, MULTIRANGE_CODE):
        return _unpack_ranges(code, data)
    if code == BOUNDED_CODE:
        return _unpack_bounded(data)
    if code == CITEXT_CODE and b"\0" not in data:
        return Citext.of(data.decode())
    if code == SORTED_TEXT_CODE:
        return unpack_sorted(data)
    if code == COLLATED_CODE:
        rules, text = data.decode().split("\0")
        return extended_types.collator(rules)(text)
    if code in EMBEDDINGS:
        try:
            return EMBEDDINGS[code].checked(data)
        except MyNodeError as error:
            raise ValueError(error.message) from None
    if code == INET_CODE and data:
        return Inet.of(data[1:], data[0])
    try:
        if code == NUMERIC_CODE and data in _SPECIAL_NUMERICS:
            return _SPECIAL_NUMERICS[data]
        if code == NUMERIC_CODE and _NUMERIC.fullmatch(data):
            return checked(Decimal(data.decode("ascii")))
        if code == UUID_CODE and len(data) == _UUID_BYTES:
            return uuid.UUID(bytes=data)
        if code == DATE_CODE and len(data) == _DAY.size:
            return date_of_ordinal(_DAY.unpack(data)[0])
        if code in (TIMESTAMP_CODE, TIMESTAMPTZ_CODE) and len(data) == _MICROSECONDS.size:
            return from_microseconds(_MICROSECONDS.unpack(data)[0], aware=code == TIMESTAMPTZ_CODE)
        if code == TIME_CODE and len(data) == _MICROSECONDS.size:
            return after_midnight(_MICROSECONDS.unpack(data)[0] * MICROSECOND)
        if code == TIMETZ_CODE and len(data) == _ZONED_TIME.size:
            microseconds, seconds = _ZONED_TIME.unpack(data)
            return with_offset(after_midnight(microseconds * MICROSECOND), seconds * SECOND)
        if code == TIME_CODE and data == _END_OF_DAY:
            return END_OF_DAY
        if code == TIMETZ_CODE and data[: -_OFFSET.size] == _END_OF_DAY:
            return with_offset(END_OF_DAY, _OFFSET.unpack(data[1:])[0] * SECOND)
        if code == INTERVAL_CODE and len(data) == _INTERVAL.size:
            return Interval(*_INTERVAL.unpack(data))
    except OverflowError, ValueError, DatetimeOverflowError:
        sign = sign_of_extreme(int.from_bytes(data, signed=True), 8 * len(data))
        if sign and code in (DATE_CODE, TIMESTAMP_CODE, TIMESTAMPTZ_CODE):
            return infinite_date(sign) if code == DATE_CODE else infinite_timestamp(sign, code == TIMESTAMPTZ_CODE)
        raise ValueError("a time is out of range") from None
    raise ValueError(f"an extension value of code {code} is not a SQL value")


_from_bytes: Final = int.from_bytes
_stored_date: Final = lru_cache(8_192)(partial(unpack_value, DATE_CODE))


_encoded: Final[Callable[[int, bytes], Any]] = Ext
"""A pointer stays encoded, like the values that a scan does not use."""


def unpack_stored(code: int, data: bytes) -> Value:
    """Like `unpack_value`, for what a node has packed itself. It skips the checks of the most frequent types."""
    if code == DATE_CODE:
        return _stored_date(data)
    if code == NUMERIC_CODE and data[-1] <= _LAST_DIGIT:
        return Decimal(data.decode())
    if code in (TIMESTAMPTZ_CODE, TIMESTAMP_CODE) and not data[0]:  # from 1970 to 4253
        return (EPOCH if code == TIMESTAMP_CODE else EPOCH_UTC) + MICROSECOND * _from_bytes(data)
    if code == UUID_CODE:
        return msgspec.convert(data, uuid.UUID)
    if code == JSONB_CODE and len(data) <= LONG_BYTES:
        return Jsonb(data.decode())
    if code == POINTER_CODE:
        pointer: Value = _encoded(code, data)
        return pointer
    return EMBEDDINGS[code](data) if code in EMBEDDINGS else unpack_value(code, data)
