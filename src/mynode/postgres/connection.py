"""Serves one client: answers its requests in order, with the help of its SQL session.

    client ── bytes ─► RequestReader ── requests ─► PostgresConnection ── statements ─► PostgresSession ─► the node
      ▲                                                    │
      └──────── replies, when no request is left ──────────┘

Requests that are a whole round (`postgres.rounds`) need no `RequestReader`. After one of them, the connection goes to
the `Switchboard` until the client sends anything else.

After an error in the extended protocol, all requests up to the client's next `Sync` are ignored, as in PostgreSQL.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final, assert_never

from mynode.base.errors import MyNodeError, ShuttingDownError
from mynode.base.invariant import unreachable
from mynode.base.limits import LONG_BYTES, PORTION
from mynode.base.log import Log
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    DuplicateCursorError,
    DuplicatePreparedStatementError,
    InvalidCursorNameError,
    SqlSyntaxError,
)
from mynode.postgres import copying, function_calls, replies
from mynode.postgres.exchange import Exchange
from mynode.postgres.kept_memory import ENTRY_BYTES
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
from mynode.postgres.rounds import Rounds
from mynode.postgres.series import Located, Scripts, Series
from mynode.postgres.session import PostgresSession, StatementFailed, first_word
from mynode.postgres.statements import Description, Statement, is_copy
from mynode.postgres.switchboard import Line, Switchboard
from mynode.session.api import Completion, ErrorInfo, StatementRequest, TransactionStatus, Value
from mynode.session.settings import SPELLINGS
from mynode.sql.syntax.keywords import always_quoted
from mynode.sql.syntax.tokens import locate_statements
lazy from mynode.postgres.replication import Replication

log = Log(__name__)

_ENDS: Final = (ShuttingDownError, SynchronizationLostError)
"""After these errors, the connection ends."""
_CURSOR: Final = "SELECT 1"
"""Stands for the query of an SQL cursor, which is already open."""
_END_FAILED: Final = frozenset(("ABORT", "COMMIT", "END", "ROLLBACK"))
_OF_UNNAMED_PORTAL: Final = (Execute("", 0), Execute("", 1), Describe(True, ""))


class PostgresConnection:
    """One client's connection, after its start-up.

    Invariant: while statements run ahead (see `portals`), requests must wait if they need a reply from the session, or
    create or remove a named object. An error in an earlier statement would cancel them. The exception is a
    `Parse` in `_unconfirmed`, which such an error undoes.
    """

    def __init__(
        self,
        exchange: Exchange,
        session: PostgresSession,
        scripts: Scripts,
        switchboard: Switchboard | None = None,
        replication: Replication | None = None,
    ) -> None:
        self._exchange = exchange
        self._switchboard = switchboard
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
        self._rounds = Rounds(session, self._statements, exchange.share.add, scripts)
        self._had_rounds = False
        """Whether a round came before the last other requests. Then the next request is probably a round again."""
        self._is_ready = False
        """Whether the last reply has told the client that it can send the next query."""
        session.follow_signals(wake=exchange.wake, stop=exchange.stop)

    async def serve(self) -> None:
        """Answer requests until the client leaves.

        Raises:
            SynchronizationLostError: the client sent something that cannot be understood.
            ShuttingDownError: the node is stopping.
        """
        self._ready()
        while True:
            if self._is_ready and self._replication is None:
                await self._serve_rounds()
            is_new_work, self._is_ready = self._is_ready or self._exchange.is_drained, False
            if not self._can_overtake(self._exchange.peek()):
                await self._settle()
                await self._exchange.flush_if_large()
            request = await self._exchange.next_request()
            if is_new_work:  # As in PostgreSQL, a cancel does not wait for a request.
                self._session.client.is_cancelled = False
            if request is None or isinstance(request, Terminate):
                await self._exchange.flush()
                return
            if self._skips and not isinstance(request, Sync):
                continue
            try:
                if self._bound is not None and type(request) not in (Execute, Describe):
                    await self._take_snapshot(self._bound, request)
                await self._answer(request)
            except (MyNodeError, StatementFailed) as error:
                if isinstance(error, _ENDS):
                    raise
                await self._fail(error, is_simple=_is_simple(request))
                if isinstance(request, Sync):
                    await self._sync()
            del request  # It may be long, and so may the parameters that a portal has just let go of.
            if self._exchange.share.named_bytes > LONG_BYTES and not self._exchange.peek():
                self._exchange.share.count()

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
        if self._session.status is TransactionStatus.FAILED and first_word(portal.statement.sql) not in _END_FAILED:
            await self._session.refuse()
        await self._description(portal.statement)
        if portal.statement.may_be_query and not (ends or is_replaced):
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

    async def _answer(self, request: Request) -> None:
        match request:
            case Bind():
                await self._bind(request)
            case Execute():
                if (bound := self._bound) is not None and bound.name != request.portal:
                    await self._take_snapshot(bound, request)
                self._bound = None
                await self._execute(self._portal(request.portal), request.max_rows)
            case Query(sql):
                await self._query(sql)
            case FunctionCall():
                await self._call(request)
            case Parse():
                await self._parse(request)
            case Describe(is_portal, name):
                await self._describe(name, is_portal=is_portal)
            case Close(is_portal, name):
                await self._close(name, is_portal=is_portal)
                self._exchange.replies += replies.CLOSED
            case Sync():
                await self._sync()
            case Flush() | CopyData() | CopyDone() | CopyFail():
                pass  # After a failed COPY, its data still arrives. PostgreSQL ignores it, too.
            case Malformed(error):
                raise error
            case Password():
                raise SynchronizationLostError("unexpected password message")
            case Terminate():
                unreachable("`serve` returns at Terminate")
            case _:
                assert_never(request)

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
        self._unconfirmed.clear()
        if self._session.status is TransactionStatus.IDLE:
            self._portals.clear()
        for name, value in self._session.news().items():
            self._exchange.replies += replies.setting(SPELLINGS.get(name, name), value)
        if self._session.has_signals:
            self._exchange.replies += self._notifications()
        self._exchange.replies += replies.ready(self._session.status)
        self._is_ready = True

    def _notifications(self) -> bytes:
        found = self._session.take_notifications()
        self._exchange.unasked = self._notifications if self._session.is_listening else None
        return b"".join(map(replies.notification, found))

    # --- rounds ------------------------------------------------------------------------------------------------------

    async def _serve_rounds(self) -> None:
        """Answer rounds for as long as the client sends nothing else."""
        exchange, session, rounds = self._exchange, self._session, self._rounds
        if any(self._portals):  # Those with names may have to end with the transaction.
            return
        socket, may_lend = exchange.socket, self._had_rounds
        while exchange.is_drained and not session.has_signals:
            if exchange.replies:
                await exchange.flush()
                continue
            if may_lend and self._switchboard is not None and socket is not None:
                await self._lend(self._switchboard, Line(socket, session.connection, rounds))
                may_lend = False
            elif await self._serve_round():
                may_lend = True
            else:
                break
            if rounds.series is not None:
                await self._finish_series(rounds.series)
            elif session.is_running and not session.is_describing:
                await self._finish_round()
        self._had_rounds = rounds.statement is not None
        if (portal := rounds.take_portal()) is not None:
            self._keep_unnamed(portal, is_closed=bool(rounds.after))

    async def _serve_round(self) -> bool:
        """Start the next round and answer it, unless its reply is unusual. Returns False if it is not a round."""
        data = await self._exchange.receive() or b""
        if (request := self._rounds.request(bytes(data))) is None:
            self._exchange.put_back(data)
            return False
        while isinstance(request, StatementRequest):
            self._session.connection.submit((request,))
            reply = await self._session.unchecked_reply()
            if (answer := self._rounds.answer(reply)) is None:
                self._session.put_back(reply)
            request = self._rounds.go_on() if answer == b"" else answer
        self._exchange.replies += request or b""
        if unread := self._rounds.take_unread() + self._rounds.rest:
            self._exchange.put_back(unread)
        return True

    async def _lend(self, switchboard: Switchboard, line: Line) -> None:
        exchange = self._exchange
        exchange.recall = partial(switchboard.recall, line)
        try:
            await switchboard.serve(line)
        finally:
            exchange.recall = None
        if line.reply is not None:
            self._session.put_back(line.reply)
        if unread := self._rounds.take_unread() + line.received:
            exchange.put_back(unread)
        await line.stream.flush()

    async def _finish_round(self) -> None:
        portal = self._rounds.take_portal() or unreachable("a round is running")
        self._exchange.replies += self._rounds.before
        try:
            with _errors_after(self._rounds.offset):
                await self._runner.finish(portal, self._rounds.max_rows, is_simple=self._rounds.is_simple)
        except (MyNodeError, StatementFailed) as error:
            if isinstance(error, _ENDS):
                raise
            await self._fail(error, is_simple=True)
            self._keep_unnamed(portal, is_closed=False)
        else:
            self._exchange.replies += self._rounds.after
            self._ready()
            self._keep_unnamed(portal, is_closed=bool(self._rounds.after))

    async def _finish_series(self, series: Series) -> None:
        """Answer its running statement. The others of a `Query` follow here; any other requests are read again."""
        rounds, session = self._rounds, self._session
        portal, rounds.series, self._is_ready = rounds.take_portal(), None, False
        self._exchange.replies += series.replies
        try:
            if session.is_running and series.is_implicit:
                completion = (await session.final_reply()).completion
                self._exchange.tell(completion.notices if completion else ())
            elif session.is_running and portal is not None:
                self._exchange.replies += rounds.before
                with _errors_after(rounds.offset):
                    await self._runner.finish(portal, rounds.max_rows, is_simple=series.is_simple)
                self._exchange.replies += rounds.after
            if series.is_simple:
                await self._run_all(series.statements)
        except (MyNodeError, StatementFailed) as error:
            if isinstance(error, _ENDS):
                raise
            await self._fail(error, is_simple=series.is_simple)
        if portal is not None:
            self._keep_unnamed(portal, is_closed=bool(rounds.after))

    def _keep_unnamed(self, portal: Portal, *, is_closed: bool) -> None:
        """In a transaction, the portal of a round outlasts it."""
        self._portals.clear()
        if self._session.is_in_transaction and not (is_closed or self._rounds.is_simple):
            self._names.bind(portal)

    # --- the simple protocol -----------------------------------------------------------------------------------------

    async def _query(self, sql: str) -> None:
        await self._close("", is_portal=True)
        self._statements.pop("", None)
        if self._replication is not None and await self._replication.run(sql):
            self._ready()
            return
        statements = await in_turns(len(sql), partial(self._scripts.checked, sql))
        if not statements:
            self._exchange.replies += replies.EMPTY_QUERY
        await self._run_all(statements)

    async def _run_all(self, statements: Sequence[Located]) -> None:
        for number, (offset, text) in enumerate(statements, 1):
            self._session.check_cancelled()
            with _errors_after(offset):
                await self._run(text, is_last=number == len(statements))
        self._exchange.tell(await self._session.end_implicit(commits=True))
        self._ready()

    async def _call(self, request: FunctionCall) -> None:
        self._exchange.replies += await function_calls.call(request, self._session)
        self._exchange.tell(await self._session.end_implicit(commits=True))
        self._ready()

    async def _run(self, text: str, *, is_last: bool) -> None:
        if is_copy(text):
            await copying.Copying(self._exchange, self._session).run(text, is_last=is_last)
            return
        await self._runner.run(Portal("", Statement(text), tells_columns=True), 0, is_last=is_last, is_simple=True)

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
        if ";" in sql or sql.lstrip().startswith(("--", "/*")):
            located = await in_turns(len(sql), partial(locate_statements, sql))
            if len(located) > 1:
                raise SqlSyntaxError("cannot insert multiple commands into a prepared statement")
            sql = sql if located else ""
        statement = Statement.prepared(sql, request.parameter_types)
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
            return Portal(name, Statement(_CURSOR), is_open=True)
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
        statement = self._names.statement(request.statement)
        if request.portal and (request.portal in self._portals or request.portal in self._session.client.cursors):
            raise DuplicateCursorError(f'cursor "{request.portal}" already exists')
        self._portals.pop(request.portal, None)
        if statement.needs_description(request):
            await self._description(statement)
        decoders = statement.decoders_for(request, is_early=self._runner.is_ahead)
        length = sum(map(len, filter(None, request.values))) + 8 * len(request.values)
        if length <= PORTION:
            values = tuple(map(_decoded, decoders, request.values))
        else:
            values = await in_turns(length, partial(tuple, map(_decoded, decoders, with_pauses(request.values))))
        values = values[: statement.used]
        portal = Portal(request.portal, statement, values, request.result_formats, kept_bytes=ENTRY_BYTES + length)
        self._names.bind(portal)
        self._bound = portal
        self._exchange.replies += replies.BOUND

    async def _describe(self, name: str, *, is_portal: bool) -> None:
        if not is_portal:
            statement = self._names.statement(name)
            oids, columns = await self._description(statement)
            self._exchange.replies += replies.parameter_types(oids)
            self._runner.tell_columns(columns, ())
            return
        portal = self._portal(name)
        if name not in self._portals:
            cursor = await self._session.describe(f"FETCH FROM {always_quoted(name)}")  # SQL cursors are portals, too.
            self._runner.tell_columns(cursor.columns or (), ())
        elif (
            isinstance(following := self._exchange.peek(), Execute)
            and following.portal == name
            and portal.completion is None
        ):
            portal.tells_columns = True  # Send the columns with the rows, which saves a request to the session.
        else:
            _, columns = await self._description(portal.statement)
            self._runner.tell_columns(columns, portal.formats)

    async def _execute(self, portal: Portal, max_rows: int) -> None:
        if max_rows and portal.statement.is_only_write:  # JDBC's batches ask for one row.
            max_rows = 0
        if max_rows == 0 and self._runner.run_ahead(portal):
            return
        await self._runner.settle()
        sql, is_last = portal.statement.sql, self._exchange.sync_follows()
        if max_rows == 0 and not is_last and portal.statement.can_run_ahead and not self._session.is_in_transaction:
            await self._session.enter(sql, is_last=False)
            if self._runner.run_ahead(portal):
                return
        no_rows = replies.NO_ROWS if portal.tells_columns else b""
        if not sql.strip():
            self._exchange.replies += no_rows + replies.EMPTY_QUERY
        elif portal.completion is None and is_copy(sql):
            portal.completion = Completion("COPY", -1)
            self._exchange.replies += no_rows
            await copying.Copying(self._exchange, self._session).run(sql, is_last=is_last)
        else:
            await self._runner.run(portal, max_rows, is_last=is_last)

    async def _close(self, name: str, *, is_portal: bool) -> None:
        if not is_portal:
            self._statements.pop(name, None)
            return
        self._portals.pop(name, None)
        await self._runner.close(name)

    async def _sync(self) -> None:
        if not self._skips:
            try:
                self._exchange.tell(await self._session.end_implicit(commits=True))
            except StatementFailed as failed:
                self._exchange.replies += replies.error(failed.error)
        self._skips = False
        self._ready()


@contextmanager
def _errors_after(offset: int) -> Iterator[None]:
    """For a statement that begins after this many characters of its text."""
    try:
        yield
    except StatementFailed as failed:
        raise failed.moved(offset) from None


def _decoded(decode: Callable[[bytes], Value], data: bytes | None) -> Value:
    return None if data is None else decode(data)


def _is_simple(request: Request) -> bool:
    return isinstance(request, (Query, FunctionCall)) or (isinstance(request, Malformed) and request.is_query)
