"""Counts the rows and index entries that are taken from the tree, whatever plan or operator asks for them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from unittest.mock import patch
from weakref import WeakKeyDictionary

from mynode.mvcc.keyspace import is_of_table
from mynode.mvcc.stretches import COLUMN_CACHE
from mynode.storage.tree import Tree


@dataclass
class RowsRead:
    count: int = 0


@contextmanager
def rows_read() -> Iterator[RowsRead]:
    """Counts within the block. The cache of columns is off, so every scan reaches the tree.

    A search counts one, even if it finds nothing. A scan counts all entries of its range in each leaf that it enters,
    so one that stops early can count up to 64 more than it has used.
    """
    read, get, leaves, leaves_at, few_items = RowsRead(), Tree.get, Tree.leaves, Tree.leaves_at, Tree.few_items

    def counted_get(tree, key, reads_long=True):
        read.count += is_of_table(key)
        return get(tree, key, reads_long)

    def counted_leaves(tree, low, high, **options):
        for leaf, first, end in leaves(tree, low, high, **options):
            read.count += max(1, end - first) * is_of_table(low)
            yield leaf, first, end

    def counted_leaves_at(tree, keys):
        for leaf in leaves_at(tree, keys):
            read.count += leaf is not None
            yield leaf

    def counted_few_items(tree, low, high, most):
        items = few_items(tree, low, high, most)
        read.count += max(1, len(items or ())) * is_of_table(low)
        return items

    methods = {"get": counted_get, "leaves": counted_leaves, "leaves_at": counted_leaves_at}
    with (
        patch.multiple(Tree, few_items=counted_few_items, **methods),
        patch.multiple(COLUMN_CACHE, _shelves=WeakKeyDictionary(), limit_bytes=0),
    ):
        yield read
