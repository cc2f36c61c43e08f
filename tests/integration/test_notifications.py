"""LISTEN and NOTIFY across nodes, and what sessions can see of each other and do to each other."""

import struct
from contextlib import asynccontextmanager, closing
from random import Random

import pytest
import trio

import mynode
from mynode.base.errors import ConnectionFailedError, QueryCanceledError
from mynode.base.sql_errors import InsufficientPrivilegeError, InvalidParameterValueError
from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.mvcc.keyspace import MACHINE, NOTIFICATIONS
from mynode.tools.verification.simulation.in_process import InProcessCluster
from tests.support.sql_sessions import SessionDatabase
from tests.support.waiting import node_of


@asynccontextmanager
async def sessions(nursery, **options):
    """A cluster, and a session on each of its nodes, beginning with the leader."""
    cluster = InProcessCluster(3, seed=1, nursery=nursery, **options)
    await cluster.start_all()
    leader = await cluster.leader()
    async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
        yield cluster, [client.session(node=(leader - 1 + step) % 3) for step in range(3)]


async def run(session, *statements):
    return [(await session.execute(sql)).rows for sql in statements][-1]


async def heard(session):
    await trio.sleep(0.3)
    return [f"{each.channel} {each.payload}".strip() for each in session.take_notifications()]


async def pid_of(session):
    return (await run(session, "SELECT pg_backend_pid()"))[0][0]


def others_than(cluster, node):
    return [other for other in cluster.nodes if other != node]


async def test_a_listener_does_not_wait_for_the_heartbeats_of_a_busy_leader(nursery, autojump_clock):
    async with sessions(nursery) as (_, (sender, listener, _)):
        await run(listener, "LISTEN a")
        await trio.sleep(5)
        began = trio.current_time()
        for _ in range(40):
            await run(sender, "NOTIFY a")
            await listener.notifications()
        assert trio.current_time() - began < 0.5  # Virtual time; a heartbeat comes every 0.1 s.


async def test_notifications_follow_their_transactions(nursery, autojump_clock):
    async with sessions(nursery) as (cluster, (first, second, listener)):
        await run(listener, "LISTEN a", 'LISTEN "B"')
        await run(first, "BEGIN", "NOTIFY a, 'z'", "NOTIFY b", 'NOTIFY "B"', "NOTIFY a, 'z'", "SAVEPOINT s")
        await run(first, "NOTIFY a, 'undone'", "ROLLBACK TO s", "SELECT pg_notify('a', 'y')")
        await run(second, "NOTIFY a, 'z'", "BEGIN", "NOTIFY a, 'never'", "ROLLBACK")
        assert (await listener.notifications())[0].pid == await pid_of(second)
        await run(first, "COMMIT")
        await run(second, "BEGIN READ ONLY", "SELECT pg_notify('a', NULL)", "NOTIFY a, 'z'", "COMMIT")
        assert await heard(listener) == ["a z", "B", "a y", "a", "a z"]
        await run(first, "CREATE VIEW v AS SELECT pg_notify('a', 'view')::text", "TABLE v")
        assert await heard(listener) == ["a view"]
        await run(first, "CREATE DATABASE other", "SET database = other", "NOTIFY a")
        assert await heard(listener) == []
        assert not any(list(node.newest_view.value.scan(NOTIFICATIONS, MACHINE)) for node in cluster.nodes.values())
        for arguments in ("'', ''", "NULL, ''", "repeat('c', 64), ''", "'a', repeat('é', 4000)"):
            with pytest.raises(InvalidParameterValueError):
                await run(first, f"SELECT pg_notify({arguments})")


async def test_a_stable_function_notifies_from_a_cursor(nursery, autojump_clock):
    tell = "CREATE FUNCTION tell() RETURNS text STABLE LANGUAGE plpgsql AS $$BEGIN RETURN pg_notify('a', 'x'); END$$"
    async with sessions(nursery) as (_, (sender, listener, _)):
        await run(listener, tell, "LISTEN a")
        await run(sender, "BEGIN", "DECLARE c CURSOR FOR SELECT tell()", "FETCH ALL c", "COMMIT")
        assert await heard(listener) == ["a x"]


