"""A cluster of the last release is upgraded node by node, Python included, and works all the time."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
import trio

from mynode.base.ids import NodeId
from mynode.cluster.directory import ClusterPlan
from mynode.cluster.launcher import node_command, node_environment
from mynode.testing.cluster import NodeProcess, real_cluster
from mynode.trio import connect
from tests.support.forked_nodes import open_node

RELEASE = Path(__file__).parents[2] / ".venv-release"

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.may_skip,
    pytest.mark.skipif(not (RELEASE / ".done").exists(), reason="tools/install_release has not installed the release"),
]


async def test_a_mixed_cluster_works(tmp_path: Path) -> None:
    upgraded: set[NodeId] = set()

    async def open_either(plan: ClusterPlan, node_id: NodeId, log: Path) -> NodeProcess:
        if node_id in upgraded:
            return await open_node(plan, node_id, log)
        with log.open("ab") as file:
            return await trio.lowlevel.open_process(
                [RELEASE / "bin" / "python", *node_command(plan, node_id)[1:]],
                stdin=subprocess.PIPE,
                stdout=file,
                stderr=file,
                env={**node_environment(), "PYTHONPATH": ""},
                start_new_session=True,
            )

    async with real_cluster(tmp_path, nodes=3, open_node=open_either) as cluster:
        await cluster.wait_for_leader()
        async with connect(",".join(map(str, cluster.addresses))) as client:
            await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT UNIQUE)")
            await client.execute("INSERT INTO t VALUES (0, ?)", ("old",))
            for step, node_id in enumerate(cluster.node_ids, 1):
                await cluster.stop(node_id)
                upgraded.add(node_id)
                await cluster.start(node_id)
                await cluster.wait_for_leader()
                await client.execute("INSERT INTO t VALUES (?, ?)", (step, f"after {step}"))
                result = await client.execute("SELECT count(*), max(name) FROM t WHERE id <= ?", (step,))
                assert result.rows == [(step + 1, "old")]
