"""Space comes back and history stays, on a cluster of real actors in virtual time."""

from __future__ import annotations

from contextlib import asynccontextmanager

import pytest
import trio

from mynode.actors.state_machine.checkpointer import CHECKPOINT_INTERVAL_S
from mynode.base.errors import SnapshotTooOldError
from mynode.base.limits import MIB
from mynode.base.sql_errors import ActiveTransactionError, InsufficientPrivilegeError, UndefinedTableError
from mynode.client.client import open_client
from mynode.mvcc.history import oldest_version
from mynode.mvcc.keyspace import CATALOG, ROWS
from mynode.mvcc.retention import retention_of
from mynode.relation.catalog import Catalog
from mynode.server.backup.extraction import Extraction
from mynode.server.jobs import counts_keeper
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient

DISCARD = "VACUUM (FULL, DISCARD_HISTORY)"
LOAD = "INSERT INTO t SELECT g, repeat('x', 100000) FROM generate_series(1, 50) g"


@asynccontextmanager
async def opened(size=1):
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(size, seed=1, nursery=nursery)
        await cluster.start_all()
        client = SqlClient(cluster.nodes[await cluster.leader() % size + 1])
        await trio.sleep(1)
        await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, body TEXT)")
        yield cluster, client
        nursery.cancel_scope.cancel()


def disk_bytes(cluster):
    return max(sum(disk.open(name).size() for name in disk.list()) for disk in cluster.disks.values())


def version(cluster):
    return max(node.newest_view.value.version for node in cluster.nodes.values())


async def test_an_idle_cluster_returns_space_once_the_history_has_expired_and_then_stays_idle(autojump_clock):
    async with opened() as (cluster, client):
        await client.execute("ALTER SYSTEM SET history_retention = '60s'")
        assert await client.execute("SHOW history_retention") == [("1min",)]
        await client.execute(LOAD)
        past = f"SELECT sum(length(body)) FROM t AS OF SYSTEM TIME {version(cluster)}"
        await client.execute("UPDATE t SET body = body || 'y' WHERE id > 25")
        await client.execute("DELETE FROM t WHERE id < 10")
        await client.execute("DROP TABLE t")
        await trio.sleep(55)
        await client.execute("VACUUM FULL")
        assert await client.execute(past) == [(5_000_000,)]
        await trio.sleep(5 + 60)
        with pytest.raises(SnapshotTooOldError):
            await client.execute(past)
        assert disk_bytes(cluster) < MIB
        await trio.sleep(counts_keeper.INTERVAL_S)  # The last statement is still to be stored.
        before = version(cluster), cluster.disks[1].operations
        await trio.sleep(150)
        assert (version(cluster), cluster.disks[1].operations) == before


async def test_vacuum_full_shrinks_all_nodes_but_spares_what_a_transaction_needs(autojump_clock):
    async with opened(3) as (cluster, client):
        await client.execute(LOAD)
        [(size,)] = await client.execute("SELECT pg_relation_size('t')")
        assert 5_000_000 < size < 5_300_000
        reader = SqlClient(cluster.nodes[await cluster.leader()])
        await reader.execute("CREATE TABLE other (id INTEGER PRIMARY KEY)")
        await reader.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
        await reader.execute("INSERT INTO other SELECT max(id) FROM t WHERE id = 1")
        with pytest.raises(UndefinedTableError):
            await client.execute("VACUUM FULL missing")
        await client.execute("DELETE FROM t WHERE id > 1")
        await client.execute("VACUUM (FULL, DISCARD_HISTORY) t")
        await reader.execute("COMMIT")
        assert disk_bytes(cluster) > size
        await client.execute(DISCARD)
        assert disk_bytes(cluster) < MIB
        assert await client.execute("SELECT pg_relation_size('t') < 110000") == [(True,)]
        for node in cluster.disks:
            await cluster.crash(node)
        await cluster.start_all()
        other = SqlClient(cluster.nodes[await cluster.leader()])
        assert await other.execute("SELECT id, length(body) FROM t JOIN other USING (id)") == [(1, 100_000)]
        await other.execute("BEGIN")
        with pytest.raises(ActiveTransactionError):
            await other.execute("VACUUM FULL")


