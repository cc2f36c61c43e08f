"""The `values.doubts` about regular expressions, which f7b6e3a matched with RE2.

Both find the leftmost longest match, if the pattern has only the usual syntax and no lazy part. They can differ in:

| what                         | unless                                                                           |
|------------------------------|----------------------------------------------------------------------------------|
| the members of classes       | each character of the text is in the same ones of the pattern's classes          |
| cases and the edges of words | the text is ASCII; for cases also if the pattern is, and no letter folds into it |
| the groups within a match    | the pattern has no choice and no repeated group                                  |
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple
from unicodedata import category, ucd_3_2_0

from mynode.base.caches import cached
from mynode.base.pausing import with_pauses
from mynode.values.doubts import Doubt
from mynode.values.regex.characters import CLASSES
from mynode.values.regex.tokens import Options

_ESCAPED: Final = r"\\[!-/:-@\[-`{-~ tnrfv]"
_MEMBER: Final = rf"(?:[^\\\[\]-]|{_ESCAPED})"
_ATOM: Final = (
    rf"[^\\\[\](){{}}|*+?^$]|{_ESCAPED}|\\[dswDSW]"
    rf"|\[\^?+-?+(?:\[:[a-z]++:\]|\\[dsw]|{_MEMBER}(?:-{_MEMBER})?+)++-?+\]"
)
_PIECE: Final = re.compile(
    rf"(?P<open>\((?:\?:)?+)|(?P<choice>\|)|[$^]|\\[AZ]|(?P<edge>\\[ymM])"
    rf"|(?:(?P<close>\))|{_ATOM})(?:(?P<repeats>[*+?]|\{{[0-9]++(?:,[0-9]*+)?+\}})(?P<lazy>\?)?+)?+",
    re.DOTALL,
)
_CLASS: Final = re.compile(r"\\(.)|\[:([a-z]+):\]", re.DOTALL)
_BY_LETTER: Final = {"d": "digit", "s": "space", "w": "word"}
_CATEGORIES: Final = {
    "alnum": "L N", "alpha": "L", "blank": "Zs", "cntrl": "Cc", "digit": "Nd", "graph": "L M N P S", "lower": "Ll",
    "print": "L M N P S Zs", "punct": "P S", "space": "Z", "upper": "Lu", "word": "L M N", "xdigit": "",
}  # fmt: skip
"""The members that the classes had beyond ASCII."""
_ODD: Final = frozenset("\x85\u0130\u0131\u017f\u212a")
"""The first was a space, and the others have a case in ASCII."""


class _Shape(NamedTuple):
    """What matters of a pattern."""

    classes: frozenset[str]
    needs_ascii: bool
    is_lazy: bool
    has_clear_groups: bool


@cached(20)
def _shape(pattern: str, options: Options) -> _Shape | None:
    """None for unusual syntax and options."""
    pieces = list(_PIECE.finditer(pattern))
    if options != Options(any_case=options.any_case) or sum(len(each[0]) for each in pieces) != len(pattern):
        return None
    named = (name or _BY_LETTER.get(letter.lower()) for letter, name in _CLASS.findall(pattern))
    classes = frozenset(filter(None, named))
    if not classes <= _CATEGORIES.keys() or (
        options.any_case and (classes & {"lower", "upper"} or not pattern.isascii())
    ):
        return None
    is_ambiguous = any(each["choice"] or (each["close"] and each["repeats"]) for each in pieces)
    has_edges, is_lazy = (any(each[name] for each in pieces) for name in ("edge", "lazy"))
    return _Shape(classes, has_edges, is_lazy, not is_ambiguous)


def _is_as_before(character: str, classes: frozenset[str]) -> bool:
    """RE2 had another version of Unicode, so only the oldest members of a class are certain."""
    kind = category(character)
    for name in classes:
        was_member = kind.startswith(tuple(_CATEGORIES[name].split()))
        if was_member != CLASSES[name](character) or (was_member and ucd_3_2_0.category(character) != kind):
            return False
    return character not in _ODD


def check(pattern: str, options: Options, text: str, *, finds: bool = False, with_groups: bool = False) -> None:
    """Raises `Doubt`. `finds`: the place of a match matters, and not only whether there is one."""
    shape = _shape(pattern, options)
    is_sure = shape is not None and not (finds and shape.is_lazy) and (shape.has_clear_groups or not with_groups)
    if shape is not None and is_sure and not text.isascii():
        others = (each for each in with_pauses(text) if not each.isascii())
        is_sure = not shape.needs_ascii and all(_is_as_before(each, shape.classes) for each in others)
    if not is_sure:
        raise Doubt("regular expressions")
