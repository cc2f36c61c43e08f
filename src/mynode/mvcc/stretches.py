"""Cuts a range of keys into stretches of some ten thousand rows, and keeps what was computed from each.

A stretch is what lies below a few neighbouring **twigs**, the inner nodes whose children are leaves. The nodes of a
committed tree never change, and a write copies the twig above its leaf. So whatever is kept for the same twigs and the
same keys cannot be stale, and a write affects only the stretch that it falls into. Finding a stretch reads no leaf.

    inner node          ┌───────────────┴───────────────┐
    twigs              t0  t1  …  t15 │ t16  …  t31 │ t32 …
    stretches                 0       │      1      │   2
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import replace
from itertools import count
from typing import Any, Final, Protocol
from weakref import ref

from mynode.base.frozen import Frozen
from mynode.base.limits import DECODED_COLUMNS_BYTES
from mynode.mvcc.overlay import OverlaidTree
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.storage.nodes import Node

TWIGS: Final = 16
"""The twigs of a stretch. Each has about 2,300 rows, and at most 4,096."""


class Stretch(Frozen):
    """The keys with low <= key < high.

    Attributes:
        twigs: the nodes that decide what these keys hold; none if the transaction sees something else there.
        reader: reads them, without the writes that the statement has made since its scan began.
        lineage: the same object for all views of one state machine; None in a past or an overlay.
    """

    low: bytes
    high: bytes
    twigs: tuple[Node, ...]
    reader: Transaction
    lineage: object = None

    @property
    def identity(self) -> Hashable:
        """Equal for stretches with the same content, for as long as the twigs live."""
        return self.low, self.high, *map(id, self.twigs)


def stretches(transaction: Transaction, low: bytes, high: bytes, twigs: int | None = None) -> Iterator[Stretch]:
    """The stretches of the range, in key order, as the transaction sees it now. Nothing enters the read set.

    A stretch in which it has written has no twigs. In a past or an overlay, the whole range is one such stretch.

    Args:
        twigs: how many each has, instead of `TWIGS`.
    """
    view = transaction.view
    is_overlaid = isinstance(view.tree, OverlaidTree) and not view.tree.is_plain(low, high)
    if type(view) is not ReadView or is_overlaid:
        return iter((Stretch(low, high, (), transaction),))
    reader = Transaction(view, record_reads=False)
    clean = (Stretch(*part, reader, view.gaps) for part in view.tree.twigs(low, high, twigs or TWIGS))
    if not transaction.has_written_in(low, high):
        return clean
    own = transaction.at_present()
    return (replace(each, twigs=(), reader=own) if own.has_written_in(each.low, each.high) else each for each in clean)


class Sized(Protocol):
    """Something that knows how much memory it takes."""

    @property
    def size_bytes(self) -> int:
        """The approximate size."""


class _Entry:
    """`watches` remove or retire it when a twig is freed. Only a lasting entry has a `lineage`."""

    __slots__ = ("high", "items", "lineage", "low", "size_bytes", "used", "watches")

    def __init__(self, stretch: Stretch, watches: list[ref[Node]]) -> None:
        self.items: dict[Hashable, Any] = {}
        self.low, self.high = stretch.low, stretch.high
        self.lineage: ref[object] | None = None
        self.size_bytes = 0
        self.used = 0
        self.watches = watches


class StretchCache:
    """Keeps items for stretches, until one of their twigs is freed or the room is needed.

    A scan never evicts what was used since it began. So if a table is too large, each scan still finds its first part.

    Items that `last` stay for `find_earlier` after their stretch has changed, until a successor replaces them.

    Attributes:
        limit_bytes: how much memory all items may take.
    """

    def __init__(self) -> None:
        self.limit_bytes = DECODED_COLUMNS_BYTES
        self._entries: dict[Hashable, _Entry] = {}
        """Any thread that frees a twig removes its entries, so loops run over copies."""
        self._clock = count(1)

    @property
    def kept_bytes(self) -> int:
        """How much memory the items take."""
        return sum([entry.size_bytes for entry in list(self._entries.values())])

    def clear(self) -> None:
        """Free all items."""
        self._entries.clear()

    def now(self) -> int:
        """The time for `keep`, which a scan takes when it begins."""
        return next(self._clock)

    def find(self, stretch: Stretch) -> dict[Hashable, Any]:
        """The items of the stretch, by their names. The caller must not change the dict."""
        entry = self._entries.get(stretch.identity) if stretch.twigs else None
        if entry is None:
            return {}
        entry.used = self.now()
        return entry.items

    def find_earlier(self, stretch: Stretch) -> list[dict[Hashable, Any]]:
        """The lasting items of the stretches that overlap this one, in any view of its lineage."""
        found = list(self._overlapping(stretch).values())
        for entry in found:
            entry.used = self.now()
        return [entry.items for entry in found]

    def _overlapping(self, stretch: Stretch) -> dict[Hashable, _Entry]:
        return {
            identity: entry
            for identity, entry in self._entries.copy().items()
            if entry.low < stretch.high and stretch.low < entry.high
            if entry.lineage is not None and entry.lineage() is stretch.lineage is not None
        }

    def keep(self, stretch: Stretch, items: dict[Hashable, Sized], began: int, *, last: bool = False) -> None:
        """Add items, if there is room or if entries that were not used since `began` can make room.

        Args:
            last: they replace the lasting items that end within this stretch. Scans ascend, so those are used up.
        """
        if not stretch.twigs:
            return
        entries, identity = self._entries, stretch.identity
        for other, earlier in self._overlapping(stretch).items() if last else ():
            if other != identity and earlier.high <= stretch.high:
                entries.pop(other, None)
        known = self.find(stretch)
        new = {name: item for name, item in items.items() if name not in known}
        size_bytes = sum([item.size_bytes for item in new.values()])
        if not self._make_room(size_bytes, began):
            return
        entry = entries.get(identity)
        if entry is None:
            watches = [ref(twig, lambda _: _retire(entries, identity)) for twig in stretch.twigs]
            entry = entries[identity] = _Entry(stretch, watches)
        if last:
            entry.lineage = ref(stretch.lineage, lambda _: _forget_ended(entries))
        entry.items = {**entry.items, **new}
        entry.size_bytes += size_bytes
        entry.used = self.now()

    def _make_room(self, size_bytes: int, began: int) -> bool:
        missing_bytes = self.kept_bytes + size_bytes - self.limit_bytes
        if missing_bytes > 0:
            for identity, entry in sorted(self._entries.copy().items(), key=lambda pair: pair[1].used):
                if entry.used >= began or missing_bytes <= 0:
                    break
                self._entries.pop(identity, None)
                missing_bytes -= entry.size_bytes
        return missing_bytes <= 0


def _retire(entries: dict[Hashable, _Entry], identity: Hashable) -> None:
    """Another twig may get the id of the freed one, so a lasting entry moves to a key that no stretch has."""
    if (entry := entries.pop(identity, None)) is not None and entry.lineage is not None:
        entry.watches = []
        entries[object()] = entry


def _forget_ended(entries: dict[Hashable, _Entry]) -> None:
    """A state machine is gone, so nobody will replace its lasting entries."""
    for key, entry in entries.copy().items():
        if entry.lineage is not None and entry.lineage() is None:
            entries.pop(key, None)


COLUMN_CACHE: Final = StretchCache()
"""Keeps decoded columns for all scans in this process."""
