"""Runs a coroutine that does no I/O, such as a connection's protocol, in the turns of a dispatcher.

The coroutine is a state machine in the form of straight code. It awaits only these:

| it awaits            | and goes on                                                                    |
|----------------------|--------------------------------------------------------------------------------|
| `Driver.wait`        | after the next `wake`, in the task that has called that                        |
| `Driver.until(step)` | when `step`, which is called after each `wake`, has a result                   |
| `in_task(job)`       | when the driver's own task has awaited the job, which can use anything of Trio |

Outside such a coroutine, and inside a job, all work as in any task. So the same code serves both.
"""

from __future__ import annotations

import types
from collections.abc import Awaitable, Callable, Coroutine, Generator
from contextvars import Context, ContextVar
from operator import call
from typing import Any, Final

import outcome
import trio

from mynode.base.invariant import invariant
from mynode.loop.dispatcher import Dispatcher, Wait

_DRIVER: Final[ContextVar[Driver | None]] = ContextVar("driver", default=None)
_NEWS: Final = object()


class Driver:
    """Every wait stands in a loop that tests its condition, so a `wake` too many does no harm.

    Invariant: the coroutine has the context variables of the task that calls `run`, wherever it goes on.
    """

    __slots__ = (
        "_context", "_dispatcher", "_end", "_enter", "_is_idle", "_is_stepping", "_job", "_send", "_step", "_task",
        "_waiting_tasks",
    )  # fmt: skip

    def __init__(self, dispatcher: Dispatcher) -> None:
        self._dispatcher = dispatcher
        self._task, self._waiting_tasks = trio.lowlevel.ParkingLot(), trio.lowlevel.ParkingLot()
        self._context = Context()
        self._enter: Callable[..., Any] = call
        self._send: Callable[[Any], Any] = _has_ended
        self._step: Callable[[], object] | None = None
        self._job: Wait | None = None
        self._end: BaseException | None = None
        self._is_idle = self._is_stepping = False

    def wake(self) -> None:
        """Something has happened for which the coroutine may wait."""
        if self._is_idle and self._dispatcher.depth:
            self._is_idle = False
            self._dispatcher.due.append(self)
        elif self._is_idle:
            self.hand_over(_nothing)
        elif self._waiting_tasks:
            self._waiting_tasks.unpark_all()

    def go_on(self) -> None:
        """Like `wake`, in a block of the dispatcher and outside any turn. The turn is taken at once."""
        if self._is_idle:
            self._is_idle = False
            self.take_turn()
        elif self._waiting_tasks:
            self._waiting_tasks.unpark_all()

    @types.coroutine
    def wait(self) -> Generator[Any, Any]:
        """Return after the next `wake`."""
        if self._is_stepping:
            yield _NEWS
        else:
            yield from self._waiting_tasks.park().__await__()

    @types.coroutine
    def until[T](self, step: Callable[[], T | None]) -> Generator[Any, Any, T]:
        """The first result of `step` that is not None. That saves resuming the coroutine until then."""
        while (result := step()) is None:
            if self._is_stepping:
                self._step = step
                found: T = (yield _NEWS).unwrap()
                return found
            yield from self.wait()
        return result

    async def run(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """Run it to its end, and raise what it raises. If this is cancelled, it is closed where it waits."""
        self._context, self._send, token = trio.lowlevel.current_task().context, coroutine.send, _DRIVER.set(self)
        try:
            self._step_in_task(None)
            while self._end is None:
                if (job := self._job) is None:
                    await self._task.park()
                else:
                    self._job = None
                    self._step_in_task(await _outcome_of(job))
                    del job
            if not isinstance(self._end, StopIteration):
                raise self._end
        finally:
            self._is_idle, self._send = False, _has_ended
            self._step = self._job = self._end = None
            _DRIVER.reset(token)
            coroutine.close()

    def take_turn(self, answer: object = None) -> None:
        """See `Actor`."""
        if self._step is not None:
            try:
                if (result := self._enter(self._step)) is None:
                    self._is_idle = True
                    return
                answer = outcome.Value(result)
            except BaseException as error:
                answer = outcome.Error(error)
            self._step = result = None
        self._is_stepping = True
        try:
            request = self._enter(self._send, answer)
        except BaseException as end:  # It belongs to the driver's task, not to the one that happens to run the turn.
            self._end, request = end, _nothing
        self._is_stepping, answer = False, None
        if request is _NEWS:
            self._is_idle = True
        else:
            invariant(callable(request), "a driven coroutine awaits Trio only by `in_task`")
            self.hand_over(request)

    def _step_in_task(self, answer: object) -> None:
        """A context cannot be entered twice. The task is in its own already."""
        self._enter = call
        self.take_turn(answer)
        self._enter = self._context.run

    def hand_over(self, wait: Wait) -> None:
        """See `Actor`."""
        self._is_idle, self._job = False, wait
        self._task.unpark()


@types.coroutine
def in_task[T](job: Callable[[], Awaitable[T]]) -> Generator[Any, Any, T]:
    """Await the job in a task."""
    driver = _DRIVER.get()
    if driver is None or not driver._is_stepping:
        return (yield from job().__await__())
    result: T = (yield job).unwrap()
    return result


async def _outcome_of(job: Wait) -> outcome.Outcome[object]:
    """A cancellation is none, since it ends the driver."""
    try:
        return outcome.Value(await job())
    except Exception as error:
        return outcome.Error(error)


async def _nothing() -> None:
    pass


def _has_ended(_: object) -> object:
    raise StopIteration
