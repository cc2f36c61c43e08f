"""The node's side of a backup: builds its blocks from a read view, a few milliseconds' work at a time."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, starmap
from operator import itemgetter

from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.limits import LONG_BYTES
from mynode.mvcc.garbage import KeyRange, dead_ranges
from mynode.mvcc.history import HISTORY_END, history_key
from mynode.mvcc.retention import retention_of
from mynode.server.backup.format import RANGE_BYTES, End, Records, Unchanged, encode_block
from mynode.storage.nodes import Record
from mynode.storage.tree import Tree

_RANGES_AT_ONCE = 1_000
"""How many unchanged ranges one block names."""


class KnownRanges(Frozen):
    """Consecutive ranges of the last backup: where they begin, how many records each had, and where the last one ends
    (None: at the end of the key space).
    """

    lows: Sequence[bytes]
    counts: Sequence[int]
    end: bytes | None


class LiveRanges:
    """The keys of a tree that are not garbage at a watermark."""

    def __init__(self, tree: Tree, watermark: Version) -> None:
        self._dead = _merged(dead_ranges(tree, watermark))

    def within(self, low: bytes, high: bytes | None) -> Iterator[tuple[bytes, bytes | None]]:
        """The parts of this range that are not garbage."""
        for at in range(bisect_right(self._dead, low, key=itemgetter(1)), len(self._dead)):
            dead_low, dead_high = self._dead[at]
            if high is not None and dead_low >= high:
                break
            if low < dead_low:
                yield low, dead_low
            low = dead_high
        if high is None or low < high:
            yield low, high


class Extraction:
    """Builds the blocks after the title. Its iterators yield an encoded block, or None when other tasks should have a
    turn.

    For a full backup, call `changed` with the whole key space; for an incremental one, call `compare` with all known
    ranges, in order. Then call `finish`.

    Args:
        tree: the state to be copied. What is garbage in it is left out.
        since: the version of the last backup.
    """

    def __init__(self, tree: Tree, since: Version = 0) -> None:
        self._tree = tree
        self._since = since
        self._live = LiveRanges(tree, retention_of(tree).floor).within
        self._count = 0
        self._number = 0
        self._low: bytes | None = None
        """Where the range of `_keys` begins; None if there is none."""
        self._keys: list[bytes] = []
        self._records: list[Record] = []
        self._bytes = 0
        self._lows: list[bytes] = []
        self._counts: list[int] = []

    def compare(self, known: KnownRanges) -> Iterator[bytes | None]:
        """Copy the ranges that have changed, and name the others."""
        for at, (low, count) in enumerate(zip(known.lows, known.counts, strict=True)):
            high = known.lows[at + 1] if at + 1 < len(known.lows) else known.end
            if self._has_newer(low, high) or sum(self._tree.count_in(*part) for part in self._live(low, high)) != count:
                yield from self.changed(low, high)
                continue
            yield from self._end_range()
            self._lows.append(low)
            self._counts.append(count)
            self._count += count
            yield from self._end_unchanged(_RANGES_AT_ONCE)
            yield None

    def _has_newer(self, low: bytes, high: bytes | None) -> bool:
        """A record of the history has an old version, but its key says when it came there."""
        added = self._tree.first_key(max(low, history_key(self._since + 1)))
        is_added = added is not None and added < HISTORY_END and (high is None or added < high)
        return is_added or self._tree.newest_exceeds(low, high, self._since)

    def changed(self, low: bytes, high: bytes | None) -> Iterator[bytes | None]:
        """Copy the records with low <= key < high. Neighbouring ranges are joined and divided again."""
        yield from self._end_unchanged(1)
        if self._low is None:
            self._low = low
        for keys, records in chain.from_iterable(starmap(self._tree.scan_leaves, self._live(low, high))):
            self._count += len(keys)
            for key, record in zip(keys, records, strict=True):
                if self._bytes >= RANGE_BYTES:
                    yield from self._end_range()
                    self._low = key
                self._keys.append(key)
                self._records.append(record)
                self._bytes += len(key) + len(record[1] or b"")
            if self._bytes > LONG_BYTES:
                yield None
        yield None

    def finish(self) -> Iterator[bytes | None]:
        """The last blocks."""
        yield from self._end_range()
        yield from self._end_unchanged(1)
        yield self._encode(End(self._count))

    def _end_range(self) -> Iterator[bytes]:
        # An empty range is left out, so that the one before it extends further. Only the first must stay.
        if self._keys or self._low == b"":
            yield self._encode(Records(self._low or b"", self._keys, self._records))
            self._keys, self._records, self._bytes = [], [], 0
        self._low = None

    def _end_unchanged(self, at_least: int) -> Iterator[bytes]:
        if len(self._lows) >= at_least:
            yield self._encode(Unchanged(self._lows, self._counts))
            self._lows, self._counts = [], []

    def _encode(self, block: Records | Unchanged | End) -> bytes:
        self._number += 1
        return encode_block(self._number, block)


def _merged(ranges: Iterable[KeyRange | None]) -> list[KeyRange]:
    """These ranges in order, without those that lie inside another. Ranges of prefixes cannot overlap otherwise."""
    merged: list[KeyRange] = []
    for low, high in sorted(filter(None, ranges)):
        if not merged or merged[-1][1] <= low:
            merged.append((low, high))
    return merged
