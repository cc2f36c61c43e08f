"""The write set: what a transaction will write when it commits."""

from __future__ import annotations

from bisect import bisect_left, insort
from typing import Final, TypeAlias

from mynode.base.invariant import invariant
from mynode.base.limits import MAX_UNDO_BYTES, MAX_WRITES_BYTES
from mynode.base.sql_errors import ProgramLimitExceededError

Write: TypeAlias = tuple[bytes, bytes | None]
"""A key and its new value; None deletes."""

_WRITE_OVERHEAD_BYTES: Final = 10
"""The maximum encoding overhead of a key and its value."""

_Before: TypeAlias = tuple[bytes | None, ...]
"""What the write set held for a key at a savepoint: a 1-tuple, or an empty tuple if the key was not written."""


class WriteSet:
    """The last write of each key.

    Attributes:
        values: by key; None is a deletion. Read only; use `put` to change it.
        size_bytes: upper bound of the encoded size, at most `limits.MAX_WRITES_BYTES`.
        held_bytes: `size_bytes` plus the values that savepoints remember, which take at most `limits.MAX_UNDO_BYTES`.

    Savepoints nest; number 0 is the oldest. Each remembers the earlier writes of the keys that were written after it:

        put(a, 1)   savepoint()   put(a, 2)   put(b, 3)      values {a: 2, b: 3}   undo [{a: (1,), b: ()}]
        rollback_to(0)                                       values {a: 1}         undo [{}]

    Invariants: `size_bytes` is the sum over `values`; the sorted keys, if there are any yet, are those of `values`.
    """

    __slots__ = ("_sorted_keys", "_undo", "_undo_bytes", "size_bytes", "values")

    def __init__(self) -> None:
        self.values: dict[bytes, bytes | None] = {}
        self.size_bytes = 0
        self._sorted_keys: list[bytes] | None = None  # set by the first scan, which most transactions never need
        self._undo: list[dict[bytes, _Before]] = []
        self._undo_bytes = 0

    @property
    def held_bytes(self) -> int:
        """The memory of the writes, and of the values that savepoints can restore."""
        return self.size_bytes + self._undo_bytes

    def __len__(self) -> int:
        return len(self.values)

    def copy(self) -> WriteSet:
        """The same writes, without the savepoints."""
        duplicate = WriteSet()
        duplicate.values, duplicate.size_bytes = dict(self.values), self.size_bytes
        return duplicate

    def put(self, key: bytes, value: bytes | None) -> None:
        """Set `key`, or delete it if `value` is None.

        Raises:
            ProgramLimitExceededError: the transaction would be larger than `limits.MAX_WRITES_BYTES`, or its
                savepoints larger than `limits.MAX_UNDO_BYTES`.
        """
        if key in self.values:
            added_bytes = len(value or b"") - len(self.values[key] or b"")
        else:
            added_bytes = len(key) + len(value or b"") + _WRITE_OVERHEAD_BYTES
        if self.size_bytes + added_bytes > MAX_WRITES_BYTES:
            raise ProgramLimitExceededError(
                f"the transaction writes more than {MAX_WRITES_BYTES} bytes", hint="Split it into smaller ones."
            )
        if self._undo and key not in self._undo[-1]:
            before: _Before = (self.values[key],) if key in self.values else ()
            if self._undo_bytes + _length(before) > MAX_UNDO_BYTES:
                raise ProgramLimitExceededError(
                    f"the savepoints remember more than {MAX_UNDO_BYTES} bytes",
                    hint="RELEASE savepoints that you do not need.",
                )
            self._undo_bytes += _length(before)
            self._undo[-1][key] = before
        self.size_bytes += added_bytes
        if self._sorted_keys is not None and key not in self.values:
            insort(self._sorted_keys, key)
        self.values[key] = value

    def overwrite(self, key: bytes, value: bytes) -> None:
        """Replace the value of a written key by one of the same length. No savepoint undoes this alone."""
        invariant(len(value) == len(self.values[key] or b""), "the size of the write set stays the same")
        self.values[key] = value

    @property
    def savepoints(self) -> int:
        """The number of savepoints."""
        return len(self._undo)

    def savepoint(self) -> int:
        """Set a savepoint inside the existing ones; returns its number, from 0."""
        self._undo.append({})
        return len(self._undo) - 1

    def written_since(self, savepoint: int) -> list[bytes]:
        """The keys that were written after the savepoint."""
        return [key for undo in self._undo[savepoint:] for key in undo]

    def rollback_to(self, savepoint: int) -> None:
        """Undo every write since the savepoint. The savepoint stays; those inside it are forgotten."""
        undone = self._undo[savepoint:]
        if undone and len(undone[0]) == len(self.values) and not any(undone[0].values()):
            self.values.clear()  # Nothing stays, so a large statement is undone without a long loop.
            self.size_bytes, self._undo_bytes, self._sorted_keys, undone = 0, 0, None, []
        for undo in reversed(undone):
            for key, before in undo.items():
                self._undo_bytes -= _length(before)
                self._restore(key, before)
        self._undo[savepoint:] = [{}]

    def release(self, savepoint: int) -> None:
        """Forget the savepoint and those inside it; the writes stay."""
        released = self._undo[savepoint:]
        del self._undo[savepoint:]
        if not self._undo:
            self._undo_bytes = 0
            return
        outer = self._undo[-1]
        for undo in released:
            for key, before in undo.items():
                if outer.setdefault(key, before) is not before:
                    self._undo_bytes -= _length(before)

    def _restore(self, key: bytes, before: _Before) -> None:
        self.size_bytes += _length(before) - len(self.values[key] or b"")
        if before:
            self.values[key] = before[0]
        else:
            self.size_bytes -= len(key) + _WRITE_OVERHEAD_BYTES
            del self.values[key]
            self._sorted_keys = None

    def in_range(self, low: bytes, high: bytes | None) -> list[Write]:
        """The writes with low <= key < high (None: to the end), in key order."""
        keys = self._sorted_keys
        if keys is None:
            keys = self._sorted_keys = sorted(self.values)
        end = len(keys) if high is None else bisect_left(keys, high)
        return [(key, self.values[key]) for key in keys[bisect_left(keys, low) : end]]

    def forget(self, low: bytes, high: bytes) -> None:
        """Forget the writes with low <= key < high, and all savepoints."""
        self._undo.clear()
        self._undo_bytes = 0
        for key, value in self.in_range(low, high):
            self.size_bytes -= len(key) + len(value or b"") + _WRITE_OVERHEAD_BYTES
            del self.values[key]
        self._sorted_keys = None

    def in_order(self) -> tuple[Write, ...]:
        """All writes in key order, as a command carries them."""
        return tuple(sorted(self.values.items()))

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if the sizes are wrong."""
        size_bytes = sum(len(key) + len(value or b"") + _WRITE_OVERHEAD_BYTES for key, value in self.values.items())
        invariant(self.size_bytes == size_bytes, "the size of a write set is the sum of its writes")
        undo_bytes = sum(_length(before) for undo in self._undo for before in undo.values())
        invariant(self._undo_bytes == undo_bytes, "the undo size is the sum of the undo records")
        invariant(
            all(undo.keys() <= self.values.keys() for undo in self._undo), "every undo record belongs to a written key"
        )
        invariant(self._sorted_keys in (None, sorted(self.values)), "the sorted keys are the written keys")


def _length(before: _Before) -> int:
    return len(before[0] or b"") if before else 0
