"""Asks the nodes of the cluster, through the actor cluster_requests. A request or its response can be lost."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final

import trio

from mynode.actors.cluster_messages import (
    BackendList,
    CancelBackend,
    Compact,
    Failed,
    FindOldest,
    FindUnrecorded,
    ListBackends,
    NotHere,
    RequestBody,
    Result,
    SignalBackend,
    Signalled,
)
from mynode.actors.inbox import Inbox, Reply
from mynode.actors.protocol import (
    AskNode,
    FoundSilent,
    RequestsMessage,
)
from mynode.actors.published import Published, PublishedRaft
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.errors import MyNodeError, NoQuorumError, OutcomeUnknownError, ShuttingDownError
from mynode.base.ids import NodeId
from mynode.base.limits import PEER_INBOX_MESSAGES
from mynode.raft.membership import Membership
from mynode.relation.counter_records import (
    CounterRequest,
    WriteState,
)
from mynode.session.backends import may_be_on
from mynode.sql.runtime.counts import ReadCounts, Reset
from mynode.sql.runtime.lock_questions import LockQuestion
from mynode.sql.runtime.session import BackendRow

ANSWER_PATIENCE_S: Final = 2.0
"""After this time, a request or its response counts as lost."""
_CANCEL_VALID_S: Final = 3
"""Its sender waits `ANSWER_PATIENCE_S` longer, which is more than the nodes' cluster clocks differ."""
_LIST_PATIENCE_S: Final = 1.0
_ASK_AGAIN_S: Final = 0.02
_NOT_HERE: Final = NotHere()


def peers_for(pid: int | None, here: NodeId, membership: Membership) -> list[NodeId]:
    """The other members; with a process id, only those that may have its session."""
    return [peer for peer in membership.members if peer != here and (pid is None or may_be_on(pid, peer))]


