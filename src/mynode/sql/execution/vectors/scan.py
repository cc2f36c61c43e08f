"""Reads the columns of a table, a stretch at a time: from the cache, or else from its records.

In `SELECT * FROM wide WHERE rare`, most values are never used, and texts would fill the cache. So a scan with a
prefilter keeps only the tested columns and the keys, and decodes the rows that pass. It keeps the other columns if they
are small, or once it has decoded so many rows that this would have paid, and only while the cache takes them.

A scan of embeddings has short stretches, keeps all its columns while there is room, and `revisions` keeps them current.
"""

from __future__ import annotations

from collections.abc import Generator, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import compress
from typing import Final

import numpy as np

from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.limits import DECODED_COLUMNS_BYTES, MIB, ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import SqlError
from mynode.mvcc.decoded import Decoder, Run
from mynode.mvcc.stretches import COLUMN_CACHE, Sized, Stretch, stretches
from mynode.relation.paths import KeyLimits
from mynode.relation.rows import TableRows
from mynode.relation.schema import Column
from mynode.sql import plan
from mynode.sql.execution.analyze import note
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.execution.vectors.columns import BATCH_ROWS, Array, Batch, Mask, Vector, joined, portions
from mynode.sql.execution.vectors.decoding import decoded
from mynode.sql.execution.vectors.expressions import Test, tester
from mynode.sql.execution.vectors.revisions import Origins, revised
from mynode.sql.physical.nodes import Node, VectorScan
from mynode.sql.plan.expressions import columns_of
from mynode.values.compare import exact
from mynode.values.types import EMBEDDINGS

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
_STRETCHES_IN_CACHE: Final = 8
_SCATTERED: Final = 0.1
"""Up to this share of a stretch's rows, searching for each is faster than passing over the others."""
_SIFTED_PER_TWIG: Final = 500
"""Decoding so many scattered rows takes about as long as decoding all rows of a twig."""


class _Length(Frozen):
    """The number of rows in a stretch, as an item of the cache."""

    rows: int
    size_bytes: int = 2_000


class _Seen(Frozen):
    """Marks a stretch in the cache. A later scan that finds it knows that the stretch has not changed."""

    size_bytes: int = 2_000


class _Keys:
    """The keys of a stretch, as an item of the cache.

    Attributes:
        credit: the rows that scans have decoded one by one, less what they have spent on keeping whole columns.
    """

    def __init__(self, keys: Sequence[bytes], credit: int) -> None:
        self._data, self._starts = b"".join(keys), np.cumsum([0, *map(len, keys)], dtype=np.int32)
        self.size_bytes = len(self._data) + self._starts.nbytes
        self.credit = credit

    def at(self, positions: Array) -> Iterator[bytes]:
        ends = zip(self._starts[positions].tolist(), self._starts[positions + 1].tolist(), strict=True)
        return (self._data[start:end] for start, end in ends)


class _Prefilter(Frozen):
    """A condition that few rows of a scan pass. The scan may leave out the other rows.

    Attributes:
        columns: the ids of the condition's columns.
        node: the scan. EXPLAIN ANALYZE counts the rows that it leaves out.
        is_bulky: whether the other columns would take much of the cache.
    """

    test: Test
    columns: Sequence[int]
    node: VectorScan
    is_bulky: bool

    def passing(self, batch: Batch, context: ExecutionContext) -> Mask:
        """For each row, whether it passes."""
        passes = self.test(batch, context)
        if context.measures:
            note(self.node, "Rows Removed by Filter", len(batch) - int(passes.sum()), context)
        return passes


