"""Runs the cluster, the clients and the nemesis, judges what the clients saw, and writes the report."""

from __future__ import annotations

import re
import shutil
import sys
import tempfile
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager
from dataclasses import replace
from functools import partial
from itertools import count
from pathlib import Path
from random import Random
from time import time_ns
from typing import Final, TextIO

import trio
from trio_util import periodic

from mynode import __version__
from mynode.base.address import Address
from mynode.base.errors import ConfigError
from mynode.base.ids import NodeId
from mynode.base.process.exit_codes import EXIT_DONE, EXIT_FAILED
from mynode.client.client import Client
from mynode.server.backup.continuous.archive import open_archive
from mynode.testing.cluster import free_addresses
from mynode.tools.cluster.directory import ClusterPlan, write_joining_config, write_node_configs
from mynode.tools.cluster.faults import Action, Fault, Faults
from mynode.tools.cluster.launcher import Launcher, node_command
from mynode.tools.cluster.terminal import Terminal
from mynode.tools.verification.checkers.history import Anomaly, edn_lines
from mynode.tools.verification.torture.nemesis import CLOCK, FAULTS, MILD_FAULTS, TRANSFER, WORKER_FAULTS, Nemesis
from mynode.tools.verification.torture.network import Network, open_network
from mynode.tools.verification.torture.proxy import proxy_counters, running_proxy
from mynode.tools.verification.torture.report import Run, page
from mynode.tools.verification.torture.restores import check_restores
from mynode.tools.verification.workloads.basic import Workload
from mynode.tools.verification.workloads.clients import Clients, choose_workloads
from mynode.trio import connect

NODES: Final = 5
CLIENTS: Final = 10
SPARE: Final = (6, 7, 8, 9)
"""Nodes that join during the run. Each replaces a node that leaves."""
_MAX_EXTRA_S: Final = 300
"""How long a run may overrun. It needs only a few seconds, unless the cluster is broken or the machine is busy."""
_BACKUP_POLL_S: Final = 0.2
_MOST_RESTORES: Final = 10
_SETTINGS: Final[Mapping[str, str | int]] = {
    "log_format": "logfmt",
    "max_memory": "15%",
    # Small enough that faults hit checkpoints, new log segments and snapshots.
    "checkpoint_entries": 500,
    "log_segment_bytes": 65_536,
}
_ENDED_BY_ITSELF: Final = re.compile("exited with code|files are damaged")


class _Log(Terminal):
    """The launcher's terminal, in a file. Notes when a node has ended by itself, or logs a bug."""

    def __init__(self, stream: TextIO) -> None:
        super().__init__(stream)
        self.surprises: list[Anomaly] = []

    def say(self, text: str) -> None:
        super().say(text)
        if _ENDED_BY_ITSELF.search(text):
            self.surprises.append(Anomaly("a node has ended by itself", (), (text,)))

    def node_line(self, node_id: NodeId, line: str) -> None:
        super().node_line(node_id, line)
        if "Traceback" in line:
            self.surprises.append(Anomaly(f"internal error of node {node_id}", (), (line,)))


