"""A transaction that its client believes to be open, but that the node does not have."""

from __future__ import annotations

from trio.testing import MockClock

from mynode.session.api import StatementRequest
from mynode.tools.verification.simulation.in_process import SqlClient
from tests.integration.test_members import cluster_of


async def test_every_node_can_list_its_session(autojump_clock: MockClock) -> None:
    async with cluster_of(3) as cluster:
        connection = cluster.nodes[1].front.connect()
        connection.submit([StatementRequest(bytes(16), 7, "SELECT 1", (), 1000, False, 0, transaction=5)])
        (reply,) = await connection.replies()
        assert reply.error.sqlstate == "40001"
        for node in (1, 2):
            query = "SELECT xact_start FROM pg_stat_activity WHERE state LIKE 'idle in transaction%'"
            assert await SqlClient(cluster.nodes[node]).execute(query) == [(None,)]
