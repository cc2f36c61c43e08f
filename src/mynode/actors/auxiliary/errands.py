"""errands: carries out what functions ask of the cluster in the middle of a statement (`base.pausing.wait_for`).

    nextval ─► wait_for ─► sql_session ─► errands ─── ErrandRequest ──► errands ─► numbers, locks      on the leader
                                                  ◄── ErrandResponse ──

The requests and responses that wait together share a frame. Either can be lost, so the asker has a time limit.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Sequence
from datetime import datetime
from functools import partial
from math import inf
from operator import ne
from random import Random
from typing import Any, Final, TypeAlias, assert_never

import trio
from trio_util import AsyncValue

from mynode.actors.auxiliary.numbers import NumbersActor, NumberTask
from mynode.actors.plumbing.errand_messages import (
    BackendList,
    CancelBackend,
    Compact,
    Compaction,
    ErrandMessage,
    ErrandRequest,
    ErrandResponse,
    Failed,
    FindOldest,
    ListBackends,
    NotHere,
    Oldest,
    PeerErrand,
    Result,
    SignalBackend,
    Signalled,
)
from mynode.actors.plumbing.links import PeerLinks
from mynode.actors.plumbing.mailbox import Inbox, Reply
from mynode.actors.plumbing.pace import PATIENCE_S, Pace
from mynode.actors.plumbing.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.actors.plumbing.threads import NoThreadError, only_in_thread
from mynode.actors.protocol import LocksMessage, LookAtLocks
from mynode.base.errors import LoadError, MyNodeError, NoQuorumError, OutcomeUnknownError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId, Version
from mynode.base.invariant import unreachable
from mynode.base.limits import MAX_PEERS, MAX_SESSIONS, PEER_INBOX_MESSAGES
from mynode.base.pausing import Errand, wait_for
from mynode.mvcc.cluster_version import cluster_version
from mynode.raft.effects import LeaderChange
from mynode.relation.counter_records import (
    CounterErrand,
    Grant,
    ReadState,
    ReturnNumbers,
    SequenceState,
    TakeNumbers,
    WriteState,
)
from mynode.session.backends import Backends, Spread, node_of
from mynode.session.vacuum import Vacuum
from mynode.sql.functions.backends import BackendRow
from mynode.sql.functions.lock_questions import FindBlockers, ListLocks, ListWaits, LockList, LockQuestion
from mynode.sql.functions.sleeping import InThread, Sleep

ANSWER_PATIENCE_S: Final = 2.0
"""After this time, a request or its response counts as lost."""
_CANCEL_VALID_S: Final = 3
"""Its sender waits `ANSWER_PATIENCE_S` longer, which is more than the nodes' cluster clocks differ."""
_THREADS: Final = 2
"""For `InThread`. The disk has threads of its own, so statements cannot hold it up."""
_LIST_PATIENCE_S: Final = 1.0
LEADERLESS_S: Final = 10.0
"""After this long without a leader, listeners are sent away: other nodes may have notifications for them."""
_PACE_POLL_S: Final = 0.005
_ASK_AGAIN_S: Final = 0.02
_INBOX: Final = 2 * MAX_PEERS * MAX_SESSIONS
_NOT_HERE: Final = NotHere()


class _Ask(Frozen):
    node: NodeId
    errand: PeerErrand
    reply: Reply[Result] | None


class _FromPeer(Frozen):
    sender: NodeId
    message: ErrandMessage


class _ToPeer(Frozen):
    receiver: NodeId
    response: ErrandResponse


class _LeaderChanged(Frozen):
    pass


_Message: TypeAlias = _Ask | _FromPeer | _ToPeer | _LeaderChanged


