"""Finds the groups within a match, by PostgreSQL's rules, and verifies its back references.

Given where a part begins and ends, automata tell where its inner parts can meet. Without back references, the preferred
place always works. With them, a place can turn out wrong, and the next one is tried.

Invariant: a call for a part is made only if its automaton accepts the span, or if the part is a back reference.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from mynode.base.limits import PORTION
from mynode.base.pausing import pause_if_due
from mynode.values.regex.automata import Automata, Mode
from mynode.values.regex.tree import (
    BackReference,
    Choice,
    Group,
    Part,
    Preference,
    Repetition,
    Sequence,
    too_complex,
)

type Span = tuple[int, int]
UNMATCHED: Final = (-1, -1)
_MOST_OPEN: Final = 100_000
"""How many repetitions of a part with back references can be remembered."""
_SHORTEST: Final = Preference.SHORTEST


def _offsets(start: int, ends: bytearray, prefers: Preference) -> Iterator[int]:
    """The offsets that a scan from `start` has found, the preferred first."""
    at = -1 if prefers is _SHORTEST else len(ends)
    while (at := ends.find(1, at + 1) if prefers is _SHORTEST else ends.rfind(1, 0, at)) >= 0:
        pause_if_due()
        yield start + at


class Dissection:
    """Dissects one match.

    Args:
        fold: back references compare texts after this function.
    """

    __slots__ = ("_automata", "_backtracks", "_fold", "_spans", "_tape", "_text")

    def __init__(self, automata: Automata, text: str, tape: str, groups: int, fold: Callable[[str], str]) -> None:
        self._automata, self._text, self._tape, self._fold = automata, text, tape, fold
        self._backtracks = False
        self._spans: list[Span] = [UNMATCHED] * (groups + 1)

    def of_match(self, tree: Part, start: int, ends: bytearray) -> list[Span] | None:
        """The spans of the preferred match among those that a scan from `start` has found, if one of them is real."""
        self._backtracks = tree.refers_back
        for end in _offsets(start, ends, tree.prefers):
            if self._fits(tree, start, end):
                self._spans[0] = start, end
                return self._spans
        return None

    def _fits(self, part: Part, start: int, end: int) -> bool:
        """Whether the part matches this span. If so, its groups are set, and otherwise they are all `UNMATCHED`."""
        if not (part.groups or part.refers_back):
            return True
        if self._backtracks:
            self._unset(part)
        match part:
            case Group():
                if fits := self._fits(part.body, start, end):
                    self._spans[part.number] = start, end
                return fits
            case Sequence():
                return self._sequence(part, start, end)
            case Choice():
                for branch in part.branches:
                    if self._accepts(branch, start, end) and self._fits(branch, start, end):
                        return True
                return False
            case Repetition() if part.least and not part.refers_back:
                return self._last_repetition(part, start, end)
            case Repetition():
                return self._repetitions(part, start, end)
        return self._accepts(part, start, end)

    def _unset(self, part: Part) -> None:
        for number in part.groups:
            self._spans[number] = UNMATCHED

    def _accepts(self, part: Part, start: int, end: int) -> bool:
        return next(self._ends(part, start, end, Preference.LONGEST), None) == end

    def _ends(self, part: Part, start: int, stop: int, prefers: Preference) -> Iterator[int]:
        if isinstance(part, BackReference):
            found = self._repeated(part, start, stop)
            return iter(found if prefers is _SHORTEST else found[::-1])
        return _offsets(start, self._automata[part, Mode.ALL, False].ends(self._tape, start, stop), prefers)

    def _repeated(self, part: BackReference, start: int, stop: int) -> range:
        """Where a back reference can end."""
        first, last = self._spans[part.group.number]
        if first < 0 or first == last:
            return range(start, start + (first >= 0))
        length, end = last - first, start
        if part.most is not None:
            stop = min(stop, start + part.most * length)
        while end + length <= stop and self._are_equal(first, end, length):
            end += length
        return range(start + part.least * length, end + 1, length)

    def _are_equal(self, one: int, other: int, length: int) -> bool:
        text, fold = self._text, self._fold
        for done in range(0, length, PORTION):
            pause_if_due()
            size = min(done + PORTION, length)
            if fold(text[one + done : one + size]) != fold(text[other + done : other + size]):
                return False
        return True

    def _sequence(self, sequence: Sequence, start: int, end: int) -> bool:
        """Each part takes what it prefers, from left to right, if the others can then match the rest."""
        parts, first = sequence.parts, start
        rests: bytearray | list[int] = []

        def cuts(ordinal: int, start: int) -> Iterator[int]:
            nonlocal rests
            part, bit = parts[ordinal], 1 << (len(parts) - 2 - ordinal)
            rests = rests or self._automata[sequence, Mode.PARTS, True].scan(self._tape, end, first)
            for cut in self._ends(part, start, end, part.prefers):
                if end - cut < len(rests) and rests[end - cut] & bit:
                    yield cut

        def only_cut(ordinal: int, start: int) -> int | None:
            if (rest := sequence.lengths_after[ordinal]) is not None:
                return end - rest
            return None if (length := parts[ordinal].length) is None else start + length

        if not sequence.refers_back:
            for ordinal, part in enumerate(parts):
                if (cut := only_cut(ordinal, start)) is None:
                    cut = next(cuts(ordinal, start))
                if part.groups and self._fits(part, start, cut) and part.groups[-1] == sequence.groups[-1]:
                    break
                start = cut
            return True

        def attempt(ordinal: int, start: int) -> tuple[int, Iterator[int]]:
            cut = only_cut(ordinal, start)
            return start, cuts(ordinal, start) if cut is None else iter((cut,))

        tried = [attempt(0, start)]
        while tried:
            pause_if_due()
            part, (start, others) = parts[len(tried) - 1], tried[-1]
            if (cut := next(others, None)) is None:
                self._unset(part)
                tried.pop()
            elif self._fits(part, start, cut):
                if len(tried) == len(parts):
                    return True
                tried.append(attempt(len(tried), cut))
        return False

    def _last_repetition(self, part: Repetition, start: int, end: int) -> bool:
        """`x{m,n}` counts as `x{m-1,n-1}x`, of which only the last `x` sets groups."""
        if part.most != 1:
            lasts = self._automata[part.body, Mode.ALL, True].ends(self._tape, end, start)
            cuts = self._ends(part.all_but_last, start, end, part.prefers)
            start = next(cut for cut in cuts if end - cut < len(lasts) and lasts[end - cut])
        return self._fits(part.body, start, end)

    def _repetitions(self, part: Repetition, start: int, end: int) -> bool:
        """Each repetition takes what the body prefers. It is empty only if the least count needs that."""
        body, least = part.body, part.least
        if start == end:
            is_tried = least == 1 or (least == 0 and body.prefers is not _SHORTEST)
            return (is_tried and self._accepts(body, start, end) and self._fits(body, start, end)) or least == 0
        rests = self._automata[part.unbounded, Mode.ALL, True].ends(self._tape, end, start)

        def cuts(start: int, count: int) -> Iterator[int]:
            for cut in self._ends(body, start, end, body.prefers):
                may_follow = count != part.most and end - cut < len(rests) and rests[end - cut]
                if count >= least if cut == end else may_follow and (cut > start or least - count >= end - cut):
                    yield cut

        if part.most is None and not part.refers_back:
            while (cut := next(cuts(start, 1))) < end:
                start = cut
            return self._fits(body, start, end)
        tried, seen = [(start, cuts(start, 1))], set[tuple[int, int]]()
        while tried:
            start, others = tried[-1]
            if (following := next(others, None)) is None:
                tried.pop()
                continue
            situation = following, len(tried) if part.most else min(len(tried), least)
            is_dissected = following == end or body.refers_back
            if situation not in seen and (not is_dissected or self._fits(body, start, following)):
                if following == end:
                    return True
                if len(tried) > _MOST_OPEN:
                    raise too_complex()
                seen.add(situation)
                tried.append((following, cuts(following, len(tried) + 1)))
        self._unset(body)
        return False
