"""Worker threads for a process that may have reached its limit for threads (TasksMax, --pids-limit, ulimit -u).

No failure to start a thread ends the node. Work that the node needs runs in the event loop instead; all other work
fails like any call for which the system lacks resources.
"""

from __future__ import annotations

import errno
from collections.abc import Awaitable, Callable
from typing import Protocol

import trio


class RunBlocking(Protocol):
    """Runs a function that waits for the disk: in a worker thread, or directly if the disk is in memory."""

    def __call__[T](self, function: Callable[[], T], /) -> Awaitable[T]:
        """Call the function and return its result."""
        ...


async def inline[T](function: Callable[[], T]) -> T:
    """Run the function directly, for disks in memory."""
    return function()


class NoThreadError(OSError):
    """No thread could be started, so the work has not begun."""

    def __init__(self) -> None:
        super().__init__(errno.EAGAIN, "the node cannot start another thread")


async def only_in_thread[T](function: Callable[[], T], limiter: trio.CapacityLimiter | None = None) -> T:
    """Run the function in a worker thread, which a cancellation leaves behind. Raises `NoThreadError`."""
    return await _run(function, limiter, abandon_on_cancel=True)


async def in_thread[T](function: Callable[[], T], limiter: trio.CapacityLimiter | None = None) -> T:
    """Run the function to its end: in a worker thread, or in this one if no thread can start."""
    try:
        return await _run(function, limiter, abandon_on_cancel=False)
    except NoThreadError:
        return function()


async def _run[T](function: Callable[[], T], limiter: trio.CapacityLimiter | None, *, abandon_on_cancel: bool) -> T:
    has_begun = False

    def begin() -> T:
        nonlocal has_begun
        has_begun = True
        return function()

    try:
        return await trio.to_thread.run_sync(begin, limiter=limiter, abandon_on_cancel=abandon_on_cancel)
    except RuntimeError as error:
        if has_begun:
            raise
        raise NoThreadError from error
