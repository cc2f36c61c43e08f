"""The bank runs in the launcher's process, so an error that escapes it stops the whole cluster."""

from __future__ import annotations

import trio
from trio.testing import MockClock

from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.console.bank import Bank
from mynode.verification.simulation.in_process import InProcessCluster


async def test_a_bank_that_is_started_in_a_broken_cluster_waits_for_it(autojump_clock: MockClock) -> None:
    bank = Bank()

    async def until(counter: str) -> None:
        for _ in range(300):
            if bank.report()[counter]:
                return
            await trio.sleep(0.1)
        raise AssertionError(bank.report())

    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        async with open_client(cluster.transports(), ClientOptions(timeout=1)) as client:
            nursery.start_soon(bank.run, client)
            await until("failures")
            await cluster.start_all()
            await until("transfers")
            await until("checks")
            nursery.cancel_scope.cancel()
    assert bank.wrong is None
