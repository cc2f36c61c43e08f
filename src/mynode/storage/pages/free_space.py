"""The free pages, as extents. Released pages are merged with free neighbours."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from mynode.base.errors import DiskFullError
from mynode.base.invariant import invariant
from mynode.storage.pages.format import MAX_PAGES, Extent


class FreeSpace:
    """The free pages below `end`, the size of the file in pages. When no extent is long enough, the file grows.

    Pages are taken from the first extent that is long enough. So the data gathers at the beginning of the file, and its
    end becomes free and can be cut off. The tightest fit would leave data all over the file.

    Invariants (`check_invariants`): extents do not overlap or touch, and lie below `end`; the two indexes agree.
    """

    def __init__(self, extents: Iterable[Extent], end: int) -> None:
        self.end = end
        self.pages = 0
        """How many pages are free."""
        self._length_at: dict[int, int] = {}
        self._start_before: dict[int, int] = {}
        self._starts: list[int] | None = None
        """Where the extents begin, in order; None after a release. A checkpoint releases first, and then allocates."""
        self._first_fit: dict[int, int] = {}
        """By a number of pages: no extent before this one in `_starts` is long enough."""
        for extent in extents:
            self.release(extent)

    def __len__(self) -> int:
        return len(self._length_at)

    def __iter__(self) -> Iterator[Extent]:
        return iter(self._length_at.items())

    def extents(self) -> list[Extent]:
        """All free extents, in the order of the file."""
        return sorted(self._length_at.items())

    def allocate(self, pages: int) -> int:
        """Take `pages` consecutive pages; returns the first one. Raises `DiskFullError` beyond `MAX_PAGES`."""
        if self._starts is None:
            self._starts, self._first_fit = sorted(self._length_at), {}
        starts, at = self._starts, self._first_fit.get(pages)
        if at is None:
            at = max((at for fewer, at in self._first_fit.items() if fewer < pages), default=0)
        while at < len(starts) and self._length_at.get(starts[at], 0) < pages:
            at += 1
        self._first_fit[pages] = at
        if at == len(starts):
            if self.end + pages > MAX_PAGES:
                raise DiskFullError(f"the page file has reached its limit of {MAX_PAGES:,} pages")
            self.end += pages
            return self.end - pages
        start = starts[at]
        length = self._length_at[start]
        self._take_out(start, length)
        if length > pages:
            starts[at] = start + pages
            self._put_in(start + pages, length - pages)
        return start

    def trim(self) -> None:
        """Move `end` back over the free pages before it."""
        if (start := self._start_before.get(self.end)) is not None:
            self._take_out(start, self.end - start)
            self.end, self._starts = start, None

    def release(self, extent: Extent) -> None:
        """Make these pages free. For example, pages 5 to 6 join the free pages 3 to 4 and 7 to 9 into one extent."""
        start, length = extent
        self._starts = None
        before = self._start_before.get(start)
        if before is not None:
            before_length = start - before
            self._take_out(before, before_length)
            start, length = before, length + before_length
        after_length = self._length_at.get(start + length)
        if after_length is not None:
            self._take_out(start + length, after_length)
            length += after_length
        self._put_in(start, length)

    def _put_in(self, start: int, length: int) -> None:
        self._length_at[start] = length
        self._start_before[start + length] = start
        self.pages += length

    def _take_out(self, start: int, length: int) -> None:
        del self._length_at[start], self._start_before[start + length]
        self.pages -= length

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        extents = self.extents()
        ends = [start + length for start, length in extents]
        invariant(
            all(end < start for end, (start, _) in zip(ends, extents[1:], strict=False)), "free extents do not touch"
        )
        invariant(not ends or ends[-1] <= self.end, "free pages lie below the end")
        invariant(
            self._start_before == {start + length: start for start, length in extents},
            "the index by end matches the extents",
        )
        invariant(self.pages == sum(length for _, length in extents), "free pages are counted")
