"""The poller calls a function whenever a socket is ready, in a block of its dispatcher.

A pass through Trio's scheduler takes longer than a short statement. So in a process that MyNode owns, one task sleeps
on all sockets, and returns to Trio only if Trio has something to do:

    epoll ─┬─ a client, a peer or the disk is ready ─► its function ─► the actors' turns ─► epoll
           └─ Trio's own epoll is ready, a task is runnable, or a deadline has come ─► Trio ─► epoll

Inside another program, in virtual time and without epoll, each socket has a task that waits in Trio instead.

Trio's guest mode would need no private attribute. But it waits in a thread, and so adds two thread switches to each
timer and to each task that a turn wakes.
"""

from __future__ import annotations

import select
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from contextvars import ContextVar
from functools import partial
from time import perf_counter
from typing import Any, Final

import trio

from mynode.base.invariant import unreachable
from mynode.loop.dispatcher import Actor, Dispatcher
from mynode.loop.watch import LoopWatch

READABLE: Final = 1
WRITABLE: Final = 4
"""The events, with epoll's numbers."""
_LONGEST_SLEEP_S: Final = 60.0
_WAITS: Final = {READABLE: trio.lowlevel.wait_readable, WRITABLE: trio.lowlevel.wait_writable}


class Poller:
    """Has a task for each watched event. A function may be called although its socket is not ready.

    Attributes:
        loop_watch: measures the loop while it is one of Trio's instruments.
    """

    def __init__(self, nursery: trio.Nursery, dispatcher: Dispatcher) -> None:
        self.dispatcher, self.loop_watch = dispatcher, LoopWatch()
        self.token: trio.lowlevel.TrioToken | None = trio.lowlevel.current_trio_token()
        self._nursery = nursery
        self._scopes: dict[tuple[int, int], trio.CancelScope] = {}

    def watch(self, descriptor: int, event: int, ready: Callable[[], None]) -> None:
        """Call `ready` for as long as the event holds. An error of the socket counts as both events."""
        self.forget(descriptor, event)
        scope = self._scopes[descriptor, event] = trio.CancelScope(shield=True)
        self._nursery.start_soon(self._follow, descriptor, event, ready, scope)

    def forget(self, descriptor: int, event: int) -> None:
        """End a `watch`, if there is one. The caller may close the descriptor at once."""
        if (scope := self._scopes.pop((descriptor, event), None)) is not None:
            scope.cancel()

    def close(self) -> None:
        """End all watches."""
        self.token = None
        while self._scopes:
            self._scopes.popitem()[1].cancel()

    # Ctrl-C must not interrupt a function or a turn; Trio raises it in the program's main task instead.
    @trio.lowlevel.enable_ki_protection
    async def _follow(self, descriptor: int, event: int, ready: Callable[[], None], scope: trio.CancelScope) -> None:
        with scope:
            while not scope.cancel_called:
                await _WAITS[event](descriptor)
                if not scope.cancel_called:
                    with self.dispatcher:
                        ready()


class _RunnableTasks(trio.abc.Instrument):
    """Trio's own queue will not do, because it lacks the tasks that follow the running one in the same pass."""

    def __init__(self) -> None:
        self.tasks: set[trio.lowlevel.Task] = set()
        vars(self).update(task_scheduled=self.tasks.add, before_task_step=self.tasks.discard)  # No Python code runs.


def trios_waits() -> tuple[int, Callable[[], float]]:
    """The descriptor of Trio's epoll, and what returns its next deadline. These are the only private parts used."""
    runner: Any = trio._core._run.GLOBAL_RUN_CONTEXT.runner
    return runner.io_manager._epoll.fileno(), runner.deadlines.next_deadline


