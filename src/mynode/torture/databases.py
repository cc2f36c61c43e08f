"""How clients reach the database: MyNode's own client here, and PostgreSQL's protocol in `postgres`.

Both tell apart what certainly did not happen (`NotDone`) from what may have happened (`Unknown`). The checkers hold
them to it. An error that no fault explains is a `Surprise`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, contextmanager
from typing import Final, TypeAlias

from mynode.base.errors import MyNodeError, OutcomeUnknownError, ProtocolViolationError
from mynode.client.client import Client
from mynode.client.session import Session

Rows: TypeAlias = Sequence[Sequence[object]]
Call: TypeAlias = tuple[str, Sequence[int | str]]
"""A statement and its parameters."""
Execute: TypeAlias = Callable[..., Awaitable[Rows]]
"""Takes a statement with `$1`, …, and its parameters."""

_EXPECTED: Final = ("08", "40", "53", "57")
"""The classes of SQLSTATEs that faults and conflicts may cause: connections, rollbacks, full disks, operators."""


class NotDone(Exception):
    """The operation certainly did not happen."""


class Unknown(Exception):
    """The operation may have happened."""


class Surprise(NotDone):
    """The operation did not happen, for a reason that no fault explains."""


class Database(ABC):
    """A client with a time limit for each statement. Its methods raise `NotDone` and `Unknown`."""

    name: str

    @abstractmethod
    async def execute(self, sql: str, *parameters: int | str) -> Rows:
        """Run a statement in a transaction of its own."""

    @abstractmethod
    def transaction(self) -> AbstractAsyncContextManager[Execute]:
        """Run the block in a transaction."""

    async def execute_all(self, calls: Sequence[Call]) -> list[Rows]:
        """Run statements in one transaction."""
        if len(calls) == 1:
            return [await self.execute(sql, *parameters) for sql, parameters in calls]
        async with self.transaction() as execute:
            return [await execute(sql, *parameters) for sql, parameters in calls]


def not_done(sqlstate: str, text: str) -> NotDone:
    """The exception for an error of the database."""
    is_expected = sqlstate.startswith(_EXPECTED) and sqlstate != ProtocolViolationError.sqlstate
    return (NotDone if is_expected else Surprise)(f"{sqlstate} {text}")


class OwnDatabase(Database):
    """MyNode's client, which repeats statements on other nodes until time runs out."""

    def __init__(self, client: Client, timeout_s: float) -> None:
        self._client = client
        self._timeout_s = timeout_s
        self.name = f"gRPC, {timeout_s:g} s"

    async def execute(self, sql: str, *parameters: int | str) -> Rows:
        """See `Database`."""
        with self._translated():
            return (await self._client.execute(sql, parameters, timeout=self._timeout_s)).rows

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[Execute]:
        """See `Database`."""
        with self._translated():
            async with self._client.transaction(timeout=self._timeout_s) as session:
                yield self._execute_in(session)

    @staticmethod
    def _execute_in(session: Session) -> Execute:
        async def execute(sql: str, *parameters: int | str) -> Rows:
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
