"""How much of the page file a range of keys takes. It is computed from the records, so all nodes agree."""

from __future__ import annotations

from bisect import bisect_left
from itertools import islice
from random import Random
from typing import Final

from mynode.base.pausing import pause_if_due
from mynode.storage.nodes import Leaf, Node, Ref
from mynode.storage.pages.format import PAGE_BYTES, pages_of
from mynode.storage.tree import Tree

SAMPLED_LEAVES: Final = 512
"""A range with more leaves, about 25,000 records, is measured by a sample of half as many to this many."""
_RECORD_BYTES: Final = 9
"""What a record takes besides its key and value: their lengths, and its version."""
_LONG_VALUE_BYTES: Final = 17


def stored_bytes(tree: Tree, low: bytes, high: bytes) -> int:
    """The bytes of the leaves and long values with low <= key < high, including tombstones and the rest of pages."""
    random, sample, leaves, stride = Random(0), list[Node | Ref](), 0, 1
    slots = tree.leaf_slots(low, high)
    while group := list(islice(slots, stride)):
        pause_if_due()
        leaves += len(group)
        sample.append(random.choice(group)[1])  # Every n-th leaf could fall in step with a pattern in the data.
        if len(sample) > SAMPLED_LEAVES:
            sample, stride = [random.choice(pair) for pair in zip(sample[::2], sample[1::2], strict=False)], 2 * stride
    total = 0
    for child in sample:
        pause_if_due()
        total += _leaf_bytes(tree.peek(child), low, high)
    return total * leaves // len(sample)


def _leaf_bytes(leaf: Leaf, low: bytes, high: bytes) -> int:
    first, end = bisect_left(leaf.keys, low), bisect_left(leaf.keys, high)
    long = {key: len(value) for key, value in (leaf.long or {}).items() if low <= key < high}
    size = sum(map(len, leaf.keys[first:end])) + sum([len(value) for _, value in leaf.records[first:end] if value])
    size += _RECORD_BYTES * (end - first) + sum(len(key) + _LONG_VALUE_BYTES for key in long)
    if end - first == len(leaf.keys) and size:  # A leaf that is shared with other ranges counts only in part.
        size = pages_of(size) * PAGE_BYTES
    return size + PAGE_BYTES * sum(map(pages_of, long.values()))
