"""Real workers at the limits of memory and disk. All sessions are in workers; see `tests.support.forked_nodes`."""

import os
import signal
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from resource import RLIM_INFINITY, RLIMIT_AS, prlimit

import psycopg
import pytest
import trio

import mynode.trio
from mynode.base.errors import QueryMemoryError
from mynode.base.limits import MIB
from mynode.server.workers.supervisor import LEAST_LAG_BYTES
from tests.cluster.test_machines import until
from tests.cluster.test_memory import HUNGRY, status_bytes
from tests.support.forked_nodes import real_cluster

pytestmark = pytest.mark.cluster


async def ready_workers(client, are_ready=(True, True)):
    while True:
        workers = (await client.status(timeout=60))[0].status.workers
        if tuple(each.is_ready for each in workers) == are_ready:
            return workers
        await trio.sleep(0.1)


@pytest.fixture
def node(tmp_path, monkeypatch):
    """Each of its three processes has an equal part of 256 MiB."""
    monkeypatch.setenv("MYNODE_WORKERS", "2")

    @asynccontextmanager
    async def opened():
        settings = {"max_memory": "768MiB", "hang_timeout_s": 0}
        async with real_cluster(tmp_path, nodes=1, settings=settings) as cluster:
            await cluster.wait_for_leader()
            async with mynode.trio.connect(str(cluster.addresses[0]), timeout=200) as client:
                yield cluster, client, await ready_workers(client)

    return opened


async def test_a_statement_uses_more_than_the_part_of_its_worker(node):
    async with node() as (_, client, workers):
        arrays = ", ".join(f"cardinality(array_agg(repeat('{each}', 100000) || g))" for each in "abcd")
        assert (await client.execute(f"SELECT {arrays} FROM generate_series(1, 500) g")).rows == [(500,) * 4]
        assert max(status_bytes(each.pid, "VmHWM") for each in workers) > 256 * MIB


async def test_workers_survive_what_their_statements_want_together(node):
    async def run(sql):
        with suppress(QueryMemoryError):
            done.append((await client.session().execute(sql)).rows)

    async with node() as (cluster, client, workers):
        done, most = [], 0
        pids = [cluster.process_id(1), *(each.pid for each in workers)]
        async with trio.open_nursery() as nursery:
            for sql in [*HUNGRY.values()] * 6:
                nursery.start_soon(run, sql)
            while nursery.child_tasks:
                most = max(most, sum(status_bytes(pid, "RssAnon") for pid in pids))
                await trio.sleep(0.01)
        assert done
        assert all(rows == [(64,)] for rows in done)
        assert most < (768 + 80) * MIB
        assert [each.restarts for each in await ready_workers(client)] == [0, 0]


async def test_the_node_goes_on_when_the_system_refuses_a_worker_memory(node):
    def ask(sql):
        with psycopg.connect(f"postgresql://mynode@{cluster.addresses[0]}/mynode") as connection:
            return connection.execute(sql).fetchall()

    async with node() as (cluster, client, workers):
        await client.execute("CREATE TABLE t AS SELECT 1 AS n")
        for each in workers:
            prlimit(each.pid, RLIMIT_AS, (status_bytes(each.pid, "VmSize") + 20 * MIB, RLIM_INFINITY))
        with pytest.raises(psycopg.OperationalError):
            await trio.to_thread.run_sync(ask, f"UPDATE t SET n = 2; {HUNGRY['groups']}")
        for each in await ready_workers(client):
            prlimit(each.pid, RLIMIT_AS, (RLIM_INFINITY, RLIM_INFINITY))
        assert await trio.to_thread.run_sync(ask, "UPDATE t SET n = n + 10 RETURNING n") == [(11,)]


def feed_bytes(core):
    for path in Path(f"/proc/{core}/fd").iterdir():
        with suppress(FileNotFoundError):
            if "mynode-feed" in str(path.readlink()):
                return path.stat().st_blocks * 512
    pytest.fail("the core has no feed")


async def test_a_stopped_worker_is_replaced_before_it_keeps_much(node):
    """Even without a limit for hanging."""
    async with node() as (cluster, client, (stopped, _)):
        os.kill(stopped.pid, signal.SIGSTOP)
        await ready_workers(client, (False, True))
        await client.execute("CREATE TABLE t (v bytea)")
        written = most = 0
        while "it has fallen too far behind" not in cluster.log(1):
            await client.execute("INSERT INTO t VALUES ($1)", [os.urandom(4 * MIB)])
            written, most = written + 4 * MIB, max(most, feed_bytes(cluster.process_id(1)))
            assert written < 3 * LEAST_LAG_BYTES
        assert most > LEAST_LAG_BYTES
        assert [each.restarts for each in await ready_workers(client)] == [1, 0]
        await trio.to_thread.run_sync(until, lambda: feed_bytes(cluster.process_id(1)) < LEAST_LAG_BYTES / 2)
        assert (await client.execute("SELECT sum(length(v)) FROM t")).rows == [(written,)]
