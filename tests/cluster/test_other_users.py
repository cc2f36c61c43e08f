"""Another user of the machine gets into `mynode cluster` only with a password, by every door."""

from __future__ import annotations

import os
import signal
from contextlib import asynccontextmanager, suppress
from functools import partial
from urllib.error import HTTPError
from urllib.request import urlopen

import psycopg
import pytest
import trio

import mynode.trio
from mynode.base.errors import NotProvenError
from mynode.testing.cluster import free_addresses, real_cluster
from tests.support import last_release
from tests.support.forked_nodes import ForkedProcess
from tests.support.launched import launched

pytestmark = [pytest.mark.cluster, pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a socket away")]
OTHER = 12_345


async def tunnel(nursery, port):
    """A port whose connections reach `port` from the sockets of another user."""

    async def carry(source, target):
        with suppress(trio.BrokenResourceError, trio.ClosedResourceError):
            async with target:
                async for data in source:
                    await target.send_all(data)

    async def serve(client):
        socket = trio.socket.socket()
        os.fchown(socket.fileno(), OTHER, -1)
        await socket.connect(("127.0.0.1", port))
        async with trio.SocketStream(socket) as server, trio.open_nursery() as both:
            both.start_soon(carry, client, server)
            both.start_soon(carry, server, client)

    (listener,) = await nursery.start(partial(trio.serve_tcp, serve, 0, host="127.0.0.1"))
    return listener.socket.getsockname()[1]


@asynccontextmanager
async def proxy_for(node, directory):
    """The port of a `mynode proxy` with a process of its own."""
    (front,) = free_addresses(1)
    process = ForkedProcess(["proxy", "--listen", str(front), str(node)], os.environ, directory / "proxy.log")
    try:
        with trio.fail_after(30):
            while True:
                with suppress(OSError):
                    await (await trio.open_tcp_stream(front.host, front.port)).aclose()
                    break
                await trio.sleep(0.05)
        yield front.port
    finally:
        process.send_signal(signal.SIGKILL)
        with trio.CancelScope(shield=True):
            await process.wait()


def user_at(port, options):
    try:
        with psycopg.connect(f"host=127.0.0.1 port={port} dbname=mynode {options}", autocommit=True) as connection:
            return connection.info.parameter_status("session_authorization")
    except psycopg.OperationalError as error:
        if "password" not in str(error):
            raise
        return None


def status_at(port, path):
    try:
        with urlopen(f"http://127.0.0.1:{port}{path}") as response:
            return response.status
    except HTTPError as error:
        with error:
            return error.code


@pytest.mark.parametrize("workers", [0, 1])
async def test_they_need_a_password(tmp_path, nursery, monkeypatch, workers):
    monkeypatch.setenv("MYNODE_WORKERS", str(workers))
    ask = trio.to_thread.run_sync
    async with (
        launched(tmp_path / "cluster", forked=True) as cluster,
        proxy_for(f"127.0.0.1:{cluster.base_port}", tmp_path) as separate,
    ):
        await cluster.hear("grpcurl")
        own = [cluster.base_port - offset for offset in range(3)]
        node, console, proxy = [await tunnel(nursery, port) for port in own]
        async with mynode.trio.connect(f"127.0.0.1:{own[0]}") as client:
            await client.execute("CREATE USER ada REPLICATION PASSWORD 'secret'")
            async with client.session() as first, client.session() as second:  # The next ones go to the worker.
                for session in (first, second):
                    await session.execute("SELECT 1")
                for mine, theirs in ((own[0], node), (own[2], proxy), (separate, await tunnel(nursery, separate))):
                    for kind in ("", "replication=database"):
                        assert await ask(user_at, mine, f"user=mynode {kind}") == "mynode"
                        assert await ask(user_at, theirs, f"user=mynode {kind}") is None
                        assert await ask(user_at, theirs, f"user=ada password=secret {kind}") == "ada"

        with pytest.raises(NotProvenError):
            async with mynode.trio.connect(f"127.0.0.1:{node}") as client:
                await client.execute("SELECT 1")
        assert [await ask(status_at, port, "/metrics") for port in (own[0], node)] == [200, 401]
        assert [await ask(status_at, port, "/") for port in (own[1], console)] == [200, 403]


@pytest.mark.parametrize("upgraded", [{1}, pytest.param(set(), marks=last_release.MARKS)], ids=["new", "old"])
async def test_a_proxy_lets_them_log_in_to_nodes_of_both_releases(tmp_path, nursery, upgraded):
    ask, open_node = trio.to_thread.run_sync, last_release.opener(upgraded)
    async with real_cluster(tmp_path, nodes=1, open_node=open_node, settings={"workers": None}) as cluster:
        await cluster.wait_for_leader()
        async with mynode.trio.connect(node := str(cluster.addresses[0])) as client:
            await client.execute("CREATE USER ada PASSWORD 'secret'")
        async with proxy_for(node, tmp_path) as port:
            theirs = await tunnel(nursery, port)
            assert await ask(user_at, theirs, "user=ada password=secret") == "ada"
            assert await ask(user_at, theirs, "user=ada password=wrong") is None
