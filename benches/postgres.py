"""Compares PostgreSQL's clients with MyNode's own, on the tables of pgbench. Needs pgbench.

python benches/postgres.py [NODES] [SECONDS]
"""

# ruff: noqa: T201
from __future__ import annotations

import asyncio
import re
import sys
import timeit
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from random import randint
from tempfile import TemporaryDirectory
from time import perf_counter
from typing import Final

import asyncpg
import psycopg
import trio

import mynode.trio
from mynode.postgres import formats, replies
from mynode.postgres.requests import RequestReader
from mynode.testing.cluster import real_cluster
from mynode.values.types import INTEGER

NODES: Final = int(sys.argv[1]) if sys.argv[1:] else 3
SECONDS: Final = int(sys.argv[2]) if sys.argv[2:] else 5
ACCOUNTS: Final = 100_000
PIPELINE: Final = 64
SELECT: Final = "SELECT abalance FROM pgbench_accounts WHERE aid = $1"


def codec_us() -> float:
    """The time to decode Bind, Execute and Sync with one parameter, and to encode one row and its command tag."""
    bind = replies.message(b"B", b"\0s\0" + bytes.fromhex("0000 0001 00000002") + b"42\0\0")
    data, reader = bind + replies.message(b"E", bytes(5)) + replies.message(b"S", b""), RequestReader()

    def request() -> None:
        reader.feed(data)
        list(reader.requests())
        replies.row([formats.text_of(formats.decoder(INTEGER, 0)(b"42"))])
        replies.command_complete("SELECT 1")

    return min(timeit.repeat(request, number=1_000)) * 1_000


async def read(session: mynode.trio.Session) -> None:
    await session.execute(SELECT, (randint(1, ACCOUNTS),))


async def read_together(sessions: list[mynode.trio.Session]) -> None:
    """Like a pipeline, this sends all queries and then waits for all results."""
    async with trio.open_nursery() as nursery:
        for session in sessions:
            nursery.start_soon(read, session)


async def deposit(session: mynode.trio.Session) -> None:
    """Does what the standard transaction of pgbench does."""
    keys, amount = {"accounts": randint(1, ACCOUNTS), "tellers": randint(1, 10), "branches": 1}, randint(-5_000, 5_000)
    for table, key in keys.items():
        balance = f"{table[0]}balance"
        await session.execute(
            f"UPDATE pgbench_{table} SET {balance} = {balance} + ? WHERE {table[0]}id = ?", (amount, key)
        )
        if table == "accounts":
            await session.execute(SELECT, (key,))
    history = "INSERT INTO pgbench_history (aid, tid, bid, delta, mtime) VALUES (?, ?, ?, ?, now())"
    await session.execute(history, (*keys.values(), amount))


async def rate(works: list[Callable[[], Awaitable[object]]]) -> float:
    """Calls per second, with one task for each function."""
    calls, start = 0, perf_counter()

    async def repeat(work: Callable[[], Awaitable[object]]) -> None:
        nonlocal calls
        while perf_counter() < start + SECONDS:
            await work()
            calls += 1

    async with trio.open_nursery() as nursery:
        for work in works:
            nursery.start_soon(repeat, work)
    return calls / (perf_counter() - start)


async def pgbench(url: str, script: str, clients: int) -> float:
    options = f"--no-vacuum --protocol=prepared --max-tries=0 --builtin={script} --client={clients} --time={SECONDS}"
    done = await trio.run_process(["pgbench", *options.split(), url], capture_stdout=True)
    return float(re.findall(rb"tps = (\S+)", done.stdout)[0])


async def pipelines(url: str) -> None:
    first, second = await asyncpg.connect(url), await psycopg.AsyncConnection.connect(url, autocommit=True)
    for name, send in (
        ("asyncpg", partial(first.fetchmany, SELECT)),
        ("psycopg", partial(second.cursor().executemany, SELECT.replace("$1", "%s"), returning=True)),
    ):
        reads, start = 0, perf_counter()
        while perf_counter() < start + SECONDS:
            await send([(randint(1, ACCOUNTS),) for _ in range(PIPELINE)])
            reads += PIPELINE
        print(f"{name}, pipelines of {PIPELINE}: {reads / (perf_counter() - start):,.0f} reads/s")
    await first.close()
    await second.close()


async def main(directory: Path) -> None:
    print(f"codec: {codec_us():.1f} µs per request")
    async with real_cluster(directory, nodes=NODES) as cluster:
        address = cluster.plan.members[await cluster.wait_for_leader()]
        url = f"postgresql://mynode@{address}/mynode"
        await trio.run_process(["pgbench", "--initialize", "--init-steps=tpg", url], capture_stderr=True)
        await trio.to_thread.run_sync(asyncio.run, pipelines(url))
        async with mynode.trio.connect(str(address)) as client:
            burst = partial(read_together, [client.session() for _ in range(PIPELINE)])
            print(f"own client, bursts of {PIPELINE}: {PIPELINE * await rate([burst]):,.0f} reads/s")
            for clients in (1, 16, 64):
                for script, works in (
                    ("select-only", [partial(read, client.session()) for _ in range(clients)]),
                    ("tpcb-like", [partial(client.in_transaction, deposit)] * clients),
                ):
                    own, other = await rate(list(works)), await pgbench(url, script, clients)
                    print(f"{script}, {clients} clients: pgbench {other:,.0f}/s, own {own:,.0f}/s = {other / own:.2f}")


if __name__ == "__main__":
    with TemporaryDirectory() as name:
        trio.run(main, Path(name))
