"""The cluster version: which one a cluster begins with, what waits for the newest, and the migration."""

from enum import Enum
from functools import partial
from random import Random
from unittest.mock import AsyncMock, patch

import msgpack
import pytest
import trio
from structlog.testing import capture_logs

from mynode.actors.inbox import Reply
from mynode.actors.ports import Hello
from mynode.base.errors import MyNodeError, ProtocolViolationError
from mynode.base.versions import FORMAT, PREVIOUS_FORMAT, UNVERSIONED_FORMAT
from mynode.machine.commands import TransactionCommand
from mynode.machine.outcomes import Committed
from mynode.mvcc.cluster_identity import drawn_record
from mynode.mvcc.cluster_version import (
    KEY,
    VersionRecord,
    has_newest_format,
    is_founded,
    require_newest_format,
)
from mynode.mvcc.keyspace import IDENTITY
from mynode.mvcc.readset import ReadSet
from mynode.relation.catalog import Catalog
from mynode.relation.index_check import check_indexes
from mynode.server.membership.upgrader import Upgrader
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from mynode.upgrade import migration
from mynode.values import rules
from tests.support.trials import founded_by_release

CHANGES = ["CREATE TABLE u ()", "CREATE TEMP TABLE v ()", "CREATE DATABASE d", "CREATE ROLE r"]
Planned = Enum("Planned", {"TELEPATHY": "telepathy"})
"""It stands for `Feature`."""


async def restart(cluster, *nodes):
    for node in list(cluster.nodes):
        await cluster.crash(node)
    for node in nodes:
        await cluster.start(node)
    await cluster.leader()
    return SqlClient(cluster.nodes[nodes[0]])


async def older_cluster(nursery, *statements):
    """A cluster whose catalog was written without the version, and without the mark of isolation levels."""
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    with (
        patch.object(Upgrader, "run", AsyncMock()),
        patch("mynode.relation.catalog.keep_version"),
        patch("mynode.relation.databases.keep_version"),
    ):
        client = await restart(cluster, 1, 2, 3)
        for sql in ("CREATE TABLE t (id SERIAL)", *statements):
            await client.execute(sql)
        await trio.sleep(1)
    return cluster


async def cluster_of_release(nursery, format_=PREVIOUS_FORMAT, size=3):
    cluster = InProcessCluster(size, seed=1, nursery=nursery)
    with founded_by_release(format_):
        client = await restart(cluster, *range(1, size + 1))
        await client.execute("CREATE TABLE t (id SERIAL)")
        await trio.sleep(1)
    return cluster


async def empty_cluster_of_0_5_0(nursery):
    """It has an identity, but no version. Its nodes store none until they are restarted."""
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    with patch.object(Upgrader, "run", AsyncMock()):
        await restart(cluster, 1, 2, 3)
        await trio.sleep(1)
    await store(cluster, IDENTITY, drawn_record(Random(1)))
    return cluster


async def store(cluster, key, value):
    access = cluster.nodes[1].sql.access
    version = (await access.open_fresh_view()).version
    command = TransactionCommand(Random(version).randbytes(16), 1, version, version, ReadSet(), ((key, value),), b"")
    assert isinstance(await access.propose(command, Reply(), trio.current_time() + 10), Committed)
    await trio.sleep(1)


def greet(node, peer, format_):
    node.greet(peer, None, Hello(node.raft.membership.incarnations[peer], "", format=format_))


def records(cluster):
    return {tuple(msgpack.unpackb(node.newest_view.value.get(KEY))) for node in cluster.nodes.values()}


def warnings(cluster):
    return "\n".join(words for node in cluster.nodes.values() for words in node.warnings)


