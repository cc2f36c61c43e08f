"""Ends a process whose event loop hangs, so that systemd or `mynode cluster` restarts it. Works only on Linux.

The loop calls `beat` regularly. Time on the wall cannot tell a hang from a stopped process, a suspended machine or a
loaded one. So the watchdog counts only what the loop itself has done since its last beat:

| the loop                                | is noticed by                                                         |
|-----------------------------------------|-----------------------------------------------------------------------|
| computes, in Python or in C             | a timer on the processor time of its thread                           |
| is blocked, and has released the GIL    | a thread that counts how often it finds the loop's thread asleep      |
| is blocked in C code that holds the GIL | a timer on the processor time of that thread, which polls for the GIL |

Each of them raises SIGALRM. Its handlers are C functions, which need no GIL: `faulthandler` writes the tracebacks of
all threads to standard error, and `_exit` ends the process, with the signal's number as its exit code. The default
action would not do, because the first process of a container ignores it.
"""

from __future__ import annotations

import ctypes
import faulthandler
import os
import select
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Final

BEATS_PER_LIMIT: Final = 10
"""The loop should beat this often within the limit. The thread looks as often."""
_POLLING_SHARE: Final = 0.05
"""A thread that waits for the GIL wakes once in each switch interval. That takes less than this share of a core."""
_STDERR: Final = 2


@contextmanager
def watchdog(limit_s: float) -> Iterator[Callable[[], None]]:
    """Watch the calling thread during the block, which gets the function `beat`."""
    libc, beats, ending = ctypes.CDLL(None, use_errno=True), 0, select.poll()

    def look() -> None:
        seen, asleep = beats, 0
        while not ending.poll(1000 * limit_s / BEATS_PER_LIMIT):  # For libfaketime; see `then_rest`.
            seen, asleep = beats, asleep + _is_asleep(state) if beats == seen else 0
            if asleep == BEATS_PER_LIMIT:
                signal.raise_signal(signal.SIGALRM)

    def beat() -> None:
        nonlocal beats
        beats += 1
        for restart in restarts:
            restart()

    with ExitStack() as stack:
        libc.signal(signal.SIGALRM, libc["_exit"])
        faulthandler.register(signal.SIGALRM, _STDERR, chain=True)
        stack.callback(faulthandler.unregister, signal.SIGALRM)
        restarts = [stack.enter_context(_timer(libc, threading.current_thread(), limit_s))]
        with suppress(OSError, RuntimeError):  # Without /proc or another thread, only the first timer watches.
            state = os.open("/proc/thread-self/stat", os.O_RDONLY)
            stack.callback(os.close, state)
            end = os.eventfd(0)
            stack.callback(os.close, end)
            ending.register(end, select.POLLIN)
            thread = threading.Thread(target=look, name="watchdog")
            thread.start()
            stack.callback(thread.join)
            stack.callback(os.eventfd_write, end, 1)
            restarts.append(stack.enter_context(_timer(libc, thread, limit_s * _POLLING_SHARE)))
        beat()
        yield beat


def _is_asleep(state: int) -> bool:
    """Whether the thread with this `stat` file waits for something other than a processor or a debugger."""
    return os.pread(state, 100, 0).rpartition(b")")[2].split()[0] in (b"S", b"D")


@contextmanager
def _timer(libc: ctypes.CDLL, thread: threading.Thread, seconds: float) -> Iterator[Callable[[], object]]:
    """Yields a function after whose call the thread may use so much processor time; then SIGALRM is raised."""
    timer = ctypes.c_void_p()
    if libc.timer_create(time.pthread_getcpuclockid(thread.ident or 0), None, ctypes.byref(timer)):
        raise OSError(ctypes.get_errno(), "the watchdog cannot create its timer")
    once = (ctypes.c_long * 4)(0, 0, *divmod(round(seconds * 1e9), 10**9))
    try:
        yield lambda: libc.timer_settime(timer, 0, once, None)
    finally:
        libc.timer_delete(timer)
