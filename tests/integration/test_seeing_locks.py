"""What any node shows of the cluster's locks: `pg_locks`, `pg_blocking_pids` and wait events."""

from random import Random
from struct import pack, unpack_from

import trio
from trio.testing import memory_stream_pair

from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.server.postgres.requests import CANCEL
from mynode.server.postgres.server import PostgresServer
from mynode.tools.console import overview
from mynode.transactions import lock_report
from tests.support.waiting import users

TABLE = "CREATE TABLE t (id TEXT PRIMARY KEY, n INTEGER)", "INSERT INTO t VALUES ('a', 1), ('b', 2), ('c', 3)"
LOCKS = "SELECT pid, locktype, relation::regclass::text, mode, granted FROM pg_locks"
WAITS = "SELECT pid, wait_event, pg_blocking_pids(pid) FROM pg_stat_activity WHERE wait_event_type = 'Lock' ORDER BY 1"


async def pids_of(*sessions):
    return [(await session("SELECT pg_backend_pid()"))[0] for session in sessions]


async def test_waits_for_rows_and_tables_are_seen_from_any_node(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, c)):
        first, second, third = await pids_of(a, b, c)
        await a("BEGIN", "UPDATE t SET n = 0")
        short = await b.waits("UPDATE t SET n = 5 WHERE id = 'a'")
        ((waiter, _, _, *wait),) = await c(overview._WAITS)
        holders = [str(first), "idle in transaction", "UPDATE t SET n = $1"]
        assert (waiter, wait) == (second, ["tuple", "t", "ExclusiveLock", *holders])
        for observer in (a, c):
            assert sorted(await observer(LOCKS)) == sorted(
                [
                    (first, "relation", "t", "RowExclusiveLock", True),
                    (first, "tuple", "t", "ExclusiveLock", True),
                    (second, "relation", "t", "RowExclusiveLock", True),
                    (second, "tuple", "t", "ExclusiveLock", False),
                ]
            )
            assert await observer(WAITS) == [(second, "transactionid", [first])]
        for pid, by, answer in (second, first, True), (second, third, False), (-1, first, False):
            assert await c(f"SELECT pg_isolation_test_session_is_blocked({pid}, ARRAY[{by}, NULL])") == [answer]
        await a("COMMIT")
        assert await short.result() == []

        await a("BEGIN", "INSERT INTO t VALUES ('d', 4)")
        await b.waits("BEGIN", "LOCK TABLE t IN SHARE MODE")
        await c.waits("BEGIN", "DELETE FROM t WHERE id = 'b'")
        assert await a(WAITS) == sorted([(second, "relation", [first]), (third, "relation", [second])])


async def test_advisory_locks_are_shown_as_in_postgresql(nursery, autojump_clock):
    async with users(nursery) as (_, (a, b, c)):
        first, second = await pids_of(a, b)
        await a("SELECT pg_advisory_lock(-2), pg_advisory_lock(-2), pg_advisory_lock_shared(7, -1)")
        waiting = await b.waits("SELECT pg_advisory_xact_lock(7, -1)::text")
        query = """SELECT pid, classid::int8, objid::int8, objsubid, mode, granted FROM pg_locks
            JOIN pg_database AS d ON d.oid = database WHERE locktype = 'advisory' AND datname = current_database()"""
        assert set(await c(query)) == {
            (first, 2**32 - 1, 2**32 - 2, 1, "ExclusiveLock", True),
            (first, 7, 2**32 - 1, 2, "ShareLock", True),
            (second, 7, 2**32 - 1, 2, "ExclusiveLock", False),
        }
        assert await c(WAITS) == [(second, "advisory", [first])]
        await a("SELECT pg_advisory_unlock_all()")
        assert await waiting.result() == [""]
        assert await b(LOCKS) == []


async def test_the_list_outlives_its_leader_and_keeps_waits_when_it_is_cut(nursery, autojump_clock, monkeypatch):
    async with users(nursery, *TABLE, "CREATE DATABASE other") as (cluster, (a, b, c)):
        holder, waiter = await pids_of(b, c)
        await b("BEGIN", "ALTER TABLE t ADD m INTEGER")
        await c.waits("DELETE FROM t")
        await cluster.crash(a.node)
        assert await b(f"SELECT pg_blocking_pids({waiter})") == [[holder]]
        async with open_client(cluster.transports(), ClientOptions(database="other"), random=Random(2)) as client:
            query = "SELECT DISTINCT datname FROM pg_locks LEFT JOIN pg_database AS d ON d.oid = database"
            assert (await client.session(node=b.node - 1).execute(query)).rows == [("mynode",)]
        monkeypatch.setattr(lock_report, "MAX_LISTED_LOCKS", 1)
        assert await b(LOCKS) == [(waiter, "relation", "t", "RowExclusiveLock", False)]


async def test_a_cancel_request_reaches_its_session_through_any_node(nursery, autojump_clock):
    async with users(nursery) as (cluster, _):

        async def send(node, body):
            here, there = memory_stream_pair()
            nursery.start_soon(PostgresServer(cluster.nodes[node].front, Random(node)).serve, there)
            await here.send_all(pack(">I", 4 + len(body)) + body)
            return here

        async def received(stream):
            await trio.sleep(0.5)
            with trio.move_on_after(0.1):
                return await stream.receive_some()
            return b""

        client = await send(1, pack(">I", 3 << 16) + b"user\0mynode\0\0")
        pid, secret = unpack_from(">II", (await received(client)).partition(b"K\0\0\0\x0c")[2])
        await client.send_all(b"Q" + pack(">I", 24) + b"SELECT pg_sleep(99)\0")
        await received(client)
        await send(2, pack(">III", CANCEL, pid, secret ^ 1))
        assert await received(client) == b""
        await send(2, pack(">III", CANCEL, pid, secret))
        assert b"57014" in await received(client)
