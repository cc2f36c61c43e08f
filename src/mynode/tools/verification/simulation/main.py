"""`mynode simulate`: runs a whole cluster in one process and in virtual time, injects faults, and checks the results.

The actors, sessions, Raft cores and files are the real ones; only the network and the disks are simulated. While
clients read and write, the nemesis crashes nodes, cuts links, and so on. At the end all faults are repaired, and the
data is read once more through every node. A run passes if

- the history of each register is linearizable: some order of its operations explains what every client saw,
- each workload of `mynode.tools.verification.workloads` passes its checker: lists, accounts, queues, locks,
  notifications and others,
- a consumer of logical replication has rebuilt all tables,
- sessions behind proxies keep their state and their locks, and replayed transactions store what their clients saw,
- no two clients have relied on the same lock at once, and no lock is left behind,
- every change is there, or not there, as the client reported,
- no large transaction is left staged or partly folded,
- and all nodes hold the same data.

The seed decides everything: the same seed always gives the same run and the same output.
"""

from __future__ import annotations

import gc
import hashlib
import logging
import shlex
import sys
import traceback
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from random import Random
from typing import Final
from unittest.mock import patch

import structlog
import trio
import trio._core._run as trio_run
from trio.testing import MockClock

from mynode.base.errors import DiskFullError, NoQuorumError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId, Term, Version
from mynode.base.limits import WORK_BYTES
from mynode.base.pausing import counted_turns
from mynode.base.process.exit_codes import EXIT_DONE, EXIT_FAILED
from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.machine import staging
from mynode.machine.machine import Machine
from mynode.mvcc import chunks
from mynode.mvcc.overlay import overlays_of
from mynode.mvcc.view import ReadView
from mynode.raft.effects import Role
from mynode.server.space import collector
from mynode.session.api import Row
from mynode.tools.verification.simulation.callers import TABLES, Caller, Ledger
from mynode.tools.verification.simulation.in_process import LATENCY_S, InProcessCluster, SqlClient
from mynode.tools.verification.simulation.nemesis import Nemesis
from mynode.tools.verification.simulation.proxies import Proxies
from mynode.tools.verification.simulation.recording import Recorder
from mynode.tools.verification.simulation.registers import Registers, describe
from mynode.tools.verification.simulation.worker_checks import compare_with_core, watch_old_views, watch_sessions
from mynode.tools.verification.workloads.changes import Reshuffles
from mynode.tools.verification.workloads.clients import Clients, choose_workloads
from mynode.tools.verification.workloads.pauses import Pauses

SIZES: Final = (3, 5)
WORKERS: Final = 1
CALLERS: Final = 4
CLIENTS: Final = 6
PROXIES: Final = 2
CRAMPED_BYTES: Final = 48
"""The `work_mem` of every fourth seed. Nearly all transactions are then large: they spill, and are staged and folded.
"""
DISK_DELAYS_S: Final = (0, 0, LATENCY_S, 8 * LATENCY_S)
"""Disks differ, so that some nodes lag behind, and power can fail while a write is under way."""
LOST_CONTROL_SHARES: Final = (0.3, 0)
"""A session whose end is not announced keeps its locks, so some runs must do without that."""
HANG_UP_SHARES: Final = (0.05, 0)
REPEATED_MOVE_SHARE: Final = 0.2
FOLLOWER_PATIENCE_TICKS: Final = 40
"""Far fewer than in production, so that a node needs a snapshot after a fault of a few seconds."""
OPERATION_TIMEOUT_S: Final = 6.0
HEAL_TIMEOUT_S: Final = 60.0
CALLS_PER_TURN: Final = 5
"""Far fewer than in production, so that even the short statements here are interrupted by other tasks."""
SMALL_PARTS: Final = {"STAGED_PART_WRITES": 3}
SMALL_FOLDS: Final = {"FOLDED_PARTS": 2, "FOLDED_LEAVES": 1}
"""Far smaller than in production, so that statements and faults meet large transactions that are partly folded."""
SHORT_MEMORY: Final = {"max_outcomes": 6, "retention_entries": 20}
EAGER_COLLECTOR: Final = {"COLLECT_INTERVAL_S": 0.3}
"""For seeds that end in 3 or 8. Outcomes are then evicted and history expires, as in an old cluster."""
FULL_COLLECTION_S: Final = 10
_POLL_INTERVAL_S: Final = 0.05

