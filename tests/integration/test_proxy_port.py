"""The proxy on a real port, with TLS on both sides and PostgreSQL's drivers. `test_proxy` has the faults."""

import asyncio
import struct
from contextlib import AsyncExitStack
from threading import Timer

import asyncpg
import psycopg
import pytest
import trio

from mynode.base.address import Address
from mynode.base.errors import ConfigError
from mynode.base.security.certificates import Certificates
from mynode.client.embedded import open_embedded
from mynode.client.proxy.process import ProxyConfig, run_proxy
from mynode.server.postgres.replies import message
from mynode.testing.cluster import free_addresses
from mynode.tools.cluster.admin.certificates import create_ca, create_node
from tests.support.grpc import serving
from tests.support.ports import ScriptedNode
from tests.support.postgres_clients import in_thread


def config(listen="127.0.0.1:5432", nodes=("127.0.0.1:1",), clusters=(), ca=None, cert=None, key=None):
    return ProxyConfig.of(listen, nodes, clusters, "any", 5, ca, cert, key, insecure=False)


async def test_drivers_work_through_it(tmp_path):
    create_ca(tmp_path)
    create_node(tmp_path, 1, ["127.0.0.1"], 30)
    files = ca, cert, key = tmp_path / "ca.crt", tmp_path / "node-1.crt", tmp_path / "node-1.key"
    async with AsyncExitStack() as stack:
        nodes = []
        for name in ("first", "second"):
            sessions = (await stack.enter_async_context(open_embedded(tmp_path / name))).sessions
            server = serving(ScriptedNode(), sessions=sessions, certificates=Certificates(*files), allows_plain=False)
            nodes.append(await stack.enter_async_context(server))
        nursery = await stack.enter_async_context(trio.open_nursery())
        address = await nursery.start(
            run_proxy, config(str(*free_addresses(1)), [str(nodes[0])], [f"shop={nodes[1]}"], ca, cert, key)
        )

        def url(at=address, database="mynode", password="secret"):
            return f"postgresql://ada:{password}@{at}/{database}?sslmode=verify-full&sslrootcert={ca}"

        await in_thread(lambda: log_in_and_choose_a_cluster(url, nodes))
        await in_thread(lambda: use_psycopg(url()))
        await in_thread(lambda: asyncio.run(use_asyncpg(url())))
        curl = ["curl", "-s", "--cacert", str(ca), f"https://{address}/health/ready", f"https://{address}/metrics"]
        shown = (await trio.run_process(curl, capture_stdout=True)).stdout.decode()
        assert shown.startswith("ready\n")
        assert 'mynode_proxy_ready{cluster="shop"} 1.0' in shown
        async with await trio.open_tcp_stream(*(address.host, address.port)) as plain:
            await plain.send_all(message(b" ", struct.pack("!HH", 3, 0) + b"user\0ada\0\0")[1:])
            assert b"only encrypted connections" in await plain.receive_some()
        nursery.cancel_scope.cancel()


def log_in_and_choose_a_cluster(url, nodes):
    for replication in ("off", "database"):  # On the node's machine, any password would do.
        with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
            psycopg.connect(url(), replication=replication)
    for node in nodes:
        with psycopg.connect(url(node), autocommit=True) as local:
            local.execute("CREATE USER ada SUPERUSER PASSWORD 'secret'")
    with psycopg.connect(url(nodes[1]), autocommit=True) as local:
        local.execute("CREATE DATABASE shop")
    with psycopg.connect(url(database="shop")) as connection:
        assert connection.execute("SELECT current_database(), current_user").fetchone() == ("shop", "ada")
        assert connection.info.parameter_status("is_superuser") == "on"
    with psycopg.connect(url(), replication="database", autocommit=True) as connection:
        assert connection.pgconn.exec_(b"IDENTIFY_SYSTEM").get_value(0, 3) == b"mynode"
        connection.pgconn.send_query(b"SELECT pg_sleep(20)")
        with psycopg.connect(url(), autocommit=True) as other:
            while not other.execute("SELECT 1 FROM pg_stat_activity WHERE query LIKE 'SELECT pg_sleep%'").fetchone():
                pass
        connection.cancel_safe()
        assert connection.pgconn.get_result().error_field(ord("C")) == b"57014"
        assert connection.pgconn.get_result() is None


