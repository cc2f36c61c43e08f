"""A client gets the same bytes on each kind of line: a socket, TLS, and a stream without a socket."""

from __future__ import annotations

import socket
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from random import Random
from struct import pack
from unittest.mock import Mock, create_autospec

import pytest
import trio
from trio.testing import memory_stream_pair, wait_all_tasks_blocked

from mynode.actors.sql_session.actor import StatementRunner
from mynode.base.limits import SHORT_STATEMENT_CHARS
from mynode.base.pausing import counted_turns
from mynode.base.security.certificates import Certificates
from mynode.client.embedded import open_embedded
from mynode.loop.driver import Driver
from mynode.server.postgres.server import PostgresServer
from mynode.tools.cluster.admin.certificates import create_ca, create_node
from tests.integration.test_postgres_pipelines import SYNC, execute, go_on, message, parse, query, run, told

READY = b"Z\0\0\0\5"
ASK_FOR_TLS = pack("!ii", 8, 80_877_103)
START = pack("!ii", 21, 196_608) + b"user\0mynode\0\0"


def bound(statement: str, *values: bytes | None, formats: int = 0, after: bytes = b"") -> bytes:
    fields = [pack("!i", -1) if value is None else pack("!i", len(value)) + value for value in values]
    head = f"\0{statement}\0".encode() + pack("!hhh", 1, formats, len(values))
    return message(b"B", head, *fields, pack("!hh", 1, formats), after) + go_on() + SYNC


def unnamed(sql: str, *values: str, describes: bool = True) -> bytes:
    return parse(sql) + execute(*values, describes=describes) + SYNC


def limited(sql: str, max_rows: int) -> bytes:
    return parse(sql) + execute(max_rows=max_rows, describes=True) + SYNC


def prepared(sql: str, name: str = "", *oids: int, describes: bool = True, end: bytes = SYNC) -> bytes:
    return parse(sql, name, *oids) + (message(b"D", f"S{name}\0".encode()) if describes else b"") + end


def closed(name: str) -> bytes:
    return message(b"C", f"S{name}\0".encode()) + SYNC


