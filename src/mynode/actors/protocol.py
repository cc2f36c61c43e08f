"""The map of a node: every actor, the messages in its inbox, their senders, and what happens if the inbox is full.

| actor          | messages         | senders                        | capacity               | when full           |
|----------------|------------------|--------------------------------|------------------------|---------------------|
| rpc_front      | `FrontMessage`   | services (rpc/), embedded      | `FRONT_INBOX`          | the request refused |
| sql_session ×n | `SessionRequest` | rpc_front, services            | `limits.SESSION_INBOX` | the request refused |
| groups         | `Ticket`         | sql_session                    | `limits.MAX_SESSIONS`  | it runs alone       |
| raft           | `RaftMessage`    | sql_session, hot_lane, peers,  | `RAFT_INBOX`           | asks refused, the   |
|                |                  | log_store, state_machine,      |                        | rest dropped        |
|                |                  | checkpointer, peer_link,       |                        |                     |
|                |                  | ticker                         |                        |                     |
| log_store      | `LogMessage`     | raft, services, checkpointer   | `LOG_INBOX`            | offered again later |
| checkpointer   | `PagesMessage`   | raft                           | `PAGES_INBOX`          | offered again later |
| state_machine  | `StateMessage`   | raft, sql_session, hot_lane,   | `STATE_INBOX`          | the sender waits    |
|                |                  | rpc_front, checkpointer        |                        |                     |
| lane_router    | `RouterMessage`  | sql_session, services (peers)  | `ROUTER_INBOX`         | refused or dropped  |
| hot_lane       | `LaneTask`       | lane_router                    | `LANE_INBOX`           | refused             |
| peer_link ×n   | `PeerBatch`      | raft, lane_router, hot_lane,   | `PEER_OUTBOX_MESSAGES` | dropped             |
|                |                  | timekeeper                     |                        |                     |
| errands        | errands, results | sql_session, services (peers), | two for each session   | asked again later   |
|                |                  | numbers                        | of the cluster         |                     |
| numbers        | `NumberMessage`  | errands                        | one for each           | asked again later   |
| formats        | nothing          |                                |                        |                     |
| timekeeper     | nothing          |                                |                        |                     |
| sweeper        | nothing          |                                |                        |                     |

Senders may wait for a full inbox only along these arrows, so no two actors can wait for each other: checkpointer →
log_store, sql_session, hot_lane → raft → state_machine. In the other direction nothing waits. A `Reply` always has room
for its answer, and raft never waits for the disk: if log_store or checkpointer is full, raft keeps the message and
tries again at its next turn. So raft always reads its inbox soon. `RAFT_RESERVED` slots of that inbox are reserved for
messages that must not be refused.

Messages are immutable, except that the `Reply` in a request is answered once. Every request is answered exactly once,
even at shutdown: an actor that ends answers its open requests and those in its inbox with `ShuttingDownError`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, Protocol, TypeAlias

import trio
from msgspec import Struct

from mynode.actors.mailbox import Reply
from mynode.actors.ports import PeerMessage, PrecedenceMessage, Refuse
from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, NodeId, ProposalId, SessionId, Version
from mynode.base.limits import MAX_GROUPS, MAX_SESSIONS, PEER_INBOX_MESSAGES
from mynode.machine.machine import Machine, MachineStatus
from mynode.machine.outcomes import Outcome
from mynode.mvcc.keyspace import Areas
from mynode.mvcc.view import ReadView
from mynode.raft.effects import InstallSnapshot, Load, LoadSnapshot, Persist, RaftStatus, StoreSnapshotChunk
from mynode.raft.events import Compacted, PeerIntroduced, SnapshotInstalled, SnapshotLoaded, SnapshotStored
from mynode.raft.membership import Membership, MembershipChange
from mynode.raft.messages import Entry, Message
from mynode.session.api import KnownMembers, SessionRequest, StatementReply, StatementRequest
from mynode.session.claims_api import ClaimMessage, ClaimRequest, ClaimResponse
from mynode.session.lane_api import LaneAnswer, LaneMessage
from mynode.session.session import Session
from mynode.session.short import Way
from mynode.session.signals import Signal
from mynode.session.statistics import StatementCounts
from mynode.session.steps import WriteResult
from mynode.storage.raft_log import RaftLog

LOG_INBOX: Final = 1_024
PAGES_INBOX: Final = 64
STATE_INBOX: Final = 2 * MAX_SESSIONS
FRONT_INBOX: Final = 1_024
ROUTER_INBOX: Final = 2 * MAX_SESSIONS
LANE_INBOX: Final = MAX_SESSIONS
RAFT_RESERVED: Final = MAX_SESSIONS + MAX_GROUPS + 2 * LOG_INBOX + PAGES_INBOX + 16
"""Slots in raft's inbox for one `AbandonProposal` of each session, each group and the lane, and for the answers of
log_store, checkpointer and state_machine.
"""
RAFT_INBOX: Final = 2 * MAX_SESSIONS + PEER_INBOX_MESSAGES + RAFT_RESERVED


# --- to raft ---------------------------------------------------------------------------------------------------------


class ProposeAsk(Frozen):
    """A session proposes `command`. State_machine answers with its outcome."""

    id: ProposalId
    command: bytes
    reply: Reply[Outcome]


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


class PrecedenceAsk(Frozen):
    """A transaction that failed validation asks for precedence in these areas, for the proposal with this id.

    When it has precedence, the answer is the log's last index, which the transaction's view must include; 0 refuses it.
    A request without areas has no reply, and gives up precedence. See `actors.precedence`.
    """

    proposal: ProposalId
    areas: Areas
    reply: Reply[LogIndex] | None


class PrecedenceFromPeer(Frozen):
    """A message about precedence from another node."""

    sender: NodeId
    message: PrecedenceMessage


class ClaimAsk(Frozen):
    """Claim rows for a transaction; answered when it has them or cannot get them. Without `reply`, release them."""

    request: ClaimRequest
    reply: Reply[ClaimResponse] | None


class ClaimFromPeer(Frozen):
    """Another node's message about claims."""

    sender: NodeId
    message: ClaimMessage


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
    """From log_store: the disk is full, so an append is waiting; or, if not `is_full`, there is space again."""

    is_full: bool


