"""What transactions record for logical slots, on three nodes in virtual time."""

from unittest.mock import AsyncMock

import pytest
import trio
from msgspec import msgpack

from mynode.base.errors import MyNodeError
from mynode.base.sql_errors import ActiveTransactionError, SerializationFailureError, UniqueViolationError
from mynode.mvcc import keyspace
from mynode.mvcc.events import Events
from mynode.mvcc.slots import Recording, all_slots, slot_key
from mynode.server.replication.slot_client import SlotClient
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient

CREATE = "SELECT pg_create_logical_replication_slot('s', 'test_decoding')"
WORK_BYTES = 8_192


@pytest.fixture
async def nodes(nursery, autojump_clock):
    cluster = InProcessCluster(3, seed=1, nursery=nursery, work_bytes=WORK_BYTES)
    await cluster.start_all()
    await SqlClient(cluster.nodes[await cluster.leader()]).execute("CREATE TABLE t (id INT PRIMARY KEY, u INT UNIQUE)")
    return list(cluster.nodes.values())


async def run(client, *statements):
    for sql in statements:
        await client.execute(sql)


async def changes(client):
    rows = await client.execute("SELECT data FROM pg_logical_slot_get_changes('s', NULL, NULL, 'include-xids', 'off')")
    return [data.removeprefix("table public.t: ").replace("[integer]", "") for (data,) in rows]


def slots_of(node):
    return [slot.recording for slot in all_slots(node.newest_view.value.tree)]


async def test_nothing_is_recorded_without_a_logical_slot(nodes, monkeypatch):
    monkeypatch.delattr(Events, "savepoint")
    await nodes[0].slots.create("physical")
    await run(SqlClient(nodes[0]), "INSERT INTO t VALUES (1)", "BEGIN", "UPDATE t SET id = 2", "TRUNCATE t")
    await run(SqlClient(nodes[0]), "SELECT pg_logical_emit_message(true, 'for', 'nobody')")


async def test_a_slot_without_events_is_stored_as_in_format_4(nodes):
    slot = await nodes[0].slots.create("physical")
    _, stored = nodes[0].newest_view.value.tree.get(slot_key("physical"))
    assert msgpack.decode(stored)[7:] == [0, slot.since_ms, False, ""]


async def test_the_truncation_of_an_empty_table_is_published(nodes):
    client = SqlClient(nodes[0])
    await run(client, CREATE, "TRUNCATE t", "BEGIN", "TRUNCATE t", "COMMIT")
    assert await changes(client) == ["BEGIN", "TRUNCATE: (no-flags)", "COMMIT"] * 2


async def test_a_new_slot_waits_for_earlier_writers_but_not_for_readers(nodes):
    creator, writer, reader = map(SqlClient, nodes)
    await run(reader, "BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE t")
    await run(writer, "BEGIN", "INSERT INTO t VALUES (1)")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(creator.execute, CREATE)
        await trio.sleep(1.5)
        assert slots_of(nodes[0]) == [Recording.WAITING]
        await run(writer, "INSERT INTO t SELECT generate_series(10, 2000)", "COMMIT")
    await run(reader, "ALTER TABLE t ADD n INT", "INSERT INTO t VALUES (3, 3, 3)", "COMMIT")
    assert await changes(creator) == ["BEGIN", "INSERT: id:3 u:3 n:3", "COMMIT"]


async def test_a_slot_that_is_cancelled_while_it_waits_is_gone(nodes):
    creator, writer, _ = map(SqlClient, nodes)
    await run(writer, "BEGIN", "INSERT INTO t VALUES (1)")
    await creator.execute("SET statement_timeout = '300ms'")
    with pytest.raises(MyNodeError, match="timeout"):
        await creator.execute(CREATE)
    await trio.sleep(0.3)
    assert slots_of(nodes[0]) == []
    with pytest.raises(ActiveTransactionError):
        await writer.execute(CREATE)


@pytest.mark.parametrize(
    "sql", ["INSERT INTO t VALUES (1)", "INSERT INTO t SELECT generate_series(1, 999)", "TRUNCATE t"]
)
async def test_a_commit_without_events_is_rejected(nodes, sql, monkeypatch):
    """The slot does not wait, as if the writer's node were silent."""
    creator, writer, _ = map(SqlClient, nodes)
    monkeypatch.setattr(SlotClient, "_wait_for_writers", AsyncMock())
    await run(writer, "INSERT INTO t VALUES (0)", "BEGIN", sql)
    await creator.execute(CREATE)
    with pytest.raises(SerializationFailureError):
        await writer.execute("COMMIT")
    assert (await changes(creator), await creator.execute("SELECT id FROM t")) == ([], [(0,)])


async def test_what_is_never_published_can_be_committed(nodes):
    client = SqlClient(nodes[0])
    await run(client, "INSERT INTO t VALUES (1)", "CREATE TABLE gone AS TABLE t", CREATE, "DROP TABLE gone")
    await run(client, "SELECT lo_from_bytea(7, 'a')", "SELECT lo_unlink(7)", "CREATE INDEX ON t (u, id)", "ANALYZE")
    await run(client, "CREATE MATERIALIZED VIEW m AS TABLE t", "REFRESH MATERIALIZED VIEW m", "VACUUM FULL")
    await run(client, "CREATE DATABASE copy TEMPLATE mynode", "DROP DATABASE copy", "CREATE TEMP TABLE own AS TABLE t")
    assert await changes(client) == []


