"""The embedded nodes of this process, one for each directory.

A node runs in the Trio loop of its first user, whose statements then need no other thread. It stops when its last user
leaves. A background loop (`client.background`) lasts until then. The program's own loop may end earlier, and stops the
node as it does.

Invariants:
- The registry has a host from before it locks its directory until after it has unlocked it.
- A host that has begun to stop gets no new user.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import ClassVar

import trio

from mynode.base.disk import durable
from mynode.base.errors import ConfigError, DataDirectoryError
from mynode.base.process.importing import without_collections
from mynode.client.background import start_lasting_task
lazy from mynode.client.embedded.node import EmbeddedTransport, open_embedded

type Work = Callable[[EmbeddedTransport], Awaitable[None]]
type OnFailure = Callable[[], None]
"""Stands for a user. It is called in the node's thread if the node fails."""
type _Inode = tuple[int, int]


class _Registry:
    """The lock guards `hosts`, and the `users` and `is_stopping` of each."""

    lock: ClassVar = threading.Lock()
    hosts: ClassVar[dict[_Inode, Host]] = {}


class Host:
    """One embedded node, and its users. Its methods can be called from any Trio loop.

    Attributes:
        started: is answered when the node runs, or has failed to start.
        ended: is answered when the directory is unlocked.
        failure: the error that has ended the node, if any.
    """

    def __init__(self, directory: Path, inode: _Inode) -> None:
        self.started: Future[EmbeddedTransport] = Future()
        self.ended: Future[None] = Future()
        self.thread = threading.current_thread()
        self.users: set[OnFailure] = set()
        self.is_stopping = False
        self.failure: Exception | None = None
        self._inode = inode
        self._token = trio.lowlevel.current_trio_token()
        self._is_unused = trio.Event()
        self._stop = in_this_loop(self._is_unused.set)
        self._nursery: trio.Nursery | None = None
        start_lasting_task(partial(self._run, directory))

    def start_soon(self, work: Work) -> Future[None]:
        """Run `work` in the node's loop, until the node stops. The answer comes when it ends, or if it cannot begin."""
        done: Future[None] = Future()

        async def run() -> None:
            try:
                await work(self.started.result())
            finally:
                done.set_result(None)

        def begin() -> None:
            if self._nursery is None:
                done.set_result(None)
            else:
                self._nursery.start_soon(run)

        try:
            self._token.run_sync_soon(begin)
        except trio.RunFinishedError:
            done.set_result(None)
        return done

    async def leave(self, user: OnFailure) -> None:
        """Undo `join`. The last user waits until the node has stopped, even if it is cancelled."""
        with _Registry.lock:
            self.users.discard(user)
            if self.users:
                return
            self.is_stopping = True
        self._stop()
        with trio.CancelScope(shield=True):
            await answered(self.ended)

    async def _run(self, directory: Path) -> None:
        try:
            with without_collections():
                opening = open_embedded(directory)  # This imports the node.
            async with opening as transport, trio.open_nursery() as nursery:
                self._nursery = nursery
                self.started.set_result(transport)
                try:
                    await self._is_unused.wait()
                finally:
                    self.is_stopping, self._nursery = True, None
                    nursery.cancel_scope.cancel()
        except Exception as error:  # raised again in each user's task
            self.failure = error
        finally:
            with _Registry.lock:
                self.is_stopping = True
                del _Registry.hosts[self._inode]
                users = list(self.users)
            if not self.started.done():
                self.started.set_exception(self.failure or DataDirectoryError(f"the node of {directory} has stopped"))
            elif self.failure is not None:
                for tell in users:
                    tell()
            self.ended.set_result(None)


async def join(directory: Path, user: OnFailure) -> Host:
    """Become a user of the directory's node, which is started if necessary. Raises the errors of `open_embedded`."""
    try:
        durable.make_directory(directory, 0o700)
        inode = _inode_of(directory)
    except OSError as error:
        raise DataDirectoryError(f"cannot use data directory {directory}: {error.strerror}") from error
    while True:
        with _Registry.lock:
            if (host := _Registry.hosts.get(inode)) is None:
                host = _Registry.hosts[inode] = Host(directory, inode)
            if not host.is_stopping:
                host.users.add(user)
                break
        await answered(host.ended)
    try:
        await answered(host.started)
        host.started.result()
    except BaseException:
        await host.leave(user)
        raise
    return host


def check_may_block(directory: Path) -> None:
    """Raise `ConfigError` if this thread runs the directory's node, and so would wait for itself."""
    try:
        host = _Registry.hosts.get(_inode_of(directory))
    except OSError:
        return  # `join` creates the directory, or reports the problem.
    if host is not None and host.thread is threading.current_thread():
        raise ConfigError(
            f"the database in {directory} runs in this thread's Trio loop, which a blocking call would stop",
            hint="Use mynode.trio.connect, or trio.to_thread.run_sync.",
        )


async def answered[T](future: Future[T]) -> None:
    """Wait until any thread has answered the future."""
    if not future.done():
        is_done = trio.Event()
        wake = in_this_loop(is_done.set)
        future.add_done_callback(lambda _: wake())
        await is_done.wait()


def in_this_loop[*Arguments](function: Callable[[*Arguments], object]) -> Callable[[*Arguments], None]:
    """Lets any thread call `function` soon in the current Trio loop. Once that has ended, a call does nothing."""
    token = trio.lowlevel.current_trio_token()

    def call(*arguments: *Arguments) -> None:
        with suppress(trio.RunFinishedError):
            token.run_sync_soon(function, *arguments)

    return call


def _inode_of(directory: Path) -> _Inode:
    found = directory.stat()
    return found.st_dev, found.st_ino


def _forget_parent() -> None:
    """A forked child has none of its parent's nodes, and must not use a lock that the fork may have frozen."""
    _Registry.lock, _Registry.hosts = threading.Lock(), {}


if hasattr(os, "register_at_fork"):  # Windows cannot fork.
    os.register_at_fork(after_in_child=_forget_parent)
