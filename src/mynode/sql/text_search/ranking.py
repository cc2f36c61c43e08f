"""`ts_rank` and `ts_rank_cd`. They round to REAL where PostgreSQL does, so that equal ranks stay equal.

`ts_rank` weighs how often the words occur or, for AND and phrases, how near to each other. `ts_rank_cd` sums over the
covers, the shortest stretches that match (cover density ranking).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise
from math import exp, log, log2, sqrt
from struct import Struct
from typing import Any, Final, NamedTuple, TypeAlias

from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import ArraySubscriptError, InvalidParameterValueError, NullValueNotAllowedError
from mynode.sql.text_search.matching import has_weight, holds
from mynode.sql.text_search.queries import parsed
from mynode.values.arrays import dimensions
from mynode.values.late.tsquery import AND, PHRASE, Operation, Query, Word, words
from mynode.values.late.tsvector import MAX_POSITION, WEIGHT_SHIFT, Vector
from mynode.values.reals import shortest

USUAL_WEIGHTS: Final = (0.1, 0.2, 0.4, 1.0)
_REAL: Final = Struct("f")
_SUM_OF_INVERSE_SQUARES: Final = 1.64493406685
_FARTHEST: Final = 100
_BY_LOG_LENGTH, _BY_LENGTH, _BY_DISTANCE, _BY_LEXEMES, _BY_LOG_LEXEMES, _BY_ITSELF = 1, 2, 4, 8, 16, 32
"""The bits of the argument `normalization`."""

_Divisors: TypeAlias = Sequence[tuple[int, Callable[[], float]]]


def _real(number: float) -> float:
    rounded: float = _REAL.unpack(_REAL.pack(number))[0]
    return rounded


_USUAL_REALS: Final = list(map(_real, USUAL_WEIGHTS))


def _weights(given: tuple[Any, ...]) -> list[float]:
    if given is USUAL_WEIGHTS:
        return _USUAL_REALS
    if len(dimensions(given)) != 1:
        raise ArraySubscriptError("array of weight must be one-dimensional")
    if len(given) < len(USUAL_WEIGHTS):
        raise ArraySubscriptError("array of weight is too short")
    if None in given:
        raise NullValueNotAllowedError("array of weight must not contain nulls")
    weights = [_real(each if each >= 0 else usual) for each, usual in zip(given, USUAL_WEIGHTS, strict=False)]
    if max(weights) > 1:
        raise InvalidParameterValueError("weight out of range")
    return weights


def _length(vector: Vector) -> int:
    return sum(len(occurrences) or 1 for occurrences in vector.values())


def rank(given: tuple[Any, ...], vector_text: str, query_text: str, normalization: int = 0) -> float:
    """`ts_rank`."""
    weights, vector, query = _weights(given), Vector(vector_text), parsed(query_text)
    if query is None or not vector:
        return 0.0
    are_prefixes = {word.lexeme: word.is_prefix for word in reversed(list(words(query)))}
    found = [[*vector.find(each, is_prefix=are_prefixes[each]).values()] for each in with_pauses(sorted(are_prefixes))]
    needs_all = isinstance(query, Operation) and query.operator in (AND, PHRASE) and len(found) > 1
    result = (_by_nearness if needs_all else _by_frequency)(weights, found)
    divisors: _Divisors = (
        (_BY_LOG_LENGTH, lambda: log2(_length(vector) + 1)),
        (_BY_LENGTH, lambda: _length(vector)),
        (_BY_LEXEMES, lambda: len(vector)),
        (_BY_LOG_LEXEMES, lambda: log2(len(vector) + 1)),
    )
    for bit, divisor in divisors:
        if normalization & bit:
            result = _real(result / divisor())
    return shortest(_real(result / _real(result + 1)) if normalization & _BY_ITSELF else result)


def _by_frequency(weights: Sequence[float], found: Sequence[Sequence[Sequence[int]]]) -> float:
    """The nth occurrence of a word counts 1/n² of its weight, but the heaviest counts in full."""
    result = 0.0
    for occurrences in with_pauses([each for lexemes in found for each in lexemes]):
        own = [weights[each >> WEIGHT_SHIFT] for each in occurrences or (0,)]
        total, heaviest = 0.0, max(own)
        for number, weight in enumerate(own, 1):
            total = _real(total + _real(weight / number**2))
        total = _real(_real(heaviest + total) - _real(heaviest / (own.index(heaviest) + 1) ** 2))
        result = _real(result + total / _SUM_OF_INVERSE_SQUARES)
    return _real(result / len(found))


def _by_nearness(weights: Sequence[float], found: Sequence[Sequence[Sequence[int]]]) -> float:
    """Each pair of occurrences of different words counts like the probability of an independent event."""
    result: float | None = None
    earlier: list[Sequence[int]] = []
    for lexemes in found:
        for own, other in ((own, other) for own in lexemes for other in earlier):
            for first in own or (MAX_POSITION,):
                pause_if_due()
                for second in other or (MAX_POSITION,):
                    distance = abs((first & MAX_POSITION) - (second & MAX_POSITION))
                    if distance or not (own and other):
                        both = _real(weights[first >> WEIGHT_SHIFT] * weights[second >> WEIGHT_SHIFT])
                        pair = _real(sqrt(_real(both * _nearness(distance))))
                        result = pair if result is None else _real(1 - (1 - result) * (1 - pair))
        earlier += lexemes[-1:]
    return _real(1e-20) if result is None else result


def _nearness(distance: int) -> float:
    return _real(1 / (1.005 + 0.05 * exp(distance / 1.5 - 2)) if 0 < distance <= _FARTHEST else 1e-30)


class _Hit(NamedTuple):
    """An occurrence of a lexeme, and the operands that mean it."""

    position: int
    weight: int
    lexeme: str
    words: list[Word]


def rank_by_covers(given: tuple[Any, ...], vector_text: str, query_text: str, normalization: int = 0) -> float:
    """`ts_rank_cd`."""
    weights, vector, query = _weights(given), Vector(vector_text), parsed(query_text)
    if query is None or not (hits := _hits(query, vector)):
        return 0.0
    result, centres = 0.0, []
    for cover in _covers(query, hits):
        noise = cover[-1].position - cover[0].position - (len(cover) - 1)
        if all(weights[hit.weight] for hit in cover):
            mean = len(cover) / sum(1 / weights[hit.weight] for hit in cover)
            result += mean / (1 + (noise if noise >= 0 else (len(cover) - 1) // 2))
        centres.append((cover[0].position + cover[-1].position) / 2)
    closeness = sum(1 / (after - before) for before, after in pairwise(centres) if after > before)
    divisors: _Divisors = (
        (_BY_LOG_LENGTH, lambda: log(_length(vector) + 1)),
        (_BY_LENGTH, lambda: _length(vector)),
        (_BY_DISTANCE, lambda: len(centres) / closeness if closeness else 1),
        (_BY_LEXEMES, lambda: len(vector)),
        (_BY_LOG_LEXEMES, lambda: log2(len(vector) + 1)),
    )
    for bit, divisor in divisors:
        if normalization & bit:
            result /= divisor()
    return shortest(_real(result / (result + 1) if normalization & _BY_ITSELF else result))


def _hits(query: Query, vector: Vector) -> list[_Hit]:
    found: defaultdict[tuple[int, int, str], list[Word]] = defaultdict(list)
    for word in dict.fromkeys(words(query)):
        for lexeme, occurrences in vector.find(word.lexeme, is_prefix=word.is_prefix).items():
            pause_if_due()
            for each in occurrences:
                if has_weight(word, each):
                    found[each & MAX_POSITION, each >> WEIGHT_SHIFT, lexeme].append(word)
    return [_Hit(*key, found[key]) for key in with_pauses(sorted(found))]


def _covers(query: Query, hits: Sequence[_Hit]) -> Iterator[Sequence[_Hit]]:
    """From each start, go right until the query holds, and from there left until it holds again."""

    def reach(ordinals: range) -> int | None:
        seen: defaultdict[Word, set[int]] = defaultdict(set)
        for ordinal in ordinals:
            for word in hits[ordinal].words:
                seen[word].add(hits[ordinal].position)
            if holds(query, seen.__getitem__):
                return ordinal
        return None

    start = 0
    while (last := reach(range(start, len(hits)))) is not None:
        first = reach(range(last, start - 1, -1))
        if first is not None:
            yield hits[first : last + 1]
            start = first
        start += 1
