"""The state machine's side of large transactions: it stores, publishes and folds their writes.

`mvcc.overlay` has the steps and the records. Staged writes lock nothing and are seen by nobody. So a transaction that
fails or loses its node has nothing to undo: the leader's collector gives up its parts.
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from itertools import compress

import msgpack

from mynode.base.ids import LogIndex, Version
from mynode.base.invariant import invariant, unreachable
from mynode.base.limits import FOLDED_BYTES, FOLDED_WRITES, STAGED_PART_BYTES, STAGED_PART_WRITES
from mynode.machine.commands import StageCommand, Staged
from mynode.mvcc import keyspace
from mynode.mvcc.chunks import bytes_of, divided, encode_chunk
from mynode.mvcc.garbage import NEVER_VISIBLE
from mynode.mvcc.overlay import COUNT_BYTES, OverlaidTree, Overlay, overlays_of, published_key, staged_key
from mynode.mvcc.past import Past
from mynode.mvcc.writeset import Write
from mynode.storage.tree import Tree, TreeEditor, TreeReader


class Staging:
    """Applies `StageCommand` and `FoldCommand`.

    Attributes:
        overlays: those of the newest tree, or of the editor while entries are applied; from the oldest to the newest.

    Invariants (`check_invariants`): `overlays` is what `overlays_of` reads from the tree. The writes of one key reach
    the tree in the order of their versions, as the history needs.
    """

    __slots__ = ("_past", "overlays")

    def __init__(self, tree: Tree, past: Past) -> None:
        self._past = past
        self.overlays = overlays_of(tree)

    def seen(self, editor: TreeEditor) -> TreeReader:
        """The editor as validation must see it, until its next change."""
        return OverlaidTree(editor.as_tree(), self.overlays) if self.overlays else editor

    def stage(self, editor: TreeEditor, index: LogIndex, command: StageCommand) -> bool:
        """Store the command's writes, or give up its transaction. False if that is gone, or they are out of order."""
        staging = command.staging or index
        record = _record(editor, staging) if command.staging else (0, b"", [])
        if record is None:
            return False
        entries, last, tables = record
        keys, values = command.writes
        if not keys:
            editor.remove(staged_key(staging))
            self._past.write(editor, ((keyspace.GARBAGE + staged_key(staging), NEVER_VISIBLE),), index)
            return True
        if command.number != entries or keys[0] < last:
            return command.number < entries  # A copy of an earlier entry.
        overlay, chunk = Overlay(index, staging, ()), command.writes
        if keys[0] == last:
            editor.put(overlay.piece_key(last, entries), index, values[0] or b"")
            chunk = keys[1:], values[1:]
        for keys, values in divided(chunk, STAGED_PART_WRITES, STAGED_PART_BYTES):
            last = keys[-1]
            editor.put(overlay.bounds + last, index, len(keys).to_bytes(COUNT_BYTES) + keys[0])
            editor.put(overlay.parts + last, index, encode_chunk((keys, values)))
            if last[: keyspace.TABLE_BYTES] not in tables[-1:]:
                tables.append(last[: keyspace.TABLE_BYTES])
        editor.put(staged_key(staging), index, msgpack.packb((entries + 1, last, tables)))
        return True

    def publish(self, editor: TreeEditor, version: Version, staged: Staged) -> bool:
        """Make the staged writes visible. False if they are not all there."""
        record = _record(editor, staged.staging)
        if record is None or record[0] != staged.entries:
            return False
        editor.remove(staged_key(staged.staging))
        editor.put(published_key(version), version, msgpack.packb((staged.staging, record[2])))
        self.overlays = (*self.overlays, Overlay(version, staged.staging, record[2]))
        return True

    def fold(self, editor: TreeEditor) -> Generator[None, None, int]:
        """Move the next parts of the oldest overlay into the tree. Returns about how much memory the changes take."""
        count = size_bytes = taken_bytes = 0
        while self.overlays and count < FOLDED_WRITES and size_bytes < FOLDED_BYTES:
            overlay = self.overlays[0]
            first, last = overlay.first_part(editor, b"") or unreachable("an overlay has a part")
            pieces: list[bytes] = []
            for piece in overlay.pieces(editor, last):
                pieces.append(piece)
                yield
            keys, values = overlay.read(editor, last, pieces)
            chunk = keys, values
            if editor.newest_exceeds(first, last + b"\0", overlay.version - 1):
                left = [_version(editor, key) < overlay.version for key in keys]
                chunk = list(compress(keys, left)), list(compress(values, left))
            count += len(keys)
            size_bytes += bytes_of(keys, values)
            taken_bytes += self._past.write_chunk(editor, chunk, overlay.version)
            editor.remove(overlay.bounds + last)
            for key in (overlay.parts + last, *overlay.piece_keys(editor, last)):
                editor.remove(key)
            if overlay.first_part(editor, last) is None:
                editor.remove(published_key(overlay.version))
                self.overlays = self.overlays[1:]
            yield
        return taken_bytes

    def fold_keys(self, editor: TreeEditor, writes: Sequence[Write]) -> None:
        """Fold the overlays' records of these keys, which a later entry is about to write."""
        for overlay in self.overlays:
            for key, _ in writes:
                if (record := overlay.find(editor, key)) is not None and _version(editor, key) < overlay.version:
                    self._past.write(editor, ((key, record[1]),), overlay.version)

    def check_invariants(self, tree: Tree) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        known, stored = (
            [(each.version, each.parts, each.tables) for each in overlays]
            for overlays in (self.overlays, overlays_of(tree))
        )
        invariant(known == stored, "the overlays match the tree")
        floor = self._past.retention.floor
        invariant(all(floor < each.version for each in self.overlays), "the watermark stays below every overlay")


def unpublished(tree: Tree) -> dict[int, Version]:
    """The ids of the staged transactions, each with the version of its last entry."""
    found: dict[int, Version] = {}
    low = keyspace.STAGED
    while (key := tree.first_key(low)) is not None and key.startswith(keyspace.STAGED):
        staging = int.from_bytes(key[len(keyspace.STAGED) : len(staged_key(0))])
        if key == staged_key(staging):
            found[staging] = _version(tree, key)
        low = staged_key(staging + 1)
    return found


def _record(tree: TreeReader, staging: int) -> tuple[int, bytes, list[bytes]] | None:
    record = tree.get(staged_key(staging))
    if record is None or record[1] is None:
        return None
    entries, last, tables = msgpack.unpackb(record[1])
    return entries, last, tables


def _version(tree: TreeReader, key: bytes) -> Version:
    return (tree.get(key, False) or (0, None))[0]
