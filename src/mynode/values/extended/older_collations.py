"""The sort keys of the collations that releases before 0.4.0 stored. Columns keep them, so they never change.

They follow the Unicode Collation Algorithm (UTS 10) with CLDR's root order, but use only Unicode 3.2, of which Python
keeps a frozen copy. Scripts, and the letters within most scripts, are in the order of their code points.

*Rules* are a text with one letter for each option:

| letter    | meaning                                                         | in an ICU locale  |
|-----------|-----------------------------------------------------------------|-------------------|
| `1 2 3`   | the levels that count; without a digit, code points decide      | `ks-level1` …     |
| `c`       | case counts, even if accents do not                             | `kc-true`         |
| `u`       | upper case comes first                                          | `kf-upper`        |
| `n`       | digits are compared as numbers                                  | `kn-true`         |
| `s`       | spaces and punctuation are ignored                              | `ka-shifted`      |
| `d`       | deterministic: code points decide between otherwise equal texts |                   |
"""

from __future__ import annotations

import re
from itertools import starmap
from typing import Final
from unicodedata import ucd_3_2_0 as unicode

from mynode.base.limits import PORTION
from mynode.base.pausing import with_pauses

_RULES: Final = re.compile(r"(?:[123]c?u?n?s?)?d?")
_END: Final = "\1"
"""Ends a level. It is below all weights."""
_SIGNS: Final = "\t\n\v\f\r _-,;:!?.'\"()[]{}@*/\\&#%P`^+<=>|~S$C"
"""In their order. The letters stand for all other punctuation, symbols and currencies."""
_SIGN_WEIGHTS: Final = {sign: chr(weight) for weight, sign in enumerate(_SIGNS, 2)}
_ACCENTS: Final = "\u0301\u0300\u0306\u0302\u030c\u030a\u0308\u030b\u0303\u0307\u0338\u0327\u0328\u0304\u0335"
"""In their order, which is before all others."""
_ACCENT_RANGES: Final = (("\u0300", "\u036f"), ("\u0591", "\u05c4"), ("\u064b", "\u0655"), ("\u3099", "\u309a"))
_OTHER: Final = "\u034e"
_SPELLED: Final = {
    "ß": f"s{_OTHER}s", "æ": f"a{_OTHER}e", "œ": f"o{_OTHER}e", "ð": f"d{_OTHER}", "ґ": f"г{_OTHER}",
    "ø": "o\u0338", "ł": "l\u0335", "đ": "d\u0335", "ħ": "h\u0335",
}  # fmt: skip
"""Letters that count as others with an accent, although Unicode does not decompose them."""
_AFTER: Final = dict(zip("ıŋђєѕійјљњћџ", "inдезиійлнтч", strict=True))
"""Letters that come directly after another one."""
_LAST: Final = "\U0010ffff"
_PLAIN: Final = "\2"
_KATAKANA: Final = ("\u30a1", "\u30f6")
_TO_HIRAGANA: Final = 0x60
_NUMBER: Final = re.compile(r"[0-9]{1,254}")
_LEADING_ZEROS: Final = re.compile(r"(?<![0-9])0+(?=[0-9])")
_KEPT_CHARACTERS: Final = 8_192


def _letter_weight(letter: str) -> str:
    return _letter_weight(_AFTER[letter]) + _LAST if letter in _AFTER else letter


def _first_weight(character: str, rules: str) -> str:
    """The weight at the first level of a character that is neither an accent nor composed. Empty if it is ignored."""
    category = unicode.category(character)
    if category == "Nd":
        return str(unicode.digit(character))
    if category[0] in "LMN" or category == "Co" or (category == "Cn" and not "\u2000" <= character <= "\U0001ffff"):
        return _letter_weight(character)
    if category[0] in "ZPC" and category != "Cn" and "s" in rules:
        return ""
    if character in _SIGN_WEIGHTS or category in ("Cc", "Cf"):
        return _SIGN_WEIGHTS.get(character, "")
    return _SIGN_WEIGHTS["P" if category[0] in "ZP" else "C" if category == "Sc" else "S"] + character


def _weights(character: str, rules: str) -> tuple[str, str, str, str]:
    """A character's weights at the three levels, and its case."""
    letters = accents = forms = cases = ""
    is_variant = unicode.normalize("NFKD", character) != unicode.normalize("NFD", character)
    for part in character if character.lower() in _AFTER else unicode.normalize("NFKD", character):
        is_upper = unicode.category(part) in ("Lu", "Lt")
        lower = part.lower() if is_upper and unicode.category(part.lower()[0]) != "Cn" else part
        is_other_form = is_variant or part in "ςß" or _KATAKANA[0] <= part <= _KATAKANA[1]
        if _KATAKANA[0] <= part <= _KATAKANA[1]:
            lower = chr(ord(part) - _TO_HIRAGANA)
        case = "2" if is_upper != ("u" in rules) else "1"
        for each in _SPELLED.get(lower, lower.replace("ς", "σ")):
            if any(low <= each <= high for low, high in _ACCENT_RANGES):
                accents += chr(ord(_PLAIN) + 1 + _ACCENTS.index(each)) if each in _ACCENTS else each
            elif weight := _first_weight(each, rules):
                letters, accents, cases = letters + weight, accents + _PLAIN, cases + case
                forms += chr(2 * ord(case) + is_other_form)
    return letters, accents, forms, cases


class _Level(dict[int, str]):
    """The weights at one level, as a table for `str.translate`."""

    def __init__(self, level: int, rules: str) -> None:
        self._level, self._rules = level, rules

    def __missing__(self, code: int) -> str:
        weight = _weights(chr(code), self._rules)[self._level]
        if len(self) < _KEPT_CHARACTERS:
            self[code] = weight
        return weight

    def for_ascii(self) -> tuple[bytes, bytes]:
        """The arguments of `bytes.translate`, which is faster. An ASCII character has at most one as its weight."""
        weights = [self[code].encode("ascii") for code in range(128)]
        ignored = bytes(code for code, weight in enumerate(weights) if not weight)
        return b"".join(weight or b"\0" for weight in weights).ljust(256), ignored

    def of(self, text: str) -> str:
        if len(text) <= PORTION:
            return text.translate(self)
        return "".join(text[at : at + PORTION].translate(self) for at in with_pauses(range(0, len(text), PORTION)))


def _with_length(number: re.Match[str]) -> str:
    return f"0{chr(ord('0') + len(number[0]))}{number[0]}"


class Order:
    """Raises `ValueError` for unknown rules."""

    def __init__(self, rules: str) -> None:
        if not _RULES.fullmatch(rules):
            raise ValueError("unknown rules of a collation")
        self._rules, strength = rules, int(rules[0]) if rules[:1].isdigit() else 0
        chosen = [*range(min(strength, 2)), *([3] if "c" in rules else []), *([2] if strength == 3 else [])]
        self._levels = [_Level(level, rules) for level in chosen]
        self._for_ascii = [] if "n" in rules else [level.for_ascii() for level in self._levels]

    def key(self, text: str) -> str:
        """The sort key."""
        if not self._levels:
            return text
        last = text if "d" in self._rules else ""
        if self._for_ascii and text.isascii() and len(text) <= PORTION:
            return f"{_END.encode().join(starmap(text.encode().translate, self._for_ascii)).decode()}{_END}{last}"
        compared = _LEADING_ZEROS.sub("", text) if "n" in self._rules else text
        letters, *others = [level.of(compared) for level in self._levels]
        return _END.join([_NUMBER.sub(_with_length, letters) if "n" in self._rules else letters, *others, last])
