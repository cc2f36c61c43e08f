"""cluster_requests: takes each request to the node and the actor that is responsible, and brings back the result.

    nextval ─► sql_session ─► cluster_requests ─── ClusterRequest ──► cluster_requests ─► sequences     on the leader
                                               ◄── ClusterResponse ──

The requests and responses that wait together share a frame. Tasks ask through `server.requests.cluster_client`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from datetime import datetime
from functools import partial
from math import inf
from operator import ne
from random import Random
from typing import Final, assert_never

import trio

from mynode.actors.cluster_messages import (
    CancelBackend,
    ClusterMessage,
    ClusterRequest,
    ClusterResponse,
    Compact,
    Compaction,
    FindOldest,
    FindUnrecorded,
    ListBackends,
    NotHere,
    RequestBody,
    Result,
    SignalBackend,
)
from mynode.actors.inbox import Forwarded, Inbox, Reply
from mynode.actors.protocol import (
    REQUESTS_INBOX,
    AskNode,
    FoundSilent,
    LocksMessage,
    LookAtLocks,
    PagesMessage,
    RequestsFromPeer,
    RequestsMessage,
    SequenceAsk,
    SequencesMessage,
    WakeUp,
    WantCompaction,
)
from mynode.actors.published import Published, PublishedRaft
from mynode.actors.raft.links import PeerLinks
from mynode.actors.state_machine.state_access import StateAccess
from mynode.actors.workers import (
    EndListeners,
    Workers,
)
from mynode.base.ids import NodeId, Version
from mynode.relation.counter_records import (
    CounterRequest,
    ReadState,
    ReturnNumbers,
    TakeNumbers,
    WriteState,
)
from mynode.server.requests.session_questions import (
    SessionAnswer,
    SessionQuestion,
    answer_about_counts,
    answer_here,
    with_workers,
)
from mynode.session.backends import Backends
from mynode.sql.runtime.counts import ReadCounts, Reset, ResetDatabase, ResetStatements
from mynode.sql.runtime.lock_questions import LockQuestion

LEADERLESS_S: Final = 10.0
"""After this long without a leader, listeners are sent away: other nodes may have notifications for them."""
_NOT_HERE: Final = NotHere()


class ClusterRequestsActor:
    """Answers questions about this node's sessions and versions itself, and passes the others on.

    Args:
        compacted: the version of the last VACUUM FULL that checkpointer has served.
        silent: where it publishes the nodes that were `FoundSilent`, and have sent nothing since.

    Invariant: `_asked` has the requests to other nodes that have no response yet.
    """

    def __init__(
        self,
        node_id: NodeId,
        *,
        inbox: Inbox[RequestsMessage],
        sequences: Inbox[SequencesMessage],
        locks: Inbox[LocksMessage],
        checkpointer: Inbox[PagesMessage],
        access: StateAccess,
        links: PeerLinks,
        raft: PublishedRaft,
        compacted: Published[Version],
        silent: Published[frozenset[NodeId]],
        backends: Backends,
        workers: Workers,
        now: Callable[[], datetime],
        random: Random,
    ) -> None:
        self._node_id = node_id
        self._inbox = inbox
        self._sequences = sequences
        self._locks = locks
        self._checkpointer = checkpointer
        self._access = access
        self._links = links
        self._raft = raft
        self._compacted = compacted
        self._silent = silent
        self._backends = backends
        self._workers = workers
        self._nursery: trio.Nursery
        self._now = now
        self._random = random
        self._asked: dict[int, AskNode] = {}
        self._number = 0
        self._last_served: dict[NodeId, int] = {}
        self._compaction_wanted: Version = 0

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        async with trio.open_nursery() as self._nursery:
            self._nursery.start_soon(self._follow_leader)
            while True:
                outgoing: defaultdict[NodeId, list[ClusterMessage]] = defaultdict(list)
                for message in await self._inbox.drain():
                    self._handle(message, outgoing)
                for peer, messages in outgoing.items():
                    self._links.post(peer, tuple(messages))
                if len(self._asked) > REQUESTS_INBOX:
                    self._give_up(lambda ask: ask.reply is not None and ask.reply.abandoned)

    async def _follow_leader(self) -> None:
        deadline = inf
        while True:
            change = self._raft.leader.value
            deadline = inf if self._raft.leader_id is not None else min(deadline, trio.current_time() + LEADERLESS_S)
            with trio.move_on_at(deadline) as waiting:
                await self._raft.leader.wait_value(partial(ne, change))
            if waiting.cancelled_caught:
                deadline = inf
                self._backends.listeners.end_all(why := "the node has lost contact with the cluster")
                self._workers.tell(EndListeners(why))
            elif self._asked:
                self._inbox.offer(WakeUp())

    def _handle(self, message: RequestsMessage, outgoing: defaultdict[NodeId, list[ClusterMessage]]) -> None:
        match message:
            case AskNode(node, body, reply) if node == self._node_id:
                self._carry_out(body, reply or Reply())
            case AskNode(node, body, reply):
                # A random start keeps a response to this node's previous process from matching.
                self._number = (self._number or self._random.getrandbits(62)) + 1
                outgoing[node].append(ClusterRequest(self._number, body))
                if reply is not None:
                    self._asked[self._number] = message
            case RequestsFromPeer(sender, received):
                if sender in self._silent.value:
                    self._silent.value -= {sender}
                    self._workers.announce()
                self._receive(sender, received)
            case Forwarded(subject=(int() as peer, int() as number)):
                outgoing[peer].append(ClusterResponse(number, message.take()))
            case FoundSilent(nodes):
                self._silent.value |= nodes
                self._workers.announce()
            case WakeUp() | Forwarded():
                leader = self._raft.leader_id
                self._give_up(lambda ask: isinstance(ask.body, (CounterRequest, LockQuestion)) and ask.node != leader)
            case _:
                assert_never(message)

    def _receive(self, sender: NodeId, received: ClusterMessage) -> None:
        if isinstance(received, ClusterResponse):
            if (ask := self._asked.pop(received.number, None)) and ask.reply is not None:
                ask.reply.answer(received.result)
        # A link can send a message again. Numbers that came back twice would be handed out twice.
        elif not 0 <= self._last_served.get(sender, -1) - received.number < 2**32:
            self._last_served[sender] = received.number
            self._carry_out(received.body, Forwarded(self._inbox.offer, (sender, received.number)))

    def _give_up(self, is_hopeless: Callable[[AskNode], bool]) -> None:
        for number, ask in list(self._asked.items()):
            if is_hopeless(ask) and ask.reply is not None:
                del self._asked[number]
                ask.reply.answer(_NOT_HERE)

    def _carry_out(self, body: RequestBody, reply: Reply[Result]) -> None:
        match body:
            case ListBackends() | FindOldest() | FindUnrecorded() | CancelBackend() | SignalBackend():
                own = answer_here(body, self._backends, self._access, self._now())
                if self._workers.exist:
                    self._nursery.start_soon(self._answer_with_workers, body, own, reply)
                else:
                    reply.answer(own)
            case ReadCounts() | ResetStatements() | ResetDatabase():
                if self._workers.exist:
                    self._nursery.start_soon(self._answer_after_reports, body, reply)
                else:
                    reply.answer(answer_about_counts(body, self._backends.statistics))
            case Compact(version):
                reply.answer(self._compaction(version))
            case ReturnNumbers():
                self._sequences.offer(body)
            case TakeNumbers() | ReadState() | WriteState():
                if not self._sequences.offer(SequenceAsk(body, reply)):
                    reply.answer(_NOT_HERE)
            case _:
                if not self._locks.offer(LookAtLocks(body, reply)):
                    reply.answer(_NOT_HERE)

    async def _answer_with_workers(self, question: SessionQuestion, own: SessionAnswer, reply: Reply[Result]) -> None:
        reply.answer(await with_workers(question, own, self._workers))

    async def _answer_after_reports(self, request: ReadCounts | Reset, reply: Reply[Result]) -> None:
        await self._workers.collect_counts()
        reply.answer(answer_about_counts(request, self._backends.statistics))

    def _compaction(self, version: Version) -> Compaction:
        """The checkpointer may be busy for long, so the answer comes from what it has published."""
        if version > self._compaction_wanted and self._checkpointer.offer(WantCompaction(version)):
            self._compaction_wanted = version
        is_done = version <= self._compacted.value
        return Compaction(not is_done and version <= self._access.newest_view.version, is_done)
