"""The node's lock client and, on the leader, the cluster's lock manager. `mynode.transactions` decides.

This is a part of rpc_front, with an inbox of its own for peers, raft and the requests that must wait. On the leader,
a statement gets free locks at once, and releases its own without a message.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from math import inf
from random import Random
from typing import Final, assert_never

import trio

from mynode.actors.cluster_messages import NotHere
from mynode.actors.inbox import Forwarded, Inbox, Reply
from mynode.actors.protocol import (
    AdmitProposals,
    Appended,
    BatcherMessage,
    LinkBroken,
    LockAsk,
    LocksFromPeer,
    LocksMessage,
    LookAtLocks,
    NewLeader,
    OfferProposals,
    Orphaned,
    ProposalTurnedAway,
    RaftMessage,
    SessionsWait,
    TickNow,
    Unlock,
    WakeUp,
)
from mynode.actors.raft.links import PeerLinks
from mynode.actors.rpc_front.gate_preview import GatePreview
from mynode.actors.sql_session.driving import drive
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.actors.workers import (
    LoseAdvisoryLocks,
    SearchLoad,
    Workers,
)
from mynode.base.errors import DiskError, MyNodeError, NoQuorumError, ShuttingDownError
from mynode.base.ids import NodeId
from mynode.base.limits import MAX_ADVISORY_LOCKS
from mynode.base.pausing import paced
from mynode.base.sql_errors import DeadlockError, LockNotAvailableError, ProgramLimitExceededError
from mynode.loop.alarms import Alarms
from mynode.machine.commands import TransactionCommand
from mynode.machine.outcomes import Committed
from mynode.mvcc.keyspace import ADVISORY, revocation_key
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.view import ReadView
from mynode.raft.events import PeerIntroduced
from mynode.session.steps import Steps
from mynode.transactions.effects import Lock
from mynode.transactions.held_locks import NodeLocks, Releases
from mynode.transactions.lock_client import LockClient
from mynode.transactions.lock_manager import SILENCE_TICKS, LockManager, Revocation
from mynode.transactions.lock_messages import (
    EPOCH_BITS,
    Acquire,
    Adopt,
    Announce,
    Busy,
    Deadlocked,
    Granted,
    LockAnswer,
    LockAnswers,
    LockMessage,
    LockRequests,
    Probe,
    Probed,
    Queued,
    Reacquire,
    TurnedAway,
)
from mynode.transactions.lock_report import report

TICK_S: Final = 0.25
"""The unit of the lock manager's times. There are no ticks while nobody holds a lock."""
PATIENCE_TICKS: Final = 16
"""Without a leader, requests fail with "no quorum" after this many ticks, and advisory locks are given up. It is less
than `lock_manager.SILENCE_TICKS`."""


@dataclass(slots=True)
class _Ask:
    """A request of a session.

    Attributes:
        deadline: when `lock_timeout` ends it; it counts from the moment when the request has to wait for somebody.
        view: the request for the view that its grant needs.
    """

    reply: Reply[ReadView | Busy]
    timeout_ms: int
    deadline: float = inf
    view: Forwarded[ReadView] | None = None


class FrontLocks:
    """The part of rpc_front that deals with locks. This class sends all requests as messages."""

    def __init__(self, access: StateAccess) -> None:
        self._access = access

    async def run(self) -> None:
        """Do what needs a task, until cancelled."""

    def refresh(self) -> None:
        """Statements are about to begin, so `NodeLocks` must be up to date."""

    def take_if_free(self, lock: Lock) -> ReadView | None:
        """Carry out the effect, if that needs no wait. Returns its view; None if the caller must send a `LockAsk`."""
        return None

    def unlock(self, releases: Releases) -> None:
        """Like the message `Unlock`."""
        self._access.unlock(releases)


