"""Makes lists longer, so that those of about the same length have the same shape (`syntax.shapes`).

An item is repeated, where that cannot change the result, until there are 4, 6, 8, 12, 16, 24 and so on:

    IN (7, 8, 9, 10, 11)                      IN (7, 8, 9, 10, 11, 11)
    IN ($1, $2, $3, $4, $5) LIMIT $6          IN ($1, $2, $3, $4, $5, $6) LIMIT $7, with the fifth value twice

The same goes for `= ANY (ARRAY[…])`, `… OR (a = 1 AND b = 2) OR …`, and the `WHEN id = 7 THEN 'a'` of an UPDATE.
Items have no calls, which can be volatile. A plan has the copies of literals only once their number has varied.

The patterns match the *outline* of a text: it has a NUL for each literal and for quoted names.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from itertools import count, islice
from typing import Final, NamedTuple

from mynode.base.caches import cached
from mynode.base.limits import SHORT_LIST_ITEMS, SIMILAR_CHARS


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


class _Padded(NamedTuple):
    """How to pad the texts of one outline.

    Attributes:
        around: the new pieces between the literals.
        repeats: the pieces of each item that is repeated, and how many times; from right to left.
        sources, copies: see `Shape`.
    """

    around: Sequence[str]
    repeats: Sequence[tuple[slice, int]]
    sources: Sequence[int]
    copies: Collection[range]


def pad(pieces: list[str]) -> tuple[Sequence[int], Collection[range]]:
    """Pad the lists in the pieces of a `Shape`, unless they would get too long. Returns its `sources` and `copies`."""
    outline = "\0".join(pieces[::2])
    if (padded := _padded(outline)) is None:
        return (), ()
    longer, chars = pieces.copy(), 0
    for item, missing in padded.repeats:
        for literal in pieces[item][::2]:
            chars += len(literal) * missing
            if chars > SIMILAR_CHARS or (literal[0] == '"' and "," in literal):  # `"a", "b"` is not one operand.
                return (), ()
        longer[item] *= 1 + missing
    longer[::2] = padded.around
    pieces[:] = longer
    return padded.sources, padded.copies


@cached(50)
def _padded(outline: str) -> _Padded | None:
    """None if nothing is missing. Parameters are repeated only if the text uses each once and in order."""
    given = outline.count("$")
    is_in_order = _PARAMETER.findall(outline) == list(map(str, range(1, given + 1)))
    if not (gaps := [gap for gap in _gaps(outline) if is_in_order or "$" not in gap[1]]):
        return None
    parts, repeats, sources, copies = list[str](), list[tuple[slice, int]](), list[int](), set[range]()
    start, stop, added, indexes = 0, 1, 0, iter(range(given))
    for end, item, missing in sorted(gaps):
        passed, start, width = outline[start:end], end, 2 * item.count("\0")
        parts += passed, item * missing
        stop += 2 * passed.count("\0")
        repeats.append((slice(stop - width, stop), missing))
        sources += islice(indexes, passed.count("$"))
        if "$" in item:
            sources += sources[-item.count("$") :] * missing
        else:
            copies.add(range(first := stop - width + added, first + width * missing))
        added += width * missing
    sources += indexes
    outline = "".join(parts) + outline[start:]
    if len(sources) > given:
        head, *others = _PARAMETER.split(outline)[::2]
        outline = head + "".join(map("${}{}".format, count(1), others))
    return _Padded(outline.split("\0"), repeats[::-1], sources if len(sources) > given else (), copies)


def _gaps(outline: str) -> Iterator[tuple[int, str, int]]:
    """Where an item is missing, its outline, and how many times. No list's outline more than doubles."""
    for found, length in _lists(outline, outline.lower()):
        missing = -length % (1 << (length - 1).bit_length() - 2) if length > SHORT_LIST_ITEMS else 0
        if 0 < missing * len(found[2]) <= len(found[1]):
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
