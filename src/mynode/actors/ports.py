"""The interfaces between a node's actors and its transports.

The actors implement `SessionPort`, `ClusterPort` and `PeerPort`, which a transport calls in the node's thread. The
transport implements `PeerTransport`, which peer_link calls. Nothing here depends on gRPC.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from dataclasses import asdict
from hashlib import blake2b
from typing import TYPE_CHECKING, Annotated, Protocol, TypeAlias

from msgspec import Meta

from mynode.actors.cluster_messages import ClusterMessage
from mynode.actors.state_machine.room import Room
from mynode.base.address import Address
from mynode.base.frozen import Frozen
from mynode.base.ids import Incarnation, LogIndex, NodeId, ProposalId, SessionId, Term
from mynode.base.measures import Measures
from mynode.base.security.roster import Roster
from mynode.base.versions import FORMAT
from mynode.loop.dispatcher import Dispatcher
from mynode.raft.effects import Role
from mynode.raft.membership import MembershipChange
from mynode.raft.messages import Message
from mynode.relation.roles import Roles
from mynode.session.api import ClientState, SessionRequest, StatementReply, StatementRequest
from mynode.session.batch_messages import BatchMessage
from mynode.session.signals import Signal
from mynode.transactions.lock_messages import LockMessage
lazy from mynode.mvcc.view import ReadView

if TYPE_CHECKING:
    from mynode.actors.rpc_front.logins import Caller, Logins
    from mynode.actors.rpc_front.relay import Relay


class NodeIdentity(Frozen):
    """A node's id and its cluster. Nodes refuse frames from other clusters, or for other nodes."""

    cluster_id: str
    node_id: NodeId

    @property
    def system_id(self) -> int:
        """The cluster's id as a number, which PostgreSQL calls the system identifier."""
        return int.from_bytes(blake2b(self.cluster_id.encode(), digest_size=8).digest()) >> 1


# --- SQL -------------------------------------------------------------------------------------------------------------


if TYPE_CHECKING:
    from mynode.server.replication.slot_client import SlotClient


class SessionConnection(Protocol):
    """A client's connection to its SQL sessions, at a node or through a proxy. No method waits.

    Attributes:
        pid: the process id of its newest session.
        waiting: the replies that have not been taken. Only read it.
        is_closed: whether no further reply will join them.
        on_news: called when either has changed.
        on_signal: if set, this announces signals for `take_signals`.
    """

    client: ClientState
    pid: int
    waiting: deque[StatementReply]
    is_closed: bool
    on_news: Callable[[], object]
    on_signal: Callable[[Signal], None] | None

    def run(self, request: StatementRequest) -> None:
        """Hand a statement to its session. A session may have at most `SESSION_INBOX` without a final reply."""

    def submit(self, requests: Sequence[SessionRequest]) -> None:
        """Hand any requests to their sessions, in order. A request over a limit gets an error reply."""

    def take(self) -> StatementReply:
        """Take the first of the `waiting` replies."""

    def take_signals(self) -> list[tuple[SessionId, Signal]]:
        """Take the waiting signals, in order."""

    def close(self) -> None:
        """The client has gone: close its sessions and cancel their statements. May be called twice."""


class ClientConnection(SessionConnection, Protocol):
    """A connection at a node, which carries any number of sessions."""

    def take_all(self) -> list[StatementReply]:
        """Take all waiting replies. Unless `on_signal` is set, the signals come first; see `Signal.replies`."""

    async def replies(self) -> list[StatementReply]:
        """Like `take_all`, but wait for one. The result is empty if the connection is closed."""


class Places(Protocol):
    """The limit for the clients of PostgreSQL's protocol, if several processes share it."""

    async def take_place(self) -> bool:
        """Whether the client may stay. It cannot be cancelled."""

    def leave_place(self) -> None:
        """A client that had a place has gone."""


class WorkerPort(Places, Protocol):
    """A node's workers, as its port sees them."""

    def hand_over(self, client: int) -> bool:
        """Whether a worker has taken the client with this descriptor. The caller still closes its own copy."""


