"""SQL values as text, safe for a terminal."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from mynode.client.plain_values import plain_value
from mynode.session.api import Value
from mynode.values.arrays import BoundedList
from mynode.values.text import format_text, format_texts

_ARRAYS: Final = frozenset((list, BoundedList))


def value_text(value: Value | list[Any]) -> str:
    """The value as SQL writes it, with all significant digits of floats; an empty string for NULL."""
    return "" if value is None else format_text(plain_value(value) if isinstance(value, list) else value)


def column_texts(values: Sequence[Value]) -> list[str | None]:
    """Like `value_text` for each value, but faster; None stays None."""
    return format_texts(values if _ARRAYS.isdisjoint(map(type, values)) else list(map(plain_value, values)))


def visible(text: str) -> str:
    """`text` with control characters, except line ends, as `\\xNN`, so that data cannot control the terminal."""
    if text.isprintable():
        return text
    return "".join(
        character if character.isprintable() or character == "\n" else _escape(character)
        for character in text.replace("\r\n", "\n")
    )


def _escape(character: str) -> str:
    return character.encode("unicode_escape", "surrogatepass").decode("ascii")