FLUSH = message(b"H")
CLOSE_PORTAL = message(b"C", b"P\0")
BY_KEY = "SELECT id, v FROM p WHERE id = $1"
PREPARED_EACH_TIME = [
    prepared(BY_KEY),
    bound("", b"1"),
    prepared(BY_KEY, "s1"),
    go_on() + SYNC,
    bound("s1", pack("!i", 2), formats=1),
    prepared(BY_KEY, "s2", 20),
    bound("s2", pack("!q", 1), formats=1),
    query("SELECT name, parameter_types FROM pg_prepared_statements WHERE name LIKE 's_' ORDER BY 1"),
    query("SELECT 1"),
    closed("s1") + prepared(BY_KEY, "s1", describes=False),
    execute("1", statement="s1", describes=True) + SYNC,
    closed("s2") + closed("s2"),
    query("SELECT 1"),
    query("deallocate s1") + prepared("UPDATE p SET v = $2 WHERE id = $1"),
    bound("", b"1", b"new"),
    prepared(BY_KEY, end=FLUSH),
    execute("1") + CLOSE_PORTAL + SYNC,
    execute("2") + CLOSE_PORTAL + SYNC,
    prepared(BY_KEY, end=bound("", b"1")),
    prepared(BY_KEY, "s4", describes=False, end=bound("s4", b"2")),
    closed("s4"),
]
UNUSUAL_PREPARATIONS = [
    go_on() + SYNC,
    prepared("SELECT id FROM p"),
    execute(max_rows=1) + CLOSE_PORTAL + SYNC,
    go_on() + SYNC,
    execute("surplus") + CLOSE_PORTAL + SYNC,
    *(prepared(sql) for sql in ("SELECT x FROM p", "SELECT (", "", "SHOW timezone", "COMMIT", "SELECT 1; SELECT 2")),
    prepared("SELECT 1", "s3"),
    prepared("SELECT 2", "s3"),
    query("DEALLOCATE s3"),
    query("DEALLOCATE s3"),
    bound("s3"),
    bound(""),
    closed("missing"),
    prepared("SELECT x FROM p", end=bound("")),
    prepared(BY_KEY, end=bound("", b"x")),
    prepared(BY_KEY, end=execute("1") + execute("2") + SYNC),
    prepared(BY_KEY, "", 123_456),
    prepared("SELECT x FROM p", end=FLUSH),
    bound("", b"1"),
    prepared(BY_KEY, end=FLUSH),
    SYNC,
]
LIMITED = [
    data
    for sql in (
        "SELECT id FROM t WHERE id IN (1, 2) ORDER BY id",
        "UPDATE t SET v = '' WHERE id IN (1, 2) RETURNING id",
    )
    for max_rows in (3, 2, 1, -1)
    for data in (query("SELECT 1"), limited(sql, max_rows), go_on(max_rows=2) + SYNC, go_on(max_rows=1) + SYNC)
    if "SELECT" in sql or max_rows == 1
]
EXCHANGES = [
    query("CREATE TABLE t (id int PRIMARY KEY, v text, at timestamptz DEFAULT '2020-01-01 00:00+00')"),
    parse("INSERT INTO t VALUES ($1, $2) RETURNING at", "add") + parse("SELECT * FROM t WHERE id = $1", "get") + SYNC,
    *(bound("add", b"%d" % id_, value) for id_, value in enumerate((b"a", None, "é".encode(), b"", b"\xff", b"\0"))),
    bound("add", b"1", b"again"),
    bound("add", b"x", b""),
    bound("add", b"7"),
    bound("missing"),
    *(bound("get", pack("!i", id_), formats=1) for id_ in (0, 1, 2, 9)),
    bound("get", b"\1", formats=1),
    bound("get", b"1", after=b"?"),
    bound("get", b"1", formats=2),
    *(execute(str(id_), statement="get", describes=True) + SYNC for id_ in (0, 1, 2)),
    query("SET timezone = 'Asia/Tokyo'"),
    bound("get", b"1"),
    bound("get", b"2"),
    *(unnamed("SELECT $1::timestamptz, id FROM t;", f"2021-0{month}-01") for month in (1, 2, 0, 3)),
    execute("2021-04-01") + SYNC,
    *(query(sql) for sql in ("SELECT 1", "  SELECT x", "SELECT 2; ", "-- c\nSELECT y;", "", ";", "SELECT FROM t")),
    execute("2021-04-01") + SYNC,
    *(unnamed(sql) for sql in ("SELECT FROM t WHERE false", "", "SELECT 1; SELECT 2", "DROP TABLE IF EXISTS u")),
    query("BEGIN"),
    bound("get", b"1"),
    bound("get", b"2"),
    go_on() + SYNC,
    message(b"D", b"P\0") + SYNC,
    unnamed("DELETE FROM t WHERE id = $1", "0"),
    unnamed("DELETE FROM t WHERE id = $1", "3"),
    go_on() + SYNC,
    bound("get", b"1"),
    query("COMMIT"),
    go_on() + SYNC,
    query("BEGIN"),
    execute("1", statement="get", portal="p") + SYNC,
    query("COMMIT"),
    query("BEGIN"),
    go_on("p") + SYNC,
    query("ROLLBACK"),
    query("SELECT 1"),
    query("SELECT i, repeat('x', 300) FROM generate_series(1, 3000) i"),
    query("SELECT 1"),
    bound("get", b"1"),
    query("ALTER TABLE t ADD w int"),
    bound("get", b"1"),
    bound("get", b"1"),
    query("SELECT 1"),
    query("DEALLOCATE get"),
    bound("get", b"1"),
    query("COPY (SELECT 1) TO STDOUT"),
    query("SELECT 1"),
    query("SELECT 1") + query("SELECT 2"),
    query("SELECT 3"),
    query("BEGIN") + unnamed("SELECT id FROM t WHERE id = $1", "1"),
    query("COMMIT") + query("SELECT x") + query("SELECT 4"),
    query("SELECT 1"),
    query("SELECT 1") + query("") + query("SELECT 5"),
    *(data for _ in range(3) for data in (query("BEGIN"), *LIMITED, query("ROLLBACK"))),
    *LIMITED,
    query("CREATE TABLE p (id int PRIMARY KEY, v text); INSERT INTO p VALUES (1, 'a'), (2, 'b')"),
    *PREPARED_EACH_TIME * 3,
    *UNUSUAL_PREPARATIONS,
    query("BEGIN"),
    *PREPARED_EACH_TIME[:3],
    *PREPARED_EACH_TIME[4:],
    *UNUSUAL_PREPARATIONS,
    query("ROLLBACK"),
    *(data for name in ("", "", "s5") for data in (prepared(BY_KEY, name), query("DISCARD ALL"), bound(name, b"1"))),
    *(query(sql) for sql in ("SET timezone = 'Asia/Tokyo'", "SHOW timezone", "DISCARD ALL", "SHOW timezone", "SHOW x")),
    *(query(sql) for sql in ("BEGIN", "DISCARD ALL", "SHOW timezone", "ROLLBACK")),
    query("BEGIN"),
    *(data for ping in ("", ";", "-- ping") for data in (limited("SELECT 1", 1), query(ping))),
    go_on() + SYNC,
    query(";"),
    query("ROLLBACK"),
    *(
        data
        for label in "aab"
        for data in (
            query(f"DROP TYPE IF EXISTS mood; CREATE TYPE mood AS ENUM ('{label}')"),
            *[prepared("SELECT $1::mood"), bound("", b"a", formats=1)] * 2,
        )
    ),
    query("CREATE TABLE moods (m mood)"),
    prepared("INSERT INTO moods VALUES ($1) RETURNING m, ARRAY[m]", "feel"),
    *[bound("feel", b"b", formats=1), execute("b", statement="feel", describes=True) + SYNC] * 3,
    query("ALTER TABLE moods ALTER m TYPE text"),
    bound("feel", b"b", formats=1),
    execute("b", statement="feel", describes=True) + SYNC,
    *(unnamed(BY_KEY + " " * SHORT_STATEMENT_CHARS, id_) for id_ in "121x2"),
    prepared(BY_KEY, "old"),
    query("ALTER TABLE p ALTER id TYPE text"),
    bound("old", b"1"),
    *(data for _ in range(3) for data in (prepared(BY_KEY), bound("", b"1"))),
]


