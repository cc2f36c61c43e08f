"""What a node counts and measures for its operators. `GET /metrics` shows it; adding to it takes less than 1 µs."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final

BOUNDS_S: Final = (0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0)


KINDS: Final = ("select", "insert", "update", "delete", "other")
"""Kinds of statements."""


class Durations:
    """A histogram: how many durations were at most as long as each of `BOUNDS_S`, and how many were longer."""

    __slots__ = ("counts", "total_s")

    def __init__(self) -> None:
        self.counts = [0] * (len(BOUNDS_S) + 1)
        self.total_s = 0.0

    @property
    def count(self) -> int:
        """How many durations there were."""
        return sum(self.counts)

    def add(self, seconds: float, times: int = 1) -> None:
        """Count a duration so many times."""
        self.counts[bisect_left(BOUNDS_S, seconds)] += times
        self.total_s += times * seconds

    def take(self) -> Durations:
        """Return a copy, and go on from 0."""
        taken = Durations()
        taken.counts, taken.total_s, self.counts, self.total_s = self.counts, self.total_s, taken.counts, 0.0
        return taken

    def absorb(self, other: Durations) -> None:
        """Add its durations."""
        self.counts = [own + more for own, more in zip(self.counts, other.counts, strict=True)]
        self.total_s += other.total_s


@dataclass(frozen=True, slots=True)
class SessionMeasures:
    """The `Measures` to which sessions add."""

    statements: dict[str, Durations]
    errors: Counter[tuple[str, str]]
    commits: Durations


@dataclass(slots=True)
class Checkpoints:
    """The checkpoints that were due or were forced, their pages, and the time of writing them and of the final sync."""

    due: int = 0
    forced: int = 0
    pages: int = 0
    writing_s: float = 0.0
    syncing_s: float = 0.0


@dataclass(slots=True)
class Measures:
    """The counts of one node since it started.

    Attributes:
        statements: how long statements took, by kind.
        errors: failed statements, by kind and SQLSTATE.
        commits: how long proposals took, until they were applied on this node.
        syncs: how long it took to write entries to the raft log and sync them.
        frames, sent_bytes: what was sent to other nodes, by node.
        wakes: returns how often the event loop has waited for the network.
        gauges: functions that measure something now, by the name of the metric and its label.
    """

    statements: dict[str, Durations] = field(default_factory=lambda: {kind: Durations() for kind in KINDS})
    errors: Counter[tuple[str, str]] = field(default_factory=Counter)
    commits: Durations = field(default_factory=Durations)
    syncs: Durations = field(default_factory=Durations)
    frames: Counter[int] = field(default_factory=Counter)
    sent_bytes: Counter[int] = field(default_factory=Counter)
    wakes: Callable[[], int] = int
    checkpoints: Checkpoints = field(default_factory=Checkpoints)
    started: datetime = field(default_factory=lambda: datetime.now(UTC))
    gauges: dict[tuple[str, str], Callable[[], float]] = field(default_factory=dict)

    def take(self) -> SessionMeasures:
        """Return what sessions have added, and go on from 0."""
        errors, self.errors = self.errors, Counter()
        statements = {kind: each.take() for kind, each in self.statements.items() if each.count}
        return SessionMeasures(statements, errors, self.commits.take())

    def absorb(self, taken: SessionMeasures) -> None:
        """Add what another process of the node has counted."""
        for kind, durations in taken.statements.items():
            self.statements[kind].absorb(durations)
        self.errors += taken.errors
        self.commits.absorb(taken.commits)
