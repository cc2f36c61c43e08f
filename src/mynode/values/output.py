"""Values as clients and consumers get them in PostgreSQL's text format."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeAlias

from mynode.base.frozen import Frozen
from mynode.values.text import format_real, format_text, formatter
from mynode.values.types import BPCHAR, REAL, SqlType, Value

Encode: TypeAlias = Callable[[Any], bytes]


def text_of(value: Value) -> bytes:
    """The text format. It is the same as a cast to TEXT, except that a BOOLEAN is one letter."""
    if type(value) is str:
        return value.encode()
    if type(value) is int:
        return b"%d" % value
    if type(value) is bool:
        return b"t" if value else b"f"
    return format_text(value).encode()


def text_of_real(value: float) -> bytes:
    """The text format of a REAL."""
    return format_real(value).encode()


class Padded(Frozen):
    """The encoder for CHAR(n)."""

    width: int

    def __call__(self, value: str) -> bytes:
        """The text format."""
        return value.ljust(self.width).encode()


def text_encoder(type_: SqlType) -> Encode:
    """Writes the values of this type, other than NULL, in the text format."""
    if type_.base is BPCHAR and type_.modifiers:
        return Padded(type_.modifiers[0])
    if type_.base is REAL:
        return text_of_real
    write = formatter(type_)
    return text_of if write is format_text else lambda value: write(value).encode()
