"""Many clients and one row, on a cluster of real actors in virtual time, while nodes die and the network is cut."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from random import Random

import pytest
import trio
from trio.testing import MockClock

from mynode.base.ids import NodeId
from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.testing.in_process import InProcessCluster, SqlClient
from tests.support.counting import Counting

WORKERS = 24

KINDS = {
    "update": "UPDATE tally SET n = n + 1 WHERE id = 1",
    "upsert": "INSERT INTO tally VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET n = tally.n + 1",
    "sub-query": "UPDATE tally SET n = (SELECT max(n) + 1 FROM tally) WHERE id = 1",
    "join": "UPDATE tally SET n = tally.n + weight FROM weights WHERE tally.id = 1 AND weights.id = 1",
    "pop": "DELETE FROM job WHERE id = (SELECT id FROM job ORDER BY id LIMIT 1) RETURNING id",
    "push": "INSERT INTO job SELECT max(id) + 1, 1 FROM job",
    "literals": "INSERT INTO tally VALUES (1, {}) ON CONFLICT (id) DO UPDATE SET n = tally.n + 1",
    "identity": "INSERT INTO counted (n) SELECT coalesce(max(n), 0) + 1 FROM counted",
}


@asynccontextmanager
async def counting(size: int, *, seed: int) -> AsyncIterator[InProcessCluster]:
    """A cluster with one row to count in."""
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(size, seed=seed, nursery=nursery)
        await cluster.start_all()
        client = SqlClient(cluster.nodes[await cluster.leader()])
        for statement in Counting.SCHEMA:
            await client.execute(statement)
        yield cluster
        nursery.cancel_scope.cancel()


@asynccontextmanager
async def at_work(cluster: InProcessCluster, *, pause_s: float = 0) -> AsyncIterator[Counting]:
    """Workers on all nodes; at the end they stop and what they did is checked."""
    options = ClientOptions(spread="round_robin", timeout=120)
    async with open_client(cluster.transports(), options, random=Random(1)) as client:
        counting = Counting(client, pause_s)
        async with trio.open_nursery() as workers:
            for _ in range(WORKERS):
                workers.start_soon(counting.work)
            yield counting
            counting.stop.set()
        await counting.check()


async def speed(cluster: InProcessCluster, sql: str) -> tuple[float, float]:
    """Statements a second of eight clients on all nodes, and the longest time that one took, in virtual time."""
    clients = [SqlClient(cluster.nodes[number % len(cluster.nodes) + 1]) for number in range(8)]
    for client in clients:
        await client.execute(sql.format(0))  # Each node may first have to draw numbers.
    took: list[float] = []

    async def work(client: SqlClient, number: int) -> None:
        for count in range(10):
            started = trio.current_time()
            await client.execute(sql.format(100 * number + count))
            took.append(trio.current_time() - started)

    started = trio.current_time()
    async with trio.open_nursery() as nursery:
        for number, client in enumerate(clients):
            nursery.start_soon(work, client, number)
    return len(took) / (trio.current_time() - started), max(took)


async def test_every_kind_of_change_of_one_row_is_about_as_fast_as_an_update(autojump_clock: MockClock) -> None:
    async with counting(3, seed=1) as cluster:
        client = SqlClient(cluster.nodes[await cluster.leader()])
        for statement in (
            "CREATE TABLE tally (id INTEGER PRIMARY KEY, n INTEGER)",
            "CREATE TABLE weights (id INTEGER PRIMARY KEY, weight INTEGER)",
            "CREATE TABLE job (id INTEGER PRIMARY KEY, tally INTEGER REFERENCES tally (id))",
            "CREATE TABLE counted (id SERIAL PRIMARY KEY, n INTEGER)",
            "INSERT INTO tally VALUES (1, 0)",
            "INSERT INTO weights VALUES (1, 1)",
            f"INSERT INTO job VALUES {', '.join(f'({number}, 1)' for number in range(100))}",
        ):
            await client.execute(statement)
        found = {kind: await speed(cluster, sql) for kind, sql in KINDS.items()}
        assert {kind: rate > found["update"][0] / 2 for kind, (rate, _) in found.items()} == dict.fromkeys(KINDS, True)
        assert {kind: slowest < 0.1 for kind, (_, slowest) in found.items()} == dict.fromkeys(KINDS, True)


async def test_what_the_lane_does_not_take_gets_somewhere_among_constant_writes(autojump_clock: MockClock) -> None:
    """It reads all of a table, of which rows change before each answer of the leader."""
    async with counting(3, seed=1) as cluster:
        leader = await cluster.leader()
        writers = [SqlClient(cluster.nodes[leader]) for _ in range(8)]
        await writers[0].execute("INSERT INTO t VALUES (2, 0, ''), (3, 0, ''), (4, 0, ''), (5, 0, '')")

        async def write(client: SqlClient, row: int) -> None:
            while True:
                await client.execute("UPDATE t SET value = value + 1 WHERE id = ?", row)

        async with trio.open_nursery() as nursery:
            for number, client in enumerate(writers):
                nursery.start_soon(write, client, number % 5 + 1)
            reader = SqlClient(cluster.nodes[leader % 3 + 1])
            with trio.fail_after(1):
                for number in range(5):
                    await reader.execute(f"CREATE TABLE copy_{number} AS SELECT * FROM t")
            nursery.cancel_scope.cancel()


async def test_no_client_sees_an_error_and_batches_carry_the_load(autojump_clock: MockClock) -> None:
    async with counting(5, seed=1) as cluster:
        async with at_work(cluster) as work:
            await work.reach(100)
            started, before = trio.current_time(), (await cluster.nodes[1].status()).applied_index
            await work.reach(500)
            entries = (await cluster.nodes[1].status()).applied_index - before
            assert trio.current_time() - started < 2
        assert not work.uncertain
        assert entries < 250


@pytest.mark.parametrize("seed", range(3))
async def test_each_counts_once_while_leaders_crash(autojump_clock: MockClock, seed: int) -> None:
    async with counting(3, seed=seed) as cluster, at_work(cluster) as work:
        for _ in range(2):
            await work.reach(60)
            leader = await cluster.leader()
            await cluster.crash(leader)
            await work.reach(30)
            await cluster.start(leader)
            await work.reach(30)


@pytest.mark.parametrize("seed", range(3))
async def test_each_counts_once_while_leaders_are_cut_off(autojump_clock: MockClock, seed: int) -> None:
    """A leader that was cut off still holds batches, whose statements were meanwhile executed elsewhere."""
    async with counting(3, seed=seed) as cluster, at_work(cluster, pause_s=0.1) as work:
        for number in range(2):
            await work.reach(60)
            leader = await cluster.leader()
            others: list[NodeId] = [node_id for node_id in cluster.nodes if node_id != leader]
            if number % 2:
                cluster.network.cut = {(leader, other) for other in others}
            else:
                cluster.network.partition([leader], others)
            await work.reach(30)
            await trio.sleep(3)
            cluster.network.heal()
            await work.reach(30)


async def test_a_leader_that_loses_its_answers_leaves_the_sessions_to_themselves(autojump_clock: MockClock) -> None:
    """Its batches are applied, and what its sessions hear of them is lost for a while, with all else it sends."""
    async with counting(3, seed=3) as cluster, at_work(cluster) as work:
        for _ in range(4):
            await work.reach(50)
            leader = await cluster.leader()
            for other in cluster.nodes:
                if other != leader:
                    cluster.network.cut = {(leader, other)}
                    await trio.sleep(0.3)
            cluster.network.heal()


@pytest.mark.parametrize("step", ["current_setting('app.step')::int", "currval('steps')"])
async def test_contended_statements_see_their_own_sessions(step: str, autojump_clock: MockClock) -> None:
    async def work(client: SqlClient) -> None:
        for _ in range(5):
            await client.execute(f"UPDATE tally SET n = n + {step}")

    async with counting(3, seed=1) as cluster:
        clients = [SqlClient(node) for node in 2 * list(cluster.nodes.values())]
        await clients[0].execute("CREATE TABLE tally AS SELECT 0 AS n")
        await clients[0].execute("CREATE SEQUENCE steps")
        total = 0
        for client in clients:
            [(number,)] = await client.execute("SELECT nextval('steps')")
            assert isinstance(number, int)
            await client.execute(f"SET app.step = '{number}'")
            total += 5 * number
        async with trio.open_nursery() as nursery:
            for client in clients:
                nursery.start_soon(work, client)
        assert await clients[0].execute("SELECT n FROM tally") == [(total,)]