@pytest.mark.parametrize(
    ("made", "origin"),
    [
        (older_cluster, UNVERSIONED_FORMAT),
        (partial(cluster_of_release, format_=4), 4),
        (cluster_of_release, PREVIOUS_FORMAT),
        (empty_cluster_of_0_5_0, 5),
    ],
)
async def test_older_data_gets_the_last_format_at_once_and_keeps_it(nursery, autojump_clock, made, origin):
    cluster = await made(nursery)
    client = await restart(cluster, 1, 2)
    for node in cluster.nodes.values():
        greet(node, 3, PREVIOUS_FORMAT)
    for sql in (*CHANGES, "ALTER SYSTEM SET history_retention = 'auto'", "ALTER SYSTEM SET work_mem = '9MB'"):
        await client.execute(sql)
    await cluster.start(3)
    await trio.sleep(3)
    assert records(cluster) == {(PREVIOUS_FORMAT, origin)}
    view = cluster.nodes[3].newest_view.value
    assert not has_newest_format(view)
    with pytest.raises(MyNodeError, match="cannot use telepathy until the upgrade's trial has ended") as refusal:
        require_newest_format(view, Planned.TELEPATHY)
    assert (refusal.value.sqlstate, "`mynode upgrade finish`" in refusal.value.hint) == ("55000", True)


async def test_what_the_last_release_can_do_works_during_the_upgrade(nursery, autojump_clock):
    client = await restart(await cluster_of_release(nursery), 1, 2)
    await client.execute("SELECT pg_create_logical_replication_slot('feed', 'pgoutput'), pg_current_snapshot()")
    values = "'infinity'::interval, '0044-03-15 BC'::date, '[0:1]={1,2}'::integer[], '24:00'::time"
    rows = await client.execute(f"INSERT INTO t DEFAULT VALUES RETURNING id, {values}")
    assert rows == await client.execute(f"SELECT id, {values} FROM t")


@pytest.mark.parametrize("first", CHANGES)
async def test_the_first_change_of_an_empty_cluster_does_not_end_its_trial(nursery, autojump_clock, first):
    cluster = await empty_cluster_of_0_5_0(nursery)
    await SqlClient(cluster.nodes[2]).execute(first)
    await trio.sleep(1)
    assert records(cluster) == {(PREVIOUS_FORMAT, 5)}


@pytest.mark.parametrize("first", CHANGES[:2])
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
async def test_an_open_transaction_does_not_lower_the_version(nursery, autojump_clock, level, first):
    cluster = await empty_cluster_of_0_5_0(nursery)
    client = SqlClient(cluster.nodes[2])
    for sql in (f"BEGIN ISOLATION LEVEL {level}", first):
        await client.execute(sql)
    await store(cluster, KEY, VersionRecord(FORMAT, 5).encoded())
    with pytest.raises(MyNodeError) as refusal:
        await client.execute("COMMIT")
    assert (refusal.value.sqlstate, records(cluster)) == ("40001", {(FORMAT, 5)})


@pytest.mark.parametrize("first", CHANGES[:2])
@pytest.mark.parametrize("level", ["READ COMMITTED", "SERIALIZABLE"])
async def test_a_new_cluster_has_the_newest_format_before_it_is_founded(nursery, autojump_clock, level, first):
    async def run_later(upgrader):
        await may_found.wait()
        await run(upgrader)

    cluster, may_found, run = InProcessCluster(3, seed=1, nursery=nursery), trio.Event(), Upgrader.run
    with patch.object(Upgrader, "run", run_later):
        client = await restart(cluster, 1, 2)
        for sql in ("ALTER SYSTEM SET history_retention = 'auto'", f"BEGIN ISOLATION LEVEL {level}", first):
            await client.execute(sql)
    require_newest_format(view := cluster.nodes[1].newest_view.value, Planned.TELEPATHY)
    assert not is_founded(view)
    may_found.set()
    await trio.sleep(1)
    assert records(cluster) == {(FORMAT, FORMAT)}
    await client.execute("COMMIT")


async def test_a_cluster_that_is_founded_with_an_older_member_is_on_trial(nursery, autojump_clock):
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    for node in (1, 2):
        (await cluster.start(node)).releases.admit(3, PREVIOUS_FORMAT, None)
    await cluster.leader()
    await trio.sleep(1)
    assert records(cluster) == {(PREVIOUS_FORMAT, PREVIOUS_FORMAT)}


