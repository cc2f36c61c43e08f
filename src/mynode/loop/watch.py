"""Measures when and for how long the event loop waits."""

from __future__ import annotations

from time import perf_counter
from typing import Final

import trio

BUSY_S: Final = 0.01
"""If the event loop has not served the network for this long, new statements must also wait for a turn."""


class LoopWatch(trio.abc.Instrument):
    """Trio and the poller tell it of their waits.

    Attributes:
        wakes: how often the loop has looked at its sockets.
        waited_from_s: when the last wait began.
    """

    def __init__(self) -> None:
        self.wakes = 0
        self._busy_s = 0.0
        self._looked_s = self.waited_from_s = perf_counter()

    def before_io_wait(self, timeout: float) -> None:
        """A wait begins."""
        self.waited_from_s = perf_counter()

    def after_io_wait(self, timeout: float) -> None:
        """It has ended."""
        self.wakes += 1
        self._busy_s += self.waited_from_s - self._looked_s
        self._looked_s = perf_counter()

    def is_busy(self) -> bool:
        """Whether the network was last served more than `BUSY_S` ago."""
        return perf_counter() - self._looked_s > BUSY_S

    def busy_s(self) -> float:
        """For how long the loop has not waited, in all."""
        return self._busy_s + perf_counter() - self._looked_s
