"""How much history is kept. This is replicated state, which ALTER SYSTEM changes.

The tree has a record of it once it has been changed for the first time:

| key   | value                                                                                           |
|-------|-------------------------------------------------------------------------------------------------|
| f0 05 | entries, floor: 8 bytes big endian each                                                         |

The **watermark** at an index of the log is the oldest version that can still be read or validated there. It depends
only on that index and this record, so it is the same on all nodes. For example, entry 1,000 sets `entries` from 100 to
500:

| index | entries | floor | watermark = max(floor, index - entries)                                   |
|-------|---------|-------|---------------------------------------------------------------------------|
| 999   | 100     | 0     | 899                                                                       |
| 1,000 | 500     | 900   | 900: older versions are gone already, and cannot come back                |
| 1,400 | 500     | 900   | 900                                                                       |
| 1,500 | 500     | 900   | 1,000                                                                     |
"""

from __future__ import annotations

from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, Version
from mynode.base.limits import RETENTION_ENTRIES
from mynode.mvcc import keyspace
from mynode.mvcc.view import ReadView
from mynode.storage.tree import TreeEditor, TreeReader

RETENTION_KEY: Final = keyspace.MACHINE + b"\x05"
_NUMBER_BYTES: Final = 8


class Retention(Frozen):
    """History is kept for the last `entries` log entries, but never from before version `floor`."""

    entries: int = RETENTION_ENTRIES
    floor: Version = 0

    def watermark(self, index: LogIndex) -> Version:
        """The oldest version that can still be read or validated at this index of the log."""
        return max(self.floor, index - self.entries)

    def changed(self, index: LogIndex, entries: int) -> Retention:
        """The retention after the entry at `index` has set another number of entries. The watermark never goes back."""
        return Retention(entries, self.watermark(index))


_DEFAULT: Final = Retention()


def retention_of(tree: TreeReader, default: Retention = _DEFAULT) -> Retention:
    """The retention that the tree holds; `default` if it was never changed."""
    record = tree.get(RETENTION_KEY)
    if record is None or record[1] is None:
        return default
    numbers = record[1]
    return Retention(int.from_bytes(numbers[:_NUMBER_BYTES], "big"), int.from_bytes(numbers[_NUMBER_BYTES:], "big"))


def put_retention(editor: TreeEditor, version: Version, retention: Retention) -> None:
    """Write the retention to the tree."""
    numbers = (retention.entries, retention.floor)
    editor.put(RETENTION_KEY, version, b"".join(number.to_bytes(_NUMBER_BYTES, "big") for number in numbers))


def watermark(view: ReadView) -> Version:
    """The oldest version that can be read from the view, unless `history.horizon` is newer."""
    return retention_of(view.tree).watermark(view.version)
