"""What a PostgreSQL client is told about its writes when something goes wrong around them."""

import socket
from contextlib import ExitStack
from random import Random
from struct import pack

import pytest
import trio

from mynode.base.errors import NodeBusyError
from mynode.server.postgres.server import PostgresServer
from mynode.session import group_commit
from mynode.session.api import StatementRequest
from mynode.sql.builtins.sleeping import Sleep
from tests.integration.test_postgres_pipelines import SYNC, execute, go_on, message, parse, query, run, told
from tests.support.waiting import users

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)", "INSERT INTO t SELECT i, 0 FROM generate_series(1, 9) i"
AUDITED = (
    *TABLE,
    "CREATE TABLE audit (id INTEGER)",
    "CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql"
    " AS $$BEGIN INSERT INTO audit VALUES (new.id); RETURN NULL; END$$",
    "CREATE CONSTRAINT TRIGGER note AFTER UPDATE ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()",
)
PIPELINE = parse("UPDATE t SET n = n + 1 WHERE id = $1") + b"".join(execute(each) for each in "1234")
SERIES = run("INSERT INTO t VALUES (20, 0)", "INSERT INTO t VALUES (21, 0)")


class Client:
    def __init__(self, stream):
        self.stream, self.send, self.session = stream, stream.send_all, None

    async def replies(self):
        """Up to ReadyForQuery, or to the end of the connection."""
        data = b""
        with trio.fail_after(120):
            while data[-6:-1] != b"Z\0\0\0\5":
                if not (more := await self.stream.receive_some()):
                    return [*told(data), "closed"]
                data += more
        return list(told(data))

    async def ask(self, data):
        await self.send(data + SYNC)
        return await self.replies()

    async def sql(self, text):
        await self.send(query(text))
        return await self.replies()


def server_on(cluster, node, **options):
    return PostgresServer(cluster.nodes[node].front, Random(2), **options)


@pytest.fixture
async def connect(nursery):
    """Connects through real sockets."""

    async def connect(server):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            pair = socket.create_connection(listener.getsockname()), listener.accept()[0]
        ours, its = (trio.SocketStream(sockets.enter_context(trio.socket.from_stdlib_socket(each))) for each in pair)
        nursery.start_soon(server.serve, its)
        client = Client(ours)
        await client.send(pack("!ii", 21, 196_608) + b"user\0mynode\0\0")
        assert (await client.replies())[-1] == "ZI"
        client.session = list(server._running)[-1]
        return client

    with ExitStack() as sockets:
        yield connect


@pytest.mark.parametrize("sent", [SERIES, PIPELINE], ids=["series", "pipeline"])
async def test_refused_implicit_commit_ends_the_connection(nursery, autojump_clock, connect, sent):
    async with users(nursery, *TABLE) as (cluster, (other, user, _)):
        front = cluster.nodes[user.node]._front
        client, queue = await connect(server_on(cluster, user.node)), front._queue

        def refuse_commit(statements):
            for connection, request in [each for each in statements if each[1].sql == "COMMIT"]:
                statements.remove((connection, request))
                connection.refuse(request, NodeBusyError("the node is busy"))
            queue(statements)

        front._queue = refuse_commit
        assert (await client.ask(sent))[-2:] == ["57P01", "closed"]
        assert await other("SELECT count(*), sum(n) FROM t") == [(9, 0)]


@pytest.mark.parametrize("sent", [SERIES + SYNC, PIPELINE + SYNC], ids=["series", "pipeline"])
async def test_cancelled_implicit_commit_leaves_no_transaction(nursery, autojump_clock, connect, monkeypatch, sent):
    async with users(nursery, *TABLE) as (cluster, (other, user, _)):
        client = await connect(server_on(cluster, user.node))
        committing, commit = trio.Event(), group_commit.commit

        def slowly(*arguments):
            committing.set()
            yield Sleep(1)
            return (yield from commit(*arguments))

        monkeypatch.setattr(group_commit, "commit", slowly)
        await client.send(sent)
        await committing.wait()
        client.session.cancel()  # as for a CancelRequest
        assert (await client.replies())[-2:] == ["57014", "ZI"]
        monkeypatch.undo()
        assert (await client.ask(run("INSERT INTO t VALUES (30, 0)")))[0] == "INSERT 0 1"
        await client.stream.aclose()
        await trio.sleep(1)
        assert await other("SELECT id FROM t WHERE id = 30") == [30]


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT bump(), '(02ab,1)'::tid FROM t WHERE id = 2",
        "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING repeat('x', 3000000), '(02ab,1)'::tid",
    ],
    ids=["select", "long_row"],
)
async def test_write_whose_result_has_no_binary_format(nursery, autojump_clock, connect, sql):
    bump = "CREATE FUNCTION bump() RETURNS int LANGUAGE sql AS 'UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n'"
    async with users(nursery, *TABLE, bump) as (cluster, (other, user, _)):
        client = await connect(server_on(cluster, user.node))
        answer = await client.ask(parse(sql) + message(b"B", b"\0\0", pack("!hhhh", 0, 0, 1, 1)) + go_on())
        assert (answer[0], await other("SELECT n FROM t WHERE id = 1")) == ("40003", [1])


