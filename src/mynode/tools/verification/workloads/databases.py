"""How clients reach the database: MyNode's own client here, and PostgreSQL's protocol in `postgres`.

Both tell apart what certainly did not happen (`NotDone`) from what may have happened (`Unknown`). The checkers hold
them to it. An error that no fault explains is a `Surprise`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager, contextmanager
from typing import Final, TypeAlias

import trio

from mynode.base.disk.memory import NO_POWER
from mynode.base.errors import MyNodeError, OutcomeUnknownError, ProtocolViolationError
from mynode.client.client import Client
from mynode.client.session import Session
from mynode.tools.verification.checkers.history import Level

Rows: TypeAlias = Sequence[Sequence[object]]
Call: TypeAlias = tuple[str, Sequence[int | str]]
"""A statement and its parameters."""
Execute: TypeAlias = Callable[..., Awaitable[Rows]]
"""Takes a statement with `$1`, …, and its parameters."""

_EXPECTED: Final = ("08", "40", "53", "55L01", "55P03", "57")
"""The SQLSTATEs that faults and conflicts may cause: connections, rollbacks, full disks, locks, operators."""


class NotDone(Exception):
    """The operation certainly did not happen. `sqlstate` is empty if the database did not answer."""

    def __init__(self, text: str, sqlstate: str = "") -> None:
        super().__init__(text)
        self.sqlstate = sqlstate


class Unknown(Exception):
    """The operation may have happened."""


class Surprise(NotDone):
    """The operation did not happen, for a reason that no fault explains."""


class Database(ABC):
    """A client with a time limit for each statement. Its methods raise `NotDone` and `Unknown`.

    Attributes:
        level: the default level of its sessions.
        notifications: the payloads that have arrived in `session`, up to the end of its last statement.
    """

    name: str
    level: Level
    notifications: list[str]

    @abstractmethod
    async def execute(self, sql: str, *parameters: int | str) -> Rows:
        """Run a statement in a transaction of its own."""

    @abstractmethod
    def transaction(self) -> AbstractAsyncContextManager[Execute]:
        """Run the block in a transaction."""

    @abstractmethod
    def session(self) -> AbstractAsyncContextManager[Execute]:
        """Run the block's statements in one session, each in a transaction of its own. Then end the session."""

    @abstractmethod
    async def aclose(self) -> None:
        """End the open session, if there is one."""

    async def execute_all(self, calls: Sequence[Call]) -> list[Rows]:
        """Run statements in one transaction."""
        if len(calls) == 1:
            return [await self.execute(sql, *parameters) for sql, parameters in calls]
        async with self.transaction() as execute:
            return [await execute(sql, *parameters) for sql, parameters in calls]


def not_done(sqlstate: str, text: str) -> NotDone:
    """The exception for an error of the database."""
    is_expected = sqlstate.startswith(_EXPECTED) and sqlstate != ProtocolViolationError.sqlstate
    is_expected |= NO_POWER in text  # A simulated node outlives its disk if a temporary file is the first to fail.
    return (NotDone if is_expected else Surprise)(f"{sqlstate} {text}", sqlstate)


class OwnDatabase(Database):
    """MyNode's client, which repeats statements on other nodes until time runs out.

    At SERIALIZABLE it uses the client's pool, so many tasks may share it. At other levels it keeps one session.
    """

    def __init__(self, client: Client, timeout_s: float, level: Level = Level.SERIALIZABLE) -> None:
        self._client = client
        self._timeout_s = timeout_s
        self._session: Session | None = None
        self.notifications = []
        self.level = level
        self.name = f"gRPC, {level.value}, {timeout_s:g} s"

    async def execute(self, sql: str, *parameters: int | str) -> Rows:
        """See `Database`."""
        with self._translated():
            runner = self._client if self.level is Level.SERIALIZABLE else await self._own_session()
            return (await runner.execute(sql, parameters, timeout=self._timeout_s)).rows

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[Execute]:
        """See `Database`."""
        with self._translated():
            if self.level is Level.SERIALIZABLE:
                block = self._client.transaction(timeout=self._timeout_s)
            else:
                block = (await self._own_session()).transaction()
            async with block as session:
                yield self._execute_in(session)

    @asynccontextmanager
    async def session(self) -> AsyncIterator[Execute]:
        """See `Database`."""

        async def execute(sql: str, *parameters: int | str) -> Rows:
            with self._translated():
                rows = (await session.execute(sql, parameters)).rows
                while arrived := session.take_notifications():
                    self.notifications += [each.payload for each in arrived]
            return rows

        async with aclosing(self):
            with self._translated():
                session = await self._own_session()
            yield execute

    async def aclose(self) -> None:
        """See `Database`."""
        session, self._session = self._session, None
        if session is not None:
            session.close()
        await trio.lowlevel.cancel_shielded_checkpoint()

    async def _own_session(self) -> Session:
        session = self._session = self._session or self._client.session()
        session.timeout = self._timeout_s
        if not session.has_state:
            await session.execute(f"SET default_transaction_isolation = '{self.level.value}'")
        return session

    def _execute_in(self, session: Session) -> Execute:
        async def execute(sql: str, *parameters: int | str) -> Rows:
            with self._translated():
                return (await session.execute(sql, parameters)).rows

        return execute

    @staticmethod
    @contextmanager
    def _translated() -> Iterator[None]:
        try:
            yield
        except OutcomeUnknownError as error:
            raise Unknown(error.message) from error
        except MyNodeError as error:
            raise not_done(error.sqlstate, error.message) from error
