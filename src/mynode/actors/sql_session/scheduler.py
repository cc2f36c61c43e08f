"""Schedules long statements, so that they neither block the node's event loop nor exceed its memory.

A statement that computes for more than a few milliseconds pauses (`base.pausing`) and waits here for its next turn.
Only one statement has a turn at a time, and the event loop serves the network between two turns. So even a thousand
long statements delay no heartbeat.

A short statement needs many rounds of the event loop, and waits for its client, its peers and the disk's thread. If a
turn began at each of these points, one long statement would leave the short ones a seventh of their rate. So while
there is short work, the long statements rest after each turn, and get about a third of the time. They do not rest if
memory is short, because others then wait for their end.

The order also depends on memory. The node measures the memory of its whole process instead of counting allocations, so
this includes everything a statement can fill memory with. Growth since the last turn is attributed to the statement
that has just paused.

| memory of the process          | small statements | statements that took more than `SMALL_BYTES`          |
|--------------------------------|------------------|-------------------------------------------------------|
| below the limit minus reserve  | run in turn      | run in turn                                           |
| below the limit                | run in turn      | only the largest runs; the others wait                |
| above the limit                | run in turn      | the largest fails, one after another until this helps |

The caches give way before any statement fails. They do so early if the process leaps by the size of a long value,
because a statement copies such a value several times before anybody can step in.

A transaction between two statements holds memory without taking turns, and so does a statement whose client does not
read its result. If the memory is used up and one of these holds more than any waiting statement, it is ended instead.

The reserve is as large as a single statement may become (`limits.MAX_QUERY_BYTES`). So the largest statement can finish
within the reserve and free its memory for the next one, and they never block each other forever.

For example, 100 statements sort 200 MB each, on a node with 2 GB. They share the first 1.75 GB, 17 MB each. Then one
continues alone and finishes, and the others follow one by one. A statement that waits for `PATIENCE_S` fails with
53200.
"""

from __future__ import annotations

import gc
from collections import deque
from collections.abc import Callable
from math import inf
from sys import maxsize
from typing import Final

import trio

from mynode.base.errors import QueryMemoryError
from mynode.base.invariant import invariant
from mynode.base.limits import KIB, MAX_QUERY_BYTES, MIB
from mynode.base.memory_accounts import MemoryAccount
from mynode.base.process.memory import ProcessMemory

SMALL_BYTES: Final = 256 * KIB
"""The reserve has room for a thousand statements of this size."""
PATIENCE_S: Final = 5.0
TIDY_INTERVAL_S: Final = 10.0
LEAP_BYTES: Final = 16 * MIB
LEAPS_AHEAD: Final = 3
"""After growing by this much in one turn, the process needs room to do that again so many times."""
FEW_TURNS: Final = 3
"""A statement that has had more is long."""
COLLECTION_TURNS: Final = 64
"""Python collects young objects when there are more objects than before. A scan that replaces the content of a cache
frees as many as it creates, so the next collection would visit the whole cache. Statements collect after so many turns.
"""
LOOKS: Final = 3
"""How often the event loop serves the network between two turns."""
RESTS: Final = 4
"""After a turn, a long statement waits for further short ones at most so many times: about two turns in all."""
NEXT_STATEMENT_S: Final = 0.0009
"""How soon a busy client sends its next statement. The event loop rounds its waits up to milliseconds."""
ANSWER_S: Final = 0.01
"""How soon a short statement gets its fresh view or its commit, unless something is wrong."""


class Seat:
    """A statement that takes turns, or a session that holds memory between two statements.

    Attributes:
        end: ends the statement or transaction while it waits for its client. Returns False if it is not waiting; then
            it will soon come for its next turn.
        turns: how many turns the statement has had.
        grown_bytes: the memory attributed to the statement or, between two statements, held by the session.
        called: set when its turn begins; None if it never waited.
        short_since_s: since when it has been passed over for lack of memory; None after a turn.
        must_fail: at its next turn, the statement fails in order to free its memory.
    """

    __slots__ = ("called", "end", "grown_bytes", "must_fail", "short_since_s", "turns")

    def __init__(self, end: Callable[[], bool] = lambda: False) -> None:
        self.end = end
        self.turns = 0
        self.grown_bytes = 0
        self.called: trio.Event | None = None
        self.short_since_s: float | None = None
        self.must_fail = False

    def rest(self, held_bytes: int) -> None:
        """The statement has ended, and its session holds this much memory."""
        self.turns, self.grown_bytes, self.must_fail = 0, held_bytes, False


