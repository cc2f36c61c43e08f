"""Removes accents: `crème` becomes `creme`. Letters and signs without an accent get their usual ASCII spelling.

Most rules are derived from Unicode's decompositions and names, which never change for a character that exists.
"""

from __future__ import annotations

import re
import unicodedata
from functools import cache
from itertools import chain
from typing import Final, Literal

from mynode.base.pausing import with_pauses
from mynode.values.portions import change

_DERIVED: Final = (
    range(0xA0, 0x2B0), range(0x386, 0x3CF), range(0x1D00, 0x1D9B), range(0x1E00, 0x218A), range(0x2474, 0x24B6),
    range(0x2C60, 0x2C80), range(0x3371, 0x33E0), range(0xA730, 0xA7AB), range(0xFB00, 0xFB07),
    range(0xFE10, 0xFE1A), range(0xFE30, 0xFE6C), range(0xFF01, 0xFF5F),
)  # fmt: skip
_MARKS: Final = (range(0x300, 0x363), range(0x20DD, 0x20E1), range(0x20E2, 0x20E5))
_SPELLED: Final = """Ð D ð d Þ TH þ th ß ss ẞ SS ı i ĸ q Ŋ N ŋ n Œ OE œ oe Ё Е ё е ŉ 'n Ɖ D Ɛ E ɛ e Ɩ I ȷ j ɡ g Ʉ U ʉ u
    ¡ ! ¿ ? © (C) ® (R) ℗ (P) « << » >> ‹ < › > ± +/- × * ÷ / ⁄ / ∕ / ₹ Rs ₺ TL ℃ °C ℉ °F 、 , 。 . \xad -
    ‐ - ‑ - ‒ - – - — - ― - − - ‘ ' ’ ' ‚ , ‛ ' “ " ” " „ ,, ‟ " ′ ' ″ " ʹ ' ʺ " ʻ ' ʼ ' ʽ ' ˆ ^ ˜ ~"""
"""Pairs of a character and its spelling."""
_LATIN: Final = re.compile(
    r"LATIN (SMALL LETTER|CAPITAL LETTER|LETTER SMALL CAPITAL) ([A-Z]|[AOV][AEIOUVY])(?: WITH .*)?"
)


def _without_marks(character: str, form: Literal["NFD", "NFKD"]) -> str:
    parts = unicodedata.normalize(form, character)
    return "".join(part for part in parts if not unicodedata.combining(part))


def _spelling(character: str) -> str:
    name, letters = unicodedata.name(character, ""), _without_marks(character, "NFD")
    if letters.isalpha() and (letters.isascii() or name.startswith("GREEK")):
        return letters
    if not unicodedata.decomposition(character).startswith(("<su", "<no")):  # Raised digits and wide spaces stay.
        letters = _without_marks(character, "NFKD").replace("⁄", "/")
        if letters.isascii() and letters.strip():
            return letters
    if latin := _LATIN.fullmatch(name):
        return latin[2].lower() if latin[1] == "SMALL LETTER" else latin[2]
    return character


@cache
def _table() -> dict[int, str]:
    table = {code: _spelling(chr(code)) for code in with_pauses(chain(*_DERIVED))} | dict.fromkeys(chain(*_MARKS), "")
    words = _SPELLED.split()
    return table | dict(zip(map(ord, words[::2]), words[1::2], strict=True))


def without_accents(text: str) -> str:
    """The text with each character replaced by its rule, if it has one."""
    return text if text.isascii() else change(text, lambda part: part.translate(_table()), "")
