"""Backups of real processes that go on working, and new clusters made from them."""

from __future__ import annotations

import tomllib
from functools import partial
from pathlib import Path

import pytest
import trio

import mynode.trio
from mynode.base.security.cluster_token import TOKEN_FILE
from mynode.testing.cluster import RealCluster
from tests.support.forked_nodes import real_cluster, run_mynode, until_answers
from tests.support.load import load

pytestmark = pytest.mark.cluster
LARGE_OBJECTS = "SELECT oid::int, lo_get(oid, 8998, 9), lomacl IS NOT NULL FROM pg_largeobject_metadata ORDER BY 1"


def addresses(cluster: RealCluster) -> str:
    return ",".join(map(str, cluster.addresses))


def id_of(directory: Path) -> str:
    return str(tomllib.loads((directory / "cluster.toml").read_text("utf-8"))["cluster_id"])


async def back_up(cluster: RealCluster, file: Path, *options: str) -> str:
    token = str(cluster.plan.directory / TOKEN_FILE)
    code, said = await run_mynode(
        "backup", str(file), *map(str, cluster.addresses), *options, "--cluster-token-file", token
    )
    assert code == 0, said
    return said


async def restore(files: list[Path], directory: Path, *options: str) -> None:
    """Restore a cluster of one node, whose files must be sound."""
    names = map(str, files)
    code, said = await run_mynode("restore", *names, "--data-dir", str(directory), "--nodes", "1", *options)
    assert code == 0, said
    code, said = await run_mynode("check", str(directory))
    assert code == 0, said


async def test_files_are_encrypted_like_the_continuous_backup(tmp_path: Path) -> None:
    plain, full, more, key, data = [tmp_path / name for name in ("plain", "full", "more", "key", "data")]
    key.write_text("k" * 32)
    data.mkdir()
    async with real_cluster(data, nodes=1, settings={"backup_key_file": str(key)}) as cluster:
        await cluster.wait_for_leader()
        async with mynode.trio.connect(addresses(cluster)) as client:
            await client.execute("CREATE TABLE t AS SELECT 'a secret' AS v")
            await back_up(cluster, plain)
            await client.execute(f"ALTER SYSTEM SET backup_url = '{(tmp_path / 'store').as_uri()}'")
            assert "encrypted" in await back_up(cluster, full)
            await client.execute("INSERT INTO t VALUES ('another secret')")
            await back_up(cluster, more, "--since", str(full))
        assert [b" secret" in file.read_bytes() for file in (plain, full, more)] == [True, False, False]

        await cluster.kill()
        key.with_name("old").write_text(key.read_text())
        key.write_text("n" * 32)
        await cluster.start()
        await cluster.wait_for_leader()
        options = ("--since", str(more), "--cluster-token-file", str(cluster.plan.token_file))
        code, said = await run_mynode("backup", str(tmp_path / "third"), addresses(cluster), *options)
        assert (code, "encrypted with another key" in said) == (2, True), said

    await restore([full, more], restored := tmp_path / "restored", "--backup-key-file", str(key.with_name("old")))
    async with (
        real_cluster(restored, nodes=1, cluster_id=id_of(restored)) as cluster,
        mynode.trio.connect(addresses(cluster)) as client,
    ):
        assert (await client.execute("SELECT count(*) FROM t", timeout=60)).rows == [(2,)]


