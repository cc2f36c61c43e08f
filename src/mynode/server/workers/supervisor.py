"""Starts a node's workers, tells them the `Facts`, fences frozen ones, and replaces those that die, hang or lag."""

from __future__ import annotations

import pickle
from functools import partial
from typing import Final

import trio

from mynode.actors.rpc_front.lock_service import FrontLocks
from mynode.actors.state_machine.space import DiskSpace, Measurement
from mynode.base.limits import MAX_MESSAGE_BYTES, MIB
from mynode.base.log import Log
from mynode.base.memory_shares import MemoryShares
from mynode.loop.dispatcher import Dispatcher
from mynode.server.node.sql_half import SqlHalf
from mynode.server.workers.branches import Trunk, shed_sessions
from mynode.server.workers.deputy import Deputy
from mynode.server.workers.link import Link
from mynode.server.workers.load import LoadMeter
from mynode.server.workers.messages import TICK_S, Applied, Facts, Hello, ReserveFacts, Shed
from mynode.server.workers.pool import BUSY_LOAD, Member, Pool, Process

log = Log(__name__)

SILENT_TICKS: Final = 4
"""A worker that has not reported for so long gets no new sessions, and nobody waits for its answers."""
FROZEN_TICKS: Final = 6
"""If it has not worked either for so long, its roaming sessions move. The proxy leaves a frozen node about as soon."""
PATIENT_TICKS: Final = 12
"""After so many silent ticks, it is replaced if the disk is short of room, because it keeps pages from being reused."""
MOST_UNSENT_BYTES: Final = 2 * MAX_MESSAGE_BYTES
LEAST_LAG_BYTES: Final = 128 * MIB
_LAG_CHECKPOINTS: Final = 4
"""A worker is replaced if it keeps more of the feed than so many full checkpoints have, and than `LEAST_LAG_BYTES`."""
_CATCH_UP_TICKS: Final = 40
"""A worker that still reports has so long to catch up."""
_SHED_TICKS: Final = 4
_RESTART_S: Final = (0.05, 10.0)
"""The pause before a restart doubles from the first to the second, while workers do not live for that long."""


