"""log_store: the only actor that uses the raft log's files. All waiting entries are written with one fsync."""

from __future__ import annotations

from typing import Final, assert_never

import trio

from mynode.actors.plumbing.mailbox import Inbox
from mynode.actors.plumbing.threads import RunBlocking, in_thread
from mynode.actors.protocol import (
    AppendPersists,
    CutLog,
    DiskFull,
    FinishInstall,
    LoadDone,
    LogMessage,
    LogStatus,
    LogStatusAsk,
    PersistDone,
    RaftMessage,
)
from mynode.base.errors import DiskFullError, ShuttingDownError
from mynode.base.invariant import invariant
from mynode.base.limits import MAX_LOG_BYTES
from mynode.base.log import Log
from mynode.base.measures import Measures
from mynode.raft.effects import Load
from mynode.raft.events import Compacted
from mynode.storage.raft_log import RaftLog

log = Log(__name__)

FULL_DISK_RETRY_S: Final = 1.0


class LogStoreActor:
    """Appends to the raft log, syncs it and reads from it.

    A disk error ends the node: a failed fsync must not be repeated, because the second one can report success although
    the data is lost. The only exception is a full disk: then the append is repeated until it succeeds; reads continue
    meanwhile.

    Invariant: at most one append is unanswered. `_unwritten` is the one that the full disk has rejected.
    """

    def __init__(
        self,
        log: RaftLog,
        *,
        inbox: Inbox[LogMessage],
        raft: Inbox[RaftMessage],
        run_blocking: RunBlocking = in_thread,
        measures: Measures | None = None,
    ) -> None:
        self._log = log
        self._inbox = inbox
        self._raft = raft
        self._run_blocking = run_blocking
        self._syncs = (measures or Measures()).syncs
        self._unwritten: AppendPersists | None = None
        self._told_full = False
        self._retry_at_s = 0.0

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        batch: list[LogMessage] = []
        try:
            while True:
                batch = await self._next_messages()
                await self._handle(batch)
        finally:
            for message in batch + self._inbox.close():
                if isinstance(message, LogStatusAsk) and not message.reply.is_answered:
                    message.reply.answer(ShuttingDownError.of_node())

    async def _next_messages(self) -> list[LogMessage]:
        """The waiting messages; empty when it is time to try a full disk again."""
        if self._unwritten is None:
            return await self._inbox.drain()
        with trio.move_on_at(self._retry_at_s):
            return await self._inbox.drain()
        return []

    async def _handle(self, batch: list[LogMessage]) -> None:
        """Append first, because writes wait for it. Loads that were requested earlier just see a longer log."""
        for message in batch:
            if isinstance(message, AppendPersists):
                invariant(self._unwritten is None, "raft sends an append only after the previous one is answered")
                self._unwritten, self._retry_at_s = message, trio.current_time()
        if self._unwritten is not None and trio.current_time() >= self._retry_at_s:
            await self._append(self._unwritten)
        for message in batch:
            match message:
                case AppendPersists():
                    continue
                case Load():
                    await self._load(message)
                case LogStatusAsk(reply):
                    log = self._log
                    is_full = self._told_full
                    reply.answer(LogStatus(log.first_index, log.last_index, log.size_bytes(), is_full))
                case CutLog():
                    await self._cut(message)
                case FinishInstall():
                    await self._finish_install(message)
                case _:
                    assert_never(message)

    async def _append(self, append: AppendPersists) -> None:
        began = trio.current_time()
        try:
            await self._run_blocking(lambda: self._log.append(append.persists))
        except DiskFullError as error:
            self._retry_at_s = trio.current_time() + FULL_DISK_RETRY_S
            if not self._told_full:
                log.warning("the disk is full: writes wait for space", reason=str(error))
                await self._tell_full(True)
        else:
            self._syncs.add(trio.current_time() - began)
            self._unwritten = None
            if self._told_full:
                log.info("the disk has space again")
                await self._tell_full(False)
            await self._raft.send(PersistDone(append.persists[-1].number))

    async def _tell_full(self, is_full: bool) -> None:
        self._told_full = is_full
        await self._raft.send(DiskFull(is_full))

    async def _cut(self, cut: CutLog) -> None:
        first = cut.first_wanted if self._log.size_bytes() <= MAX_LOG_BYTES else cut.first_kept
        before = self._log.first_index
        await self._run_blocking(lambda: self._log.truncate_front(first))
        if self._log.size_bytes() > cut.margin_bytes:
            await self._run_blocking(lambda: self._log.shrink(cut.first_needed, cut.margin_bytes))
        if self._log.first_index > before:
            await self._raft.send(Compacted(self._log.first_index))

    async def _finish_install(self, install: FinishInstall) -> None:
        """Retry until the installation succeeds, before any other work: the new state needs the new log."""
        while True:
            try:
                await self._run_blocking(lambda: install.finish(self._log))
            except DiskFullError as error:
                if not self._told_full:
                    log.warning("the disk is full: installing a snapshot waits for space", reason=str(error))
                    await self._tell_full(True)
                await trio.sleep(FULL_DISK_RETRY_S)
            else:
                if self._told_full:
                    await self._tell_full(False)
                install.done.set()
                return

    async def _load(self, load: Load) -> None:
        entries = await self._run_blocking(lambda: self._log.read(load.first, load.last, load.max_bytes))
        await self._raft.send(LoadDone(load.generation, load.first, tuple(entries)))
