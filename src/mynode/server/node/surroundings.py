"""A node's environment (clocks, threads, memory), and its Raft timing."""

from __future__ import annotations

import os
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from random import Random, SystemRandom
from typing import Final

import trio

from mynode.actors.log_store.disk_thread import DiskWorker
from mynode.actors.ports import PeerTransport
from mynode.base.frozen import Frozen
from mynode.base.limits import ELECTION_TICKS, FOLLOWER_PATIENCE_TICKS, HEARTBEAT_TICKS, TICK_MS
from mynode.base.measures import Measures
from mynode.base.memory_accounts import MemoryAccount
from mynode.base.process.memory import ProcessMemory
from mynode.base.security.keyring import Keyring
from mynode.loop.dispatcher import Dispatcher
from mynode.loop.threads import RunBlocking, in_thread
from mynode.server.backup.settings import BackupSettings

_MONOTONIC: Final = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
"""A clock that also runs while the machine is suspended: CLOCK_BOOTTIME on Linux, CLOCK_MONOTONIC on macOS."""


class Timing(Frozen):
    """The length of Raft's tick, its periods in ticks, and whether leader leases are used for reads."""

    tick_ms: int = TICK_MS
    heartbeat_ticks: int = HEARTBEAT_TICKS
    election_ticks: int = ELECTION_TICKS
    lease_reads: bool = False
    follower_patience_ticks: int = FOLLOWER_PATIENCE_TICKS

    @property
    def promise_ms(self) -> int:
        """The shortest time that `election_ticks` ticks can take, as a promise for leases.

        It is two ticks shorter, since the first tick may be due at once, and the second may directly follow a late
        first.
        """
        return (self.election_ticks - 2) * self.tick_ms


class _BufferedRandom(SystemRandom):
    """Asks the system for many fractions at once, since a query can call `random()` for each row."""

    getrandbits = SystemRandom.getrandbits  # Otherwise `Random` would make its integers from the fractions.

    def __init__(self) -> None:
        super().__init__()
        self._words: list[int] = []

    def random(self) -> float:
        if not self._words:
            self._words = memoryview(self.randbytes(2_048)).cast("Q").tolist()
        return (self._words.pop() >> 11) * 2.0**-53


_WALL_CLOCK: Final = partial(datetime.now, UTC)
_MONOTONIC_CLOCK: Final = partial(time.clock_gettime, _MONOTONIC)


@dataclass(frozen=True, slots=True)
class Surroundings:
    """A node's environment, apart from its files. Tests and the simulation replace it.

    `monotonic` returns seconds and also runs while the process is stopped or the machine is suspended; leases need
    that.
    """

    transport: PeerTransport | None = None
    dispatcher: Dispatcher = field(default_factory=Dispatcher)
    """Whatever reads the node's sockets posts its messages in a block of this dispatcher."""
    random: Random = field(default_factory=_BufferedRandom)
    now: Callable[[], datetime] = _WALL_CLOCK
    monotonic: Callable[[], float] = _MONOTONIC_CLOCK
    sleep: Callable[[float], Awaitable[None]] = trio.sleep
    """Waits for this many seconds on the node's clock; used for Raft's ticks."""
    memory: ProcessMemory | None = None
    """Measures this process. None turns the memory limit off, for example for a node inside a user's program."""
    account: MemoryAccount | None = None
    """On a node with workers, lets this process use more than its equal part of the memory."""
    is_busy: Callable[[], bool] = lambda: False
    """Whether the event loop has not served the network for too long; see `actors.sql_session.scheduler`."""
    warnings: Callable[[datetime], tuple[str, ...]] = lambda _: ()
    """What needs an operator soon, as seen at this time; see `NodeStatus.warnings`."""
    run_blocking: RunBlocking = in_thread
    appender: DiskWorker | None = None
    """Replaces `run_blocking` for the appends to the raft log."""
    backup: BackupSettings | None = None
    """Where the continuous backup goes. Without it the node writes none, whatever ALTER SYSTEM has stored."""
    keyring: Keyring | None = None
    """Given if `mynode init` or `mynode join` has set the machine up."""
    measures: Measures = field(default_factory=Measures)
    secret: bytes = field(default_factory=lambda: os.urandom(32), repr=False)
    """Seals the tickets of roaming sessions. They can move only between nodes that have the same."""
