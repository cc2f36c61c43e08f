"""Remembers long gaps of deleted rows, so that a client finds the next row of a queue without walking over them.

A deleted row leaves a tombstone for a while. A client that takes and deletes the first row of a table, again and again,
would walk over more tombstones each time:

    x x x x x x x x x x x x x x x 8 9 …       scan from the beginning: 15 tombstones, then row 8
    └──── gap, as of version 40 ──┘           the next scan begins at row 8, if nothing in the gap is newer than 40
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from mynode.base.ids import Version
from mynode.storage.tree import Tree

WORTH_NOTING: Final = 128
"""A scan notes a gap if it finds at least this many tombstones before the first value."""
_GAPS: Final = 1_024


class Gaps:
    """Ranges that held no value as of some version. Only those that were used most recently are kept.

    A later view has no value in the range either, unless the range holds a record newer than that version.

    Invariant: the end of each range is beyond its start, in the direction of the scan.
    """

    __slots__ = ("_found",)

    def __init__(self) -> None:
        self._found: OrderedDict[tuple[bytes, bool], tuple[bytes, Version]] = OrderedDict()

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
