"""An open transaction: it reads one view and its own writes, and records what it reads and writes."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence, Set
from contextlib import contextmanager
from typing import Any, TypeAlias

from msgspec import Struct, field, structs

from mynode.base.ids import Version
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import ReadOnlyTransactionError, SerializationFailureError
from mynode.mvcc.chunks import WriteChunk, is_ascending, merged
from mynode.mvcc.decoded import Decoder, Run
from mynode.mvcc.events import Events
from mynode.mvcc.keyspace import FIRST_DATABASE, DatabaseId, table_of
from mynode.mvcc.locks import FOR_KEY_SHARE, LockNotes, Predicate
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet
from mynode.storage.nodes import MAX_PART_BYTES
from mynode.storage.tree import MIN_FILL

Item: TypeAlias = tuple[bytes, bytes]
"""A key and its value."""


class _Walk:
    """The progress of an open scan: the `last` key that it returned, and whether it is `done` with its range."""

    __slots__ = ("done", "high", "last", "low", "reverse")

    def __init__(self, low: bytes, high: bytes | None, *, reverse: bool) -> None:
        self.low = low
        self.high = high
        self.reverse = reverse
        self.last: bytes | None = None
        self.done = False

    def record(self, reads: ReadSet) -> None:
        """Add the part of the range that the scan has walked.

        For example, a scan of a <= key < z that has returned b and d has walked a <= key <= d. In reverse order, it has
        returned x and d, and has walked d <= key < z.
        """
        if self.done:
            reads.add_range(self.low, self.high)
        elif self.last is None:
            return
        elif self.reverse:
            reads.add_range(self.last, self.high)
        else:
            reads.add_range(self.low, self.last + b"\0")


class Transaction(Struct, eq=False):
    """The reads and writes of one transaction on one view.

    A key that the transaction itself has written does not enter the read set when it is read. If `record_reads` is
    False, there is no read set at all; this is for read-only statements, which need no validation.

    Only `view`, `record_reads` and `writes` are arguments.

    Attributes:
        view: the attribute is missing between `let_go_of_view` and `see`; the transaction can then only be proposed.
        version: the version of the view.
        lasting_writes: the `writes` that can be committed. In a copy from `at_present`, those of the original.
        is_read_only: whether statements may write no more. What it has written can still be committed.
        records_searches: whether reads through `for_search` enter the read set, as they do at SERIALIZABLE.
        notes: the locks that its running statement needs.
        database: the database in which its statements look up names.
        postponed: checks of constraints that wait for the end of the statement; None if they cannot wait.
        rights: `relation.newer_rights.NewerRights`, if privileges or policies may have changed since its view.
        take_id: returns an id for a new table or index; if None, ids come from the catalog, which can conflict.
    """

    view: ReadView
    record_reads: bool = True
    writes: WriteSet = field(default_factory=WriteSet)
    version: Version = -1
    lasting_writes: WriteSet = field(default_factory=WriteSet)
    is_read_only: bool = False
    records_searches: bool = True
    notes: LockNotes = field(default_factory=LockNotes)
    database: DatabaseId = FIRST_DATABASE
    postponed: dict[Any, None] | None = None
    rights: Any = None
    take_id: Callable[[], int] | None = None
    _reads: ReadSet = field(default_factory=ReadSet)
    _open_walks: dict[_Walk, None] = {}

    def __post_init__(self) -> None:
        if self.version < 0:  # Otherwise it is a copy.
            self.version, self.records_searches, self.lasting_writes = self.view.version, self.record_reads, self.writes

    def see(self, view: ReadView) -> None:
        """Read this view from now on. Everything that was read so far must be the same in it."""
        self.view = view
        self.version = view.version

    @contextmanager
    def in_database(self, database: DatabaseId) -> Iterator[None]:
        """Look up names in another database during the block."""
        here, self.database = self.database, database
        try:
            yield
        finally:
            self.database = here

    def let_go_of_view(self) -> None:
        """Release the view, so that the pages of its tree can be reused."""
        del self.view

    @property
    def reads(self) -> ReadSet:
        """Everything read so far, including the part that open scans have walked."""
        for walk in self._open_walks:
            walk.record(self._reads)
        return self._reads

    def at_present(self) -> Transaction:
        """A copy that does not see this transaction's later writes. What is read through it enters the same read
        set."""
        return self.with_writes(self.writes.copy())

    def with_later_writes(self) -> Transaction:
        """For a copy from `at_present`: the same with the writes of the original. Otherwise the transaction itself."""
        return self if self.writes is self.lasting_writes else self.with_writes(self.lasting_writes)

    def with_writes(self, writes: WriteSet) -> Transaction:
        """The same view, read set and notes, with these writes instead of its own."""
        other = self._like(self._reads)
        other.writes, other._open_walks = writes, self._open_walks
        return other

    def for_statement(self, busy: Set[bytes]) -> Transaction:
        """The same view and writes, with a read set and notes of its own. For `busy`, see `LockNotes`."""
        statement = self._like(ReadSet(is_exact=not self.records_searches))
        statement.notes = LockNotes(busy)
        return statement

    def swap_notes(self, other: Transaction) -> None:
        """Like `LockNotes.swap`. Below SERIALIZABLE, locks also follow from the reads."""
        self.notes.swap(other.notes)
        if not self.records_searches:
            self._reads, other._reads = other._reads, self._reads

    def add_notes(self, other: Transaction) -> None:
        """Add what `swap_notes` has set apart."""
        self.notes.add(other.notes)
        if other._reads:
            self._reads.add_all(other._reads)

    def once[T](self, subject: Hashable, arguments: object, perform: Callable[[], T]) -> T:
        """Perform a side effect that no rollback undoes, however often the statement runs; see `Scopes.once`."""
        if self.notes.is_trial:
            raise SerializationFailureError("a trial run cannot have side effects")
        scopes = self.notes.scopes
        return perform() if scopes is None else scopes.once(self, subject, arguments, perform)

    def recorded_events(self) -> Events | None:
        """Call this before each change of rows. None unless a logical slot needs the transaction's events.

        It is also None if the transaction has changed rows before there was such a slot. See `mvcc.slots`.
        """
        writes = self.lasting_writes
        if writes.events is None and self.view.feed.has_readers:
            writes.begin_events()
        return writes.events

    def check_writable(self, command: str, *, is_harmless: bool = False) -> None:
        """Raises `ReadOnlyTransactionError` if it `is_read_only`, or records no reads and so cannot be committed.

        A command that changes nothing that others can read `is_harmless`, and fails only for the second reason.
        """
        if not self.record_reads or ((self.is_read_only or self.notes.is_read_only) and not is_harmless):
            raise ReadOnlyTransactionError(f"cannot execute {command} in a read-only transaction")

    def check_may_change_rows(self, command: str) -> None:
        """Like `check_writable`. It also refuses a query that was taken for read-only, and so gets no locks."""
        self.check_writable(command)
        if self.notes.are_ignored:
            raise ReadOnlyTransactionError(f"cannot execute {command} in a read-only query")

    def for_search(self) -> Transaction:
        """The transaction through which a query looks for rows. Every other read is validated at every level."""
        if self.records_searches or not self.record_reads:
            return self
        return self.unrecorded()

    def for_scan(self, *, is_locked: bool = False) -> Transaction:
        """Like `for_search`, for the scans of a plan. Unless their rows are locked, they keep the snapshot."""
        if (recheck := self.notes.recheck) is None or is_locked:
            return self.for_search()
        earlier = self.unrecorded()
        earlier.see(recheck.snapshot)
        return earlier

    def on_view(self, view: ReadView) -> Transaction:
        """The same writes, read set and notes on a newer view. Validation still begins at the older version."""
        other = self._like(self._reads)
        other.see(view)
        return other

    def unrecorded(self) -> Transaction:
        """The same view, writes and notes, without a read set."""
        unrecorded = self._like(ReadSet())
        unrecorded.record_reads = False
        return unrecorded

    def _like(self, reads: ReadSet) -> Transaction:
        """The same view, writes and notes, with this read set."""
        return structs.replace(self, _reads=reads, _open_walks={}, take_id=None, postponed=None)

    def get(self, key: bytes) -> bytes | None:
        """The value of `key` as this transaction sees it; None if there is none."""
        writes = self.writes
        if key in writes.values:
            return writes.values[key]
        if writes.spill is not None and (own := writes.spill.find(key)):
            return own[0]
        if self.record_reads:
            self._reads.add_key(key)
        return self.view.get(key)

    def get_rows(self, keys: Sequence[bytes], decoder: Decoder) -> list[Any]:
        """Like `get` and decoding for each of these keys of one table, but faster. Long values end the list early."""
        if not keys or self.writes.has_any(keys):
            return decoder.rows_by(self.get, keys)
        rows = self.view.rows_at(decoder, keys)
        if self.record_reads:
            self._reads.add_keys(keys[: len(rows)], are_scattered=True)
        return rows

    def are_new(self, keys: Sequence[bytes]) -> bool:
        """Like `get` for each of these keys of one table, but faster: whether they all differ, and none has a value.

        The answer is also False if the transaction has deleted one of them. The caller must write the keys or read them
        again: they enter the read set only if the answer is True, and only at SERIALIZABLE. Lower levels guard writes.
        """
        view = self.view
        ordered = sorted(keys)
        if not is_ascending(ordered) or self.writes.has_any(ordered):
            return False
        may_exist = view.tree.newest_exceeds(ordered[0], ordered[-1] + b"\0", 0)
        if may_exist and any(view.get(key) is not None for key in with_pauses(keys)):
            return False
        if self.record_reads and self.records_searches:
            self._reads.add_ascending(ordered)
        return True

    def rely_on(self, keys: Sequence[bytes]) -> None:
        """Record reads of keys whose values the caller knows already."""
        reads = self._reads
        for key in keys:
            if key not in reads.keys and key not in self.writes.values:
                reads.add_key(key)

    def exists(self, key: bytes) -> bool:
        """Whether `key` has a value. If so, deleting the key conflicts with this transaction, but updating it does
        not. If not, the read counts as a search.
        """
        if own := self.writes.find(key):
            return own[0] is not None
        found = self.view.get(key) is not None
        if self.record_reads and (found or self.records_searches):
            (self._reads.add_present if found else self._reads.add_key)(key)
        return found

    def must_stay(self, key: bytes) -> None:
        """Note that the key must keep a value until the transaction ends. Its own writes are safe already."""
        if self.writes.find(key) is None:
            self.notes.need(key, FOR_KEY_SHARE)

    def is_in_the_way(self, key: bytes) -> None:
        """Note that the statement skips or refuses something because this row or entry exists.

        It waits for whoever has written the key. Its read of the key is then no reason for a lock or a guard.
        """
        if self.writes.find(key) is None:
            self.notes.wait_for(key)

    def is_taken(self, row_key: bytes) -> bool:
        """Searches for a row. If it exists, it `is_in_the_way`."""
        if own := self.writes.find(row_key):
            return own[0] is not None
        if found := self.view.get(row_key) is not None:
            self.notes.wait_for(row_key)
        if self.records_searches and self.record_reads:
            (self._reads.add_present if found else self._reads.add_key)(row_key)
        return found

    def has_written_in(self, low: bytes, high: bytes) -> bool:
        """Whether it may have written a key with low <= key < high."""
        return self.writes.chunks(low, high) is not None

    def read_again(self, key: bytes) -> bytes | None:
        """Like `get`, but for a key that the read set already covers."""
        own = self.writes.find(key)
        return own[0] if own else self.view.get(key)

    def put(self, key: bytes, value: bytes) -> None:
        """Set `key`. Raises the errors of `WriteSet.put`."""
        self.writes.put(key, value)

    def delete(self, key: bytes) -> None:
        """Delete `key`, whether it has a value or not. Raises the same errors as `put`."""
        self.writes.put(key, None)

    def scan(self, low: bytes, high: bytes | None, *, reverse: bool = False) -> Iterator[Item]:
        """Keys with low <= key < high (None: to the end) and their values, in key order.

        The result includes the transaction's own writes from before the first item, but none made while the scan runs.
        The part of the range that was walked enters the read set: all of it if the scan runs to its end, else up to the
        last key that it returned.
        """
        if (own := self.writes.chunks(low, high, reverse=reverse)) is None:
            items = self.view.scan(low, high, reverse=reverse)
        else:
            leaves = _with_own(self.view.scan_leaves(low, high, reverse=reverse), own, reverse=reverse)
            items = (item for keys, values in leaves for item in zip(keys, values, strict=True))
        if not self.record_reads:
            yield from items
            return
        walk = _Walk(low, high, reverse=reverse)
        self._open_walks[walk] = None
        try:
            for item in items:
                walk.last = item[0]
                yield item
            walk.done = True
        finally:
            del self._open_walks[walk]
            walk.record(self._reads)

    def items_in(self, low: bytes, high: bytes, *, reverse: bool, ahead: int) -> Iterable[Item]:
        """The items of `scan`. A range with at most `ahead` of them may be read at once, which is much faster."""
        if (items := self.few_items(low, high, ahead)) is None:
            return self.scan(low, high, reverse=reverse)
        return items[::-1] if reverse else items

    def few_items(self, low: bytes, high: bytes, most: int) -> list[Item] | None:
        """The items of `scan`, if they are at most so many and can be found quickly. Otherwise it reads nothing."""
        items = None if self.has_written_in(low, high) else self.view.few_items(low, high, most)
        if items is not None and self.record_reads:
            self._reads.add_range(low, high)
        return items

    def for_search_in(self, low: bytes, high: bytes, matters: Callable[[bytes, bytes | None], bool]) -> Transaction:
        """`for_search` in a range. Below SERIALIZABLE, only the changes that `matters` accepts conflict with it."""
        if not self.records_searches and table_of(low) not in self.notes.whole:
            self.notes.predicates.append(Predicate(low, high, matters))
        return self.for_search()

    def scan_runs(
        self,
        low: bytes,
        high: bytes | None,
        *,
        reverse: bool = False,
        first: int,
        longest: int,
        decoder: Decoder | None = None,
        all_keys: bool = True,
        sift: Iterable[Callable[[Iterator[Run]], Iterator[Run]]] = (),
    ) -> Iterator[Run]:
        """Like `scan`, but in runs, which the caller must not change; the last run can be empty.

        Args:
            first: how many items the first run has. Each run is twice as long as the one before, up to `longest`.
            decoder: decodes the values.
            all_keys: if false, a decoded run may lack any key but its last, which saves time.
            sift: steps that drop items and split runs. The walked range ends at the last item that they have passed
                on, so the items after that one must have no effect.
        """
        walk = _Walk(low, high, reverse=reverse)
        own = self.writes.chunks(low, high, reverse=reverse)
        if decoder is None:
            leaves = self.view.scan_leaves(low, high, reverse=reverse)
            runs = _resized(leaves if own is None else _with_own(leaves, own, reverse=reverse), first, longest)
        elif own is None:
            parts = self.view.scan_parts(decoder, low, high, first, reverse=reverse)
            runs = decoder.runs(parts, first, longest, all_keys=all_keys)
        else:
            decoder = decoder if first == longest else decoder.searching(None)  # Filling a run could take long.
            leaves = (part[:2] for part in self.view.scan_parts(decoder, low, high, first, reverse=reverse))
            mixed = _resized(_with_own(leaves, own, reverse=reverse), first, longest)
            runs = ((keys, decoder.decode_remaining(items)) for keys, items in mixed)
        for step in sift:
            runs = step(runs)
        return self._recorded(runs, walk) if self.record_reads else runs

    def _recorded(self, runs: Iterator[Run], walk: _Walk) -> Iterator[Run]:
        self._open_walks[walk] = None
        try:
            for run in runs:
                if run[0]:
                    walk.last = run[0][-1]
                yield run
            walk.done = True
        finally:
            del self._open_walks[walk]
            walk.record(self._reads)


def runs_of(items: Iterable[Item], size: int, later: int, longest: int) -> Iterator[Run]:
    """The items in runs. The first has `size`. The others have `later`, or are a third as long as all before them."""
    keys: list[bytes] = []
    values: list[bytes] = []
    size_bytes = count = 0
    for key, value in items:
        keys.append(key)
        values.append(value)
        size_bytes += len(value)
        if len(keys) == size or size_bytes > MAX_PART_BYTES:
            yield keys, values
            count += len(keys)
            keys, values, size_bytes, size = [], [], 0, min(max(later, count // 3), longest)
    if keys:
        yield keys, values


def _resized(leaves: Iterator[Run], size: int, longest: int) -> Iterator[Run]:
    """The items of `leaves` in runs of `size` items, then twice as many, up to `longest`. Long values end a run."""
    keys: list[bytes] = []
    values: list[bytes] = []
    for more_keys, more_values in leaves:
        keys += more_keys
        values += more_values
        start = 0
        while len(keys) - start >= size:
            yield keys[start : start + size], values[start : start + size]
            start, size = start + size, min(size * 2, longest)
        del keys[:start], values[:start]
        if len(more_values) < MIN_FILL and sum(map(len, values)) > MAX_PART_BYTES // 2:
            yield keys, values
            keys, values = [], []
    yield keys, values


def _with_own(leaves: Iterator[Run], own: Iterator[WriteChunk], *, reverse: bool) -> Iterator[Run]:
    """The result of `ReadView.scan_leaves`, with the transaction's own writes.

    For example, (a, 1) (b, 2) (d, 4) with the writes b = None and c = 3 become (a, 1) (c, 3) (d, 4).
    """
    ascending = ((keys[::-1], values[::-1]) for keys, values in leaves) if reverse else leaves
    for chunk in merged([ascending, own], reverse=reverse):
        pause_if_due()
        keys, values = chunk
        if None in values:
            keys = [key for key, value in zip(keys, values, strict=True) if value is not None]
            values = [value for value in values if value is not None]
        yield (keys[::-1], values[::-1]) if reverse else (keys, values)
