"""The stored statistics of a table, and the share of its rows that they predict for a value or a range.

| key                               | value, a msgpack array                |
|-----------------------------------|---------------------------------------|
| 03 table id (4) 00000000          | the fields of `Summary`               |
| 03 table id (4) 00000000 slot (4) | the fields of `Distribution`          |

They take the place of an index with the id 0, which no index has. So they become garbage with the table's indexes when
it is dropped, truncated or rewritten. They are not in the catalog, because new statistics must not conflict with the
transactions that use the table. For the same reason, no read of them enters a read set.

Slots from 2**31 on stand for the expressions of indexes (`expression_slot`).
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final, TypeAlias

from msgspec.structs import astuple

from mynode.base.caches import Cache
from mynode.base.frozen import Frozen
from mynode.base.limits import MAX_INDEX_COLUMNS
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.keys import ABOVE, index_prefix
from mynode.relation.records import decode_record
from mynode.relation.schema import Column, Index, Table
from mynode.values.key_codec import encode_value
from mynode.values.packing import pack
from mynode.values.types import SqlType, Value

Source: TypeAlias = ReadView | Transaction

LONGEST_BYTES: Final = 256
"""Longer values are not stored, and each counts as distinct."""
FEWEST_RECORDS: Final = 100.0
"""Tables up to this size are not told apart by the shape of the tree."""
_OUTGROWN: Final = 8
_SKEWED: Final = 4
"""A column is skewed if its most common value has this many times the rows of an ordinary value."""
_BEYOND: Final = 0.002
"""The share assumed for a range that ends beyond the histogram: new rows often have new, greater values."""


class Summary(Frozen):
    """What the last ANALYZE found out about a table as a whole.

    Attributes:
        rows: exact if the sample was the whole table.
        records: the table's `Tree.estimated_count` at that time, which shows later whether it has grown.
        checksum: of the columns' records. So equal summaries stand for equal statistics.
        manual_at, automatic_at: when a user, and when the cluster, last analyzed the table.
        manual_runs, automatic_runs: how often they have.
    """

    rows: int
    records: float
    checksum: bytes
    manual_at: datetime | None = None
    automatic_at: datetime | None = None
    manual_runs: int = 0
    automatic_runs: int = 0


class Distribution(Frozen):
    """The values of one column. Shares refer to all rows of the table.

    Attributes:
        type_name: the column's type at that time. The record does not describe a column of another type.
        width: the average size of a value, in bytes.
        distinct: the number of distinct values, without NULL; 0 if the values cannot be compared.
        common: the most common values, and `shares` their shares, the greatest first.
        bounds: a histogram of the other values: equally many rows lie between any two neighbors.
    """

    type_name: str
    null_share: float
    width: int
    distinct: float
    common: tuple[Value, ...]
    shares: tuple[float, ...]
    bounds: tuple[Value, ...]


class ColumnStatistics:
    """Predicts shares of rows from a `Distribution`. Values are compared as keys, which works alike for all types.

    Attributes:
        other_share: the share of all rows whose value is neither NULL nor common.
        average_share: the share of rows with a given value, if that value is not known.
        is_skewed: whether the share depends much on the value.
    """

    __slots__ = ("_bounds", "_ordinary_share", "_shares", "average_share", "is_skewed", "other_share", "values")

    def __init__(self, values: Distribution) -> None:
        self.values = values
        self._shares = dict(zip(map(encode_value, values.common), values.shares, strict=True))
        self._bounds = list(map(encode_value, values.bounds))
        self.other_share = max(0.0, 1 - values.null_share - sum(values.shares))
        self._ordinary_share = self.other_share / max(1, values.distinct - len(values.common))
        self.average_share = (1 - values.null_share) / max(1, values.distinct)
        self.is_skewed = max(values.shares, default=0) > _SKEWED * self._ordinary_share

    @property
    def greatest_share(self) -> float:
        """The share of rows with the commonest value, which may be NULL."""
        return max(self.average_share, self.values.null_share, *self.values.shares)

    def share_of(self, value: Value) -> float:
        """The share of rows that equal the value."""
        return 0.0 if value is None else self._shares.get(encode_value(value), self._ordinary_share)

    def share_between(self, low: bytes, high: bytes) -> float:
        """The share of rows with low <= `encode_value(value)` < high."""
        if low >= high:
            return 0.0
        common = sum([share for key, share in self._shares.items() if low <= key < high])
        if not self._bounds:
            return common + self.other_share / 2
        covered = self._part_below(high) - self._part_below(low)
        if high > self._bounds[-1] or low < self._bounds[0]:
            covered = max(covered, _BEYOND)
        return common + max(covered * self.other_share, self._ordinary_share)

    def _part_below(self, key: bytes) -> float:
        """The part of the histogram below a key. Within a bucket, keys count as evenly spread numbers."""
        bounds = self._bounds
        after = bisect_right(bounds, key)
        if after in (0, len(bounds)):
            return float(after > 0)
        width = max(len(bounds[after - 1]), len(bounds[after])) + 8
        low, middle, high = [
            int.from_bytes(each[:width].ljust(width, b"\0")) for each in (bounds[after - 1], key, bounds[after])
        ]
        return (after - 1 + (middle - low) / max(high - low, 1)) / (len(bounds) - 1)


class TableStatistics:
    """The statistics of a table. Those of a column are decoded when they are first used."""

    __slots__ = ("_columns", "records", "summary")

    def __init__(self, summary: Summary, records: Mapping[int, bytes]) -> None:
        self.summary = summary
        self.records = records
        self._columns: dict[int, ColumnStatistics] = {}

    def describes(self, records: float) -> bool:
        """Whether the row count still holds for a table with this `Tree.estimated_count`."""
        return is_about(records, self.summary.records) or is_about(records, self.summary.rows)

    def moved(self, table: Table, other: Table) -> TableStatistics:
        """These statistics of `table`, for another table whose columns have the same names."""
        slots = {column.name: column.slot for column in other.columns}
        found = [(column, known) for column in table.columns if (known := self.column(column)) is not None]
        moved = TableStatistics(self.summary, {slots[column.name]: self.records[column.slot] for column, _ in found})
        moved._columns = {slots[column.name]: known for column, known in found}
        return moved

    def column(self, column: Column) -> ColumnStatistics | None:
        """The statistics of a column; None if it was added, or has changed its type, since they were gathered."""
        return self.in_slot(column.slot, column.type)

    def in_slot(self, slot: int, type_: SqlType) -> ColumnStatistics | None:
        """Likewise for a column or an expression of this type."""
        found = self._columns.get(slot)
        if found is None and slot in self.records:
            found = self._columns[slot] = ColumnStatistics(Distribution(*_fields(self.records[slot])))
        return found if found is not None and found.values.type_name == type_.base.name else None


def expression_slot(index_id: int, position: int) -> int:
    """The slot for the expression at this position of an index. No column has it."""
    return 2**31 | (index_id * MAX_INDEX_COLUMNS + position) % 2**31


def expression_slots(index: Index) -> dict[int, int]:
    """By position, the slots of the expressions that ANALYZE describes."""
    columns = index.columns if index.is_ready and not index.is_inverted else ()
    return {at: expression_slot(index.id, at) for at, column in enumerate(columns) if column.expression is not None}


def is_about(records: float, other: float) -> bool:
    """Whether two results of `Tree.estimated_count` can stand for a similar size. Each may be off by half."""
    return max(records, other) <= max(min(records, other), FEWEST_RECORDS) * _OUTGROWN


_KEPT: Final = Cache[bytes, TableStatistics](8)
"""By the record of their summary."""


def summary_key(table_id: int) -> bytes:
    """The key of a table's `Summary`."""
    return index_prefix(table_id, 0)