def use_psycopg(url):
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE TYPE pair AS (n int, m mood)")
        connection.execute("CREATE TABLE t (n int PRIMARY KEY, m mood DEFAULT 'sad', documents jsonb[])")
        with connection.cursor().copy("COPY t (n) FROM STDIN") as copy:
            copy.write("".join(f"{n}\n" for n in range(3_000)))
        with connection.cursor().copy("COPY t (n) TO STDOUT") as copy:
            assert len(list(copy)) == 3_000
        with connection.transaction(), connection.cursor("c") as cursor:
            assert cursor.execute("SELECT n FROM t ORDER BY n").fetchmany(2) == [(0,), (1,)]
            assert connection.execute("SELECT name FROM pg_cursors").fetchall() == [("c",)]
        with connection.pipeline(), pytest.raises(psycopg.errors.UniqueViolation), connection.transaction():
            connection.cursor().executemany("INSERT INTO t VALUES (%s)", [(-1,), (5,), (-2,)])
        connection.execute("SELECT %s::int + 1", (1,), prepare=True)
        connection.execute("PREPARE own AS SELECT 7")
        assert connection.execute("SELECT count(*) FROM pg_prepared_statements WHERE name = 'own'").fetchone() == (1,)
        assert connection.execute("EXECUTE own").fetchone() == (7,)
        connection.execute("DEALLOCATE ALL; SET TIME ZONE 'Asia/Tokyo'")
        assert connection.execute("SELECT name FROM pg_prepared_statements").fetchall() == []
        assert connection.pgconn.exec_(b"SELECT to_timestamp(0)").get_value(0, 0) == b"1970-01-01 09:00:00+09"
        shown = connection.pgconn.exec_(b"SELECT indkey, ROW(0.1::real, 'a'::char(2)) FROM pg_index LIMIT 1")
        assert (shown.get_value(0, 0), shown.get_value(0, 1)) == (b"1", b'(0.1,"a ")')
        assert connection.execute("SELECT %s || 'b'", (long := "a" * 3_000_000,)).fetchone() == (long + "b",)
        (cancel := Timer(0.3, connection.cancel_safe)).start()
        with pytest.raises(psycopg.errors.QueryCanceled):
            connection.execute("SELECT pg_sleep(20)")
        cancel.join()


async def use_asyncpg(url):
    connection = await asyncpg.connect(url)
    try:
        row = await connection.fetchrow(
            "SELECT (n, m)::pair, ROW(n, 'a'::text), 't'::regclass = $1::oid FROM t LIMIT 1", 1
        )
        assert (tuple(row[0]), row[1], row[2]) == ((0, "sad"), (0, "a"), False)
        update = "UPDATE t SET m = $1, documents = $2 WHERE n = 0 RETURNING m, documents"
        assert tuple(await connection.fetchrow(update, "glad", ['{"a":1}'])) == ("glad", ['{"a": 1}'])
        async with connection.transaction():
            assert len([each async for each in connection.cursor("SELECT n FROM t", prefetch=1_000)]) == 3_000
    finally:
        await connection.close()


@pytest.mark.parametrize("is_direct", [True, False])
async def test_a_whole_pool_connects_before_any_of_it_logs_in(tmp_path, monkeypatch, is_direct):
    monkeypatch.setattr("mynode.server.listener.port.MAX_UNKNOWN_CONNECTIONS", 4)
    for module in ("server.listener.port", "client.proxy.process"):
        monkeypatch.setattr(f"mynode.{module}.connections_per_protocol", lambda: 30)
    async with AsyncExitStack() as stack:
        sessions = (await stack.enter_async_context(open_embedded(tmp_path))).sessions
        address = await stack.enter_async_context(serving(ScriptedNode(), sessions=sessions))
        nursery = await stack.enter_async_context(trio.open_nursery())
        stack.callback(nursery.cancel_scope.cancel)
        await in_thread(lambda: create_user(address))
        if not is_direct:
            address = await nursery.start(run_proxy, config(str(*free_addresses(1)), [str(address)]))
        await in_thread(lambda: asyncio.run(open_pool(f"postgresql://ada:secret@{address}/mynode", 30)))


def create_user(address):
    with psycopg.connect(f"postgresql://mynode@{address}/mynode", autocommit=True) as local:
        local.execute("SET scram_iterations = 1")
        local.execute("CREATE USER ada PASSWORD 'secret'")


async def open_pool(url, size):
    async with asyncpg.create_pool(url, min_size=size, max_size=size, ssl=False) as pool:
        assert pool.get_size() == size
        with pytest.raises(asyncpg.TooManyConnectionsError):
            await asyncpg.connect(url, ssl=False)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"nodes": ()}, "at least one node"),
        ({"listen": "192.0.2.1:5432"}, "no certificate to encrypt"),
        ({"clusters": ["shop"]}, "invalid or repeated"),
        ({"nodes": ["127.0.0.1:1?user=ada"]}, "no user of its own"),
    ],
)
def test_a_wrong_command_line_is_refused(options, words):
    with pytest.raises(ConfigError, match=words):
        config(**options)


async def test_a_failure_before_it_serves_is_raised(monkeypatch):
    def fail():
        raise OSError("too many open files")

    monkeypatch.setattr("mynode.client.proxy.process.connections_per_protocol", fail)
    with pytest.RaisesGroup(pytest.RaisesExc(OSError, match="too many open files")):
        await run_proxy(ProxyConfig(Address("127.0.0.1", 0), {}))