@pytest.mark.parametrize(
    ("returned", "options"),
    [("'€'", "ENCODING 'latin1'"), ("'(02ab,1)'::tid", "FORMAT binary"), ("id", "FORMAT csv, FORCE_QUOTE (other)")],
    ids=["encoding", "binary", "column"],
)
async def test_copy_of_a_write_whose_rows_cannot_be_sent(nursery, autojump_clock, connect, returned, options):
    async with users(nursery, *TABLE) as (cluster, (other, user, _)):
        client = await connect(server_on(cluster, user.node))
        answer = await client.sql(f"COPY (UPDATE t SET n = 1 WHERE id = 1 RETURNING {returned}) TO STDOUT ({options})")
        assert (answer[-2:], await other("SELECT n FROM t WHERE id = 1")) == (["40003", "ZI"], [1])


async def test_connection_closed_for_memory_while_it_writes(nursery, autojump_clock, connect):
    async with users(nursery, *TABLE) as (cluster, (other, user, _)):
        server = server_on(cluster, user.node, max_kept_bytes=400_000)
        large, small = await connect(server), await connect(server)
        for name in "ab":
            await large.ask(parse(f"SELECT '{'x' * 140_000}'", name))
        for _ in range(3):
            await large.sql("UPDATE t SET n = n + 1 WHERE id = 2")
        for clock in cluster.clocks.values():
            clock.disk_delay_s = 0.2
        await large.send(query("UPDATE t SET n = n + 1 WHERE id = 1"))
        await trio.sleep(0.02)
        await small.ask(parse(f"SELECT '{'x' * 135_000}'", "c"))
        answer = await large.replies()
        await trio.sleep(5)
        assert (answer[0], await other("SELECT n FROM t WHERE id = 1")) == ("40003", [1])


async def test_nothing_follows_a_reply_that_was_cut_off(nursery, autojump_clock, connect):
    async with users(nursery, *TABLE) as (cluster, (other, user, _)):
        server = server_on(cluster, user.node, max_kept_bytes=400_000)
        slow, small = await connect(server), await connect(server)
        for name in "ab":
            await slow.ask(parse(f"SELECT '{'x' * 140_000}'", name))
        await slow.send(query("UPDATE t SET n = 1 RETURNING repeat('x', 3000000)"))
        await trio.sleep(1)
        await small.send(parse(f"SELECT '{'x' * 135_000}'", "c") + SYNC)  # The node closes the other connection.
        await small.replies()
        received = b"".join([data async for data in slow.stream])
        assert (b"FATAL" in received, await other("SELECT sum(n) FROM t")) == (False, [9])


async def test_arguments_of_execute_are_fresh(nursery, autojump_clock, connect):
    now = "CREATE FUNCTION n_now() RETURNS int STABLE LANGUAGE sql AS 'SELECT n FROM t WHERE id = 1'"
    async with users(nursery, *TABLE, now) as (cluster, (leader, user, _)):
        client = await connect(server_on(cluster, user.node))
        await client.sql("PREPARE p(int) AS SELECT $1")
        await trio.sleep(1)
        cluster.network.cut = {(leader.node, user.node)}  # This node lags for a moment.
        assert await leader("UPDATE t SET n = 7 WHERE id = 1") == []
        await client.send(query("EXECUTE p(n_now())"))
        await trio.sleep(0.05)
        cluster.network.heal()
        assert await client.replies() == ["T", "7", "SELECT 1", "ZI"]


async def test_deferred_trigger_fires_once_in_executemany(nursery, autojump_clock):
    async with users(nursery, *AUDITED) as (cluster, (other, user, _)):
        connection = cluster.nodes[user.node].front.connect()
        sequence = 0

        async def ask(sql, parameters=(), more=()):
            nonlocal sequence
            sequence += 1
            connection.submit([StatementRequest(b"s" * 16, sequence, sql, parameters, 20_000, False, 0, more=more)])
            while not (reply := (await connection.replies())[-1]).is_final:
                pass
            return reply.completion

        await ask("BEGIN")
        rows = [(each,) for each in range(1, 10)]
        while rows:
            done = await ask("UPDATE t SET n = 1 WHERE id = ? RETURNING repeat('x', 100000)", rows[0], tuple(rows[1:]))
            rows = rows[done.runs :]
        await ask("COMMIT")
        assert await other("SELECT id FROM audit GROUP BY id HAVING count(*) <> 1") == []
