"""Real nodes in one Trio run, with a network and disks in memory: no sockets, no threads, no files.

Use it with Trio's `MockClock(autojump_threshold=0)`. Time is then virtual, and a test of several minutes takes moments.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from random import Random, randbytes
from sys import maxsize

import trio
from trio.testing import memory_stream_pair, memory_stream_pump
from trio_util import move_on_when, wait_any

from mynode.actors.ports import Hello, NodeIdentity, NodeStatus, PeerMessage
from mynode.actors.rpc_front.connection import FrontConnection
from mynode.actors.rpc_front.logins import Caller, Logins
from mynode.actors.rpc_front.relay import Relay
from mynode.actors.sql_session.open_session import DEFAULT_TIMEOUTS, Timeouts
from mynode.base.address import Address
from mynode.base.disk.memory import MemoryDisk, Operation
from mynode.base.errors import (
    ConnectionFailedError,
    DiskError,
    MyNodeError,
    NodeRefusedError,
    ProtocolViolationError,
    ShuttingDownError,
)
from mynode.base.frozen import Frozen
from mynode.base.ids import Incarnation, LogIndex, NodeId, Term
from mynode.base.limits import (
    CHECKPOINT_ENTRIES,
    FOLLOWER_PATIENCE_TICKS,
    MAX_CLOCK_DRIFT_PERCENT,
    SEGMENT_BYTES,
    WORK_BYTES,
)
from mynode.base.process.memory import ProcessMemory
from mynode.base.security.keyring import Keyring
from mynode.client.transport import Received, Transport
from mynode.relation.roles import SUPERUSER
from mynode.server.backup.settings import BackupSettings
from mynode.server.backup.writer import BackupTarget
from mynode.server.node import Node, NodeFiles, Surroundings, Timing
from mynode.server.node.sql_half import SessionLimits
from mynode.server.postgres.server import PostgresServer
from mynode.server.rpc.batches import pack_batch
from mynode.server.rpc.relay_codec import ClientCodec, NodeCodec
from mynode.server.workers.pool import WorkerSetup
from mynode.server.workers.worker import Worker
from mynode.session.api import CancelRequest, Row, StatementReply, StatementRequest
from mynode.session.data import SessionRegistry
from mynode.session.relay import RelayRequest
from mynode.storage.pages import PageEngine
from mynode.tools.verification.simulation.recording import Recorder
from mynode.tools.verification.simulation.workers import TaskSpawner, WorkerTask
from mynode.transactions.lock_messages import Adopt, LockRequests

LATENCY_S = 2**-10
"""The time that each message takes. A power of two has no rounding errors, so two events can fall on one moment."""
MUTE_POLL_S = 0.05
"""How often a held-back reply checks whether its node is still muted."""
WORKER_HANG_S = 5.0
"""Far less than in production, so that a paused worker is sometimes replaced."""
_LEADER_POLL_S = 0.5
"""How often a wait for a leader looks for other nodes or voters."""


@dataclass
class MemoryNetwork:
    """Carries messages between the nodes.

    A paused node neither sends nor receives. Messages to it wait, as they would in the kernel's buffers.

    Attributes:
        nodes: the running nodes.
        cut: pairs of sender and receiver whose messages are lost.
        recorder: records the run; None for no recording.
        delays_s: how much longer the messages of these nodes take, in both directions.
        stalls_s: each of the next requests to take over a session's locks holds its link up for one of these times.
    """

    nodes: dict[NodeId, Node] = field(default_factory=dict)
    cut: set[tuple[NodeId, NodeId]] = field(default_factory=set)
    recorder: Recorder | None = None
    delays_s: dict[NodeId, float] = field(default_factory=dict)
    stalls_s: list[float] = field(default_factory=list)
    _paused: dict[NodeId, trio.Event] = field(default_factory=dict)

    def partition(self, *groups: Sequence[NodeId]) -> None:
        """Lose all messages between nodes of different groups."""
        group_of = {node: number for number, group in enumerate(groups) for node in group}
        self.cut = {(a, b) for a in group_of for b in group_of if group_of[a] != group_of[b]}

    def look(self, node: NodeId) -> float:
        """Record the node's state if it has changed. Returns the time."""
        if self.recorder is not None:
            self.recorder.links(self.cut)
            running = self.nodes.get(node)
            self.recorder.state(node, None if running is None else running.raft.standing)
        return trio.current_time()

    def heal(self) -> None:
        """Repair all links."""
        self.cut, self.delays_s = set(), {}

    def pause(self, node: NodeId) -> None:
        """Pause the node's process, as SIGSTOP does."""
        self._paused.setdefault(node, trio.Event())

    def resume(self, node: NodeId) -> None:
        """Let the node continue. Also called when it has ended, so that nothing waits for it any more."""
        event = self._paused.pop(node, None)
        if event is not None:
            event.set()

    async def wait_while_paused(self, node: NodeId) -> None:
        """Wait while the node is paused."""
        while (event := self._paused.get(node)) is not None:
            await event.wait()


