"""Remembers the tables over which transactions have lost conflicts. UPDATE and DELETE then claim their rows first.

Without claims, if 64 transactions change the same row, one commits and 63 have worked in vain. With claims, they wait
for one another (`session.locking`). But a claim takes a message to the leader, so it should not be made for rows that
nobody else wants.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from mynode.mvcc.keyspace import AREA_BYTES, INDEXES, ROWS
from mynode.relation.keys import row_prefix

ENOUGH_ALONE: Final = 32
"""After this many consecutive claims for which nobody had to wait, the table is no longer hot."""
_TABLES: Final = 64


class HotTables:
    """The hot tables of a node, by the prefix of their rows.

    Invariant: there are at most `_TABLES`, those with the most recent conflicts.
    """

    __slots__ = ("_left",)

    def __init__(self) -> None:
        self._left: dict[bytes, int] = {}

    def __bool__(self) -> bool:
        return bool(self._left)

    def __contains__(self, row_key: bytes) -> bool:
        return row_key[:AREA_BYTES] in self._left

    def lost(self, key: bytes) -> None:
        """A transaction has lost a conflict over this key."""
        if key[:1] not in (ROWS, INDEXES):
            return
        table = ROWS + key[1:AREA_BYTES]
        self._left.pop(table, None)
        self._left[table] = ENOUGH_ALONE
        if len(self._left) > _TABLES:
            del self._left[next(iter(self._left))]

    def include(self, table_ids: Iterable[int]) -> bool:
        """Whether one of these tables is hot."""
        return any(row_prefix(table_id) in self._left for table_id in table_ids)

    def claimed(self, keys: Iterable[bytes], *, was_alone: bool) -> None:
        """Record a claim. `was_alone`: nobody else had changed the rows since the transaction began."""
        for table in {key[:AREA_BYTES] for key in keys} & self._left.keys():
            self._left[table] = self._left[table] - 1 if was_alone else ENOUGH_ALONE
            if not self._left[table]:
                del self._left[table]
