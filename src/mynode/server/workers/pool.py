"""A node's workers as the actors of its core see them, and the choice of a process for each new session."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final, Protocol, override

import trio
from trio_util import AsyncBool, move_on_when

from mynode.actors.cluster_messages import CancelBackend, SignalBackend, Signalled
from mynode.actors.ports import WorkerStatus
from mynode.actors.rpc_front.relay import Relay
from mynode.actors.workers import AskCore, Branches, Workers
from mynode.base.disk import File
from mynode.base.errors import ShuttingDownError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId
from mynode.base.limits import KIB, MAX_CONNECTIONS, MAX_SESSIONS, MAX_WORKERS
from mynode.base.security.cluster_token import ClusterToken
from mynode.mvcc.keyspace import CATALOG
from mynode.mvcc.view import ReadView
from mynode.raft.effects import Standing
from mynode.raft.messages import Entry
from mynode.relation.keys import CATALOG_END
from mynode.server.requests.session_questions import answer_about_counts
from mynode.server.workers.branches import Router, Trunk
from mynode.server.workers.feed import Feed, Tables
from mynode.server.workers.link import Link, Wire
from mynode.server.workers.messages import CatchUp, MoveToBase, SendReport
from mynode.session.backends import PIDS_PER_NODE, Backends, node_pids
from mynode.session.host import ReadFigures
from mynode.storage.pages.engine import PageEngine

BUSY_LOAD: Final = 0.7
CORE_SESSIONS: Final = 2
"""The core takes no more. A pool opens its connections while the node is idle, and they cannot move later."""
_LOAD_SESSIONS: Final = 4
"""A fully loaded worker counts as if it had so many more sessions."""
_UNANNOUNCED_BYTES: Final = 256 * KIB
"""Workers read the feed when they need a view, at each tick, and when it has grown by this much."""
_REBASE_PATIENCE_S: Final = 2.0
_SIGNAL_PATIENCE_S: Final = 4.0
"""By then a `CancelBackend` has expired."""


def pids_of(node_id: NodeId, worker: int) -> range:
    """The process ids for the sessions of a worker, or of the core if that is 0. The core has half of them."""
    pids, each = node_pids(node_id), PIDS_PER_NODE // 2 // MAX_WORKERS
    return pids[-worker * each :][:each] if worker else pids[: -MAX_WORKERS * each]


class Process(Protocol):
    """A worker's process, as its core sees it. Its wire ends only when it is dead."""

    @property
    def wire(self) -> Wire:
        """The core's end."""

    def hand_over(self, client: int) -> bool:
        """Give it a copy of a client's socket, unless that would have to wait."""

    def has_worked(self, os_pid: int) -> bool:
        """Whether it has used a processor since the last call, or waits for a processor or the disk."""

    def kill(self) -> None:
        """End it at once. May be called twice."""

    def close(self) -> None:
        """Kill it, and close the wire."""


class Spawner(Protocol):
    """Starts the workers of a node."""

    def new_feed(self) -> File:
        """An empty file in memory."""

    def start(self, number: int, feed: File, nursery: trio.Nursery) -> Process:
        """Start the worker with this number, from 1. Raises `OSError`."""


class WorkerSetup(Frozen):
    """How a node gets its workers.

    Attributes:
        busy_s: returns for how long the core's event loop has worked so far.
        hang_timeout_s: a worker that is silent for so long is replaced.
        max_clients: of PostgreSQL's protocol, in all processes together.
        core_sessions: see `CORE_SESSIONS`.
    """

    count: int
    spawner: Spawner
    busy_s: Callable[[], float]
    hang_timeout_s: float
    token: ClusterToken | None = None
    max_clients: int = MAX_CONNECTIONS
    core_sessions: int = CORE_SESSIONS


