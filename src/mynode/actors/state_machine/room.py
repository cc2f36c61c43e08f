"""Decides by the room on the nodes' disks whether a command may be proposed. Sync, without a clock.

Each node keeps a reserve. The purpose of a command says how much of it must be left afterwards:

| purpose  | must leave                                                              |
|----------|-------------------------------------------------------------------------|
| growth   | three quarters; and it may begin only while the whole reserve is there  |
| upkeep   | half                                                                    |
| deletion | what a step of cleaning needs, since only that makes the space free     |
| cleaning | a sixteenth, at most 1 MiB, for elections, DROP and the end of history  |
"""

from __future__ import annotations

from collections.abc import Collection
from enum import Enum
from typing import Annotated, Final, TypeAlias

from msgspec import Meta

from mynode.base.frozen import Frozen
from mynode.base.limits import MAX_RESERVE_BYTES, MIB, MIN_RESERVE_BYTES
lazy from mynode.base.disk.ballast import LAST_BYTES
lazy from mynode.machine.demands import Purpose

_Bytes: TypeAlias = Annotated[int, Meta(ge=-(2**62), le=2**62)]


class Room(Frozen, tag=69):
    """The room on one node's disk, in bytes. Nodes that are short of it send this to the others.

    Attributes:
        now: what is free, less what the node's entries still have to write.
        soon: the same after the checkpoints that the node is about to make, which shorten the log and free pages.
        is_full: `soon` has been below the reserve, and not well above it since. So refusals do not come and go.
        is_left_behind: the node stores no more entries, so the leader need not keep any for it.
    """

    now: _Bytes
    soon: _Bytes
    reserve: _Bytes
    is_full: bool = False
    is_left_behind: bool = False

    @property
    def limit_bytes(self) -> int:
        """With less, the node is full."""
        return self.reserve * 5 // 4 if self.is_full else self.reserve

    @property
    def last_bytes(self) -> int:
        """What is left for the commands that are never refused."""
        return max(LAST_BYTES, min(self.reserve // 16, MIB))

    @property
    def step_bytes(self) -> int:
        """What a step of cleaning is taken to need."""
        return min(self.reserve // 4, 4 * MIB)

    @property
    def may_lead(self) -> bool:
        """A leader stores every entry. So it hands over in time, if a majority has more room."""
        return self.soon >= self.reserve * 3 // 4

    def needed(self, purpose: Purpose, size_bytes: int) -> int:
        """How much room a command needs on this node."""
        if purpose is Purpose.GROWTH:
            return max(self.limit_bytes, self.reserve * 3 // 4 + size_bytes)
        if purpose is Purpose.UPKEEP:
            return self.reserve // 2 + size_bytes
        return self.last_bytes + self.step_bytes + size_bytes


AMPLE: Final = Room(2**60, 2**60, 0)
"""Of a node that says nothing about its room, or cannot measure it."""


def reserve_for(capacity_bytes: int, file_bytes: int) -> int:
    """The reserve on a file system of this size. It grows with the page file, so small databases keep little."""
    return min(capacity_bytes // 6, MIN_RESERVE_BYTES + file_bytes // 8, MAX_RESERVE_BYTES)


class Verdict(Enum):
    """What becomes of a command."""

    GO = "go"
    WAIT = "wait"
    REFUSE = "refuse"


def verdict(rooms: Collection[Room], quorum: int, purpose: Purpose, size_bytes: int, used_bytes: int = 0) -> Verdict:
    """A majority must have room. The others are left behind, but only by a majority that has its whole reserve.

    A command waits for every node that will have room soon.

    Args:
        rooms: of the voters that answer. If they are no majority, all of them must have room.
        used_bytes: what the commands that are on their way will take for now.
    """
    storing = [room for room in rooms if not room.is_left_behind]
    able = [room for room in storing if room.soon >= room.needed(purpose, size_bytes)]
    whole = [room for room in able if room.soon >= room.reserve]
    if len(able) < min(quorum, len(rooms)) or (len(able) < len(storing) and len(whole) < quorum):
        return Verdict.REFUSE
    fits = all(room.now - used_bytes >= room.needed(purpose, size_bytes) for room in able)
    return Verdict.GO if fits else Verdict.WAIT