@dataclass(slots=True)
class NodeClock:
    """A node's clock, which may be wrong.

    Attributes:
        rate: how fast it runs; 2.0 is twice as fast as it should.
        offset_s: how far the date and time are wrong, in seconds.
        disk_delay_s: how long each disk operation takes.
    """

    network: MemoryNetwork
    node_id: NodeId
    rate: float = 1.0
    offset_s: float = 0.0
    disk_delay_s: float = 0.0
    _counted_s: float = 0.0
    """The monotonic time at `_since_s`, when the rate was last set."""
    _since_s: float = 0.0

    def set_rate(self, rate: float) -> None:
        """Change how fast the clock runs from now on."""
        self._counted_s, self._since_s = self.monotonic(), trio.current_time()
        self.rate = rate

    def monotonic(self) -> float:
        """The monotonic time; it advances even while the node is paused."""
        return self._counted_s + self.rate * (trio.current_time() - self._since_s)

    async def sleep(self, seconds: float) -> None:
        """Sleep for this many seconds of this clock, and while the node is paused."""
        await trio.sleep(seconds / self.rate)
        await self.network.wait_while_paused(self.node_id)

    def now(self) -> datetime:
        """The date and time."""
        return datetime.fromtimestamp(trio.current_time() + self.offset_s, UTC)

    async def run_blocking[T](self, function: Callable[[], T]) -> T:
        """Run a disk operation, once the node is not paused."""
        if self.disk_delay_s:
            await trio.sleep(self.disk_delay_s)
        await self.network.wait_while_paused(self.node_id)
        return function()


class _MemoryStream(Frozen):
    """A connection to a node, which breaks when that node ends, even if it is started again."""

    network: MemoryNetwork
    sender: NodeId
    receiver: NodeId
    incarnation: Incarnation
    node: Node

    def send_nowait(self, messages: Sequence[PeerMessage]) -> bool:
        return False  # Messages take time.

    async def send(self, messages: Sequence[PeerMessage]) -> None:
        began = self.network.look(self.sender)
        arrives = False
        try:
            arrives = await self._carry(messages)
        finally:
            if self.network.recorder is not None:
                self.network.recorder.message(began, self.sender, self.receiver, messages, arrives=arrives)
                self.network.look(self.receiver)

    async def _carry(self, messages: Sequence[PeerMessage]) -> bool:
        """Take messages to the other node. Returns whether they arrive."""
        stalls_s, delays_s = self.network.stalls_s, self.network.delays_s
        latency_s = LATENCY_S + delays_s.get(self.sender, 0) + delays_s.get(self.receiver, 0)
        await trio.sleep(stalls_s.pop() if stalls_s and any(map(_adopts, messages)) else latency_s)
        await self.network.wait_while_paused(self.sender)
        await self.network.wait_while_paused(self.receiver)
        node = self.node
        if self.network.nodes.get(self.receiver) is not node:
            raise ConnectionFailedError(f"node {self.receiver} is down")
        is_cut = (self.sender, self.receiver) in self.network.cut
        if is_cut or node.is_known_otherwise(self.sender, self.incarnation):
            return False
        with node.front.dispatcher:
            node.receive(self.sender, tuple(messages), self._refused)
        return True

    def _refused(self, reason: str) -> None:
        """A node refuses only invalid messages, and no node here sends any: this is a bug."""
        raise AssertionError(f"node {self.receiver} refused a message of node {self.sender}: {reason}")


