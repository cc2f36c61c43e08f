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
of all others. The pause before its BEGIN does not count: the connections of a pool pause at random, and never fall into
step. Nor does a COMMIT wait if its transaction had to wait for a lock: more are likely to be queuing for that lock.

A write outside a transaction commits too, and waits in the same way. But it goes at once, with all that wait, unless
its session has committed recently.

The time limits below grow with the `Load` of the session's node. A node without idle time has longer transactions,
and loses nothing by holding a COMMIT back. Fewer of them fail too, since the COMMITs of one batch can be put in any
order (`session.batch`).
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from math import inf
from typing import Final

MOST_DELAY_S: Final = 0.03
RECENT_S: Final = 0.1
FEWEST_SESSIONS: Final = 6
"""With fewer recent sessions, the node has time for a round for each."""
ENOUGH_COMMITS: Final = 16
STATEMENT_WEIGHT: Final = 0.25
"""A single statement counts as this part of a transaction: its time limits are shorter, and more of them may gather."""
_MOST_SKIPS: Final = 256
_MOST_EXCUSED: Final = 1_024
_NEVER: Final = -inf, -inf
_MOST_STRETCH: Final = 10
_FULL_PERCENT: Final = 85
"""A process that is always ready to run gets about this much of a core that it shares with its clients."""
_SAMPLE_S: Final = 0.25


class Load:
    """How much of its time a node's event loop has lately spent on a processor, whose seconds `processor_s` counts."""

    def __init__(self, processor_s: Callable[[], float]) -> None:
        self._processor_s = processor_s
        self._since, self._used_s, self._percent = -inf, 0.0, 0

    def percent(self, now: float) -> int:
        """The load in the last sample. A sample ends at the first call after `_SAMPLE_S`."""
        if now - self._since >= _SAMPLE_S:
            used_s = self._processor_s()
            self._percent = round(100 * (used_s - self._used_s) / (now - self._since))
            self._since, self._used_s = now, used_s
        return self._percent


class CommitDelay:
    """Decides when the waiting COMMITs go.

    Attributes:
        deadline: when they go at the latest.
    """

    def __init__(self) -> None:
        self.deadline = inf
        self._waiting: dict[Hashable, float] = {}
        """The sessions, each with the factor for its time limits."""
        self._excused: set[Hashable] = set()
        """The sessions that have waited for a lock since their last COMMIT, or have a statement that goes at once."""
        self._recent: dict[Hashable, tuple[float, float]] = {}
        """When the last COMMIT of each session was released, and until when that is recent."""
        self._weight = 0.0
        self._skips = self._penalty = 0
        """How many more batches do not wait, and how many will not after the next wait in vain."""

    def add(self, session: Hashable, now: float, load_percent: int = 0, took_s: float = inf, weight: float = 1) -> None:
        """The session has sent a COMMIT, from a node with this `Load`, and so long after its BEGIN."""
        if not self._waiting:
            self._recent = {other: times for other, times in self._recent.items() if now < times[1]}
        self._weight += weight
        idle = 1 - max(0, load_percent) / _FULL_PERCENT
        stretch = self._waiting[session] = weight / max(idle, 1 / _MOST_STRETCH)
        released, _ = self._recent.get(session, _NEVER)
        self.deadline = min(self.deadline, now + min(took_s, now - released, stretch * MOST_DELAY_S))

    def add_statement(self, session: Hashable, now: float, load_percent: int = 0) -> None:
        """Like `add`, for a write outside a transaction."""
        if now >= self._recent.get(session, _NEVER)[1]:
            self._excused.add(session)
        self.add(session, now, load_percent, weight=STATEMENT_WEIGHT)

    def excuse(self, sessions: Iterable[Hashable]) -> None:
        """These sessions wait for locks, perhaps those of a waiting COMMIT."""
        if len(self._excused) > _MOST_EXCUSED:  # Some never commit.
            self._excused.clear()
        self._excused.update(sessions)

    def holds_back(self, now: float) -> bool:
        """Whether the COMMITs should wait longer. If not, call `release`."""
        if not self._excused.isdisjoint(self._waiting):
            return False
        expected = self._recent.keys() | self._waiting
        if self._skips or not self._waiting or len(expected) < FEWEST_SESSIONS:
            self._skips = max(0, self._skips - 1)
        elif self._weight >= ENOUGH_COMMITS or expected - self._excused <= self._waiting.keys():
            self._penalty //= 2
        elif now >= self.deadline:
            self._skips, self._penalty = self._penalty, min(2 * self._penalty + 2, _MOST_SKIPS)
        else:
            return True
        return False

    def release(self, now: float) -> None:
        """The waiting COMMITs go."""
        if self._waiting:
            for session, stretch in self._waiting.items():
                self._recent[session] = now, now + stretch * RECENT_S
            self._excused.difference_update(self._waiting)
            self._waiting, self._weight, self.deadline = {}, 0, inf
