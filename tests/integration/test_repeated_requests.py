"""A link between nodes can deliver a message twice."""

from random import Random

import pytest
import trio

from mynode.actors.cluster_messages import ClusterRequest
from mynode.actors.inbox import Forwarded
from mynode.base.errors import ConnectionFailedError
from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.relation.counter_records import ReturnNumbers
from mynode.tools.verification.simulation import in_process
from mynode.tools.verification.simulation.in_process import LATENCY_S
from tests.support.waiting import unpin, users


async def test_numbers_that_are_given_back_twice_are_handed_out_once(nursery, autojump_clock, monkeypatch):
    """A send fails after its bytes have left. `PeerLink.run` sends the same messages again."""
    send, broke = in_process._MemoryStream.send, []

    async def breaks_once(self, messages):
        await send(self, messages)
        if not broke and any(isinstance(m, ClusterRequest) and isinstance(m.body, ReturnNumbers) for m in messages):
            broke.extend(m.body for m in messages if isinstance(m, ClusterRequest))
            await trio.sleep(0.05)
            raise ConnectionFailedError("connection reset")

    async with users(nursery, "CREATE SEQUENCE s") as (_, (leader, follower, _)):
        monkeypatch.setattr(in_process._MemoryStream, "send", breaks_once)
        given = await follower("SELECT nextval('s') FROM generate_series(1, 6)")
        await trio.sleep(5 * LATENCY_S)
        for _ in range(broke[0].unused.count):
            given += await leader("SELECT nextval('s')")
        await trio.sleep(0.5)
        given += await leader("SELECT nextval('s')")
        assert len(set(given)) == len(given), given


@pytest.mark.parametrize("fails_over", [False, True])
async def test_setval_whose_answer_is_lost_takes_effect_once(nursery, autojump_clock, fails_over):
    async with users(nursery, "CREATE SEQUENCE s") as (cluster, (leader, follower, other)):
        setting = follower.begins("SELECT setval('s', 100)")
        inbox = cluster.nodes[leader.node]._requests_inbox
        inbox.offer = lambda message: delattr(inbox, "offer") if isinstance(message, Forwarded) else inbox.post(message)
        await trio.sleep(0.2)
        assert await leader("SELECT nextval('s')") + await other("SELECT nextval('s')") == [101, 102]
        if fails_over:
            await cluster.kill(leader.node)
        assert await setting.result(10) == [100]
        assert await other("SELECT nextval('s')") == [133 if fails_over else 103]


@pytest.mark.parametrize("trips", [1.1, 1.6, 2.6])
async def test_setval_of_a_paused_node_does_not_follow_its_retry(nursery, autojump_clock, trips):
    async with (
        users(nursery, "CREATE SEQUENCE s") as (cluster, (leader, follower, _)),
        open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client,
    ):

        async def pause():
            await trio.sleep(trips * LATENCY_S)
            cluster.network.pause(follower.node)

        session = client.session(node=follower.node - 1)
        unpin(session)
        await session.execute("SELECT nextval('s')")
        nursery.start_soon(pause)
        await session.execute("SELECT setval('s', 1000)", timeout=30)
        assert await leader("SELECT nextval('s')") == [1001]
        cluster.network.resume(follower.node)
        await trio.sleep(5)
        assert await leader("SELECT nextval('s')") == [1002]


@pytest.mark.parametrize(("first", "last"), [("nextval('other')", 1000), ("5", 1001)], ids=["differs", "is the same"])
async def test_retry_that_sets_a_sequence_anew_also_makes_its_later_calls(nursery, autojump_clock, first, last):
    async with users(nursery, "CREATE SEQUENCE s", "CREATE SEQUENCE other") as (cluster, (leader, follower, _)):
        setting = await follower.waits(f"SELECT setval('s', {first}), setval('s', 1000), pg_sleep(1)")
        assert await leader("SELECT nextval('s')") == [1001]
        cluster.hang_up(follower.node)
        assert len(await setting.result(10)) == 1
        assert await leader("SELECT last_value FROM s") == [last]


async def test_second_retry_makes_the_later_calls_that_the_first_retry_has_made(nursery, autojump_clock):
    async with users(nursery, "CREATE SEQUENCE s", "CREATE SEQUENCE other") as (cluster, (leader, follower, _)):
        setting = await follower.waits("SELECT setval('s', nextval('other')), setval('s', 1000), pg_sleep(3)")
        for _ in range(2):
            cluster.hang_up(follower.node)
            await setting.goes_on(1)
        assert len(await setting.result(10)) == 1
        assert await leader("SELECT last_value FROM other") + await leader("SELECT last_value FROM s") == [3, 1000]


async def test_setval_with_an_older_value_does_not_follow_its_retry(nursery, autojump_clock):
    sql = "SELECT setval('s', n) FROM (SELECT n, pg_sleep(1) FROM t) AS slowly"
    set_up = "CREATE SEQUENCE s", "CREATE TABLE t AS SELECT 100 AS n"
    async with users(nursery, *set_up) as (cluster, (leader, follower, _)):
        unpin(follower.session)
        setting = await follower.waits(sql)
        cluster.network.pause(follower.node)
        assert await leader("UPDATE t SET n = 200") == []
        assert await setting.result(30) == [200]
        cluster.network.resume(follower.node)
        await trio.sleep(5)
        assert await leader("SELECT nextval('s')") == [201]


async def test_setval_after_the_commit_of_a_procedure(nursery, autojump_clock):
    block = "DO $$ BEGIN INSERT INTO t VALUES (1); COMMIT; PERFORM setval('s', 7); END $$"
    async with users(nursery, "CREATE SEQUENCE s", "CREATE TABLE t (n INTEGER)") as (_, (_, follower, _)):
        assert await follower(block, "SELECT nextval('s')") == [8]