@dataclass(eq=False)
class Member:
    """What the core knows about one running worker.

    Attributes:
        oldest_base, present_base: see `Feed.release`.
        is_silent: from its start until its first report, and whenever it has missed several.
        stalled_ticks: for how long it has neither reported nor worked.
        os_pid: 0 until its first report.
        places: how many clients of PostgreSQL's protocol it serves.
        arrivals: how many sockets it has got since its last report.
    """

    number: int
    process: Process
    link: Link
    trunk: Trunk
    oldest_base: int
    present_base: int
    is_silent: AsyncBool = field(default_factory=lambda: AsyncBool(True))
    silent_ticks: int = 0
    stalled_ticks: int = 0
    lagging_ticks: int = 0
    os_pid: int = 0
    load: float = 0.0
    places: int = 0
    arrivals: int = 0
    databases: dict[int, str] = field(default_factory=dict)

    @property
    def sessions(self) -> int:
        """About how many it has."""
        return self.places + len(self.trunk.homes)


class Pool(Workers):
    """The running workers. `Supervisor` keeps `members` and the other attributes up to date.

    Attributes:
        backends: those of the core's own sessions.
        own_load: the share of the last tick in which the core was busy.
        expected: what `backends.created` will be when the clients that the core has kept in this tick have sessions.
        is_closed: whether all new sessions stay in the core.
        restarts: how often each worker has had to be replaced.
    """

    exist = True
    backends: Backends

    def __init__(self, setup: WorkerSetup, engine: PageEngine) -> None:
        self.setup = setup
        self.feed = Feed(setup.spawner.new_feed(), engine)
        self.members: dict[int, Member] = {}
        self.own_load, self.expected = 0.0, 0
        self.restarts = Counter[int]()
        self.is_closed = False
        self.router = Router(self._choose_trunk)
        self._own_places = self._announced_end = 0

    def _responsive(self) -> list[Member]:
        return [each for each in self.members.values() if not each.is_silent.value]

    def statuses(self) -> tuple[WorkerStatus, ...]:
        """Those of all workers, running or not."""
        return tuple(
            WorkerStatus(number, self.restarts[number])
            if (each := self.members.get(number)) is None
            else WorkerStatus(
                number,
                self.restarts[number],
                each.os_pid,
                not each.is_silent.value,
                each.sessions,
                round(100 * each.load),
            )
            for number in range(1, self.setup.count + 1)
        )

    def warnings(self) -> list[str]:
        """See `NodeStatus.warnings`."""
        return [
            f"its worker {each.number} does not {'answer' if each.pid else 'run'}"
            for each in self.statuses()
            if not each.is_ready and (each.pid or each.restarts)
        ]

    # --- new sessions -------------------------------------------------------------------------------------------------

    def choose(self) -> Member | None:
        """The worker for a new session; None for the core, which needs no messages and so is quicker while idle.

        If the node has no other session, the core's load may stem from the same client's last one.
        """
        created, ready, beside = self.backends.created, self._responsive(), self.session_count()
        ready = [each for each in ready if not each.trunk.fenced]
        own = len(self.backends.by_pid) + max(0, self.expected - created)
        is_idle = (self.own_load < BUSY_LOAD or not own + beside) and own < self.setup.core_sessions
        if is_idle or self.is_closed or not ready or own + beside >= MAX_SESSIONS:
            self.expected = max(self.expected, created) + 1
            return None
        return min(ready, key=lambda each: (each.sessions + each.arrivals + _LOAD_SESSIONS * each.load, each.number))

    def _choose_trunk(self) -> Trunk | None:
        return None if (member := self.choose()) is None else member.trunk

    def hand_over(self, client: int) -> bool:
        """See `WorkerPort`."""
        if (member := self.choose()) is None or not member.process.hand_over(client):
            return False
        member.arrivals += 1
        return True

    def has_place(self) -> bool:
        """Whether the node may serve another client of PostgreSQL's protocol."""
        taken = self._own_places + sum([each.places for each in self.members.values()])
        return taken < self.setup.max_clients and len(self.backends.by_pid) + self.session_count() < MAX_SESSIONS

    async def take_place(self) -> bool:
        """See `Places`."""
        self._own_places += (has_place := self.has_place())
        return has_place

    def leave_place(self) -> None:
        """See `Places`."""
        self._own_places -= 1

    @override
    def pids(self, node_id: NodeId) -> range:
        return pids_of(node_id, 0)

    @override
    def session_count(self) -> int:
        return sum([each.sessions for each in self.members.values()])

    @override
    def branches(self, relay: Relay) -> Branches:
        return self.router.fork(relay)

    # --- messages -----------------------------------------------------------------------------------------------------

    @override
    async def ask(self, question: Frozen) -> list[Any]:
        members = [each for each in self.members.values() if each.os_pid]
        answers: dict[Member, Any] = dict.fromkeys(members)

        async def ask_one(member: Member) -> None:
            async with move_on_when(member.is_silent.wait_value, True):
                with suppress(ShuttingDownError):  # It has died.
                    answers[member] = await member.link.call(question)

        async with trio.open_nursery() as nursery:
            for member in self._responsive():
                nursery.start_soon(ask_one, member)
        return list(answers.values())

    @override
    async def collect_counts(self) -> None:
        await self.ask(SendReport())

    @override
    async def ask_core(self, question: AskCore) -> Any:
        await self.collect_counts()
        if not isinstance(question.request, ReadFigures):
            return answer_about_counts(question.request, self.backends.statistics)
        of_workers = {pid: name for each in self.members.values() for pid, name in each.databases.items()}
        return self.backends.statistics.figures(self.backends.databases() | of_workers)

    @override
    async def signal(self, signal: SignalBackend | CancelBackend) -> bool:
        async def ask_one(member: Member) -> None:
            with suppress(ShuttingDownError):
                if await member.link.call(signal) == Signalled(was_found=True):
                    found.append(member)
                    nursery.cancel_scope.cancel()

        found: list[Member] = []
        with trio.move_on_after(_SIGNAL_PATIENCE_S):
            async with trio.open_nursery() as nursery:
                for member in self.members.values():
                    if member.os_pid:
                        nursery.start_soon(ask_one, member)
        return bool(found)

    @override
    def tell(self, message: Frozen) -> None:
        for member in self.members.values():
            if member.os_pid:
                member.link.tell(message)

    @override
    def poll(self) -> None:
        for member in [each for each in self.members.values() if each.sessions]:
            member.link.poll()

    def nudge(self) -> None:
        """Have the workers read the feed and the facts."""
        self._announced_end = self.feed.head.end
        for member in self._responsive():
            member.link.tell(CatchUp())

    @override
    def announce(self) -> None:
        self.feed.head.facts += 1
        self.feed.show_head()
        self.nudge()

    # --- the feed -----------------------------------------------------------------------------------------------------

    @override
    def note_tables(self, locked: Set[bytes], loaded: Set[bytes]) -> None:
        self.feed.show_tables(Tables(frozenset(locked), frozenset(loaded)))

    @override
    def note_standing(self, standing: Standing) -> None:
        self.feed.show_standing(standing)

    @override
    def note_applied(self, entries: Sequence[Entry], view: ReadView, *, has_notifications: bool) -> None:
        if view.newest_exceeds(CATALOG, CATALOG_END, self.feed.head.applied):
            self.feed.head.catalog = view.version
        self.feed.add_entries(entries)
        if has_notifications or self.feed.head.end - self._announced_end > _UNANNOUNCED_BYTES:
            self.nudge()

    @override
    def note_checkpoint(self, engine: PageEngine) -> None:
        self.feed.add_base(engine)
        self.release_bases()
        self.nudge()

    @override
    def note_install(self) -> None:
        self.feed.head.file += 1
        self.feed.show_head()

    @override
    async def wait_until_rebased(self) -> None:
        with trio.move_on_after(_REBASE_PATIENCE_S):
            await self.ask(MoveToBase(self.feed.base.number))

    def release_bases(self) -> None:
        """Give up the checkpoints and the records of the feed that no worker needs."""
        newest, members = self.feed.base.number, self.members.values()
        self.feed.release(
            min((each.oldest_base for each in members), default=newest),
            min((each.present_base for each in members), default=newest),
        )
