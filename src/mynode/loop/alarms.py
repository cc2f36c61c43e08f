"""Deadlines for work that has no task of its own, and so no cancel scope: waiting statements, and idle sessions.

Hardly any deadline passes. So one timer waits for the earliest, and is not told when an alarm is cleared:

    0.0 s    set A for 30.0 s     the timer is set for 30.0 s
    0.1 s    clear A
    0.2 s    set B for 30.2 s     the timer stays
    30.0 s                        nothing is due; the timer is set for 30.2 s
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from math import inf

import trio


class Alarms:
    """Calls functions at their deadlines, by Trio's clock. Invariant: the timer is not later than any deadline."""

    def __init__(self) -> None:
        self._deadlines: dict[Callable[[], None], float] = {}
        self._earliest = inf
        self._timer = trio.CancelScope()

    def set(self, ring: Callable[[], None], deadline: float) -> None:
        """Call `ring` once, at this time instead of any that was set for it before."""
        self._deadlines[ring] = deadline
        if deadline < self._earliest:
            self._timer.deadline = self._earliest = deadline

    def clear(self, ring: Callable[[], None]) -> None:
        """Remove the alarm for `ring`, if there is one."""
        self._deadlines.pop(ring, None)

    def ring_until(self, time: float) -> None:
        """Call the functions whose deadline is not after `time`."""
        for ring in [ring for ring, deadline in self._deadlines.items() if deadline <= time]:
            if self._deadlines.pop(ring, None) is not None:  # An earlier alarm may have cleared this one.
                ring()

    async def run(self, sleep: Callable[[float], Awaitable[None]] | None = None) -> None:
        """Run the timer until it is cancelled. A simulated node's `sleep` holds the alarms back while it is paused."""
        while True:
            with self._timer:
                await trio.sleep_forever()
            if sleep is not None:
                await sleep(0)
            self.ring_until(trio.current_time())
            self._earliest = min(self._deadlines.values(), default=inf)
            self._timer = trio.CancelScope(deadline=self._earliest)
