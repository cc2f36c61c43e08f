"""Remembers long gaps of deleted rows, so that a client finds the next row of a queue without walking over them.

A deleted row leaves a tombstone for a while. A client that takes and deletes the first row of a table, again and again,
would walk over more tombstones each time:

    x x x x x x x x x x x x x x x 8 9 …       scan from the beginning: 15 tombstones, then row 8
    └──── gap, as of version 40 ──┘           the next scan begins at row 8, if nothing in the gap is newer than 40

The catalog has a tombstone for each name that was dropped since the watermark, including those of temporary tables.
It is scanned after each change of the schema, so its scans remember the few values of each twig that has few.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterator
from typing import Final
from weakref import WeakKeyDictionary

from mynode.base.ids import Version
from mynode.storage.nodes import Inner, Record
from mynode.storage.tree import Tree

WORTH_NOTING: Final = 128
"""A scan notes a gap if it finds at least this many tombstones before the first value."""
_GAPS: Final = 1_024
_FEW_VALUES: Final = 128
"""Of the 2,300 or so records of a twig."""


class Gaps:
    """Ranges that held no value as of some version. Only those that were used most recently are kept.

    A later view has no value in the range either, unless the range holds a record newer than that version.

    Invariant: the end of each range is beyond its start, in the direction of the scan.
    """

    __slots__ = ("_found", "_sparse")

    def __init__(self) -> None:
        self._found: OrderedDict[tuple[bytes, bool], tuple[bytes, Version]] = OrderedDict()
        self._sparse: WeakKeyDictionary[Inner, tuple[list[bytes], list[Record]]] = WeakKeyDictionary()
        """For twigs of the catalog, the records that have values."""

    def __len__(self) -> int:
        return len(self._found)

    def end(self, tree: Tree, version: Version, start: bytes, *, reverse: bool) -> bytes:
        """The key at which a scan of `tree` at `version` can begin, instead of `start`, with the same result."""
        found = self._found.get((start, reverse))
        if found is None:
            return start
        end, since = found
        low, high = (end, start) if reverse else (start, end)
        if version < since or tree.newest_exceeds(low, high, since):
            return start
        self._found.move_to_end((start, reverse))
        return end

    def note(self, version: Version, start: bytes, end: bytes, *, reverse: bool) -> None:
        """Note that a view of `version` has no value between the two keys, excluding the higher key."""
        self._found[start, reverse] = end, version
        self._found.move_to_end((start, reverse))
        if len(self._found) > _GAPS:
            self._found.popitem(last=False)

    def scan_catalog(self, tree: Tree, low: bytes, high: bytes) -> Iterator[tuple[list[bytes], list[Record]]]:
        """Like `Tree.scan_leaves` for a range of the catalog, but it may leave out tombstones."""
        for start, end, twig in tree.twigs(low, high):
            if start == low or end == high or not isinstance(twig, Inner):
                yield from tree.scan_leaves(start, end)
                continue
            if (known := self._sparse.get(twig)) is None:
                found = {key: record for key, record in tree.scan(start, end) if record[1] is not None}
                known = list(found), list(found.values())
                if len(found) <= _FEW_VALUES:
                    self._sparse[twig] = known
            if known[0]:
                yield known
