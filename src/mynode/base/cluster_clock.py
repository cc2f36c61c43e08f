"""The time according to the clocks of a majority of the voters.

Each node regularly sends its clock's time to the others, and each computes the cluster's time: the median of the
voters' clocks. A voter that is silent counts as if it showed the previous result, advanced by this machine's monotonic
clock. If the number of votes is even, the advanced previous result gets one more vote. So as long as fewer than half of
the clocks are wrong, however they jump or stand still, the result lies between two correct clocks.

For example, node 5 is down, and the clock of node 4 is an hour ahead. It is 10:00:00, and node 1 counts:

| voter   | vote     | reason                                                         |
|---------|----------|----------------------------------------------------------------|
| node 1  | 10:00:00 | its own clock                                                  |
| node 2  | 10:00:00 | it sent 09:59:59 a second ago                                  |
| node 3  | 10:00:01 | it has just sent this: its clock is a second ahead             |
| node 4  | 11:00:00 | it has just sent this                                          |
| node 5  | 10:00:00 | it is silent: the previous result, advanced                    |

The median is 10:00:00. Node 4 gets the same result, notices that its clock is wrong, and uses the median instead.

If a majority of the clocks is set back, the cluster's time goes back too. So it must not be used for order or
durations: timeouts and leases use monotonic clocks, and transactions are ordered by the log.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection
from datetime import UTC, datetime
from typing import Final

from mynode.base.ids import NodeId
from mynode.base.limits import MAX_CLOCK_ERROR_S

READINGS_KEPT: Final = 3
"""The number of readings kept per node. The highest is used, since a delayed message makes a clock look slow."""
READING_EXPIRES_S: Final = 10.0


class ClusterClock:
    """The cluster's time, as one node computes it.

    Args:
        now: reads this machine's clock.
        monotonic: seconds since any fixed moment; also runs while the process is stopped.

    Invariant: `since_epoch_s` is the cluster's time minus the monotonic clock's. It is None if this node is the only
    voter, or has not heard from a majority since it started.
    """

    def __init__(self, node_id: NodeId, *, now: Callable[[], datetime], monotonic: Callable[[], float]) -> None:
        self._node_id = node_id
        self._now = now
        self._monotonic = monotonic
        self._readings: dict[NodeId, deque[tuple[float, float]]] = {}
        """For each peer, when its readings arrived by the monotonic clock, and how far they were ahead of that."""
        self.since_epoch_s: float | None = None
        self._most_s = MAX_CLOCK_ERROR_S
        """A clock that was wrong must come closer before it counts as right, or the time would flip at the bound."""

    def heard(self, peer: NodeId, time_ms: int) -> None:
        """The peer has sent the time of its clock, in ms since 1970."""
        heard_s = self._monotonic()
        self._readings.setdefault(peer, deque(maxlen=READINGS_KEPT)).append((heard_s, time_ms / 1000 - heard_s))

    def settle(self, voters: Collection[NodeId]) -> None:
        """Compute the cluster's time; called whenever a reading is sent or received."""
        if self._node_id in voters and len(voters) == 1:
            self.since_epoch_s = None
            return
        now_s = self._monotonic()
        self._readings = {peer: readings for peer, readings in self._readings.items() if peer in voters}
        votes = [
            max(ahead_s for _, ahead_s in readings)
            for readings in self._readings.values()
            if now_s - readings[-1][0] < READING_EXPIRES_S
        ]
        if self._node_id in voters:
            votes.append(self._now().timestamp() - now_s)
        if self.since_epoch_s is not None:
            missing = len(voters) - len(votes)
            votes += [self.since_epoch_s] * (missing + (len(voters) + 1) % 2)
        elif 2 * len(votes) <= len(voters):
            return
        # At the start there may be only two votes. The later one wins, until a third one corrects it.
        self.since_epoch_s = sorted(votes)[len(votes) // 2]

    def now(self) -> datetime:
        """The time in UTC: from this machine's clock if it is right, otherwise the cluster's."""
        shown = self._now()
        if self.since_epoch_s is None:
            return shown
        time_s = self._monotonic() + self.since_epoch_s
        if abs(shown.timestamp() - time_s) <= self._most_s:
            self._most_s = MAX_CLOCK_ERROR_S
            return shown
        self._most_s = MAX_CLOCK_ERROR_S / 2
        return datetime.fromtimestamp(time_s, UTC)

    def now_ms(self) -> int:
        """`now` in ms since 1970, at least 1."""
        return max(1, int(1000 * self.now().timestamp()))

    def shown_ms(self) -> int:
        """The time of this machine's clock for the other nodes, in ms since 1970, at least 0."""
        return max(0, int(1000 * self._now().timestamp()))

    @property
    def error_ms(self) -> int:
        """How far this machine's clock is ahead of the cluster's time, negative if behind; 0 if it counts as right."""
        time_s = self.now().timestamp()
        return 0 if self._most_s == MAX_CLOCK_ERROR_S else round(1000 * (self._now().timestamp() - time_s))
