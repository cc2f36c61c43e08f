"""Lets a statement wait for its fences at once, while others like it on this node are waiting for theirs.

A write outside a transaction takes fences only after it has lost two conflicts (`session.autocommit`). If many clients
send a statement that reads what they all change, such as the next job of a queue that must be sorted, each would run
several times in vain.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from msgspec import Struct

_MOST_FOLLOWERS: Final = 256
"""Then statements try without fences again, since they may not conflict any more."""


class FenceQueue(Struct):
    """The running statements with one general text, user and settings that use fences.

    Attributes:
        touched: the keys for whose tables the last of them that lost its conflicts has taken fences.
        room: how many more may follow that one.
    """

    touched: Collection[bytes]
    room: int
    members: int = 0


class FenceQueues:
    """Those of a node. Invariant: each queue has members."""

    def __init__(self) -> None:
        self._queues: dict[object, FenceQueue] = {}

    def follow(self, name: object) -> Collection[bytes] | None:
        """Join the statement's queue if it has one with room, and return its `touched`."""
        queue = self._queues.get(name)
        if queue is None or not queue.room:
            return None
        queue.room -= 1
        queue.members += 1
        return queue.touched

    def lead(self, name: object, touched: Collection[bytes]) -> None:
        """Join the queue, as a statement that has lost its conflicts."""
        queue = self._queues.setdefault(name, FenceQueue(touched, 0))
        queue.touched, queue.room = touched, _MOST_FOLLOWERS
        queue.members += 1

    def leave(self, name: object) -> None:
        """A statement that has joined has its outcome."""
        queue = self._queues[name]
        queue.members -= 1
        if not queue.members:
            del self._queues[name]
