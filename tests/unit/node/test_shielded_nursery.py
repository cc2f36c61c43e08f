"""A server that is stopped while it starts must still end."""

import trio

from mynode.server.listener.port import shielded_nursery


async def test_a_cancellation_during_its_start(autojump_clock):
    for turns in range(5):
        reached = []

        async def server(reached=reached):
            async with trio.open_nursery() as nursery:
                (await shielded_nursery(nursery)).cancel_scope.cancel()
                reached.append(True)

        async with trio.open_nursery() as outer:
            outer.start_soon(server)
            for _ in range(turns):
                await trio.lowlevel.checkpoint()
            outer.cancel_scope.cancel()
        assert reached