@asynccontextmanager
async def connected(
    directory: Path, *, has_socket: bool = True, tls: bool = False, buffer_bytes: int = 4_096, **options: int
) -> AsyncIterator[tuple[PostgresServer, trio.abc.Stream]]:
    certs = directory / "certs"
    create_ca(certs)
    create_node(certs, 1, ["localhost"], 1)
    certificates = Certificates(certs / "ca.crt", certs / "node-1.crt", certs / "node-1.key")
    async with open_embedded(directory / "data") as transport, trio.open_nursery() as nursery:
        server = PostgresServer(transport.sessions, Random(1), certificates=certificates, **options)
        client, its = socket_pair(buffer_bytes) if has_socket else memory_stream_pair()
        nursery.start_soon(server.serve, its)
        async with client:
            with trio.fail_after(60):
                stream = await encrypted(client, certs / "ca.crt") if tls else client
                await answer(stream, START)
                yield server, stream
        nursery.cancel_scope.cancel()


def socket_pair(buffer_bytes: int) -> tuple[trio.SocketStream, ...]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        pair = socket.create_connection(listener.getsockname()), listener.accept()[0]
    pair[1].setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, buffer_bytes)
    return tuple(trio.SocketStream(trio.socket.from_stdlib_socket(each)) for each in pair)


async def encrypted(client: trio.SocketStream, ca: Path) -> trio.SSLStream:
    await client.send_all(ASK_FOR_TLS)
    assert await client.receive_some() == b"S"
    return trio.SSLStream(client, ssl.create_default_context(cafile=ca), server_hostname="localhost")


async def answer(client: trio.abc.Stream, data: bytes) -> bytes:
    await client.send_all(data)
    if data.endswith(FLUSH):
        return await client.receive_some()
    received, count = b"", data.count(b"Q\0\0\0") + data.count(SYNC) or 1
    while received.count(READY) < count or not received[:-1].endswith(READY):
        received += await client.receive_some() or pytest.fail(f"the connection has ended after {received!r}")
    return received


async def answers(directory: Path, **options: bool) -> list[bytes]:
    with counted_turns(10**9):  # Otherwise the machine's load decides which writes run in a batch.
        async with connected(directory, **options) as (_, client):
            return [await answer(client, data) for data in EXCHANGES]


async def test_all_lines_carry_the_same_answers(tmp_path: Path) -> None:
    expected = await answers(tmp_path / "socket")
    assert await answers(tmp_path / "encrypted", tls=True) == expected
    assert await answers(tmp_path / "stream", has_socket=False) == expected


