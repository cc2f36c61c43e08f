"""Checks mutual exclusion as the clients experience it: by the times at which each believed that it had a lock."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from mynode.tools.verification.checkers.history import Anomaly


@dataclass(slots=True)
class Tenure:
    """The time for which a client has relied on an exclusive lock. All clients read the same clock.

    Attributes:
        began_s: when it was told that it has the lock.
        ended_s: when it was about to send its next statement, after its work.
        is_confirmed: whether that statement has succeeded.
    """

    lock: int
    began_s: float
    ended_s: float
    is_confirmed: bool = False


def check_tenures(tenures: Iterable[Tenure], what: str) -> list[Anomaly]:
    """No two tenures of a lock overlap. `what` says what is locked, such as "job"."""
    found: list[Anomaly] = []
    longest: dict[int, Tenure] = {}
    for each in sorted(tenures, key=lambda each: each.began_s):
        other = longest.setdefault(each.lock, each)
        if other is not each and each.began_s < other.ended_s:
            why = (
                f"a client got {what} {each.lock} {each.began_s - other.began_s:.3f} s after another, "
                f"which relied on it for {other.ended_s - other.began_s:.3f} s"
            )
            found.append(Anomaly("two holders at once", (), (why,)))
        if each.ended_s > other.ended_s:
            longest[each.lock] = each
    return found