class CheckpointDone(Frozen):
    """From checkpointer: the state up to `index` is durable. This node needs the log only after `log_needed_after`."""

    index: LogIndex
    log_needed_after: LogIndex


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
    | PrecedenceAsk
    | PrecedenceFromPeer
    | ClaimAsk
    | ClaimFromPeer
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
    """From raft: delete entries before `first_wanted` or, if the log exceeds `limits.MAX_LOG_BYTES`, before
    `first_kept`.

    Answered with `Compacted` if anything was deleted. Only whole segments are deleted.
    """

    first_wanted: LogIndex
    first_kept: LogIndex


class FinishInstall(Frozen):
    """From checkpointer: call `finish`, which replaces the log by a snapshot, then set `done`."""

    finish: Callable[[RaftLog], object]
    done: trio.Event


LogMessage: TypeAlias = AppendPersists | Load | LogStatusAsk | CutLog | FinishInstall


# --- to checkpointer -------------------------------------------------------------------------------------------------

PagesMessage: TypeAlias = LoadSnapshot | StoreSnapshotChunk | InstallSnapshot
"""Effects of the raft core, answered with its events `SnapshotLoaded`, `SnapshotStored` and `SnapshotInstalled`."""


# --- to state_machine ------------------------------------------------------------------------------------------------


class ApplyEntries(Frozen):
    """From raft: apply these entries in order. `replies` are their waiting proposers, by index. `tell` asks for an
    `Applied`."""

    entries: tuple[Entry, ...]
    replies: Mapping[LogIndex, Reply[Outcome]]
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


