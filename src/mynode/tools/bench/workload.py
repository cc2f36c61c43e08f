"""The base class of workloads, and two simple ones: look-ups and inserts. `tools.bench.main` lists all workloads."""

from __future__ import annotations

import string
from abc import ABC, abstractmethod
from random import Random
from typing import ClassVar

from mynode.base.errors import MyNodeError
from mynode.base.own_settings import EQUALS
from mynode.base.sql_errors import UniqueViolationError
from mynode.client.client import Client
from mynode.client.session import Session
from mynode.session.api import Row

_VALUE_CHARACTERS = 64
_ROWS_PER_INSERT = 250


class VerificationError(MyNodeError):
    """The data does not match the acknowledged items."""

    sqlstate = "XX001"


class Workload(ABC):
    """A workload with its own table.

    Class attributes:
        name: as in `mynode bench NAME`.
        default_rows: the number of rows without the option --rows; None if the table begins empty.

    Args:
        rows: the number of rows.
    """

    name: ClassVar[str]
    default_rows: ClassVar[int | None]

    def __init__(self, random: Random, rows: int) -> None:
        self.random = random
        self.rows = rows

    @abstractmethod
    async def prepare(self, client: Client) -> None:
        """Create the table and its rows, replacing those of an earlier run."""

    @abstractmethod
    def next_item(self) -> int:
        """Choose the next item: a number for `run`."""

    @abstractmethod
    async def run(self, session: Session, item: int, *, is_retry: bool) -> int:
        """Run one item and return the client's number of attempts. `is_retry`: it may have been executed already."""

    @abstractmethod
    async def verify(self, client: Client) -> str:
        """Check the whole table and describe the result in a sentence. Raises `VerificationError`."""


class ReadWorkload(Workload):
    """Look-ups of random rows by primary key."""

    name = "read"
    default_rows = 1_000
    _SELECT = f"SELECT value FROM bench_read WHERE id {EQUALS} ?"

    async def prepare(self, client: Client) -> None:
        self._values = [random_text(self.random) for _ in range(self.rows)]
        await make_table(client, "bench_read", "pg_catalog.text")
        rows = list(enumerate(self._values, start=1))
        for first in range(0, self.rows, _ROWS_PER_INSERT):
            batch = rows[first : first + _ROWS_PER_INSERT]
            await client.execute(
                f"INSERT INTO bench_read (id, value) VALUES {', '.join(['(?, ?)'] * len(batch))}",
                [value for row in batch for value in row],
            )

    def next_item(self) -> int:
        return int(self.random.random() * self.rows) + 1

    async def run(self, session: Session, item: int, *, is_retry: bool) -> int:
        result = await session.execute(self._SELECT, (item,))
        if result.rows != [(self._values[item - 1],)]:
            raise VerificationError(f"bench_read returned {result.rows!r} for id {item}")
        return result.attempts

    async def verify(self, client: Client) -> str:
        rows = await all_rows(client, "bench_read")
        if rows != list(enumerate(self._values, start=1)):
            raise VerificationError(f"bench_read has {len(rows)} rows, which are not the {self.rows} that were written")
        return f"{len(rows)} rows, each as it was written"


class WriteWorkload(Workload):
    """Inserts of single rows with ascending ids into an empty table."""

    name = "write"
    default_rows = None
    _VALUES = 1_024
    _INSERT = "INSERT INTO bench_write (id, value) VALUES (?, ?)"

    async def prepare(self, client: Client) -> None:
        self._values = [random_text(self.random) for _ in range(self._VALUES)]
        self._acknowledged = bytearray()  # by id - 1: 0 tried, 1 acknowledged
        await make_table(client, "bench_write", "pg_catalog.text")

    def next_item(self) -> int:
        self._acknowledged.append(0)
        return len(self._acknowledged)

    async def run(self, session: Session, item: int, *, is_retry: bool) -> int:
        try:
            attempts = (await session.execute(self._INSERT, (item, self._value(item)))).attempts
        except UniqueViolationError:
            if not is_retry:
                raise
            attempts = 1
        self._acknowledged[item - 1] = 1
        return attempts

    def _value(self, item: int) -> str:
        return self._values[item % self._VALUES]

    async def verify(self, client: Client) -> str:
        rows = await all_rows(client, "bench_write")
        present = {row[0]: row[1] for row in rows}
        if len(present) < len(rows):
            raise VerificationError(f"bench_write has {len(rows) - len(present)} ids twice")
        lost = [item for item, kept in enumerate(self._acknowledged, start=1) if kept and item not in present]
        if lost:
            raise VerificationError(f"bench_write lost {len(lost)} acknowledged rows, the first with id {lost[0]}")
        for item, value in present.items():
            if not (isinstance(item, int) and 1 <= item <= len(self._acknowledged) and value == self._value(item)):
                raise VerificationError(f"bench_write has a row that nobody wrote, with id {item!r}")
        return f"{len(rows)} rows, every acknowledged one exactly once"


def random_text(random: Random) -> str:
    """A random text of 64 letters and digits."""
    return "".join(random.choices(string.ascii_letters + string.digits, k=_VALUE_CHARACTERS))


async def make_table(client: Client, table: str, value_type: str) -> None:
    """Replace a table by an empty one: (id INTEGER PRIMARY KEY, value of this type)."""
    await client.execute(f"DROP TABLE IF EXISTS {table}")
    await client.execute(f"CREATE TABLE {table} (id INTEGER PRIMARY KEY, value {value_type} NOT NULL)")


async def all_rows(client: Client, table: str) -> list[Row]:
    """All rows, in the order of their ids."""
    rows: list[Row] = []
    async with client.stream(f"SELECT id, value FROM {table} ORDER BY id") as batches:
        async for batch in batches:
            rows += batch
    return rows
