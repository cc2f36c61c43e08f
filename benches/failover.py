"""What clients notice when a machine is lost. Prints a table in Markdown.

Eight clients of psycopg write, in transactions and in single statements. They retry nothing; after an error they
connect again. All systems have three nodes and their default timeouts. Rows whose programs are missing are left out:
haproxy; patroni, etcd and PostgreSQL's server. Then pgbench, if it is installed, runs through the proxy while each node
is killed.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from pathlib import Path
from typing import Final
from urllib.request import urlopen

import psycopg
import trio

from mynode.base.address import Address
from mynode.testing.cluster import RealCluster, free_addresses, real_cluster

CLIENTS: Final = 8
THINK_S: Final = 0.02
SETTLE_S: Final = 3.0
DOWN_S: Final = 8.0
"""Longer than HAProxy needs to notice a frozen node."""
HAPROXY_CONFIGURATION: Final = Path(__file__).parent.parent / "deploy/haproxy.cfg"
_POSTGRES_USER: Final = "postgres" if os.geteuid() == 0 else None
"""PostgreSQL refuses to run as root."""

type Harm = Callable[[], Awaitable[None]]


@dataclass
class Client:
    """One client, and what it has seen. A pause is the time between two successes."""

    url: str
    name: str
    acknowledged: set[int] = field(default_factory=set)
    failed: set[int] = field(default_factory=set)
    has_lost_state: bool = False
    longest_pause_s: float = 0.0
    last_success_s: float = field(default_factory=time.monotonic)

    def work(self, numbers: Iterator[int], stop: threading.Event) -> None:
        connection = self._connect()
        connection.execute(f"SET application_name = '{self.name}'")
        connection.execute("CREATE TEMPORARY TABLE note AS SELECT 1")
        self.last_success_s = time.monotonic()
        while not stop.wait(THINK_S):
            number = next(numbers)
            try:
                self._write(connection, number)
            except psycopg.Error:
                self.failed.add(number)
                if connection.closed:
                    connection = self._connect()
            else:
                self.acknowledged.add(number)
                self.longest_pause_s = max(self.longest_pause_s, time.monotonic() - self.last_success_s)
                self.last_success_s = time.monotonic()
        with connection:
            state = connection.execute("SELECT current_setting('application_name'), to_regclass('note') IS NOT NULL")
            self.has_lost_state = state.fetchone() != (self.name, True)

    def _connect(self) -> psycopg.Connection:
        while True:
            with suppress(psycopg.OperationalError):
                return psycopg.connect(self.url, autocommit=True, connect_timeout=2)
            time.sleep(0.1)

    def _write(self, connection: psycopg.Connection, number: int) -> None:
        if number % 2:
            connection.execute("INSERT INTO written VALUES (%s)", (number,))
            return
        with connection.transaction():
            connection.execute("INSERT INTO written VALUES (%s)", (number,))
            time.sleep(THINK_S)


async def measure(title: str, url: str, harm: Harm) -> None:
    """Print a row of the table. Exits if an acknowledged write is missing, or any is there twice."""
    await query(url, "CREATE TABLE written (n INTEGER)")
    clients, stop, numbers = [Client(url, f"client {number}") for number in range(CLIENTS)], threading.Event(), count()
    async with trio.open_nursery() as nursery:
        for client in clients:
            nursery.start_soon(partial(trio.to_thread.run_sync, client.work, numbers, stop, abandon_on_cancel=True))
        await trio.sleep(SETTLE_S)
        await harm()
        ended_s = time.monotonic()
        await until(lambda: all(client.last_success_s > ended_s for client in clients))
        stop.set()
    stored = Counter(number for (number,) in await query(url, "SELECT n FROM written"))
    if max(stored.values()) > 1 or any(client.acknowledged - stored.keys() for client in clients):
        sys.exit(f"{title}: a write was lost, or applied twice")
    failed = [number for client in clients for number in client.failed]
    state = "lost" if any(client.has_lost_state for client in clients) else "kept"
    pause_s = max(client.longest_pause_s for client in clients)
    say(f"| {title} | {len(failed)} | {len(stored.keys() & failed)} | {state} | {pause_s:.1f} s |")


async def query(url: str, sql: str) -> list[tuple[int, ...]]:
    def run() -> list[tuple[int, ...]]:
        with psycopg.connect(url, autocommit=True) as connection:
            cursor = connection.execute(sql)
            return cursor.fetchall() if cursor.description else []

    return await trio.to_thread.run_sync(run)


async def until(condition: Callable[[], object]) -> None:
    with trio.fail_after(120):
        while True:
            if await trio.to_thread.run_sync(condition):
                return
            await trio.sleep(0.2)


def get(address: Address, path: str) -> str:
    """The body of an answer with the status 200, else nothing."""
    with suppress(OSError), urlopen(f"http://{address}{path}", timeout=2) as answer:
        return str(answer.read().decode())
    return ""


def say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


@contextmanager
def process(*command: str | Path, user: str | None = None) -> Iterator[subprocess.Popen[bytes]]:
    quiet = subprocess.DEVNULL
    with subprocess.Popen(command, user=user, cwd="/", stdin=quiet, stdout=quiet, stderr=quiet) as started:
        try:
            yield started
        finally:
            started.terminate()


@contextmanager
def haproxy(directory: Path, front: Address, servers: Sequence[str], check: str) -> Iterator[None]:
    """With the configuration that MyNode ships, but without TLS."""
    text = re.sub(r"check-ssl .*|^ +server .*\n", "", HAPROXY_CONFIGURATION.read_text("utf-8"), flags=re.MULTILINE)
    text = text.replace(":5432", str(front)).replace("GET /health/ready", f"GET {check}")
    (directory / "haproxy.cfg").write_text(
        text + "".join(f"    server s{n} {each}\n" for n, each in enumerate(servers))
    )
    with process("haproxy", "-db", "-f", directory / "haproxy.cfg"):
        yield


def accepts(url: str) -> bool:
    with suppress(psycopg.OperationalError), psycopg.connect(url, connect_timeout=2):
        return True
    return False


# --- MyNode -----------------------------------------------------------------------------------------------------------


@asynccontextmanager
async def mynode(*, has_proxy: bool) -> AsyncIterator[tuple[RealCluster, Address, str]]:
    """The cluster, the address in front of it, and its URL."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        async with real_cluster(Path(name), nodes=3, settings={"insecure": True}) as cluster:
            await cluster.wait_for_leader()
            (front,), nodes = free_addresses(1), [*map(str, cluster.addresses)]
            if has_proxy:
                stack.enter_context(process(sys.executable, "-m", "mynode", "proxy", "--listen", str(front), *nodes))
            else:
                stack.enter_context(haproxy(Path(name), front, nodes, "/health/ready"))
            url = f"postgresql://mynode@{front}/mynode"
            await until(partial(accepts, url))
            yield cluster, front, url


