"""An asyncio event loop that Trio drives, so that grpclib runs in the node's one thread.

It is the standard library's selector loop, but it never blocks, and has the transports of `server.rpc.transport`. Trio
waits for it, and runs its callbacks whenever it has work:

| work                   | how Trio notices                                                        |
|------------------------|-------------------------------------------------------------------------|
| a socket is ready      | the poller watches it (`mynode.loop.poller`)                            |
| a callback from that   | the poller's task runs it at once                                       |
| any other callback     | `call_soon` wakes a sleeping task                                       |
| a timer                | `call_at` moves the deadline of that task                               |

The loop is asyncio's "running loop" only while its own code runs. Nothing global is set or patched, so the program
around it can use asyncio as it likes, even in the same thread. A thread of its own would be simpler, but every message
would then cross between threads, and wait for the interpreter's lock.
"""

from __future__ import annotations

import asyncio
import math
import selectors
import socket
import ssl
import sys
from _asyncio import _get_running_loop, _set_running_loop  # trio-asyncio replaces one of those in `asyncio`
from collections import deque
from collections.abc import Callable, MutableMapping
from contextlib import suppress
from contextvars import Context
from functools import partial
from typing import Any

import trio

from mynode.loop.poller import READABLE, WRITABLE, Poller
from mynode.loop.tls import Tls
from mynode.server.rpc.transport import PolledTransport


class _PolledSelector(selectors.SelectSelector):
    """Lets the poller run the loop's callback for each registered event; `select` finds nothing."""

    def __init__(self, poller: Poller, loop: TrioDrivenLoop) -> None:
        super().__init__()
        self._poller, self._loop = poller, loop

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        key = super().register(fileobj, events, data)
        for event, handle in zip((READABLE, WRITABLE), key.data, strict=True):
            if handle is not None:
                self._poller.watch(key.fd, event, partial(self._loop.run_now, handle._run))
        return key

    def unregister(self, fileobj: Any) -> selectors.SelectorKey:
        key = super().unregister(fileobj)
        self._poller.forget(key.fd, READABLE)
        self._poller.forget(key.fd, WRITABLE)
        return key

    def modify(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        self.unregister(fileobj)
        return self.register(fileobj, events, data)

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        return []

    def close(self) -> None:
        for descriptor in list(self.get_map()):
            self.unregister(descriptor)
        super().close()


class Running:
    """A `with` block in which `loop` is asyncio's running loop. The block must not wait for Trio."""

    __slots__ = ("_loop", "_outer")

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop

    def __enter__(self) -> None:
        self._outer = _get_running_loop(), _tell_trio_asyncio(self._loop) if "trio_asyncio" in sys.modules else None
        _set_running_loop(self._loop)

    def __exit__(self, *_: object) -> None:
        _set_running_loop(self._outer[0])
        if "trio_asyncio" in sys.modules:
            _tell_trio_asyncio(self._outer[1])


def _tell_trio_asyncio(loop: object) -> object:
    """In a program that has imported trio-asyncio, asyncio asks that library for the loop. Returns its previous one."""
    variable = getattr(sys.modules.get("trio_asyncio"), "current_loop", None)
    if variable is None:
        return None
    previous = variable.get()
    variable.set(loop)
    return previous


class TrioDrivenLoop(asyncio.SelectorEventLoop):
    """The loop; it works while `drive` runs. Its time is Trio's, so a test's virtual clock applies to it too."""

    # The private parts of the base class that are used here. The tests of the bridge fail if one of them changes.
    _ready: deque[asyncio.Handle]
    _scheduled: list[asyncio.TimerHandle]
    _transports: MutableMapping[int, asyncio.Transport]
    _run_once: Callable[[], None]

    def __init__(self, poller: Poller) -> None:
        self._poller, self.dispatcher = poller, poller.dispatcher
        self._clock = trio.lowlevel.current_clock()
        self._sleep = trio.CancelScope()
        self._idle = trio.lowlevel.ParkingLot()
        self._running = Running(self)
        self._is_driven = self._is_iterating = False
        super().__init__(_PolledSelector(poller, self))

    @trio.lowlevel.enable_ki_protection
    async def drive(self) -> None:
        """Run callbacks and timers until cancelled."""
        self._is_driven = True
        try:
            while True:
                with trio.move_on_at(self._scheduled[0].when() if self._scheduled else math.inf) as self._sleep:
                    while True:
                        if self._ready:
                            await trio.lowlevel.checkpoint()
                        else:
                            await self._idle.park()
                        self.run_now(self._run_once)
                self.run_now(self._run_once)
        finally:
            self._is_driven = False

    def run_now(self, callback: Callable[[], None]) -> None:
        """Run a callback as one of the loop, and then those that it has scheduled.

        The actors to which they have posted take their turns at the end.
        """
        if self._is_iterating:
            return callback()
        self._is_iterating = True
        try:
            with self.dispatcher, self._running:
                callback()
                if self._ready and callback != self._run_once:
                    self._run_once()
        finally:
            self._is_iterating = False
        if self._ready:
            self._idle.unpark()

    async def wind_down(self) -> None:
        """In asyncio: cancel all other tasks and wait for them, then close the connections that are still open."""
        while tasks := asyncio.all_tasks(self) - {asyncio.current_task(self)}:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
        await self._run_out_of_callbacks()
        for transport in list(self._transports.values()):
            transport.abort()
        await self._run_out_of_callbacks()

    async def _run_out_of_callbacks(self) -> None:
        while self._ready:  # noqa: ASYNC110 - it gives the other callbacks their turns
            await asyncio.sleep(0)

    # --- what differs from the base class ----------------------------------------------------------------------------

    def _make_socket_transport(
        self,
        connection: socket.socket,
        protocol: asyncio.Protocol,
        waiter: asyncio.Future[None],
        tls: Tls | None = None,
        *,
        context: Context,
        **_: object,
    ) -> asyncio.Transport:
        with suppress(OSError):  # The other side has left already, which the first read reports.
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        transport = PolledTransport(self, self._poller, connection, protocol, waiter, tls)
        self._transports[connection.fileno()] = transport
        return transport

    def _make_ssl_transport(
        self,
        connection: socket.socket,
        protocol: asyncio.Protocol,
        tls_context: ssl.SSLContext,
        waiter: asyncio.Future[None],
        *,
        server_hostname: str | None,
        context: Context,
        **_: object,
    ) -> asyncio.Transport:
        tls = Tls(tls_context, server_hostname or None)
        return self._make_socket_transport(connection, protocol, waiter, tls, context=context)

    def time(self) -> float:
        """Trio's time."""
        return self._clock.current_time()

    def is_running(self) -> bool:
        """Whether `drive` runs."""
        return self._is_driven

    def call_soon[*Ts](
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.Handle:
        """Schedule a callback, and wake the task that runs it."""
        handle = super().call_soon(callback, *args, context=context)
        if not self._is_iterating:
            self._idle.unpark()
        return handle

    def call_at[*Ts](
        self, when: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.TimerHandle:
        """Set a timer, and have the task that runs it wake up in time."""
        handle = super().call_at(when, callback, *args, context=context)
        if when < self._sleep.deadline:
            self._sleep.deadline = when
        return handle
