"""What the clients do. Each workload chooses operations, runs them, and has a checker for its history."""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from itertools import count
from random import Random
from typing import ClassVar, Final, TypeAlias

from mynode.tools.verification.checkers.basic import (
    ACCOUNTS,
    DEPOSIT,
    check_bank,
    check_on_call,
    check_rising,
    check_sets,
    check_single_registers,
    check_unique,
)
from mynode.tools.verification.checkers.dependencies import check_lists, check_registers
from mynode.tools.verification.checkers.history import Anomaly, Level, MicroOperation, Operation, Value
from mynode.tools.verification.checkers.sessions import check_undisturbed
from mynode.tools.verification.workloads.databases import Call, Database, Execute, NotDone, Rows, Surprise
from mynode.tools.verification.workloads.pauses import Pauses

Plan: TypeAlias = tuple[str, Value]
"""An operation's function and its argument."""


class Keys:
    """Hands out a few keys at a time, so that clients collide. Keys are soon retired, so that histories stay short."""

    def __init__(self, *, uses: int, at_once: int = 3) -> None:
        self._uses_left = dict.fromkeys(range(at_once), uses)
        self._uses = uses
        self.all = range(at_once)

    def take(self, random: Random) -> int:
        """One of the current keys."""
        key = random.choice([*self._uses_left])
        self._uses_left[key] -= 1
        if not self._uses_left[key]:
            del self._uses_left[key]
            self._uses_left[len(self.all)] = self._uses
            self.all = range(len(self.all) + 1)
        return key


class Workload(ABC):
    """One kind of work.

    Attributes:
        name: for the report, and for the name of the history's file.
        tables: statements that create what it needs.
        levels: each operation runs at one of these.
        refusals: the SQLSTATEs of the constraints that its operations may violate.
    """

    name: ClassVar[str]
    tables: ClassVar[Sequence[str]]
    levels: ClassVar[Sequence[Level]] = (Level.SERIALIZABLE,)
    refusals: ClassVar[Sequence[str]] = ()

    def __init__(self) -> None:
        self._numbers = count(1)
        self.pauses = Pauses()

    @abstractmethod
    def choose(self, random: Random) -> Plan:
        """The next operation."""

    @abstractmethod
    async def run(self, database: Database, function: str, asked: Value) -> Value:
        """Run an operation; returns `asked`, completed by what was read."""

    def last(self) -> Iterator[Plan]:
        """Reads of everything, for the end, when all faults are repaired."""
        return iter(())

    @abstractmethod
    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        """What is wrong with the history."""

    def check_without_faults(self, history: Sequence[Operation]) -> list[Anomaly]:
        """What else is wrong if the nodes have reached each other throughout."""
        return []

    def check_behind_proxy(self, history: Sequence[Operation]) -> list[Anomaly]:
        """What else is wrong if all clients were behind a proxy, and only one node at a time has failed."""
        return check_undisturbed(history, ("40001", "40P01", "55P03", *self.refusals))


class _Transactions(Workload):
    """Transactions of several steps. Each step is a read ("r"), or the subclass's kind of write."""

    write: ClassVar[str]
    keys_read_at_once: ClassVar[int] = 10

    def __init__(self) -> None:
        super().__init__()
        self._keys = Keys(uses=60)

    def choose(self, random: Random) -> Plan:
        steps: list[MicroOperation] = []
        for _ in range(random.randint(1, 4)):
            key = self._keys.take(random)
            if random.random() < 0.5:
                steps.append(("r", key, None))
            else:
                steps += self._writing(key)
        return "txn", tuple(steps)

    def _writing(self, key: int) -> Sequence[MicroOperation]:
        return [(self.write, key, next(self._numbers))]

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        assert isinstance(asked, tuple)
        results = await database.execute_all(
            [self._read(key) if kind == "r" else self._write(key, value) for kind, key, value in asked]
        )
        return tuple(
            (kind, key, self._value(rows) if kind == "r" else value)
            for (kind, key, value), rows in zip(asked, results, strict=True)
        )

    def last(self) -> Iterator[Plan]:
        keys = self._keys.all
        for first in range(0, len(keys), self.keys_read_at_once):
            yield "txn", tuple(("r", key, None) for key in keys[first : first + self.keys_read_at_once])

    @abstractmethod
    def _read(self, key: int) -> Call: ...

    @abstractmethod
    def _value(self, rows: Rows) -> Value: ...

    @abstractmethod
    def _write(self, key: int, value: int) -> Call: ...


