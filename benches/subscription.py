"""How fast a subscription copies and catches up: `python -m benches.subscription [NODES]`. For Linux.

PostgreSQL commits the transactions while the subscription is disabled. The times are those of the catching up.
"""

from __future__ import annotations

import re
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import trio

from benches.idle import processor_s
from mynode.testing.cluster import real_cluster
from tests.support.source_server import await_applied, run, source_server

TRANSACTIONS = 20_000
ROWS = 1_000_000
TABLES = (
    "CREATE TABLE accounts (id int PRIMARY KEY, branch int, balance int, filler char(84))",
    "CREATE TABLE tellers (id int PRIMARY KEY, branch int, balance int, filler char(84))",
    "CREATE TABLE branches (id int PRIMARY KEY, balance int, filler char(88))",
    "CREATE TABLE history (teller int, branch int, account int, delta int, at timestamp, filler char(22))",
)
FIRST_ROWS = (
    "INSERT INTO accounts SELECT i, 1, 0, '' FROM generate_series(0, 99999) i",
    "INSERT INTO tellers SELECT i, 1, 0 FROM generate_series(0, 9) i",
    "INSERT INTO branches VALUES (1, 0)",
)
INSERT = "INSERT INTO history VALUES (i % 10, 1, i, 5, now());"
UPDATE = "UPDATE accounts SET balance = balance + 5 WHERE id = i * 7919 % 100000;"
OTHERS = "UPDATE tellers SET balance = balance + 5 WHERE id = i % 10; UPDATE branches SET balance = balance + 5;"
SMALL = {"one INSERT": INSERT, "one UPDATE": UPDATE, "as pgbench": UPDATE + OTHERS + INSERT}


async def main(nodes: int) -> None:
    with source_server() as server, tempfile.TemporaryDirectory() as directory:
        async with real_cluster(Path(directory), nodes=nodes) as cluster:
            leader = await cluster.wait_for_leader()
            source, copy = server.url(), f"postgresql://mynode@{cluster.plan.members[leader]}/mynode"
            process = Path(f"/proc/{cluster.process_id(leader)}")

            def measure(name: str, count: int, unit: str, start: Callable[[], object]) -> None:
                began, used_s = time.monotonic(), processor_s(process)
                start()
                await_applied(source, copy, 600)
                took_s, used_s = time.monotonic() - began, processor_s(process) - used_s
                peak_kib = int(re.findall(r"VmHWM:\s+(\d+)", (process / "status").read_text())[0])
                sys.stdout.write(
                    f"{name:16}{count / took_s:9,.0f} {unit}/s; {count / used_s:9,.0f} for each second of the "
                    f"leader's processor; its peak so far {peak_kib // 1024} MiB\n"
                )
                run(copy, "ALTER SUBSCRIPTION s DISABLE")

            run(source, *TABLES, *FIRST_ROWS, "CREATE PUBLICATION p FOR ALL TABLES")
            run(copy, *TABLES)
            create = f"CREATE SUBSCRIPTION s CONNECTION '{source}' PUBLICATION p"
            enable = partial(run, copy, "ALTER SUBSCRIPTION s ENABLE")
            measure("first copy", 100_000, "rows", partial(run, copy, create))
            for name, body in SMALL.items():
                run(source, f"DO $$ BEGIN FOR i IN 1..{TRANSACTIONS} LOOP {body} COMMIT; END LOOP; END $$")
                measure(name, TRANSACTIONS, "transactions", enable)
            for rows in (ROWS // 4, ROWS):
                run(source, f"INSERT INTO history SELECT 1, 1, i, 5, now() FROM generate_series(1, {rows}) i")
                measure(f"{rows:,} at once", rows, "rows", enable)


if __name__ == "__main__":
    trio.run(main, int(sys.argv[1]) if sys.argv[1:] else 3)
