"""Locks while answers, links or leaders are lost. A write that has committed must not wait for its successors."""

from random import Random

import pytest
import trio

from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.raft.replication import Leadership
from mynode.tools.verification.simulation.in_process import LATENCY_S, InProcessCluster, SqlClient
from tests.support.waiting import User, users

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)", "INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)"
CHANGE = "UPDATE t SET n = n + 1 WHERE id = {}"
TAKE = "UPDATE t SET n = n + 1 WHERE id = (SELECT id FROM t WHERE id = 2 FOR UPDATE{}) RETURNING n"


def slow_disks(cluster, seconds):
    for clock in cluster.clocks.values():
        clock.disk_delay_s = seconds


async def test_committed_statement_whose_answer_was_lost(nursery, autojump_clock):
    async with users(nursery, *TABLE, level="serializable") as (cluster, (leader, writer, reader)):
        for n in 21, 22, 23:
            assert await writer(TAKE.format("")) == [n]
        await trio.sleep(1)
        writing = writer.begins(TAKE.format(""))
        await trio.sleep(2.5 * LATENCY_S)
        cluster.network.partition([writer.node], [leader.node, reader.node])
        await writing.goes_on(0.1)
        assert await reader("BEGIN", "SELECT n FROM t WHERE id = 2 FOR UPDATE") == [24]
        cluster.nodes[writer.node].hung_up(leader.node)  # The connection breaks, and comes back.
        await trio.sleep(0.05)
        cluster.network.heal()
        assert await writing.result(60) == [24]


@pytest.mark.parametrize("clause", ["", " NOWAIT"])
async def test_retry_of_a_committed_statement(nursery, autojump_clock, clause):
    async with users(nursery, *TABLE, level="serializable") as (cluster, (leader, writer, reader)):
        await trio.sleep(1)
        first = SqlClient(cluster.nodes[leader.node])
        cluster.network.cut = {(leader.node, writer.node)}  # This node lags for a moment.
        assert await first.execute(TAKE.format(clause)) == [(21,)]
        assert await reader("BEGIN", "SELECT n FROM t WHERE id = 2 FOR UPDATE") == [21]
        again = SqlClient(cluster.nodes[writer.node], session_id=first.session_id, sequence=first.sequence)

        async def heal():
            await trio.sleep(0.05)
            cluster.network.heal()

        nursery.start_soon(heal)
        assert await again.retry(TAKE.format(clause), timeout_s=30) == [(21,)]


