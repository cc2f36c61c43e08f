"""Scans and snapshots of the writes that a transaction has in memory.

Neither takes time for writes that it does not read. Otherwise, the time of a transaction with many short statements
would grow with the square of their number. So a snapshot shares the dict of the writes, and keeps what is replaced:

    values {a: 1}   snapshot()   put(a, 2)   put(b, 3)      values {a: 2, b: 3}   replaced {a: (1,), b: ()}
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, MutableMapping, Sequence
from typing import Final, TypeAlias
from weakref import ref

from mynode.base.invariant import invariant, unreachable
from mynode.mvcc.chunks import WriteChunk

Before: TypeAlias = tuple[bytes | None, ...]
"""What the writes had for a key at an earlier time: a 1-tuple, or an empty tuple if the key was not written."""

_MOVED_KEYS: Final = 64
"""Up to this number, keys enter or leave the sorted ones one by one."""
_FIRST_CHUNK: Final = 32
_LONGEST_CHUNK: Final = 1_024
_MOST_SNAPSHOTS: Final = 16


class OrderedWrites:
    """Follows a dict of writes. Its owner announces each change, or else abandons this object; see `is_shared`.

    Invariants: the sorted keys, if there are any yet, and the new keys are together those of `values`. Every key of a
    snapshot is among them.
    """

    __slots__ = ("_new", "_snapshots", "_sort", "_sorted", "values")

    def __init__(self, values: Mapping[bytes, bytes | None], sort: Callable[[Iterable[bytes]], list[bytes]]) -> None:
        self.values, self._sort = values, sort
        self._sorted: list[bytes] | None = None
        self._new: dict[bytes, None] = {}
        self._snapshots: list[ref[Snapshot]] = []

    def is_shared(self) -> bool:
        """Whether a snapshot is in use. If this object is abandoned then, its dict must never change again."""
        return bool(self._in_use())

    def is_crowded(self) -> bool:
        """Whether so many snapshots are in use that they slow down writes."""
        return len(self._in_use()) >= _MOST_SNAPSHOTS

    def _in_use(self) -> list[Snapshot]:
        found = [snapshot for each in self._snapshots if (snapshot := each()) is not None]
        if len(found) < len(self._snapshots):
            self._snapshots = [ref(each) for each in found]
        return found

    def snapshot(self) -> Snapshot:
        """The writes as they are now."""
        self._snapshots.append(ref(snapshot := Snapshot(self)))
        return snapshot

    def release(self, snapshot: Snapshot) -> None:
        """The snapshot has a dict of its own now."""
        self._snapshots = [each for each in self._snapshots if each() is not snapshot]

    def before_put(self, keys: Collection[bytes]) -> None:
        """These keys are about to be written."""
        values = self.values
        for key in () if self._sorted is None else keys:
            if key not in values:
                self._new[key] = None
        for snapshot in self._in_use() if self._snapshots else ():
            snapshot.keep(keys)

    def before_rollback(self, undone: Sequence[Mapping[bytes, Before]]) -> bool:
        """These savepoints are about to be restored. Returns False if this object must be abandoned instead."""
        if sum(map(len, undone)) > _MOVED_KEYS:
            return False
        removed = {key for undo in undone for key, before in undo.items() if not before}
        if any(key in snapshot for snapshot in self._in_use() for key in removed):
            return False
        for undo in undone:
            self.before_put(undo)
        for key in removed:
            if key in self._new:
                del self._new[key]
            elif self._sorted is not None:
                del self._sorted[bisect_left(self._sorted, key)]
        return True

    def keys_in(self, low: bytes, high: bytes | None, most: int | None = None, *, reverse: bool = False) -> list[bytes]:
        """The ascending keys with low <= key < high (None: to the end); the first `most`, or the last in `reverse`."""
        keys = self._sorted
        if keys is None:
            keys = self._sorted = self._sort(self.values)
        elif len(self._new) <= _MOVED_KEYS:
            for key in self._new:
                insort(keys, key)
        else:
            keys += self._new
            keys.sort()
        self._new.clear()
        first, end = bisect_left(keys, low), len(keys) if high is None else bisect_left(keys, high)
        if most is None or end - first <= most:
            return keys[first:end]
        return keys[end - most : end] if reverse else keys[first : first + most]

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        invariant(
            self._sorted is None or sorted([*self._sorted, *self._new]) == sorted(self.values),
            "the sorted keys are the written keys",
        )
        invariant(all(len(each) == len(list(each)) for each in self._in_use()), "no snapshot has lost a key")


class Snapshot(MutableMapping[bytes, bytes | None]):
    """The writes of an earlier time. It stands in for the dict in the copy of a write set.

    Its scans skip the keys that are newer. Once that has cost as much as a copy, it makes one.
    """

    __slots__ = ("__weakref__", "_length", "_order", "_replaced", "_skipped", "_values")

    def __init__(self, order: OrderedWrites) -> None:
        self._begin(order)

    def _begin(self, order: OrderedWrites) -> None:
        self._order, self._values, self._length = order, order.values, len(order.values)
        self._replaced: dict[object, Before] = {}
        self._skipped = 0

    def _stop_sharing(self, values: dict[bytes, bytes | None]) -> None:
        self._order.release(self)
        self._begin(OrderedWrites(values, sorted))

    def _own(self, keys: list[bytes]) -> list[bytes]:
        own = list(filter(self.__contains__, keys))
        self._skipped += len(keys) - len(own)
        if self._skipped > len(self._values):
            self._stop_sharing(dict(self))
        return own

    def keep(self, keys: Iterable[bytes]) -> None:
        """Keep the values of these keys, which are about to change."""
        values, replaced = self._values, self._replaced
        for key in keys:
            if key not in replaced:
                replaced[key] = (values[key],) if key in values else ()

    def __contains__(self, key: object) -> bool:
        return key in self._values and self._replaced.get(key) != ()

    def __getitem__(self, key: bytes) -> bytes | None:
        if (before := self._replaced.get(key)) == ():
            raise KeyError(key)
        return before[0] if before else self._values[key]

    def __iter__(self) -> Iterator[bytes]:
        return filter(self.__contains__, list(self._values))

    def __reversed__(self) -> Iterator[bytes]:
        return reversed(list(self))

    def __len__(self) -> int:
        return self._length

    def __setitem__(self, key: bytes, value: bytes | None) -> None:
        """Only a cursor does this, if a STABLE function advances a sequence of its own transaction."""
        if key in self:
            self._replaced[key] = (value,)
        else:
            self._stop_sharing({**self, key: value})

    def __delitem__(self, key: bytes) -> None:
        unreachable("a snapshot has no savepoints")

    def keys_in(self, low: bytes, high: bytes | None) -> list[bytes]:
        """See `OrderedWrites.keys_in`."""
        return self._own(self._order.keys_in(low, high))

    def chunks(self, low: bytes, high: bytes | None, *, reverse: bool) -> Iterator[WriteChunk] | None:
        """See `WriteSet.chunks`."""
        return self._chunks(low, high, reverse=reverse) if self._order.keys_in(low, high, 1) else None

    def _chunks(self, low: bytes, high: bytes | None, *, reverse: bool) -> Iterator[WriteChunk]:
        size = _FIRST_CHUNK
        while keys := self._order.keys_in(low, high, size, reverse=reverse):
            low, high = (low, keys[0]) if reverse else (keys[-1] + b"\0", high)
            size = min(2 * size, _LONGEST_CHUNK)
            if self._replaced.keys().isdisjoint(keys):
                yield keys, list(map(self._values.__getitem__, keys))
            elif keys := self._own(keys):
                yield keys, list(map(self.__getitem__, keys))
