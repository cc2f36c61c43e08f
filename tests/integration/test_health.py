"""A node that had better not be asked says so, and clients go to other nodes by themselves."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from random import Random

import trio
from trio.testing import MockClock

from mynode.client.client import Client, open_client
from mynode.client.options import ClientOptions
from mynode.storage.pages.format import FILE_NAME, PAGE_BYTES
from mynode.tools.verification.simulation.in_process import InProcessCluster

HOUR_S = 3600.0


@asynccontextmanager
async def running() -> AsyncIterator[tuple[InProcessCluster, Client]]:
    """Three nodes with right clocks and a table of 2,000 rows, and a client that begins at node 1."""
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(3, seed=1, nursery=nursery)
        await cluster.start_all()
        for clock in cluster.clocks.values():
            clock.offset_s = 1e9
        await trio.sleep(5)  # of virtual time: the nodes agree on the time
        await cluster.leader()
        async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
            await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, value TEXT)")
            values = ", ".join(f"({number}, '{number:0100}')" for number in range(2_000))
            await client.execute(f"INSERT INTO t VALUES {values}")
            yield cluster, client
        nursery.cancel_scope.cancel()


async def troubles(cluster: InProcessCluster, node_id: int) -> tuple[str, ...]:
    return (await cluster.nodes[node_id].status()).troubles


async def test_a_wrong_clock(autojump_clock: MockClock) -> None:
    async with running() as (cluster, client):
        assert await troubles(cluster, 1) == ()
        session = client.session()
        await session.execute("BEGIN")
        await session.execute("SELECT 1")
        cluster.clocks[1].offset_s += 3 * HOUR_S + 120
        await trio.sleep(3)
        assert await troubles(cluster, 1) == ("its clock is 3 h 2 min ahead of the others' clocks",)
        assert await troubles(cluster, 2) == await troubles(cluster, 3) == ()
        await session.execute("UPDATE t SET value = 'x' WHERE id = 1")
        await session.execute("COMMIT")
        assert (await client.execute("SELECT value FROM t WHERE id = 1")).rows == [("x",)]
        cluster.clocks[1].offset_s = 1e9
        await trio.sleep(3)
        assert await troubles(cluster, 1) == ()


async def test_damaged_pages(autojump_clock: MockClock) -> None:
    async with running() as (cluster, client):
        await trio.sleep(1)  # of virtual time: all nodes get all entries
        cluster.engines[1].checkpoint()
        await cluster.crash(1)
        await cluster.start(1)
        await cluster.leader()
        disk = cluster.disks[1]
        size = disk.open(FILE_NAME).size()
        for page in range(4, size // PAGE_BYTES):
            disk.flip(FILE_NAME, page * PAGE_BYTES + 100, 0xFF)
        assert (await client.execute("SELECT count(*), max(length(value)) FROM t")).rows == [(2_000, 100)]
        (trouble,) = await troubles(cluster, 1)
        assert trouble.startswith("its files are damaged: ")
        assert FILE_NAME in trouble
        assert (await client.execute("SELECT count(*) FROM t")).rows == [(2_000,)]
