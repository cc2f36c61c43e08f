"""What a leader knows about one follower, and what is on its way there."""

from __future__ import annotations

from collections import deque
from enum import Enum
from math import inf
from typing import Final

from mynode.base.ids import LogIndex, NodeId
from mynode.base.invariant import invariant
from mynode.raft.messages import Entry, HeartbeatResponse

_DISTANCE_MS: Final = 4
"""Round trips are compared in this unit, so that busy nodes do not seem farther away than idle ones."""
_RISE_MS: Final = 0.25
"""One heartbeat raises the estimate of a round trip by a tenth plus this at most. It falls at once."""


class ProgressState(Enum):
    """How entries are sent to a follower."""

    PROBE = "probe"
    """The leader does not know where the logs agree, or the link broke: one append at a time, each answered first."""
    REPLICATE = "replicate"
    """Appends are pipelined; `next_index` runs ahead of the answers."""
    SNAPSHOT = "snapshot"
    """The follower needs entries that are no longer in the log. Appends wait until it has a snapshot."""


class Progress:
    """How much of the leader's log one follower has, and how much was sent to it.

    Invariants:
        - match_index < next_index; up to match_index the follower's log is durable and equals the leader's;
        - `inflight` (last indexes of unanswered appends, ascending) is empty unless replicating;
        - `loaded`, if not empty, begins at or before next_index.
    """

    def __init__(self, peer: NodeId, next_index: LogIndex, now: int) -> None:
        self.peer = peer
        self.state = ProgressState.PROBE
        self.match_index: LogIndex = 0
        self.next_index: LogIndex = next_index
        self.inflight: deque[LogIndex] = deque()
        self.probe_sent = False
        self.ask_again = False
        """The follower's acknowledgement was lost. An empty append makes the follower repeat it."""
        self.commit_sent: LogIndex = 0
        self.sends = 0
        """The number of steps since the last heartbeat that sent the follower entries or a commit index."""
        self.has_had_turn = False
        """Whether it has got both in a turn since the last heartbeat."""
        self.has_clients_until = 0
        """Until this tick, its clients probably wait for entries."""
        self.heard_at = now
        self.answered_round = 0
        self.nearness = 0
        """0 if the follower is close by, and the lower the longer its quickest answers to recent heartbeats took."""
        self._round_trip_ms = inf
        self.matched_as = 0
        """The number of the answer that raised `match_index`, among those of all followers."""
        self.promised_round = 0
        """The newest round whose answer counts for a lease."""
        self.load_generation: int | None = None
        self.loaded: tuple[Entry, ...] = ()
        self._check_round = 0
        self._check_index: LogIndex = 0
        self._check_ms = 0.0

    def sent(self, last_index: LogIndex, commit: LogIndex) -> None:
        """An append up to `last_index`, with this commit index, was sent."""
        self.commit_sent = max(self.commit_sent, min(commit, last_index))
        if self.state is ProgressState.PROBE:
            self.probe_sent = True
        else:
            self.inflight.append(last_index)
            self.next_index = last_index + 1

    def accepted(self, match_index: LogIndex) -> None:
        """The follower holds everything up to `match_index`."""
        inflight = self.inflight
        while inflight and inflight[0] <= match_index:
            inflight.popleft()
        if self.state is ProgressState.PROBE:
            self._replicate_from(max(match_index, self.match_index) + 1)
        elif match_index >= self.next_index:
            self.next_index = match_index + 1
        self.match_index = max(self.match_index, match_index)

    def rejected(self, rejected_index: LogIndex, agree_index: LogIndex) -> None:
        """The append after `rejected_index` was rejected; the logs may agree at `agree_index`. Ignores late answers."""
        if self.state is ProgressState.SNAPSHOT:
            return
        if self.state is ProgressState.PROBE:
            if rejected_index != self.next_index - 1:
                return
        elif rejected_index <= self.match_index:
            return
        self._probe_from(max(self.match_index, min(agree_index, rejected_index - 1)) + 1)

    def unreachable(self) -> None:
        """The link broke: messages on their way may be lost."""
        if self.state is ProgressState.REPLICATE:
            self._probe_from(self.match_index + 1)
        self.probe_sent = False

    def heartbeat_sent(self, round_: int, clock_ms: float = 0) -> None:
        """A periodic heartbeat is sent. Remember which entries were sent before it, unless a check already runs."""
        if self._check_round == 0:
            self._check_round, self._check_ms = round_, clock_ms
            self._check_index = self.next_index - 1

    def heartbeat_answered(self, response: HeartbeatResponse, now: int, clock_ms: float = 0) -> None:
        """Detect lost appends: a link keeps the order, so an append sent before the heartbeat has arrived, or is lost.

        For example, entries 7 to 9 were sent, then heartbeat 20. Its answer says that the follower holds entry 6: the
        append was lost, and is sent again without waiting for a timeout.
        """
        self.heard_at = now
        self.answered_round = max(self.answered_round, response.round)
        if self.state is ProgressState.SNAPSHOT or not 0 < self._check_round <= response.round:
            return
        if response.round == self._check_round:
            self._round_trip_ms = min(max(0, clock_ms - self._check_ms), 1.1 * self._round_trip_ms + _RISE_MS)
            self.nearness = -int(self._round_trip_ms / _DISTANCE_MS)
        self._check_round = 0
        held = max(response.last_index, self.match_index)
        if self.state is ProgressState.PROBE:
            if response.last_index > 0:
                self._replicate_from(held + 1)
                self.ask_again = held > self.match_index
            else:
                self.probe_sent = False
        elif held < self._check_index:
            self._replicate_from(held + 1)
            self.ask_again = held > self.match_index
        elif self.match_index < self._check_index:
            self.ask_again = True

    def needs_snapshot(self) -> None:
        """The entries that the follower needs next were cut off the log: it gets a snapshot instead."""
        self.state = ProgressState.SNAPSHOT
        self.probe_sent = False
        self.ask_again = False
        self._forget_sent()

    def snapshot_arrived(self, match_index: LogIndex) -> None:
        """The snapshot is installed. Appends go on after `match_index`."""
        self.match_index = max(self.match_index, match_index)
        self._replicate_from(self.match_index + 1)

    def _probe_from(self, next_index: LogIndex) -> None:
        self.state = ProgressState.PROBE
        self.next_index = next_index
        self.probe_sent = False
        self.ask_again = False
        self._forget_sent()

    def _replicate_from(self, next_index: LogIndex) -> None:
        self.state = ProgressState.REPLICATE
        self.next_index = next_index
        self.ask_again = False
        self._forget_sent()

    def _forget_sent(self) -> None:
        self.inflight.clear()
        self.loaded = ()
        self.load_generation = None
        self._check_round = 0
        self.commit_sent = min(self.commit_sent, self.match_index)

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        invariant(self.match_index < self.next_index, "next_index is after match_index")
        invariant(
            not self.inflight or self.state is ProgressState.REPLICATE, "appends are pipelined only while replicating"
        )
        invariant(list(self.inflight) == sorted(self.inflight), "appends are sent in order")
        invariant(not self.inflight or self.inflight[-1] < self.next_index, "entries in flight are before next_index")
        invariant(not self.loaded or self.loaded[0].index <= self.next_index, "loaded entries are not ahead")