async def test_statements_that_meet_are_published_once_each(nodes):
    """They run again after conflicts, or in batches."""
    await run(SqlClient(nodes[0]), "INSERT INTO t VALUES (1, 0)", CREATE)

    async def count_up(node, *around):
        client = SqlClient(node)
        for _ in range(3):
            await run(client, *around[:1], "UPDATE t SET u = u + 1", *around[1:])

    async with trio.open_nursery() as nursery:
        for node in nodes:
            nursery.start_soon(count_up, node)
            nursery.start_soon(count_up, node)
            nursery.start_soon(count_up, node, "BEGIN ISOLATION LEVEL READ COMMITTED", "COMMIT")
    wanted = [each for u in range(1, 28) for each in ("BEGIN", f"UPDATE: id:1 u:{u}", "COMMIT")]
    assert await changes(SqlClient(nodes[0])) == wanted


async def test_events_spill_and_are_collected_in_the_end(nodes, monkeypatch):
    client, held, add = SqlClient(nodes[0]), [], Events.add
    monkeypatch.setattr(Events, "add", lambda self, event: (held.append(self.held_bytes), add(self, event)))
    emit = "SELECT count(pg_logical_emit_message(true, 'n', lpad(g::text, 999))) FROM generate_series({}, {}) g"
    await run(client, CREATE, "BEGIN", emit.format(1, 10), "SAVEPOINT s", emit.format(1, 30), "ROLLBACK TO s")
    await run(client, emit.format(11, 99), "COMMIT")
    assert max(held) < WORK_BYTES
    found = await client.execute("SELECT lsn, data FROM pg_logical_slot_get_changes('s', NULL, NULL)")
    assert [int(data[-9:]) for _, data in found[1:-1]] == list(range(1, 100))
    assert len({lsn for lsn, _ in found}) == len(found)
    await client.execute("VACUUM (FULL, DISCARD_HISTORY)")
    assert not list(nodes[0].newest_view.value.scan(keyspace.STAGED, keyspace.PUBLISHED))


@pytest.mark.parametrize("rows", [3, 500])
async def test_the_journal_keeps_rows_only_for_a_backup(nodes, rows):
    client, slots = SqlClient(nodes[0]), nodes[0].slots

    async def kept(first):
        version = (await slots.fresh_view()).version
        await client.execute(f"INSERT INTO t SELECT {first} + g FROM generate_series(1, {rows}) g")
        (commit,) = slots.reader().commits(version, (await slots.fresh_view()).version)
        return sum(len(keys) for keys, _ in commit.chunks(keyspace.ROWS, keyspace.INDEXES))

    await client.execute(CREATE)
    assert await kept(0) == 0
    await slots.create("backup")
    assert await kept(1000) == rows
    assert len(await changes(client)) == 2 * (rows + 2)


async def test_a_message_outside_its_transaction_outlasts_a_rollback(nodes):
    client = SqlClient(nodes[0])
    await run(client, CREATE, "BEGIN", "SELECT pg_logical_emit_message(true, 'p', 'lost')")
    await run(client, "SELECT pg_logical_emit_message(false, 'p', 'beat') FROM generate_series(1, 2)", "ROLLBACK")
    await run(client, "CREATE DATABASE other", "SET database = other", "SELECT pg_logical_emit_message(false, 'p', '')")
    assert await changes(SqlClient(nodes[1])) == ["message: transactional: 0 prefix: p, sz: 4 content:beat"] * 2


async def test_a_message_is_enough_for_a_commit(nodes):
    client, emit = SqlClient(nodes[0]), "SELECT pg_logical_emit_message(true, 'p', 'alone')"
    await run(client, f"CREATE VIEW v AS {emit}", f"CREATE FUNCTION f() RETURNS pg_lsn LANGUAGE sql RETURN ({emit})")
    await run(client, CREATE, emit, "TABLE v", "SELECT f()", "BEGIN READ ONLY", emit, "COMMIT")
    assert await changes(client) == ["BEGIN", "message: transactional: 1 prefix: p, sz: 5 content:alone", "COMMIT"] * 4


async def test_a_row_waits_for_the_unique_value_that_it_takes(nodes):
    client = SqlClient(nodes[0])
    await run(client, "INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)", CREATE, "UPDATE t SET u = u + 1")
    assert (await changes(client))[1:-1] == ["UPDATE: id:3 u:4", "UPDATE: id:2 u:3", "UPDATE: id:1 u:2"]
    await run(client, "BEGIN", "SAVEPOINT s")
    with pytest.raises(UniqueViolationError):
        await client.execute("UPDATE t SET id = id + 1 WHERE id < 3")
    await run(client, "ROLLBACK TO s", "UPDATE t SET id = 3 - id WHERE id < 3", "COMMIT")
    assert (await changes(client))[1:-1] == [
        "DELETE: id:1",
        "UPDATE: old-key: id:2 new-tuple: id:1 u:3",
        "INSERT: id:2 u:2",
    ]


async def test_batches_are_recorded_in_the_order_of_their_rows(nodes):
    client = SqlClient(nodes[0])
    await run(client, "CREATE TABLE p (id INT PRIMARY KEY) PARTITION BY HASH (id)")
    await run(client, *(f"CREATE TABLE p{n} PARTITION OF p FOR VALUES WITH (MODULUS 2, REMAINDER {n})" for n in (0, 1)))
    await run(client, "INSERT INTO t SELECT generate_series(1, 30, 2)", CREATE)
    for sql in (
        "INSERT INTO p SELECT generate_series(1, 30)",
        "MERGE INTO t USING (SELECT g FROM generate_series(1, 30) g ORDER BY g) s ON id = g "
        "WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (g)",
        "INSERT INTO t SELECT generate_series(1, 30) ON CONFLICT (id) DO UPDATE SET id = excluded.id",
    ):
        await client.execute(sql)
        assert [int(each.partition("id:")[2].split()[0]) for each in (await changes(client))[1:-1]] == [*range(1, 31)]
