"""Nodes of different versions: nothing goes into the log that one of them cannot read."""

from __future__ import annotations

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.plumbing.ports import Hello
from mynode.base.errors import OperationRefusedError
from mynode.verification.simulation.in_process import InProcessCluster, SqlClient

LARGE = "INSERT INTO t SELECT x, repeat('a', 1000000) FROM generate_series(1, 8) AS x"


async def test_transactions_in_parts_wait_until_all_nodes_know_them(autojump_clock: MockClock) -> None:
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(3, seed=1, nursery=nursery)
        await cluster.start_all()
        await cluster.leader()
        client = SqlClient(cluster.nodes[1])
        await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, filling TEXT)")
        node = cluster.nodes[1]
        incarnation = node.raft.membership.incarnations[2]
        node.greet(2, None, Hello(incarnation, "", format=1))  # node 2 still runs the old program
        with pytest.raises(OperationRefusedError, match="needs a newer version"):
            await client.execute(LARGE)
        node.greet(2, None, Hello(incarnation, "", format=2))
        await client.execute(LARGE)
        assert await client.execute("SELECT count(*) FROM t") == [(8,)]
        nursery.cancel_scope.cancel()


async def test_an_upgraded_cluster_uses_the_new_format_once_every_member_was_heard(
    nursery, autojump_clock, monkeypatch
):
    monkeypatch.setattr("mynode.relation.catalog.mark_if_new", lambda _: None)  # as an older version would
    cluster = InProcessCluster(3, seed=1, nursery=nursery)

    async def restart_without_node_3():
        for node in list(cluster.nodes):
            await cluster.crash(node)
        client = SqlClient(await cluster.start(1))
        await cluster.start(2)
        await cluster.leader()
        return client

    await (await restart_without_node_3()).execute("CREATE TABLE t (id SERIAL)")
    await trio.sleep(0.5)
    client = await restart_without_node_3()
    await client.execute("INSERT INTO t DEFAULT VALUES")
    with pytest.raises(OperationRefusedError, match="newer version"):
        await client.execute("NOTIFY a")
    await cluster.start(3)
    await trio.sleep(1)
    await client.execute("NOTIFY a")
    client = await restart_without_node_3()
    await client.execute("SELECT 1")
    await client.execute("NOTIFY a")


@pytest.mark.parametrize("first", ["CREATE TABLE t (a INT)", "CREATE DATABASE d", "CREATE ROLE r"])
@pytest.mark.parametrize("is_old", [False, True])
async def test_the_first_change_of_the_catalog_remembers_whether_a_member_is_old(
    nursery, autojump_clock, first, is_old
):
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    await cluster.start_all()
    await cluster.leader()
    await trio.sleep(1)
    for node in (cluster.nodes[1], cluster.nodes[2]) if is_old else ():
        node.greet(3, None, Hello(node.raft.membership.incarnations[3], "", format=2))
    await cluster.crash(3)
    await SqlClient(cluster.nodes[1]).execute(first)
    for node in (1, 2):
        await cluster.crash(node)
    client = SqlClient(await cluster.start(1))
    await cluster.start(2)
    await client.execute("SELECT FROM pg_class")
    if is_old:
        await trio.sleep(3)
        with pytest.raises(OperationRefusedError, match="newer version"):
            await client.execute("NOTIFY a")
        await cluster.start(3)
        await trio.sleep(1)
    await client.execute("NOTIFY a")


async def test_a_new_cluster_does_not_wait_for_a_member_that_has_never_run(nursery, autojump_clock):
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    client = SqlClient(await cluster.start(1))
    await cluster.start(2)
    await cluster.leader()
    await client.execute("CREATE TABLE t (a INT)")
    await client.execute("NOTIFY a")
