"""Samples a table by whole leaves of the tree, so the work does not grow with the table.

The same kind of sample shows how much of a table has changed, because each record has the version that wrote it. A
counter of changed rows would have to be written by all transactions, or be lost with the node that kept it.
"""

from __future__ import annotations

from itertools import islice
from random import Random
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.limits import SAMPLE_BYTES, SAMPLE_LEAVES, SAMPLE_VALUES
from mynode.base.pausing import pause_if_due
from mynode.mvcc.transaction import Transaction
from mynode.relation.keys import ABOVE, row_prefix
from mynode.relation.schema import Table
from mynode.relation.statistics.records import summary_key, unrecorded
from mynode.storage.tree import FAN_OUT, Tree

_MOST_READ_BYTES: Final = 16 * SAMPLE_BYTES
"""No further leaf is read after this many bytes, which only a table of long values reaches."""
_PROBED_LEAVES: Final = 24


class Sample(Frozen):
    """Some records of a table.

    Attributes:
        blocks: lists of records that are neighbors in the table, and so often have similar values.
        table_rows: the estimated number of rows in the whole table.
    """

    blocks: list[list[bytes]]
    table_rows: int


def sample_of(transaction: Transaction, table: Table) -> Sample:
    """A sample of the rows that the transaction sees. It has all rows of a small table. Enters no read set."""
    low, random, source = row_prefix(table.id), Random(table.id), unrecorded(transaction)
    ranges, leaves = transaction.view.tree.sample_leaves(low, low + ABOVE, SAMPLE_LEAVES, random)
    random.shuffle(ranges)
    kept = _Blocks(most_rows=min(SAMPLE_LEAVES * FAN_OUT, SAMPLE_VALUES // max(1, len(table.columns))))
    rows = read_bytes = read_leaves = 0
    for start, end in ranges:
        records = (record for _, record in source.scan(start, end))
        while block := list(islice(records, FAN_OUT)):  # several, if the transaction has added rows there
            pause_if_due()
            rows += len(block)
            read_bytes += sum(map(len, block))
            kept.offer(block)
        read_leaves += 1
        if read_bytes > _MOST_READ_BYTES:
            break
    return Sample(kept.blocks, round(rows * leaves / max(1, read_leaves)))


class _Blocks:
    """Keeps every n-th block that it is offered, and doubles n whenever the kept ones are too large."""

    __slots__ = ("_bytes", "_most_rows", "_offered", "_rows", "_stride", "blocks")

    def __init__(self, most_rows: int) -> None:
        self.blocks: list[list[bytes]] = []
        self._most_rows = most_rows
        self._stride = 1
        self._offered = self._rows = self._bytes = 0

    def offer(self, block: list[bytes]) -> None:
        if self._offered % self._stride == 0:
            self.blocks.append(block)
            self._rows += len(block)
            self._bytes += sum(map(len, block))
        self._offered += 1
        if len(self.blocks) > 1 and (self._rows > self._most_rows or self._bytes > SAMPLE_BYTES):
            self.blocks = self.blocks[::2]
            self._stride *= 2
            self._rows = sum(map(len, self.blocks))
            self._bytes = sum(sum(map(len, each)) for each in self.blocks)


class Changes(Frozen):
    """About how many rows a table has, and how many were inserted, updated or deleted since it was analyzed."""

    rows: int
    changed: int


def changes_of(tree: Tree, table_id: int) -> Changes:
    """Estimates both numbers from a few leaves."""
    low, analyzed = row_prefix(table_id), tree.get(summary_key(table_id))
    since = 0 if analyzed is None else analyzed[0]
    ranges, leaves = tree.sample_leaves(low, low + ABOVE, _PROBED_LEAVES, Random(table_id))
    records = [
        record for each in ranges for leaf, first, end in tree.leaves(*each) for record in leaf.records[first:end]
    ]
    weight = leaves / max(1, len(ranges))
    rows = sum(value is not None for _, value in records)
    return Changes(round(rows * weight), round(sum(version > since for version, _ in records) * weight))
