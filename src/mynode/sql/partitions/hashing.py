"""The hash of a partition key. It has PostgreSQL's values, because a dump loads rows straight into each partition.

Values of enumerated types differ: PostgreSQL hashes their oids, which change with every restore.
"""

from __future__ import annotations

import struct
import uuid
from collections.abc import Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from typing import Final

from mynode.values.arrays import elements
from mynode.values.datetimes import microseconds_of, since_midnight
from mynode.values.infinite_times import Infinite, extreme
from mynode.values.intervals import Interval
from mynode.values.key_codec import encode_value
from mynode.values.lookup3 import hash_bytes, hash_integer
from mynode.values.types import CHAR_BYTE, OID, Row, SqlType, Value

_SEED: Final = 0x7A5B22367996DCFD
_64: Final = 2**64 - 1
_EPOCH: Final = datetime(2000, 1, 1)
_NAN: Final = struct.pack("<Q", 0x7FF8000000000000)
_of_bytes: Final = partial(hash_bytes, seed=_SEED)
_of_integer: Final = partial(hash_integer, seed=_SEED)


def hash_of_key(key: Row, types: Sequence[SqlType]) -> int:
    """The hash of a key with these types. NULLs do not count."""
    combined = 0
    for value, type_ in zip(key, types, strict=True):
        if value is not None:
            combined ^= (_hash(value, type_.base) + 0x49A0F4DD15E5A8E3 + (combined << 54) + (combined >> 7)) & _64
    return combined


def _hash(value: Value, type_: SqlType) -> int:
    match value:
        case int():
            return _of_integer(value) if type_ is not OID else _of_bytes(value.to_bytes(4, "little"))
        case str():
            return _of_bytes(value.encode()) if type_ is not CHAR_BYTE else _of_integer(ord(value or "\0"))
        case bytes():
            return _of_bytes(value)
        case uuid.UUID():
            return _of_bytes(value.bytes)
        case float():
            return _SEED if value == 0 else _of_bytes(_NAN if value != value else struct.pack("<d", value))
        case Decimal():
            return _of_numeric(value)
        case Infinite():
            return _of_integer(extreme(value, 64 if isinstance(value, datetime) else 32))
        case datetime():
            return _of_integer(microseconds_of(value) - microseconds_of(_EPOCH))
        case date():
            return _of_integer(value.toordinal() - _EPOCH.toordinal())
        case time() if value.tzinfo is None:
            return _of_integer(since_midnight(value) // timedelta(microseconds=1))
        case Interval():
            return _of_integer(timedelta.__floordiv__(value, timedelta(microseconds=1)))
        case tuple() if type_.element is not None:
            combined = 1
            for element in elements(value):
                combined = (31 * combined + (0 if element is None else _hash(element, type_.element))) & _64
            return combined
    return _of_bytes(encode_value(value))


def _of_numeric(number: Decimal) -> int:
    """The digits in base 10,000 without zeros at either end, and the weight of the first. The sign does not count."""
    _, digits, exponent = number.as_tuple()
    if not isinstance(exponent, int):
        return _SEED
    if not number:
        return _SEED - 1
    text = "".join(map(str, digits)) + "0" * (exponent % 4)
    text = text.zfill(-(-len(text) // 4) * 4)
    groups = [int(text[start : start + 4]) for start in range(0, len(text), 4)]
    weight = len(groups) - 1 + exponent // 4
    while not groups[-1]:
        groups.pop()
    return _of_bytes(struct.pack(f"<{len(groups)}H", *groups)) ^ (weight & _64)
