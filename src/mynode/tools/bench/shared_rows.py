"""Workloads whose workers change the same rows, to measure the cost of contention and check that no change is lost."""

from __future__ import annotations

from mynode.base.errors import MyNodeError
from mynode.base.own_settings import EQUALS
from mynode.base.sql_errors import SerializationFailureError
from mynode.client.client import Client
from mynode.client.session import Session
from mynode.tools.bench.workload import VerificationError, Workload, make_table

_BALANCE = 1_000


class IncrementWorkload(Workload):
    """Each worker repeatedly adds 1 to one row. If there are fewer rows than workers, they share rows."""

    name = "increment"
    default_rows = 1
    _UPDATE = f"UPDATE bench_increment SET value = value OPERATOR(pg_catalog.+) 1 WHERE id {EQUALS} ?"

    async def prepare(self, client: Client) -> None:
        self._row_of: dict[Session, int] = {}
        self._tried = 0
        self._acknowledged = 0
        self._uncertain = 0
        await _fill(client, "bench_increment", self.rows, 0)

    def next_item(self) -> int:
        self._tried += 1
        return self._tried

    async def run(self, session: Session, item: int, *, is_retry: bool) -> int:
        row = self._row_of.setdefault(session, len(self._row_of) % self.rows)
        try:
            result = await session.execute(self._UPDATE, (row,))
        except MyNodeError:
            self._uncertain += 1
            raise
        self._acknowledged += 1
        return result.attempts

    async def verify(self, client: Client) -> str:
        added = await _total(client, "bench_increment")
        if added < self._acknowledged:
            raise VerificationError(f"bench_increment lost {self._acknowledged - added} acknowledged increments")
        if added > self._acknowledged + self._uncertain:
            raise VerificationError(f"bench_increment has {added - self._acknowledged} increments too many")
        return f"{added:,} increments in {self.rows} rows, every acknowledged one exactly once"


class TransferWorkload(Workload):
    """Each item moves money between two accounts in a transaction, and repeats that after a serialization failure."""

    name = "transfer"
    default_rows = 100
    _SELECT = f"SELECT value FROM bench_transfer WHERE id {EQUALS} ?"
    _UPDATE = f"UPDATE bench_transfer SET value = ? WHERE id {EQUALS} ?"

    async def prepare(self, client: Client) -> None:
        self._committed = 0
        self._aborted = 0
        await _fill(client, "bench_transfer", self.rows, _BALANCE)

    def next_item(self) -> int:
        return 0

    async def run(self, session: Session, item: int, *, is_retry: bool) -> int:
        giver = self.random.randrange(self.rows)
        taker = (giver + self.random.randrange(1, self.rows)) % self.rows if self.rows > 1 else giver
        attempts = 1
        while True:
            try:
                await self._transfer(session, giver, taker)
            except SerializationFailureError:
                self._aborted += 1
                attempts += 1
            else:
                self._committed += 1
                return attempts

    async def _transfer(self, session: Session, giver: int, taker: int) -> None:
        async with session.transaction():
            for account, change in ((giver, -1), (taker, 1)):
                balance = (await session.execute(self._SELECT, (account,))).rows[0][0]
                if not isinstance(balance, int):
                    raise VerificationError(f"account {account} has the balance {balance!r}")
                await session.execute(self._UPDATE, (balance + change, account))

    async def verify(self, client: Client) -> str:
        total = await _total(client, "bench_transfer")
        if total != self.rows * _BALANCE:
            raise VerificationError(f"the total of all accounts is {total}, not {self.rows * _BALANCE}")
        begun = self._committed + self._aborted
        aborted = 100 * self._aborted / begun if begun else 0.0
        return f"the total of {self.rows} accounts is right; {aborted:.1f} % of {begun:,} transactions were aborted"


async def _fill(client: Client, table: str, rows: int, value: int) -> None:
    """Create the table with ids starting at 0, each with this value."""
    await make_table(client, table, "INTEGER")
    per_insert = 1_000
    for first in range(0, rows, per_insert):
        values = ", ".join(f"({row}, {value})" for row in range(first, min(first + per_insert, rows)))
        await client.execute(f"INSERT INTO {table} (id, value) VALUES {values}")


async def _total(client: Client, table: str) -> int:
    """The sum of all values, read in one statement."""
    total = (await client.execute(f"SELECT pg_catalog.sum(value) FROM {table}")).rows[0][0]
    if not isinstance(total, int):
        raise VerificationError(f"{table} has the sum {total!r}")
    return total
