"""The core as a worker's sessions see it: inboxes that lead to the link, and copies of what the core publishes."""

from __future__ import annotations

from collections.abc import Callable, Sequence, Set
from functools import partial
from typing import Any, override

from mynode.actors.inbox import Forwarded, Inbox, Reply
from mynode.actors.protocol import (
    AskNode,
    FrontMessage,
    Jobs,
    LockAsk,
    OpenViews,
    ProposeAsk,
    ReadAsk,
    RequestsMessage,
    Unlock,
)
from mynode.actors.published import PublishedRaft
from mynode.actors.rpc_front.lock_service import FrontLocks
from mynode.actors.state_machine.space import Reserve
from mynode.actors.state_machine.state_access import StateAccess
from mynode.actors.workers import AskCore, Workers
from mynode.base.disk import Disk, File
from mynode.base.errors import ReserveError
from mynode.base.frozen import replace
from mynode.base.ids import NodeId, ProposalId
from mynode.base.pausing import wait_for
from mynode.machine.demands import Demand, Purpose
from mynode.mvcc.view import ReadView
from mynode.relation.counter_records import CounterRequest, Grant, Numbering, ReturnNumbers, SequenceState
from mynode.server.workers.feed import read_head, read_tables
from mynode.server.workers.follower import Follower
from mynode.server.workers.link import Link
from mynode.server.workers.messages import FindMarks, FreshView, Proposed, ReserveFacts, Traced, ViewOf
from mynode.server.workers.pool import pids_of
from mynode.session.batch_messages import BatchAnswer, BatchAnswers
from mynode.session.effects import CollectedMarks
from mynode.session.tracing import Trace
from mynode.transactions.held_locks import NodeLocks


class Uplink(Inbox[Any]):
    """Stands for all inboxes of the core. A message goes to the link at once, so none ever waits here.

    Args:
        clock: raft's.

    Attributes:
        facts: the number of the last `Facts`.
        front: the inbox of the worker's rpc_front. Set it before the first job.
    """

    front: Inbox[FrontMessage]

    def __init__(self, link: Link, follower: Follower, clock: Callable[[], float]) -> None:
        super().__init__(1)
        self._link, self._follower, self._clock = link, follower, clock
        self._lock_asks: dict[int, Reply[Any]] = {}
        """Each session's open request for locks. A release withdraws it, and then no answer comes."""
        self.facts = 0

    @override
    def post(self, message: Any) -> bool:
        link = self._link
        match message:
            case ReadAsk(reply):
                self._open_fresh_view(reply)
            case LockAsk(lock, reply):
                self._give_up(pid := lock.holder.pid)
                asked = self._lock_asks[pid] = Forwarded(partial(self._take_lock, pid, reply), None)
                link.ask(lock, asked)
            case Unlock(releases):
                link.tell(message)
                if any(is_urgent for _, is_urgent in releases):
                    link.flush()  # before the client can tell anybody that the lock is free
            case Jobs(_, requests):
                for number, job in requests.jobs:
                    link.ask(job, Forwarded(partial(self._take_job, requests.epoch, number), None))
            case OpenViews(at_least, (reply,)):
                if self._follower.look().applied >= at_least:
                    self._follower.ask_view(at_least, reply)
                else:
                    link.ask(ViewOf(at_least), reply)
            case ProposeAsk(id_, command, reply, clients):
                link.ask(Proposed(id_, command, clients), reply, is_write=True)
            case AskNode(reply=Reply() as reply):
                link.ask(replace(message, reply=None), reply)
            case _:
                link.tell(message)
        return True

    def _open_fresh_view(self, reply: Reply[ReadView]) -> None:
        head = self._follower.look()
        is_known = head.facts == self.facts and head.applied >= head.commit
        if is_known and 1_000 * self._clock() < head.fresh_until_ms:
            self._follower.ask_view(head.applied, reply)
        else:
            self._link.ask(FreshView(), reply)

    def _take_lock(self, pid: int, reply: Reply[Any], asked: Forwarded[Any]) -> None:
        if self._lock_asks.get(pid) is asked:
            del self._lock_asks[pid]
        reply.answer(asked.outcome())

    def _take_job(self, epoch: int, number: int, asked: Forwarded[BatchAnswer]) -> None:
        if isinstance(answer := asked.outcome(), BatchAnswer):  # Otherwise the core has gone.
            self.front.post(BatchAnswers(epoch, [(number, answer)]))

    def _give_up(self, pid: int) -> None:
        if (asked := self._lock_asks.pop(pid, None)) is not None:
            asked.abandoned = True

    def forget_others(self, pids: Set[int]) -> None:
        """Give up the requests for locks of all sessions but these."""
        for pid in self._lock_asks.keys() - pids:
            self._give_up(pid)


