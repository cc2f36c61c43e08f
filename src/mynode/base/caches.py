"""Caches for what a process derives from statements and definitions: syntax trees, plans, codecs, statistics.

No such cache has a size of its own. All entries count towards one `BUDGET`, whose limit follows from `max_memory`
(`base.memory_shares`). So does whatever holds a `Charge`, such as a plan, for as long as it lives and however many
caches refer to it.

Entries are evicted by the clock algorithm. A **sweep** begins by making all entries *old*. Using one makes it *young*
again, and each step of the sweep evicts the same fraction of every cache's old entries. It begins with the newest. So
if an application goes through more statements than fit, it still finds many of them, where LRU would find none.

A sweep advances when the budget is exceeded, and also slowly by itself: planning a statement again after some minutes
costs less than keeping it (Gray and Putzolu's five-minute rule).

Invariants:
- A caller must expect any entry to be gone at any time.
- Finding a young entry runs no Python code.
- The budget keeps no cache alive, and a cache has no cycles of its own. So its charges end when it is dropped.
- Everything here is thread-safe, since embedded nodes share the budget. Nothing pauses while it holds the lock.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from threading import RLock
from typing import Any, Final
from weakref import WeakSet

from mynode.base.limits import DERIVED_BYTES, LONG_TEXTS_CHARS, SHORT_QUERY_CHARS

SWEEP_STEPS: Final = 32
_ENTRY_BYTES: Final = 500
"""Measured: a key of a few objects, its places in the dicts, and its `Charge`."""
_FEWEST_ENTRIES: Final = 64
"""So many stay even if running statements hold more charges than the limit."""
_BYTES_PER_SEEN: Final = 4_096


class Budget:
    """The memory of all caches and charges.

    Attributes:
        limit_bytes: how much they may take. Call `trim` after lowering it.
        kept_bytes: about how much they take.
    """

    def __init__(self) -> None:
        self.limit_bytes = DERIVED_BYTES
        self.kept_bytes = 0
        self.lock = RLock()
        self.caches: WeakSet[Cache[Any, Any]] = WeakSet()
        self._steps_left = 0

    def trim(self) -> None:
        """Evict entries until the rest is within the limit."""
        with self.lock:
            while self.kept_bytes > self.limit_bytes and sum(map(len, self.caches)) > _FEWEST_ENTRIES:
                self.sweep()

    def sweep(self) -> None:
        """One step of the current sweep, or the beginning of the next."""
        with self.lock:
            for cache in list(self.caches):
                cache.sweep(self._steps_left)
            self._steps_left = self._steps_left - 1 if self._steps_left else SWEEP_STEPS


BUDGET: Final = Budget()


class Charge:
    """So many bytes of the `BUDGET`, until this object is freed."""

    __slots__ = ("_budget", "_size_bytes")

    def __init__(self, size_bytes: int) -> None:
        self._budget, self._size_bytes = BUDGET, size_bytes
        BUDGET.kept_bytes += size_bytes

    def __del__(self) -> None:
        self._budget.kept_bytes -= self._size_bytes


class _Young[Key, Entry](dict[Key, Entry | None]):
    """The young entries of a cache. Any other key gives its old entry, which becomes young, or None."""

    __slots__ = ("_old",)

    def __init__(self, old: dict[Key, Entry]) -> None:
        self._old = old

    def __missing__(self, key: Key) -> Entry | None:
        if not self._old:
            return None
        with BUDGET.lock:
            if (found := self._old.pop(key, None)) is not None:
                self[key] = found
        return found


class Cache[Key: Hashable, Entry]:
    """Entries by key, within the `BUDGET`. An entry is never None.

    Args:
        bytes_per_char: how much memory an entry takes for each character of the text from which it was derived.

    Attributes:
        get: returns the entry and notes that it was used; None if there is none.
    """

    __slots__ = ("__weakref__", "_bytes_per_char", "_charges", "_long", "_old", "_young", "get")

    def __init__(self, bytes_per_char: int = 1) -> None:
        self._bytes_per_char = bytes_per_char
        self._old: dict[Key, Entry] = {}
        self._young: _Young[Key, Entry] = _Young(self._old)
        self._charges: dict[Key, Charge] = {}
        self._long: dict[Key, int] = {}
        self.get: Callable[[Key], Entry | None] = self._young.__getitem__
        with BUDGET.lock:
            BUDGET.caches.add(self)

    def __len__(self) -> int:
        return len(self._charges)

    def put(self, key: Key, chars: int, entry: Entry) -> None:
        """Add or replace an entry, whose text has this length.

        Long texts are mostly data that comes only once. They displace each other, not the short ones.
        """
        with BUDGET.lock:
            if key in self._charges:
                self.discard(key)
            if chars > LONG_TEXTS_CHARS // 4:
                return
            charge = Charge(_ENTRY_BYTES + min(chars, SHORT_QUERY_CHARS) * self._bytes_per_char)
            if BUDGET.kept_bytes > BUDGET.limit_bytes:
                BUDGET.trim()
            self._young[key], self._charges[key] = entry, charge
            if chars > SHORT_QUERY_CHARS:
                self._long[key] = chars
                while sum(self._long.values()) > LONG_TEXTS_CHARS:
                    self.discard(next(iter(self._long)))

    def discard(self, key: Key) -> None:
        """Remove the entry, if there is one."""
        with BUDGET.lock:
            for entries in (self._charges, self._long, self._old, self._young):
                entries.pop(key, None)

    def remove(self, is_unwanted: Callable[[Key, Entry], bool]) -> None:
        """Remove the entries for which this is true."""
        with BUDGET.lock:
            entries = [*self._old.items(), *self._young.items()]
        for key, entry in entries:
            if entry is not None and is_unwanted(key, entry):
                self.discard(key)

    def sweep(self, steps_left: int) -> None:
        """For the `Budget`: evict one step's part of the old entries. With no steps left, make all entries old."""
        if not steps_left:
            self._old.update({key: entry for key, entry in self._young.items() if entry is not None})
            self._young.clear()
            return
        for _ in range(len(self._old) // steps_left):
            self.discard(self._old.popitem()[0])


def cached[Key: Hashable, Result](
    bytes_per_char: int, chars: Callable[[Any], int], *, is_one_off: Callable[[Any], bool] | None = None
) -> Callable[[Callable[[Key], Result]], Callable[[Key], Result]]:
    """Keeps the results of a function in a `Cache`, except None.

    Args:
        chars: the length of a key, in any unit for which a result takes `bytes_per_char`.
        is_one_off: tells the keys that mostly come only once. Their results are kept only if they come again.
    """

    def decorate(compute: Callable[[Key], Result]) -> Callable[[Key], Result]:
        cache: Cache[Key, Result] = Cache(bytes_per_char)
        seen: set[int] = set()

        def is_repeated(key: Key) -> bool:
            if len(seen) * _BYTES_PER_SEEN > BUDGET.limit_bytes:
                seen.clear()
            before = len(seen)
            seen.add(hash(key))
            return len(seen) == before

        def get(key: Key) -> Result:
            if (result := cache.get(key)) is None:
                result = compute(key)
                if result is not None and (is_one_off is None or not is_one_off(key) or is_repeated(key)):
                    cache.put(key, chars(key), result)
            return result

        return get

    return decorate
