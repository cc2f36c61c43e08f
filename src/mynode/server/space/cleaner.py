"""The steps of cleaning, which the collector, VACUUM FULL and backups share: folds and collections of garbage.

They are harmless if they come late or twice, so several tasks and nodes may clean at the same time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

import trio

from mynode.actors.cluster_messages import Compact, Compaction, FindOldest, Oldest
from mynode.actors.inbox import Reply
from mynode.actors.state_machine.space import Reserve
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.errors import NodeBusyError, ReserveError
from mynode.base.ids import NodeId, Version
from mynode.base.limits import COLLECT_STEP_LEAVES, COUNTED_RETENTION_S
from mynode.machine.commands import CollectCommand, Command
from mynode.machine.outcomes import Committed
from mynode.machine.staging import next_fold
from mynode.mvcc.garbage import Collection, Sweep
from mynode.mvcc.history import horizon, version_at
from mynode.mvcc.overlay import OverlaidTree
from mynode.mvcc.retention import retention_of, watermark
from mynode.mvcc.slots import head_of
from mynode.mvcc.view import ReadView
from mynode.server.requests.cluster_client import ClusterClient
from mynode.server.space.pace import Pacer
from mynode.session.vacuum import Vacuum

_REST_S: Final = 0.005
"""Between two steps of a search, so that statements get most of the time."""
_STEP_S: Final = 0.03
"""About how long a collection should take to be committed and applied. Writes wait behind it."""
_ASK_AGAIN_S: Final = 0.05
_NEXT_REPORT_S: Final = 1.5
_CATCH_UP_S: Final = 1.0
"""How long VACUUM FULL waits for a node that is behind or silent."""


class Cleaner:
    """Cleans on behalf of one task. `now_ms` returns the cluster's time.

    Attributes:
        entries: how many entries it has added to the log.
    """

    def __init__(
        self, *, access: StateAccess, client: ClusterClient, pacer: Pacer, space: Reserve, now_ms: Callable[[], int]
    ) -> None:
        self._access = access
        self._client = client
        self._pacer = pacer
        self._space = space
        self._now_ms = now_ms
        self.entries = 0
        self._counted: Version = 0
        """What had expired by the count of entries when the cluster last was not idle. If its own entries
        could make history expire, they would wear away that of an idle cluster.
        """

    async def fold(self, view: ReadView, *, is_urgent: bool = False) -> ReadView:
        """This view, or the first later one that has no overlays. Any node can call it."""
        while isinstance(view.tree, OverlaidTree):
            began = trio.current_time()
            command = next_fold(view.tree)
            del view  # The command may have to wait until the pages that this view holds are free.
            view = await self._access.open_view(await self.propose(command))
            await trio.sleep(trio.current_time() - began)  # Statements get half of the time.
            await self._pacer.keep_pace(is_urgent=is_urgent)
        return view

    def expired(self, *, is_idle: bool) -> Version:
        """The newest version that could be the watermark, if no transaction needed an older one."""
        view = self._access.newest_view
        retention = retention_of(view.tree)
        if not is_idle:
            self._counted = retention.oldest_wanted(view.version)
        aged = version_at(view, max(0, self._now_ms() - 1000 * (retention.age_s or COUNTED_RETENTION_S)))
        expired = max(self._counted, aged or 0, retention.floor, horizon(view.tree))
        return min(expired, head_of(view.tree).oldest_logical or expired)

    def sweep(self, reached: Version) -> Sweep:
        """A search for the garbage behind this watermark."""
        return Sweep(lambda: self._access.newest_view.tree, reached, self._space.step_leaves)

    async def remove(
        self, sweep: Sweep, search: Callable[[Sweep], Iterable[Collection]], *, is_urgent: bool = False
    ) -> None:
        """Propose what the search finds. Leaves differ much in their cost, so the last step sizes the next."""
        for collection in search(sweep):
            if collection.ranges or collection.tombstones:
                await self._pacer.keep_pace(is_urgent=is_urgent)
                began = trio.current_time()
                await self.propose(CollectCommand(collection))
                is_quick = trio.current_time() - began < _STEP_S
                leaves = sweep.step_leaves * 5 // 4 if is_quick else sweep.step_leaves * 2 // 3
                sweep.step_leaves = max(COLLECT_STEP_LEAVES, min(leaves, 16 * COLLECT_STEP_LEAVES))
            else:
                await trio.sleep(_REST_S)

    async def propose(self, command: Command) -> Version:
        """Returns the version of the committed command. Raises `MyNodeError`."""
        await trio.lowlevel.checkpoint_if_cancelled()  # The wait for a proposal cannot be cancelled.
        try:
            outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        except ReserveError:  # A view may have just released its pages, and its node has not said so yet.
            await trio.sleep(_NEXT_REPORT_S)
            outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        if not isinstance(outcome, Committed):
            raise NodeBusyError("the leader did not accept a collection of garbage", hint="Try again later.")
        self.entries += 1
        return outcome.version

    async def vacuum(self, request: Vacuum) -> None:
        """Collect all garbage now, then wait until every voter that answers has compacted its files. Any node can."""
        version = (await self.fold(await self._access.open_fresh_view(), is_urgent=True)).version
        expired = self.expired(is_idle=False)
        if request.ends_history or (self._space.is_full() and not retention_of(self._access.newest_view.tree).age_s):
            expired = version
        expired = min(expired, head_of(self._access.newest_view.tree).oldest_logical or expired)
        reached = not_past_transactions(expired, await self._oldest_once_applied(version))
        sweep = self.sweep(max(reached, watermark(self._access.newest_view)))
        await self.remove(sweep, Sweep.ranges, is_urgent=True)
        await self.remove(sweep, Sweep.tombstones, is_urgent=True)
        version = await self.propose(CollectCommand(Collection(0)))  # It tells this VACUUM from earlier ones.
        deadline = trio.current_time() + _CATCH_UP_S
        while True:
            found = await self._client.ask_all(Compact(version))
            answers = [answer for node, answer in found.items() if not self._runs_on_replica(node, answer)]
            if all(answer == Compaction(is_running=False, is_done=True) for answer in answers):
                return
            if Compaction(is_running=True, is_done=False) not in answers and trio.current_time() >= deadline:
                return
            await trio.sleep(_ASK_AGAIN_S)

    def _runs_on_replica(self, node: NodeId, answer: object) -> bool:
        return self._client.is_replica(node) and isinstance(answer, Compaction) and answer.is_running

    async def _oldest_once_applied(self, version: Version) -> Iterable[object]:
        """Once a node has applied the version, none of its transactions can begin before it any more."""
        deadline = trio.current_time() + _CATCH_UP_S
        while True:
            answers = (await self._client.ask_all(FindOldest())).values()
            if trio.current_time() >= deadline or all(
                isinstance(answer, Oldest) and answer.applied >= version for answer in answers
            ):
                return answers
            await trio.sleep(_ASK_AGAIN_S)


def not_past_transactions(version: Version, answers: Iterable[object]) -> Version:
    """This version, or the oldest that a node has answered that it needs."""
    return min([version, *(each.needed for each in answers if isinstance(each, Oldest) and each.needed is not None)])
