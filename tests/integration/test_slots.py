"""Replication slots on three nodes in virtual time: they outlast a failover, and cannot fill the disks."""

import pytest
import trio

from mynode.base.sql_errors import DuplicateObjectError, InvalidNameError, ObjectInUseError, PrerequisiteStateError
from mynode.mvcc import keyspace
from mynode.mvcc.slots import all_slots, current_position
from mynode.relation.database_names import database_ids
from mynode.sql.builtins.slots import Creator
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient


@pytest.fixture
async def cluster(nursery):
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    await cluster.start_all()
    await SqlClient(cluster.nodes[await cluster.leader()]).execute("CREATE TABLE t (id INT PRIMARY KEY, v TEXT)")
    return cluster


def journal_of(node):
    return list(node.newest_view.value.scan(keyspace.JOURNAL, keyspace.HISTORY))


async def test_another_node_goes_on_where_the_leader_has_ended(cluster, autojump_clock):
    old = cluster.nodes[await cluster.leader()]
    slot = await old.slots.create("reader")
    for number in range(3):
        await SqlClient(old).execute(f"INSERT INTO t VALUES ({number})")
    first, *others = [commit.version for commit in old.slots.reader().commits(slot.version)]
    await old.slots.advance(slot, first)
    await cluster.crash(old.node_id)
    new = cluster.nodes[await cluster.leader()]
    slot = await new.slots.find("reader")
    assert [commit.version for commit in new.slots.reader().commits(slot.version)] == others
    for name, error in (("reader", DuplicateObjectError), ("Reader", InvalidNameError)):
        with pytest.raises(error):
            await new.slots.create(name)
    await new.slots.advance(slot, others[-1])
    await trio.sleep(20)
    version = new.newest_view.value.version
    await new.slots.advance(slot, version)
    await trio.sleep(20)
    assert (journal_of(new), new.newest_view.value.version) == ([], version)


async def test_a_displaced_holder_does_not_move_the_slot_past_the_new_one(cluster, autojump_clock):
    node = cluster.nodes[await cluster.leader()]
    displaced = await node.slots.acquire(await node.slots.create("reader"), pid=1001)
    await SqlClient(node).execute("INSERT INTO t VALUES (1)")
    holder = await node.slots.acquire(displaced, pid=1002)
    end = current_position(node.newest_view.value)
    with pytest.raises(ObjectInUseError):
        await node.slots.confirm(displaced, end, releases=True)
    assert await node.slots.find("reader") == holder
    assert (await node.slots.confirm(holder, end)).position == end


async def test_a_slot_does_not_pass_its_reader_over_versions_without_commits(cluster, autojump_clock):
    node = cluster.nodes[await cluster.leader()]
    holder = await node.slots.acquire(await node.slots.create("reader"), pid=1001)
    await SqlClient(node).execute("INSERT INTO t VALUES (1)")
    read, end = node.newest_view.value.version, current_position(node.newest_view.value)
    await node.slots.drop(await node.slots.create("other"))
    assert (await node.slots.confirm(holder, end, read=read)).position == end
    assert list(node.slots.reader().commits(read)) == []


async def test_an_abandoned_slot_is_announced_and_then_given_up(cluster, autojump_clock):
    node = cluster.nodes[await cluster.leader()]
    client, slot = SqlClient(node), await node.slots.create("abandoned")
    await client.execute("ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'")
    await client.execute("INSERT INTO t VALUES (1, repeat('x', 600000))")
    assert "abandoned is 1 MiB behind, and will be lost at 1 MiB" in node.warnings[0]
    await client.execute("INSERT INTO t VALUES (2, repeat('x', 600000))")
    await trio.sleep(20)
    assert "abandoned is lost" in node.warnings[0]
    assert journal_of(node) == []
    with pytest.raises(PrerequisiteStateError, match="can no longer access"):
        await node.slots.advance(slot, slot.version)


async def test_slots_end_with_their_session_or_database(cluster, autojump_clock):
    node = cluster.nodes[await cluster.leader()]
    client = SqlClient(node)
    await client.execute("CREATE DATABASE other")
    await node.slots.create("of_database", database_ids(node.newest_view.value)["other"], "pgoutput")
    await node.slots.create("of_nobody", creator=Creator(999, True))
    await node.slots.create(
        "of_session", creator=Creator((await client.execute("SELECT pg_backend_pid()"))[0][0], True)
    )
    await client.execute("DROP DATABASE other")
    await trio.sleep(40)
    assert [slot.name for slot in all_slots(node.newest_view.value.tree)] == ["of_session"]
