"""The map of a node: every actor, the messages in its inbox, and what happens when it is full.

| actor            | messages           | a refused `offer` means that            | may wait for the inbox of      |
|------------------|--------------------|-----------------------------------------|--------------------------------|
| rpc_front        | `FrontMessage`     | the statement is refused                | state_machine                  |
| batcher          | `BatcherMessage`   | its session commits the job itself      |                                |
| locks            | `LocksMessage`     | a peer's message is lost, and repeated  |                                |
| checkpointer     | `PagesMessage`     | the sender offers it again later        | log_store, raft, state_machine |
| log_store        | `LogMessage`       | the sender offers it again later        | raft                           |
| raft             | `RaftMessage`      | a request fails, or a message is lost   | state_machine                  |
| state_machine    | `StateMessage`     | the request fails                       |                                |
| space            | `SpaceMessage`     | it is repeated, or a look is due anyway |                                |
| cluster_requests | `RequestsMessage`  | the asker gets `NotHere`, and retries   |                                |
| sequences        | `SequencesMessage` | the asker gets `NotHere`, and retries   |                                |
| counts_keeper    | `StoreCounts`      | it is about to store them anyway        |                                |
| notifier         | `WakeUp`           | it is about to wake anyway              |                                |
| sweeper          | `WakeUp`           | it is about to wake anyway              |                                |
| reaper           | `WakeUp`           | it is about to wake anyway              |                                |

sql_session runs the statements that rpc_front has taken, and gets its answers through the same inbox.
The locks are a part of rpc_front (`actors.rpc_front.lock_service`), but have an inbox of their own, which clients
cannot fill.

The last column only points down the table, so no two actors can wait for each other. Raft never waits for the disk: if
log_store or checkpointer is full, it keeps the message. A `Reply` always has room for its answer. Messages that must
not be lost use the reserve of an inbox; see `mailbox.Inbox`.

A message hands over whatever is mutable in it: the sender does not use it again. The exceptions are the `Reply` in a
request, which is answered at most once, `SubmitEach` and `GatheredControls`. When raft, locks or
state_machine ends, it answers its open requests and those in its inbox with an error.
Whoever asks another node has a time limit.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, TypeAlias

import trio

from mynode.actors.cluster_messages import ClusterMessage, RequestBody, Result
from mynode.actors.inbox import Forwarded, Reply
from mynode.actors.ports import PeerMessage, Refuse
from mynode.actors.rpc_front.connection import Connection
from mynode.actors.state_machine.room import Room
from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, NodeId, ProposalId, SessionId, Term
from mynode.base.limits import COUNTERS_IN_MEMORY, MAX_LOG_MARGIN_BYTES, MAX_PEERS, MAX_SESSIONS, PEER_INBOX_MESSAGES
from mynode.machine.machine import Machine, MachineStatus
from mynode.machine.outcomes import Outcome
from mynode.mvcc.view import ReadView
from mynode.raft.effects import InstallSnapshot, Load, LoadSnapshot, Offered, Persist, RaftStatus, StoreSnapshotChunk
from mynode.raft.events import (
    AllowFounding,
    Compacted,
    PeerIntroduced,
    SnapshotInstalled,
    SnapshotLoaded,
    SnapshotStored,
)
from mynode.raft.membership import Membership, MembershipChange
from mynode.raft.messages import Entry, Message, Proposal
from mynode.relation.counter_records import CounterRequest, ReturnNumbers
from mynode.session.api import SessionRequest, StatementRequest
from mynode.session.batch_messages import BatchAnswer, BatchAnswers, BatchRequests, Job
from mynode.sql.runtime.lock_questions import LockQuestion
from mynode.storage.raft_log import RaftLog
from mynode.transactions.effects import Lock
from mynode.transactions.lock_messages import Announce, Busy, LockAnswers, LockRequests, Release, TurnedAway

LOG_INBOX: Final = 1_024
PAGES_INBOX: Final = 64
SPACE_INBOX: Final = PEER_INBOX_MESSAGES
STATE_INBOX: Final = 2 * MAX_SESSIONS
FRONT_REQUESTS: Final = 2 * MAX_SESSIONS
BATCHER_INBOX: Final = 2 * MAX_SESSIONS
LOCKS_INBOX: Final = PEER_INBOX_MESSAGES
REQUESTS_INBOX: Final = 2 * MAX_PEERS * MAX_SESSIONS
SEQUENCES_INBOX: Final = MAX_PEERS * MAX_SESSIONS + COUNTERS_IN_MEMORY
RAFT_INBOX: Final = 2 * MAX_SESSIONS + PEER_INBOX_MESSAGES
RAFT_RESERVE: Final = MAX_SESSIONS + SEQUENCES_INBOX + 2 * LOG_INBOX + PAGES_INBOX + 256
"""For one `AbandonProposal` of each proposer, for `AdmitProposals`, and for the answers of log_store, checkpointer and
state_machine.
"""
SESSIONS_RESERVE: Final = 2 * RAFT_INBOX + 16 * MAX_SESSIONS
"""In the inboxes of rpc_front, batcher and locks: for the few messages that a session has on their way, and for what
raft passes on in two steps. These actors take their messages as soon as they have handled the previous ones.
"""


class WakeUp(Frozen):
    """A deadline of the actor has passed, or it has other work that no message brings."""


# --- to raft ---------------------------------------------------------------------------------------------------------


class ProposeAsk(Frozen):
    """A session proposes `command`. State_machine answers with its outcome, or raft with `TurnedAway`."""

    id: ProposalId
    command: bytes
    reply: Reply[Outcome | TurnedAway]
    clients: int = 1
    """How many clients of this node wait for it."""


class AbandonProposal(Frozen):
    """The session stops waiting for its proposal. Unless the outcome is on its way already, raft answers the proposal's
    `Reply` at once, with an error that says whether the command may still be applied."""

    id: ProposalId


class ReadAsk(Frozen):
    """A session needs a view that includes every write acknowledged so far on any node. State_machine answers."""

    reply: Reply[ReadView]


class FromPeer(Frozen):
    """Messages from another node. `refuse` closes its stream if they violate the protocol."""

    sender: NodeId
    messages: tuple[Message, ...]
    refuse: Refuse


class AdmitProposals(Frozen):
    """From locks: append these offered proposals, if this node still leads in `term`. Answered with `Appended`."""

    term: Term
    offered: Sequence[Offered]


class ProposalTurnedAway(Frozen):
    """From the gate of this node or another: stop repeating the proposal, and tell its proposer."""

    message: TurnedAway


class LinkBroken(Frozen):
    """The link to the peer broke: messages on their way may be lost."""

    peer: NodeId


class AddressesChanged(Frozen):
    """A peer has announced its address, so the members' addresses for clients may have changed."""