@pytest.mark.parametrize(
    "statements",
    [
        ["DECLARE c CURSOR FOR SELECT tell()", "FETCH ALL c"],
        ["DECLARE c CURSOR WITH HOLD FOR SELECT tell()"],
        ["SELECT tell(), changing() FROM one"],
    ],
    ids=["cursor", "held cursor", "beside a volatile function"],
)
async def test_a_handler_undoes_the_notifications_of_a_stable_function(nursery, autojump_clock, statements):
    tell = """CREATE FUNCTION tell() RETURNS text STABLE LANGUAGE plpgsql AS $$BEGIN
        BEGIN PERFORM pg_notify('a', 'kept'); EXCEPTION WHEN OTHERS THEN END;
        BEGIN PERFORM pg_notify('a', 'undone'); RAISE 'no'; EXCEPTION WHEN OTHERS THEN RETURN 'x'; END; END$$"""
    changing = "CREATE FUNCTION changing() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'"
    async with sessions(nursery) as (_, (sender, listener, _)):
        await run(listener, tell, changing, "CREATE TABLE one AS SELECT 1 AS n", "LISTEN a")
        await run(sender, "BEGIN", *statements, "COMMIT")
        assert await heard(listener) == ["a kept"]


async def test_a_sender_hears_itself_before_each_reply(nursery, autojump_clock):
    async with sessions(nursery) as (_, (_, session, _)):
        await run(session, "LISTEN a")
        for _ in range(3):
            await run(session, "BEGIN", "NOTIFY a", "COMMIT")
            assert len(session.take_notifications()) == 1


async def test_listening_follows_its_transaction(nursery, autojump_clock):
    async with sessions(nursery) as (_, (sender, listener, _)):
        await run(listener, "BEGIN", "LISTEN a", "SAVEPOINT s", "LISTEN b", "ROLLBACK TO s", "NOTIFY a", "NOTIFY b")
        assert await run(listener, "SELECT pg_listening_channels()") == []
        await run(listener, "COMMIT")
        assert [each.channel for each in listener.take_notifications()] == ["a"], "before the reply"
        await run(listener, "RESET ALL", "BEGIN", "UNLISTEN *")
        await run(sender, "NOTIFY a, 'held'")
        assert await heard(listener) == []
        assert await run(sender, "SELECT pg_notification_queue_usage() > 0") == [(True,)]
        assert await run(listener, "ROLLBACK", "SELECT pg_listening_channels()") == [("a",)]
        assert await heard(listener) == ["a held"]
        await run(listener, "DISCARD ALL")
        await run(sender, "NOTIFY a")
        assert await heard(listener) == []


async def test_concurrent_commits_keep_all_their_notifications(nursery, autojump_clock):
    async with sessions(nursery) as (cluster, (first, second, _)):
        await run(first, "LISTEN a")
        await run(second, "LISTEN a")

        async def send(session):
            for _ in range(4):
                await run(session, "BEGIN", "NOTIFY a, '2'", "NOTIFY a, '1'", "COMMIT")

        async with open_client(cluster.transports()[:1], ClientOptions()) as client, trio.open_nursery() as senders:
            for _ in range(5):
                senders.start_soon(send, client.session())
        await trio.sleep(0.3)
        received = first.take_notifications()
        assert [each.payload for each in received] == ["2", "1"] * 20
        assert second.take_notifications() == received


