"""Lets a COMMIT wait briefly for others, like PostgreSQL's `commit_delay`, but only while that pays.

A round of Raft costs the cluster more than a small transaction does. If clients run one transaction after another, and
get the replies to their COMMITs together, they begin again together. From then on they share every frame and every
round, and hardly wait:

    without the delay    A ──C     A ──C     A ──C           six entries
                             B ──C     B ──C     B ──C
    with it              A ──C···     A ──C     A ──C        three entries
                             B ──C    B ──C     B ──C

So COMMITs wait for the sessions that have committed recently, unless those wait for a lock. If they do not come, the
next attempts become rarer. A COMMIT never waits longer than its transaction took, or a slow session would set the pace
of all others. Nor does it wait if its transaction had to wait for a lock: more are likely to be queuing for that lock.

The limits below are on `delay_time`, which passes more slowly while the node runs short statements. A node that is
full of them has longer transactions, and loses nothing by holding a COMMIT back. Fewer of them fail too, since the
COMMITs of one batch can be put in any order (`session.batch`).
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from math import inf
from typing import Final

MOST_DELAY_S: Final = 0.03
RECENT_S: Final = 0.1
FEWEST_SESSIONS: Final = 6
"""With fewer recent sessions, the node has time for a round for each."""
ENOUGH_COMMITS: Final = 16
_MOST_SKIPS: Final = 1_024
_MOST_EXCUSED: Final = 1_024
_BUSY_PACE: Final = 0.1


def delay_time(now: float, busy_s: float) -> float:
    """A clock on which the seconds of `RpcFrontActor.busy_s` count only in part."""
    return now - (1 - _BUSY_PACE) * busy_s


class CommitDelay:
    """Decides when the waiting COMMITs go. All times are `delay_time`.

    Attributes:
        deadline: when they go at the latest.
    """

    def __init__(self) -> None:
        self.deadline = inf
        self._waiting: set[Hashable] = set()
        self._excused: set[Hashable] = set()
        """The sessions that have waited for a lock since their last COMMIT."""
        self._recent: dict[Hashable, float] = {}
        """When the last COMMIT of each session was released."""
        self._skips = self._penalty = 0
        """How many more batches do not wait, and how many will not after the next wait in vain."""

    def add(self, session: Hashable, now: float) -> None:
        """The session has sent a COMMIT."""
        self._waiting.add(session)
        self.deadline = min(self.deadline, now + min(now - self._recent.get(session, -inf), MOST_DELAY_S))

    def excuse(self, sessions: Iterable[Hashable]) -> None:
        """These sessions wait for locks, perhaps those of a waiting COMMIT."""
        if len(self._excused) > _MOST_EXCUSED:  # Some never commit.
            self._excused.clear()
        self._excused.update(sessions)

    def holds_back(self, now: float) -> bool:
        """Whether the COMMITs should wait longer. If not, call `release`."""
        if not self._waiting.isdisjoint(self._excused):
            return False
        self._recent = {session: sent for session, sent in self._recent.items() if now - sent < RECENT_S}
        expected = self._recent.keys() | self._waiting
        if self._skips or not self._waiting or len(expected) < FEWEST_SESSIONS:
            self._skips = max(0, self._skips - 1)
        elif len(self._waiting) >= ENOUGH_COMMITS or expected - self._excused <= self._waiting:
            self._penalty //= 2
        elif now >= self.deadline:
            self._skips, self._penalty = self._penalty, min(2 * self._penalty + 2, _MOST_SKIPS)
        else:
            return True
        return False

    def release(self, now: float) -> None:
        """The waiting COMMITs go, perhaps early, with a batch of statements."""
        if self._waiting:
            self._recent = {session: sent for session, sent in self._recent.items() if now - sent < RECENT_S}
            self._recent.update(dict.fromkeys(self._waiting, now))
            self._excused -= self._waiting
            self._waiting, self.deadline = set(), inf
