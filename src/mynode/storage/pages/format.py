"""The page file's format, and its codec for nodes, values and metas. No I/O.

The file `tree.pages` consists of pages of `PAGE_BYTES`, numbered from 0. Each node or value is stored as a **run**: one
page, or several consecutive pages if it is longer. Integers are little-endian; the content is msgpack.

| run | bytes | |
|---|---|---|
| crc | 4 | CRC32C of the rest without padding, seeded with the page number, so that a misplaced run is not valid |
| length | 4 | bytes of the content |
| kind | 1 | 1 meta, 2 leaf, 3 inner, 4 value, 5 free list |
| content | length | see below |
| padding | | zeros up to the end of the page |

| kind | content |
|---|---|
| leaf | [keys, records: [version, value or nil for a tombstone] each, long values: [key, ref, length] each] |
| inner | [separators, refs of the children, newest version below each child] |
| value | the bytes of one value longer than `nodes.LONG_VALUE_BYTES`; its record in the leaf has an empty value |
| free list | [free now, free after the next checkpoint], each as page, pages, page, pages ...; then zeros |
| meta | [format, page bytes, checkpoint, applied index, its term, configuration as of that index, root ref, records, |
|      | pages in the file, free list ref]; a ref of 0 means that there is none |

A **ref** is how one run refers to another, an integer of 64 bits:

| bits | |
|---|---|
| 63 to 32 | crc of the run, so that an older content of the same page is not mistaken for it |
| 31 to 1 | number of its first page |
| 0 | 1 if the run is a node with tombstones in or below it |

Every ref holds the checksum of what it refers to, so the meta's checksum covers the whole tree.

**A commit.** Pages 0 and 1 hold a meta each. Checkpoint n writes its meta to page n modulo 2, over the older meta.
The meta of checkpoint n - 1 stays intact, with everything that it reaches:

1. Write the dirty nodes, children before parents, and the free list, all to pages that neither meta reaches.
2. Sync.
3. Write the meta over the older one.
4. Sync.
5. Cut off the free pages at the end of the file. A file may be longer or shorter than its meta says, by free pages.

For example, checkpoint 8 writes a tree in which one of two leaves has changed:

| page  | before                                   | after                                                     |
|-------|------------------------------------------|-----------------------------------------------------------|
| 0     | meta 6                                   | meta 8: the root is in page 32                            |
| 1     | meta 7: the root is in page 12           | the same                                                  |
| 12    | root with its leaves in pages 20 and 21  | the same; pages 12 and 20 are given up, see `PageLedger`  |
| 31    | free                                     | the changed leaf                                          |
| 32    | free                                     | root with its leaves in pages 31 and 21                   |

After a crash before step 4 ends, meta 8 is missing or torn, and the node starts from meta 7. Otherwise it starts from
meta 8, the valid meta with the higher number. If meta 8 is damaged later, meta 7 still has a complete tree, and the
raft log, which is kept from there on, has the rest.
"""

from __future__ import annotations

import struct
from bisect import bisect_left
from collections.abc import Generator, Iterable, Sequence
from enum import IntEnum
from itertools import chain, islice
from operator import itemgetter
from typing import Any, Final

import google_crc32c
import msgpack
import msgspec

from mynode.base.errors import CorruptionError
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, Term, Version
from mynode.base.invariant import invariant
from mynode.storage.nodes import (
    HAS_TOMBSTONES,
    Inner,
    Leaf,
    Location,
    LongValue,
    Node,
    Packed,
    Ref,
    ValueSource,
    decode_leaf,
)

FORMAT_VERSION: Final = 2
FILE_NAME: Final = "tree.pages"
_EXTENTS_AT_ONCE: Final = 4_096
PAGE_BYTES: Final = 4 * 1024
META_PAGES: Final = 2

_CRC: Final = struct.Struct("<I")
_REST_OF_HEADER: Final = struct.Struct("<IB")
_HEADER: Final = struct.Struct("<IIB")
HEADER_BYTES: Final = _HEADER.size

_PAGE_BITS: Final = 31
MAX_PAGES: Final = 1 << _PAGE_BITS

Extent = tuple[int, int]
"""Consecutive pages: the number of the first page, and how many there are."""


