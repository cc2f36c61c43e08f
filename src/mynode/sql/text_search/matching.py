"""Decides whether a document matches a query.

Outside a phrase, a query is a plain condition on the presence of its words. Inside, each part yields the positions at
which its matches end, and their common width:

    'a' <-> 'b'     on  a:1,5 b:2,9      a shifted by 1: {2, 6}, intersected with b: {2, 9}, is {2} with width 1
    !'a'            on  a:1,5            everywhere but {1, 5}
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Set
from typing import Final, NamedTuple, TypeAlias

from mynode.base.pausing import pause_if_due
from mynode.sql.text_search.queries import parsed
from mynode.values.late.tsquery import AND, NOT, OR, PHRASE, Query, Word
from mynode.values.late.tsvector import MAX_POSITION, WEIGHT_SHIFT, Vector

Positions: TypeAlias = Callable[[Word], Collection[int] | None]
"""Where a document has a word; None if it has the word without positions, so that no phrase with it can match."""


class _Matches(NamedTuple):
    """The ends of matches. If `is_negated`, they are the positions at which no match ends."""

    ends: Set[int]
    is_negated: bool = False
    width: int = 0

    @property
    def exist(self) -> bool:
        return self.is_negated or bool(self.ends)


_NONE: Final = _Matches(frozenset())


def holds(query: Query, positions: Positions) -> bool:
    """Whether the document with these positions matches."""
    pause_if_due()
    if isinstance(query, Word):
        found = positions(query)
        return found is None or bool(found)
    if query.operator == NOT:
        return not holds(query.parts[0], positions)
    if query.operator == PHRASE:
        matches = _in_phrase(query, positions)
        return matches is not None and matches.exist
    return (all if query.operator == AND else any)(holds(part, positions) for part in query.parts)


def _in_phrase(query: Query, positions: Positions) -> _Matches | None:
    """None if the answer is unknown, because positions are missing."""
    pause_if_due()
    if isinstance(query, Word):
        found = positions(query)
        return None if found is None else _Matches(frozenset(found))
    left = _in_phrase(query.parts[0], positions)
    if query.operator == NOT:
        return None if left is None else _negated(left)
    for ordinal, part in enumerate(query.parts[1:]):
        right = _in_phrase(part, positions)
        known = [each for each in (left, right) if each is not None]
        if query.operator != OR and not all(each.exist for each in known):
            left = _NONE
        elif left is None or right is None:
            left = None
        elif query.operator == PHRASE:
            shift = query.distances[ordinal] + right.width
            left = _both(left, shift, right, 0, left.width + shift)
        else:
            left, right = left if left.exist else _NONE, right if right.exist else _NONE
            width = max(left.width, right.width)
            left = (_both if query.operator == AND else _either)(
                left, width - left.width, right, width - right.width, width
            )
    return left


def _both(left: _Matches, left_shift: int, right: _Matches, right_shift: int, width: int) -> _Matches:
    one, other = {end + left_shift for end in left.ends}, {end + right_shift for end in right.ends}
    if left.is_negated and right.is_negated:
        return _Matches(one | other, True, width)
    return _Matches(other - one if left.is_negated else one - other if right.is_negated else one & other, False, width)


def _either(left: _Matches, left_shift: int, right: _Matches, right_shift: int, width: int) -> _Matches:
    neither = _both(_negated(left), left_shift, _negated(right), right_shift, width)
    return _negated(neither)


def _negated(matches: _Matches) -> _Matches:
    return matches._replace(is_negated=not matches.is_negated)


def has_weight(word: Word, occurrence: int) -> bool:
    """Whether the operand accepts the weight of an occurrence."""
    return not word.weights or bool(word.weights >> (occurrence >> WEIGHT_SHIFT) & 1)


def matches(vector_text: str, query_text: str) -> bool:
    """`vector @@ query`. The empty query matches nothing."""
    query, vector = parsed(query_text), Vector(vector_text)

    def positions(word: Word) -> Collection[int] | None:
        found: list[int] = []
        for occurrences in vector.find(word.lexeme, is_prefix=word.is_prefix).values():
            if not occurrences:
                return None
            found += [each & MAX_POSITION for each in occurrences if has_weight(word, each)]
        return found

    return query is not None and holds(query, positions)
