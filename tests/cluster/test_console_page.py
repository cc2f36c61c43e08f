"""The page of `mynode cluster` and of `mynode console`, as a person uses it: in a browser, with real nodes."""

from __future__ import annotations

import os
import re
import signal
import sys
from pathlib import Path

import pytest
import trio

from mynode.testing.cluster import free_addresses, real_cluster
from mynode.tools.cluster.admin.certificates import create_ca, create_node
from mynode.trio import connect
from tests.support.forked_nodes import ForkedProcess
from tests.support.launched import launched
from tests.support.page_visit import CHROMIUM

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(CHROMIUM is None, reason="needs a browser: install Debian's package chromium"),
]


async def test_a_visitor_runs_a_statement_kills_the_leader_and_takes_a_lesson(tmp_path: Path) -> None:
    async with launched(tmp_path / "data") as cluster:
        await cluster.hear("MyNode is ready")
        url = f"http://127.0.0.1:{cluster.base_port - 1}"
        await trio.run_process([sys.executable, "-m", "tests.support.page_visit", url])


async def test_a_user_who_is_no_operator_opens_a_console_over_tls(tmp_path: Path) -> None:
    certs, output = tmp_path / "certs", tmp_path / "output"
    create_ca(certs)
    create_node(certs, 1, ["127.0.0.1"], 30)
    files = {"ca_file": "ca.crt", "cert_file": "node-1.crt", "key_file": "node-1.key"}
    settings = {name: str(certs / file) for name, file in files.items()}
    async with (
        real_cluster(tmp_path, nodes=1, settings=settings) as cluster,
        connect(f"{cluster.addresses[0]}?ca={certs / 'ca.crt'}", timeout=90) as client,
    ):
        (address,), session = cluster.addresses, client.session()
        for sql in (
            "CREATE USER ada PASSWORD 'right'",
            "CREATE DATABASE shop",
            "REVOKE CONNECT ON DATABASE mynode FROM PUBLIC",
            "SET database = shop",
            "CREATE TABLE orders ()",
            "ALTER USER mynode PASSWORD 'superuser'",
            "SELECT 1 AS confidential",
        ):
            await session.execute(sql)

        def console(password: str) -> ForkedProcess:
            port = free_addresses(1)[0].port
            arguments = f"console {address} --port {port} --ca {certs / 'ca.crt'} --user ada --database shop".split()
            return ForkedProcess(arguments, os.environ | {"MYNODE_PASSWORD": password}, output)

        assert await console("wrong").wait() != 0
        assert "password authentication failed" in output.read_text()
        process = console("right")
        try:
            with trio.fail_after(90):
                while True:
                    if url := re.search(r"Open (\S+)", output.read_text()):
                        break
                    await trio.sleep(0.1)
            await trio.run_process([sys.executable, "-m", "tests.support.page_visit", url[1]])
        finally:
            process.send_signal(signal.SIGKILL)
            with trio.CancelScope(shield=True):
                await process.wait()