def list_tables(table: str) -> Sequence[str]:
    """Statements that create the tables of `Lists`."""
    return (
        f"CREATE TABLE {table} (id INTEGER PRIMARY KEY, elements TEXT NOT NULL)",
        f"CREATE TABLE {table}_item (list INTEGER, position INTEGER, element INTEGER, PRIMARY KEY (list, position))",
    )


class Lists(_Transactions):
    """Transactions append to lists and read them. Even-numbered lists are texts in one row; odd ones have a row per
    element.
    """

    name = "list-append"
    write = "append"
    table = "list"
    tables: ClassVar[Sequence[str]] = list_tables(table)
    refusals = ("23505",)  # two transactions chose the same position

    def choose(self, random: Random) -> Plan:
        if random.random() < 0.4:  # single statements that conflict run in batches
            return "txn", tuple(self._writing(self._keys.take(random)))
        return super().choose(random)

    def _read(self, key: int) -> Call:
        if key % 2:
            return f"SELECT element FROM {self.table}_item WHERE list = $1 ORDER BY position", (key,)
        return f"SELECT elements FROM {self.table} WHERE id = $1", (key,)

    def _value(self, rows: Rows) -> Value:
        return tuple(int(element) for (elements,) in rows for element in str(elements).split(","))

    def _write(self, key: int, value: int) -> Call:
        if key % 2:
            items = f"{self.table}_item"
            return f"INSERT INTO {items} VALUES ($1, (SELECT count(*) FROM {items} WHERE list = $1), $2)", (key, value)
        longer = f"elements = {self.table}.elements || ',' || excluded.elements"
        return f"INSERT INTO {self.table} VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET {longer}", (key, str(value))

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_lists(history)


class Registers(_Transactions):
    """Transactions read registers and write them. Reading each before writing it shows the order of writes."""

    name = "registers in transactions"
    write = "w"
    table = "cell"
    tables = ("CREATE TABLE cell (id INTEGER PRIMARY KEY, value INTEGER NOT NULL)",)

    def _writing(self, key: int) -> Sequence[MicroOperation]:
        return [("r", key, None), *super()._writing(key)]

    def _read(self, key: int) -> Call:
        return f"SELECT value FROM {self.table} WHERE id = $1", (key,)

    def _value(self, rows: Rows) -> Value:
        return int(str(rows[0][0])) if rows else None

    def _write(self, key: int, value: int) -> Call:
        return f"INSERT INTO {self.table} VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET value = $2", (key, value)

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_registers(history)


class LongFork(Registers):
    """Single statements write each register once, and transactions read the newest few: all must see the same order."""

    name = "long fork"
    table = "fork"
    tables = ("CREATE TABLE fork (id INTEGER PRIMARY KEY, value INTEGER NOT NULL)",)

    def __init__(self) -> None:
        super().__init__()
        self._keys = Keys(uses=1, at_once=1)

    def choose(self, random: Random) -> Plan:
        if random.random() < 0.5:
            return "txn", (("w", self._keys.take(random), 1),)
        return "txn", tuple(("r", key, None) for key in self._keys.all[-4:])


