"""collector: on the leader, moves the watermark and has the garbage behind it removed. Also carries out VACUUM FULL.

    history_retention ──┐
                        ├─► the older of the two is the new watermark ─► `garbage.Sweep` ─► entries in the log
    open transactions ──┘
    of all nodes

It also finishes the large transactions that their sessions have left: it folds the committed ones, and gives up the
others. It proposes nothing unless it finds garbage, so an idle cluster stays idle.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

import structlog
import trio
from trio_util import AsyncValue

from mynode.actors.auxiliary.errands import ErrandsActor
from mynode.actors.auxiliary.space import SpaceActor
from mynode.actors.plumbing.errand_messages import Compact, Compaction, FindOldest, Oldest
from mynode.actors.plumbing.mailbox import Reply
from mynode.actors.plumbing.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.errors import MyNodeError, NodeBusyError, ReserveError
from mynode.base.ids import NodeId, Version
from mynode.base.limits import COLLECT_INTERVAL_S, COLLECT_STEP_LEAVES, COUNTED_RETENTION_S
from mynode.machine.commands import CollectCommand, Command, StageCommand
from mynode.machine.outcomes import Committed
from mynode.machine.staging import next_fold, unpublished
from mynode.mvcc.garbage import Collection, Sweep
from mynode.mvcc.history import horizon, version_at
from mynode.mvcc.overlay import OverlaidTree, without_overlays
from mynode.mvcc.retention import retention_of, watermark
from mynode.mvcc.view import ReadView
from mynode.raft.effects import LeaderChange, Role
from mynode.session.vacuum import Vacuum

log = structlog.get_logger(__name__)

SILENCE_S: Final = 20.0
"""The transactions of a node that does not answer keep the watermark where it is for this long."""
_REST_S: Final = 0.005
"""Between two steps of a search, so that statements get most of the time."""
_STEP_S: Final = 0.03
"""About how long a collection should take to be committed and applied. Writes wait behind it."""
_LONGEST_BREAK_S: Final = 40.0
_ASK_AGAIN_S: Final = 0.05
_NEXT_REPORT_S: Final = 1.5
_CATCH_UP_S: Final = 1.0
"""How long VACUUM FULL waits for a node that is behind or silent."""


class CollectorActor:
    """Looks for garbage every `COLLECT_INTERVAL_S` while its node leads.

    Collections are harmless if they come late or twice, so nothing has to be handed over to a new leader.

    Args:
        now_ms: returns the cluster's time.
        space: while the disks stay full, a history that is counted in entries expires at once.
    """

    def __init__(
        self,
        *,
        access: StateAccess,
        errands: ErrandsActor,
        leader: AsyncValue[LeaderChange | None],
        now_ms: Callable[[], int],
        space: SpaceActor,
    ) -> None:
        self._access = access
        self._errands = errands
        self._leader = leader
        self._now_ms = now_ms
        self._space = space
        self._was_full = False
        self._silent_since: dict[NodeId, float] = {}
        self._next_to_fold: tuple[Version, tuple[bytes, bytes, int]] | None = None
        self._own_entries = 0
        self._other_entries = -1
        self._staged_since: dict[tuple[int, Version], float] = {}
        self._counted: Version = 0
        """What had expired by the count of entries when `_other_entries` last grew. If the collector's own entries
        could make history expire, they would wear away that of an idle cluster.
        """
        self._swept: Version = -1
        """What had expired in the last round, if that left nothing to do."""
        self._tombstones_from: Version = 0
        self._tombstones_after_s = 0.0
        """No tombstone is older than that version. Their search reads young ones too, so it takes long breaks."""
        errands.vacuum = self.vacuum

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        while True:
            await self._leader.wait_value(lambda change: change is not None and change.role is Role.LEADER)
            try:
                await self._look()
            except MyNodeError as error:
                log.info("garbage not collected yet", reason=error.message)
            await trio.sleep(COLLECT_INTERVAL_S)

    async def _look(self) -> None:
        if not retention_of(self._access.newest_view.tree).since:
            await self._access.open_fresh_view()  # A new leader may not have applied the log yet.
        if not retention_of(self._access.newest_view.tree).since:
            await self._propose(CollectCommand(Collection(0)))
        if self._is_being_folded():
            return
        await self.fold(self._access.newest_view)
        await self._give_up_staged()
        others = self._access.newest_view.version - self._own_entries
        was_idle, self._other_entries = others == self._other_entries, others
        expired, is_full = self._expired(is_idle=was_idle), self._space.is_full()
        if is_full and self._was_full and not retention_of(self._access.newest_view.tree).age_s:
            expired = self._access.newest_view.version
        self._was_full = is_full
        if was_idle and expired == self._swept:
            return
        self._swept = -1
        if expired >= self._tombstones_from or await self._has_dead_ranges(expired):
            reached = await self._reachable(expired)
            await self._remove(self._sweep(reached), Sweep.ranges)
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

    async def fold(self, view: ReadView, *, is_urgent: bool = False) -> ReadView:
        """This view, or the first later one that has no overlays. Any node can call it."""
        while isinstance(view.tree, OverlaidTree):
            began = trio.current_time()
            command = next_fold(view.tree)
            del view  # The command may have to wait until the pages that this view holds are free.
            view = await self._access.open_view(await self._propose(command))
            await trio.sleep(trio.current_time() - began)  # Statements get half of the time.
            await self._errands.keep_pace(is_urgent=is_urgent)
        return view

    async def _give_up_staged(self) -> None:
        """Give up the staged transactions that make no progress, unless a node may still have their session."""
        now, found = trio.current_time(), unpublished(self._access.newest_view.tree).items()
        self._staged_since = {each: self._staged_since.get(each, now) for each in found}
        if stalled := [each for each, since in self._staged_since.items() if now - since >= SILENCE_S]:
            answers = (await self._errands.ask_all(FindOldest())).values()
            for staging, version in stalled:
                if _not_past_transactions(version + 1, answers) > version:
                    await self._propose(StageCommand(staging, 0, ()))
                    self._swept = -1

    def _expired(self, *, is_idle: bool) -> Version:
        """The newest version that could be the watermark, if no transaction needed an older one."""
        view = self._access.newest_view
        retention = retention_of(view.tree)
        if not is_idle:
            self._counted = retention.oldest_wanted(view.version)
        aged = version_at(view, max(0, self._now_ms() - 1000 * (retention.age_s or COUNTED_RETENTION_S)))
        return max(self._counted, aged or 0, retention.floor, horizon(view.tree))

    async def _has_dead_ranges(self, expired: Version) -> bool:
        for collection in self._sweep(expired).ranges():
            if collection.ranges:
                return True
            await trio.lowlevel.checkpoint()
        return False

    async def _reachable(self, expired: Version) -> Version:
        """How far the watermark can move towards `expired`."""
        if expired <= (floor := watermark(self._access.newest_view)):
            return floor
        answers, now = await self._errands.ask_all(FindOldest()), trio.current_time()
        silent = [node for node, answer in answers.items() if not isinstance(answer, Oldest)]
        self._silent_since = {node: self._silent_since.get(node, now) for node in silent}
        if any(now - since < SILENCE_S for since in self._silent_since.values()):
            return floor
        return max(floor, _not_past_transactions(expired, answers.values()))

    def _sweep(self, reached: Version) -> Sweep:
        return Sweep(lambda: self._access.newest_view.tree, reached, self._space.step_leaves)

    async def _remove_tombstones(self, reached: Version) -> None:
        began, unseen, sweep = trio.current_time(), self._access.newest_view.version + 1, self._sweep(reached)
        await self._remove(sweep, Sweep.tombstones)
        self._tombstones_from = min(unseen, sweep.oldest_left or unseen)
        if sweep.oldest_left is not None:
            self._tombstones_after_s = trio.current_time() + min(_LONGEST_BREAK_S, 5 * (trio.current_time() - began))

    async def _remove(
        self, sweep: Sweep, search: Callable[[Sweep], Iterable[Collection]], *, is_urgent: bool = False
    ) -> None:
        """A leaf in memory costs far less than one on a busy disk, so each step is sized by the time of the last."""
        for collection in search(sweep):
            if collection.ranges or collection.tombstones:
                await self._errands.keep_pace(is_urgent=is_urgent)
                began = trio.current_time()
                await self._propose(CollectCommand(collection))
                is_quick = trio.current_time() - began < _STEP_S
                leaves = sweep.step_leaves * 5 // 4 if is_quick else sweep.step_leaves * 2 // 3
                sweep.step_leaves = max(COLLECT_STEP_LEAVES, min(leaves, 16 * COLLECT_STEP_LEAVES))
            else:
                await trio.sleep(_REST_S)

    async def _propose(self, command: Command) -> Version:
        await trio.lowlevel.checkpoint_if_cancelled()  # The wait for a proposal cannot be cancelled.
        try:
            outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        except ReserveError:  # A view may have just released its pages, and its node has not said so yet.
            await trio.sleep(_NEXT_REPORT_S)
            outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        if not isinstance(outcome, Committed):
            raise NodeBusyError("the leader did not accept a collection of garbage", hint="Try again later.")
        self._own_entries += 1
        return outcome.version

    # --- called by statements -----------------------------------------------------------------------------------------

    async def vacuum(self, errand: Vacuum) -> None:
        """Collect all garbage now, then wait until every node that answers has compacted its files. Any node can."""
        version = (await self.fold(await self._access.open_fresh_view(), is_urgent=True)).version
        expired = self._expired(is_idle=False)
        if errand.ends_history and not retention_of(self._access.newest_view.tree).age_s:
            expired = version
        reached = _not_past_transactions(expired, await self._oldest_once_applied(version))
        sweep = self._sweep(max(reached, watermark(self._access.newest_view)))
        await self._remove(sweep, Sweep.ranges, is_urgent=True)
        await self._remove(sweep, Sweep.tombstones, is_urgent=True)
        version = await self._propose(CollectCommand(Collection(0)))  # It tells this VACUUM from earlier ones.
        deadline = trio.current_time() + _CATCH_UP_S
        while True:
            answers = (await self._errands.ask_all(Compact(version))).values()
            if all(answer == Compaction(is_running=False, is_done=True) for answer in answers):
                return
            if Compaction(is_running=True, is_done=False) not in answers and trio.current_time() >= deadline:
                return
            await trio.sleep(_ASK_AGAIN_S)

    async def _oldest_once_applied(self, version: Version) -> Iterable[object]:
        """Once a node has applied the version, none of its transactions can begin before it any more."""
        deadline = trio.current_time() + _CATCH_UP_S
        while True:
            answers = (await self._errands.ask_all(FindOldest())).values()
            if trio.current_time() >= deadline or all(
                isinstance(answer, Oldest) and answer.applied >= version for answer in answers
            ):
                return answers
            await trio.sleep(_ASK_AGAIN_S)


def _not_past_transactions(version: Version, answers: Iterable[object]) -> Version:
    return min([version, *(each.needed for each in answers if isinstance(each, Oldest) and each.needed is not None)])
