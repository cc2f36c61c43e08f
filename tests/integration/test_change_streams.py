"""Replication connections to three nodes in virtual time. The simulation checks what they carry under faults."""

from random import Random

import pytest
import trio

from mynode.relation import pgoutput
from mynode.relation.pgoutput import Begin, Commit, Insert
from mynode.server.postgres.change_stream import ChangeStream
from mynode.tools.verification.workloads.databases import NotDone
from mynode.tools.verification.workloads.postgres import ReplicationConnection
from tests.support.proxied import Client, message, proxied

SET_UP = "CREATE TABLE t (id INT PRIMARY KEY, v TEXT)", "CREATE PUBLICATION p FOR TABLE t"
START = "START_REPLICATION SLOT s LOGICAL 0/0 (proto_version '4', publication_names 'p'{})"


def consumer_of(cluster):
    return ReplicationConnection(cluster.connect_postgres, 60, Random(1))


async def as_ann(cluster, nursery):
    client = Client(await cluster.connect_postgres(), None, nursery)
    await client.stream.send_all(message(b" ", b"\0\3\0\0user\0ann\0database\0mynode\0replication\0database\0\0")[1:])
    await client.answer()
    return client


async def started(cluster, options=""):
    await (consumer := consumer_of(cluster)).query(START.format(options))
    return consumer


async def transaction(consumer):
    """The messages of the plugin up to the next commit."""
    messages = []
    while not messages or messages[-1][:1] != b"C":
        messages += filter(None, [(await consumer.next_message())[1]])
    return messages


async def inserted(consumer):
    """The ids that the next transaction inserts, and the position after it."""
    begin, *changes, commit = map(pgoutput.decode, await transaction(consumer))
    assert (type(begin), type(commit)) == (Begin, Commit)
    return [int(each.new[0]) for each in changes if isinstance(each, Insert)], commit.end_lsn


async def test_a_slot_goes_on_after_what_its_one_consumer_has_confirmed(nursery, autojump_clock):
    async with proxied(nursery, *SET_UP, "SELECT pg_create_logical_replication_slot('s', 'pgoutput')") as world:
        sql, cluster = await world.connect(), world.cluster
        await sql("INSERT INTO t VALUES (1), (2)", "BEGIN; INSERT INTO t VALUES (9); ROLLBACK")
        await sql("INSERT INTO t VALUES (3)")
        first = await started(cluster)
        ids, position = await inserted(first)
        assert (ids, (await inserted(first))[0]) == ([1, 2], [3])
        await first.confirm(position)
        await trio.sleep(1)
        assert await sql("SELECT state, flush_lsn FROM pg_stat_replication") == [
            ("streaming", pgoutput.lsn_text(position))
        ]
        assert await sql("SELECT pg_drop_replication_slot('s')") == "55006"
        with pytest.raises(NotDone, match="is active for PID"):
            await started(cluster)

        for node in list(cluster.nodes):
            await (await world.harm("kill", node))()
        second = await started(cluster, ", binary 'true'")
        assert (await transaction(second))[2].endswith(b"b\0\0\0\4\0\0\0\3n")

        await sql("ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'", "INSERT INTO t VALUES (4, repeat('x', 1200000))")
        await trio.sleep(15)
        assert await sql("SELECT wal_status FROM pg_replication_slots") == ["lost"]
        with pytest.raises(NotDone, match="can no longer access"):
            await started(cluster)


async def test_rights_temporary_slots_and_exported_snapshots(nursery, autojump_clock):
    async with proxied(nursery, *SET_UP, "CREATE USER ann", "INSERT INTO t VALUES (1)") as world:
        sql, create = await world.connect(), "CREATE_REPLICATION_SLOT s TEMPORARY LOGICAL pgoutput"
        assert (await as_ann(world.cluster, nursery)).closed == "42501"
        assert await (await world.connect(user="ann"))("SELECT pg_drop_replication_slot('s')") == "42501"
        await sql("ALTER ROLE ann REPLICATION")
        ann = await as_ann(world.cluster, nursery)
        assert await ann("TABLE t") == "42501"
        assert await ann("CREATE_REPLICATION_SLOT s PHYSICAL") == "0A000"
        ((_, _, snapshot, _),) = await ann(create)
        await sql("INSERT INTO t VALUES (2)", "BEGIN ISOLATION LEVEL REPEATABLE READ")
        assert await sql(f"SET TRANSACTION SNAPSHOT '{snapshot}'", "SELECT id FROM t") == ["1"]
        await sql("COMMIT", "ALTER ROLE ann NOREPLICATION")
        assert await ann("IDENTIFY_SYSTEM") == "42501"
        await ann.stream.aclose()
        await trio.sleep(15)
        assert await sql("TABLE pg_replication_slots") == []

        await sql("SELECT pg_create_logical_replication_slot('s', 'test_decoding')", "INSERT INTO t VALUES (3)")
        consume = "SELECT count(*) FROM pg_logical_slot_get_changes('s', NULL, NULL)"
        assert await sql("BEGIN", consume) == ["3"]
        await (await world.harm("kill", sql.place))()
        assert await sql("COMMIT") == "40001", "the proxy must not consume changes a second time"
        assert await sql(consume) == ["0"]


