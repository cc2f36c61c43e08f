"""MyNode, etcd, rqlite and toyDB, side by side: `python benches/compare.py [--seconds S] [--rounds R] [SYSTEM …]`.

Each system runs five durable nodes on this machine. Every workload runs twice, with all clients at the leader and with
the clients spread over the nodes. The systems take turns in each round, and a figure is the median of the rounds.
Systems whose programs are not on the PATH are left out. The load comes from a program in Go, except that toyDB brings
its own in Rust. The system "python" is MyNode with its own client instead.
"""

from __future__ import annotations

import argparse
import json
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import (
    AbstractAsyncContextManager,
    AsyncExitStack,
    ExitStack,
    asynccontextmanager,
    contextmanager,
    suppress,
)
from functools import partial
from pathlib import Path
from random import Random
from statistics import median
from urllib.request import urlopen

import trio

import mynode.trio
from mynode.testing.cluster import free_addresses, real_cluster
from mynode.tools.bench.main import WORKLOADS
from mynode.tools.bench.runner import Runner

CASES = (("write", 64), ("read", 64), ("read", 16), ("write", 1), ("read", 1), ("transfer", 16))
Load = Callable[[str, int, float, Sequence[str]], Awaitable[float]]
"""Runs a workload with a number of clients, for some seconds, at these addresses. Returns the operations a second."""
Started = AsyncIterator[tuple[Load, list[str]]]
"""A system's load and its addresses; the leader's comes first."""
Start = Callable[[Path], AbstractAsyncContextManager[tuple[Load, list[str]]]]


def addresses() -> tuple[list[str], list[str]]:
    """Five for clients and five for peers."""
    free = list(map(str, free_addresses(10)))
    return free[:5], free[5:]


@contextmanager
def running(directory: Path, commands: Sequence[str]) -> Iterator[None]:
    with ExitStack() as stack, (directory / "log").open("wb") as log:
        for command in commands:
            process = stack.enter_context(subprocess.Popen(command.split(), cwd=directory, stdout=log, stderr=log))
            stack.callback(process.kill)
        yield


async def leader_first(nodes: list[str], leads: Callable[[str], bool]) -> list[str]:
    with trio.fail_after(60):
        while True:
            await trio.sleep(1)
            with suppress(OSError):  # not all nodes listen yet
                if sum(map(leads, nodes)) == 1:
                    return sorted(nodes, key=leads, reverse=True)


def page(address: str, path: str) -> str:
    with urlopen(f"http://{address}/{path}", timeout=5) as response:
        return response.read().decode()


async def go_load(system: str, workload: str, clients: int, seconds: float, nodes: Sequence[str]) -> float:
    command = ["go", "run", ".", system, workload, str(clients), str(seconds), *nodes]
    return float((await trio.run_process(command, cwd=Path(__file__).parent / "load", capture_stdout=True)).stdout)


async def mynode_load(name: str, clients: int, seconds: float, nodes: Sequence[str]) -> float:
    async with mynode.trio.connect(",".join(nodes), spread="round_robin" if nodes[1:] else "one_node") as client:
        workload = WORKLOADS[name](Random(), WORKLOADS[name].default_rows or 0)
        await workload.prepare(client)
        runner = Runner(client, workload, workers=clients, seconds=seconds, count=None, on_second=lambda *_: None)
        total = await runner.run()
        await workload.verify(client)
        return total.rate_per_s


async def toydb_load(_: str, clients: int, seconds: float, nodes: Sequence[str]) -> float:
    command = ["workload", "-H", ",".join(nodes), "-c", str(clients), "-n", str(round(300 * seconds)), "bank"]
    return float(re.findall(rb"(\d+)/s", (await trio.run_process(command, capture_stdout=True)).stdout)[-1])


@asynccontextmanager
async def start_mynode(load: Load, directory: Path) -> Started:
    async with real_cluster(directory) as cluster:
        leader = cluster.plan.members[await cluster.wait_for_leader()]
        await cluster.wait_until_caught_up()
        yield load, [str(address) for address in sorted(cluster.addresses, key=lambda each: each != leader)]


