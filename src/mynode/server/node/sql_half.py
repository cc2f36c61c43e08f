"""The half of a node that runs SQL: its sessions, with their front, their caches and their ways to the core."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from mynode.actors.health import Health
from mynode.actors.inbox import Inbox
from mynode.actors.ports import NodeIdentity
from mynode.actors.protocol import (
    FRONT_REQUESTS,
    SESSIONS_RESERVE,
    BatcherMessage,
    FrontMessage,
    LocksMessage,
    RaftMessage,
    RequestsMessage,
    StateMessage,
    WakeUp,
)
from mynode.actors.published import Published, PublishedNotifications, PublishedRaft
from mynode.actors.raft.term_checks import TermChecks
from mynode.actors.rpc_front.actor import MakeSession, RpcFrontActor
from mynode.actors.rpc_front.connection import Connection
from mynode.actors.rpc_front.lock_service import FrontLocks
from mynode.actors.sql_session.actor import StatementRunner
from mynode.actors.sql_session.long_waits import LongWaits
from mynode.actors.sql_session.open_session import OpenSession, Timeouts
from mynode.actors.sql_session.scheduler import Scheduler
from mynode.actors.sql_session.short_waits import ShortWaits
from mynode.actors.state_machine.newest_view import NewestView
from mynode.actors.state_machine.space import Reserve
from mynode.actors.state_machine.state_access import ProposalIds, StateAccess
from mynode.actors.tracer import Post, Traces
from mynode.actors.workers import Workers
from mynode.base.cluster_clock import ClusterClock
from mynode.base.disk.temporary import TemporaryFiles
from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId, SessionId
from mynode.base.memory_shares import CachePool, MemoryShares
from mynode.loop.alarms import Alarms
from mynode.relation.counters import NumberSource
from mynode.server.membership.releases import PeerReleases
from mynode.server.node.caches import caches_of
from mynode.server.node.surroundings import Surroundings
from mynode.server.replication.slot_client import SlotClient
from mynode.server.requests.cluster_client import ClusterClient
from mynode.server.sessions.cluster_services import ClusterServices
from mynode.server.sessions.entrance import Entrance
from mynode.server.sessions.host import NodeHost
from mynode.server.sessions.notifier import NotifierActor
from mynode.server.space.cleaner import Cleaner
from mynode.server.space.pace import Pacer
from mynode.session.data import SessionRegistry
from mynode.session.session import Session
from mynode.session.tickets import Seal
from mynode.sql.engine.engine import SqlEngine
from mynode.sql.runtime.work_memory import Allowance
from mynode.storage.pages.cache import NodeCache


class SessionLimits(Frozen):
    """What bounds the sessions of one process.

    Attributes:
        memory_bytes: for the whole process; see also `Surroundings.account`.
        work_bytes: `work_mem`, for sessions that have not set it.
    """

    timeouts: Timeouts
    memory_bytes: int
    work_bytes: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Core:
    """All that sessions use of the rest of their node: inboxes, published values and a few shared objects.

    Attributes:
        post: sends messages to another node.
        node_cache: returns the cache of the present page file.
        refusal: see `RpcFrontActor`.
        term_checks: a worker has none.
    """

    raft: Inbox[RaftMessage]
    state_machine: Inbox[StateMessage]
    locks: Inbox[LocksMessage]
    batcher: Inbox[BatcherMessage]
    requests: Inbox[RequestsMessage]
    sweeper: Inbox[WakeUp]
    reaper: Inbox[WakeUp]
    post: Post
    published: PublishedRaft
    newest: NewestView
    silent: Published[frozenset[NodeId]]
    clock: ClusterClock
    health: Health
    releases: PeerReleases
    traces: Traces
    counters: NumberSource
    reserve: Reserve
    temporary_files: TemporaryFiles
    node_cache: Callable[[], NodeCache]
    refusal: Callable[[], MyNodeError | None]
    workers: Workers
    term_checks: TermChecks | None = None


class SqlHalf:
    """The sessions of one process. Its owner runs `alarms`, `entrance`, and the actors that it makes.

    Attributes:
        notifications, notifier_inbox: for the state machine of this process.
    """

    def __init__(self, identity: NodeIdentity, core: Core, surroundings: Surroundings, limits: SessionLimits) -> None:
        self.identity, self.core, self.limits = identity, core, limits
        self._surroundings = surroundings
        self.front_inbox: Inbox[FrontMessage] = Inbox(FRONT_REQUESTS, SESSIONS_RESERVE, surroundings.dispatcher)
        self.notifier_inbox: Inbox[WakeUp] = Inbox(1, 0, surroundings.dispatcher)
        self.notifications = PublishedNotifications()
        self._session_count = Published(0)
        self.alarms = Alarms()
        self.engine = SqlEngine()
        self.engine.numbers.source = core.counters
        shares = MemoryShares.of(limits.memory_bytes)
        self.caches = CachePool(shares.caches, partial(caches_of, core.node_cache))
        account = surroundings.account
        self.scheduler = Scheduler(
            limits.memory_bytes, surroundings.memory, surroundings.is_busy, self.caches.give_way, account
        )
        work_bytes = shares.work if account is None else MemoryShares.of(account.total_bytes).work
        self.registry = self._make_registry(Allowance(core.temporary_files, work_bytes, limits.work_bytes))
        self.engine.tallies = self.registry.statistics.tallies
        self._make_clients()
        self.entrance = self._make_entrance()

    def _make_registry(self, allowance: Allowance) -> SessionRegistry:
        node_id, core, surroundings = self.identity.node_id, self.core, self._surroundings
        host = NodeHost(
            node_id,
            core.published,
            core.newest,
            self.notifications,
            core.releases,
            core.traces,
            core.sweeper,
            core.reaper,
            core.workers,
            self._has_newest_rights,
            self.identity.system_id,
        )
        return SessionRegistry(surroundings.measures, node_id, allowance, host, Seal(surroundings.secret))

    def _has_newest_rights(self) -> bool:
        return self.access.has_newest_rights()

    def _make_clients(self) -> None:
        """The objects through which tasks send requests to the actors, and wait for the answers."""
        core, surroundings, now_ms = self.core, self._surroundings, self.core.clock.now_ms
        self.proposal_ids = ProposalIds(surroundings.random)
        self.access = access = StateAccess(
            raft=core.raft,
            state_machine=core.state_machine,
            locks=core.locks,
            newest=core.newest,
            published=core.published,
            clock=surroundings.monotonic,
            proposal_ids=self.proposal_ids,
            measures=surroundings.measures,
            alarms=self.alarms,
            space=core.reserve,
            workers=core.workers,
            term_checks=core.term_checks,
        )
        self.client = client = ClusterClient(
            self.identity.node_id,
            requests=core.requests,
            access=access,
            raft=core.published,
            silent=core.silent,
            now_ms=now_ms,
            has_workers=core.workers.exist,
        )
        pacer = Pacer(client, core.newest)
        self.new_cleaner = partial(
            Cleaner, access=access, client=client, pacer=pacer, space=core.reserve, now_ms=now_ms
        )
        self.slots = SlotClient(
            access,
            client,
            space=core.reserve,
            files=core.temporary_files,
            system_id=self.identity.system_id,
            now_ms=now_ms,
            random=surroundings.random,
        )
        self._cluster = ClusterServices(client, self.slots, pacer, self.new_cleaner, core.workers)

    def _make_entrance(self) -> Entrance:
        engine = self.engine
        return Entrance(
            self.identity.node_id,
            front=self.front_inbox,
            access=self.access,
            client=self.client,
            raft=self.core.published,
            slots=self.slots,
            session_count=self._session_count,
            roles_in=lambda view: engine.catalog(view).roles,
            registry=self.registry,
            refusal=self.core.refusal,
            workers=self.core.workers,
        )

    def make_front(self, locks: FrontLocks) -> RpcFrontActor:
        """The actor rpc_front, with this part for its locks."""
        front, core, access, random = self.front_inbox, self.core, self.access, self._surroundings.random
        waits = ShortWaits(
            self.identity.node_id, front=front, batcher=core.batcher, access=access, post=core.post, random=random
        )
        runner = StatementRunner(
            waits,
            LongWaits(access, self._cluster, self.scheduler, core.traces, random),
            front=front,
            access=access,
            locks=locks,
            scheduler=self.scheduler,
            statistics=self.registry.statistics,
        )
        return RpcFrontActor(
            inbox=front,
            runner=runner,
            locks=locks,
            alarms=self.alarms,
            make_session=self._session_maker(),
            session_count=self._session_count,
            sessions_beside=core.workers.session_count,
            refusal=core.refusal,
        )

    def make_notifier(self) -> NotifierActor:
        """The actor notifier."""
        return NotifierActor(inbox=self.notifier_inbox, backends=self.registry.backends, access=self.access)

    def _session_maker(self) -> MakeSession:
        now, random = self.core.clock.now, self._surroundings.random
        new_session = partial(Session, engine=self.engine, now=now, random=random, registry=self.registry)
        open_session = partial(
            OpenSession,
            access=self.access,
            timeouts=self.limits.timeouts,
            scheduler=self.scheduler,
            health=self.core.health,
        )

        def make(session_id: SessionId, connection: Connection, wake: Callable[[], None]) -> OpenSession:
            session = new_session(
                session_id, user=connection.user, user_id=connection.user_id, ticket=connection.client.ticket
            )
            connection.pid = session.data.number
            session.data.backend.attach(session_id, partial(connection.signal, session_id), connection.client, now())
            connection.client.cursors = session.data.cursors.by_name
            return open_session(session_id, session, connection, wake)

        return make
