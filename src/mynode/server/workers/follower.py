"""A worker's tree: the core's last checkpoint, which it only reads, and the later entries, which it applies itself.

base 7 ── e1 e2 e3 e4 e5 ──┐             after each checkpoint, a second machine catches up from there,
           base 8 ── e4 e5 ┴─ e6 e7      and takes the place of the first. The caches stay.
"""

from __future__ import annotations

from collections import deque
from weakref import ReferenceType, ref

import trio
from trio_util import AsyncValue

from mynode.actors.inbox import Inbox, Reply
from mynode.actors.protocol import ApplyEntries, OpenViews, Rebase, ReplaceMachine, StateMessage
from mynode.actors.state_machine.newest_view import NewestView
from mynode.base.disk import Disk, File
from mynode.base.errors import DiskError, ShuttingDownError
from mynode.base.ids import Version
from mynode.base.limits import PAGE_CACHE_BYTES
from mynode.machine.machine import Machine
from mynode.mvcc.view import ReadView
from mynode.raft.messages import Entry
from mynode.server.workers.feed import Base, Entries, Head, Tables, read_head, read_records
from mynode.storage.nodes import Epoch
from mynode.storage.pages.cache import NodeCache
from mynode.storage.pages.following import FollowingEngine
from mynode.storage.pages.format import FILE_NAME
from mynode.storage.pages.page_file import PageFile


class PageFileReplacedError(DiskError):
    """Ends a worker, so that a new one begins with the newer file."""


class Follower:
    """Brings the feed to the worker's state_machine. Call `begin` first.

    Attributes:
        base: the number of the base to which entries are applied.
        cache: that of the present page file.

    Invariants: the state machine has got the entries up to `_sent`, and so all records before `_offset`. `_epochs`
    has, in order, each base of which a tree may be alive.
    """

    def __init__(self, feed: File, disk: Disk, state_machine: Inbox[StateMessage]) -> None:
        self._feed, self._disk, self._state_inbox = feed, disk, state_machine
        self._epochs: deque[ReferenceType[Epoch]] = deque()
        self._newer: list[Base] = []
        """The bases in the present file to which it has not moved yet."""
        self._has_work, self._has_newer = trio.Event(), trio.Event()
        self.base = AsyncValue(0)

    def begin(self, base: Base) -> Machine:
        """The first machine. Raises `DiskError`."""
        machine = self._open_file(base, PAGE_CACHE_BYTES)
        self._offset = self._end = base.offset
        self.newest = NewestView(machine.view())
        return machine

    def _open_file(self, base: Base, cache_bytes: int) -> Machine:
        self._file, self._file_number = PageFile(self._disk.open(FILE_NAME)), base.file
        if read_head(self._feed).file != base.file:
            raise PageFileReplacedError("another snapshot has replaced the page file before this worker could open it")
        self.cache = NodeCache(self._file, cache_bytes)
        self._newer, self._sent, self.base.value = [], base.meta.applied.index, base.number
        return self._machine_on(base)

    def _machine_on(self, base: Base) -> Machine:
        self._epochs.append(ref(epoch := Epoch(base.number)))
        return Machine(FollowingEngine(self._file, self.cache, base.meta, epoch))

    def close(self) -> None:
        """Close the present page file."""
        self._file.close()

    def oldest_base(self) -> int:
        """The oldest base whose pages this worker may still read."""
        while (oldest := self._epochs[0]()) is None:
            self._epochs.popleft()
        return min(oldest.number, self.base.value)

    # --- following ----------------------------------------------------------------------------------------------------

    def look(self) -> Head:
        """Begin to apply what is new in the feed. Returns its head."""
        head = read_head(self._feed)
        self._end = head.end
        if self._offset < self._end and self.newest.value.version >= self._sent:
            self._pull()
        if self._offset < self._end:
            self._has_work.set()
        return head

    def ask_view(self, at_least: Version, reply: Reply[ReadView]) -> None:
        """Answer once this version is applied. The feed must have had it at the last `look`."""
        if (view := self.newest.at_least(at_least)) is not None:
            reply.answer(view)
        elif not self._state_inbox.post(OpenViews(at_least, (reply,))):
            reply.answer(ShuttingDownError.of_node())

    def _pull(self) -> None:
        entries: list[Entry] = []
        for record, offset in read_records(self._feed, self._offset, self._end):
            self._offset = offset
            if isinstance(record, Entries):
                entries += [entry for entry in record.entries if entry.index > self._sent]
            elif isinstance(record, Tables):
                pass
            elif record.file > self._file_number:
                self._apply(entries)
                entries = []
                self._state_inbox.post(ReplaceMachine(self._open_file(record, self.cache.limit_bytes), trio.Event()))
            elif record.number > self.base.value:
                self._newer.append(record)
                self._has_newer.set()
        self._apply(entries)

    def _apply(self, entries: list[Entry]) -> None:
        if entries:
            self._sent = entries[-1].index
            self._state_inbox.post(ApplyEntries(tuple(entries), {}))

    async def run(self) -> None:
        """Do what `look` has left, until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._move_to_newest)
            while True:
                await self._has_work.wait()
                self._has_work = trio.Event()
                self.ask_view(self._sent, applied := Reply[ReadView]())
                await applied.arrived()
                del applied  # It has a view.
                self.look()

    # --- moving to a newer checkpoint ---------------------------------------------------------------------------------

    async def _move_to_newest(self) -> None:
        while True:
            await self._has_newer.wait()
            bases, self._newer, self._has_newer = self._newer, [], trio.Event()
            for written in (each for base in bases for each in base.written):
                self.cache.discard(written)
            if bases:
                await self._move_to(bases[-1])

    async def _move_to(self, base: Base) -> None:
        """A snapshot that arrives meanwhile makes this unnecessary."""
        machine, offset, file = self._machine_on(base), base.offset, self._file
        while machine.applied_index < self._sent:
            records = list(read_records(self._feed, offset, self._offset))
            offset, first = records[-1][1], machine.applied_index
            entries = [entry for record, _ in records if isinstance(record, Entries) for entry in record.entries]
            for _ in machine.apply_in_steps([entry for entry in entries if entry.index > first]):
                await trio.lowlevel.checkpoint()
            if machine.applied_index < self._sent:
                await trio.lowlevel.checkpoint()
            if self._file is not file:
                return
        self._state_inbox.post(Rebase(machine, done := trio.Event()))
        await done.wait()
        self.base.value = max(self.base.value, base.number)