def run_torture(
    seconds: float,
    seed: int,
    out: Path,
    *,
    faults: Sequence[str] = (),
    namespaces: bool = False,
    workloads: Sequence[str] = (),
    is_mild: bool = False,
    workers: int = 0,
) -> int:
    """Torture a cluster for some seconds and write the report; returns the exit code.

    Args:
        seed: decides which faults and operations come in which order. How fast the processes are is up to the machine.
        out: a directory for the page, the histories as EDN and the nodes' logs. The nodes' data is kept there if
            anything is wrong.
        faults: names of the faults to inject; all if empty. With only leadership transfers, `check_calm` applies.
        namespaces: see `open_network`.
        workloads: names of the workloads to run; all if empty.
        is_mild: see `Clients`. The faults are then `MILD_FAULTS`, unless others are named.
        workers: how many each node has. They are killed and paused too.
    """
    kinds = choose_workloads(workloads)
    possible = [name for name in FAULTS if name != CLOCK or _clock_library()]
    of_workers = [*WORKER_FAULTS] if workers else []
    possible += of_workers
    for name in faults:
        if name not in possible:
            hints = {CLOCK: "Install libfaketime.", **dict.fromkeys(WORKER_FAULTS, "Add --workers 2.")}
            hint = hints.get(name, f"The faults are: {', '.join(possible)}.")
            raise ConfigError(f'cannot inject the fault "{name}"', hint=hint)
    try:
        out.mkdir(parents=True, exist_ok=True)
        directory = Path(tempfile.mkdtemp(prefix="nodes-", dir=out))
    except OSError as error:
        raise ConfigError(f"cannot write to {out}: {error.strerror}") from error
    with (
        (out / "nodes.log").open("w", encoding="utf-8") as stream,
        open_network([*range(1, NODES + 1), *SPARE], namespaces=namespaces) as network,
    ):
        chosen = faults or ([*MILD_FAULTS, *of_workers] if is_mild else possible)
        torture = _Torture(directory, seed, _Log(stream), chosen, network, kinds, is_mild=is_mild)
        run = trio.run(torture.run, seconds, workers)
    for name, history in run.histories.items():
        (out / f"{name.replace(' ', '-')}.edn").write_text("\n".join([*edn_lines(history), ""]), "utf-8")
    (out / "report.html").write_text(page(run), "utf-8")
    sys.stdout.write("\n\n".join([*map(str, run.anomalies), f"{run.verdict}; see {out / 'report.html'}"]) + "\n")
    if run.anomalies:
        return EXIT_FAILED
    shutil.rmtree(directory)
    return EXIT_DONE


def _clock_library() -> Path | None:
    return min(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), default=None)


