"""archiver: on the leader, keeps the continuous backup (`server.backup.continuous`).

A new leader, or one whose last turn has failed, reads the manifest and then a fresh view, and compares them:

| the manifest                                         | so                                                       |
|------------------------------------------------------|----------------------------------------------------------|
| has another owner                                    | nothing is written                                       |
| ends at the slot, or at a commit that the slot keeps | the writer continues it                                  |
| has vanished from its directory                      | the mount may be gone, so nothing is written             |
| ends before the slot, or does not exist              | commits are missing, so a new span begins with a base    |
| ends with a commit that this cluster never had       | it is a twin's, with copied files; this one takes a new id |

No client waits for the store. While it fails, the slot keeps the commits, until `server.replication.slot_watcher` gives
it up.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import aclosing
from functools import partial
from random import Random
from typing import Final

import trio
from trio_util import move_on_when, periodic

from mynode.actors.inbox import Reply
from mynode.actors.published import Published, PublishedRaft
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.errors import ConfigError, MyNodeError, NodeBusyError, StoreError
from mynode.base.frozen import replace
from mynode.base.ids import Term
from mynode.base.limits import BACKUP_INTERVAL_S, BACKUP_LATE_S
from mynode.base.log import Log
from mynode.machine.commands import TransactionCommand
from mynode.machine.outcomes import Committed
from mynode.mvcc import keyspace
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.slots import BACKUP_SLOT, Slot, find_slot
from mynode.mvcc.view import ReadView
from mynode.server.backup.continuous.manifest import Manifest, Span
from mynode.server.backup.continuous.standing import Standing, behind_since_ms, standing_of
from mynode.server.backup.settings import BackupSettings
from mynode.server.backup.writer import BackupTarget, BackupWriter
from mynode.server.replication.slot_client import SlotClient

log = Log(__name__)

_ID_BYTES: Final = 8


class BackupAge:
    """How far the continuous backup is behind, as this node sees it. Any task can ask.

    Attributes:
        failure: why this node's last turn as the writer has ended; empty once the store has caught up.
        removal_failure: why the writer cannot remove files; empty if it can.
    """

    def __init__(self, slots: SlotClient, now_ms: Callable[[], int], settings: BackupSettings) -> None:
        self._newest = slots.newest_view
        self._now_ms = now_ms
        self._settings = settings
        self._started_ms = now_ms()
        self.failure = Published("")
        self.removal_failure = Published("")

    def age_ms(self) -> int | None:
        """Since the oldest commit that cannot be restored; 0 if all can. None without a continuous backup."""
        view = self._newest()
        if not (url := self._settings.url(view)) and find_slot(view.tree, BACKUP_SLOT) is None:
            return None
        since_ms = behind_since_ms(view, self._started_ms)
        if url and (standing := standing_of(view)) is not None and standing.url not in ("", url):
            since_ms = since_ms or self._started_ms
        return 0 if since_ms is None else max(0, self._now_ms() - since_ms)

    def warnings(self) -> list[str]:
        """Those of a leader; see `NodeStatus.warnings`."""
        if (age_ms := self.age_ms()) is None:
            return []
        if not self._settings.url(self._newest()):
            return [
                f"the backup has stopped, because this node has no backup_url. Set it, or drop the slot {BACKUP_SLOT}"
            ]
        if self.failure.value:
            return [f"the backup fails: {self.failure.value}"]
        found = [f"the backup is {age_ms // 1000:,} s behind"] if age_ms > 1000 * BACKUP_LATE_S else []
        if self.removal_failure.value:
            found.append(f"the backup cannot remove its old files: {self.removal_failure.value}")
        return found


class Archiver:
    """Writes the backup while its node leads."""

    def __init__(
        self,
        settings: BackupSettings,
        cluster_id: str,
        *,
        age: BackupAge,
        slots: SlotClient,
        access: StateAccess,
        raft: PublishedRaft,
        now_ms: Callable[[], int],
        random: Random,
    ) -> None:
        self._settings = settings
        self._cluster_id = cluster_id
        self._failure, self._removal_failure = age.failure, age.removal_failure
        self._slots = slots
        self._access = access
        self._raft = raft
        self._now_ms = now_ms
        self._random = random

    async def run(self) -> None:
        """Run the job until it is cancelled."""
        while True:
            await self._raft.wait_until_leading()
            async with move_on_when(self._raft.leader.wait_value, lambda _: not self._raft.leads):
                while True:
                    await self._take_turn()
                    await trio.sleep(BACKUP_INTERVAL_S)
            self._failure.value = self._removal_failure.value = ""

    async def _take_turn(self) -> None:
        try:
            if (target := self._settings.target(self._slots.newest_view())) is None:
                return
            async with move_on_when(self._until_changed, target), trio.open_nursery() as nursery:
                writer = await self._writer(target)
                nursery.start_soon(writer.ship)
                nursery.start_soon(writer.keep_up)
                nursery.start_soon(writer.guard)
        except* (MyNodeError, OSError) as errors:
            error: BaseException = errors
            while isinstance(error, BaseExceptionGroup):
                error = error.exceptions[0]
            reason = " ".join(filter(None, (f"{error}.", error.hint))) if isinstance(error, MyNodeError) else str(error)
            if (reason := reason.removesuffix(".")) != self._failure.value:
                log.warning("needs attention", what=f"the backup fails: {reason}")
            self._failure.value, self._removal_failure.value = reason, ""
        try:
            await self._note_behind()
        except MyNodeError as error:
            log.info("the backup's age is not stored yet", reason=error.message)

    async def _until_changed(self, target: BackupTarget) -> None:
        async with aclosing(periodic(BACKUP_INTERVAL_S)) as looks:
            async for _ in looks:
                if self._settings.target(self._slots.newest_view()) != target:
                    return

    async def _writer(self, target: BackupTarget) -> BackupWriter:
        term = self._raft.standing.term
        manifest, stored = await target.run_blocking(target.archive.read_manifest)
        view, url = await self._slots.fresh_view(), target.archive.url
        if self._settings.target(view) != target:
            raise NodeBusyError("its settings have just changed")
        standing = standing_of(view) or self._new_standing()
        if manifest is None:
            await self._check_may_begin(url, standing, view)
            manifest, standing = Manifest(standing.owner, self._cluster_id), replace(standing, url="")
        if manifest.owner != standing.owner:
            raise _not_ours(url, manifest)
        slot = await self._valid_slot(view, standing)
        if not manifest.spans or manifest.live.version < slot.version:
            manifest = manifest.with_span(slot.version, self._now_ms())
        elif manifest.live.version > slot.version and not self._has_committed(manifest.live):
            await self._store(self._new_standing(), self._slots.newest_view())
            await self._slots.drop(slot)
            raise _not_ours(url, manifest)
        # With the time, a writer also sweeps the files of a backup whose manifest somebody has removed.
        generation = max(manifest.generation + 1, self._now_ms() // 1000)
        is_atomic = await target.run_blocking(target.archive.swaps_atomically)
        return BackupWriter(
            target,
            replace(manifest, generation=generation),
            stored,
            writer=self._random.randbytes(_ID_BYTES),
            slots=self._slots,
            slot=slot,
            now_ms=self._now_ms,
            saved=partial(self._saved, url),
            confirm_lead=None if is_atomic else partial(self._confirm_lead, term),
            removal_failure=self._removal_failure,
        )

    async def _confirm_lead(self, term: Term) -> None:
        await self._slots.fresh_view()
        if not (self._raft.leads and self._raft.standing.term == term):
            raise NodeBusyError("another node has taken it over")

    async def _check_may_begin(self, url: str, standing: Standing, view: ReadView) -> None:
        """An empty mount point looks like a directory that somebody has emptied. So an operator must decide."""
        if standing.url == url and url.startswith("file:") and find_slot(view.tree, BACKUP_SLOT) is not None:
            await self._store(replace(standing, behind_since_ms=standing.behind_since_ms or self._now_ms()), view)
            raise StoreError(
                f"the backup at {url} has vanished",
                hint=f"Mount it again. To begin a new backup there, drop the replication slot {BACKUP_SLOT}.",
            )

    def _new_standing(self) -> Standing:
        return Standing(self._random.randbytes(_ID_BYTES), self._now_ms())

    async def _valid_slot(self, view: ReadView, standing: Standing) -> Slot:
        slot = find_slot(view.tree, BACKUP_SLOT)
        if slot is not None and not slot.lost:
            return slot
        await self._store(replace(standing, behind_since_ms=standing.behind_since_ms or self._now_ms()), view)
        if slot is not None:
            await self._slots.drop(slot)
        return await self._slots.create(BACKUP_SLOT)

    def _has_committed(self, span: Span) -> bool:
        commit = next(self._slots.reader().commits(span.version - 1, span.version), None)
        return commit is not None and commit.time_ms == span.time_ms

    async def _saved(self, url: str, is_restorable: bool) -> None:
        view = self._slots.newest_view()
        if (standing := standing_of(view)) is not None:
            since_ms = 0 if is_restorable else standing.behind_since_ms or self._now_ms()
            await self._store(replace(standing, behind_since_ms=since_ms, url=url), view)
        self._failure.value = ""

    async def _note_behind(self) -> None:
        """Store since when the backup is behind, because the slot may be lost before the store is back."""
        view = self._slots.newest_view()
        if (standing := standing_of(view)) is not None and (since_ms := behind_since_ms(view, self._now_ms())):
            await self._store(replace(standing, behind_since_ms=since_ms), view)

    async def _store(self, standing: Standing, view: ReadView) -> None:
        """Write the record, unless it has changed since the view."""
        if standing == standing_of(view):
            return
        writes = ((keyspace.BACKUP, standing.encoded()),)
        reads, session = ReadSet({keyspace.BACKUP: None}), self._random.randbytes(16)
        command = TransactionCommand(session, 1, view.version, view.version, reads, writes, b"")
        await trio.lowlevel.checkpoint_if_cancelled()  # The wait for a proposal cannot be cancelled.
        outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        if not isinstance(outcome, Committed):
            raise NodeBusyError("another node has taken it over")
        await self._slots.view_of(outcome.version)


def _not_ours(url: str, manifest: Manifest) -> ConfigError:
    return ConfigError(
        f'{url} has the backup of another cluster, "{manifest.cluster_id}"',
        hint="Give this one a backup_url of its own.",
    )
