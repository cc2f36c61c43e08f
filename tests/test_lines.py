"""The lines that real processes run for a transaction through the proxy, with those of gRPC and all other libraries.

A line costs several times as much if it has not run since the process last waited, so those are counted apart.
The counts may only go down: a better figure replaces its budget, plus a tenth.
"""

import json
import os
import signal
from statistics import quantiles

import psycopg
import pytest
import trio

from tests.support import lines
from tests.support.launched import TIMEOUT_S, launched

pytestmark = pytest.mark.cluster

BUDGETS = {
    # lines, those that run first after a wait, files
    "proxy": (3_300, 3_000, 41),
    "leader": (9_900, 7_800, 172),
    "quickest follower": (1_900, 1_700, 74),
}
SCHEMA = """
    CREATE TABLE accounts (id integer PRIMARY KEY, balance integer NOT NULL);
    CREATE TABLE history (account integer, delta integer, at timestamp);
    INSERT INTO accounts SELECT n, 0 FROM generate_series(1, 200) AS n"""
SIMPLE_UPDATE = (
    "BEGIN",
    "UPDATE accounts SET balance = balance + 1 WHERE id = %(id)s",
    "SELECT balance FROM accounts WHERE id = %(id)s",
    "INSERT INTO history VALUES (%(id)s, 1, CURRENT_TIMESTAMP)",
    "COMMIT",
)


def transact(connection, account):
    for sql in SIMPLE_UPDATE:
        connection.execute(sql, {"id": account}, prepare=True)


async def counts_of(pids, directory, number):
    """The report with this number from each process."""
    for pid in pids:
        os.kill(pid, signal.SIGUSR1)
    files = [directory / str(pid) for pid in pids]
    with trio.fail_after(TIMEOUT_S):
        while True:
            texts = [file.read_text() if file.exists() else "" for file in files]
            if all(text.count("\n") > number for text in texts):
                return [json.loads(text.splitlines()[number]) for text in texts]
            await trio.sleep(0.005)


async def test_a_transaction_stays_within_its_lines(tmp_path, monkeypatch):
    monkeypatch.setenv("MYNODE_WORKERS", "0")
    program = "-P", lines.__file__, str(tmp_path)
    async with launched(tmp_path / "cluster", program=program) as cluster:
        await cluster.hear("grpcurl")
        launcher = cluster.process.pid
        pids = [
            launcher,
            *map(int, (await trio.Path(f"/proc/{launcher}/task/{launcher}/children").read_text()).split()),
        ]
        with psycopg.connect(f"postgresql://mynode@127.0.0.1:{cluster.base_port - 2}/mynode", autocommit=True) as db:
            db.execute(SCHEMA)
            for account in range(1, 50):
                transact(db, account)
            await counts_of(pids, tmp_path, 0)
            found = []
            for number in range(1, 12):
                await trio.sleep(0.1)  # A busier leader saves messages, and only a fast machine would show that.
                transact(db, 50 + number)
                proxy, *nodes = await counts_of(pids, tmp_path, number)
                found.append([proxy, *sorted(nodes, reverse=True)[:2]])
    # Periodic work, such as the proxy's probes, falls into about half of the samples. So take the lower quartile.
    usual = [[quantiles(counts)[0] for counts in zip(*process, strict=True)] for process in zip(*found, strict=True)]
    for (name, budgets), counts in zip(BUDGETS.items(), usual, strict=True):
        assert all(0 < count <= budget for count, budget in zip(counts, budgets, strict=True)), (name, usual)
