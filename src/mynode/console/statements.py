"""The SQL box of a page: runs statements in a session that traces them."""

from __future__ import annotations

from dataclasses import asdict
from typing import Final

import trio

from mynode.base.errors import ConfigError, MyNodeError
from mynode.client.client import Client
from mynode.client.result import Result
from mynode.client.session import Session
from mynode.session.tracing import EXPLANATIONS, Point
from mynode.shell.printer import error_text
from mynode.shell.shell import is_traced
from mynode.shell.values import value_text
from mynode.sql.syntax.tokens import split_statements

MAX_ROWS: Final = 200
"""How many rows of a result the page gets."""


class SqlBox:
    """One page's session. It stays on one node if the page asks for that."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._node: str | None = None
        self._session: Session | None = None

    def close(self) -> None:
        """End the session."""
        if self._session is not None:
            self._session.close()
            self._session = None

    async def run(self, text: str, node: str | None) -> list[dict[str, object]]:
        """Run statements up to the first that fails. `node` is the address of the node to use; None for any.

        Returns an object for each statement: what `_shown` returns, or an `error`.
        """
        answers: list[dict[str, object]] = []
        try:
            session = await self._session_at(node)
            for sql in split_statements(text):
                answers.append({"sql": sql})
                answers[-1] |= await self._run(session, sql)
        except MyNodeError as error:
            answers = answers or [{"sql": text}]
            answers[-1]["error"] = error_text(error, str(answers[-1]["sql"]))
        return answers

    async def _session_at(self, node: str | None) -> Session:
        if self._session is None or node != self._node:
            if node is not None and node not in self._client.addresses:
                raise ConfigError(f"the console was not started with the address {node}")
            self.close()
            self._node = node
            index = None if node is None else self._client.addresses.index(node)
            self._session = self._client.session(node=index)
            try:
                await self._session.execute("SET tracing = on")
            except MyNodeError:
                self.close()
                raise
        return self._session

    async def _run(self, session: Session, sql: str) -> dict[str, object]:
        began = trio.current_time()
        result = await session.execute(sql)
        shown = _shown(result) | {"ms": 1_000 * (trio.current_time() - began)}
        if is_traced(result.tag):
            shown["trace"] = [_step(*row) for row in (await session.execute("SHOW TRACE")).rows]
        return shown


def _shown(result: Result) -> dict[str, object]:
    return {
        "tag": result.tag,
        "columns": [asdict(column) for column in result.columns],
        "rows": [[None if value is None else value_text(value) for value in row] for row in result.rows[:MAX_ROWS]],
        "count": len(result.rows),
        "notices": [notice.message for notice in result.notices],
    }


def _step(ms: object, node: object, step: object, _: object) -> dict[str, object]:
    """A row of SHOW TRACE, with the chapter and the function that explain it."""
    return {"ms": ms, "node": node, "step": step} | asdict(EXPLANATIONS[Point[str(step).upper()]])
