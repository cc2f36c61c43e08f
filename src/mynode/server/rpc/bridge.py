"""Runs asyncio inside Trio, in the same thread. There are four ways to get from one to the other:

| from    | to      | by                                                        | takes about                     |
|---------|---------|-----------------------------------------------------------|---------------------------------|
| Trio    | asyncio | `in_asyncio`: awaits a coroutine of grpclib               | nothing if it does not wait     |
| asyncio | Trio    | `in_trio`: starts a Trio task, whose end asyncio awaits   | 45 µs, once per call or stream  |
| asyncio | Trio    | `Crossing`: a queue                                       | 5 µs per wake-up                |
| either  | either  | a plain call: `send_nowait`, `set_result`, `Event.set`    | nothing                         |

An iteration of asyncio's loop (`loop`) costs a turn of Trio's scheduler, unless it directly follows a socket's
callback. So there must be no asyncio task per message.
"""

from __future__ import annotations

import asyncio
import types
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator
from contextlib import asynccontextmanager, suppress
from contextvars import ContextVar
from functools import partial
from typing import Any, NoReturn

import trio

from mynode.base.invariant import invariant, unreachable
from mynode.base.log import Log
from mynode.base.log_throttle import LogThrottle
from mynode.loop.dispatcher import Dispatcher
from mynode.loop.poller import Poller, open_poller
from mynode.loop.threads import NoThreadError
from mynode.server.rpc.loop import Running, TrioDrivenLoop

log = Log(__name__)
_throttle = LogThrottle()


class _Bridge(TrioDrivenLoop):
    """The loop of one `open_bridge`, with the Trio tasks that asyncio has started.

    Its tasks are shielded, because the block of `open_bridge` still needs them to clean up after it was cancelled.
    """

    def __init__(self, nursery: trio.Nursery, poller: Poller) -> None:
        super().__init__(poller)
        self.nursery = nursery
        self.token = trio.lowlevel.current_trio_token()
        self.trio_tasks: set[_TrioTask[Any]] = set()
        self.has_ended = trio.Event()

    async def run(self) -> None:
        """Run the loop until `has_ended`, then end all that is left in it, and close it."""
        try:
            with trio.CancelScope(shield=True):
                async with trio.open_nursery() as driver:
                    driver.start_soon(self.drive)
                    await self.has_ended.wait()
                    await await_in_asyncio(self._end_all_tasks())
                    driver.cancel_scope.cancel()
        finally:
            self.close()

    async def _end_all_tasks(self) -> None:
        await self.wind_down()
        while self.trio_tasks:
            for task in self.trio_tasks:
                task.cancel()
            await asyncio.wait(self.trio_tasks)

    async def getaddrinfo(self, host: bytes | str | None, port: bytes | str | int | None, **options: int) -> Any:
        """Resolve a name in one of Trio's threads; a thread of asyncio's that hangs would delay the program's exit."""
        return await in_trio(partial(_resolve, host, port, **options))

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        """Log an error that asyncio only reports, for example if a connection breaks while it is being accepted."""
        what = context.get("message")
        left_out = _throttle.due(what)
        if left_out is not None:
            log.error("asyncio reports", what=what, exc_info=context.get("exception"), **left_out)


_current: ContextVar[_Bridge | None] = ContextVar("bridge", default=None)


def _bridge() -> _Bridge:
    return _current.get() or unreachable("gRPC is used inside `open_bridge`")


@asynccontextmanager
async def open_bridge() -> AsyncIterator[Dispatcher]:
    """Run asyncio's loop for this Trio task and its children. Does nothing inside another bridge.

    Yields the dispatcher in whose block all callbacks run.
    """
    outer = _current.get()
    # A thread, or a task in another nursery, can inherit the context of a bridge that it cannot use.
    if outer is not None and outer.token is trio.lowlevel.current_trio_token() and not outer.has_ended.is_set():
        yield outer.dispatcher
        return
    async with open_poller() as poller, trio.open_nursery() as nursery:
        bridge = _Bridge(nursery, poller)
        _current.set(bridge)
        nursery.start_soon(bridge.run)
        try:
            yield bridge.dispatcher
        finally:
            bridge.has_ended.set()
            _current.set(outer)


def current_loop() -> TrioDrivenLoop:
    """The loop of the enclosing `open_bridge`."""
    return _bridge()


def as_asyncio() -> Running:
    """A `with` block in a Trio task, for synchronous code that asks asyncio for the loop, as grpclib's classes do."""
    return Running(_bridge())


