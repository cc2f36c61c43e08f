"""Statements that take turns, in virtual time and with memory that is only counted."""

from __future__ import annotations

from collections import Counter
from random import Random

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.sql_session.scheduler import ANSWER_S, FEW_TURNS, PATIENCE_S, SMALL_BYTES, Scheduler, Seat
from mynode.base.errors import QueryMemoryError
from mynode.base.limits import MIB
from mynode.loop.watch import LoopWatch
from tests.support.examples import seeds

LIMIT = 1_000 * MIB
TURN_S = 0.002


class Machine:
    """Memory that statements take and give back, and a processor that one of them has at a time."""

    def __init__(self) -> None:
        self.taken = 70 * MIB
        self.most = 0
        self.untidy = self.cached = 0
        self.is_busy = False
        self.turns = Scheduler(LIMIT, self, lambda: self.is_busy, self.drop_caches)
        self.ended: Counter[str] = Counter()

    def taken_bytes(self) -> int:
        return self.taken + self.untidy + self.cached

    def drop_caches(self) -> bool:
        self.cached = max(0, self.cached - 300 * MIB)
        return self.cached > 0

    def tidy(self) -> None:
        self.untidy = 0

    async def run(self, name: str, needs: int, *, step: int = 5 * MIB, gives_up_s: float = 1e9) -> None:
        """A statement that comes to need so much memory, `step` more in each turn."""
        seat, held = Seat(), 0
        try:
            with trio.move_on_after(gives_up_s) as scope:
                if self.is_busy:
                    await self.turns.begin(seat)
                while held < needs:
                    held += step
                    self.taken += step
                    self.most = max(self.most, self.taken)
                    self.turns.check_invariants()
                    await self.turns.next(seat)
                    await trio.sleep(TURN_S)
            self.ended[f"{name} gave up" if scope.cancelled_caught else f"{name} done"] += 1
        except QueryMemoryError:
            self.ended[f"{name} failed"] += 1
        finally:
            self.taken -= held
            self.turns.leave(seat)


async def test_hungry_statements_share_the_memory_and_all_come_to_an_end(autojump_clock: MockClock) -> None:
    """Together they want ten times what there is: one after the other gets it."""
    machine = Machine()
    async with trio.open_nursery() as nursery:
        for _ in range(50):
            nursery.start_soon(machine.run, "hungry", 200 * MIB)
    assert machine.ended == {"hungry done": 50}
    assert machine.most < LIMIT
    assert machine.taken == 70 * MIB


async def test_who_waits_too_long_for_memory_fails(autojump_clock: MockClock) -> None:
    machine = Machine()
    machine.is_busy = True
    async with trio.open_nursery() as nursery:
        for _ in range(200):
            nursery.start_soon(machine.run, "hungry", 200 * MIB)
        with trio.fail_after(3 * PATIENCE_S):
            while sum(machine.ended.values()) < 200:  # noqa: ASYNC110
                await trio.sleep(0.1)
    assert machine.ended["hungry done"] > 20
    assert machine.ended["hungry failed"] > 50
    assert machine.most < LIMIT + 10 * MIB


