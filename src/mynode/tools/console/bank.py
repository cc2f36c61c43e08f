"""The bank: a load for the cluster, and a check that nothing is lost.

A few clients move money between ten accounts. Each transfer is a transaction. Another client adds up all accounts again
and again. The total must be 10,000 at any moment, whatever happens to the nodes.

Invariants:
- The bank changes only a table that it has created. A comment marks that table, and each transaction checks the mark.
- An error that can pass makes the bank wait. Any other error stops the bank, and nothing else.
- The bank is `running` only while both transfers and checks succeed.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from random import Random
from typing import Final

import trio

from mynode.base.errors import MyNodeError, OutcomeUnknownError, QueryCanceledError
from mynode.base.log import Log
from mynode.base.own_settings import OWN_SETTINGS
from mynode.base.sql_errors import SerializationFailureError
from mynode.client.client import Client
from mynode.client.session import Session
from mynode.tools.bench.workload import VerificationError

log = Log(__name__)

TABLE: Final = "public.console_bank"
ACCOUNTS: Final = 10
BALANCE: Final = 1_000
CLIENTS: Final = 4
PAUSE_S: Final = 0.05
"""How long a client waits after each transfer, so that the cluster has time for other things."""
CHECK_INTERVAL_S: Final = 0.5
STALLED_S: Final = 2
"""The bank is `waiting` once it has had no transfer or no check for this long."""
TIMEOUT_S: Final = 5

_MARK: Final = "The accounts of the bank in the console, which replaces this table whenever it starts."
_IS_MARKED: Final = f"obj_description(to_regclass('{TABLE}'), 'pg_class') = '{_MARK}'"
_PASSING: Final = (SerializationFailureError, OutcomeUnknownError, QueryCanceledError)


class Bank:
    """Runs the load in `nursery`, between `open` and `close`."""

    def __init__(self, client: Client, nursery: trio.Nursery) -> None:
        self._client = client
        self._nursery = nursery
        self._random = Random()
        self._scope = trio.CancelScope()
        self._scope.cancel()
        self._transfers = self._checks = 0
        self._transferred_s = self._checked_s = 0.0
        self._problem: str | None = None

    def report(self) -> dict[str, object]:
        """The counts, and the `state`: starting, running, waiting, closed, or broken by a `problem`."""
        if self._scope.cancel_called:
            state = "closed" if self._problem is None else "broken"
        elif trio.current_time() - min(self._transferred_s, self._checked_s) > STALLED_S:
            state = "waiting"
        else:
            state = "running" if self._transfers and self._checks else "starting"
        return {"state": state, "transfers": self._transfers, "checks": self._checks, "problem": self._problem}

    def open(self) -> None:
        """Start the load, with new accounts. Does nothing if it runs already."""
        if self._scope.cancel_called:
            self._scope, self._problem = trio.CancelScope(), None
            self._transfers = self._checks = 0
            self._transferred_s = self._checked_s = trio.current_time()
            self._nursery.start_soon(self._run, self._scope)

    def close(self) -> None:
        """Stop the load."""
        self._scope.cancel()

    async def _run(self, scope: trio.CancelScope) -> None:
        with scope:
            while True:
                if await self._commits(_create_accounts):
                    break
                await trio.sleep(CHECK_INTERVAL_S)
            async with trio.open_nursery() as nursery:
                for _ in range(CLIENTS):
                    nursery.start_soon(self._keep_transferring)
                nursery.start_soon(self._keep_checking)

    async def _keep_transferring(self) -> None:
        while True:
            if await self._commits(self._transfer):
                self._transfers, self._transferred_s = self._transfers + 1, trio.current_time()
            await trio.sleep(PAUSE_S)

    async def _keep_checking(self) -> None:
        while True:
            if await self._commits(_check):
                self._checks, self._checked_s = self._checks + 1, trio.current_time()
            await trio.sleep(CHECK_INTERVAL_S)

    async def _commits(self, work: Callable[[Session], Awaitable[None]]) -> bool:
        """Run a transaction, and return whether it has committed. An error that will not pass stops the bank."""
        scope = self._scope
        try:
            async with self._client.transaction(timeout=TIMEOUT_S) as session:
                await session.execute("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")  # whatever the default is
                await session.execute(f"SET LOCAL search_path = {OWN_SETTINGS['search_path']}")
                await work(session)
        except MyNodeError as error:
            if type(error).retryable or isinstance(error, _PASSING):  # No instance is retryable in a transaction.
                return False
            problem = error.message
        except Exception as error:
            log.exception("the bank has failed")
            problem = f"internal error: {error!r}"
        else:
            return True
        if not scope.cancel_called:
            self._problem = problem
            scope.cancel()
        return False

    async def _transfer(self, session: Session) -> None:
        """It reads each balance before it writes the new one, so that a lost update would show in the total."""
        for account, change in zip(self._random.sample(range(ACCOUNTS), 2), (-1, 1), strict=True):
            match (await session.execute(f"SELECT {_IS_MARKED}, balance FROM {TABLE} WHERE id = ?", (account,))).rows:
                case [(True, int(balance))]:
                    await session.execute(f"UPDATE {TABLE} SET balance = ? WHERE id = ?", (balance + change, account))
                case []:
                    raise VerificationError(f"account {account} is missing in {TABLE}")
                case [(True, _), *_]:
                    raise VerificationError(f"account {account} in {TABLE} does not have one balance")
                case _:
                    raise _foreign_table()


async def _create_accounts(session: Session) -> None:
    ((exists, is_marked),) = (await session.execute(f"SELECT to_regclass('{TABLE}') IS NOT NULL, {_IS_MARKED}")).rows
    if exists and not is_marked:
        raise _foreign_table()
    await session.execute(f"DROP TABLE IF EXISTS {TABLE}")
    await session.execute(f"CREATE TABLE {TABLE} (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)")
    await session.execute(f"COMMENT ON TABLE {TABLE} IS '{_MARK}'")
    await session.execute(f"INSERT INTO {TABLE} SELECT id, {BALANCE} FROM generate_series(0, {ACCOUNTS - 1}) AS id")


async def _check(session: Session) -> None:
    ((is_marked, total),) = (await session.execute(f"SELECT {_IS_MARKED}, sum(balance) FROM {TABLE}")).rows
    if not is_marked:
        raise _foreign_table()
    if total != ACCOUNTS * BALANCE:
        raise VerificationError(f"the total of {TABLE} is {total or 0!s}, not {ACCOUNTS * BALANCE}")


def _foreign_table() -> VerificationError:
    return VerificationError(f"it has not created the table {TABLE}, and needs that name")