class Scheduler:
    """Gives turns to the statements of one node.

    Args:
        limit_bytes: how much memory the process may use.
        memory: measures the process; None if that is not possible, and then there is no limit.
        is_busy: whether new statements must wait for a turn.
        drop_caches: frees what can be read again, and returns whether another call can free more.
        account: on a node with workers, it replaces `limit_bytes`.

    Invariants: while any statement waits, another one has the turn. `_away` holds the seats that use a lot of memory
    and wait for something other than a turn.
    """

    def __init__(
        self,
        limit_bytes: int = maxsize,
        memory: ProcessMemory | None = None,
        is_busy: Callable[[], bool] = lambda: False,
        drop_caches: Callable[[], bool] = lambda: False,
        account: MemoryAccount | None = None,
    ) -> None:
        self.is_busy = is_busy
        self._drop_caches, self._account = drop_caches, account
        self._limit_bytes = limit_bytes
        self._short_bytes = limit_bytes - min(MAX_QUERY_BYTES, limit_bytes // 4)
        self._memory = memory
        self._taken_bytes = 0
        self._tidied_s = -inf
        self._level_bytes = 0
        """The memory of the process when a seat in `_away` was last ended. Python may keep freed memory for later use,
        so another seat is ended only if the process grows beyond this level."""
        self._turn: Seat | None = None
        self._few: deque[Seat] = deque()
        """Waiting statements that have had at most `FEW_TURNS` turns. The others are in `_many`."""
        self._many: deque[Seat] = deque()
        self._calls = 0
        self._short_work_until_s = -inf
        self._away: set[Seat] = set()
        self._ending: Seat | None = None
        """The seat from `_away` that is being ended, until its memory is free."""

    async def begin(self, seat: Seat) -> None:
        """Wait until a new statement may begin. Only needed if `is_busy`."""
        await self._wait(seat)

    async def next(self, seat: Seat) -> None:
        """End the statement's turn, let other tasks run, and return when its next turn begins.

        Raises:
            QueryMemoryError: the node has no memory left for it.
        """
        before_bytes = self._taken_bytes
        self._look()
        seat.grown_bytes = max(0, seat.grown_bytes + self._taken_bytes - before_bytes)
        seat.turns += 1
        if not seat.turns % COLLECTION_TURNS and gc.isenabled():
            gc.collect(0)
        self._away.discard(seat)
        if self._turn in (None, seat) and self._taken_bytes < self._short_bytes and not (self._few or self._many):
            self._turn = seat
        else:
            await self._wait(seat)
        if seat.must_fail:
            seat.must_fail = False  # It pauses again while it frees its memory.
            raise self.used_up()
        for _ in range(LOOKS):
            await trio.lowlevel.checkpoint()
            if self.is_busy():
                break
        for _ in range(RESTS if seat.turns > FEW_TURNS and self._taken_bytes < self._short_bytes else 0):
            if trio.current_time() >= self._short_work_until_s:
                break
            await trio.sleep(NEXT_STATEMENT_S)

    def note_short_work(self, now_s: float, is_unfinished: bool) -> None:
        """Short statements have just run. If `is_unfinished`, some of them wait for Raft."""
        self._short_work_until_s = now_s + (ANSWER_S if is_unfinished else NEXT_STATEMENT_S)

    def leave(self, seat: Seat) -> None:
        """The statement has ended, or begins to wait for something other than a turn."""
        if self._ending is seat:
            self._ending = None
        if seat.grown_bytes > SMALL_BYTES:
            self._away.add(seat)
        else:
            self._away.discard(seat)
        if self._turn is seat or seat in self._away:
            self._look()
            if self._is_used_up:
                self._end_one_away(0)
        if self._turn is seat:
            self._call_next()

    def make_room(self) -> None:
        """Free memory if the node has none left. Another process can use it up while this one runs no statement."""
        self._look()
        if self._is_used_up and self._turn is None:
            self._end_one_away(0)

    def used_up(self) -> QueryMemoryError:
        """The error for statements and transactions that end for lack of memory."""
        total_bytes = self._limit_bytes if self._account is None else self._account.total_bytes
        return QueryMemoryError(
            f"the node has used up its memory of {total_bytes // MIB:,} MiB",
            hint="Try again later, or use less memory at a time: in a statement, a transaction, or a result that is "
            "read slowly. The setting `max_memory` of the node is the limit.",
        )

    def _end_one_away(self, at_least_bytes: int) -> bool:
        """End the largest seat in `_away`, one at a time. Returns False if none holds at least this much."""
        if self._ending is not None:
            return True
        self._level_bytes = self._taken_bytes
        for seat in sorted(self._away, key=_size, reverse=True):
            if seat.grown_bytes < at_least_bytes:
                return False
            if seat.end():
                self._ending = seat
                return True
        return False

    @property
    def _is_used_up(self) -> bool:
        return self._taken_bytes >= self._limit_bytes and self._taken_bytes > self._level_bytes

    def _look(self) -> None:
        """Measure the process. If the memory seems to be used up, first return all spare memory to the system."""
        if self._memory is None:
            return
        before_bytes = self._taken_bytes
        free_bytes = self._measure(self._memory)
        leap_bytes = self._taken_bytes - before_bytes if before_bytes else 0
        needed_bytes = LEAPS_AHEAD * leap_bytes if leap_bytes >= LEAP_BYTES else 0
        if needed_bytes >= free_bytes and trio.current_time() - self._tidied_s > TIDY_INTERVAL_S:
            has_more = self._drop_caches()
            self._memory.tidy()
            self._measure(self._memory)
            if has_more:
                self._level_bytes = self._taken_bytes
            else:
                self._tidied_s, self._level_bytes = trio.current_time(), 0
        if self._taken_bytes < self._limit_bytes:
            self._level_bytes = 0

    def _measure(self, memory: ProcessMemory) -> int:
        """Update the size of this process and, with workers, its limits. Returns how much memory the node has left."""
        self._taken_bytes = memory.taken_bytes()
        if (account := self._account) is None:
            return self._limit_bytes - self._taken_bytes
        self._limit_bytes = account.limit_bytes(self._taken_bytes)
        self._short_bytes = self._limit_bytes - min(account.processes * MAX_QUERY_BYTES, self._limit_bytes // 4)
        return account.free_bytes()

    async def _wait(self, seat: Seat) -> None:
        queue = self._few if seat.turns <= FEW_TURNS else self._many
        seat.called = trio.Event()
        queue.append(seat)
        if self._turn in (None, seat):
            self._call_next()
        try:
            await seat.called.wait()
        except trio.Cancelled:
            if seat in queue:
                queue.remove(seat)
            raise

    def _call_next(self) -> None:
        """Give the turn to the next statement, alternating between `_few` and `_many` so that short ones end soon."""
        queues = [queue for queue in (self._few, self._many) if queue]
        if not queues:
            self._turn = None
            return
        self._calls += 1
        queue = queues[self._calls % len(queues)]
        self._turn = seat = queue[0] if self._taken_bytes < self._short_bytes else self._choose([*queue, *self._few])
        (self._few if seat in self._few else self._many).remove(seat)
        seat.short_since_s = None
        if seat.called is not None:
            seat.called.set()

    def _choose(self, waiting: list[Seat]) -> Seat:
        """Choose the next statement when memory is short, by the table above."""
        most = max((*self._few, *self._many), key=_size)
        if self._is_used_up and not self._end_one_away(most.grown_bytes):
            most.must_fail = most.grown_bytes > SMALL_BYTES
            return most
        now_s = trio.current_time()
        for seat in waiting:
            if seat is most or seat.grown_bytes <= SMALL_BYTES:
                return seat
            seat.short_since_s = seat.short_since_s or now_s
            if now_s - seat.short_since_s > PATIENCE_S:
                seat.must_fail = True
                return seat
        return most

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        waiting = [*self._few, *self._many]
        invariant(self._turn is not None or not waiting, "while statements wait, one has the turn")
        invariant(self._turn not in waiting, "the statement that has the turn does not wait")


def _size(seat: Seat) -> int:
    return seat.grown_bytes
