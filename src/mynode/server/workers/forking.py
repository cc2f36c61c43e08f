"""Starts workers as processes, on Linux.

Only a process without threads and without an event loop can fork. So the node forks a *fork server* before it starts
Trio, and that forks each worker. All of them share the memory of the imported code.

    core ── "start 2", with three descriptors ──► fork server ── fork ──► worker 2
         ── "kill 2" ──────────────────────────►

The kernel kills each of them when its parent ends. They ignore SIGTERM and SIGINT, because the core drains them.
If the fork server dies, the core can no longer fork. It starts the next one as a new program, which imports the code.
"""

from __future__ import annotations

import ctypes
import os
import select
import signal
import socket
import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final, NoReturn

import trio
from setproctitle import setproctitle

from mynode.base.disk import File
from mynode.base.disk.real import RealFile
from mynode.base.invariant import unreachable
from mynode.base.log import Log
from mynode.base.memory_accounts import MemoryAccounts
from mynode.base.process.exit_codes import EXIT_DONE, EXIT_FAILED
from mynode.server.workers.link import SocketWire

log = Log(__name__)

_START: Final = b"s"
_KILL: Final = b"k"
_PR_SET_PDEATHSIG: Final = 1
_MFD_CLOEXEC: Final = 1
_OOM_SCORE: Final = "500"
"""If the machine runs out of memory, the kernel prefers to kill a worker."""

type RunWorker = Callable[[int, socket.socket, socket.socket, File], object]
"""Gets the worker's number, the socket of its wire, the socket on which its clients arrive, and the feed."""


class ForkedWorker:
    """Implements `Process`."""

    def __init__(self, messages: socket.socket, clients: socket.socket, kill: Callable[[], None]) -> None:
        self._messages, self._clients, self._kill = messages, clients, kill
        self.wire = SocketWire(messages)
        self._used_ticks = 0
        clients.setblocking(False)

    def hand_over(self, client: int) -> bool:
        """See `Process`."""
        try:
            socket.send_fds(self._clients, [b"c"], [client])
        except OSError:
            return False
        return True

    def has_worked(self, os_pid: int) -> bool:
        """See `Process`, and proc_pid_stat(5)."""
        try:
            fields = Path(f"/proc/{os_pid}/stat").read_bytes().rpartition(b")")[2].split()
        except OSError:  # Then only `hang_timeout_s` applies.
            return True
        before, self._used_ticks = self._used_ticks, int(fields[11]) + int(fields[12])
        return fields[0] in (b"R", b"D") or self._used_ticks != before

    def kill(self) -> None:
        """See `Process`."""
        self._kill()

    def close(self) -> None:
        """See `Process`."""
        self._kill()
        self._messages.close()
        self._clients.close()


class ForkServer:
    """Implements `Spawner`. Create it before any thread starts.

    Args:
        start_program: gets both ends of a socket for orders, and starts a process that calls `serve_orders` with the
            second. Returns its id.
    """

    def __init__(
        self,
        title: str,
        accounts: MemoryAccounts,
        run_worker: RunWorker,
        start_program: Callable[[socket.socket, socket.socket], int],
    ) -> None:
        self.accounts, self.count = accounts, accounts.processes - 1
        self._start_program = start_program
        self._orders, its_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self._pid = _fork(f"{title}: fork server", partial(_serve, its_end, title, run_worker), self._orders)
        its_end.close()
        self._orders.setblocking(False)

    def new_feed(self) -> File:
        """See `Spawner`."""
        return _file_of(memory_file(b"mynode-feed"))

    def start(self, number: int, feed: File, nursery: trio.Nursery) -> ForkedWorker:
        """See `Spawner`."""
        descriptor = feed.fileno() if isinstance(feed, RealFile) else unreachable("the feed is from `new_feed`")
        if self._has_died():
            self._replace()
        messages, its_messages = socket.socketpair()
        clients, its_clients = socket.socketpair(type=socket.SOCK_SEQPACKET)
        worker = ForkedWorker(messages, clients, partial(self._kill, number))
        with its_messages, its_clients:
            try:
                descriptors = [its_messages.fileno(), its_clients.fileno(), descriptor]
                socket.send_fds(self._orders, [_START + bytes([number])], descriptors)
            except OSError:
                worker.close()
                raise
        return worker

    def _has_died(self) -> bool:
        """The server sends nothing, so only its end makes the socket readable."""
        ending = select.poll()
        ending.register(self._orders, select.POLLIN)
        return bool(ending.poll(0))

    def _replace(self) -> None:
        """Orders wait in the socket until the new server is ready."""
        log.error("the fork server has ended, and is replaced")
        orders, its_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with its_end:
            try:
                pid = self._start_program(orders, its_end)
            except OSError:
                orders.close()
                raise
        orders.setblocking(False)
        self._orders.close()
        with suppress(ChildProcessError):  # The kernel has reaped it, if the node was started with SIGCHLD ignored.
            os.waitpid(self._pid, 0)
        self._orders, self._pid = orders, pid

    def _kill(self, number: int) -> None:
        self.accounts.close(number)
        with suppress(OSError):  # If the server has ended, so have its workers. If it is stopped, the order recurs.
            self._orders.send(_KILL + bytes([number]))


def memory_file(name: bytes) -> int:
    """The descriptor of a new file in memory. Not every build of Python has `os.memfd_create`."""
    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(name, _MFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), "cannot create a file in memory")
    return descriptor


def serve_orders(core: int, orders: socket.socket, title: str, run_worker: RunWorker) -> NoReturn:
    """Make this process, which has no threads, the fork server of its parent `core`."""
    _run_child(core, f"{title}: fork server", partial(_serve, orders, title, run_worker), None)


def _file_of(descriptor: int) -> RealFile:
    try:
        return RealFile(Path(f"/proc/self/fd/{descriptor}"), 0)
    finally:
        os.close(descriptor)


def _fork(title: str, work: Callable[[], object], unneeded: socket.socket) -> int:
    parent = os.getpid()
    if (pid := os.fork()) == 0:
        _run_child(parent, title, work, unneeded)
    return pid


def _run_child(parent: int, title: str, work: Callable[[], object], unneeded: socket.socket | None) -> NoReturn:
    code = EXIT_FAILED
    try:
        if unneeded is not None:
            unneeded.close()
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, signal.SIG_IGN)
        setproctitle(title)
        if os.getppid() == parent:
            work()
        code = EXIT_DONE
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)


def _serve(orders: socket.socket, title: str, run_worker: RunWorker) -> None:
    """A worker is reaped only on an order, so its process id cannot belong to another process when it is killed."""
    pids: dict[int, int] = {}
    while (received := socket.recv_fds(orders, 2, 3))[0]:
        order, descriptors, _, _ = received
        if (pid := pids.pop(number := order[1], None)) is not None:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
        try:
            if order.startswith(_START):
                work = partial(_run_worker, run_worker, number, descriptors)
                pids[number] = _fork(f"{title}: worker {number}", work, orders)
        except OSError as error:
            log.warning("a worker cannot start", worker=number, reason=str(error))
        finally:
            for descriptor in descriptors:
                os.close(descriptor)


def _run_worker(run_worker: RunWorker, number: int, descriptors: list[int]) -> None:
    messages, clients, feed = descriptors
    with suppress(OSError):  # A sandbox may forbid it.
        Path("/proc/self/oom_score_adj").write_text(_OOM_SCORE)
    run_worker(number, socket.socket(fileno=messages), socket.socket(fileno=clients), _file_of(feed))
