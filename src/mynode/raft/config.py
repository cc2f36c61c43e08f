"""What a `RaftCore` starts with: its settings, and the contents of its log store."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from mynode.base import limits
from mynode.base.ids import Incarnation, LogIndex, NodeId, Term
from mynode.raft.effects import NO_FORMER_LOG, FormerLog, HardState, Snapshot
from mynode.raft.messages import Entry


@dataclass(frozen=True, slots=True)
class RaftConfig:
    """One node's settings. The bounds have the units and meanings of the same names in `mynode.base.limits`.

    `voters` and their `addresses` are a new cluster's first members, in use until the log or a snapshot contains a
    configuration. They are empty for a node that joins a running cluster: it waits to be added. `incarnation` is this
    node's own, and `address` is where it says it is; both may be empty.
    """

    node_id: NodeId
    voters: tuple[NodeId, ...]
    addresses: Mapping[NodeId, str] = field(default_factory=dict)
    incarnation: Incarnation = ""
    address: str = ""
    election_ticks: int = limits.ELECTION_TICKS
    first_election_ticks: int | None = None
    """Replaces `election_ticks` before the first term, and just after a restart unless `promise_ms` is set."""
    heartbeat_ticks: int = limits.HEARTBEAT_TICKS
    max_append_bytes: int = limits.MAX_APPEND_BYTES
    max_append_entries: int = limits.MAX_APPEND_ENTRIES
    max_inflight_appends: int = limits.MAX_INFLIGHT_APPENDS
    unhurried_sends: int = limits.UNHURRIED_SENDS
    max_uncommitted_bytes: int = limits.MAX_UNCOMMITTED_BYTES
    max_load_bytes: int = limits.MAX_LOAD_BYTES
    log_tail_bytes: int = limits.LOG_TAIL_BYTES
    snapshot_chunk_bytes: int = limits.SNAPSHOT_CHUNK_BYTES
    caught_up_entries: int = limits.CAUGHT_UP_ENTRIES
    follower_patience_ticks: int = limits.FOLLOWER_PATIENCE_TICKS
    promise_ms: int = 0
    """How long this node refuses to vote after hearing from a leader; 0 promises nothing. Without `lease_reads`, this
    holds only after a restart, since `lease_reads` may have been set before.

    `election_ticks` ticks must take at least this long by the node's clock.
    """
    lease_reads: bool = False
    """As a leader, answer reads without a heartbeat round while a quorum's promises last; see `lease`."""
    is_gated: bool = False
    """As a leader, append no proposal before the caller has seen it in `Effects.offered` and sent `events.Admit`."""
    may_found: bool = True
    """If false, the node helps no empty log to win an election until `events.AllowFounding`. It can still join."""
    founds_with_all: bool = False
    """If true, an empty log wins no election until every voter has shown that its own is empty too.

    A majority of empty logs may have lost their disks, while another voter still has the cluster's data.
    """


@dataclass(frozen=True, slots=True)
class Restored:
    """What the log store contains when the node starts.

    - `first_index`: the index of the log's first entry; 1 for a whole log.
    - `tail`: the newest entries, about `limits.LOG_TAIL_BYTES` of them; at least one unless the log is empty.
    - `term_runs`: the terms of all entries, beginning with the entry before `first_index`, as the (index, term) at
      which each new term begins. They give the terms of entries that are not in memory. May be empty if `tail` is a
      whole log.
    - `applied_index`: the state machine has applied everything up to here; delivery continues after it.
    - `snapshot`: the newest snapshot that can be sent to a follower. The log begins at most one entry after it and does
      not end before it. (If a crash interrupted the installation of a snapshot, the old log has been emptied by now.)
    - `configs`: the log's entries of kind CONFIG that are before the tail.
    - `former_log`: where the log ended before it was given up, unless it has got that far again.
    """

    hard_state: HardState = field(default_factory=lambda: HardState(0, None))
    first_index: LogIndex = 1
    tail: tuple[Entry, ...] = ()
    term_runs: tuple[tuple[LogIndex, Term], ...] = ()
    applied_index: LogIndex = 0
    snapshot: Snapshot | None = None
    configs: tuple[Entry, ...] = ()
    former_log: FormerLog = NO_FORMER_LOG


def term_runs(entries: Iterable[Entry]) -> tuple[tuple[LogIndex, Term], ...]:
    """The `Restored.term_runs` of a whole log."""
    runs: list[tuple[LogIndex, Term]] = [(0, 0)]
    runs.extend((entry.index, entry.term) for entry in entries)
    return tuple(run for number, run in enumerate(runs) if number == 0 or run[1] != runs[number - 1][1])
