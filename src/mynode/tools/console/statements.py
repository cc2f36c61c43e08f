"""The SQL box of a page: one session, which runs one script at a time and traces its statements.

The box ends with the page's connection. The page remembers what the box last told it, and hands that to its next box.

Invariants:
- A statement never runs outside a transaction that the page takes for open. The node cannot change during a
  transaction, and a box that resumes one refuses everything until ROLLBACK.
- The session's settings and prepared statements last from node to node, and from box to box.
- A statement that can commit is sent only after a majority has just answered. Otherwise a leader that has lost its
  majority would put it into its log, and commit it whenever the others return.
- A statement has no time limit while a majority answers its node. It is cancelled when none does.
- Each statement gets one answer. If it may have taken effect despite its error, the answer says so.
"""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Sequence
from typing import Final

import trio
from trio_util import move_on_when

from mynode.base.errors import (
    ConfigError,
    ConnectionFailedError,
    MyNodeError,
    NoQuorumError,
    OutcomeUnknownError,
    QueryCanceledError,
    ShuttingDownError,
)
from mynode.base.sql_errors import InFailedTransactionError
from mynode.client.client import Client
from mynode.client.result import Result
from mynode.client.session import Session
from mynode.client.statement_kind import StatementKind, chains, kind_of
from mynode.session.api import TransactionStatus
from mynode.session.settings import DATABASE, TRACING, Settings
from mynode.session.state import SessionState, decode_state
from mynode.sql.syntax.tokens import split_statements
from mynode.tools.console.answers import shortened, shown_error, shown_result, shown_step
from mynode.tools.console.events import Emit
from mynode.tools.shell.shell import CANCEL_TIMEOUT_S, is_traced

MAJORITY_TIMEOUT_S: Final = 5
"""How long a statement waits for a majority before it is refused. An election takes one or two seconds."""
RUNNING_TIMEOUT_S: Final = 10
"""How long a running statement may be without a majority. It is longer, because the statement may keep the nodes busy.
"""
PROBE_INTERVAL_S: Final = 1
_PROBE: Final = "SELECT pg_catalog.count(*) FROM pg_catalog.pg_database AS for_console"
"""A majority must confirm the leader for every query. For the alias, see `tools.console.overview`."""
_NO_MAJORITY: Final = (NoQuorumError, ConnectionFailedError, ShuttingDownError, OutcomeUnknownError, QueryCanceledError)