async def test_small_statements_go_on_while_memory_is_short(autojump_clock: MockClock) -> None:
    machine = Machine()
    async with trio.open_nursery() as nursery:
        for _ in range(50):
            nursery.start_soon(machine.run, "hungry", 200 * MIB)
        await trio.sleep(0.2)
        for _ in range(20):
            began = trio.current_time()
            await machine.run("small", SMALL_BYTES // 2, step=SMALL_BYTES // 8)
            assert trio.current_time() - began < 100 * TURN_S
    assert machine.ended == {"hungry done": 50, "small done": 20}


async def test_one_that_wants_everything_fails_alone(autojump_clock: MockClock) -> None:
    machine = Machine()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(machine.run, "glutton", 20 * LIMIT)
        for _ in range(5):
            nursery.start_soon(machine.run, "modest", 50 * MIB)
    assert machine.ended == {"glutton failed": 1, "modest done": 5}
    assert machine.most < LIMIT + 10 * MIB


@pytest.mark.parametrize("seed", seeds(1, soak=8))
async def test_nobody_waits_for_ever(seed: int, autojump_clock: MockClock) -> None:
    """Statements of all sizes come, go, are cancelled, and wait for other things in between."""
    random, machine = Random(seed), Machine()

    async def come_and_go() -> None:
        for _ in range(3):
            await trio.sleep(random.uniform(0, 0.5))
            needs, step = random.choice([1, 100, 200]) * MIB, random.choice([MIB // 4, 5 * MIB, 20 * MIB])
            await machine.run("any", needs, step=step, gives_up_s=random.choice([0.05, 0.5, 1e9]))

    with trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            for _ in range(30):
                nursery.start_soon(come_and_go)
    assert sum(machine.ended.values()) == 90
    assert machine.most < LIMIT + 50 * MIB
    machine.turns.check_invariants()


async def test_between_two_turns_others_run(autojump_clock: MockClock) -> None:
    """However many long statements there are, a task that is ready waits for one of them at most."""
    turns, order = Scheduler(), []

    async def long(number: int) -> None:
        seat = Seat()
        for _ in range(10):
            order.append(number)
            await turns.next(seat)
        turns.leave(seat)

    async def heartbeat() -> None:
        while True:
            order.append(0)
            await trio.lowlevel.checkpoint()

    async with trio.open_nursery() as others:
        others.start_soon(heartbeat)
        async with trio.open_nursery() as nursery:
            for number in range(1, 11):
                nursery.start_soon(long, number)
        others.cancel_scope.cancel()
    assert sorted(set(order)) == list(range(11))
    later = order[20:]  # At first all ten began at once.
    assert all(0 in later[place : place + 2] for place in range(len(later) - 1))


async def test_statements_that_begin_take_turns_when_the_loop_is_busy(autojump_clock: MockClock) -> None:
    turns, begun = Scheduler(), []

    async def begin(number: int) -> None:
        seat = Seat()
        await turns.begin(seat)
        begun.append(number)
        turns.leave(seat)

    seat = Seat()
    await turns.next(seat)
    async with trio.open_nursery() as nursery:
        for number in range(3):
            nursery.start_soon(begin, number)
        await trio.testing.wait_all_tasks_blocked()
        assert begun == [], "another one works"
        await turns.next(seat)
        turns.leave(seat)
    assert sorted(begun) == [0, 1, 2]
    turns.check_invariants()


async def turn_times(turns: Scheduler, seconds: float) -> list[float]:
    """When a statement got its turns."""
    seat, times = Seat(), []
    with trio.move_on_after(seconds):
        while True:
            times.append(trio.current_time())
            await trio.sleep(TURN_S)
            await turns.next(seat)
    turns.leave(seat)
    return times


@pytest.mark.parametrize(("interval_s", "share"), [(0.0005, 0.36), (0.05, 1)])
async def test_a_long_statement_rests_while_there_is_short_work(interval_s, share, autojump_clock: MockClock) -> None:
    turns = Scheduler()

    async def work() -> None:
        while True:
            await trio.sleep(interval_s)
            turns.note_short_work(trio.current_time(), is_unfinished=False)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(work)
        times = await turn_times(turns, 1)
        nursery.cancel_scope.cancel()
    assert len(times) * TURN_S == pytest.approx(share, abs=0.02)
    assert times[FEW_TURNS] == pytest.approx(FEW_TURNS * TURN_S), "it is not long before that"


async def test_short_work_that_is_stuck_does_not_slow_a_long_statement(autojump_clock: MockClock) -> None:
    turns = Scheduler()
    turns.note_short_work(0.1, is_unfinished=True)
    times = await turn_times(turns, 1)
    assert sum(time < 0.1 for time in times) * TURN_S < 0.05
    assert sum(time > 0.1 + ANSWER_S for time in times) * TURN_S == pytest.approx(0.9 - ANSWER_S, abs=0.005)


async def test_a_long_statement_does_not_rest_while_memory_is_short(autojump_clock: MockClock) -> None:
    machine = Machine()
    machine.taken = LIMIT - MIB
    machine.turns.note_short_work(1, is_unfinished=True)
    assert len(await turn_times(machine.turns, 1)) * TURN_S == pytest.approx(1, abs=0.01)


async def test_the_watch_knows_when_the_loop_last_looked_at_the_network(monkeypatch: pytest.MonkeyPatch) -> None:
    now = 5.0
    monkeypatch.setattr("mynode.loop.watch.perf_counter", lambda: now)
    watch = LoopWatch()
    assert not watch.is_busy()
    now = 5.02
    assert watch.is_busy()
    watch.after_io_wait(0)
    assert not watch.is_busy()


@pytest.mark.parametrize(("needs", "step", "left"), [(500, 5, 300), (500, 100, 0), (700, 5, 0)])
async def test_the_caches_give_way_to_long_values_and_before_a_failure(autojump_clock, needs, step, left) -> None:
    machine = Machine()
    machine.cached = 300 * MIB
    await machine.run("one", needs * MIB, step=step * MIB)
    assert machine.cached == left * MIB
    assert machine.most >= needs * MIB


async def test_no_statement_fails_while_large_caches_give_way_in_steps(autojump_clock) -> None:
    machine = Machine()
    machine.cached = 800 * MIB
    await machine.run("one", 800 * MIB)
    assert machine.cached == 0
    assert machine.most >= 800 * MIB