def _adopts(message: PeerMessage) -> bool:
    return isinstance(message, LockRequests) and any(isinstance(each, Adopt) for each in message.operations)


class _MemoryTransport(Frozen):
    network: MemoryNetwork
    sender: NodeId
    incarnation: Incarnation

    @asynccontextmanager
    async def connect(self, peer: NodeId, address: Address, incarnation: Incarnation) -> AsyncIterator[_MemoryStream]:
        await trio.sleep(LATENCY_S)
        await self.network.wait_while_paused(peer)
        node = self.network.nodes.get(peer)
        if node is None:
            raise ConnectionFailedError(f"node {peer} is down")
        if (self.sender, peer) not in self.network.cut:
            try:
                node.greet(self.sender, Address("memory", self.sender), Hello(self.incarnation, incarnation))
            except (ShuttingDownError, ProtocolViolationError) as error:
                raise NodeRefusedError(error.message) from error
        yield _MemoryStream(self.network, self.sender, peer, self.incarnation, node)


class _RelayStream:
    """A client's connection to a node. Its messages are encoded, since the two ends must share no object."""

    direct = None

    def __init__(self, transport: _RelayTransport, relay: Relay) -> None:
        is_for_proxy = transport.user is None
        self._transport, self._relay, self._lost = transport, relay, transport.cluster.disconnected(transport.node_id)
        self._here, self._there = ClientCodec(), NodeCodec(is_for_proxy=is_for_proxy, refuse=relay.refuse)

    async def run(self) -> None:
        async with move_on_when(self._lost.wait):
            await self._relay.run()
        self._relay.close()

    async def send(self, requests: Sequence[RelayRequest]) -> None:
        for each in requests:
            if (
                type(each) is StatementRequest
                and each.move
                and (delay_s := self._transport.cluster.repeats_move_after())
            ):
                self._transport.nursery.start_soon(self._repeat, each, delay_s)
        await self._deliver(requests)

    async def _repeat(self, move: StatementRequest, delay_s: float) -> None:
        """A copy of the request arrives late, over a connection that its client has given up."""
        await trio.sleep(delay_s)
        with suppress(MyNodeError):  # The node is down.
            stream = await self._transport.connect()
            await stream._deliver([move])
            await trio.sleep(delay_s)
            await stream.close()

    async def _deliver(self, requests: Sequence[RelayRequest]) -> None:
        cluster, node_id = self._transport.cluster, self._transport.node_id
        await trio.sleep(LATENCY_S)
        if self._transport.user is not None:
            if cluster.network.recorder is not None:
                cluster.network.recorder.requests(node_id, requests)
            requests = [each for each in requests if not (type(each) is CancelRequest and cluster.loses_control())]
        await cluster.network.wait_while_paused(node_id)
        with self._relay.lobby.dispatcher:
            batch, branches = pack_batch(list(map(self._here.encode, requests))), self._relay.branches
            self._relay.submit(self._there.decode(batch if branches is None else branches.route(batch)))
        if any(type(each) is StatementRequest for each in requests):
            cluster.hang_up_by_chance(node_id)

    async def receive(self) -> Sequence[Received]:
        replies, (members, identity) = await self._relay.replies(), self._relay.take_facts()
        items = self._there.encode(replies) + ([] if self._relay.branches is None else self._relay.branches.take())
        batch = pack_batch(items)
        await self._transport.wait_for_delivery()
        if self._lost.is_set() or not (items or members):
            raise ConnectionFailedError("the connection is lost")
        if self._transport.user is not None and (recorder := self._transport.cluster.network.recorder) is not None:
            recorder.replies(self._transport.node_id, replies)
        return [*filter(None, [members, identity]), *self._here.decode(batch)]

    async def close(self) -> None:
        await trio.sleep(LATENCY_S)
        self._relay.close()