async def in_turn(cluster: RealCluster, *, freezes: bool) -> None:
    for node, address in cluster.plan.members.items():
        if freezes:
            cluster.pause(node)
            await trio.sleep(DOWN_S)
            cluster.resume(node)
        else:
            await cluster.kill(node)
            await trio.sleep(DOWN_S)
            await cluster.start(node)
        await until(partial(get, address, "/health/ready"))
        await trio.sleep(SETTLE_S)


def replays(proxy: Address) -> Counter[str]:
    """By their result."""
    found = re.findall(r'^mynode_proxy_replays_total\{result="(\w+)"\} (\S+)', get(proxy, "/metrics"), re.MULTILINE)
    return Counter({result: round(float(number)) for result, number in found})


def replayed(counts: Counter[str]) -> str:
    return f"{counts['same']} open transactions were replayed, and {counts.total() - counts['same']} got 40001"


async def pgbench() -> None:
    """The built-in script, without `--max-tries`. Its one branch is a row that every transaction locks."""
    async with mynode(has_proxy=True) as (cluster, front, url):
        await query(url, "ALTER SYSTEM SET default_transaction_isolation = 'read committed'")
        await trio.run_process(["pgbench", "--initialize", "--init-steps=dtpGv", url], capture_stderr=True)
        seconds = round(3 * (DOWN_S + 2 * SETTLE_S))
        command = ["pgbench", "--no-vacuum", f"--client={CLIENTS}", f"--time={seconds}", url]

        async def harm() -> None:
            await trio.sleep(SETTLE_S)
            await in_turn(cluster, freezes=False)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(harm)
            done = await trio.run_process(command, capture_stdout=True, check=False)
        processed, failed = re.findall(r"number of (?:transactions actually|failed) \w+: (\d+)", done.stdout.decode())
        sums = (
            "count(*) FROM pgbench_history",
            "sum(delta) FROM pgbench_history",
            "sum(abalance) FROM pgbench_accounts",
        )
        sums += ("sum(tbalance) FROM pgbench_tellers", "sum(bbalance) FROM pgbench_branches")
        ((stored, *totals),) = await query(url, "SELECT " + ", ".join(f"(SELECT {each})" for each in sums))
        verdict = "right" if len(set(totals)) == 1 and stored == int(processed) else "WRONG"
        say(
            f"pgbench, while each node is killed in turn: exit code {done.returncode}, {processed} transactions, "
            f"{failed} failed, the sums are {verdict}; {replayed(replays(front))}."
        )


