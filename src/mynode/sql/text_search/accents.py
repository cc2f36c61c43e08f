"""Removes accents: `crème` becomes `creme`. Letters and signs without an accent get their usual ASCII spelling."""

from __future__ import annotations

import unicodedata
from collections.abc import Iterator
from functools import cache
from itertools import chain
from typing import Final

from mynode.values.portions import change

_DECOMPOSED: Final = (range(0xA0, 0x500), range(0x1D00, 0x2190), range(0xFB00, 0xFB07), range(0xFF01, 0xFF5F))
"""Where the rules are derived from Unicode's decompositions and names, which never change."""
_MARKS: Final = (range(0x300, 0x363), range(0x20DD, 0x20E1), range(0x20E2, 0x20E5))
_SPELLED: Final = """Æ AE æ ae Ð D ð d Þ TH þ th ß ss ẞ SS ı i ĸ q Ŋ N ŋ n Œ OE œ oe Ё Е ё е ¡ ! ¿ ? © (C) ® (R) « <<
    » >> ± +/- × * ÷ / ‐ - ‑ - ‒ - – - — - ― - − - ‘ ' ’ ' ‚ , ‛ ' “ " ” " „ ,, ‟ " ′ ' ″ "
    ‹ < › > ⁄ / ʹ ' ʻ ' ʼ ' ʽ '"""


def _rules() -> Iterator[tuple[int, str]]:
    for code in chain(*_DECOMPOSED):
        character = chr(code)
        name = unicodedata.name(character, "")
        letters = "".join(each for each in unicodedata.normalize("NFD", character) if not unicodedata.combining(each))
        wide = "" if unicodedata.decomposition(character).startswith(("<su", "<no")) else _compatible(character)
        base = name.partition(" WITH ")[0].split()
        if letters != character and letters.isalpha() and (letters.isascii() or name.startswith("GREEK")):
            yield code, letters
        elif wide.isascii() and wide.strip():
            yield code, wide
        elif name.startswith("LATIN") and base[-2:-1] == ["LETTER"] and len(base[-1]) == 1 and len(base) == 4:
            yield code, base[-1].lower() if base[1] == "SMALL" else base[-1]
    yield from ((code, "") for code in chain(*_MARKS))
    words = _SPELLED.split()
    yield from zip(map(ord, words[::2]), words[1::2], strict=True)


def _compatible(character: str) -> str:
    parts = unicodedata.normalize("NFKD", character)
    text = "".join(each for each in parts if not unicodedata.combining(each)).replace("⁄", "/")
    return f" {text}" if "⁄" in parts and len(parts) > 1 else text


@cache
def _table() -> dict[int, str]:
    return dict(_rules())


def without_accents(text: str) -> str:
    """The text with each character replaced by its rule, if it has one."""
    return text if text.isascii() else change(text, lambda part: part.translate(_table()), "")
