"""Exchanges clock readings with the other nodes, for the `ClusterClock`."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from mynode.actors.health import Health, Trouble
from mynode.actors.ports import ClockReading, PeerMessage
from mynode.actors.published import PublishedRaft
from mynode.actors.raft.links import PeerLinks
from mynode.base.cluster_clock import ClusterClock
from mynode.base.ids import NodeId

IDLE_INTERVAL_S: Final = 3
"""Two readings in a row can be lost before the last one expires (`cluster_clock.READING_EXPIRES_S`)."""


class Timekeeper:
    """Keeps a node's `ClusterClock`. A reading counts at once, before the vote that may follow it in its frame.

    Args:
        more: returns other messages for a peer, which go with each reading.
    """

    def __init__(
        self,
        clock: ClusterClock,
        *,
        links: PeerLinks,
        raft: PublishedRaft,
        health: Health,
        more: Callable[[NodeId], tuple[PeerMessage, ...]],
    ) -> None:
        self._clock = clock
        self._links = links
        self._raft = raft
        self._health = health
        self._more = more

    async def run(self, sleep: Callable[[float], Awaitable[None]]) -> None:
        """Send this node's time to all members once a second, or less often when idle. `sleep` uses its clock."""
        while True:
            self._settle()
            for peer in self._raft.membership.members:
                self.tell(peer)
            # All nodes send at the same moments, so that an idle one wakes up once for all readings.
            interval_s = IDLE_INTERVAL_S if self._raft.is_idle else 1
            await sleep(interval_s + 0.5 - (self._clock.now().timestamp() + 0.5) % interval_s)

    def tell(self, peer: NodeId) -> None:
        """Send this node's time to a peer.

        This is the first message to a peer that has just connected: if this node's vote makes it the leader, its first
        entry must already have the right time.
        """
        self._links.post(peer, (ClockReading(self._clock.shown_ms()), *self._more(peer)))

    def heard(self, peer: NodeId, reading: ClockReading) -> None:
        """A peer has sent its time."""
        self._clock.heard(peer, reading.time_ms)
        self._settle()

    def _settle(self) -> None:
        self._clock.settle(self._raft.membership.voters)
        error_ms = self._clock.error_ms
        if error_ms:
            way = "ahead of" if error_ms > 0 else "behind"
            self._health.begins(
                Trouble.CLOCK_WRONG, f"its clock is {_duration(abs(error_ms))} {way} the others' clocks"
            )
        else:
            self._health.ends(Trouble.CLOCK_WRONG)


def _duration(milliseconds: int) -> str:
    """A readable duration: `3 s`, `12 min`, `1 h 2 min`."""
    seconds = round(milliseconds / 1000)
    if seconds < 120:
        return f"{seconds} s"
    minutes = round(seconds / 60)
    return f"{minutes} min" if minutes < 120 else f"{minutes // 60} h {minutes % 60} min"
