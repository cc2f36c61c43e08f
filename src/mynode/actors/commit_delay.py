"""Lets a COMMIT wait briefly for others, like PostgreSQL's `commit_delay`, but only while that pays.

A round of Raft costs the cluster more than a small transaction does. If clients run one transaction after another, and
get the replies to their COMMITs together, they begin again together. From then on they share every frame and every
round, and hardly wait:

    without the delay    A ──C     A ──C     A ──C           six entries
                             B ──C     B ──C     B ──C
    with it              A ──C···     A ──C     A ──C        three entries
                             B ──C    B ──C     B ──C

So COMMITs wait for the sessions that have committed recently. If these do not come, the next attempts become rarer.
A COMMIT never waits longer than its transaction took, or a slow session would set the pace of all others.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from math import inf
from typing import Final, Generic, TypeVar

from mynode.actors.alarms import Alarms

T = TypeVar("T")

MOST_DELAY_S: Final = 0.03
RECENT_S: Final = 0.1
FEWEST_SESSIONS: Final = 6
"""With fewer recent sessions, the node has time for a round for each."""
ENOUGH_COMMITS: Final = 16
_MOST_SKIPS: Final = 1_024


class CommitDelay(Generic[T]):
    """Collects COMMITs, and passes them to `release` in groups. Invariant: while any wait, an alarm is set."""

    def __init__(self, alarms: Alarms, release: Callable[[list[T]], None]) -> None:
        self._alarms = alarms
        self._release = release
        self._waiting: list[T] = []
        self._senders: list[Hashable] = []
        self._deadline = inf
        self._recent: dict[Hashable, float] = {}
        """When the last COMMIT of each session was released; if it still waits, when it arrived."""
        self._skips = self._penalty = 0
        """How many more groups do not wait, and how many will not after the next wait in vain."""

    def add(self, commits: list[T], sessions: list[Hashable], now: float) -> None:
        """These sessions have sent these COMMITs. `now` is Trio's time."""
        self._waiting += commits
        self._senders += sessions
        shortest_s = now - max([self._recent.get(session, -inf) for session in sessions])
        self._recent = {session: sent for session, sent in self._recent.items() if now - sent < RECENT_S}
        self._recent.update(dict.fromkeys(sessions, now))
        expected = min(len(self._recent), ENOUGH_COMMITS)
        if self._skips or expected < FEWEST_SESSIONS:
            self._skips = max(0, self._skips - 1)
            self._end(now)
        elif len(self._waiting) >= expected:
            self._penalty //= 2
            self._end(now)
        else:
            self._deadline = min(self._deadline, now + min(shortest_s, MOST_DELAY_S))
            self._alarms.set(self._give_up, self._deadline)

    def close(self) -> None:
        """Release nothing more, because the node stops."""
        self._alarms.clear(self._give_up)

    def _give_up(self) -> None:
        self._skips, self._penalty = self._penalty, min(2 * self._penalty + 2, _MOST_SKIPS)
        self._end(self._deadline)

    def _end(self, now: float) -> None:
        self._alarms.clear(self._give_up)
        self._recent.update(dict.fromkeys(self._senders, now))
        group, self._waiting, self._senders, self._deadline = self._waiting, [], [], inf
        self._release(group)