@pytest.mark.parametrize(
    ("format_", "advice"), [(PREVIOUS_FORMAT - 1, "stop all nodes"), (PREVIOUS_FORMAT, "install MyNode")]
)
async def test_a_node_refuses_a_peer_that_is_too_old_and_says_so(nursery, autojump_clock, format_, advice):
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    await (await restart(cluster, 1, 2, 3)).execute(CHANGES[0])
    with capture_logs() as logs, pytest.raises(ProtocolViolationError, match=f"node 3 runs .* {advice}"):
        greet(cluster.nodes[1], 3, format_)
    assert [each["event"] for each in logs] == ["peer is too old"]
    assert advice in warnings(cluster)
    greet(cluster.nodes[1], 3, FORMAT)
    assert warnings(cluster) == ""


async def test_the_operator_learns_that_isolation_levels_take_effect(nursery, autojump_clock):
    cluster = await older_cluster(nursery)
    with capture_logs() as logs:
        client = await restart(cluster, 1, 2, 3)
        await trio.sleep(3)
    assert any("now get that level" in each.get("what", "") for each in logs)
    assert warnings(cluster).count("now get that level") == 3
    await client.execute("ALTER SYSTEM SET default_transaction_isolation = 'serializable'")
    await client.execute("ALTER SYSTEM RESET ALL")
    await trio.sleep(1)
    assert warnings(cluster) == ""


async def test_the_migration_continues_after_a_restart_and_reports_what_fails(nursery, autojump_clock, monkeypatch):
    def without_old_tables(catalog):
        begun.set()
        names = [name for name in catalog.tables if name.startswith("old_")]
        return [
            migration.Task(f"table {name}", f"ALTER TABLE public.{name} RENAME TO new_{name[4:]}") for name in names
        ]

    def tables():
        return SqlClient(cluster.nodes[1]).execute("SELECT tablename FROM pg_tables WHERE tablename ~ '^(old|new)_'")

    begun, names = trio.Event(), [f"old_{number}" for number in range(9)]
    cluster = await older_cluster(nursery, *(f"CREATE TABLE {name} ()" for name in (*names, "new_4")))
    monkeypatch.setattr("mynode.server.membership.upgrader.STEPS", [without_old_tables])
    await restart(cluster, 1, 2, 3)
    await begun.wait()
    assert 'table old_0 in database "mynode" is still to be converted' in warnings(cluster)
    client = await restart(cluster, 1, 2, 3)
    await trio.sleep(5)
    assert {name for (name,) in await tables()} == {"old_4", *(name.replace("old", "new") for name in names)}
    assert 'table old_4 in database "mynode" could not be converted: relation "new_4" already' in warnings(cluster)
    await client.execute("DROP TABLE old_4")
    await trio.sleep(3)
    assert "converted" not in warnings(cluster)


async def test_an_index_is_rebuilt_once_all_nodes_have_the_same_rules(nursery, autojump_clock, monkeypatch):
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    client = await restart(cluster, 1, 2, 3)
    await client.execute("CREATE TABLE t AS SELECT n::text FROM generate_series(1, 20) AS n")
    await client.execute("CREATE UNIQUE INDEX i ON t (initcap(n))")
    older = dict(rules.own_rules())
    monkeypatch.setitem(rules._VERSIONS, rules.UNICODE, lambda: "99.0.0")
    monkeypatch.setattr("mynode.relation.index_build.ROWS_INDEXED_AT_ONCE", 5)
    client = await restart(cluster, 1, 2)
    for node in cluster.nodes.values():
        node.releases.admit(3, FORMAT, older)
    await trio.sleep(3)
    assert "node 3 has other rules for indexes than this one: Unicode" in warnings(cluster)
    with pytest.raises(MyNodeError, match="built with other rules"):
        await client.execute("INSERT INTO t VALUES ('a')")

    await cluster.start(3)
    await trio.sleep(5)
    await client.execute("INSERT INTO t VALUES ('a')")
    view = cluster.nodes[1].newest_view.value
    (index,) = Catalog.load(view).tables["t"].indexes
    assert (index.name, index.is_ready, dict(index.rules)[rules.UNICODE]) == ("i", True, "99.0.0")
    assert (check_indexes(view), warnings(cluster)) == ([], "")
