"""Finds the keys of a path whose columns each pass a test, without decoding them: a skip scan.

For `a = 1 AND c = 7` and the path (a, b, c), `_sifted` reads the keys that begin with (1), and compares the bytes after
their `b`. A key that fails shows where the next match can be at the earliest: after (1, 4, 2) at (1, 4, 7), and after
(1, 4, 9) beyond (1, 4). If many keys in a row lie before that place, the scan jumps there. So it is never much slower
than reading the whole range, whatever the number of values of `b`.

Invariant: no key that is jumped over could match, in any state. So the jumps need not enter the read set.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from heapq import merge
from itertools import chain, product, starmap
from typing import Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.transaction import Item, Transaction
from mynode.relation.keys import ABOVE
from mynode.relation.paths import AccessPath, KeyLimits
from mynode.values.key_parts import Match, matcher

Cuts: TypeAlias = Sequence[bytes]
"""The ends of the ranges in which the encodings of a column pass, in ascending order: low, high, low, high, …"""
ANY: Final[Cuts] = (b"", ABOVE)

_FIRST_RUN: Final = 32
_LONG_GAP: Final = 24
"""A jump costs as much as testing about so many keys."""


class Grid(Frozen):
    """The keys of a path whose first columns are within the `cuts`. The other attributes are those of `SkipScan`."""

    path: AccessPath
    cuts: Sequence[Cuts]
    listed: int
    merged: int
    distinct: int

    def ranges(self, *, reverse: bool) -> list[tuple[tuple[bytes, ...], KeyLimits]]:
        """The ranges to read, in order, each with the encodings of the listed values that all its keys begin with."""
        last = self.cuts[self.listed] if self.listed < len(self.cuts) else ANY
        found = [
            (values, (prefix + low, prefix + high))
            for values in with_pauses(product(*(cuts[::2] for cuts in self.cuts[: self.listed])))
            for prefix in (self.path.prefix + b"".join(values),)
            for low, high in zip(last[::2], last[1::2], strict=True)
        ]
        first = self.path.limits[0]  # An index keeps other records before it.
        found = [(values, (max(low, first), high)) for values, (low, high) in found]
        return found[::-1] if reverse else found

    @property
    def is_plain(self) -> bool:
        """Whether the result is all keys of the `ranges`, one range after another."""
        return len(self.cuts) <= self.listed + 1 and not (self.merged or self.distinct)

    def items(self, transaction: Transaction, *, reverse: bool, is_exact: bool) -> Iterator[Item]:
        """The keys and their values. If `is_exact`, no key is read in advance."""
        ranges = self.ranges(reverse=reverse)
        start = len(self.path.prefix)

        def items_of(values: tuple[bytes, ...], limits: KeyLimits) -> Iterator[Item]:
            at = start + sum(map(len, values))
            return self._sifted(transaction, limits, at, reverse=reverse, is_exact=is_exact)

        if not self.merged:
            return chain.from_iterable(starmap(items_of, ranges))
        parts = [
            _by_rest(items_of(values, limits), start + sum(map(len, values[: self.merged])))
            for values, limits in with_pauses(ranges)
        ]
        return (item for _, item in merge(*parts, reverse=reverse))

    def _sifted(
        self, transaction: Transaction, limits: KeyLimits, at: int, *, reverse: bool, is_exact: bool
    ) -> Iterator[Item]:
        """The matching items of one range. The first column that is not listed begins `at` this byte."""
        low, high = limits
        first, longest = (1, 1) if is_exact else (_FIRST_RUN, ROWS_PER_BATCH)
        tests = [
            (cuts, self._columns(self.listed, number))
            for number, cuts in enumerate(self.cuts)
            if number > self.listed and cuts is not ANY
        ]
        group = None
        while low < high:
            for keys, values in transaction.scan_runs(low, high, reverse=reverse, first=first, longest=longest):
                pause_if_due()
                found = list(zip(keys, values, strict=True))
                for cuts, match in tests:
                    found = [item for item in found if bisect_right(cuts, item[0][match(item[0], at).end() :]) & 1]
                if self.distinct:
                    found, group = self._firsts(found, at, group)
                yield from found
                gap = self._gap(keys[-1], at, group) if len(keys) >= _LONG_GAP else None
                if gap is not None and gap[0] <= keys[-_LONG_GAP] < gap[1]:
                    low, high = (low, gap[0]) if reverse else (gap[1], high)
                    break
            else:
                return

    def _firsts(self, items: list[Item], at: int, group: bytes | None) -> tuple[list[Item], bytes | None]:
        """The first item of each group, and the prefix of the last group. `group` is that of the items before."""
        match = self._columns(self.listed, max(self.listed, self.distinct))
        firsts = []
        for item in items:
            if group is None or not group <= item[0] < group + ABOVE:
                group = item[0][: match(item[0], at).end()]
                firsts.append(item)
        return firsts, group

    def _gap(self, key: bytes, at: int, group: bytes | None) -> KeyLimits | None:
        """A range around the key in which no further key is wanted; None if there is none."""
        if group is not None and group <= key < group + ABOVE:
            return group, group + ABOVE
        for number in range(self.listed, len(self.cuts)):
            cuts, end = self.cuts[number], self._columns(self.listed, number)(key, at).end()
            place = bisect_right(cuts, key[end:])
            if not place & 1:
                before, after = cuts[place - 1] if place else b"", cuts[place] if place < len(cuts) else ABOVE
                return key[:end] + before, key[:end] + after
        return None

    def _columns(self, first: int, end: int) -> Match:
        return matcher(tuple(column.descending for column in self.path.columns[first:end]))


def _by_rest(items: Iterator[Item], start: int) -> Iterator[tuple[bytes, Item]]:
    return ((item[0][start:], item) for item in items)
