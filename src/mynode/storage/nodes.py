"""The nodes of the B+tree, in memory.

    Inner   separators  [      k1,       k2      ]      n children with n - 1 separators between them
            children    [ c0       c1        c2  ]      c0 < k1 <= c1 < k2 <= c2
            newest      [ v0       v1        v2  ]      the newest version anywhere below each child
    Leaf    keys        [ a   b   c ]                   ascending
            records     [ ra  rb  rc ]                  (version, value), in parallel

A node is **dirty** until a checkpoint has written it. From then on it is **clean**: its `location` says where it is
stored, it never changes again, and its parent may hold its `Ref` instead of the node itself. Code that walks the tree
gets the node of a reference from the tree's `NodeSource`. A tree that is wholly in memory has no references.

The leaf does not hold values longer than `LONG_VALUE_BYTES` itself, but a `LongValue` for each. So they need not be in
memory, and they are not written again when another record of the leaf changes.

A leaf that is read from the file for one key stays **packed**: it keeps the bytes of its page and that one record,
which can be read and replaced. Any other use unpacks it. In a large table, most leaves are evicted before that happens.
Their keys and records would be a hundred objects, which cost more to keep, copy and free than the page costs to read.
For the same reason, the leaves that a large transaction fills wait for their checkpoint packed.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from itertools import count, pairwise
from operator import itemgetter
from typing import Any, Final, Protocol, TypeAlias, final

import msgspec

from mynode.base import intake
from mynode.base.errors import InvariantViolation
from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.invariant import invariant

Record: TypeAlias = tuple[Version, bytes | None]
"""The version that wrote the record, and the value; a value of None is a tombstone."""

KeptRows: TypeAlias = tuple[list[bytes], list[Any]]
"""For `mvcc.decoded`: keys and their decoded rows."""

Ref: TypeAlias = int
"""Refers to a node or value in a page file, by its page number and its checksum. Never 0. The lowest bit,
`HAS_TOMBSTONES`, says whether the node has tombstones in or below it."""
HAS_TOMBSTONES: Final = 1

LONG_VALUE_BYTES: Final = 2 * 1024
"""The longest value that a leaf holds itself."""
RECORD_BYTES: Final = 200
"""Measured: the memory that Python's objects for a key and its record take besides their content."""
MAX_PART_BYTES: Final = 1024 * 1024
"""About how many bytes of long values a scan has in memory at once, unless a single value is longer."""

decode_leaf: Final = msgspec.msgpack.Decoder(tuple[list[bytes], list[Record], list[tuple[bytes, Ref, int]]]).decode
"""Keys, records and long values from the content of a page; see `pages.format`."""

version_of = itemgetter(0)
_value_of = itemgetter(1)
_edit_numbers: Iterator[int] = count(1)


def next_edit_number() -> int:
    """A number for an edit, greater than all earlier ones. The edit may change nodes whose `owner` is this number."""
    return next(_edit_numbers)


class Location(Frozen, gc=False):
    """Where a node or a long value is stored: its reference, and how many pages it takes."""

    ref: Ref
    pages: int


class ValueSource(Protocol):
    """Reads long values back after they have been written."""

    def read_value(self, ref: Ref) -> bytes:
        """The value that `ref` refers to."""
        ...


@final
class LongValue:
    """A value outside of its leaf: first in memory, then in pages of its own. All copies of the leaf share it.

    Invariant: the object has the value's bytes, or its location and a source to read it from, or its `_origin`.
    """

    __slots__ = ("_data", "_origin", "_source", "length", "location", "owner")

    def __init__(self, owner: int, data: bytes) -> None:
        self.owner = owner
        self.length = len(data)
        self.location: Location | None = None
        self._data: bytes | None = data
        self._source: ValueSource | None = None
        self._origin: LongValue | None = None

    def __len__(self) -> int:
        return self.length

    def to_rewrite(self, owner: int) -> LongValue:
        """A dirty copy of this stored value. It is not read until a checkpoint writes it to other pages."""
        value = LongValue(owner, b"")
        value.length, value._data, value._origin = self.length, None, self
        return value

    @classmethod
    def stored(cls, location: Location, length: int, source: ValueSource) -> LongValue:
        """A value that is in a page file already."""
        value = cls(0, b"")
        value.length = length
        value.move_to(location, source)
        return value

    def move_to(self, location: Location, source: ValueSource) -> None:
        """Drop the bytes, which are now at `location`. They go last, because another thread may be reading."""
        self.location = location
        self._source = source
        self._data = self._origin = None

    def read(self) -> bytes:
        """The value. Raises `DiskError` and `CorruptionError` if it has to be read from the page file."""
        data, origin = self._data, self._origin
        intake.read_bytes += self.length
        if data is not None:
            return data
        if origin is not None:
            return origin.read()
        assert self._source is not None
        assert self.location is not None
        return self._source.read_value(self.location.ref)