class PersistDone(Frozen):
    """From log_store: the `AppendPersists` that ends with this number is durable."""

    number: int


class LoadDone(Frozen):
    """From log_store: the entries for the `Load` with this generation."""

    generation: int
    first: LogIndex
    entries: tuple[Entry, ...]


class DiskFull(Frozen):
    """From log_store: the disk is full, so an append is waiting; or, if not `is_full`, there is space again.

    From space, with its `words` for operators: the node stores no more entries; or it does again.
    """

    is_full: bool
    words: str | None = None


class CheckpointDone(Frozen):
    """From checkpointer: the state up to `index` is durable. This node needs the log only after `log_needed_after`.

    Entries that no node is known to need are worth keeping while the log has at most `margin_bytes`.
    """

    index: LogIndex
    log_needed_after: LogIndex
    margin_bytes: int = MAX_LOG_MARGIN_BYTES


class Applied(Frozen):
    """From state_machine: the answer to an `ApplyEntries` with `tell`, once everything up to it is applied."""


class TickNow(Frozen):
    """From the ticker: `limits.TICK_MS` have passed. At most one waits in raft's inbox."""


class RaftStatusAsk(Frozen):
    """Answered with the status of the Raft core."""

    reply: Reply[RaftStatus]


class TransferAsk(Frozen):
    """Hand leadership to `to`, or to the best voter if None. Sent for an operator, or when this node is stopping.

    Answered with the new leader.
    """

    to: NodeId | None
    reply: Reply[NodeId]


class ChangeAsk(Frozen):
    """An operator changes the members. Answered with the new configuration once it is committed."""

    id: ProposalId
    change: MembershipChange
    reply: Reply[Membership]


RaftMessage: TypeAlias = (
    ProposeAsk
    | AbandonProposal
    | ReadAsk
    | FromPeer
    | AdmitProposals
    | ProposalTurnedAway
    | LinkBroken
    | PeerIntroduced
    | AllowFounding
    | AddressesChanged
    | PersistDone
    | LoadDone
    | DiskFull
    | CheckpointDone
    | Compacted
    | SnapshotLoaded
    | SnapshotStored
    | SnapshotInstalled
    | Applied
    | TickNow
    | RaftStatusAsk
    | TransferAsk
    | ChangeAsk
)
"""Some are events of the raft core: `Compacted` from log_store, and all answers of checkpointer."""


# --- to log_store ----------------------------------------------------------------------------------------------------