class BeginCheckpoint(Frozen):
    """From checkpointer: call `begin` while no entry is partly applied, then set `done`."""

    begin: Callable[[], None]
    done: trio.Event


StateMessage: TypeAlias = ApplyEntries | OpenViews | RefuseViews | MachineStatusAsk | ReplaceMachine | BeginCheckpoint


# --- to lane_router and hot_lane -------------------------------------------------------------------------------------


class LaneAsk(Frozen):
    """A session wants its statement to run in the hot lane on the leader's node. It waits for a limited time."""

    request: StatementRequest
    reply: Reply[LaneAnswer]


class LaneFromPeer(Frozen):
    """Messages from another node about hot lanes: statements for this node's lane, or answers from that node's."""

    sender: NodeId
    messages: tuple[LaneMessage, ...]


RouterMessage: TypeAlias = LaneAsk | LaneFromPeer


class PeerAsk(Frozen):
    """The request with this number from another node, which waits for an answer."""

    peer: NodeId
    number: int


class LaneTask(Frozen):
    """From lane_router: run this statement, and answer `asker`."""

    request: StatementRequest
    asker: Reply[LaneAnswer] | PeerAsk


# --- to peer_link ----------------------------------------------------------------------------------------------------

PeerBatch: TypeAlias = tuple[PeerMessage, ...]
"""Messages to one peer, in order, that an actor sends at once."""


# --- to rpc_front ----------------------------------------------------------------------------------------------------


class Connection(Protocol):
    """A client connection, as the node's sessions use it."""

    user_id: int | None
    """See `Identity.login_id`."""

    client_host: str
    """The client's IP address, or empty."""

    pid: int
    """The process id of its newest session."""

    overflow: list[StatementReply]
    """Replies from `post` that wait because the client reads too slowly."""

    @property
    def user(self) -> str:
        """The authenticated user."""

    async def put(self, reply: StatementReply) -> None:
        """Queue a reply; waits while the client does not read. `more`: another reply follows soon."""

    def post(self, reply: StatementReply) -> None:
        """Queue a final reply without waiting. Its statement must have begun while `overflow` was empty."""

    def refuse(self, request: SessionRequest, error: MyNodeError) -> None:
        """Answer a statement with an error, without passing it to a session."""

    def signal(self, session_id: SessionId, signal: Signal) -> bool:
        """Queue a session's signal, unless it has notifications and too many wait. Returns whether it was queued."""

    def tell(self, members: KnownMembers) -> None:
        """Tell the client about the cluster's members."""

    def shut(self) -> None:
        """Accept no more replies."""


class TicketOwner(Protocol):
    """The session of a `Ticket`. Each method closes the ticket, and does nothing if it is closed already."""

    def finish(self, ticket: Ticket, result: WriteResult, version: Version, now: float) -> None:
        """The statement has succeeded. `now` is Trio's time."""

    def fail(self, ticket: Ticket, error: MyNodeError) -> None:
        """The group got no view or no outcome, or a COMMIT has lost a conflict."""

    def open(self, ticket: Ticket, view: ReadView) -> None:
        """Run the first statement of a transaction on this fresh view."""

    def take_back(self, ticket: Ticket) -> None:
        """The statement was certainly not executed, and the session must run it."""


class Ticket(Struct):
    """A statement that may run in a group.

    Attributes:
        started: when it arrived, by Trio's clock.
        is_open: whether its session still waits for the group.
        may_commit: whether its writes are in the group's transaction.
    """

    owner: TicketOwner
    session: Session
    request: StatementRequest
    counts: StatementCounts
    way: Way
    started: float
    is_open: bool = True
    may_commit: bool = False


class Submit(Frozen):
    """Requests from a connection, the first of which opens a session."""

    connection: Connection
    requests: tuple[SessionRequest, ...]


class Disconnect(Frozen):
    """Wakes rpc_front to close the sessions of the connections that are listed as ended.

    May be dropped if the inbox is full, because then rpc_front wakes anyway.
    """


FrontMessage: TypeAlias = Submit | Disconnect