@final
class Packed(Frozen, gc=False):
    """An encoded leaf with `fill` keys and no long values. `record` overrides the encoded record of `key`.

    `has_tombstones` is known only if `content` is known to have that record already.
    """

    content: bytes
    fill: int
    key: bytes
    record: Record
    has_tombstones: bool | None = None

    def decode(self) -> tuple[list[bytes], list[Record]]:
        """All keys and their records."""
        keys, records, _ = decode_leaf(self.content)
        records[bisect_left(keys, self.key)] = self.record
        return keys, records


@final
class Leaf:
    """Keys in ascending order with their records.

    Attributes:
        owner: the number of the edit that may change the node in place.
        location: where the node is in the page file; None while it is dirty.
        long: the long values by key, None if there never were any. Their records have an empty value instead.
        decoded: belongs to `mvcc.decoded`: what readers have spent on it so far, or its rows by table.
        packed: unless this is None, `keys` and `records` are missing. A root is never packed.
    """

    __slots__ = ("__weakref__", "decoded", "keys", "location", "long", "owner", "packed", "records")

    def __init__(
        self, owner: int, keys: list[bytes], records: list[Record], long: dict[bytes, LongValue] | None = None
    ) -> None:
        self.owner = owner
        self.keys = keys
        self.records = records
        self.long = long
        self.decoded: int | dict[bytes, KeptRows] = 0
        self.location: Location | None = None
        self.packed: Packed | None = None

    @classmethod
    def from_packed(cls, owner: int, packed: Packed) -> Leaf:
        """A packed leaf."""
        leaf = cls(owner, [], [])
        leaf.packed = packed
        del leaf.keys, leaf.records
        return leaf

    def pack(self) -> int:
        """The reverse of `unpack`, for a leaf that only its editor can reach. Returns about how much memory it takes.

        A leaf with long values stays as it is.
        """
        if self.packed is None:
            keys, records = self.keys, self.records
            content = msgspec.msgpack.encode((keys, records, ()))
            if self.long:
                return len(content) + RECORD_BYTES * len(keys)
            self.packed = Packed(content, len(keys), keys[0], records[0], self.tombstone_count() > 0)
            del self.keys, self.records
        return len(self.packed.content)

    def unpack(self) -> None:
        """Provide `keys` and `records`. `packed` goes last, because another thread may be reading."""
        if (packed := self.packed) is not None:
            self.keys, self.records = packed.decode()
            self.packed = None

    def newest_version(self) -> Version:
        """The newest version of a record in this leaf."""
        return max(map(version_of, self.records), default=0)

    def fill(self) -> int:
        """The number of keys."""
        return len(self.keys) if (packed := self.packed) is None else packed.fill

    def tombstone_count(self, first: int = 0, end: int | None = None) -> int:
        """The number of tombstones in these slots."""
        values = list(map(_value_of, self.records[first:end]))
        return 0 if all(values) else values.count(None)

    def copy(self, owner: int) -> Leaf:
        """A copy that the edit `owner` can change."""
        if (packed := self.packed) is not None:
            return Leaf.from_packed(owner, packed)
        return Leaf(owner, self.keys[:], self.records[:], self.long and self.long.copy())

    def split(self, at: int) -> tuple[bytes, Leaf]:
        """Move everything from slot `at` on into a new right neighbour; returns the separator and that neighbour."""
        right = Leaf(self.owner, self.keys[at:], self.records[at:])
        del self.keys[at:]
        del self.records[at:]
        separator = right.keys[0]
        if self.long:
            right.long = {key: value for key, value in self.long.items() if key >= separator}
            self.long = {key: value for key, value in self.long.items() if key < separator}
        return separator, right

    def parts_with_long_values(
        self, keys: list[bytes], records: list[Record]
    ) -> Iterator[tuple[list[bytes], list[Record]]]:
        """`keys` and their `records`, with the long values filled in, in parts of about `MAX_PART_BYTES` at most."""
        long = self.long or {}
        start, part, part_bytes = 0, [], 0
        for at, (key, record) in enumerate(zip(keys, records, strict=True)):
            if key not in long:
                part.append(record)
                continue
            if part_bytes and part_bytes + long[key].length > MAX_PART_BYTES:
                yield keys[start:at], part
                start, part, part_bytes = at, [], 0
            part.append((record[0], long[key].read()))
            part_bytes += long[key].length
        if part:
            yield keys[start:], part


