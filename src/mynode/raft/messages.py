"""The messages between Raft nodes, and the entries of the log.

Each message is a frozen class of the closed union `Message`. Sender and receiver are named beside the message, in
`events.Receive` and `effects.Send`. No voter sends a message with term 0. The tags and the order of the fields
are those on the wire (`mynode.server.rpc.raft_codec`).
"""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated, TypeAlias

from msgspec import Meta

from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, Natural, ProposalId, Term
from mynode.base.limits import MAX_PEERS, MAX_TIME_MS


class EntryKind(IntEnum):
    """What an entry's payload is."""

    NOOP = 0
    """An empty entry. Every leader but a cluster's first begins its term with one (section 5.4.2 and 8)."""
    COMMAND = 1
    """A command for the replicated state machine; opaque to Raft."""
    CONFIG = 2
    """A configuration, see `membership`; in use from the moment it is appended. Every log begins with one."""


class Entry(Frozen, gc=False):
    """One entry of the raft log.

    Attributes:
        proposal_id: empty for entries that nobody waits for.
        time_ms: when its leader appended it, in ms since 1970 by the cluster's clock (`base.cluster_clock`); 0 if the
            leader did not know the time. An entry's time can be earlier than its predecessor's, if clocks are set back.
    """

    term: Term
    index: LogIndex
    kind: EntryKind
    proposal_id: ProposalId
    payload: bytes
    time_ms: Annotated[int, Meta(ge=0, le=MAX_TIME_MS)] = 0


class Proposal(Frozen):
    """A payload that its proposer wants in the log; its entry carries the same `id` and `kind`."""

    id: ProposalId
    kind: EntryKind
    payload: bytes


class VoteRequest(Frozen, tag=1):
    """Asks for a vote (section 5.2) or, with `pre_vote`, whether the receiver would vote (dissertation 9.6).

    `term` is the term of the election. For a pre-vote that is the sender's term + 1, which it has not entered.
    `transfer` is set when the leader told the candidate to campaign (dissertation 3.10).
    """

    term: Term
    last_index: LogIndex
    last_term: Term
    pre_vote: bool
    transfer: bool


class VoteResponse(Frozen, tag=2):
    """The answer to a `VoteRequest`. A granted pre-vote has the term of the request, all others the voter's term."""

    term: Term
    pre_vote: bool
    granted: bool


class AppendRequest(Frozen, tag=3):
    """Entries that follow the entry (`prev_index`, `prev_term`), and the commit index. Without entries, a probe."""

    term: Term
    prev_index: LogIndex
    prev_term: Term
    commit: LogIndex
    entries: tuple[Entry, ...]


class AppendResponse(Frozen, tag=4):
    """Accepted: the sender's log equals the leader's up to `match_index`, and is durable up to there.

    Rejected: the sender's log does not match the leader's at `rejected_index`, the request's `prev_index`. The newest
    entry that both logs may share is (`hint_index`, `hint_term`); see `Log.newest_of_term_at_most`.
    """

    term: Term
    accepted: bool
    match_index: LogIndex
    rejected_index: LogIndex
    hint_index: LogIndex
    hint_term: Term


class Heartbeat(Frozen, tag=5):
    """Keeps followers from campaigning. They echo `round`, which confirms leadership for read index (section 8).

    `commit` is at most the index up to which the leader knows the follower's log to be equal. A heartbeat with round 0
    only announces a new `commit` and is not answered.
    """

    term: Term
    commit: LogIndex
    round: Natural


class HeartbeatResponse(Frozen, tag=6):
    """Echoes the heartbeat's `round`, and helps the leader to notice lost messages.

    `last_index` is the newest index that an accepted append of this term reached, durable or not; 0 before the first.
    For `promise_ms` from now on, by its own clock, the sender will not vote; see `lease`.
    """

    term: Term
    round: Natural
    last_index: LogIndex
    promise_ms: Natural


class ReadIndexRequest(Frozen, tag=7):
    """A follower asks the leader for a read index; `token` identifies the follower's batch of reads.

    It also asks its witnesses. Their answers only show their terms.
    """

    term: Term
    token: Natural


class WitnessedReadRequest(ReadIndexRequest, tag=14):
    """The sender will use the leader's answer only once all `witnesses` have answered this token in this term."""

    witnesses: Annotated[tuple[Natural, ...], Meta(max_length=MAX_PEERS)]


class ReadIndexResponse(Frozen, tag=8):
    """`index` is the read index for the batch `token`; 0 means that the sender does not lead."""

    term: Term
    token: Natural
    index: LogIndex


class ForwardProposals(Frozen, tag=9):
    """A follower's proposals, for the leader to append."""

    term: Term
    proposals: tuple[Proposal, ...]


class TimeoutNow(Frozen, tag=10):
    """The leader hands over: the receiver campaigns at once (dissertation 3.10)."""

    term: Term


class SnapshotChunk(Frozen, tag=11):
    """A part of the snapshot up to the entry (`index`, `index_term`), for a follower that needs older entries.

    `data` are the snapshot's bytes from `offset` on, and `checksum` covers them. Without data, and if not `is_last`,
    the message asks how much of the snapshot the receiver has. A leader sends the next chunk after the answer.
    `membership` is the encoded configuration as of `index`.
    """

    term: Term
    index: LogIndex
    index_term: Term
    membership: bytes
    offset: Natural
    data: bytes
    checksum: Natural
    is_last: bool


class SnapshotResponse(Frozen, tag=12):
    """The sender has stored the first `size` bytes of the snapshot (`index`, `index_term`).

    After the last chunk, it sends an `AppendResponse` instead, once the snapshot is installed.
    """

    term: Term
    index: LogIndex
    index_term: Term
    size: Natural


class Removed(Frozen, tag=13):
    """The leader tells the receiver that it is not in the committed configuration, which is the entry at `index`."""

    term: Term
    index: LogIndex


Message: TypeAlias = (
    AppendRequest
    | AppendResponse
    | Heartbeat
    | HeartbeatResponse
    | ReadIndexRequest
    | WitnessedReadRequest
    | ReadIndexResponse
    | ForwardProposals
    | VoteRequest
    | VoteResponse
    | TimeoutNow
    | SnapshotChunk
    | SnapshotResponse
    | Removed
)
