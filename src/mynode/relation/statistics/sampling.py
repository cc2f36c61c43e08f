"""Samples a table by whole leaves of the tree, so the work does not grow with the table.

The same kind of sample shows how much of a table has changed, because each record has the version that wrote it. A
counter of changed rows would have to be written by all transactions, or be lost with the node that kept it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, islice
from operator import itemgetter
from random import Random
from typing import Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.limits import SAMPLE_BYTES, SAMPLE_LEAVES, SAMPLE_VALUES
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.overlay import without_overlays
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.keys import ABOVE, row_prefix
from mynode.relation.long_values import LongValues, any_pointing, whole_bytes
from mynode.relation.records import record_decoder
from mynode.relation.schema import Table
from mynode.relation.statistics.records import summary_key, unrecorded
from mynode.storage.tree import FAN_OUT, Tree
from mynode.values.types import Row

_MOST_READ_BYTES: Final = 16 * SAMPLE_BYTES
"""No further leaf is read after this many bytes, which only a table of long values reaches."""
_NEGLIGIBLE: Final = 0.1
"""Rows that are in no leaf are left out, up to this share of the table. Beyond it, the whole table is read."""
_PROBED_LEAVES: Final = 24

_Span: TypeAlias = tuple[Table, bytes, bytes]
"""A table that stores rows, and a range of its keys."""


class Sample(Frozen):
    """Some rows of a table.

    Attributes:
        blocks: lists of rows that are neighbors in the table, and so often have similar values.
        table_rows: the estimated number of rows in the whole table.
    """

    blocks: list[list[Row]]
    table_rows: int


def sample_of(transaction: Transaction, table: Table, parts: Sequence[Table]) -> Sample:
    """A sample of the rows that the transaction sees. It has all rows of a small table. Enters no read set.

    Args:
        parts: the tables that store the rows: the table itself, or its partitions.
    """
    view, spans = transaction.view, [(part, row_prefix(part.id), row_prefix(part.id) + ABOVE) for part in parts]
    plain = without_overlays(view.tree)
    stored, committed = (sum(tree.estimated_count(*span[1:]) for span in spans) for tree in (plain, view.tree))
    # The rows of this transaction, and those of a large one that has just committed, are in no leaf yet.
    reads_all = committed - stored + len(transaction.writes) > stored * _NEGLIGIBLE
    source = unrecorded(transaction) if reads_all else ReadView(view.version, plain)
    leaves, all_leaves = (spans, len(spans)) if reads_all else _leaves(plain, spans, Random(table.id))
    kept = _Blocks(most_rows=min(SAMPLE_LEAVES * FAN_OUT, SAMPLE_VALUES // max(1, len(table.columns))))
    rows = read_bytes = read_leaves = 0
    for part, start, end in leaves:
        records = _records(source, start, end)
        while block := list(islice(records, FAN_OUT)):
            pause_if_due()
            rows += len(block)
            read_bytes += sum(map(len, block))
            kept.offer(part, block)
        read_leaves += 1
        if read_bytes > _MOST_READ_BYTES and not reads_all:
            break
    reader = source if isinstance(source, Transaction) else Transaction(view, record_reads=False)
    blocks = [_decoded(block, part, table, reader) for part, block in kept.blocks]
    return Sample(blocks, round(rows * all_leaves / max(1, read_leaves)))


def _records(source: Transaction | ReadView, low: bytes, high: bytes) -> Iterator[bytes]:
    if isinstance(source, ReadView):
        return chain.from_iterable(map(itemgetter(1), source.scan_leaves(low, high)))
    return map(itemgetter(1), source.scan(low, high))


def _leaves(tree: Tree, spans: Sequence[_Span], random: Random) -> tuple[list[_Span], float]:
    """The key ranges of some leaves in a random order, and the number of all leaves. Each has the same chance."""
    found = []
    for part, low, high in spans:
        ranges, count = tree.sample_leaves(low, high, SAMPLE_LEAVES, random)
        found.append((part, ranges, count))
    all_leaves = sum(count for _, _, count in found)
    leaves = [
        (part, *each)
        for part, ranges, count in with_pauses(found)
        for each in random.sample(ranges, min(len(ranges), int(SAMPLE_LEAVES * count / all_leaves + random.random())))
    ]
    random.shuffle(leaves)
    return leaves, all_leaves


def _decoded(records: Sequence[bytes], part: Table, table: Table, reader: Transaction) -> list[Row]:
    """The records of a part as rows of the table. A partition can have its columns in another order."""
    whole = LongValues(part).inlined_parts(reader, records, range(len(part.columns)))
    rows = list(map(record_decoder(part), with_pauses(chain.from_iterable(whole))))
    if part is table:
        return rows
    ordinals = {column.name: ordinal for ordinal, column in enumerate(part.columns)}
    return [tuple([row[ordinals[column.name]] for column in table.columns]) for row in rows]


class _Blocks:
    """Keeps every n-th block that it is offered, and doubles n whenever the kept ones are too large."""

    __slots__ = ("_bytes", "_most_rows", "_offered", "_rows", "_stride", "blocks")

    def __init__(self, most_rows: int) -> None:
        self.blocks: list[tuple[Table, list[bytes]]] = []
        self._most_rows = most_rows
        self._stride = 1
        self._offered = self._rows = self._bytes = 0

    def offer(self, part: Table, block: list[bytes]) -> None:
        if self._offered % self._stride == 0:
            self.blocks.append((part, block))
            self._rows += len(block)
            self._bytes += _bytes_of(block)
        self._offered += 1
        if len(self.blocks) > 1 and (self._rows > self._most_rows or self._bytes > SAMPLE_BYTES):
            self.blocks = self.blocks[::2]
            self._stride *= 2
            self._rows = sum(len(each) for _, each in self.blocks)
            self._bytes = sum(_bytes_of(each) for _, each in self.blocks)


def _bytes_of(records: Sequence[bytes]) -> int:
    return sum(map(whole_bytes if any_pointing(records) else len, records))


class Changes(Frozen):
    """About how many rows a table has, and how many were inserted, updated or deleted since it was analyzed.

    Attributes:
        is_settled: False while a large transaction is still being moved into the table's leaves.
    """

    rows: int
    changed: int
    is_settled: bool


def changes_of(tree: Tree, table_id: int) -> Changes:
    """Estimates both numbers from a few leaves."""
    low, analyzed = row_prefix(table_id), tree.get(summary_key(table_id))
    since = 0 if analyzed is None else analyzed[0]
    plain = without_overlays(tree)
    overlaid = tree.estimated_count(low, low + ABOVE) - plain.estimated_count(low, low + ABOVE)
    ranges, leaves = plain.sample_leaves(low, low + ABOVE, _PROBED_LEAVES, Random(table_id))
    records = [
        record for each in ranges for leaf, first, end in plain.leaves(*each) for record in leaf.records[first:end]
    ]
    weight = leaves / max(1, len(ranges))
    rows = len(records) - list(map(itemgetter(1), records)).count(None)
    changed = sum(map(since.__lt__, map(itemgetter(0), records)))
    return Changes(round(rows * weight), round(changed * weight + overlaid), is_settled=not overlaid)