class AppendPersists(Frozen):
    """From raft: write these, at least one, with one fsync. Raft sends the next after `PersistDone` for this one."""

    persists: tuple[Persist, ...]


class LogStatus(Frozen):
    """The raft log on disk: its first and last index, and its size."""

    first_index: LogIndex
    last_index: LogIndex
    bytes: int
    is_disk_full: bool


class LogStatusAsk(Frozen):
    """Answered with the status of the raft log."""

    reply: Reply[LogStatus]


class CutLog(Frozen):
    """From raft: delete the entries before `first_wanted`, and more if the log is long.

    | entries before | are needed by                             | and are deleted                          |
    |----------------|-------------------------------------------|------------------------------------------|
    | `first_wanted` | nobody                                    | always                                   |
    | `first_needed` | perhaps a follower that is away           | while the log exceeds `margin_bytes`     |
    | `first_kept`   | a slow follower, but not this node        | if it exceeds `limits.MAX_LOG_BYTES`     |

    Answered with `Compacted` if anything was deleted. Only whole segments are deleted.
    """

    first_wanted: LogIndex
    first_kept: LogIndex
    first_needed: LogIndex = 0
    margin_bytes: int = MAX_LOG_MARGIN_BYTES


class FinishInstall(Frozen):
    """From checkpointer: call `finish`, which replaces the log by a snapshot, then set `done`."""

    finish: Callable[[RaftLog], object]
    done: trio.Event


LogMessage: TypeAlias = AppendPersists | Load | LogStatusAsk | CutLog | FinishInstall | WakeUp


# --- to checkpointer -------------------------------------------------------------------------------------------------


class LookAtPages(Frozen):
    """Ends the checkpointer's wait, because the disk is short of room."""


class WantCompaction(Frozen):
    """For VACUUM FULL: compact thoroughly once this version is applied, then publish the version."""

    version: LogIndex


PagesMessage: TypeAlias = LoadSnapshot | StoreSnapshotChunk | InstallSnapshot | LookAtPages | WantCompaction
"""The first three are effects of the raft core, answered with its events `SnapshotLoaded`, `SnapshotStored` and
`SnapshotInstalled`."""


# --- to space --------------------------------------------------------------------------------------------------------


class PeerRoom(Frozen):
    """A peer has sent its room, or has only shown that it is alive."""

    peer: NodeId
    room: Room | None = None


class LeftBehind(Frozen):
    """The node has refused entries or a snapshot for lack of room, for this reason; or, if None, has accepted some."""

    words: str | None


SpaceMessage: TypeAlias = PeerRoom | LeftBehind | WakeUp


# --- to state_machine ------------------------------------------------------------------------------------------------


class ApplyEntries(Frozen):
    """From raft: apply these entries in order. `replies` are their waiting proposers, by index. `tell` asks for an
    `Applied`."""

    entries: tuple[Entry, ...]
    replies: Mapping[LogIndex, Reply[Outcome | TurnedAway]]
    tell: bool = False


class OpenViews(Frozen):
    """Answer all replies with the newest view, once entry `at_least` is applied."""

    at_least: LogIndex
    replies: tuple[Reply[ReadView], ...]


class RefuseViews(Frozen):
    """From raft: answer all readers that wait for a newer state with this error, as that state will not come soon."""

    error: MyNodeError


class MachineStatusAsk(Frozen):
    """Answered with the status of the state machine."""

    reply: Reply[MachineStatus]


class ReplaceMachine(Frozen):
    """From checkpointer: a snapshot was installed. Continue with this machine, which uses it, and set `done`."""

    machine: Machine
    done: trio.Event


class Rebase(Frozen):
    """In a worker: continue with this machine, which has the same state on a newer checkpoint, and set `done`."""

    machine: Machine
    done: trio.Event


class BetweenEntries(Frozen):
    """From checkpointer: call `work` while no entry is partly applied, then set `done`. It may move records to other
    pages, but changes none."""

    work: Callable[[], None]
    done: trio.Event


StateMessage: TypeAlias = (
    ApplyEntries | OpenViews | RefuseViews | MachineStatusAsk | ReplaceMachine | Rebase | BetweenEntries
)


# --- to locks --------------------------------------------------------------------------------------------------------


class LockAsk(Frozen):
    """A session wants locks."""

    lock: Lock
    reply: Reply[ReadView | Busy]


class Unlock(Frozen):
    """A session's `HeldLocks.releases`."""

    releases: list[tuple[Release | Announce, bool]]


class Orphaned(Frozen):
    """A roaming session has ended here without releasing its locks. They stay for a while if it `may_move`."""

    pid: int
    may_move: bool


class LookAtLocks(Frozen):
    """From cluster_requests. The answer is `NotHere` unless this node has the cluster's lock table."""

    question: LockQuestion
    reply: Reply[Result]


