"""Runs the workloads: many clients at once, over all protocols and behind proxies, most of them impatient.

The clients work in rounds. In each, all of them start on the same workload at nearly the same moment, so that even a
modest number of operations gives many conflicts.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack, aclosing, suppress
from itertools import count
from random import Random
from typing import Final

import trio

from mynode.base.errors import ConfigError
from mynode.client.client import Client
from mynode.tools.verification.checkers.history import Anomaly, Level, Operation, Outcome, Value
from mynode.tools.verification.checkers.locks import LONGEST_CALM_WAIT_S, check_calm
from mynode.tools.verification.workloads.basic import WORKLOADS, Bursts, SchemaChanges, Tickets, Workload
from mynode.tools.verification.workloads.changes import Consumer, Reshuffles
from mynode.tools.verification.workloads.databases import Database, NotDone, OwnDatabase, Surprise, Unknown
from mynode.tools.verification.workloads.holders import HOLDERS
from mynode.tools.verification.workloads.locks import LOCK_WORKLOADS, Notifications
from mynode.tools.verification.workloads.pauses import Pauses
from mynode.tools.verification.workloads.postgres import Connect, PostgresDatabase
from mynode.tools.verification.workloads.sessions import Sessions

_ALL: Final[Sequence[type[Workload]]] = (*WORKLOADS, *LOCK_WORKLOADS, *HOLDERS, Reshuffles, Sessions)
BY_NAME: Final = {kind.name: kind for kind in _ALL}
_TIMEOUTS_S: Final = (0.1, 0.5, 2.0, 5.0)
_CALM_TIMEOUT_S: Final = 2.2 * LONGEST_CALM_WAIT_S
"""A client's `statement_timeout` is half of this."""
_ROUND_S: Final = 0.25
_JITTER_S: Final = 0.008
_BURST_CLIENTS: Final = 10
_BURST_PAUSE_S: Final = 1.0
_LISTENERS: Final = 4
_LISTEN_MS: Final = (200, 4_000)
_SESSIONS: Final = 3
_HOLDERS: Final = 3
"""For each of `HOLDERS` in a mild run, so that every fault meets locks of all kinds."""
_SESSION_TIMEOUT_S: Final = 20.0
_SCHEMA_SHARE: Final = 0.03
_LAST_TIMEOUT_S: Final = 10.0
_LAST_PATIENCE_S: Final = 40
"""After all faults are repaired, each lock must be free within this time."""
_ORPHAN_S: Final = 15
"""Far longer than a node keeps the locks of a session that may go on elsewhere."""


def choose_workloads(names: Sequence[str]) -> Sequence[type[Workload]]:
    """The workloads with these names, or all if there are none. Raises `ConfigError`."""
    for name in names:
        if name not in BY_NAME:
            raise ConfigError(f'there is no workload "{name}"', hint=f"The workloads are: {', '.join(BY_NAME)}.")
    if set(names) == {SchemaChanges.name}:
        raise ConfigError("schema changes need the tables of another workload", hint="Name a second workload.")
    return [BY_NAME[name] for name in dict.fromkeys(names or BY_NAME)]


