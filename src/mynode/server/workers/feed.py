"""The feed: what the core has applied. The core writes it once into a file in memory, and each worker reads it.

| offset    | content                                                                            |
|-----------|------------------------------------------------------------------------------------|
| 0         | the `Head`, and its CRC-32, by which a reader recognizes that it is being written  |
| 4,096     | records: a length in four bytes, then `Entries`, a `Base` or `Tables` as msgpack   |

Offsets only grow. The records that nobody needs any more become a hole.
"""

from __future__ import annotations

import struct
from collections import deque
from collections.abc import Iterator, Sequence
from math import inf
from typing import Final
from zlib import crc32

import msgspec

from mynode.base.disk import File
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex
from mynode.base.invariant import unreachable
from mynode.base.limits import KIB, MIB
from mynode.raft.effects import Standing
from mynode.raft.messages import Entry
from mynode.storage.nodes import Ref
from mynode.storage.pages.engine import PageEngine
from mynode.storage.pages.format import Meta
from mynode.storage.pages.held import HeldCheckpoint

_HEAD: Final = struct.Struct("<7qd")
_FIRST_OFFSET: Final = 4 * KIB
_READ_BYTES: Final = MIB


class Head(msgspec.Struct):
    """Where the core stands.

    Attributes:
        end: the offset after the last record.
        applied: the last entry that the records reach.
        facts: the number of the newest `Facts`.
        file: how often a snapshot has begun to replace the page file.
        tables: the offset of the newest `Tables`; 0 if these are empty.
        catalog: no later entry has changed the catalog.
        commit, fresh_until_ms: see `Standing`.
    """

    end: int = _FIRST_OFFSET
    applied: LogIndex = 0
    facts: int = 0
    file: int = 0
    tables: int = 0
    catalog: LogIndex = 0
    commit: LogIndex = 0
    fresh_until_ms: float = -inf


class Entries(Frozen, tag=1):
    """Applied entries, in order."""

    entries: Sequence[Entry]


class Base(Frozen, tag=2):
    """A durable checkpoint.

    Attributes:
        file: see `Head`.
        offset: all later entries are in the records from here on.
        written: the nodes that were written since the last base. A cache may have older ones with the same refs.
    """

    number: int
    meta: Meta
    file: int
    offset: int
    written: list[Ref]


class Tables(Frozen, tag=3):
    """See `TablesLocked`. They are here so that no statement can overtake the news."""

    locked: frozenset[bytes] = frozenset()
    loaded: frozenset[bytes] = frozenset()


_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(Entries | Base | Tables).decode


class Feed:
    """The core's end. It begins with the engine's checkpoint, after which no entry may have been applied yet.

    Attributes:
        base: the newest.

    Invariant: `_bases` holds the pages of every base that `release` has not given up, and always of the newest.
    """

    def __init__(self, file: File, engine: PageEngine) -> None:
        self.file, self.head = file, Head()
        self._bases: dict[int, tuple[int, HeldCheckpoint]] = {}
        self._starts: deque[tuple[LogIndex, int]] = deque()
        """The last index and the offset of each record with entries after the newest base."""
        self._first_offset, self._tables = _FIRST_OFFSET, Tables()
        self.add_base(engine)

    def add_entries(self, entries: Sequence[Entry]) -> None:
        """The core has applied these."""
        self._starts.append((entries[-1].index, self.head.end))
        self._append(Entries(entries), entries[-1].index)

    def add_base(self, engine: PageEngine) -> None:
        """The engine has a new checkpoint."""
        held, starts, number = engine.hold_checkpoint(), self._starts, max(self._bases, default=0) + 1
        while starts and starts[0][0] <= held.meta.applied.index:
            starts.popleft()
        written, engine.cache.written = engine.cache.written or [], []
        self.base = Base(number, held.meta, self.head.file, starts[0][1] if starts else self.head.end, written)
        self._bases[number] = self.base.offset, held
        if held.meta.applied.index > self.head.applied:  # A snapshot may have changed anything.
            self.head.catalog = held.meta.applied.index
        self._append(self.base, held.meta.applied.index)
        self.show_tables(self._tables)  # Their last record may soon be released.

    def show_tables(self, tables: Tables) -> None:
        """These replace the last ones."""
        self._tables, self.head.tables = tables, self.head.end if tables.locked or tables.loaded else 0
        self._append(tables, 0)

    def show_standing(self, standing: Standing) -> None:
        """Let workers know the read index, if the core knows it without a round trip."""
        head, until_ms = self.head, standing.fresh_until_ms
        if until_ms != head.fresh_until_ms or (until_ms > -inf and standing.commit != head.commit):
            head.commit, head.fresh_until_ms = standing.commit, until_ms
            self.show_head()

    def show_head(self) -> None:
        """Call this after a change of `head`."""
        packed = _HEAD.pack(*msgspec.structs.astuple(self.head))
        self.file.write(0, packed + crc32(packed).to_bytes(4))

    def _append(self, record: Entries | Base | Tables, index: LogIndex) -> None:
        data, head = _encode(record), self.head
        self.file.write(head.end, len(data).to_bytes(4) + data)
        head.end, head.applied = head.end + 4 + len(data), max(head.applied, index)
        self.show_head()

    def bytes_between(self, base: int) -> int:
        """How much of the feed is kept only for those who are still on this base."""
        return self.base.offset - self._bases[base][0]

    def release(self, oldest_base: int, present_base: int) -> None:
        """Nobody has a view of a base before the first, and nobody applies entries to one before the second."""
        for number in [number for number in self._bases if number < oldest_base]:
            del self._bases[number]
        if (offset := self._bases[present_base][0] & -_FIRST_OFFSET) > self._first_offset:
            self.file.punch(self._first_offset, offset - self._first_offset)
            self._first_offset = offset


def read_head(file: File) -> Head:
    """A read can meet a write. That is one system call, which ends even if the core is stopped."""
    while True:
        data = file.read(0, _HEAD.size + 4)
        if crc32(data[:-4]).to_bytes(4) == data[-4:]:
            return Head(*_HEAD.unpack_from(data))


def read_tables(file: File, head: Head) -> Tables:
    """Those to which this head refers."""
    found = next(read_records(file, head.tables, head.end))[0] if head.tables else Tables()
    return found if isinstance(found, Tables) else unreachable("the head has the offset of the tables")


def read_records(file: File, offset: int, end: int) -> Iterator[tuple[Entries | Base | Tables, int]]:
    """One or more of the records between these offsets, each with the offset of the next."""
    data, at = memoryview(file.read(offset, min(end - offset, _READ_BYTES))), 0
    if (first := 4 + int.from_bytes(data[:4])) > len(data):
        data = memoryview(file.read(offset, first))
    while at + 4 <= len(data) and (stop := at + 4 + int.from_bytes(data[at : at + 4])) <= len(data):
        yield _decode(data[at + 4 : stop]), offset + stop
        at = stop