@pytest.mark.parametrize("fault", ["crash", "snapshot", "cut off", "overflow"])
async def test_a_listener_is_told_when_it_may_miss_something(nursery, autojump_clock, monkeypatch, fault):
    monkeypatch.setattr("mynode.server.requests.cluster_requests.LEADERLESS_S", 1 if fault == "cut off" else 100)
    options = {"checkpoint_entries": 4, "segment_bytes": 1024, "follower_patience_ticks": 40}
    async with sessions(nursery, **options) as (cluster, (sender, listener, _)):
        await run(listener, "LISTEN a")
        node = node_of(listener)
        if fault == "crash":
            await cluster.crash(node)
            await cluster.start(node)
        elif fault == "overflow":
            monkeypatch.setattr("mynode.session.listeners.MAX_UNREAD_NOTIFICATION_BYTES", 100)
            await run(listener, "BEGIN")
            await run(sender, "NOTIFY a", "NOTIFY a")
            await trio.sleep(0.3)
            await run(listener, "ROLLBACK")
        else:
            cluster.network.partition([node], others_than(cluster, node))
            await trio.sleep(3)
            for _ in range(3 if fault == "snapshot" else 1):
                await run(sender, *[f"NOTIFY a, '{'x' * 1000}'"] * 5)
                await trio.sleep(1)
            cluster.network.heal()
        with trio.fail_after(5), pytest.raises(ConnectionFailedError, match="may have been lost"):
            await listener.notifications()
        assert await run(listener, "SELECT pg_listening_channels()") == []
        await run(listener, "LISTEN a")
        await run(sender, "NOTIFY a, 'again'")
        assert await heard(listener) == ["a again"]


async def test_no_savepoint_restores_the_channels_of_a_listener_that_has_ended(nursery, autojump_clock):
    async with sessions(nursery) as (cluster, (_, listener, _)):
        await run(listener, "LISTEN a", "BEGIN", "SAVEPOINT s")
        for registry in [each for node in cluster.nodes for each in cluster.registries(node)]:
            registry.backends.listeners.end_all("the node fell behind")
        assert await run(listener, "SELECT 1", "ROLLBACK TO s", "COMMIT", "SELECT pg_listening_channels()") == []


@pytest.mark.usefixtures("unseen_sessions")
async def test_a_listener_ends_with_its_database(nursery, autojump_clock):
    async with sessions(nursery) as (_, (sender, listener, bystander)):
        await run(sender, "CREATE DATABASE old", "CREATE DATABASE kept")
        await run(listener, "SET database = old", "LISTEN a")
        await run(bystander, "SET database = kept", "LISTEN a")
        await run(sender, "DROP DATABASE old", "CREATE DATABASE other", "SET database = other", "NOTIFY a, 'secret'")
        with trio.fail_after(1), pytest.raises(ConnectionFailedError, match="database was dropped"):
            await listener.notifications()
        await run(sender, "SET database = kept", "NOTIFY a, 'kept'")
        assert await heard(bystander) == ["a kept"]


async def test_sessions_see_and_stop_each_other_across_nodes(nursery, autojump_clock):
    async with sessions(nursery) as (cluster, (admin, sleeper, idle)):
        pids = [await pid_of(session) for session in (admin, sleeper, idle)]
        assert len(set(pids)) == 3
        await run(idle, "CREATE TABLE t (a INTEGER)", "CREATE ROLE eve", "BEGIN", "INSERT INTO t VALUES (1)")

        async def sleep():
            with pytest.raises(QueryCanceledError, match="user request"):
                await run(sleeper, "SELECT pg_sleep(20)")

        async with trio.open_nursery() as tasks:
            tasks.start_soon(sleep)
            await trio.sleep(1)
            activity = "SELECT pid, state, wait_event, xact_start <= query_start FROM pg_stat_activity"
            assert set(await run(admin, activity)) == {
                (pids[0], "active", None, True),
                (pids[1], "active", "PgSleep", True),
                (pids[2], "idle in transaction", "ClientRead", True),
            }
            assert await run(admin, f"SELECT pg_cancel_backend({pids[1]}), pg_cancel_backend(-1)") == [(True, False)]
        assert await run(admin, f"SELECT pg_terminate_backend({pids[2]})") == [(True,)]
        with pytest.raises(QueryCanceledError, match="administrator"):
            await run(idle, "COMMIT")
        assert await run(idle, "TABLE t") == []
        await cluster.crash(node_of(sleeper))
        assert len(await run(admin, activity)) == 2
        began = trio.current_time()
        assert len(await run(admin, activity)) == 2
        assert trio.current_time() - began < 0.2, "no second wait for the node that is down"


