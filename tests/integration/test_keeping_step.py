"""Writes that arrive together go through each stage together, and still mean what they would mean one by one."""

import pytest

from mynode.actors.plumbing.short_waits import ShortWaits
from mynode.session.effects import KeepStep, Lock
from tests.support.crowd import crowd_on, watch_shortcut

short = pytest.fixture(watch_shortcut, autouse=True, name="short")

SESSIONS = range(5)


@pytest.fixture
def effects(monkeypatch):
    noted, begin = [], ShortWaits.begin

    def note(self, statement, effect):
        noted.append(type(effect))
        begin(self, statement, effect)

    monkeypatch.setattr(ShortWaits, "begin", note)
    return noted


async def in_transactions(crowd, effects):
    await crowd.open(len(SESSIONS))
    await crowd.other.execute("INSERT INTO t SELECT id, 0 FROM generate_series(0, 9) AS id")
    for sql in ("BEGIN", "SELECT 1"):
        await crowd.run([crowd.request(session, sql) for session in SESSIONS])
    effects.clear()


async def test_all_run_before_any_asks_for_locks_and_one_may_fail(effects, autojump_clock):
    async with crowd_on(3) as crowd:
        await in_transactions(crowd, effects)
        update = "UPDATE t SET n = 12 / id WHERE id = ? RETURNING n"
        answers = await crowd.run([crowd.request(session, update, session) for session in SESSIONS])
        assert answers == ["22012", [(12,)], [(6,)], [(4,)], [(3,)]]
        assert effects == [KeepStep] * (5 + 4 + 4) + [Lock] * 4
        await crowd.run([crowd.request(session, "COMMIT") for session in SESSIONS])
        assert await crowd.other.execute("SELECT sum(n) FROM t") == [(25,)]


async def test_writers_of_one_row_take_turns(effects, autojump_clock):
    async with crowd_on(3) as crowd:
        await in_transactions(crowd, effects)
        update = "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n"
        crowd.connection.submit([crowd.request(session, update) for session in SESSIONS])
        assert await crowd.answers(1) == [[(1,)]]
        for session in SESSIONS[:-1]:
            crowd.connection.submit([crowd.request(session, "COMMIT")])
            assert await crowd.answers(2) == [[], [(session + 2,)]]
        assert KeepStep in effects


async def test_workers_see_the_claims_of_those_before_them(effects, autojump_clock):
    async with crowd_on(3) as crowd:
        await in_transactions(crowd, effects)
        claim = "SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
        assert await crowd.run([crowd.request(session, claim) for session in SESSIONS]) == [[(n,)] for n in SESSIONS]
        assert effects.count(Lock) == len(SESSIONS)


async def test_a_single_write_has_no_stages(effects, autojump_clock):
    async with crowd_on(3) as crowd:
        await in_transactions(crowd, effects)
        assert await crowd.script(0, "UPDATE t SET n = 1 WHERE id = 1") == [[]]
        assert effects == [Lock]
