"""collector: on the leader, moves the watermark and has the garbage behind it removed.

    history_retention ──┐
                        ├─► the older of the two is the new watermark ─► `garbage.Sweep` ─► entries in the log
    open transactions ──┘
    of all nodes

It also finishes the large transactions that their sessions have left: it folds the committed ones, and gives up the
others. It proposes nothing unless it finds garbage, so an idle cluster stays idle.
"""

from __future__ import annotations

from typing import Final

import trio

from mynode.actors.cluster_messages import FindOldest, Oldest
from mynode.actors.published import PublishedRaft
from mynode.actors.state_machine.space import DiskSpace
from mynode.actors.state_machine.state_access import StateAccess
from mynode.base.errors import MyNodeError
from mynode.base.ids import NodeId, Version
from mynode.base.limits import COLLECT_INTERVAL_S
from mynode.base.log import Log
from mynode.machine.commands import CollectCommand, StageCommand
from mynode.machine.staging import unpublished
from mynode.mvcc.garbage import Collection, Sweep
from mynode.mvcc.overlay import OverlaidTree, without_overlays
from mynode.mvcc.retention import retention_of, watermark
from mynode.server.requests.cluster_client import ClusterClient
from mynode.server.space.cleaner import Cleaner, not_past_transactions

log = Log(__name__)

SILENCE_S: Final = 20.0
"""The transactions of a node that does not answer keep the watermark where it is for this long."""
_LONGEST_BREAK_S: Final = 40.0


class Collector:
    """Looks for garbage every `COLLECT_INTERVAL_S` while its node leads.

    Collections are harmless if they come late or twice, so nothing has to be handed over to a new leader.

    Args:
        space: while the disks stay full, a history that is counted in entries expires at once.
    """

    def __init__(
        self, cleaner: Cleaner, *, access: StateAccess, client: ClusterClient, raft: PublishedRaft, space: DiskSpace
    ) -> None:
        self._access = access
        self._cleaner = cleaner
        self._client = client
        self._raft = raft
        self._space = space
        self._was_full = False
        self._silent_since: dict[NodeId, float] = {}
        self._next_to_fold: tuple[Version, tuple[bytes, bytes, int]] | None = None
        self._other_entries = -1
        self._staged_since: dict[tuple[int, Version], float] = {}
        self._swept: Version = -1
        """What had expired in the last round, if that left nothing to do."""
        self._tombstones_from: Version = 0
        self._tombstones_after_s = 0.0
        """No tombstone is older than that version. Their search reads young ones too, so it takes long breaks."""

    async def run(self) -> None:
        """Run the job until it is cancelled."""
        while True:
            await self._raft.wait_until_leading()
            try:
                await self._look()
            except MyNodeError as error:
                log.info("garbage not collected yet", reason=error.message)
            await trio.sleep(COLLECT_INTERVAL_S)

    async def _look(self) -> None:
        if not retention_of(self._access.newest_view.tree).since:
            await self._access.open_fresh_view()  # A new leader may not have applied the log yet.
        if not retention_of(self._access.newest_view.tree).since:
            await self._cleaner.propose(CollectCommand(Collection(0)))
        if self._is_being_folded():
            return
        await self._cleaner.fold(self._access.newest_view)
        await self._give_up_staged()
        others = self._access.newest_view.version - self._cleaner.entries
        was_idle, self._other_entries = others == self._other_entries, others
        expired, is_full = self._cleaner.expired(is_idle=was_idle), self._space.is_full()
        if is_full and self._was_full and not retention_of(self._access.newest_view.tree).age_s:
            expired = self._access.newest_view.version
        self._was_full = is_full
        if was_idle and expired == self._swept:
            return
        self._swept = -1
        if expired >= self._tombstones_from or await self._has_dead_ranges(expired):
            reached = await self._reachable(expired)
            await self._cleaner.remove(self._cleaner.sweep(reached), Sweep.ranges)
            if reached >= self._tombstones_from and trio.current_time() >= self._tombstones_after_s:
                await self._remove_tombstones(reached)
            if reached < expired or reached >= self._tombstones_from:
                return
        self._swept = expired

    def _is_being_folded(self) -> bool:
        """Whether somebody has published or folded since the last look. A second folder would double all waits."""
        tree, before = self._access.newest_view.tree, self._next_to_fold
        self._next_to_fold = None
        if isinstance(tree, OverlaidTree):
            oldest = tree.overlays[0]
            self._next_to_fold = oldest.version, oldest.next_parts(without_overlays(tree), 1)[0]
        return self._next_to_fold not in (None, before)

    async def _give_up_staged(self) -> None:
        """Give up the staged transactions that make no progress, unless a node may still have their session."""
        now, found = trio.current_time(), unpublished(self._access.newest_view.tree).items()
        self._staged_since = {each: self._staged_since.get(each, now) for each in found}
        if stalled := [each for each, since in self._staged_since.items() if now - since >= SILENCE_S]:
            answers = (await self._client.ask_all(FindOldest())).values()
            for staging, version in stalled:
                if not_past_transactions(version + 1, answers) > version:
                    await self._cleaner.propose(StageCommand(staging, 0, ()))
                    self._swept = -1

    async def _has_dead_ranges(self, expired: Version) -> bool:
        for collection in self._cleaner.sweep(expired).ranges():
            if collection.ranges:
                return True
            await trio.lowlevel.checkpoint()
        return False

    async def _reachable(self, expired: Version) -> Version:
        """How far the watermark can move towards `expired`."""
        if expired <= (floor := watermark(self._access.newest_view)):
            return floor
        answers, now = await self._client.ask_all(FindOldest()), trio.current_time()
        silent = [node for node, answer in answers.items() if not isinstance(answer, Oldest)]
        self._silent_since = {node: self._silent_since.get(node, now) for node in silent}
        if any(now - since < SILENCE_S for since in self._silent_since.values()):
            return floor
        return max(floor, not_past_transactions(expired, answers.values()))

    async def _remove_tombstones(self, reached: Version) -> None:
        began, unseen, sweep = trio.current_time(), self._access.newest_view.version + 1, self._cleaner.sweep(reached)
        await self._cleaner.remove(sweep, Sweep.tombstones)
        self._tombstones_from = min(unseen, sweep.oldest_left or unseen)
        if sweep.oldest_left is not None:
            self._tombstones_after_s = trio.current_time() + min(_LONGEST_BREAK_S, 5 * (trio.current_time() - began))
