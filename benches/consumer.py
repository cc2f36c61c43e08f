"""How far a consumer is behind three nodes at their full write rate, and the memory that a large transaction takes.

    python benches/consumer.py [SECONDS [ROWS …]]

It needs pgbench. The consumer reads `pgoutput` from a follower. Its delay counts from the timestamp of each commit.
"""

from __future__ import annotations

import re
import sys
import time
from functools import partial
from pathlib import Path
from random import Random
from statistics import quantiles
from tempfile import TemporaryDirectory

import psycopg
import trio

from mynode.relation import pgoutput
from mynode.testing.cluster import real_cluster
from mynode.tools.verification.workloads.postgres import ReplicationConnection

SET_UP = (
    "CREATE TABLE t (id BIGINT PRIMARY KEY, name TEXT UNIQUE, n INT)",
    "CREATE TABLE account (id INT PRIMARY KEY, balance INT)",
    "INSERT INTO account SELECT g, 0 FROM generate_series(1, 10000) g",
    "CREATE PUBLICATION p FOR ALL TABLES",
    "SELECT pg_create_logical_replication_slot('s', 'pgoutput')",
)
SCRIPT = "\\set id random(1, 10000)\nUPDATE account SET balance = balance + 1 WHERE id = :id;\n"
START = "START_REPLICATION SLOT s LOGICAL 0/0 (proto_version '1', publication_names 'p')"


async def follow(consumer: ReplicationConnection, lags_s: list[float], end: int = 2**64) -> None:
    """Read and confirm up to a position."""
    position = 0
    while position < end:
        position, data = await consumer.next_message()
        if data is None:
            await consumer.confirm(position)
        elif data.startswith(b"C") and isinstance(commit := pgoutput.decode(data), pgoutput.Commit):
            lags_s.append(time.time() - pgoutput.EPOCH_S - commit.time_us / 1e6)


def memory_mib(pid: int, kind: str) -> int:
    """A figure of a process's status."""
    return int(re.findall(rf"{kind}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text("ascii"))[0]) // 1024


async def main(directory: Path, seconds: int = 10, *sizes: int) -> None:
    """Print the figures."""
    async with real_cluster(directory, nodes=3) as cluster:
        leader = await cluster.wait_for_leader()
        follower = next(node for node in cluster.node_ids if node != leader)
        url, address = f"postgresql://mynode@{cluster.plan.members[leader]}/mynode", cluster.plan.members[follower]
        connect, pid = partial(trio.open_tcp_stream, address.host, address.port), cluster.process_id(follower)
        with psycopg.connect(url, autocommit=True) as sql:
            for statement in SET_UP:
                sql.execute(statement)
            (script := directory / "script").write_text(SCRIPT)
            command = ["pgbench", "-n", "-Mprepared", "-c32", f"-T{seconds}", "--max-tries=0", f"-f{script}", url]
            consumer, lags_s = ReplicationConnection(connect, 600, Random(1)), []
            await consumer.query(START)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(follow, consumer, lags_s)
                report = (await trio.run_process(command, capture_stdout=True)).stdout.decode()
                nursery.cancel_scope.cancel()
            await consumer.aclose()
            rate, cuts = re.findall(r"tps = (\d+)", report)[0], quantiles(lags_s, n=100)
            say(f"{rate} commits/s: behind by {cuts[49]:.3f} s, p99 {cuts[98]:.3f} s, at most {max(lags_s):.3f} s")

            for rows in sizes or (100_000, 1_000_000):
                sql.execute("TRUNCATE t")
                sql.execute(f"INSERT INTO t SELECT g, 'name ' || g, 0 FROM generate_series(1, {rows}) g")
                for what in ("INSERT", "UPDATE t SET id = id + 1"):
                    if what != "INSERT":
                        sql.execute(what)
                    await cluster.wait_until_caught_up(timeout_s=600)
                    await trio.Path(f"/proc/{pid}/clear_refs").write_text("5")
                    before, began = memory_mib(pid, "VmRSS"), time.monotonic()
                    ((end,),) = sql.execute("SELECT pg_current_wal_lsn()::text")
                    await consumer.query(START)
                    await follow(consumer, [], pgoutput.read_lsn(end))
                    await consumer.confirm(pgoutput.read_lsn(end))
                    await consumer.aclose()
                    took_s, peak = time.monotonic() - began, memory_mib(pid, "VmHWM")
                    say(f"{what}, {rows} rows: {took_s:.1f} s, the node grew from {before} to {peak} MiB")


def say(line: str) -> None:
    """Print a line."""
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        trio.run(main, Path(folder), *map(int, sys.argv[1:]))
