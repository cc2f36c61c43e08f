"""How soon five nodes answer, and what they use when idle after some work: `python benches/idle.py`. For Linux."""

from __future__ import annotations

import re
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from subprocess import DEVNULL, Popen

import trio
from servers import children, processor_s

import mynode.trio
from mynode.base.errors import MyNodeError
from mynode.testing.cluster import free_addresses

IDLE_S = 10
PATIENCE_S = 60
WORK = (
    "CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT UNIQUE, amount NUMERIC, at TIMESTAMPTZ DEFAULT now())",
    *(f"INSERT INTO t VALUES ({number}, 'name {number}', {number % 7}.5)" for number in range(100)),
    "UPDATE t SET amount = amount + 1 WHERE name LIKE '%1'",
    "SELECT a.amount, count(*) FROM t a JOIN t b USING (id) GROUP BY 1 ORDER BY 1",
    "SELECT table_name FROM information_schema.tables",
    "DROP TABLE t",
)


async def first_answer(address: str) -> None:
    with trio.fail_after(PATIENCE_S):
        while True:
            with suppress(MyNodeError):
                async with mynode.trio.connect(address) as client:
                    await client.execute("SELECT 1", timeout=0.1)
                return


async def work(addresses: list[str]) -> None:
    for address in addresses:
        async with mynode.trio.connect(address) as client:
            for sql in WORK:
                await client.execute(sql)


def report_idle(nodes: list[int]) -> None:
    time.sleep(2)
    before = {node: processor_s(node) for node in nodes}
    time.sleep(IDLE_S)
    for node, began_s in before.items():
        sizes_kib = re.findall(r"\n[RP]ss: +(\d+)", Path(f"/proc/{node}/smaps_rollup").read_text())
        resident, share = (int(size) * 1024 / 1e6 for size in sizes_kib)
        used = (processor_s(node) - began_s) / IDLE_S
        sys.stdout.write(f"{used:.2%} of a core, {resident:.1f} MB resident, {share:.1f} MB proportional\n")


@contextmanager
def running(title: str, commands: list[list[str]], address: str) -> Iterator[list[int]]:
    began = time.perf_counter()
    with ExitStack() as stack:
        pids = []
        for arguments in commands:
            process = stack.enter_context(
                Popen([sys.executable, "-m", "mynode", *arguments], stdout=DEVNULL, stderr=DEVNULL)
            )
            stack.callback(process.terminate)
            pids.append(process.pid)
        trio.run(first_answer, address)
        sys.stdout.write(f"{title}: an answer after {time.perf_counter() - began:.1f} s\n")
        yield pids


if __name__ == "__main__":
    port = free_addresses(1)[0].port + 2
    addresses = [f"127.0.0.1:{port + offset}" for offset in range(5)]
    with tempfile.TemporaryDirectory() as directory:
        cluster = ["cluster", f"--base-port={port}", f"--data-dir={directory}"]
        with running("mynode cluster, first start", [cluster], addresses[0]):
            pass
        with running("mynode cluster, restart", [cluster], addresses[0]) as (launcher,):
            trio.run(work, addresses)
            report_idle(children(launcher))
        separate = [["node", f"--config={path}"] for path in sorted(Path(directory).rglob("node*.toml"))]
        with running("five times mynode node", separate, addresses[0]) as pids:
            trio.run(work, addresses)
            report_idle(pids)
