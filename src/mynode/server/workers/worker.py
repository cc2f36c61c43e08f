"""A worker: a `SqlHalf` and a state machine, around a link to the core. It contains no transport for clients."""

from __future__ import annotations

import os
import pickle
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import count
from math import inf
from typing import Any

import trio

from mynode.actors.health import Health, Trouble
from mynode.actors.inbox import Inbox, Reply
from mynode.actors.ports import NodeIdentity
from mynode.actors.protocol import STATE_INBOX, NewLeader, StateMessage, WakeUp
from mynode.actors.published import Published, PublishedRaft
from mynode.actors.rpc_front.lock_service import search_load
from mynode.actors.rpc_front.logins import Logins
from mynode.actors.rpc_front.relay import PINGS_PER_REPORT, Relay
from mynode.actors.state_machine.actor import StateMachineActor
from mynode.actors.tracer import Tracer
from mynode.actors.workers import EndListeners, FindHeld, Held, LoseAdvisoryLocks, SearchLoad
from mynode.base.cluster_clock import ClusterClock
from mynode.base.disk import Disk, File
from mynode.base.disk.temporary import TemporaryFiles
from mynode.base.errors import CorruptionError, MyNodeError
from mynode.base.frozen import Frozen, replace
from mynode.base.ids import NodeId
from mynode.base.invariant import unreachable
from mynode.loop.dispatcher import Wait
from mynode.machine.machine import Machine
from mynode.mvcc.view import ReadView
from mynode.server.membership.releases import PeerReleases
from mynode.server.node.sql_half import Core, SessionLimits, SqlHalf
from mynode.server.node.surroundings import Surroundings
from mynode.server.requests.session_questions import SessionQuestion, answer_here
from mynode.server.workers.branches import Branch, shed_sessions
from mynode.server.workers.follower import Follower
from mynode.server.workers.link import Link, Wire
from mynode.server.workers.load import LoadMeter
from mynode.server.workers.messages import (
    TICK_S,
    Applied,
    BranchRequests,
    CatchUp,
    CloseBranch,
    Drain,
    Facts,
    FoundDamage,
    Hello,
    HoldBranch,
    LeavePlace,
    Left,
    MoveToBase,
    OpenBranch,
    Report,
    SendReport,
    Shed,
    TakePlace,
)
from mynode.server.workers.uplink import CoreCounters, CoreLocks, CoreReserve, CoreTraces, Siblings, Uplink


class Berth(Frozen):
    """What a worker gets from whoever starts it.

    Attributes:
        disk: the node's data directory.
        busy_s: see `WorkerSetup`.
    """

    identity: NodeIdentity
    number: int
    wire: Wire
    feed: File
    disk: Disk
    surroundings: Surroundings
    limits: SessionLimits
    busy_s: Callable[[], float]


async def receive_hello(wire: Wire) -> Hello:
    """The core's first frame. No other follows until the worker has reported. Raises `EOFError`."""
    while not (frames := wire.take()):
        await wire.arrived()
    hello: Hello = pickle.loads(frames[0])
    return hello


@contextmanager
def telling_of_damage(wire: Wire) -> Iterator[None]:
    """For a worker's whole life. The core may have the damaged page in its cache, and would only see workers die."""
    try:
        yield
    except* CorruptionError as group:
        error: BaseException = group
        while isinstance(error, BaseExceptionGroup):
            error = error.exceptions[0]
        wire.send(pickle.dumps([FoundDamage(f"its files are damaged: {error}")]))
        raise


