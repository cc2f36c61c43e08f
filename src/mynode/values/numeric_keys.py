"""The bytes of NUMERIC values in keys (`key_codec` has their format), which sort as the numbers do."""

from __future__ import annotations

from decimal import Decimal
from struct import Struct
from typing import Final

INVERTED: Final = bytes(range(255, -1, -1))
"""For `bytes.translate`: each byte with all its bits inverted."""
_NEGATIVE: Final = 2
_POSITIVE: Final = 4
_NAN: Final = b"\x06"
_EXPONENT_OFFSET: Final = 2**31
_HEAD: Final = Struct(">I")
_PAIRS: Final = bytes(1 + 10 * (code >> 4) + (code & 15) for code in range(256))
"""For two decimal digits that were read as hexadecimal ones: their value plus 1."""


def encode_numeric(value: Decimal) -> bytes:
    """The class of the number and, if it has digits, its exponent and digits."""
    if value != value:
        return _NAN
    if not value or value.is_infinite():
        return bytes((3 if not value else 5 if value > 0 else 1,))
    digits = str(value).upper().partition("E")[0].replace(".", "").strip("-0")
    pairs = bytes.fromhex(digits + "0" * (len(digits) % 2)).translate(_PAIRS)
    magnitude = _HEAD.pack(value.adjusted() + 1 + _EXPONENT_OFFSET) + pairs + b"\0"
    return bytes((_NEGATIVE,)) + magnitude.translate(INVERTED) if value < 0 else bytes((_POSITIVE,)) + magnitude
