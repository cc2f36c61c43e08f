"""Finds where the values of a key end (`key_codec`), for the types whose encodings are not nested."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any, Final, TypeAlias

from mynode.values import key_codec as codec
from mynode.values.types import BYTEA, CITEXT, UUID, Category, SqlType

Match: TypeAlias = Callable[[bytes, int], Any]
"""Takes a key and the offset of a value in it, and returns a `re.Match`."""

_FLAT: Final = Category.BOOLEAN, Category.NUMBER, Category.STRING, Category.TIME, Category.INTERVAL, Category.ENUM
_WIDTHS: Final = {
    8: (codec.INTEGER_TAG, codec.TIMESTAMPTZ_TAG, codec.TIMESTAMP_TAG, codec.FLOAT_TAG, codec.TIME_TAG),
    0: (codec.FALSE_TAG, codec.TRUE_TAG),
    4: (codec.DATE_TAG,),
    12: (codec.TIMETZ_TAG, codec.INTERVAL_TAG),
    16: (codec.UUID_TAG,),
}


def is_flat(type_: SqlType) -> bool:
    """Whether `matcher` can find the end of its values."""
    return type_.category in _FLAT or type_.base in (UUID, BYTEA, CITEXT)


@lru_cache(64)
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
    digits = f"{one_of(1, 3, 5, 6)}|{one_of(4)}.{{4}}{until(0)}|{one_of(2)}.{{4}}{until(0xFF)}"
    forms.append(f"{one_of(codec.NUMERIC_TAG)}(?:{digits})")
    return f"(?:{'|'.join(forms)}){one_of(1) * descending}|{one_of(codec.NULL_TAG, 1)}"
