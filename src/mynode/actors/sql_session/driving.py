"""Runs the sync generators of `mynode.session` in an actor: they yield what they need, and the actor provides it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Generator
from random import Random
from typing import Any, Final

import trio

from mynode.base.errors import MyNodeError
from mynode.base.pausing import Pause
from mynode.session.effects import Answer, SessionEffect

FIRST_BACKOFF_S: Final = 0.002
LAST_BACKOFF_S: Final = 0.25


async def drive[T](
    steps: Generator[SessionEffect | Pause, Answer, T],
    perform: Callable[[SessionEffect | Pause], Awaitable[Answer]],
    pending: Any = None,
) -> T:
    """Run the steps to their end and return their result. `perform` carries out each effect that they yield.

    If `perform` raises a `MyNodeError`, the step that yielded the effect gets it.

    Args:
        pending: the effect that the steps have last yielded, if they have begun.
    """
    answer: Answer = None
    error: MyNodeError | None = None
    while True:
        try:
            effect = pending or (steps.send(answer) if error is None else steps.throw(error))
        except StopIteration as stop:
            result: T = stop.value
            return result
        finally:  # An error that comes back has this frame in its traceback, and the cycle would keep a view.
            answer, error, pending = None, None, None
        try:
            answer = await perform(effect)
        except MyNodeError as failure:
            error = failure


async def back_off(attempt: int, random: Random) -> None:
    """Carry out a `Backoff`: pause for a random time that grows with the number of attempts."""
    longest = min(LAST_BACKOFF_S, FIRST_BACKOFF_S * 2 ** min(attempt - 2, 10))
    await trio.sleep(random.uniform(0, longest))
