"""The memory that the system sees of a real proxy follows what the proxy counts."""

import socket
import struct
from contextlib import ExitStack
from urllib.request import ProxyHandler, build_opener

import pytest
import trio

from mynode.base.limits import KIB, MIB
from mynode.client.proxy.freed_memory import SLACK_BYTES
from tests.cluster.test_machines import until
from tests.integration.test_postgres_pipelines import query
from tests.support.launched import launched

pytestmark = pytest.mark.cluster

CLIENTS = 6
ROW_BYTES = 4 * MIB


def metric(port, name):
    with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
        return next(float(line.split()[1]) for line in response.read().decode().splitlines() if line.startswith(name))


def ask_without_reading(client, port):
    client.settimeout(30)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * KIB)
    client.connect(("127.0.0.1", port))
    body = struct.pack("!HH", 3, 0) + b"user\0mynode\0\0"
    sql = f"SELECT repeat('x', {ROW_BYTES}) || g FROM generate_series(1, 12) g"
    client.sendall((len(body) + 4).to_bytes(4) + body + query(sql))


def fill_and_free(port):
    before = metric(port, "process_resident_memory_bytes")

    def uncounted_bytes():
        return metric(port, "process_resident_memory_bytes") - before - metric(port, "mynode_proxy_kept_bytes")

    with ExitStack() as stack:
        for _ in range(CLIENTS):
            ask_without_reading(stack.enter_context(socket.socket()), port)
        until(lambda: metric(port, "mynode_proxy_kept_bytes") > CLIENTS * 5 * ROW_BYTES)
        until(lambda: uncounted_bytes() < 2 * SLACK_BYTES)
    until(lambda: metric(port, "mynode_proxy_kept_bytes") == 0)
    until(lambda: uncounted_bytes() < 2 * SLACK_BYTES)


async def test_it_grows_by_what_it_counts_and_shrinks_when_the_clients_leave(tmp_path):
    async with launched(tmp_path) as cluster:
        await cluster.hear("psql")
        await trio.to_thread.run_sync(fill_and_free, cluster.base_port - 2)