class Worker:
    """While `run` runs, `sql.entrance` accepts clients. Also implements `Places`. Raises `DiskError`.

    Attributes:
        logins: for the sessions of relays. Its owner may replace it; the worker keeps its token up to date.
        stop_serving: called after the sessions have ended for good, to send their last replies.
    """

    def __init__(self, berth: Berth, hello: Hello) -> None:
        self._berth, self._facts = berth, hello.facts
        surroundings = berth.surroundings
        surroundings.measures.started = hello.started
        self._state_inbox: Inbox[StateMessage] = Inbox(STATE_INBOX, STATE_INBOX, surroundings.dispatcher)
        self._leavings: tuple[Inbox[WakeUp], Inbox[WakeUp]] = (
            Inbox(1, 0, surroundings.dispatcher),
            Inbox(1, 0, surroundings.dispatcher),
        )
        self._follower = follower = Follower(berth.feed, berth.disk, self._state_inbox)
        machine = follower.begin(hello.base)
        self._link = Link(berth.wire, surroundings.dispatcher, lambda: follower.newest.value)
        self._uplink = Uplink(self._link, follower, surroundings.monotonic)
        self._reserve = CoreReserve(berth.disk, hello.facts.reserve)
        self._refusal = Published[MyNodeError | None](None)
        self.sql = SqlHalf(berth.identity, self._make_core(), surroundings, berth.limits)
        self._uplink.front = self.sql.front_inbox
        self._locks = CoreLocks(self.sql.access, self.sql.registry.locks, berth.feed)
        self._state_machine = self._make_state_machine(machine)
        self.logins = Logins(self.sql.entrance)
        self.stop_serving: Callable[[], Awaitable[None]] = trio.lowlevel.checkpoint
        self._branches: dict[int, Branch] = {}
        self._batches, self._load, self._load_meter = 0, 0.0, LoadMeter(berth.busy_s)

    def _make_core(self) -> Core:
        berth, follower, uplink, refusal = self._berth, self._follower, self._uplink, self._refusal
        node_id, surroundings = berth.identity.node_id, berth.surroundings
        published = PublishedRaft(self._facts.standing, self._facts.membership)
        return Core(
            raft=uplink,
            state_machine=uplink,
            locks=uplink,
            batcher=uplink,
            requests=uplink,
            reaper=self._leavings[0],
            sweeper=self._leavings[1],
            post=_post_nothing,
            published=published,
            newest=follower.newest,
            silent=Published(self._facts.silent),
            clock=ClusterClock(node_id, now=surroundings.now, monotonic=surroundings.monotonic),
            health=Health(),
            releases=PeerReleases(node_id, published, follower.newest),
            traces=CoreTraces(self._link),
            counters=CoreCounters(published, uplink),
            reserve=self._reserve,
            temporary_files=TemporaryFiles(berth.disk, self._reserve.check_temporary, f"worker-{berth.number}-"),
            node_cache=lambda: follower.cache,
            refusal=lambda: refusal.value,
            workers=Siblings(berth.number, self._link),
        )

    def _make_state_machine(self, machine: Machine) -> StateMachineActor:
        core = self.sql.core
        return StateMachineActor(
            machine,
            inbox=self._state_inbox,
            raft=core.raft,
            newest=core.newest,
            tracer=Tracer(self._berth.identity.node_id, now_us=int, post=_post_nothing, raft=core.published),
            notifications=self.sql.notifications,
            notifier=self.sql.notifier_inbox,
        )

    async def run(self) -> None:
        """Run until the core has gone."""
        sql, node_id = self.sql, self._berth.identity.node_id
        self._learn(self._facts)
        sql.front_inbox.post(NewLeader(0, node_id, 0, (), None))  # All jobs go to the core, whoever leads.
        async with trio.open_nursery() as nursery:
            front = sql.make_front(self._locks)
            for part in (self._state_machine, front, sql.make_notifier(), self._follower):
                nursery.start_soon(part.run)
            nursery.start_soon(sql.alarms.run, self._berth.surroundings.sleep)
            nursery.start_soon(self._leavings[0].serve, self._leave_indexes)
            nursery.start_soon(self._leavings[1].serve, self._leave_schemas)
            nursery.start_soon(self._keep_reporting)
            await self._link.run(partial(self._handle, nursery))
            nursery.cancel_scope.cancel()

    def close(self) -> None:
        """After `run`, for a worker that is no process: give up the page file, whose space may be needed."""
        self._follower.close()

    # --- from the core ------------------------------------------------------------------------------------------------

    def _handle(self, nursery: trio.Nursery, message: object, reply: Reply[Any]) -> Wait | None:
        match message:
            case Applied(version):
                self._locks.refresh()
                if self._follower.newest.value.version < version:
                    self._follower.look()
                    self._follower.ask_view(version, applied := Reply[ReadView]())
                    return applied.arrived
            case BranchRequests(number, batch):
                self._batches += 1
                self._branches[number].submit(batch)
            case CatchUp():
                self._follower.look()
            case SendReport():
                self._report()
                reply.answer(True)
            case Facts():
                self._learn(message)
            case OpenBranch(number, caller, user, user_id):
                relay = Relay(self.sql.entrance, self.logins, caller, user)
                relay.user_id = user_id
                self._branches[number] = Branch(number, relay, self._link)
                nursery.start_soon(self._branches[number].run)
            case HoldBranch(number, is_held):
                self._branches[number].hold(is_held=is_held)
            case CloseBranch(number):
                self._branches.pop(number).relay.close()
            case MoveToBase() | Drain() | SearchLoad() | Shed():
                nursery.start_soon(self._carry_out, message, reply)
            case _:
                self._handle_sessions(message, reply)
        return None

    def _handle_sessions(self, message: object, reply: Reply[Any]) -> None:
        sql, backends = self.sql, self.sql.registry.backends
        match message:
            case FindHeld():
                reply.answer(Held(*backends.taken_indexes(), sql.registry.temporary_schemas()))
            case LoseAdvisoryLocks(before):
                backends.lose_advisory_locks(before, sql.access.newest_view)
            case EndListeners(why):
                backends.listeners.end_all(why)
            case _ if isinstance(message, SessionQuestion):
                reply.answer(answer_here(message, backends, sql.access, sql.core.clock.now()))
            case _:
                unreachable(f"the core sends no {type(message).__name__}")

    async def _carry_out(self, message: MoveToBase | Drain | SearchLoad | Shed, reply: Reply[Any]) -> None:
        match message:
            case SearchLoad(load, keys):
                writes = self.sql.registry.locks.loads.get(load)
                reply.answer([] if writes is None else await search_load(writes.search(keys)))
                return
            case MoveToBase(number):
                self._follower.look()
                await self._follower.base.wait_value(lambda present: present >= number)
            case Drain(at_once=False):
                await self.sql.entrance.drain()
            case Drain():
                await self.sql.entrance.stop()
                await self.stop_serving()
                for branch in self._branches.values():
                    branch.write()
            case Shed():
                with self._berth.surroundings.dispatcher:
                    shed_sessions(self.sql.entrance)
        self._report()
        reply.answer(True)

    def _learn(self, facts: Facts) -> None:
        core, registry = self.sql.core, self.sql.registry
        core.published.standing = replace(facts.standing, fresh_until_ms=-inf)  # Only the feed is new enough for that.
        core.published.leader.value, core.published.membership = facts.leader, facts.membership
        core.silent.value, self._refusal.value = facts.silent, facts.refusal
        core.releases.announced, core.clock.since_epoch_s = facts.releases, facts.since_epoch_s
        self._reserve.facts, self.logins.token = facts.reserve, facts.token
        registry.seal.use(facts.seal_key)
        self._uplink.facts = facts.number

    # --- to the core --------------------------------------------------------------------------------------------------

    async def _keep_reporting(self) -> None:
        """The first report waits until the worker has caught up."""
        self._follower.ask_view(self._follower.look().applied, applied := Reply[ReadView]())
        await applied.arrived()
        del applied  # It has a view.
        for ticks in count(1):
            self._report()
            await self._berth.surroundings.sleep(TICK_S)
            self._load = self._load_meter.take()
            for branch in () if ticks % PINGS_PER_REPORT else self._branches.values():
                branch.relay.report_listeners()

    def _report(self) -> None:
        sql, backends = self.sql, self.sql.registry.backends.by_pid
        self._uplink.forget_others(backends.keys())
        self._link.sweep()
        measures = (statistics := sql.registry.statistics).measures.take()
        self._link.tell(
            Report(
                os.getpid(),
                self._load,
                self._batches,
                bool(sql.front_inbox.waiting),
                frozenset(sql.entrance.guests).union(each.session for each in backends.values()),
                sql.registry.backends.databases(),
                self._follower.oldest_base(),
                self._follower.base.value,
                sql.core.health.words_for(Trouble.FILES_DAMAGED),
                measures,
                statistics.take() if measures.statements or statistics.tallies else None,
                statistics.take_transactions(),
            )
        )

    def _leave_indexes(self, woken: list[WakeUp]) -> None:
        if indexes := self.sql.registry.backends.left_indexes:
            self._link.tell(Left(indexes.copy(), set()))
            indexes.clear()

    def _leave_schemas(self, woken: list[WakeUp]) -> None:
        if woken:
            self._link.tell(Left(set(), self.sql.registry.abandoned.copy()))
            self.sql.registry.abandoned.clear()

    async def take_place(self) -> bool:
        """See `Places`."""
        with trio.CancelScope(shield=True):
            has_place: bool = await self._link.call(TakePlace())
        return has_place

    def leave_place(self) -> None:
        """See `Places`."""
        self._link.tell(LeavePlace())


def _post_nothing(_peer: NodeId, _messages: object) -> bool:
    """Only the core talks to other nodes."""
    return False