class SingleRegisters(Workload):
    """Single statements read, write and swap registers. A missing row counts as 0."""

    name = "single registers"
    tables = ("CREATE TABLE single (id INTEGER PRIMARY KEY, value INTEGER NOT NULL)",)

    def __init__(self) -> None:
        super().__init__()
        self._keys = Keys(uses=40)
        self._newest: dict[int, int] = {}

    def choose(self, random: Random) -> Plan:
        key, function = self._keys.take(random), random.choice(("read", "read", "write", "swap"))
        if function == "read":
            return function, (key, None)
        value, expected = next(self._numbers), self._newest.get(key)
        self._newest[key] = value
        if function == "write" or expected is None:  # a row that is missing cannot be swapped
            return "write", (key, value)
        return function, (key, expected, value, None)

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        assert isinstance(asked, tuple)
        key, *numbers = asked
        if function == "read":
            rows = await database.execute("SELECT value FROM single WHERE id = $1", key)
            return key, int(str(rows[0][0])) if rows else 0
        if function == "write":
            sql = "INSERT INTO single VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET value = excluded.value"
            await database.execute(sql, key, numbers[0])
            return asked
        expected, value, _ = numbers
        # Every second register is swapped outside the batcher, which cannot read this setting.
        alone = "current_setting('timezone') <> '' AND " if key % 2 else ""
        sql = f"UPDATE single SET value = $3 WHERE {alone}id = $1 AND value = $2 RETURNING id"
        return key, expected, value, bool(await database.execute(sql, key, expected, value))

    def last(self) -> Iterator[Plan]:
        return (("read", (key, None)) for key in self._keys.all)

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_single_registers(history)


class Bank(Workload):
    """Transactions move money between accounts, and read all balances."""

    name = "bank"
    tables = (
        "CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)",
        *(f"INSERT INTO account VALUES ({account}, {DEPOSIT})" for account in range(ACCOUNTS)),
    )

    def choose(self, random: Random) -> Plan:
        if random.random() < 0.5:
            return "read", None
        return "transfer", (*random.sample(range(ACCOUNTS), 2), random.randint(1, 30))

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        if function == "read":
            return tuple(int(str(row[0])) for row in await database.execute("SELECT balance FROM account ORDER BY id"))
        assert isinstance(asked, tuple)
        source, target, amount = asked
        async with database.transaction() as execute:
            rows = await execute("SELECT balance FROM account WHERE id = $1", source)
            if int(str(rows[0][0])) >= amount:
                await execute("UPDATE account SET balance = balance - $2 WHERE id = $1", source, amount)
                await execute("UPDATE account SET balance = balance + $2 WHERE id = $1", target, amount)
        return asked

    def last(self) -> Iterator[Plan]:
        yield "read", None

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_bank(history)


class Sets(Workload):
    """Single statements add elements to sets, and read whole sets."""

    name = "set"
    table = "element"
    tables = ("CREATE TABLE element (set_id INTEGER, element INTEGER NOT NULL)",)

    def __init__(self) -> None:
        super().__init__()
        self._keys = Keys(uses=200, at_once=1)

    def choose(self, random: Random) -> Plan:
        key = self._keys.take(random)
        return ("read", (key, None)) if random.random() < 0.3 else ("add", (key, next(self._numbers)))

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        assert isinstance(asked, tuple)
        key, element = asked
        if function == "add":
            await database.execute(self._insert(key), key, element)
            return asked
        rows = await database.execute(f"SELECT element FROM {self.table} WHERE set_id = $1 ORDER BY element", key)
        return key, tuple(int(str(found)) for (found,) in rows)

    def _insert(self, key: int) -> str:
        return "INSERT INTO element VALUES ($1, $2)"

    def last(self) -> Iterator[Plan]:
        return (("read", (key, None)) for key in self._keys.all)

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_sets(history)


