"""One client's use of an embedded node, which may run in the Trio loop of another thread."""

from __future__ import annotations

import threading
from collections.abc import AsyncIterator, Callable, Sequence
from concurrent.futures import Future
from contextlib import asynccontextmanager, suppress
from math import inf
from pathlib import Path
from typing import Final

import trio

from mynode.actors.ports import NodeStatus
from mynode.base.errors import ConnectionFailedError, DataDirectoryError, MyNodeError
from mynode.client.embedded.hosts import Host, answered, in_this_loop, join
from mynode.client.transport import TransportStream
from mynode.session.relay import RelayReply, RelayRequest
lazy from mynode.client.embedded.node import EmbeddedStream, EmbeddedTransport

_STOPPED: Final = "the embedded node has stopped"


class Share:
    """Keeps the directory's node running; implements `mynode.client.transport.Transport`. See `open_share`."""

    def __init__(self, directory: Path, on_failure: Callable[[], None]) -> None:
        self._directory = directory
        self._on_failure = on_failure
        self._joining = trio.Lock()
        self._host: Host | None = None

    @property
    def address(self) -> str:
        return f"file:{self._directory}"

    async def host(self) -> Host:
        """The running node. If it has stopped with another thread's loop, this starts it again."""
        async with self._joining:
            if self._host is not None and self._host.is_stopping:
                await answered(self._host.ended)
                await self.leave()
            if self._host is None:
                self._host = await join(self._directory, self._on_failure)
            return self._host

    async def leave(self) -> None:
        """Stop using the node. Raises the error that has ended it, if any."""
        host, self._host = self._host, None
        if host is not None:
            await host.leave(self._on_failure)
            if host.failure is not None:
                raise host.failure

    async def connect(self) -> TransportStream:
        host = await self._reach()
        if host.thread is threading.current_thread():
            return await host.started.result().connect()
        return _StreamBetweenLoops(host)

    async def status(self) -> NodeStatus:
        found: list[NodeStatus] = []

        async def ask(transport: EmbeddedTransport) -> None:
            with suppress(MyNodeError):  # It is stopping.
                found.append(await transport.status())

        await answered((await self._reach()).start_soon(ask))
        if not found:
            raise ConnectionFailedError(_STOPPED)
        return found[0]

    async def _reach(self) -> Host:
        if self._host is not None and self._host.failure is not None:
            raise ConnectionFailedError(_STOPPED)
        try:
            return await self.host()
        except DataDirectoryError as error:
            raise ConnectionFailedError(error.message) from error


@asynccontextmanager
async def open_share(directory: Path) -> AsyncIterator[Share]:
    """Use the directory's node during the block. If the node fails, the block is cancelled and raises that error.

    Raises the errors of `open_embedded`.
    """
    scope = trio.CancelScope()
    share = Share(directory, in_this_loop(scope.cancel))
    try:
        with scope:
            await share.host()
            yield share
    finally:
        await share.leave()


class _StreamBetweenLoops:
    """A stream to a node in another thread; implements `mynode.client.transport.TransportStream`.

    Each loop has a channel, which the other one feeds; None ends it. The relay's credits bound the replies.
    """

    direct = None

    def __init__(self, host: Host) -> None:
        replies, self._replies = trio.open_memory_channel[Sequence[RelayReply] | None](inf)
        self._reply = in_this_loop(replies.send_nowait)
        self._request: Future[Callable[[Sequence[RelayRequest] | None], None]] = Future()
        self._served = host.start_soon(self._serve)
        self._served.add_done_callback(self._end)

    async def send(self, requests: Sequence[RelayRequest]) -> None:
        await answered(self._request)
        if self._served.done():
            raise ConnectionFailedError(_STOPPED)
        self._request.result()(requests)

    async def receive(self) -> Sequence[RelayReply]:
        if (replies := await self._replies.receive()) is None:
            self._reply(None)  # for the next call
            raise ConnectionFailedError(_STOPPED)
        return replies

    async def close(self) -> None:
        self._request.add_done_callback(lambda request: request.result()(None))
        await trio.lowlevel.checkpoint()

    # --- the node's loop ---------------------------------------------------------------------------------------------

    async def _serve(self, transport: EmbeddedTransport) -> None:
        requests, received = trio.open_memory_channel[Sequence[RelayRequest] | None](inf)
        self._request.set_result(in_this_loop(requests.send_nowait))
        try:
            stream = await transport.connect()
        except ConnectionFailedError:
            return
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._pass_replies, stream, nursery.cancel_scope)
                while (frame := await received.receive()) is not None:
                    await stream.send(frame)
                nursery.cancel_scope.cancel()
        finally:
            await stream.close()

    async def _pass_replies(self, stream: EmbeddedStream, scope: trio.CancelScope) -> None:
        with suppress(ConnectionFailedError):
            while True:
                self._reply(await stream.receive())
        scope.cancel()

    def _end(self, _: Future[None]) -> None:
        if not self._request.done():
            self._request.set_result(lambda _: None)
        self._reply(None)