class LocksFromPeer(Frozen):
    """A message of another node's lock client or lock manager."""

    sender: NodeId
    message: LockRequests | LockAnswers


class OfferProposals(Frozen):
    """From raft: these proposals wait at the gate."""

    offered: Sequence[Offered]


class Appended(Frozen):
    """From raft: of the last `AdmitProposals`, these are in the log. It ends at `last_index`."""

    term: Term
    proposals: Sequence[Proposal]
    last_index: LogIndex


class NewLeader(Frozen):
    """From raft: the term or its leader has changed.

    Attributes:
        last_index: the end of this node's log.
        silent: if this node leads, the leader whose silence has caused the election.
    """

    term: Term
    leader: NodeId | None
    last_index: LogIndex
    members: Sequence[NodeId]
    silent: NodeId | None


LocksMessage: TypeAlias = (
    LockAsk
    | Unlock
    | Orphaned
    | LookAtLocks
    | LocksFromPeer
    | OfferProposals
    | Appended
    | NewLeader
    | LinkBroken
    | PeerIntroduced
    | TickNow
    | WakeUp
    | Forwarded[Any]
)


# --- to batcher ------------------------------------------------------------------------------------------------------


class Jobs(Frozen):
    """From the rpc_front of this node or another. Answered with `BatchAnswers`."""

    sender: NodeId
    requests: BatchRequests


class SessionsWait(Frozen):
    """From locks: these sessions wait for a lock, so their COMMITs will not come soon."""

    sessions: Sequence[SessionId]


BatcherMessage: TypeAlias = Jobs | SessionsWait | WakeUp | Forwarded[Any]


# --- to cluster_requests ---------------------------------------------------------------------------------------------


class AskNode(Frozen):
    """Have this node or another carry out a request. Without `reply`, nobody wants the result."""

    node: NodeId
    body: RequestBody
    reply: Reply[Result] | None


class RequestsFromPeer(Frozen):
    """A request or a response of another node."""

    sender: NodeId
    message: ClusterMessage


class FoundSilent(Frozen):
    """These nodes have not answered in time. They are published as silent until they send something."""

    nodes: frozenset[NodeId]


RequestsMessage: TypeAlias = AskNode | RequestsFromPeer | FoundSilent | WakeUp | Forwarded[Result]


# --- to sequences ----------------------------------------------------------------------------------------------------


class SequenceAsk(Frozen):
    """From cluster_requests. The answer is `NotHere` unless this node leads."""

    request: CounterRequest
    reply: Reply[Result]


class ReleaseSequences(Frozen):
    """Before a planned change of leader: try to store the exact states, so that the sequences have no gaps."""

    done: trio.Event


SequencesMessage: TypeAlias = SequenceAsk | ReturnNumbers | ReleaseSequences


# --- to counts_keeper ------------------------------------------------------------------------------------------------


class StoreCounts(Frozen):
    """Before the node stops: write the counts of statements and tables."""

    done: trio.Event


# --- to other nodes --------------------------------------------------------------------------------------------------

PeerBatch: TypeAlias = tuple[PeerMessage, ...]
"""Messages to one peer, in order, that an actor sends at once."""


# --- to rpc_front ----------------------------------------------------------------------------------------------------


class Submit(Frozen):
    """Requests from a connection."""

    connection: Connection
    requests: Sequence[SessionRequest]


class SubmitEach(Frozen):
    """Statements of many connections. More may join until rpc_front empties the list."""

    statements: list[tuple[Connection, StatementRequest]]


class GatheredControls(Frozen):
    """Requests to cancel or close that found the inbox full. More may join until rpc_front empties the list."""

    connection: Connection
    requests: list[SessionRequest]


class EndSessions(Frozen):
    """The node is stopping: end each session after its transaction, or `at_once`. Then set `done`."""

    at_once: bool
    done: trio.Event


class Disconnect(Frozen):
    """The connection has ended, so its sessions end."""

    connection: Connection


class CarryJob(Frozen):
    """From a worker's front. The batcher knows one sequence of jobs from each node, so the core's front sends it."""

    job: Job
    reply: Reply[BatchAnswer]


class WakeSession(Frozen):
    """A deadline of this session has passed, or the node needs its memory."""

    connection: Connection
    session_id: SessionId


FrontMessage: TypeAlias = (
    Submit
    | SubmitEach
    | GatheredControls
    | EndSessions
    | Disconnect
    | CarryJob
    | WakeSession
    | BatchAnswers
    | NewLeader
    | LinkBroken
    | TickNow
    | WakeUp
    | Forwarded[Any]
)
