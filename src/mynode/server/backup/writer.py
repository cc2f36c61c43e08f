"""One turn as the writer of the continuous backup: from reading the manifest until the first error.

    ship     journal ─► files of changes ─► manifest ─► the slot advances        soon after each commit
    upkeep   the next part of a base, a merge, or what has expired ─► manifest   after a shipment, while there is work

Both run at once, so a slow base delays no commit. Every change of the manifest ships first, so a part of a base never
enters it before the commits that the part has seen. The slot advances, and files are removed, only after the store has
confirmed the manifest that allows it. So a writer can stop anywhere. A store that refuses to remove files is reported,
and holds up nothing else.

A turn that begins with work first replaces the manifest. Only a writer that has done so may sweep, so a store that
refuses just this would otherwise get more files with each turn, for ever.

On a store that ignores `If-Match`, the last write of a former leader can arrive after those of its successor. There, a
writer relies on a manifest only after a majority has confirmed that its node still leads. And it keeps reading the
manifest, to put its own back.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from itertools import count
from math import inf
from typing import Final

import msgspec
import trio

from mynode.actors.published import Published
from mynode.base.errors import CorruptionError, StoreError
from mynode.base.frozen import Frozen, replace
from mynode.base.limits import BACKUP_FILE_BYTES, BACKUP_INTERVAL_S, KIB
from mynode.base.log import Log
from mynode.loop.threads import RunBlocking
from mynode.mvcc import cluster_version
from mynode.mvcc.retention import RETENTION_KEY, setting_in
from mynode.mvcc.slots import Slot, check_valid, find_slot
from mynode.server.backup.continuous.manifest import File, Manifest
from mynode.server.replication.slot_client import SlotClient
lazy from mynode.server.backup.continuous.archive import Archive, Block, encode_block, file_name
lazy from mynode.server.backup.continuous.extraction import base_blocks, commit_blocks

log = Log(__name__)

_TURN_BYTES: Final = 64 * KIB
"""After so many bytes, the node's other tasks have a turn."""
_REMOVE_AGAIN_S: Final = 60
_MOST_UNUSED: Final = 100_000
"""A writer remembers so many files that it could not remove. The next writer's sweep finds the others."""

type Edit = Callable[[Manifest], Manifest]


class BackupTarget(Frozen):
    """Where the backup goes, and how long its moments are kept. `run_blocking` must be cancellable."""

    archive: Archive
    retention_s: int
    run_blocking: RunBlocking


