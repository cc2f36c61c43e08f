"""A cluster of the last release is upgraded node by node, and works all the time."""

from __future__ import annotations

import compileall
import os
import subprocess
import sys
from pathlib import Path

import pytest
import trio

from mynode.base.ids import NodeId
from mynode.cluster.directory import ClusterPlan
from mynode.cluster.launcher import node_command, node_environment
from mynode.testing.cluster import NodeProcess, real_cluster
from mynode.trio import connect
from tests.support.forked_nodes import open_node

OLDER = "d7b95e6"
REPOSITORY = Path(__file__).parents[2]

pytestmark = [pytest.mark.cluster, pytest.mark.may_skip]


def older_source(directory: Path) -> Path:
    """The source code of an older commit; skips the test if git does not have it."""
    if sys.version_info >= (3, 14):
        pytest.skip("older versions need trio-asyncio, which needs Python below 3.14")
    archive = directory / "older.tar"
    command = ["git", "-C", str(REPOSITORY), "archive", "--output", str(archive), OLDER, "src"]
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    except OSError as error:
        pytest.skip(f"git is not installed: {error}")
    if done.returncode:
        pytest.skip(f"there is no older commit: {done.stderr.strip()}")
    subprocess.run(["tar", "-xf", archive], cwd=directory, check=True)
    compileall.compile_dir(directory / "src", quiet=1)  # once, instead of in each node
    return directory / "src"


async def test_a_mixed_cluster_works(tmp_path: Path) -> None:
    source = older_source(tmp_path)
    upgraded: set[NodeId] = set()

    async def open_either(plan: ClusterPlan, node_id: NodeId, log: Path) -> NodeProcess:
        if node_id in upgraded:
            return await open_node(plan, node_id, log)
        with log.open("ab") as file:
            return await trio.lowlevel.open_process(
                node_command(plan, node_id),
                stdin=subprocess.PIPE,
                stdout=file,
                stderr=file,
                env={**node_environment(), "PYTHONPATH": str(source) + os.pathsep + os.environ.get("PYTHONPATH", "")},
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
