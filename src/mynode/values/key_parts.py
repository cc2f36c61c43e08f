"""Takes keys apart (`key_codec`): finds where values end, unless they are nested, and decodes those of some types."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final, TypeAlias

from mynode.base.caches import cached
from mynode.values import key_codec as codec
from mynode.values.distant_times import date_of_ordinal
from mynode.values.infinite_times import infinite_date, sign_of_extreme
from mynode.values.numeric_keys import INVERTED
from mynode.values.packing import DATE_CODE, TIMESTAMP_CODE, TIMESTAMPTZ_CODE, UUID_CODE, unpack_stored
from mynode.values.types import (
    BOOLEAN,
    BPCHAR,
    BYTEA,
    CITEXT,
    DATE,
    INTEGERS,
    TEXT,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID,
    VARCHAR,
    Category,
    SqlType,
    Value,
)

Match: TypeAlias = Callable[[bytes, int], Any]
"""Takes a key and the offset of a value in it, and returns a `re.Match`."""

_FLAT: Final = Category.BOOLEAN, Category.NUMBER, Category.STRING, Category.TIME, Category.INTERVAL, Category.ENUM
_WIDTHS: Final = {
    8: (codec.INTEGER_TAG, codec.TIMESTAMPTZ_TAG, codec.TIMESTAMP_TAG, codec.FLOAT_TAG, codec.TIME_TAG),
    0: (codec.FALSE_TAG, codec.TRUE_TAG),
    12: (codec.TIMETZ_TAG, codec.INTERVAL_TAG),
    16: (codec.UUID_TAG,),
}
_DECODABLE: Final = (BOOLEAN, *INTEGERS, TEXT, VARCHAR, BYTEA, DATE, TIMESTAMP, TIMESTAMPTZ, UUID)
_INTEGER_ZERO: Final = int.from_bytes(codec.encode_value(0))


def is_flat(type_: SqlType) -> bool:
    """Whether `matcher` can find the end of its values."""
    return type_.category in _FLAT or type_.base in (UUID, BYTEA, CITEXT)


@cached(2_000)
def matcher(descending: Sequence[bool]) -> Match:
    """Matches one value for each of these columns, each as a group."""
    return re.compile("".join(f"({_value(each)})" for each in descending).encode(), re.DOTALL).match


def _value(descending: bool) -> str:
    def one_of(*values: int, but: bool = False) -> str:
        return "[" + "^" * but + "".join(f"\\x{value ^ (0xFF if descending else 0):02x}" for value in values) + "]"

    def until(end: int) -> str:
        return f"{one_of(end, but=True)}*+{one_of(end)}"

    forms = [f"{one_of(*tags)}.{{{width}}}" for width, tags in _WIDTHS.items()]
    forms.append(f"{one_of(codec.TEXT_TAG, codec.BYTEA_TAG)}{until(0)}(?>(?:{one_of(0xFF)}{until(0)})*)")
    forms.append(f"{one_of(codec.DATE_TAG)}.{{4}}(?:{one_of(0xFF)}.{{4}})?+")
    digits = f"{one_of(1, 3, 5, 6)}|{one_of(4)}.{{4}}{until(0)}|{one_of(2)}.{{4}}{until(0xFF)}"
    forms.append(f"{one_of(codec.NUMERIC_TAG)}(?:{digits})")
    return f"(?:{'|'.join(forms)}){one_of(1) * descending}|{one_of(codec.NULL_TAG, 1)}"


def is_decodable(type_: SqlType) -> bool:
    """Whether `decode_column` restores its values. It could not tell 1.0 from 1.00, for example: they have one key."""
    return (type_.base in _DECODABLE and type_ is not BPCHAR) or type_.category is Category.ENUM


def decode_column(parts: Iterable[bytes], *, descending: bool) -> list[Value]:
    """The values of one column, from the groups that `matcher` has found."""
    if descending:
        parts = [part[:-1].translate(INVERTED) or b"\x01" for part in parts]
    return [_DECODERS[part[0]](part) for part in parts]


def _date(part: bytes) -> Value:
    if part[5:]:
        return date_of_ordinal(int.from_bytes(part[6:]) - 2**31)
    sign = sign_of_extreme(int.from_bytes(part[1:]) - 2**31, 32)
    return infinite_date(sign) if sign else unpack_stored(DATE_CODE, part[1:])


def _signed(part: bytes) -> bytes:
    return (int.from_bytes(part[1:]) ^ codec.INTEGER_OFFSET).to_bytes(8)


_DECODERS: Final[dict[int, Callable[[bytes], Value]]] = {
    1: lambda _: None,
    codec.NULL_TAG: lambda _: None,
    codec.FALSE_TAG: lambda _: False,
    codec.TRUE_TAG: lambda _: True,
    codec.INTEGER_TAG: lambda part: int.from_bytes(part) - _INTEGER_ZERO,
    codec.TEXT_TAG: lambda part: part[1:-1].replace(b"\0\xff", b"\0").decode(),
    codec.BYTEA_TAG: lambda part: part[1:-1].replace(b"\0\xff", b"\0"),
    codec.DATE_TAG: _date,
    codec.TIMESTAMP_TAG: lambda part: unpack_stored(TIMESTAMP_CODE, _signed(part)),
    codec.TIMESTAMPTZ_TAG: lambda part: unpack_stored(TIMESTAMPTZ_CODE, _signed(part)),
    codec.UUID_TAG: lambda part: unpack_stored(UUID_CODE, part[1:]),
}
