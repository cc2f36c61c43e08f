"""Empty nodes found a cluster only if no member has data."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from mynode.base.address import Address
from mynode.base.errors import NoQuorumError
from mynode.config import NodeConfig
from mynode.server.node.running import spans_machines
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient


@pytest.fixture
async def cluster(nursery, autojump_clock):
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    cluster.founds_with_all = True
    return cluster


async def execute(cluster, sql):
    return await SqlClient(cluster.nodes[await cluster.leader()]).execute(sql)


async def test_the_first_start_waits_for_all_members_and_says_so(cluster):
    for node in (1, 2):
        await cluster.start(node)
    await trio.sleep(20)
    with pytest.raises(NoQuorumError, match="until all members have answered"):
        SqlClient(cluster.nodes[1])

    await cluster.start(3)
    await execute(cluster, "CREATE TABLE t AS SELECT 1 AS n")
    await trio.sleep(1)
    assert not any(node.troubles for node in cluster.nodes.values())

    for node in (1, 2, 3):
        await cluster.kill(node)
    for node in (1, 2):
        await cluster.start(node)
    assert await execute(cluster, "TABLE t") == [(1,)], "later starts need only a majority"


@pytest.mark.parametrize("is_up", [False, True], ids=["the survivor is down", "it is up"])
async def test_an_emptied_majority_founds_no_cluster_beside_a_member_with_data(cluster, is_up):
    await cluster.start_all()
    await execute(cluster, "CREATE TABLE t AS SELECT 1 AS n")
    await trio.sleep(1)
    for node in (1, 2, 3):
        await cluster.kill(node)
    emptied = []
    for node in (1, 2):
        cluster.empty(node)
        emptied.append(await cluster.start(node))
    if is_up:
        await cluster.start(3)
    await trio.sleep(10)
    assert [node.raft.standing.last_index for node in emptied] == [0, 0]
    assert not any(node.raft.leads for node in cluster.nodes.values())


@pytest.mark.parametrize(
    ("hosts", "expected"),
    [
        (["db1", "db2", "db3"], True),
        (["10.0.0.1", "10.0.0.2"], True),
        (["127.0.0.1", "localhost"], False),
        (["db1"], False),
    ],
)
def test_only_members_on_several_machines_wait_for_all(hosts, expected):
    members = {node: Address(host, 9600 + node) for node, host in enumerate(hosts, 1)}
    config = NodeConfig(node_id=1, cluster_id="test", listen=members[1], members=members, data_dir=Path("data"))
    assert spans_machines(config) is expected
