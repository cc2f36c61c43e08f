"""A batch that writes nothing needs no entry, but its answers are as current as those of a query. In virtual time."""

from __future__ import annotations

import dataclasses

import pytest
import trio
from msgspec.structs import replace

from mynode.actors.rpc_front.batcher import BatcherActor
from mynode.actors.state_machine.state_access import StateAccess
from mynode.session.batch import Batch
from mynode.session.batch_messages import Blocked
from tests.support.crowd import INSERT, crowd_on, watch_batches

short = pytest.fixture(watch_batches, autouse=True, name="short")
TAKE = "DELETE FROM t WHERE id = 7 RETURNING id"


@pytest.mark.parametrize(
    "sql",
    [
        TAKE,
        "UPDATE t SET n = 1 WHERE id = (SELECT id FROM t WHERE n > 0 LIMIT 1 FOR UPDATE SKIP LOCKED)",
        "INSERT INTO t VALUES (1, 0) ON CONFLICT DO NOTHING",
    ],
)
async def test_writes_that_change_nothing_are_short_and_leave_no_entry(sql, short, monkeypatch, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.other.execute(INSERT, 1)
        monkeypatch.delattr(Batch, "command")
        assert await crowd.both(sql) == [[], []]
        assert short.count(sql) == 2


async def test_a_leader_without_a_majority_gives_no_answer(autojump_clock):
    async with crowd_on(3) as crowd:
        leader = await crowd.cluster.leader()
        crowd.cluster.network.partition([leader], sorted(crowd.cluster.nodes.keys() - {leader}))
        with trio.move_on_after(0.2) as waiting:
            await crowd.other.execute(TAKE)
        assert waiting.cancelled_caught


async def test_it_runs_again_if_the_fresh_view_differs(monkeypatch, autojump_clock):
    async with crowd_on(3) as crowd:
        held = []
        with monkeypatch.context() as patch:
            patch.setattr(StateAccess, "ask_fresh_view", lambda *arguments: held.append(arguments))
            crowd.connection.submit([crowd.request(0, TAKE)])
            await trio.sleep(0.1)
        await crowd.other.execute(INSERT, 7)
        StateAccess.ask_fresh_view(*held.pop())
        assert await crowd.answers(1) == [[(7,)]]


async def test_a_copy_of_a_statement_gets_its_outcome(autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.other.execute(INSERT, 7)
        request = crowd.request(0, TAKE)
        assert await crowd.run([request]) == [[(7,)]]
        crowd.other.connection.submit([request])
        assert [list(reply.rows) for reply in await crowd.other.connection.replies()] == [[(7,)]]


async def test_the_locks_for_which_it_has_waited_are_released_at_once(short, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(1, "INSERT INTO t VALUES (7, 0); BEGIN; DELETE FROM t WHERE id = 7")
        crowd.connection.submit([crowd.request(0, TAKE)])
        await trio.sleep(0.1)
        crowd.connection.submit([crowd.request(1, "COMMIT")])
        assert await crowd.answers(2) == [[], []]
        assert TAKE in short
        await trio.sleep(0.02)
        assert await crowd.other.execute("SELECT count(*) FROM pg_locks WHERE mode LIKE '%Exclusive%'") == [(0,)]


@pytest.fixture
def in_doubt(monkeypatch):
    """Every blocked statement is told that an earlier entry with it may still be applied."""
    answer = BatcherActor._answer

    def doubting(self, task, given):
        answer(self, task, replace(given, is_unsure=True) if isinstance(given, Blocked) else given)

    monkeypatch.setattr(BatcherActor, "_answer", doubting)


async def test_a_statement_whose_earlier_entry_may_still_come_gets_an_outcome(in_doubt, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(1, "INSERT INTO t VALUES (7, 0); BEGIN; DELETE FROM t WHERE id = 7")
        crowd.connection.submit([request := crowd.request(0, TAKE)])
        await trio.sleep(0.1)
        crowd.connection.submit([crowd.request(1, "COMMIT")])
        assert await crowd.answers(2) == [[], []]
        await crowd.other.execute(INSERT, 7)
        assert await crowd.run([dataclasses.replace(request, is_retry=True)]) == [[]]


async def test_a_statement_in_doubt_keeps_its_place_in_the_queue_for_a_lock(in_doubt, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(1, "INSERT INTO t VALUES (7, 0); BEGIN; UPDATE t SET n = 1 WHERE id = 7")
        await crowd.script(2, "BEGIN")
        for session, sql in ((0, TAKE), (2, TAKE), (1, "COMMIT")):
            crowd.connection.submit([crowd.request(session, sql)])
            await trio.sleep(0.1)
        assert await crowd.answers(3) == [[(7,)], [], []]
