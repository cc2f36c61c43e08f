"""Makes lists longer, so that those of about the same length have the same shape (`syntax.similar`).

An item is repeated, where that cannot change the result, until there are 4, 6, 8, 12, 16, 24 and so on:

    IN (7, 8, 9, 10, 11)                      IN (7, 8, 9, 10, 11, 11)
    IN ($1, $2, $3, $4, $5) LIMIT $6          IN ($1, $2, $3, $4, $5, $6) LIMIT $7, with the fifth value twice

The same goes for `= ANY (ARRAY[…])`, `… OR (a = 1 AND b = 2) OR …`, and the `WHEN id = 7 THEN 'a'` of an UPDATE.
Items have no calls, which can be volatile. A plan has the copies of literals only once their number has varied.

The patterns match the *outline* of a text: it has a NUL for each literal and for quoted names.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import count, islice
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


def pad(pieces: list[str], most_chars: int) -> tuple[list[int], set[range]]:
    """Add up to so many characters to the lists in the pieces of a `Shape`. Returns its `sources` and `copies`.

    Parameters are repeated only if the text uses each once and in order.
    """
    outline = "\0".join(pieces[::2])
    if not (gaps := _gaps(outline)):
        return [], set()
    given, rest = outline.count("$"), iter(pieces[1::2])
    is_in_order = _PARAMETER.findall(outline) == list(map(str, range(1, given + 1)))
    parts, literals, sources, copies = list[str](), list[str](), list[int](), set[range]()
    start, indexes = 0, count()
    for end, item, missing in (*gaps, (len(outline), "", 0)):
        parts.append(outline[start:end])
        literals += islice(rest, parts[-1].count("\0"))
        sources += islice(indexes, parts[-1].count("$"))
        start, first = end, len(literals) - item.count("\0")
        chars = (len(item) + sum(map(len, copied := literals[first:]))) * missing
        has_several_names = any(each[0] == '"' and "," in each for each in copied)
        if 0 < chars <= most_chars and not has_several_names and (is_in_order or "$" not in item):
            most_chars -= chars
            parts.append(item * missing)
            literals += copied * missing
            if "$" in item:
                sources += sources[-item.count("$") :] * missing
            else:
                copies.add(range(2 * first + 1, 2 * (first + len(copied) * missing) + 1))
    if len(literals) > SIMILAR_LITERALS and sum(each[0] != '"' for each in literals) > SIMILAR_LITERALS:
        return [], set()
    outline = "".join(parts)
    if len(sources) > given:
        head, *others = _PARAMETER.split(outline)[::2]
        outline = head + "".join(map("${}{}".format, count(1), others))
    pieces[:] = [""] * (2 * len(literals) + 1)
    pieces[::2], pieces[1::2] = outline.split("\0"), literals
    return sources if len(sources) > given else [], copies


@lru_cache(128)
def _gaps(outline: str) -> list[tuple[int, str, int]]:
    """Where an item is missing, its outline, and how many times."""
    return sorted(
        (found.end(2), found[2], missing)
        for found, length in _lists(outline, outline.lower())
        if length > SHORT_LIST_ITEMS and (missing := -length % (1 << (length - 1).bit_length() - 2))
    )


def _lists(outline: str, lowered: str) -> Iterator[tuple[re.Match[str], int]]:
    if "position" not in lowered or not _POSITION.search(outline):
        yield from ((each, each[1].count("(") or each[1].count(",") + 1) for each in _IN.finditer(outline))
    if "array[" in lowered:
        yield from ((each, each[1].count("(") or each[1].count(",") + 1) for each in _ANY.finditer(outline))
    if " or " in lowered:
        yield from ((each, each[1].lower().count(" or ") + 2) for each in _OR.finditer(outline))
    if " when " in lowered and (head := _ASSIGNMENTS.match(outline)):
        yield from ((each, each[1].lower().count(" when ")) for each in _WHEN.finditer(head[0]))
