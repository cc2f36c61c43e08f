"""Creates a node's actors, connects their inboxes, and starts and stops them.

`Node` contains no transport, so that a node in a cluster, an embedded node and the tests run the same actors.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property, partial
from sys import maxsize
from typing import Final

import structlog
import trio

from mynode.actors.auxiliary.analyzer import AnalyzerActor
from mynode.actors.auxiliary.batcher import BatcherActor
from mynode.actors.auxiliary.checkpointer import CheckpointerActor
from mynode.actors.auxiliary.collector import CollectorActor
from mynode.actors.auxiliary.errands import ErrandsActor
from mynode.actors.auxiliary.locks import LocksActor
from mynode.actors.auxiliary.space import SpaceActor
from mynode.actors.auxiliary.sweeper import SweeperActor
from mynode.actors.auxiliary.timekeeper import TimekeeperActor
from mynode.actors.auxiliary.tracer import Tracer
from mynode.actors.auxiliary.upgrader import UpgraderActor
from mynode.actors.auxiliary.witness import WitnessActor
from mynode.actors.log_store import LogStoreActor
from mynode.actors.plumbing.alarms import Alarms
from mynode.actors.plumbing.clear_gate import ClearGate
from mynode.actors.plumbing.commit_delay import Load
from mynode.actors.plumbing.connection import Connection
from mynode.actors.plumbing.errand_messages import ErrandRequest, ErrandResponse
from mynode.actors.plumbing.health import Health
from mynode.actors.plumbing.links import PeerLinks
from mynode.actors.plumbing.mailbox import Inbox, Reply
from mynode.actors.plumbing.newest_view import NewestView
from mynode.actors.plumbing.open_session import DEFAULT_TIMEOUTS, OpenSession, Timeouts
from mynode.actors.plumbing.ports import (
    ClockReading,
    Hello,
    Members,
    NodeIdentity,
    NodeStatus,
    PeerMessage,
    Refuse,
    SentMessages,
    Testimony,
    TraceRequest,
    TraceResponse,
)
from mynode.actors.plumbing.room import Room
from mynode.actors.plumbing.short_waits import ShortWaits
from mynode.actors.plumbing.state_access import ProposalIds, StateAccess
from mynode.actors.plumbing.ticker import Ticker
from mynode.actors.plumbing.turns import Turns
from mynode.actors.protocol import (
    BATCHER_INBOX,
    FRONT_REQUESTS,
    LOG_INBOX,
    PAGES_INBOX,
    RAFT_INBOX,
    RAFT_RESERVED,
    STATE_INBOX,
    BatcherMessage,
    ChangeAsk,
    FromPeer,
    FrontMessage,
    Jobs,
    LinkBroken,
    LocksFromPeer,
    LocksMessage,
    LogMessage,
    LogStatus,
    LogStatusAsk,
    MachineStatusAsk,
    PagesMessage,
    ProposalTurnedAway,
    RaftMessage,
    RaftStatusAsk,
    StateMessage,
    TransferAsk,
)
from mynode.actors.raft import RaftActor
from mynode.actors.rpc_front import RpcFrontActor
from mynode.actors.sql_session import Services
from mynode.actors.state_machine import StateMachineActor
from mynode.base.address import Address
from mynode.base.cluster_clock import ClusterClock
from mynode.base.disk.temporary import TemporaryFiles
from mynode.base.errors import (
    ConfigError,
    MyNodeError,
    NoQuorumError,
    NotLeaderError,
    OutcomeUnknownError,
    ProtocolViolationError,
    ShuttingDownError,
    WrongIncarnationError,
)
from mynode.base.ids import Incarnation, NodeId, SessionId
from mynode.base.limits import (
    CHECKPOINT_ENTRIES,
    PEER_INBOX_MESSAGES,
    WORK_BYTES,
)
from mynode.base.memory_shares import MemoryShares
from mynode.machine.machine import Machine, MachineStatus
from mynode.mvcc.view import ReadView
from mynode.node.files import NodeFiles
from mynode.node.reports import SharedAsk, members_report, status_report
from mynode.node.surroundings import Surroundings, Timing
from mynode.raft.config import RaftConfig, Restored
from mynode.raft.core import RaftCore
from mynode.raft.effects import RaftStatus, Role, Snapshot
from mynode.raft.events import PeerIntroduced
from mynode.raft.membership import ChangeKind, Membership, MembershipChange, decode_membership
from mynode.raft.messages import Message
from mynode.relation.roles import Roles, id_of
from mynode.session.batch import Batches
from mynode.session.batch_messages import BatchAnswers, BatchRequests
from mynode.session.data import SessionRegistry
from mynode.session.session import Session
from mynode.sql.engine import SqlEngine
from mynode.sql.execution.work_memory import Allowance
from mynode.storage.data_directory import ever_uses_leases
from mynode.storage.pages.format import LogPoint
from mynode.transactions.lock_messages import LockAnswers, LockRequests, TurnedAway

log = structlog.get_logger(__name__)

HAND_OVER_TIMEOUT_S: Final = 1.5
"""How long a stopping leader waits for a new leader."""
DRAIN_TIMEOUT_S: Final = 5.0
"""How long a stopping node then waits for open transactions and running statements to finish."""
STOP_TIMEOUT_S: Final = 3.0
"""How long it then waits until cancelled statements have sent their final replies."""
TRANSFER_TIMEOUT_S: Final = 5.0
"""How long an operator waits for the new leader after a transfer."""
CHANGE_TIMEOUT_S: Final = 5.0
"""How long an operator waits for a change of the members to be committed."""


class Node:
    """The connected actors of one node. While `run` runs, the methods for transports work (`front`, `status`,
    `receive`).

    Args:
        members: the addresses of a new cluster's first voters, including this node; empty if this node joins a running
            cluster. If the raft log or the checkpoint already has a configuration, that decides who the members are,
            and `mynode.actors.plumbing.links` explains what the addresses given here still do.
        files: the node's open files; the caller closes them.
        checkpoint_entries: a checkpoint begins after this many entries, and this many stay in the log before it.
        timeouts: limits for statements and idle transactions.
        max_memory_bytes: limit for the whole process.
        work_bytes: `work_mem`, for sessions that have not set it.

    Attributes:
        displaced: set when a member knows this node with another data directory or a longer log, so that it must stop.
    """

    def __init__(
        self,
        identity: NodeIdentity,
        members: Mapping[NodeId, Address],
        files: NodeFiles,
        *,
        timing: Timing,
        surroundings: Surroundings,
        checkpoint_entries: int = CHECKPOINT_ENTRIES,
        timeouts: Timeouts = DEFAULT_TIMEOUTS,
        max_memory_bytes: int = maxsize,
        work_bytes: int = WORK_BYTES,
    ) -> None:
        self._timeouts = timeouts
        self._shares = MemoryShares.of(max_memory_bytes)
        self._identity = identity
        self._incarnation = files.incarnation
        self.displaced = trio.Event()
        self._members = members
        self._timing = timing
        self._surroundings = surroundings
        self._started_s = surroundings.monotonic()
        self.measures = surroundings.measures
        self.health = Health()
        self._alarms = Alarms()
        self._ticker = Ticker(timing.tick_ms / 1000, surroundings.sleep, surroundings.monotonic)
        self.clock = ClusterClock(identity.node_id, now=surroundings.now, monotonic=surroundings.monotonic)
        self._raft_inbox: Inbox[RaftMessage] = Inbox(RAFT_INBOX)
        self._log_inbox: Inbox[LogMessage] = Inbox(LOG_INBOX)
        self._state_inbox: Inbox[StateMessage] = Inbox(STATE_INBOX)
        self._pages_inbox: Inbox[PagesMessage] = Inbox(PAGES_INBOX)
        self._front_inbox: Inbox[FrontMessage] = Inbox(maxsize)
        self._gate = ClearGate()
        self._locks_inbox: Inbox[LocksMessage] = Inbox(maxsize)
        self._batcher_inbox: Inbox[BatcherMessage] = Inbox(BATCHER_INBOX)
        self._links = self._make_links()
        self._log_store = self._make_log_store(files)
        self.tracer = Tracer(
            identity.node_id,
            now_us=lambda: int(self.clock.now().timestamp() * 1_000_000),
            post=self._links.post,
            membership=lambda: self.raft.membership,
        )
        machine = Machine(files.engine)
        self.newest_view = NewestView(machine.view())
        self.space = self._make_space(files)
        allowance = Allowance(TemporaryFiles(files.disk, self.space.check_temporary), self._shares.work, work_bytes)
        self.registry = SessionRegistry(self.measures, identity.node_id, allowance)
        self._checkpointer = self._make_checkpointer(files, checkpoint_entries)
        self.raft = self._make_raft(files, checkpoint_entries)
        self._timekeeper = TimekeeperActor(
            self.clock,
            links=self._links,
            membership=lambda: self.raft.membership,
            health=self.health,
            more=self._testimony,
        )
        self._witness = WitnessActor(
            files.disk, status=self.raft.status, displaced=self.displaced, run_blocking=surroundings.run_blocking
        )
        self._engine = SqlEngine()
        self._turns = Turns(max_memory_bytes, surroundings.memory, surroundings.is_busy, self._checkpointer.drop_cache)
        self._make_transactions()
        self._state_machine = StateMachineActor(
            machine,
            inbox=self._state_inbox,
            raft=self._raft_inbox,
            newest=self.newest_view,
            tracer=self.tracer,
            listeners=self.registry.backends.listeners,
            hurry=self._access.hurry,
            space=self.space,
        )
        self._make_gauges()
        self.front = self._make_front()
        self.upgrader = self._make_upgrader()
        self.registry.backends.older_members = self.upgrader.older_members

    def _is_current(self, peer: NodeId) -> bool:
        return self.upgrader.is_current(peer)

    def _testimony(self, peer: NodeId) -> tuple[PeerMessage, ...]:
        return (self._witness.testimony(peer),) if self._is_current(peer) else ()

    def _make_front(self) -> RpcFrontActor:
        front, access, random = self._front_inbox, self._access, self._surroundings.random
        return RpcFrontActor(
            services=Services(front, access, self.errands, self._turns, self._alarms, self.tracer, random),
            waits=ShortWaits(
                self.node_id,
                front=front,
                batcher=self._batcher_inbox,
                access=access,
                links=self._links,
                load=Load(self._surroundings.processor_s),
                random=random,
            ),
            shared=self.registry.shared,
            make_session=self._make_session,
            is_ready=lambda: self.node_id in self.raft.membership.voters,
            members=self.raft.known_members,
            refusal=self._refusal,
            load_roles=self._load_roles,
            user_id=lambda user: id_of(self._engine.catalog(self.newest_view.value).roles, user),
        )

    def _make_log_store(self, files: NodeFiles) -> LogStoreActor:
        return LogStoreActor(
            files.raft_log,
            inbox=self._log_inbox,
            raft=self._raft_inbox,
            run_blocking=self._surroundings.run_log_work or self._surroundings.run_blocking,
            measures=self.measures,
        )

    def _make_space(self, files: NodeFiles) -> SpaceActor:
        return SpaceActor(
            self.node_id,
            files.disk,
            files.engine,
            log_bytes=files.raft_log.size_bytes,
            newest=self.newest_view,
            links=self._links,
            raft=self._raft_inbox,
            checkpointer=self._pages_inbox,
            membership=lambda: self.raft.membership,
            is_current=self._is_current,
            leader=lambda: None if (known := self.raft.leader.value) is None else known.leader,
            run_blocking=self._surroundings.run_blocking,
        )

    def _make_gauges(self) -> None:
        gauges = self.measures.gauges
        gauges["disk_free_bytes", ""] = self.space.free_bytes
        gauges["disk_spare_bytes", ""] = self.space.spare_bytes
        gauges["writes_refused", ""] = self.space.is_full
        gauges["page_file_bytes", ""] = self._checkpointer.file_bytes
        gauges["leader_changes", ""] = lambda: self.raft.leader_changes
        gauges["has_lease", ""] = self.raft.has_lease
        gauges["queue_length", "raft"] = self._raft_inbox.__len__
        gauges["queue_length", "log_store"] = self._log_inbox.__len__
        gauges["queue_length", "state_machine"] = self._state_inbox.__len__
        gauges["queue_length", "rpc_front"] = self._front_inbox.__len__

    def _make_links(self) -> PeerLinks:
        return PeerLinks(
            self._identity.node_id,
            raft=self._raft_inbox,
            transport=self._surroundings.transport,
            random=self._surroundings.random,
            addresses=self._members,
            displaced=self.displaced,
        )

    def _make_raft(self, files: NodeFiles, checkpoint_entries: int) -> RaftActor:
        return RaftActor(
            self._restore_core(files),
            inbox=self._raft_inbox,
            log_store=self._log_inbox,
            state_machine=self._state_inbox,
            locks=self._locks_inbox,
            front=self._front_inbox,
            links=self._links,
            newest=self.newest_view,
            checkpointer=self._pages_inbox,
            log_margin_entries=checkpoint_entries,
            clock=self._surroundings.monotonic,
            now_ms=self.clock.now_ms,
            ticker=self._ticker,
            gate=self._gate,
            health=self.health,
            tracer=self.tracer,
            space=self.space,
        )

    def _make_checkpointer(self, files: NodeFiles, checkpoint_entries: int) -> CheckpointerActor:
        return CheckpointerActor(
            files.engine,
            files.disk,
            inbox=self._pages_inbox,
            raft=self._raft_inbox,
            log_store=self._log_inbox,
            state_machine=self._state_inbox,
            space=self.space,
            checkpoint_entries=checkpoint_entries,
            checkpoint_bytes=self._shares.unwritten,
            run_blocking=self._surroundings.run_blocking,
        )

    def _make_sweeper(self) -> SweeperActor:
        return SweeperActor(
            self._identity.node_id,
            registry=self.registry,
            front=self.front,
            newest_view=lambda: self.newest_view.value,
            membership=lambda: self.raft.membership,
            random=self._surroundings.random,
        )

    def _make_analyzer(self) -> AnalyzerActor:
        def is_responsible() -> bool:
            known = self.raft.leader.value
            return known is not None and known.leader == self._identity.node_id

        return AnalyzerActor(
            front=self.front,
            newest_view=lambda: self.newest_view.value,
            catalog_of=self._engine.committed_catalog,
            is_responsible=is_responsible,
            random=self._surroundings.random,
        )

    def _make_upgrader(self) -> UpgraderActor:
        return UpgraderActor(
            self.node_id,
            access=self._access,
            front=self.front,
            catalog_of=self._engine.committed_catalog,
            membership=lambda: self.raft.membership,
            leader=self.raft.leader,
            random=self._surroundings.random,
        )

    def _make_transactions(self) -> None:
        self._proposal_ids = ProposalIds(self._surroundings.random)
        self._access = StateAccess(
            raft=self._raft_inbox,
            state_machine=self._state_inbox,
            locks=self._locks_inbox,
            newest=self.newest_view,
            proposal_ids=self._proposal_ids,
            measures=self.measures,
            alarms=self._alarms,
            space=self.space,
        )
        self._engine.numbers.source = self.errands = ErrandsActor(
            self._identity.node_id,
            access=self._access,
            links=self._links,
            leader=self.raft.leader,
            locks=self._locks_inbox,
            members=lambda: self.raft.membership.members,
            backends=self.registry.backends,
            compact=self._checkpointer.want_compaction,
            now=self.clock.now,
            random=self._surroundings.random,
        )
        self._collector = CollectorActor(
            access=self._access,
            errands=self.errands,
            leader=self.raft.leader,
            now_ms=self.clock.now_ms,
            space=self.space,
        )
        self.locks = LocksActor(
            self.node_id,
            inbox=self._locks_inbox,
            raft=self._raft_inbox,
            batcher=self._batcher_inbox,
            access=self._access,
            links=self._links,
            alarms=self._alarms,
            gate=self._gate,
            shared=self.registry.locks,
            lose_advisory_locks=self.registry.backends.lose_advisory_locks,
            random=self._surroundings.random,
        )
        self._batcher = BatcherActor(
            self.node_id,
            Batches(engine=self._engine, now=self.clock.now, random=self._surroundings.random),
            inbox=self._batcher_inbox,
            front=self._front_inbox,
            access=self._access,
            links=self._links,
            leader=self.raft.leader,
            alarms=self._alarms,
            gate=self._gate,
            turns=self._turns,
        )

    def _restore_core(self, files: NodeFiles) -> RaftCore:
        timing, raft_log = self._timing, files.raft_log
        config = RaftConfig(
            node_id=self._identity.node_id,
            voters=tuple(sorted(self._members)),
            addresses={member: str(address) for member, address in self._members.items()},
            incarnation=files.incarnation,
            address=self._links.agreed_address(self._identity.node_id),
            heartbeat_ticks=timing.heartbeat_ticks,
            election_ticks=timing.election_ticks,
            follower_patience_ticks=timing.follower_patience_ticks,
            first_election_ticks=timing.heartbeat_ticks + 1,
            promise_ms=timing.promise_ms if ever_uses_leases(files.disk, uses_them_now=timing.lease_reads) else 0,
            lease_reads=timing.lease_reads,
            is_gated=True,
            log_tail_bytes=self._shares.log_tail,
        )
        tail = raft_log.tail(config.log_tail_bytes)
        restored = Restored(
            hard_state=raft_log.hard_state,
            first_index=raft_log.first_index,
            term_runs=raft_log.term_runs,
            tail=tail,
            applied_index=files.engine.applied_index,
            snapshot=self._newest_snapshot(files.engine.applied),
            configs=raft_log.configs_at_start(before=tail[0].index) if tail else (),
        )
        return RaftCore(config, restored, self._surroundings.random)

    def _newest_snapshot(self, applied: LogPoint) -> Snapshot | None:
        """The checkpoint with which the node starts, as a snapshot for Raft.

        If it was made from a backup, it has no configuration. Then the settings define the members of the new cluster.
        """
        if applied.index == 0:
            return None
        if applied.membership:
            return Snapshot(applied.index, applied.term, decode_membership(applied.membership))
        if not self._members:
            raise ConfigError("this data directory begins a new cluster, so the node cannot join another one")
        addresses = {member: str(address) for member, address in sorted(self._members.items())}
        return Snapshot(applied.index, applied.term, Membership(addresses))

    async def _load_roles(self, fresh: bool) -> Roles:
        """See `SessionPort.roles`."""
        view = await (self._access.open_fresh_view() if fresh else self._access.open_view(0))
        return self._engine.catalog(view).roles

    def _make_session(self, session_id: SessionId, connection: Connection, wake: Callable[[], None]) -> OpenSession:
        session = Session(
            session_id,
            engine=self._engine,
            now=self.clock.now,
            random=self._surroundings.random,
            registry=self.registry,
            user=connection.user,
            user_id=connection.user_id,
        )
        connection.pid = session.data.number
        send = partial(connection.signal, session_id)
        session.data.backend.attach(session_id, send, connection.client, self.clock.now())
        return OpenSession(
            session,
            connection,
            wake,
            access=self._access,
            timeouts=self._timeouts,
            turns=self._turns,
            health=self.health,
        )

    # --- running -----------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run the actors until cancelled. An exception in one of them ends all; a restart recovers from disk."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._log_store.run)
            nursery.start_soon(self._state_machine.run)
            nursery.start_soon(self._checkpointer.run)
            nursery.start_soon(self.space.run)
            nursery.start_soon(self._witness.run)
            nursery.start_soon(self.raft.run)
            nursery.start_soon(self.locks.run)
            nursery.start_soon(self._batcher.run)
            nursery.start_soon(self.errands.run)
            nursery.start_soon(self.upgrader.run)
            nursery.start_soon(self._collector.run)
            nursery.start_soon(self.front.run)
            nursery.start_soon(self._ticker.run, self.raft.tick)
            nursery.start_soon(self._timekeeper.run, self._surroundings.sleep, self.raft.is_idle)
            nursery.start_soon(self._make_sweeper().run)
            nursery.start_soon(self._make_analyzer().run)
            nursery.start_soon(self._links.run)
            nursery.start_soon(self._alarms.run, self._surroundings.sleep)

    @property
    def troubles(self) -> tuple[str, ...]:
        """See `ClusterPort.troubles`."""
        return self.health.troubles

    @property
    def warnings(self) -> tuple[str, ...]:
        """See `NodeStatus.warnings`."""
        certificates = self._surroundings.warnings(self._surroundings.now())
        return (*certificates, *self.upgrader.warnings(), *self.space.warnings())

    def _refusal(self) -> MyNodeError | None:
        """The error that sends clients to other nodes; None if this node is fine, or if no others can serve them."""
        if (refusal := self.health.refusal()) is None:
            return None
        leader = self.raft.leader.value
        has_others = len(self.raft.membership.voters) > 2 and leader is not None and leader.leader is not None
        return refusal if has_others else None

    @property
    def node_id(self) -> NodeId:
        """This node's id."""
        return self._identity.node_id

    # --- ports -------------------------------------------------------------------------------------------------------

    def receive(self, sender: NodeId, messages: tuple[PeerMessage, ...], refuse: Refuse) -> None:
        """See `PeerPort.receive`."""
        for_raft: list[Message] = []
        for message in messages:
            if isinstance(message, Message):
                for_raft.append(message)
                continue
            match message:
                case LockRequests() | LockAnswers() if len(self._locks_inbox) < PEER_INBOX_MESSAGES:
                    self._locks_inbox.post(LocksFromPeer(sender, message))
                case BatchRequests():
                    self._batcher_inbox.post(Jobs(sender, message))
                case BatchAnswers() if len(self._front_inbox) < FRONT_REQUESTS:
                    self._front_inbox.post(message)
                case TurnedAway():
                    self._raft_inbox.post(ProposalTurnedAway(message), leave=RAFT_RESERVED)
                case ErrandRequest() | ErrandResponse():
                    self.errands.receive(sender, message)
                case ClockReading():
                    self._timekeeper.heard(sender, message)
                    self.space.heard(sender)
                case Testimony():
                    self._witness.heard(sender, message)
                case Room():
                    self.space.heard(sender, message)
                case TraceRequest() | TraceResponse():
                    self.tracer.receive(sender, message)
        if for_raft and len(self._raft_inbox) < PEER_INBOX_MESSAGES and not self.displaced.is_set():
            self._raft_inbox.post(FromPeer(sender, tuple(for_raft), refuse))

    def greet(self, sender: NodeId, address: Address | None, hello: Hello) -> None:
        """See `PeerPort.greet`.

        If the sender knows this node with another data directory, this node stops. If it has a configuration already,
        it believes only members.
        """
        self.upgrader.admit(sender, hello.format, hello.rules)
        if address is not None:
            self._links.greet(sender, address)
            self.raft.addresses_changed()
            self._timekeeper.tell(sender)
        if self.is_known_otherwise(sender, hello.sender):
            raise WrongIncarnationError.of(sender)
        if hello.receiver and hello.receiver != self._incarnation:
            if self.raft.known_members.value.index and sender not in self.raft.membership.members:
                raise ProtocolViolationError(f"node {sender} is not a member, but expects another data directory here")
            self.displaced.set()
            raise ShuttingDownError("the node is stopping: the cluster expects a different data directory")
        if hello.sender:
            introduced = PeerIntroduced(sender, hello.sender, self._links.agreed_address(sender))
            self._raft_inbox.post(introduced, leave=RAFT_RESERVED)

    def hung_up(self, sender: NodeId) -> None:
        """See `PeerPort.hung_up`."""
        self._raft_inbox.post(LinkBroken(sender), leave=RAFT_RESERVED)

    def is_known_otherwise(self, peer: NodeId, incarnation: Incarnation) -> bool:
        """See `PeerPort.is_known_otherwise`."""
        known = self.raft.membership.incarnations.get(peer)
        return known is not None and known != incarnation

    async def members(self) -> Members:
        """See `ClusterPort.members`."""
        return await self._members_asks()

    @cached_property
    def _members_asks(self) -> SharedAsk[Members]:
        return SharedAsk(self._ask_members)

    async def _ask_members(self) -> Members:
        reply: Reply[RaftStatus] = Reply()
        if not self._raft_inbox.post(RaftStatusAsk(reply), leave=RAFT_RESERVED):
            raise ShuttingDownError.of_node()
        return members_report(await reply.wait(), self._identity, self._links.address)

    async def change_members(self, change: MembershipChange) -> None:
        """See `ClusterPort.change_members`."""
        if change.kind is ChangeKind.REMOVE and change.node_id == self._identity.node_id:
            leader = await self.transfer_leadership(None)
            raise NotLeaderError(f"node {leader} leads now and can remove this node")
        reply: Reply[Membership] = Reply()
        ask = ChangeAsk(self._proposal_ids.next(), change, reply)
        if not self._raft_inbox.post(ask, leave=RAFT_RESERVED):
            raise ShuttingDownError.of_node()
        with trio.move_on_after(CHANGE_TIMEOUT_S):
            membership = await reply.wait()
            log.info("members changed", voters=list(membership.voters), learners=list(membership.learners))
            return
        raise OutcomeUnknownError(
            "the change of the members was not committed in time, but may still be",
            hint="`mynode members list` shows the result.",
        )

    @contextmanager
    def counting(self, sent: SentMessages) -> Iterator[None]:
        """See `ClusterPort.counting`."""
        self._links.counts.append(sent)
        try:
            yield
        finally:
            self._links.counts = [each for each in self._links.counts if each is not sent]

    async def copy_state(self) -> tuple[ReadView, int]:
        """See `ClusterPort.copy_state`."""
        return await self._collector.fold(await self._access.open_fresh_view(), is_urgent=True), self.clock.now_ms()

    async def transfer_leadership(self, to: NodeId | None) -> NodeId:
        """See `ClusterPort.transfer_leadership`."""
        await self.errands.numbers.release_all()
        reply: Reply[NodeId] = Reply()
        if not self._raft_inbox.post(TransferAsk(to, reply), leave=RAFT_RESERVED):
            raise ShuttingDownError("the node is stopping, or too busy to hand leadership over")
        with trio.move_on_after(TRANSFER_TIMEOUT_S):
            return await reply.wait()
        raise NoQuorumError("leadership was handed over, but no new leader is known yet")

    async def stop(self) -> None:
        """Finish the node's work without failing requests, within bounded time. `run` continues.

        A leader first hands over, so that nobody has to wait for an election. Then clients without an open transaction
        are sent to other nodes, and open transactions get some time to finish. Finally the remaining statements are
        cancelled, each with a final reply. A removed node skips the waiting, as it learns no more outcomes.
        """
        if not self.raft.removed.is_set() and not self.displaced.is_set():
            await self._hand_over()
            with trio.move_on_after(DRAIN_TIMEOUT_S):
                await self.front.drain()
        with trio.move_on_after(STOP_TIMEOUT_S):
            await self.front.stop()

    async def _hand_over(self) -> None:
        change = self.raft.leader.value
        if change is None or change.role is not Role.LEADER:
            return
        with trio.move_on_after(HAND_OVER_TIMEOUT_S):
            try:
                log.info("leadership handed over", to=await self.transfer_leadership(None))
            except MyNodeError as error:
                log.info("leadership not handed over", reason=error.message)

    async def status(self) -> NodeStatus:
        """See `ClusterPort.status`."""
        return await self._status_asks()

    @cached_property
    def _status_asks(self) -> SharedAsk[NodeStatus]:
        return SharedAsk(self._ask_status)

    async def _ask_status(self) -> NodeStatus:
        raft_reply: Reply[RaftStatus] = Reply()
        log_reply: Reply[LogStatus] = Reply()
        machine_reply: Reply[MachineStatus] = Reply()
        posted = (
            self._raft_inbox.post(RaftStatusAsk(raft_reply), leave=RAFT_RESERVED),
            self._log_inbox.post(LogStatusAsk(log_reply)),
            self._state_inbox.post(MachineStatusAsk(machine_reply)),
        )
        if not all(posted):
            raise ShuttingDownError("the node is stopping, or too busy to report its status")
        raft, raft_log, machine = await raft_reply.wait(), await log_reply.wait(), await machine_reply.wait()
        return status_report(
            self._identity,
            raft,
            raft_log,
            machine,
            find_address=self._links.address,
            sessions=self.front.session_count,
            uptime_ms=round(1000 * (self._surroundings.monotonic() - self._started_s)),
            tick_ms=self._timing.tick_ms,
            troubles=self.troubles,
            warnings=self.warnings,
        )