class Bursts(Sets):
    """Like `Sets`, but many clients send the same statement at the same moment, so that nodes form groups of them."""

    name = "bursts"
    table = "burst"
    tables = ("CREATE TABLE burst (set_id INTEGER, element INTEGER, seen INTEGER, PRIMARY KEY (set_id, element))",)

    def __init__(self) -> None:
        super().__init__()
        self._keys = Keys(uses=2, at_once=1)

    def choose_many(self, random: Random, clients: int) -> tuple[list[Plan], list[Plan]]:
        """A burst of writes, and the burst of reads that follows it."""
        key = self._keys.take(random)
        return [("add", (key, next(self._numbers))) for _ in range(clients)], [("read", (key, None))] * clients

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        """Every second set is written by transactions, whose COMMITs form groups."""
        match function, asked:
            case "add", (int(key), int(element)) if key % 2:
                async with database.transaction() as execute:
                    await execute(self._insert(key), key, element)
                return asked
        return await super().run(database, function, asked)

    def _insert(self, key: int) -> str:
        """In every third set, a statement reads its neighbor's row, so that groups conflict."""
        seen = "NULL" if key % 3 else "(SELECT element FROM burst WHERE set_id = $1 AND element = $2 - 1)"
        return f"INSERT INTO burst VALUES ($1, $2, {seen})"


class Tickets(Workload):
    """Single statements take numbers from an identity column."""

    name = "unique ids"
    tables = ("CREATE TABLE ticket (id INTEGER GENERATED ALWAYS AS IDENTITY, holder INTEGER)",)

    def choose(self, random: Random) -> Plan:
        return "take", None

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        rows = await database.execute("INSERT INTO ticket (holder) VALUES (1) RETURNING id")
        return int(str(rows[0][0]))

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_unique(history)

    def check_without_faults(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_rising(history)


class OnCall(Workload):
    """Two doctors are on call, and each leaves if the other has not. What each reads, the other one writes."""

    name = "write skew"
    table = "absent"
    tables: ClassVar[Sequence[str]] = (
        "CREATE TABLE absent (pair INTEGER, doctor INTEGER, PRIMARY KEY (pair, doctor))",
    )

    def choose(self, random: Random) -> Plan:
        number = next(self._numbers)
        return "leave", (number // 2, number % 2, None)

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        assert isinstance(asked, tuple)
        pair, doctor, _ = asked
        async with database.transaction() as execute:
            may_leave = not await self._is_anybody_away(execute, pair, doctor)
            if may_leave:
                await execute(f"INSERT INTO {self.table} VALUES ($1, $2)", pair, doctor)
        return pair, doctor, may_leave

    async def _is_anybody_away(self, execute: Execute, pair: int, doctor: int) -> bool:
        return bool(await execute("SELECT doctor FROM absent WHERE pair = $1", pair))

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_on_call(history)


class SchemaChanges(Workload):
    """Columns and an index come and go in the tables of the other workloads, whose checkers must not notice it."""

    name = "schema changes"
    tables = ()
    _CHANGES: ClassVar = {
        "add-column": "ALTER TABLE {} ADD COLUMN IF NOT EXISTS extra INTEGER DEFAULT 7",
        "drop-column": "ALTER TABLE {} DROP COLUMN IF EXISTS extra",
        "create-index": "CREATE INDEX IF NOT EXISTS {0}_by_{1} ON {0} ({1})",
        "drop-index": "DROP INDEX IF EXISTS {0}_by_{1}",
    }

    def __init__(self, others: Iterable[Workload] = ()) -> None:
        super().__init__()
        statements = "\n".join(sql for workload in others for sql in workload.tables)
        self._first_columns: list[tuple[str, str]] = re.findall(r"CREATE TABLE (\w+) \((\w+)", statements)

    def choose(self, random: Random) -> Plan:
        return random.choice([*self._CHANGES]), random.choice(self._first_columns)

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        assert isinstance(asked, tuple)
        try:
            await database.execute(self._CHANGES[function].format(*asked))
        except Surprise as error:
            if "dropped while it was built" in str(error):  # by another client
                raise NotDone(str(error)) from error
            raise
        return asked

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return []


WORKLOADS: Final[Sequence[type[Workload]]] = (
    Lists,
    Registers,
    LongFork,
    SingleRegisters,
    Bank,
    Sets,
    Bursts,
    Tickets,
    OnCall,
    SchemaChanges,
)