Say = Callable[[str], None]


class SimulationFailed(Exception):
    """The cluster did something wrong; the message says what."""


class Focus(Frozen):
    """What a run concentrates on.

    Attributes:
        workloads: only these run, so each does much more. If empty, all run, and so do the registers and callers.
        is_calm: leadership moves, but there are no faults. READ COMMITTED must then never fail with 40001.
        is_mild: one node at a time fails, and all clients are behind proxies. They must notice nothing but conflicts.
        workers: how many SQL workers each node has, except that every third node has none. They fail too.
        only_workers: no node fails.
    """

    workloads: Sequence[str] = ()
    is_calm: bool = False
    is_mild: bool = False
    workers: int = 0
    only_workers: bool = False

    @property
    def is_harsh(self) -> bool:
        """Whether all kinds of faults occur."""
        return not (self.is_calm or self.is_mild)

    def options(self) -> list[str]:
        """The same on the command line."""
        workloads = [f"--workload {shlex.quote(name)}" for name in self.workloads]
        return [
            *workloads,
            *["--calm"] * self.is_calm,
            *["--mild"] * self.is_mild,
            *[f"--workers {self.workers}"] * bool(self.workers),
            *["--only-workers"] * self.only_workers,
        ]


EVERYTHING: Final = Focus()


def run_simulations(
    first_seed: int,
    steps: int,
    runs: int,
    *,
    lease_reads: bool = False,
    record: Path | None = None,
    focus: Focus = EVERYTHING,
) -> int:
    """Run `runs` consecutive seeds, stopping at the first that fails; returns the command's exit code.

    The last run is recorded in the file `record`, if there is one.
    """
    choose_workloads(focus.workloads)  # a wrong name is not a failed run
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
    for seed in range(first_seed, first_seed + runs):
        if runs > 1:
            _print(f"seed {seed}")
        recorder = None if record is None else Recorder(trio.current_time)
        code = run_simulation(seed, steps, lease_reads=lease_reads, recorder=recorder, focus=focus)
        if record is not None and recorder is not None:
            record.write_text(recorder.text(), "utf-8")
        if code != EXIT_DONE:
            return EXIT_FAILED
    return EXIT_DONE


def run_simulation(
    seed: int, steps: int, *, lease_reads: bool = False, recorder: Recorder | None = None, focus: Focus = EVERYTHING
) -> int:
    """Run one seed and print what happens and the verdict; returns the exit code."""
    try:
        simulate(seed, steps, _print, lease_reads=lease_reads, recorder=recorder, focus=focus)
    except SimulationFailed as failure:
        _print(f"FAILED: {failure}")
    except Exception as error:  # a node must not raise anything, so any exception is a bug that was found
        traceback.print_exception(error)
        _print("FAILED: a node or a client raised an unexpected error")
    else:
        return EXIT_DONE
    options = [f"--seed {seed}", f"--steps {steps}", *["--lease-reads"] * lease_reads, *focus.options()]
    _print(f"again: mynode simulate {' '.join(options)}")
    return EXIT_FAILED


