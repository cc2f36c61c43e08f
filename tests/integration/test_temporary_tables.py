"""Temporary tables disappear with their session, and with their node (in virtual time)."""

from __future__ import annotations

import trio
from trio.testing import MockClock

from mynode.relation.temporary import temporary_schemas
from mynode.server.node.node import Node
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient

INTERVAL_S = 5


def left(node: Node) -> int:
    return len(list(temporary_schemas(node.newest_view.value)))


async def test_temporary_tables_are_dropped_when_their_session_or_node_ends(
    autojump_clock: MockClock, monkeypatch
) -> None:
    monkeypatch.setattr("mynode.server.jobs.sweeper.INTERVAL_S", INTERVAL_S)
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(3, seed=1, nursery=nursery)
        await cluster.start_all()
        nodes = list(cluster.nodes.values())
        clients = [SqlClient(node) for node in nodes]
        await clients[0].execute("CREATE DATABASE other")
        await clients[0].execute("SET database = other")
        for client in clients:
            await client.execute("CREATE TEMP TABLE t (a SERIAL PRIMARY KEY)")
        await trio.sleep(2 * INTERVAL_S)
        assert left(nodes[0]) == 3
        clients[0].connection.close()
        await trio.sleep(1)
        assert left(nodes[0]) == 2
        await cluster.crash(3)
        await trio.sleep(2 * INTERVAL_S)
        assert left(nodes[0]) == 2
        await cluster.start(3)
        await trio.sleep(2 * INTERVAL_S)
        assert left(nodes[0]) == 1
        assert await clients[1].execute("SELECT * FROM t") == []
        nursery.cancel_scope.cancel()