async def test_vacuum_full_is_for_operators_and_the_owner_of_the_database(autojump_clock):
    async with opened() as (cluster, client), open_client(cluster.transports()) as own, own.session() as ann:
        await client.execute("CREATE ROLE ann")
        await ann.execute("SET ROLE ann")
        assert [each.severity for each in (await ann.execute("VACUUM FULL")).notices] == ["WARNING"]
        await client.execute("ALTER DATABASE mynode OWNER TO ann")
        assert (await ann.execute("VACUUM FULL")).notices == ()
        with pytest.raises(InsufficientPrivilegeError):
            await ann.execute(DISCARD)


async def test_automatic_retention_keeps_a_day_whatever_the_number_of_entries(autojump_clock):
    async with opened() as (cluster, client):
        await client.execute("ALTER SYSTEM SET history_retention = auto")
        assert await client.execute("SHOW history_retention") == [("auto",)]
        retention = retention_of(cluster.nodes[1].newest_view.value.tree)
        assert (retention.oldest_wanted(10**9), retention.age_s) == (retention.floor, 0)


async def test_a_backup_has_the_history_but_no_garbage(autojump_clock):
    def backup_bytes():
        blocks = Extraction(cluster.nodes[1].newest_view.value.tree).changed(b"", None)
        return sum(map(len, filter(None, blocks)))

    async with opened() as (cluster, client):
        await client.execute(LOAD)
        await client.execute("TRUNCATE t")
        assert oldest_version(cluster.nodes[1].newest_view.value) == 0
        assert backup_bytes() > 4_900_000
        await client.execute("VACUUM FULL")
        assert backup_bytes() > 4_900_000
        await client.execute(DISCARD)
        assert backup_bytes() < 10_000


async def test_deleted_rows_leave_the_page_file_and_the_log_without_waiting_for_a_checkpoint(autojump_clock):
    async with opened() as (cluster, client):
        await client.execute("ALTER SYSTEM SET history_retention = '1s'")
        await client.execute("INSERT INTO t SELECT g, repeat('x', 400) FROM generate_series(1, 22000) g")
        await trio.sleep(CHECKPOINT_INTERVAL_S + 1)
        assert disk_bytes(cluster) > 9 * MIB
        await client.execute("DELETE FROM t WHERE id > 10")
        await trio.sleep(CHECKPOINT_INTERVAL_S / 2)
        assert disk_bytes(cluster) < MIB
        assert await client.execute("SELECT count(*) FROM t") == [(10,)]


@pytest.mark.parametrize(
    ("create", "drop", "kept"),
    [
        ("CREATE TABLE x (id SERIAL)", "DROP TABLE x", 0),
        ("CREATE TEMP TABLE x ()", "DISCARD TEMP", 0),
        ("CREATE SCHEMA x; CREATE FUNCTION x.f() RETURNS integer RETURN 1", "DROP SCHEMA x CASCADE", 0),
        ("CREATE ROLE x; ALTER ROLE x SET work_mem = '1MB'", "DROP ROLE x", 0),
        ("ALTER SYSTEM SET work_mem = '1MB'", "ALTER SYSTEM RESET work_mem", 0),
        ("CREATE EXTENSION citext", "DROP EXTENSION citext", 0),
        ("CREATE DATABASE x; SET database = x; CREATE TABLE x (); RESET database", "DROP DATABASE x", 1),
    ],
)
async def test_dropped_names_are_collected_and_the_catalog_keeps_its_version(autojump_clock, create, drop, kept):
    async with opened(3) as (cluster, client):
        for _ in range(2):
            for sql in (*create.split("; "), drop):
                await client.execute(sql)
            await trio.sleep(2)
            before = cluster.nodes[1].newest_view.value
            assert list(before.tree.tombstones(CATALOG, ROWS))
            await client.execute(DISCARD)
            for node in cluster.nodes.values():
                view = node.newest_view.value
                assert len(list(view.tree.tombstones(CATALOG, ROWS))) == kept
                old, new = Catalog.load(before), Catalog.load(view)
                assert (new.version, new.generation) == (old.version, old.generation)
