"""Finds rows in inverted indexes. The entries of one term, its posting list, are in the order of the rows' keys.

A `Search` describes which terms a row must have. It returns candidates: every row that has the terms, and perhaps
others, so the caller checks its condition on each. With the lists

    red    1, 4, 7, 9          all_of(red, round)    walks `round`, the shorter list, and looks up red 4 and red 5: 4
    round  4, 5                any_of(red, round)    merges the lists: 1, 4, 5, 7, 9

Everything is read through the transaction, so serializable validation needs nothing else. A row that begins to match
either gets a new entry in a list that was walked or at a key that was looked up, or it was a candidate and was read.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from heapq import merge
from itertools import groupby
from math import prod
from typing import Final, Protocol

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.transaction import Transaction
from mynode.relation.keys import ABOVE, ROW_PREFIX_BYTES

_MOST_SORTED: Final = 200_000
"""The most entries that a search for a prefix sorts in memory. With more, it does not narrow the search."""
_MOST_LISTS: Final = 1_000
"""The most lists that are merged."""
_MOST_PROBES: Final = 4
"""How many other parts an `_AllOf` asks about each row of its rarest part. The commoner ones rarely rule a row out."""


class Search(Protocol):
    """The terms that a row must have."""

    def size(self, transaction: Transaction) -> float:
        """About how many entries `rows` reads; infinite if the search cannot be used."""

    def rows(self, transaction: Transaction) -> Iterator[bytes]:
        """The keys of the candidates, in order, each once."""

    def allows(self, transaction: Transaction, row: bytes) -> bool:
        """False if the row with this key does not match."""


class _Term(Frozen):
    key: bytes

    def size(self, transaction: Transaction) -> float:
        return transaction.view.tree.estimated_count(self.key, self.key + ABOVE)

    def rows(self, transaction: Transaction) -> Iterator[bytes]:
        return (row for _, row in transaction.scan(self.key, self.key + ABOVE))

    def allows(self, transaction: Transaction, row: bytes) -> bool:
        pause_if_due()
        return transaction.get(self.key + row[ROW_PREFIX_BYTES:]) is not None


class _Prefix(Frozen):
    key: bytes

    def size(self, transaction: Transaction) -> float:
        size = transaction.view.tree.estimated_count(self.key, self.key + ABOVE)
        return size if size <= _MOST_SORTED else float("inf")

    def rows(self, transaction: Transaction) -> Iterator[bytes]:
        runs: list[list[bytes]] = []
        for _, row in with_pauses(transaction.scan(self.key, self.key + ABOVE)):
            if not runs or len(runs[-1]) == _MOST_LISTS:
                runs.append([])
            runs[-1].append(row)
        return (row for row, _ in groupby(merge(*map(sorted, with_pauses(runs)))))

    def allows(self, transaction: Transaction, row: bytes) -> bool:
        return True


class _AllOf(Frozen):
    parts: tuple[Search, ...]

    def size(self, transaction: Transaction) -> float:
        return min((part.size(transaction) for part in with_pauses(self.parts)), default=float("inf"))

    def rows(self, transaction: Transaction) -> Iterator[bytes]:
        sizes = [part.size(transaction) for part in with_pauses(self.parts)]
        first, *others = sorted(range(len(sizes)), key=sizes.__getitem__)
        rows = self.parts[first].rows(transaction)
        for ordinal in others[:_MOST_PROBES]:
            rows = filter(partial(self.parts[ordinal].allows, transaction), rows)
        return rows

    def allows(self, transaction: Transaction, row: bytes) -> bool:
        pause_if_due()
        return all(part.allows(transaction, row) for part in self.parts[:_MOST_PROBES])


class _AtLeast(Frozen):
    count: int
    parts: tuple[Search, ...]

    def size(self, transaction: Transaction) -> float:
        if len(self.parts) > _MOST_LISTS:
            return float("inf")
        return sum(part.size(transaction) for part in with_pauses(self.parts))

    def rows(self, transaction: Transaction) -> Iterator[bytes]:
        for row, found in groupby(merge(*(part.rows(transaction) for part in self.parts))):
            pause_if_due()
            if len(list(found)) >= self.count:
                yield row

    def allows(self, transaction: Transaction, row: bytes) -> bool:
        if len(self.parts) > _MOST_PROBES:
            return True
        return sum(part.allows(transaction, row) for part in self.parts) >= self.count


def matching_share(search: Search, transaction: Transaction, rows: float) -> float:
    """About the share of a table's rows that match, as if terms were independent; 0 if the index cannot tell."""
    pause_if_due()
    if isinstance(search, _AllOf):
        return prod(matching_share(part, transaction, rows) for part in search.parts) if search.parts else 0
    if isinstance(search, _AtLeast) and search.count == 1:
        return max((matching_share(part, transaction, rows) for part in search.parts), default=0)
    return min(1, search.size(transaction) / rows) if isinstance(search, _Term) else 0


EVERYTHING: Final[Search] = _AllOf(())
NOTHING: Final[Search] = _AtLeast(1, ())


def with_term(key: bytes) -> Search:
    """The rows with the term whose entries begin with `key`."""
    return _Term(key)


def with_prefix(key: bytes) -> Search:
    """The rows with any of the terms whose entries begin with `key`."""
    return _Prefix(key)


def at_least(count: int, parts: Iterable[Search]) -> Search:
    """The rows that match at least `count` of the parts."""
    return _AtLeast(count, tuple(with_pauses(parts))) if count > 0 else EVERYTHING


def all_of(parts: Iterable[Search]) -> Search:
    """The rows that match every part."""
    flat = [each for part in with_pauses(parts) for each in (part.parts if isinstance(part, _AllOf) else (part,))]
    return _AllOf(tuple(dict.fromkeys(flat)))


def any_of(parts: Iterable[Search]) -> Search:
    """The rows that match at least one part."""
    distinct = tuple(dict.fromkeys(with_pauses(parts)))
    return distinct[0] if len(distinct) == 1 else _AtLeast(1, distinct)
