"""Values of JSON and JSONB: texts that are known to be valid.

A `Json` keeps its text as it was written. A `Jsonb` has the canonical text (`json_texts.canonical`) and an order, as in
PostgreSQL: null < strings < numbers < false < true < arrays < objects. Of two arrays or objects, the one with fewer
members comes first; then the members decide, one after another. The document `[]` comes before all others.

Documents sort by the bytes in `Jsonb.order`, which are also their keys:

| byte | part   | then                                                                        |
|------|--------|-----------------------------------------------------------------------------|
| 0x08 | `[]`   | nothing; only if this is the whole document                                 |
| 0x10 | null   | nothing                                                                     |
| 0x20 | string | its UTF-8, which has no 0x00, then 0x00                                     |
| 0x30 | number | as in keys of NUMERIC (`numeric_keys`)                                      |
| 0x40 | false  | nothing                                                                     |
| 0x41 | true   | nothing                                                                     |
| 0x50 | array  | the number of elements, 4 bytes big-endian; the elements                    |
| 0x60 | object | the same for its members: the key, like a string without 0x20, and the value |
"""

from __future__ import annotations

import re
from decimal import Decimal
from functools import total_ordering
from typing import Final, Self

from mynode.base.limits import PORTION
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.values.json_texts import canonical, check, fold, unquoted
from mynode.values.numeric_keys import encode_numeric

_EMPTY_ARRAY: Final = b"\x08"
_FRACTION: Final = re.compile(r"\.[0-9]*")
_WORDS: Final = {"null": b"\x10", "false": b"\x40", "true": b"\x41"}


class Json:
    """A value of JSON."""

    __slots__ = ("text",)

    def __init__(self, text: str) -> None:
        self.text = text

    def __str__(self) -> str:
        return self.text

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.text!r})"

    def __reduce__(self) -> tuple[type[Json], tuple[str]]:
        return type(self), (self.text,)

    def __sizeof__(self) -> int:
        return self.text.__sizeof__()

    def __eq__(self, other: object) -> bool:
        return type(other) is type(self) and isinstance(other, Json) and self.text == other.text

    def __hash__(self) -> int:
        return hash(self.text)

    def __lt__(self, other: Self) -> bool:
        return self.text < other.text  # SQL compares JSON values only as entries of whole rows.

    @classmethod
    def parse(cls, text: str) -> Json:
        """The value with this text. Raises the errors of `json_texts.tokens`."""
        check(text)
        return cls(text)


@total_ordering
class Jsonb(Json):
    """A JSONB value. Numbers compare by value, so `[1.0]` equals `[1.00]`."""

    __slots__ = ("_order",)

    def __init__(self, text: str) -> None:
        self.text = text
        self._order = b""

    @property
    def order(self) -> bytes:
        """Bytes that sort as the values do. No encoding is a prefix of another."""
        if not self._order:
            if (text := self.text)[0] in "[{":
                self._order = _EMPTY_ARRAY if text == "[]" else fold(text, _scalar, _array, _object)
            else:
                self._order = _scalar(text)
        return self._order

    def __sizeof__(self) -> int:
        return self.text.__sizeof__() + len(self._order)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Jsonb):
            return False
        if self.text == other.text:
            return True
        is_short = len(self.text) + len(other.text) <= PORTION
        return not (is_short and _without_zeros(self.text) != _without_zeros(other.text)) and self.order == other.order

    def __lt__(self, other: Jsonb) -> bool:
        return self.order < other.order

    def __hash__(self) -> int:
        return hash(without_last_zeros(self.text))

    @classmethod
    def parse(cls, text: str) -> Jsonb:
        """The value with this text. Raises the errors of `json_texts.canonical`."""
        return cls(canonical(text))


def without_last_zeros(text: str) -> str:
    """A text that is the same for equal documents: `[1.50, 2.0]` becomes `[1.5, 2]`. Strings can change, too."""
    return _FRACTION.sub(_shortest, text) if "." in text else text


def _shortest(fraction: re.Match[str]) -> str:
    pause_if_due()
    return fraction[0].rstrip("0.")


def _without_zeros(text: str) -> bytes:
    """The same for equal documents, which can differ only as 1 and 1.00 do."""
    return text.encode().translate(None, b".0")


def _string(token: str) -> bytes:
    return unquoted(token).encode() + b"\0"


def _scalar(token: str) -> bytes:
    if token[0] == '"':
        return b"\x20" + _string(token)
    return _WORDS.get(token) or b"\x30" + encode_numeric(Decimal(token))


def _array(found: list[bytes]) -> bytes:
    return b"\x50" + len(found).to_bytes(4, "big") + b"".join(found)


def _object(found: list[tuple[str, bytes]]) -> bytes:
    parts = [part for key, value in with_pauses(found) for part in (_string(key), value)]
    return b"\x60" + len(found).to_bytes(4, "big") + b"".join(parts)
