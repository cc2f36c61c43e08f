"""Describes the columns of a table from a sample of its rows, and stores the result."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from hashlib import blake2b
from itertools import compress
from math import sqrt
from operator import is_not, itemgetter
from typing import Final

from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.transaction import Transaction
from mynode.relation.keys import ABOVE, row_prefix
from mynode.relation.schema import Table
from mynode.relation.statistics.records import (
    LONGEST_BYTES,
    Distribution,
    Summary,
    column_key,
    encode,
    statistics_of,
    summary_key,
)
from mynode.relation.statistics.sampling import Sample
from mynode.values.compare import has_labels
from mynode.values.key_codec import encode_values
from mynode.values.sizes import value_bytes
from mynode.values.types import JSONB, SHORT_TYPES, SqlType, Value, has_rows, is_comparable

_MOST_COMMON: Final = 100
_BUCKETS: Final = 100
_MOST_SORTED: Final = 4_000
"""A histogram is made from about this many values, which can be sorted without a pause."""


def analyze(
    transaction: Transaction,
    table: Table,
    sample: Sample,
    ordinals: Collection[int],
    now: datetime,
    *,
    expressions: Mapping[int, Distribution],
    is_automatic: bool,
) -> None:
    """Write new statistics for these columns, and those of `expressions` by slot. The other columns keep theirs."""
    blocks = sample.blocks
    before = statistics_of(transaction, table.id)
    old = {} if before is None else before.records
    new = {column.slot: old[column.slot] for column in table.columns if column.slot in old and blocks}
    for ordinal in ordinals if blocks else ():
        column = table.columns[ordinal]
        values = (list(map(itemgetter(ordinal), block)) for block in blocks)
        new[column.slot] = encode(distribution(column.type, values, sample.table_rows))
    new.update((slot, encode(values)) for slot, values in expressions.items())
    for slot in old.keys() - new.keys():
        transaction.delete(column_key(table.id, slot))
    checksum = blake2b(digest_size=16)
    for slot, record in sorted(new.items()):
        checksum.update(slot.to_bytes(4) + record)
        if record != old.get(slot):
            transaction.put(column_key(table.id, slot), record)
    low = row_prefix(table.id)
    found = sample.table_rows, transaction.view.tree.estimated_count(low, low + ABOVE), checksum.digest()
    summary = Summary(*found)
    if before is not None:
        summary = replace(before.summary, rows=summary.rows, records=summary.records, checksum=summary.checksum)
    if is_automatic:
        summary = replace(summary, automatic_at=now, automatic_runs=summary.automatic_runs + 1)
    else:
        summary = replace(summary, manual_at=now, manual_runs=summary.manual_runs + 1)
    transaction.put(summary_key(table.id), encode(summary))


class _Counts:
    """How often each value occurs in a sample. Values are counted by their keys, which are equal if the values are.

    Attributes:
        rows, blocks: for each key, the number of rows and of blocks that have it.
        uncounted: the number of values that are too long, cannot be compared, or are documents, whose keys are slow.
    """

    __slots__ = ("blocks", "nulls", "rows", "sampled", "size_bytes", "uncounted", "values")

    def __init__(self, type_: SqlType, blocks: Iterable[Sequence[Value]]) -> None:
        self.rows, self.blocks = Counter[bytes](), Counter[bytes]()
        self.values: dict[bytes, Value] = {}
        self.sampled = self.nulls = self.uncounted = self.size_bytes = 0
        is_short, has_keys = type_.base in SHORT_TYPES, _has_keys(type_) and type_.base is not JSONB
        for block in blocks:
            pause_if_due()
            present = list(filter(partial(is_not, None), block))
            self.sampled += len(block)
            self.nulls += len(block) - len(present)
            short = present
            if not has_keys or not (is_short or _are_short_texts(present)):
                sizes = list(map(value_bytes, present))
                short = [value for value, size in zip(present, sizes, strict=True) if size <= LONGEST_BYTES]
                short = short if has_keys else []
                self.size_bytes += sum(size for size in sizes if size > LONGEST_BYTES or not has_keys)
                self.uncounted += len(present) - len(short)
            keys = encode_values(short)
            self.size_bytes += sum(map(len, keys)) - len(keys)
            self.rows.update(keys)
            self.blocks.update(set(keys))
            self.values.update(zip(keys, short, strict=True))


def _are_short_texts(values: Sequence[Value]) -> bool:
    return set(map(type, values)) == {str} and max(map(str.__sizeof__, values)) <= LONGEST_BYTES


def _has_keys(type_: SqlType) -> bool:
    return is_comparable(type_) and not has_rows(type_)


def distribution(type_: SqlType, blocks: Iterable[Sequence[Value]], table_rows: int) -> Distribution:
    """The distribution of a column, from its values in the blocks of a sample. There must be at least one value."""
    counts = _Counts(type_, blocks)
    sampled_share = min(1.0, counts.sampled / max(1, table_rows))
    common = _common(counts, is_whole=sampled_share == 1)
    return Distribution(
        type_.base.name,
        counts.nulls / counts.sampled,
        round(counts.size_bytes / max(1, counts.sampled - counts.nulls)),
        _distinct(counts, sampled_share) if _has_keys(type_) else 0,
        tuple(counts.values[key] for key in common),
        tuple(counts.rows[key] / counts.sampled for key in common),
        () if has_labels(type_) else tuple(counts.values[key] for key in _bounds(counts.rows, common)),
    )


def _distinct(counts: _Counts, sampled_share: float) -> float:
    """The number of distinct values in the table: the more of them the sample has only once, the more it has missed.

    This is the estimator Duj1 of Haas and Stokes (1998). A value counts once for each block that has it, as in COLLAPSE
    of Chaudhuri, Das and Srivastava (2004). Otherwise the items of one order, which are stored together, would make
    order numbers look common.
    """
    seen = len(counts.blocks) + counts.uncounted
    once = list(counts.blocks.values()).count(1) + counts.uncounted
    occurrences = counts.blocks.total() + counts.uncounted
    return round(seen / (1 - (1 - sampled_share) * once / occurrences)) if occurrences else 0


def _common(counts: _Counts, *, is_whole: bool) -> list[bytes]:
    """The values that repeat, if few do; else those that are more frequent than chance explains."""
    fewest_blocks = 1 if is_whole else 2
    least = 1.0
    if len(counts.rows) > _MOST_COMMON:
        mean = counts.rows.total() / len(counts.rows)
        least = mean + 4 * sqrt(mean)
    repeated = compress(counts.rows, map(least.__lt__, counts.rows.values()))
    frequent = [(-counts.rows[key], key) for key in with_pauses(repeated) if counts.blocks[key] >= fewest_blocks]
    return [key for _, key in sorted(frequent)[:_MOST_COMMON]]


def _bounds(rows: Counter[bytes], common: Collection[bytes]) -> list[bytes]:
    """The keys that divide the rows without a common value into equal parts, with the least and the greatest."""
    different = rows.keys() - common
    if len(different) < 2:
        return []
    pause_if_due()
    keys = list(filter(different.__contains__, rows.elements()))
    pause_if_due()
    ordered = sorted(keys[:: 1 + len(keys) // _MOST_SORTED])
    ordered[0], ordered[-1] = min(different), max(different)
    buckets = min(_BUCKETS, len(different) - 1)
    return [ordered[number * (len(ordered) - 1) // buckets] for number in range(buckets + 1)]
