"""Caches for what a process derives from statements and definitions: syntax trees, plans, types, patterns, codecs.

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
from functools import lru_cache, wraps
from threading import RLock
from typing import Any, Final, override
from weakref import WeakSet

from mynode.base.limits import DERIVED_BYTES, KIB, LONG_TEXTS_CHARS, SHORT_QUERY_CHARS

SWEEP_STEPS: Final = 32
_ENTRY_BYTES: Final = 500
"""Measured: a key of a few objects, its places in the dicts, and its `Charge`."""
_FEWEST_ENTRIES: Final = 64
"""So many stay even if running statements hold more charges than the limit."""
_LEAST_RESULTS_BYTES: Final = 128 * KIB
"""A `cached` function keeps so much even then, because planning asks for the same few results again and again."""
_BYTES_PER_SEEN: Final = 4_096
_OUTSIZED_PARTS: Final = 8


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
            while self.kept_bytes > self.limit_bytes:
                if sum([cache.evictable() for cache in self.caches]) <= _FEWEST_ENTRIES:
                    break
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

    __slots__ = ("_budget", "size_bytes")

    def __init__(self, size_bytes: int) -> None:
        self._budget, self.size_bytes = BUDGET, size_bytes
        BUDGET.kept_bytes += size_bytes

    def __del__(self) -> None:
        self._budget.kept_bytes -= self.size_bytes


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

    def evictable(self) -> int:
        """How many entries a sweep may take."""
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
            self._add(key, min(chars, SHORT_QUERY_CHARS) * self._bytes_per_char, entry)
            if chars > SHORT_QUERY_CHARS:
                self._long[key] = chars
                while sum(self._long.values()) > LONG_TEXTS_CHARS:
                    self.discard(next(iter(self._long)))

    def _add(self, key: Key, size_bytes: int, entry: Entry) -> None:
        charge = Charge(_ENTRY_BYTES + size_bytes)
        if BUDGET.kept_bytes > BUDGET.limit_bytes:
            BUDGET.trim()
        self._young[key], self._charges[key] = entry, charge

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


class _Results(Cache[Hashable, tuple[Any]]):
    """The results of a `cached` function, each in a tuple, since it may be None.

    Only `functools.lru_cache` finds several arguments without running Python code. So an unbounded one stands in front,
    with copies of the young entries. It cannot drop one of them, but is refilled quickly.

    Attributes:
        clear_front: empties it.
    """

    __slots__ = ("_has_outsized", "_size_bytes", "clear_front")

    def __init__(self) -> None:
        super().__init__()
        self.clear_front: Callable[[], None] = lambda: None
        self._has_outsized = False
        self._size_bytes = 0

    @override
    def evictable(self) -> int:
        return len(self) if self._size_bytes > _LEAST_RESULTS_BYTES else 0

    def keep(self, key: Hashable, size_bytes: int, result: Any) -> Any:
        """Returns the result, or the one that another caller has kept while this one paused.

        A result that would displace too much stays only in front, until the next such result or step of a sweep.
        """
        with BUDGET.lock:
            if (first := self.get(key)) is not None:
                return first[0]
            if size_bytes * _OUTSIZED_PARTS <= BUDGET.limit_bytes:
                self._add(key, size_bytes, (result,))
                self._size_bytes += self._charges[key].size_bytes
            elif self._has_outsized:
                self.clear_front()
            else:
                self._has_outsized = True
        return result

    @override
    def discard(self, key: Hashable) -> None:
        with BUDGET.lock:
            if key in self._young:
                self.clear_front()
            if (charge := self._charges.get(key)) is not None:
                self._size_bytes -= charge.size_bytes
            super().discard(key)

    @override
    def sweep(self, steps_left: int) -> None:
        if self._has_outsized or not steps_left:
            self.clear_front()
            self._has_outsized = False
        if self.evictable():
            super().sweep(steps_left)


def _length(*items: object) -> int:
    """Texts count their characters, tuples their items, and anything else counts as one character."""
    chars = 0
    for item in items:
        chars += len(item) if isinstance(item, (str, bytes)) else _length(*item) if type(item) is tuple else 1
    return chars


def cached[**P, Result](
    bytes_per_char: int,
    chars: Callable[..., int] = _length,
    *,
    typed: bool = False,
    is_one_off: Callable[..., bool] | None = None,
) -> Callable[[Callable[P, Result]], Callable[P, Result]]:
    """Keeps the results of a function within the `BUDGET`. The function may pause.

    A result can be evicted while it is in use. If callers compare results by identity, put `interned` below this.
    A miss costs some microseconds, so a cheap function of the values in a batch is better off with an `lru_cache`.

    Args:
        chars: the length of the arguments, in any unit for which a result takes `bytes_per_char`.
        typed: equal arguments of different classes, such as 1 and 1.0, have different results.
        is_one_off: tells the arguments that mostly come only once. Their results are kept only if they come again.
            With this, a hit runs Python code.
    """

    def decorate(compute: Callable[P, Result]) -> Callable[P, Result]:
        results = _Results()
        seen: set[int] = set()

        def is_repeated(key: Hashable) -> bool:
            if len(seen) * _BYTES_PER_SEEN > BUDGET.limit_bytes:
                seen.clear()
            before = len(seen)
            seen.add(hash(key))
            return len(seen) == before

        def find(*args: Any, **named: Any) -> Any:
            key: Hashable = (args, *named.items())
            if typed:
                key = key, *map(type, (*args, *named.values()))
            if (found := results.get(key)) is not None:
                return found[0]
            result = compute(*args, **named)
            if is_one_off is not None and is_one_off(*args) and not is_repeated(key):
                return result
            return results.keep(key, bytes_per_char * chars(*args), result)

        get: Callable[..., Result] = find
        if is_one_off is None:
            get = front = lru_cache(None, typed)(find)
            results.clear_front = front.cache_clear
        return wraps(compute)(get)

    return decorate
