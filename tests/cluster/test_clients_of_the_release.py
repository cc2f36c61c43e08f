"""In a rolling upgrade, the libraries and proxies of the last release meet new nodes, and new ones meet old nodes."""

from __future__ import annotations

import json
import subprocess
import sys
from contextlib import AsyncExitStack, asynccontextmanager

import trio

from mynode.testing.cluster import free_addresses, real_cluster
from mynode.trio import connect
from tests.support import last_release

OLD, NEW = last_release.PYTHON, sys.executable

pytestmark = last_release.MARKS

PROGRAM = """if True:
    import importlib, json, sys
    driver = importlib.import_module(sys.argv[1])
    with driver.connect(sys.argv[2], autocommit=True) as connection:
        for sql in sys.stdin:
            try:
                (cursor := connection.cursor()).execute(sql)
                print(json.dumps(cursor.description and cursor.fetchall()), flush=True)
            except driver.Error as error:
                print(json.dumps(f"{error.sqlstate} {error}"), flush=True)
"""


@asynccontextmanager
async def running(python, *arguments):
    environment = last_release.environment() if python == OLD else None
    process = await trio.lowlevel.open_process(
        [python, *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment
    )
    try:
        yield process
    finally:
        process.kill()
        with trio.CancelScope(shield=True):
            await process.wait()
            await process.stdio.aclose()


class Program:
    """A process with one connection. It answers each statement with its rows, or with its error as a text."""

    def __init__(self, name, process):
        self.name, self._process = name, process

    async def send(self, sql):
        await self._process.stdin.send_all(f"{sql}\n".encode())

    async def answer(self):
        line = b""
        while not line.endswith(b"\n"):
            line += (more := await self._process.stdout.receive_some())
            assert more, f"{self.name} has ended"
        found = json.loads(line)
        assert not isinstance(found, str), (self.name, found)
        return found

    async def __call__(self, *statements):
        for sql in statements:
            await self.send(sql)
            found = await self.answer()
        return found


async def library(stack, name, python, addresses):
    arguments = "-c", PROGRAM, "mynode", ",".join(addresses)
    return Program(name, await stack.enter_async_context(running(python, *arguments)))


async def behind_proxy(stack, name, python, addresses):
    [own] = free_addresses(1)
    proxy = await stack.enter_async_context(running(python, "-m", "mynode", "proxy", "--listen", str(own), *addresses))
    while True:
        try:
            await (await trio.open_tcp_stream(own.host, own.port)).aclose()
            break
        except OSError:
            assert proxy.returncode is None
            await trio.sleep(0.1)
    arguments = "-c", PROGRAM, "psycopg", f"host={own.host} port={own.port} user=app password=secret dbname=mynode"
    return Program(name, await stack.enter_async_context(running(NEW, *arguments)))


async def test_sessions_of_both_releases_outlive_the_nodes_of_both(tmp_path):
    upgraded = set()

    open_either = last_release.opener(upgraded)

    async def replace_node(node_id):
        await cluster.kill(node_id)
        upgraded.symmetric_difference_update({node_id})
        await cluster.start(node_id)
        await cluster.wait_until_caught_up()

    async def lose_first_statement(python, node_id):
        """A new session has no ticket yet, and its node dies while the write sleeps."""
        program = await library(stack, "first", python, [addresses[node_id - 1], *addresses])
        await program.send("INSERT INTO t SELECT 'first', 0 FROM pg_sleep(2) RETURNING who")
        async with connect(addresses[node_id - 1]) as watcher:
            query = "SELECT FROM pg_stat_activity WHERE query LIKE 'INSERT%pg_sleep%'"
            while not (await watcher.execute(query)).rows:  # noqa: ASYNC110
                await trio.sleep(0.05)
        await replace_node(node_id)
        assert await program.answer() == [["first"]]

    async with (
        real_cluster(tmp_path, nodes=3, open_node=open_either, settings={"workers": None}) as cluster,
        AsyncExitStack() as stack,
    ):
        await cluster.wait_for_leader()
        addresses = list(map(str, cluster.addresses))
        async with connect(addresses[0]) as client:
            await client.execute("CREATE USER app SUPERUSER PASSWORD 'secret'")
        programs = [
            await start(stack, f"{age} {start.__name__}", python, addresses)
            for start in (library, behind_proxy)
            for age, python in (("old", OLD), ("new", NEW))
        ]
        await programs[0]("CREATE TABLE t (who text, n integer)", "ALTER SYSTEM SET mynode.upgrade_trial = '2d'")
        for program in programs:
            await program(f"SET my.name = '{program.name}'", "CREATE TEMP TABLE own AS SELECT 7 AS n")
        write = "INSERT INTO t VALUES (current_setting('my.name'), {})"
        rounds = [(1, NEW), (2, None), (3, None), (1, OLD), (2, None), (3, None)]
        """The nodes that change their release, and who begins a session on them. In the second half, they go back."""
        for number, (node_id, python) in enumerate(rounds):
            for program in programs:
                await program(write.format(number), "BEGIN", write.format(10 + number))
            await (replace_node(node_id) if python is None else lose_first_statement(python, node_id))
            for program in programs:
                assert await program("COMMIT", "SELECT n FROM own") == [[7]], program.name
        for program in programs:
            written = await program("SELECT n FROM t WHERE who = current_setting('my.name') ORDER BY n")
            assert written == [[n] for n in (*range(6), *range(10, 16))], program.name
            assert len(await program("SELECT n, repeat('x', 100) FROM generate_series(1, 20000) n")) == 20_000
        assert await programs[0]("SELECT count(*) FROM t WHERE who = 'first'") == [[2]]
