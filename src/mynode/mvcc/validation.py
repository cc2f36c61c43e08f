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

from mynode.base.ids import Version
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.writeset import WriteSet
from mynode.storage.tree import TreeReader


def conflict(tree: TreeReader, view_version: Version, reads: ReadSet) -> bytes | None:
    """The first key, or the start of the first range, that has changed since the view; None if nothing has.

    `tree` may be an editor in the middle of a batch of entries; validation then sees what the batch wrote so far.
    """
    for key in tree.newer(reads.keys, view_version):
        return key
    for key in tree.newer(reads.present, view_version) if reads.present else ():
        if (record := tree.get(key, False)) is not None and record[1] is None:
            return key
    for low, high in reads.ranges:
        if tree.newest_exceeds(low, high, view_version):
            return low
    return None


def overwrites(writes: WriteSet, reads: ReadSet) -> bool:
    """Whether `conflict` will find a conflict with these writes, once they are in the tree."""
    values = writes.values
    if not values.keys().isdisjoint(reads.keys):
        return True
    return bool(reads.present or reads.ranges) and (
        any(values.get(key, b"") is None for key in reads.present)
        or any(writes.in_range(low, high) for low, high in reads.ranges)
    )
