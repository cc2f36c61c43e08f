"""checkpointer: writes the applied state to disk from time to time, compacts the file, sends and installs snapshots."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Final, assert_never

import trio
from trio_util import AsyncValue

from mynode.actors.inbox import Inbox
from mynode.actors.log_store.actor import FULL_DISK_RETRY_S
from mynode.actors.protocol import (
    BetweenEntries,
    CheckpointDone,
    FinishInstall,
    LogMessage,
    LookAtPages,
    PagesMessage,
    RaftMessage,
    ReplaceMachine,
    StateMessage,
    WantCompaction,
)
from mynode.actors.published import Published
from mynode.actors.state_machine.space import DiskSpace, PageNeeds
from mynode.actors.workers import (
    NO_WORKERS,
    Workers,
)
from mynode.base.disk import Disk
from mynode.base.errors import CorruptionError, DiskFullError
from mynode.base.ids import LogIndex, Term
from mynode.base.limits import (
    CHECKPOINT_BYTES,
    CHECKPOINT_ENTRIES,
    MAX_LOG_MARGIN_BYTES,
    MIB,
    MIN_LOG_MARGIN_BYTES,
    SNAPSHOT_IDLE_S,
)
from mynode.base.log import Log
from mynode.base.measures import Checkpoints
from mynode.loop.threads import RunBlocking, in_thread
from mynode.machine.machine import Machine
from mynode.raft.effects import InstallSnapshot, LoadSnapshot, Snapshot, StoreSnapshotChunk
from mynode.raft.events import SnapshotInstalled, SnapshotLoaded, SnapshotStored
from mynode.raft.membership import encode_membership
from mynode.storage.incoming_snapshot import IncomingSnapshot, finish_install, part_checksum, snapshot_bytes
from mynode.storage.pages import PageEngine
from mynode.storage.pages.compaction import LENIENT, THOROUGH, WORTHWHILE_PAGES, compact
from mynode.storage.pages.format import PAGE_BYTES
from mynode.storage.pages.held import HeldCheckpoint

log = Log(__name__)

CHECKPOINT_INTERVAL_S: Final = 30.0
"""A checkpoint begins after this time, after `limits.CHECKPOINT_ENTRIES` or after `limits.CHECKPOINT_BYTES`, whichever
comes first."""
_LOOK_INTERVAL_S: Final = 1.0
_REPLACED_NODES: Final = 100_000
"""Dropping a large table writes little, but the list of its pages waits in memory for a checkpoint."""
_FEW_RECORDS: Final = 1_000
_MANY_RECORDS: Final = 20_000
"""A tree is shrinking if it loses more than few records between two looks. Losing many can bring a checkpoint on."""
_UNSYNCED_PAGES: Final = 4 * MIB // PAGE_BYTES
"""A checkpoint does not get further ahead of the disk, because a sync of the raft log waits behind its pages."""
_SPREAD: Final = 5
"""After a slice, a checkpoint that nobody waits for rests so many times as long. A write needs dozens of rounds of
the event loop, and would otherwise wait for a slice in each."""
_LONGEST_SLICE_S: Final = 0.01
"""Any more time went to a stalled disk or a stopped process."""
_REST_S: Final = 0.003
"""Between two steps of a compaction, so that statements get most of the time."""


class CheckpointerActor:
    """Owns the page file, and does one thing at a time with it: no checkpoint is written while a snapshot replaces it.

    The event loop writes a checkpoint's pages in slices, so that other tasks run in between. Syncs run in a thread, and
    so does reading and storing snapshots.

    If the disk is full, the checkpoint is tried again later: the last one stays valid, and the raft log has everything
    since. Any other disk error ends the node. When room is short, `space` asks for more checkpoints.

    Args:
        engine: the tree on `disk`; installing a snapshot replaces it.
        compacted: where it publishes the version of the last `WantCompaction` that it has served.
        unfitting: where it publishes the index and term of a snapshot that has room only in place of the node's data.
        checkpoint_entries, checkpoint_bytes: see `CHECKPOINT_INTERVAL_S`.
    """

    def __init__(
        self,
        engine: PageEngine,
        disk: Disk,
        *,
        inbox: Inbox[PagesMessage],
        raft: Inbox[RaftMessage],
        log_store: Inbox[LogMessage],
        state_machine: Inbox[StateMessage],
        space: DiskSpace,
        compacted: Published[LogIndex],
        unfitting: AsyncValue[tuple[LogIndex, Term] | None],
        checkpoint_entries: int = CHECKPOINT_ENTRIES,
        checkpoint_bytes: int = CHECKPOINT_BYTES,
        run_blocking: RunBlocking = in_thread,
        counts: Checkpoints | None = None,
        workers: Workers = NO_WORKERS,
    ) -> None:
        self._workers = workers
        self._unfitting = unfitting
        self._counts = counts or Checkpoints()
        self._engine = engine
        self._disk = disk
        self._inbox = inbox
        self._raft = raft
        self._log_store = log_store
        self._state_machine = state_machine
        self._space = space
        self._checkpoint_entries = checkpoint_entries
        self._checkpoint_bytes = checkpoint_bytes
        self._run_blocking = run_blocking
        self._incoming = IncomingSnapshot(disk)
        self._last_part_s: float | None = None
        """When a chunk last arrived; None if no chunks are stored. Initially the node's start time, because an earlier
        run may have left chunks behind.
        """
        self._is_disk_full = False
        self._held: dict[LogIndex, tuple[HeldCheckpoint, float]] = {}
        """The checkpoints that are being sent, by index, and when a follower last asked for a chunk of each."""
        self._last_s = 0.0
        self._records = self._most_records = 0
        """The size of the tree at the last look, and its largest since compaction was last considered."""
        self._wanted: LogIndex = 0
        """The version of the last VACUUM FULL that has asked for a compaction."""
        self._compacted = compacted
        self._stubborn_pages = 0
        """The free pages that the last compaction could not return."""
        self._offered: set[LogIndex] = set()
        """The checkpoints in `_held` of which only the first chunk was sent, as to a follower without room."""
        self._refused: tuple[SnapshotStored, float] | None = None
        """The answer to a chunk that had no room, and when to give it. Until then, the leader sends no other."""

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        self._last_s = self._last_part_s = trio.current_time()
        while True:
            for message in await self._next_messages():
                await self._handle(message)
            await self._release_idle()
            if self._compacted.value < (wanted := self._wanted) <= self._engine.applied_index:
                await self._compact(THOROUGH, keeps_margin=False)
                self._compacted.value = wanted
            elif self._space.wants_checkpoint():
                await self._make_room()
            else:
                await self._look()

    async def _make_room(self) -> None:
        """Checkpoints cut the log and free pages. Where no holes can be punched for those, compaction returns them."""
        has_failed = await self._checkpoint(force=True, is_for_room=True) is None
        if not await self._return_free_pages():
            await self._compact(THOROUGH, keeps_margin=True)
        await trio.sleep(FULL_DISK_RETRY_S if has_failed else _REST_S)

    async def _return_free_pages(self) -> bool:
        return not self._space.wants_free_pages() or await self._run_blocking(self._engine.return_free_pages)

    async def _look(self) -> None:
        """Compacting while garbage is removed would move that garbage. It is time when the last of it has gone."""
        engine, before = self._engine, self._records
        self._records = records = engine.tree.count
        self._most_records = most = max(self._most_records, records)
        is_shrinking = records < before - _FEW_RECORDS
        has_shrunk = records < most - max(_MANY_RECORDS, most // 4) and not is_shrinking
        if has_shrunk or self._is_checkpoint_due():
            # The log is kept from the older checkpoint on, so an idle node needs a second one to delete it.
            force = engine.log_needed_after < engine.durable_index
            written_pages = await self._checkpoint(force=force, is_spread=not self._takes_much_memory())
            if not is_shrinking:
                self._most_records = records
                if written_pages is not None and await self._has_surplus(written_pages):
                    await self._compact(LENIENT, keeps_margin=True)

    def _is_checkpoint_due(self) -> bool:
        engine = self._engine
        return (
            engine.applied_index - engine.durable_index >= self._checkpoint_entries
            or self._takes_much_memory()
            or self._space.wants_checkpoint()
            or (self._space.pages.value.is_stuck and trio.current_time() - self._last_s >= FULL_DISK_RETRY_S)
            or trio.current_time() - self._last_s >= CHECKPOINT_INTERVAL_S
        )

    def _takes_much_memory(self) -> bool:
        return self._is_much_unwritten() or self._engine.replaced_count >= _REPLACED_NODES

    def _is_much_unwritten(self) -> bool:
        return self._engine.unwritten_bytes >= self._checkpoint_bytes

    async def _next_messages(self) -> list[PagesMessage]:
        """The waiting messages; empty when it is time to check whether a checkpoint is due."""
        with trio.move_on_after(_LOOK_INTERVAL_S if self._wanted <= self._compacted.value else _LOOK_INTERVAL_S / 20):
            return await self._inbox.drain()
        return []

    async def _handle(self, message: PagesMessage) -> None:
        match message:
            case LoadSnapshot():
                await self._load(message)
            case StoreSnapshotChunk():
                await self._store(message)
            case InstallSnapshot(_, snapshot):
                installed = await self._install(snapshot)
                await self._raft.send(SnapshotInstalled(snapshot.index, snapshot.term, installed=installed))
            case WantCompaction(version):
                self._wanted = max(self._wanted, version)
            case LookAtPages():
                pass
            case _:
                assert_never(message)

    # --- checkpoints -------------------------------------------------------------------------------------------------

    async def _checkpoint(
        self, *, force: bool = False, keeps_margin: bool = True, is_spread: bool = False, is_for_room: bool = False
    ) -> int | None:
        """Returns the number of pages written, which is 0 if nothing was new; None if the disk is full."""
        engine = self._engine
        while is_for_room and self._offered:
            del self._held[self._offered.pop()]
        is_stuck = False
        try:
            checkpoint = await self._between_entries(lambda: engine.begin_checkpoint(force=force))
            if checkpoint is None:
                return 0
            synced_pages, first_s = 0, trio.current_time()
            began_s = first_s
            while checkpoint.write_slice():
                slice_s = min(trio.current_time() - began_s, _LONGEST_SLICE_S)
                if checkpoint.pages_written - synced_pages >= _UNSYNCED_PAGES:
                    await self._run_blocking(checkpoint.sync)
                    synced_pages = checkpoint.pages_written
                may_rest = is_spread and not (len(self._inbox) or self._takes_much_memory())
                await trio.sleep(_SPREAD * slice_s if may_rest else 0)
                began_s = trio.current_time()
            await self._run_blocking(lambda: checkpoint.commit(self._is_much_unwritten))
        except DiskFullError as error:
            self._warn_full("the checkpoint", error)
            is_stuck = True
            return None
        finally:
            self._last_s = trio.current_time()
            self._publish(self._space.after_checkpoint(is_stuck=is_stuck))
        self._is_disk_full = False
        self._workers.note_checkpoint(engine)
        log.debug("checkpoint", applied=checkpoint.applied_index, pages=checkpoint.pages_written)
        self._count(checkpoint.pages_written, began_s - first_s, self._last_s - began_s, force=force)
        margin = max(MIN_LOG_MARGIN_BYTES, min(engine.file_bytes(), MAX_LOG_MARGIN_BYTES)) if keeps_margin else 0
        margin = min(margin, self._space.log_allowance())
        await self._raft.send(CheckpointDone(checkpoint.applied_index, engine.log_needed_after, margin))
        if is_for_room:
            await self._workers.wait_until_rebased()
        return checkpoint.pages_written

    def _publish(self, needs: PageNeeds) -> None:
        self._space.pages.value = needs
        self._space.wake()

    def _count(self, pages: int, writing_s: float, syncing_s: float, *, force: bool) -> None:
        counts = self._counts
        counts.forced += force
        counts.due += not force
        counts.pages += pages
        counts.writing_s += writing_s
        counts.syncing_s += syncing_s

    async def _between_entries[T](self, work: Callable[[], T]) -> T:
        """The state machine does this work, since it may be inside a large entry now."""
        results: list[T] = []
        done = trio.Event()
        await self._state_machine.send(BetweenEntries(lambda: results.append(work()), done))
        await done.wait()
        return results.pop()

    # --- compaction --------------------------------------------------------------------------------------------------

    async def _has_surplus(self, written_pages: int) -> bool:
        """Whether far more pages are unused than the next checkpoints would take, if they are like the last one."""
        needed = 4 * written_pages + WORTHWHILE_PAGES
        if (status := self._engine.status()).unread_pages <= needed < status.waiting_pages:
            await self._workers.wait_until_rebased()  # They read the last checkpoint for a moment longer.
            status = self._engine.status()
        self._stubborn_pages = min(self._stubborn_pages, status.free_pages)
        return status.unread_pages > needed or (
            status.free_pages > max(LENIENT * status.pages, needed + self._stubborn_pages)
        )

    async def _compact(self, tolerance: float, *, keeps_margin: bool) -> None:
        """Ends early if the disk is full, or if a snapshot replaces the file."""
        engine = self._engine
        steps, before = compact(engine, tolerance, self._space.room_to_compact), engine.file_bytes()
        while (needs_checkpoint := await self._between_entries(lambda: _next_step(steps))) is not None:
            if not (needs_checkpoint or self._is_checkpoint_due()):
                await trio.sleep(_REST_S)
            elif await self._checkpoint(force=True, keeps_margin=keeps_margin, is_for_room=True) is None:
                break
            else:
                await self._return_free_pages()
            for message in self._inbox.clear():
                await self._handle(message)
            if self._engine is not engine:
                return
        self._stubborn_pages = engine.status().free_pages
        log.debug("page file compacted", bytes_before=before, bytes_after=engine.file_bytes())

    def _warn_full(self, what: str, error: DiskFullError) -> None:
        """Log this once, until a checkpoint succeeds again."""
        if not self._is_disk_full:
            log.warning(f"the disk is full: {what} waits for space", reason=str(error))
        self._is_disk_full = True

    # --- sending -----------------------------------------------------------------------------------------------------

    async def _load(self, load: LoadSnapshot) -> None:
        is_new = load.index in self._offered or load.index not in self._held
        held = self._hold(load.index, load.term, is_progress=load.offset > 0)
        if held is None:
            await self._raft.send(SnapshotLoaded(load.generation, None, 0, is_last=False))
            return
        if is_new and load.offset == 0:
            self._offered.add(load.index)
        else:
            self._offered.discard(load.index)
        data, checksum = await self._run_blocking(lambda: _read_part(held, load))
        is_last = load.offset + len(data) >= held.size
        await self._raft.send(SnapshotLoaded(load.generation, data, checksum, is_last=is_last))

    def _hold(self, index: LogIndex, term: Term, *, is_progress: bool) -> HeldCheckpoint | None:
        """The checkpoint at that point of the log, if it is already held or is the newest one."""
        held = self._held[index][0] if index in self._held else self._engine.hold_checkpoint()
        if (held.meta.applied.index, held.meta.applied.term) != (index, term):
            return None
        if is_progress or index not in self._held:
            self._held[index] = held, trio.current_time()
        return held

    async def _release_idle(self) -> None:
        """Drop snapshots, outgoing and incoming, that have made no progress for `SNAPSHOT_IDLE_S`."""
        oldest_s = trio.current_time() - SNAPSHOT_IDLE_S
        if self._held:
            self._held = {index: item for index, item in self._held.items() if item[1] >= oldest_s}
            self._offered.intersection_update(self._held)
        if self._refused is not None and self._refused[1] <= trio.current_time():
            (answer, _), self._refused = self._refused, None
            await self._raft.send(answer)
        if self._last_part_s is not None and self._last_part_s < oldest_s:
            self._last_part_s = None
            await self._run_blocking(self._incoming.discard)

    # --- receiving ---------------------------------------------------------------------------------------------------

    async def _store(self, chunk: StoreSnapshotChunk) -> None:
        self._last_part_s, size = trio.current_time(), 0
        whole = snapshot_bytes(chunk.data) if chunk.offset == 0 else 0
        if chunk.data and not self._space.accepts_snapshot(max(whole, len(chunk.data))):
            await self._run_blocking(self._incoming.discard)
            if whole and self._space.fits_instead(whole):
                self._unfitting.value = chunk.index, chunk.term
            self._refused = SnapshotStored(chunk.index, chunk.term, 0), trio.current_time() + FULL_DISK_RETRY_S / 2
            return
        try:
            size = await self._run_blocking(lambda: self._store_part(chunk, chunk.data))
        except DiskFullError as error:
            self._warn_full("receiving a snapshot", error)
            with suppress(DiskFullError):  # There may be no room even for an empty file.
                size = await self._run_blocking(lambda: self._store_part(chunk, b""))
        await self._raft.send(SnapshotStored(chunk.index, chunk.term, size))

    def _store_part(self, chunk: StoreSnapshotChunk, data: bytes) -> int:
        return self._incoming.store(
            chunk.source, chunk.index, chunk.term, offset=chunk.offset, data=data, checksum=chunk.checksum
        )

    async def _install(self, snapshot: Snapshot) -> bool:
        """Install the stored snapshot; returns False if it is damaged, or if the disk is too full to begin.

        Open views of the old state stay readable. `mynode.storage.incoming_snapshot` describes the steps.
        """
        membership = encode_membership(snapshot.membership)
        try:
            await self._run_blocking(lambda: self._incoming.prepare_install(snapshot.index, snapshot.term, membership))
        except CorruptionError as error:
            log.warning("the received snapshot is damaged and was not installed", reason=str(error))
            return False
        except DiskFullError as error:
            self._warn_full("installing a snapshot", error)
            return False
        finished = trio.Event()
        self._workers.note_install()
        await self._log_store.send(FinishInstall(lambda raft_log: finish_install(self._disk, raft_log), finished))
        await finished.wait()
        self._held.clear()
        self._offered.clear()
        old = self._engine
        self._engine, machine = await self._run_blocking(self._open_installed)
        self._publish(PageNeeds(self._engine, self._space.pages.value.is_stuck))
        self._workers.note_checkpoint(self._engine)
        replaced = trio.Event()
        await self._state_machine.send(ReplaceMachine(machine, replaced))
        await replaced.wait()
        old.retire()
        log.info("snapshot installed", applied=snapshot.index)
        return True

    def _open_installed(self) -> tuple[PageEngine, Machine]:
        engine = PageEngine.open(self._disk, cache_bytes=self._engine.cache.limit_bytes)
        return engine, Machine(engine)


def _next_step(steps: Iterator[bool]) -> bool | None:
    """None at the end. A damaged page ends the compaction, but not the node: statements may never need that page."""
    try:
        return next(steps, None)
    except CorruptionError as error:
        log.warning("the page file is damaged and was not compacted", reason=str(error))
        return None


def _read_part(held: HeldCheckpoint, load: LoadSnapshot) -> tuple[bytes, int]:
    data = held.read(load.offset, load.max_bytes)
    return data, part_checksum(data)
