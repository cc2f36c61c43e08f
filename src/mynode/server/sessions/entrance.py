"""Where clients enter a node. It opens their connections and posts their requests to rpc_front."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Sequence

import trio

from mynode.actors.inbox import Inbox
from mynode.actors.protocol import (
    FRONT_REQUESTS,
    Disconnect,
    EndSessions,
    FrontMessage,
    GatheredControls,
    Submit,
    SubmitEach,
)
from mynode.actors.published import Published, PublishedRaft
from mynode.actors.rpc_front.connection import Connection, FrontConnection
from mynode.actors.state_machine.state_access import StateAccess
from mynode.actors.workers import (
    Workers,
)
from mynode.base.errors import MyNodeError, NoQuorumError, ShuttingDownError
from mynode.base.ids import NodeId, SessionId
from mynode.mvcc.cluster_identity import ClusterIdentity, identity_of
from mynode.mvcc.view import ReadView
from mynode.relation.roles import SUPERUSER, Roles, id_of
from mynode.server.replication.slot_client import SlotClient
from mynode.server.requests.cluster_client import ClusterClient
from mynode.session.api import (
    KnownMembers,
    SessionRequest,
    StatementRequest,
)
from mynode.session.data import SessionRegistry
from mynode.session.relay import Pong
from mynode.session.tickets import FIRST_ROAMING_PID
lazy from mynode.actors.rpc_front.logins import Caller, Logins
lazy from mynode.actors.rpc_front.relay import Guest, Relay


class Entrance:
    """The node's `SessionPort`, and the `Lobby` of its relays.

    Args:
        session_count: as rpc_front publishes it.
        roles_in: returns the roles of a view.
        refusal: see `RpcFrontActor`.
    """

    def __init__(
        self,
        node_id: NodeId,
        *,
        front: Inbox[FrontMessage],
        access: StateAccess,
        client: ClusterClient,
        raft: PublishedRaft,
        slots: SlotClient,
        session_count: Published[int],
        roles_in: Callable[[ReadView], Roles],
        registry: SessionRegistry,
        refusal: Callable[[], MyNodeError | None],
        workers: Workers,
    ) -> None:
        self._workers = workers
        self.registry, self._refusal = registry, refusal
        self.guests: dict[SessionId, Guest] = {}
        self._node_id = node_id
        self._front, self.dispatcher = front, front.dispatcher
        self._access = access
        self._client = client
        self._raft = raft
        self.slots = slots
        self._session_count = session_count
        self._roles_in = roles_in
        self._followers: dict[Callable[[KnownMembers], None], None] = {}
        """Those who want to hear of changes of the members."""
        self._controls: dict[Connection, list[SessionRequest]] = {}
        """The list in each connection's last `GatheredControls`."""
        self._gathered: list[tuple[Connection, StatementRequest]] = []
        """The list in the last message of `submit_one`."""
        self._is_closed = False

    async def run(self) -> None:
        """Tell clients when the members change, until cancelled."""
        async for members in self._raft.known_members.eventual_values():
            for tell in self._followers:
                tell(members)

    @property
    def session_count(self) -> int:
        """The number of open sessions."""
        return self._session_count.value

    async def fresh_roles(self) -> Roles:
        """See `SessionPort`."""
        return self._roles_in(await self._access.open_fresh_view())

    def known_roles(self) -> Roles:
        """See `Lobby`."""
        return self._roles_in(self._access.newest_view)

    def is_superuser(self, role: str) -> bool:
        """See `SessionSource`."""
        found = self.known_roles().get(role)
        return found is not None and found.is_superuser

    def pong(self) -> Pong:
        """See `Lobby`."""
        raft, version = self._raft, self._access.newest_view.version
        is_ready = raft.leader_id is not None and self._refusal() is None
        return Pong(self._node_id, version, is_ready, raft.leads, self._node_id in raft.membership.replicas)

    def identity(self) -> ClusterIdentity | None:
        """See `Lobby`."""
        return identity_of(self._access.newest_view)

    def follow_members(self, tell: Callable[[KnownMembers], None], *, follows: bool) -> None:
        """See `Lobby`."""
        if follows:
            self._followers[tell] = None
            tell(self._raft.known_members.value)
        else:
            self._followers.pop(tell, None)

    def expect_locks(self, before: Collection[NodeId], now: Collection[NodeId]) -> None:
        """See `Lobby`."""
        expected = self.registry.locks.expected
        expected += Counter(now)
        expected -= Counter(before)
        self._access.wake_locks()

    def relay(self, logins: Logins, caller: Caller, user: str | None) -> Relay:
        """A new relay; see `Relay`. Raises like `connect`."""
        self.check_open()
        relay = Relay(self, logins, caller, user)
        relay.branches = self._workers.branches(relay)
        return relay

    def connect(self, user: str = SUPERUSER) -> FrontConnection:
        """A new client connection; see `SessionPort.connect`.

        Raises:
            ShuttingDownError: the node is stopping.
            NoQuorumError: the node is still joining the cluster, and may be far behind.
        """
        self.check_open()
        connection = FrontConnection(self, user)
        if user != SUPERUSER:
            connection.user_id = id_of(self.known_roles(), user)
        return connection

    def check_open(self) -> None:
        """Raises the errors of `connect`."""
        if self._is_closed:
            raise ShuttingDownError.of_node()
        membership = self._raft.membership
        if self._node_id not in membership.voters and self._node_id not in membership.replicas:
            raise NoQuorumError("this node has not joined the cluster yet", hint="Use another node.")
        if not self._raft.standing.last_index and (refusal := self._refusal()) is not None:
            raise refusal

    def offer(self, statements: list[tuple[Connection, StatementRequest]]) -> bool:
        """See `Lobby`."""
        return self._front.offer(SubmitEach(statements))

    def submit(self, connection: Connection, requests: Sequence[SessionRequest]) -> Sequence[SessionRequest]:
        """Returns the requests if the inbox is full. Those to cancel or close still arrive; no client repeats them."""
        if self._front.offer(Submit(connection, requests)):
            return ()
        if controls := [request for request in requests if not isinstance(request, StatementRequest)]:
            if not (gathered := self._controls.setdefault(connection, [])):
                self._front.post(GatheredControls(connection, gathered))
            gathered += controls[: FRONT_REQUESTS - len(gathered)]
        return requests

    def submit_one(self, connection: Connection, request: StatementRequest) -> None:
        """See `Router`. Statements share a message until rpc_front takes it, so there is always room for them."""
        if self._gathered or self._front.post(SubmitEach(self._gathered)):
            self._gathered.append((connection, request))
        else:
            connection.refuse(request, ShuttingDownError.of_node())

    async def cancel_elsewhere(self, pid: int, secret: int) -> None:
        """See `SessionPort.cancel_elsewhere`."""
        if pid >= FIRST_ROAMING_PID or pid not in self.registry.backends.by_pid:
            await self._client.cancel_elsewhere(pid, secret)

    def closed(self, connection: Connection) -> None:
        """See `Lobby`."""
        self._controls.pop(connection, None)
        self._front.post(Disconnect(connection))

    async def drain(self) -> None:
        """Accept no new work, and return when all sessions have ended.

        A session ends as soon as it runs no statement and has no open transaction. New statements outside a transaction
        are refused, so that clients send them to another node.
        """
        await self._end_sessions(at_once=False)

    async def stop(self) -> None:
        """Refuse new requests, cancel running statements, and return when each has its final reply in the queue."""
        await self._end_sessions(at_once=True)

    async def _end_sessions(self, *, at_once: bool) -> None:
        self._is_closed, done = True, trio.Event()
        if self._front.post(EndSessions(at_once, done)):
            await done.wait()