class SessionSource(Protocol):
    """Where a client of PostgreSQL's protocol gets its session: at a node, or through a proxy."""

    @property
    def dispatcher(self) -> Dispatcher:
        """Whoever submits in a block of this dispatcher needs no task switch for it."""

    def connect(self, user: str) -> SessionConnection:
        """Open the connection of an authenticated user."""

    def is_superuser(self, role: str) -> bool:
        """Whether the session's current role, which has this name, is a superuser."""


class SessionPort(SessionSource, Protocol):
    """Accepts clients; implemented by `server.sessions.entrance`."""

    @property
    def slots(self) -> SlotClient:
        """The replication slots, for the clients that stream from them."""

    def known_roles(self) -> Roles:
        """All roles by name, as this node knows them."""

    async def fresh_roles(self) -> Roles:
        """All roles with every acknowledged change. Without a quorum, this waits or raises a `MyNodeError`."""

    async def cancel_elsewhere(self, pid: int, secret: int) -> None:
        """Have the other node that has this session cancel its statement, if the secret is right.

        Once this returns, no later statement can be cancelled by it.
        """

    def relay(self, logins: Logins, caller: Caller, user: str | None) -> Relay:
        """Open a stream of roaming sessions for this user, or for a proxy if that is None. Raises like `connect`."""

    def connect(self, user: str) -> ClientConnection:
        """Open a client connection for an authenticated user.

        Raises:
            NodeBusyError: a limit is reached.
            ShuttingDownError: the node is stopping.
            NoQuorumError: the node is still joining the cluster, and may be far behind.
        """


# --- status ----------------------------------------------------------------------------------------------------------


class PeerStatus(Frozen):
    """What a node knows about another node. Only a leader knows `match_index`, `lag_entries` and `state`."""

    node_id: NodeId
    address: Address
    match_index: LogIndex
    lag_entries: int
    """How many entries of the leader's log the peer has not acknowledged."""
    state: str
    """How the leader sends to it (`probe`, `replicate`, `snapshot`), or empty."""
    last_heard_ms: int | None
    """Time since its last message. A follower knows this only for the leader; otherwise None."""
    is_replica: bool = False


class MemberStatus(Frozen):
    """A member of the cluster, as a node sees it."""

    node_id: NodeId
    address: str
    """`host:port`"""
    is_voter: bool
    """False for a learner or a replica, which receives the log but does not count in majorities."""
    is_leader: bool
    lag_entries: int | None
    """How many entries of the leader's log it has not acknowledged; None unless the leader answers."""
    is_replica: bool = False


class WorkerStatus(Frozen):
    """One of a node's SQL workers. `pid` is that of its process; 0 while it starts."""

    number: int
    restarts: int
    pid: int = 0
    is_ready: bool = False
    sessions: int = 0
    load_percent: int = 0


class TrialStatus(Frozen):
    """The trial of an upgrade (`mvcc.trial`). Its time runs only while no member is older or silent."""

    remaining_ms: int
    older_nodes: tuple[NodeId, ...] = ()
    silent_nodes: tuple[NodeId, ...] = ()
    waiting_features: tuple[str, ...] = ()
    """What cannot be used until it has ended; see `mvcc.cluster_version.Feature`."""


class Members(Frozen):
    """The cluster's members, and the ids of removed nodes, which are never reused."""

    members: tuple[MemberStatus, ...]
    removed: tuple[NodeId, ...]
    cluster_id: str


