"""The SQL session of one PostgreSQL client, with PostgreSQL's rules for transactions.

In PostgreSQL, all statements up to the next "ready for a query" are one transaction, even without BEGIN. Usually this
is a single statement, and then it runs here without a transaction block, too. If another statement follows, the session
begins an implicit transaction, which the client does not see:

| the client sends                             | the session runs                                         |
|----------------------------------------------|----------------------------------------------------------|
| `INSERT a`                                   | `INSERT a`                                               |
| `INSERT a; INSERT b`                         | BEGIN, `INSERT a`, `INSERT b`, COMMIT                    |
| `INSERT a; BEGIN; INSERT b`, later `COMMIT`  | BEGIN, `INSERT a`, `INSERT b`, `COMMIT`                  |
| `INSERT a; COMMIT; INSERT b`                 | BEGIN, `INSERT a`, `COMMIT`, `INSERT b`                  |
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from random import Random
from typing import Final, NoReturn

from mynode.actors.ports import SessionSource
from mynode.base.errors import (
    MyNodeError,
    OutcomeUnknownError,
    ProtocolViolationError,
    QueryCanceledError,
    ShuttingDownError,
)
from mynode.base.invariant import unreachable
from mynode.base.log import Log
from mynode.base.sql_errors import NoActiveTransactionError, ParameterCountError, UndefinedParameterError
from mynode.loop.driver import Driver
from mynode.server.postgres.long_work import in_turns
from mynode.session.api import (
    NO_TIMEOUT_MS,
    CancelRequest,
    ColumnInfo,
    ErrorInfo,
    Notice,
    Portal,
    Row,
    StatementReply,
    StatementRequest,
    TransactionStatus,
    TypeNames,
)
from mynode.session.settings import AUTHORIZATION, FOR_FORMATTING, NO_ROLE, REPORTED, ROLE, SETTINGS
from mynode.session.signals import Notification, Signal
from mynode.sql.syntax import ast
from mynode.sql.syntax.outline import Kind, runs_alone
from mynode.sql.syntax.parser import parse
from mynode.values.interval_texts import USUAL_STYLE, use_interval_style
from mynode.values.styles import Styles, use_styles
from mynode.values.time_zones import setting_zone, use_session_zone

log = Log(__name__)


class StatementFailed(Exception):
    """The node has answered with an error.

    Attributes:
        where: the context, such as the line of a COPY.
    """

    def __init__(self, error: ErrorInfo, where: str | None = None) -> None:
        super().__init__(error.message)
        self.error = error
        self.where = where

    def moved(self, offset: int) -> StatementFailed:
        """The same error for a statement that begins after this many characters of a longer text."""
        if not self.error.position or not offset:
            return self
        return StatementFailed(replace(self.error, position=self.error.position + offset), self.where)

    def in_protocol(self, *, is_simple: bool) -> StatementFailed:
        """The same error, with PostgreSQL's code if the number of values is wrong."""
        if self.error.sqlstate != ParameterCountError.sqlstate or self.error.context is not None:
            return self
        kind = UndefinedParameterError if is_simple else ProtocolViolationError
        return StatementFailed(replace(self.error, sqlstate=kind.sqlstate), self.where)

    def without_position(self) -> StatementFailed:
        """The same error without a position, because the client has not written this statement."""
        return StatementFailed(replace(self.error, position=None), self.where)


