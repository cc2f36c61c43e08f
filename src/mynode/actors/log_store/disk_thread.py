"""Where the raft log's appends run. Neither the beginning nor the end of an append takes a task switch.

With `trio.to_thread`, `simple-update:1` takes about a tenth more processor time (benches/postgres.py).
"""

from __future__ import annotations

import os
import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from queue import SimpleQueue
from typing import Protocol, TypeAlias

import trio

from mynode.actors.inbox import Inbox
from mynode.loop.dispatcher import Dispatcher
from mynode.loop.poller import READABLE, open_poller
from mynode.loop.threads import RunBlocking

Ended: TypeAlias = Callable[[BaseException | None], None]
"""Gets the exception of a job, if it has failed."""


class DiskWorker(Protocol):
    """Runs one job at a time."""

    def start(self, job: Callable[[], object]) -> None:
        """Begin a job, after the last one has ended."""

    async def run(self, ended: Ended, dispatcher: Dispatcher) -> None:
        """Report the end of each job, until cancelled. `ended` may be called in a block of the dispatcher."""


class WaitingWorker:
    """A `DiskWorker` that runs each job in `run`. The simulation uses it."""

    def __init__(self, run_blocking: RunBlocking) -> None:
        self._run_blocking = run_blocking
        self._jobs: Inbox[Callable[[], object]] = Inbox(1)

    def start(self, job: Callable[[], object]) -> None:
        """See `DiskWorker`."""
        self._jobs.post(job)

    async def run(self, ended: Ended, dispatcher: Dispatcher) -> None:
        """See `DiskWorker`."""
        while True:
            try:
                await self._run_blocking(*await self._jobs.drain())
            except Exception as error:
                ended(error)
            else:
                ended(None)


class _Thread:
    """Writes a byte to a pipe after each job."""

    def __init__(self) -> None:
        self._jobs: SimpleQueue[Callable[[], object] | None] = SimpleQueue()
        self._errors: deque[BaseException] = deque()
        self._done, self._tell_done = os.pipe()
        self._thread = threading.Thread(target=self._work, name="raft log")
        self._thread.start()

    def start(self, job: Callable[[], object]) -> None:
        self._jobs.put(job)

    def _work(self) -> None:
        while (job := self._jobs.get()) is not None:
            try:
                job()
            except BaseException as error:
                self._errors.append(error)
            del job  # It holds the entries.
            os.write(self._tell_done, b".")

    async def run(self, ended: Ended, dispatcher: Dispatcher) -> None:
        def read() -> None:
            os.read(self._done, 1)
            ended(self._errors.pop() if self._errors else None)

        async with open_poller(dispatcher) as poller:
            poller.watch(self._done, READABLE, read)
            try:
                await trio.sleep_forever()
            finally:
                poller.forget(self._done, READABLE)

    def close(self) -> None:
        self._jobs.put(None)
        self._thread.join()
        os.close(self._done)
        os.close(self._tell_done)


@contextmanager
def disk_thread() -> Iterator[DiskWorker]:
    """A worker with a thread of its own, whose ends the poller reports. Leaving the block waits for its last job."""
    thread = _Thread()
    try:
        yield thread
    finally:
        thread.close()
