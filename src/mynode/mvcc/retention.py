"""How much of the past is kept. This is replicated state.

| key   | value, 8 bytes big endian each; the last two are missing until `since` is set                   |
|-------|-------------------------------------------------------------------------------------------------|
| f0 05 | entries, floor, since, age_s                                                                    |

The **watermark** is the oldest version that can still be read or validated. What only older versions need is garbage.
The leader decides when the watermark moves, because only it can ask all nodes for their open transactions; an entry in
the log then moves it, so it is the same on all nodes (`mvcc.garbage`).

Before format 3, the watermark followed the log's index instead (`mvcc.trickle`). For example, entry 1,000 sets
`entries` from 100 to 500, and entry 1,600 is the leader's first decision:

| index | entries | floor | since | watermark                                                         |
|-------|---------|-------|-------|-------------------------------------------------------------------|
| 999   | 100     | 0     | 0     | 899 = index - entries                                             |
| 1,000 | 500     | 900   | 0     | 900: older versions are gone already, and cannot come back        |
| 1,500 | 500     | 900   | 0     | 1,000                                                             |
| 1,600 | 500     | 1,100 | 1,600 | 1,100 = floor, until another entry raises that                    |
"""

from __future__ import annotations

import struct
from dataclasses import replace
from functools import lru_cache
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, Version
from mynode.base.limits import RETENTION_ENTRIES
from mynode.mvcc import keyspace
from mynode.mvcc.view import ReadView
from mynode.storage.tree import TreeEditor, TreeReader

RETENTION_KEY: Final = keyspace.MACHINE + b"\x05"
_NUMBER: Final = struct.Struct(">Q")


class Retention(Frozen):
    """What `history_retention` asks for, and how far the past has been given up.

    Attributes:
        entries: history is kept for so many entries of the log, unless `age_s` is set.
        floor: no older version is kept.
        since: the entry from which on the leader moves the watermark; 0 before.
        age_s: history is kept for so long; 0 if it is counted in entries.
    """

    entries: int = RETENTION_ENTRIES
    floor: Version = 0
    since: LogIndex = 0
    age_s: int = 0

    def watermark(self, index: LogIndex) -> Version:
        """The oldest version that can still be read or validated at this index of the log."""
        return self.floor if self.since else max(self.floor, index - self.entries)

    def oldest_wanted(self, index: LogIndex) -> Version:
        """The oldest version that users may ask for. Open transactions can keep the watermark before it."""
        return self.floor if self.age_s else max(self.floor, index - self.entries)

    def changed(self, index: LogIndex, entries: int, age_s: int) -> Retention:
        """The retention after the entry at `index` has changed the setting. The watermark never goes back."""
        return Retention(entries, self.watermark(index), self.since, age_s)

    def raised(self, index: LogIndex, watermark: Version) -> Retention:
        """The retention after the entry at `index` has moved the watermark."""
        return replace(self, floor=max(self.watermark(index), watermark), since=self.since or index)


_DEFAULT: Final = Retention()


def retention_of(tree: TreeReader, default: Retention = _DEFAULT) -> Retention:
    """The retention that the tree holds; `default` if it was never changed."""
    record = tree.get(RETENTION_KEY)
    if record is None or record[1] is None:
        return default
    return _decoded(record[1])


def setting_in(record: bytes | None) -> tuple[int, int]:
    """The part of a record that only `history_retention` changes."""
    retention = _DEFAULT if record is None else _decoded(record)
    return retention.entries, retention.age_s


@lru_cache(4)
def _decoded(record: bytes) -> Retention:
    return Retention(*[number for (number,) in _NUMBER.iter_unpack(record)])


def put_retention(editor: TreeEditor, version: Version, retention: Retention) -> None:
    """Write the retention to the tree."""
    numbers = (retention.entries, retention.floor, retention.since, retention.age_s)
    editor.put(RETENTION_KEY, version, b"".join(map(_NUMBER.pack, numbers if retention.since else numbers[:2])))


def watermark(view: ReadView) -> Version:
    """The oldest version that can be read from the view, unless `history.horizon` is newer."""
    return retention_of(view.tree).watermark(view.version)
