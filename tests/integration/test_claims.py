"""SELECT … FOR UPDATE on a cluster of real actors in virtual time."""

from __future__ import annotations

from collections import Counter
from random import Random

import trio
from trio.testing import MockClock

from mynode.base.sql_errors import SerializationFailureError
from mynode.client.client import Client, open_client
from mynode.client.options import ClientOptions
from mynode.testing.in_process import InProcessCluster
from tests.support.crowd import crowd_on

ROUNDS = 3


async def test_transactions_of_all_nodes_wait_for_each_other_and_do_not_conflict(autojump_clock: MockClock) -> None:
    async def work(client: Client, node: int) -> None:
        async with client.session(node=node) as session:
            for _ in range(ROUNDS):
                async with session.transaction():
                    (found,) = (await session.execute("SELECT n FROM t WHERE id = 1 FOR UPDATE")).rows
                    await session.execute("UPDATE t SET n = ? WHERE id = 1", (int(str(found[0])) + 1,))

    async def take_jobs(client: Client, node: int) -> None:
        async with client.session(node=node) as session:
            for _ in range(ROUNDS):
                async with session.transaction():
                    sql = "SELECT id FROM job ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
                    (job,) = (await session.execute(sql)).rows
                    await session.execute("DELETE FROM job WHERE id = ?", job)
                    done[job] += 1

    done: Counter[object] = Counter()
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(3, seed=1, nursery=nursery)
        await cluster.start_all()
        async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
            await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)")
            await client.execute("INSERT INTO t VALUES (1, 0)")
            await client.execute("CREATE TABLE job (id INTEGER PRIMARY KEY)")
            await client.execute(f"INSERT INTO job VALUES {', '.join(f'({number})' for number in range(3 * ROUNDS))}")
            async with trio.open_nursery() as workers:
                for node in range(3):
                    workers.start_soon(work, client, node)
                    workers.start_soon(take_jobs, client, node)
            assert (await client.execute("SELECT n FROM t")).rows == [(3 * ROUNDS,)]
            assert done == Counter({(number,): 1 for number in range(3 * ROUNDS)})
        nursery.cancel_scope.cancel()


async def test_updates_in_transactions_wait_for_each_other_after_the_first_conflicts(autojump_clock: MockClock) -> None:
    """Like pgbench: transactions that change rows of their own, and then all the same row."""

    async def work(client: Client, node: int, mine: int) -> None:
        nonlocal conflicts
        async with client.session(node=node) as session:
            done = 0
            while done < 5:
                try:
                    async with session.transaction():
                        await session.execute("UPDATE t SET n = n + 1 WHERE id = ?", (mine,))
                        await session.execute("UPDATE t SET n = n + 1 WHERE id = 0")
                    done += 1
                except SerializationFailureError:
                    conflicts += 1

    conflicts, workers = 0, 12
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(3, seed=1, nursery=nursery)
        await cluster.start_all()
        async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
            await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)")
            await client.execute(f"INSERT INTO t VALUES {', '.join(f'({number}, 0)' for number in range(workers + 1))}")
            async with trio.open_nursery() as nursery_of_workers:
                for number in range(workers):
                    nursery_of_workers.start_soon(work, client, number % 3, number + 1)
            rows = (await client.execute("SELECT n FROM t ORDER BY id")).rows
            assert rows == [(5 * workers,), *[(5,)] * workers]
            assert conflicts < workers
        nursery.cancel_scope.cancel()


async def test_updates_in_opposite_orders_fail_only_with_40001(autojump_clock: MockClock) -> None:
    async def work(client: Client, rows: tuple[int, int]) -> None:
        async with client.session(node=0) as session:
            for _ in range(8):
                try:
                    async with session.transaction():
                        for row in rows:
                            await session.execute("UPDATE t SET n = n + 1 WHERE id = ?", (row,))
                            await trio.sleep(0.1)
                except SerializationFailureError as error:
                    messages.append(error.message)

    messages: list[str] = []
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        await cluster.start_all()
        async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
            await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)")
            await client.execute("INSERT INTO t VALUES (1, 0), (2, 0)")
            async with trio.open_nursery() as workers:
                workers.start_soon(work, client, (1, 2))
                workers.start_soon(work, client, (2, 1))
        nursery.cancel_scope.cancel()
    assert any("deadlock" in message for message in messages)


async def test_nextval_with_for_update_is_refused_by_name(autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        answers = await crowd.script(0, "INSERT INTO t VALUES (1); BEGIN; SELECT nextval('s') FROM t FOR UPDATE")
        assert answers == [[], [], "0A000"]
