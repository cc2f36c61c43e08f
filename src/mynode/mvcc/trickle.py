"""How the past is kept and collected before format 3. It stays for the logs and directories of that time.

The watermark follows the log's index, and each entry removes a few of the records that it has passed. So nothing is
collected on an idle cluster, and all tombstones are listed in memory. The history is limited in its number of records
and in the length of its values; where it has a gap, the horizon moves past that. A record of the history has the
version of the entry that made it, and the replaced version in the first 8 bytes of its value. An insertion makes none.

Other nodes may have applied the same entries with an earlier release, so nothing here may change what
it does to the tree.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import OrderedDict
from collections.abc import Generator, Sequence
from typing import Final

from mynode.base.ids import Version
from mynode.base.invariant import invariant
from mynode.base.limits import APPLY_STEP_WRITES, KIB
from mynode.mvcc import keyspace
from mynode.mvcc.garbage import NOTES_END
from mynode.mvcc.history import (
    HISTORY_END,
    HORIZON_KEY,
    KEY_AT,
    TIMES,
    decode_number,
    encode_number,
    history_key,
    horizon,
)
from mynode.mvcc.writeset import Write
from mynode.storage.nodes import Record
from mynode.storage.tree import Tree, TreeEditor, TreeReader

HISTORY_RECORDS: Final = 200_000
"""How many records the history has at most, for the default retention. For others, the number is in proportion."""
HISTORY_VALUE_BYTES: Final = 64 * KIB
TOMBSTONES_PER_ENTRY: Final = 32
GARBAGE_PER_ENTRY: Final = 32


class Trickle:
    """Writes records with their history, and removes a little garbage after each entry."""

    __slots__ = ("garbage", "history", "tombstones")

    def __init__(self, tree: Tree, history_limit: int) -> None:
        self.tombstones = Tombstones(tree)
        self.garbage = Garbage(tree)
        self.history = History(tree, limit=history_limit)

    def write(self, editor: TreeEditor, writes: Sequence[Write], version: Version) -> None:
        """See `Past.write`."""
        editor.put_all(writes, version, self.history.keep)
        self.tombstones.follow(writes, version)
        self.garbage.follow(writes, version)

    def collect(
        self, editor: TreeEditor, version: Version, watermark: Version, sample: bytes | None
    ) -> Generator[None]:
        """Collect after entry `version`, which has added the `sample` of time, if any. May pause."""
        for _ in range(2):
            first = None if sample is None else editor.first_key(TIMES)
            if sample and first and first < sample and (record := editor.get(first)) and record[0] < watermark:
                editor.remove(first)
        self.tombstones.collect(editor, watermark)
        self.garbage.collect(editor, self.tombstones, watermark)
        yield from self.history.collect(editor, version, watermark)

    def check_invariants(self, tree: Tree) -> None:
        """Compare this object with one that is rebuilt from the tree."""
        self.tombstones.check_invariants(tree)
        self.garbage.check_invariants(tree)
        self.history.check_invariants(tree)


class Tombstones:
    """The tombstones of the tree, in the order of their removal: by version, then by key.

    Tombstones of the catalog are not among them: older releases keep those.

    Invariant (`check_invariants`): the content is what `Tombstones(tree)` would read from the newest tree. So all nodes
    remove the same tombstones with the same entry, whether or not they have restarted.
    """

    __slots__ = ("_versions",)

    def __init__(self, tree: Tree) -> None:
        found = sorted(
            (version, key)
            for key, version in tree.tombstones(b"", keyspace.MACHINE)
            if not key.startswith(keyspace.CATALOG)
        )
        self._versions: OrderedDict[bytes, Version] = OrderedDict((key, version) for version, key in found)

    def __len__(self) -> int:
        return len(self._versions)

    def follow(self, writes: Sequence[Write], version: Version) -> None:
        """Track some or all of a transaction's writes, in key order. `version` is newer than all earlier versions."""
        versions = self._versions
        for key, value in writes:
            if versions:
                versions.pop(key, None)
            if value is None and not key.startswith(keyspace.CATALOG):
                versions[key] = version

    def collect(self, editor: TreeEditor, watermark: Version) -> None:
        """Remove tombstones of versions up to `watermark` from the tree, at most `TOMBSTONES_PER_ENTRY`."""
        versions = self._versions
        for _ in range(min(TOMBSTONES_PER_ENTRY, len(versions))):
            key, version = next(iter(versions.items()))
            if version > watermark:
                return
            del versions[key]
            editor.remove(key)

    def forget(self, key: bytes) -> None:
        """Note that the key's record, which may be a tombstone, was removed from the tree."""
        self._versions.pop(key, None)

    def check_invariants(self, tree: Tree) -> None:
        """Compare this object with one that is rebuilt from the tree."""
        anew = Tombstones(tree)
        invariant(list(self._versions.items()) == list(anew._versions.items()), "the tombstones match the tree")


