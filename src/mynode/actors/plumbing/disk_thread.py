"""A thread for the raft log.

With `trio.to_thread`, `simple-update:1` takes about a tenth more processor time (benches/postgres.py).
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from queue import SimpleQueue

import trio

from mynode.actors.plumbing.threads import RunBlocking


@contextmanager
def disk_thread() -> Iterator[RunBlocking]:
    """Run the jobs of one task. After a cancellation, the task must not submit any more.

    The thread writes a byte to a pipe after each job. Leaving the block waits for the last job.
    """
    jobs: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
    errors: list[BaseException] = []
    done, tell_done = os.pipe()

    def work() -> None:
        while (job := jobs.get()) is not None:
            try:
                job()
            except BaseException as error:
                errors.append(error)
            os.write(tell_done, b".")

    async def run[T](function: Callable[[], T], /) -> T:
        results: list[T] = []
        jobs.put(lambda: results.append(function()))
        await trio.lowlevel.wait_readable(done)
        os.read(done, 1)
        if errors:
            raise errors.pop()
        return results.pop()

    thread = threading.Thread(target=work, name="raft log")
    thread.start()
    try:
        yield run
    finally:
        jobs.put(None)
        thread.join()
        os.close(done)
        os.close(tell_done)