def _print(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def simulate(
    seed: int,
    steps: int,
    say: Say,
    *,
    lease_reads: bool = False,
    recorder: Recorder | None = None,
    focus: Focus = EVERYTHING,
) -> None:
    """Run one simulation.

    Args:
        steps: the number of faults and membership changes.
        say: called with each line of output.
        lease_reads: see `NodeConfig`.
        recorder: writes down what happens.

    Raises:
        SimulationFailed: a history is not linearizable, a client reported a wrong outcome, the nodes' data differs, or
            the cluster does not work after all faults are repaired.
        Exception: whatever a node or a client raised.
    """
    is_old = seed % 5 == 3 and focus.is_harsh  # A forgotten outcome is unknown, which other runs forbid.
    with (
        deterministic_scheduling(seed),
        _without_automatic_collections(),
        counted_turns(CALLS_PER_TURN),
        patch.dict(vars(chunks), SMALL_PARTS),
        patch.dict(vars(staging), SMALL_FOLDS),
        patch.dict(Machine.__init__.__kwdefaults__, SHORT_MEMORY if is_old else {}),
        patch.dict(vars(collector), EAGER_COLLECTOR if is_old else {}),
    ):
        simulation = _Simulation(seed, say, lease_reads, recorder, focus)
        trio.run(simulation.run, steps, clock=MockClock(autojump_threshold=0))


@contextmanager
def deterministic_scheduling(seed: int) -> Iterator[None]:
    """Make Trio's order of tasks depend on the seed. It is random otherwise, and there is no public way to seed it."""
    random_state = trio_run._r.getstate()
    trio_run._r.seed(seed)
    try:
        with patch.object(trio_run, "_ALLOW_DETERMINISTIC_SCHEDULING", True):
            yield
    finally:
        trio_run._r.setstate(random_state)


@contextmanager
def _without_automatic_collections() -> Iterator[None]:
    """A view in a cycle keeps its pages until it is collected. So a run would depend on what the process did before."""
    was_enabled = gc.isenabled()
    gc.disable()
    gc.collect()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


async def _collect_garbage() -> None:
    for second in count(1):
        await trio.sleep(1)
        gc.collect(0 if second % FULL_COLLECTION_S else 2)


class _Simulation:
    def __init__(self, seed: int, say: Say, lease_reads: bool, recorder: Recorder | None, focus: Focus) -> None:
        self._seed = seed
        self._focus = focus
        self._lease_reads = lease_reads
        self._random = Random(f"simulation {seed}")  # With the seed of the cluster, session ids would collide.
        self._registers = Registers(self._random)
        self._ledger = Ledger()
        self._contradictions: list[str] = []
        self._clients: Clients
        self._proxies: Proxies
        self._pauses = Pauses()
        self._tell = say
        self._recorder = recorder

    def _say(self, text: str) -> None:
        if self._recorder is not None:
            self._recorder.say(text)
        self._tell(f"{trio.current_time():9.3f} s  {text}")

    async def run(self, steps: int) -> None:
        async with trio.open_nursery() as nursery:
            cluster = InProcessCluster(
                self._random.choice(SIZES),
                seed=self._seed,
                nursery=nursery,
                checkpoint_entries=5 if self._focus.only_workers else 40,
                segment_bytes=4_096,
                lease_reads=self._lease_reads,
                follower_patience_ticks=FOLLOWER_PATIENCE_TICKS,
                work_bytes=CRAMPED_BYTES if self._seed % 4 == 0 else WORK_BYTES,
                workers=lambda node_id: self._focus.workers if node_id % 3 else 0,
            )
            cluster.core_sessions = 4 * (self._seed % 2)
            cluster.network.recorder = self._recorder
            await cluster.start_all()
            for clock in cluster.clocks.values():
                clock.disk_delay_s = self._random.choice(DISK_DELAYS_S)
            nursery.start_soon(self._tell_leaders, cluster)
            nursery.start_soon(_collect_garbage)
            if self._focus.workers:
                nursery.start_soon(watch_sessions, cluster)
            if self._focus.only_workers:
                nursery.start_soon(watch_old_views, cluster)
            await cluster.leader()
            self._proxies = Proxies(cluster, Random(self._random.random()), nursery)
            for _ in range(PROXIES):
                await self._proxies.start()
            nemesis = Nemesis(cluster, self._proxies, self._random, nursery, self._say, self._pauses)
            with trio.fail_after((4 + steps) * HEAL_TIMEOUT_S):
                if self._seed % 3 == 2:
                    await nemesis.add_node(as_replica=True)
                await self._work(cluster, nemesis, steps)
            with trio.move_on_after(HEAL_TIMEOUT_S) as limit:
                await self._verify(cluster, nemesis)
            if limit.cancelled_caught:
                raise SimulationFailed(
                    f"{HEAL_TIMEOUT_S:.0f} s after the last repair, the cluster does not work or has staged writes"
                )
            nursery.cancel_scope.cancel()
        self._judge()

    async def _work(self, cluster: InProcessCluster, nemesis: Nemesis, steps: int) -> None:
        """Run the clients while the nemesis injects faults."""
        options = ClientOptions(spread="round_robin", timeout=OPERATION_TIMEOUT_S)
        async with open_client(cluster.transports(), options, random=Random(self._random.random())) as client:
            focus, random = self._focus, Random(self._random.random())
            kinds = choose_workloads(focus.workloads)
            if self._seed % 2 and not focus.workloads:  # Without a replication slot, commits take other ways.
                kinds = [kind for kind in kinds if kind is not Reshuffles]
            clients = self._clients = Clients(
                client,
                cluster.connect_postgres,
                random,
                kinds,
                proxy=self._proxies.connect,
                is_mild=focus.is_mild,
                is_calm=focus.is_calm,
            )
            clients.use(self._pauses)
            await clients.create()
            await self._registers.create(client)
            for sql in TABLES:
                await client.execute(sql)
            if focus.is_harsh:
                cluster.hang_up_share = HANG_UP_SHARES[self._seed % len(HANG_UP_SHARES)]
                cluster.lost_control_share = self._random.choice(LOST_CONTROL_SHARES)
            cluster.repeated_move_share = 0 if focus.is_calm else REPEATED_MOVE_SHARE
            stop = trio.Event()
            async with trio.open_nursery() as at_work:
                for _ in range(0 if focus.workloads else WORKERS):
                    at_work.start_soon(self._registers.work, client, stop)
                for number in range(0 if focus.workloads else CALLERS):
                    caller = Caller(f"program {number}", self._ledger, Random(self._random.random()))
                    at_work.start_soon(caller.work, client, stop)
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(clients.work, CLIENTS)
                    harm = nemesis.harm_mildly if focus.is_mild else nemesis.harm
                    harm = nemesis.harm_workers if focus.only_workers else harm
                    await (nemesis.transfer_only if focus.is_calm else harm)(steps)
                    clients.stop()
                for node_id in cluster.nodes if cluster.lost_control_share else ():
                    cluster.hang_up(node_id)  # A caller without a time limit may wait for a session that nobody ends.
                cluster.hang_up_share = cluster.lost_control_share = cluster.repeated_move_share = 0
                stop.set()

    async def _tell_leaders(self, cluster: InProcessCluster) -> None:
        last_term: Term = 0
        while True:
            for node_id, node in cluster.nodes.items():
                change = node.raft.leader.value
                if change is not None and change.role is Role.LEADER and change.term > last_term:
                    last_term = change.term
                    self._say(f"node {node_id} is the leader of term {last_term}")
            await trio.sleep(_POLL_INTERVAL_S)

    async def _verify(self, cluster: InProcessCluster, nemesis: Nemesis) -> None:
        """Repair all faults, read everything through every node, and compare the nodes' data."""
        await nemesis.heal()
        self._say("all faults are repaired")
        leader = await cluster.leader()
        membership = cluster.nodes[leader].raft.membership
        serving = sorted(cluster.nodes.keys() & {*membership.voters, *membership.replicas})
        for node_id in serving:
            await _until_admitted(cluster, node_id)
            client = SqlClient(cluster.nodes[node_id], session_id=self._random.randbytes(16))
            await self._registers.read_all(_reader(client))
        async with open_client(cluster.transports(), random=Random(self._random.random())) as other:
            await self._clients.read_everything(other)
            await self._clients.find_locks_left_behind(other)
        rows = await _read(client, "SELECT number, count(*) FROM deed GROUP BY number")
        tallies = await _read(client, "SELECT id, n FROM tally")
        self._contradictions = self._ledger.judge(_numbers(rows), _numbers(tallies))
        while True:
            views = {node_id: cluster.nodes[node_id].newest_view.at_least(0) for node_id in serving}
            known = {node_id: view for node_id, view in views.items() if view is not None}
            if len({view.version for view in known.values()}) == 1 and not any(map(_has_staged_writes, known.values())):
                break
            await trio.sleep(_POLL_INTERVAL_S)
        self._compare({node_id: _state(view) for node_id, view in known.items()})
        for node_id in serving:
            await compare_with_core(cluster, node_id)

    def _compare(self, states: dict[NodeId, tuple[Version, str]]) -> None:
        if len(set(states.values())) > 1:
            raise SimulationFailed(f"the nodes' data differs: {states}")
        version, digest = next(iter(states.values()))
        nodes = " ".join(map(str, states))
        self._say(f"nodes {nodes} hold the same data at version {version}: digest {digest}")

    def _judge(self) -> None:
        registers = self._registers
        self._tell(registers.summary())
        broken = registers.broken()
        if broken:
            histories = [f"register {each}:\n" + "\n".join(describe(registers.history[each])) for each in broken]
            raise SimulationFailed("this history is not linearizable\n" + "\n".join(histories))
        self._tell(self._ledger.summary())
        if self._contradictions:
            raise SimulationFailed("a client reported a wrong outcome\n" + "\n\n".join(self._contradictions[:3]))
        self._tell(self._clients.summary())
        self._tell(self._proxies.summary())
        if anomalies := self._clients.judge():
            raise SimulationFailed("\n\n".join(["this history is not correct", *map(str, anomalies[:3])]))
        self._tell("PASSED: all histories are linearizable, and all nodes hold the same data")


async def _until_admitted(cluster: InProcessCluster, node_id: NodeId) -> None:
    """Nobody waits for a replica, so it may not know yet that it is one."""
    known, address = cluster.nodes[node_id].raft.known_members, cluster.address(node_id)
    await known.wait_value(lambda members: address in (*members.addresses, *members.replicas))


def _state(view: ReadView) -> tuple[Version, str]:
    """The view's version, and a digest of all its keys, versions and values, including deletions."""
    digest = hashlib.sha256()
    for key, (version, value) in view.tree.scan(b"", None):
        digest.update(repr((key, version, value)).encode())
    return view.version, digest.hexdigest()[:16]


def _has_staged_writes(view: ReadView) -> bool:
    """Whether a large transaction is still to be folded or given up."""
    return bool(overlays_of(view.tree) or staging.unpublished(view.tree))


def _reader(client: SqlClient) -> Callable[[int], Awaitable[int]]:
    async def read(register: int) -> int:
        rows = await _read(client, "SELECT value FROM register WHERE id = ?", register)
        assert isinstance(rows[0][0], int)
        return rows[0][0]

    return read


async def _read(client: SqlClient, sql: str, *parameters: int) -> list[Row]:
    """Repeat a query until it succeeds: just after the repair, a node may not yet know who leads, for example."""
    while True:
        try:
            return await client.execute(sql, *parameters)
        except DiskFullError, NoQuorumError:
            await trio.sleep(_POLL_INTERVAL_S)


def _numbers(rows: list[Row]) -> dict[int, int]:
    return {key: value for key, value in rows if isinstance(key, int) and isinstance(value, int)}