class ErrandsActor:
    """Takes each errand to the node and the actor that is responsible for it. Also the node's `NumberSource`.

    Args:
        compact: answers `Compact`.

    Attributes:
        vacuum: carries out VACUUM FULL. The collector sets it.

    Invariant: `_asked` has the requests to other nodes that have no response yet.
    """

    def __init__(
        self,
        node_id: NodeId,
        *,
        access: StateAccess,
        links: PeerLinks,
        leader: AsyncValue[LeaderChange | None],
        locks: Inbox[LocksMessage],
        members: Callable[[], Iterable[NodeId]],
        backends: Backends,
        compact: Callable[[Version], Compaction],
        now: Callable[[], datetime],
        random: Random,
    ) -> None:
        self._node_id = node_id
        self._access = access
        self._links = links
        self._leader = leader
        self._random = random
        self._inbox: Inbox[_Message] = Inbox(_INBOX)
        self._asked: dict[int, _Ask] = {}
        self._number = 0
        self._last_served: dict[NodeId, int] = {}
        self.numbers = NumbersActor(access=access, leader=leader, random=random)
        self.take = self.numbers.take
        self._locks = locks
        self._members = members
        self._backends = backends
        self._now = now
        self._compact = compact
        self.vacuum: Callable[[Vacuum], Awaitable[None]]
        self._silent: set[NodeId] = set()
        """The nodes that have not listed their sessions in time, and have sent no errand or result since."""
        self._threads = trio.CapacityLimiter(_THREADS)
        self._paced: Version = 0
        self._paces: defaultdict[NodeId, Pace] = defaultdict(Pace)
        backends.elsewhere = self._backends_elsewhere
        backends.is_leader = self.is_here
        backends.locks = backends.blockers = backends.vacuum = backends.spread = wait_for
        backends.newest_view = lambda: access.newest_view
        backends.signal_elsewhere = lambda pid, terminates: wait_for(SignalBackend(pid, terminates))

    # --- called by statements -----------------------------------------------------------------------------------------

    async def perform(self, errand: Errand) -> Any:
        """Wait for the errand's result. The wait can be cancelled at any time."""
        match errand:
            case Sleep(seconds):
                return await trio.sleep(seconds)
            case InThread(work):
                try:
                    return await only_in_thread(work, self._threads)
                except NoThreadError as error:
                    raise LoadError(error.strerror or "", hint="Raise the node's limit for threads.") from error
            case TakeNumbers() | ReadState() | WriteState():
                return await self._ask_leader(errand)
            case ListLocks() | FindBlockers():
                return await self._ask_leader(errand)
            case ListWaits():
                waits = await self._ask_about_locks(errand)
                return waits if isinstance(waits, LockList) else None
            case Vacuum():
                return await self.vacuum(errand)
            case Spread(version):
                peers = [
                    peer for peer in self._peers_for(None) if not self._paces[peer].is_excused(trio.current_time())
                ]
                return await self._until_applied(peers, version, is_urgent=True)
            case ListBackends():
                return await self._list_backends(errand)
            case SignalBackend():
                return await self._signal(errand)
        return unreachable(f"no actor is responsible for {errand}")

    async def cancel_elsewhere(self, pid: int, secret: int) -> None:
        """See `SessionPort.cancel_elsewhere`. Anybody can ask for this, so it never fills the inbox."""
        if self._peers_for(pid) and len(self._inbox) < PEER_INBOX_MESSAGES:
            await self._signal(SignalBackend(pid, terminates=False, secret=secret))

    async def _signal(self, signal: SignalBackend) -> bool:
        """Whether the session was found. Once this returns, a cancel has been carried out or never will be."""
        errand: PeerErrand = signal
        if not signal.terminates and cluster_version(self._access.newest_view) >= 4:
            errand = CancelBackend(signal.pid, signal.secret, self._now_ms() + 1000 * _CANCEL_VALID_S)
        answer = await self._ask(node_of(signal.pid), errand, _CANCEL_VALID_S + ANSWER_PATIENCE_S)
        return answer == Signalled(was_found=True)

    def _now_ms(self) -> int:
        return int(1000 * self._now().timestamp())

    async def ask_all(self, errand: FindOldest | Compact) -> dict[NodeId, Result]:
        """The answers of this node and of all others; `NotHere` for those that are silent."""
        answers: dict[NodeId, Result] = {}

        async def ask(node: NodeId) -> None:
            answers[node] = await self._ask(node, errand)

        async with trio.open_nursery() as nursery:
            for node in (self._node_id, *self._peers_for(None)):
                nursery.start_soon(ask, node)
        return answers

    async def keep_pace(self, *, is_urgent: bool = False) -> None:
        """Call this before each entry of bulk work. It waits until the others have applied what came before the last.

        Raft waits only until a majority has stored an entry. So the slowest node would fall further and further behind
        with applying them, and all its statements would wait for that.

        Args:
            is_urgent: whether a client waits for the work; see `StateAccess.hurry`.
        """
        wanted, self._paced = self._paced, self._access.newest_view.version
        peers = [peer for peer in self._peers_for(None) if self._paces[peer].must_ask(trio.current_time())]
        await self._until_applied(peers, wanted, is_urgent=is_urgent)

    async def _until_applied(self, peers: Iterable[NodeId], wanted: Version, *, is_urgent: bool) -> None:
        errand = FindOldest(wanted if is_urgent else 0)

        async def wait(peer: NodeId, pace: Pace) -> None:
            began = trio.current_time()
            with trio.move_on_after(PATIENCE_S):
                if isinstance(answer := await self._ask(peer, errand), Oldest):
                    pace.answered(trio.current_time() - began, has_kept_up=answer.applied >= wanted)
                while isinstance(answer, Oldest):
                    if answer.applied >= wanted:
                        return
                    await trio.sleep(_PACE_POLL_S)
                    answer = await self._ask(peer, errand)
            pace.leave_behind(trio.current_time())

        async with trio.open_nursery() as nursery:
            for peer in peers:
                nursery.start_soon(wait, peer, self._paces[peer])

    def _peers_for(self, pid: int | None) -> list[NodeId]:
        return [peer for peer in self._members() if peer != self._node_id and (pid is None or peer == node_of(pid))]

    def _backends_elsewhere(self, pid: int | None) -> Sequence[BackendRow]:
        rows: Sequence[BackendRow] = wait_for(ListBackends(pid)) if self._peers_for(pid) else ()
        return rows

    async def _list_backends(self, errand: ListBackends) -> list[BackendRow]:
        """The sessions of the nodes that answer in time. A list of all does not wait again for a node that is down."""
        replies: dict[NodeId, Reply[Result]] = {peer: Reply() for peer in self._peers_for(errand.pid)}
        for peer, reply in replies.items():
            self._inbox.post(_Ask(peer, errand, reply))
        try:
            with trio.move_on_after(_LIST_PATIENCE_S if errand.pid is None else ANSWER_PATIENCE_S):
                for peer, reply in replies.items():
                    if errand.pid is not None or peer not in self._silent:
                        await reply.arrived()
        finally:
            for reply in replies.values():
                reply.abandoned = True
        self._silent.update(peer for peer, reply in replies.items() if not reply.is_answered)
        results = [reply.take() for reply in replies.values() if reply.is_answered]
        return [row for result in results if isinstance(result, BackendList) for row in result.rows]

    def is_here(self) -> bool:
        """See `NumberSource`."""
        return self.numbers.keeper() is not None

    def ask(self, errand: CounterErrand) -> Grant | SequenceState:
        """See `NumberSource`."""
        result: Grant | SequenceState = wait_for(errand)
        return result

    def give_back(self, returned: ReturnNumbers) -> None:
        """See `NumberSource`."""
        if self.is_here():
            self.numbers.take_back(returned)
        elif (change := self._leader.value) is not None and change.leader is not None:
            self._inbox.post(_Ask(change.leader, returned, None))

    async def _ask_about_locks(self, question: LockQuestion) -> Result:
        leader = None if self._leader.value is None else self._leader.value.leader
        return _NOT_HERE if leader is None else await self._ask(leader, question)

    async def _ask_leader(self, errand: CounterErrand | LockQuestion) -> Result:
        """Ask until a leader answers. Only the last request counts, so an earlier one cannot take effect after it."""
        deadline = trio.current_time() + OUTCOME_PATIENCE_S
        was_sent = False
        try:
            while trio.current_time() < deadline:
                result: Result = _NOT_HERE
                if isinstance(errand, LockQuestion):
                    result = await self._ask_about_locks(errand)
                elif (change := self._leader.value) is not None and change.leader is not None:
                    was_sent = True
                    result = await self._ask(change.leader, errand)
                if isinstance(result, Failed):
                    was_sent = False
                    raise result.to_error()
                if not isinstance(result, NotHere):
                    return result
                await trio.sleep(_ASK_AGAIN_S)
                await self._access.open_fresh_view()  # This waits for a leader, and fails without a quorum.
            subject = "the locks" if isinstance(errand, LockQuestion) else "the sequence"
            raise NoQuorumError(
                f"no quorum: the leader did not answer for {subject} in time",
                hint="The statement was not executed. Check the nodes with `mynode status`, then send it again.",
            )
        except MyNodeError as error:
            if was_sent and isinstance(errand, WriteState) and errand.state is not None:
                raise OutcomeUnknownError(f"setval was not confirmed and may still be applied: {error}") from error
            raise

    async def _ask(self, node: NodeId, errand: PeerErrand, patience_s: float = ANSWER_PATIENCE_S) -> Result:
        reply: Reply[Result] = Reply()
        if self._inbox.post(_Ask(node, errand, reply)):
            with trio.move_on_after(OUTCOME_PATIENCE_S if node == self._node_id else patience_s):
                return await reply.wait()
        return _NOT_HERE

    # --- the actor ----------------------------------------------------------------------------------------------------

    def receive(self, sender: NodeId, message: ErrandMessage) -> None:
        """Take a message from another node, or drop it if the inbox is full."""
        self._inbox.post(_FromPeer(sender, message))

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.numbers.run)
            nursery.start_soon(self._follow_leader)
            while True:
                outgoing: defaultdict[NodeId, list[ErrandMessage]] = defaultdict(list)
                for message in await self._inbox.drain():
                    self._handle(message, outgoing)
                for peer, messages in outgoing.items():
                    self._links.post(peer, tuple(messages))
                if len(self._asked) > _INBOX:
                    self._give_up(lambda ask: ask.reply is not None and ask.reply.abandoned)

    async def _follow_leader(self) -> None:
        deadline = inf
        while True:
            change = self._leader.value
            has_leader = change is not None and change.leader is not None
            deadline = inf if has_leader else min(deadline, trio.current_time() + LEADERLESS_S)
            with trio.move_on_at(deadline) as waiting:
                await self._leader.wait_value(partial(ne, change))
            if waiting.cancelled_caught:
                deadline = inf
                self._backends.listeners.end_all("the node has lost contact with the cluster")
            elif self._asked:
                self._inbox.post(_LeaderChanged())

    def _handle(self, message: _Message, outgoing: defaultdict[NodeId, list[ErrandMessage]]) -> None:
        match message:
            case _Ask(node, errand, reply) if node == self._node_id:
                self._carry_out(errand, (lambda _: None) if reply is None else reply.answer)
            case _Ask(node, errand, reply):
                # A random start keeps a response to this node's previous process from matching.
                self._number = (self._number or self._random.getrandbits(62)) + 1
                outgoing[node].append(ErrandRequest(self._number, errand))
                if reply is not None:
                    self._asked[self._number] = message
            case _FromPeer(sender, received):
                self._silent.discard(sender)
                if isinstance(received, ErrandRequest):
                    # A link can send a message again. Numbers that came back twice would be handed out twice.
                    if not 0 <= self._last_served.get(sender, -1) - received.number < 2**32:
                        self._last_served[sender] = received.number
                        self._carry_out(received.errand, partial(self._respond, sender, received.number))
                elif (ask := self._asked.pop(received.number, None)) and ask.reply is not None:
                    ask.reply.answer(received.result)
            case _ToPeer(receiver, response):
                outgoing[receiver].append(response)
            case _LeaderChanged():
                leader = self._leader.value and self._leader.value.leader
                self._give_up(lambda ask: isinstance(ask.errand, (CounterErrand, LockQuestion)) and ask.node != leader)
            case _:
                assert_never(message)

    def _give_up(self, is_hopeless: Callable[[_Ask], bool]) -> None:
        for number, ask in list(self._asked.items()):
            if is_hopeless(ask) and ask.reply is not None:
                del self._asked[number]
                ask.reply.answer(_NOT_HERE)

    def _respond(self, peer: NodeId, number: int, result: Result) -> None:
        self._inbox.post(_ToPeer(peer, ErrandResponse(number, result)))

    def _carry_out(self, errand: PeerErrand, answer: Callable[[Result], object]) -> None:
        if isinstance(errand, ReturnNumbers):
            self.numbers.inbox.post(errand)
        elif isinstance(errand, ListBackends):
            answer(BackendList(tuple(self._backends.rows(errand.pid, self._now()))))
        elif isinstance(errand, FindOldest):
            if self._access.newest_view.version < errand.awaited:
                self._access.hurry()
            answer(Oldest(self._access.newest_view.version, self._backends.oldest_version()))
        elif isinstance(errand, Compact):
            answer(self._compact(errand.version))
        elif isinstance(errand, CancelBackend):
            is_valid = self._now_ms() <= errand.until_ms
            answer(Signalled(is_valid and self._backends.signal(errand.pid, False, errand.secret)))
        elif isinstance(errand, SignalBackend):
            answer(Signalled(self._backends.signal(errand.pid, errand.terminates, errand.secret)))
        elif isinstance(errand, LockQuestion):
            if len(self._locks) >= PEER_INBOX_MESSAGES or not self._locks.post(LookAtLocks(errand, answer)):
                answer(_NOT_HERE)
        elif not self.numbers.inbox.post(NumberTask(errand, answer)):
            answer(_NOT_HERE)
