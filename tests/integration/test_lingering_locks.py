"""A lock can outlast its transaction's commit. Whoever sees that commit must not find the row busy."""

from random import Random

import pytest
import trio

from mynode.actors.rpc_front.batcher import BatcherActor
from mynode.actors.rpc_front.lock_service import TICK_S
from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.tools.verification.simulation.in_process import LATENCY_S
from mynode.transactions.lock_manager import LockManager
from tests.support.crowd import crowd_on, watch_batches
from tests.support.examples import IS_SOAK
from tests.support.waiting import User, users

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)", "INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)"


@pytest.fixture
def doubting_leader(monkeypatch):
    """Every batch is in doubt, and the leader's lock manager learns its outcome later than everybody else."""
    decide, seen_at = LockManager._decide, {}

    def lagging(manager, applied):
        if trio.current_time() > seen_at.setdefault(applied.version, trio.current_time()) + 8 * LATENCY_S:
            decide(manager, applied)

    monkeypatch.setattr(LockManager, "_decide", lagging)
    monkeypatch.setattr("mynode.transactions.gate.Unapplied.may_overtake", lambda *_: True)


async def race(writer, reader, query, begin="BEGIN"):
    """Commit a change of row 2 again and again. The answers to the query whenever the reader has just seen it."""
    answers = []

    async def commit(delay):
        await trio.sleep(delay)
        assert await writer("COMMIT") == []

    for n in range(30):
        await trio.sleep(1 if IS_SOAK else TICK_S)
        assert await writer("BEGIN", "SELECT id FROM t WHERE id = 2 FOR UPDATE NOWAIT") == [2]
        await writer(f"UPDATE t SET n = {n} WHERE id = 2")
        await reader(begin)
        async with trio.open_nursery() as racing:
            racing.start_soon(commit, n * LATENCY_S / 4)
            await trio.sleep(5 * LATENCY_S)
            if await reader("SELECT n FROM t WHERE id = 2") == [n]:
                answers.append(await reader(query))
        await reader("ROLLBACK")
    assert answers
    return answers


@pytest.mark.parametrize("clause", ["WHERE id = 2 FOR UPDATE NOWAIT", "WHERE id < 3 FOR UPDATE SKIP LOCKED"])
async def test_while_the_leader_doubts_a_batch(nursery, autojump_clock, doubting_leader, clause):
    async with users(nursery, *TABLE, level="serializable") as (_, (holder, writer, reader)):
        await holder("BEGIN", "SELECT FROM t WHERE id = 1 FOR UPDATE")
        answers = await race(writer, reader, f"SELECT id FROM t {clause}")
        assert answers == [[2]] * len(answers)


async def test_when_the_leader_reports_another_busy_row(nursery, autojump_clock, doubting_leader):
    async with users(nursery, *TABLE, level="serializable") as (_, (holder, writer, reader)):
        await holder("BEGIN", "SELECT FROM t WHERE id = 1 FOR UPDATE")
        answers = await race(writer, reader, "SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED")
        assert answers == [[2]] * len(answers)


async def test_for_a_statement_in_a_batch(nursery, autojump_clock, doubting_leader):
    take = "UPDATE t SET n = n WHERE id = (SELECT id FROM t WHERE id = 2 FOR UPDATE SKIP LOCKED) RETURNING id"
    async with users(nursery, *TABLE, level="serializable") as (_, (reader, writer, _)):
        answers = await race(writer, reader, take, begin="SELECT")
        assert answers == [[2]] * len(answers)


async def test_on_the_node_of_a_writer_that_has_no_answer_yet(nursery, autojump_clock, monkeypatch):
    take = "SELECT id FROM t WHERE id = 2 FOR UPDATE SKIP LOCKED"
    async with (
        users(nursery, *TABLE, level="serializable") as (cluster, (_, writer, _)),
        open_client(cluster.transports(), ClientOptions(), random=Random(2)) as client,
    ):
        reader = User(client.session(node=writer.node - 1), writer.node, nursery)
        for n in 1, 2, 3:  # Once its statements have plans, the COMMIT joins a batch.
            assert await writer("BEGIN", take, f"UPDATE t SET n = {n} WHERE id = 2", "COMMIT") == []
        assert await writer("BEGIN", take, "UPDATE t SET n = 0 WHERE id = 2") == []
        with monkeypatch.context() as patch:
            patch.setattr(BatcherActor, "_send_answers", lambda _: None)
            committing = writer.begins("COMMIT")
            await committing.goes_on(10 * LATENCY_S)
            assert await reader("BEGIN", "SELECT n FROM t WHERE id = 2") == [0]
            assert await reader(take) == [2]
        assert await committing.result(60) == []


@pytest.mark.parametrize("clause", ["SKIP LOCKED", "NOWAIT"])
async def test_after_a_failover(nursery, autojump_clock, clause):
    async with users(nursery, *TABLE, level="serializable") as (cluster, (leader, writer, reader)):
        await writer("BEGIN", "SELECT FROM t WHERE id = 2 FOR UPDATE", "UPDATE t SET n = 0 WHERE id = 2")
        committing = writer.begins("COMMIT")
        await trio.sleep(2.5 * LATENCY_S)
        cluster.network.partition([writer.node], [leader.node, reader.node])
        await committing.goes_on(0.1)
        assert await reader("BEGIN", "SELECT n FROM t WHERE id = 2") == [0]
        await cluster.kill(leader.node)
        locking = await reader.waits(f"SELECT id FROM t WHERE id = 2 FOR UPDATE {clause}")
        cluster.network.heal()  # The writer's node declares its locks before it learns of its commit.
        assert await locking.result(10) == [2]
        assert await committing.result(10) == []


async def test_a_restart_does_not_skip_a_row_whose_writer_has_committed_meanwhile(nursery, autojump_clock):
    async with users(nursery, *TABLE, level="serializable") as (_, (holder, writer, reader)):
        await holder("BEGIN", "SELECT FROM t WHERE id = 1 FOR UPDATE")
        await writer("BEGIN", "SELECT FROM t WHERE id = 2 FOR UPDATE", "INSERT INTO t VALUES (4, 40)")
        free = "SELECT id FROM t WHERE id <> 2 FOR UPDATE SKIP LOCKED"
        slowly = f"SELECT id FROM ({free}) AS f UNION ALL SELECT 0 FROM pg_sleep(0.4)"
        waiting = await reader.waits("BEGIN", slowly)  # Its first run has learned that rows 1, 2 and 4 are busy.
        assert await writer("COMMIT") == []
        assert await waiting.result(within_s=2) == [3, 4, 0]


async def test_behind_a_commit_in_the_same_batch(monkeypatch, autojump_clock):
    watch_batches(monkeypatch)
    async with crowd_on(3) as crowd:
        await crowd.script(
            0, "INSERT INTO t VALUES (1, 0); CREATE TABLE u (a BIGINT, b BIGINT); CREATE TABLE flag (id INT)"
        )
        free = "SELECT n FROM t WHERE id = 1 FOR UPDATE SKIP LOCKED"
        sql = f"INSERT INTO u VALUES ((SELECT count(*) FROM flag), ({free})) RETURNING a, b"
        await crowd.script(1, sql)
        await crowd.script(0, "BEGIN; UPDATE t SET n = 1 WHERE id = 1; INSERT INTO flag VALUES (1)")
        answers = await crowd.run([crowd.request(0, "COMMIT"), crowd.request(1, sql)])
        assert answers[1] == [(1, 1)]
