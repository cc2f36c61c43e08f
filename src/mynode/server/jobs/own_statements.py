"""Runs SQL on behalf of the node itself, in a session like that of any client."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing
from random import Random
from typing import Final

from mynode.actors.ports import SessionPort
from mynode.base.errors import MyNodeError, ShuttingDownError
from mynode.base.ids import SessionId, Version
from mynode.base.limits import DEFAULT_STATEMENT_TIMEOUT_S
from mynode.base.own_settings import OWN_SETTINGS, WITHOUT_ROLE
from mynode.relation.database_names import FIRST_NAME
from mynode.relation.roles import SUPERUSER
from mynode.session.api import Completion, ErrorInfo, Row, StatementRequest, TransactionStatus
from mynode.session.settings import DATABASE, Settings
from mynode.session.state import SessionState
from mynode.sql.builtins.formatting import quote_literal
from mynode.values.types import MAX_INTEGER

_SETTINGS: Final = {**OWN_SETTINGS, **WITHOUT_ROLE, "temp_file_limit": "-1"}


class LocalSession:
    """A session without a network, which has the rights and limits of its user. Opening it raises `MyNodeError`.

    Attributes:
        id: with `sequence`, the number of its last statement, it names that statement in the outcome table.
        floor: the newest version that it has seen.
    """

    def __init__(self, front: SessionPort, session_id: SessionId, user: str, settings: Mapping[str, str]) -> None:
        self.id, self.sequence, self.floor = session_id, 0, 0
        self._state = SessionState(Settings(settings)).encoded()
        self.connection = front.connect(user)
        self.is_in_transaction = False

    async def run(self, sql: str, parameters: Row = (), *, timeout_ms: int = MAX_INTEGER) -> Completion:
        """Run a statement once, and drop its rows. Raises its error; then the session must be closed."""
        return await self._answer(self._request(sql, parameters, timeout_ms))

    async def query(self, sql: str, parameters: Row = ()) -> list[Row]:
        """Like `run`, but returns the rows."""
        rows: list[Row] = []
        await self._answer(self._request(sql, parameters, MAX_INTEGER), rows)
        return rows

    async def fence(self, sequence: int, floor: Version) -> None:
        """Give this statement of a lost session with the same id an outcome: its own, or else the error 40001.

        It works like the retry of a COMMIT, and raises the errors of one. `floor` is older than the statement.
        """
        request = StatementRequest(self.id, sequence, "COMMIT", (), MAX_INTEGER, True, floor, transaction=sequence)
        await self._answer(request)

    def _request(self, sql: str, parameters: Row, timeout_ms: int) -> StatementRequest:
        self.sequence += 1
        state = self._state if self.sequence == 1 else None
        return StatementRequest(self.id, self.sequence, sql, parameters, timeout_ms, False, self.floor, state)

    async def _answer(self, request: StatementRequest, rows: list[Row] | None = None) -> Completion:
        self.connection.submit([request])
        while replies := await self.connection.replies():
            for reply in (each for each in replies if each.sequence == request.sequence):
                if reply.error is not None:
                    raise reply.error.to_error()
                if rows is not None:
                    rows += reply.rows
                if reply.completion is not None:
                    self.floor = max(self.floor, reply.version)
                    self.is_in_transaction = reply.transaction is TransactionStatus.OPEN
                    return reply.completion
        raise ShuttingDownError.of_node()

    def close(self) -> None:
        """End the session, its statement and its transaction."""
        self.connection.close()


class OwnSession(LocalSession):
    """A session of the superuser, which no limit and no stored default stops."""

    def __init__(self, front: SessionPort, random: Random, database: str, settings: Mapping[str, str]) -> None:
        super().__init__(front, random.randbytes(16), SUPERUSER, {DATABASE: database, **_SETTINGS, **settings})
        self.connection.client.is_own = True


async def run_own_statement(
    front: SessionPort,
    random: Random,
    database: str,
    sql: str,
    settings: Mapping[str, str],
    *,
    timeout_s: int = DEFAULT_STATEMENT_TIMEOUT_S,
) -> ErrorInfo | None:
    """Run a statement in a session of its own. Returns its error, if it fails."""
    try:
        with closing(OwnSession(front, random, database, settings)) as session:
            await session.run(sql, timeout_ms=1000 * timeout_s)
    except MyNodeError as error:
        return ErrorInfo.of(error)
    return None


async def alter_system(front: SessionPort, random: Random, name: str, value: str) -> None:
    """Store a setting of the cluster. Raises `MyNodeError`."""
    with closing(OwnSession(front, random, FIRST_NAME, {})) as session:
        await session.run(f"ALTER SYSTEM SET {name} = {quote_literal(value)}")
