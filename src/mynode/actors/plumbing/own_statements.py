"""Runs SQL on behalf of the node itself, in a session like that of any client."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing
from random import Random

from mynode.actors.plumbing.ports import SessionPort
from mynode.base.errors import MyNodeError
from mynode.base.limits import DEFAULT_STATEMENT_TIMEOUT_S
from mynode.relation.roles import SUPERUSER
from mynode.session.api import ErrorInfo, StatementRequest
from mynode.session.settings import DATABASE, WITHOUT_LIMITS, Settings
from mynode.session.state import SessionState


async def run_own_statement(
    front: SessionPort,
    random: Random,
    database: str,
    sql: str,
    settings: Mapping[str, str],
    *,
    timeout_s: int = DEFAULT_STATEMENT_TIMEOUT_S,
) -> ErrorInfo | None:
    """Run a statement that returns no rows, as the superuser. Returns its error, if it fails."""
    request = StatementRequest(
        random.randbytes(16),
        1,
        sql,
        (),
        1000 * timeout_s,
        is_retry=False,
        floor=0,
        state=SessionState(Settings({DATABASE: database, **WITHOUT_LIMITS, **settings})).encoded(),
    )
    try:
        with closing(front.connect(SUPERUSER)) as connection:
            connection.client.is_own = True
            connection.submit([request])
            return next((reply.error for reply in await connection.replies() if reply.error is not None), None)
    except MyNodeError as error:
        return ErrorInfo.of(error)