async def test_a_slot_gets_no_changes_of_an_unlogged_table(nursery, autojump_clock):
    slot = "SELECT pg_create_logical_replication_slot('s', 'test_decoding')"
    async with proxied(nursery, "CREATE UNLOGGED TABLE cache (n INT)", slot) as world:
        sql = await world.connect()
        await sql("INSERT INTO cache VALUES (1)", "TRUNCATE cache", "INSERT INTO cache VALUES (2)")
        await sql("ALTER TABLE cache SET LOGGED", "INSERT INTO cache VALUES (3)")
        changes = "SELECT data FROM pg_logical_slot_get_changes('s', NULL, NULL) WHERE data LIKE 'table%'"
        assert await sql(changes) == ["table public.cache: INSERT: n[integer]:3"]


async def test_the_slot_of_the_backup_is_active_and_only_a_superuser_drops_it(nursery, autojump_clock):
    async with proxied(nursery, "CREATE USER ann REPLICATION") as world:
        await world.cluster.nodes[await world.cluster.leader()].slots.create("mynode_backup")
        sql, ann = await world.connect(), await as_ann(world.cluster, nursery)
        assert await sql("SELECT slot_name FROM pg_replication_slots WHERE active") == ["mynode_backup"]
        assert await ann("DROP_REPLICATION_SLOT mynode_backup") == "42501"
        assert await ann(drop := "SELECT pg_drop_replication_slot('mynode_backup')") == "42501"
        assert await sql(drop, "TABLE pg_replication_slots") == []


async def test_a_stream_begins_with_the_position_of_its_slot(nursery, autojump_clock, monkeypatch):
    """Also if the sender is late: PostgreSQL's apply worker would end a table's first copy at an older position."""

    async def send_nothing(*_):
        await trio.sleep_forever()

    monkeypatch.setattr(ChangeStream, "_send", send_nothing)
    async with proxied(nursery, *SET_UP, "SELECT pg_create_logical_replication_slot('s', 'pgoutput')") as world:
        sql = await world.connect()
        await sql("INSERT INTO t VALUES (1)")
        await sql("SELECT pg_replication_slot_advance('s', pg_current_wal_lsn())")
        position, data = await (await started(world.cluster)).next_message()
        assert data is None
        assert await sql("SELECT confirmed_flush_lsn FROM pg_replication_slots") == [pgoutput.lsn_text(position)]


@pytest.mark.parametrize("name", ["Änderungen", "P" * 70, '"' + "Ä" * 40 + '"', '"a,""B"'])
async def test_publications_are_named_as_in_sql(nursery, autojump_clock, name):
    slot = "SELECT pg_create_logical_replication_slot('s', 'pgoutput')"
    async with proxied(nursery, SET_UP[0], f"CREATE PUBLICATION {name} FOR TABLE t", slot) as world:
        sql, consumer, names = await world.connect(), consumer_of(world.cluster), f"publication_names', ' {name} , q"
        await sql("INSERT INTO t VALUES (1)")
        changes = f"pg_logical_slot_peek_binary_changes('s', NULL, NULL, 'proto_version', '1', '{names}')"
        assert await sql(f"SELECT chr(get_byte(data, 0)) FROM {changes}") == ["B", "R", "I", "C"]
        await consumer.query(START.format("").replace("'p'", f"'{name}'"))
        assert (await inserted(consumer))[0] == [1]


async def test_long_names_of_a_login_are_cut(nursery, autojump_clock):
    name = "n" * 70
    async with proxied(nursery, f"CREATE USER {name}", f"CREATE DATABASE {name}") as world:
        client = Client(await world.cluster.connect_postgres(), None, nursery)
        await client.stream.send_all(message(b" ", b"\0\3\0\0user\0%b\0\0" % name.encode())[1:])
        await client.answer()
        assert await client("SELECT current_user, current_database()") == [(name[:63], name[:63])]
