"""Adds the index entries of many rows in index order, which is several times faster than row order.

In row order, each entry lands in a different leaf of the tree, which every node must copy. So a build first reads many
rows, in chunks, and merges their sorted entries into batches. An entry is right only while its row is unchanged. So
each batch reads the ranges of all chunks, and abandons the chunks that other transactions have changed:

    chunks        rows 1-3: red blue pink      rows 4-6: cyan gold aqua
    batch 1       aqua 6, blue 2, cyan 4
    a client changes row 5, and adds its entry
    batch 2       pink 3, red 1

Now the first chunk is complete. `index_build.add_batch` completes the second one, and reports all errors.
"""

from __future__ import annotations

from contextlib import suppress
from heapq import merge
from itertools import islice

from mynode.base.limits import INDEX_CHUNK_ROWS, INDEX_RUN_BYTES, WRITES_PART_BYTES
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import SqlError
from mynode.mvcc.retention import watermark
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.indexes import entries_of
from mynode.relation.rows import TableRows
from mynode.relation.schema import Index, Table

_OVERHEAD_BYTES = 150
"""The memory of an entry, without the bytes of its keys."""


class SortedRun:
    """The entries of the rows from `low` up to `end`. In `view`, the index must already be marked as building.

    Invariant: no row in `_chunks` has changed between that view and `_version`. Each entry of these rows is committed,
    or in `_batch`, or in `_rest`.
    """

    def __init__(self, view: ReadView, table: Table, index: Index, low: bytes) -> None:
        rows, entries = TableRows(table), entries_of(table, index)
        self.table = table
        self.end = low
        self._is_unique = index.is_unique
        self._version = view.version
        self._chunks: dict[bytes, bytes] = {}
        """Maps the start key of each chunk to its end key."""
        self._batch: list[tuple[bytes, bytes, bytes]] = []
        """Entries, each with the key of its row and the beginning of its chunk."""
        reader = Transaction(view, record_reads=False)
        found, size, chunks = view.scan(low, rows.high), 0, []
        with suppress(SqlError):
            while size < INDEX_RUN_BYTES:
                chunk = []
                for key, record in islice(found, INDEX_CHUNK_ROWS):
                    pause_if_due()
                    self.end = key + b"\0"
                    size += len(key)
                    for entry in entries.keys(rows.keys_of(reader, record), key):
                        chunk.append((entry, key, low))
                        size += _OVERHEAD_BYTES + len(key) + len(entry)
                    if len(chunk) >= INDEX_CHUNK_ROWS:
                        break
                if self.end == low:
                    self.end = rows.high
                    break
                chunks.append(sorted(chunk))
                self._chunks[low], low = self.end, self.end
        self._rest = merge(*chunks)

    def add_batch(self, transaction: Transaction) -> bool:
        """Write the next entries, or the same ones again until `committed` is called. False if none are left."""
        if not self._batch:
            self._take_batch()
        if not self._batch or not self._chunks:
            return False
        view = transaction.view
        may_miss_deletions = self._version < watermark(view)
        for low, high in list(self._chunks.items()):
            if may_miss_deletions or view.newest_exceeds(low, high, self._version):
                del self._chunks[low]
            else:
                transaction.reads.add_range(low, high)
        self._version = view.version
        for entry, key, low in self._batch:
            pause_if_due()
            if self._is_unique and transaction.get(entry) not in (None, key):
                self._chunks.pop(low, None)
            elif low in self._chunks:
                transaction.put(entry, key)
        return True

    def _take_batch(self) -> None:
        size = 0
        for item in islice(self._rest, INDEX_CHUNK_ROWS):
            pause_if_due()
            self._batch.append(item)
            size += len(item[0]) + len(item[1])
            if size > WRITES_PART_BYTES:
                return

    def committed(self) -> None:
        """Note that the last batch was committed."""
        self._batch.clear()

    def skip(self, progress: bytes) -> bytes:
        """Advance `progress` past the complete chunks that it lies in, if any. Call this once no entries are left."""
        for low, high in self._chunks.items():
            if low <= progress < high:
                progress = high
        return progress
