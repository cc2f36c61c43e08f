"""Sessions that live through faults: they keep their state, and their transactions store what the client was told."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from random import Random
from typing import ClassVar, Final
from zlib import crc32

from mynode.tools.verification.checkers.history import Anomaly, Level, Operation, Value
from mynode.tools.verification.checkers.sessions import check_sessions, check_undisturbed
from mynode.tools.verification.workloads.basic import Plan, Workload
from mynode.tools.verification.workloads.databases import Database, Rows

_PAUSES_MS: Final = (0, 20, 300, 300, 1_300)


class Sessions(Workload):
    """Each session has a key, which is in its settings, its prepared statement and its advisory lock.

    It writes numbers into a shared and a temporary table, each with a mark that no second run could repeat: an id,
    a UUID, a random number and two times. Sessions never conflict. The other clients try to take their locks.
    """

    name = "sessions"
    tables = (
        "CREATE TABLE step (n INTEGER, id INTEGER GENERATED ALWAYS AS IDENTITY, mark TEXT "
        "DEFAULT concat_ws(' ', gen_random_uuid(), random(), now(), clock_timestamp()))",
        "CREATE INDEX ON step (n)",
    )
    levels = (Level.READ_COMMITTED,)
    _WRITE: ClassVar = "INSERT INTO step (n) VALUES ($1) RETURNING id || mark"
    _STATE: ClassVar = "SELECT pg_backend_pid(), current_setting('application_name')"

    def __init__(self) -> None:
        super().__init__()
        self._keys = [0]

    def choose(self, random: Random) -> Plan:
        return "steal", (random.choice(self._keys[-4:]), None)

    def life(self, random: Random) -> Iterator[Plan]:
        """The operations of one session. It ends early if it cannot be opened, or loses its connection."""
        key = next(self._numbers)
        self._keys.append(key)
        yield "open", (key, None)
        for _ in range(random.randint(5, 25)):
            if random.random() < 0.3:
                yield "look", (key, None, None)
            else:
                way = random.choice(("alone", "block", "block", "undone"))
                yield "write", (key, next(self._numbers), way, random.choice(_PAUSES_MS), None)

    async def run(self, database: Database, function: str, asked: Value) -> Value:
        if function == "read":
            rows = await database.execute("SELECT n, id || mark FROM step")
            return tuple((int(str(number)), crc32(str(mark).encode())) for number, mark in rows)
        assert isinstance(asked, tuple)
        key = asked[0]
        match function:
            case "steal":
                return key, *_numbers(await database.execute("SELECT pg_try_advisory_xact_lock(1, $1)::integer", key))
            case "open":
                for sql in (
                    f"SET application_name = '{key}'",
                    "SET lock_timeout = 0",
                    f"PREPARE own AS SELECT {key}",
                    "CREATE TEMPORARY TABLE diary (n INTEGER)",
                    f"SELECT pg_advisory_lock(1, {key})",
                ):
                    await database.execute(sql)
                return key, await self._state(database)
            case "look":
                return key, await self._state(database), _numbers(await database.execute("SELECT n FROM diary"))
        return *asked[:-1], await self._write(database, *asked[1:-1])

    async def _state(self, database: Database) -> tuple[int, ...]:
        ((pid, name),) = await database.execute(self._STATE)
        return int(str(pid)), int(str(name) or 0), *_numbers(await database.execute("EXECUTE own"))

    async def _write(self, database: Database, number: int, way: str, pause_ms: int) -> int:
        if way == "alone":
            rows = await database.execute(f"WITH noted AS (INSERT INTO diary VALUES ($1)) {self._WRITE}", number)
        else:
            async with database.transaction() as execute:
                if way == "undone":
                    await execute("SAVEPOINT attempt")
                    await execute(self._WRITE, number)
                    await execute("ROLLBACK TO attempt")
                rows = await execute(self._WRITE, number)
                await self.pauses.pause(pause_ms)
                await execute("INSERT INTO diary SELECT n FROM step WHERE n = $1", number)
        ((mark,),) = rows
        return crc32(str(mark).encode())

    def last(self) -> Iterator[Plan]:
        yield "read", None

    def check(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_sessions(history)

    def check_behind_proxy(self, history: Sequence[Operation]) -> list[Anomaly]:
        return check_undisturbed(history, ())


def _numbers(rows: Rows) -> tuple[int, ...]:
    return tuple(int(str(row[0])) for row in rows)
