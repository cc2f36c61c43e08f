"""Finds rows in inverted indexes. The entries of one term, its posting list, are in the order of the rows' keys.

A `Search` describes which terms a row must have. It returns candidates: every row that has the terms, and perhaps
others, so the caller checks its condition on each. With the lists

    red    1, 4, 7, 9          all_of(red, round)    walks `round`, the shorter list, and looks up red 4 and red 5: 4
    round  4, 5                any_of(red, round)    merges the lists: 1, 4, 5, 7, 9

A row with at least 5 of 7 terms has one of the 3 rarest. So `at_least` merges these lists, and looks up the rest.
Look-ups come in batches. If the rows of a batch are close together in a list, that part of it is walked instead.

Everything is read through the transaction, so serializable validation needs nothing else. A row that begins to match
either gets a new entry in a list that was walked or at a key that was looked up, or it was a candidate and was read.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from heapq import merge
from itertools import chain, groupby, islice
from math import prod
from operator import itemgetter
from typing import Final, Protocol

from mynode.base.frozen import Frozen
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due, sorted_with_pauses, with_pauses
from mynode.mvcc.transaction import Transaction
from mynode.relation.keys import ABOVE, ROW_PREFIX_BYTES

_MOST_SORTED: Final = 200_000
"""The most entries that a search for a prefix sorts in memory. With more, it does not narrow the search."""
_MOST_LISTS: Final = 1_000
"""The most lists that are merged."""
_MOST_PROBES: Final = 4
"""How many other parts an `_AllOf` asks about each row of its rarest part. The commoner ones rarely rule a row out."""
_FEW_ROWS: Final = 8
_ENTRIES_AHEAD: Final = 128
_ENTRIES_PER_LOOKUP: Final = 16
"""Walking so many entries takes about as long as looking up one."""


class Search(Protocol):
    """The terms that a row must have."""

    def size(self, transaction: Transaction) -> float:
        """About how many entries `rows` reads; infinite if the search cannot be used."""

    def rows(self, transaction: Transaction) -> Iterator[bytes]:
        """The keys of the candidates, in order, each once."""

    def keep(self, transaction: Transaction, rows: list[bytes]) -> list[bytes]:
        """Those of these keys, which are in order, whose rows may match."""


def batches_of(search: Search, transaction: Transaction) -> Iterator[list[bytes]]:
    """The `rows` in batches, which may be empty. No batch reads more entries than all before it."""
    if isinstance(search, _AllOf):
        first, *others = _rarest_first(transaction, search.parts)
        return map(partial(_AllOf(tuple(others)).keep, transaction), batches_of(first, transaction))
    rows = search.rows(transaction)
    return _in_batches(transaction, rows) if _is_dense(search) else ([row] for row in rows)


def _is_dense(search: Search) -> bool:
    """Whether each entry that it reads gives a row. Otherwise the search for the next row can be long."""
    if isinstance(search, _AtLeast):
        return search.count == 1 and all(map(_is_dense, search.parts))
    return isinstance(search, (_Term, _Prefix))


def _in_batches[T](transaction: Transaction, rows: Iterator[T]) -> Iterator[list[T]]:
    """They grow slowly if what they read ahead can conflict."""
    count, divisor = 0, 3 if transaction.record_reads else 1
    longest = 1 if transaction.notes.reads_exactly and transaction.record_reads else ROWS_PER_BATCH
    while batch := list(islice(rows, min(count // divisor or 1, longest))):
        pause_if_due()
        yield batch
        count += len(batch)


def _listed(transaction: Transaction, low: bytes, high: bytes) -> Iterator[bytes]:
    """The rows of the entries in this range, for a caller that reads them all."""
    return chain.from_iterable(_runs(transaction, low, high))


def _runs(transaction: Transaction, low: bytes, high: bytes) -> Iterator[list[bytes]]:
    for _, rows in transaction.scan_runs(low, high, first=ROWS_PER_BATCH, longest=ROWS_PER_BATCH):
        pause_if_due()
        yield rows


class _Term(Frozen):
    key: bytes

    def size(self, transaction: Transaction) -> float:
        return transaction.view.tree.estimated_count(self.key, self.key + ABOVE)

    def rows(self, transaction: Transaction) -> Iterator[bytes]:
        low, high = self.key, self.key + ABOVE
        if transaction.record_reads:  # Reading ahead would conflict with more writers.
            return map(itemgetter(1), transaction.scan(low, high))
        runs = transaction.scan_runs(low, high, first=_FEW_ROWS, longest=_ENTRIES_AHEAD)
        return chain.from_iterable(map(itemgetter(1), runs))

    def keep(self, transaction: Transaction, rows: list[bytes]) -> list[bytes]:
        pause_if_due()
        key = self.key
        if len(rows) > _FEW_ROWS:
            low, high = key + rows[0][ROW_PREFIX_BYTES:], key + rows[-1][ROW_PREFIX_BYTES:] + b"\0"
            is_short = transaction.view.tree.estimated_count(low, high) <= _ENTRIES_PER_LOOKUP * len(rows)
            if is_short and not transaction.has_written_in(low, high):
                if transaction.record_reads:  # The range would conflict with more writers.
                    transaction.rely_on([key + row[ROW_PREFIX_BYTES:] for row in rows])
                return list(filter(set(rows).__contains__, _listed(transaction.unrecorded(), low, high)))
        return [row for row in rows if transaction.get(key + row[ROW_PREFIX_BYTES:]) is not None]


class _Prefix(Frozen):
    key: bytes

    def size(self, transaction: Transaction) -> float:
        size = transaction.view.tree.estimated_count(self.key, self.key + ABOVE)
        return size if size <= _MOST_SORTED else float("inf")

    def rows(self, transaction: Transaction) -> Iterator[bytes]:
        listed = _listed(transaction, self.key, self.key + ABOVE)
        return map(itemgetter(0), groupby(sorted_with_pauses(listed)))

    def keep(self, transaction: Transaction, rows: list[bytes]) -> list[bytes]:
        return rows


def _rarest_first(transaction: Transaction, parts: Sequence[Search]) -> list[Search]:
    sizes = [part.size(transaction) for part in with_pauses(parts)]
    return [parts[ordinal] for ordinal in sorted(range(len(sizes)), key=sizes.__getitem__)]


class _AllOf(Frozen):
    parts: tuple[Search, ...]

    def size(self, transaction: Transaction) -> float:
        return min((part.size(transaction) for part in with_pauses(self.parts)), default=float("inf"))

    def rows(self, transaction: Transaction) -> Iterator[bytes]:
        return chain.from_iterable(batches_of(self, transaction))

    def keep(self, transaction: Transaction, rows: list[bytes]) -> list[bytes]:
        for part in self.parts[:_MOST_PROBES]:
            rows = rows and part.keep(transaction, rows)
        return rows


class _AtLeast(Frozen):
    count: int
    parts: tuple[Search, ...]

    def size(self, transaction: Transaction) -> float:
        if len(self.parts) > _MOST_LISTS:
            return float("inf")
        return sum(part.size(transaction) for part in with_pauses(self.parts))

    def rows(self, transaction: Transaction) -> Iterator[bytes]:
        parts = _rarest_first(transaction, self.parts) if self.count > 1 else self.parts
        merged = max(len(parts) - self.count + 1, 0)
        found = merge(*(part.rows(transaction) for part in parts[:merged]))
        if self.count == 1:
            for row, _ in groupby(found):
                pause_if_due()
                yield row
            return
        for batch in _in_batches(transaction, _counted(found)):
            yield from _with_enough(transaction, dict(batch), parts[merged:], self.count)

    def keep(self, transaction: Transaction, rows: list[bytes]) -> list[bytes]:
        if len(self.parts) > _MOST_PROBES:
            return rows
        return _with_enough(transaction, dict.fromkeys(rows, 0), self.parts, self.count)


def _counted(rows: Iterable[bytes]) -> Iterator[tuple[bytes, int]]:
    for row, same in groupby(rows):
        pause_if_due()
        yield row, len(list(same))


def _with_enough(
    transaction: Transaction, counts: dict[bytes, int], parts: Sequence[Search], least: int
) -> list[bytes]:
    """The rows whose count reaches `least`, if each part that they match adds one."""
    rows = list(counts)
    for ordinal, part in enumerate(parts):
        needed = least - (len(parts) - ordinal)
        if not (rows := [row for row in rows if needed <= counts[row] < least]):
            break
        for row in part.keep(transaction, rows):
            counts[row] += 1
    return [row for row, count in counts.items() if count >= least]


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