@asynccontextmanager
async def start_etcd(directory: Path) -> Started:
    nodes, peers = addresses()
    members = ",".join(f"n{n}=http://{peer}" for n, peer in enumerate(peers))
    commands = [
        f"etcd --name n{n} --listen-client-urls http://{nodes[n]} --advertise-client-urls http://{nodes[n]} "
        f"--listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} --initial-cluster {members}"
        for n, peer in enumerate(peers)
    ]
    with running(directory, commands):
        nodes = await leader_first(nodes, lambda node: "\netcd_server_is_leader 1" in page(node, "metrics"))
        yield partial(go_load, "etcd"), nodes


@asynccontextmanager
async def start_rqlite(directory: Path) -> Started:
    nodes, peers = addresses()
    commands = [
        f"rqlited -node-id {n} -http-addr {nodes[n]} -raft-addr {peer} -bootstrap-expect 5 -join {','.join(peers)} n{n}"
        for n, peer in enumerate(peers)
    ]
    with running(directory, commands):
        nodes = await leader_first(nodes, lambda node: '"state":"Leader"' in page(node, "status"))
        yield partial(go_load, "rqlite"), nodes


@asynccontextmanager
async def start_toydb(directory: Path) -> Started:
    nodes, peers = addresses()
    for n in range(5):
        others = {other + 1: peer for other, peer in enumerate(peers) if other != n}
        settings = {"id": n + 1, "data_dir": f"n{n}", "listen_sql": nodes[n], "listen_raft": peers[n], "peers": others}
        (directory / f"{n}.yaml").write_text(json.dumps(settings))

    def leads(node: str) -> bool:
        return f"leader {nodes.index(node) + 1} " in (directory / "log").read_text()

    with running(directory, [f"toydb -c {n}.yaml" for n in range(5)]):
        yield toydb_load, await leader_first(nodes, leads)


SYSTEMS: dict[str, tuple[Start, tuple[str, ...], tuple[str, ...]]] = {
    "mynode": (partial(start_mynode, partial(go_load, "mynode")), ("go",), ("read", "write", "transfer")),
    "python": (partial(start_mynode, mynode_load), (), ("read", "write", "transfer")),
    "etcd": (start_etcd, ("etcd", "go"), ("read", "write")),
    "rqlite": (start_rqlite, ("rqlited", "go"), ("read", "write")),
    "toydb": (start_toydb, ("toydb", "workload"), ("transfer",)),
}
"""How to start each system, the programs that it needs, and its workloads."""


async def main(systems: Sequence[str], seconds: float, rounds: int) -> None:
    async with AsyncExitStack() as stack:
        started: dict[str, tuple[Load, list[str]]] = {}
        for system in systems:
            start, programs, _ = SYSTEMS[system]
            if all(map(shutil.which, programs)):
                directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
                started[system] = await stack.enter_async_context(start(directory))
            else:
                sys.stdout.write(f"{system} is left out: it needs the programs {' and '.join(programs)}\n")
        sys.stdout.write("system  workload clients  at leader    spread   MyNode's ratios\n")
        for case in CASES:
            rates: dict[str, list[list[float]]] = {system: [] for system in started if case[0] in SYSTEMS[system][2]}
            for _ in range(rounds):
                for system, found in rates.items():
                    load, nodes = started[system]
                    # In reverse, so that a single client is at a follower.
                    found.append([await load(*case, seconds, chosen) for chosen in (nodes[:1], nodes[::-1])])
            show(case, {system: list(map(median, zip(*found, strict=True))) for system, found in rates.items()})


def show(case: tuple[str, int], rates: Mapping[str, Sequence[float]]) -> None:
    ours = rates.get("mynode") or rates.get("python")
    for system, (at_leader, spread) in rates.items():
        ratios = f"{ours[0] / at_leader:11.2f}{ours[1] / spread:7.2f}" if ours else ""
        sys.stdout.write(f"{system:8}{case[0]:9}{case[1]:7}{at_leader:11,.0f}{spread:10,.0f}{ratios}\n")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("systems", nargs="*", default=list(SYSTEMS))
    arguments = parser.parse_args()
    trio.run(main, arguments.systems, arguments.seconds, arguments.rounds)
