"""`mynode cluster` as a person runs it: real processes, signals, kills."""

from __future__ import annotations

import os
import re
import signal
from pathlib import Path

import psycopg
import pytest
import trio

import mynode.trio
from mynode.base.address import Address
from mynode.base.process.control_groups import available_cores
from mynode.raft.effects import Role
from mynode.tools.cluster.survey import survey
from mynode.tools.console.proxy import tell_proxy
from tests.support.launched import TIMEOUT_S, launched

pytestmark = pytest.mark.cluster


def node_process_ids(launcher: int) -> list[int]:
    """The launcher's three children, which any of its threads may have started."""
    children = [path.read_text().split() for path in Path(f"/proc/{launcher}/task").glob("*/children")]
    nodes = [int(process_id) for listed in children for process_id in listed]
    assert len(nodes) == 3
    return nodes


def any_lives(process_ids: list[int]) -> bool:
    return any(Path(f"/proc/{process_id}").exists() for process_id in process_ids)


def is_running(process_id: int) -> bool:
    """An orphan that has ended stays a zombie until the system collects it, and a zombie has no command line."""
    try:
        return bool(Path(f"/proc/{process_id}/cmdline").read_bytes())
    except FileNotFoundError, ProcessLookupError:
        return False


async def test_it_says_how_to_connect_and_ctrl_c_stops_all(tmp_path: Path) -> None:
    async with launched(tmp_path) as cluster:
        await cluster.hear("MyNode is ready: 3 nodes")
        nodes = node_process_ids(cluster.process.pid)
        await cluster.hear("grpcurl")
        assert f"127.0.0.1:{cluster.base_port}" in cluster.said
        cluster.process.send_signal(signal.SIGINT)
        assert await cluster.end() == 0
        assert "it restarts" not in cluster.said
        assert "Traceback" not in cluster.said
        assert not any_lives(nodes)


async def test_its_nodes_share_the_cores(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHON_CPU_COUNT", "12")
    monkeypatch.setenv("MYNODE_MAX_MEMORY", "8GiB")
    monkeypatch.delenv("MYNODE_WORKERS", raising=False)
    monkeypatch.setattr(os, "process_cpu_count", lambda: 12)
    async with launched(tmp_path) as cluster:
        await cluster.hear("MyNode is ready: 3 nodes")
        async with mynode.trio.connect(",".join(map(str, cluster.addresses))) as client:
            counts = [len(each.status.workers) for each in await client.status(timeout=TIMEOUT_S)]
        assert counts == [3 if available_cores() == 12 else 0] * 3, "a container's quota may leave fewer cores"


async def test_it_starts_a_proxy_and_replicas(tmp_path: Path) -> None:
    async with launched(tmp_path, forked=True, options=["--replicas", "1"]) as cluster:
        await cluster.hear("MyNode is ready: 3 nodes and 1 replica")
        await cluster.hear("grpcurl")
        (url,) = re.findall(r"psql (\S+)", cluster.said)
        with await trio.to_thread.run_sync(psycopg.connect, url) as connection:
            assert connection.execute("SELECT 1").fetchall() == [(1,)]
            replica, events = cluster.addresses[0].port + 3, []

            async def emit(name: str, data: object) -> None:
                events.append(data)
                scope.cancel()

            with trio.CancelScope() as scope:
                await tell_proxy(Address("127.0.0.1", cluster.base_port - 2), emit)
            assert sum(events[0]["sessions"].values()) == 1
        with psycopg.connect(host="127.0.0.1", port=replica, user="mynode") as connection:
            connection.execute("CREATE TABLE t AS SELECT 1")
        assert (await survey([Address("127.0.0.1", replica)]))[0].status.role is Role.REPLICA


async def test_a_killed_node_comes_back(tmp_path: Path) -> None:
    async with launched(tmp_path, forked=True) as cluster:
        await cluster.hear("MyNode is ready")
        with trio.fail_after(TIMEOUT_S):
            os.kill(node_process_ids(cluster.process.pid)[0], signal.SIGKILL)
            await cluster.hear("was killed by SIGKILL; it restarts in 0.5 s")
            while any(report.status is None for report in await survey(cluster.addresses)):  # noqa: ASYNC110
                await trio.sleep(0.1)
        cluster.process.send_signal(signal.SIGTERM)
        assert await cluster.end() == 0


async def test_kill_9_of_the_launcher_leaves_no_node(tmp_path: Path) -> None:
    async with launched(tmp_path, forked=True) as cluster:
        await cluster.hear("MyNode is ready")
        nodes = node_process_ids(cluster.process.pid)
        assert all(map(is_running, nodes))
        cluster.process.send_signal(signal.SIGKILL)
        with trio.fail_after(TIMEOUT_S):
            while any(map(is_running, nodes)):  # noqa: ASYNC110
                await trio.sleep(0.05)


async def test_a_second_launcher_on_the_directory_is_one_line(tmp_path: Path) -> None:
    async with launched(tmp_path, forked=True) as first:
        await first.hear("starting 3 nodes")
        async with launched(tmp_path, forked=True) as second:
            assert await second.end() == 2
            assert second.said == f"mynode: error: data directory {tmp_path} is in use by another running cluster\n"
