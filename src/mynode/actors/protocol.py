"""The map of a node: every actor, the messages in its inbox, their senders, and what happens if the inbox is full.

| actor          | messages         | senders                               | capacity         | when full           |
|----------------|------------------|---------------------------------------|------------------|---------------------|
| rpc_front      | `FrontMessage`   | connections, sql_session, batcher,    | `FRONT_REQUESTS` | statements refused  |
|                |                  | raft, peers, and answers to its asks  |                  |                     |
| sql_session ×n | `RunAlone`       | rpc_front                             | one              | never               |
| batcher        | `BatcherMessage` | rpc_front, locks, peers, its asks     | `BATCHER_INBOX`  | jobs run alone      |
| locks          | `LocksMessage`   | rpc_front, sql_session, raft, peers   | `PEER_INBOX_…`   | peers' ones dropped |
| raft           | `RaftMessage`    | rpc_front, sql_session, batcher,      | `RAFT_INBOX`     | asks refused, the   |
|                |                  | locks, peers, log_store, ticker,      |                  | rest dropped        |
|                |                  | state_machine, checkpointer           |                  |                     |
| log_store      | `LogMessage`     | raft, services, checkpointer          | `LOG_INBOX`      | offered again later |
| checkpointer   | `PagesMessage`   | raft                                  | `PAGES_INBOX`    | offered again later |
| state_machine  | `StateMessage`   | raft, sql_session, locks, rpc_front,  | `STATE_INBOX`    | the sender waits,   |
|                |                  | checkpointer                          |                  | or is refused       |
| peer_link ×n   | `PeerBatch`      | raft, locks, batcher, rpc_front,      | `PEER_OUTBOX_…`  | dropped             |
|                |                  | errands, timekeeper                   |                  |                     |
| errands        | errands, results | sql_session, numbers, peers           | two a session    | asked again later   |
| numbers        | `NumberMessage`  | errands                               | one a session    | asked again later   |
| switchboard    | `Diverted`       | rpc_front, sql_session                | two a session    | never               |
| formats        | nothing          |                                       |                  |                     |
| timekeeper     | nothing          |                                       |                  |                     |
| sweeper        | nothing          |                                       |                  |                     |

Senders may wait for a full inbox only along these arrows, so no two actors can wait for each other: checkpointer →
log_store, and sql_session or raft → state_machine. In the other direction nothing waits. A `Reply` always has room for
its answer, and raft never waits for the disk: if log_store or checkpointer is full, raft keeps the message and tries
again at its next turn. So raft always reads its inbox soon. `RAFT_RESERVED` slots of that inbox are reserved for
messages that must not be refused. For rpc_front and locks, the capacity counts only for what comes from outside the
node; the node's own messages are few for each session, and always fit.

A message hands over whatever is mutable in it: the sender does not use it again. The exceptions are the `Reply` in a
request, which is answered once, and the `Interruption` of a statement. Every request is answered exactly once,
even at shutdown: an actor that ends answers its open requests and those in its inbox with `ShuttingDownError`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, TypeAlias

import trio

from mynode.actors.plumbing.connection import Connection
from mynode.actors.plumbing.errand_messages import Result
from mynode.actors.plumbing.mailbox import Forwarded, Reply
from mynode.actors.plumbing.ports import PeerMessage, Refuse
from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, NodeId, ProposalId, SessionId, Term
from mynode.base.limits import MAX_LOG_MARGIN_BYTES, MAX_SESSIONS, PEER_INBOX_MESSAGES
from mynode.machine.machine import Machine, MachineStatus
from mynode.machine.outcomes import Outcome
from mynode.mvcc.view import ReadView
from mynode.raft.effects import InstallSnapshot, Load, LoadSnapshot, Offered, Persist, RaftStatus, StoreSnapshotChunk
from mynode.raft.events import Compacted, PeerIntroduced, SnapshotInstalled, SnapshotLoaded, SnapshotStored
from mynode.raft.membership import Membership, MembershipChange
from mynode.raft.messages import Entry, Message, Proposal
from mynode.session.api import SessionRequest, StatementRequest
from mynode.session.batch_messages import BatchAnswers, BatchRequests
from mynode.sql.functions.lock_questions import LockQuestion
from mynode.storage.raft_log import RaftLog
from mynode.transactions.effects import Lock
from mynode.transactions.lock_messages import Announce, Busy, LockAnswers, LockRequests, Release, TurnedAway

if TYPE_CHECKING:
    from mynode.actors.plumbing.open_session import Interruption, OpenSession

LOG_INBOX: Final = 1_024
PAGES_INBOX: Final = 64
STATE_INBOX: Final = 2 * MAX_SESSIONS
FRONT_REQUESTS: Final = 2 * MAX_SESSIONS
BATCHER_INBOX: Final = 2 * MAX_SESSIONS
RAFT_RESERVED: Final = MAX_SESSIONS + 2 * LOG_INBOX + PAGES_INBOX + 256
"""Slots in raft's inbox for one `AbandonProposal` of each session and of the batcher, for `AdmitProposals`, and for the
answers of log_store, checkpointer and state_machine.
"""
RAFT_INBOX: Final = 2 * MAX_SESSIONS + PEER_INBOX_MESSAGES + RAFT_RESERVED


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
    """A session needs a view that includes every write acknowledged so far on any node. State_machine answers.

    Attributes:
        meanwhile: raft calls it with the newest view once the request has left, if that view is likely to be fresh.
    """

    reply: Reply[ReadView]
    meanwhile: Callable[[ReadView], None] | None = None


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


LogMessage: TypeAlias = AppendPersists | Load | LogStatusAsk | CutLog | FinishInstall


# --- to checkpointer -------------------------------------------------------------------------------------------------


class LookAtPages(Frozen):
    """Ends the checkpointer's wait, because a compaction is wanted. It is dropped if the inbox is full."""


