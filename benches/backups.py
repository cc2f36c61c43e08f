"""What a continuous backup to a directory costs. For Linux; needs pgbench and sysbench.

    python benches/backups.py --megabytes 100 2000

First the rates of writers on three nodes with and without a backup, which take turns. Then, for each size on one node:
the upload for 10,000 changed rows, the commits that are lost when the node is killed, and the restore.
"""

# ruff: noqa: T201
from __future__ import annotations

import argparse
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from unittest.mock import patch
from urllib.request import urlopen

import psycopg
from postgres import Target
from servers import leader
from size import cpu_s, nodes, url_of

from mynode.server.backup.continuous.archive import open_archive
from mynode.server.backup.continuous.replay import existing_manifest

ROW_BYTES = 500
FILL = """INSERT INTO t SELECT n, 0, md5(n::text) || md5((-n)::text) || repeat(md5((n + 0.5)::text), 13)
    FROM generate_series(%s::int, %s::int) n"""


@contextmanager
def cluster(count: int, backup: Path | None) -> Iterator[tuple[int, list[int]]]:
    """Yields the leader's port, and the process ids."""
    with (
        patch.dict(os.environ, MYNODE_BACKUP_URL=backup.as_uri() if backup else ""),
        nodes(argparse.Namespace(nodes=count)) as (ports, pids, _),
    ):
        yield leader(ports), pids


def wait_until_saved(port: int, backup: Path) -> None:
    while True:
        time.sleep(0.5)
        with urlopen(f"http://127.0.0.1:{port}/status") as response:
            if json.load(response)["backup_age_ms"] == 0:
                manifest = existing_manifest(open_archive(backup.as_uri(), None))
                if manifest.live.bases[-1].next_key is None and not manifest.needs_base(0):
                    return


def writers(directory: Path, rounds: int) -> None:
    with cluster(3, None) as without, cluster(3, directory / "writers") as having:
        for port, _ in (without, having):
            Target(port, "mynode").load({"pgbench", "sysbench"})
        wait_until_saved(having[0], directory / "writers")
        for workload in ("simple-update:16", "oltp_insert:64"):
            ratios = []
            for _ in range(rounds):
                found = []
                for port, pids in (without, having):
                    before_s, rate = cpu_s(pids), Target(port, "mynode").rate(workload, 4)
                    found.append((rate, (cpu_s(pids) - before_s) / rate))
                ratios.append([with_backup / plain for plain, with_backup in zip(*found, strict=True)])
            rate, cpu = map(median, zip(*ratios, strict=True))
            print(f"{workload} with a backup: {rate:.2f} of the rate, {cpu:.2f} of the processor time")


def at_size(directory: Path, megabytes: int) -> None:
    backup, rows = directory / f"backup-{megabytes}", megabytes * 10**6 // ROW_BYTES
    with cluster(1, backup) as (port, pids), psycopg.connect(url_of(port), autocommit=True) as connection:
        connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER, note TEXT)")
        for first in range(1, rows, 100_000):
            connection.execute(FILL, (first, min(rows, first + 99_999)))
        wait_until_saved(port, backup)
        known = set(backup.rglob("*"))
        connection.execute("UPDATE t SET n = 1 WHERE id = ANY (%s)", (list(range(1, rows, rows // 10_000)),))
        wait_until_saved(port, backup)
        added = existing_manifest(open_archive(backup.as_uri(), None)).live.changes[-3:]
        uploaded = sum(file.stored_bytes for file in added if backup / file.name not in known)
        print(f"{megabytes} MB: an update of 10,000 rows adds {uploaded / 1e6:.2f} MB to the store")

        connection.execute("CREATE TABLE beat (at FLOAT)")
        end_s = time.time() + 7
        while (last_s := time.time()) < end_s:
            connection.execute("INSERT INTO beat VALUES (%s)", (last_s,))
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        lost_s = last_s - existing_manifest(open_archive(backup.as_uri(), None)).live.time_ms / 1000
    restored, began_s = directory / f"restored-{megabytes}", time.monotonic()
    command = [sys.executable, "-m", "mynode", "restore", backup.as_uri(), f"--data-dir={restored}", "--nodes=1"]
    _, status, used = os.wait4(subprocess.Popen(command, stdout=sys.stderr).pid, 0)
    assert status == 0
    print(
        f"{megabytes} MB: {lost_s:.1f} s were lost; the restore took {time.monotonic() - began_s:.1f} s, "
        f"{used.ru_utime + used.ru_stime:.1f} s of processor time and {used.ru_maxrss // 1024} MiB"
    )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, nargs="*", default=[100])
    parser.add_argument("--rounds", type=int, default=5, help="of the writers; 0 leaves them out")
    arguments = parser.parse_args()
    with TemporaryDirectory() as scratch:
        if arguments.rounds:
            writers(Path(scratch), arguments.rounds)
        for size in arguments.megabytes:
            at_size(Path(scratch), size)