class _RelayTransport(Frozen):
    """How a proxy reaches a node, or the client of this user; implements `mynode.client.transport.Transport`."""

    cluster: InProcessCluster
    node_id: NodeId
    nursery: trio.Nursery
    user: str | None = None

    @property
    def address(self) -> str:
        return self.cluster.address(self.node_id)

    async def connect(self) -> _RelayStream:
        await self.wait_for_delivery()
        front = self.running_node().front
        relay = front.relay(Logins(front, trusts_network=True), Caller("", is_here=False), self.user)
        stream = _RelayStream(self, relay)
        self.nursery.start_soon(stream.run)
        return stream

    async def status(self) -> NodeStatus:
        await self.wait_for_delivery()
        return await self.running_node().status()

    async def wait_for_delivery(self) -> None:
        """Wait for the network latency of a reply, and for as long as the node is muted."""
        await trio.sleep(LATENCY_S)
        await self.cluster.network.wait_while_paused(self.node_id)
        while True:
            if self.node_id not in self.cluster.muted or self.cluster.ended(self.node_id).is_set():
                return
            await trio.sleep(MUTE_POLL_S)

    def running_node(self) -> Node:
        """Raises `ConnectionFailedError` if it is down."""
        node = self.cluster.nodes.get(self.node_id)
        if node is None:
            raise ConnectionFailedError(f"node {self.node_id} is down")
        return node


