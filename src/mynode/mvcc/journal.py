"""The journal: the writes of every commit, in the order of the commits, for as long as a slot needs them.

The history (`mvcc.history`) has what a commit has replaced, but not what it has written. The raft log has that, but it
is cut after checkpoints, and also holds the transactions that have lost. So while a slot is valid (`mvcc.slots`), the
state machine stores one more record for each commit. Without slots it stores nothing.

| key                     | value, in msgpack                                                                         |
|-------------------------|-------------------------------------------------------------------------------------------|
| f0 0b version 00000000  | a `Stored` commit                                                                         |
| f0 0b version number    | the writes of one of its `PartCommand`s, numbered from 1 in 4 bytes                       |

A large transaction is not copied. Its staged parts (`mvcc.overlay`) just outlast its fold, so it can be read from the
moment of its commit. The collector removes both kinds of records once all slots have passed them (`mvcc.garbage`).

A logical slot reads only the events of a commit (`mvcc.events`), unless it is of format 4. If there is no other kind of
slot, rows and index entries are left out.

`Journal` is the state machine's side. Readers use `ChangeReader`:

    for commit in ChangeReader(newest_view).commits(after=slot.version):
        for keys, values in commit.chunks():
            ...

Invariants:

- From `Journal.oldest_for_rows` on, the state of one version and the writes of the commits after it give the state of
  any later version, for all keys below `keyspace.UNSTORED`. They may differ in garbage, whose collection is no commit.
- Commits do not overlap in their positions. Each has at least `POSITIONS_PER_TRANSACTION` of them for each of its
  transactions, `POSITIONS_PER_WRITE` for each kept write, and one for each byte of its events (`mvcc.events`).
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from itertools import chain, takewhile
from sys import maxsize
from typing import Final

import msgspec

from mynode.base.errors import SnapshotTooOldError
from mynode.base.frozen import Frozen, replace
from mynode.base.ids import Version
from mynode.base.invariant import invariant
from mynode.mvcc import keyspace
from mynode.mvcc.chunks import WriteChunk, decode_chunk, merged, within
from mynode.mvcc.events import staged_offset
from mynode.mvcc.history import encode_number, history_key
from mynode.mvcc.overlay import Overlay, without_overlays
from mynode.mvcc.slots import (
    HEAD_KEY,
    SLOTS,
    Head,
    Position,
    Recording,
    Slot,
    all_slots,
    find_slot,
    head_of,
    position_at,
    slot_key,
)
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import Write
from mynode.storage.tree import Tree, TreeEditor

POSITIONS_PER_WRITE: Final = 4
POSITIONS_PER_TRANSACTION: Final = 64
_JOURNAL_END: Final = keyspace.after_prefix(keyspace.JOURNAL)
_NEAR_PARTS: Final = 3
_FIRST: Final = bytes(4)


class Stored(Frozen, gc=False):
    """The record of a commit.

    Attributes:
        start, end: the positions before and after it.
        time_ms: the time of its entry, in ms since 1970.
        parts: how many records follow.
        staging: the id of its staged parts; 0 if it has none.
        writes: an encoded `WriteChunk`, whose keys follow those of the parts.
    """

    start: Position
    end: Position
    time_ms: int
    parts: int
    staging: int
    writes: bytes


_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(Stored).decode


def _key(version: Version, number: int = 0) -> bytes:
    return keyspace.JOURNAL + encode_number(version) + number.to_bytes(len(_FIRST))


def _encoded(writes: Sequence[Write]) -> bytes:
    return _encode(tuple(zip(*writes, strict=True)) or ((), ()))


def _encoded_slot(slot: Slot) -> bytes:
    """A slot without events is stored without its last field. All releases must give it the same bytes."""
    return _encode(msgspec.structs.astuple(slot)[:-1] if slot.recording is Recording.OPTIONAL else slot)


class Journal:
    """Writes the journal and the slots while entries are applied.

    Attributes:
        needs_events: whether a commit that changes rows is valid only with its events.
        oldest_for_rows: like `Head.oldest`, for the slots that need the writes of rows and index entries.

    Invariant (`check_invariants`): `head` is that of the newest tree, and agrees with its slots.
    """

    __slots__ = ("_part_bytes", "_parts", "head", "needs_events", "oldest_for_rows")

    def __init__(self, tree: Tree) -> None:
        self.head = head_of(tree)
        self.needs_events, self.oldest_for_rows = _needs_of_slots(tree)
        self._parts = self._part_bytes = 0

    def add_part(self, editor: TreeEditor, version: Version, writes: Sequence[Write]) -> None:
        """Keep some writes of a commit. `add` must follow."""
        encoded = _encoded(writes)
        self._parts, self._part_bytes = self._parts + 1, self._part_bytes + len(encoded)
        editor.put(_key(version, self._parts), version, encoded)

    def add(
        self,
        editor: TreeEditor,
        version: Version,
        time_ms: int,
        writes: Sequence[Write],
        staged: Overlay | None = None,
        transactions: int = 1,
    ) -> None:
        """Keep a commit, with its last writes."""
        if not self.oldest_for_rows:
            writes = [write for write in writes if not keyspace.is_of_table(write[0])]
        encoded, start = _encoded(writes), self.head.position
        size = POSITIONS_PER_TRANSACTION * transactions + self._part_bytes + len(encoded)
        if staged is not None:
            tree = editor.as_tree()
            size += POSITIONS_PER_WRITE * sum([count for _, _, count in staged.next_parts(tree, maxsize)])
            size += staged_offset(staged.last_key(tree))
        stored = Stored(start, start + size, time_ms, self._parts, staged.id if staged else 0, encoded)
        editor.put(_key(version), version, _encode(stored))
        self._parts = self._part_bytes = 0
        self.grow(editor, version, size)

    def grow(self, editor: TreeEditor, version: Version, size_bytes: int) -> None:
        """Count so many bytes that the slots will keep."""
        head = self.head
        self.head = head = Head(head.position + size_bytes, head.oldest, head.oldest_logical)
        editor.put(HEAD_KEY, version, _encode(head))

    def change_slot(self, editor: TreeEditor, index: Version, view: Version, name: str, slot: Slot | None) -> bool:
        """Create, replace or drop a slot. False if it has changed since the view, or would move back or revive."""
        key, old, position = slot_key(name), find_slot(editor, name), position_at(editor, index)
        if editor.newest_exceeds(*((key, key + b"\0") if old else (SLOTS, SLOTS + b"\0")), view):
            return False
        if slot is None:
            editor.remove(key)
            editor.put(SLOTS, index, b"")
        elif old is None or (old.token == slot.token and old.recording < slot.recording and not old.lost):
            begun = replace(slot, name=name, created=index, version=index, position=position)
            editor.put(key, index, _encoded_slot(begun))
        elif _may_follow(old, slot, index, position):
            editor.put(key, index, _encoded_slot(slot))
        else:
            return False
        tree = editor.as_tree()
        self.head = _head_for(tree, position)
        self.needs_events, self.oldest_for_rows = _needs_of_slots(tree)
        editor.put(HEAD_KEY, index, _encode(self.head))
        return True

    def check_invariants(self, tree: Tree) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        invariant(self.head == head_of(tree) == _head_for(tree, self.head.position), "the head matches the slots")
        invariant((self.needs_events, self.oldest_for_rows) == _needs_of_slots(tree), "it keeps what the slots need")


def _may_follow(old: Slot, new: Slot, index: Version, position: Position) -> bool:
    is_same = (old.name, old.token, old.database, old.created) == (new.name, new.token, new.database, new.created)
    is_forward = old.version <= new.version < index and old.position <= new.position <= position
    return is_same and is_forward and old.recording == new.recording and old.lost in ("", new.lost)


def _needs_of_slots(tree: Tree) -> tuple[bool, Version]:
    valid = [slot for slot in all_slots(tree) if not slot.lost]
    for_rows = [slot.version for slot in valid if slot.recording is Recording.OPTIONAL]
    return any(slot.recording is Recording.COMPLETE for slot in valid), min(for_rows, default=0)


def _head_for(tree: Tree, position: Position) -> Head:
    valid = [slot for slot in all_slots(tree) if not slot.lost]
    logical = [slot.version for slot in valid if slot.database is not None]
    return Head(position, min([slot.version for slot in valid], default=0), min(logical, default=0))


class ChangeReader:
    """Reads the journal. It holds no view between two steps, so a slow reader keeps no pages from being reused.

    Every step may read pages. It raises `SnapshotTooOldError` if no slot keeps what it needs any more.

    Args:
        newest: returns the newest view.
    """

    __slots__ = ("_checked", "_newest")

    def __init__(self, newest: Callable[[], ReadView]) -> None:
        self._newest = newest
        self._checked: tuple[Version, Head] = 0, Head()

    def view(self, after: Version, *, with_history: bool = False) -> ReadView:
        """The newest view. It has the commits after this version, and `with_history` the versions since then."""
        view = self._newest()
        if self._checked[0] != view.version:
            self._checked = view.version, head_of(view.tree)
        head = self._checked[1]
        if not 0 < (head.oldest_logical if with_history else head.oldest) <= after:
            raise SnapshotTooOldError(f"the changes after version {after} are no longer kept")
        return view

    def commits(self, after: Version, until: Version | None = None) -> Iterator[Commit]:
        """The commits after a version, up to another one that this node has; by default, up to its newest."""
        until = self._newest().version if until is None else until
        while after < until and (found := self._next_records(after)):
            for version, record in found:
                if version > until:
                    return
                yield Commit(self, version, _decode(record))
                after = version

    def _next_records(self, after: Version) -> list[tuple[Version, bytes]]:
        leaves = self.view(after).tree.scan_leaves(_key(after + 1), _JOURNAL_END)
        keys, records = next(leaves, ((), ()))
        return [
            (version, value)
            for key, (version, value) in zip(keys, records, strict=True)
            if value and key.endswith(_FIRST)
        ]

    def version_before(self, position: Position, after: Version) -> Version:
        """The newest version, from `after` on, whose commits all end up to this position."""
        view = self.view(after)

        def is_beyond(version: Version) -> bool:
            """Whether the newest commit up to this version ends after the position."""
            leaves = view.tree.leaves(_key(after + 1), _key(version + 1), reverse=True)
            key = next((leaf.keys[end - 1] for leaf, first, end in leaves if first < end), None)
            return key is not None and _decode(_value(view.tree, key[: -len(_FIRST)] + _FIRST)).end > position

        return after + bisect_left(range(after + 1, view.version + 1), True, key=is_beyond)


def _value(tree: Tree, key: bytes) -> bytes:
    return (tree.get(key) or (0, None))[1] or b""


class Commit:
    """The writes of one entry: of a transaction, or of a batch of them.

    Attributes:
        start, end, time_ms: see `Stored`.
    """

    __slots__ = ("_last", "_near", "_parts", "_reader", "_staged", "end", "start", "time_ms", "version")

    def __init__(self, reader: ChangeReader, version: Version, stored: Stored) -> None:
        self._reader = reader
        self.version = version
        self.start, self.end, self.time_ms, self._parts = stored.start, stored.end, stored.time_ms, stored.parts
        self._staged = Overlay(version, stored.staging, ()) if stored.staging else None
        self._last = decode_chunk(stored.writes)
        self._near: dict[bytes, WriteChunk | None] = {}
        """The staged part in which `find` has last looked, for a few tables."""

    def chunks(self, low: bytes = b"", high: bytes = keyspace.UNSTORED) -> Iterator[WriteChunk]:
        """Its writes with low <= key < high, in key order. A chunk is not empty, and at most an entry or a row."""
        chunks: Iterator[WriteChunk] = iter((self._last,))
        if self._parts:
            chunks = chain(map(self._part, range(1, self._parts + 1)), chunks)
        if self._staged is not None and low < keyspace.COUNTERS and high > keyspace.ROWS:
            chunks = merged([chunks, self._staged_parts(self._staged, low)])
        begun = takewhile(lambda chunk: not chunk[0] or chunk[0][0] < high, chunks)
        return (found for chunk in begun if (found := within(chunk, low, high))[0])

    def find(self, key: bytes) -> tuple[bytes | None] | None:
        """Its write of this key, in a tuple; None if it has none."""
        chunk: WriteChunk | None = self._last
        if self._staged is not None and keyspace.is_of_table(key):
            chunk = self._near.get(table := key[: keyspace.TABLE_BYTES])
            if chunk is None or not chunk[0][0] <= key <= chunk[0][-1]:
                chunk = next(self._staged_parts(self._staged, key), None)
                self._near = {**dict(list(self._near.items())[-_NEAR_PARTS:]), table: chunk}
        elif self._parts:
            chunk = next(self.chunks(key, key + b"\0"), None)
        if chunk is None or (at := bisect_left(chunk[0], key)) == len(chunk[0]) or chunk[0][at] != key:
            return None
        return (chunk[1][at],)

    def staged_events(self) -> Iterator[bytes]:
        """The pieces of the stream of events that it has staged, if any."""
        for _, values in () if self._staged is None else self._staged_parts(self._staged, keyspace.EVENTS):
            yield from filter(None, values)

    def replaced(self, key: bytes) -> bytes | None:
        """The value that it has replaced at this key; None if there was none. Only a logical slot keeps that."""
        tree = self._reader.view(self.version - 1, with_history=True).tree
        return (tree.get(history_key(self.version, key)) or (0, None))[1]

    def _tree(self) -> Tree:
        return without_overlays(self._reader.view(self.version - 1).tree)

    def _part(self, number: int) -> WriteChunk:
        return decode_chunk(_value(self._tree(), _key(self.version, number)))

    def _staged_parts(self, staged: Overlay, low: bytes) -> Iterator[WriteChunk]:
        while (key := self._tree().first_key(staged.parts + low)) is not None and key.startswith(staged.parts):
            last = key[len(staged.parts) :]
            yield staged.read(self._tree(), last)
            low = last + b"\0"
