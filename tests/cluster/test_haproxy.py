"""deploy/haproxy.cfg, as it is but for names and paths, in front of three nodes with certificates."""

from __future__ import annotations

import re
import shutil
import subprocess
from functools import partial
from pathlib import Path

import psycopg
import pytest
import trio

from mynode.session.backends import PIDS_PER_NODE
from mynode.testing.cluster import free_addresses
from mynode.tools.cluster.admin.certificates import create_ca, create_client, create_node
from tests.support.forked_nodes import real_cluster

CONFIGURATION = Path(__file__).parents[2] / "deploy/haproxy.cfg"
HAPROXY = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin")
in_thread = partial(trio.to_thread.run_sync, abandon_on_cancel=True)


@pytest.mark.skipif(HAPROXY is None, reason="needs haproxy")
async def test_clients_with_certificates_leave_a_frozen_node(tmp_path: Path) -> None:
    certs, (front, *nodes) = tmp_path / "certs", free_addresses(4)
    create_ca(certs)
    create_client(certs, "mynode", 30)
    text = CONFIGURATION.read_text("utf-8").replace("/etc/mynode", str(certs)).replace(":5432", str(front))
    for number, address in enumerate(nodes, start=1):
        text = text.replace(f"db{number}.example.com:9601", str(address))
        create_node(certs, number, ["127.0.0.1", "localhost"], 30)
        (tmp_path / f"node-{number}").mkdir(0o700)
        for suffix in ("crt", "key"):
            shutil.copy(certs / f"node-{number}.{suffix}", tmp_path / f"node-{number}/node.{suffix}")
    (tmp_path / "haproxy.cfg").write_text(text, "utf-8")
    settings = {"ca_file": str(certs / "ca.crt"), "cert_file": "node.crt", "key_file": "node.key"}
    login = f"sslrootcert={certs}/ca.crt sslcert={certs}/mynode.crt sslkey={certs}/mynode.key sslmode=verify-full"
    connect = partial(psycopg.connect, f"host=localhost port={front.port} user=mynode {login}", autocommit=True)

    def node_of(connection: psycopg.Connection) -> int:
        (row,) = connection.execute("SELECT pg_backend_pid()")
        return row[0] // PIDS_PER_NODE + 1

    async def log_has(pattern: str) -> None:
        while not re.search(pattern, log.decode()):
            data = await haproxy.stderr.receive_some()
            assert data, log.decode()
            log.extend(data)

    with trio.fail_after(90):
        async with (
            real_cluster(tmp_path, settings=settings | {"authentication": "required"}, addresses=nodes) as cluster,
            trio.open_nursery() as nursery,
        ):
            command = [HAPROXY, "-db", "-f", tmp_path / "haproxy.cfg"]
            haproxy, log = await nursery.start(partial(trio.run_process, command, stderr=subprocess.PIPE)), bytearray()
            for number in (1, 2, 3):
                await log_has(rf"mynode/db{number} succeeded, reason: Layer7 check passed.*status: 3/3 UP")
            with await in_thread(connect) as first:
                frozen = await in_thread(node_of, first)
                cluster.pause(frozen)
                with pytest.raises(psycopg.OperationalError):
                    await in_thread(node_of, first)
            with await in_thread(connect) as second:
                assert await in_thread(node_of, second) != frozen
            nursery.cancel_scope.cancel()
