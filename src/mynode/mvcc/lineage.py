"""Tells at which keys two versions of one state machine may differ, so that a cache can follow the writes.

A write leaves a record with its version, and inner nodes know the newest version below each child. So a tree shows
what was written since any older version, at a cost that depends only on the number of these writes. The exception is a
tombstone that was collected. The lineage remembers where that has happened.

Invariant: if a key has different values at two versions, then every tree that is at least as new as both has a record
of the key that is newer than the older version, or the key is in a range that `erased_since` returns for that version.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from itertools import takewhile
from typing import Final

from mynode.base.ids import Version
from mynode.mvcc.keyspace import COUNTERS, ROWS
from mynode.storage.tree import Tree

_REMEMBERED_RANGES: Final = 4_096


class Lineage:
    """What the views of one state machine share. It belongs to the process, and no result depends on it.

    Attributes:
        newest: returns the newest tree, with its overlays; None if the machine is gone.
        floor: records up to this version may have been removed anywhere.
    """

    __slots__ = ("__weakref__", "_erased", "floor", "newest")

    def __init__(self, newest: Callable[[], Tree | None] = lambda: None) -> None:
        self.newest = newest
        self.floor: Version = 0
        self._erased: deque[tuple[Version, bytes, bytes]] = deque()

    def note_erased(self, ranges: Iterable[tuple[bytes, bytes]], watermark: Version) -> None:
        """Note that records up to the watermark are being removed from these ranges. The watermark never goes back."""
        self._erased += [(watermark, low, high) for low, high in ranges if low < COUNTERS and high > ROWS]
        while len(self._erased) > _REMEMBERED_RANGES:
            self.floor = max(self.floor, self._erased.popleft()[0])

    def erased_since(self, version: Version, low: bytes, high: bytes) -> set[tuple[bytes, bytes]]:
        """The parts of a range of rows or index entries from which records newer than `version` may be missing."""
        if version < self.floor:
            return {(low, high)}
        recent = takewhile(lambda each: each[0] > version, reversed(self._erased))
        return {(max(low, start), min(high, end)) for _, start, end in recent if start < high and low < end}
