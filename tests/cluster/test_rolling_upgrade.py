"""A cluster of the last release is upgraded node by node under load, and keeps every object and every write."""

from __future__ import annotations

import subprocess
from itertools import count
from pathlib import Path

import pytest
import trio

from mynode.base.errors import MyNodeError, NoQuorumError
from mynode.base.ids import NodeId
from mynode.cluster.directory import ClusterPlan
from mynode.cluster.launcher import node_command, node_environment
from mynode.testing.cluster import NodeProcess, real_cluster
from mynode.trio import connect
from tests.support.forked_nodes import open_node
from tests.support.release_scripts import answers

RELEASE = Path(__file__).parents[2] / ".venv-release"
SCRIPTS = Path(__file__).parents[1] / "releases" / "f7b6e3a"

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.may_skip,
    pytest.mark.skipif(not (RELEASE / ".done").exists(), reason="tools/install_release has not installed the release"),
]

COLUMNS = 'name TEXT COLLATE "en-x-icu", code CHAR(8), weight REAL, at TIMESTAMPTZ, phone TEXT'
KEYS = (
    "lower(name)",
    "upper(code)",
    "(weight::text)",
    "(at AT TIME ZONE 'Europe/Oslo')",
    r"regexp_replace(phone, '\D', '', 'g')",
)
"""Their rules have changed since the release. Each has a unique index."""
PERSON = """INSERT INTO person SELECT 'Maß ' || n, 'c' || n, n + 0.1, to_timestamp(1e9 + 1e6 * n), ? || n
    FROM (SELECT ?::integer) AS given (n)"""
LETTER = "Dear reader, " * 1_000
"""The release cannot read a value that is stored apart from its row."""
IN_DOUBT = "٣"
"""The release took it for a digit."""


async def check_people(cluster, upgraded, numbers):
    """Every node writes entries that the old nodes find, and finds the duplicates among those of the others."""
    target = ",".join(map(str, cluster.addresses))
    async with connect(target) as client:
        # A transaction runs on its own node, and not in the leader's batcher.
        sessions = {node: client.session(node=at) for at, node in enumerate(cluster.node_ids)}
        for session in sessions.values():
            async with session.transaction():
                await session.execute(PERSON, ("+47 ", next(numbers)))
                await session.execute("UPDATE letter SET n = n + 1")
        for node, session in sessions.items():
            assert (await session.execute("SELECT body FROM letter")).rows == [(LETTER,)]
            for column in ("name", "code", "weight", "at", "phone"):
                duplicates = f"INSERT INTO person ({column}) SELECT {column} FROM person WHERE phone LIKE '+%'"
                async with session.transaction():
                    result = await session.execute(f"{duplicates} ON CONFLICT DO NOTHING")
                assert result.rows_affected == 0, (node, column)
        is_mixed = 0 < len(upgraded) < len(sessions)
        if is_mixed:
            with pytest.raises(NoQuorumError, match="built with other rules"):
                async with sessions[min(upgraded)].transaction() as new:
                    await new.execute(PERSON, (IN_DOUBT, 0))
    async with connect(target) as client:  # It begins at the first node, which is the first to be upgraded.
        await client.execute(PERSON, (IN_DOUBT, next(numbers)))  # In the end, it waits for the rebuild.
    if is_mixed:
        async with connect(target) as client:
            await client.in_transaction(lambda session: session.execute(PERSON, (IN_DOUBT, next(numbers))))


def run_script(target, name):
    with answers(target, SCRIPTS / name) as found:
        return found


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
        target = ",".join(map(str, cluster.addresses))
        for name in ("first.sql", "second.sql"):
            assert "-- ERROR" not in await trio.to_thread.run_sync(run_script, target, name)
        async with connect(target, spread="round_robin") as client:
            await client.execute("CREATE TABLE t (id SERIAL PRIMARY KEY, name TEXT CHECK (name <> ''), n INTEGER)")
            await client.execute("CREATE UNIQUE INDEX ON t (lower(name))")
            await client.execute(f"CREATE TABLE person ({COLUMNS})")
            await client.execute("CREATE TABLE letter (n INTEGER, body TEXT)")
            await client.execute("INSERT INTO letter VALUES (0, ?)", (LETTER,))
            for key in KEYS:
                await client.execute(f"CREATE UNIQUE INDEX ON person ({key})")
            numbers = count(1)
            written, progress = [], trio.Condition()

            async def write(writer):
                async with client.session() as session:
                    for number in count():
                        if ending.is_set():
                            return
                        name = f"{writer} {number}"
                        await session.execute("INSERT INTO t (name, n) VALUES (?, 0)", (name,))
                        await session.execute("UPDATE t SET n = n + 1 WHERE lower(name) = ?", (name,))
                        written.append((name, 1))
                        async with progress:
                            progress.notify_all()

            async def more_writes():
                enough = len(written) + 20
                async with progress:
                    while len(written) < enough:
                        await progress.wait()

            ending = trio.Event()
            async with trio.open_nursery() as writers:
                for writer in "abc":
                    writers.start_soon(write, writer)
                for node_id in cluster.node_ids:
                    await more_writes()
                    await check_people(cluster, upgraded, numbers)
                    if upgraded:
                        async with connect(str(cluster.addresses[0])) as new:
                            with pytest.raises(MyNodeError, match="until all nodes are upgraded"):
                                await new.execute("ALTER TABLE t ADD note TEXT")
                    await cluster.stop(node_id)
                    upgraded.add(node_id)
                    await cluster.start(node_id)
                    await cluster.wait_for_leader()
                await check_people(cluster, upgraded, numbers)
                await more_writes()
                ending.set()
            assert sorted((await client.execute("SELECT name, n FROM t")).rows) == sorted(written)
        found = await trio.to_thread.run_sync(run_script, target, "questions.sql")
        assert found.splitlines() == (SCRIPTS / "answers.sql").read_text("utf-8").splitlines()
