"""Cuts a table into stretches of some ten thousand rows, and keeps what was computed from each.

A new stretch is what lies below a few neighbouring **twigs**, the inner nodes whose children are leaves. Finding it
reads no leaf. From then on it is only a range of keys, which stays as it is while its rows and the tree change. It is
given up once it has grown to several times its size, or it and its neighbours have shrunk as much.

    inner node          ┌───────────────┴───────────────┐
    twigs              t0  t1  …  t15 │ t16  …  t31 │ t32 …
    stretches                 0       │      1      │   2

What a stretch holds belongs to some version. Its user must bring it to the version that it reads (`mvcc.lineage`).

Invariant: the stretches of a shelf ascend and do not overlap.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from itertools import count
from operator import attrgetter
from typing import Any, Final
from weakref import WeakKeyDictionary

from mynode.base.limits import DECODED_COLUMNS_BYTES
from mynode.mvcc.lineage import Lineage
from mynode.mvcc.view import ReadView
from mynode.storage.tree import Tree

TWIGS: Final = 16
"""The twigs of a new stretch. Each has about 2,300 rows, and at most 4,096."""
_CROWDED: Final = 3
"""So many stretches in the place of one are given up."""
_ENTRY_BYTES: Final = 2_000

_low_of: Final = attrgetter("low")
_high_of: Final = attrgetter("high")


class Stretch:
    """The keys with low <= key < high.

    Attributes:
        shelf: the stretches of its table that are in the cache.
        content: what was last given to `StretchCache.keep`; None if the stretch is not in the cache.
        credit: belongs to its users: how much work they would have saved if it held more.
    """

    __slots__ = ("content", "credit", "high", "low", "shelf", "size_bytes", "used")

    def __init__(self, low: bytes, high: bytes, shelf: list[Stretch]) -> None:
        self.low, self.high, self.shelf = low, high, shelf
        self.content: Any = None
        self.credit = 0.0
        self.size_bytes = self.used = 0

    def forget(self) -> None:
        """Take it out of the cache."""
        if self.content is not None:
            self.content = None
            self.shelf.remove(self)


class StretchCache:
    """Keeps the content of stretches, until the room is needed or their state machine is gone.

    A scan never evicts what was used since it began. So if a table is too large, each scan still finds its first part.

    Attributes:
        limit_bytes: how much memory the contents may take.
    """

    def __init__(self) -> None:
        self.limit_bytes = DECODED_COLUMNS_BYTES
        self._shelves: WeakKeyDictionary[Lineage, dict[tuple[bytes, bytes, int], list[Stretch]]] = WeakKeyDictionary()
        self._clock = count(1)

    @property
    def kept_bytes(self) -> int:
        """How much memory the contents take."""
        return sum([stretch.size_bytes for stretch in self._kept()])

    def clear(self) -> None:
        """Free all contents."""
        for stretch in self._kept():
            stretch.forget()

    def trim(self) -> None:
        """Evict what exceeds the limit."""
        self._make_room(0, self.now())

    def now(self) -> int:
        """The time for `keep`, which a scan takes when it begins."""
        return next(self._clock)

    def stretches(
        self, view: ReadView, table: tuple[bytes, bytes], low: bytes, high: bytes, twigs: int | None = None
    ) -> Iterator[Stretch]:
        """The stretches that overlap a range within the `table`, in key order. Each has the end of the one before it.

        Args:
            twigs: how many a new one has, instead of `TWIGS`.
        """
        twigs = twigs or TWIGS
        shelf = self._shelf(view.lineage, (*table, twigs))
        while low < high:
            stretch = _stretch_at(low, shelf, view.tree, table, twigs)
            stretch.used = self.now()
            yield stretch
            low = stretch.high

    def keep(self, stretch: Stretch, content: object, size_bytes: int, began: int) -> bool:
        """Replace the content, if there is room or if stretches that were not used since `began` can make room."""
        stretch.used, size_bytes, shelf = self.now(), size_bytes + _ENTRY_BYTES, stretch.shelf
        if not self._make_room(size_bytes - (0 if stretch.content is None else stretch.size_bytes), began):
            return False
        if stretch.content is None:
            first = bisect_right(shelf, stretch.low, key=_high_of)
            for other in shelf[first : bisect_left(shelf, stretch.high, key=_low_of)]:  # cut by another scan
                other.forget()
            shelf.insert(first, stretch)
        stretch.content, stretch.size_bytes = content, size_bytes
        return True

    def _shelf(self, lineage: Lineage, name: tuple[bytes, bytes, int]) -> list[Stretch]:
        """A new shelf is the occasion to free those of tables that are gone."""
        shelves = self._shelves.setdefault(lineage, {})
        if name not in shelves and (tree := lineage.newest()) is not None:
            for other in [each for each in shelves if not tree.newest_exceeds(each[0], each[1], 0)]:
                for stretch in shelves.pop(other)[::-1]:
                    stretch.forget()
        return shelves.setdefault(name, [])

    def _kept(self) -> list[Stretch]:
        shelves = [shelf for each in list(self._shelves.values()) for shelf in list(each.values())]
        return [stretch for shelf in shelves for stretch in shelf]

    def _make_room(self, size_bytes: int, began: int) -> bool:
        missing_bytes = self.kept_bytes + size_bytes - self.limit_bytes
        if missing_bytes > 0:
            for stretch in sorted(self._kept(), key=attrgetter("used")):
                if stretch.used >= began or missing_bytes <= 0:
                    break
                stretch.forget()
                missing_bytes -= stretch.size_bytes
        return missing_bytes <= 0


def _stretch_at(key: bytes, shelf: list[Stretch], tree: Tree, table: tuple[bytes, bytes], twigs: int) -> Stretch:
    """The stretch of the shelf that has the key, unless its size has become unfit; otherwise a new one."""
    low, high = tree.twigs_around(key, *table, twigs)
    inside = shelf[bisect_left(shelf, low, key=_low_of) : bisect_right(shelf, high, key=_high_of)]
    for each in inside if len(inside) >= _CROWDED else ():
        each.forget()
    at = bisect_right(shelf, key, key=_high_of)
    if at < len(shelf) and (found := shelf[at]).low <= key:
        end = found.low
        for _ in range(_CROWDED - 1):
            end = end if end >= found.high else tree.twigs_around(end, *table, twigs)[1]
        if end >= found.high:
            return found
        found.forget()
    low, high = max([low, *map(_high_of, shelf[:at][-1:])]), min([high, *map(_low_of, shelf[at : at + 1])])
    return Stretch(low, high, shelf)


COLUMN_CACHE: Final = StretchCache()
"""Keeps decoded columns for all scans in this process."""
