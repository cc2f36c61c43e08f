"""Workloads that rely on locks and on the weaker isolation levels. PostgreSQL passes all of them.

Clients sometimes pause while they hold a lock, so that others queue behind them and faults hit held locks. At the end
each workload takes all its locks once more, which shows that none is stuck.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import cycle
from random import Random
from typing import ClassVar, Final

from mynode.tools.verification.checkers.basic import ACCOUNTS, DEPOSIT, check_bank
from mynode.tools.verification.checkers.dependencies import check_snapshots
from mynode.tools.verification.checkers.history import Anomaly, Level, MicroOperation, Operation, Value
from mynode.tools.verification.checkers.locks import (
    check_constraints,
    check_counter,
    check_listeners,
    check_mutex,
    check_queues,
    check_rewrites,
)
from mynode.tools.verification.workloads.basic import Keys, Lists, OnCall, Plan, Workload, list_tables
from mynode.tools.verification.workloads.databases import Call, Database, Execute, NotDone, Rows, Surprise, Unknown

_MIXED: Final = (*(Level.READ_COMMITTED,) * 3, Level.REPEATABLE_READ, Level.SERIALIZABLE)
"""Locks bind all levels, so all of them work on the same rows."""
_PAUSES_MS: Final = (0,) * 20 + (5, 20) * 4 + (100, 100, 300, 1_300)
"""The longest pause outlasts an election."""


class LockedLists(Lists):
    """Like `Lists`, but many reads lock their rows. Transactions must still be strictly serializable."""

    name = "locked lists"
    table = "locked_list"
    tables = list_tables(table)
    _CLAUSES: ClassVar = ("", "FOR UPDATE", "", "FOR SHARE", "FOR NO KEY UPDATE", "", "FOR KEY SHARE")

    def __init__(self) -> None:
        super().__init__()
        self._clauses = cycle(self._CLAUSES)

    def _read(self, key: int) -> Call:
        sql, parameters = super()._read(key)
        return f"{sql} {next(self._clauses)}", parameters


class SnapshotLists(LockedLists):
    """The same at REPEATABLE READ, which must give snapshot isolation."""

    name = "repeatable read"
    table = "snapshot_list"
    tables = list_tables(table)
    levels = (Level.REPEATABLE_READ,)

    def _writing(self, key: int) -> Sequence[MicroOperation]:
        """Reading after an append shows which list the transaction meant to continue."""
        (append,) = super()._writing(key)
        return [append] if hash(append[2]) % 2 else [append, ("r", key, None)]

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_snapshots(history)


class CommittedLists(SnapshotLists):
    """The same at READ COMMITTED: no append is lost, and no read is dirty or older than the one before."""

    name = "read committed"
    table = "committed_list"
    tables = list_tables(table)
    levels = (Level.READ_COMMITTED,)


class SkippingOnCall(OnCall):
    """Like `OnCall`, with SKIP LOCKED, which must not weaken SERIALIZABLE."""

    name = "write skew with skip locked"
    table = "away"
    tables = (
        "CREATE TABLE away (pair INTEGER, doctor INTEGER, PRIMARY KEY (pair, doctor))",
        "INSERT INTO away SELECT -1, doctor FROM generate_series(0, 1) AS doctor",
    )

    async def _is_anybody_away(self, execute: Execute, pair: int, doctor: int) -> bool:
        """The query also meets a row that others want, so that it has something to lock or to skip."""
        query = "SELECT pair FROM away WHERE pair = $1 OR (pair = -1 AND doctor = $2) FOR UPDATE SKIP LOCKED"
        return pair in _numbers(await execute(query, pair, doctor))


class Counters(Workload):
    """All clients add to one row: in a single statement, or by reading it under a lock and writing a constant."""

    name = "counter"
    table = "counter"
    tables = ("CREATE TABLE counter (id INTEGER PRIMARY KEY, n INTEGER NOT NULL)", "INSERT INTO counter VALUES (1, 0)")
    levels = _MIXED
    returning = "n"

    def choose(self, random: Random) -> Plan:
        if random.random() < 0.2:
            return "read", None
        return "add", (random.choice(("alone", "alone", "locked", "undone")), random.choice(_PAUSES_MS))

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        query = f"SELECT n FROM {self.table} WHERE id = 1"
        update = f"UPDATE {self.table} SET n = {{}} WHERE id = 1 RETURNING {self.returning}"
        if function == "read":
            return _number(await database.execute(query))
        assert isinstance(asked, tuple)
        way, pause_ms = asked
        if way == "alone":
            return _number(await database.execute(update.format("n + 1")))
        async with database.transaction() as execute:
            if way == "undone":  # nobody may see this write, and its lock is taken anew
                await execute("SAVEPOINT attempt")
                await execute(update.format("n + 1000000"))
                await execute("ROLLBACK TO attempt")
            before = _number(await execute(f"{query} FOR UPDATE"))
            await self.pauses.pause(pause_ms)
            return _number(await execute(update.format("$1"), before + 1))

    def last(self) -> Iterator[Plan]:
        yield "add", ("locked", 0)

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_counter(history)


class Notifications(Counters):
    """Like `Counters`, and each new value is sent to listeners. The values therefore show the order of the commits."""

    name = "notifications"
    table = "bell"
    tables = ("CREATE TABLE bell (id INTEGER PRIMARY KEY, n INTEGER NOT NULL)", "INSERT INTO bell VALUES (1, 0)")
    returning = "n, pg_notify('bell', n::text)"
    _POLLS: ClassVar = 50
    _POLL_MS: ClassVar = 100

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        if function != "listen":
            return await super().run(database, function, asked)
        assert isinstance(asked, int)
        query, heard, last = "SELECT n FROM bell", database.notifications, None
        async with database.session() as execute:
            await execute("LISTEN bell")
            first = _number(await execute(query))
            try:
                await self.pauses.pause(asked)
                newest = _number(await execute(query))
                for _ in range(self._POLLS):  # a notification may arrive a little after its commit is visible
                    if newest == first or str(newest) in heard:
                        break
                    await self.pauses.pause(self._POLL_MS)
                    await execute(query)
                last = newest
            except Surprise:
                raise
            except NotDone, Unknown:
                pass  # what was heard until the error still counts
        return first, last, tuple(map(int, heard))

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return [*check_counter(history), *check_listeners(history)]

    def check_behind_proxy(self, history: Sequence[Operation]) -> list[Anomaly]:
        cut_off = [each for each in history if isinstance(each.value, tuple) and each.value[1] is None]
        found = [Anomaly("a listener has lost its connection", (each,)) for each in cut_off]
        return [*found, *super().check_behind_proxy(history)]


class LargeTransactions(Workload):
    """Transactions that exceed `work_mem` rewrite a whole table, while others read it, change one row, or vacuum it.

    Both kinds of writers add to a counter in the last row, which waits longest to be folded.
    """

    name = "large transactions"
    _ROWS: ClassVar = 12
    tables = (
        "CREATE TABLE sheet (id INTEGER PRIMARY KEY, n INTEGER NOT NULL, rewrites INTEGER NOT NULL, filler TEXT)",
        "CREATE INDEX ON sheet (rewrites)",
        f"INSERT INTO sheet SELECT id, 0, 0, repeat('x', 8000) FROM generate_series(1, {_ROWS}) AS id",
    )
    levels = _MIXED
    _REWRITE: ClassVar = "UPDATE sheet SET n = n + 1, rewrites = rewrites + 1 RETURNING id, n, rewrites"
    _ORDERS: ClassVar = ("ORDER BY id", "ORDER BY id DESC", "WHERE rewrites BETWEEN 0 AND 1000000 ORDER BY rewrites")

    def choose(self, random: Random) -> Plan:
        if random.random() < 0.03:
            return "vacuum", None
        if random.random() < 0.4:
            return "read", random.randrange(len(self._ORDERS))
        return "add", (random.choice(("alone", "alone", "all", "all", "undone")), random.choice(_PAUSES_MS))

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        if function == "vacuum":
            await database.execute("VACUUM (FULL, DISCARD_HISTORY) sheet")
            return asked
        if function == "read":
            assert isinstance(asked, int)
            return self._value(await database.execute(f"SELECT id, n, rewrites FROM sheet {self._ORDERS[asked]}"))
        assert isinstance(asked, tuple)
        way, pause_ms = asked
        if way == "alone":
            update = "UPDATE sheet SET n = n + 1 WHERE id = $1 RETURNING n"
            return _number(await database.execute(update, self._ROWS)), None
        async with database.transaction() as execute:
            await execute("SET LOCAL work_mem = '64kB'")
            if way == "undone":  # these writes have reached the temporary file, and nobody may see them
                await execute("SAVEPOINT attempt")
                await execute("UPDATE sheet SET n = n + 1000000, rewrites = id")
                await execute("ROLLBACK TO attempt")
            rows = await execute(self._REWRITE)
            await self.pauses.pause(pause_ms)
        return self._value(rows)

    def _value(self, rows: Rows) -> Value:
        numbers = [[int(str(value)) for value in row] for row in rows]
        counter = sum(n for row, n, _ in numbers if row == self._ROWS)
        return counter, tuple(rewrites for _, _, rewrites in numbers)

    def last(self) -> Iterator[Plan]:
        yield "add", ("all", 0)
        for order in range(len(self._ORDERS)):
            yield "read", order

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_rewrites(history, self._ROWS)


class Transfers(Workload):
    """Like `Bank`, but only locks protect the transfers: on the rows, on the table, or those that UPDATE takes."""

    name = "transfers"
    tables = (
        "CREATE TABLE purse (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)",
        f"INSERT INTO purse SELECT id, {DEPOSIT} FROM generate_series(0, {ACCOUNTS - 1}) AS id",
    )
    levels = _MIXED
    _LOCKS: ClassVar = {"rows": "FOR UPDATE", "nowait": "FOR UPDATE NOWAIT", "table": ""}

    def choose(self, random: Random) -> Plan:
        if random.random() < 0.3:
            return "read", random.random() < 0.3
        way = random.choice(("rows", "rows", "nowait", "table", "update", "update"))
        accounts = random.sample(range(ACCOUNTS // 2), 2)  # in any order, so that deadlocks occur
        return "transfer", (*accounts, random.randint(1, 90), way, random.choice(_PAUSES_MS))

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        if function == "read":
            return _numbers(
                await database.execute("SELECT balance FROM purse ORDER BY id" + " FOR SHARE" * bool(asked))
            )
        assert isinstance(asked, tuple)
        source, target, amount, way, pause_ms = asked
        async with database.transaction() as execute:
            if way == "update":  # after a wait, the condition must be tested on the newest row
                withdraw = "UPDATE purse SET balance = balance - $2 WHERE id = $1 AND balance >= $2 RETURNING id"
                if await execute(withdraw, source, amount):
                    await self.pauses.pause(pause_ms)
                    await execute("UPDATE purse SET balance = balance + $2 WHERE id = $1", target, amount)
                return asked
            if way == "table":
                await execute("LOCK TABLE purse IN EXCLUSIVE MODE")
            query = f"SELECT balance FROM purse WHERE id = $1 {self._LOCKS[way]}"
            balances = _number(await execute(query, source)), _number(await execute(query, target))
            await self.pauses.pause(pause_ms)
            if balances[0] >= amount:
                await execute("UPDATE purse SET balance = $2 WHERE id = $1", source, balances[0] - amount)
                await execute("UPDATE purse SET balance = $2 WHERE id = $1", target, balances[1] + amount)
        return asked

    def last(self) -> Iterator[Plan]:
        yield "transfer", (0, 1, 1, "table", 0)
        yield "read", True

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_bank(history)


class Constraints(Workload):
    """Flights are added and cancelled while passengers book and change seats. Only constraints keep them consistent."""

    name = "constraints"
    tables = (
        "CREATE TABLE flight (id INTEGER PRIMARY KEY, delay INTEGER)",
        "CREATE TABLE passenger "
        "(id INTEGER PRIMARY KEY, flight INTEGER REFERENCES flight, seat INTEGER, UNIQUE (flight, seat))",
    )
    levels = _MIXED
    refusals = ("23503", "23505")
    _STEPS: ClassVar = {
        "open": "INSERT INTO flight VALUES ({flight}, 0) ON CONFLICT DO NOTHING",
        "delay": "UPDATE flight SET delay = delay + 1 WHERE id = {flight}",
        "cancel": "DELETE FROM flight WHERE id = {flight}",
        "book": "INSERT INTO passenger VALUES ({number}, {flight}, {seat})",
        "move": "UPDATE passenger SET seat = {seat} WHERE flight = {flight} AND seat = ({seat} + 1) % 2",
        "clear": "DELETE FROM passenger WHERE flight = {flight}",
    }
    _CHANGES: ClassVar = (
        ("open",),
        ("book",),
        ("book",),
        ("move",),
        ("delay",),
        ("cancel",),
        ("clear",),
        ("open", "book"),
        ("open", "book"),
        ("clear", "cancel"),
        ("clear", "cancel"),
        ("move", "book"),
    )

    def __init__(self) -> None:
        super().__init__()
        self._keys = Keys(uses=30, at_once=1)

    def choose(self, random: Random) -> Plan:
        flight = self._keys.take(random)
        if random.random() < 0.25:
            return "read", flight
        steps, pause_ms = random.choice(self._CHANGES), random.choice(_PAUSES_MS)
        return "change", (flight, next(self._numbers), random.randrange(2), steps, pause_ms)

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        if function == "read":  # `+ 0` reads the rows, whatever the unique index holds
            query = "SELECT -1 FROM flight WHERE id = $1 UNION ALL SELECT seat FROM passenger WHERE flight + 0 = $1"
            assert isinstance(asked, int)
            found = _numbers(await database.execute(query, asked))
            return asked, -1 in found, tuple(seat for seat in found if seat >= 0)
        assert isinstance(asked, tuple)
        flight, number, seat, steps, pause_ms = asked
        statements = [self._STEPS[step].format(flight=flight, number=number, seat=seat) for step in steps]
        if not pause_ms:
            await database.execute_all([(sql, ()) for sql in statements])
            return asked
        async with database.transaction() as execute:
            for sql in statements:
                await execute(sql)
            await self.pauses.pause(pause_ms)
        return asked

    def last(self) -> Iterator[Plan]:
        for flight in self._keys.all:
            yield "read", flight
            yield "change", (flight, 0, 0, ("clear", "cancel"), 0)

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_constraints(history)


class Queues(Workload):
    """Workers take jobs with SKIP LOCKED: in a transaction, or by a sub-query of a single statement."""

    name = "queue"
    tables = (
        "CREATE TABLE job (queue INTEGER, id INTEGER, worker INTEGER, runs INTEGER NOT NULL, PRIMARY KEY (queue, id))",
    )
    levels = _MIXED
    _NEXT: ClassVar = "SELECT id FROM job WHERE queue = $1 AND worker = 0 ORDER BY id LIMIT {} FOR UPDATE SKIP LOCKED"
    _TAKE: ClassVar = "UPDATE job SET worker = $2, runs = runs + 1 WHERE queue = $1 AND id = {} RETURNING id"

    def __init__(self) -> None:
        super().__init__()
        self._keys = Keys(uses=80, at_once=1)

    def choose(self, random: Random) -> Plan:
        queue, number = self._keys.take(random), next(self._numbers)
        if random.random() < 0.55:
            return "put", (queue, number)
        return "claim", (queue, number, random.choice(("alone", "one", "two")), random.choice(_PAUSES_MS), None)

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        assert isinstance(asked, tuple)
        if function == "put":
            await database.execute("INSERT INTO job VALUES ($1, $2, 0, 0)", *asked)
            return asked
        if function == "read":
            rows = await database.execute("SELECT id, worker, runs FROM job WHERE queue = $1 FOR UPDATE", asked[0])
            return asked[0], tuple(tuple(int(str(value)) for value in row) for row in rows)
        queue, worker, way, pause_ms, _ = asked
        if way == "alone":
            jobs = _numbers(await database.execute(self._TAKE.format(f"({self._NEXT.format(1)})"), queue, worker))
            return *asked[:-1], jobs
        async with database.transaction() as execute:
            jobs = _numbers(await execute(self._NEXT.format(1 if way == "one" else 2), queue))
            await self.pauses.pause(pause_ms)
            for job in jobs:
                await execute(self._TAKE.format("$3"), queue, worker, job)
        return *asked[:-1], jobs

    def last(self) -> Iterator[Plan]:
        return (("read", (queue, None)) for queue in self._keys.all)

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_queues(history)


class Mutex(Workload):
    """The holder of an advisory lock counts the turns so far and inserts the next. Nothing else prevents duplicates."""

    name = "advisory locks"
    tables = ("CREATE TABLE turn (mutex INTEGER, turn INTEGER)",)
    levels = (Level.READ_COMMITTED,)
    _COUNT: ClassVar = "SELECT count(turn) FROM turn WHERE mutex = $1"

    def __init__(self) -> None:
        super().__init__()
        self._keys = Keys(uses=100, at_once=1)

    def choose(self, random: Random) -> Plan:
        key, pause_ms = self._keys.take(random), random.choice(_PAUSES_MS)
        if random.random() < 0.2:
            return "share", (key, pause_ms, None, None)
        return "hold", (key, random.choice(("transaction", "try", "unlock", "hang-up")), pause_ms, None)

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        assert isinstance(asked, tuple)
        key = asked[0]
        if function == "read":
            query = "SELECT turn FROM turn WHERE mutex = $1 AND turn IS NOT NULL ORDER BY turn"
            return key, _numbers(await database.execute(query, key))
        if function == "share":
            return key, asked[1], *await self._share(database, key, asked[1])
        return *asked[:-1], await self._hold(database, *asked[:-1])

    async def _share(self, database: Database, key: int, pause_ms: int) -> tuple[int, int]:
        async with database.transaction() as execute:
            await execute("SELECT pg_advisory_xact_lock_shared($1)", key)
            before = _number(await execute(self._COUNT, key))
            await self.pauses.pause(pause_ms)
            await execute("INSERT INTO turn VALUES ($1, NULL)", key)  # only a holder that writes is fenced
            return before, _number(await execute(self._COUNT, key))

    async def _hold(self, database: Database, key: int, way: str, pause_ms: int) -> int | None:
        if way in ("transaction", "try"):
            async with database.transaction() as execute:
                if way == "transaction":
                    await execute("SELECT pg_advisory_xact_lock($1)", key)
                elif not _number(await execute("SELECT pg_try_advisory_xact_lock($1)::integer", key)):
                    return None
                return await self._take_turn(execute, key, pause_ms)
        async with database.session() as execute:
            await execute("SELECT pg_advisory_lock($1)", key)
            turn = await self._take_turn(execute, key, pause_ms)
            if way == "unlock":
                with suppress(NotDone, Unknown):  # the turn is committed, and the session ends anyway
                    await execute("SELECT pg_advisory_unlock($1)", key)
            return turn

    async def _take_turn(self, execute: Execute, key: int, pause_ms: int) -> int:
        turn = _number(await execute(self._COUNT, key))
        await self.pauses.pause(pause_ms)
        await execute("INSERT INTO turn VALUES ($1, $2)", key, turn)
        return turn

    def last(self) -> Iterator[Plan]:
        for key in self._keys.all:
            yield "hold", (key, "transaction", 0, None)
            yield "read", (key, None)

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_mutex(history)


def _numbers(rows: Rows) -> tuple[int, ...]:
    return tuple(int(str(row[0])) for row in rows)


def _number(rows: Rows) -> int:
    (number,) = _numbers(rows)
    return number


LOCK_WORKLOADS: Final[Sequence[type[Workload]]] = (
    LockedLists,
    SnapshotLists,
    CommittedLists,
    SkippingOnCall,
    Counters,
    Transfers,
    Constraints,
    Queues,
    Mutex,
    Notifications,
    LargeTransactions,
)