class CoreLocks(FrontLocks):
    """The locks of a worker's front. It learns from the feed which tables are locked, and whether rights may have
    changed.
    """

    def __init__(self, access: StateAccess, shared: NodeLocks, feed: File) -> None:
        super().__init__(access)
        self._shared, self._feed, self._offset = shared, feed, 0

    @override
    def refresh(self) -> None:
        head = read_head(self._feed)
        self._access.newest_catalog = head.catalog
        if head.tables != self._offset:
            tables, self._offset = read_tables(self._feed, head), head.tables
            self._shared.locked_tables, self._shared.loaded_tables = tables.locked, tables.loaded


class Siblings(Workers):
    """The node's other processes, as a worker sees them. It reaches them only through the core."""

    exist = True

    def __init__(self, number: int, link: Link) -> None:
        self._number, self._link = number, link

    @override
    async def ask_core(self, question: AskCore) -> Any:
        return await self._link.call(question)

    @override
    def pids(self, node_id: NodeId) -> range:
        return pids_of(node_id, self._number)


class CoreTraces:
    """The `Traces` of a worker."""

    def __init__(self, link: Link) -> None:
        self._link = link

    def ended(self, trace: Trace, sql: str, text: str) -> None:
        """See `Traces`."""
        self._link.tell(Traced(trace, sql, text))

    async def collect(self, proposals: Sequence[ProposalId]) -> CollectedMarks:
        """See `Traces`."""
        marks: CollectedMarks = await self._link.call(FindMarks(proposals))
        return marks


class CoreCounters:
    """The `NumberSource` of a worker. Like a follower, it must ask for all numbers."""

    def __init__(self, raft: PublishedRaft, requests: Inbox[RequestsMessage]) -> None:
        self._raft, self._requests = raft, requests

    def is_here(self) -> bool:
        """See `NumberSource`."""
        return False

    def take(self, counter: int, numbering: Numbering, count: int) -> Grant | None:
        """See `NumberSource`."""
        return None

    def ask(self, request: CounterRequest) -> Grant | SequenceState:
        """See `NumberSource`."""
        result: Grant | SequenceState = wait_for(request)
        return result

    def give_back(self, returned: ReturnNumbers) -> None:
        """See `NumberSource`."""
        if (leader := self._raft.leader_id) is not None:
            self._requests.offer(AskNode(leader, returned, None))


class CoreReserve(Reserve):
    """The disk's reserve, by the core's last `facts`. The core itself admits the worker's proposals."""

    def __init__(self, disk: Disk, facts: ReserveFacts) -> None:
        self._disk, self.facts = disk, facts

    @override
    def step_leaves(self) -> int | None:
        return self.facts.step_leaves

    @override
    def check_own_room(self) -> None:
        if self.facts.is_close:
            raise self.refusal(Demand(Purpose.GROWTH))

    @override
    def spare_bytes(self) -> float:
        return self.facts.spare_bytes

    @override
    def is_full(self) -> bool:
        return self.facts.is_full

    def check_temporary(self, size_bytes: int) -> None:
        """See `DiskSpace.check_temporary`. Only the core can shorten the ballast, so that does not count as free."""
        if (space := self._disk.space()) is not None and space.free_bytes - size_bytes < self.facts.left_bytes:
            raise ReserveError("the rest of the disk is the node's reserve")