class _Torture:
    def __init__(
        self,
        directory: Path,
        seed: int,
        log: _Log,
        faults: Sequence[str],
        network: Network,
        workloads: Sequence[type[Workload]],
        *,
        is_mild: bool,
    ) -> None:
        self._workloads, self._is_mild = workloads, is_mild
        self._network = network
        addresses = network.addresses
        self._everyone = ClusterPlan("torture", directory, addresses)
        self._plan = replace(self._everyone, members={node: addresses[node] for node in addresses if node not in SPARE})
        self._seed = seed
        self._random = Random(seed)
        self._log = log
        self._clocks = {node: directory / f"clock-{node}" for node in addresses} if CLOCK in faults else {}
        self._faults = faults
        self._backup_url = (directory / "backup").absolute().as_uri()
        self._run: Run | None = None

    async def run(self, seconds: float, workers: int) -> Run:
        """Run everything, and judge."""
        settings = {**_SETTINGS, "insecure": True, "backup_url": self._backup_url}  # Only this machine reaches them.
        settings["workers"] = workers
        write_node_configs(self._plan, settings)
        for node in SPARE:
            write_joining_config(self._plan, node, self._everyone.members[node], settings)
        for clock in self._clocks.values():
            clock.write_text("+0")

        async def work(faults: Faults) -> None:
            try:
                self._run = await self._work(faults, seconds)
            finally:  # The launcher logs an error, and would begin this again.
                scope.cancel()

        launcher = Launcher(self._everyone, self._log, work, command=self._command)
        launcher.faults.act(Fault(Action.KILL, SPARE))  # until they join
        with trio.CancelScope() as scope:
            await launcher.run()
        if self._run is None:
            raise ConfigError("the run was interrupted, or has failed", hint="See the end of nodes.log.")
        return self._run

    def _command(self, plan: ClusterPlan, node: NodeId) -> list[str]:
        """The command line of a node, with a clock that is controlled by a file."""
        command = [*self._network.namespaces.get(node, ()), *node_command(plan, node)]
        if not self._clocks:
            return command
        settings = {
            "LD_PRELOAD": _clock_library(),
            "FAKETIME_TIMESTAMP_FILE": self._clocks[node],
            "FAKETIME_CACHE_DURATION": 1,
            "FAKETIME_DONT_FAKE_MONOTONIC": 1,
            "FAKETIME_FORCE_MONOTONIC_FIX": 0,  # Otherwise timed waits end at once, and threads spin for Python's GIL.
        }
        return ["env", *(f"{name}={value}" for name, value in settings.items()), *command]

    async def _check_backup(self, observer: Client, clients: Clients, began_ms: int, seconds: float) -> list[Anomaly]:
        """Wait until the backup has all that the clients wrote, and restore some of its moments."""
        archive, written = open_archive(self._backup_url, None), await observer.execute("CREATE TABLE the_end ()")
        async with aclosing(periodic(_BACKUP_POLL_S)) as turns:
            async for _ in turns:
                manifest = archive.read_manifest()[0]
                if manifest is not None and manifest.live.complete and manifest.live.version >= written.version:
                    break
        moments = min(_MOST_RESTORES, 1 + int(seconds) // 15)
        return await check_restores(archive, clients.histories, began_ms=began_ms, moments=moments, random=self._random)

    @asynccontextmanager
    async def _proxy(self) -> AsyncIterator[Address]:
        """A proxy that listens. It learns of the nodes that join."""
        (address,) = free_addresses(1)
        command = [sys.executable, "-m", "mynode", "proxy", "--listen", str(address), "--follow-stdin"]
        command += ["--route=any", *map(str, self._plan.addresses)]  # so that every fault hits sessions
        async with running_proxy(command, address, self._plan.directory / "proxy.log", self._log.surprises):
            yield address

    async def _work(self, faults: Faults, seconds: float) -> Run:
        addresses = self._plan.addresses
        where = "in network namespaces" if self._network.namespaces else "on loopback"
        connections = count()
        began = trio.current_time()

        def say(text: str) -> None:
            sys.stdout.write(f"{trio.current_time() - began:7.1f} s  {text}\n")
            sys.stdout.flush()

        async def open_stream() -> trio.abc.Stream:
            address = self._everyone.members[nemesis.members[next(connections) % len(nemesis.members)]]
            return await trio.open_tcp_stream(address.host, address.port)

        async def open_proxy_stream() -> trio.abc.Stream:
            return await trio.open_tcp_stream(proxy.host, proxy.port)

        async with (
            self._proxy() as proxy,
            connect(",".join(map(str, addresses)), spread="round_robin") as client,
            connect(",".join(map(str, self._everyone.addresses))) as observer,
        ):
            is_calm = set(self._faults) == {TRANSFER}
            clients = Clients(
                client,
                open_stream,
                Random(self._random.random()),
                self._workloads,
                proxy=open_proxy_stream,
                is_mild=self._is_mild,
                is_calm=is_calm,
            )
            began_ms = time_ns() // 10**6
            nemesis = Nemesis(
                observer,
                self._everyone,
                faults,
                self._random,
                network=self._network,
                spare=SPARE,
                clocks=self._clocks,
                now=clients.now,
                say=say,
            )
            ended = None
            with trio.move_on_after(seconds + _MAX_EXTRA_S) as limit:
                await nemesis.leader()
                await clients.create()
                say(f"{NODES} nodes run {where}; the clients begin")
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(partial(clients.work, CLIENTS, steady_writers=NODES))
                    await nemesis.run(self._faults, seconds)
                    clients.stop()
                ended = clients.now()
                say("all faults are repaired; reading everything")
                await clients.read_everything(client)
                await clients.find_locks_left_behind(client)
                say(clients.summary())
                self._log.surprises += await self._check_backup(observer, clients, began_ms, seconds)
                say(f"behind the proxy: {await proxy_counters(proxy)}")
            if limit.cancelled_caught:
                self._log.surprises.append(Anomaly("the cluster does not work without faults", (), ("see nodes.log",)))
        return Run(
            f"MyNode {__version__}, seed {self._seed}, {seconds:g} s, {NODES} nodes {where}",
            {workload.name: history for workload, history in clients.histories.items()},
            nemesis.disturbances,
            [*self._log.surprises, *clients.judge()],
            ended or clients.now(),
        )
