"""Limits log lines that a client or stranger can cause at will, so that they cannot fill the disk."""

from __future__ import annotations

import time
from collections.abc import Callable, Hashable
from typing import Final

INTERVAL_S: Final = 10.0
MAX_KINDS: Final = 256


class LogThrottle:
    """Allows the first log line of each kind, then one per `INTERVAL_S`.

        if (left_out := self._throttle.due(type(error))) is not None:
            log.warning("call refused", reason=error.message, **left_out)

    A kind must come from the program, not from remote input, so that there are few. After `MAX_KINDS`, all are
    forgotten.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._kinds: dict[Hashable, tuple[float, int]] = {}
        """For each kind, when a line was last written, and how many were left out since."""

    def due(self, kind: Hashable) -> dict[str, int] | None:
        """None if the line must be left out. Otherwise fields for the line: how many were left out before, if any."""
        now_s = self._clock()
        written_s, left_out = self._kinds.get(kind, (now_s - INTERVAL_S, 0))
        if now_s - written_s < INTERVAL_S:
            self._kinds[kind] = written_s, left_out + 1
            return None
        if len(self._kinds) >= MAX_KINDS:
            self._kinds.clear()
        self._kinds[kind] = now_s, 0
        return {"left_out": left_out} if left_out else {}