class PostgresSession:
    """Runs statements. `start` sends one, and `next_reply` returns its replies up to the final one.

    Other statements can be started before that. Each of them runs only if the one before it succeeds, and their replies
    come in the same order.

    Invariants: statements after number `_answered`, up to `_sequence`, have no final reply yet. `is_implicit` is true
    only in an open transaction that the client has not begun.
    """

    def __init__(self, sessions: SessionSource, user: str, random: Random, client_host: str = "") -> None:
        self._sessions, self.dispatcher, self.driver = sessions, sessions.dispatcher, Driver(sessions.dispatcher)
        self._user = user
        self.connection = sessions.connect(user)
        self._id = random.randbytes(16)
        self._sequence = 0
        self.replies, self.connection.on_news = self.connection.waiting, self.driver.wake
        self.node_status = TransactionStatus.IDLE
        """That of the transaction, implicit or not."""
        self._ending = self._described = 0
        """The last statement of our own that ends or fails a transaction. If the node refuses it, the connection ends,
        or the client's next writes would be acknowledged in a transaction that nobody commits."""
        self.is_implicit = False
        self._answered = 0
        self._settings: Mapping[str, str] = {}
        """What the session has last said about its settings."""
        self._reported: Mapping[str, str] = {}
        self._told: Mapping[str, str] = {}
        self._stop: Callable[[], None] | None = None
        self.client = self.connection.client
        self.connection.on_signal, self.client.host, self.client.is_postgres = self._on_signal, client_host, True
        self.is_listening = self.has_news = False
        """Whether `news` or `take_notifications` may have any."""
        self.has_signals = False
        """Whether the session listens, or has sent a signal that is not dealt with. Most never do."""
        self.ended: ErrorInfo | None = None
        """Why the node wants the connection closed."""

    @property
    def is_in_transaction(self) -> bool:
        """Whether a transaction is open, implicit or not."""
        return self.is_implicit or self.node_status is not TransactionStatus.IDLE

    @property
    def is_running(self) -> bool:
        """Whether a statement has no final reply yet."""
        return self._answered < self._sequence

    @property
    def may_be_writing(self) -> bool:
        """Whether a statement runs that is not only described."""
        return self.is_running and self._sequence != self._described

    @property
    def status(self) -> TransactionStatus:
        """The status of the client's transaction. An implicit one does not count."""
        return TransactionStatus.IDLE if self.is_implicit else self.node_status

    def news(self) -> Mapping[str, str]:
        """The settings that have changed since they were last reported to the client."""
        news = {name: value for name, value in self._reported.items() if self._told.get(name) != value}
        self._told, self.has_news = self._reported, self.has_signals
        return news

    @property
    def pid(self) -> int:
        """The session's process id, once it has run a statement."""
        return self.connection.pid

    def follow_signals(self, stop: Callable[[], None]) -> None:
        """From now on, call `stop` when the connection must end."""
        self._stop = stop
        if self.ended is not None:
            stop()

    def _on_signal(self, signal: Signal) -> None:
        self.ended = self.ended or signal.ended
        self.has_signals = self.has_news = True
        if self.ended is not None and self._stop is not None:
            self._stop()
        self.driver.wake()

    def take_notifications(self) -> list[Notification]:
        """The notifications that have arrived. None are taken while a statement runs or a transaction is open."""
        if self.is_running or self.is_in_transaction:
            return []
        signals = [signal for _, signal in self.connection.take_signals()]
        if signals:
            self.is_listening = signals[-1].is_listening
            self.has_signals = self.is_listening or self.ended is not None
        return [notification for signal in signals for notification in signal.notifications]

    def check_cancelled(self) -> None:
        """Raises `QueryCanceledError` after a cancel. A termination is left for the next statement to report."""
        if self.client.is_cancelled and self.ended is None:
            raise QueryCanceledError("canceling statement due to user request")

    def cancel(self) -> None:
        """Cancel the statements that run or wait, if there are any. Their final replies still follow."""
        self.client.is_cancelled = True
        self._cancel_unanswered()

    def _cancel_unanswered(self) -> None:
        unanswered = range(self._answered + 1, self._sequence + 1)
        self.connection.submit([CancelRequest(self._id, sequence) for sequence in unanswered])

    async def pass_over(self) -> None:
        """Cancel the statements that run or wait, and drop their replies."""
        if self._answered < self._sequence:
            self._cancel_unanswered()
        while self._answered < self._sequence:
            try:
                await self.next_reply()
            except StatementFailed as stopped:
                log.debug("statement stopped", outcome=stopped.error.sqlstate)

    # --- one statement -----------------------------------------------------------------------------------------------

    def start(
        self,
        sql: str,
        parameters: Row = (),
        types: TypeNames = (),
        known_columns: tuple[ColumnInfo, ...] = (),
        takes_records: bool = False,
        portal: Portal | None = None,
        more: tuple[Row, ...] = (),
        is_bulk: bool = False,
        declared: TypeNames | None = None,
        at_start: bool = False,
    ) -> None:
        """Send a statement to the session.

        Args:
            more: more rows of parameters, for which the statement runs, too.
            declared: if given, the statement is only described. `StatementRequest` explains the others.
        """
        self._sequence = sequence = self._sequence + 1
        self.connection.run(StatementRequest(
            self._id, sequence, sql, parameters, NO_TIMEOUT_MS, False, 0, None, None, more, declared, portal, types,
            self._answered < sequence - 1, known_columns, at_start, takes_records, is_bulk,
        ))  # fmt: skip

    def take_reply(self) -> StatementReply | None:
        """The next reply to the statement, if it has arrived. Otherwise it will wake the `driver`.

        Raises:
            StatementFailed: the final reply is an error.
            ShuttingDownError: the node is stopping. No more replies follow.
        """
        if not self.replies:
            if self.connection.is_closed:
                raise ShuttingDownError.of_node()
            return None
        reply = self.connection.take()
        if reply.transaction is not None:
            self._answered, self.node_status = reply.sequence, reply.transaction
        elif reply.is_final:  # It has not reached the session.
            self._answered = reply.sequence
            return self._checked(reply)
        if (settings := reply.reported or _AT_FIRST) is not self._settings:
            self._follow(settings)
        return reply if reply.error is None else self._checked(reply)

    async def next_reply(self) -> StatementReply:
        """Wait for the result of `take_reply`."""
        while (reply := self.take_reply()) is None:
            await self.driver.wait()
        return reply

    def _checked(self, reply: StatementReply) -> StatementReply:
        if reply.error is None:
            return reply
        is_terminated = self.ended is not None and reply.error.sqlstate == QueryCanceledError.sqlstate
        is_left_open = reply.sequence == self._ending and reply.transaction is None
        if is_terminated or is_left_open or reply.error.sqlstate == ShuttingDownError.sqlstate:
            raise ShuttingDownError.of_node()  # The connection must end, or a pool would keep using it.
        raise StatementFailed(reply.error)

    def check_unsent(self, reply: StatementReply, error: MyNodeError) -> None:
        """Call this if a reply cannot be sent. Raises `OutcomeUnknownError` if its statement has committed a write,
        which `error` would make look rolled back."""
        if reply.is_of_write and not self.is_in_transaction:
            message = f"the statement has run, but its result cannot be sent: {error.message}"
            raise OutcomeUnknownError(message) from error

    def _follow(self, settings: Mapping[str, str]) -> None:
        """The connection also parses and formats values, so it follows settings such as the time zone."""
        before, self._settings = self._settings, settings
        if settings == before:
            return
        use_session_zone(setting_zone(settings["timezone"]).zone)
        use_styles(Styles.of(settings))
        use_interval_style(settings.get("intervalstyle", USUAL_STYLE))
        reported = {**self._reported, **{name: settings[name] for name in REPORTED}}
        if not before or any(before.get(name) != settings.get(name) for name in (AUTHORIZATION, ROLE)):
            user, role = settings.get(AUTHORIZATION, self._user), settings.get(ROLE, NO_ROLE)
            is_superuser = self._sessions.is_superuser(user if role == NO_ROLE else role)
            reported |= {AUTHORIZATION: user, "is_superuser": "on" if is_superuser else "off"}
        self._reported, self.has_news = reported, True

    async def run(self, sql: str) -> StatementReply:
        """Run a statement that returns no rows. Returns its final reply. Raises the errors of `next_reply`."""
        self.start(sql)
        return await self.final_reply()

    async def final_reply(self) -> StatementReply:
        """That of the running statement. Raises the errors of `next_reply`."""
        while not (reply := await self.next_reply()).is_final:
            pass
        return reply

    async def describe(self, sql: str, declared: TypeNames = ()) -> StatementReply:
        """The statement's columns and the types of its parameters. Raises the errors of `next_reply`."""
        self.start(sql, declared=declared)
        self._described = self._sequence
        return await self.next_reply()

    async def refuse(self) -> NoReturn:
        """Raises the `StatementFailed` that any query gets in the failed transaction."""
        await self.describe("SELECT")
        unreachable("a failed transaction describes no query")

    async def fail_transaction(self) -> None:
        """Mark the client's transaction as failed: after any error, PostgreSQL allows only a rollback.

        The session does not know of errors that were found here, such as a wrong parameter. It gets a text that is not
        SQL instead, since a syntax error fails the transaction, too.
        """
        if self.status is TransactionStatus.OPEN:
            self._ending = self._sequence + 1
            with suppress(StatementFailed):
                await self.run(_NOT_SQL)

    # --- implicit transactions ---------------------------------------------------------------------------------------

    async def enter(self, sql: str, kind: Kind, *, is_last: bool, is_simple: bool = False) -> bool:
        """Begin or leave an implicit transaction, as this statement requires. Call this before each statement.

        Returns whether the statement itself is done: it is a BEGIN, and the implicit transaction becomes the client's.

        Args:
            is_last: whether the client waits after this statement.
            is_simple: whether it is a part of a `Query`.
        """
        if kind in _CONTROL:
            return self.is_implicit and await self._leave_implicit(sql)
        # A statement that cannot run in a transaction block may begin a pipeline. It is then committed at once.
        if not (is_last or self.is_in_transaction or (kind is Kind.MAINTENANCE and not is_simple and runs_alone(sql))):
            await self.run("BEGIN")
            self.is_implicit = True
        return False

    async def _leave_implicit(self, sql: str) -> bool:
        control = await in_turns(len(sql), partial(parse, sql))
        match control:
            case ast.Begin(is_read_only=is_read_only, isolation=isolation):
                if isolation is not None:
                    await self.run(f"SET TRANSACTION ISOLATION LEVEL {isolation}")
                if is_read_only is not None:
                    await self.run(f"SET TRANSACTION READ {'ONLY' if is_read_only else 'WRITE'}")
            case (
                ast.Savepoint() | ast.RollbackTo() | ast.Release() | ast.Commit(chains=True) | ast.Rollback(chains=True)
            ):
                raise NoActiveTransactionError("savepoints and AND CHAIN can only be used in transaction blocks")
        self.is_implicit = False
        return isinstance(control, ast.Begin)

    async def end_implicit(self, *, commits: bool) -> tuple[Notice, ...]:
        """End an implicit transaction, if there is one. Returns the notices of its deferred triggers.

        Raises `StatementFailed` if it cannot be committed.
        """
        if not self.is_implicit:
            return ()
        self.is_implicit, self._ending = False, self._sequence + 1
        completion = (await self.run("COMMIT" if commits else "ROLLBACK")).completion
        return () if completion is None else completion.notices

    def close(self) -> None:
        """End the session, and drop the callback that would form a cycle."""
        self.connection.close()
        self.connection.on_signal = self._stop = None


_AT_FIRST: Final = {name: SETTINGS[name].default for name in (*REPORTED, *FOR_FORMATTING)}
_CONTROL: Final = Kind.TRANSACTION_END, Kind.TRANSACTION_CONTROL
_NOT_SQL: Final = "!"
