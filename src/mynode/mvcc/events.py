"""The events of a transaction: what it has done, in the order in which it did it. Only logical replication needs them.

A commit has only the last write of each key, in the order of the keys. So while a logical slot exists, a transaction
also appends an event to a stream for each change (`relation.events`). At this level, an event is just bytes.

| the stream  | is committed as                                                                                      |
|-------------|------------------------------------------------------------------------------------------------------|
| small       | part of one more write, at `keyspace.EVENTS`. Its value is a msgpack array of `Recorded` transactions |
| large       | staged writes of any length. The key of each is `keyspace.EVENTS` and the offset of its end (8 bytes) |

In a stream, each event follows its length (4 bytes). The state machine reads none of this. It leaves both kinds of
writes out of the tree, and keeps them in the journal (`mvcc.journal`).

Invariant: a commit with a write at `keyspace.EVENTS` has an event for each change of a table that can be published.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from struct import Struct
from typing import Final
from weakref import finalize

import msgspec

from mynode.base.disk.temporary import Block, BlockFile, TemporaryFiles
from mynode.base.frozen import Frozen
from mynode.base.invariant import invariant
from mynode.base.limits import STAGED_PART_BYTES
from mynode.base.pausing import pause_if_due
from mynode.mvcc.chunks import Part
from mynode.mvcc.keyspace import EVENTS
lazy from mynode.mvcc.writeset import WriteSet

HELD_BACK: Final = b""
"""This key of `Events.scratch` has a value while that holds events which are still to be appended."""
_LENGTH: Final = Struct(">I")
_OFFSET_BYTES: Final = 8


class Feed:
    """What the newest state of a machine asks of transactions. All its views share this, so an old view knows it too.

    Attributes:
        has_readers: whether there is a valid logical slot.
    """

    __slots__ = ("has_readers",)

    def __init__(self) -> None:
        self.has_readers = False


class Recorded(Frozen, gc=False):
    """One transaction of a commit. A batch has several.

    Attributes:
        stream: its events, unless they were staged.
        taken_id: see `WriteSet`.
        is_replicated: a subscription has written it.
    """

    stream: bytes
    taken_id: int = 0
    is_replicated: bool = False


class Definition(Frozen, tag="catalog"):
    """An event: the transaction has written this record of the catalog. Its later events are to be read with it."""

    key: bytes
    value: bytes | None


encode: Final = msgspec.msgpack.Encoder().encode
decode_recorded: Final = msgspec.msgpack.Decoder(list[Recorded]).decode


def framed(event: bytes) -> bytes:
    """A stream with this one event."""
    return _LENGTH.pack(len(event)) + event


def events_in(pieces: Iterable[bytes]) -> Iterator[bytearray]:
    """The events of a stream, which may be cut anywhere."""
    unread = bytearray()
    for piece in pieces:
        unread += piece
        while len(unread) >= _LENGTH.size and len(unread) >= (end := _LENGTH.size + _LENGTH.unpack_from(unread)[0]):
            event = unread[_LENGTH.size : end]
            del unread[:end]
            yield event


def staged_offset(key: bytes) -> int:
    """The length of the stream up to the end of the staged write with this key; 0 for the key of any other write."""
    return int.from_bytes(key[len(EVENTS) :]) if key.startswith(EVENTS) else 0


class Events:
    """The stream of a running transaction. Its `WriteSet` tells it of all savepoints.

    Args:
        savepoints: how many are older than the stream.

    Attributes:
        size_bytes: the length of the stream.
        scratch: a map that is rolled back with the stream, for `relation.swaps`; None until that needs one.

    Invariant: the stream is the used part of each of `_blocks`, and then `_tail`.
    """

    __slots__ = ("__weakref__", "_blocks", "_file", "_marks", "_older", "_tail", "scratch", "size_bytes")

    def __init__(self, savepoints: int) -> None:
        self._older = savepoints
        self._marks: list[int] = []
        """The length of the stream at each of the younger savepoints."""
        self._file: BlockFile | None = None
        self._blocks: list[tuple[Block, int]] = []
        self._tail = bytearray()
        self.size_bytes = 0
        self.scratch: WriteSet | None = None

    @property
    def held_bytes(self) -> int:
        """How much of the stream is in memory."""
        return len(self._tail)

    @property
    def holds_back(self) -> bool:
        """See `HELD_BACK`."""
        return self.scratch is not None and self.scratch.values.get(HELD_BACK) is not None

    def add(self, event: bytes) -> None:
        """Append an event."""
        self._tail += _LENGTH.pack(len(event))
        self._tail += event
        self.size_bytes += _LENGTH.size + len(event)

    def define(self, key: bytes, value: bytes | None) -> None:
        """Append the event for a write to the catalog."""
        self.add(encode(Definition(key, value)))

    def spill(self, files: TemporaryFiles) -> None:
        """Move what is in memory to a temporary file. It can pause, and raise a `DiskError`."""
        if self._file is None:
            self._file = BlockFile(files, None)
            finalize(self, self._file.close)
        while piece := bytes(self._tail[:STAGED_PART_BYTES]):
            pause_if_due()
            self._blocks.append((self._file.write(piece), len(piece)))
            del self._tail[: len(piece)]

    def savepoint(self) -> None:
        """See `WriteSet.savepoint`."""
        self._marks.append(self.size_bytes)
        if self.scratch is not None:
            self.scratch.savepoint()

    def release(self, savepoint: int) -> None:
        """See `WriteSet.release`."""
        self._older = min(self._older, savepoint)
        del self._marks[savepoint - self._older :]
        if self.scratch is not None:
            self.scratch.release(savepoint)

    def rollback_to(self, savepoint: int) -> bool:
        """See `WriteSet.rollback_to`. Returns False, and does nothing, if the savepoint is older than the stream."""
        if savepoint < self._older:
            return False
        del self._marks[savepoint - self._older + 1 :]
        surplus, self.size_bytes = self.size_bytes - self._marks[-1], self._marks[-1]
        kept = len(self._tail) - surplus
        del self._tail[max(0, kept) :]
        while kept < 0 and self._file is not None:
            block, used = self._blocks.pop()
            if (kept := kept + used) > 0:
                self._blocks.append((block, kept))
            else:
                self._file.free(block)
        if self.scratch is not None:
            self.scratch.rollback_to(savepoint)
        return True

    def _pieces(self) -> Iterator[bytes]:
        for block, used in self._blocks:
            pause_if_due()
            yield self._file.read(block)[:used] if self._file else b""
        for start in range(0, len(self._tail), STAGED_PART_BYTES):
            yield bytes(self._tail[start : start + STAGED_PART_BYTES])

    def parts(self) -> Iterator[Part]:
        """The stream, for staging. It can pause, and raise a `DiskError`."""
        end = 0
        for piece in self._pieces():
            end += len(piece)
            yield Part.of(([EVENTS + end.to_bytes(_OFFSET_BYTES)], [piece]))

    def last_write(self, taken_id: int, *, is_replicated: bool, is_staged: bool) -> tuple[bytes, bytes]:
        """The write that goes with the commit. If the transaction `is_staged`, so were the `parts`."""
        invariant(not self.holds_back, "no event is held back beyond its statement")
        return EVENTS, encode([Recorded(b"" if is_staged else b"".join(self._pieces()), taken_id, is_replicated)])