class BackupWriter:
    """Continues a manifest. Its methods raise `MyNodeError`, after which the writer is of no further use.

    Args:
        manifest: with this writer's generation, and a live span whose later commits the slot keeps.
        stored: what the store has now.
        writer: a random id.
        saved: called whenever the store has caught up, with whether it can restore that moment.
        confirm_lead: raises an error unless the node has led since the call. None if the store swaps atomically.
        removal_failure: the writer sets it while it cannot remove files.
    """

    def __init__(
        self,
        target: BackupTarget,
        manifest: Manifest,
        stored: bytes | None,
        *,
        writer: bytes,
        slots: SlotClient,
        slot: Slot,
        now_ms: Callable[[], int],
        saved: Callable[[bool], Awaitable[None]],
        confirm_lead: Callable[[], Awaitable[None]] | None,
        removal_failure: Published[str],
    ) -> None:
        self._archive, self._run, self._retention_ms = target.archive, target.run_blocking, 1000 * target.retention_s
        self._manifest, self._stored = manifest, stored
        self._names = map(partial(file_name, manifest.generation, writer), count())
        self._slots, self._slot = slots, slot
        self._now_ms = now_ms
        self._saved = saved
        self._confirm_lead, self._has_stored = confirm_lead, False
        self._removal_failure = removal_failure
        self._unused: list[str] = []
        self._is_swept, self._remove_at_s = False, -inf
        self._committing = trio.Lock()
        self._has_shipped = trio.Event()

    async def ship(self) -> None:
        """Save the commits as they come. An idle cluster makes no request, unless a base is unfinished."""
        seen = self._manifest.live.version
        if has_work := self._is_behind() or self._manifest.live.bases[-1].next_key is not None:
            async with self._committing:
                await self._store(self._manifest.since(self._now_ms() - self._retention_ms))
        await self._commit()
        await self._advance()
        if has_work:
            self._has_shipped.set()
        while True:
            newest = (await self._slots.view_of(seen + 1)).version
            due_s = trio.current_time() + BACKUP_INTERVAL_S
            check_valid(self._slot, find_slot(self._slots.newest_view().tree, self._slot.name))
            if self._is_behind():
                await self._commit()
            seen = newest
            await trio.sleep_until(due_s)

    def _is_behind(self) -> bool:
        has_commits = next(self._slots.reader().commits(self._manifest.live.version), None) is not None
        return has_commits or self._lacks_retention()

    def _lacks_retention(self) -> bool:
        """A change of `history_retention` is no commit."""
        return setting_in(self._slots.newest_view().get(RETENTION_KEY)) != setting_in(self._manifest.retention)

    async def keep_up(self) -> None:
        """Make bases, merge and remove files."""
        await self._has_shipped.wait()
        while True:
            self._has_shipped = trio.Event()
            await self._remove_unused()
            manifest, oldest_ms = self._manifest, self._now_ms() - self._retention_ms
            if manifest.since(oldest_ms) != manifest:
                await self._commit(partial(Manifest.since, oldest_ms=oldest_ms))
            elif files := manifest.to_merge(self._now_ms()):
                await self._commit(await self._merge(files))
            elif (low := manifest.live.bases[-1].next_key) is not None:
                blocks, next_key = await self._next_part(low)
                await self._commit(partial(Manifest.with_part, part=await self._write(blocks), next_key=next_key))
            elif manifest.needs_base(oldest_ms):
                await self._commit(Manifest.with_base)
            else:
                with trio.move_on_at(self._remove_at_s if self._removal_failure.value else inf):
                    await self._has_shipped.wait()

    async def guard(self) -> None:
        """Undo the late writes of former leaders."""
        while self._confirm_lead is not None:
            await trio.sleep(BACKUP_INTERVAL_S)
            async with self._committing:
                if await self._was_overwritten():
                    await self._store(self._manifest)

    async def _was_overwritten(self) -> bool:
        """Whether an earlier writer has replaced this one's manifest. If so, the next `_store` replaces that."""
        if self._confirm_lead is None or not self._has_stored:
            return False
        found, stored = await self._run(self._archive.read_manifest)
        if stored == self._stored:
            return False
        if found is None or found.owner != self._manifest.owner or found.generation >= self._manifest.generation:
            raise StoreError(f"the manifest at {self._archive.url} was changed by somebody else")
        await self._confirm_lead()
        self._stored = stored
        return True

    async def _remove_unused(self) -> None:
        if trio.current_time() < self._remove_at_s:
            return
        try:
            if not self._is_swept:
                await self._run(partial(self._archive.sweep, self._manifest))
                self._is_swept = True
            if names := self._unused.copy():
                await self._run(partial(self._archive.delete, names))
                del self._unused[: len(names)]
        except StoreError as error:
            if error.message != self._removal_failure.value:
                log.warning("needs attention", what=f"the backup cannot remove its old files: {error.message}")
            self._removal_failure.value, self._remove_at_s = error.message, trio.current_time() + _REMOVE_AGAIN_S
        else:
            self._removal_failure.value = ""

    async def _merge(self, files: list[File]) -> Edit:
        try:
            merged = await self._run(partial(self._archive.merge, next(self._names), files))
        except CorruptionError as error:
            log.warning("needs attention", what=f"{error.message}. The backup goes on with a new base")
            return lambda manifest: manifest.with_span(manifest.live.version, manifest.live.time_ms)
        return partial(Manifest.with_merged, files=files, merged=merged)

    async def _next_part(self, low: bytes) -> tuple[list[msgspec.Raw], bytes | None]:
        """Its blocks, and the key after them. No upload holds a view, and statements get half of the time."""
        blocks, began_s = _Blocks(), trio.current_time()
        for block in base_blocks(self._slots.newest_view(), low):
            if block.keys and blocks.is_full:
                return blocks.taken(), block.keys[0]
            if blocks.add(block):
                await trio.sleep(trio.current_time() - began_s)
                began_s = trio.current_time()
        return blocks.taken(), None

    async def _write(self, blocks: list[msgspec.Raw]) -> File:
        return await self._run(partial(self._archive.write, next(self._names), blocks))

    async def _commit(self, edit: Edit | None = None) -> None:
        """Ship all commits so far, and then make the edit. A backlog enters the manifest file by file."""
        async with self._committing:
            files: list[File] = []
            blocks = _Blocks()
            for commit in self._slots.reader().commits(self._manifest.live.version):
                if files:
                    await self._store(self._manifest.with_changes(await self._finished(files, blocks)))
                    files = []
                for block in commit_blocks(commit):
                    if blocks.add(block):
                        await trio.lowlevel.checkpoint()
                    if blocks.is_full:
                        files.append(await self._write(blocks.taken()))
            manifest = self._manifest.with_changes(await self._finished(files, blocks))
            if edit is not None or manifest is not self._manifest or self._lacks_retention():
                await self._store(manifest if edit is None else edit(manifest))
                self._has_shipped.set()
            await self._saved(bool(self._manifest.live.complete))

    async def _finished(self, files: list[File], blocks: _Blocks) -> list[File]:
        return [*files, await self._write(rest)] if (rest := blocks.taken()) else files

    async def _store(self, manifest: Manifest) -> None:
        view = self._slots.newest_view()
        manifest = replace(manifest, retention=view.get(RETENTION_KEY))
        is_newest = cluster_version.is_newest(view.get(cluster_version.KEY))
        swap = partial(self._archive.replace_manifest, has_newest_format=is_newest)
        try:
            self._stored = await self._run(partial(swap, self._stored, manifest))
        except StoreError:
            if not await self._was_overwritten():
                raise
            self._stored = await self._run(partial(swap, self._stored, manifest))
        if self._confirm_lead is not None:
            await self._confirm_lead()
        self._has_stored = True
        unused = {file.name for file in self._manifest.files()} - {file.name for file in manifest.files()}
        self._manifest = manifest
        self._unused += sorted(unused)[: _MOST_UNUSED - len(self._unused)]
        await self._advance()

    async def _advance(self) -> None:
        if self._slot.version < self._manifest.live.version:
            self._slot = await self._slots.advance(self._slot, self._manifest.live.version)


class _Blocks:
    """The encoded blocks of the next file."""

    def __init__(self) -> None:
        self._blocks: list[msgspec.Raw] = []
        self._size_bytes = self._turn_bytes = 0

    @property
    def is_full(self) -> bool:
        return self._size_bytes >= BACKUP_FILE_BYTES

    def add(self, block: Block) -> bool:
        """Returns whether other tasks should have a turn. Even an empty block has cost some time."""
        self._blocks.append(encoded := encode_block(block))
        self._size_bytes += len(encoded)
        self._turn_bytes += len(encoded) + (256 if block.keys else 4 * KIB)
        if is_due := self._turn_bytes >= _TURN_BYTES:
            self._turn_bytes = 0
        return is_due

    def taken(self) -> list[msgspec.Raw]:
        blocks, self._blocks, self._size_bytes = self._blocks, [], 0
        return blocks
