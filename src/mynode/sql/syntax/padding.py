"""Makes lists longer, so that those of about the same length have the same shape (`syntax.similar`).

An item is repeated, where that cannot change the result, until there are 4, 6, 8, 12, 16, 24 and so on:

    IN (7, 8, 9, 10, 11)                      IN (7, 8, 9, 10, 11, 11)
    IN ($1, $2, $3, $4, $5) LIMIT $6          IN ($1, $2, $3, $4, $5, $6) LIMIT $7, with the fifth value twice

The same goes for `= ANY (ARRAY[…])`, `… OR (a = 1 AND b = 2) OR …`, and the `WHEN id = 7 THEN 'a'` of an UPDATE.
Other CASEs stay, since an index or GROUP BY may have the same expression. Items have no calls, which can be volatile.

The patterns match the *outline* of a text: it has a NUL for each literal and for quoted names.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import count
from typing import Final

from mynode.base.limits import SHORT_LIST_ITEMS, SIMILAR_LITERALS


def _bare_or_enclosed(pattern: str) -> str:
    return rf"(?:{pattern}|\({pattern}\))"


_VALUE: Final = r"(?:\0|\$[0-9]*+)(?:::\w++)?"
_ITEM: Final = rf", ?(?:{_VALUE}|\({_VALUE}(?:, ?{_VALUE})+\))"
_EQUAL: Final = _bare_or_enclosed(rf"[\w.\0]++ ?= ?{_VALUE}")
_KEY: Final = _bare_or_enclosed(rf"{_EQUAL}(?: and {_EQUAL})*")
_ITEMS: Final = rf"({_ITEM.removeprefix(', ?')}({_ITEM})+)"
_FLAGS: Final = re.ASCII | re.IGNORECASE
# The first group of each pattern has all items, and the second one the last of them, with its separator.
_IN: Final = re.compile(rf"[\s)\0]in ?\({_ITEMS}\)", _FLAGS)
_ANY: Final = re.compile(rf"[=>] ?(?:any|all) ?\(array\[{_ITEMS}](?:::\w+\[])?\)", _FLAGS)
_OR: Final = re.compile(rf"(( or {_KEY}(?= or ))+)", _FLAGS)
_WHEN: Final = re.compile(rf"(( when (?:{_KEY}|{_VALUE}) then {_VALUE}(?= (?:when|else|end)\b))+)", _FLAGS)
_POSITION: Final = re.compile(r"\bposition\s*\(", _FLAGS)
"""In this function, a row can follow IN."""
_ASSIGNMENTS: Final = re.compile(r"\s*update\b(?s:.*?)(?:where|select|\Z)", _FLAGS)
_PARAMETER: Final = re.compile(r"\$(?<=[\n\t (\[,=<>+*/|-].)([0-9]++)(?!\w)")


def pad(pieces: list[str]) -> list[int]:
    """Pad the lists in the pieces of a `Shape`; those with parameters only if the text uses each once and in order.

    Returns the index of the client's value for each parameter that the pieces now have; nothing if none was repeated.
    """
    outline = "\0".join(pieces[::2])
    if not (gaps := sorted(_gaps(outline), reverse=True)):
        return []
    given, literals = outline.count("$"), pieces[1::2]
    sources, is_in_order = list(range(given)), _PARAMETER.findall(outline) == list(map(str, range(1, given + 1)))
    for end, item, missing in gaps:
        literal, source = outline.count("\0", 0, end), outline.count("$", 0, end)
        copied = literals[literal - item.count("\0") : literal]
        has_several_names = any(each[0] == '"' and "," in each for each in copied)
        if not has_several_names and (is_in_order or "$" not in item):
            literals[literal:literal] = copied * missing
            sources[source:source] = sources[source - item.count("$") : source] * missing
            outline = outline[:end] + item * missing + outline[end:]
    if len(literals) > SIMILAR_LITERALS and sum(each[0] != '"' for each in literals) > SIMILAR_LITERALS:
        return []
    if len(sources) > given:
        first, *others = _PARAMETER.split(outline)[::2]
        outline = first + "".join(map("${}{}".format, count(1), others))
    pieces[:] = [""] * (2 * len(literals) + 1)
    pieces[::2], pieces[1::2] = outline.split("\0"), literals
    return sources if len(sources) > given else []


def _gaps(outline: str) -> Iterator[tuple[int, str, int]]:
    """Where an item is missing, its outline, and how many times."""
    for found, length in _lists(outline, outline.lower()):
        if length > SHORT_LIST_ITEMS and (missing := -length % (1 << (length - 1).bit_length() - 2)):
            yield found.end(2), found[2], missing


def _lists(outline: str, lowered: str) -> Iterator[tuple[re.Match[str], int]]:
    if "position" not in lowered or not _POSITION.search(outline):
        yield from ((each, each[1].count("(") or each[1].count(",") + 1) for each in _IN.finditer(outline))
    if "array[" in lowered:
        yield from ((each, each[1].count("(") or each[1].count(",") + 1) for each in _ANY.finditer(outline))
    if " or " in lowered:
        yield from ((each, each[1].lower().count(" or ") + 2) for each in _OR.finditer(outline))
    if " when " in lowered and (head := _ASSIGNMENTS.match(outline)):
        yield from ((each, each[1].lower().count(" when ")) for each in _WHEN.finditer(head[0]))
