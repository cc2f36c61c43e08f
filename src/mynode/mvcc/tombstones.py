"""Garbage collection of tombstones.

A deletion leaves a tombstone, so that transactions which read the key before notice the change when they are validated.
Once the watermark has passed the tombstone's version, all views that may still be validated have seen the deletion, and
the tombstone is removed.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Sequence

from mynode.base.ids import Version
from mynode.base.invariant import invariant
from mynode.base.limits import TOMBSTONES_PER_ENTRY
from mynode.mvcc import keyspace
from mynode.mvcc.writeset import Write
from mynode.storage.tree import Tree, TreeEditor


class Tombstones:
    """The tombstones of the tree, in the order of their removal: by version, then by key.

    Tombstones of the catalog are never removed (see `keyspace.CATALOG`).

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
        """Remove tombstones of versions up to `watermark` from the tree, at most `limits.TOMBSTONES_PER_ENTRY`."""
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
