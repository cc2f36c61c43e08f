"""Keeps the decoded rows of leaves that are read repeatedly, because decoding is most of a scan's work.

The rows are attached to their leaf. A leaf of a committed tree never changes, so they cannot become stale: a write
makes a new leaf without rows. They are freed with their leaf, when no view needs it any more or the page cache evicts
it.

A leaf gets them once readers have spent about as much on decoding its rows as keeping all would cost. So an export
uses no memory here, and a leaf that changes all the time, or of which only one row is wanted, wastes little work.

Rows that are too long for their leaf are kept too, up to `_LONGEST_MEAN_BYTES` on average. They count for `base.intake`
as if they were read.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from operator import countOf, itemgetter
from typing import Any, Final, TypeAlias
from weakref import ref

from mynode.base import intake
from mynode.base.limits import DECODED_ROWS_BYTES, KIB
from mynode.base.pausing import pause_if_due
from mynode.mvcc.keyspace import TABLE_BYTES
from mynode.storage.nodes import MAX_PART_BYTES, KeptRows, Leaf, Record
from mynode.storage.tree import FAN_OUT, MIN_FILL, Tree

Decode: TypeAlias = Callable[[Sequence[bytes]], list[Any]]
Run: TypeAlias = tuple[list[bytes], list[Any]]
"""Keys and their values, in parallel lists."""
Part: TypeAlias = tuple[list[bytes], list[Any], bool]
"""A `Run` from one leaf, and whether it is decoded."""
Search: TypeAlias = Callable[[Leaf], int]
"""Returns 0 if a scan must read the leaf. Otherwise it is skipped, at this cost; see `relation.leaf_search`."""

_FULL_COST: Final = 3
"""The cost of decoding all columns, relative to decoding only the used ones."""
_MANY_LOOKUPS: Final = _FULL_COST * FAN_OUT
_UNSEARCHED_ROWS: Final = 200
_LONGEST_MEAN_BYTES: Final = 16 * KIB
"""Few look-ups can make a leaf due, so reading its long values must not take long."""
_REFUSALS_PER_EVICTION: Final = 8
"""A full cache changes slowly. Otherwise, scans of a larger table would evict all rows before using them again."""


@dataclass(frozen=True, slots=True)
class Decoder:
    """How one scan gets rows: from the cache, or else from `decode_used`, which may skip unused columns.

    Attributes:
        is_slow: decoding a row takes about as long as finding it, or longer. Only then do look-ups fill the cache.
        search: called only once a scan has returned rows, since empty parts before these are taken for deleted rows.
    """

    cache: RowCache
    decode_used: Decode
    is_slow: bool = True
    search: Callable[[], Search | None] | None = None

    def searching(self, search: Callable[[], Search | None] | None) -> Decoder:
        """The same with this `search`."""
        return Decoder(self.cache, self.decode_used, self.is_slow, search)

    def decode(self, values: Sequence[bytes]) -> list[Any]:
        """The rows for values of any length."""
        if sum(map(len, values)) > MAX_PART_BYTES:
            return [row for value in values for row in self.decode_used((value,))]
        return self.decode_used(values)

    def decode_remaining(self, items: list[Any]) -> list[Any]:
        """The items, with each value replaced by its row."""
        if (count := countOf(map(type, items), bytes)) in (0, len(items)):
            return self.decode(items) if count else items
        rows = iter(self.decode([item for item in items if type(item) is bytes]))
        return [next(rows) if type(item) is bytes else item for item in items]

    def rows_by(self, get: Callable[[bytes], bytes | None], keys: Sequence[bytes]) -> list[Any]:
        """The row of each key, or None for a key without one. It stops after the row that exceeds `MAX_PART_BYTES`."""
        values: list[bytes | None] = []
        size_bytes = 0
        for key in keys:
            values.append(value := get(key))
            if value and (size_bytes := size_bytes + len(value)) > MAX_PART_BYTES:
                break
        return self.decode_remaining(values)

    def rows_at(self, tree: Tree, keys: Sequence[bytes]) -> list[Any]:
        """Like `rows_by` with the tree's `get`, but faster. The keys belong to one table.

        It decodes at most one whole leaf. The leaves of a repeated query are all due at once, and it seldom pauses.
        """
        items: list[Any] = []
        table, cost = keys[0][:TABLE_BYTES], 1 if self.is_slow else 0
        encoded, size_bytes, may_admit = 0, 0, True
        for key, leaf in zip(keys, tree.leaves_at(keys), strict=True):
            if leaf is None:
                record = tree.get(key)
            else:
                known, long = leaf.decoded, leaf.long and leaf.long.get(key)
                kept = known.get(table) if type(known) is dict else None
                if type(known) is int and known < _MANY_LOOKUPS:
                    leaf.decoded = known + (_FULL_COST if long else cost)
                elif may_admit and not kept:
                    kept, may_admit = self.cache.after_lookups(leaf, table), False
                if kept:
                    near, rows = kept
                    slot = bisect_right(near, key) - 1
                    items.append(rows[slot] if near and near[slot] == key else None)
                    if long:
                        intake.read_bytes += long.length
                        if (size_bytes := size_bytes + long.length) > MAX_PART_BYTES:
                            return self.decode_remaining(items)
                    continue
                slot = bisect_right(near := leaf.keys, key) - 1
                record = tree.get(key) if long else leaf.records[slot] if near and near[slot] == key else None
            items.append(value := record and record[1])
            if value is not None:
                encoded += 1
                if (size_bytes := size_bytes + len(value)) > MAX_PART_BYTES:
                    return self.decode_remaining(items)
        if encoded == len(items):
            return self.decode_used(items)
        return self.decode_remaining(items) if encoded else items

    def parts(self, leaves: Iterator[tuple[Leaf, int, int]], wanted: int, *, reverse: bool) -> Iterator[Part]:
        """The rows or values in `Tree.leaves` of one table. `wanted` is the size of the first run."""
        cost = _FULL_COST if self.decode_used is self.cache.decode else 1
        begin, begins_at = self.search, wanted + _UNSEARCHED_ROWS
        search: Search | None = None
        for leaf, first, end in leaves:
            if begin and wanted > begins_at:
                search, begin = begin(), None
            if search and first < end and not leaf.long and (spent := search(leaf)):
                self.cache.rows_of(leaf, leaf.keys[first][:TABLE_BYTES], spent)
                yield [], [], True
            elif first < end:
                count, low = end - first, leaf.keys[first]
                kept = self.cache.rows_of(leaf, low[:TABLE_BYTES], cost * (count if count < wanted else wanted))
                if leaf.long and not kept:
                    wanted += count
                    yield from _with_long_values(leaf, first, end, -1 if reverse else 1)
                    continue
                keys, items = kept or _live(leaf.keys[first:end], leaf.records[first:end])
                if kept and count < len(leaf.keys):
                    start, stop = first, end
                    if len(keys) < len(leaf.keys):  # The leaf also has deleted rows, or those of other tables.
                        start, stop = bisect_left(keys, low), bisect_right(keys, leaf.keys[end - 1])
                    keys, items = keys[start:stop], items[start:stop]
                if leaf.long:
                    intake.read_bytes += _long_bytes(leaf, keys)
                wanted += len(keys)
                yield (keys[::-1], items[::-1], kept is not None) if reverse else (keys, items, kept is not None)

    def runs(self, parts: Iterator[Part], size: int, longest: int, *, all_keys: bool) -> Iterator[Run]:
        """The rows in runs; see `Transaction.scan_runs`. A value is decoded only when its run is due."""
        keys: list[bytes] = []
        rows: list[Any] = []
        long_bytes = 0
        for part in parts:
            more_keys, items, is_decoded = part
            if not items:
                pause_if_due()
                if rows and self.search:  # A LIMIT may have enough, and the next rows can be far away.
                    yield keys, rows
                    keys, rows, long_bytes = [], [], 0
            elif not is_decoded and len(items) < MIN_FILL:  # A leaf with long values comes in short parts.
                long_bytes += sum(map(len, items))
            while len(items) >= (room := size - len(rows)):
                keys += more_keys[0 if all_keys else room - 1 : room]
                rows += items[:room] if is_decoded else self.decode_used(items[:room])
                yield keys, rows
                keys, rows, size = [], [], min(2 * size, longest)
                more_keys, items = more_keys[room:], items[room:]
            if items:
                keys += more_keys if all_keys else more_keys[-1:]
                rows += items if is_decoded else self.decode_used(items)
                if long_bytes > MAX_PART_BYTES // 2:
                    yield keys, rows
                    keys, rows, long_bytes = [], [], 0
        yield keys, rows


def _with_long_values(leaf: Leaf, first: int, end: int, step: int) -> Iterator[Part]:
    for each in leaf.parts_with_long_values(leaf.keys[first:end][::step], leaf.records[first:end][::step]):
        yield *_live(*each), False


def _long_bytes(leaf: Leaf, keys: Sequence[bytes]) -> int:
    long = leaf.long
    return sum([long[key].length for key in keys if key in long]) if long else 0


def _live(keys: list[bytes], records: list[Record]) -> Run:
    values = [value for _, value in records if value is not None]
    if len(values) < len(keys):
        keys = [key for key, (_, value) in zip(keys, records, strict=True) if value is not None]
    return keys, values


class RowCache:
    """Decides which leaves keep their rows. Kept rows have all their columns decoded.

    Attributes:
        decode: converts values to immutable rows. A row must depend only on the bytes of its value.
        limit_bytes: how much memory the kept rows may take, as `size_of` estimates it.
        kept_bytes: how much they take.
    """

    def __init__(self, decode: Decode, size_of: Callable[[list[Any]], int]) -> None:
        self.decode = decode
        self.limit_bytes = DECODED_ROWS_BYTES
        self.kept_bytes = 0
        self._size_of = size_of
        self._sizes: OrderedDict[ref[Leaf], int] = OrderedDict()
        self._refusals = 0

    def rows_of(self, leaf: Leaf, table: bytes, cost: int) -> KeptRows | None:
        """The kept rows of the leaf with this prefix. If None, the scan decodes some by itself, at this cost."""
        known = leaf.decoded
        if not isinstance(known, int):
            return known.get(table) or self._admit(leaf, table, known)
        if known >= _FULL_COST * len(leaf.keys):
            return self._admit(leaf, table, {})
        leaf.decoded = known + cost
        return None

    def after_lookups(self, leaf: Leaf, table: bytes) -> KeptRows | None:
        """Like `rows_of`, for a leaf that look-ups have paid for. If it is refused, they must pay again."""
        if not isinstance(known := leaf.decoded, int):
            return self._admit(leaf, table, known) if self.kept_bytes < self.limit_bytes else None
        if (kept := self._admit(leaf, table, {})) is None:
            leaf.decoded = 0
        return kept

    def _admit(self, leaf: Leaf, table: bytes, others: dict[bytes, KeptRows]) -> KeptRows | None:
        if self.kept_bytes >= self.limit_bytes:
            self._refusals += 1
            if self._refusals % _REFUSALS_PER_EVICTION == 0:
                self._evict_oldest()
            return None
        own = slice(bisect_left(leaf.keys, table), bisect_right(leaf.keys, table, key=itemgetter(slice(TABLE_BYTES))))
        keys, values = _live(leaf.keys[own], leaf.records[own])
        long_bytes = _long_bytes(leaf, keys)
        if long_bytes > _LONGEST_MEAN_BYTES * len(keys):
            return None
        if long := leaf.long:
            values = [long[key].read() if key in long else value for key, value in zip(keys, values, strict=True)]
        leaf.decoded = known = {**others, table: (keys, self.decode(values))}
        size, entry = sum(self._size_in(leaf, kept) for kept in known.values()), ref(leaf, self._forget)
        self._forget(entry)  # It may be there for another table, or from another thread.
        self._sizes[entry] = size
        self.kept_bytes += size
        return known[table]

    def _size_in(self, leaf: Leaf, kept: KeptRows) -> int:
        keys, rows = kept
        if not leaf.long:
            return self._size_of(rows)
        # A sample could miss the long rows, or the long elements of an array.
        return max(sum(self._size_of([row]) for row in rows), _long_bytes(leaf, keys))

    def trim(self) -> None:
        """Evict rows until the rest is within `limit_bytes`."""
        while self.kept_bytes > self.limit_bytes and self._sizes:
            self._evict_oldest()

    def _evict_oldest(self) -> None:
        try:
            oldest, size = self._sizes.popitem(last=False)
        except KeyError:  # Another thread has just freed the last leaves.
            return
        self.kept_bytes -= size
        if (leaf := oldest()) is not None:
            leaf.decoded = 0

    def _forget(self, entry: ref[Leaf]) -> None:
        size = self._sizes.pop(entry, 0)
        self.kept_bytes -= size
