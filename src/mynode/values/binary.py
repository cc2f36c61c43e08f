"""The text form of BYTEA: `\\x` and hexadecimal digits, such as `\\x00ff`. There is also an older form with escapes."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Final

from mynode.base.limits import LONG_BYTES, PORTION
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import InvalidParameterValueError
from mynode.values.portions import change, joined, portions, unescape
from mynode.values.styles import styles

_NOT_HEXADECIMAL: Final = re.compile(r"[^0-9a-fA-F\s]|[^\x00-\x7f]")
_OCTAL: Final = re.compile(rb"[0-3][0-7]{2}")
_ESCAPES: Final = tuple(
    "\\\\" if byte == 0x5C else chr(byte) if 0 < byte < 0x80 else f"\\{byte:03o}" for byte in range(256)
)
_PRINTABLE: Final = tuple(_ESCAPES[byte] if 0x20 <= byte < 0x7F else f"\\{byte:03o}" for byte in range(256))


def parse_bytes(text: str) -> bytes | None:
    """The bytes with this text form; None if a backslash is not part of a valid escape.

    Raises `InvalidParameterValueError` for invalid digits after `\\x`, and `ProgramLimitExceededError`.
    """
    if not text.startswith("\\x"):
        return from_escaped(text)
    if len(text) > LONG_BYTES:
        with suppress(ValueError):  # White space can shift the pairs across the borders of the portions.
            starts = with_pauses(range(2, len(text), PORTION))
            return joined((bytes.fromhex(text[start : start + PORTION]) for start in starts), b"")
    return from_hexadecimal(text[2:])


def format_bytes(value: bytes) -> str:
    """The text form of the bytes, in the session's style."""
    if styles().escapes_bytes:
        return joined(("".join(map(_PRINTABLE.__getitem__, part)) for part in portions(value)), "")
    return f"\\x{value.hex()}"


def from_hexadecimal(text: str) -> bytes:
    """The bytes for these pairs of digits.

    White space between the pairs is ignored. Raises `InvalidParameterValueError`.
    """
    try:
        return bytes.fromhex(text)
    except ValueError:
        wrong = next(filter(None, map(_NOT_HEXADECIMAL.search, portions(text))), None)
        if wrong is not None:
            raise InvalidParameterValueError(f'invalid hexadecimal digit: "{wrong.group()}"') from None
        raise InvalidParameterValueError("invalid hexadecimal data: odd number of digits") from None


def from_escaped(text: str) -> bytes | None:
    """The bytes of a text in which `\\\\` is a backslash, and `\\ooo` is the byte with this octal number; None if it is
    invalid.
    """
    try:
        return unescape(change(text, str.encode, b""), b"\\", _from_octal)
    except ValueError:
        return None


def _from_octal(part: bytes) -> bytes:
    """Replaces the three octal digits at the beginning by their byte. Raises `ValueError`."""
    if not _OCTAL.match(part):
        raise ValueError("not an octal number")
    return bytes((int(part[:3], 8),)) + part[3:]


def escaped(value: bytes) -> str:
    """The text for `from_escaped`. NUL and all bytes that are not ASCII become octal numbers."""
    return joined(("".join(map(_ESCAPES.__getitem__, part)) for part in portions(value)), "")
