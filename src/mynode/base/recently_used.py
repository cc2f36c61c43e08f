"""A cache for objects derived from text, such as parsed statements and plans."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable

from mynode.base.limits import PLAN_CACHE_CHARS


class RecentlyUsed[Key, Entry]:
    """The most recently used entries: at most `size`, with at most `limits.PLAN_CACHE_CHARS` of text in total."""

    __slots__ = ("_chars", "_entries", "_size")

    def __init__(self, size: int) -> None:
        self._entries: OrderedDict[Key, tuple[Entry, int]] = OrderedDict()
        self._size = size
        self._chars = 0

    def get(self, key: Key) -> Entry | None:
        """Return the entry and mark it as most recently used; None if it is not cached."""
        kept = self._entries.get(key)
        if kept is None:
            return None
        self._entries.move_to_end(key)
        return kept[0]

    def __contains__(self, key: Key) -> bool:
        return key in self._entries

    def entries(self) -> list[Entry]:
        """All entries, from least to most recently used."""
        return [entry for entry, _ in self._entries.values()]

    def remove(self, is_unwanted: Callable[[Key, Entry], bool]) -> None:
        """Remove the entries for which this is true."""
        for key in [key for key, (entry, _) in self._entries.items() if is_unwanted(key, entry)]:
            self._chars -= self._entries.pop(key)[1]

    def put(self, key: Key, chars: int, entry: Entry) -> None:
        """Add or replace an entry, whose text has this length. One that would displace all others is not kept."""
        if chars > PLAN_CACHE_CHARS // 4:
            return
        _, chars_before = self._entries.pop(key, (None, 0))
        self._entries[key] = entry, chars
        self._chars += chars - chars_before
        while len(self._entries) > self._size or self._chars > PLAN_CACHE_CHARS:
            _, (_, removed_chars) = self._entries.popitem(last=False)
            self._chars -= removed_chars
