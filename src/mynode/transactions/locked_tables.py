"""Tells all nodes which tables are locked by LOCK TABLE, so that nobody has to ask the leader about the others.

A query takes no lock that it would have to wait for, and neither do some writes at SERIALIZABLE. That saves each of
them a round trip. But a program that says LOCK TABLE expects others to wait. So the leader names those tables to all
nodes, and a statement that uses one of them asks for its lock after all.

The list is only a hint. A table that is listed in vain costs a round trip. A statement that misses the news reads its
snapshot, as if it had come before the LOCK TABLE.
"""

from __future__ import annotations

from collections.abc import Set
from itertools import takewhile
from typing import Final

from mynode.mvcc.keyspace import TABLE_BYTES
from mynode.mvcc.locks import BY_NAME, CONFLICTS, ROW_EXCLUSIVE, Locks
from mynode.transactions.lock_table import LockTable

_LINGERING_TICKS: Final = 2
"""A table stays listed for so long, since a statement may have opened its view just before the holder committed."""


class LockedTables:
    """The leader's list: the tables on which somebody holds or wants a lock `BY_NAME` that stops writers.

    Attributes:
        is_news: whether the nodes should be told. They are told again at each tick, since messages can be lost.
    """

    def __init__(self, table: LockTable) -> None:
        self._table = table
        self._ticks_left: dict[bytes, int] = {}
        self.is_news = False

    @property
    def keys(self) -> Set[bytes]:
        """The keys of their locks."""
        return self._ticks_left.keys()

    def note(self, locks: Locks) -> None:
        """Somebody asks for these locks, which begin with those on tables."""
        for key in takewhile(lambda key: len(key) == TABLE_BYTES, locks):
            if locks[key] & BY_NAME and CONFLICTS[locks[key]] & ROW_EXCLUSIVE:
                self.is_news |= key not in self._ticks_left
                self._ticks_left[key] = _LINGERING_TICKS

    def tick(self) -> None:
        """Drop the tables that have been free for a while."""
        self.is_news |= bool(self._ticks_left)
        for key, left in list(self._ticks_left.items()):
            if self._table.modes_in_use(key) & BY_NAME:
                self._ticks_left[key] = _LINGERING_TICKS
            elif left:
                self._ticks_left[key] = left - 1
            else:
                del self._ticks_left[key]