async def in_asyncio[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Await a coroutine of asyncio from a Trio task.

    The coroutine starts directly, and becomes an asyncio task only when it has to wait, which most sends never do. So
    it must not use `asyncio.current_task()`; for coroutines that do, use `await_in_asyncio`. Cancelling the Trio task
    cancels the coroutine.
    """
    try:
        with as_asyncio():
            waits_for = coroutine.send(None)
    except StopIteration as done:
        result: T = done.value
        return result
    return await await_in_asyncio(_continue(coroutine, waits_for))


@trio.lowlevel.enable_ki_protection
async def await_in_asyncio[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Await a coroutine of asyncio from a Trio task. It is an asyncio task from the start.

    Cancelling the Trio task cancels the asyncio task, and waits for its end.
    """
    waiter, task = trio.lowlevel.current_task(), _bridge().create_task(coroutine)
    raise_cancel: Callable[[], NoReturn] | None = None

    def cancel(raise_it: Callable[[], NoReturn]) -> trio.lowlevel.Abort:
        nonlocal raise_cancel
        raise_cancel = raise_it
        task.cancel()
        return trio.lowlevel.Abort.FAILED

    task.add_done_callback(lambda _: trio.lowlevel.reschedule(waiter))
    await trio.lowlevel.wait_task_rescheduled(cancel)
    if raise_cancel is not None and task.cancelled():
        raise_cancel()
    return task.result()


async def _continue[T](coroutine: Coroutine[Any, Any, T], waits_for: object) -> T:
    return await _rest(coroutine, waits_for)


@types.coroutine
def _rest[T](coroutine: Coroutine[Any, Any, T], waits_for: object) -> Generator[object, Any, T]:
    """Run the rest of a coroutine, whose first step yielded `waits_for`."""
    while True:
        try:
            try:
                value = yield waits_for
            except BaseException as error:
                waits_for = coroutine.throw(error)
            else:
                waits_for = coroutine.send(value)
        except StopIteration as done:
            result: T = done.value
            return result


def in_trio[*Ts, T](function: Callable[[*Ts], Awaitable[T]], *args: *Ts) -> asyncio.Future[T]:
    """Start a Trio task from asyncio, and return a future for its result.

    Cancelling the future cancels the task. As with a task of asyncio, the future is done only when the task has ended.
    """
    bridge = _bridge()
    task: _TrioTask[T] = _TrioTask(bridge)
    bridge.nursery.start_soon(task.run, partial(function, *args), name=function)
    return task


class _TrioTask[T](asyncio.Future[T]):
    def __init__(self, bridge: _Bridge) -> None:
        super().__init__(loop=bridge)
        self._scope = trio.CancelScope(shield=True)
        self._running = bridge.trio_tasks
        self._running.add(self)

    def cancel(self, msg: object = None) -> bool:
        self._scope.cancel()
        return not self.done()

    async def run(self, function: Callable[[], Awaitable[T]]) -> None:
        try:
            with self._scope, suppress(asyncio.CancelledError):
                self.set_result(await function())
        except Exception as error:
            self.set_exception(error)
        finally:
            self._running.discard(self)
            super().cancel()  # no effect if it has a result


class Crossing[T]:
    """A queue from asyncio to one Trio task, which takes all waiting items at once.

    The queue itself is not bounded: `on_taken` tells the sender when it may add more.

    Invariants: at most one task takes items. After `close` none are added, and `take` still returns the waiting ones
    before it reports the end.
    """

    def __init__(self, on_taken: Callable[[], None]) -> None:
        self._items: list[T] = []
        self._on_taken = on_taken
        self._taker: trio.lowlevel.Task | None = None
        self._end: Exception | None = None
        self._closed = False

    @property
    def is_awaited(self) -> bool:
        """Whether the taker waits, and so has dealt with all earlier items."""
        return self._taker is not None

    def put(self, item: T) -> None:
        """Add an item, from asyncio. After `close`, it is dropped."""
        if not self._closed:
            self._items.append(item)
            self._wake()

    async def take(self) -> list[T]:
        """Wait for an item and take all, in Trio. At the end, returns an empty list or raises the error of `close`."""
        if not self._items and not self._closed:
            invariant(self._taker is None, "one task takes from a crossing")
            self._taker = trio.lowlevel.current_task()
            await trio.lowlevel.wait_task_rescheduled(self._abort)
        else:
            await trio.lowlevel.checkpoint()
        items, self._items = self._items, []
        if items:
            self._on_taken()
        elif self._end is not None:
            raise self._end
        return items

    def close(self, error: Exception | None = None) -> None:
        """End the queue, from either side. Only the first call has an effect."""
        if not self._closed:
            self._closed = True
            self._end = error
            self._wake()

    def _wake(self) -> None:
        if self._taker is not None:
            trio.lowlevel.reschedule(self._taker)
            self._taker = None

    def _abort(self, _raise_cancel: object) -> trio.lowlevel.Abort:
        self._taker = None
        return trio.lowlevel.Abort.SUCCEEDED


async def _resolve(host: bytes | str | None, port: bytes | str | int | None, **options: int) -> Any:
    try:
        return await trio.socket.getaddrinfo(host, port, **options)
    except RuntimeError as error:
        raise NoThreadError from error
