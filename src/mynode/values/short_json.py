"""Reads short JSON documents with msgspec, which is many times faster than `json_texts` but cannot pause.

This module reports no errors. For a text that is long, invalid or unusual it returns None, and `json_texts` decides.
"""

from __future__ import annotations

from typing import Any, Final

from msgspec import DecodeError, Raw, json

from mynode.base.limits import KIB, MAX_JSON_DEPTH
from mynode.base.pausing import pause_if_due

_LONGEST: Final = 256 * KIB
"""Decoding so many characters takes a few milliseconds."""
_WHOLE: Final = json.Decoder(Raw)
_MEMBERS: Final = json.Decoder(dict[str, Raw])
_ELEMENTS: Final = json.Decoder(list[Raw])
_VALUES: Final[json.Decoder[Any]] = json.Decoder(float_hook=Raw)


def _decoded[T](decoder: json.Decoder[T], text: str) -> T | None:
    if len(text) > MAX_JSON_DEPTH and (len(text) > _LONGEST or text.count("[") + text.count("{") > MAX_JSON_DEPTH):
        return None
    return _attempted(decoder, text)


def _attempted[T](decoder: json.Decoder[T], text: str) -> T | None:
    pause_if_due()
    try:
        return decoder.decode(text.encode())  # A `str` would keep a copy of itself in UTF-8.
    except DecodeError, RecursionError, UnicodeError:
        return None


def is_valid(text: str) -> bool:
    """Whether the text is known to be JSON."""
    return _decoded(_WHOLE, text) is not None


def members(text: str) -> dict[str, Raw] | None:
    """The members of an object. If a key occurs several times, the last one counts."""
    if len(text) <= MAX_JSON_DEPTH and "\\" not in text:
        return _attempted(_MEMBERS, text)
    found = _decoded(_MEMBERS, text)
    return None if found and "\0" in "".join(found) else found


def elements(text: str) -> list[Raw] | None:
    """The elements of an array."""
    return _decoded(_ELEMENTS, text)


def each[T](decoder: json.Decoder[list[T]], texts: list[str]) -> list[T] | None:
    """Many documents, read as the elements of one array."""
    if sum(map(len, texts)) > _LONGEST:
        half = len(texts) // 2
        first = each(decoder, texts[:half]) if half else None
        second = first and each(decoder, texts[half:])
        return first + second if first and second else None
    text = f"[{','.join(texts)}]"
    return None if "\\u0000" in text else _attempted(decoder, text)


def value_of(text: str) -> Any:
    """The document as dicts, lists and scalars. A number that is not an integer is `Raw`. None also stands for null."""
    return None if "\\u0000" in text else _decoded(_VALUES, text)


def text_of(value: Any) -> str:
    """The text of such a value, with one space after each comma and colon. Raises `RecursionError`."""
    return json.format(json.encode(value), indent=0).decode()
