"""Validation: has anything that a transaction read changed since its view?

This is backward validation of optimistic concurrency control (Kung and Robinson 1981, section 4). For example, a
transaction read at version 35, and now the tree has the versions a = 12, b = 40 and c = 41, of which c is a tombstone:

| the transaction read      | conflict | because                                                                     |
|---------------------------|----------|-----------------------------------------------------------------------------|
| key a                     | no       | 12 is not newer than 35                                                     |
| key b                     | yes      | another transaction has changed b since                                     |
| key d, which is absent    | no       | there is still no record of d                                               |
| that b is present         | no       | b has changed, but there still is a value                                   |
| that c is present         | yes      | c has been deleted                                                          |
| range a <= key < b        | no       | the newest version in the range is 12                                       |
| range a <= key < c        | yes      | the newest version in the range is 40                                       |

Tombstones that a view has not seen are kept for as long as transactions on that view may be validated.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby
from typing import Final

from mynode.base.ids import Version
from mynode.mvcc.keyspace import TABLE_BYTES
from mynode.mvcc.readset import KeyRange, ReadSet
from mynode.mvcc.writeset import WriteSet
from mynode.storage.tree import TreeReader

_MANY_RANGES: Final = 64


def conflict(tree: TreeReader, view_version: Version, reads: ReadSet) -> bytes | None:
    """The first key, or the start of the first range, that has changed since the view; None if nothing has.

    `tree` may be an editor in the middle of a batch of entries; validation then sees what the batch wrote so far.
    """
    for key in tree.newer(reads.keys, view_version):
        return key
    for key in tree.newer(reads.present, view_version) if reads.present else ():
        if (record := tree.get(key, False)) is not None and record[1] is None:
            return key
    ranges = reads.ranges if len(reads.ranges) < _MANY_RANGES else _in_changed_tables(tree, view_version, reads.ranges)
    for low, high in ranges:
        if tree.newest_exceeds(low, high, view_version):
            return low
    return None


def _in_changed_tables(tree: TreeReader, view_version: Version, ranges: list[KeyRange]) -> Iterator[KeyRange]:
    """Leaves out the ranges of a table if nothing has changed anywhere between them, which takes one search."""
    for _, group in groupby(ranges, key=lambda each: each[0][:TABLE_BYTES]):
        lows, highs = zip(*group, strict=True)
        if tree.newest_exceeds(min(lows), None if None in highs else max(highs), view_version):
            yield from zip(lows, highs, strict=True)


def overwrites(writes: WriteSet, reads: ReadSet) -> bool:
    """Whether `conflict` will find a conflict with these writes, once they are in the tree."""
    values = writes.values
    if not values.keys().isdisjoint(reads.keys):
        return True
    return bool(reads.present or reads.ranges) and (
        any(values.get(key, b"") is None for key in reads.present)
        or any(writes.in_range(low, high) for low, high in reads.ranges)
    )
