"""What a statement costs one node as its table grows: `python benches/growth.py [rows]`. For Linux."""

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
from mynode.testing.cluster import real_cluster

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


async def cost_us(client: Client, process: int, sql: str, rows: int, clients: int) -> float:
    """The node's processor time for one statement on a random row."""

    async def work() -> None:
        for _ in range(RUNS // clients):
            await client.execute(sql, (randrange(rows),))

    before_s = processor_s(Path(f"/proc/{process}"))
    async with trio.open_nursery() as nursery:
        for _ in range(clients):
            nursery.start_soon(work)
    return 1e6 * (processor_s(Path(f"/proc/{process}")) - before_s) / RUNS


async def main(rows: int) -> None:
    with tempfile.TemporaryDirectory() as first, tempfile.TemporaryDirectory() as second:
        async with (
            real_cluster(Path(first), nodes=1) as small,
            real_cluster(Path(second), nodes=1) as large,
            mynode.trio.connect(str(small.addresses[0])) as to_small,
            mynode.trio.connect(str(large.addresses[0])) as to_large,
        ):
            await load(to_small, 1_000)
            await load(to_large, rows)
            for (name, sql), clients, _ in product(STATEMENTS.items(), (1, 16), range(3)):
                few = await cost_us(to_small, small.process_id(1), sql, 1_000, clients)
                many = await cost_us(to_large, large.process_id(1), sql, rows, clients)
                sys.stdout.write(
                    f"{name}, {clients} clients: {few:.0f} µs, with {rows:,} rows {many:.0f}: {many / few:.2f}\n"
                )


if __name__ == "__main__":
    trio.run(main, int(sys.argv[1]) if sys.argv[1:] else 10_000_000)