class Garbage:
    """The prefixes whose keys are garbage, in the order of collection: by version, then by prefix.

    Invariant (`check_invariants`): the content is what `Garbage(tree)` would read from the newest tree. So all nodes
    remove the same keys with the same entry, whether or not they have restarted.
    """

    __slots__ = ("_versions",)

    def __init__(self, tree: Tree) -> None:
        found = sorted(
            (version, key) for key, (version, value) in tree.scan(keyspace.GARBAGE, NOTES_END) if value is not None
        )
        self._versions: dict[bytes, Version] = {key: version for version, key in found}

    def __len__(self) -> int:
        return len(self._versions)

    def follow(self, writes: Sequence[Write], version: Version) -> None:
        """Track a transaction's writes, which are in key order. `version` is newer than all earlier versions."""
        for key, value in writes[bisect_left(writes, (keyspace.GARBAGE,)) :]:
            if key >= NOTES_END:
                return
            self._versions.pop(key, None)
            if value is not None:
                self._versions[key] = version

    def collect(self, editor: TreeEditor, tombstones: Tombstones, watermark: Version) -> None:
        """Remove garbage of versions up to `watermark` from the tree, at most `GARBAGE_PER_ENTRY` keys."""
        left = GARBAGE_PER_ENTRY
        while self._versions and left:
            noted = next(iter(self._versions))
            if self._versions[noted] > watermark:
                return
            prefix = noted[len(keyspace.GARBAGE) :]
            key = editor.first_key(prefix)
            left -= 1
            if key is None or not key.startswith(prefix):
                editor.remove(noted)
                del self._versions[noted]
                continue
            record = editor.get(key)
            if record is None or record[0] > watermark:
                return
            editor.remove(key)
            tombstones.forget(key)

    def check_invariants(self, tree: Tree) -> None:
        """Compare this object with one that is rebuilt from the tree."""
        anew = Garbage(tree)
        invariant(list(self._versions.items()) == list(anew._versions.items()), "the garbage list matches the tree")


class History:
    """Writes the history while entries are applied, and removes records that are too old or over the limit.

    Attributes:
        horizon: versions before this one cannot be read.
        limit: how many records may be kept. If it is lowered, each entry removes a part of the excess.

    Invariant (`check_invariants`): the content is what `History(tree)` would read from the newest tree.
    """

    __slots__ = ("_first", "_records", "_replaced_now", "horizon", "limit")

    def __init__(self, tree: Tree, *, limit: int = HISTORY_RECORDS) -> None:
        self.limit = limit
        self._records = sum(len(keys) for keys, _ in tree.scan_leaves(keyspace.HISTORY, HISTORY_END))
        self._first = _first(tree)
        self.horizon = horizon(tree)
        self._replaced_now = 0

    def __len__(self) -> int:
        return self._records

    def keep(self, editor: TreeEditor, key: bytes, _record: Record, version: Version) -> None:
        """Entry `version` is about to write `key`: keep the value that it replaces."""
        replaced_version, value = editor.get(key) or (0, None)
        if value is None:
            return
        if len(value) > HISTORY_VALUE_BYTES:
            self._set_horizon(editor, version, version)
            return
        place = history_key(version, key)
        editor.put(place, version, encode_number(replaced_version) + value)
        if self._first is None:
            self._first = place
        self._records += 1
        self._replaced_now += 1

    def collect(self, editor: TreeEditor, version: Version, watermark: Version) -> Generator[None]:
        """After entry `version`, remove some of the records that are too old or over the limit. May pause."""
        left = max(TOMBSTONES_PER_ENTRY, 2 * self._replaced_now)
        self._replaced_now = 0
        new_horizon = 0
        while left and self._first is not None:
            replaced = decode_number(self._first[len(keyspace.HISTORY) : KEY_AT])
            if replaced > watermark:
                if self._records <= self.limit:
                    break
                new_horizon = replaced
            editor.remove(self._first)
            self._first = _first(editor)
            self._records -= 1
            left -= 1
            if left % APPLY_STEP_WRITES == 0:
                yield
        if new_horizon > self.horizon:
            self._set_horizon(editor, version, new_horizon)

    def _set_horizon(self, editor: TreeEditor, version: Version, horizon: Version) -> None:
        self.horizon = horizon
        editor.put(HORIZON_KEY, version, encode_number(horizon))

    def check_invariants(self, tree: Tree) -> None:
        """Compare this object with one that is rebuilt from the tree."""
        anew = History(tree, limit=self.limit)
        invariant(self._records == anew._records, "the number of records in the history is right")
        invariant(self.horizon == anew.horizon, "the horizon matches the tree")
        invariant(self._first == anew._first, "the oldest record of the history is known")


def _first(tree: TreeReader) -> bytes | None:
    """The key of the oldest record in the history."""
    key = tree.first_key(keyspace.HISTORY)
    return None if key is None or key >= HISTORY_END else key