class EpollPoller(Poller):
    """Has one task, in which the process sleeps.

    Invariant: it sleeps only while no other task is runnable, and no longer than until Trio's next deadline or event.
    """

    def __init__(self, nursery: trio.Nursery, dispatcher: Dispatcher) -> None:
        super().__init__(nursery, dispatcher)
        self._epoll = select.epoll()
        self._ready: dict[int, dict[int, Callable[[], None]]] = {READABLE: {}, WRITABLE: {}}
        self._running = trio.CancelScope(shield=True)
        nursery.start_soon(self._run)

    def watch(self, descriptor: int, event: int, ready: Callable[[], None]) -> None:
        """See `Poller`."""
        before = self._events_of(descriptor)
        (self._epoll.modify if before else self._epoll.register)(descriptor, before | event)
        self._ready[event][descriptor] = ready

    def forget(self, descriptor: int, event: int) -> None:
        """See `Poller`."""
        if self._ready[event].pop(descriptor, None) is not None and not self._epoll.closed:
            if left := self._events_of(descriptor):
                self._epoll.modify(descriptor, left)
            else:
                self._epoll.unregister(descriptor)

    def close(self) -> None:
        """See `Poller`."""
        super().close()
        self._running.cancel()

    def _events_of(self, descriptor: int) -> int:
        return sum(event for event, watched in self._ready.items() if descriptor in watched)

    @trio.lowlevel.enable_ki_protection
    async def _run(self) -> None:
        trio.lowlevel.add_instrument(runnable := _RunnableTasks())
        try:
            with self._running, self._epoll:
                await trio.lowlevel.checkpoint()  # Tasks that were runnable before have run after two passes.
                await trio.lowlevel.checkpoint()
                await self._poll(runnable.tasks)
        finally:
            trio.lowlevel.remove_instrument(runnable)

    async def _poll(self, runnable: set[trio.lowlevel.Task]) -> None:
        trios_epoll, next_deadline = trios_waits()
        self.watch(trios_epoll, READABLE, partial(runnable.add, trio.lowlevel.current_task()))
        poll, readers, dispatcher, watch = self._epoll.poll, self._ready[READABLE], self.dispatcher, self.loop_watch
        offset_s = trio.current_time() - perf_counter()  # Trio's clock is this one, with an offset.
        later: list[Actor] = []
        dispatcher.next_poll = later
        while True:
            watch.waited_from_s = now_s = perf_counter()
            left_s = next_deadline() - offset_s - now_s
            timeout = (
                0 if runnable or later or left_s <= 0 else left_s if left_s < _LONGEST_SLEEP_S else _LONGEST_SLEEP_S
            )
            events = poll(timeout)
            watch.after_io_wait(timeout)
            dispatcher.depth = 1
            try:
                for descriptor, found in events:
                    if found != READABLE:
                        self._call_for(descriptor, found)
                    elif descriptor in readers:  # An earlier function may have closed it.
                        readers[descriptor]()
                if later:
                    dispatcher.due += later
                    later.clear()
                dispatcher.run_due()
            finally:
                dispatcher.depth = 0
            if runnable or left_s <= 0 or (timeout and not events):
                await trio.lowlevel.checkpoint()

    def _call_for(self, descriptor: int, found: int) -> None:
        for event, watched in self._ready.items():
            if found & ~(event ^ READABLE ^ WRITABLE) and descriptor in watched:
                watched[descriptor]()


@asynccontextmanager
async def open_helpers() -> AsyncIterator[trio.Nursery]:
    """A nursery whose tasks are cancelled at the end of the block. An error of the block is not put into a group."""
    try:
        async with trio.open_nursery() as nursery:
            yield nursery
            nursery.cancel_scope.cancel()
    except BaseExceptionGroup as group:
        errors = [each for each in group.exceptions if not isinstance(each, trio.Cancelled)]
        if len(errors) != 1:
            raise
        raise errors[0] from errors[0].__cause__


_current: Final[ContextVar[Poller | None]] = ContextVar("poller", default=None)


@asynccontextmanager
async def open_poller(dispatcher: Dispatcher | None = None, *, owns_process: bool = False) -> AsyncIterator[Poller]:
    """A poller for this task and its children. Inside another such block, it is the same one if that fits.

    Args:
        dispatcher: that which the poller must have.
        owns_process: whether this run of Trio has only MyNode's tasks, and the real clock.
    """
    outer = _current.get()
    # A thread, or a task in another nursery, can inherit the context of a poller that it cannot use.
    if (
        outer is not None
        and outer.token is trio.lowlevel.current_trio_token()
        and dispatcher in (None, outer.dispatcher)
    ):
        yield outer
        return
    async with open_helpers() as nursery:
        poller = (EpollPoller if owns_process and hasattr(select, "epoll") else Poller)(
            nursery, dispatcher or Dispatcher()
        )
        _current.set(poller)
        try:
            yield poller
        finally:
            poller.close()
            _current.set(outer)


def current_poller() -> Poller:
    """What the enclosing `open_poller` has yielded."""
    return _current.get() or unreachable("sockets are used inside `open_poller`")