class Clients:
    """The clients of a run, and what they saw.

    Args:
        client: for the clients over gRPC; None if the server is PostgreSQL itself.
        connect: for those over PostgreSQL's protocol.
        workloads: what the clients do.
        proxy: for those behind a proxy, if there is one.
        is_mild: only one node at a time fails. The clients are then patient and all behind the proxy, and
            `Workload.check_behind_proxy` applies.
        is_calm: no fault separates the nodes. The clients are then patient, and `check_calm` applies.

    Attributes:
        histories: by workload, in the order of the calls.
        surprises: errors that no fault explains.
    """

    def __init__(
        self,
        client: Client | None,
        connect: Connect,
        random: Random,
        workloads: Sequence[type[Workload]] = WORKLOADS,
        *,
        proxy: Connect | None = None,
        is_mild: bool = False,
        is_calm: bool = False,
    ) -> None:
        self._direct: Client | Connect = client or connect
        self._proxy = proxy
        self._ways = [way for way in ([proxy] if is_mild else [client, connect, proxy]) if way is not None]
        self._lasting_way = proxy or connect
        self._is_mild = is_mild
        self._is_patient = is_calm or is_mild
        self._random = random
        self._is_calm = is_calm
        self._timeouts_s = (_CALM_TIMEOUT_S,) if self._is_patient else _TIMEOUTS_S
        self._processes = count()
        self._began_s = trio.current_time()
        self._working = trio.CancelScope()
        self._is_stopped = False
        self._workloads = {kind: kind() for kind in workloads if kind is not SchemaChanges}
        self._rounds = [each for kind, each in self._workloads.items() if kind is not Bursts]
        random.shuffle(self._rounds)
        if SchemaChanges in workloads:
            self._workloads[SchemaChanges] = SchemaChanges(self._workloads.values())
        self.histories: Mapping[Workload, list[Operation]] = {each: [] for each in self._workloads.values()}
        self.surprises: list[Anomaly] = []
        self._consumer = Consumer(connect, Random(random.random())) if Reshuffles in workloads else None
        self._consuming = trio.CancelScope()

    def now(self) -> int:
        """Nanoseconds since the start."""
        return int(1e9 * (trio.current_time() - self._began_s))

    def _database(
        self, way: Client | Connect, timeout_s: float, random: Random, level: Level = Level.SERIALIZABLE
    ) -> Database:
        if isinstance(way, Client):
            return OwnDatabase(way, timeout_s, level)
        return self._postgres(way, timeout_s, random, level)

    def _postgres(self, way: Connect, timeout_s: float, random: Random, level: Level) -> PostgresDatabase:
        return PostgresDatabase(way, timeout_s, random, level, way="proxy" if way is self._proxy else "PostgreSQL")

    async def create(self) -> None:
        """Create the tables, however slow the machine is."""
        async with aclosing(self._database(self._direct, _LAST_TIMEOUT_S, self._random)) as database:
            for sql in (sql for workload in self.histories for sql in workload.tables):
                for attempt in count():
                    try:
                        await database.execute(sql)
                    except Surprise:
                        if not attempt:  # otherwise an earlier attempt has done it
                            raise
                    except NotDone, Unknown:
                        await trio.sleep(_ROUND_S)
                        continue
                    break

    async def work(self, clients: int, *, steady_writers: int = 0) -> None:
        """Run operations until `stop` is called or this is cancelled.

        Args:
            clients: how many work in rounds; they take turns with gRPC, PostgreSQL's protocol and the proxy.
            steady_writers: how many more write all the time, which shows when the cluster is available.
        """
        with self._working:
            async with trio.open_nursery() as nursery:
                for number in range(clients if self._rounds else 0):
                    way = self._ways[number % len(self._ways)]
                    nursery.start_soon(self._work_in_rounds, way, Random(self._random.random()))
                for kind, tasks, work in (
                    (Bursts, 1, self._work_in_bursts),
                    (Tickets, steady_writers, self._write_steadily),
                    (Notifications, _LISTENERS, self._listen),
                    (Sessions, _SESSIONS + clients // max(1, len(self._rounds)), self._keep_sessions),
                ):
                    for _ in range(tasks if kind in self._workloads else 0):
                        nursery.start_soon(work, self._workloads[kind], Random(self._random.random()))
                for holders in (self._workloads[each] for each in HOLDERS if self._is_mild and each in self._workloads):
                    for _ in range(_HOLDERS):
                        nursery.start_soon(self._write_steadily, holders, Random(self._random.random()))
                if self._consumer is not None:
                    with self._consuming:
                        await self._consumer.follow()

    def stop(self) -> None:
        """End `work`. Patient clients finish their operations first, so that an endless wait is noticed."""
        self._is_stopped = True
        self._consuming.cancel()
        if not self._is_patient:
            self._working.cancel()

    def use(self, pauses: Pauses) -> None:
        """Let all workloads pause through this object."""
        for workload in self.histories:
            workload.pauses = pauses

    async def _work_in_rounds(self, way: Client | Connect, random: Random) -> None:
        process = next(self._processes)
        while True:
            timeout_s = random.choice(self._timeouts_s)
            async with AsyncExitStack() as stack:
                databases = {
                    level: await stack.enter_async_context(aclosing(self._database(way, timeout_s, random, level)))
                    for level in Level
                }
                for _ in range(random.randint(5, 30)):
                    number = int(trio.current_time() / _ROUND_S) + 1
                    await trio.sleep_until(number * _ROUND_S + random.uniform(0, _JITTER_S))
                    if self._is_stopped:
                        return
                    workload = self._rounds[number % len(self._rounds)]
                    if random.random() < _SCHEMA_SHARE:
                        workload = self._workloads.get(SchemaChanges, workload)
                    for _ in range(random.randint(1, 2)):
                        database = databases[random.choice(workload.levels)]
                        process = await self._run_any(process, workload, database, random)

    async def _work_in_bursts(self, workload: Workload, random: Random) -> None:
        assert isinstance(workload, Bursts)

        async def run(timeout_s: float, function: str, asked: Value) -> None:
            async with aclosing(self._database(self._ways[0], timeout_s, random)) as database:
                await self._run(next(self._processes), workload, database, function, asked)

        while not self._is_stopped:
            # The shortest limits end while the entry of a batch is on its way.
            timeout_s = random.choice(self._timeouts_s if self._is_patient else (random.uniform(0.002, 0.02), 0.5, 2.0))
            for plans in workload.choose_many(random, _BURST_CLIENTS):
                async with trio.open_nursery() as nursery:
                    for plan in plans:
                        nursery.start_soon(run, timeout_s, *plan)
            await trio.sleep(random.uniform(0, _BURST_PAUSE_S))

    async def _write_steadily(self, workload: Workload, random: Random) -> None:
        process = next(self._processes)
        database = self._database(self._ways[0], max(self._timeouts_s), random, workload.levels[0])
        async with aclosing(database):
            while not self._is_stopped:
                process = await self._run_any(process, workload, database, random)
                await trio.sleep(random.uniform(0, _ROUND_S))

    async def _listen(self, workload: Workload, random: Random) -> None:
        while not self._is_stopped:
            database = self._database(random.choice(self._ways), max(self._timeouts_s), random, Level.READ_COMMITTED)
            await self._run(next(self._processes), workload, database, "listen", random.randint(*_LISTEN_MS))
            await trio.sleep(random.uniform(0, _ROUND_S))

    async def _keep_sessions(self, workload: Workload, random: Random) -> None:
        assert isinstance(workload, Sessions)
        while not self._is_stopped:
            database = self._postgres(self._lasting_way, _SESSION_TIMEOUT_S, random, Level.READ_COMMITTED)
            async with aclosing(database):
                for plan in workload.life(random):
                    operation = await self._run(next(self._processes), workload, database, *plan)
                    await trio.sleep(random.uniform(0, _ROUND_S))
                    has_failed = operation.function == "open" and operation.outcome is not Outcome.OK
                    if has_failed or self._is_stopped or not database.is_connected:
                        break

    async def _run_any(self, process: int, workload: Workload, database: Database, random: Random) -> int:
        """Run the workload's next operation. Returns the process number for the next operation."""
        operation = await self._run(process, workload, database, *workload.choose(random))
        return next(self._processes) if operation.outcome is Outcome.UNKNOWN else process

    async def read_everything(self, client: Client | None) -> None:
        """Read all keys and take all locks once more, so that what was lost or is stuck is found."""
        way = client or self._direct
        for workload in self.histories:
            async with aclosing(self._database(way, _LAST_TIMEOUT_S, self._random, workload.levels[0])) as database:
                for plan in workload.last():
                    give_up_s = trio.current_time() + _LAST_PATIENCE_S
                    while True:
                        operation = await self._run(next(self._processes), workload, database, *plan)
                        if operation.outcome is Outcome.OK:
                            break
                        if trio.current_time() > give_up_s:
                            why = f"{workload.name}: this still fails {_LAST_PATIENCE_S} s after the last fault"
                            self.surprises.append(Anomaly("stuck", (operation,), (why,)))
                            return
                        await trio.sleep(_ROUND_S)
        if self._consumer is not None:
            self.surprises += await self._consumer.finish()

    async def find_locks_left_behind(self, client: Client) -> None:
        """Call this after all operations. Every lock must go, even one that nobody asks for again."""
        database, give_up_s = self._database(client, _LAST_TIMEOUT_S, self._random), trio.current_time() + _ORPHAN_S
        while True:
            with suppress(NotDone, Unknown):
                if not (rows := await database.execute("SELECT pid, locktype, mode FROM pg_locks")):
                    return
                if trio.current_time() > give_up_s:
                    held = (f"process {pid} holds {mode} on a {kind}" for pid, kind, mode in rows)
                    self.surprises.append(Anomaly("locks left behind", (), tuple(held)))
                    return
            await trio.sleep(_ROUND_S)

    async def _run(
        self, process: int, workload: Workload, database: Database, function: str, asked: Value
    ) -> Operation:
        operation = Operation(process, function, asked, self.now(), client=database.name, level=database.level)
        self.histories[workload].append(operation)
        try:
            operation.value = await workload.run(database, function, asked)
        except Unknown:
            return operation
        except NotDone as error:
            operation.outcome, operation.sqlstate = Outcome.FAILED, error.sqlstate
            if isinstance(error, Surprise) and error.sqlstate not in workload.refusals:
                self.surprises.append(Anomaly("unexpected error", (operation,), (f"{workload.name}: {error}",)))
        else:
            operation.outcome = Outcome.OK
        operation.returned = self.now()
        return operation

    def summary(self) -> str:
        """The number of operations with each outcome, as a line of text."""
        counts = Counter(each.outcome for history in self.histories.values() for each in history)
        return f"{counts.total()} transactions: " + ", ".join(
            f"{counts[outcome]} {words}"
            for outcome, words in zip(Outcome, ("done", "not done", "unknown"), strict=True)
        )

    def judge(self) -> list[Anomaly]:
        """Everything that is wrong with the histories."""
        found = [*self.surprises]
        for workload, history in self.histories.items():
            anomalies = workload.check(history)
            if self._is_calm:
                anomalies += check_calm(history) + workload.check_without_faults(history)
            if self._is_mild:
                anomalies += workload.check_behind_proxy([each for each in history if each.client.startswith("proxy")])
            found += [Anomaly(f"{workload.name}: {each.name}", each.operations, each.reasons) for each in anomalies]
        return found
