"""Raft's ticks. Waking up costs an idle node more than anything else, so it sleeps and catches up on its ticks later.

    ticks that pass    1  2  3  4  5  6  7  8  9  10 11 12
    raft gets                         1-5, heartbeat    6-11, a write: the sleep ends

Raft gets all ticks that have passed before it gets a later message. So it never takes a message to be older than it is,
which leases rely on. Without these sleeps, an idle cluster takes over three times the processor time (benches/idle.py).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import trio


class Ticker:
    """Counts ticks of `interval_s`. `sleep` and `monotonic` belong to the node's clock.

    Invariant: `_owed` is the number of ticks of the last sleep that raft has not taken yet.
    """

    def __init__(
        self,
        interval_s: float,
        sleep: Callable[[float], Awaitable[None]] = trio.sleep,
        monotonic: Callable[[], float] = trio.current_time,
    ) -> None:
        self._interval_s = interval_s
        self._sleep = sleep
        self._monotonic = monotonic
        self._owed = 0
        self._next_s = 0.0
        self._sleep_ticks = 1.0
        self._sleeping = trio.CancelScope()

    async def run(self, tick: Callable[[], None]) -> None:
        """Call `tick` for each tick; in a sleep, only for the last one."""
        while True:
            ticks, self._sleep_ticks = self._sleep_ticks, 1
            with trio.CancelScope() as self._sleeping:
                await self._sleep(ticks * self._interval_s)
            if not self._sleeping.cancel_called:
                tick()

    def sleep(self, ticks: int) -> None:
        """Do not wake the node for this many ticks from now on."""
        self._sleep_ticks, self._owed, self._next_s = ticks, ticks - 1, self._monotonic() + self._interval_s
        self._sleeping.cancel()

    def prolong(self, ticks: int) -> None:
        """If the sleep is nearly over, let it last for this many more ticks. That costs less than waking up."""
        if 0 < self._owed < ticks // 2:
            self._wake_after(ticks)

    def wake(self) -> None:
        """Wake the node for every tick again. The ticks keep their phase, or followers would campaign together."""
        if self._owed:
            self._wake_after(1)

    def _wake_after(self, ticks: int) -> None:
        self._owed = ticks - 1
        self._sleep_ticks = self._owed + max(0, self._next_s - self._monotonic()) / self._interval_s
        self._sleeping.cancel()

    def take_passed(self) -> int:
        """How many ticks of a sleep have passed since the last call."""
        if not self._owed:
            return 0
        passed = max(0, min(self._owed, 1 + int((self._monotonic() - self._next_s) // self._interval_s)))
        self._owed -= passed
        self._next_s += passed * self._interval_s
        return passed
