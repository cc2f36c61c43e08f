"""What a statement costs a cluster as its table grows: `python benches/growth.py [rows] [nodes]`. For Linux."""

from __future__ import annotations

import sys
import tempfile
from itertools import product
from pathlib import Path
from random import randrange

import trio
from idle import processor_s

import mynode.trio
from mynode.client.client import Client
from mynode.testing.cluster import RealCluster, real_cluster

RUNS, LOADED_AT_ONCE = 1_600, 50_000
STATEMENTS = {
    "read": "SELECT value FROM t WHERE id = ?",
    "update": "UPDATE t SET value = reverse(value) WHERE id = ?",
}


async def load(client: Client, rows: int) -> None:
    await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, value TEXT)")
    for first in range(0, rows, LOADED_AT_ONCE):
        sql = f"INSERT INTO t SELECT n, '{'x' * 64}' FROM generate_series(?::int, ?::int) AS n"
        await client.execute(sql, (first, min(first + LOADED_AT_ONCE, rows) - 1), timeout=300)


async def cost_us(client: Client, cluster: RealCluster, sql: str, rows: int, clients: int) -> float:
    """The processor time of all nodes for one statement on a random row."""

    async def work() -> None:
        for _ in range(RUNS // clients):
            await client.execute(sql, (randrange(rows),))

    processes = [Path(f"/proc/{cluster.process_id(node)}") for node in cluster.node_ids]
    before_s = sum(map(processor_s, processes))
    async with trio.open_nursery() as nursery:
        for _ in range(clients):
            nursery.start_soon(work)
    return 1e6 * (sum(map(processor_s, processes)) - before_s) / RUNS


async def main(rows: int, nodes: int) -> None:
    with tempfile.TemporaryDirectory() as first, tempfile.TemporaryDirectory() as second:
        async with (
            real_cluster(Path(first), nodes=nodes) as small,
            real_cluster(Path(second), nodes=nodes) as large,
            mynode.trio.connect(str(small.plan.members[await small.wait_for_leader()])) as to_small,
            mynode.trio.connect(str(large.plan.members[await large.wait_for_leader()])) as to_large,
        ):
            await load(to_small, 1_000)
            await load(to_large, rows)
            for (name, sql), clients, _ in product(STATEMENTS.items(), (1, 16), range(5)):
                few = await cost_us(to_small, small, sql, 1_000, clients)
                many = await cost_us(to_large, large, sql, rows, clients)
                sys.stdout.write(
                    f"{name}, {clients} clients: {few:.0f} µs, with {rows:,} rows {many:.0f}: {many / few:.2f}\n"
                )


if __name__ == "__main__":
    arguments = [int(argument) for argument in sys.argv[1:]]
    trio.run(main, *(arguments + [10_000_000, 5][len(arguments) :]))
