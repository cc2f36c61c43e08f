"""The state machine of PostgreSQL's protocol for one client. It answers the requests in order, and does no I/O.

    client ── bytes ─► Exchange ── requests ─► PostgresConnection ── statements ─► PostgresSession ─► the node
      ▲                                                │
      └──────── replies, when no request is left ──────┘

It is a coroutine, which goes on in the task that brings it bytes or a reply (`mynode.loop.driver`).

After an error in the extended protocol, all requests up to the client's next `Sync` are ignored, as in PostgreSQL.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from operator import call
from typing import Any, Final

import trio

from mynode.base.errors import MyNodeError, ShuttingDownError
from mynode.base.limits import LONG_BYTES, PORTION
from mynode.base.log import Log
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    DuplicateCursorError,
    DuplicatePreparedStatementError,
    InvalidCursorNameError,
    SqlSyntaxError,
)
from mynode.loop.driver import in_task
from mynode.postgres import copying, function_calls, replies
from mynode.postgres.exchange import SEND_BYTES, Exchange
from mynode.postgres.long_work import in_turns
from mynode.postgres.names import Names
from mynode.postgres.portals import AHEAD_AT_MOST, Portal, Portals
from mynode.postgres.requests import (
    Bind,
    Close,
    CopyData,
    CopyDone,
    CopyFail,
    Describe,
    Execute,
    Flush,
    FunctionCall,
    Malformed,
    Parse,
    Password,
    Query,
    Request,
    Sync,
    SynchronizationLostError,
    Terminate,
)
from mynode.postgres.scripts import Scripts
from mynode.postgres.session import PostgresSession, StatementFailed
from mynode.postgres.statements import Description, Statement
from mynode.session.api import Completion, ErrorInfo, TransactionStatus, Value
from mynode.session.settings import SPELLINGS
from mynode.sql.syntax.keywords import always_quoted
from mynode.sql.syntax.outline import Kind, kind_of, statements_of
lazy from mynode.postgres.replication import Replication

log = Log(__name__)

_ENDS: Final = (ShuttingDownError, SynchronizationLostError)
"""After these errors, the connection ends."""
_call: Final[Callable[..., Value]] = call
_CURSOR: Final = "SELECT 1"
"""Stands for the query of an SQL cursor, which is already open."""
_OF_UNNAMED_PORTAL: Final = (Execute("", 0), Execute("", 1), Describe(True, ""))


class PostgresConnection:
    """One client's connection, after its start-up.

    Invariant: while statements run ahead (see `portals`), requests must wait if they need a reply from the session, or
    create or remove a named object. An error in an earlier statement would cancel them. The exception is a
    `Parse` in `_unconfirmed`, which such an error undoes.
    """

    def __init__(
        self, exchange: Exchange, session: PostgresSession, scripts: Scripts, replication: Replication | None = None
    ) -> None:
        self._exchange, self._requests = exchange, exchange.requests
        self._replication = replication
        self._session = session
        self._scripts = scripts
        self._names = session.client.names = Names(exchange.share.add)
        self._statements, self._portals = self._names.statements, self._names.portals
        self._bound: Portal | None = None
        """The portal of the last `Bind`, until it is executed or has its snapshot."""
        self._runner = Portals(exchange, session)
        self._skips = False
        self._unconfirmed: deque[tuple[Portal, str, Statement | None]] = deque(maxlen=AHEAD_AT_MOST)
        """For each `Parse` that counts only if the portal before it completes: its name, and what that meant before."""
        exchange.share.named = self._statements, self._portals
        session.follow_signals(exchange.stop)

    async def serve(self) -> None:
        """Answer requests until the client leaves.

        Raises:
            SynchronizationLostError: the client sent something that cannot be understood.
            ShuttingDownError: the node is stopping.
        """
        exchange, requests, runner, client = self._exchange, self._requests, self._runner, self._session.client
        self._ready()
        while True:
            if runner.ahead and not self._can_overtake(exchange.peek()):
                await self._settle()
            if not requests:
                if exchange.share.named_bytes > LONG_BYTES:
                    exchange.share.count()
                is_new_work = exchange.is_between_requests
                if not await exchange.receive():
                    return None
                client.is_cancelled &= not is_new_work  # As in PostgreSQL, a cancel does not wait for a request.
            kind = type(request := requests.popleft())
            if kind is Terminate:
                return await exchange.flush()
            try:
                if self._skips and kind is not Sync:
                    continue
                if self._bound is not None and kind is not Execute and kind is not Describe:
                    await self._take_snapshot(self._bound, request)
                await _HANDLERS[kind](self, request)
            except (MyNodeError, StatementFailed) as error:
                if isinstance(error, _ENDS):
                    raise
                await self._fail(error, is_simple=_is_simple(request))
                if kind is Sync:
                    await self._sync(request)
            else:
                if len(exchange.replies) > SEND_BYTES and not runner.ahead:
                    await exchange.flush()
            finally:
                del request  # It may be long, and so may the parameters that a portal has just let go of.

    async def _take_snapshot(self, portal: Portal, request: Request) -> None:
        """Do for the portal what its `Execute` would, since another request comes first.

        Its statement is checked. A query gets its snapshot, unless it ends with this request.
        """
        in_block = self._session.status is TransactionStatus.OPEN
        if isinstance(request, Flush) and (self._exchange.peek() is not None or not in_block):
            return
        self._bound, name = None, portal.name
        ends = request == Close(True, name) or (isinstance(request, Sync) and not in_block)
        is_replaced = not name and (isinstance(request, Query) or (isinstance(request, Bind) and not request.portal))
        if self._session.status is TransactionStatus.FAILED and portal.statement.kind is not Kind.TRANSACTION_END:
            await self._session.refuse()
        await self._description(portal.statement)
        if portal.statement.kind is Kind.QUERY and not (ends or is_replaced):
            await self._runner.open(portal)

    def _can_overtake(self, request: Request | None) -> bool:
        """Whether the request can be carried out while earlier statements still run."""
        if type(request) is Bind:
            return not request.portal
        if type(request) is Parse:
            return not request.statement or self._is_retyped(request)
        return request in _OF_UNNAMED_PORTAL and self._runner.may_go_on(self._portals.get(""))

    def _is_retyped(self, request: Parse) -> bool:
        """Whether it prepares the last statement again with other types, as psycopg's `executemany` does for a NULL."""
        last = self._portals.get("")
        if last is None or last.statement.sql != request.sql or last.statement.declared == request.parameter_types:
            return False
        return self._session.status is not TransactionStatus.FAILED and self._runner.is_executed(last)

    async def _settle(self) -> None:
        """Wait for the results of statements that run ahead."""
        try:
            await self._runner.settle()
        except (MyNodeError, StatementFailed) as error:
            if isinstance(error, _ENDS):
                raise
            await self._fail(error, is_simple=False)

    async def _fail(self, error: MyNodeError | StatementFailed, *, is_simple: bool) -> None:
        try:
            await self._runner.settle()
        except ShuttingDownError:
            raise
        except (MyNodeError, StatementFailed) as earlier:
            error = earlier
        for portal, name, before in reversed(self._unconfirmed):
            if portal.completion is None:
                self._statements.pop(name, None)
                self._statements |= {} if before is None else {name: before}
        self._bound = None
        self._unconfirmed.clear()
        failed = error if isinstance(error, StatementFailed) else StatementFailed(ErrorInfo.of(error))
        self._exchange.replies += replies.error(failed.error, where=failed.where)
        await self._session.pass_over()
        await self._session.fail_transaction()
        try:
            await self._session.end_implicit(commits=False)
        except StatementFailed as also:
            log.info("rollback failed", reason=also.error.message)
        if is_simple:
            self._ready()
        else:
            self._skips = True

    def _ready(self) -> None:
        """What follows is new work, which an earlier cancel does not hit."""
        session, exchange = self._session, self._exchange
        self._unconfirmed.clear()
        if (status := session.status) is TransactionStatus.IDLE:
            self._portals.clear()
        if session.has_news:
            for name, value in session.news().items():
                exchange.replies += replies.setting(SPELLINGS.get(name, name), value)
            exchange.replies += self._notifications() if session.has_signals else b""
        exchange.replies += replies.READY[status]
        session.client.is_cancelled = False

    def _notifications(self) -> bytes:
        found = self._session.take_notifications()
        self._exchange.unasked = self._notifications if self._session.is_listening else None
        return b"".join(map(replies.notification, found))

    # --- the simple protocol -----------------------------------------------------------------------------------------

    async def _query(self, request: Query) -> None:
        sql, session = request.sql, self._session
        self._portals.pop("", None)
        self._statements.pop("", None)
        if self._replication is not None and await self._replication.run(sql):
            return self._ready()
        if len(sql) <= PORTION:
            statements = self._scripts.checked(sql)
        else:
            statements = await in_turns(len(sql), partial(self._scripts.checked, sql))
        if not statements:
            self._exchange.replies += replies.EMPTY_QUERY
        for number, (offset, text) in enumerate(statements, 1):
            statement, is_last = Statement(text, kind_of(text)), number == len(statements)
            try:
                if statement.kind is Kind.COPY:
                    session.check_cancelled()
                    await copying.Copying(self._exchange, session).run(text, is_last=is_last)
                else:
                    await self._runner.run(Portal("", statement, (), (), True), 0, is_last=is_last, is_simple=True)
            except StatementFailed as failed:
                raise failed.moved(offset) from None
            if not is_last:
                await self._exchange.flush_if_large()
        if session.is_implicit:
            self._exchange.tell(await session.end_implicit(commits=True))
        self._ready()

    async def _call(self, request: FunctionCall) -> None:
        self._exchange.replies += await function_calls.call(request, self._session)
        self._exchange.tell(await self._session.end_implicit(commits=True))
        self._ready()

    # --- the extended protocol ---------------------------------------------------------------------------------------

    async def _parse(self, request: Parse) -> None:
        name = request.statement
        if not name:
            before, last = self._statements.pop("", None), self._portals.get("")
            if last is not None and last.completion is None and self._runner.is_executed(last):
                self._unconfirmed.append((last, "", before))
        if name and (old := self._statements.get(name)) and old.description:  # Without one, it may be invalid.
            raise DuplicatePreparedStatementError(f'prepared statement "{name}" already exists')
        sql = request.sql
        located = statements_of(sql) if len(sql) <= PORTION else await in_turns(len(sql), partial(statements_of, sql))
        if len(located) > 1:
            raise SqlSyntaxError("cannot insert multiple commands into a prepared statement")
        statement = Statement.of(sql if located else "", request.parameter_types)
        following = self._exchange.peek()
        if name and isinstance(following, Bind) and following.statement == name and self._is_retyped(request):
            self._unconfirmed.append((self._portals[""], name, None))
        elif name or not self._exchange.bind_follows():
            await self._description(statement)  # Errors must be reported now: the client may never run it.
        self._statements[name] = statement
        self._exchange.share.add(statement)
        self._exchange.replies += replies.PARSED

    def _portal(self, name: str) -> Portal:
        found = self._portals.get(name)
        if found is None and name and name in self._session.client.cursors:
            return Portal(name, Statement.of(_CURSOR), is_open=True)
        if found is None:
            raise InvalidCursorNameError(f'portal "{name}" does not exist')
        return found

    async def _description(self, statement: Statement) -> Description:
        if statement.description is not None:
            return statement.description
        await self._runner.settle()
        try:
            reply = await self._session.describe(statement.sql, statement.declared_types)
        except StatementFailed:
            if self._statements.get("") is statement:  # Its `Parse` has failed, if only now.
                del self._statements[""]
            raise
        return statement.describe(reply.parameter_types or (), reply.columns or ())

    async def _bind(self, request: Bind) -> None:
        statement = self._statements.get(request.statement) or self._names.statement(request.statement)
        name, given, is_early = request.portal, request.values, bool(self._runner.ahead)
        if name and (name in self._portals or name in self._session.client.cursors):
            raise DuplicateCursorError(f'cursor "{name}" already exists')
        self._portals.pop(name, None)
        decoders = statement.decoders
        if statement.layout != (request.formats, len(given), request.result_formats, is_early):
            if statement.needs_description(request):
                await self._description(statement)
            decoders = statement.choose_decoders(request, is_early=bool(self._runner.ahead))
        if (length := sum(map(len, filter(None, given))) + 8 * len(given)) <= PORTION:
            values = tuple(map(_decoded if None in given else _call, decoders, given))
        else:
            values = await in_turns(length, partial(tuple, map(_decoded, decoders, with_pauses(given))))
        portal = self._bound = Portal(name, statement, values[: statement.used], request.result_formats)
        portal.kept_bytes += length
        self._names.bind(portal)
        self._exchange.replies += replies.BOUND

    async def _describe(self, request: Describe) -> None:
        name = request.name
        if not request.is_portal:
            oids, columns = await self._description(self._names.statement(name))
            self._exchange.replies += replies.parameter_types(oids)
            self._runner.tell_columns(columns, ())
        elif (portal := self._portals.get(name)) is None:
            self._portal(name)
            cursor = await self._session.describe(f"FETCH FROM {always_quoted(name)}")  # SQL cursors are portals, too.
            self._runner.tell_columns(cursor.columns or (), ())
        elif type(then := self._exchange.peek()) is Execute and then.portal == name and portal.completion is None:
            portal.tells_columns = True  # Send the columns with the rows, which saves a request to the session.
        else:
            _, columns = await self._description(portal.statement)
            self._runner.tell_columns(columns, portal.formats)

    async def _execute(self, request: Execute) -> None:
        if self._exchange.share.is_too_large:  # The connection must end before the outcome can become unknown.
            await in_task(trio.lowlevel.checkpoint)
        if (portal := self._bound) is None or portal.name != request.portal:
            if portal is not None:
                await self._take_snapshot(portal, request)
            portal = self._portal(request.portal)
        self._bound, runner, statement = None, self._runner, portal.statement
        max_rows = request.max_rows and not statement.is_only_write and request.max_rows  # JDBC's batches ask for 1.
        is_last = self._exchange.sync_follows()
        if runner.ahead or not is_last:
            if not max_rows and statement.can_run_ahead and not self._session.is_in_transaction:
                await self._session.enter(statement.sql, statement.kind, is_last=False)
            if not max_rows and runner.run_ahead(portal):
                return
            await runner.settle()
        if statement.kind is Kind.EMPTY:
            self._exchange.replies += replies.NO_ROWS * portal.tells_columns + replies.EMPTY_QUERY
        elif statement.kind is Kind.COPY and portal.completion is None:
            portal.completion = Completion("COPY", -1)
            self._exchange.replies += replies.NO_ROWS * portal.tells_columns
            await copying.Copying(self._exchange, self._session).run(statement.sql, is_last=is_last)
        else:
            await runner.run(portal, max_rows, is_last=is_last)

    async def _close(self, request: Close) -> None:
        if request.is_portal:
            self._portals.pop(request.name, None)
            await self._runner.close(request.name)
        else:
            self._statements.pop(request.name, None)
        self._exchange.replies += replies.CLOSED

    async def _sync(self, _: Request) -> None:
        if self._session.is_implicit and not self._skips:
            self._session.check_cancelled()
            try:
                self._exchange.tell(await self._session.end_implicit(commits=True))
            except StatementFailed as failed:
                self._exchange.replies += replies.error(failed.error)
        self._skips = False
        self._ready()

    async def _ignore(self, _: Request) -> None:
        """After a failed COPY, its data still arrives. PostgreSQL ignores it, too."""

    async def _refuse(self, request: Malformed | Password) -> None:
        raise (
            request.error if isinstance(request, Malformed) else SynchronizationLostError("unexpected password message")
        )


_HANDLERS: Final[Mapping[type, Callable[[PostgresConnection, Any], Awaitable[None]]]] = {
    Bind: PostgresConnection._bind,
    Describe: PostgresConnection._describe,
    Execute: PostgresConnection._execute,
    Sync: PostgresConnection._sync,
    Query: PostgresConnection._query,
    Parse: PostgresConnection._parse,
    Close: PostgresConnection._close,
    FunctionCall: PostgresConnection._call,
    **dict.fromkeys((Flush, CopyData, CopyDone, CopyFail), PostgresConnection._ignore),
    **dict.fromkeys((Malformed, Password), PostgresConnection._refuse),
}


def _decoded(decode: Callable[[bytes], Value], data: bytes | None) -> Value:
    return None if data is None else decode(data)


def _is_simple(request: Request) -> bool:
    return isinstance(request, (Query, FunctionCall)) or (isinstance(request, Malformed) and request.is_query)
