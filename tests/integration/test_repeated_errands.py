"""A link between nodes can deliver a message twice."""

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
