"""Keeps the decoded rows of leaves that are scanned repeatedly, because decoding is most of a scan's work.

The rows are attached to their leaf. A leaf of a committed tree never changes, so they cannot become stale: a write
makes a new leaf without rows. They are freed with their leaf, when no view needs it any more or the page cache evicts
it.

The first scan only marks a leaf, so an export or another single scan uses no memory here.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final, TypeAlias
from weakref import ref

from mynode.base.limits import DECODED_ROWS_BYTES
from mynode.mvcc.keyspace import TABLE_BYTES
from mynode.storage.nodes import MAX_PART_BYTES, Leaf, Record
from mynode.storage.tree import Tree

Decode: TypeAlias = Callable[[Sequence[bytes]], list[Any]]
Run: TypeAlias = tuple[list[bytes], list[Any]]
"""Keys and their values, in parallel lists."""

_SCANNED_ONCE: Final = object()
_REFUSALS_PER_EVICTION: Final = 8
"""A full cache changes slowly. Otherwise, scans of a larger table would evict all rows before using them again."""


@dataclass(frozen=True, slots=True)
class Decoder:
    """How one scan gets rows: from the cache, or else from `decode_used`, which may skip unused columns."""

    cache: RowCache
    decode_used: Decode

    def decode(self, values: Sequence[bytes]) -> list[Any]:
        """The rows for values of any length."""
        if sum(map(len, values)) > MAX_PART_BYTES:
            return [row for value in values for row in self.decode_used((value,))]
        return self.decode_used(values)

    def scan(self, tree: Tree, low: bytes, high: bytes | None, *, reverse: bool) -> Iterator[Run]:
        """As `ReadView.scan_leaves`, but with rows instead of values."""
        for leaf, first, end in tree.leaves(low, high, reverse=reverse):
            if leaf.long:
                step = -1 if reverse else 1
                for each in leaf.parts_with_long_values(leaf.keys[first:end][::step], leaf.records[first:end][::step]):
                    yield _decoded(*each, self.decode_used)
                continue
            if first == end:
                continue
            run = leaf.decoded if isinstance(leaf.decoded, tuple) else self.cache.admit(leaf)
            if run is None:
                run = _decoded(leaf.keys[first:end], leaf.records[first:end], self.decode_used)
            elif end - first < len(leaf.keys):
                keys, rows = run  # They lack the deleted ones, so the slots of the leaf do not apply.
                part = slice(bisect_left(keys, low), None if high is None else bisect_left(keys, high))
                run = keys[part], rows[part]
            yield (run[0][::-1], run[1][::-1]) if reverse else run


def _decoded(keys: list[bytes], records: list[Record], decode: Decode) -> Run:
    values = [value for _, value in records if value is not None]
    if len(values) < len(keys):
        keys = [key for key, (_, value) in zip(keys, records, strict=True) if value is not None]
    return keys, decode(values)


class RowCache:
    """Decides which leaves keep their rows. Kept rows have all their columns decoded.

    Attributes:
        decode: converts values to immutable rows. A row must depend only on the bytes of its value.
        limit_bytes: how much memory the kept rows may take, as `size_of` estimates it.
        kept_bytes: how much they take.
    """

    def __init__(self, decode: Decode, size_of: Callable[[list[Any]], int]) -> None:
        self.decode = decode
        self.limit_bytes = DECODED_ROWS_BYTES
        self.kept_bytes = 0
        self._size_of = size_of
        self._sizes: OrderedDict[ref[Leaf], int] = OrderedDict()
        self._refusals = 0

    def admit(self, leaf: Leaf) -> Run | None:
        """Decode and keep the rows of the leaf, if it was scanned before, has one table and there is room."""
        if leaf.keys[0][:TABLE_BYTES] != leaf.keys[-1][:TABLE_BYTES]:
            return None
        if leaf.decoded is None:
            leaf.decoded = _SCANNED_ONCE
            return None
        if self.kept_bytes >= self.limit_bytes:
            self._refusals += 1
            if self._refusals % _REFUSALS_PER_EVICTION == 0:
                self._evict_oldest()
            return None
        leaf.decoded = run = _decoded(leaf.keys, leaf.records, self.decode)
        size, entry = self._size_of(run[1]), ref(leaf, self._forget)
        self._forget(entry)  # Another thread may have admitted the same leaf.
        self._sizes[entry] = size
        self.kept_bytes += size
        return run

    def _evict_oldest(self) -> None:
        try:
            oldest, size = self._sizes.popitem(last=False)
        except KeyError:  # Another thread has just freed the last leaves.
            return
        self.kept_bytes -= size
        if (leaf := oldest()) is not None:
            leaf.decoded = None

    def _forget(self, entry: ref[Leaf]) -> None:
        size = self._sizes.pop(entry, 0)
        self.kept_bytes -= size
