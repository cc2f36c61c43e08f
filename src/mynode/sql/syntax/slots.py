"""Slots: the places after VALUES and SET where similar texts (`syntax.similar`) can have literals of any kind.

    INSERT INTO t VALUES (7, '2026-01-01'::date, true)
    INSERT INTO t VALUES (NULL, NULL, false)

An ORM writes all columns of a row, so a wide table has countless patterns of NULL, TRUE and FALSE. Both texts become
`INSERT INTO t VALUES ($1, $2, $3)`, and only the declared types differ. `binding.signatures` evens those out.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

WORDS: Final = {"null": (None, None), "true": (True, "boolean"), "false": (False, "boolean")}
"""Their values and types."""
_WRITE: Final = re.compile(r"\s*+(?ai:insert|update)\b")
_WORD: Final = re.compile(r"[(,=] ?(?ai:null|true|false)\b")
_FIRST: Final = re.compile(r"values\s*\(|\sset\s")
_LAST: Final = re.compile(r"select\b|where\b|\Z")
"""In a select list, a cast names its column. In a condition, the plan can depend on TRUE or FALSE."""
_CAST: Final = r"(::(?:date|time(?:stamp)?(?:tz)?|interval|uuid|jsonb?|bytea|inet))?"
"""Those that drivers write. No user's type can hide one of these."""
_ENDS: Final = {
    before: re.compile(rf"{_CAST}(?=(?:::\w+(?:\[])?)?(?ai:{after}))")
    for before, after in (("(", ","), (",", "[,)]"), ("=", r",|\s+where\b"))
}
"""What follows a slot, by the character before it."""


def may_have_slots(text: str) -> bool:
    """Whether this looks like a write with one of the `WORDS`. Other texts have few patterns."""
    return _WRITE.match(text) is not None and _WORD.search(text) is not None


def cut_slots(pieces: list[str]) -> Iterator[int]:
    """The ordinals of the slots in the pieces of a `Shape`. The cast of a string there moves into its piece."""
    rest = "\0".join(pieces[::2]).lower().partition("returning")[0]
    if not (first := _FIRST.search(rest)) or not (last := _LAST.search(rest, first.end())):
        return
    for ordinal in range(2 * rest.count("\0", 0, first.end()) + 1, 2 * rest.count("\0", 0, last.start()), 2):
        piece = pieces[ordinal]
        ending = piece[0] != '"' and _ENDS.get(pieces[ordinal - 1].rstrip()[-1:])
        if ending and (end := ending.match(pieces[ordinal + 1])):
            if end[1] and piece[0] == "'":
                pieces[ordinal : ordinal + 2] = piece + end[1], pieces[ordinal + 1][end.end() :]
            yield ordinal