class ClusterClient:
    """It has no state of its own, so any task can use it. Each wait can be cancelled.

    Args:
        silent: as cluster_requests publishes it.
        now_ms: returns the cluster's time.
    """

    def __init__(
        self,
        node_id: NodeId,
        *,
        requests: Inbox[RequestsMessage],
        access: StateAccess,
        raft: PublishedRaft,
        silent: Published[frozenset[NodeId]],
        now_ms: Callable[[], int],
        has_workers: bool = False,
    ) -> None:
        self._has_workers = has_workers
        self._node_id = node_id
        self._requests = requests
        self._access = access
        self._raft = raft
        self._silent = silent
        self._now_ms = now_ms

    async def cancel_elsewhere(self, pid: int, secret: int) -> None:
        """See `SessionPort.cancel_elsewhere`. Anybody can ask for this, so it never fills the inbox."""
        if self._hosts_of(pid) and len(self._requests) < PEER_INBOX_MESSAGES:
            await self.signal(SignalBackend(pid, terminates=False, secret=secret))

    async def signal(self, signal: SignalBackend) -> bool:
        """Whether the session was found. Once this returns, a cancel has been carried out or never will be."""
        request: RequestBody = signal
        if not signal.terminates:
            request = CancelBackend(signal.pid, signal.secret, self._now_ms() + 1000 * _CANCEL_VALID_S)

        async def ask(node: NodeId) -> None:
            if await self.ask(node, request, _CANCEL_VALID_S + ANSWER_PATIENCE_S) == Signalled(was_found=True):
                nursery.cancel_scope.cancel()
                found.append(node)

        found: list[NodeId] = []
        async with trio.open_nursery() as nursery:
            for node in self._hosts_of(signal.pid):
                nursery.start_soon(ask, node)
        return bool(found)

    def peers_for(self, pid: int | None) -> list[NodeId]:
        """See `peers_for`."""
        return peers_for(pid, self._node_id, self._raft.membership)

    def _hosts_of(self, pid: int | None) -> list[NodeId]:
        """The nodes that may have the session outside this process."""
        is_beside = self._has_workers and (pid is None or may_be_on(pid, self._node_id))
        return [self._node_id] * is_beside + self.peers_for(pid)

    def is_replica(self, node: NodeId) -> bool:
        """Whether this is another node, and a replica."""
        return node != self._node_id and node in self._raft.membership.replicas

    async def ask_all(
        self, request: FindOldest | FindUnrecorded | Compact | ListBackends, pid: int | None = None
    ) -> dict[NodeId, Result]:
        """The answers of all nodes, or of those that may have this session; `NotHere` for those that are silent.

        A silent replica is left out. It is asked again each time, but nobody waits for it until it has answered.
        """
        answers: dict[NodeId, Result] = {}

        async def ask(node: NodeId) -> None:
            is_replica = self.is_replica(node)
            is_awaited = not is_replica or node not in self._silent.value
            answer = await self.ask(node, request, ANSWER_PATIENCE_S if is_awaited else 0)
            if not is_replica or not isinstance(answer, NotHere):
                answers[node] = answer
            elif is_awaited:
                self._requests.offer(FoundSilent(frozenset({node})))

        async with trio.open_nursery() as nursery:
            for node in (self._node_id, *self.peers_for(pid)):
                if pid is None or may_be_on(pid, node):
                    nursery.start_soon(ask, node)
        return answers

    async def list_backends(self, request: ListBackends) -> list[BackendRow]:
        """The sessions of the nodes that answer in time."""
        results = await self.ask_peers(request, request.pid)
        return [row for result in results if isinstance(result, BackendList) for row in result.rows]

    async def ask_peers(self, request: ListBackends | ReadCounts | Reset, pid: int | None = None) -> list[Result]:
        """The answer of each other node that may have this session, or `NotHere` if it does not come in time.

        A request to all nodes does not wait again for one that is down.
        """
        nodes = self._hosts_of(pid) if isinstance(request, ListBackends) else self.peers_for(pid)
        replies: dict[NodeId, Reply[Result]] = {node: Reply() for node in nodes}
        for peer, reply in replies.items():
            self._requests.offer(AskNode(peer, request, reply))
        try:
            with trio.move_on_after(_LIST_PATIENCE_S if pid is None else ANSWER_PATIENCE_S):
                for peer, reply in replies.items():
                    if pid is not None or peer not in self._silent.value:
                        await reply.arrived()
        finally:
            for reply in replies.values():
                reply.abandoned = True
        unanswered = frozenset(node for node, reply in replies.items() if not reply.is_answered)
        if late := unanswered - self._silent.value - {self._node_id}:
            self._requests.offer(FoundSilent(late))
        return [reply.take() if reply.is_answered else _NOT_HERE for reply in replies.values()]

    async def ask_about_locks(self, question: LockQuestion) -> Result:
        """Ask the leader once."""
        leader = self._raft.leader_id
        return _NOT_HERE if leader is None else await self.ask(leader, question)

    async def ask_leader(self, request: CounterRequest | LockQuestion) -> Result:
        """Ask until a leader answers. Only the last request counts, so an earlier one cannot take effect after it."""
        deadline = trio.current_time() + OUTCOME_PATIENCE_S
        was_sent = False
        try:
            while trio.current_time() < deadline:
                result: Result = _NOT_HERE
                if isinstance(request, LockQuestion):
                    result = await self.ask_about_locks(request)
                elif (leader := self._raft.leader_id) is not None:
                    was_sent = True
                    result = await self.ask(leader, request)
                if isinstance(result, Failed):
                    was_sent = False
                    raise result.to_error()
                if not isinstance(result, NotHere):
                    return result
                await trio.sleep(_ASK_AGAIN_S)
                await self._access.open_fresh_view()  # This waits for a leader, and fails without a quorum.
            subject = "the locks" if isinstance(request, LockQuestion) else "the sequence"
            raise NoQuorumError(
                f"no quorum: the leader did not answer for {subject} in time",
                hint="The statement was not executed. Check the nodes with `mynode status`, then send it again.",
            )
        except MyNodeError as error:
            if was_sent and isinstance(request, WriteState) and request.state is not None:
                raise OutcomeUnknownError(f"setval was not confirmed and may still be applied: {error}") from error
            raise

    async def ask(self, node: NodeId, request: RequestBody, patience_s: float = ANSWER_PATIENCE_S) -> Result:
        """The result from this node or another; `NotHere` if it does not come in time, or a worker's core is gone."""
        reply: Reply[Result] = Reply()
        if self._requests.offer(AskNode(node, request, reply)):
            patience_s = OUTCOME_PATIENCE_S if node == self._node_id else patience_s
            with trio.move_on_after(patience_s), suppress(ShuttingDownError):
                return await reply.wait()
        return _NOT_HERE
