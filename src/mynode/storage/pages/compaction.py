"""Returns the free pages of the page file to the file system, while entries are applied and views are read.

Every checkpoint cuts the free pages off the end of the file. Compaction makes the end free: it marks what is stored
there as dirty, and ordinary checkpoints write it to the first free pages.

    before                 A . . B . . . C . D          three checkpoints later, the old C and D are free
    C and D are dirty      A C D B . . . c . d
    after                  A C D B

So it needs no room for a second file, and it is as safe against a crash as any checkpoint. Pages that a read view can
reach stay until that view is gone. The records do not change, so each node compacts on its own.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache
from itertools import islice, repeat
from sys import maxsize
from typing import Final

from mynode.base.limits import MIB
from mynode.storage.nodes import Location
from mynode.storage.pages.engine import PageEngine
from mynode.storage.pages.format import PAGE_BYTES, page_of
from mynode.storage.pages.free_space import FreeSpace

THOROUGH: Final = 0.05
LENIENT: Final = 0.5
"""The share of the file that may stay free: after VACUUM FULL, and otherwise."""
WORTHWHILE_PAGES: Final = 4 * MIB // PAGE_BYTES
"""A node does not begin to compact by itself for fewer pages."""
_FEW_PAGES: Final = 16
_PASSES: Final = 4
"""A long value may find no gap that is long enough until the pass before has emptied the pages around it."""
_SETTLING_CHECKPOINTS: Final = 5
"""Three, until what the first gives up is free; two more for their free lists, which may be at the end of the file."""
_STEP_LEAVES: Final = 32
_DIRTY_BYTES: Final = 8 * MIB


def compact(engine: PageEngine, tolerance: float, room_bytes: Callable[[], int] = lambda: maxsize) -> Iterator[bool]:
    """The steps of a compaction. If a step yields True, the caller must force a checkpoint before the next one.

    A step takes a few milliseconds and may adopt a tree, so no edit may be open. It raises the errors of reading pages.

    Args:
        tolerance: the share of the file that may stay free.
        room_bytes: returns how much the next step may move. Free pages may be holes, so filling them takes space.
    """
    yield from repeat(True, _SETTLING_CHECKPOINTS)
    for _ in range(_PASSES):
        before = engine.status()
        if before.free_pages <= max(_FEW_PAGES, tolerance * before.pages):
            return
        low: bytes | None = b""
        gaps = engine.free_space()
        while low is not None:
            low = _move_down(engine, low, before.pages - before.free_pages, gaps, room_bytes() // PAGE_BYTES)
            yield engine.unwritten_bytes >= _DIRTY_BYTES
        yield from repeat(True, _SETTLING_CHECKPOINTS)
        after = engine.status()
        if after.pages == before.pages or after.waiting_pages - after.unread_pages > _FEW_PAGES:
            return


def _move_down(engine: PageEngine, low: bytes, end: int, gaps: FreeSpace, most_pages: int) -> bytes | None:
    """Mark what lies beyond page `end` as dirty, for some leaves from key `low` on. Returns the key to continue at.

    A run for which `gaps` has no earlier place stays where it is. Moving it would make the file longer.
    """
    left = most_pages

    @cache
    def is_misplaced(location: Location) -> bool:
        nonlocal left
        page = page_of(location.ref)
        if page + location.pages <= end or location.pages > most_pages or left <= 0:
            return False
        has_gap = location.pages == 1 or gaps.allocate(location.pages) < page
        left -= has_gap * location.pages
        return has_gap

    lows = [key for key, _ in islice(engine.tree.leaf_slots(low, None), _STEP_LEAVES + 1)]
    editor = engine.tree.edit()
    pages = sum(editor.rewrite(key, is_misplaced) for key in lows[:_STEP_LEAVES])
    if editor.root is not engine.tree.root:
        engine.adopt(editor.commit(), engine.applied.index, engine.applied.term, written_bytes=pages * PAGE_BYTES)
    if left <= 0 < most_pages:
        return low
    return lows[-1] if len(lows) > _STEP_LEAVES else None