async def test_commit_in_the_log_whose_answer_was_lost(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (cluster, (leader, writer, reader)):
        for _ in range(3):
            await writer("BEGIN", "UPDATE t SET n = n + 1 WHERE id = 2", "COMMIT")
        await writer("BEGIN", "UPDATE t SET n = 0 WHERE id = 2")
        locking = await reader.waits("BEGIN", "SELECT n FROM t WHERE id = 2 FOR UPDATE")
        slow_disks(cluster, 0.03)
        committing = writer.begins("COMMIT")
        await trio.sleep(5 * LATENCY_S)
        cluster.nodes[writer.node].hung_up(leader.node)
        assert await locking.result(5) == [0]  # It has committed.
        assert await committing.result(60) == []


@pytest.mark.parametrize("sql", ["UPDATE t SET n = n + 1 WHERE id = 2 RETURNING n", TAKE.format("")])
async def test_retry_while_the_first_entry_is_not_yet_committed(nursery, autojump_clock, sql):
    async with users(nursery, *TABLE, level="serializable") as (cluster, (leader, writer, reader)):
        await trio.sleep(1)
        first = SqlClient(cluster.nodes[writer.node])
        slow_disks(cluster, 0.03)
        with trio.move_on_after(6 * LATENCY_S):
            await first.execute(sql)
        locking = reader.begins("BEGIN", "SELECT n FROM t WHERE id = 2 FOR UPDATE")
        await trio.sleep(12 * LATENCY_S)
        again = SqlClient(cluster.nodes[leader.node], session_id=first.session_id, sequence=first.sequence)
        try:
            assert await again.retry(sql, timeout_s=30) == [(21,)]
        finally:
            assert await locking.result() == [21]


@pytest.mark.parametrize("disk_s", [0.002, 0.02])
async def test_first_batch_of_a_new_leader_keeps_its_locks(nursery, autojump_clock, disk_s):
    async with (
        users(nursery, *TABLE) as (cluster, (leader, holder, waiter)),
        open_client(cluster.transports(), ClientOptions(), random=Random(2)) as client,
    ):
        other = User(client.session(node=holder.node - 1), holder.node, nursery)
        dying = SqlClient(cluster.nodes[leader.node])
        for _ in range(3):
            await other(CHANGE.format(3))
            await dying.execute(CHANGE.format(3))
            await holder("BEGIN", CHANGE.format(1), "COMMIT")
        await holder("BEGIN", CHANGE.format(1))
        waiting = await waiter.waits("BEGIN", CHANGE.format(1), "COMMIT")
        slow_disks(cluster, disk_s)

        async def last_write():
            with trio.move_on_after(2 * LATENCY_S):
                await dying.execute(CHANGE.format(3))

        await last_write()  # The followers have it, but do not learn that it is committed.
        await cluster.kill(leader.node)
        assert await cluster.leader() != leader.node
        writing = other.begins(CHANGE.format(3))
        committing = holder.begins("COMMIT")
        assert (await committing.result(10), await waiting.result(10), await writing.result(10)) == ([], [], [])


async def test_a_grant_whose_entry_is_lost_with_the_leader(nursery, autojump_clock):
    cluster = InProcessCluster(5, seed=1, nursery=nursery)
    await cluster.start_all()
    leader = await cluster.leader()
    a, b, c, d = [node for node in cluster.nodes if node != leader]
    async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
        holder, waiter = (User(client.session(node=node - 1), node, nursery) for node in (a, b))
        begin, change = "BEGIN ISOLATION LEVEL READ COMMITTED", "UPDATE t SET n = n + 1 WHERE id = 1"
        await holder(*TABLE)
        for user in holder, waiter:
            await user("SET default_transaction_isolation = 'read committed'")
        await holder(begin, change)
        waiting = await waiter.waits(begin, change)
        cluster.clocks[b].set_rate(0.2)  # So another node wins the election.
        cluster.network.cut = {(leader, node) for node in (a, c, d)}  # The leader dies after its first send.
        committing = holder.begins("COMMIT")
        await trio.sleep(6 * LATENCY_S)
        await cluster.kill(leader)
        cluster.network.heal()
        results = await committing.result(20), await waiting.result(20)
        assert (*results, await waiter("COMMIT")) == ([], [], [])


async def test_announced_lock_of_a_live_transaction_survives_doubt(nursery, autojump_clock):
    async with users(nursery, *TABLE, "CREATE TABLE u (id INTEGER)") as (cluster, (_, user, other)):
        await user("SELECT pg_advisory_lock(1)", "BEGIN", "UPDATE t SET n = 0 WHERE id = 1", "COMMIT", "BEGIN")
        await trio.sleep(1)
        slow_disks(cluster, 0.05)
        writing = other.begins("UPDATE t SET n = 0 WHERE id = 3")
        await trio.sleep(5 * LATENCY_S)
        client = cluster.nodes[user.node]._locks._client
        client.follow(client._term)  # As after a lost message.
        cluster.nodes[user.node]._locks._post_wake_up()
        await trio.sleep(3 * LATENCY_S)
        assert await user("SELECT id FROM u") == []
        await writing.result(5)
        await trio.sleep(1)
        assert await other("BEGIN", "LOCK TABLE u NOWAIT") == "55P03"


@pytest.mark.parametrize("gap", [0, 4])
async def test_cancelled_neighbour_leaves_a_commit_its_locks(nursery, autojump_clock, gap):
    """No fault at all: a statement is cancelled while it waits in the batcher."""
    async with (
        users(nursery, *TABLE) as (cluster, (leader, holder, waiter)),
        open_client(cluster.transports(), ClientOptions(), random=Random(2)) as client,
    ):
        a, b, c, d, e = [User(client.session(node=leader.node - 1), leader.node, nursery) for _ in range(5)]
        await leader("INSERT INTO t SELECT g, 0 FROM generate_series(4, 9) g")
        for _ in range(3):
            for user in a, b, c, d, e:
                await user(CHANGE.format(3))
            await holder("BEGIN", CHANGE.format(1), "COMMIT")
        await holder("BEGIN", CHANGE.format(1))
        waiting = await waiter.waits("BEGIN", CHANGE.format(1), "COMMIT")
        slow_disks(cluster, 0.02)
        leader.begins("CREATE TABLE other (v INTEGER)")  # The disks are busy, so the next two entries share a sync.
        await trio.sleep(4 * LATENCY_S)
        for key, user in enumerate((a, b, c), 5):
            user.begins(CHANGE.format(key))
        await trio.sleep(2 * LATENCY_S)
        cancelled = d.begins(CHANGE.format(3))
        committing = holder.begins("COMMIT")
        await trio.sleep((2 + gap) * LATENCY_S)
        d.session.cancel()
        results = await cancelled.result(10), await committing.result(10), await waiting.result(10)
        assert results[1:] == ([], []), results


async def test_batch_forwarded_after_a_transfer(nursery, autojump_clock, monkeypatch):
    """No fault at all: the old leader forwards a batch that it made while it handed over."""
    async with (
        users(nursery, *TABLE) as (cluster, (leader, holder, waiter)),
        open_client(cluster.transports(), ClientOptions(), random=Random(2)) as client,
    ):
        old, new = [User(client.session(node=each.node - 1), each.node, nursery) for each in (leader, holder)]
        for _ in range(3):
            for other in old, new:
                await other(CHANGE.format(3))
            await holder("BEGIN", CHANGE.format(1), "COMMIT")
        await holder("BEGIN", CHANGE.format(1))
        waiting = await waiter.waits("BEGIN", CHANGE.format(1), "COMMIT")
        slow_disks(cluster, 0.0005)
        handing_over, hand_over = trio.Event(), Leadership.hand_over
        monkeypatch.setattr(Leadership, "hand_over", lambda *given: (handing_over.set(), hand_over(*given))[1])
        nursery.start_soon(cluster.nodes[leader.node].transfer_leadership, holder.node)
        await handing_over.wait()
        before = old.begins(CHANGE.format(3))
        await cluster.nodes[holder.node].raft.leader.wait_value(lambda change: change.leader == holder.node)
        await trio.sleep(2 * LATENCY_S)
        after = new.begins(CHANGE.format(3))
        committing = holder.begins("COMMIT")
        results = [await each.result(10) for each in (committing, waiting, before, after)]
        assert results == [[]] * 4