class Wire:
    """Just enough of PostgreSQL's protocol."""

    def __init__(self, stream):
        self.stream, self.buffer = stream, b""

    async def until(self, last):
        """The bodies of the messages up to one of this type, by type."""
        found = {}
        while last not in found:
            while len(self.buffer) < 5 or len(self.buffer) <= (length := struct.unpack_from(">I", self.buffer, 1)[0]):
                self.buffer += await self.stream.receive_some()
            found[self.buffer[:1]], self.buffer = self.buffer[5 : length + 1], self.buffer[length + 1 :]
        return found

    async def query(self, sql, until=b"Z"):
        await self.stream.send_all(b"Q" + struct.pack(">I", len(sql) + 5) + sql.encode() + b"\0")
        return await self.until(until) if until else None


async def connected(cluster, user="mynode"):
    wire, start = Wire(await cluster.connect_postgres()), f"\0\3\0\0user\0{user}\0database\0mynode\0\0".encode()
    await wire.stream.send_all(struct.pack(">I", len(start) + 4) + start)
    return wire, int.from_bytes((await wire.until(b"Z"))[b"K"][:4], "big")


async def test_postgresql_clients_are_notified_and_terminated(nursery, autojump_clock):
    async with sessions(nursery) as (cluster, (admin, _, _)):
        with trio.fail_after(10):
            (listener, pid), (sleeper, sleeper_pid) = await connected(cluster), await connected(cluster)
            own = await listener.query("LISTEN a; NOTIFY a, 'own'")
            assert own[b"A"] == struct.pack(">I", pid) + b"a\0own\0"
            await run(admin, "NOTIFY a, 'idle'")
            assert (await listener.until(b"A"))[b"A"].endswith(b"a\0idle\0")
            await sleeper.query("SELECT pg_sleep(100)", until=None)
            await trio.sleep(0.1)
            for wire, target in ((listener, pid), (sleeper, sleeper_pid)):
                assert await run(admin, f"SELECT pg_terminate_backend({target}, 1000)") == [(True,)]
                assert b"FATAL\0C57P01" in (await wire.until(b"E"))[b"E"]


def test_who_may_signal_whom():
    database = SessionDatabase()
    admin = database.session()
    for sql in ("CREATE USER ada", "CREATE USER bob", "CREATE USER eve", "GRANT ada TO bob"):
        admin.execute(sql)
    ada, bob, eve = (database.session(user=name) for name in ("ada", "bob", "eve"))
    assert bob.execute("SELECT pg_terminate_backend(2)") == [(True,)]
    for session, target in ((ada, 3), (eve, 2), (bob, 1)):
        with pytest.raises(InsufficientPrivilegeError):
            session.execute(f"SELECT pg_cancel_backend({target})")
    admin.execute("GRANT mynode_operator TO eve")
    assert eve.execute("SELECT pg_terminate_backend(2)") == [(True,)]
    with pytest.raises(InsufficientPrivilegeError):
        eve.execute("SELECT pg_terminate_backend(1)")


def test_the_dbapi_receives_notifications(tmp_path):
    with closing(mynode.connect(f"file:{tmp_path}")) as connection:
        connection.cursor().execute("LISTEN a")
        connection.cursor().execute("NOTIFY a, 'x'")
        assert connection.notifications() == []
        connection.commit()
        assert [(each.channel, each.payload) for each in connection.notifications(timeout=None)] == [("a", "x")]
