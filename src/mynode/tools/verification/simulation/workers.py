"""A node's workers as tasks. They share only the feed and the disk with their core; messages are encoded, and late."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import Final

import trio
from trio_util import AsyncBool

from mynode.actors.ports import NodeIdentity
from mynode.base.disk import File
from mynode.base.disk.memory import MemoryDisk
from mynode.base.errors import DiskError
from mynode.base.measures import Measures
from mynode.loop.dispatcher import Dispatcher
from mynode.server.node.sql_half import SessionLimits
from mynode.server.node.surroundings import Surroundings
from mynode.server.workers.follower import PageFileReplacedError
from mynode.server.workers.worker import Berth, Worker, receive_hello, telling_of_damage
from mynode.session.tickets import FIRST_ROAMING_PID

DELAYS_S: Final = (0, 0, 0, 2**-12, 2**-12, 2**-9)
"""How long a process may take to notice a frame."""


class MemoryWire:
    """One end of a `Wire`. As with a socket, a frame can be taken as soon as it is sent."""

    other: MemoryWire

    def __init__(self, random: Random, is_running: AsyncBool) -> None:
        self._random, self._is_running = random, is_running
        self._frames: deque[bytes] = deque()
        self._has_news = trio.Event()
        self.has_ended = False

    @property
    def unsent_bytes(self) -> int:
        """See `Wire`."""
        return sum(map(len, self.other._frames))

    def send(self, frame: bytes) -> None:
        """See `Wire`."""
        if not self.has_ended:
            self.other._frames.append(frame)
            self.other._has_news.set()

    def take(self) -> list[bytes]:
        """See `Wire`."""
        frames = list(self._frames)
        self._frames.clear()
        if self.has_ended and not frames:
            raise EOFError
        return frames

    async def arrived(self) -> None:
        """See `Wire`."""
        while not (self._frames or self.has_ended):
            self._has_news = trio.Event()
            await self._has_news.wait()
        await trio.sleep(self._random.choice(DELAYS_S))
        await self._is_running.wait_value(True)

    async def run(self) -> None:
        """See `Wire`."""

    def end(self) -> None:
        """One of the processes has ended."""
        for each in (self, self.other):
            each.has_ended = True
            each._has_news.set()


class WorkerTask:
    """Implements `Process`.

    Attributes:
        worker: None until it has started.
        is_running: false while it is paused. It then gets no messages and no timers, and so it sends no reports.
        is_busy: whether a pause stands for a long computation.
        ended: set when it is dead.
    """

    def __init__(self, random: Random) -> None:
        self.is_running, self.ended = AsyncBool(True), trio.Event()
        self.wire, self.its_wire = MemoryWire(random, AsyncBool(True)), MemoryWire(random, self.is_running)
        self.wire.other, self.its_wire.other = self.its_wire, self.wire
        self.worker: Worker | None = None
        self.is_busy = False
        self._scope = trio.CancelScope()

    async def run(self, berth: Berth, is_disk_failing: Callable[[], bool]) -> None:
        """A failing disk or a second snapshot may end a worker. Any other exception is a bug, and ends the test."""
        with self._scope:
            try:
                with telling_of_damage(berth.wire):
                    self.worker = Worker(berth, await receive_hello(berth.wire))
                    await self.worker.run()
            except* EOFError:
                pass
            except* PageFileReplacedError:
                pass
            except* DiskError:
                if not is_disk_failing():
                    raise
            finally:
                self.kill()
                if self.worker is not None:
                    self.worker.close()

    def has_lock_of_direct_client(self) -> bool:
        """Whether it runs, and one of its sessions that cannot move holds a lock."""
        backends = {} if self.worker is None or self.ended.is_set() else self.worker.sql.registry.backends.by_pid
        return any(pid < FIRST_ROAMING_PID and each.holds_locks() for pid, each in backends.items())

    def hand_over(self, client: int) -> bool:
        """See `Process`. There are no sockets here."""
        return False

    def has_worked(self, os_pid: int) -> bool:
        """See `Process`."""
        return self.is_running.value or self.is_busy

    def kill(self) -> None:
        """See `Process`."""
        self.wire.end()
        self._scope.cancel()
        self.ended.set()
        self.is_running.value = True

    close = kill


class TaskSpawner:
    """Implements `Spawner`, for one run of a node with these surroundings.

    Attributes:
        tasks: the last one of each number.
    """

    def __init__(
        self,
        identity: NodeIdentity,
        disk: MemoryDisk,
        surroundings: Surroundings,
        limits: SessionLimits,
        random: Random,
    ) -> None:
        self._identity, self._disk, self._surroundings, self._limits = identity, disk, surroundings, limits
        self._random = random
        self.tasks: dict[int, WorkerTask] = {}
        self.is_ever_busy = False

    def new_feed(self) -> File:
        """See `Spawner`."""
        return MemoryDisk(seed=0).create("feed")

    def start(self, number: int, feed: File, nursery: trio.Nursery) -> WorkerTask:
        """See `Spawner`."""
        task = self.tasks[number] = WorkerTask(Random(self._random.random()))

        async def sleep(seconds: float) -> None:
            await trio.sleep(seconds)
            await task.is_running.wait_value(True)

        surroundings = replace(
            self._surroundings,
            dispatcher=Dispatcher(),
            random=Random(self._random.random()),
            measures=Measures(),
            sleep=sleep,
        )
        berth = Berth(
            self._identity, number, task.its_wire, feed, self._disk, surroundings, self._limits, self.busy_clock()
        )
        nursery.start_soon(task.run, berth, lambda: self._disk.is_without_power)
        return task

    def busy_clock(self) -> Callable[[], float]:
        """For a process. If `is_ever_busy`, it is so at random times, and then sessions move away from it."""
        total_s = 0.0

        def busy_s() -> float:
            nonlocal total_s
            return (total_s := total_s + (self.is_ever_busy and self._random.random() < 0.25))

        return busy_s
