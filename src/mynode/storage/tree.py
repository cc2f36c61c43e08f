"""The copy-on-write B+tree: an ordered map from byte keys to versioned records.

A `Tree` is immutable. `Tree.edit()` opens a `TreeEditor`, which copies a node when it first touches it and from then on
changes its own copy. So a batch of edits copies each node at most once. `commit()` freezes the result into a new
`Tree`. For example, after a change of one key in leaf C both trees share the leaves A and B:

    old tree    R  -> A, B, C
    new tree    R' -> A, B, C'      R' and C' are copies

Old trees stay valid for as long as somebody holds them, and Python's reference counts free the nodes that no tree
reaches any more (after bbolt, LMDB and, for the editor, Clojure's transients).

The nodes are in nodes.py. All leaves have the same depth, and no node knows its parent or its siblings, so a checkpoint
can replace any node by a reference to a page.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import compress
from random import Random
from typing import Final, TypeAlias, final

from mynode.base.errors import InvariantViolation
from mynode.base.ids import Version
from mynode.base.invariant import invariant
from mynode.base.pausing import pause_if_due
from mynode.storage.leaf_runs import merged, without_tombstones
from mynode.storage.nodes import (
    HAS_TOMBSTONES,
    LONG_VALUE_BYTES,
    Epoch,
    Inner,
    Leaf,
    Location,
    LongValue,
    Node,
    NodeSource,
    Packed,
    Record,
    Ref,
    Replaced,
    absorb,
    check_node_shape,
    next_edit_number,
    version_of,
)

FAN_OUT: Final = 64
"""The maximum number of keys in a leaf, or children of an inner node."""
MIN_FILL: Final = FAN_OUT // 4
"""The minimum number of keys or children of a node, except the root. With a minimum of a quarter, a split can leave the
left node three quarters full. That suits keys that arrive in ascending order, which would otherwise leave all nodes
half empty.
"""
MERGE_FILL: Final = FAN_OUT * 3 // 4
"""Two neighbours that together hold at most this much are merged. The merged node has some room left, so that the next
put does not split it again."""

BeforePut: TypeAlias = Callable[["TreeEditor", bytes, Record, Version], None]
"""Gets a key, its record without a long value, and the version that is about to overwrite it. It may put other keys."""


class TreeReader:
    """The queries that a committed tree and an editor in the middle of an edit have in common.

    Every call may read pages, and can therefore raise `DiskError` and `CorruptionError`.

    Attributes:
        root: the topmost node. The nodes of a committed tree never change their content.
        count: records, tombstones included.
    """

    __slots__ = ("_nodes", "count", "root")

    def __init__(self, root: Node, count: int, nodes: NodeSource) -> None:
        self.root = root
        self.count = count
        self._nodes = nodes

    def get(self, key: bytes, reads_long: bool = True) -> Record | None:
        """The record of `key`, which may be a tombstone; None if there is none.

        Without `reads_long`, a long value is returned as empty. That is enough to know its version and that it exists.
        """
        node = self.root
        while isinstance(node, Inner):
            child = node.children[bisect_right(node.separators, key)]
            if isinstance(child, int):
                found = self._nodes.get(child) or self._nodes.look_up(child, key)
                if type(found) is Packed:
                    return found.record
                child = found
            node = child
        if (packed := node.packed) is not None:
            if packed.key == key:
                return packed.record
            node.unpack()
        keys = node.keys
        slot = bisect_left(keys, key)
        if slot < len(keys) and keys[slot] == key:
            record = node.records[slot]
            if node.long is not None and reads_long and key in node.long:
                return record[0], node.long[key].read()
            return record
        return None

    def newer(self, keys: Iterable[bytes], version: Version) -> Iterator[bytes]:
        """Those of the keys whose record is newer than `version`. Looks into no subtree whose newest mark is older."""
        root = self.root
        if root.newest_version() <= version:
            return
        for key in keys:
            node: Node | Ref = root
            while isinstance(node, Inner):
                slot = bisect_right(node.separators, key)
                if node.newest[slot] <= version:
                    break
                node = node.children[slot]
            else:
                if isinstance(node, Leaf) and node.packed is None:
                    slot = bisect_left(node.keys, key)
                    if slot < len(node.keys) and node.keys[slot] == key and node.records[slot][0] > version:
                        yield key
                elif (record := self.get(key, False)) is not None and record[0] > version:
                    yield key

    def first_key(self, low: bytes) -> bytes | None:
        """The first key >= `low`, which may be that of a tombstone; None if there is none."""
        node = self.root
        right: tuple[Inner, int] | None = None
        while isinstance(node, Inner):
            slot = bisect_right(node.separators, low)
            if slot < len(node.separators):
                right = node, slot + 1
            node = self._child(node, slot)
        slot = bisect_left(node.keys, low)
        if slot < len(node.keys):
            return node.keys[slot]
        if right is None:
            return None
        node = self._child(*right)
        while isinstance(node, Inner):
            node = self._child(node, 0)
        return node.keys[0]

    def leaf_slots(
        self, low: bytes, high: bytes | None, *, with_tombstones: bool = False
    ) -> Iterator[tuple[bytes, Node | Ref]]:
        """The leaves that may hold keys of the range, unread, each with the lowest key of the range that it can hold.

        Reads inner nodes, and a single leaf. `peek` reads the others. `with_tombstones` yields an inner node that is
        known to have none below it in place of its leaves.
        """
        return self._leaf_slots(self.root, self._depth(low), low, high, with_tombstones)

    def _depth(self, key: bytes) -> int:
        """How many inner nodes are above each leaf. Reads the leaf of the key."""
        node, depth = self.root, 0
        while isinstance(node, Inner):
            node, depth = self._child(node, bisect_right(node.separators, key)), depth + 1
        return depth

    def _leaf_slots(
        self, node: Node, depth: int, low: bytes, high: bytes | None, with_tombstones: bool
    ) -> Iterator[tuple[bytes, Node | Ref]]:
        if isinstance(node, Leaf):
            yield low, node
            return
        first = bisect_right(node.separators, low)
        last = len(node.separators) if high is None else bisect_left(node.separators, high)
        lows = (low, *node.separators[first:last])
        if depth == 1:
            yield from zip(lows, node.children[first : last + 1], strict=False)
            return
        for slot, begin in enumerate(lows, first):
            child = node.children[slot]
            if with_tombstones and isinstance(child, int) and not child & HAS_TOMBSTONES:
                yield begin, child
            else:
                yield from self._leaf_slots(self._child(node, slot), depth - 1, begin, high, with_tombstones)

    def peek(self, child: Node | Ref) -> Leaf:
        """A leaf from `leaf_slots`, read without displacing anything from the cache."""
        leaf = self._nodes.peek(child) if isinstance(child, int) else child
        assert isinstance(leaf, Leaf)
        leaf.unpack()
        return leaf

    def newest_in(self, low: bytes, high: bytes | None) -> Version:
        """The newest version of the records, tombstones included, with low <= key < high; 0 if there are none.

        `high` None means to the end. Reads at most two nodes of each level.
        """
        return self._newest_below(self.root, low, high, 0)

    def newest_exceeds(self, low: bytes, high: bytes | None, version: Version) -> bool:
        """Whether any record with low <= key < high is newer than `version`."""
        return self._newest_below(self.root, low, high, version) > version

    def estimated_count(self, low: bytes, high: bytes) -> float:
        """About how many records, tombstones included, have low <= key < high.

        Reads one node of each level for each end of the range, and assumes that all children of a node hold equally
        many records. For example, if `key` is a quarter of the way into the second of four children, the share of
        records below it is 1/4 + 1/4 * 1/4.
        """
        return max(0.0, self._share_below(high) - self._share_below(low)) * self.count

    def sample_leaves(
        self, low: bytes, high: bytes, most: int, random: Random
    ) -> tuple[list[tuple[bytes, bytes]], float]:
        """The key ranges of at most `most` leaves with keys in a range, and about how many such leaves there are.

        Each leaf has the same chance, and the chosen ones are spread over the range. The walk goes down level by level,
        and keeps at most `most` nodes of each. It reads no leaf but the first.
        """
        level: list[tuple[Node | Ref, bytes, bytes]] = [(self.root, low, high)]
        weight = 1.0
        while True:
            below: list[tuple[Node | Ref, bytes, bytes]] = []
            for child, start, end in level:
                pause_if_due()
                node = self._nodes[child] if isinstance(child, int) else child
                if isinstance(node, Leaf):
                    return [(start, end) for _, start, end in level], weight * len(level)
                first, last = bisect_right(node.separators, start), bisect_left(node.separators, end)
                edges = [start, *node.separators[first:last], end]
                below += zip(node.children[first : last + 1], edges, edges[1:], strict=False)
            step = len(below) / most
            level = below if step <= 1 else [below[int((part + random.random()) * step)] for part in range(most)]
            level = [each for each, before in zip(level, [None, *level], strict=False) if each is not before]
            weight *= len(below) / len(level)

    def _share_below(self, key: bytes) -> float:
        node, share, width = self.root, 0.0, 1.0
        while isinstance(node, Inner):
            slot = bisect_right(node.separators, key)
            width /= len(node.children)
            share += slot * width
            node = self._child(node, slot)
        return share + width * bisect_left(node.keys, key) / max(len(node.keys), 1)

    def _newest_below(self, node: Node, low: bytes, high: bytes | None, at_least: Version) -> Version:
        """The newest version in the range below `node`, or `at_least` if that is greater; skips older subtrees.

        For example, with these leaves below one inner node:

            newest marks         4           9           7
            keys              a  b  c     d  e  f     g  h  i
            versions          1  4  2     9  3  3     5  7  6

        Has anything in b <= key < h changed since version 8? The middle leaf lies inside the range, so its mark
        answers: yes, at version 9. Since version 9? No: no mark is greater. Has anything in g <= key < h changed since
        version 6? The mark 7 may belong to a key outside of the range, so the last leaf is read. There, g has version
        5: no.
        """
        if isinstance(node, Leaf):
            first = bisect_left(node.keys, low)
            end = len(node.keys) if high is None else bisect_left(node.keys, high)
            return max(at_least, max(map(version_of, node.records[first:end]), default=0))
        first = bisect_right(node.separators, low)
        last = len(node.separators) if high is None else bisect_left(node.separators, high)
        # The children between the two edges lie wholly inside the range, so their marks are exact for it.
        newest = max(at_least, max(node.newest[first + 1 : last], default=0))
        for edge in {first, last}:
            if node.newest[edge] > newest:
                newest = self._newest_below(self._child(node, edge), low, high, newest)
        return newest

    def _child(self, parent: Inner, slot: int) -> Node:
        child = parent.children[slot]
        node = self._nodes[child] if isinstance(child, int) else child
        if isinstance(node, Leaf):
            node.unpack()
        return node


class Tree(TreeReader):
    """One immutable version of the map; O(1) to hold, safe to share.

    Attributes:
        edit_number: the number of the edit that created this tree.
        base_edit_number: the `edit_number` of the base tree, from which that edit started.
        epoch: the epoch in which the edit began. Pages that this tree may reach are kept while somebody holds the tree.
        replaced: what the base tree may have in the page file and this tree no longer reaches.
        copied_pages: about how many of those pages must be written again, because their nodes were changed.

    Invariants (`check_invariants`): keys ascend, separators bound their subtrees, every leaf has the same depth, every
    node but the root is between `MIN_FILL` and `FAN_OUT`, every newest mark is exact, `count` is the number of records.
    """

    __slots__ = ("base_edit_number", "copied_pages", "edit_number", "epoch", "replaced")

    def __init__(
        self,
        root: Node,
        count: int,
        nodes: NodeSource,
        *,
        edit_number: int = 0,
        base_edit_number: int = 0,
        epoch: Epoch | None = None,
        replaced: list[Replaced] | None = None,
        copied_pages: int = 0,
    ) -> None:
        super().__init__(root, count, nodes)
        self.edit_number = edit_number
        self.base_edit_number = base_edit_number
        self.epoch = epoch or nodes.epoch
        self.replaced = [] if replaced is None else replaced
        self.copied_pages = copied_pages

    @classmethod
    def empty(cls) -> Tree:
        """A tree without records, in memory only."""
        return cls(Leaf(0, [], []), 0, NodeSource())

    def edit(self) -> TreeEditor:
        """An editor that starts from this tree and does not change it."""
        return TreeEditor(self)

    def scan(self, low: bytes, high: bytes | None, *, reverse: bool = False) -> Iterator[tuple[bytes, Record]]:
        """All keys with low <= key < high (None: to the end) and their records, tombstones included, in key order."""
        for keys, records in self.scan_leaves(low, high, reverse=reverse):
            yield from zip(keys, records, strict=True)

    def scan_leaves(
        self, low: bytes, high: bytes | None, *, reverse: bool = False, reads_long: bool = True
    ) -> Iterator[tuple[list[bytes], list[Record]]]:
        """Like `scan`, but a leaf at a time: parallel lists, never empty, in descending order if `reverse`.

        A leaf with long values comes in parts, so that at most about `MAX_PART_BYTES` of them are in memory. The lists
        may belong to the tree, so the caller must not change them. For `reads_long`, see `get`.
        """
        for leaf, first, end in self.leaves(low, high, reverse=reverse):
            keys, records = leaf.keys, leaf.records
            if end - first < len(keys):
                keys, records = keys[first:end], records[first:end]
            if reverse:
                keys, records = keys[::-1], records[::-1]
            if leaf.long and reads_long:
                yield from leaf.parts_with_long_values(keys, records)
            elif keys:
                yield keys, records

    def few_items(self, low: bytes, high: bytes, most: int) -> list[tuple[bytes, bytes]] | None:
        """The keys with values, in a third of the time of `scan`. None if they are many, long, or in three leaves."""
        if not isinstance(found := self._few_in_leaf(low, high, most), bytes):
            return found
        if not isinstance(left := self._few_in_leaf(low, found, most), list):
            return None
        right = self._few_in_leaf(found, high, most - len(left))
        return left + right if isinstance(right, list) else None

    def _few_in_leaf(self, low: bytes, high: bytes, most: int) -> list[tuple[bytes, bytes]] | bytes | None:
        """Like `few_items`. If the range is not within one leaf, returns a separator inside it."""
        node = self.root
        while isinstance(node, Inner):
            slot = bisect_right(separators := node.separators, low)
            if slot < len(separators) and separators[slot] < high:
                return separators[slot]
            child = node.children[slot]
            node = self._nodes[child] if isinstance(child, int) else child
        node.unpack()
        keys, records = node.keys, node.records
        end = bisect_left(keys, high, first := bisect_left(keys, low))
        if end - first > most or node.long:
            return None
        return [(keys[slot], value) for slot in range(first, end) if (value := records[slot][1]) is not None]

    def leaves_at(self, keys: Sequence[bytes]) -> Iterator[Leaf | None]:
        """The leaf for each key, or None if only `get` can tell its record. Neighbours in a leaf share their search."""
        near: list[bytes] = []
        leaf = None
        for key in keys:
            if not (near and near[0] <= key <= near[-1]):
                node: Node | None = self.root
                while type(node) is Inner:
                    child = node.children[bisect_right(node.separators, key)]
                    node = self._nodes.get(child) if isinstance(child, int) else child
                leaf, near = (node, node.keys) if type(node) is Leaf and node.packed is None else (None, [])
            yield leaf

    def twigs(self, low: bytes, high: bytes) -> Iterator[tuple[bytes, bytes, Node]]:
        """The range in parts, each with the parent of its leaves, or with a root that has none."""
        depth = self._depth(low)
        while low < high:
            node, end = self.root, high
            for _ in range(depth - 1):
                assert isinstance(node, Inner)
                slot = bisect_right(node.separators, low)
                end = min([end, *node.separators[slot : slot + 1]])
                node = self._child(node, slot)
            yield low, end, node
            low = end

    def twigs_around(self, key: bytes, low: bytes, high: bytes, count: int) -> tuple[bytes, bytes]:
        """The part of a range that is below the same group of `count` neighbouring twigs as the key."""
        node = self.root
        for level in range(self._depth(key), 1, -1):
            assert isinstance(node, Inner)
            separators, step = node.separators, count if level == 2 else 1
            first = (slot := bisect_right(separators, key)) - slot % step
            low = max(low, separators[first - 1]) if first else low
            node, high = self._child(node, slot), min([high, *separators[first + step - 1 : first + step]])
        return low, high

    def keys_since(self, low: bytes, high: bytes, version: Version) -> Iterator[list[bytes]]:
        """The keys of the range whose records or tombstones are newer than `version`, in parts and in any order."""
        for child in self.leaves_since(low, high, version):
            leaf = self.peek(child)
            records = zip(leaf.keys, leaf.records, strict=True)
            yield [key for key, record in records if record[0] > version and low <= key < high]

    def leaves_since(self, low: bytes, high: bytes, version: Version) -> list[Node | Ref]:
        """The leaves that may hold keys of the range and have a record that is newer than `version`, unread."""
        level: list[Node | Ref] = [self.root]
        for _ in range(self._depth(low)):
            parents, level = level, []
            for child in parents:
                node = self._nodes[child] if isinstance(child, int) else child
                assert isinstance(node, Inner)
                slots = slice(bisect_right(node.separators, low), bisect_left(node.separators, high) + 1)
                if max(marks := node.newest[slots], default=0) > version:
                    level += compress(node.children[slots], map(version.__lt__, marks))
        return level

    def count_in(self, low: bytes, high: bytes | None) -> int:
        """The number of records, tombstones included, with low <= key < high. Reads all their leaves."""
        return sum(end - first for _, first, end in self.leaves(low, high))

    def tombstones(self, low: bytes, high: bytes | None) -> Iterator[tuple[bytes, Version]]:
        """All tombstones with low <= key < high, in key order. Does not read pages that have no tombstones below
        them."""
        for leaf, first, end in self.leaves(low, high, with_tombstones=True):
            for key, (version, value) in zip(leaf.keys[first:end], leaf.records[first:end], strict=True):
                if value is None:
                    yield key, version

    def leaves(
        self, low: bytes, high: bytes | None, *, reverse: bool = False, with_tombstones: bool = False
    ) -> Iterator[tuple[Leaf, int, int]]:
        """The leaves that may hold keys of the range, each with the slots where these keys begin and end."""
        nodes, loaded = self._nodes, 0
        waiting: list[Node | Ref] = [self.root]
        while waiting:
            node = waiting.pop()
            if isinstance(node, int):
                if with_tombstones and not node & HAS_TOMBSTONES:
                    continue
                loaded += node not in nodes
                node = nodes[node] if loaded <= nodes.scanned_nodes else nodes.peek(node)
            if isinstance(node, Inner):
                first = bisect_right(node.separators, low)
                last = len(node.separators) if high is None else bisect_left(node.separators, high)
                children = node.children[first : last + 1]
                waiting += children if reverse else children[::-1]
            else:
                node.unpack()
                keys = node.keys
                if keys and low <= keys[0] and (high is None or keys[-1] < high):
                    yield node, 0, len(keys)
                else:
                    yield node, bisect_left(keys, low), len(keys) if high is None else bisect_left(keys, high)

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if an invariant of the class does not hold; reads every node."""
        count, _ = self._check_below(self.root, None, None, is_root=True)
        invariant(count == self.count, f"the tree holds {count} records, not {self.count} as it says")

    def _check_below(
        self, node: Node, low: bytes | None, high: bytes | None, *, is_root: bool = False
    ) -> tuple[int, int]:
        """Check everything below `node`, whose keys must be low <= key < high; returns (records, depth)."""
        fewest = (2 if isinstance(node, Inner) else 0) if is_root else MIN_FILL
        check_node_shape(node, low, high, fewest, FAN_OUT)
        if isinstance(node, Leaf):
            return len(node.keys), 0
        bounds = [low, *node.separators, high]
        total, depths = 0, set()
        for slot in range(len(node.children)):
            child = self._child(node, slot)
            invariant(node.newest[slot] == child.newest_version(), "a newest mark is exact")
            count, depth = self._check_below(child, bounds[slot], bounds[slot + 1])
            total += count
            depths.add(depth)
        invariant(len(depths) == 1, "all leaves have the same depth")
        return total, depths.pop() + 1


