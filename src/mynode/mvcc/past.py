"""The state machine's access to everything that concerns old versions: retention, history and garbage."""

from __future__ import annotations

from collections.abc import Generator, Sequence
from itertools import compress, repeat
from operator import itemgetter, not_
from typing import Final

from mynode.base.ids import LogIndex, Version
from mynode.base.invariant import invariant
from mynode.mvcc import keyspace
from mynode.mvcc.chunks import WriteChunk
from mynode.mvcc.garbage import Collection, collect
from mynode.mvcc.history import HORIZON_KEY, Samples, encode_number, history_key, horizon
from mynode.mvcc.lineage import Lineage
from mynode.mvcc.retention import Retention, put_retention, retention_of
from mynode.mvcc.trickle import HISTORY_RECORDS, Trickle
from mynode.mvcc.writeset import Write
from mynode.storage.nodes import LONG_VALUE_BYTES, Record
from mynode.storage.tree import Tree, TreeEditor

_FEWEST_TOGETHER: Final = 8


class Past:
    """Writes records so that their past stays readable, and removes the past that is given up.

    Args:
        retention_entries: the retention until a command changes it.
        history_records: see `trickle.HISTORY_RECORDS`; None for that number.

    Attributes:
        lineage: is told where records are removed.

    Invariants (`check_invariants`): the content is what `Past(tree)` would read from the newest tree. `_trickle` is set
    until `retention.since` is.
    """

    __slots__ = ("_default", "_history_records", "_samples", "_tombstones", "_trickle", "lineage", "retention")

    def __init__(self, tree: Tree, retention_entries: int, history_records: int | None = None) -> None:
        self._default = Retention(retention_entries)
        self._history_records = HISTORY_RECORDS if history_records is None else history_records
        self.retention = retention_of(tree, self._default)
        self.lineage = Lineage()
        self._samples = Samples(tree)
        self._trickle = None if self.retention.since else Trickle(tree, self._history_limit())
        self._tombstones = _count_tombstones(tree) if self._trickle is None else 0

    @property
    def tombstones(self) -> int:
        """How many tombstones wait for their collection."""
        return self._tombstones if self._trickle is None else len(self._trickle.tombstones)

    def write(self, editor: TreeEditor, writes: Sequence[Write], version: Version) -> None:
        """Perform some or all of the writes of entry `version`, which are in key order."""
        if self._trickle is not None:
            self._trickle.write(editor, writes, version)
            return
        if len(writes) < _FEWEST_TOGETHER:
            editor.put_all(writes, version, self._keep)
        else:
            self._write_together(editor, writes, version)
        if None in map(itemgetter(1), writes):
            self._tombstones += sum([value is None and key >= keyspace.ROWS for key, value in writes])

    def _write_together(self, editor: TreeEditor, writes: Sequence[Write], version: Version) -> None:
        """The replaced records are neighbours in the history, so they enter it as one run."""
        prefix = history_key(version)
        keys: list[bytes] = []
        records: list[Record] = []

        def keep(editor: TreeEditor, key: bytes, record: Record, version: Version) -> None:
            if record[1] and record[0] < version:
                keys.append(prefix + key)
                records.append(record)
            else:  # A tombstone is counted, and a long value (here b"") must move before it is overwritten.
                self._keep(editor, key, record, version)

        editor.put_all(writes, version, keep)
        editor.put_run(keys, records)

    def write_chunk(self, editor: TreeEditor, chunk: WriteChunk, version: Version) -> int:
        """Like `write`, but much faster for many rows or index entries. Returns about how much memory that took."""
        keys, values = chunk
        singly: list[Write] = []
        if self._trickle is not None or max(set(map(len, filter(None, values))), default=0) > LONG_VALUE_BYTES:
            is_short = [self._trickle is None and len(value or b"") <= LONG_VALUE_BYTES for value in values]
            singly = list(compress(zip(keys, values, strict=True), map(not_, is_short)))
            keys, values = list(compress(keys, is_short)), list(compress(values, is_short))
            self.write(editor, singly, version)
        replaced, records, size_bytes = editor.merge(keys, list(zip(repeat(version), values)), self._keep)
        self._tombstones += _count_none(values) - _count_none(list(map(itemgetter(1), records)))
        prefix = history_key(version)
        size_bytes += editor.merge([prefix + key for key in replaced], records, self._keep)[2]
        return size_bytes + sum([len(value or b"") + LONG_VALUE_BYTES for _, value in singly])

    def _keep(self, editor: TreeEditor, key: bytes, record: Record, version: Version) -> None:
        if record[1] is None and keyspace.ROWS <= key < keyspace.MACHINE:
            self._tombstones -= 1
        if record[0] < version:
            editor.keep_record(key, record, history_key(version, key))

    def end_entry(self, editor: TreeEditor, index: LogIndex, time_ms: int) -> Generator[None]:
        """Call this after each entry. May pause."""
        sample = (yield from self._samples.add(editor, index, time_ms)) if self._samples.is_due(time_ms) else None
        if self._trickle is not None:
            self.lineage.floor = watermark = self.retention.watermark(index)
            yield from self._trickle.collect(editor, index, watermark, sample)

    def retain(self, editor: TreeEditor, index: LogIndex, entries: int, age_s: int) -> None:
        """Change how much is kept."""
        if self.retention.since:  # What had expired stays unreadable, although it may not be collected yet.
            editor.put(HORIZON_KEY, index, encode_number(max(horizon(editor), self.retention.oldest_wanted(index))))
        retention = self.retention.changed(index, entries, age_s)
        self._set_retention(editor, index, retention.raised(index, 0) if age_s else retention)

    def collect(self, editor: TreeEditor, index: LogIndex, collection: Collection) -> None:
        """Move the watermark, and remove the garbage that is named."""
        self._set_retention(editor, index, self.retention.raised(index, min(collection.watermark, index - 1)))
        self.lineage.note_erased((*collection.ranges, *collection.tombstones), self.retention.floor)
        self._tombstones -= collect(editor, collection, self.retention.floor)

    def _set_retention(self, editor: TreeEditor, index: LogIndex, retention: Retention) -> None:
        self.retention = retention
        put_retention(editor, index, retention)
        if self._trickle is not None and retention.since:
            self._tombstones, self._trickle = self.tombstones, None
        elif self._trickle is not None:
            self._trickle.history.limit = self._history_limit()

    def _history_limit(self) -> int:
        return self._history_records * self.retention.entries // self._default.entries

    def check_invariants(self, tree: Tree) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        invariant(self.retention == retention_of(tree, self._default), "the retention matches the tree")
        invariant(self._samples.last_time_ms == Samples(tree).last_time_ms, "the newest time sample is known")
        invariant(self.tombstones == _count_tombstones(tree), "the tombstones are counted")
        if self._trickle is not None:
            self._trickle.check_invariants(tree)
            invariant(self._trickle.history.limit == self._history_limit(), "the history's limit matches the retention")


def _count_none(values: list[bytes | None]) -> int:
    return 0 if all(values) else values.count(None)


def _count_tombstones(tree: Tree) -> int:
    leaves = tree.leaves(keyspace.ROWS, keyspace.MACHINE, with_tombstones=True)
    return sum(leaf.tombstone_count(first, end) for leaf, first, end in leaves)
