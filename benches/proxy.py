"""What the proxy costs: `python benches/proxy.py [seconds] [nodes]`. It needs pgbench, and Linux.

Each of pgbench's workloads runs with 16 clients, once directly at the leader and once through a proxy that keeps its
sessions there. The processor times are those of that node and of the proxy, for one transaction.
"""

from __future__ import annotations

import os
import re
import sys
import tempfile
from pathlib import Path

import trio

from mynode.testing.cluster import free_addresses, real_cluster

CLIENTS = 16
WORKLOADS = {
    "read": "\\set id random(1, 1000)\nSELECT n FROM t WHERE id = :id",
    "update": "\\set id random(1, 1000)\nUPDATE t SET n = n + 1 WHERE id = :id",
    "transaction": "\\set id random(1, 1000)\nBEGIN;\nSELECT n FROM t WHERE id = :id;\n"
    "UPDATE t SET n = n + 1 WHERE id = :id;\nCOMMIT",
}
SET_UP = (
    "CREATE TABLE t (id integer PRIMARY KEY, n integer); INSERT INTO t SELECT generate_series(1, 1000), 0;"
    "ALTER USER mynode PASSWORD 'bench'; ALTER USER mynode SET default_transaction_isolation = 'read committed'"
)


def used_s(pid: int) -> float:
    """The processor time of a process so far."""
    fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def say(line: str) -> None:
    """Write a line of the report."""
    sys.stdout.write(line + "\n")


async def run(*command: str) -> str:
    """The output of a program."""
    return (await trio.run_process(command, capture_stdout=True)).stdout.decode()


async def measure(script: Path, address: object, seconds: int, pids: list[int]) -> list[float]:
    """Transactions a second, and the µs of each process for one."""
    before = list(map(used_s, pids))
    url = f"postgresql://mynode:bench@{address}/mynode"
    shown = await run("pgbench", "-n", "-M", "prepared", f"-c{CLIENTS}", f"-T{seconds}", "-f", str(script), url)
    count, rate = (float(re.findall(rf"{words} ([\d.]+)", shown)[0]) for words in ("processed:", "tps ="))
    return [rate, *(1e6 * (used_s(pid) - then) / count for pid, then in zip(pids, before, strict=True))]


async def main(directory: Path, seconds: int = 10, nodes: int = 1) -> None:
    """Print one line for each workload."""
    (listen,) = free_addresses(1)
    async with real_cluster(directory, nodes=nodes) as cluster, trio.open_nursery() as nursery:
        leader = await cluster.wait_for_leader()
        direct = cluster.addresses[leader - 1]
        await run("psql", f"postgresql://mynode@{direct}/mynode", "-qc", SET_UP)
        command = [sys.executable, "-m", "mynode", "proxy", "--route", "leader", "--listen", str(listen), str(direct)]
        proxy = await nursery.start(trio.run_process, command)
        health = ("curl", "-sf", "--retry", "30", "--retry-delay", "1", "--retry-all-errors", f"{listen}/health/ready")
        await run(*health)
        say(f"The proxy has needed {used_s(proxy.pid):.2f} s of processor time to start.")
        say(f"{'':12}{'direct/s':>10}{'node µs':>10}{'proxied/s':>11}{'node µs':>10}{'proxy µs':>10}{'ratio':>7}")
        for name, text in WORKLOADS.items():
            (script := directory / name).write_text(text + ";\n")
            pids = [cluster.process_id(leader), proxy.pid]
            rate, node_us, _ = await measure(script, direct, seconds, pids)
            through, behind_us, proxy_us = await measure(script, listen, seconds, pids)
            say(
                f"{name:12}{rate:10.0f}{node_us:10.0f}{through:11.0f}{behind_us:10.0f}{proxy_us:10.0f}"
                f"{through / rate:7.2f}"
            )
        nursery.cancel_scope.cancel()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as place:
        trio.run(main, Path(place), *map(int, sys.argv[1:]))
