"""Lets a commit wait briefly for others, like PostgreSQL's `commit_delay`, but only while that pays.

A round of Raft costs the cluster more than a small transaction does. If clients run one transaction after another, and
get the replies to their commits together, they begin again together. From then on they share every round:

    without the delay    A ──C     A ──C     A ──C           six entries
                             B ──C     B ──C     B ──C
    with it              A ──C···     A ──C     A ──C        three entries
                             B ──C    B ──C     B ──C

So commits wait for the sessions that have just committed, unless those wait for a lock. A commit never waits longer
than its transaction took, or a slow session would set the pace of all others. After each wait in vain, more batches go
at once, since the connections of a pool pause at random and never fall into step.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from math import inf
from typing import Final

MOST_DELAY_S: Final = 0.1
FEWEST_SESSIONS: Final = 6
"""With fewer, the node has time for a round for each."""
ENOUGH_COMMITS: Final = 64
_RECENT_S: Final = 3 * MOST_DELAY_S
_MOST_SKIPS: Final = 256


class CommitDelay:
    """Decides when the waiting commits go.

    Attributes:
        deadline: when they go at the latest.
    """

    def __init__(self) -> None:
        self.deadline = inf
        self._waiting: set[Hashable] = set()
        self._recent: dict[Hashable, float] = {}
        """When the last commit of each expected session was released."""
        self._skips = self._penalty = 0
        """How many more batches do not wait, and how many will not after the next wait in vain."""

    def add(self, session: Hashable, now: float, took_s: float = inf) -> None:
        """The session commits, so long after its BEGIN. If it was not expected, it goes at once with all that wait."""
        if not self._waiting:
            self._recent = {other: time for other, time in self._recent.items() if now < time + _RECENT_S}
        self._waiting.add(session)
        self.deadline = min(self.deadline, now + min(took_s, now - self._recent.get(session, now), MOST_DELAY_S))

    def excuse(self, sessions: Iterable[Hashable]) -> None:
        """These sessions wait for locks, perhaps those of a waiting commit. They are not expected any more."""
        for session in sessions:
            self._recent.pop(session, None)

    def holds_back(self, now: float) -> bool:
        """Whether the commits should wait longer. If not, call `release`."""
        if not self._waiting or len(self._recent) < FEWEST_SESSIONS or not self._waiting <= self._recent.keys():
            return False
        if self._skips:
            self._skips -= 1
        elif len(self._waiting) >= min(ENOUGH_COMMITS, len(self._recent)):
            self._penalty //= 2
        elif now >= self.deadline:
            self._skips, self._penalty = self._penalty, min(2 * self._penalty + 2, _MOST_SKIPS)
        else:
            return True
        return False

    def release(self, now: float) -> None:
        """The waiting commits go."""
        self._recent |= dict.fromkeys(self._waiting, now)
        self._waiting, self.deadline = set(), inf