class NodeStatus(Frozen):
    """One node as it sees itself and its cluster."""

    node_id: NodeId
    cluster_id: str
    version: str
    """The program's version."""
    role: Role
    term: Term
    leader_id: NodeId | None
    leader_address: Address | None
    commit_index: LogIndex
    applied_index: LogIndex
    first_log_index: LogIndex
    last_log_index: LogIndex
    log_bytes: int
    tree_records: int
    sessions: int
    uptime_ms: int
    peers: tuple[PeerStatus, ...]
    disk_full: bool = False
    """The node accepts no writes until there is space. Reads work if they need nothing newer than the node has."""
    troubles: tuple[str, ...] = ()
    """A sentence for each problem of the node; see `actors.health`."""
    durable_index: LogIndex = 0
    """The newest log entry that is safe on the node's disk."""
    warnings: tuple[str, ...] = ()
    """A sentence for each thing that needs an operator soon. Unlike `troubles`, these leave the node ready."""
    backup_age_ms: int | None = None
    """Since the oldest commit that the continuous backup cannot restore; 0 if it has all. None without one."""
    standbys: tuple[NodeId, ...] = ()
    """The replicas that become voters when they are needed; see `server.membership.voters`."""
    data_bytes: int = 0
    """The size of the page file."""
    spare_bytes: int | None = None
    """By how much the data can still grow on this node's disk; None if that is not known."""
    refuses_writes: bool = False
    """A majority of the disks has only its reserve left."""
    workers: tuple[WorkerStatus, ...] = ()
    format: int = 0
    """The format that the cluster writes (`base.versions`); 0 from a node of 0.5.0."""
    trial: TrialStatus | None = None
    """None unless an upgrade is on trial."""

    def fields(self) -> dict[str, object]:
        """The status as JSON fields."""
        return {
            **{name: getattr(self, name) for name in self.__struct_fields__},
            "role": self.role.value,
            "workers": list(map(asdict, self.workers)),
            "trial": None if self.trial is None else asdict(self.trial),
            "leader_address": None if self.leader_address is None else str(self.leader_address),
            "peers": [
                {name: getattr(peer, name) for name in peer.__struct_fields__} | {"address": str(peer.address)}
                for peer in self.peers
            ],
        }


SentMessages: TypeAlias = Counter[tuple[NodeId, str]]
"""The number of sent messages, by receiver and message class."""


class Applicant(Frozen):
    """A machine that wants to join, with the secret of its join token."""

    secret: bytes
    public_key: bytes
    address: str
    is_replica: bool = False


class RosterPort(Protocol):
    """Changes the roster of a cluster that `mynode init` has made.

    All methods raise `OperationRefusedError` in another cluster, and the errors of `ClusterPort.change_members`. After
    `NotYetError`, the same call may succeed.
    """

    async def invite(self, secret: bytes) -> Roster:
        """Let one machine with this secret join within an hour."""

    async def admit(self, applicant: Applicant) -> tuple[NodeId, Roster]:
        """Give the machine an id and the secrets. It soon becomes a member. Raises `NotProvenError`."""

    async def rotate(self, backup_key: bytes, store: Mapping[str, str]) -> str:
        """Replace all secrets, and these options of the store. Returns the backup's new URL, if there is one.

        With the present key, it only completes the call that has brought that key.
        """


class ClusterPort(Protocol):
    """Accepts the requests of operators; implemented by the node."""

    @property
    def roster(self) -> RosterPort:
        """For machines that join."""

    @property
    def troubles(self) -> tuple[str, ...]:
        """As in `NodeStatus`, but without waiting: for health checks."""

    @property
    def measures(self) -> Measures:
        """What the node counts for `/metrics`."""

    async def status(self) -> NodeStatus:
        """The node's status; raises `ShuttingDownError`."""

    def counting(self, sent: SentMessages) -> AbstractContextManager[None]:
        """Count the messages to other nodes during the block."""

    async def copy_state(self) -> tuple[ReadView, int]:
        """The newest state, which includes every acknowledged write, and the cluster's time in ms since 1970.

        Raises:
            NoQuorumError: there is no leader.
            ShuttingDownError: the node is stopping, or too busy.
        """

    def key_of_backup_files(self, view: ReadView) -> bytes | None:
        """The key with which a backup of this view is to be encrypted, if any. Raises `ConfigError`."""

    async def transfer_leadership(self, to: NodeId | None) -> NodeId:
        """Hand leadership over and return the id of the new leader. None chooses the most up-to-date voter.

        Raises:
            NotLeaderError: this node does not lead.
            OperationRefusedError: `to` cannot take over; this node still leads.
            NoQuorumError: leadership was handed over, but no new leader is known yet.
            ShuttingDownError: the node is stopping, or too busy.
        """

    async def finish_upgrade(self) -> bool:
        """End the trial of an upgrade. Returns False if there is none.

        Raises:
            PrerequisiteStateError: a member runs an older release.
            NotYetError: a member is silent, or has not confirmed the end.
            OutcomeUnknownError: the trial has not ended in time, and still may.
            NoQuorumError: there is no leader.
        """

    async def members(self) -> Members:
        """The members, as far as this node knows; raises `ShuttingDownError`."""

    async def change_members(self, change: MembershipChange) -> None:
        """Change the members, and return once the change is committed. A leader that is to be removed hands over.

        Raises:
            NotLeaderError: this node does not lead, or has just handed over.
            OperationRefusedError: the cluster does not allow the change; nothing was done.
            OutcomeUnknownError: the change was not committed in time, and may still be.
            ShuttingDownError: the node is stopping, or too busy.
        """


