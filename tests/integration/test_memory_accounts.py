"""The processes of a node lend each other memory, in virtual time and with memory that is only counted."""

import pytest
import trio

from mynode.actors.sql_session.scheduler import Scheduler, Seat
from mynode.base.limits import MIB
from mynode.base.memory_accounts import MemoryAccount, MemoryAccounts
from mynode.base.memory_shares import MemoryShares
from tests.integration.test_scheduler import Machine

TOTAL = 2_048 * MIB
EQUAL_CACHES = MemoryShares.of(TOTAL // 4).caches


class Process(Machine):
    def __init__(self, accounts, number):
        super().__init__()
        self.account = MemoryAccount(accounts, number)
        self.turns = Scheduler(self.account.part_bytes, self, drop_caches=self.drop_caches, account=self.account)

    def tick(self):
        self.turns.make_room()
        self.account.note_cached(self.cached)

    async def keep_ticking(self):
        while True:
            self.tick()
            await trio.sleep(0.25)


@pytest.fixture
def processes(nursery):
    accounts = MemoryAccounts(TOTAL, 4)
    made = [Process(accounts, number) for number in range(4)]
    for each in made:
        nursery.start_soon(each.keep_ticking)
    return made


async def test_a_statement_gets_what_the_others_use_for_caches(autojump_clock, processes):
    first, *others = processes
    for each in others:
        each.cached = 300 * MIB
        each.tick()
    await first.run("large", 1_700 * MIB, step=MIB)
    await first.run("too large", 1_900 * MIB)
    assert first.ended == {"large done": 1, "too large failed": 1}
    assert [each.cached for each in others] == [0, 0, 0]


async def test_statements_of_all_processes_stay_within_the_limit(autojump_clock, processes):
    most = 0
    async with trio.open_nursery() as nursery:
        for each in processes:
            nursery.start_soon(each.run, "large", 1_000 * MIB)
        while nursery.child_tasks:
            most = max(most, sum(each.taken for each in processes))
            await trio.sleep(0.001)
    assert TOTAL * 0.9 < most <= TOTAL + 40 * MIB
    assert 0 < sum(each.ended["large done"] for each in processes) < 4


async def test_an_idle_transaction_gives_back_what_it_has_borrowed(autojump_clock, processes):
    def end():
        holder.taken -= 1_700 * MIB
        return True

    holder, other, *_ = processes
    seat = Seat(end)
    holder.taken += 1_700 * MIB
    seat.rest(1_700 * MIB)
    holder.turns.leave(seat)
    await trio.sleep(1)
    assert holder.taken > 1_700 * MIB
    await other.run("modest", 400 * MIB, step=MIB)
    assert other.ended == {"modest done": 1}
    assert holder.taken == 70 * MIB


@pytest.mark.parametrize("busy", [1, 2, 4])
async def test_caches_take_what_the_others_leave(autojump_clock, processes, busy):
    processes[0].cached = 3 * EQUAL_CACHES
    for _ in range(30):
        for each in processes[:busy]:
            each.tick()
            each.cached = each.account.cache_limit_bytes()
    fair = (4 - (4 - busy) / 4) * EQUAL_CACHES / busy
    assert [each.cached for each in processes[:busy]] == pytest.approx([fair] * busy, rel=0.01)
