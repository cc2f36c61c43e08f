"""hot_lane: on the leader, runs statements that compete for the same rows, in batches; see `mynode.session.lane`."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from contextlib import closing
from itertools import islice
from random import Random
from typing import assert_never

import trio
from trio_util import AsyncValue

from mynode.actors.driving import back_off, drive
from mynode.actors.errands import ErrandsActor
from mynode.actors.links import PeerLinks
from mynode.actors.mailbox import Inbox, Reply
from mynode.actors.protocol import LaneTask, PeerAsk
from mynode.actors.state_access import StateAccess
from mynode.base.ids import NodeId
from mynode.base.invariant import unreachable
from mynode.base.limits import LANE_PATIENCE_MS, LANE_PRECEDENCE_PATIENCE_MS, LANE_STATEMENTS
from mynode.base.pausing import Errand, Pause, paced
from mynode.raft.effects import LeaderChange
from mynode.session.api import StatementRequest
from mynode.session.effects import Answer, Backoff, GoFirst, HeadStart, OpenView, Propose, SessionEffect
from mynode.session.lane import Lane
from mynode.session.lane_api import LaneAnswer, LaneMessage, LaneRefusal, LaneResponse


class HotLaneActor:
    """Runs one batch at a time. Statements that arrive meanwhile form the next batch. If this node does not lead, it
    refuses them all.

    Invariants: every task is answered once; `_waiting` holds the unanswered ones in the order of arrival.
    """

    def __init__(
        self,
        node_id: NodeId,
        lane: Lane,
        *,
        inbox: Inbox[LaneTask],
        access: StateAccess,
        links: PeerLinks,
        leader: AsyncValue[LeaderChange | None],
        random: Random,
        errands: ErrandsActor,
    ) -> None:
        self._node_id = node_id
        self._lane = lane
        self._inbox = inbox
        self._access = access
        self._links = links
        self._leader = leader
        self._random = random
        self._errands = errands
        self._waiting: deque[LaneTask] = deque()
        self._head_starts: list[HeadStart] = []

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        try:
            while True:
                self._waiting.extend(self._inbox.clear() if self._waiting else await self._inbox.drain())
                change = self._leader.value
                if change is not None and change.leader == self._node_id:
                    requests = [task.request for task in islice(self._waiting, LANE_STATEMENTS)]
                    self._answer(await self._run_batch(requests))
                else:
                    self._answer([LaneRefusal.NOT_EXECUTED] * len(self._waiting))
        finally:
            self._answer([LaneRefusal.MAYBE_EXECUTED] * len(self._waiting))
            self._waiting.extend(self._inbox.close())
            self._answer([LaneRefusal.NOT_EXECUTED] * len(self._waiting))

    async def _run_batch(self, requests: Sequence[StatementRequest]) -> list[LaneAnswer]:
        try:
            with closing(paced(self._lane.run(requests))) as steps:
                return await drive(steps, self._perform)
        finally:
            while self._head_starts:
                self._access.give_up(self._head_starts.pop())

    def _answer(self, answers: Sequence[LaneAnswer]) -> None:
        """Answer the tasks that have waited longest, in order."""
        by_peer: dict[NodeId, list[LaneMessage]] = {}
        for answer in answers:
            task = self._waiting.popleft()
            match task.asker:
                case Reply() as reply:
                    reply.answer(answer)
                case PeerAsk(peer, number):
                    by_peer.setdefault(peer, []).append(LaneResponse(number, answer))
                case _:
                    assert_never(task.asker)
        for peer, messages in by_peer.items():
            self._links.post(peer, tuple(messages))

    async def _perform(self, effect: SessionEffect | Pause | Errand) -> Answer:
        match effect:
            case OpenView(at_least):
                return await self._access.open_view(at_least)
            case GoFirst(areas):
                self._head_starts.append(await self._access.go_first(areas, LANE_PRECEDENCE_PATIENCE_MS))
                return self._head_starts[-1]
            case Propose(command, head_start):
                deadline = trio.current_time() + LANE_PATIENCE_MS / 1000
                return await self._access.propose(command, Reply(), deadline, head_start)
            case Backoff(attempt):
                await back_off(attempt, self._random)
                return None
            case Errand():
                result: Answer = await self._errands.perform(effect)
                return result
            case Pause():
                self._lane.end_turn()
                await trio.lowlevel.checkpoint()
                return None
            case _:
                return unreachable(f"a lane does not ask for {effect}")
