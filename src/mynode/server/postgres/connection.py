"""The state machine of PostgreSQL's protocol for one client. It answers the requests in order, and does no I/O.

    client ── bytes ─► Exchange ── requests ─► PostgresConnection ── statements ─► PostgresSession ─► the node
      ▲                                                │
      └──────── replies, when no request is left ──────┘

`_go_on` is called whenever bytes or a reply have arrived, in the task that brings them. It calls one function for each
request. A function that must wait for anything else returns a coroutine with the rest of its work, and `serve` awaits
that (`mynode.loop.driver`).

After an error in the extended protocol, all requests up to the client's next `Sync` are ignored, as in PostgreSQL.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from operator import call
from typing import Any, Final, TypeAlias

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
from mynode.server.postgres import copying, function_calls, replies
from mynode.server.postgres.exchange import SEND_BYTES, Exchange
from mynode.server.postgres.kept_memory import ENTRY_BYTES
from mynode.server.postgres.long_work import in_turns
from mynode.server.postgres.names import Names
from mynode.server.postgres.portals import AHEAD_AT_MOST, Portal, Portals
from mynode.server.postgres.requests import (
    Bind,
    Close,
    CopyData,
    CopyDone,
    CopyFail,
    Describe,
    Execute,
    Flush,
    FunctionCall,
    LongBind,
    Malformed,
    Parse,
    Password,
    Query,
    Request,
    Sync,
    SynchronizationLostError,
    Terminate,
)
from mynode.server.postgres.scripts import Scripts
from mynode.server.postgres.session import PostgresSession, StatementFailed
from mynode.server.postgres.statements import Description, Statement
from mynode.session.api import Completion, ErrorInfo, TransactionStatus, Value
from mynode.session.settings import SPELLINGS
from mynode.sql.syntax.keywords import always_quoted
from mynode.sql.syntax.outline import Kind, kind_of, statements_of
lazy from mynode.server.postgres.replication import Replication

log = Log(__name__)

_ENDS: Final = (ShuttingDownError, SynchronizationLostError)
"""After these errors, the connection ends."""
_call: Final[Callable[..., Value]] = call
_CURSOR: Final = "SELECT 1"
"""Stands for the query of an SQL cursor, which is already open."""
_OF_UNNAMED_PORTAL: Final = (
    *[Execute("", rows, describes) for describes in (True, False) for rows in (0, 1)],
    Describe(True, ""),
)
_SYNC: Final = Sync()
_WITHOUT_RESULT: Final = Kind.EMPTY, Kind.COPY
_IDLE: Final = TransactionStatus.IDLE
_Rest: TypeAlias = Awaitable[None] | None
"""What is left to do for a request, if it must wait."""


class _ClientLeft(Exception):
    """No more requests will come."""


class PostgresConnection:
    """One client's connection, after its start-up.

    Invariant: while statements run ahead (see `portals`), requests must wait if they need a reply from the session, or
    create or remove a named object. An error in an earlier statement would cancel them. The exception is a
    `Parse` in `_unconfirmed`, which such an error undoes.
    """

    __slots__ = (
        "_bound", "_exchange", "_is_simple", "_names", "_portals", "_replication", "_requests", "_runner", "_scripts",
        "_session", "_skips", "_statements", "_unconfirmed",
    )  # fmt: skip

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
        self._skips = self._is_simple = False
        """Whether requests are ignored up to the next `Sync`, and whether none follows the current one."""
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
        self._ready()
        while True:
            try:
                await (await self._session.driver.until(self._go_on))
            except _ClientLeft:
                return
            except (MyNodeError, StatementFailed) as error:
                if isinstance(error, _ENDS):
                    raise
                await self._fail(error)

    def _go_on(self) -> _Rest:
        """Do all that needs no wait. Returns None if only the client's bytes or a statement's reply are missing."""
        exchange, requests, runner = self._exchange, self._requests, self._runner
        while True:
            while (portal := runner.running) is not None:
                if not (self._session.replies or self._session.connection.is_closed):
                    return None
                if (rest := runner.take_reply(portal)) is not None:
                    return rest
            if not requests:
                if runner.ahead or exchange.needs_care or exchange.share.named_bytes > LONG_BYTES:
                    return self._receive()
                if exchange.replies:
                    data, exchange.replies = exchange.replies, bytearray()
                    exchange.line.write(data)
                    if exchange.line.unsent_bytes:
                        return self._receive()
                if not exchange.arrived:
                    return None
                self._session.client.is_cancelled = False  # As in PostgreSQL, a cancel does not wait for a request.
                if not exchange.read():
                    return self._receive()
            elif runner.ahead or len(exchange.replies) > SEND_BYTES:
                if not runner.ahead:
                    return exchange.flush()
                if not self._can_overtake(requests[0]):
                    return runner.settle()
            if self._skips or self._bound is not None:
                rest = self._out_of_order(requests.popleft())
            else:
                rest = _HANDLERS[type(requests[0])](self, requests.popleft())
            if rest is not None:
                return rest

    async def _receive(self) -> None:
        """Wait for more requests, after the statements that run ahead."""
        exchange, client = self._exchange, self._session.client
        await self._runner.settle()
        if exchange.share.named_bytes > LONG_BYTES:
            exchange.share.count()
        is_new_work = exchange.is_between_requests
        if not await exchange.receive():
            raise _ClientLeft
        client.is_cancelled &= not is_new_work

    def _out_of_order(self, request: Request) -> _Rest:
        """The request follows an error, or a `Bind` whose portal has not been executed."""
        kind = type(request)
        if self._skips and kind not in (Sync, Terminate):
            return None
        if self._bound is not None and kind not in (Execute, Describe, Terminate):
            return self._after_snapshot(self._bound, request)
        return _HANDLERS[kind](self, request)

    async def _after_snapshot(self, portal: Portal, request: Request) -> None:
        self._is_simple = _is_simple(request)
        try:
            await self._take_snapshot(portal, request)
        except MyNodeError, StatementFailed:
            self._requests.extendleft([request] * (type(request) is Sync))
            raise
        if (rest := _HANDLERS[type(request)](self, request)) is not None:
            await rest

    async def _terminate(self, _: Terminate) -> None:
        await self._exchange.flush()
        raise _ClientLeft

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
        if isinstance(request, Bind):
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

    async def _fail(self, error: MyNodeError | StatementFailed) -> None:
        self._runner.running = None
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
        if self._is_simple:
            self._requests.appendleft(_SYNC)
        self._skips, self._is_simple = True, False

    def _ready(self) -> None:
        """What follows is new work, which an earlier cancel does not hit. No transaction is implicit."""
        session = self._session
        if self._unconfirmed:
            self._unconfirmed.clear()
        if session.node_status is _IDLE:
            self._portals.clear()
        if session.has_news:
            self._tell_news()
        self._exchange.replies += replies.READY[session.node_status]
        session.client.is_cancelled = self._skips = self._is_simple = False

    def _tell_news(self) -> None:
        session, exchange = self._session, self._exchange
        for name, value in session.news().items():
            exchange.replies += replies.setting(SPELLINGS.get(name, name), value)
        exchange.replies += self._notifications() if session.has_signals else b""

    def _notifications(self) -> bytes:
        found = self._session.take_notifications()
        self._exchange.tell_unasked(self._notifications if self._session.is_listening else None)
        return b"".join(map(replies.notification, found))

    # --- the simple protocol -----------------------------------------------------------------------------------------

    def _query(self, request: Query) -> _Rest:
        """A single statement is like one of the extended protocol, with its `Sync`."""
        sql = request.sql
        self._portals.pop("", None)
        self._statements.pop("", None)
        if self._replication is None and len(sql) <= PORTION and not self._session.is_implicit:
            statements = statements_of(sql)
            if len(statements) == 1 and not statements[0][0] and (kind := kind_of(sql)) is not Kind.COPY:
                self._requests.appendleft(_SYNC)
                self._is_simple = False
                self._runner.begin(Portal("", Statement(statements[0][1], kind), (), (), True, -1, True))
                return None
        self._is_simple = True
        return self._run_script(sql)

    async def _run_script(self, sql: str) -> None:
        session = self._session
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
                    await self._runner.run(
                        Portal("", statement, tells_columns=True, is_simple=True), 0, is_last=is_last
                    )
            except StatementFailed as failed:
                raise failed.moved(offset) from None
            if not is_last:
                await self._exchange.flush_if_large()
        if session.is_implicit:
            self._exchange.tell(await session.end_implicit(commits=True))
        self._ready()

    async def _call(self, request: FunctionCall) -> None:
        self._is_simple = True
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

    def _known_portal(self, name: str) -> Portal | None:
        known = self._portals.get(name)
        if known is not None and known.completion is not None and known.statement.kind is Kind.TRANSACTION_END:
            del self._portals[name]  # It has ended itself, which a proxy is not told.
            return None
        return known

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

    def _bind(self, request: Bind) -> _Rest:
        """Most are for the unnamed portal, and like the statement's last one. So there is nothing to check."""
        statement, given, formats = self._statements.get(request.statement), request.values, request.result_formats
        if (
            request.portal
            or statement is None
            or statement.layout != (request.formats, len(given), formats, len(self._runner.ahead) > 0)
        ):
            return self._bind_with_checks(request)
        try:
            values = tuple(map(_decoded if None in given else _call, statement.decoders, given)) if given else ()
        except MyNodeError:
            self._portals.pop("", None)
            raise
        self._add_portal(Portal("", statement, values[: statement.used], formats, False, self._names.binds))
        return None

    async def _bind_with_checks(self, request: Bind) -> None:
        statement, name, given = self._names.statement(request.statement), request.portal, request.values
        if name and (name in self._portals or name in self._session.client.cursors):
            raise DuplicateCursorError(f'cursor "{name}" already exists')
        self._portals.pop(name, None)
        if statement.needs_description(request):
            await self._description(statement)
        decoders = statement.choose_decoders(request, is_early=bool(self._runner.ahead))
        length = sum(map(len, filter(None, given))) + 8 * len(given)
        values = await in_turns(length, partial(tuple, map(_decoded, decoders, with_pauses(given))))
        portal = Portal(
            name,
            statement,
            values[: statement.used],
            request.result_formats,
            number=self._names.binds,
            kept_bytes=ENTRY_BYTES + length,
        )
        del values
        self._portals[name] = portal
        if name or length > PORTION:
            self._exchange.share.add(portal)
        self._add_portal(portal)

    def _add_portal(self, portal: Portal) -> None:
        """Most portals are executed at once, and are the last thing that the client sends before it waits."""
        self._portals[portal.name], exchange, requests = portal, self._exchange, self._requests
        self._names.binds += 1
        exchange.replies += replies.BOUND
        if (
            len(requests) < 2
            or type(requests[1]) is not Sync
            or type(then := requests[0]) is not Execute
            or then.portal != portal.name
            or then.max_rows
            or self._runner.ahead
            or self._session.is_implicit
            or exchange.share.is_too_large
            or portal.statement.kind in _WITHOUT_RESULT
        ):
            self._bound = portal
        else:
            del requests[0]
            portal.tells_columns = then.describes
            self._runner.begin(portal)

    async def _describe(self, request: Describe) -> None:
        name = request.name
        if not request.is_portal:
            oids, columns = await self._description(self._names.statement(name))
            self._exchange.replies += replies.parameter_types(oids)
            self._runner.tell_columns(columns, ())
        elif (portal := self._known_portal(name)) is None:
            self._portal(name)
            cursor = await self._session.describe(f"FETCH FROM {always_quoted(name)}")  # SQL cursors are portals, too.
            self._runner.tell_columns(cursor.columns or (), ())
        else:
            _, columns = await self._description(portal.statement)
            self._runner.tell_columns(columns, portal.formats)

    def _execute(self, request: Execute) -> _Rest:
        portal, runner = self._bound, self._runner
        if portal is None or portal.name != request.portal or self._exchange.share.is_too_large:
            return self._execute_earlier(request)
        self._bound, portal.tells_columns = None, request.describes
        max_rows = 0 if portal.statement.is_only_write else request.max_rows  # JDBC's batches ask for 1.
        is_last = self._exchange.sync_follows()
        if runner.ahead or not is_last:
            if not max_rows and runner.run_ahead(portal):
                return None
        elif not (self._session.is_implicit or portal.statement.kind in _WITHOUT_RESULT):
            runner.begin(portal, max_rows)
            return None
        return self._run(portal, max_rows, is_last)

    async def _execute_earlier(self, request: Execute) -> None:
        """The portal may not be the one that was bound last, and may have run already."""
        if self._exchange.share.is_too_large:  # The connection must end before the outcome can become unknown.
            await in_task(trio.lowlevel.checkpoint)
        known = self._known_portal(request.portal)
        if request.describes and (known is None or known.completion is not None):
            await self._describe(Describe(True, request.portal))
        elif request.describes and known is not None:
            known.tells_columns = True
        if self._bound is not None and self._bound.name != request.portal:
            await self._take_snapshot(self._bound, request)
        self._bound, portal = None, self._portal(request.portal)
        await self._run(
            portal, 0 if portal.statement.is_only_write else request.max_rows, self._exchange.sync_follows()
        )

    async def _run(self, portal: Portal, max_rows: int, is_last: bool) -> None:
        runner, statement = self._runner, portal.statement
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
        elif portal.completion is None:
            await runner.run(portal, max_rows, is_last=is_last)
        else:
            await runner.go_on(portal, max_rows)

    async def _close(self, request: Close) -> None:
        if request.is_portal:
            self._portals.pop(request.name, None)
            await self._runner.close(request.name)
        else:
            self._statements.pop(request.name, None)
        self._exchange.replies += replies.CLOSED

    def _sync(self, _: Sync) -> _Rest:
        if self._session.is_implicit:
            return self._commit_implicit()
        self._ready()
        return None

    async def _commit_implicit(self) -> None:
        self._is_simple = True
        self._session.check_cancelled()
        try:
            self._exchange.tell(await self._session.end_implicit(commits=True))
        except StatementFailed as failed:
            self._exchange.replies += replies.error(failed.error)
        self._ready()

    def _ignore(self, _: Request) -> None:
        """After a failed COPY, its data still arrives. PostgreSQL ignores it, too."""

    def _refuse(self, request: Malformed | Password) -> None:
        self._is_simple = _is_simple(request)
        raise (
            request.error if isinstance(request, Malformed) else SynchronizationLostError("unexpected password message")
        )


_HANDLERS: Final[Mapping[type, Callable[[PostgresConnection, Any], _Rest]]] = {
    Bind: PostgresConnection._bind,
    LongBind: PostgresConnection._bind_with_checks,
    Describe: PostgresConnection._describe,
    Execute: PostgresConnection._execute,
    Sync: PostgresConnection._sync,
    Query: PostgresConnection._query,
    Parse: PostgresConnection._parse,
    Terminate: PostgresConnection._terminate,
    Close: PostgresConnection._close,
    FunctionCall: PostgresConnection._call,
    **dict.fromkeys((Flush, CopyData, CopyDone, CopyFail), PostgresConnection._ignore),
    **dict.fromkeys((Malformed, Password), PostgresConnection._refuse),
}


def _decoded(decode: Callable[[bytes], Value], data: bytes | None) -> Value:
    return None if data is None else decode(data)


def _is_simple(request: Request) -> bool:
    return isinstance(request, (Query, FunctionCall)) or (isinstance(request, Malformed) and request.is_query)
