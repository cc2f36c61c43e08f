"""The first statements of transactions share a fresh view while their node is busy with others."""

import pytest
import trio

from mynode.actors.plumbing.short_waits import MOST_OVERTAKING, ShortWaits
from tests.support.crowd import COUNT, INSERT, crowd_on, watch_shortcut

short = pytest.fixture(watch_shortcut, autouse=True, name="short")

BUSY_CLIENTS = 4


@pytest.fixture
def turns(monkeypatch):
    """Each turn of a front seems to answer other clients. Notes how many statements still wait to ask for a view."""
    waiting, flush = [], ShortWaits.flush

    def busy_flush(self, _answered):
        flush(self, BUSY_CLIENTS)
        waiting.extend(filter(None, [len(self._readers)]))

    monkeypatch.setattr(ShortWaits, "flush", busy_flush)
    return waiting


async def test_a_later_one_joins_and_the_wait_ends(turns, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.both("BEGIN")
        await crowd.other.execute(INSERT, 1)
        turns.clear()  # Each session has asked for a view to enter its database.
        crowd.connection.submit([crowd.request(0, COUNT)])
        for _ in range(10):
            await trio.lowlevel.checkpoint()
        crowd.connection.submit([crowd.request(1, COUNT)])
        assert await crowd.answers(2) == [[(1,)]] * 2
        assert (turns[0], turns[-1], len(turns)) == (1, 2, MOST_OVERTAKING // BUSY_CLIENTS)


async def test_a_query_outside_a_transaction_does_not_wait(turns, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.both(COUNT)
        turns.clear()
        assert await crowd.both(COUNT) == [[(0,)]] * 2
        assert turns == []


async def test_a_majority_does_not_wait(turns, autojump_clock):
    async with crowd_on(3) as crowd:
        sessions = range(BUSY_CLIENTS + 1)
        await crowd.run([crowd.request(session, "BEGIN") for session in sessions])
        turns.clear()
        assert await crowd.run([crowd.request(session, COUNT) for session in sessions]) == [[(0,)]] * len(sessions)
        assert turns == []
