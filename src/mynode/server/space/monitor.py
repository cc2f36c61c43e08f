"""space: measures the node's room regularly, and exchanges it with the peers. See `actors.state_machine.space`."""

from __future__ import annotations

from math import inf
from typing import Final, assert_never

import trio

from mynode.actors.inbox import Inbox, Reply
from mynode.actors.protocol import (
    DiskFull,
    LeftBehind,
    LookAtPages,
    PagesMessage,
    PeerRoom,
    RaftMessage,
    SpaceMessage,
    TransferAsk,
    WakeUp,
)
from mynode.actors.raft.links import PeerLinks
from mynode.actors.state_machine.room import AMPLE, Room
from mynode.actors.state_machine.space import BALLAST_BYTES, LOOK_AGAIN_S, SILENT_S, DiskSpace, Measurement, Report
from mynode.base.frozen import replace
from mynode.base.ids import NodeId
from mynode.base.log import Log
from mynode.loop.threads import RunBlocking

log = Log(__name__)

_LEFT_BEHIND_S: Final = 3.0
"""A leader repeats what a node has refused more often than this."""


class SpaceActor:
    """Publishes `Rooms`, keeps the ballast, and tells raft and checkpointer when room is short.

    Invariant: a peer's message causes no look, since a look can cause messages to the peers.
    """

    def __init__(
        self,
        space: DiskSpace,
        *,
        links: PeerLinks,
        raft: Inbox[RaftMessage],
        checkpointer: Inbox[PagesMessage],
        run_blocking: RunBlocking,
    ) -> None:
        self._space, self._inbox, self._rooms = space, space.inbox, space.rooms
        self._links = links
        self._raft = raft
        self._checkpointer = checkpointer
        self._run_blocking = run_blocking
        self._woken = trio.Event()
        self._left_behind_until_s = -inf
        self._hand_over_after_s = 0.0
        self._has_told = self._was_full = self._was_low = False

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._inbox.serve, self._take_turn)
            while True:
                self._woken = trio.Event()
                own = self._look()
                await self._fit_ballast(own)
                with trio.move_on_after(5 * LOOK_AGAIN_S if own.room.soon > own.room.now else 1 if own.is_tight else 3):
                    await self._woken.wait()

    def _take_turn(self, messages: list[SpaceMessage]) -> None:
        if WakeUp() in messages:
            self._measure()  # at once, since `run` may be waiting for the ballast
        for message in messages:
            match message:
                case PeerRoom(peer, room):
                    self._heard(peer, room)
                case LeftBehind(words):
                    self._note_left_behind(words)
                case WakeUp():
                    self._woken.set()
                case _:
                    assert_never(message)

    def _heard(self, peer: NodeId, room: Room | None) -> None:
        rooms, now_s = self._rooms.value, trio.current_time()
        reports = dict(rooms.reports)
        if room == AMPLE:
            reports.pop(peer, None)
        elif room is not None:
            reports[peer] = Report(room, now_s, self._space.engine.dirtied_bytes)
        self._rooms.value = replace(rooms, reports=reports, heard_s={**rooms.heard_s, peer: now_s})

    def _note_left_behind(self, words: str | None) -> None:
        if words is not None:
            self._left_behind_until_s = trio.current_time() + _LEFT_BEHIND_S
        is_changed = self._rooms.value.is_left_behind != (words is not None)
        if (is_changed or words) and self._raft.offer(DiskFull(words is not None, words or "")) and is_changed:
            self._rooms.value = replace(self._rooms.value, is_left_behind=words is not None)
            self._woken.set()

    def _measure(self) -> Measurement:
        self._space.disk.has_drawn = False
        rooms, oldest_s = self._rooms.value, trio.current_time() - SILENT_S
        reports = {peer: report for peer, report in rooms.reports.items() if report.at_s > oldest_s}
        self._rooms.value = replace(rooms, own=self._space.measure_quietly(), reports=reports)
        return self._rooms.value.own

    def _look(self) -> Measurement:
        space = self._space
        if trio.current_time() >= self._left_behind_until_s:
            self._note_left_behind(None)
        own = self._measure()
        if own.is_tight or self._has_told:
            self._has_told = own.is_tight
            for peer in space.raft.membership.members.keys() - {space.node_id}:
                self._links.post(peer, (own.room if own.is_tight else AMPLE,))
        if own.wants_checkpoint and not len(self._checkpointer):
            self._checkpointer.offer(LookAtPages())
        must_hand_over = not own.room.may_lead and space.raft.leader_id == space.node_id
        if must_hand_over and trio.current_time() >= self._hand_over_after_s and (peers := space.roomy_peers()):
            self._hand_over_after_s = trio.current_time() + _LEFT_BEHIND_S
            self._raft.offer(TransferAsk(peers[-1], Reply()))
        self._log_changes()
        return own

    async def _fit_ballast(self, own: Measurement) -> None:
        """The ballast also covers the next checkpoint, without which the log cannot be cut."""
        if own.space is None:
            return
        disk, reserve = self._space.disk, own.room.reserve
        wanted = (reserve if own.is_tight else min(reserve, BALLAST_BYTES)) + self._space.engine.dirty_bytes
        if (has := disk.ballast_bytes) < wanted * 7 // 8 or has > 2 * wanted:
            length = min(wanted, own.space.free_bytes)
            if abs(length - has) > reserve // 32:
                await self._run_blocking(lambda: disk.resize_ballast(length))

    def _log_changes(self) -> None:
        space = self._space
        is_full, is_low = space.must_check() and space.is_full(), space.is_low()
        if is_full > self._was_full or is_low > self._was_low:
            for words in space.warnings():
                log.warning("needs attention", what=words)
        elif is_full < self._was_full:
            log.info("the disks have space for writes again")
        self._was_full, self._was_low = is_full, is_low
