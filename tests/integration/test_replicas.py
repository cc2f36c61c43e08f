"""Replicas serve clients, never vote, and hold nothing back, in virtual time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
import trio
from trio.testing import MockClock

from mynode.base.errors import NoQuorumError, OperationRefusedError
from mynode.mvcc.retention import watermark
from mynode.raft.effects import Role
from mynode.raft.membership import ChangeKind
from mynode.server.requests.cluster_client import ANSWER_PATIENCE_S
from mynode.server.space.pace import PATIENCE_S
from mynode.tools.cluster.admin.verdict import leader_with_quorum
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from tests.integration.test_members import CREATE, change, voters

REPLICA = 4


@asynccontextmanager
async def with_replica(**settings: int) -> AsyncIterator[InProcessCluster]:
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(3, seed=1, nursery=nursery, **settings)
        await cluster.start_all()
        await SqlClient(cluster.nodes[await cluster.leader()]).execute(CREATE)
        await cluster.join(REPLICA)
        await change(cluster, ChangeKind.ADD_REPLICA, REPLICA)
        await trio.sleep(1)
        yield cluster
        nursery.cancel_scope.cancel()


async def test_a_replica_reads_what_was_just_written_and_forwards_writes(autojump_clock: MockClock) -> None:
    async with with_replica() as cluster:
        leader = await cluster.leader()
        there, here = SqlClient(cluster.nodes[leader]), SqlClient(cluster.nodes[REPLICA])
        cluster.clocks[REPLICA].disk_delay_s = 0.2
        for number in range(0, 6, 2):
            await there.execute("INSERT INTO t VALUES ($1, 'a')", number)
            assert await here.execute("SELECT max(id) FROM t") == [(number,)]
            await here.execute("INSERT INTO t VALUES ($1, 'b')", number + 1)
            assert await there.execute("SELECT max(id) FROM t") == [(number + 1,)]
        changes = cluster.nodes[REPLICA].raft.leader_changes
        await trio.sleep(30)
        assert cluster.nodes[REPLICA].raft.leader_changes == changes  # It does not miss an idle leader.
        known = cluster.nodes[1].raft.known_members.value
        assert (len(known.addresses), known.replicas) == (3, (cluster.address(REPLICA),))
        assert known.leader == cluster.address(leader)


async def test_a_replica_counts_in_no_majority_and_never_leads(autojump_clock: MockClock) -> None:
    async with with_replica() as cluster:
        leader = await cluster.leader()
        with pytest.raises(OperationRefusedError, match="cannot lead"):
            await cluster.nodes[leader].transfer_leadership(REPLICA)
        first, second = sorted({1, 2, 3} - {leader})
        reports = {node: (await cluster.nodes[node].status()).fields() for node in cluster.nodes}
        assert leader_with_quorum([reports[leader], reports[first]])
        assert not leader_with_quorum([reports[leader], reports[REPLICA]])

        await cluster.kill(first)
        await cluster.kill(second)
        await trio.sleep(10)
        status = await cluster.nodes[REPLICA].status()
        assert (status.role, status.leader_id, status.term) == (Role.REPLICA, None, reports[leader]["term"])
        with pytest.raises(NoQuorumError):
            await SqlClient(cluster.nodes[REPLICA]).execute("SELECT * FROM t")

        await cluster.start(first)
        await cluster.crash(REPLICA)
        await cluster.start(REPLICA)
        assert await SqlClient(cluster.nodes[REPLICA]).execute("SELECT * FROM t") == []
        assert await voters(cluster, REPLICA) == [1, 2, 3]


async def test_an_operator_can_make_a_replica_a_voter(autojump_clock: MockClock) -> None:
    async with with_replica() as cluster:
        await change(cluster, ChangeKind.PROMOTE, REPLICA)
        assert await cluster.nodes[await cluster.leader()].transfer_leadership(REPLICA) == REPLICA
        assert not cluster.nodes[REPLICA].raft.membership.replicas


async def test_a_replica_that_was_removed_in_its_absence_stops(autojump_clock: MockClock) -> None:
    async with with_replica() as cluster:
        await cluster.crash(REPLICA)
        await change(cluster, ChangeKind.REMOVE, REPLICA)
        node = await cluster.start(REPLICA)
        with trio.fail_after(10):
            await node.raft.removed.wait()


async def test_a_frozen_replica_delays_neither_bulk_work_nor_the_collection_of_garbage(
    autojump_clock: MockClock,
) -> None:
    async with with_replica() as cluster:
        node = cluster.nodes[await cluster.leader()]
        client = SqlClient(node)
        await client.execute("INSERT INTO t SELECT n, 'a' FROM generate_series(1, 50) n")
        cluster.network.pause(REPLICA)
        began = trio.current_time()
        await client.execute("CREATE INDEX CONCURRENTLY ON t (value)")
        assert trio.current_time() - began < PATIENCE_S
        for patience_s in (ANSWER_PATIENCE_S + 0.5, 0.5):  # The first one finds out that it is silent.
            await client.execute("DELETE FROM t WHERE id = (SELECT max(id) FROM t)")
            version, began = node.newest_view.value.version, trio.current_time()
            await client.execute("VACUUM (FULL, DISCARD_HISTORY)")
            assert trio.current_time() - began < patience_s
            assert watermark(node.newest_view.value) >= version


async def test_a_transaction_on_a_replica_keeps_its_versions(autojump_clock: MockClock) -> None:
    async with with_replica() as cluster:
        there, here = SqlClient(cluster.nodes[await cluster.leader()]), SqlClient(cluster.nodes[REPLICA])
        await there.execute("INSERT INTO t VALUES (1, 'a'), (2, 'b')")
        await here.execute("BEGIN")
        await here.execute("UPDATE t SET value = 'c' WHERE id = 1")
        await there.execute("DELETE FROM t WHERE id = 2")
        await there.execute("VACUUM (FULL, DISCARD_HISTORY)")
        await here.execute("COMMIT")
        assert await there.execute("SELECT * FROM t") == [(1, "c")]


async def test_the_log_is_cut_past_a_slow_replica(autojump_clock: MockClock) -> None:
    async with with_replica(checkpoint_entries=10, segment_bytes=4096) as cluster:
        node = cluster.nodes[await cluster.leader()]
        client = SqlClient(node)
        await client.execute("INSERT INTO t VALUES (1, '')")
        cluster.clocks[REPLICA].disk_delay_s = 60  # It still answers heartbeats.
        for number in range(100):
            await client.execute("UPDATE t SET value = $1", f"{number:04}" * 500)
            if number % 20 == 19:
                await client.execute("VACUUM (FULL, DISCARD_HISTORY)")
        status = await node.status()
        (replica,) = [peer for peer in status.peers if peer.is_replica]
        assert replica.last_heard_ms < 1000
        assert replica.match_index < status.first_log_index
        cluster.clocks[REPLICA].disk_delay_s = 0
        await trio.sleep(70)
        assert await SqlClient(cluster.nodes[REPLICA]).execute("SELECT left(value, 4) FROM t") == [("0099",)]
