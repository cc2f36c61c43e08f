"""Clients that do nothing for a while, with their locks held. A nemesis can make them stall, as a busy machine does."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import trio


class Pauses:
    """The pauses of all clients of a run. `count` is how many are pausing now."""

    def __init__(self) -> None:
        self.count = 0
        self._stall: trio.Event | None = None

    async def pause(self, milliseconds: int) -> None:
        """Do nothing for this long, or until the end of a stall that begins meanwhile."""
        before = self._stall
        self.count += 1
        try:
            await trio.sleep(milliseconds / 1_000)
            if self._stall is not None and self._stall is not before:
                await self._stall.wait()
        finally:
            self.count -= 1

    @contextmanager
    def stalled(self) -> Iterator[None]:
        """Those who are pausing now go on only after this block."""
        stall = self._stall = trio.Event()
        try:
            yield
        finally:
            stall.set()
