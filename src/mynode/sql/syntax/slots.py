"""Slots: the places after VALUES and SET where similar texts (`syntax.similar`) can have literals of any kind.

    INSERT INTO t VALUES (7, '2026-01-01'::date, true)
    INSERT INTO t VALUES (NULL, NULL, false)

An ORM writes all columns of a row, so a wide table has countless patterns of NULL, TRUE and FALSE. Both texts become
`INSERT INTO t VALUES ($1, $2, $3)`, and only the declared types differ. `binding.signatures` evens those out.
"""

from __future__ import annotations

import re
from typing import Final

from mynode.base.caches import cached

WORDS: Final = {"null": (None, None), "true": (True, "boolean"), "false": (False, "boolean")}
"""Their values and types."""
_WRITE: Final = re.compile(r"\s*+(?:insert|update)\b")
_IN_SLOT: Final = [re.compile(rf"{word}\b(?:(?<=[(,=]{word})|(?<=[(,=] {word})|(?<= then {word}))") for word in WORDS]
"""`re` finds a pattern much faster if it begins with a fixed text."""
_FIRST: Final = re.compile(r"values\s*\(|\sset\s")
_LAST: Final = re.compile(r"select\b|where\b")
"""In a select list, a cast names its column. In a condition, the plan can depend on TRUE or FALSE."""
_CAST: Final = r"(::(?:date|time(?:stamp)?(?:tz)?|interval|uuid|jsonb?|bytea|inet))?"
"""Those that drivers write. No user's type can hide one of these."""
_ENDS: Final = {
    before: re.compile(rf"{_CAST}(?=(?:::\w+(?:\[])?)?(?ai:{after}))")
    for before, after in (("(", ","), (",", "[,)]"), ("=", r",|\s+where\b"), ("then", " (?:when|else|end)"))
}
"""What follows a slot, by what precedes it."""


def may_have_slots(lowered: str) -> bool:
    """Whether a text in lower case looks like a write with one of the `WORDS`. Other texts have few patterns."""
    has_word = "null" in lowered or "true" in lowered or "false" in lowered
    return has_word and _WRITE.match(lowered) is not None and any(each.search(lowered) for each in _IN_SLOT)


def cut_slots(pieces: list[str]) -> list[int]:
    """The ordinals of the slots in the pieces of a `Shape`. The cast of a string there moves into its piece."""
    slots, outline = [], "\0".join(pieces[::2])
    for ordinal, cast, rest in _places(outline):
        if (first := pieces[ordinal][0]) != '"':
            slots.append(ordinal)
            if cast and first == "'":
                pieces[ordinal] += cast
                pieces[ordinal + 1] = rest
    return slots


@cached(50)
def _places(outline: str) -> list[tuple[int, str | None, str]]:
    """For the text around the pieces: where slots can be, each with its cast and the text after that."""
    lowered = outline.lower().partition("returning")[0]
    if not (first := _FIRST.search(lowered)):
        return []
    stop = last.start() if (last := _LAST.search(lowered, first.end())) else len(lowered)
    around = outline.split("\0")
    return [
        (2 * at + 1, end[1], around[at + 1][end.end() :])
        for at in range(lowered.count("\0", 0, first.end()), lowered.count("\0", 0, stop))
        if (ending := _ENDS.get(_last_of(around[at]))) and (end := ending.match(around[at + 1]))
    ]


def _last_of(text: str) -> str:
    return "then" if text[-6:].lower() == " then " else text.rstrip()[-1:]
