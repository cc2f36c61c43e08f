"""A short `mynode torture`: the whole way from real processes to the report."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
import trio

from mynode.base.errors import ConfigError
from mynode.testing.cluster import free_addresses
from mynode.tools.verification.checkers.history import Anomaly
from mynode.tools.verification.torture.main import run_torture
from mynode.tools.verification.torture.nemesis import FAULTS
from mynode.tools.verification.torture.proxy import running_proxy
from mynode.tools.verification.workloads.clients import BY_NAME
from mynode.tools.verification.workloads.holders import HOLDERS
from tests.support.examples import IS_SOAK, SEED

pytestmark = pytest.mark.cluster

SECONDS = "120" if IS_SOAK else "30"


def test_an_unknown_fault_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match='cannot inject the fault "flood"'):
        run_torture(1, 1, tmp_path, faults=["flood"])


async def test_the_clients_begin_only_when_the_proxy_listens(tmp_path: Path) -> None:
    (address,), surprises = free_addresses(1), list[Anomaly]()
    listen = f"port = socket.create_server(({address.host!r}, {address.port}))"
    slow_proxy = [sys.executable, "-c", f"import socket, time; time.sleep(0.3); {listen}; input()"]
    async with running_proxy(slow_proxy, address, tmp_path / "proxy.log", surprises):
        stream = await trio.open_tcp_stream(address.host, address.port)
        await stream.aclose()
    assert not surprises


async def test_a_proxy_that_does_not_start_ends_the_run(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="the proxy does not start"):
        async with running_proxy([sys.executable, "-c", ""], free_addresses(1)[0], tmp_path / "proxy.log", []):
            pytest.fail("the clients have begun")


def test_torture_finds_nothing_wrong_and_reports_it(tmp_path: Path) -> None:
    """In a process of its own, which may move to another network namespace."""
    command = [sys.executable, "-m", "mynode", "torture", f"--seconds={SECONDS}", f"--seed={SEED}", f"--out={tmp_path}"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    page = (tmp_path / "report.html").read_text("utf-8")
    assert "PASSED" in page
    assert any(f"<td>{name}" in page for name in FAULTS)
    assert "//" not in page, "no other hosts"
    histories = {path.stem: path.read_text("utf-8") for path in tmp_path.glob("*.edn")}
    assert len(histories) == len(BY_NAME)
    assert ":type :ok" in histories["list-append"]
    assert not [*tmp_path.glob("nodes-*")]


def test_behind_the_proxy_a_killed_leader_costs_no_lock_and_no_transaction(tmp_path: Path) -> None:
    options = ["--mild", "--fault", "leader killed", *(f"--workload={kind.name}" for kind in HOLDERS)]
    command = [sys.executable, "-m", "mynode", "torture", "--seconds", SECONDS, "--out", str(tmp_path), *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert " done, 0 not done, 0 unknown" in done.stdout
    assert ":type :ok" in (tmp_path / "held-jobs.edn").read_text("utf-8")
