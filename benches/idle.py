"""How soon `mynode cluster` answers, and what its idle nodes use: `python benches/idle.py`. For Linux."""

from __future__ import annotations

import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import trio

import mynode.trio
from mynode.base.errors import MyNodeError
from mynode.testing.cluster import free_addresses

IDLE_S = 10


async def first_answer(address: str) -> None:
    while True:
        try:
            async with mynode.trio.connect(address) as client:
                await client.execute("SELECT 1", timeout=0.1)
        except MyNodeError:
            continue
        return


def processor_s(process: Path) -> float:
    return sum(int(thread.read_text().split()[0]) for thread in process.glob("task/*/schedstat")) / 1e9


def report_idle(launcher: int) -> None:
    time.sleep(2)
    children = [
        path.parent for path in Path("/proc").glob("[0-9]*/status") if f"PPid:\t{launcher}\n" in path.read_text()
    ]
    before = {node: processor_s(node) for node in children}
    time.sleep(IDLE_S)
    for node, began_s in before.items():
        resident, share = map(int, re.findall(r"\n[RP]ss: +(\d+)", (node / "smaps_rollup").read_text()))
        used = (processor_s(node) - began_s) / IDLE_S
        sys.stdout.write(f"{used:.2%} of a core, {resident >> 10} MiB resident, {share >> 10} MiB proportional\n")


if __name__ == "__main__":
    first = free_addresses(1)[0]
    with tempfile.TemporaryDirectory() as directory:
        for kind in ("first start", "restart"):
            began = time.perf_counter()
            command = [
                sys.executable,
                "-m",
                "mynode",
                "cluster",
                f"--base-port={first.port}",
                f"--data-dir={directory}",
            ]
            with subprocess.Popen(command, stdout=subprocess.DEVNULL) as cluster:
                try:
                    trio.run(first_answer, str(first))
                    sys.stdout.write(f"{kind}: an answer after {time.perf_counter() - began:.1f} s\n")
                    if kind == "restart":
                        report_idle(cluster.pid)
                finally:
                    cluster.terminate()
