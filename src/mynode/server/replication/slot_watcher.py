"""slot_watcher: on the leader, keeps replication slots from filling the disks, and drops those that nobody can read.

| a slot                                              | becomes                                             |
|-----------------------------------------------------|-----------------------------------------------------|
| keeps more than `max_slot_wal_keep_size`            | lost; its reader gets an error                      |
| keeps more than the leader's disk has left          | lost too, unless it keeps very little               |
| is temporary, and its session has ended             | dropped                                             |
| belongs to a database that was dropped              | dropped                                             |

`warnings` and the gauges announce a loss from half of the limit on.
"""

from __future__ import annotations

from typing import Final

import trio

from mynode.actors.published import PublishedRaft
from mynode.base.errors import MyNodeError
from mynode.base.limits import MIB, SLOT_INTERVAL_S
from mynode.base.log import Log
from mynode.mvcc.slots import Slot, all_slots, current_position
from mynode.relation.databases import outlasts
from mynode.server.replication.slot_client import SlotClient
from mynode.session.system_settings import slot_limit_bytes

log = Log(__name__)

_SILENCE_S: Final = 20.0
"""A temporary slot outlasts the silence of its session's node for this long."""


class SlotLimits:
    """How close the slots are to their loss, as this node sees it. Any task can ask."""

    def __init__(self, slots: SlotClient) -> None:
        self._newest, self._limit_bytes = slots.newest_view, slots.limit_bytes

    def kept_bytes(self) -> dict[str, int]:
        """What each valid slot keeps."""
        position = current_position(view := self._newest())
        return {slot.name: position - slot.position for slot in all_slots(view.tree) if not slot.lost}

    def fullest(self) -> float:
        """The largest share of the limit that a valid slot has used."""
        most = max(self.kept_bytes().values(), default=0)
        return most and most / max(1, self._limit_bytes())

    def lost_count(self) -> int:
        """How many slots were given up."""
        return len(self._lost())

    def _lost(self) -> list[Slot]:
        return [slot for slot in all_slots(self._newest().tree) if slot.lost]

    def warnings(self) -> list[str]:
        """See `NodeStatus.warnings`."""
        found = [f"replication slot {slot.name} is lost, because {slot.lost}. Drop it" for slot in self._lost()]
        for name, kept in self.kept_bytes().items():
            if 2 * kept > (limit := self._limit_bytes()):
                found.append(
                    f"replication slot {name} is {kept / MIB:,.0f} MiB behind, and will be lost at "
                    f"{limit / MIB:,.0f} MiB. Start its consumer, or drop it"
                )
        return found


class SlotWatcher:
    """Looks at the slots every `SLOT_INTERVAL_S` while its node leads and there are any."""

    def __init__(self, slots: SlotClient, raft: PublishedRaft) -> None:
        self._slots = slots
        self._raft = raft
        self._heard_s: dict[bytes, float] = {}
        """When the holder of each temporary slot was last known to be alive, by the slot's token."""

    async def run(self) -> None:
        """Run the job until it is cancelled."""
        while True:
            if not self._raft.leads:
                self._heard_s.clear()
            await self._raft.wait_until_leading()
            slots = all_slots(self._slots.newest_view().tree)
            try:
                for slot in slots:
                    await self._check(slot)
                await self._drop_abandoned([slot for slot in slots if slot.is_temporary])
            except MyNodeError as error:
                log.info("replication slots not checked yet", reason=error.message)
            await trio.sleep(SLOT_INTERVAL_S if slots else 5 * SLOT_INTERVAL_S)

    async def _check(self, slot: Slot) -> None:
        view = self._slots.newest_view()
        kept = current_position(view) - slot.position
        if slot.database is not None and not slot.lost and not outlasts(view, slot.database, slot.version):
            await self._slots.drop(slot)
        elif not slot.lost and kept > self._slots.limit_bytes():
            limit = "max_slot_wal_keep_size" if kept > slot_limit_bytes(view) else "the free space on the disks"
            why = f"it was {kept / MIB:,.0f} MiB behind, which is more than {limit}"
            log.warning("needs attention", what=f"replication slot {slot.name} is lost, because {why}")
            await self._slots.give_up(slot, why)

    async def _drop_abandoned(self, slots: list[Slot]) -> None:
        self._heard_s = {slot.token: self._heard_s.get(slot.token, trio.current_time()) for slot in slots}
        for slot in slots:
            if is_held := await self._slots.is_held(slot):
                self._heard_s[slot.token] = trio.current_time()
            elif is_held is False or trio.current_time() - self._heard_s[slot.token] > _SILENCE_S:
                await self._slots.drop(slot)
