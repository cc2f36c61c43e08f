"""Reads the columns of a table, a stretch at a time: from the cache, or else from its records.

Once the cache has refused some columns, further ones would be decoded for a single use. So a scan with a `Sieve` then
decodes only the rows that pass it. In `SELECT * FROM wide WHERE rare`, that saves most of the work.
"""

from __future__ import annotations

from collections.abc import Generator, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import compress
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.limits import MIB, ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due
from mynode.mvcc.stretches import COLUMN_CACHE, Sized, Stretch, stretches
from mynode.relation.paths import KeyLimits
from mynode.relation.rows import TableRows
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.execution.vectors.choice import KEPT_ROW_US
from mynode.sql.execution.vectors.columns import BATCH_ROWS, Batch, joined
from mynode.sql.execution.vectors.decoding import decoded
from mynode.sql.execution.vectors.expressions import Test
from mynode.values.compare import exact

_RUN: Final = ROWS_PER_BATCH
_DECODED_ROWS: Final = 8_192
_DECODED_BYTES: Final = 2 * MIB
"""So many records are decoded at once, which takes about a millisecond for each column."""
_DECODED_ROW_US: Final = 0.8
"""The approximate cost of scanning a row that is not in the cache."""
_DECODED_BYTE_US: Final = 0.003
"""That of each of its bytes, if the row is long."""
_SAMPLE: Final = 4
_MOST_PATIENCE: Final = 16
_STRETCH_BYTES: Final = 16 * MIB
"""A stretch whose vectors are larger is returned in parts, and is not kept."""


class _Length(Frozen):
    """The number of rows in a stretch, as an item of the cache."""

    rows: int
    size_bytes: int = 2_000


class Sieve(Frozen):
    """A condition that few rows of a scan pass. The scan may leave out the other rows.

    Attributes:
        columns: the ids of the condition's columns.
        measure: the scan's key in `ExecutionContext.measures`. EXPLAIN ANALYZE counts the rows that are left out, too.
    """

    test: Test
    columns: Sequence[int]
    measure: int


