"""The read set: every key and key range that a transaction has read, absent keys included."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence, Set
from itertools import chain, filterfalse, groupby, islice, pairwise
from operator import itemgetter
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import astuple

from mynode.base.limits import MAX_READ_SET_BYTES, MAX_READ_SET_ITEMS, MAX_ROW_LOCKS
from mynode.base.pausing import in_portions
from mynode.mvcc.keyspace import COUNTERS, INDEXES, ROWS, TABLE_BYTES, after_prefix, crowded, table_of

KeyRange: TypeAlias = tuple[bytes, bytes | None]
"""low <= key < high; high None means to the end."""

_ITEM_OVERHEAD_BYTES: Final = 10
"""The maximum encoding overhead of a key or a range."""
_FEW_KEYS: Final = 8
_PART_ITEMS: Final = 256
_MANY_HALVINGS: Final = 8
"""Once half of a set's gaps were closed so many times, its ranges cover most of the keys that it has not read."""
_SMALL_BYTES: Final = MAX_READ_SET_ITEMS * _ITEM_OVERHEAD_BYTES
"""A set of this size is within all bounds."""


class ReadSet(Struct, eq=False):
    """Keys and ranges, bounded by `limits.MAX_READ_SET_ITEMS` and `limits.MAX_READ_SET_BYTES`.

    When a bound is reached, neighbours are joined into ranges: the keys 10, 11 and 95 become the ranges 10 to 11 and 95
    to 95, for example. Coarser ranges may cause a conflict that the precise set would not have had, but never hide one.

    Attributes:
        keys: a dict used as an ordered set, so that the encoding does not depend on hash seeds.
        ranges: in the order of reading; never empty, but they may overlap.
        present: keys that had a value. A deletion conflicts with them; an update does not.
        is_exact: it stays exact up to `limits.MAX_ROW_LOCKS`, and never enters the log. Beyond that, it has whole
            tables instead of their keys.
        whole: those tables, by the keys of their locks.
        size_bytes: an upper bound of the encoded size of what was added.

    Invariant: everything ever added is covered.
    """

    keys: dict[bytes, None] = {}
    ranges: list[KeyRange] = []
    present: dict[bytes, None] = {}
    is_exact: bool = False
    whole: Set[bytes] = frozenset()
    _is_coarse: bool = False
    _halvings: int = 0
    size_bytes: int = 0

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ReadSet) and astuple(self)[:3] == astuple(other)[:3]

    def __hash__(self) -> int:
        raise TypeError("a read set can change")

    def add_key(self, key: bytes) -> None:
        """Record that the transaction has read `key`, whether or not it has a value."""
        if key not in self.keys:
            self.keys[key] = None
            self.size_bytes += len(key) + _ITEM_OVERHEAD_BYTES
            if self.size_bytes > _SMALL_BYTES:
                self._bound()

    def add_each(self, keys: Collection[bytes]) -> None:
        """Like `add_key` for each of these different keys, but faster. Can pause."""
        if len(keys) <= _FEW_KEYS:
            own, size_bytes = self.keys, self.size_bytes
            for key in keys:
                if key not in own:
                    own[key] = None
                    size_bytes += len(key) + _ITEM_OVERHEAD_BYTES
            self.size_bytes = size_bytes
            if size_bytes > _SMALL_BYTES:
                self._bound()
            return
        for portion in in_portions(keys):
            if new := list(filterfalse(self.keys.__contains__, portion)):
                self.keys.update(dict.fromkeys(new))
                self._grow(sum(map(len, new)) + (len(new) - 1) * _ITEM_OVERHEAD_BYTES)

    def add_keys(self, keys: Sequence[bytes], *, are_scattered: bool = False) -> None:
        """Like `add_key` for keys of one table. In a coarse set their range stands for them, unless `are_scattered`."""
        if self._is_coarse and not are_scattered:
            self.add_range(min(keys), max(keys) + b"\0")
        elif table_of(keys[0]) not in self.whole:
            known = len(self.keys)
            self.keys.update(dict.fromkeys(keys))
            self._grow((len(self.keys) - known) * (max(map(len, keys)) + _ITEM_OVERHEAD_BYTES))

    def add_ascending(self, keys: Sequence[bytes]) -> None:
        """Like `add_keys`, but a coarse set keeps the wide gaps between the keys, until `_MANY_HALVINGS`."""
        if not self._is_coarse or self._halvings >= _MANY_HALVINGS:
            self.add_keys(keys)
            return
        start = 0
        while start < len(keys):
            end = bisect_right(keys, keys[start][:-1] + b"\xff", start)  # the keys that share all but its last byte
            self.add_range(keys[start], keys[end - 1] + b"\0")
            start = end

    def add_present(self, key: bytes) -> None:
        """Record that the transaction depends on the existence of `key`, but not on its value."""
        if key not in self.present and key not in self.keys:
            self.present[key] = None
            self._grow(len(key))

    def add_range(self, low: bytes, high: bytes | None) -> None:
        """Add low <= key < high; an empty range adds nothing. A range that touches the last one extends it."""
        if high is not None and low >= high:
            return
        if self.ranges:
            last_low, last_high = self.ranges[-1]
            if last_low <= low and (last_high is None or low <= last_high):
                further = _further(last_high, high)
                if further != last_high:
                    self.ranges[-1] = (last_low, further)
                    self._grow(0 if further is None else len(further))
                return
        self.ranges.append((low, high))
        self._grow(len(low) + (0 if high is None else len(high)))

    def add_all(self, other: ReadSet) -> None:
        """Add everything that another transaction has read. Can pause."""
        if other.keys:
            self.add_each(other.keys)
        if other.present or other.ranges:
            for key in other.present:
                self.add_present(key)
            for low, high in other.ranges:
                self.add_range(low, high)

    def clear(self) -> None:
        """Forget all reads, because another set has taken them over."""
        self.keys, self.ranges, self.present, self.whole, self.size_bytes = {}, [], {}, frozenset(), 0

    def __len__(self) -> int:
        return len(self.keys) + len(self.ranges) + len(self.present)

    def starts(self) -> Iterator[bytes]:
        """All keys, and the first key of each range."""
        return chain(self.keys, self.present, (low for low, _ in self.ranges))

    def in_parts(self) -> Iterator[ReadSet]:
        """Sets that are quick to validate, and together cover this one."""
        if len(self) <= _PART_ITEMS:
            yield self
            return
        keys, ranges, present = iter(self.keys), iter(self.ranges), iter(self.present)
        while part := ReadSet(
            dict.fromkeys(islice(keys, _PART_ITEMS)),
            list(islice(ranges, _PART_ITEMS)),
            dict.fromkeys(islice(present, _PART_ITEMS)),
        ):
            yield part

    def without(self, keys: Set[bytes]) -> ReadSet:
        """The same set, with these keys cut out of it."""
        rest, ordered = ReadSet(), sorted(keys)
        rest.add_all(ReadSet({key: None for key in self.keys if key not in keys}, [], self.present))
        for low, high in self.ranges:
            start, end = low, len(ordered) if high is None else bisect_left(ordered, high)
            for key in ordered[bisect_left(ordered, low) : end]:
                rest.add_range(start, key)
                start = key + b"\0"
            rest.add_range(start, high)
        return rest

    def _grow(self, added_bytes: int) -> None:
        self.size_bytes += added_bytes + _ITEM_OVERHEAD_BYTES
        if self.size_bytes > _SMALL_BYTES:
            self._bound()

    def _bound(self) -> None:
        items = len(self.keys) + len(self.ranges) + len(self.present)
        if not self.is_exact:
            if items > MAX_READ_SET_ITEMS or self.size_bytes > MAX_READ_SET_BYTES:
                self._coarsen()
        elif items > (MAX_ROW_LOCKS // 8 if self.whole else MAX_ROW_LOCKS):
            self._widen()

    def add_table(self, table: bytes) -> None:
        """Add all rows and index entries of a table, given the key of its lock."""
        for prefix in (table, INDEXES + table[1:]):
            self.add_range(prefix, after_prefix(prefix))

    def _widen(self) -> None:
        """Replace the keys of the tables that have the most by ranges. Whatever is left is a small part."""
        counts = Counter([key[:TABLE_BYTES] for key in self.starts() if ROWS <= key < COUNTERS])
        self.whole = self.whole | set(map(table_of, crowded(counts, MAX_ROW_LOCKS // 16)))
        prefixes = {space + table[1:] for table in self.whole for space in (ROWS, INDEXES)}
        self.keys = {key: None for key in self.keys if key[:TABLE_BYTES] not in prefixes}
        self.present = {key: None for key in self.present if key[:TABLE_BYTES] not in prefixes}
        outside = [(low, high) for low, high in self.ranges if low[:TABLE_BYTES] not in prefixes]
        self.ranges = [*((prefix, after_prefix(prefix)) for prefix in sorted(prefixes)), *outside]
        if len(self) > MAX_ROW_LOCKS // 8:  # There are that many tables, or definitions.
            self.whole = self.whole | set(map(table_of, counts))
            self.is_exact = False

    def _coarsen(self) -> None:
        """Turn the set into disjoint ranges, and join the closest neighbours until it is at half its limit."""
        # Keys that differ only in their last byte are joined at once, since a load of many rows has little else.
        runs = [list(run) for _, run in groupby(sorted(self.keys | self.present), itemgetter(slice(-1)))]
        ranges = _coalesce([*self.ranges, *[(run[0], run[-1] + b"\0") for run in runs]])
        while len(ranges) > 1 and (len(ranges) > MAX_READ_SET_ITEMS // 2 or _size_of(ranges) > MAX_READ_SET_BYTES // 2):
            ranges = _join_closest(ranges)
            self._halvings += 1
        self.keys = {}
        self.present = {}
        self.ranges, self._is_coarse = ranges, True
        self.size_bytes = _size_of(ranges)


_COMPARED_BYTES: Final = 64
"""Longer common prefixes of two keys all count as equally long."""


def _size_of(ranges: list[KeyRange]) -> int:
    """An upper bound of the encoded size."""
    return sum(len(low) + len(high or b"") + _ITEM_OVERHEAD_BYTES for low, high in ranges)


def _coalesce(ranges: Iterable[KeyRange]) -> list[KeyRange]:
    """The same keys as disjoint ranges in order; ranges that overlap or touch are joined."""
    joined: list[KeyRange] = []
    for low, high in sorted(ranges, key=itemgetter(0)):
        if joined and (joined[-1][1] is None or low <= joined[-1][1]):
            joined[-1] = (joined[-1][0], _further(joined[-1][1], high))
        else:
            joined.append((low, high))
    return joined


def _further(a: bytes | None, b: bytes | None) -> bytes | None:
    return None if a is None or b is None else max(a, b)


def _join_closest(ranges: list[KeyRange]) -> list[KeyRange]:
    """Close half of the gaps between disjoint ranges, beginning with neighbours that share the longest prefix.

    So keys of one table are joined long before a range spans two tables: of the keys "t1 a", "t1 b", "t2 a" and "t2 c",
    the gap between "t1 b" and "t2 a" is the last to be closed.
    """
    gaps = range(1, len(ranges))
    starts = [int.from_bytes(low[:_COMPARED_BYTES].ljust(_COMPARED_BYTES, b"\0")) for low, _ in ranges]
    different_bits = [0, *((start ^ following).bit_length() for start, following in pairwise(starts))]
    closed = set(sorted(gaps, key=different_bits.__getitem__)[: (len(ranges) + 1) // 2])
    joined = ranges[:1]
    for gap in gaps:
        if gap in closed:
            joined[-1] = (joined[-1][0], ranges[gap][1])
        else:
            joined.append(ranges[gap])
    return joined