# --- Patroni ----------------------------------------------------------------------------------------------------------


async def patroni() -> None:
    """Commits wait for a standby, as MyNode's do. A machine is lost when both Patroni and its PostgreSQL are killed."""
    programs = (await trio.run_process(["pg_config", "--bindir"], capture_stdout=True)).stdout.decode().strip()
    front, etcd, etcd_peer, *addresses = free_addresses(9)
    members = list(zip(addresses[:3], addresses[3:], strict=True))
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        if _POSTGRES_USER is not None:
            shutil.chown(name, _POSTGRES_USER)
        options = f"--listen-client-urls http://{etcd} --advertise-client-urls http://{etcd} --data-dir {name}/etcd"
        stack.enter_context(process("etcd", *options.split(), "--listen-peer-urls", f"http://{etcd_peer}"))
        running = []
        for number, (server, api) in enumerate(members):
            settings = {
                "scope": "failover",
                "name": f"node{number}",
                "restapi": {"listen": str(api), "connect_address": str(api)},
                "etcd3": {"host": str(etcd)},
                "bootstrap": {"dcs": {"synchronous_mode": True}},
                "postgresql": {
                    "listen": str(server),
                    "connect_address": str(server),
                    "data_dir": f"{name}/{number}",
                    "bin_dir": programs,
                    "pgpass": f"{name}/pgpass{number}",
                    "parameters": {"unix_socket_directories": name},
                    "pg_hba": [
                        "local all all trust",
                        *(f"host {to} all 127.0.0.1/32 trust" for to in ("all", "replication")),
                    ],
                    "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "copier"}},
                },
            }
            await trio.Path(name, f"{number}.yml").write_text(json.dumps(settings))
            running.append(stack.enter_context(process("patroni", f"{name}/{number}.yml", user=_POSTGRES_USER)))
        servers = [f"{server} port {api.port}" for server, api in members]
        stack.enter_context(haproxy(Path(name), front, servers, "/primary"))
        url = f"postgresql://postgres@{front}/postgres"
        await until(lambda: any(get(api, "/synchronous") for _, api in members) and accepts(url))

        async def kill_primary() -> None:
            (number,) = [number for number, (_, api) in enumerate(members) if get(api, "/primary")]
            postmaster = int((await trio.Path(name, f"{number}/postmaster.pid").read_text()).split()[0])
            children = (await trio.Path(f"/proc/{postmaster}/task/{postmaster}/children").read_text()).split()
            for pid in (running[number].pid, postmaster, *map(int, children)):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            await trio.sleep(SETTLE_S)

        await measure("PostgreSQL with Patroni, etcd and HAProxy; the primary is killed", url, kill_primary)


async def main(systems: Sequence[str]) -> None:
    say("| | errors | committed without an answer | the session's state | longest pause |\n|---|--:|--:|---|--:|")
    if "patroni" in systems and all(map(shutil.which, ("patroni", "etcd", "haproxy", "pg_config"))):
        await patroni()
    counts = Counter[str]()
    for system, title in (("haproxy", "HAProxy"), ("proxy", "`mynode proxy`")):
        for freezes in (False, True) if system in systems and (system == "proxy" or shutil.which(system)) else ():
            async with mynode(has_proxy=system == "proxy") as (cluster, front, url):
                row = f"MyNode behind {title}; each of three nodes is {'frozen' if freezes else 'killed'} in turn"
                await measure(row, url, partial(in_turn, cluster, freezes=freezes))
                counts.update(replays(front) if system == "proxy" else ())
    if "proxy" in systems:
        say(f"\nBehind the proxy, {replayed(counts)}.")
    if "pgbench" in systems and shutil.which("pgbench"):
        await pgbench()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    choices = ("patroni", "haproxy", "proxy", "pgbench")
    parser.add_argument("parts", nargs="*", choices=choices, help="what to run; all by default")
    trio.run(main, parser.parse_args().parts or choices)
