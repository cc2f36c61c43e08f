"""log_store: the only actor that uses the raft log's files. All waiting entries are written with one fsync."""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import Final, assert_never

import trio

from mynode.actors.inbox import Inbox
from mynode.actors.log_store.disk_thread import DiskWorker, WaitingWorker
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
    WakeUp,
)
from mynode.base.errors import DiskFullError, ShuttingDownError
from mynode.base.invariant import invariant, unreachable
from mynode.base.limits import MAX_LOG_BYTES
from mynode.base.log import Log
from mynode.base.measures import Measures
from mynode.loop.dispatcher import Wait
from mynode.loop.threads import RunBlocking, in_thread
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

    Args:
        appender: runs the appends. Everything else, which is rare, goes through `run_blocking`.

    Invariants: `_unwritten` is the only unanswered append. While it runs, nothing else uses the log.
    """

    def __init__(
        self,
        log: RaftLog,
        *,
        inbox: Inbox[LogMessage],
        raft: Inbox[RaftMessage],
        run_blocking: RunBlocking = in_thread,
        appender: DiskWorker | None = None,
        measures: Measures | None = None,
    ) -> None:
        self._log = log
        self._inbox = inbox
        self._raft = raft
        self._run_blocking = run_blocking
        self._syncs = (measures or Measures()).syncs
        self._unwritten: AppendPersists | None = None
        self._appender = appender or WaitingWorker(run_blocking)
        self._appending_since_s: float | None = None
        self._others: deque[Load | LogStatusAsk | CutLog | FinishInstall] = deque()
        self._told_full = self._must_rest = False

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._appender.run, partial(self._ended, nursery), self._inbox.dispatcher)
                await self._inbox.serve(self._take_turn)
        finally:
            for message in (*self._others, *self._inbox.close()):
                if isinstance(message, LogStatusAsk):
                    message.reply.answer(ShuttingDownError.of_node())

    def _take_turn(self, messages: list[LogMessage]) -> Wait | None:
        """Append first, because writes wait for it. But what has waited for one append does not wait for the next."""
        have_waited = bool(self._others)
        for message in messages:
            if isinstance(message, AppendPersists):
                invariant(self._unwritten is None, "raft sends an append only after the previous one is answered")
                self._unwritten = message
            elif not isinstance(message, WakeUp):
                self._others.append(message)
        if self._appending_since_s is not None:
            return None
        if self._unwritten is not None and not (have_waited or self._must_rest):
            self._appending_since_s = trio.current_time()
            self._appender.start(partial(self._log.append, self._unwritten.persists))
            return None
        return self._handle_others if self._others else None

    def _ended(self, nursery: trio.Nursery, error: BaseException | None) -> None:
        if error is not None:
            nursery.start_soon(self._rest, error)
            return
        with self._inbox.dispatcher:
            self._appended()

    def _appended(self) -> None:
        append, began_s = self._unwritten, self._appending_since_s
        if append is None or began_s is None:
            unreachable("only an append that has begun can end")
        self._syncs.add(trio.current_time() - began_s)
        self._unwritten = self._appending_since_s = None
        if self._told_full:
            log.info("the disk has space again")
            self._tell_full(False)
        self._raft.post(PersistDone(append.persists[-1].number))
        if self._others:
            self._inbox.offer(WakeUp())

    async def _rest(self, error: BaseException) -> None:
        """The append has failed. If the disk is full, handle other messages for a while, then try again."""
        if not isinstance(error, DiskFullError):
            raise error
        if not self._told_full:
            log.warning("the disk is full: writes wait for space", reason=str(error))
            self._tell_full(True)
        self._appending_since_s, self._must_rest = None, True
        self._inbox.offer(WakeUp())
        await trio.sleep(FULL_DISK_RETRY_S)
        self._must_rest = False
        self._inbox.offer(WakeUp())

    def _tell_full(self, is_full: bool) -> None:
        self._told_full = is_full
        self._raft.post(DiskFull(is_full))

    async def _handle_others(self) -> None:
        """Loads that were requested before the last append just see a longer log."""
        while self._others:
            match message := self._others.popleft():
                case Load():
                    await self._load(message)
                case LogStatusAsk(reply):
                    log = self._log
                    reply.answer(LogStatus(log.first_index, log.last_index, log.size_bytes(), self._told_full))
                case CutLog():
                    await self._cut(message)
                case FinishInstall():
                    await self._finish_install(message)
                case _:
                    assert_never(message)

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
                    self._tell_full(True)
                await trio.sleep(FULL_DISK_RETRY_S)
            else:
                if self._told_full:
                    self._tell_full(False)
                install.done.set()
                return

    async def _load(self, load: Load) -> None:
        entries = await self._run_blocking(lambda: self._log.read(load.first, load.last, load.max_bytes))
        await self._raft.send(LoadDone(load.generation, load.first, tuple(entries)))
