"""Reads the columns of a table, a stretch at a time: from the cache, or else from its records."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.limits import MIB, ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due
from mynode.mvcc.stretches import COLUMN_CACHE, Sized, Stretch, stretches
from mynode.relation.paths import KeyLimits
from mynode.relation.rows import TableRows
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.execution.vectors.columns import BATCH_ROWS, Batch, joined
from mynode.sql.execution.vectors.decoding import decoded
from mynode.values.compare import exact

_RUN: Final = ROWS_PER_BATCH
_DECODED_ROWS: Final = 8_192
_DECODED_BYTES: Final = 2 * MIB
"""So many records are decoded at once, which takes about a millisecond for each column."""
_STRETCH_BYTES: Final = 16 * MIB
"""A stretch whose vectors are larger is returned in parts, and is not kept."""


class _Length(Frozen):
    """The number of rows in a stretch, as an item of the cache."""

    rows: int
    size_bytes: int = 2_000


class ColumnScan:
    """Reads some columns of a table.

    Args:
        ordinals: for the id of each column that is wanted, its ordinal in the table.
        whole: the range of the table, or of the index whose entries are counted.
    """

    def __init__(self, table: TableRows, ordinals: Mapping[int, int], whole: KeyLimits) -> None:
        self._table = table
        self._ordinals = ordinals
        self.whole = whole
        columns = {id_: table.table.columns[ordinal] for id_, ordinal in ordinals.items()}
        self._names: dict[int, Hashable] = {
            id_: (column.slot, column.type, exact(column.missing)) for id_, column in columns.items()
        }
        """What a vector depends on besides the records."""

    def batches(self, limits: KeyLimits, context: ExecutionContext) -> Iterator[Batch]:
        """The rows in the range. Each stretch enters the read set before its rows are returned."""
        transaction, began = context.transaction.for_scan(), COLUMN_CACHE.now()
        for stretch in stretches(transaction, *limits) if limits[0] < limits[1] else ():
            pause_if_due()
            if transaction.record_reads:
                transaction.reads.add_range(stretch.low, stretch.high)
            is_cut = any(edge in limits and edge not in self.whole for edge in (stretch.low, stretch.high))
            found = self._read(replace(stretch, twigs=()) if is_cut else stretch, began)
            yield from filter(None, found)

    def missing_share(self, context: ExecutionContext) -> float:
        """The share of the table's stretches that would have to be decoded."""
        names = [_Length, *self._names.values()]
        kept = [COLUMN_CACHE.find(stretch) for stretch in stretches(context.transaction, *self.whole)]
        return sum([not all(name in items for name in names) for items in kept]) / len(kept)

    def _read(self, stretch: Stretch, began: int) -> Iterator[Batch]:
        kept = COLUMN_CACHE.find(stretch)
        known = {id_: kept[name] for id_, name in self._names.items() if name in kept}
        missing = [id_ for id_ in self._names if id_ not in known]
        if not missing and _Length in kept:
            yield Batch(kept[_Length].rows, known)
            return
        parts: list[Batch] = []
        returned = length = size_bytes = 0

        def gathered() -> Batch:
            new = joined(parts).compact().vectors() if parts else {}
            rows = slice(returned, returned + length)
            return Batch(length, {**{id_: vector.take(rows) for id_, vector in known.items()}, **new})

        for records in _records(stretch):
            if size_bytes > _STRETCH_BYTES or length > BATCH_ROWS:
                yield gathered()
                parts, returned, length, size_bytes = [], returned + length, 0, 0
            vectors = decoded(records, self._table, [self._ordinals[id_] for id_ in missing])
            parts.append(Batch(len(records), dict(zip(missing, vectors, strict=True))))
            length += len(records)
            size_bytes += parts[-1].size_bytes
        batch = gathered()
        if not returned:
            items: dict[Hashable, Sized] = {self._names[id_]: each for id_, each in batch.vectors(missing).items()}
            COLUMN_CACHE.keep(stretch, {**items, _Length: _Length(length)}, began)
        yield batch


def _records(stretch: Stretch) -> Iterator[Sequence[bytes]]:
    records: list[bytes] = []
    size_bytes = 0
    for _, values in stretch.reader.scan_runs(stretch.low, stretch.high, first=_RUN, longest=_RUN):
        pause_if_due()
        records += values
        size_bytes += sum(map(len, values))
        if len(records) >= _DECODED_ROWS or size_bytes >= _DECODED_BYTES:
            yield records
            records, size_bytes = [], 0
    if records:
        yield records