class LockService(FrontLocks):
    """Brings requests to the leader's lock table and proposals through its gate.

    Args:
        lose_advisory_locks: terminates the sessions that have asked for theirs before a version, or in a database
            that a view no longer has.

    Invariants: `_asks` has the requests that are neither answered nor withdrawn. A call never overtakes a message:
    it takes effect at once only while the inbox is empty, and nothing is due for the manager.
    """

    def __init__(
        self,
        node_id: NodeId,
        *,
        inbox: Inbox[LocksMessage],
        raft: Inbox[RaftMessage],
        batcher: Inbox[BatcherMessage],
        access: StateAccess,
        links: PeerLinks,
        alarms: Alarms,
        gate: GatePreview,
        shared: NodeLocks,
        workers: Workers,
        lose_advisory_locks: Callable[[float, ReadView], None],
        random: Random,
    ) -> None:
        super().__init__(access)
        self._node_id = node_id
        self._inbox = inbox
        self._raft = raft
        self._batcher = batcher
        self._shared = shared
        self._workers = workers
        self._links = links
        self._alarms = alarms
        self._gate = gate
        self._lose_advisory_locks = lose_advisory_locks
        self._random = random
        self._client = LockClient(random.getrandbits(40) << EPOCH_BITS, shared)
        self._expected = shared.expected.keys()
        self._manager: LockManager | None = None
        self._leader: NodeId | None = None
        self._unreachable: set[NodeId] = set()
        self._asks: dict[int, _Ask] = {}
        self._orphans: dict[int, int] = {}
        """By process id, for how many more ticks the locks of a session that has gone are kept."""
        self._number = 0
        self._leaderless_ticks = 0
        self._is_ticking = False

    async def run(self) -> None:
        """Serve the inbox until cancelled."""
        try:
            async with trio.open_nursery() as nursery:
                await self._inbox.serve(partial(self._turn, nursery))
        finally:
            self._alarms.clear(self._post_tick)
            self._alarms.clear(self._post_wake_up)
            self._fail_all(ShuttingDownError.of_node())
            for message in self._inbox.close():
                if isinstance(message, LockAsk):
                    message.reply.answer(ShuttingDownError.of_node())

    def _turn(self, nursery: trio.Nursery, messages: list[LocksMessage]) -> None:
        for message in messages:
            self._handle(message)
        self._flush()
        for epoch, probe, search in self._client.probes():
            nursery.start_soon(self._answer_probe, epoch, probe, search)
        if (manager := self._manager) is not None:
            for revocation in manager.revocations():
                nursery.start_soon(self._revoke, manager, revocation)

    # --- plain calls --------------------------------------------------------------------------------------------------

    def take_if_free(self, lock: Lock) -> ReadView | None:
        """See `FrontLocks`."""
        holder, view = lock.holder, self._access.newest_view
        if (manager := self._manager_at_hand()) is None or lock.last_node is not None or holder.pid in self._orphans:
            return None
        if self._client.request_of(holder.pid) is not None or self._catch_up(manager):
            return None
        if not manager.grant_at_once(self._node_id, holder, lock.locks, view.version):
            return None
        self._client.note_grant(holder, lock.locks)
        if not self._is_ticking:
            self._begin_ticks()
        return view

    def unlock(self, releases: Releases) -> None:
        """Like the message `Unlock`."""
        if (manager := self._manager_at_hand()) is None:
            self._inbox.post(Unlock(releases))
            return
        self._unlock(releases)
        self._catch_up(manager)
        if not self._is_ticking:
            self._begin_ticks()

    def _manager_at_hand(self) -> LockManager | None:
        """The manager, if it is on this node, and has seen every message of this node's client."""
        manager = self._manager
        if manager is None or self._inbox.waiting or not self._client.is_in_step:
            return None
        return manager if manager.serves(self._node_id) else None

    def _catch_up(self, manager: LockManager) -> bool:
        """Pass on the releases that no message has carried yet. Returns whether others may now get their turn first."""
        operations = self._client.take_operations()
        if operations and manager.operate_at_once(self._node_id, operations):
            self._post_wake_up()
            return True
        return False

    # --- messages -----------------------------------------------------------------------------------------------------

    def _handle(self, message: LocksMessage) -> None:
        manager = self._manager
        match message:
            case OfferProposals(offered):
                if manager is not None:
                    manager.offer(offered)
            case Appended(term, proposals, last_index):
                if manager is not None and manager.term == term:
                    manager.appended(proposals, last_index, self._access.newest_view)
            case LockAsk(lock, reply):
                if lock.last_node is not None:
                    self._adopt(lock, lock.last_node, reply)
                elif next(iter(lock.locks))[:1] == ADVISORY and self._client.advisory_locks() >= MAX_ADVISORY_LOCKS:
                    reply.answer(_too_many_advisory_locks())
                else:
                    if lock.holder.pid in self._orphans:  # It is back, and has needed nothing that it had left here.
                        self._release_orphan(lock.holder.pid)
                    self._number += 1
                    self._asks[self._number] = _Ask(reply, lock.timeout_ms)
                    kind = Reacquire if lock.is_replay else Acquire
                    self._client.acquire(kind(lock.holder, self._number, lock.locks))
            case Unlock(releases):
                self._unlock(releases)
            case Orphaned(pid, may_move=True):
                self._orphans[pid] = SILENCE_TICKS
            case Orphaned(pid):
                self._release_orphan(pid)
            case LookAtLocks(question, reply):
                reply.answer(report(manager, question) if manager is not None and manager.is_open else NotHere())
            case LocksFromPeer(sender, received):
                self._unreachable.discard(sender)
                self._receive(sender, received)
            case Forwarded(subject=int() as number):
                if (ask := self._asks.get(number)) is not None and ask.view is message:
                    self._answer(number, message.outcome())
            case Forwarded(subject=(LockManager() as asker, Revocation() as revocation)):
                asker.revoked(revocation, is_committed=message.outcome() is True)
            case Forwarded(subject=(int() as epoch, Probed() as probed)):
                self._client.probed(epoch, probed)
            case NewLeader():
                self._follow(message)
            case LinkBroken(peer):
                self._unreachable.add(peer)
                if manager is not None:
                    manager.link_broke(peer)
            case PeerIntroduced(peer):
                self._unreachable.discard(peer)
            case TickNow():
                self._tick()
            case WakeUp() | Forwarded():
                self._time_out()
            case _:
                assert_never(message)

    def _flush(self) -> None:
        """Send what the messages have led to. An answer to this node's own client can lead to more."""
        while True:
            if self._leader is not None and (requests := self._client.flush()) is not None:
                self._send(self._leader, requests)
            if (manager := self._manager) is None:
                break
            messages = manager.flush(self._access.newest_view)
            if index := manager.new_doubt():
                self._access.ask_view(index, Forwarded(self._inbox.post, None))
            if admitted := manager.admit():
                self._raft.post(AdmitProposals(manager.term, admitted))
            messages += manager.turned_away()
            if waiting := manager.newly_waiting():
                self._batcher.offer(SessionsWait(waiting))
            for node, message in messages:
                self._send(node, message)
            if not self._client.is_due:
                break
        if not self._is_ticking:
            self._begin_ticks()

    def _begin_ticks(self) -> None:
        if self._client.needs_ticks or self._orphans or (self._manager and self._manager.needs_ticks):
            self._is_ticking = True
            self._alarms.set(self._post_tick, trio.current_time() + TICK_S)

    def _send(self, node: NodeId, message: LockMessage) -> None:
        if node != self._node_id:
            self._links.post(node, (message,))
        elif isinstance(message, TurnedAway):
            self._raft.offer(ProposalTurnedAway(message))
        else:
            self._receive(node, message)

    def _receive(self, sender: NodeId, message: LockRequests | LockAnswers) -> None:
        if isinstance(message, LockRequests):
            if self._manager is not None:
                self._manager.receive(sender, message)
        elif sender == self._leader:
            tables = self._shared.locked_tables, self._shared.loaded_tables
            answers = self._client.receive(message)
            if tables != (self._shared.locked_tables, self._shared.loaded_tables):
                self._workers.note_tables(self._shared.locked_tables, self._shared.loaded_tables)
            for answer in answers:
                self._take(answer)
            while self._client.withdrawn:
                self._asks.pop(self._client.withdrawn.pop(), None)

    def _follow(self, change: NewLeader) -> None:
        self._leader, self._manager, self._leaderless_ticks = change.leader, None, 0
        self._client.follow(None if change.leader is None else change.term)
        if change.leader == self._node_id:
            awaited = [node for node in change.members if node not in self._unreachable and node != change.silent]
            self._manager = LockManager(change.term, change.last_index, change.members, awaited, self._expected)
        self._gate.manager = self._manager
        for ask in self._asks.values():
            if ask.view is not None:
                ask.view.abandoned, ask.view = True, None

    async def _answer_probe(self, epoch: int, probe: Probe, search: Callable[[], list[bytes]]) -> None:
        """The load may be in any process of the node."""

        probed = Probed(probe.pid, probe.number, await search_load(search))
        for keys in filter(None, await self._workers.ask(SearchLoad(probe.load, probe.keys))):
            probed = Probed(probe.pid, probe.number, keys)
        Forwarded[None](self._inbox.post, (epoch, probed)).answer(None)

    async def _revoke(self, manager: LockManager, revocation: Revocation) -> None:
        """Write a node's revocation record. If that fails, the manager asks again."""
        version, writes = self._access.newest_view.version, ((revocation_key(revocation.node), b""),)
        command = TransactionCommand(self._random.randbytes(16), 1, version, version, ReadSet(), writes, b"")
        done: Forwarded[bool] = Forwarded(self._inbox.post, (manager, revocation))
        try:
            outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        except MyNodeError as error:
            done.answer(error)
        else:
            done.answer(isinstance(outcome, Committed))

    # --- the requests of this node's sessions -------------------------------------------------------------------------

    def _adopt(self, lock: Lock, last_node: NodeId, reply: Reply[ReadView | Busy]) -> None:
        if self._client.knows_later(lock.holder):
            reply.answer(Busy(0, []))
            return
        self._orphans.pop(lock.holder.pid, None)
        if (earlier := self._client.request_of(lock.holder.pid)) is not None:
            self._answer(earlier, Busy(earlier, []))
        self._number += 1
        self._asks[self._number] = _Ask(reply, 0)
        self._client.acquire(Adopt(lock.holder, self._number, lock.locks, last_node))

    def _unlock(self, releases: Releases) -> None:
        for release, is_urgent in releases:
            if isinstance(release, Announce):
                if release.holder.pid in self._orphans:
                    self._release_orphan(release.holder.pid)
                self._client.announce(release, is_urgent=is_urgent)
            else:
                self._asks.pop(self._client.release(release, is_urgent=is_urgent) or 0, None)

    def _release_orphan(self, pid: int) -> None:
        self._orphans.pop(pid, None)
        self._asks.pop(self._client.release_all(pid) or 0, None)

    def _take(self, answer: LockAnswer) -> None:
        ask = self._asks.get(answer.number)
        if ask is None:
            return
        match answer:
            case Granted(number, index):
                ask.deadline = inf
                if (view := self._access.newest_view).version >= index:
                    self._answer(number, view)
                else:
                    ask.view = Forwarded(self._inbox.post, number)
                    self._access.ask_view(index, ask.view)
            case Queued():
                if ask.timeout_ms and ask.deadline == inf:
                    ask.deadline = trio.current_time() + ask.timeout_ms / 1000
                    self._time_out()
            case Busy(number):
                self._answer(number, answer)
            case Deadlocked(number, pids):
                self._answer(number, _deadlock(pids))
            case _:
                assert_never(answer)

    def _answer(self, number: int, answer: ReadView | Busy | MyNodeError) -> None:
        self._client.done(number)
        self._asks.pop(number).reply.answer(answer)

    def _fail_all(self, error: MyNodeError) -> None:
        for number in list(self._asks):
            self._answer(number, error)

    def _time_out(self) -> None:
        now = trio.current_time()
        for number in [number for number, ask in self._asks.items() if ask.deadline <= now]:
            self._answer(number, LockNotAvailableError("canceling statement due to lock timeout"))
        self._alarms.set(self._post_wake_up, min([ask.deadline for ask in self._asks.values()], default=inf))

    def _tick(self) -> None:
        self._is_ticking = False
        self._client.tick()
        for pid in [pid for pid, left in self._orphans.items() if not left]:
            self._release_orphan(pid)
        self._orphans = {pid: left - 1 for pid, left in self._orphans.items() if left}
        if self._manager is not None:
            self._manager.tick()
        if self._client.advisory_locks():
            key, view = revocation_key(self._node_id), self._access.newest_view
            revoked_at = view.newest_in(key, key + b"\0")
            before = inf if self._client.silence >= PATIENCE_TICKS else revoked_at
            self._lose_advisory_locks(before, view)
            self._workers.tell(LoseAdvisoryLocks(before))
        self._leaderless_ticks += self._leader is None
        if self._leaderless_ticks >= PATIENCE_TICKS:
            self._leaderless_ticks = 0
            self._fail_all(
                NoQuorumError(
                    "no quorum: this node knows no leader that could grant a lock",
                    hint="The statement was not executed. Check the nodes with `mynode status`, then send it again.",
                )
            )

    def _post_tick(self) -> None:
        self._inbox.post(TickNow())

    def _post_wake_up(self) -> None:
        self._inbox.post(WakeUp())


async def search_load(search: Callable[[], list[bytes]]) -> list[bytes]:
    """Search the write set of a load, with pauses."""

    def steps() -> Steps[list[bytes]]:
        yield from ()
        return search()

    async def pause(_: object) -> None:
        await trio.lowlevel.checkpoint()

    try:
        return await drive(paced(steps()), pause)
    except DiskError:  # The load cannot commit either, so nobody needs to wait for it.
        return []


def _too_many_advisory_locks() -> ProgramLimitExceededError:
    return ProgramLimitExceededError(
        f"the sessions of this node hold {MAX_ADVISORY_LOCKS:,} advisory locks",
        hint="Release those that are no longer needed; pg_locks lists them.",
    )


def _deadlock(pids: list[int]) -> DeadlockError:
    waits = (f"Process {pid} waits for process {other}." for pid, other in zip(pids, pids[1:] + pids[:1], strict=True))
    hint = "Run the transaction again. To avoid deadlocks, lock rows and tables in the same order everywhere."
    return DeadlockError("deadlock detected", detail="\n".join(waits), hint=hint)
