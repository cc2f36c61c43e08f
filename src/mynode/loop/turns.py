"""The turns of one actor, and the task that waits for them."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import copy_context
from functools import partial

import trio

from mynode.loop.dispatcher import Dispatcher, Wait, after_next_poll


class Turns:
    """Calls a function, the *turn* of an actor, whenever it has been woken; see `mynode.loop.dispatcher`.

    A turn may run in any task, but has its own context variables. If it must wait, or has computed for long enough, it
    returns a `Wait`. The task of `serve` awaits that, and only then does the next turn begin, even without a `wake`.

    Attributes:
        is_idle: whether `wake` has anything to do: no turn is due, or waits for its `Wait`.
    """

    __slots__ = ("_dispatcher", "_failure", "_task", "_turn", "_wait", "is_idle")

    def __init__(self, dispatcher: Dispatcher | None = None) -> None:
        self._dispatcher = dispatcher or Dispatcher()
        self._turn: Callable[[], Wait | None] | None = None
        self._task = trio.lowlevel.ParkingLot()
        self._wait: Wait | None = None
        self._failure: BaseException | None = None
        self.is_idle = False

    async def serve(self, turn: Callable[[], Wait | None]) -> None:
        """Take a turn at once, and after each `wake`, until this is cancelled. Raises the exception of a turn."""
        dispatcher, self._turn = self._dispatcher, partial(copy_context().run, turn)
        try:
            while self._failure is None:
                with dispatcher:
                    dispatcher.due.append(self)
                if self._wait is None:
                    await self._task.park()
                if self._wait is not None:
                    await self._wait()
                    self._wait = None
        finally:
            self.is_idle, self._turn, self._wait = False, None, None
            if dispatcher.next_poll and self in dispatcher.next_poll:
                dispatcher.next_poll.remove(self)
            failure, self._failure = self._failure, None
            if failure is not None:
                raise failure

    def wake(self) -> None:
        """Make a turn due, unless one is."""
        if self.is_idle:
            self.is_idle = False
            if self._dispatcher.depth:
                self._dispatcher.due.append(self)
            else:
                self._task.unpark()

    def take_turn(self) -> None:
        """See `Actor`."""
        if (turn := self._turn) is None:
            return
        self.is_idle = True
        try:
            if (wait := turn()) is None:
                return
        except BaseException as error:  # It must end the actor, not the task that happens to run the turn.
            self._failure, wait = error, trio.lowlevel.checkpoint
        if not self.is_idle:  # It has woken itself.
            self._dispatcher.due.remove(self)
        self.is_idle = False
        if wait is after_next_poll and self._dispatcher.next_poll is not None:
            self._dispatcher.next_poll.append(self)
        else:
            self.hand_over(wait)

    def hand_over(self, wait: Wait) -> None:
        """See `Actor`."""
        self._wait = wait
        self._task.unpark()