def column_key(table_id: int, slot: int) -> bytes:
    """The key of a column's `Distribution`."""
    return summary_key(table_id) + slot.to_bytes(4)


def encode(record: Summary | Distribution) -> bytes:
    """The stored form."""
    return pack(astuple(record))


def _fields(record: bytes) -> tuple[Any, ...]:
    fields: tuple[Any, ...] = decode_record(record)
    return fields


def summary_record(source: Source, key: bytes) -> bytes | None:
    """The record at a `summary_key`. It changes whenever the table's statistics do."""
    return source.get(key) if isinstance(source, ReadView) else source.read_again(key)


def unrecorded(source: Source) -> Source:
    """The same data, for reads that enter no read set."""
    return (
        source if isinstance(source, ReadView) else Transaction(source.view, record_reads=False, writes=source.writes)
    )


def statistics_of(source: Source, table_id: int) -> TableStatistics | None:
    """The statistics of a table; None if it was never analyzed."""
    key = summary_key(table_id)
    record = summary_record(source, key)
    if record is None:
        return None
    found = _KEPT.get(record)
    if found is None:
        columns = unrecorded(source).scan(key + b"\0", key + ABOVE)
        records = {int.from_bytes(each[len(key) :]): value for each, value in columns}
        found = TableStatistics(Summary(*_fields(record)), records)
        _KEPT.put(record, sum(map(len, records.values())), found)
    return found