class ColumnScan:
    """Reads the columns of a table that the node decodes."""

    def __init__(self, node: VectorScan, table: TableRows) -> None:
        self._table, self._is_recorded = table, node.is_recorded
        self._ordinals = {node.table_columns[ordinal].id: ordinal for ordinal in sorted(node.decoded)}
        self._whole = node.path.limits if node.path else (table.low, table.high)
        self._keeps_cuts = isinstance(node.access, plan.KeyPoints)
        """Whether the ends of the ranges will come again, as those of a tenant's rows do."""
        self._prefilter: _Prefilter | None = None
        if (prefilter := node.prefilter) is not None:
            tested = sorted(each.id for each in columns_of([prefilter.condition]))
            self._prefilter = _Prefilter(tester(prefilter.condition), tested, node, prefilter.is_bulky)
        columns = {id_: table.table.columns[ordinal] for id_, ordinal in self._ordinals.items()}
        self._names = {id_: _name(column) for id_, column in columns.items()}
        self._revises = any(column.type.base in EMBEDDINGS for column in columns.values())
        self._twigs = 1 if self._revises else None

    def batches(self, limits: KeyLimits, context: ExecutionContext) -> Iterator[Batch]:
        """The rows in the range. Each stretch enters the read set before its rows are returned."""
        transaction, began, prefilter = context.transaction.for_scan(), COLUMN_CACHE.now(), self._prefilter
        transaction, has_room = transaction if self._is_recorded else transaction.unrecorded(), True
        for stretch in stretches(transaction, *limits, self._twigs) if limits[0] < limits[1] else ():
            pause_if_due()
            if transaction.record_reads:
                transaction.reads.add_range(stretch.low, stretch.high)
            is_cut = any(edge in limits and edge not in self._whole for edge in (stretch.low, stretch.high))
            part = replace(stretch, twigs=()) if is_cut and not self._keeps_cuts else stretch
            price = len(part.twigs) * _SIFTED_PER_TWIG
            if self._revises and not self._is_kept(part) and (batch := self._revised(part, began)) is not None:
                yield from filter(None, [batch])
            elif prefilter is None or self._is_kept(part) or (has_room and part.twigs and self._keeps_all(prefilter)):
                has_room &= yield from self._read(part, began)
            elif has_room and (keys := COLUMN_CACHE.find(part).get(_Keys)) is not None and keys.credit >= price:
                has_room = yield from self._read(part, began)
                keys.credit = 0 if has_room else -price * _MOST_PATIENCE
            else:
                passed = self._prefiltered(part, prefilter, context, began)
                yield from (self._decoded(records, list(self._names)) for records in _regrouped(passed))

    def _keeps_all(self, prefilter: _Prefilter) -> bool:
        return self._revises or not prefilter.is_bulky

    def _revised(self, stretch: Stretch, began: int) -> Batch | None:
        """All rows of the stretch, if the cache has had most of them."""
        ordinals = {_name(column): ordinal for ordinal, column in enumerate(self._table.table.columns)}

        def decode(records: Iterable[bytes], names: Sequence[Hashable]) -> Iterator[Sequence[Vector]]:
            wanted = [ordinals[name] for name in names]
            return (decoded(portion, self._table, wanted) for portion in _regrouped([each] for each in records))

        items = revised(stretch, set(self._names.values()), ordinals.keys(), decode, _most_bytes())
        if items is None:
            return None
        if length := len(items[Origins].keys):
            COLUMN_CACHE.keep(stretch, {**items, _Length: _Length(length)}, began, last=True)
        return Batch(length, {id_: items[name] for id_, name in self._names.items()})

    def passing_rows(self, user: Node, decoder: Decoder, context: ExecutionContext) -> Iterator[Run]:
        """For a scan that locks: at least the rows that pass the prefilter. Nothing enters the read set."""
        whole = stretches(context.transaction.for_scan(is_locked=True).unrecorded(), *self._whole, self._twigs)
        began = COLUMN_CACHE.now()

        def runs() -> Iterator[Run]:
            for stretch in whole:
                pause_if_due()
                reader, limits = stretch.reader, (stretch.low, stretch.high)
                if (keys := self._passing_keys(stretch, user, context, began)) is None:
                    yield from reader.scan_runs(*limits, first=_RUN, longest=_RUN, decoder=decoder)
                while keys:
                    found = reader.get_rows(keys[:_RUN], decoder)
                    yield keys[: len(found)], found
                    del keys[: len(found)]

        return runs()

    def _passing_keys(self, stretch: Stretch, user: Node, context: ExecutionContext, began: int) -> list[bytes] | None:
        """None if the stretch is better read by rows: many rows pass, or it is new or written by this transaction.

        A write discards the columns of a whole stretch, but the rows of only one leaf. So the columns of a stretch are
        decoded only once a second scan has found it unchanged.
        """
        kept, prefilter = COLUMN_CACHE.find(stretch), self._prefilter
        if prefilter is None or not (_Seen in kept or self._can_prefilter(kept, prefilter)):
            COLUMN_CACHE.keep(stretch, {_Seen: _Seen()}, began)
            return None
        try:
            if (cached := self._by_cache(stretch, prefilter, context)) is not None:
                keys = [key for part in portions(np.flatnonzero(cached[1])) for key in cached[0].at(part)]
                count = len(cached[1])
            else:
                keys, count = [], 0
                for own, _, mask in self._by_records(stretch, prefilter, context, began):
                    keys += compress(own, mask)
                    count += len(own)
        except SqlError:  # The filter raises it again, if the statement gets as far as that row.
            return None
        if len(keys) > _SCATTERED * count:
            return None
        note(user, "Rows Removed by Filter", count - len(keys), context)
        return keys

    def decoding_us(self, context: ExecutionContext) -> float:
        """About how long the stretches that are not in the cache take to decode, per row of the whole table."""
        whole = list(stretches(context.transaction, *self._whole, self._twigs))
        missing = [each for each in whole if not self._is_kept(each)]
        missing = [each for each in missing if not self._can_prefilter(COLUMN_CACHE.find(each), self._prefilter)]
        if not missing:
            return 0
        runs = missing[0].reader.unrecorded().scan_runs(missing[0].low, missing[0].high, first=_SAMPLE, longest=_SAMPLE)
        _, records = next(runs, ((), ()))
        record_bytes = sum(map(len, records)) / max(1, len(records))
        return len(missing) / len(whole) * max(_DECODED_ROW_US, record_bytes * _DECODED_BYTE_US)

    def _is_kept(self, stretch: Stretch) -> bool:
        items = COLUMN_CACHE.find(stretch)
        return _Length in items and all(name in items for name in self._names.values())

    def _can_prefilter(self, kept: Mapping[Hashable, Sized], prefilter: _Prefilter | None) -> bool:
        return prefilter is not None and _Keys in kept and all(self._names[id_] in kept for id_ in prefilter.columns)

    def _decoded(self, records: Sequence[bytes], ids: Sequence[int]) -> Batch:
        vectors = decoded(records, self._table, [self._ordinals[id_] for id_ in ids])
        return Batch(len(records), dict(zip(ids, vectors, strict=True)))

    def _prefiltered(
        self, stretch: Stretch, prefilter: _Prefilter, context: ExecutionContext, began: int
    ) -> Iterator[list[bytes]]:
        """The records that pass. If the cache has the tested columns, no others are read."""
        if (found := self._by_cache(stretch, prefilter, context)) is not None:
            return _chosen(stretch, *found)
        return (
            list(compress(records, mask)) for _, records, mask in self._by_records(stretch, prefilter, context, began)
        )

    def _by_cache(
        self, stretch: Stretch, prefilter: _Prefilter, context: ExecutionContext
    ) -> tuple[_Keys, Mask] | None:
        """The keys, and which of their rows pass; None unless the cache has the tested columns."""
        if not self._can_prefilter(kept := COLUMN_CACHE.find(stretch), prefilter):
            return None
        tested = Batch(kept[_Length].rows, {id_: kept[self._names[id_]] for id_ in prefilter.columns})
        return kept[_Keys], prefilter.passing(tested, context)

    def _by_records(
        self, stretch: Stretch, prefilter: _Prefilter, context: ExecutionContext, began: int
    ) -> Iterator[tuple[list[bytes], Sequence[bytes], list[bool]]]:
        """The keys and records, and which of them pass. The tested columns and the keys are then kept."""
        names = {id_: self._names[id_] for id_ in prefilter.columns}
        keys: list[bytes] = []
        parts: list[Batch] = []
        size_bytes = count = 0
        for records in _records(stretch, keys):
            parts.append(tested := self._decoded(records, prefilter.columns))
            own, mask = keys[-len(records) :], prefilter.passing(tested, context)
            size_bytes += tested.size_bytes + len(records) * len(keys[-1])
            if size_bytes > _most_bytes() or not stretch.twigs:
                del parts[:], keys[:]
            count += int(mask.sum())
            yield own, records, mask.tolist()
        if parts:
            items: dict[Hashable, Sized] = {names[id_]: each for id_, each in joined(parts).compact().vectors().items()}
            COLUMN_CACHE.keep(stretch, {**items, _Length: _Length(len(keys)), _Keys: _Keys(keys, count)}, began)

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
            if size_bytes > _most_bytes() or length > BATCH_ROWS:
                yield gathered()
                parts, returned, length, size_bytes = [], returned + length, 0, 0
            parts.append(self._decoded(records, missing))
            length += len(records)
            size_bytes += parts[-1].size_bytes
        batch = gathered()
        if not returned:
            items: dict[Hashable, Sized] = {self._names[id_]: each for id_, each in batch.vectors(missing).items()}
            if origins := Origins.of(stretch) if self._revises and stretch.twigs and length else None:
                items[Origins] = origins
            COLUMN_CACHE.keep(stretch, {**items, _Length: _Length(length)}, began, last=origins is not None)
        yield from filter(None, [batch])
        return self._is_kept(stretch)


