"""Decides which pages may be written: free ones, and those that nobody can reach any more."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator

from mynode.base.frozen import Frozen
from mynode.base.invariant import invariant
from mynode.storage.nodes import Location
from mynode.storage.pages.cache import NodeCache
from mynode.storage.pages.format import (
    META_PAGES,
    EncodedExtents,
    Extent,
    encode_extents,
    encode_free_list,
    extent_of,
    free_list_pages,
    location_of,
)
from mynode.storage.pages.free_space import FreeSpace

_LOCATIONS_PER_STEP = 256


class GivenUp(Frozen):
    """The locations that `checkpoint` no longer reaches. Living trees of epochs up to `epoch` may still reach them.

    While a long statement holds such a tree, every checkpoint lists them again. So they are `encoded` only once.
    """

    checkpoint: int
    epoch: int
    locations: list[Location]
    pages: int
    encoded: list[EncodedExtents]

    @classmethod
    def of(cls, checkpoint: int, epoch: int, locations: list[Location]) -> GivenUp:
        """Counts and encodes the pages."""
        pages = sum(location.pages for location in locations)
        return cls(checkpoint, epoch, locations, pages, encode_extents(map(extent_of, locations)))


class PageLedger:
    """Keeps the free pages, and those that were given up but can still be reached.

    Say a leaf is in page 20 when checkpoint 7 is made, and changes afterwards:

    | checkpoint | the leaf is in | page 20                                                                           |
    |------------|----------------|-----------------------------------------------------------------------------------|
    | 7          | page 20        | in use                                                                            |
    | 8          | page 31        | given up; if meta 8 is damaged, a start still needs the page for meta 7           |
    | 9          | page 31        | meta 9 has replaced meta 7, so no meta reaches page 20 any more                   |
    | 10         | page 31        | free, unless a read view still holds a tree from before checkpoint 8              |

    So the pages that checkpoint n gives up become free when checkpoint n + 1 is durable and no tree from before the
    start of checkpoint n is still alive.

    Invariants (`check_invariants`): no page is free or given up twice. Every page of the file is free, given up, or
    reachable from the newest meta or a running checkpoint.
    """

    def __init__(self, free: Iterable[Extent], given_up: Iterable[Extent], checkpoint: int, page_count: int) -> None:
        """The arguments are as in the newest meta and its free list."""
        self.space = FreeSpace(free, page_count)
        self.freed_pages = self.space.pages
        """How many pages have become free since somebody last reset this."""
        self._waiting = deque((GivenUp.of(checkpoint, 0, [location_of(extent) for extent in given_up]),))

    @property
    def waiting_pages(self) -> int:
        """How many pages are given up but not free yet."""
        return sum(item.pages for item in self._waiting.copy())  # The checkpoint's thread may change the original.

    def unread_pages(self, oldest_epoch: int) -> int:
        """How many of `waiting_pages` wait only for further checkpoints, and not for a reader."""
        return sum(item.pages for item in self._waiting.copy() if item.epoch < oldest_epoch)

    def give_up(self, item: GivenUp) -> None:
        """Note what a checkpoint no longer reaches, now that it is durable."""
        self._waiting.append(item)

    def reclaim(self, durable_checkpoint: int, oldest_epoch: int, nodes: NodeCache) -> Iterator[None]:
        """Free the pages that nobody can reach, some in each step, and give up the free pages at the end of the file.

        No living tree has an epoch before `oldest_epoch`.
        """
        waiting = self._waiting
        while waiting and waiting[0].checkpoint < durable_checkpoint and waiting[0].epoch < oldest_epoch:
            locations = waiting[0].locations
            while locations:
                for location in locations[-_LOCATIONS_PER_STEP:]:
                    nodes.discard(location.ref)
                    self.space.release(extent_of(location))
                    self.freed_pages += location.pages
                del locations[-_LOCATIONS_PER_STEP:]
                yield
            waiting.popleft()
        self.space.trim()

    def make_free_list(self, given_up: GivenUp) -> tuple[int, bytes]:
        """Allocate and encode the free list of a checkpoint that gives up `given_up`; returns its page and content.

        Pages held only by read views are listed as free: after a restart there are no read views.
        """
        waiting = [part for item in self._waiting for part in item.encoded]
        listed = sum([part.count for part in waiting])
        invariant(listed == sum([len(item.locations) for item in self._waiting]), "no reclaim is half done")
        pages = free_list_pages(len(self.space) + 1 + listed + len(given_up.locations))
        page = self.space.allocate(pages)
        return page, encode_free_list(encode_extents(self.space) + waiting, given_up.encoded, pages)

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if a page is free or given up twice."""
        self.space.check_invariants()
        pages: set[int] = set()
        extents = self.space.extents() + [extent_of(location) for item in self._waiting for location in item.locations]
        for start, length in extents:
            run = set(range(start, start + length))
            invariant(not run & pages, "no page is free or given up twice")
            pages |= run
        invariant(not pages or min(pages) >= META_PAGES, "metas are never free")
