"""Programs that work while they hold a lock, at READ COMMITTED, and retry nothing.

They cannot deadlock, and set no time limit for locks. So PostgreSQL never gives them an error, and behind a proxy the
loss of a node must not either. Nor may two of them believe at once that they have the same lock.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager, suppress
from random import Random
from typing import ClassVar, Final

import trio

from mynode.tools.verification.checkers.basic import ACCOUNTS, DEPOSIT, check_bank
from mynode.tools.verification.checkers.history import Anomaly, Level, Operation, Value
from mynode.tools.verification.checkers.locks import check_counter, check_queues
from mynode.tools.verification.checkers.sessions import check_undisturbed
from mynode.tools.verification.checkers.tenures import Tenure, check_tenures
from mynode.tools.verification.workloads.basic import Keys, Plan, Workload
from mynode.tools.verification.workloads.databases import Database, Execute, NotDone, Rows, Unknown

_PAUSES_MS: Final = (0, 0, 5, 20, 20, 100, 300, 300, 1_300)


class _Holders(Workload):
    """Notes the tenures of its locks. `locked` says what they lock."""

    levels = (Level.READ_COMMITTED,)
    locked: ClassVar[str]

    def __init__(self) -> None:
        super().__init__()
        self._tenures: list[Tenure] = []

    @asynccontextmanager
    async def _transaction(self, database: Database) -> AsyncIterator[Execute]:
        async with database.transaction() as execute:
            await execute("SET LOCAL lock_timeout = 0")
            yield execute

    async def _work(self, locks: Iterable[int], pause_ms: int) -> list[Tenure]:
        """Rely on these locks for a while."""
        began_s = trio.current_time()
        await self.pauses.pause(pause_ms)
        tenures = [Tenure(lock, began_s, trio.current_time()) for lock in locks]
        self._tenures += tenures
        return tenures

    def check_behind_proxy(self, history: Sequence[Operation]) -> list[Anomaly]:
        return [*check_tenures(self._tenures, self.locked), *check_undisturbed(history, ())]


class HeldJobs(_Holders):
    """Workers take the most urgent free job with SKIP LOCKED, work on it, and mark it as done."""

    name = "held jobs"
    locked = "job"
    tables = (
        "CREATE TABLE task "
        "(queue INTEGER, id INTEGER, worker INTEGER, runs INTEGER NOT NULL, rank INTEGER, PRIMARY KEY (queue, id))",
    )
    _NEXT: ClassVar = "SELECT id FROM task WHERE queue = $1 AND worker = 0 ORDER BY rank LIMIT 1 FOR UPDATE SKIP LOCKED"
    _DONE: ClassVar = "UPDATE task SET worker = $3, runs = runs + 1 WHERE queue = $1 AND id = $2"

    def __init__(self) -> None:
        super().__init__()
        self._keys = Keys(uses=200, at_once=1)

    def choose(self, random: Random) -> Plan:
        queue, number = self._keys.take(random), next(self._numbers)
        if random.random() < 0.55:
            return "put", (queue, number)
        return "claim", (queue, number, random.choice(_PAUSES_MS), None)

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        assert isinstance(asked, tuple)
        if function == "put":
            await database.execute("INSERT INTO task VALUES ($1, $2, 0, 0, $3)", *asked, 37 * asked[1] % 101)
            return asked
        if function == "read":
            rows = await database.execute("SELECT id, worker, runs FROM task WHERE queue = $1 FOR UPDATE", asked[0])
            return asked[0], tuple(tuple(int(str(value)) for value in row) for row in rows)
        queue, worker, pause_ms, _ = asked
        async with self._transaction(database) as execute:
            jobs = _numbers(await execute(self._NEXT, queue))
            await self._work(jobs, pause_ms if jobs else 0)
            for job in jobs:
                await execute(self._DONE, queue, job, worker)
        return *asked[:-1], jobs

    def last(self) -> Iterator[Plan]:
        return (("read", (queue, None)) for queue in self._keys.all)

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_queues(history)


class HeldAccounts(_Holders):
    """Tellers lock two accounts with FOR UPDATE, in the order of their ids, and write new balances as constants."""

    name = "held accounts"
    locked = "account"
    tables = (
        "CREATE TABLE till (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)",
        f"INSERT INTO till SELECT id, {DEPOSIT} FROM generate_series(0, {ACCOUNTS - 1}) AS id",
    )

    def choose(self, random: Random) -> Plan:
        if random.random() < 0.2:
            return "read", ""
        return "transfer", (*random.sample(range(ACCOUNTS), 2), random.randint(1, 90), random.choice(_PAUSES_MS))

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        if function == "read":
            return _numbers(await database.execute(f"SELECT balance FROM till ORDER BY id {asked}"))
        assert isinstance(asked, tuple)
        source, target, amount, pause_ms = asked
        async with self._transaction(database) as execute:
            balances = {}
            for account in sorted((source, target)):
                (balances[account],) = _numbers(
                    await execute("SELECT balance FROM till WHERE id = $1 FOR UPDATE", account)
                )
            await self._work(balances, pause_ms)
            amount = min(amount, balances[source])
            await execute("UPDATE till SET balance = $2 WHERE id = $1", source, balances[source] - amount)
            await execute("UPDATE till SET balance = $2 WHERE id = $1", target, balances[target] + amount)
        return asked

    def last(self) -> Iterator[Plan]:
        yield "read", "FOR UPDATE"

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_bank(history)


class HeldAdvisoryLocks(_Holders):
    """Only an advisory lock, of the session or of the transaction, protects a counter that is read and then written.

    Whatever the faults, a holder whose next statement succeeds has been the only one.
    """

    name = "held advisory locks"
    locked = "advisory lock"
    tables = ("CREATE TABLE gauge (id INTEGER PRIMARY KEY, n INTEGER NOT NULL)", "INSERT INTO gauge VALUES (1, 0)")

    def choose(self, random: Random) -> Plan:
        return "add", (random.choice(("session", "transaction")), random.choice(_PAUSES_MS))

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        assert isinstance(asked, tuple)
        way, pause_ms = asked
        if way == "transaction":
            async with self._transaction(database) as execute:
                await execute("SELECT pg_advisory_xact_lock(2, 1)")
                value = await self._add(execute, pause_ms)
        else:
            async with database.session() as execute:
                await execute("SET lock_timeout = 0")
                await execute("SELECT pg_advisory_lock(2, 1)")
                value = await self._add(execute, pause_ms)
                with suppress(NotDone, Unknown):  # The write is committed, and the session ends anyway.
                    await execute("SELECT pg_advisory_unlock(2, 1)")
        return value

    async def _add(self, execute: Execute, pause_ms: int) -> int:
        (before,) = _numbers(await execute("SELECT n FROM gauge WHERE id = 1"))
        (tenure,) = await self._work([1], pause_ms)
        await execute("SELECT n FROM gauge")
        tenure.is_confirmed = True
        await execute("UPDATE gauge SET n = $1 WHERE id = 1", before + 1)
        return before + 1

    def last(self) -> Iterator[Plan]:
        yield "add", ("transaction", 0)

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        confirmed = (each for each in self._tenures if each.is_confirmed)
        return [*check_tenures(confirmed, self.locked), *check_counter(history)]


def _numbers(rows: Rows) -> tuple[int, ...]:
    return tuple(int(str(row[0])) for row in rows)


HOLDERS: Final[Sequence[type[Workload]]] = HeldJobs, HeldAccounts, HeldAdvisoryLocks
