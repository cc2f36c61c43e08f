"""Measures how busy a process is. Unlike its processor time, this includes the time in which it waits for a core."""

from __future__ import annotations

from collections.abc import Callable

import trio


class LoadMeter:
    """Turns the readings of `LoopWatch.busy_s` into a share of the time."""

    def __init__(self, busy_s: Callable[[], float]) -> None:
        self._busy_s = busy_s
        self._last = trio.current_time(), busy_s()

    def take(self) -> float:
        """The share since the last call, from 0 to 1."""
        (then_s, busy_s), self._last = self._last, (trio.current_time(), self._busy_s())
        return min(1.0, (self._last[1] - busy_s) / max(self._last[0] - then_s, 1e-9))