@final
class TreeEditor(TreeReader):
    """A batch of edits that becomes the next tree. Queries see the edits made so far.

    Invariants: a node whose `owner` is this editor's number is reachable from this editor's root only. Every other node
    may be part of a committed tree and is never changed. The newest marks are exact after every call. Every part of the
    base tree that is no longer reachable is in `_replaced`, unless no checkpoint has written it or ever will.
    """

    __slots__ = ("_base", "_copied_pages", "_dirty_since", "_epoch", "_owner", "_replaced")

    def __init__(self, base: Tree) -> None:
        super().__init__(base.root, base.count, base._nodes)
        self._base = base
        self._epoch = self._nodes.epoch
        self._dirty_since = self._nodes.dirty_since
        self._owner = next_edit_number()
        self._replaced: list[Replaced] = []
        self._copied_pages = 0

    def commit(self) -> Tree:
        """Freeze the edits into a tree. The editor stays usable: it makes new copies of the nodes that it touches
        next.
        """
        tree = Tree(
            self.root,
            self.count,
            self._nodes,
            edit_number=self._owner,
            base_edit_number=self._base.edit_number,
            epoch=self._epoch,
            replaced=self._replaced,
            copied_pages=self._copied_pages,
        )
        self._base = tree
        self._owner = next_edit_number()
        self._replaced, self._copied_pages = [], 0
        return tree

    def as_tree(self) -> Tree:
        """The edits so far, for reading. Unlike a committed tree, it is valid only until the next edit."""
        return Tree(self.root, self.count, self._nodes, epoch=self._epoch)

    def merge(
        self, keys: list[bytes], records: list[Record], before_put: BeforePut
    ) -> tuple[list[bytes], list[Record], int]:
        """Like `put` for ascending keys without long values, but it replaces runs of neighbouring leaves at once.

        Returns the keys that had a record, these records, and the memory of the new leaves, which are packed. A key
        with a long value is not among them: `before_put` is called for it instead.
        """
        replaced: tuple[list[bytes], list[Record]] = [], []
        start = size_bytes = 0
        while start < len(keys):
            path = self._own_parents(keys[start])
            old, end = self._leaves_with(path, keys, start)
            if end == start:
                self._lower_root()
                self.put(keys[start], *records[start], before_put)
                start += 1
                continue
            new = merged(old, keys[start:end], records[start:end], replaced, FAN_OUT, self._owner)
            self._replace_leaves(path, old, new)
            size_bytes += sum([leaf.pack() for leaf in new if leaf is not self.root])
            start = end
        return *replaced, size_bytes

    def _own_parents(self, key: bytes) -> list[tuple[Inner, int]]:
        """Like `_own_path`, but the leaf is not copied. A root that is a leaf gets a parent, until `_lower_root`."""
        node = self.root
        if isinstance(node, Leaf):
            node = Inner(self._owner, (), [node], [node.newest_version()])
        self.root = node = node if node.owner == self._owner else self._copy(node)
        path: list[tuple[Inner, int]] = []
        while isinstance(node, Inner):
            parent, slot = node, bisect_right(node.separators, key)
            path.append((parent, slot))
            child = parent.children[slot]
            node = self._nodes[child] if isinstance(child, int) else child
            if isinstance(node, Inner) and node.owner != self._owner:
                node = parent.children[slot] = self._copy(node)
        return path

    def _leaves_with(self, path: list[tuple[Inner, int]], keys: list[bytes], start: int) -> tuple[list[Leaf], int]:
        """The leaf of the path and the siblings that follow, while each gets keys from `start` on; and where these end.

        They end before a key with a long value, and early enough for a single split to make room for the new leaves.
        """
        *above, (parent, first) = path
        most = min(len(keys), start + FAN_OUT * FAN_OUT // 2)
        most = most if (bound := _end_of(above)) is None else bisect_left(keys, bound, start, most)
        leaves: list[Leaf] = []
        for slot in range(first, len(parent.children)):
            end = bisect_left(keys, parent.separators[slot], start, most) if slot < len(parent.separators) else most
            if end == start:
                break
            leaves.append(leaf := self.peek(parent.children[slot]))
            if leaf.long and not leaf.long.keys().isdisjoint(keys[start:end]):
                return leaves, next(at for at in range(start, end) if keys[at] in leaf.long)
            start = end
        return leaves, start

    def _replace_leaves(self, path: list[tuple[Inner, int]], old: list[Leaf], new: list[Leaf]) -> None:
        """Put leaves in the place of those that begin at the end of the path. They are not fewer, and not older."""
        parent, first = path.pop()
        mark = max(self._swap_leaves(parent, first, old, new))
        for node, slot in path:
            node.newest[slot] = max(node.newest[slot], mark)
        self._split(path, parent, max(MERGE_FILL, parent.fill() - FAN_OUT))
        self._lower_root()

    def _swap_leaves(self, parent: Inner, first: int, old: list[Leaf], new: list[Leaf]) -> list[Version]:
        """Changes only the parent, whatever its fill becomes. Returns the marks of the new leaves."""
        end, marks = first + len(old), [leaf.newest_version() for leaf in new]
        for leaf in old:
            self._drop(leaf)
        self._copied_pages += sum([leaf.location.pages for leaf in old[: len(new)] if leaf.location])
        self.count += sum([len(leaf.keys) for leaf in new]) - sum([len(leaf.keys) for leaf in old])
        parent.children[first:end], parent.newest[first:end] = new, marks
        between = [leaf.keys[0] for leaf in new[1:]]
        parent.separators = (*parent.separators[:first], *between, *parent.separators[end - 1 :])
        return marks

    def put_all(
        self, writes: Iterable[tuple[bytes, bytes | None]], version: Version, before_put: BeforePut | None = None
    ) -> None:
        """Like `put` for each key and value, but keys that go into one leaf share the way down from the root."""
        leaf, last, end = None, b"", b""
        for key, value in writes:
            is_short = value is None or len(value) <= LONG_VALUE_BYTES
            if leaf is not None and is_short and not (leaf.long and key in leaf.long):
                keys, records = leaf.keys, leaf.records
                slot, fill = bisect_left(keys, key), len(keys)
                if slot == fill and keys[-1] is last:  # A second append: find out where the next leaf begins.
                    end = _end_of(self._own_path(last)[0]) or b""
                if slot < fill and keys[slot] == key:
                    invariant(records[slot][0] <= version, "the versions of a key never go down")
                    if before_put is not None:
                        before_put(self, key, records[slot], version)
                    if len(keys) == fill:
                        records[slot] = (version, value)
                    else:  # `before_put` has added a key to this leaf, and may have split it.
                        leaf = None
                        self.put(key, version, value)
                    continue
                if slot and fill < FAN_OUT and (slot < fill or key < end):
                    keys.insert(slot, key)
                    records.insert(slot, (version, value))
                    self.count += 1
                    continue
            leaf, last, end = self.put(key, version, value, before_put), key, b""

    def put_run(self, keys: list[bytes], records: list[Record]) -> None:
        """Like `put` for ascending keys without long values. It is fast if no existing key lies between them."""
        start = 0
        while start < len(keys):
            path, leaf = self._own_path(keys[start])
            slot, fill = bisect_left(leaf.keys, keys[start]), len(leaf.keys)
            end = min(len(keys), start + MERGE_FILL + FAN_OUT - fill)  # One split makes room for so many.
            if (bound := leaf.keys[slot] if slot < fill else _end_of(path)) is not None:
                end = bisect_left(keys, bound, start, end)
            if end == start:
                self.put(keys[start], *records[start])
                start += 1
                continue
            leaf.keys[slot:slot], leaf.records[slot:slot] = keys[start:end], records[start:end]
            self.count += end - start
            mark = max(map(version_of, records[start:end]))
            for node, at in path:
                node.newest[at] = max(node.newest[at], mark)
            self._split(path, leaf, MERGE_FILL)
            start = end

    def put(
        self, key: bytes, version: Version, value: bytes | None, before_put: BeforePut | None = None
    ) -> Leaf | None:
        """Set the record of `key`; a value of None is a tombstone. The versions of a key never go down.

        `before_put` is called if the key has a record. Returns the leaf, for `put_all`, unless it is packed or split.
        """
        owner, node = self._owner, self.root
        if node.owner != owner:
            node = self.root = self._copy(node)
        while isinstance(node, Inner):
            slot = bisect_right(node.separators, key)
            newest = node.newest
            if newest[slot] < version:
                newest[slot] = version
            child = node.children[slot]
            if isinstance(child, int):
                if child not in self._nodes:
                    self._nodes.look_up(child, key)  # so that a leaf can stay packed
                child = self._nodes[child]
            if child.owner != owner:
                child = node.children[slot] = self._copy(child)
            node = child
        is_long = value is not None and len(value) > LONG_VALUE_BYTES
        if (packed := node.packed) is not None:
            if packed.key == key and not is_long and packed.record[0] <= version:
                if before_put is not None:
                    before_put(self, key, packed.record, version)
                    return self.put(key, version, value)
                node.packed = Packed(packed.content, packed.fill, key, (version, value))
                return None
            node.unpack()
        keys, record = node.keys, (version, b"" if is_long else value)
        slot, fill = bisect_left(keys, key), len(keys)
        if slot < fill and keys[slot] == key:
            if node.records[slot][0] > version:
                raise InvariantViolation("the versions of a key never go down")
            if before_put is not None:
                before_put(self, key, node.records[slot], version)
                if len(keys) != fill:  # It has put a key into this very leaf, which may have been split.
                    return self.put(key, version, value)
            node.records[slot] = record
            if node.long is not None:
                self._drop_long_value(node, key)
        else:
            keys.insert(slot, key)
            node.records.insert(slot, record)
            self.count += 1
        if is_long and value is not None:
            node.long = {**(node.long or {}), key: LongValue(owner, value)}
        if len(keys) > FAN_OUT:
            self._split_path(key)
            return None
        return node

    def keep_record(self, key: bytes, record: Record, new_key: bytes) -> None:
        """Put the `record` of `key`, read without its long value, under `new_key`. The caller then overwrites `key`.

        A long value changes its key without being read or written.
        """
        self.put(new_key, *record)
        if record[1] == b"":
            _, leaf = self._own_path(key)
            if leaf.long and (value := leaf.long.pop(key, None)) is not None:
                _, leaf = self._own_path(new_key)
                leaf.long = {**(leaf.long or {}), new_key: value}

    def remove(self, key: bytes) -> bool:
        """Remove the record of `key` without leaving a tombstone; False if there was no record."""
        if self.get(key, False) is None:
            return False
        path, leaf = self._own_path(key)
        slot = bisect_left(leaf.keys, key)
        self._remove_slots(path, leaf, slot, slot + 1)
        return True

    def remove_tombstones(self, low: bytes, high: bytes, newest: Version) -> int:
        """Remove the tombstones up to that version with low <= key < high, and return how many there were.

        Neighbouring leaves are read once and replaced together, by as many as the remaining records need.
        """
        before = self.count
        while low < high:
            *path, (parent, first) = self._own_parents(low)
            end = bisect_left(parent.separators, high) + 1
            bound, mark = _end_of(path), parent.newest_version()
            for slot in reversed(range(first + 1, end - 1)):
                child = parent.children[slot]
                is_candidate = isinstance(child, int) and child & HAS_TOMBSTONES and parent.newest[slot] <= newest
                if is_candidate and self._drop_uniform(child) is not None:
                    del parent.children[slot], parent.newest[slot]
                    parent.separators, end = parent.separators[: slot - 1] + parent.separators[slot:], end - 1
            old = list(map(self.peek, parent.children[first:end]))
            new = without_tombstones(old, low, high, newest, FAN_OUT, self._owner)
            self._swap_leaves(parent, first, old, new)
            self._mend_path(path, mark)
            self._mend_path(self._own_path(low)[0], 0)
            low = high if bound is None else bound
        return before - self.count

    def remove_range(self, low: bytes, high: bytes) -> int:
        """Remove all records with low <= key < high, and return how many of them were tombstones.

        Leaves inside the range are cut off their parent whole. Each is read once, because only the leaf knows its
        number of records, its length and its long values; but no record is touched.
        """
        tombstones = 0
        while (key := self.first_key(low)) is not None and key < high:
            path, leaf = self._own_path(key)
            if path and (end := bisect_right(path[-1][0].separators, high)) > path[-1][1] + 1:
                parent, slot = path.pop()
                tombstones += sum(map(self._drop_leaf, parent.children[slot + 1 : end]))
                newest = parent.newest_version()
                del parent.children[slot + 1 : end], parent.newest[slot + 1 : end]
                parent.separators = parent.separators[:slot] + parent.separators[end - 1 :]
                self._mend_path(path, newest)
            else:
                first, end = bisect_left(leaf.keys, key), bisect_left(leaf.keys, high)
                tombstones += leaf.tombstone_count(first, end)
                self._remove_slots(path, leaf, first, end)
        return tombstones

    def _drop_uniform(self, child: Node | Ref) -> int | None:
        """Like `_drop_leaf`, without decoding the leaf. Does nothing and returns None unless it is `uniform`."""
        if not isinstance(child, int) or (found := self._nodes.uniform(child)) is None:
            return None
        location, count = found
        self.count -= count
        self._replaced.append(location)
        return count if child & HAS_TOMBSTONES else 0

    def _drop_leaf(self, child: Node | Ref) -> int:
        """Account for a leaf that leaves the tree. Returns the number of its tombstones."""
        if (tombstones := self._drop_uniform(child)) is not None:
            return tombstones
        leaf = self.peek(child)
        self.count -= len(leaf.keys)
        self._drop(leaf)
        for value in (leaf.long or {}).values():
            self._drop(value)
        return leaf.tombstone_count()

    def _remove_slots(self, path: list[tuple[Inner, int]], leaf: Leaf, first: int, end: int) -> None:
        newest = max(map(version_of, leaf.records[first:end]))
        if leaf.long:
            for key in leaf.keys[first:end]:
                self._drop_long_value(leaf, key)
        del leaf.keys[first:end], leaf.records[first:end]
        self.count -= end - first
        self._mend_path(path, newest)

    def rewrite(self, key: bytes, is_misplaced: Callable[[Location], bool]) -> int:
        """Make dirty whatever is misplaced on the way to the leaf of `key`, or among that leaf's long values.

        No record changes. Returns how many pages the leaf and the values take, if they are to be written again.
        """
        node, locations = self.root, [self.root.location]
        while isinstance(node, Inner):
            child = node.children[bisect_right(node.separators, key)]
            node = self._nodes.peek(child) if isinstance(child, int) else child
            locations.append(node.location)
        long = {key: value.location for key, value in (node.long or {}).items()}
        moved = {key: location for key, location in long.items() if location and is_misplaced(location)}
        if not moved and not any(location and is_misplaced(location) for location in locations):
            return 0
        _, leaf = self._own_path(key)
        for long_key in moved:
            assert leaf.long is not None
            self._drop(leaf.long[long_key])
            leaf.long[long_key] = leaf.long[long_key].to_rewrite(self._owner)
        return sum(location.pages for location in (node.location, *moved.values()) if location)

    def _copy(self, node: Node) -> Node:
        """A copy of `node` that this editor may change."""
        if node.location is not None or node.owner < self._dirty_since:
            self._drop(node)
            self._copied_pages += 1 if node.location is None else node.location.pages
        return node.copy(self._owner)

    def _drop(self, item: Node | LongValue) -> None:
        """Record that the next tree does not reach `item`, if it is in the page file or may be written there soon."""
        if item.location is not None:
            self._replaced.append(item.location)
        elif item.owner < self._dirty_since:
            self._replaced.append(item)

    def _drop_long_value(self, leaf: Leaf, key: bytes) -> None:
        assert leaf.long is not None
        value = leaf.long.pop(key, None)
        if value is not None:
            self._drop(value)

    def _own_path(self, key: bytes) -> tuple[list[tuple[Inner, int]], Leaf]:
        """Copy all nodes from the root to the leaf of `key` that are not the editor's own yet.

        Returns the inner nodes, each with the slot of the next node, and the leaf.
        """
        node = self.root
        if node.owner != self._owner:
            node = self.root = self._copy(node)
        path: list[tuple[Inner, int]] = []
        while isinstance(node, Inner):
            slot = bisect_right(node.separators, key)
            path.append((node, slot))
            node = self._own_child(node, slot)
        return path, node

    def _own_child(self, parent: Inner, slot: int) -> Node:
        child = self._child(parent, slot)
        if child.owner != self._owner:
            child = parent.children[slot] = self._copy(child)
        return child

    def _split_path(self, key: bytes) -> None:
        """Split the overfull leaf of `key`, and every parent that becomes overfull because of it.

        For example, with a `FAN_OUT` of 4, `put(c)` has made a leaf overfull. The leaf is split in the middle, and the
        first key of the new leaf becomes a separator:

            separators          [ k ]                         [ c      k ]
            leaves      [ a b c d e ] [ k l ]         [ a b ] [ c d e ] [ k l ]

        After `put(e)`, which added the last key, the leaf is split after the third key instead: [ a b c ] [ d e ]. If
        the next keys ascend, they go into the right leaf, and the left one stays three quarters full. When the root is
        split, a new root gets both halves, and the tree is one level deeper.
        """
        path, leaf = self._own_path(key)
        self._split(path, leaf, MERGE_FILL if key == leaf.keys[-1] else FAN_OUT // 2)

    def _split(self, path: list[tuple[Inner, int]], node: Node, at: int) -> None:
        while node.fill() > FAN_OUT:
            separator, right = node.split(at)
            if not path:
                marks = [node.newest_version(), right.newest_version()]
                self.root = Inner(self._owner, (separator,), [node, right], marks)
                return
            parent, slot = path.pop()
            parent.separators = (*parent.separators[:slot], separator, *parent.separators[slot:])
            parent.children.insert(slot + 1, right)
            parent.newest[slot] = node.newest_version()
            parent.newest.insert(slot + 1, right.newest_version())
            at = MERGE_FILL if slot + 2 == len(parent.children) else FAN_OUT // 2
            node = parent

    def _mend_path(self, path: list[tuple[Inner, int]], removed: Version) -> None:
        """Correct marks and fill, from the leaf upwards, after records up to version `removed` have left it.

        A parent's mark for the child can change unless it is newer: versions 3 9 5 without the 9 have the mark 5.
        """
        for parent, slot in reversed(path):
            child = self._child(parent, slot)
            if parent.newest[slot] <= removed:
                parent.newest[slot] = child.newest_version()
            if child.fill() < MIN_FILL:
                self._refill(parent, max(slot - 1, 0))
        self._lower_root()

    def _lower_root(self) -> None:
        root = self.root
        while isinstance(root, Inner) and len(root.children) == 1:
            root = self._child(root, 0)
        self.root = root

    def _refill(self, parent: Inner, slot: int) -> None:
        """Merge the children `slot` and `slot + 1`, one of which is underfull, or share their content evenly.

        | keys before | keys after | because                                                                          |
        |-------------|------------|----------------------------------------------------------------------------------|
        | 15 and 30   | 45         | 45 is at most `MERGE_FILL`; the parent loses a child and a separator             |
        | 15 and 40   | 27 and 28  | a node of 55 would soon be split again; the separator between the two changes    |
        """
        left, right = self._own_child(parent, slot), self._child(parent, slot + 1)
        separators = list(parent.separators)
        if right.owner != self._owner:
            self._drop(right)
        absorb(left, separators[slot], right)
        if left.fill() <= MERGE_FILL:
            del separators[slot], parent.children[slot + 1], parent.newest[slot + 1]
        else:
            separators[slot], right = left.split(left.fill() // 2)
            parent.children[slot + 1] = right
            parent.newest[slot + 1] = right.newest_version()
        parent.separators = tuple(separators)
        parent.newest[slot] = left.newest_version()


def _end_of(path: list[tuple[Inner, int]]) -> bytes | None:
    """The separator after the node to which the path leads; None if that is the last node of its level."""
    return next((node.separators[slot] for node, slot in reversed(path) if slot < len(node.separators)), None)
