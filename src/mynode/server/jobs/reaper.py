"""reaper: ends the taken ids (`mvcc.taken_ids`) of transactions that are over without a commit."""

from __future__ import annotations

from typing import Final

import trio

from mynode.actors.cluster_messages import FindOldest, Oldest
from mynode.actors.inbox import Inbox, Reply
from mynode.actors.protocol import WakeUp
from mynode.actors.published import PublishedRaft
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.actors.workers import (
    FindHeld,
    Held,
    Workers,
)
from mynode.base.errors import MyNodeError
from mynode.base.ids import LogIndex, NodeId
from mynode.base.log import Log
from mynode.machine.commands import EndIdsCommand
from mynode.mvcc.taken_ids import taken_in
from mynode.server.requests.cluster_client import ANSWER_PATIENCE_S, ClusterClient
from mynode.session.backends import Backends

log = Log(__name__)

INTERVAL_S: Final = 2.0
SILENCE_S: Final = 10.0
"""A node that has not answered the leader for so long loses its ids."""
GRACE_S: Final = 5.0
"""A replay has so long to take over the id of a session that has vanished from its node."""


class ReaperActor:
    """Each node ends those of its ids that no session holds, which after a crash means all of them. Unless their
    transactions are known to be over, it waits for `GRACE_S`. The leader also ends those of silent nodes. A failed
    attempt is repeated in the next round.
    """

    def __init__(
        self,
        *,
        inbox: Inbox[WakeUp],
        backends: Backends,
        access: StateAccess,
        client: ClusterClient,
        raft: PublishedRaft,
        workers: Workers,
    ) -> None:
        self._workers = workers
        self._inbox = inbox
        self._backends = backends
        self._access = access
        self._client = client
        self._raft = raft
        self._lost: set[NodeId] = set()
        self._unheld_since: dict[LogIndex, float] = {}

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._watch_others)
            while True:
                await self._end_abandoned()
                with trio.move_on_after(INTERVAL_S):
                    await self._inbox.drain()

    async def _end_abandoned(self) -> None:
        here, view, left = self._backends.node_id, self._access.newest_view, self._backends.left_indexes
        taken, lost, self._lost = taken_in(view), self._lost, set()
        known_left = left.copy()
        held: list[Held | None] = [Held(*self._backends.taken_indexes(), frozenset())]
        if here in taken.values():
            held += await self._workers.ask(FindHeld())
        now = trio.current_time()
        unheld = [
            index
            for index, node in taken.items()
            if node == here and all(each is not None and not each.has_index(index) for each in held)
        ]
        left -= known_left.difference(unheld)
        since = self._unheld_since = {index: self._unheld_since.get(index, now) for index in unheld}
        ended = {each: [index for index, node in taken.items() if node == each] for each in sorted(lost)}
        ended[here] = [index for index in unheld if index in known_left or now - since[index] >= GRACE_S]
        for node, indexes in ended.items():
            if not indexes:
                continue
            command = EndIdsCommand(tuple(indexes), node)
            try:
                await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
            except MyNodeError as error:
                log.info("ids of transactions not ended yet", error=error.message)

    async def _watch_others(self) -> None:
        silent_since: dict[NodeId, float] = {}
        while True:
            await trio.sleep(INTERVAL_S)
            holders = set(taken_in(self._access.newest_view).values()) if self._raft.leads else set()
            now = trio.current_time()
            silent = [node for node in sorted(holders - {self._backends.node_id}) if not await self._answers(node)]
            silent_since = {node: silent_since.get(node, now) for node in silent}
            self._lost = {node for node, since in silent_since.items() if now - since >= SILENCE_S}
            if self._lost:
                self._inbox.offer(WakeUp())

    async def _answers(self, node: NodeId) -> bool:
        is_member = node in self._raft.membership.members
        return is_member and isinstance(await self._client.ask(node, FindOldest(0), ANSWER_PATIENCE_S), Oldest)