@pytest.mark.parametrize("tls", [False, True])
async def test_a_client_that_reads_slowly_gets_its_whole_result(tmp_path: Path, tls: bool) -> None:
    async with connected(tmp_path, tls=tls) as (_, client):
        await answer(client, query("SELECT 1"))
        assert (await answer(client, query("SELECT repeat('x', 300000)"))).count(b"x") == 300_000
        assert b"SELECT 1" in await answer(client, query("SELECT 1"))


@pytest.mark.parametrize("tls", [False, True])
async def test_a_stopping_node_answers_the_running_statement_first(tmp_path: Path, tls: bool) -> None:
    async with connected(tmp_path, tls=tls) as (server, client):
        await answer(client, query("SELECT 1"))
        await client.send_all(query("SELECT pg_sleep(0.05), 'last'"))
        await wait_all_tasks_blocked()
        await server.stop()
        received = b"".join([data async for data in client])
        assert received.index(b"last") < received.index(READY) < received.index(b"57P01")


async def test_a_reply_that_the_socket_takes_in_part_arrives_whole(tmp_path: Path) -> None:
    async with connected(tmp_path, tls=True) as (server, client):
        expected, (exchange,) = await answer(client, query("SELECT 'whole'")), server._exchanges
        send = exchange.line._send
        exchange.line._send = lambda data: send(data[:9])
        for _ in range(3):
            assert await answer(client, query("SELECT 'whole'")) == expected


async def test_a_connection_hears_nothing_when_it_no_longer_listens(tmp_path: Path) -> None:
    async with connected(tmp_path) as (_, client):
        for _ in range(2):
            await answer(client, query("LISTEN a"))
            assert b"heard" in await answer(client, query("NOTIFY a, 'heard'"))
            await answer(client, query("UNLISTEN *"))
            assert b"heard" not in await answer(client, query("NOTIFY a, 'heard'"))
            assert b"SELECT 1" in await answer(client, query("SELECT 1"))


async def test_prepared_statements_count_as_kept_memory(tmp_path: Path) -> None:
    async with connected(tmp_path, max_kept_bytes=200_000) as (_, client):
        for _ in range(300):
            await answer(client, prepared("SELECT 1", "s1"))
            await answer(client, closed("s1"))
        for number in range(300):
            await client.send_all(prepared("SELECT 1", f"s{number}"))
            if b"53200" in (received := await client.receive_some()):
                break
        assert b"53200" in received + await client.receive_some()


async def test_a_record_of_tls_can_arrive_in_pieces(tmp_path: Path) -> None:
    async with connected(tmp_path, tls=True) as (_, client):
        expected, plain = await answer(client, query("SELECT 1")), client.transport_stream

        async def send_bytewise(data: bytes) -> None:
            for byte in data:
                await wait_all_tasks_blocked()
                await plain.send_all(bytes([byte]))

        client.transport_stream = Mock(send_all=send_bytewise, receive_some=plain.receive_some)
        for _ in range(2):
            assert await answer(client, query("SELECT 1")) == expected


async def test_unencrypted_bytes_end_an_encrypted_connection(tmp_path: Path) -> None:
    async with connected(tmp_path, tls=True) as (_, client):
        await answer(client, query("SELECT 1"))
        await wait_all_tasks_blocked()
        await client.transport_stream.send_all(query("SELECT 'injected'"))
        with pytest.raises(trio.BrokenResourceError) as raised:
            await client.receive_some()
        assert isinstance(raised.value.__cause__, ssl.SSLError)
        assert await client.transport_stream.receive_some() == b""


async def test_a_client_that_ends_tls_gets_the_same_goodbye(tmp_path: Path) -> None:
    async with connected(tmp_path, tls=True) as (_, client):
        await answer(client, query("SELECT 1"))
        plain, rest = await client.unwrap()
        assert rest + await plain.receive_some() == b""


@pytest.mark.parametrize("begin", ["BEGIN", "SELECT 1"])
@pytest.mark.parametrize(
    ("max_rows", "expected", "rest"),
    [
        (1, ["1", "s"], ["2", "SELECT 1"]),
        (2, ["1", "2", "s"], ["SELECT 0"]),
        (3, ["1", "2", "SELECT 2"], ["SELECT 0"]),
        (-1, ["1", "2", "SELECT 2"], ["SELECT 0"]),
    ],
)
async def test_a_row_limit_works_as_in_postgresql(tmp_path: Path, begin, max_rows, expected, rest) -> None:
    async with connected(tmp_path) as (_, client):
        await answer(client, query(begin))
        for _ in range(3):
            replies = await answer(client, limited("SELECT generate_series(1, 2)", max_rows))
            assert list(told(replies))[1:-1] == expected
            if begin == "BEGIN":
                assert list(told(await answer(client, go_on() + SYNC)))[:-1] == rest


