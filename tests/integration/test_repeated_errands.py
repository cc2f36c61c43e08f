"""A link between nodes can deliver a message twice."""

import pytest
import trio

from mynode.actors.plumbing.errand_messages import ErrandRequest
from mynode.base.errors import ConnectionFailedError
from mynode.relation.counter_records import ReturnNumbers
from mynode.verification.simulation import in_process
from mynode.verification.simulation.in_process import LATENCY_S
from tests.support.waiting import users


async def test_numbers_that_are_given_back_twice_are_handed_out_once(nursery, autojump_clock, monkeypatch):
    """A send fails after its bytes have left. `PeerLinkActor.run` sends the same messages again."""
    send, broke = in_process._MemoryStream.send, []

    async def breaks_once(self, messages):
        await send(self, messages)
        if not broke and any(isinstance(m, ErrandRequest) and isinstance(m.errand, ReturnNumbers) for m in messages):
            broke.extend(m.errand for m in messages if isinstance(m, ErrandRequest))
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
        errands = cluster.nodes[leader.node].errands
        errands._respond = lambda *_: delattr(errands, "_respond")
        await trio.sleep(0.2)
        assert await leader("SELECT nextval('s')") + await other("SELECT nextval('s')") == [101, 102]
        if fails_over:
            await cluster.kill(leader.node)
        assert await setting.result(10) == [100]
        assert await other("SELECT nextval('s')") == [133 if fails_over else 103]
