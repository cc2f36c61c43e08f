"""The node's side of a backup: builds its blocks from a read view, a few milliseconds' work at a time."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from mynode.backup.format import RANGE_BYTES, End, Records, Unchanged, encode_block
from mynode.base.frozen import Frozen
from mynode.base.ids import Version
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


class Extraction:
    """Builds the blocks after the title. Its iterators yield an encoded block, or None when other tasks should have a
    turn.

    For a full backup, call `changed` with the whole key space; for an incremental one, call `compare` with all known
    ranges, in order. Then call `finish`.

    Args:
        tree: the state to be copied.
        since: the version of the last backup.
    """

    def __init__(self, tree: Tree, since: Version = 0) -> None:
        self._tree = tree
        self._since = since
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
            if self._tree.newest_exceeds(low, high, self._since) or self._tree.count_in(low, high) != count:
                yield from self.changed(low, high)
                continue
            yield from self._end_range()
            self._lows.append(low)
            self._counts.append(count)
            yield from self._end_unchanged(_RANGES_AT_ONCE)
            yield None

    def changed(self, low: bytes, high: bytes | None) -> Iterator[bytes | None]:
        """Copy the records with low <= key < high. Neighbouring ranges are joined and divided again."""
        yield from self._end_unchanged(1)
        if self._low is None:
            self._low = low
        for keys, records in self._tree.scan_leaves(low, high):
            for key, record in zip(keys, records, strict=True):
                if self._bytes >= RANGE_BYTES:
                    yield from self._end_range()
                    self._low = key
                self._keys.append(key)
                self._records.append(record)
                self._bytes += len(key) + len(record[1] or b"")
        yield None

    def finish(self) -> Iterator[bytes | None]:
        """The last blocks."""
        yield from self._end_range()
        yield from self._end_unchanged(1)
        yield self._encode(End(self._tree.count))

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