# --- other nodes -----------------------------------------------------------------------------------------------------


class ClockReading(Frozen):
    """The time on the sender's clock, in ms since 1970; see `base.cluster_clock`."""

    time_ms: int


class Testimony(Frozen, tag=70):
    """How many committed entries the sender has stored, and the most that the receiver has ever told it of.

    New in format 4; see `server.membership.witness`.
    """

    stored: Annotated[int, Meta(ge=0, le=2**63 - 1)]
    seen: Annotated[int, Meta(ge=0, le=2**63 - 1)]


class TraceRequest(Frozen):
    """Asks what the receiver has noted about these traced proposals; see `actors.tracer`."""

    proposals: tuple[ProposalId, ...]


class TraceResponse(Frozen):
    """The notes: proposals, points (`session.tracing.Point`), and times in µs since 1970."""

    notes: tuple[tuple[ProposalId, int, int], ...]


TraceMessage: TypeAlias = TraceRequest | TraceResponse

PeerMessage: TypeAlias = (
    Message | LockMessage | BatchMessage | TraceMessage | ClockReading | Room | Testimony | ClusterMessage
)
"""All messages between nodes: Raft, locks, batches, traces, the cluster clock, disk space and cluster requests."""
Refuse: TypeAlias = Callable[[str], None]
"""Closes the stream on which a message arrived, for the given reason."""


class Hello(Frozen):
    """The beginning of a stream between two nodes.

    Attributes:
        sender: the sender's incarnation.
        receiver: the incarnation that the sender expects the receiver to have. Either is empty if unknown.
        format: the newest format that the sender reads (`base.versions`).
        rules: the sender's versions of `values.rules`. None for a sender in this process.
    """

    sender: Incarnation
    receiver: Incarnation
    format: int = FORMAT
    rules: Mapping[str, str] | None = None


class PeerPort(Protocol):
    """Accepts messages from other nodes; implemented by the node."""

    def receive(self, sender: NodeId, messages: tuple[PeerMessage, ...], refuse: Refuse) -> None:
        """Hand messages to the actors. Never waits: if an inbox is full, they are dropped, which Raft tolerates.

        If a message turns out to violate the protocol, `refuse` is called to close the stream.
        """

    def greet(self, sender: NodeId, address: Address | None, hello: Hello) -> None:
        """The node `sender` opens a stream, and can be reached at `address`.

        Raises:
            WrongIncarnationError: the cluster knows `sender` with another data directory.
            ShuttingDownError: `sender`, a member, knows this node with another data directory, so this node stops.
            ProtocolViolationError: the same, but `sender` is not a member, so it is not believed; or the release of
                `sender` is too old.
        """

    def hung_up(self, sender: NodeId) -> None:
        """The stream of node `sender` has ended, perhaps because its process died."""

    def is_known_otherwise(self, peer: NodeId, incarnation: Incarnation) -> bool:
        """Whether the configuration has another incarnation for this peer, so that its messages must be ignored."""


class PeerStream(Protocol):
    """An open stream to one other node."""

    def send_nowait(self, messages: Sequence[PeerMessage]) -> bool:
        """Send messages in one frame if that needs no waiting. Otherwise send nothing, and return False."""

    async def send(self, messages: Sequence[PeerMessage]) -> None:
        """Send messages in one frame. Waits while the peer reads too slowly.

        Raises:
            ConnectionFailedError: the link broke; messages sent earlier may be lost too.
        """


class PeerTransport(Protocol):
    """Opens streams to other nodes."""

    def connect(
        self, peer: NodeId, address: Address, incarnation: Incarnation
    ) -> AbstractAsyncContextManager[PeerStream]:
        """A stream to the node `peer` at `address`, open during the block. `incarnation` is the peer's, if known.

        Raises, on entry:
            ConnectionFailedError: the peer cannot be reached.
            NodeRefusedError: the peer refuses this node.
            WrongIncarnationError: the peer knows this node with another data directory.
        """
