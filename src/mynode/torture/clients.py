"""Runs the workloads: many clients at once, on all nodes and over all protocols, most of them impatient.

The clients work in rounds. In each, all of them start on the same workload at nearly the same moment, so that even a
modest number of operations gives many conflicts.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from contextlib import aclosing
from itertools import count
from random import Random
from typing import Final

import trio

from mynode.base.errors import OutcomeUnknownError
from mynode.base.sql_errors import SqlError
from mynode.client.client import Client
from mynode.torture.databases import Database, NotDone, OwnDatabase, Surprise, Unknown
from mynode.torture.history import Anomaly, Operation, Outcome, Value
from mynode.torture.postgres import Connect, PostgresDatabase
from mynode.torture.workloads import WORKLOADS, Bursts, SchemaChanges, Tickets, Workload

_TIMEOUTS_S: Final = (0.1, 0.5, 2.0, 5.0)
_ROUND_S: Final = 0.25
_JITTER_S: Final = 0.008
_BURST_CLIENTS: Final = 10
_BURST_PAUSE_S: Final = 1.0
_SCHEMA_SHARE: Final = 0.03
_LAST_TIMEOUT_S: Final = 10.0


class Clients:
    """The clients of a run, and what they saw.

    Args:
        client: for the clients over gRPC.
        connect: for those over PostgreSQL's protocol.

    Attributes:
        histories: by workload, in the order of the calls.
        surprises: errors that no fault explains.
    """

    def __init__(self, client: Client, connect: Connect, random: Random) -> None:
        self._client = client
        self._connect = connect
        self._random = random
        self._processes = count()
        self._began_s = trio.current_time()
        self._workloads = {kind: kind() for kind in WORKLOADS}
        self._rounds = [each for kind, each in self._workloads.items() if kind not in (SchemaChanges, Bursts)]
        random.shuffle(self._rounds)
        self.histories: Mapping[Workload, list[Operation]] = {each: [] for each in self._workloads.values()}
        self.surprises: list[Anomaly] = []

    def now(self) -> int:
        """Nanoseconds since the start."""
        return int(1e9 * (trio.current_time() - self._began_s))

    async def create(self) -> None:
        """Create the tables, however slow the machine is."""
        for workload in self.histories:
            for sql in workload.tables:
                for attempt in count():
                    try:
                        await self._client.execute(sql)
                    except OutcomeUnknownError:
                        continue
                    except SqlError:
                        if not attempt:  # otherwise an earlier attempt has done it
                            raise
                    break

    async def work(self, clients: int, *, steady_writers: int = 0) -> None:
        """Run operations until this is cancelled.

        Args:
            clients: how many work in rounds; every second one uses PostgreSQL's protocol.
            steady_writers: how many more write all the time, which shows when the cluster is available.
        """
        async with trio.open_nursery() as nursery:
            for number in range(clients):
                nursery.start_soon(self._work_in_rounds, bool(number % 2), Random(self._random.random()))
            nursery.start_soon(self._work_in_bursts, Random(self._random.random()))
            for _ in range(steady_writers):
                nursery.start_soon(self._write_steadily, Random(self._random.random()))

    async def _work_in_rounds(self, is_postgres: bool, random: Random) -> None:
        process = next(self._processes)
        while True:
            timeout_s = random.choice(_TIMEOUTS_S)
            async with aclosing(PostgresDatabase(self._connect, timeout_s, random)) as postgres:
                database = postgres if is_postgres else OwnDatabase(self._client, timeout_s)
                for _ in range(random.randint(5, 30)):
                    number = int(trio.current_time() / _ROUND_S) + 1
                    await trio.sleep_until(number * _ROUND_S + random.uniform(0, _JITTER_S))
                    workload = self._rounds[number % len(self._rounds)]
                    if random.random() < _SCHEMA_SHARE:
                        workload = self._workloads[SchemaChanges]
                    for _ in range(random.randint(1, 2)):
                        process = await self._run_any(process, workload, database, random)

    async def _work_in_bursts(self, random: Random) -> None:
        workload = self._workloads[Bursts]
        assert isinstance(workload, Bursts)
        while True:
            # The shortest limits end while the entry of a group is on its way.
            database = OwnDatabase(self._client, random.choice((random.uniform(0.002, 0.02), 0.5, 2.0)))
            for plans in workload.choose_many(random, _BURST_CLIENTS):
                async with trio.open_nursery() as nursery:
                    for plan in plans:
                        nursery.start_soon(self._run, next(self._processes), workload, database, *plan)
            await trio.sleep(random.uniform(0, _BURST_PAUSE_S))

    async def _write_steadily(self, random: Random) -> None:
        database, process = OwnDatabase(self._client, max(_TIMEOUTS_S)), next(self._processes)
        while True:
            process = await self._run_any(process, self._workloads[Tickets], database, random)
            await trio.sleep(random.uniform(0, _ROUND_S))

    async def _run_any(self, process: int, workload: Workload, database: Database, random: Random) -> int:
        """Run the workload's next operation. Returns the process number for the next operation."""
        operation = await self._run(process, workload, database, *workload.choose(random))
        return next(self._processes) if operation.outcome is Outcome.UNKNOWN else process

    async def read_everything(self, client: Client) -> None:
        """Read all keys once more, so that what was lost is found even if nobody has looked since."""
        database, process = OwnDatabase(client, _LAST_TIMEOUT_S), next(self._processes)
        for workload in self.histories:
            for function, asked in workload.last():
                while True:
                    operation = await self._run(process, workload, database, function, asked)
                    if operation.outcome is Outcome.OK:
                        break
                    process = next(self._processes)

    async def _run(
        self, process: int, workload: Workload, database: Database, function: str, asked: Value
    ) -> Operation:
        operation = Operation(process, function, asked, self.now(), client=database.name)
        self.histories[workload].append(operation)
        try:
            operation.value = await workload.run(database, function, asked)
        except Unknown:
            return operation
        except NotDone as error:
            operation.outcome = Outcome.FAILED
            if isinstance(error, Surprise):
                self.surprises.append(Anomaly("unexpected error", (operation,), (str(error),)))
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
        found = [anomaly for workload, history in self.histories.items() for anomaly in workload.check(history)]
        return [*self.surprises, *found]
