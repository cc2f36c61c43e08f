"""The write set: what a transaction will write when it commits."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence, Set
from itertools import chain, filterfalse, repeat
from typing import Final, TypeAlias

from msgspec import Struct

from mynode.base.disk.temporary import TemporaryFiles
from mynode.base.invariant import invariant
from mynode.base.limits import MAX_ROW_LOCKS, MAX_UNDO_BYTES, MAX_WRITES_BYTES, SPILLED_WRITES_BYTES, UNSTAGED_WRITES
from mynode.base.pausing import pause_if_due, portions_of, sorted_with_pauses, with_pauses
from mynode.base.sql_errors import ProgramLimitExceededError
from mynode.mvcc import spill as spilling
from mynode.mvcc.chunks import Part, WriteChunk, bytes_of, in_parts, is_ascending, merged
from mynode.mvcc.events import Events
from mynode.mvcc.keyspace import (
    COUNTERS,
    INDEXES,
    ROWS,
    SUBSCRIBED,
    TABLE_BYTES,
    after_prefix,
    changes_rows,
    crowded,
    is_of_table,
)
from mynode.mvcc.ordered_writes import Before, OrderedWrites, Snapshot

Write: TypeAlias = tuple[bytes, bytes | None]
"""A key and its new value; None deletes."""

_WRITE_OVERHEAD_BYTES: Final = 10
"""The maximum encoding overhead of a key and its value."""

FEW_WRITES = 128
"""Fewer writes are copied rather than shared with a `Snapshot`. Tests lower it."""

RUN_WRITES: Final = 2_048
"""So many ascending writes go straight to the file, even if they lie between earlier ones."""
_KEYS_AT_ONCE: Final = 8_192
_FEWEST_APPENDED: Final = 128
"""Fewer writes are not worth a block of their own in the file."""


def encoded_bytes(keys: Collection[bytes], values: Iterable[bytes | None]) -> int:
    """An upper bound of what these writes take in an entry."""
    return bytes_of(keys, values) + _WRITE_OVERHEAD_BYTES * len(keys)


class WriteSet(Struct, eq=False):
    """The last write of each key.

    After `use_files`, the writes of rows and index entries move to a temporary file (`mvcc.spill`) whenever they take
    `room_bytes`. Then all that changes or reads them can pause, and raise a `DiskError`. What stays in memory is
    limited to `limits.MAX_WRITES_BYTES`.

    Attributes:
        values: the writes in memory, by key; None is a deletion. Read only; use `put` to change it.
        spill: the writes in the file, which `values` hides; None as long as there are none.
        has_notes: false if it certainly has no notes of rows; see `mvcc.row_versions`.
        events: what the transaction has done, in order, from `begin_events` on; None before.
        taken_id: the transaction's id, if it has taken one before its commit; otherwise 0. See `mvcc.row_versions`.

    Savepoints nest; number 0 is the oldest. Each remembers the earlier writes of the keys that were written after it:

        put(a, 1)   savepoint()   put(a, 2)   put(b, 3)      values {a: 2, b: 3}   undo [{a: (1,), b: ()}]
        rollback_to(0)                                       values {a: 1}         undo [{}]

    Invariants: `_size_bytes` is the sum over `values`; `_order` learns of every change of `values` beforehand.
    """

    files: TemporaryFiles | None = None
    values: dict[bytes, bytes | None] | Snapshot = {}
    spill: spilling.Spill | None = None
    has_notes: bool = False
    events: Events | None = None
    taken_id: int = 0
    room_bytes: int = SPILLED_WRITES_BYTES
    _full_bytes: int = SPILLED_WRITES_BYTES
    """Beyond this size, `put` has more to do."""
    _size_bytes: int = 0
    _undo_bytes: int = 0
    _spilled: tuple[int, int] = 0, 0
    """How many writes have moved to the file, and how many bytes."""
    _order: OrderedWrites | None = None  # set by the first scan, which most transactions never need
    _undo: list[dict[bytes, Before]] = []

    def use_files(self, files: TemporaryFiles | None, room_bytes: int) -> None:
        """Spill to these files from now on, beyond `room_bytes` or `limits.SPILLED_WRITES_BYTES`."""
        self.files = files
        self.room_bytes = self._full_bytes = min(room_bytes, SPILLED_WRITES_BYTES)

    @property
    def lacks_events(self) -> bool:
        """Whether it has changed rows without `Events`. Then a new logical slot must wait for it."""
        return self.events is None and self._has_changed_rows()

    def _has_changed_rows(self) -> bool:
        return any(map(changes_rows, self.values if self.spill is None else chain(self.spill.counts(), self.values)))

    def begin_events(self) -> None:
        """Begin to keep `events`, unless it is too late for that."""
        if not self._has_changed_rows():
            self.events = Events(len(self._undo))
            for key, value in self.values.items():
                if key < ROWS:
                    self.events.define(key, value)

    def record(self, event: bytes) -> None:
        """Append to the `events`, if it keeps any. It can pause, and raise a `DiskError`."""
        if self.events is not None:
            self.events.add(event)
            self._spill_events(self.events)

    def _spill_events(self, events: Events) -> None:
        if self.files is not None and 2 * events.held_bytes > self.room_bytes:
            events.spill(self.files)

    @property
    def size_bytes(self) -> int:
        """An upper bound of the encoded size."""
        return self._size_bytes + self._spilled[1] + (0 if self.events is None else self.events.size_bytes)

    @property
    def held_bytes(self) -> int:
        """The memory of the writes, and of the values that savepoints can restore."""
        return self._size_bytes + self._undo_bytes

    def __len__(self) -> int:
        """The number of written keys. Once there is a file, this is only an upper bound."""
        return len(self.values) + self._spilled[0]

    def copy(self) -> WriteSet:
        """The same writes, without the savepoints. Its time does not depend on their number."""
        duplicate = WriteSet()
        duplicate.values = dict(self.values) if len(self.values) < FEW_WRITES else self._snapshot()
        duplicate._size_bytes = self._size_bytes
        duplicate.spill, duplicate._spilled = self.spill and self.spill.copy(), self._spilled
        return duplicate

    def sibling(self) -> WriteSet:
        """An empty write set that spills as this one does."""
        other = WriteSet()
        other.use_files(self.files, self.room_bytes)
        return other

    def find(self, key: bytes) -> tuple[bytes | None] | None:
        """The last write of the key, in a tuple; None if there is none."""
        if key in self.values:
            return (self.values[key],)
        return None if self.spill is None else self.spill.find(key)

    def has_any(self, keys: Sequence[bytes]) -> bool:
        """Whether one of these keys of one table was written."""
        return not self._lacks_all(keys) or (self.spill is not None and self.spill.has_any(keys))

    def search(self, keys: Sequence[bytes]) -> Callable[[], list[bytes]]:
        """A function that returns those of the keys that are written now. It can pause, and raise a `DiskError`.

        Unlike all other methods, this may be called while the owner of the write set is paused.
        """
        held, spill = self.values.keys() & keys, self.spill and self.spill.copy()
        return lambda: [key for key in with_pauses(keys) if key in held or (spill and spill.find(key))]

    def _lacks_all(self, keys: Sequence[bytes]) -> bool:
        return not self.values or self.values.keys().isdisjoint(keys)

    def has_written_since(self, copy: WriteSet, key: bytes) -> bool:
        """Whether the key was written after the copy was made. A write of the same value to the file goes unnoticed."""
        now, then = self.find(key), copy.find(key)
        if now and then and key in self.values:
            return now[0] is not then[0]
        return now != then

    def put(self, key: bytes, value: bytes | None) -> None:
        """Set `key`, or delete it if `value` is None.

        Raises:
            ProgramLimitExceededError: the writes in memory would be larger than `limits.MAX_WRITES_BYTES`, or the
                savepoints larger than `limits.MAX_UNDO_BYTES`.
        """
        values = self.values
        size_bytes = len(key) + _WRITE_OVERHEAD_BYTES + (len(value) if value else 0)
        if self._size_bytes + self._undo_bytes + size_bytes > self._full_bytes:
            self._make_room(key, size_bytes)
            values = self.values
        if key in values:
            old = values[key]
            size_bytes -= len(key) + _WRITE_OVERHEAD_BYTES + (len(old) if old else 0)
            if self._undo and key not in self._undo[-1]:
                self._undo_bytes += len(old) if old else 0
                self._undo[-1][key] = (old,)
        elif self._undo:
            self._undo[-1][key] = ()
        if self._order is not None:
            self._order.before_put((key,))
        self._size_bytes += size_bytes
        values[key] = value
        if self.events is not None and key < ROWS:
            self.events.define(key, value)
            self._spill_events(self.events)

    def put_all(self, keys: Sequence[bytes], values: Sequence[bytes | None]) -> None:
        """Like `put` for each of these keys of one table, but faster. If a key is repeated, so is its size."""
        size_bytes = encoded_bytes(keys, values)
        is_large = len(self.values) > UNSTAGED_WRITES and len(keys) >= _FEWEST_APPENDED
        if is_large and self.spill is None and self.files is not None:
            self._spill(self.files)  # Batches can then be appended.
        if self.spill is not None and self._can_append(self.spill, keys):
            self.spill.append(len(self._undo), (list(keys), list(values)))
            self._spilled = self._spilled[0] + len(keys), self._spilled[1] + size_bytes
            return
        if self.spill is not None and self.files is not None and len(keys) >= RUN_WRITES and is_ascending(keys):
            self._spill(self.files)  # The writes in memory are older.
            self.spill.extend(len(self._undo), (list(keys), list(values)))
            self._spilled = self._spilled[0] + len(keys), self._spilled[1] + size_bytes
            return
        if self.files is not None and self.held_bytes + size_bytes > self._full_bytes:
            self._make_room(keys[0], size_bytes)
        if self.held_bytes + size_bytes > self._full_bytes or not self._lacks_all(keys):
            for key, value in zip(keys, values, strict=True):
                self.put(key, value)
            return
        if self._undo:
            self._undo[-1].update(zip(keys, repeat(())))
        if self._order is not None:
            self._order.before_put(keys)
        self._size_bytes += size_bytes
        self.values.update(zip(keys, values, strict=True))

    def _can_append(self, spill: spilling.Spill, keys: Sequence[bytes]) -> bool:
        """Whether the keys can go to the file at once, because they need no sorting and replace nothing."""
        is_next = len(keys) >= _FEWEST_APPENDED and spill.is_beyond(keys[0]) and is_ascending(keys)
        return is_next and self._lacks_all(keys)

    def _make_room(self, key: bytes, size_bytes: int) -> None:
        """Spill if that is possible, and check the limits of what stays in memory."""
        if self.files is not None and self.held_bytes + self.room_bytes // 2 > self._full_bytes:
            self._spill(self.files)
        if self.files is not None and is_of_table(key):
            return
        old = self.values.get(key, b"")
        replaced = len(key) + len(old or b"") + _WRITE_OVERHEAD_BYTES if key in self.values else 0
        if self._size_bytes + size_bytes - replaced > MAX_WRITES_BYTES:
            if self.files is None:
                what, hint = "", "Upgrade all nodes, or split the transaction into smaller ones."
            else:
                what, hint = " of definitions and notifications", "Split it into smaller ones."
            raise ProgramLimitExceededError(
                f"the transaction writes more than {MAX_WRITES_BYTES} bytes{what}", hint=hint
            )
        if self._undo and key not in self._undo[-1] and self._undo_bytes + len(old or b"") > MAX_UNDO_BYTES:
            raise ProgramLimitExceededError(
                f"the savepoints remember more than {MAX_UNDO_BYTES} bytes",
                hint="RELEASE savepoints that you do not need.",
            )

    def _spill(self, files: TemporaryFiles) -> None:
        """Move the writes of tables to the file: a run for each savepoint. If this raises, nothing has changed."""
        spill = self.spill or spilling.Spill(files)
        values, keys = self.values, sorted_with_pauses(self.values)
        first, end = bisect_left(keys, ROWS), bisect_left(keys, COUNTERS)
        others, keys = {key: values[key] for key in keys[:first] + keys[end:]}, keys[first:end]
        count, runs = len(keys), list[tuple[int, spilling.Run]]()
        for savepoints in range(len(self._undo), -1, -1):
            undo = self._undo[savepoints - 1] if savepoints else None
            pause_if_due()
            is_all = undo is None or len(undo) - len(undo.keys() & others.keys()) == len(keys)
            own = keys if undo is None or is_all else sorted_with_pauses(filterfalse(others.__contains__, undo))
            if own:
                chunks = ((part, list(map(values.__getitem__, part))) for part in portions_of(own, _KEYS_AT_ONCE))
                runs.append((savepoints, spill.write(chunks)))
            if undo is None or (is_all and not any(undo.values())):
                break
            if earlier := {key: before[0] for key, before in undo.items() if before}:
                values = {**values, **earlier}
            keys = [key for key in keys if key not in undo or key in earlier] if own else keys
        for savepoints, run in reversed(runs):
            spill.add(savepoints, run)
        size_bytes = self._size_bytes
        self.values, self._order = others, None
        self._undo = [{key: undo[key] for key in others if key in undo} for undo in self._undo]
        self._size_bytes, self._undo_bytes = self._measured()
        self._full_bytes = self.held_bytes + self.room_bytes
        if runs:
            self.spill = spill
            self._spilled = self._spilled[0] + count, self._spilled[1] + size_bytes - self._size_bytes
            spill.merge()

    def _measured(self) -> tuple[int, int]:
        return (
            encoded_bytes(self.values, self.values.values()),
            sum(_length(before) for undo in self._undo for before in undo.values()),
        )

    def overwrite(self, key: bytes, value: bytes) -> None:
        """Replace the value of a written key by one of the same length. No savepoint undoes this alone."""
        invariant(len(value) == len(self.values[key] or b""), "the size of the write set stays the same")
        if self._order is not None:
            self._order.before_put((key,))
        self.values[key] = value

    @property
    def savepoints(self) -> int:
        """The number of savepoints."""
        return len(self._undo)

    def savepoint(self) -> int:
        """Set a savepoint inside the existing ones; returns its number, from 0."""
        if self.events is not None:
            self.events.savepoint()
        self._undo.append({})
        return len(self._undo) - 1

    def written_since(self, savepoint: int, large: Set[bytes] = frozenset()) -> dict[bytes, bytes | None]:
        """The writes after the savepoint, for their locks.

        Of those in the file, only rows are listed, and with empty values. If they are more than
        `limits.MAX_ROW_LOCKS`, the prefixes of the tables with the most stand for their rows. Once there is a file, so
        do the prefixes in `large`, whose rows are not locked one by one any more.
        """
        values = self.values
        if self.spill is None:
            return {key: values[key] for undo in self._undo[savepoint:] for key in undo}
        keys, written = sorted_with_pauses(chain.from_iterable(self._undo[savepoint:])), dict[bytes, bytes | None]()
        for table in sorted(large):
            if (first := bisect_left(keys, table)) < (end := bisect_left(keys, after_prefix(table))):
                written[table] = b""
                entries = INDEXES + table[len(ROWS) :]
                del keys[bisect_left(keys, entries) : bisect_left(keys, after_prefix(entries))], keys[first:end]
        written.update(zip(keys, map(values.__getitem__, keys), strict=True))
        if not self.spill.has_writes_since(savepoint):
            return written
        counts = Counter({table: count for table, count in self.spill.counts(savepoint).items() if table < INDEXES})
        whole = crowded(counts, MAX_ROW_LOCKS // 16) if counts.total() > MAX_ROW_LOCKS else set()
        whole |= counts.keys() & large
        spilled: dict[bytes, bytes | None] = dict.fromkeys(sorted(whole), b"")
        for table in sorted(counts.keys() - whole):
            for keys, found in merged(self.spill.sources(table, after_prefix(table), since=savepoint)):
                spilled.update(zip(keys, [value and b"" for value in found], strict=True))
        return spilled | written

    def rows_since(self, savepoint: int) -> Iterator[WriteChunk]:
        """The writes of rows after the savepoint, in key order. Can pause."""
        keys = sorted_with_pauses({key for undo in self._undo[savepoint:] for key in undo if key[:1] == ROWS})
        held = ((part, list(map(self.values.__getitem__, part))) for part in portions_of(keys, _KEYS_AT_ONCE))
        return held if self.spill is None else merged([*self.spill.sources(ROWS, INDEXES, since=savepoint), held])

    def tables(self) -> set[bytes]:
        """The prefixes of `TABLE_BYTES` of the written rows and index entries."""
        found = {key[:TABLE_BYTES] for key in self.values if ROWS <= key < COUNTERS}
        return found if self.spill is None else found | self.spill.counts().keys()

    def rollback_to(self, savepoint: int) -> None:
        """Undo every write since the savepoint. The savepoint stays; those inside it are forgotten."""
        undone = self._undo[savepoint:]
        if self.events is not None and not self.events.rollback_to(savepoint):
            self.events = None
        if self._order is not None and not self._order.before_rollback(undone):
            self._abandon_order()
        if undone and len(undone[0]) == len(self.values) and not any(undone[0].values()):
            self.values.clear()  # Nothing stays, so a large statement is undone without a long loop.
            self._size_bytes, self._undo_bytes, undone = 0, 0, []
        for undo in reversed(undone):
            for key, before in undo.items():
                self._undo_bytes -= _length(before)
                self._restore(key, before)
        self._undo[savepoint:] = [{}]
        if self.spill is not None:
            self.spill.rollback_to(savepoint)
            if not self.spill.runs:
                self.spill, self._spilled = None, (0, 0)

    def release(self, savepoint: int) -> Collection[bytes]:
        """Forget the savepoint and those inside it; the writes stay.

        Returns the keys in memory that were written while it was the innermost one.
        """
        released = self._undo[savepoint:]
        del self._undo[savepoint:]
        if self.events is not None:
            self.events.release(savepoint)
        if self.spill is not None:
            self.spill.release(savepoint)
        if not self._undo:
            self._undo_bytes = 0
        else:
            outer = self._undo[-1]
            for undo in released:
                if outer.keys().isdisjoint(undo.keys()):
                    outer.update(undo)
                    continue
                for key, before in undo.items():
                    if outer.setdefault(key, before) is not before:
                        self._undo_bytes -= _length(before)
        return released[0] if released else ()

    def _restore(self, key: bytes, before: Before) -> None:
        self._size_bytes += _length(before) - len(self.values[key] or b"")
        if before:
            self.values[key] = before[0]
        else:
            self._size_bytes -= len(key) + _WRITE_OVERHEAD_BYTES
            del self.values[key]

    def in_range(self, low: bytes, high: bytes | None) -> list[Write]:
        """The writes in memory with low <= key < high (None: to the end), in key order."""
        return list(zip(*self.chunk(low, high), strict=True))

    def chunk(self, low: bytes, high: bytes | None) -> WriteChunk:
        """Like `in_range`, as a list of keys and a list of values."""
        values = self.values
        keys = (values if type(values) is Snapshot else self._ordered()).keys_in(low, high)
        return keys, list(map(values.__getitem__, keys))

    def _ordered(self) -> OrderedWrites:
        if self._order is None:
            self._order = OrderedWrites(self.values, sorted if self.spill is None else sorted_with_pauses)
        return self._order

    def _abandon_order(self) -> None:
        if self._order is not None and self._order.is_shared():
            self.values = dict(self.values)
        self._order = None

    def _snapshot(self) -> Snapshot:
        if type(self.values) is Snapshot:
            return self.values
        if self._ordered().is_crowded():
            self._abandon_order()
        return self._ordered().snapshot()

    def chunks(self, low: bytes, high: bytes | None, *, reverse: bool = False) -> Iterator[WriteChunk] | None:
        """All writes in the range, as they are now; None if there are certainly none."""
        sources = [] if self.spill is None else self.spill.sources(low, high, reverse=reverse)
        if self.values and (held := self._held_chunks(low, high, reverse=reverse)):
            sources.append(held)
        return merged(sources, reverse=reverse) if len(sources) > 1 else sources[0] if sources else None

    def _held_chunks(self, low: bytes, high: bytes | None, *, reverse: bool) -> Iterator[WriteChunk] | None:
        if type(self.values) is Snapshot or len(keys := self._ordered().keys_in(low, high, FEW_WRITES)) == FEW_WRITES:
            return self._snapshot().chunks(low, high, reverse=reverse)
        return iter([(keys, list(map(self.values.__getitem__, keys)))]) if keys else None

    @property
    def has_parts(self) -> bool:
        """Whether there is anything to stage."""
        return bool(self.tables()) or (self.events is not None and self.events.size_bytes > 0)

    def parts(self) -> Iterator[Part]:
        """The writes of rows and index entries, and the events, for staging. Writes may move to the file first."""
        events = () if self.events is None else self.events.parts()
        if self.spill is None or self.files is None:
            return chain(in_parts(self.chunks(ROWS, COUNTERS) or ()), events)
        self._spill(self.files)
        return chain(self.spill.parts(), events)

    def forget(self, table: bytes) -> None:
        """Forget the writes with this prefix of `TABLE_BYTES`, and all savepoints."""
        keys = self._ordered().keys_in(table, after_prefix(table))
        self._abandon_order()
        for key in keys:
            del self.values[key]
        self._undo = []
        if self.events is not None:
            self.events.release(0)
        self._size_bytes, self._undo_bytes = self._measured()
        if self.spill is not None:
            self.spill.forget(table)
            if not self.spill.runs:
                self.spill, self._spilled = None, (0, 0)

    def close(self) -> None:
        """Free the files. Their writes and the events are gone afterwards."""
        self.spill = self.events = None

    def in_order(self) -> tuple[Write, ...]:
        """All writes in key order, as a command carries them. There must be none in the file."""
        invariant(self.spill is None, "a transaction with a file is staged")
        return tuple(sorted(self.values.items() if self.events is None else self.with_events().items()))

    def without_tables(self) -> tuple[Write, ...]:
        """The writes that are not among the `parts`, in key order."""
        last = sorted([*self.in_range(COUNTERS, None), *self._write_of_events(is_staged=True)])
        return (*self.in_range(b"", ROWS), *last)

    def with_events(self) -> dict[bytes, bytes | None]:
        """The writes in memory, and the `events` as one of them."""
        return dict(chain(self.values.items(), self._write_of_events(is_staged=False)))

    def _write_of_events(self, *, is_staged: bool) -> list[Write]:
        if self.events is None or not len(self):
            return []
        is_replicated = any(key[:1] == SUBSCRIBED for key in self.values)
        return [self.events.last_write(self.taken_id, is_replicated=is_replicated, is_staged=is_staged)]

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if the sizes are wrong."""
        invariant((self._size_bytes, self._undo_bytes) == self._measured(), "the sizes are the sums of the writes")
        invariant(
            all(undo.keys() <= self.values.keys() for undo in self._undo), "every undo record belongs to a written key"
        )
        if self._order is not None:
            self._order.check_invariants()


class KeySet:
    """A set of the keys of rows, which moves to a temporary file if the transaction's writes may."""

    __slots__ = ("_keys",)

    def __init__(self, writes: WriteSet) -> None:
        self._keys = writes.sibling()

    def __contains__(self, key: bytes) -> bool:
        return self._keys.find(key) is not None

    def add(self, key: bytes) -> None:
        """Add a key. Raises the errors of `WriteSet.put`."""
        self._keys.put(key, None)

    def ascending(self, most: int) -> Iterator[list[bytes]]:
        """The keys, in lists of at most so many. Can pause."""
        if self._keys.spill is None:
            return portions_of(sorted_with_pauses(self._keys.values), most)
        return portions_of(chain.from_iterable(keys for keys, _ in self._keys.chunks(b"", None) or ()), most)


def _length(before: Before) -> int:
    return len(before[0] or b"") if before else 0
