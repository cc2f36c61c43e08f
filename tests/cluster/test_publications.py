"""PostgreSQL's own consumers read a cluster of real processes."""

from __future__ import annotations

import os
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
import trio

from mynode.testing.cluster import free_addresses
from tests.support.examples import IS_SOAK
from tests.support.forked_nodes import ForkedProcess, real_cluster
from tests.support.source_server import eventually, run, source_server

pytestmark = [pytest.mark.cluster, pytest.mark.skipif(not shutil.which("postgres"), reason="needs PostgreSQL")]
VERSIONS = [None, *Path("/usr/lib/postgresql").glob("1[5-9]/bin")] if IS_SOAK else [None]
TABLES = (
    "CREATE TABLE account (id int PRIMARY KEY, rank int UNIQUE, balance int)",
    "CREATE TABLE history (account int REFERENCES account, delta int, at timestamptz)",
)
TRANSACTION = r"""
\set id random(1, 99)
\set delta random(-5000, 5000)
BEGIN;
UPDATE account SET balance = balance + :delta, rank = nextval('ranks') WHERE id = :id;
INSERT INTO history VALUES (:id, :delta, now());
END;
"""


def _digests(url: str) -> list[object]:
    query = "SELECT count(*), md5(string_agg(x::text, '' ORDER BY x::text)) FROM {} x"
    return [run(url, "SET timezone = 'UTC'", query.format(table)) for table in ("account", "history")]


@pytest.mark.parametrize(
    "has_proxy", [False, True] if IS_SOAK else [False], ids=lambda has: "proxy" if has else "nodes"
)
@pytest.mark.parametrize("programs", VERSIONS, ids=str)
async def test_postgresql_follows_while_nodes_are_killed(
    tmp_path: Path, programs: Path | None, has_proxy: bool
) -> None:
    """The history has no key, so a transaction that is applied twice shows there."""
    async with real_cluster(tmp_path, nodes=3) as cluster:
        addresses = [str(address) for address in cluster.addresses]
        with source_server(programs) as subscriber, ExitStack() as running:
            await cluster.wait_for_leader()
            run(f"postgresql://mynode@{','.join(addresses)}/mynode", "ALTER ROLE mynode PASSWORD 'secret'")
            if has_proxy:
                arguments = ["proxy", "--listen", own := str(free_addresses(1)[0]), *addresses]
                running.callback(ForkedProcess(arguments, os.environ, tmp_path / "proxy.log").send_signal, 9)
                addresses = [own]
            url, copy = f"postgresql://mynode:secret@{','.join(addresses)}/mynode", subscriber.url()
            eventually(lambda: run(url, "SELECT 1"), [(1,)])
            run(url, *TABLES, "INSERT INTO account SELECT g, -g, 0 FROM generate_series(1, 99) g")
            run(url, "CREATE SEQUENCE ranks", "CREATE PUBLICATION p FOR ALL TABLES")
            run(copy, *TABLES, "ALTER SYSTEM SET wal_retrieve_retry_interval = 100", "SELECT pg_reload_conf()")
            (script := tmp_path / "script").write_text(TRANSACTION)
            command = ["pgbench", "--no-vacuum", "--client=2", "--rate=30", "--time=3600", f"--file={script}", url]

            def goes_on() -> None:
                """pgbench ends if its node does."""
                load = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                loads.callback(loads.enter_context(load).kill)
                ((before,),) = run(url, "SELECT count(*) FROM history")
                eventually(lambda: run(copy, f"SELECT count(*) > {before + 5} FROM history"), [(True,)])

            run(copy, f"CREATE SUBSCRIPTION copy CONNECTION '{url}' PUBLICATION p")
            for victim in cluster.node_ids if IS_SOAK else cluster.node_ids[:1]:
                with ExitStack() as loads:
                    goes_on()
                    await cluster.kill(victim)
                    await cluster.wait_for_leader()
                    goes_on()
                await cluster.start(victim)
            eventually(lambda: _digests(copy) == _digests(url), wanted=True)
            run(copy, "DROP SUBSCRIPTION copy")
            eventually(lambda: run(url, "SELECT slot_name FROM pg_replication_slots"), [])

            logical = ["pg_recvlogical", f"--dbname={url}", "--slot=texts"]
            await trio.run_process([*logical, "--create-slot"])
            run(url, "INSERT INTO account VALUES (0, 0, 7)")
            ((end,),) = run(url, "SELECT pg_current_wal_lsn()::text")
            done = await trio.run_process([*logical, "--start", f"--endpos={end}", "--file=-"], capture_stdout=True)
            assert b"\ntable public.account: INSERT: id[integer]:0 rank[integer]:0 balance[integer]:7\n" in done.stdout
