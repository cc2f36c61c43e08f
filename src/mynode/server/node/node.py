"""Creates a node's actors, connects their inboxes, and starts and stops them.

`Node` contains no transport, so that a node in a cluster, an embedded node and the tests run the same actors.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import aclosing, contextmanager
from functools import cached_property, partial
from sys import maxsize
from typing import Final

import trio
from trio_util import AsyncValue, periodic, wait_any

from mynode.actors.cluster_messages import ClusterRequest, ClusterResponse
from mynode.actors.health import Health, Trouble
from mynode.actors.inbox import Inbox, Reply
from mynode.actors.log_store.actor import LogStoreActor
from mynode.actors.ports import (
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
from mynode.actors.protocol import (
    BATCHER_INBOX,
    LOCKS_INBOX,
    LOG_INBOX,
    PAGES_INBOX,
    RAFT_INBOX,
    RAFT_RESERVE,
    REQUESTS_INBOX,
    SEQUENCES_INBOX,
    SESSIONS_RESERVE,
    SPACE_INBOX,
    STATE_INBOX,
    AddressesChanged,
    BatcherMessage,
    FromPeer,
    Jobs,
    LinkBroken,
    LocksFromPeer,
    LocksMessage,
    LogMessage,
    LogStatus,
    LogStatusAsk,
    MachineStatusAsk,
    PagesMessage,
    PeerRoom,
    ProposalTurnedAway,
    RaftMessage,
    RaftStatusAsk,
    RequestsFromPeer,
    RequestsMessage,
    SequencesMessage,
    SpaceMessage,
    StateMessage,
    StoreCounts,
    WakeUp,
)
from mynode.actors.published import Published, PublishedRaft
from mynode.actors.raft.actor import RaftActor
from mynode.actors.raft.links import PeerLinks
from mynode.actors.raft.term_checks import TermChecks
from mynode.actors.raft.ticker import Ticker
from mynode.actors.rpc_front.batcher import BatcherActor
from mynode.actors.rpc_front.gate_preview import GatePreview
from mynode.actors.rpc_front.lock_service import LockService
from mynode.actors.sql_session.open_session import DEFAULT_TIMEOUTS, Timeouts
from mynode.actors.state_machine.actor import StateMachineActor
from mynode.actors.state_machine.checkpointer import CheckpointerActor
from mynode.actors.state_machine.newest_view import NewestView
from mynode.actors.state_machine.room import Room
from mynode.actors.state_machine.space import DiskSpace, PageNeeds
from mynode.actors.tracer import Tracer
from mynode.actors.workers import NO_WORKERS
from mynode.base.address import Address
from mynode.base.cluster_clock import ClusterClock
from mynode.base.disk.temporary import TemporaryFiles
from mynode.base.errors import (
    ConfigError,
    MyNodeError,
    ProtocolViolationError,
    ShuttingDownError,
    WrongIncarnationError,
)
from mynode.base.ids import Incarnation, LogIndex, NodeId, Term, Version
from mynode.base.limits import (
    CHECKPOINT_ENTRIES,
    PEER_INBOX_MESSAGES,
    WORK_BYTES,
)
from mynode.base.log import Log
from mynode.base.memory_shares import MemoryShares
from mynode.machine.machine import Machine, MachineStatus
from mynode.mvcc.cluster_version import cluster_version
from mynode.mvcc.roster import roster_of
from mynode.mvcc.view import ReadView
from mynode.raft.config import RaftConfig, Restored
from mynode.raft.core import RaftCore
from mynode.raft.effects import NO_FORMER_LOG, RaftStatus, Role, Snapshot
from mynode.raft.events import PeerIntroduced
from mynode.raft.membership import Membership, MembershipChange, decode_membership
from mynode.raft.messages import Message, ReadIndexRequest, ReadIndexResponse
from mynode.server.backup.archiver import Archiver, BackupAge
from mynode.server.backup.settings import BackupSettings
from mynode.server.jobs.analyzer import Analyzer
from mynode.server.jobs.counts_keeper import CountsKeeperActor
from mynode.server.jobs.cron.scheduler import Cron
from mynode.server.jobs.reaper import ReaperActor
from mynode.server.jobs.sweeper import SweeperActor
from mynode.server.membership.founder import Founder
from mynode.server.membership.raft_client import RaftClient
from mynode.server.membership.releases import PeerReleases
from mynode.server.membership.timekeeper import Timekeeper
from mynode.server.membership.trial_client import TrialClient
from mynode.server.membership.trial_keeper import Stopwatch, TrialKeeper
from mynode.server.membership.upgrader import Upgrader
from mynode.server.membership.witness import Witness
from mynode.server.node.files import NodeFiles
from mynode.server.node.reports import SharedAsk, members_report, status_report
from mynode.server.node.sql_half import Core, SessionLimits, SqlHalf
from mynode.server.node.surroundings import Surroundings, Timing
from mynode.server.replication.slot_watcher import SlotLimits, SlotWatcher
from mynode.server.replication.subscriptions import Subscriber, subscription_warnings
from mynode.server.requests.cluster_requests import ClusterRequestsActor
from mynode.server.sessions.counters import LeaderCounters
from mynode.server.sessions.sequences import SequencesActor
from mynode.server.space.collector import Collector
from mynode.server.space.monitor import SpaceActor
from mynode.server.workers.messages import Drain
from mynode.session.batch import Batches
from mynode.session.batch_messages import BatchAnswers, BatchRequests
from mynode.storage.data_directory import ever_uses_leases
from mynode.storage.pages.format import LogPoint
from mynode.transactions.lock_messages import LockAnswers, LockRequests, TurnedAway
lazy from mynode.server.membership.roster_client import RosterClient
lazy from mynode.server.membership.steward import Steward
lazy from mynode.server.workers.pool import Pool, WorkerSetup
lazy from mynode.server.workers.supervisor import Supervisor

log = Log(__name__)

HAND_OVER_TIMEOUT_S: Final = 1.5
"""How long a stopping leader waits for a new leader."""
DRAIN_TIMEOUT_S: Final = 5.0
"""How long a stopping node then waits for open transactions and running statements to finish."""
STOP_TIMEOUT_S: Final = 3.0
"""How long it then waits until cancelled statements have sent their final replies."""


class Node:
    """The connected actors of one node. While `run` runs, the methods for transports work (`front`, `status`,
    `receive`).

    Args:
        members: the addresses of a new cluster's first voters, including this node; empty if this node joins a running
            cluster. If the raft log or the checkpoint already has a configuration, that decides who the members are,
            and `mynode.actors.raft.links` explains what the addresses given here still do.
        files: the node's open files; the caller closes them.
        checkpoint_entries: a checkpoint begins after this many entries, and this many stay in the log before it.
        timeouts: limits for statements and idle transactions.
        max_memory_bytes: limit for the whole process.
        work_bytes: `work_mem`, for sessions that have not set it.
        workers: without it, all sessions run in this process.
        founds_with_all: see `RaftConfig`.

    Attributes:
        sql: the sessions of this process. The rest of the node is its *core*.
        pool: its workers, if it has any.
        raft, newest_view: what raft and state_machine publish.
        displaced: set when a member knows this node with another data directory or a longer log, so that it must stop.
        unfitting: the index and term of a snapshot for which the node must give up its data. Any statement or job may
            be reading that, so it stops, and starts again with `NodeFiles.open(unfitting=…)`.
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
        workers: WorkerSetup | None = None,
        founds_with_all: bool = False,
    ) -> None:
        self._shares = MemoryShares.of(max_memory_bytes)
        self._identity = identity
        self._incarnation = files.incarnation
        self._former_log = files.former_log
        self.displaced = trio.Event()
        self.unfitting: AsyncValue[tuple[LogIndex, Term] | None] = AsyncValue(None)
        self._members, self._founds_with_all = members, founds_with_all
        self._timing = timing
        self._surroundings = surroundings
        self._backup = surroundings.backup or BackupSettings()
        self._started_s = surroundings.monotonic()
        self.measures = surroundings.measures
        self.clock = ClusterClock(identity.node_id, now=surroundings.now, monotonic=surroundings.monotonic)
        self._make_inboxes()
        self._links = self._make_links()
        core, machine = self._restore_core(files), Machine(files.engine)

        self.raft = PublishedRaft(core.standing(), core.membership)
        self.newest_view = NewestView(machine.view())
        self._term_checks = TermChecks(
            links=self._links,
            published=self.raft,
            newest=self.newest_view,
            state_machine=self._state_inbox,
            random=surroundings.random,
        )
        self._compacted = Published[Version](0)
        self._silent = Published[frozenset[NodeId]](frozenset())
        self._upgrade_warnings = Published[tuple[str, ...]](())

        self.pool = None if workers is None else Pool(workers, files.engine)
        self.workers = self.pool or NO_WORKERS
        self._make_shared(files)
        self.sql = sql = self._make_sql_half(files, SessionLimits(timeouts, max_memory_bytes, work_bytes))
        self.front, self.registry, self.slots, self.caches = sql.entrance, sql.registry, sql.slots, sql.caches
        self._access, self._client, self._front_inbox = sql.access, sql.client, sql.front_inbox
        if self.pool is not None:
            self.pool.backends = sql.registry.backends
        self._slot_limits = SlotLimits(self.slots)
        self._raft_client = RaftClient(
            self.node_id, self.raft, self._raft_inbox, self._sequences_inbox, sql.proposal_ids
        )
        self._counts_keeper = CountsKeeperActor(
            self.registry.statistics,
            files.disk,
            inbox=self._counts_inbox,
            newest=self.newest_view,
            catalog_of=sql.engine.committed_catalog,
            run_blocking=surroundings.run_blocking,
        )
        self._trial = TrialClient(self._access, self.raft, self.releases, surroundings.random)
        self._trial_keeper = self._make_trial_keeper(files)
        self._backup_age = BackupAge(self.slots, self.clock.now_ms, self._backup)

        self._log_store = self._make_log_store(files)
        self._checkpointer = self._make_checkpointer(files, checkpoint_entries)
        self._raft = self._make_raft(core, checkpoint_entries)
        self._state_machine = self._make_state_machine(machine)
        self._locks = self._make_locks()
        self._batcher = self._make_batcher()
        self._front = sql.make_front(self._locks)
        self._make_gauges(files)

    def _make_inboxes(self) -> None:
        dispatcher = self._surroundings.dispatcher
        self._raft_inbox: Inbox[RaftMessage] = Inbox(RAFT_INBOX, RAFT_RESERVE, dispatcher)
        self._log_inbox: Inbox[LogMessage] = Inbox(LOG_INBOX, 0, dispatcher)
        self._state_inbox: Inbox[StateMessage] = Inbox(STATE_INBOX, 0, dispatcher)
        self._pages_inbox: Inbox[PagesMessage] = Inbox(PAGES_INBOX)
        self._locks_inbox: Inbox[LocksMessage] = Inbox(LOCKS_INBOX, SESSIONS_RESERVE, dispatcher)
        self._batcher_inbox: Inbox[BatcherMessage] = Inbox(BATCHER_INBOX, SESSIONS_RESERVE, dispatcher)
        self._requests_inbox: Inbox[RequestsMessage] = Inbox(REQUESTS_INBOX, 0, dispatcher)
        self._sequences_inbox: Inbox[SequencesMessage] = Inbox(SEQUENCES_INBOX, 0, dispatcher)
        self._space_inbox: Inbox[SpaceMessage] = Inbox(SPACE_INBOX, 0, dispatcher)
        self._counts_inbox: Inbox[StoreCounts] = Inbox(1)
        self._sweeper_inbox: Inbox[WakeUp] = Inbox(1)
        self._reaper_inbox: Inbox[WakeUp] = Inbox(1)

    def _make_shared(self, files: NodeFiles) -> None:
        """The shared objects that only the core has."""
        node_id, surroundings, clock = self.node_id, self._surroundings, self.clock
        self.health = Health()
        self._gate = GatePreview()
        self.releases = PeerReleases(node_id, self.raft, self.newest_view)
        self.tracer = Tracer(
            node_id, now_us=lambda: int(clock.now().timestamp() * 1_000_000), post=self._links.post, raft=self.raft
        )
        self.space = self._make_space(files)
        self._witness = witness = Witness(
            files.disk,
            raft=self.raft,
            displaced=self.displaced,
            run_blocking=surroundings.run_blocking,
            former_index=files.former_log.last_index,
        )
        self._timekeeper = Timekeeper(
            clock,
            links=self._links,
            raft=self.raft,
            health=self.health,
            more=lambda peer: (witness.testimony(peer),),
        )
        self._counters = LeaderCounters(self.raft, sequences=self._sequences_inbox, requests=self._requests_inbox)

    def _make_sql_half(self, files: NodeFiles, limits: SessionLimits) -> SqlHalf:
        space = self.space
        core = Core(
            raft=self._raft_inbox,
            state_machine=self._state_inbox,
            locks=self._locks_inbox,
            batcher=self._batcher_inbox,
            requests=self._requests_inbox,
            sweeper=self._sweeper_inbox,
            reaper=self._reaper_inbox,
            post=self._links.post,
            published=self.raft,
            newest=self.newest_view,
            silent=self._silent,
            clock=self.clock,
            health=self.health,
            releases=self.releases,
            traces=self.tracer,
            counters=self._counters,
            reserve=space,
            temporary_files=TemporaryFiles(files.disk, space.check_temporary),
            node_cache=lambda: space.engine.cache,
            refusal=partial(_refusal, self.health, self.raft),
            term_checks=self._term_checks,
            workers=self.workers,
        )
        return SqlHalf(self._identity, core, self._surroundings, limits)

    def _make_state_machine(self, machine: Machine) -> StateMachineActor:
        return StateMachineActor(
            machine,
            inbox=self._state_inbox,
            raft=self._raft_inbox,
            newest=self.newest_view,
            tracer=self.tracer,
            notifications=self.sql.notifications,
            notifier=self.sql.notifier_inbox,
            space=self.space,
            workers=self.workers,
        )

    def _make_log_store(self, files: NodeFiles) -> LogStoreActor:
        return LogStoreActor(
            files.raft_log,
            inbox=self._log_inbox,
            raft=self._raft_inbox,
            run_blocking=self._surroundings.run_blocking,
            appender=self._surroundings.appender,
            measures=self.measures,
        )

    def _make_space(self, files: NodeFiles) -> DiskSpace:
        log_bytes, pages = files.raft_log.size_bytes, Published(PageNeeds(files.engine))
        return DiskSpace(self.node_id, files.disk, log_bytes, self.newest_view, self.raft, self._space_inbox, pages)

    def _make_space_actor(self) -> SpaceActor:
        return SpaceActor(
            self.space,
            links=self._links,
            raft=self._raft_inbox,
            checkpointer=self._pages_inbox,
            run_blocking=self._surroundings.run_blocking,
        )

    def _make_gauges(self, files: NodeFiles) -> None:
        gauges, raft = self.measures.gauges, self.raft
        gauges["disk_free_bytes", ""] = self.space.free_bytes
        gauges["disk_spare_bytes", ""] = self.space.spare_bytes
        gauges["writes_refused", ""] = self.space.is_full
        gauges["slot_limit_ratio", ""] = self._slot_limits.fullest
        gauges["slots_lost", ""] = self._slot_limits.lost_count
        gauges["page_file_bytes", ""] = self.space.file_bytes
        gauges["cache_misses", ""] = lambda: files.engine.status().cache_misses
        gauges["leader_changes", ""] = lambda: raft.leader_changes
        gauges["has_lease", ""] = lambda: raft.standing.has_lease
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

    def _make_raft(self, core: RaftCore, checkpoint_entries: int) -> RaftActor:
        return RaftActor(
            core,
            inbox=self._raft_inbox,
            published=self.raft,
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
            ticker=Ticker(self._timing.tick_ms / 1000, self._surroundings.sleep, self._surroundings.monotonic),
            health=self.health,
            tracer=self.tracer,
            space=self.space,
            term_checks=self._term_checks,
            workers=self.workers,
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
            compacted=self._compacted,
            unfitting=self.unfitting,
            counts=self.measures.checkpoints,
            workers=self.workers,
            checkpoint_entries=checkpoint_entries,
            checkpoint_bytes=self._shares.unwritten,
            run_blocking=self._surroundings.run_blocking,
        )

    def _make_sweeper(self) -> SweeperActor:
        return SweeperActor(
            self.node_id,
            inbox=self._sweeper_inbox,
            registry=self.registry,
            workers=self.workers,
            front=self.front,
            client=self._client,
            newest=self.newest_view,
            raft=self.raft,
            random=self._surroundings.random,
        )

    def _make_reaper(self) -> ReaperActor:
        backends, inbox = self.registry.backends, self._reaper_inbox
        return ReaperActor(
            inbox=inbox,
            backends=backends,
            access=self._access,
            client=self._client,
            raft=self.raft,
            workers=self.workers,
        )

    def _make_cluster_requests(self) -> ClusterRequestsActor:
        return ClusterRequestsActor(
            self.node_id,
            inbox=self._requests_inbox,
            sequences=self._sequences_inbox,
            locks=self._locks_inbox,
            checkpointer=self._pages_inbox,
            access=self._access,
            links=self._links,
            raft=self.raft,
            compacted=self._compacted,
            silent=self._silent,
            backends=self.registry.backends,
            workers=self.workers,
            now=self.clock.now,
            random=self._surroundings.random,
        )

    def _make_sequences(self) -> SequencesActor:
        return SequencesActor(
            self._counters, inbox=self._sequences_inbox, access=self._access, random=self._surroundings.random
        )

    def _make_trial_keeper(self, files: NodeFiles) -> TrialKeeper:
        return TrialKeeper(
            self.node_id,
            files.disk,
            access=self._access,
            client=self._trial,
            raft=self.raft,
            releases=self.releases,
            stopwatch=Stopwatch(self._surroundings.monotonic, self.clock.now_ms),
            run_blocking=self._surroundings.run_blocking,
        )

    def _make_jobs(self) -> tuple[Collector, SlotWatcher, Analyzer, Cron, Subscriber, Upgrader]:
        access, raft, random = self._access, self.raft, self._surroundings.random
        catalog_of = self.sql.engine.committed_catalog
        return (
            Collector(self.sql.new_cleaner(), access=access, client=self._client, raft=raft, space=self.space),
            SlotWatcher(self.slots, raft),
            Analyzer(front=self.front, newest=self.newest_view, catalog_of=catalog_of, raft=raft, random=random),
            Cron(
                front=self.front,
                newest=self.newest_view,
                catalog_of=catalog_of,
                raft=raft,
                now=self.clock.now,
                random=random,
            ),
            Subscriber(
                front=self.front,
                newest=self.newest_view,
                catalog_of=catalog_of,
                raft=raft,
                now=self.clock.now,
                random=random,
            ),
            Upgrader(
                access=access,
                front=self.front,
                catalog_of=catalog_of,
                raft=raft,
                releases=self.releases,
                warnings=self._upgrade_warnings,
                random=random,
            ),
        )

    @cached_property
    def roster(self) -> RosterClient:
        """See `ClusterPort.roster`."""
        return RosterClient(
            self._surroundings.keyring,
            self._access,
            self.front,
            self._raft_client,
            self._backup,
            self._timing.tick_ms / 1000,
            self.clock.now_ms,
            self._surroundings.random,
        )

    def _make_archiver(self) -> Archiver:
        return Archiver(
            self._backup,
            self._identity.cluster_id,
            age=self._backup_age,
            slots=self.slots,
            access=self._access,
            raft=self.raft,
            now_ms=self.clock.now_ms,
            random=self._surroundings.random,
        )

    def _make_locks(self) -> LockService:
        return LockService(
            self.node_id,
            inbox=self._locks_inbox,
            raft=self._raft_inbox,
            batcher=self._batcher_inbox,
            access=self._access,
            links=self._links,
            alarms=self.sql.alarms,
            gate=self._gate,
            shared=self.registry.locks,
            workers=self.workers,
            lose_advisory_locks=self.registry.backends.lose_advisory_locks,
            random=self._surroundings.random,
        )

    def _make_batcher(self) -> BatcherActor:
        return BatcherActor(
            self.node_id,
            Batches(
                engine=self.sql.engine,
                now=self.clock.now,
                random=self._surroundings.random,
                host=self.registry.backends.host,
            ),
            inbox=self._batcher_inbox,
            front=self._front_inbox,
            access=self._access,
            links=self._links,
            leader=self.raft.leader,
            alarms=self.sql.alarms,
            gate=self._gate,
            scheduler=self.sql.scheduler,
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
            may_found=self._backup.own is None,
            founds_with_all=self._founds_with_all,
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
            former_log=files.former_log,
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

    # --- running -----------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run the actors until cancelled. An exception in one of them ends all; a restart recovers from disk."""
        async with trio.open_nursery() as nursery:
            for actor in (
                self._log_store,
                self._state_machine,
                self._checkpointer,
                self._raft,
                self._batcher,
                self._front,
                self._make_space_actor(),
                self._make_cluster_requests(),
                self._make_sequences(),
                self.sql.make_notifier(),
                self._make_sweeper(),
                self._make_reaper(),
                self._counts_keeper,
            ):
                nursery.start_soon(actor.run)
            for job in (*self._make_jobs(), self._trial_keeper):
                nursery.start_soon(job.run)
            if self._surroundings.transport is not None:
                nursery.start_soon(Steward(self.roster, self._raft_client, self.raft).run)
            if self._surroundings.backup is not None:
                nursery.start_soon(self._make_archiver().run)
            if self._former_log != NO_FORMER_LOG:
                nursery.start_soon(self._report_until_caught_up)
            elif (target := self._backup.own) is not None or self._founds_with_all:
                founder = Founder(
                    target,
                    waits_for_all=self._founds_with_all,
                    inbox=self._raft_inbox,
                    raft=self.raft,
                    health=self.health,
                )
                nursery.start_soon(founder.run)
            if self.pool is not None:
                nursery.start_soon(
                    Supervisor(self.pool, self.sql, self._locks, self.space, self._surroundings.dispatcher).run
                )
            for shared in (self._links, self._witness, self.front):
                nursery.start_soon(shared.run)
            nursery.start_soon(self._timekeeper.run, self._surroundings.sleep)
            nursery.start_soon(self.sql.alarms.run, self._surroundings.sleep)

    async def _report_until_caught_up(self) -> None:
        self.health.begins(Trouble.STARTED_OVER, "it has deleted its old data to make room, and is catching up")
        async with aclosing(periodic(self._timing.tick_ms / 1000)) as ticks:
            async for _ in ticks:
                if (self.raft.standing.last_term, self.raft.standing.last_index) >= self._former_log.end:
                    break
        self.health.ends(Trouble.STARTED_OVER)

    async def wait_until_it_must_stop(self) -> None:
        """Return once the node is removed or displaced, or has an `unfitting` snapshot."""
        await wait_any(self.raft.removed.wait, self.displaced.wait, partial(self.unfitting.wait_value, bool))

    def close_tree(self) -> None:
        """Close the page file after `run`. The one in `files` may have been replaced by a snapshot."""
        self.space.engine.close()

    @property
    def troubles(self) -> tuple[str, ...]:
        """See `ClusterPort.troubles`."""
        return self.health.troubles

    @property
    def warnings(self) -> tuple[str, ...]:
        """See `NodeStatus.warnings`."""
        certificates = self._surroundings.warnings(self._surroundings.now())
        of_cluster: tuple[str, ...] = ()
        if self.raft.leads:
            of_jobs = (*self._upgrade_warnings.value, *self._slot_limits.warnings(), *self._backup_age.warnings())
            of_cluster = (*of_jobs, *subscription_warnings(self.newest_view.value))
        return (
            *certificates,
            *self.releases.warnings(),
            *of_cluster,
            *self.space.warnings(),
            *(self.pool.warnings() if self.pool else ()),
        )

    @property
    def node_id(self) -> NodeId:
        """This node's id."""
        return self._identity.node_id

    # --- ports -------------------------------------------------------------------------------------------------------

    def receive(self, sender: NodeId, messages: tuple[PeerMessage, ...], refuse: Refuse) -> None:
        """See `PeerPort.receive`."""
        if (reason := self.releases.refusal(sender)) is not None:
            refuse(reason)
            return
        for_raft: list[Message] = []
        checks = self._term_checks
        for message in messages:
            if type(message) is ReadIndexResponse and checks.counts(sender, message):
                continue
            if type(message) is ReadIndexRequest and not self.displaced.is_set() and checks.answers(sender, message):
                continue
            if isinstance(message, Message):
                for_raft.append(message)
                continue
            match message:
                case LockRequests() | LockAnswers():
                    self._locks_inbox.offer(LocksFromPeer(sender, message))
                case BatchRequests():
                    self._batcher_inbox.offer(Jobs(sender, message))
                case BatchAnswers():
                    self._front_inbox.offer(message)
                case TurnedAway():
                    self._raft_inbox.offer(ProposalTurnedAway(message))
                case ClusterRequest() | ClusterResponse():
                    self._requests_inbox.offer(RequestsFromPeer(sender, message))
                case ClockReading():
                    self._timekeeper.heard(sender, message)
                    self.releases.heard(sender)
                    self._space_inbox.offer(PeerRoom(sender))
                case Testimony():
                    self._witness.heard(sender, message)
                case Room():
                    self._space_inbox.offer(PeerRoom(sender, message))
                case TraceRequest() | TraceResponse():
                    self.tracer.receive(sender, message)
        if for_raft and self._raft_inbox.waiting < PEER_INBOX_MESSAGES and not self.displaced.is_set():
            self._raft_inbox.offer(FromPeer(sender, tuple(for_raft), refuse))

    def greet(self, sender: NodeId, address: Address | None, hello: Hello) -> None:
        """See `PeerPort.greet`.

        If the sender knows this node with another data directory, this node stops. If it has a configuration already,
        it believes only members.
        """
        self.releases.admit(sender, hello.format, hello.rules)
        self.workers.announce()
        if address is not None:
            self._links.greet(sender, address)
            self._raft_inbox.offer(AddressesChanged())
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
            self._raft_inbox.offer(introduced)

    def hung_up(self, sender: NodeId) -> None:
        """See `PeerPort.hung_up`."""
        self._raft_inbox.offer(LinkBroken(sender))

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
        return members_report(await self.raft_status(), self._identity, self._links.address)

    async def raft_status(self) -> RaftStatus:
        """Ask raft for its status. Raises `ShuttingDownError`."""
        return await self._raft_client.status()

    async def change_members(self, change: MembershipChange) -> None:
        """See `ClusterPort.change_members`."""
        await self._raft_client.change_members(change)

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
        view = await self.sql.new_cleaner().fold(await self._access.open_fresh_view(), is_urgent=True)
        return view, self.clock.now_ms()

    def key_of_backup_files(self, view: ReadView) -> bytes | None:
        """See `ClusterPort.key_of_backup_files`."""
        return self._backup.key_of_files(view)

    async def release_sequences(self) -> None:
        """See `ReleaseSequences`."""
        await self._raft_client.release_sequences()

    async def transfer_leadership(self, to: NodeId | None) -> NodeId:
        """See `ClusterPort.transfer_leadership`."""
        return await self._raft_client.transfer_leadership(to)

    async def finish_upgrade(self) -> bool:
        """See `ClusterPort.finish_upgrade`."""
        return await self._trial.finish()

    async def stop(self) -> None:
        """Finish the node's work without failing requests, within bounded time. `run` continues.

        A leader first hands over, so that nobody has to wait for an election. Then clients without an open transaction
        are sent to other nodes, and open transactions get some time to finish. Finally the remaining statements are
        cancelled, each with a final reply. A removed node skips the waiting, as it learns no more outcomes.
        """
        if not self.raft.removed.is_set() and not self.displaced.is_set():
            await self._hand_over()
            with trio.move_on_after(DRAIN_TIMEOUT_S):
                await self._end_sessions(at_once=False)
        with trio.move_on_after(STOP_TIMEOUT_S):
            await self._end_sessions(at_once=True)
        await self.store_counts()

    async def store_counts(self) -> None:
        """See `StoreCounts`."""
        done = trio.Event()
        if self._counts_inbox.offer(StoreCounts(done)):
            await done.wait()

    async def _end_sessions(self, *, at_once: bool) -> None:
        self.workers.tell(Drain(at_once))
        await (self.front.stop() if at_once else self.front.drain())
        await self.workers.ask(Drain(at_once))

    async def _hand_over(self) -> None:
        if not self.raft.leads:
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
            self._raft_inbox.offer(RaftStatusAsk(raft_reply)),
            self._log_inbox.offer(LogStatusAsk(log_reply)),
            self._state_inbox.offer(MachineStatusAsk(machine_reply)),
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
            sessions=self.front.session_count + self.workers.session_count(),
            uptime_ms=round(1000 * (self._surroundings.monotonic() - self._started_s)),
            tick_ms=self._timing.tick_ms,
            troubles=self.troubles,
            warnings=self.warnings,
            backup_age_ms=self._backup_age.age_ms(),
            roster=roster_of(self.newest_view.value),
            format_=cluster_version(self.newest_view.value),
            trial=self._trial.status(),
            workers=() if self.pool is None else self.pool.statuses(),
            space=self.space,
        )


def _refusal(health: Health, raft: PublishedRaft) -> MyNodeError | None:
    """The error that sends clients to other nodes; None if this node is fine, or if no others can serve them."""
    if (refusal := health.refusal()) is None or not raft.standing.last_index:
        return refusal
    if raft.leader_id is None:
        return None
    return refusal if len(raft.membership.voters) > 2 or raft.standing.role is Role.REPLICA else None