async def test_a_backup_under_load_becomes_a_new_cluster(tmp_path: Path) -> None:
    """The client goes on with the new cluster, as if its statements had simply taken long."""
    full, more, first, second, third = [tmp_path / name for name in ("full", "more", "first", "second", "third")]
    first.mkdir()
    async with real_cluster(first, nodes=3) as cluster:
        await cluster.wait_for_leader()
        async with mynode.trio.connect(addresses(cluster)) as client:
            await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, value TEXT)")
            await client.execute("INSERT INTO t SELECT n, repeat('x', 100) FROM generate_series(1, 2000) AS s (n)")
            await client.execute("SELECT lo_from_bytea(7, repeat('x', 9000)::bytea), lo_create(8)")
            async with load(client) as work:
                await back_up(cluster, full)
                await work.more(20)
            before = (await client.execute("SELECT now()::text")).rows[0][0]
            await trio.sleep(0.3)  # Times of the past are known to a tenth of a second.
            await client.execute("UPDATE t SET value = 'new' WHERE id = 7")
            await client.execute("DELETE FROM t WHERE id > 1990")
            await client.execute("SELECT lo_put(7, 8999, 'new'), lo_unlink(8)")
            await client.execute("GRANT SELECT ON LARGE OBJECT 7 TO PUBLIC")
            await back_up(cluster, more, "--since", str(full))
            assert more.stat().st_mode & 0o077 == 0
            assert more.stat().st_size < full.stat().st_size / 2
            await client.execute("DROP TABLE t")
            await cluster.kill()
            await restore([full, more], second)
            where = cluster.addresses[:1]
            async with real_cluster(second, nodes=1, cluster_id=id_of(second), addresses=where) as successor:
                await successor.wait_for_leader()
                await client.execute("INSERT INTO t VALUES (1991, 'after')")
                result = await client.execute("SELECT count(*), max(id), min(value) FROM t")
                assert result.rows == [(1991, 1991, "after")]
                assert (await client.execute(LARGE_OBJECTS)).rows == [(7, b"xnew", True)]
    await restore([full, more], third, "--at", str(before))
    async with real_cluster(third, nodes=1, cluster_id=id_of(third)) as cluster:
        await cluster.wait_for_leader()
        async with mynode.trio.connect(addresses(cluster)) as client:
            result = await client.execute("SELECT count(*), max(id), min(value) FROM t")
            assert result.rows == [(2000, 2000, "x" * 100)]
            assert (await client.execute(LARGE_OBJECTS)).rows == [(7, b"xx", False), (8, b"", False)]


async def test_three_of_five_are_lost_for_good(tmp_path: Path) -> None:
    old, new = tmp_path / "old", tmp_path / "new"
    old.mkdir()
    async with real_cluster(old) as cluster:
        await cluster.wait_for_leader()
        async with mynode.trio.connect(addresses(cluster)) as client, load(client) as work:
            await work.more(20)
        await cluster.wait_until_caught_up()  # Otherwise only the lost nodes may have the last rows.
        left = [str(cluster.plan.node_directory(node_id)) for node_id in (1, 2)]
        await cluster.kill(1)
        refused = await run_mynode("recover", left[0], "--lost", "2,3,4,5", "--data-dir", str(new))
        assert refused == (1, "mynode: error: a majority of the cluster's nodes answers, so nothing is lost\n")
        await cluster.kill()
    # A node with certificates hangs up on the command, but it is not lost.
    async with trio.open_nursery() as nursery:
        await nursery.start(
            partial(trio.serve_tcp, host="127.0.0.1"), trio.aclose_forcefully, cluster.addresses[2].port
        )
        code, said = await run_mynode("recover", *left, "--lost", "3,4,5", "--data-dir", str(new))
        assert "node 3 is running" in said
        nursery.cancel_scope.cancel()
    code, said = await run_mynode("recover", *left, "--lost", "3,4", "--data-dir", str(new))
    assert (code, said.split(" (")[0]) == (
        1,
        "mynode: error: node 5 is a voter, but is neither given nor declared lost",
    )
    code, said = await run_mynode("recover", *left, "--lost", "3,4,5", "--data-dir", str(new))
    assert code == 0, said
    assert "Later changes are missing if only lost nodes had them: 3, 4, 5." in said
    async with real_cluster(new, nodes=1, cluster_id=id_of(new)) as cluster:
        await cluster.wait_for_leader()
        first = addresses(cluster)
        joined = await cluster.join(2)
        await until_answers(joined)
        token = str(new / TOKEN_FILE)
        code, said = await run_mynode("members", "add", f"2={joined}", first, "--cluster-token-file", token)
        assert code == 0, said
        async with mynode.trio.connect(str(joined)) as client:
            result = await client.execute("SELECT id FROM load ORDER BY id")
            assert [row[0] for row in result.rows] == sorted(work.written)