class InProcessCluster:
    """The nodes 1 to `size`, and others that join later. Each can be started, stopped and crashed, and keeps its disk.

    Args:
        workers: returns how many a node has. They get all its clients, unless none of them is ready.

    Attributes:
        lease_reads: see `NodeConfig`. If set, clocks run at different rates, within the limits that leases allow.
        spawners: those of the nodes with workers, from their last start.
        engines: each node's page engine, from its last start.
        muted: the nodes whose replies do not reach clients, although requests reach the nodes.
        keyrings: those of the nodes that are in the cluster's roster.
        core_sessions: see `WorkerSetup`.
        founds_with_all: see `RaftConfig`.
        clocks: each node's clock, which it keeps across restarts.
        lost_control_share: the share of the clients' requests to cancel a statement that is lost, from 0 to 1.
        hang_up_share: the share of client messages after which the connection breaks, before any reply.
        repeated_move_share: the share of the requests to move a session that arrive once more, seconds later.
    """

    def __init__(
        self,
        size: int,
        *,
        seed: int,
        nursery: trio.Nursery,
        checkpoint_entries: int = CHECKPOINT_ENTRIES,
        segment_bytes: int = SEGMENT_BYTES,
        timeouts: Timeouts = DEFAULT_TIMEOUTS,
        lease_reads: bool = False,
        follower_patience_ticks: int = FOLLOWER_PATIENCE_TICKS,
        memory: ProcessMemory | None = None,
        max_memory_bytes: int = maxsize,
        work_bytes: int = WORK_BYTES,
        backup: Callable[[NodeId], BackupTarget] | None = None,
        workers: Callable[[NodeId], int] = lambda _: 0,
    ) -> None:
        self._workers = workers
        self.spawners: dict[NodeId, TaskSpawner] = {}
        self._backup = backup
        self.lease_reads = lease_reads
        self._follower_patience_ticks = follower_patience_ticks
        self.network = MemoryNetwork()
        self.muted: set[NodeId] = set()
        self.lost_control_share = 0.0
        self.core_sessions = 0
        self.founds_with_all = False
        self.hang_up_share = self.repeated_move_share = 0.0
        self.keyrings: dict[NodeId, Keyring] = {}
        self.clocks: dict[NodeId, NodeClock] = {}
        self.disks = {node: MemoryDisk(seed=seed + node) for node in range(1, size + 1)}
        self._members = {node: Address("memory", node) for node in self.disks}
        self._incarnations: dict[NodeId, Incarnation] = {}
        self._random = Random(seed)
        self._checkpoint_entries = checkpoint_entries
        self._segment_bytes = segment_bytes
        self.engines: dict[NodeId, PageEngine] = {}
        self._nursery = nursery
        self._timeouts = timeouts
        self._memory = memory
        self._max_memory_bytes = max_memory_bytes
        self._work_bytes = work_bytes
        self._scopes: dict[NodeId, trio.CancelScope] = {}
        self._ended: dict[NodeId, trio.Event] = {}
        self._disconnected: dict[NodeId, trio.Event] = {}
        self._failing: set[NodeId] = set()
        """Nodes whose next sync fails."""

    @property
    def nodes(self) -> dict[NodeId, Node]:
        """The running nodes."""
        return self.network.nodes

    def transports(self) -> Sequence[Transport]:
        """The transports to all nodes, running or not, for `open_client`."""
        return [self.transport(self.address(node_id)) for node_id in self.disks]

    def transport(self, address: str) -> Transport:
        """The transport to the node at `address`."""
        return _RelayTransport(self, Address.parse(address).port, self._nursery, SUPERUSER)

    def relay_transports(self) -> Sequence[Transport]:
        """Like `transports`, for `open_proxy`."""
        return [self.relay_transport(self.address(node_id)) for node_id in self.disks]

    def relay_transport(self, address: str) -> Transport:
        """Like `transport`, for a proxy. The nodes trust its clients until the superuser has a password."""
        return _RelayTransport(self, Address.parse(address).port, self._nursery)

    async def connect_postgres(self, node_id: NodeId | None = None) -> trio.abc.Stream:
        """Connect to this or a random node with PostgreSQL's protocol. Raises `OSError` if none runs."""
        await trio.sleep(LATENCY_S)
        if not self.nodes:
            raise ConnectionRefusedError("all nodes are down")
        node_id = node_id or self._random.choice(sorted(self.nodes))
        (server, task), lost = self._postgres_server(self.nodes[node_id]), self.disconnected(node_id)
        here, there = memory_stream_pair()

        async def carry_request() -> None:
            await trio.sleep(LATENCY_S)
            await self.network.wait_while_paused(node_id)
            if task is not None:
                await task.is_running.wait_value(True)
            memory_stream_pump(here.send_stream, there.receive_stream)

        async def serve() -> None:
            async with (
                there,
                move_on_when(lost.wait if task is None else partial(wait_any, lost.wait, task.ended.wait)),
            ):
                await server.serve(there)

        here.send_stream.send_all_hook = carry_request
        here.receive_stream.receive_some_hook = _RelayTransport(self, node_id, self._nursery).wait_for_delivery
        self._nursery.start_soon(serve)
        return here

    def _postgres_server(self, node: Node) -> tuple[PostgresServer, WorkerTask | None]:
        member = None if node.pool is None else node.pool.choose()
        task = None if member is None else self.spawners[node.node_id].tasks[member.number]
        worker = None if task is None else task.worker
        server = PostgresServer(node.front if worker is None else worker.sql.entrance, self._random)
        server.places = worker or node.pool
        if member is not None:
            member.arrivals += 1
        return server, task

    def ended(self, node_id: NodeId) -> trio.Event:
        """An event that is set when the node, as last started, has ended."""
        return self._ended[node_id]

    def loses_control(self) -> bool:
        """Decide whether to lose a client's request to cancel a statement."""
        return self._random.random() < self.lost_control_share

    def repeats_move_after(self) -> float:
        """Decide after how many seconds a request to move a session arrives again; 0 for never."""
        is_repeated = self.repeated_move_share and self._random.random() < self.repeated_move_share
        return self._random.uniform(LATENCY_S, 4) if is_repeated else 0

    def disconnected(self, node_id: NodeId) -> trio.Event:
        """An event that is set when the present client connections to the node break."""
        return self._disconnected[node_id]

    def hang_up(self, node_id: NodeId) -> None:
        """Break all client connections to the node. Clients can connect again at once."""
        self._disconnected[node_id].set()
        self._disconnected[node_id] = trio.Event()

    def hang_up_by_chance(self, node_id: NodeId) -> None:
        """See `hang_up_share`."""
        if self.hang_up_share and self._random.random() < self.hang_up_share:
            self.hang_up(node_id)

    async def join(self, node_id: NodeId) -> Node:
        """Start a new node, which then waits until it is added to the cluster. Restart it with `start`."""
        self.disks[node_id] = MemoryDisk(seed=self._random.randrange(2**32))
        return await self.start(node_id)

    def empty(self, node_id: NodeId) -> None:
        """Replace the disk of a stopped node with an empty one."""
        self.disks[node_id] = MemoryDisk(seed=self._random.randrange(2**32))
        del self._incarnations[node_id]

    @staticmethod
    def address(node_id: NodeId) -> str:
        """The node's address, as clients and operators write it."""
        return str(Address("memory", node_id))

    async def start(self, node_id: NodeId, unfitting: tuple[LogIndex, Term] | None = None) -> Node:
        """Start a node with the data that its disk has. For `unfitting`, see `NodeFiles.open`."""
        incarnation = self._incarnations.setdefault(node_id, f"{self._random.getrandbits(64):016x}")
        files = NodeFiles.open(self.disks[node_id], incarnation, segment_bytes=self._segment_bytes, unfitting=unfitting)
        self.engines[node_id] = files.engine
        clock = self.clocks.setdefault(node_id, NodeClock(self.network, node_id))
        if self.lease_reads:
            clock.set_rate(self._random.uniform(1 - MAX_CLOCK_DRIFT_PERCENT / 100, 1))
        own, keyring = None if self._backup is None else self._backup(node_id), self.keyrings.get(node_id)
        surroundings = Surroundings(
            transport=_MemoryTransport(self.network, node_id, incarnation),
            random=Random(self._random.random()),
            now=clock.now,
            monotonic=clock.monotonic,
            sleep=clock.sleep,
            run_blocking=clock.run_blocking,
            memory=self._memory,
            secret=b"in process",
            backup=None if own is None and keyring is None else BackupSettings(own, keyring=keyring),
            keyring=keyring,
        )
        node = Node(
            NodeIdentity("test", node_id),
            self._members if node_id in self._members else {},
            files,
            timing=Timing(lease_reads=self.lease_reads, follower_patience_ticks=self._follower_patience_ticks),
            surroundings=surroundings,
            checkpoint_entries=self._checkpoint_entries,
            timeouts=self._timeouts,
            max_memory_bytes=self._max_memory_bytes,
            work_bytes=self._work_bytes,
            workers=self._worker_setup(node_id, surroundings),
            founds_with_all=self.founds_with_all,
        )
        self.network.nodes[node_id] = node
        self._ended[node_id] = trio.Event()
        self._disconnected[node_id] = trio.Event()
        self._scopes[node_id] = trio.CancelScope()
        self._nursery.start_soon(self._run, node_id, node)
        return node

    def _worker_setup(self, node_id: NodeId, surroundings: Surroundings) -> WorkerSetup | None:
        if not (count := self._workers(node_id)):
            return None
        limits = SessionLimits(self._timeouts, self._max_memory_bytes, self._work_bytes)
        spawner = self.spawners[node_id] = TaskSpawner(
            NodeIdentity("test", node_id), self.disks[node_id], surroundings, limits, Random(self._random.random())
        )
        return WorkerSetup(count, spawner, spawner.busy_clock(), WORKER_HANG_S, core_sessions=self.core_sessions)

    def workers_of(self, node_id: NodeId) -> list[Worker]:
        """Those that run."""
        tasks = sorted(self.spawners[node_id].tasks.items()) if node_id in self.spawners else ()
        return [task.worker for _, task in tasks if task.worker is not None and not task.ended.is_set()]

    def registries(self, node_id: NodeId) -> list[SessionRegistry]:
        """Those of a running node's processes."""
        return [self.nodes[node_id].registry, *(each.sql.registry for each in self.workers_of(node_id))]

    async def start_all(self) -> None:
        """Start all nodes."""
        for node_id in self.disks:
            await self.start(node_id)

    async def _run(self, node_id: NodeId, node: Node) -> None:
        """Run the node until it ends.

        As in a real process, a node stops by itself when it is removed from the cluster, and starts over when a
        snapshot needs the room. It also ends when its disk fails.
        If the test caused that failure, all is well; any other exception ends the test.
        """
        with self._scopes[node_id] as scope:
            try:
                async with trio.open_nursery() as process:
                    process.start_soon(node.run)
                    await node.wait_until_it_must_stop()
                    await node.stop()
                    process.cancel_scope.cancel()
            except* DiskError:
                if not self.disks[node_id].is_without_power and node_id not in self._failing:
                    raise
            finally:  # Also when the whole test is cancelled: a crash waits for this, and is shielded.
                self._ended[node_id].set()
        if self.nodes.get(node_id) is node:
            del self.nodes[node_id]
        self._disconnected[node_id].set()
        is_stopped = scope.cancel_called or node.raft.removed.is_set() or node.displaced.is_set()
        if node.unfitting.value is not None and not (is_stopped or node_id in self._failing):
            await self._start_over(node_id, node)

    async def _start_over(self, node_id: NodeId, stopped: Node) -> None:
        for other in self.nodes.values():
            other.hung_up(node_id)
        stopped.close_tree()
        try:
            await self.start(node_id, stopped.unfitting.value)
        except DiskError:
            if not self.disks[node_id].is_without_power:
                raise

    async def kill(self, node_id: NodeId) -> None:
        """End the process at once. Data written but not synced remains, as the machine goes on running."""
        self.nodes.pop(node_id, None)
        self.network.resume(node_id)
        self._scopes[node_id].cancel()
        await self._ended[node_id].wait()
        self.network.look(node_id)
        for node in self.nodes.values():
            node.hung_up(node_id)

    async def crash(self, node_id: NodeId) -> None:
        """Cut the machine's power: the process ends at once, and data that was not synced is lost."""
        await self.kill(node_id)
        self.disks[node_id].crash()

    async def fail_sync(self, node_id: NodeId, *, within_s: float) -> bool:
        """Make the node's next sync fail, which must end the node. Returns False if there was none within that time.

        The unsynced data may still be readable but will never be written to the disk: see `MemoryDisk`.
        """
        self._failing.add(node_id)
        self.disks[node_id].fail(Operation.SYNC)
        with trio.move_on_after(within_s):
            await self._ended[node_id].wait()
        self.disks[node_id].clear_faults()
        self._failing.discard(node_id)
        return self._ended[node_id].is_set()

    async def stop(self, node_id: NodeId) -> None:
        """Stop the node as SIGTERM does."""
        await self.network.nodes[node_id].stop()
        await self.crash(node_id)

    async def leader(self) -> NodeId:
        """Wait until a majority of the voters follows one leader; returns that leader."""
        while True:
            for leader, node in self.nodes.items():
                voters = node.raft.membership.voters
                followers = [
                    each
                    for each in self.nodes.keys() & voters
                    if (change := self.nodes[each].raft.leader.value) is not None and change.leader == leader
                ]
                if leader in followers and 2 * len(followers) > len(voters):
                    return leader
            with trio.move_on_after(_LEADER_POLL_S):
                await wait_any(trio.sleep_forever, *(each.raft.leader.wait_transition for each in self.nodes.values()))