@final
class Inner:
    """Children with the keys that separate them and the newest version below each; `owner`, `location` as in a leaf."""

    __slots__ = ("__weakref__", "children", "location", "newest", "owner", "separators")

    def __init__(
        self, owner: int, separators: tuple[bytes, ...], children: list[Node | Ref], newest: list[Version]
    ) -> None:
        self.owner = owner
        self.separators = separators
        self.children = children
        self.newest = newest
        self.location: Location | None = None

    def newest_version(self) -> Version:
        """The newest version of a record below this node."""
        return max(self.newest)

    def fill(self) -> int:
        """The number of children."""
        return len(self.children)

    def copy(self, owner: int) -> Inner:
        """A copy that the edit `owner` can change."""
        return Inner(owner, self.separators, self.children[:], self.newest[:])

    def split(self, at: int) -> tuple[bytes, Inner]:
        """Move everything from child `at` on into a new right neighbour; returns the separator and that neighbour."""
        separator = self.separators[at - 1]
        right = Inner(self.owner, self.separators[at:], self.children[at:], self.newest[at:])
        self.separators = self.separators[: at - 1]
        del self.children[at:]
        del self.newest[at:]
        return separator, right


Node: TypeAlias = Leaf | Inner

Replaced: TypeAlias = Location | Node | LongValue
"""What a newer tree no longer reaches: a location, or the object itself if a running checkpoint may still write it."""


def absorb(left: Node, separator: bytes, right: Node) -> None:
    """Append the content of `right` to its left neighbour; `separator` is the key between the two in their parent."""
    if isinstance(left, Leaf) and isinstance(right, Leaf):
        left.keys += right.keys
        left.records += right.records
        if right.long:
            left.long = {**(left.long or {}), **right.long}
    elif isinstance(left, Inner) and isinstance(right, Inner):
        left.separators += (separator, *right.separators)
        left.children += right.children
        left.newest += right.newest
    else:
        raise InvariantViolation("neighbours have the same depth")


@final
class Epoch:
    """The time between the beginnings of two checkpoints.

    Every tree of that time refers to this object. While the object lives, the pages of these trees are still needed.
    """

    __slots__ = ("__weakref__", "number")

    def __init__(self, number: int) -> None:
        self.number = number


class NodeSource(dict[Ref, Node]):
    """The clean nodes that are in memory, by reference. Subclasses load the others in `__missing__`.

    Attributes:
        epoch: the current epoch.
        dirty_since: the first edit number of the current epoch.
        scanned_nodes: one scan loads at most so many nodes, and only `peek`s at further ones.
    """

    __slots__ = ("dirty_since", "epoch", "scanned_nodes")

    def __init__(self) -> None:
        super().__init__()
        self.epoch = Epoch(0)
        self.dirty_since = 0
        self.scanned_nodes = 0

    def __missing__(self, ref: Ref) -> Node:
        raise InvariantViolation("a tree in memory has no references to pages")

    def look_up(self, ref: Ref, _key: bytes, /) -> Node | Packed:
        """Like `self[ref]`, for a caller that wants one key. A `Packed` result has the record of that key."""
        return self[ref]

    def peek(self, ref: Ref, /) -> Node:
        """Like `self[ref]`, for a caller that will not need the node again. So it displaces no other node."""
        return self[ref]

    def uniform(self, _ref: Ref, /) -> tuple[Location, int] | None:
        """The location and the number of records of a leaf; see `pages.format.count_uniform`.

        None also for a leaf in memory, which `peek` returns without reading the file.
        """
        return None


def check_node_shape(node: Node, low: bytes | None, high: bytes | None, fewest: int, most: int) -> None:
    """Check the invariants that concern one node alone; its keys must be low <= key < high."""
    invariant(fewest <= node.fill() <= most, f"a node holds {node.fill()} keys or children, not {fewest} to {most}")
    keys = node.keys if isinstance(node, Leaf) else node.separators
    invariant(all(a < b for a, b in pairwise(keys)), "the keys of a node ascend")
    if keys:
        invariant(low is None or low <= keys[0], "no key below the node's lower bound")
        invariant(high is None or keys[-1] < high, "no key at or above the node's upper bound")
    if isinstance(node, Leaf):
        invariant(len(node.records) == len(keys), "a record for every key")
        if node.long:
            values = dict(zip(keys, node.records, strict=True))
            invariant(all(values[key][1] == b"" for key in node.long), "a long value has a record")
    else:
        invariant(len(keys) + 1 == len(node.children) == len(node.newest), "separators stand between children")