class SqlBox:
    """Call `close` at the end.

    Args:
        database: where a new session begins.
        emit: sends the events `answer` and `box` to the page.
    """

    def __init__(self, client: Client, database: str, emit: Emit) -> None:
        self._client = client
        self._emit = emit
        self._first_state = SessionState(Settings({DATABASE: database, TRACING: "on"})).encoded()
        self._node: str | None = None
        self._session = self._open_session(None, self._first_state)
        self._is_lost = False
        """The page had a transaction in an earlier box, and has not ended it yet."""
        self._is_busy = False
        self._cancelled = trio.Event()

    def close(self) -> None:
        """End the session, and roll its transaction back."""
        self._session.close()

    async def resume(self, state: bytes | None, *, in_transaction: bool) -> None:
        """Go on where the page's last box has ended; with no `state`, begin a new session."""
        self._check_idle()
        encoded = self._first_state if state is None else state
        try:
            decode_state(encoded)
        except MyNodeError:  # Another version of MyNode has made it.
            await self._emit("trouble", "The settings of this page's last session could not be restored.")
            encoded = self._first_state
        self.close()
        self._session, self._is_lost = self._open_session(self._node, encoded), in_transaction
        await self._tell_state()

    def start(self, text: str, node: str | None, nursery: trio.Nursery) -> None:
        """Run statements up to the first that fails. `node` is the address of the node to use; None for any."""
        self._check_idle()
        self._is_busy, self._cancelled = True, trio.Event()
        nursery.start_soon(self._run_script, text, node)

    def cancel(self) -> None:
        """Cancel the running script, if there is one."""
        self._cancelled.set()

    def _check_idle(self) -> None:
        if self._is_busy:
            raise ConfigError("another statement is still running", hint="Wait for it, or cancel it.")

    # --- the session --------------------------------------------------------------------------------------------------

    @property
    def _status(self) -> TransactionStatus:
        return TransactionStatus.FAILED if self._is_lost else self._session.transaction_status

    @property
    def _settings(self) -> Settings:
        return decode_state(self._session.state).settings

    def _open_session(self, node: str | None, state: bytes) -> Session:
        session = self._client.session(node=None if node is None else self._client.addresses.index(node))
        session.state, session.shorten = state, shortened
        return session

    def _move_to(self, node: str | None) -> None:
        if node == self._node:
            return
        if node is not None and node not in self._client.addresses:
            raise ConfigError(f"the console was not started with the address {node}")
        if self._session.transaction_status is not TransactionStatus.IDLE:
            raise ConfigError("a transaction cannot move to another node", hint="Run COMMIT or ROLLBACK first.")
        moved = self._open_session(node, self._session.state)
        self.close()
        self._session, self._node = moved, node

    async def _tell_state(self) -> None:
        state = self._session.state
        await self._emit(
            "box",
            {
                "busy": self._is_busy,
                "transaction": self._status.name.lower(),
                "database": self._settings.get(DATABASE),
                "state": None if state == self._first_state else b64encode(state).decode(),
            },
        )

    # --- statements ---------------------------------------------------------------------------------------------------

    async def _run_script(self, text: str, node: str | None) -> None:
        statements = split_statements(text)
        for place, sql in enumerate(statements, start=1):
            try:
                self._move_to(node)
                answer = await self._answer(sql)
            except MyNodeError as error:
                await self._emit("answer", shown_error(sql, error) | {"skipped": len(statements) - place})
                break
            await self._emit("answer", answer)
            await self._tell_state()
        self._is_busy = False
        await self._tell_state()

    async def _answer(self, sql: str) -> dict[str, object]:
        kind = kind_of(sql)
        if self._is_lost:
            return self._end_lost(sql)
        if self._status is TransactionStatus.IDLE and kind is not StatementKind.ROLLBACK:
            await self._await_majority(self._node, "The statement was not executed.")
        elif self._status is TransactionStatus.OPEN and kind is StatementKind.COMMIT:
            try:
                await self._await_majority(self._session.address, "The transaction was rolled back.")
            except MyNodeError:
                self._session.abandon()
                raise
        began = trio.current_time()
        result = await self._execute(sql)
        remarks = []
        if kind is StatementKind.COMMIT and result.tag == "ROLLBACK":
            remarks.append("Nothing was committed, because a statement of the transaction had failed.")
        answer = shown_result(sql, result, trio.current_time() - began)
        # A rollback succeeds even if its node is lost, and then nobody could be asked for a trace.
        if result.tag != "ROLLBACK" and is_traced(result.tag) and self._settings.get(TRACING) == "on":
            try:
                answer["trace"] = [shown_step(row) for row in (await self._execute("SHOW TRACE")).rows]
            except MyNodeError as error:
                remarks.append(f"The statement was executed, but its path cannot be shown: {error.message}")
        return answer | {"remarks": [*remarks, *self._notifications()]}

    def _end_lost(self, sql: str) -> dict[str, object]:
        if kind_of(sql) is not StatementKind.ROLLBACK or chains(sql):
            raise InFailedTransactionError(
                "the statement was not executed, because its transaction has ended with the page's last session",
                hint="Run ROLLBACK, then the whole transaction again.",
            )
        self._is_lost = False
        return shown_result(sql, Result((), [], "ROLLBACK", -1, 0), 0)

    def _notifications(self) -> Sequence[str]:
        try:
            taken = self._session.take_notifications()
        except ConnectionFailedError as error:
            return [error.message]
        return [f'Notification on "{each.channel}" from session {each.pid}: {each.payload}' for each in taken]

    async def _execute(self, sql: str) -> Result:
        """Run a statement until it ends, the page cancels it, or the majority is lost."""
        session = self._session
        why: MyNodeError | None = None

        async def interrupt() -> None:
            nonlocal why
            why = await self._interruption()
            if session.cancel():
                await trio.sleep(CANCEL_TIMEOUT_S)
            nursery.cancel_scope.cancel()

        if self._cancelled.is_set():
            raise _cancelled("The statement was not executed.")
        outcome: Result | MyNodeError | None = None
        async with trio.open_nursery() as nursery:
            nursery.start_soon(interrupt)
            try:
                outcome = await session.execute(sql)
            except MyNodeError as error:
                outcome = error
            nursery.cancel_scope.cancel()
        if isinstance(outcome, Result):
            return outcome
        if outcome is not None and (why is None or not isinstance(outcome, QueryCanceledError)):
            raise outcome
        if outcome is None and session.transaction_status is TransactionStatus.IDLE:
            raise OutcomeUnknownError("the node has not confirmed that the statement was cancelled", detail=str(why))
        raise why or _cancelled()

    async def _interruption(self) -> MyNodeError:
        """Wait until the running statement must be cancelled, and return the reason."""
        async with move_on_when(self._cancelled.wait):
            while True:
                await trio.sleep(PROBE_INTERVAL_S)
                node = self._session.address
                error = await self._probe(node, RUNNING_TIMEOUT_S, "The statement was cancelled.")
                if error is not None and node == self._session.address:
                    return error
        return _cancelled()

    async def _await_majority(self, node: str | None, hint: str) -> None:
        """Return once a majority has answered. Otherwise raise an error with this hint."""
        error: MyNodeError | None = None
        async with move_on_when(self._cancelled.wait):
            error = await self._probe(node, MAJORITY_TIMEOUT_S, hint)
        if self._cancelled.is_set():
            raise _cancelled(hint)
        if error is not None:
            raise error

    async def _probe(self, node: str | None, within_s: float, hint: str) -> MyNodeError | None:
        """Ask a node, or any, for a majority. Returns an error with this hint if none answers in time.

        A node that is cut off uses up the time of an attempt. So the first is short, and the client moves on after it.
        """
        node = node if node in self._client.addresses else None
        state = SessionState(Settings({DATABASE: self._settings.get(DATABASE)})).encoded()
        is_reached = False
        async with self._open_session(node, state) as session:
            for share in (0.2, 0.3, 0.5):
                try:
                    await session.execute(_PROBE, timeout=share * within_s)
                except _NO_MAJORITY as error:
                    is_reached |= not isinstance(error, ConnectionFailedError)
                    detail = error.message if error.retryable and not error.message.startswith("no quorum") else None
                    continue
                except MyNodeError:
                    pass  # It is an answer, too. If it also concerns the page's statement, that will report it.
                return None
        if not is_reached:
            problem = "no node answers" if node is None else f"the node at {node} does not answer"
            return ConnectionFailedError(problem, detail=detail, hint=hint)
        where = "" if node is None else f" through {node}"
        problem = f"no majority of the nodes has answered{where} within {within_s} s"
        return NoQuorumError(problem, detail=detail, hint=hint)


def _cancelled(hint: str | None = None) -> QueryCanceledError:
    return QueryCanceledError("canceling statement due to user request", hint=hint)