PagesMessage: TypeAlias = LoadSnapshot | StoreSnapshotChunk | InstallSnapshot | LookAtPages
"""The first three are effects of the raft core, answered with its events `SnapshotLoaded`, `SnapshotStored` and
`SnapshotInstalled`."""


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


class BetweenEntries(Frozen):
    """From checkpointer: call `work` while no entry is partly applied, then set `done`. It may move records to other
    pages, but changes none."""

    work: Callable[[], None]
    done: trio.Event


StateMessage: TypeAlias = ApplyEntries | OpenViews | RefuseViews | MachineStatusAsk | ReplaceMachine | BetweenEntries


# --- to locks --------------------------------------------------------------------------------------------------------


class LockAsk(Frozen):
    """A session wants locks."""

    lock: Lock
    reply: Reply[ReadView | Busy]


class Unlock(Frozen):
    """A session's `HeldLocks.releases`."""

    releases: list[tuple[Release | Announce, bool]]


class LookAtLocks(Frozen):
    """From errands. The answer is `NotHere` unless this node has the cluster's lock table."""

    question: LockQuestion
    answer: Callable[[Result], object]


class LocksFromPeer(Frozen):
    """A message of another node's lock client or lock manager."""

    sender: NodeId
    message: LockRequests | LockAnswers


class OfferProposals(Frozen):
    """From raft: these proposals wait at the gate."""

    offered: Sequence[Offered]


class Appended(Frozen):
    """From raft: of the last `AdmitProposals`, or past a `ClearGate`, these are in the log. It ends at `last_index`."""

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


class WakeUp(Frozen):
    """A deadline of the actor has passed."""


LocksMessage: TypeAlias = (
    LockAsk
    | Unlock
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


# --- to sql_session --------------------------------------------------------------------------------------------------


class RunAlone(Frozen):
    """From rpc_front: take the session, run this statement, and answer with `SessionBack`, which repeats `slot`."""

    session: OpenSession
    request: StatementRequest
    interruption: Interruption
    slot: object


# --- to peer_link ----------------------------------------------------------------------------------------------------

PeerBatch: TypeAlias = tuple[PeerMessage, ...]
"""Messages to one peer, in order, that an actor sends at once."""


# --- to rpc_front ----------------------------------------------------------------------------------------------------


class Submit(Frozen):
    """Requests from a connection."""

    connection: Connection
    requests: Sequence[SessionRequest]


class SubmitEach(Frozen):
    """One statement from each of many connections."""

    statements: Sequence[tuple[Connection, StatementRequest]]


class Disconnect(Frozen):
    """The connection has ended, so its sessions end."""

    connection: Connection


class SessionBack(Frozen):
    """From sql_session: the statement has its final reply."""

    session: OpenSession
    slot: object


class WakeSession(Frozen):
    """A deadline of this session has passed, or the node needs its memory."""

    connection: Connection
    session_id: SessionId


class RunEarly(Frozen):
    """These short statements can run on this view while they wait for the answer to `fresh`."""

    statements: list[Any]
    fresh: Reply[ReadView]
    view: ReadView


FrontMessage: TypeAlias = (
    Submit
    | RunEarly
    | SubmitEach
    | Disconnect
    | SessionBack
    | WakeSession
    | BatchAnswers
    | NewLeader
    | LinkBroken
    | WakeUp
    | Forwarded[Any]
)