async def test_what_drivers_send_needs_no_task(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    mixed = message(b"B", b"\0\0", pack("!hhhhiii", 2, 1, 0, 2, 4, 1, 1), b"a", pack("!h", 0))
    transaction = [
        query(";"),  # Rails' pool
        query("DISCARD ALL") + unnamed("SHOW timezone"),  # Npgsql's pool
        query("BEGIN") + limited("SELECT v FROM t WHERE id = 1", 1),  # JDBC's beginning, asyncpg's fetchrow
        parse("UPDATE t SET v = $2 WHERE id = $1", "", 23, 0) + mixed + go_on() + SYNC,  # psycopg's number and text
        prepared("SELECT v FROM t WHERE id = $1"),  # lib/pq
        bound("", b"1"),
        prepared("SELECT v FROM t WHERE id = $1", "pdo_stmt_1", describes=False),  # PDO
        execute("1", statement="pdo_stmt_1", describes=True) + SYNC,
        query("DEALLOCATE pdo_stmt_1"),
        prepared("SELECT v FROM t WHERE id = $1", end=bound("", b"1")),  # postgres.js
        prepared("SELECT v FROM t WHERE id = $1", "s1", end=FLUSH),  # asyncpg
        execute("1", statement="s1") + CLOSE_PORTAL + SYNC,  # SQLx
        closed("s1") + prepared("SELECT v FROM t WHERE id = $1"),  # tokio-postgres
        limited("COMMIT", 1),  # JDBC
        query("SELECT pg_advisory_unlock_all();\nCLOSE ALL;\nUNLISTEN *;\nRESET ALL;"),  # asyncpg's pool
        run("UPDATE t SET v = 'b' WHERE id = 1", "SELECT v FROM t WHERE id = 1") + SYNC,  # a batch of pgx
        query("BEGIN; SELECT set_config('role', 'mynode', true); SELECT v FROM t WHERE id = 1; COMMIT"),  # PostgREST
        unnamed("SELECT v FROM t WHERE id = $1", "1") * 3,  # postgres.js, when all its connections are busy
    ]
    async with connected(tmp_path) as (_, client):
        await answer(client, query("CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a')"))
        for _ in range(2):
            expected = [await answer(client, data) for data in transaction]
        assert b"UPDATE 1" in expected[3]
        monkeypatch.setattr(Driver, "hand_over", hand_over := create_autospec(Driver.hand_over))
        monkeypatch.setattr(StatementRunner, "_follow", follow := create_autospec(StatementRunner._follow))
        assert [await answer(client, data) for data in transaction] == expected
        monkeypatch.undo()
        assert (hand_over.call_count, follow.call_count) == (0, 0)


@pytest.mark.parametrize("earlier_queries", [0, 2])
async def test_tls_can_end_together_with_a_request(tmp_path: Path, earlier_queries: int) -> None:
    async with connected(tmp_path, tls=True) as (_, client):
        for _ in range(earlier_queries):
            await answer(client, query("SELECT 1"))
        client._ssl_object.write(query("SELECT 'last'"))
        with suppress(ssl.SSLWantReadError):
            client._ssl_object.unwrap()
        await client.transport_stream.send_all(client._outgoing.read())
        with trio.fail_after(10):
            client._incoming.write(b"".join([data async for data in client.transport_stream]))
        received = b""
        while READY not in received or b"last" not in received:
            received += client._ssl_object.read()


async def test_a_long_reply_is_encrypted_in_portions(tmp_path: Path, monkeypatch) -> None:
    buffered = []

    class Buffer:
        def __init__(self, real):
            self._real = real

        def read(self):
            buffered.append(self._real.pending)
            return self._real.read()

    async with connected(tmp_path, tls=True) as (server, client):
        await answer(client, query("SELECT 1"))
        (exchange,) = server._exchanges
        tls = exchange.line.tls
        monkeypatch.setattr(tls, "_outgoing", Buffer(tls._outgoing))
        assert (await answer(client, query("SELECT repeat('x', 300000)"))).count(b"x") == 300_000
    assert max(buffered) < 70_000
