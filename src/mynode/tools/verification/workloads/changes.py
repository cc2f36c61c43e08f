"""Logical replication: a consumer that rebuilds the tables of all workloads, and writes that are hard for it."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing
from random import Random
from typing import ClassVar, Final, override

import trio

from mynode.relation import pgoutput
from mynode.tools.verification.checkers.copies import Copy, Reference, Snapshot, WrongChange
from mynode.tools.verification.checkers.history import Anomaly, Level, Operation, Value
from mynode.tools.verification.workloads.basic import Plan, Workload
from mynode.tools.verification.workloads.databases import Database, NotDone, Surprise, Unknown
from mynode.tools.verification.workloads.postgres import Connect, ReplicationConnection

UNIQUE: Final = ("shelf", "label"), ("item", "code")
REFERENCES: Final = Reference("shelf", "above", "shelf"), Reference("item", "shelf", "shelf")
_TIMEOUT_S: Final = 4.0
_REST_S: Final = 0.2
_LAST_PATIENCE_S: Final = 40
_OF_FAULTS: Final = ("55006", "08P01")
"""The slot is still held by a connection whose end its node has not noticed; or that node has just noticed it."""


class Reshuffles(Workload):
    """Transactions that swap unique values, move keys, empty tables and rewrite them. The `Consumer` is their checker.

    In each statement, `{0}` and `{1}` are random numbers.
    """

    name = "changes"
    tables = (
        "CREATE TABLE shelf (id INTEGER PRIMARY KEY, label INTEGER UNIQUE, "
        "above INTEGER REFERENCES shelf ON DELETE SET NULL)",
        "CREATE TABLE item (id INTEGER PRIMARY KEY, code INTEGER NOT NULL UNIQUE, n INTEGER, "
        "shelf INTEGER NOT NULL REFERENCES shelf ON DELETE CASCADE)",
        "CREATE PUBLICATION everything FOR ALL TABLES",
    )
    levels = tuple(Level)
    refusals = ("23505", "23503")
    STATEMENTS: ClassVar = (
        "INSERT INTO shelf VALUES ({0}, {1} * 10 + {0}, {0} + 1), ({0} + 1, {0} + 100, NULL) ON CONFLICT DO NOTHING",
        "INSERT INTO item (id, code, n, shelf) SELECT id + {0}, id + {1}, 0, id FROM shelf ON CONFLICT DO NOTHING",
        "WITH s AS (INSERT INTO shelf VALUES ({0}, {1}) ON CONFLICT DO NOTHING RETURNING id) "
        "INSERT INTO item (id, code, n, shelf) SELECT {1}, {0}, 0, id FROM s ON CONFLICT DO NOTHING",
        "UPDATE shelf s SET label = o.label FROM shelf o WHERE s.id IN ({0}, {1}) AND s.id + o.id = {0} + {1}",
        "UPDATE shelf SET above = (SELECT max(id) FROM shelf WHERE id <= {0}) WHERE id <= {1}",
        "UPDATE item SET code = {0} + {1} - code WHERE code IN ({0}, {1})",
        "UPDATE item SET id = {0} + {1} - id, n = n + 1 WHERE id IN ({0}, {1})",
        "UPDATE item SET id = id + 1, code = code - 1 WHERE id >= {0} AND code <= 9",
        "UPDATE item SET code = (code + 1) % 10 WHERE code BETWEEN 0 AND 9",
        "UPDATE item SET shelf = s.id, n = n + 1 FROM shelf s WHERE s.id = {0} AND item.id <= {1}",
        "DELETE FROM item WHERE id = {0} OR id > 15 OR code < 0",
        "DELETE FROM shelf WHERE id = {0}",
        "WITH gone AS (DELETE FROM item WHERE id = {0} RETURNING *) "
        "INSERT INTO item (id, code, n, shelf) SELECT {1}, code, 0, shelf FROM gone",
    )
    RARE: ClassVar = (
        "TRUNCATE item",
        "TRUNCATE shelf, item",
        "ALTER TABLE item ALTER n TYPE INTEGER USING n + 0 * {0}",
    )

    @classmethod
    def statement(cls, random: Random) -> str:
        """A random statement."""
        chosen: str = random.choice(cls.RARE if random.random() < 0.04 else cls.STATEMENTS)
        return chosen.format(random.randrange(10), random.randrange(10))

    @override
    def choose(self, random: Random) -> Plan:
        return "reshuffle", tuple(self.statement(random) for _ in range(random.randint(1, 4)))

    @override
    async def run(self, database: Database, function: str, asked: Value) -> Value:
        assert isinstance(asked, tuple)
        await database.execute_all([(str(sql), ()) for sql in asked])
        return asked

    @override
    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return []


async def take_snapshot(connection: ReplicationConnection, slot: str) -> tuple[Snapshot, pgoutput.Lsn]:
    """Create a slot, and read all tables in its snapshot. The column that `SchemaChanges` adds is left out."""
    await connection.query("BEGIN ISOLATION LEVEL REPEATABLE READ")
    ((_, position, *_),) = await connection.query(f"CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput (SNAPSHOT 'use')")
    snapshot = {}
    for name, names in await connection.query("SELECT tablename, attnames FROM pg_publication_tables"):
        columns = [column for column in str(names).strip("{}").split(",") if column != "extra"]
        rows = await connection.query(f"SELECT {', '.join(columns)} FROM {name}")
        snapshot[str(name)] = columns, list(map(tuple, rows))
    await connection.query("COMMIT")
    return snapshot, pgoutput.read_lsn(str(position))


class Consumer:
    """Takes a snapshot while the clients work, and follows the changes from then on, through any node.

    Attributes:
        copy: what it has rebuilt; None before its snapshot.
    """

    def __init__(self, connect: Connect, random: Random) -> None:
        self._connect = connect
        self._random = random
        self._anomalies: list[Anomaly] = []
        self._slot = ""
        self.copy: Copy | None = None

    async def follow(self) -> None:
        """Run until cancelled, or until something is wrong."""
        await trio.sleep(self._random.uniform(0, 2))
        while not self._anomalies:
            await self._attempt(is_last=False)

    async def finish(self) -> list[Anomaly]:
        """After the last fault: catch up with a new snapshot, and compare. Returns all that was wrong."""
        give_up_s = trio.current_time() + _LAST_PATIENCE_S
        while not (self._anomalies or await self._attempt(is_last=True)):
            if trio.current_time() > give_up_s:
                return [
                    Anomaly("changes: stuck", (), (f"the consumer fails {_LAST_PATIENCE_S} s after the last fault",))
                ]
        return self._anomalies

    async def _attempt(self, *, is_last: bool) -> bool:
        """Use one connection. Returns whether it has ended without an error."""
        try:
            async with aclosing(ReplicationConnection(self._connect, _TIMEOUT_S, self._random)) as connection:
                copy = self.copy = self.copy or await self._begin(connection)
                if is_last:
                    snapshot, end = await take_snapshot(connection, f"last_{self._random.getrandbits(32)} TEMPORARY")
                    await self._stream(connection, copy, end)
                    copy.compare(snapshot)
                else:
                    with trio.move_on_after(self._random.uniform(0, 10)):
                        await self._stream(connection, copy, 2**64)
        except WrongChange as error:
            self._anomalies.append(Anomaly("changes: wrong copy", (), (str(error),)))
        except (NotDone, Unknown) as error:
            if isinstance(error, Surprise) and error.sqlstate not in _OF_FAULTS:
                self._anomalies.append(Anomaly("changes: unexpected error", (), (str(error),)))
            await trio.sleep(_REST_S)
        else:
            return True
        return False

    async def _begin(self, connection: ReplicationConnection) -> Copy:
        """An earlier attempt may have created its slot, or may still do so. So each attempt has another name."""
        await connection.query(
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT temporary"
        )
        self._slot = f"consumer_{self._random.getrandbits(32)}"
        return Copy(*await take_snapshot(connection, self._slot), UNIQUE)

    async def _stream(self, connection: ReplicationConnection, copy: Copy, end: pgoutput.Lsn) -> None:
        """Apply the transactions up to a position. It does not always say where it is, so some come again."""
        copy.reconnect()
        start = pgoutput.lsn_text(self._random.choice((0, copy.position)))
        options = "(proto_version '1', publication_names 'everything')"
        await connection.query(f"START_REPLICATION SLOT {self._slot} LOGICAL {start} {options}")
        while True:
            position, data = await connection.next_message()
            message = data and pgoutput.decode(data)
            if (message.lsn >= end) if isinstance(message, pgoutput.Begin) else (data is None and position >= end):
                return
            if message:
                copy.take(message)
            if data is None or (isinstance(message, pgoutput.Commit) and self._random.random() < 0.2):
                await connection.confirm(position)
