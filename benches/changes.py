"""What logical replication costs, in processor time: for writers, and for the node that decodes their changes.

    python benches/changes.py [ROWS]

One node runs in this process, with its files in memory, so the figures do not depend on disks or on other programs.
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Awaitable, Callable
from random import Random
from time import process_time

import structlog
import trio

from mynode.server.node import Node
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient

CLIENTS, TRANSACTIONS, ROUNDS, LARGE_ROUNDS = 16, 30, 5, 3
TABLES = (
    "CREATE TABLE account (id INT PRIMARY KEY, balance INT, filler CHAR(84))",
    "CREATE TABLE history (account INT, delta INT, at TIMESTAMP)",
    "CREATE TABLE large (id INT PRIMARY KEY, name TEXT UNIQUE, n INT)",
    "CREATE TABLE plain (id INT PRIMARY KEY, line TEXT)",
    "INSERT INTO account SELECT g, 0, '' FROM generate_series(0, 9999) g",
    "CREATE PUBLICATION everything FOR ALL TABLES",
)
CREATE = "SELECT pg_create_logical_replication_slot('s', 'pgoutput')"
DROP = "SELECT pg_drop_replication_slot('s')"
DECODE = (
    "SELECT count(*) FROM pg_logical_slot_get_binary_changes"
    "('s', NULL, NULL, 'proto_version', '1', 'publication_names', 'everything')"
)
LARGE = (
    "INSERT INTO plain SELECT g, repeat('x', 100) FROM generate_series(1, {}) g",
    "INSERT INTO large SELECT g, 'name ' || g, 0 FROM generate_series(1, {}) g",
    "UPDATE large SET n = n + 1",
    "UPDATE large SET id = id + 1",
    "DELETE FROM large",
)
type Work = Callable[[SqlClient, Random], Awaitable[None]]


async def single_update(client: SqlClient, random: Random) -> None:
    """A statement that commits by itself."""
    await client.execute("UPDATE account SET balance = balance + 1 WHERE id = ?", random.randrange(10_000))


async def transfer(client: SqlClient, random: Random) -> None:
    """Like pgbench's `simple-update`."""
    account = random.randrange(10_000)
    await client.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
    await client.execute("UPDATE account SET balance = balance + 1 WHERE id = ?", account)
    await client.execute("SELECT balance FROM account WHERE id = ?", account)
    await client.execute("INSERT INTO history VALUES (?, 1, now())", account)
    await client.execute("COMMIT")


async def timed(work: Awaitable[object]) -> float:
    """Its processor time in µs."""
    began = process_time()
    await work
    return 1e6 * (process_time() - began)


async def crowd(node: Node, work: Work) -> None:
    """Let all clients run their transactions."""

    async def run(random: Random) -> None:
        client = SqlClient(node)
        for _ in range(TRANSACTIONS):
            await work(client, random)
        client.connection.close()

    async with trio.open_nursery() as nursery:
        for seed in range(CLIENTS):
            nursery.start_soon(run, Random(seed))


async def large_round(client: SqlClient, rows: int) -> list[tuple[float, float, float]]:
    """What each large statement takes without a slot, with one, and to decode."""

    async def took(sql: str) -> float:
        return await timed(client.execute(sql.format(rows), timeout_s=600))

    async def start_over() -> None:
        await client.execute("TRUNCATE large, plain")
        # Otherwise the next statements pay for the garbage.
        await client.execute("VACUUM (FULL, DISCARD_HISTORY)", timeout_s=600)

    await start_over()
    without = [await took(sql) for sql in LARGE]
    await start_over()
    await client.execute(CREATE)
    costs = [(plain, await took(sql), await took(DECODE)) for sql, plain in zip(LARGE, without, strict=True)]
    await client.execute(DROP)
    return costs


def say(what: str, figures: list[float]) -> None:
    """Print a line."""
    sys.stdout.write("{}: {:.1f} µs without a slot, {:.1f} µs with one, {:.1f} µs to decode\n".format(what, *figures))


async def main(rows: int) -> None:
    """Print the figures."""
    async with trio.open_nursery() as nursery:
        node = await InProcessCluster(1, seed=1, nursery=nursery).start(1)
        client = SqlClient(node)
        for sql in TABLES:
            await client.execute(sql)
        for work in (single_update, transfer):
            rounds = []
            for _ in range(ROUNDS):
                without = await timed(crowd(node, work))
                await client.execute(CREATE)
                rounds.append((without, await timed(crowd(node, work)), await timed(client.execute(DECODE))))
                await client.execute(DROP)
            figures = [min(each) / (CLIENTS * TRANSACTIONS) for each in zip(*rounds, strict=True)]
            say(f"{work.__name__}, for each transaction", figures)
        large = [await large_round(client, rows) for _ in range(LARGE_ROUNDS)]
        for sql, costs in zip(LARGE, zip(*large, strict=True), strict=True):
            say(f"{sql[:28]}, for each row", [min(each) / rows for each in zip(*costs, strict=True)])
        nursery.cancel_scope.cancel()


if __name__ == "__main__":
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR))
    trio.run(main, int(sys.argv[1]) if len(sys.argv) > 1 else 50_000)