class SqlClient:
    """A SQL session on one node, without the retries and failover of the real client."""

    def __init__(self, node: Node, *, session_id: bytes | None = None, sequence: int = 0) -> None:
        self.session_id = session_id if session_id is not None else randbytes(16)
        self.sequence = sequence
        self.connection: FrontConnection = node.front.connect()
        self.tag = ""
        """That of the last statement that has succeeded."""

    async def execute(
        self, sql: str, *parameters: bool | int | float | str | bytes | None, timeout_s: float = 10.0
    ) -> list[Row]:
        """Run a statement and return its rows.

        Raises:
            MyNodeError: the statement failed.
        """
        self.sequence += 1
        return await self.retry(sql, *parameters, timeout_s=timeout_s, is_retry=False)

    async def retry(
        self,
        sql: str,
        *parameters: bool | int | float | str | bytes | None,
        timeout_s: float = 10.0,
        is_retry: bool = True,
    ) -> list[Row]:
        """Send a statement with the last sequence number again, like a client that got no reply."""
        self.connection.submit(
            [
                StatementRequest(
                    session_id=self.session_id,
                    sequence=self.sequence,
                    sql=sql,
                    parameters=parameters,
                    timeout_ms=round(1000 * timeout_s),
                    is_retry=is_retry,
                    floor=0,
                )
            ]
        )
        rows: list[Row] = []
        while True:
            replies: list[StatementReply] = await self.connection.replies()
            if not replies:
                raise ConnectionFailedError("the connection closed")
            for reply in replies:
                if reply.sequence != self.sequence:
                    continue
                rows.extend(reply.rows)
                if reply.error is not None:
                    error: MyNodeError = reply.error.to_error()
                    raise error
                if reply.completion is not None:
                    self.tag = reply.completion.tag
                    return rows
