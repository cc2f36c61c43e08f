"""Garbage collection of whole key ranges, which dropped tables and indexes leave behind.

One transaction cannot delete all rows of a big table. So DROP TABLE only notes that all keys with a certain prefix are
garbage. The state machine then removes these keys from the tree, a few with each entry that it applies.

| key                          | value                                                              |
|------------------------------|--------------------------------------------------------------------|
| 05 prefix                    | empty; the record's version says when the keys became garbage      |

For example, entry 500 drops table 7, and views are kept for 100 entries. Until entry 600, a transaction may still hold
a view in which the table exists, so its rows stay. Then each entry removes up to `GARBAGE_PER_ENTRY` rows, and finally
the note. Nobody writes new rows meanwhile, because table ids are never used again. (If a record is nevertheless newer
than the watermark, collection waits for it, so that no conflict is forgotten.)
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from typing import Final

from mynode.base.ids import Version
from mynode.base.invariant import invariant
from mynode.base.limits import GARBAGE_PER_ENTRY
from mynode.mvcc import keyspace
from mynode.mvcc.tombstones import Tombstones
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.writeset import Write
from mynode.storage.tree import Tree, TreeEditor

_END: Final = bytes((keyspace.GARBAGE[0] + 1,))


def note_garbage(transaction: Transaction, prefix: bytes) -> None:
    """Declare all keys with this prefix garbage once the transaction commits. Nobody may write such a key
    afterwards."""
    transaction.put(keyspace.GARBAGE + prefix, b"")


def notes_within(prefix: bytes) -> tuple[bytes, bytes]:
    """The key range of the notes about this prefix and all longer ones."""
    return keyspace.GARBAGE + prefix, keyspace.GARBAGE + prefix + b"\xff"


class Garbage:
    """The prefixes whose keys are garbage, in the order of collection: by version, then by prefix.

    Invariant (`check_invariants`): the content is what `Garbage(tree)` would read from the newest tree. So all nodes
    remove the same keys with the same entry, whether or not they have restarted.
    """

    __slots__ = ("_versions",)

    def __init__(self, tree: Tree) -> None:
        found = sorted(
            (version, key) for key, (version, value) in tree.scan(keyspace.GARBAGE, _END) if value is not None
        )
        self._versions: dict[bytes, Version] = {key: version for version, key in found}

    def __len__(self) -> int:
        return len(self._versions)

    def follow(self, writes: Sequence[Write], version: Version) -> None:
        """Track a transaction's writes, which are in key order. `version` is newer than all earlier versions."""
        for key, value in writes[bisect_left(writes, (keyspace.GARBAGE,)) :]:
            if key >= _END:
                return
            self._versions.pop(key, None)
            if value is not None:
                self._versions[key] = version

    def collect(self, editor: TreeEditor, tombstones: Tombstones, watermark: Version) -> None:
        """Remove garbage of versions up to `watermark` from the tree, at most `limits.GARBAGE_PER_ENTRY` keys."""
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
