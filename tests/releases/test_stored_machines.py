"""The machines that `mynode init` and `mynode join` of a release have set up start, and go on with their work.

Their certificates may have expired since, because each node issues a new one when it starts.
"""

from __future__ import annotations

import subprocess
import sys
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path

import pytest

from mynode.base.address import Address
from mynode.server.backup.continuous.archive import open_archive
from mynode.testing.cluster import free_addresses
from mynode.tools.cluster.admin.continuous import verify
from mynode.tools.cluster.admin.restore import restore
from mynode.tools.cluster.setup.home import Home
from tests.releases.test_stored_files import WITH_MACHINES, contents, unpacked
from tests.support.source_server import eventually, run

pytestmark = [pytest.mark.cluster, pytest.mark.parametrize("release", WITH_MACHINES)]


def test_the_machines_go_on(release: str, tmp_path: Path) -> None:
    site, began = unpacked(release, "machines", tmp_path), datetime.now(UTC)
    command = [sys.executable, "-m", "mynode"]

    def start(*arguments: str) -> None:
        running.callback(running.enter_context(subprocess.Popen([*command, *arguments], cwd=site)).kill)

    def output(*arguments: str) -> str:
        words = [*command, *arguments, "--data-dir", "b"]
        return subprocess.run(words, cwd=site, stdout=subprocess.PIPE, text=True, check=False).stdout

    def url(address: Address, user: str, password: str) -> str:
        return f"postgresql://{user}:{password}@{address}/mynode?sslmode=verify-full&sslrootcert={trusted}"

    trusted = (site / "a" / "ca.crt").copy(tmp_path / "ca.crt")
    addresses = [Home(site / name).address for name in "abc"]
    admin = url(addresses[0], "mynode", (site / "a" / "password").read_text().strip())
    with ExitStack() as running:
        for name in "abc":
            start("node", "--config", f"{name}/node.toml")
        eventually(lambda: "survives the loss of 1 node" in output("status"), True)
        assert run(admin, "SELECT calls FROM pg_stat_statements WHERE query = 'SELECT n FROM counted'") == [(3,)]
        assert run(admin, "SHOW history_retention") == [("auto",)]
        assert run(admin, "SHOW default_transaction_isolation") == [("read committed",)]

        runs = "SELECT count(*) FROM cron.job_run_details WHERE status = 'succeeded'"
        ticks = f"""SELECT min(who), count(*) FILTER (WHERE at < '{began}') >= 2, max(at) > '{began}',
                    count(*) = ({runs}) FROM tick"""
        for address in addresses:
            eventually(lambda at=address: run(url(at, "shop", "secret"), ticks), [("shop", True, True, True)])

        [fourth] = free_addresses(1)
        start("join", output("token").strip(), "--foreground", "--listen", str(fourth), "--data-dir", "d")
        eventually(lambda: "standby" in output("status"), True)
        eventually(lambda: run(url(fourth, "shop", "secret"), ticks), [("shop", True, True, True)])

        run(admin, "UPDATE cron.job SET active = false", "INSERT INTO tick (who) VALUES ('after the upgrade')")
        eventually(lambda: "backup: up to date" in output("status"), True)
    restore([(site / "backup").as_uri()], tmp_path / "restored", 1, None, site / "a" / "recovery-key")
    assert any(b"after the upgrade" in value for _, value in contents(tmp_path / "restored" / "node-1").values())


def test_the_recovery_key_opens_the_backup(release: str, tmp_path: Path) -> None:
    site = unpacked(release, "machines", tmp_path)
    assert verify(open_archive((site / "backup").as_uri(), site / "a" / "recovery-key")) == 0