class ColumnScan:
    """Reads some columns of a table.

    Args:
        ordinals: for the id of each column that is wanted, its ordinal in the table.
        whole: the range of the table, or of the index whose entries are counted.
        keeps_cuts: whether the ends of the ranges will come again, as those of a tenant's rows do.

    Attributes:
        is_recorded: whether its ranges enter the read set. If not, its user records what the result depends on.
    """

    def __init__(self, table: TableRows, ordinals: Mapping[int, int], whole: KeyLimits, *, keeps_cuts: bool) -> None:
        self._keeps_cuts = keeps_cuts
        self._table = table
        self._ordinals = ordinals
        self.whole = whole
        self.is_recorded = True
        columns = {id_: table.table.columns[ordinal] for id_, ordinal in ordinals.items()}
        self._names: dict[int, Hashable] = {
            id_: (column.slot, column.type, exact(column.missing)) for id_, column in columns.items()
        }
        """What a vector depends on besides the records."""

    def batches(self, limits: KeyLimits, context: ExecutionContext, sieve: Sieve | None = None) -> Iterator[Batch]:
        """The rows in the range. Each stretch enters the read set before its rows are returned."""
        transaction, began = context.transaction.for_scan(), COLUMN_CACHE.now()
        transaction, has_room = transaction if self.is_recorded else transaction.unrecorded(), True
        for stretch in stretches(transaction, *limits) if limits[0] < limits[1] else ():
            pause_if_due()
            if transaction.record_reads:
                transaction.reads.add_range(stretch.low, stretch.high)
            is_cut = any(edge in limits and edge not in self.whole for edge in (stretch.low, stretch.high))
            part = replace(stretch, twigs=()) if is_cut and not self._keeps_cuts else stretch
            if sieve is None or self._is_kept(part) or (has_room and part.twigs):
                has_room &= yield from self._read(part, began)
            else:
                passed = (self._passing(records, sieve, context) for records in _records(part))
                yield from (self._decoded(records, list(self._names)) for records in _regrouped(passed))

    def decoding_us(self, context: ExecutionContext) -> float:
        """About how long the stretches that are not in the cache take to decode, per row of the whole table."""
        whole = list(stretches(context.transaction, *self.whole))
        missing = [each for each in whole if not self._is_kept(each)]
        if not missing:
            return 0
        runs = missing[0].reader.unrecorded().scan_runs(missing[0].low, missing[0].high, first=_SAMPLE, longest=_SAMPLE)
        _, records = next(runs, ((), ()))
        record_bytes = sum(map(len, records)) / max(1, len(records))
        return len(missing) / len(whole) * max(_DECODED_ROW_US, record_bytes * _DECODED_BYTE_US)

    def _is_kept(self, stretch: Stretch) -> bool:
        items = COLUMN_CACHE.find(stretch)
        return _Length in items and all(name in items for name in self._names.values())

    def _decoded(self, records: Sequence[bytes], ids: Sequence[int]) -> Batch:
        vectors = decoded(records, self._table, [self._ordinals[id_] for id_ in ids])
        return Batch(len(records), dict(zip(ids, vectors, strict=True)))

    def _passing(self, records: Sequence[bytes], sieve: Sieve, context: ExecutionContext) -> list[bytes]:
        passed = list(compress(records, sieve.test(self._decoded(records, sieve.columns), context).tolist()))
        if sieve.measure in context.measures:
            context.measures[sieve.measure].rows += len(records) - len(passed)
        return passed

    def _read(self, stretch: Stretch, began: int) -> Generator[Batch, None, bool]:
        """All rows of the stretch. Returns whether the cache has them afterwards."""
        kept = COLUMN_CACHE.find(stretch)
        known = {id_: kept[name] for id_, name in self._names.items() if name in kept}
        missing = [id_ for id_ in self._names if id_ not in known]
        if not missing and _Length in kept:
            yield from filter(None, [Batch(kept[_Length].rows, known)])
            return True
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
            parts.append(self._decoded(records, missing))
            length += len(records)
            size_bytes += parts[-1].size_bytes
        batch = gathered()
        if not returned:
            items: dict[Hashable, Sized] = {self._names[id_]: each for id_, each in batch.vectors(missing).items()}
            COLUMN_CACHE.keep(stretch, {**items, _Length: _Length(length)}, began)
        yield from filter(None, [batch])
        return self._is_kept(stretch)


class ScanChoice:
    """Decides, time and again, whether to scan a table instead of fetching some of its rows.

    If its columns are not in the cache, it is scanned once fetches have wasted as much time as decoding them takes. So
    a wrong choice at most doubles the time. Each time that the columns are lost again before their next use, as in a
    table with many updates, it waits twice as long.
    """

    def __init__(self, scan: ColumnScan, table_rows: float) -> None:
        self._scan, self._table_rows = scan, table_rows
        self._wasted_us, self._patience = 0.0, 1

    def is_worth(self, fetches_us: float, context: ExecutionContext) -> bool:
        """Whether to scan this time."""
        saved_us = fetches_us - self._table_rows * KEPT_ROW_US
        if saved_us <= 0:
            return False
        decoding_us = self._table_rows * self._scan.decoding_us(context)
        self._wasted_us += saved_us
        if decoding_us <= saved_us:
            self._patience = 1
        elif self._wasted_us >= decoding_us * self._patience:
            self._patience = min(2 * self._patience, _MOST_PATIENCE)
        else:
            return False
        self._wasted_us = 0
        return True


def _records(stretch: Stretch) -> Iterator[Sequence[bytes]]:
    runs = stretch.reader.scan_runs(stretch.low, stretch.high, first=_RUN, longest=_RUN)
    return _regrouped(values for _, values in runs)


def _regrouped(runs: Iterable[Sequence[bytes]]) -> Iterator[Sequence[bytes]]:
    records: list[bytes] = []
    size_bytes = 0
    for values in runs:
        pause_if_due()
        records += values
        size_bytes += sum(map(len, values))
        if len(records) >= _DECODED_ROWS or size_bytes >= _DECODED_BYTES:
            yield records
            records, size_bytes = [], 0
    if records:
        yield records
