"""Reads the name of a locale, and finds the rules that it stands for (`values.late.collations`)."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from mynode.base.sql_errors import FeatureNotSupportedError

_LANGUAGES: Final = ("de", "en", "fr", "ga", "id", "it", "ms", "nl", "pt", "sw")
"""Those that sort in the root order."""
_OF_CODE_POINTS: Final = re.compile(r"(?:c|posix)(?:\.utf-?8)?|en[-_]us[-_](?:posix|u-va-posix)")
_LOCALE: Final = re.compile(r"([a-z]*)(?:[-_]([a-z]{2}|[0-9]{3}))?(?:\.utf-?8)?(?:-u-(.+)|@(.+))?")
_SWITCH: Final = {"": True, "true": True, "yes": True, "false": False, "no": False}
_STRENGTHS: Final = {"level1": "1", "primary": "1", "level2": "2", "secondary": "2", "level3": "3", "tertiary": "3"}
_OPTIONS: Final = {
    ("ks", "colstrength"): _STRENGTHS,
    ("kc", "colcaselevel"): {word: "c" * is_on for word, is_on in _SWITCH.items()},
    ("kf", "colcasefirst"): {"upper": "u", "lower": "", "false": "", "no": ""},
    ("kn", "colnumeric"): {word: "n" * is_on for word, is_on in _SWITCH.items()},
    ("ka", "colalternate"): {"shifted": "s", "noignore": "", "non-ignorable": ""},
    ("kk", "colnormalization"): dict.fromkeys(_SWITCH, ""),
    ("co", "collation"): {"standard": ""},
}
"""The short and the long name of each option, and the letters of its values."""


def rules_of(locale: str, *, is_deterministic: bool) -> str:
    """Raises `FeatureNotSupportedError` for a language or an option whose order MyNode does not have."""
    ending = "d" * is_deterministic
    if _OF_CODE_POINTS.fullmatch(locale.lower()):
        return "d"
    found = _LOCALE.fullmatch(locale.lower())
    if found is None or found[1] not in ("", "und", "root", *_LANGUAGES) or found.group(1, 2) == ("fr", "ca"):
        raise FeatureNotSupportedError(
            f'the order of locale "{locale}" is not supported',
            hint=f"Use the root order (und), or a language that shares it: {', '.join(_LANGUAGES)}.",
        )
    letters = set()
    for name, value in _options(found[3], found[4]):
        values = next((values for names, values in _OPTIONS.items() if name in names), {})
        if value not in values:
            raise FeatureNotSupportedError(
                f'the option "{name}" of a locale is not supported with the value "{value}"',
                hint="Use ks-level1, ks-level2, ks-level3, kc, kf-upper, kn or ka-shifted.",
            )
        letters.add(values[value])
    return min(letters & {"1", "2"}, default="3") + "".join(each for each in "cuns" if each in letters) + ending


def _options(short: str | None, long: str | None) -> Iterator[tuple[str, str]]:
    """Of `und-u-kn-ks-level2`, or of `und@colNumeric=yes;colStrength=secondary`."""
    for option in re.split(r"-(?=[a-z]{2}(?:-|$))", short) if short else long.split(";") if long else ():
        name, _, value = option.partition("-" if short else "=")
        yield name, value
