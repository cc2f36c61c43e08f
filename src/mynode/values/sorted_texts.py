"""Values of `pg_lsn` and `ltree`. Each is its canonical text, and is compared, sorted and indexed by a key.

| type   | text       | key                                                     |
|--------|------------|---------------------------------------------------------|
| pg_lsn | `16/B3748` | the 16 hexadecimal digits of the position               |
| ltree  | `eu.de`    | each label followed by U+0001, which no label contains  |

So the key of a path is a prefix of the keys of exactly its descendants.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from mynode.values.citext import Citext


class SortedText(Citext):
    """A value of one of these types."""

    __slots__ = ()


class _Order:
    """The `Folding` of a type. `rules` is stored with each value."""

    is_deterministic = True

    def __init__(self, rules: str, key: Callable[[str], str]) -> None:
        self.rules, self._key = rules, key

    def key(self, text: str) -> str:
        return self._key(text)

    def __reduce__(self) -> tuple[Callable[[str], _Order], tuple[str]]:
        return _order, (self.rules,)


_ORDERS: Final = {
    each.rules: each
    for each in (
        _Order("L", lambda text: "".join([half.zfill(8) for half in text.split("/")])),
        _Order("T", lambda text: text and text.replace(".", "\1") + "\1"),
    )
}


def _order(rules: str) -> _Order:
    return _ORDERS[rules]


def lsn_of(number: int) -> SortedText:
    """The `pg_lsn` with this unsigned number of 64 bits."""
    return SortedText(f"{number >> 32:X}/{number & 0xFFFF_FFFF:X}", _ORDERS["L"])


def is_lsn(value: SortedText) -> bool:
    """Whether it is a `pg_lsn` rather than an `ltree`."""
    return value.folding is _ORDERS["L"]


def number_of_lsn(lsn: Citext) -> int:
    """The inverse of `lsn_of`."""
    return int(lsn.folded, 16)


def ltree_of(text: str) -> SortedText:
    """The `ltree` with this text, which must be valid."""
    return SortedText(text, _ORDERS["T"])


def pack_sorted(value: SortedText) -> bytes:
    """The letter of the value's type, and its text."""
    return (value.folding.rules + value.text).encode()


def unpack_sorted(data: bytes) -> SortedText:
    """The inverse of `pack_sorted`. Raises `ValueError`."""
    text = data.decode()
    if text[:1] not in _ORDERS:
        raise ValueError("unknown type of a sorted text")
    return SortedText(text[1:], _ORDERS[text[0]])
