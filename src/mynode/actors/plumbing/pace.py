"""Decides before which entries bulk work waits for one other node; see `ErrandsActor.keep_pace`.

A near node is asked before each entry. For a distant one that would cost a round trip each, although it may apply them
fast enough. So each time that it has kept up, it is left alone for twice as many entries; each time that it has not,
for half as many.
"""

from __future__ import annotations

from math import inf
from typing import Final

PATIENCE_S: Final = 1.0
_EXCUSED_S: Final = 20.0
"""Bulk work waits that long for a node, and then leaves it behind for this long. So a dead node costs it 5 %."""
_NEAR_S: Final = 0.005
_MOST_UNASKED: Final = 31
_PAUSE_S: Final = 2 * PATIENCE_S
"""After this long without bulk work, the node's distance and speed are measured again."""


class Pace:
    """What this node knows about how another one keeps up."""

    def __init__(self) -> None:
        self._excused_until = self._last_entry = -inf
        self._round_trip_s = inf
        """Its quickest answer. Slower ones may only show that it was busy."""
        self._unasked = self._left = 0

    def must_ask(self, now: float) -> bool:
        """Call this once before each entry."""
        if now > self._last_entry + _PAUSE_S:
            self._round_trip_s, self._unasked, self._left = inf, 0, 0
        self._last_entry, self._left = now, self._left - 1
        return self._left < 0 and not self.is_excused(now)

    def is_excused(self, now: float) -> bool:
        """Whether it was left behind recently."""
        return now < self._excused_until

    def answered(self, after_s: float, *, has_kept_up: bool) -> None:
        """The node's first answer before an entry has taken this long."""
        self._round_trip_s = min(self._round_trip_s, after_s)
        unasked = min(2 * self._unasked + 1, _MOST_UNASKED) if has_kept_up else self._unasked // 2
        self._unasked = self._left = unasked if self._round_trip_s > _NEAR_S else 0

    def leave_behind(self, now: float) -> None:
        """The node is down, or has not caught up within `PATIENCE_S`."""
        self._excused_until, self._unasked = now + _EXCUSED_S, 0