class Kind(IntEnum):
    """What kind of content a run has."""

    META = 1
    LEAF = 2
    INNER = 3
    VALUE = 4
    FREE_LIST = 5


class LogPoint(Frozen):
    """A tree's point in the log: it holds the effects of all entries up to `index`, whose term is `term`.

    `membership` is the encoded configuration as of `index`. A raft log begins with a configuration, so `membership` is
    empty only at index 0.
    """

    index: LogIndex
    term: Term
    membership: bytes

    def then(self, index: LogIndex, term: Term, membership: bytes | None) -> LogPoint:
        """The point after more entries. `membership` is None if they did not change the configuration."""
        invariant(index >= self.index, "the applied index never goes back")
        return LogPoint(index, term, self.membership if membership is None else membership)


class Meta(Frozen):
    """One checkpoint. `page_count` is the number of all pages, free ones and metas included; 0 means "no ref"."""

    checkpoint: int
    applied: LogPoint
    root: Ref
    count: int
    page_count: int
    free_list: Ref


EMPTY: Final = Meta(0, LogPoint(0, 0, b""), 0, 0, META_PAGES, 0)
"""The meta of a file without any checkpoint."""


# --- runs and refs --------------------------------------------------------------------------------------------------


def pages_of(content_bytes: int) -> int:
    """How many pages a run with this much content takes."""
    return -(-(HEADER_BYTES + content_bytes) // PAGE_BYTES)


def encode_run(page: int, kind: Kind, content: bytes, *, tombstones: bool = False) -> tuple[bytes, Location]:
    """A run as the bytes of whole pages, and its location when it is written to `page`."""
    rest = _REST_OF_HEADER.pack(len(content), kind) + content
    crc: int = google_crc32c.extend(page, rest)
    pages = pages_of(len(content))
    data = (_CRC.pack(crc) + rest).ljust(pages * PAGE_BYTES, b"\0")
    return data, Location(crc << (_PAGE_BITS + 1) | page << 1 | tombstones, pages)


def encode_long_run(page: int, kind: Kind, content: bytes, step: int) -> Generator[tuple[int, bytes], None, Location]:
    """Like `encode_run`, in pieces of at most `step` bytes, each with its offset in the run. The header comes last."""
    rest = _REST_OF_HEADER.pack(len(content), kind)
    crc: int = google_crc32c.extend(page, rest)
    for start in range(0, len(content), step):
        piece = content[start : start + step]
        crc = google_crc32c.extend(crc, piece)
        yield HEADER_BYTES + start, piece
    pages, end = pages_of(len(content)), HEADER_BYTES + len(content)
    yield end, bytes(pages * PAGE_BYTES - end)
    yield 0, _CRC.pack(crc) + rest
    return Location(crc << (_PAGE_BITS + 1) | page << 1, pages)


def page_of(ref: Ref) -> int:
    """The number of the first page that `ref` refers to."""
    return ref >> 1 & MAX_PAGES - 1


def extent_of(location: Location) -> Extent:
    """The pages of a location."""
    return page_of(location.ref), location.pages


def location_of(extent: Extent) -> Location:
    """The location of unknown content in these pages."""
    return Location(extent[0] << 1, extent[1])


def run_pages(head: bytes, page: int) -> int:
    """How many pages a run takes, by its first page `head`, whose checksum has not been checked yet.

    Raises:
        CorruptionError: the page is incomplete.
    """
    if len(head) < HEADER_BYTES:
        raise _damaged(page, "the file ends before this page")
    return pages_of(_HEADER.unpack_from(head)[1])


def content_length(head: bytes) -> int:
    """The length of a run's content, by its unchecked header."""
    length: int = _HEADER.unpack_from(head)[1]
    return length


def decode_run(data: bytes, page: int, ref: Ref | None = None, content: bytes | None = None) -> tuple[Kind, bytes]:
    """Kind and content of the run at `page`, whose bytes are `data`.

    Args:
        ref: the reference that led to the run; None for a meta.
        content: given if it was read separately; then `data` needs only the header.

    Raises:
        CorruptionError: the checksum is wrong, or differs from the checksum in `ref`.
    """
    if len(data) < HEADER_BYTES:
        raise _damaged(page, "the file ends before this page")
    crc, length, kind = _HEADER.unpack_from(data)
    if content is None:
        content = data[HEADER_BYTES : HEADER_BYTES + length]
    if len(content) < length:
        raise _damaged(page, "the page is longer than the file, or its header is damaged")
    if google_crc32c.extend(google_crc32c.extend(page, data[_CRC.size : HEADER_BYTES]), content) != crc:
        raise _damaged(page, "the page's checksum is wrong")
    if ref is not None and ref >> (_PAGE_BITS + 1) != crc:
        raise _damaged(page, "the page's content is not what its parent refers to; a write was lost")
    if kind not in _KINDS:
        raise _damaged(page, f"the page is of an unknown kind, {kind}")
    return _KINDS[kind], content


_KINDS: Final = {int(kind): kind for kind in Kind}
_UNDECODABLE: Final = "the page's content cannot be decoded"


def _damaged(page: int, message: str) -> CorruptionError:
    return CorruptionError(message, file=FILE_NAME, offset=page * PAGE_BYTES)


def wrong_kind(page: int, kind: Kind) -> CorruptionError:
    """The error for a run whose kind is not the expected one."""
    return _damaged(page, f"a page of kind '{kind.name.lower()}' does not belong here")


def _unpack(content: bytes, page: int) -> Any:
    try:
        unpacker = msgpack.Unpacker(use_list=False, max_buffer_size=len(content))
        unpacker.feed(content)
        return unpacker.unpack()
    except (ValueError, msgpack.UnpackException) as error:
        raise _damaged(page, _UNDECODABLE) from error


# --- nodes ----------------------------------------------------------------------------------------------------------

_encode: Final = msgspec.msgpack.Encoder().encode
_decode_inner: Final = msgspec.msgpack.Decoder(tuple[tuple[bytes, ...], list[Any], list[Version]]).decode
_decode_keys: Final = msgspec.msgpack.Decoder(tuple[list[msgspec.Raw], msgspec.Raw, tuple[()]]).decode
_decode_tombstones: Final = msgspec.msgpack.Decoder(tuple[msgspec.Raw, list[tuple[int, None]], tuple[()]]).decode


def written(item: LongValue | Node) -> Location:
    """The location of a node or value that has been written."""
    invariant(item.location is not None, "children and long values are written before the nodes that refer to them")
    assert item.location is not None
    return item.location


def encode_leaf(leaf: Leaf) -> tuple[bytes, bool]:
    """The leaf's content in the file, and whether it has tombstones."""
    if (packed := leaf.packed) is not None and packed.has_tombstones is not None:
        return packed.content, packed.has_tombstones
    long = [(key, written(value).ref, value.length) for key, value in sorted(leaf.long.items())] if leaf.long else []
    keys, records = (leaf.keys, leaf.records) if packed is None else packed.decode()
    return _encode((keys, records, long)), None in map(itemgetter(1), records)


def encode_inner(inner: Inner) -> tuple[bytes, bool]:
    """The node's content in the file, and whether there are tombstones below it. All its children must be refs."""
    refs = [child for child in inner.children if isinstance(child, int)]
    invariant(len(refs) == len(inner.children), "children are written before their parent")
    return _encode((inner.separators, refs, inner.newest)), any(ref & HAS_TOMBSTONES for ref in refs)


def decode_node(kind: Kind, content: bytes, location: Location, source: ValueSource) -> Node:
    """The node at `location`.

    Raises:
        CorruptionError: the run is not a node, or cannot be decoded.
    """
    node: Node
    try:
        if kind is Kind.LEAF:
            keys, records, long = decode_leaf(content)
            node = Leaf(0, keys, records)
            if long:
                node.long = {
                    key: LongValue.stored(Location(ref, pages_of(size)), size, source) for key, ref, size in long
                }
        elif kind is Kind.INNER:
            node = Inner(0, *_decode_inner(content))
        else:
            raise wrong_kind(page_of(location.ref), kind)
    except msgspec.DecodeError as error:
        raise _damaged(page_of(location.ref), _UNDECODABLE) from error
    node.location = location
    return node


def decode_packed(kind: Kind, content: bytes, ref: Ref, key: bytes) -> Packed | None:
    """None unless the run is a leaf that has `key` and no long values. Raises the same errors as `decode_node`."""
    if kind is not Kind.LEAF:
        return None
    try:
        keys, records, long = decode_leaf(content)
    except msgspec.DecodeError as error:
        raise _damaged(page_of(ref), _UNDECODABLE) from error
    slot = bisect_left(keys, key)
    if long or slot == len(keys) or keys[slot] != key:
        return None
    return Packed(content, len(keys), key, records[slot])


def count_uniform(content: bytes, ref: Ref) -> int | None:
    """The number of records of a leaf that has no long values, and either no tombstones or nothing else.

    None for any other content. It makes fewer objects than `decode_node`.
    """
    try:
        return len(_decode_tombstones(content)[1] if ref & HAS_TOMBSTONES else _decode_keys(content)[0])
    except msgspec.DecodeError:
        return None


# --- metas and the free list ----------------------------------------------------------------------------------------


def encode_meta(meta: Meta) -> bytes:
    """The bytes of the meta's page."""
    content: bytes = msgpack.packb(
        (
            FORMAT_VERSION,
            PAGE_BYTES,
            meta.checkpoint,
            meta.applied.index,
            meta.applied.term,
            meta.applied.membership,
            meta.root,
            meta.count,
            meta.page_count,
            meta.free_list,
        )
    )
    invariant(pages_of(len(content)) == 1, "a meta takes one page, or it would overwrite the next")
    return encode_run(meta.checkpoint % META_PAGES, Kind.META, content)[0]


def decode_meta(data: bytes, page: int) -> Meta:
    """The meta at page 0 or 1, whose bytes are `data`.

    Raises:
        CorruptionError: the meta is damaged, or has a format that this version does not know.
    """
    kind, content = decode_run(data, page)
    if kind is not Kind.META:
        raise wrong_kind(page, kind)
    version, page_bytes, checkpoint, *fields = _unpack(content, page)
    if version != FORMAT_VERSION:
        raise CorruptionError.of_other_version(version, FORMAT_VERSION, file=FILE_NAME)
    if page_bytes != PAGE_BYTES:
        raise _damaged(page, f"the file has pages of {page_bytes} bytes, not {PAGE_BYTES}")
    meta = Meta(checkpoint, LogPoint(*fields[:3]), *fields[3:])
    if meta.checkpoint % META_PAGES != page:
        raise _damaged(page, f"the meta of checkpoint {meta.checkpoint} does not belong here")
    return meta


def free_list_pages(extents: int) -> int:
    """How many pages a free list with this many extents takes at most."""
    return pages_of(16 + 10 * extents)


class EncodedExtents(Frozen):
    """Extents as a part of a free list: the first page and the length of each, in msgpack."""

    count: int
    numbers: bytes


def encode_extents(extents: Iterable[Extent]) -> list[EncodedExtents]:
    """In parts, so that no call keeps the interpreter from other threads for long."""
    parts, rest = [], iter(extents)
    while numbers := list(chain.from_iterable(islice(rest, _EXTENTS_AT_ONCE))):
        head = msgpack.Packer().pack_array_header(len(numbers))
        parts.append(EncodedExtents(len(numbers) // 2, msgpack.packb(numbers)[len(head) :]))
    return parts


def encode_free_list(free: Sequence[EncodedExtents], given_up: Sequence[EncodedExtents], pages: int) -> bytes:
    """The content of a free list, padded to take `pages` pages."""
    header = msgpack.Packer().pack_array_header
    pieces = [header(2)]
    for parts in (free, given_up):
        pieces += header(2 * sum([part.count for part in parts])), *[part.numbers for part in parts]
    return b"".join(pieces).ljust((pages - 1) * PAGE_BYTES, b"\0")


def decode_free_list(content: bytes, page: int) -> tuple[list[Extent], list[Extent]]:
    """The free extents, and those that the checkpoint of this list gave up. `page` is where the list was read."""
    free, given_up = _unpack(content, page)
    return list(zip(free[::2], free[1::2], strict=True)), list(zip(given_up[::2], given_up[1::2], strict=True))