def _name(column: Column) -> Hashable:
    """What a vector depends on besides the records."""
    return column.slot, column.type, exact(column.missing)


def _most_bytes() -> int:
    """A stretch whose vectors are larger is returned in parts, and is not kept."""
    return max(_STRETCH_BYTES, min(COLUMN_CACHE.limit_bytes, DECODED_COLUMNS_BYTES) // _STRETCHES_IN_CACHE)


def _chosen(stretch: Stretch, keys: _Keys, passes: Mask) -> Iterator[list[bytes]]:
    """The records in the mask. They count towards `keys.credit`."""
    keys.credit += len(positions := np.flatnonzero(passes))
    if len(positions) < _SCATTERED * len(passes):
        for key in keys.at(positions):
            yield [stretch.reader.get(key) or unreachable("the stretch has not changed")]
    else:
        flags = iter(passes.tolist())
        yield from (list(compress(records, flags)) for records in _records(stretch))


def _records(stretch: Stretch, all_keys: list[bytes] | None = None) -> Iterator[Sequence[bytes]]:
    def runs() -> Iterator[list[bytes]]:
        for keys, values in stretch.reader.scan_runs(stretch.low, stretch.high, first=_RUN, longest=_RUN):
            if all_keys is not None:
                all_keys.extend(keys)
            yield values

    return _regrouped(runs())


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