class Supervisor:
    """Runs in the core. It counts its own ticks instead of time, so a core that was paused blames no worker."""

    def __init__(self, pool: Pool, sql: SqlHalf, locks: FrontLocks, space: DiskSpace, dispatcher: Dispatcher) -> None:
        self._pool, self._sql, self._space, self._dispatcher = pool, sql, space, dispatcher
        self._locks = locks
        unwritten_bytes = MemoryShares.of(sql.limits.memory_bytes).unwritten
        self._most_lag_bytes = max(LEAST_LAG_BYTES, _LAG_CHECKPOINTS * unwritten_bytes)
        self._ticks = 0
        self._deputies: dict[Member, Deputy] = {}
        self._told: dict[Member, tuple[int, int, Measurement | None]] = {}
        """Of the last facts that each worker has got: the tick, their number and, if it was tight, the disk's room."""

    async def run(self) -> None:
        """Run until cancelled, which kills the workers."""
        async with trio.open_nursery() as nursery:
            for number in range(1, self._pool.setup.count + 1):
                nursery.start_soon(self._keep_running, number, nursery)
            load = LoadMeter(self._pool.setup.busy_s)
            while True:
                await trio.sleep(TICK_S)
                with self._dispatcher:
                    self._tick(load.take())

    async def _keep_running(self, number: int, nursery: trio.Nursery) -> None:
        pool, pause_s = self._pool, _RESTART_S[0]
        while True:
            began_s = trio.current_time()
            try:
                process = pool.setup.spawner.start(number, pool.feed.file, nursery)
            except OSError as error:
                log.warning("a worker cannot start", worker=number, reason=str(error))
            else:
                await self._serve(number, process, nursery)
                log.error("a worker has ended, and is replaced", worker=number)
            pool.restarts[number] += 1
            has_lasted = trio.current_time() - began_s > _RESTART_S[1]
            await trio.sleep(pause_s := _RESTART_S[0] if has_lasted else min(2 * pause_s, _RESTART_S[1]))

    async def _serve(self, number: int, process: Process, nursery: trio.Nursery) -> None:
        pool, newest, base = self._pool, self._sql.core.newest, self._pool.feed.base
        link = Link(process.wire, self._dispatcher, lambda: newest.value)
        member = pool.members[number] = Member(number, process, link, Trunk(link), base.number, base.number)
        deputy = self._deputies[member] = Deputy(member, pool, self._sql, self._locks, nursery)
        try:
            process.wire.send(pickle.dumps(Hello(base, self._facts(), self._sql.registry.statistics.started)))
            await link.run(deputy.handle, partial(self._opening, member))
        finally:
            process.close()
            del pool.members[number], self._deputies[member]
            self._told.pop(member, None)
        pool.release_bases()
        deputy.bury()

    def _opening(self, member: Member) -> list[object]:
        applied, room = Applied(self._sql.core.newest.value.version), self._space.rooms.value.own
        now = self._ticks, self._pool.feed.head.facts, room if room.is_tight else None
        if self._told.get(member) == now:
            return [applied]
        self._told[member] = now
        return [applied, self._facts()]

    def _facts(self) -> Facts:
        core, registry = self._sql.core, self._sql.registry
        return Facts(
            self._pool.feed.head.facts,
            core.published.standing,
            core.published.leader.value,
            core.published.membership,
            core.silent.value,
            core.refusal(),
            core.releases.announced,
            core.clock.since_epoch_s,
            self._reserve_facts(),
            registry.seal.key,
            self._pool.setup.token,
        )

    def _reserve_facts(self) -> ReserveFacts:
        space = self._space
        room = space.rooms.value.own.room
        left_bytes = space.engine.dirty_bytes + room.last_bytes + room.step_bytes
        is_full = space.must_check() and space.is_full()
        return ReserveFacts(space.step_leaves(), space.spare_bytes(), space.is_close(), left_bytes, is_full)

    # --- watching -----------------------------------------------------------------------------------------------------

    def _tick(self, own_load: float) -> None:
        pool, is_short = self._pool, self._space.is_short()
        self._ticks += 1
        pool.own_load, pool.expected = own_load, 0
        pool.is_closed = is_short  # Only the core's temporary files can use the ballast.
        for member in pool.members.values():
            member.silent_ticks += 1
            member.is_silent.value |= member.silent_ticks > SILENT_TICKS
            member.link.sweep()
            self._fence_if_frozen(member)
            if (reason := self._fault_of(member, is_short=is_short)) is not None:
                log.error("a worker is killed", worker=member.number, reason=reason)
                member.process.kill()
        pool.nudge()
        if not (self._ticks % _SHED_TICKS or pool.is_closed):
            self._shed()

    def _fence_if_frozen(self, member: Member) -> None:
        """Silence alone proves nothing: the worker may be in one long step of a statement, or short of a processor."""
        is_stalled = member.silent_ticks > 1 and member.trunk.homes and not member.process.has_worked(member.os_pid)
        member.stalled_ticks = member.stalled_ticks + 1 if is_stalled else 0
        if member.stalled_ticks >= FROZEN_TICKS:
            log.warning("a worker is frozen, so sessions move", worker=member.number, sessions=len(member.trunk.homes))
            self._deputies[member].fence()

    def _fault_of(self, member: Member, *, is_short: bool) -> str | None:
        if member.silent_ticks * TICK_S > self._pool.setup.hang_timeout_s:
            return "it does not answer"
        if member.silent_ticks > PATIENT_TICKS and is_short and member.os_pid:
            return "it does not answer, and keeps disk space"
        if member.is_silent.value and member.link.wire.unsent_bytes > MOST_UNSENT_BYTES:
            return "it does not read its requests"
        is_behind = self._pool.feed.bytes_between(member.present_base) > self._most_lag_bytes
        member.lagging_ticks = member.lagging_ticks + 1 if is_behind else 0
        if is_behind and (member.is_silent.value or member.lagging_ticks > _CATCH_UP_TICKS):
            return "it has fallen too far behind"
        return None

    def _shed(self) -> None:
        """Have the busy processes dismiss idle sessions, if a worker has time for them."""
        members = [each for each in self._pool.members.values() if not each.is_silent.value]
        if any(each.load < BUSY_LOAD / 2 for each in members):
            if self._pool.own_load > BUSY_LOAD:
                shed_sessions(self._sql.entrance)
            for member in members:
                if member.load > BUSY_LOAD:
                    member.link.tell(Shed())
