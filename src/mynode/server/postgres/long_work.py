"""Runs the long work of connections, such as splitting a script into statements, without blocking the node.

Statements run in a session, which takes turns with others (`actors.sql_session.scheduler`). But the text of a request
is read before that, by its connection, and one request can have 134 MiB.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from functools import partial
from time import perf_counter
from typing import Final

import trio

from mynode.base.limits import LONG_BYTES, PORTION
from mynode.base.pausing import Pause, paced
from mynode.loop.driver import in_task

_SLOW_S: Final = 0.02
_REST_S: Final = 0.002
"""Copying a long value cannot pause. Afterwards, whoever has waited gets more than one round of the event loop."""
_TURN: Final = trio.lowlevel.RunVar[trio.Lock]("the turn of the connections")


async def in_turns[T](length: int, work: Callable[[], T]) -> T:
    """Run sync work that calls `pause_if_due`, and let other tasks run at each pause.

    `length` is the size of the work's input. Short input cannot take long.

    The work waits for its turn at the start and after each pause. So many connections together delay other tasks no
    more than a single one does.
    """
    if length <= PORTION:
        return work()
    return await in_task(partial(_with_pauses, length, work))


async def _with_pauses[T](length: int, work: Callable[[], T]) -> T:
    steps = paced(_steps(work))
    try:
        while True:
            async with _turn():
                began = perf_counter()
                next(steps)
                if length > LONG_BYTES and perf_counter() - began > _SLOW_S:
                    await trio.sleep(_REST_S)
    except StopIteration as end:
        result: T = end.value
        return result
    finally:
        steps.close()


def _steps[T](work: Callable[[], T]) -> Generator[Pause, None, T]:
    """The work as a generator without steps of its own."""
    yield from ()
    return work()


def _turn() -> trio.Lock:
    try:
        return _TURN.get()
    except LookupError:
        _TURN.set(trio.Lock())
        return _TURN.get()
