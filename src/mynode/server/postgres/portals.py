"""Portals: statements with their parameters. A client fetches their rows all at once, or in portions (a row limit).

| a portal with a row limit           | runs as                                                                      |
|-------------------------------------|------------------------------------------------------------------------------|
| nothing follows it but Sync         | a normal statement: the client cannot fetch the rows after the limit         |
| a query in an open transaction      | a cursor of the session (`session.cursors`), which the next Execute continues|
| another statement in a transaction  | a normal statement: the rows after the limit wait here                       |
| a short query without a portal name | the same, if it is pure                                                      |

A query has the snapshot of its `Bind`. Usually `Execute` follows at once; otherwise `open` makes it a cursor.

If a client sends many statements at once (a pipeline), the node does not wait for the reply to each of them. Within a
transaction, ordinary statements run ahead: the session gets them one after another, while this class keeps the messages
that belong between their results. `settle` puts everything together:

    client sends        Bind A, Execute A, Bind B, Execute B, Sync
    session gets        A, B
    client receives     bound │ result A │ bound │ result B │ ready

If they repeat one write that returns no rows, as the batches of drivers do, the session gets one statement with many
rows of parameters. Where that gets no further than the first, they run one by one.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache, partial
from itertools import batched, groupby
from typing import Final, TypeAlias

from msgspec import Struct

from mynode.base.errors import (
    MyNodeError,
    OperationRefusedError,
    QueryCanceledError,
    QueryMemoryError,
    ShuttingDownError,
)
from mynode.base.limits import MAX_QUERY_BYTES, SESSION_INBOX
from mynode.server.postgres import replies
from mynode.server.postgres.exchange import Exchange
from mynode.server.postgres.formats import shape, with_types
from mynode.server.postgres.kept_memory import ENTRY_BYTES
from mynode.server.postgres.long_values import encoded, send_long, with_lengths
from mynode.server.postgres.rows import data_rows
from mynode.server.postgres.session import PostgresSession, StatementFailed
from mynode.server.postgres.statements import Statement
from mynode.session.api import (
    ColumnInfo,
    Completion,
    Row,
    StatementReply,
    TransactionStatus,
    check_columns,
)
from mynode.session.api import Portal as PortalRequest
from mynode.sql.syntax.keywords import always_quoted
from mynode.sql.syntax.outline import Kind
from mynode.values.output import Encode
from mynode.values.sizes import has_long_value

AHEAD_AT_MOST: Final = 256
_ROW_BYTES: Final = 48
"""What an encoded row takes in memory, besides its content."""
_Ahead: TypeAlias = "list[tuple[Portal, bytearray]]"


class Portal(Struct):
    """A statement with its parameters, and how far the client has fetched its rows.

    Attributes:
        name: empty for the unnamed portal, and for statements of the simple protocol.
        formats: the formats of the result's columns.
        tells_columns: whether the columns must be sent with the first reply, because `Describe` asked for them.
        is_open: whether this is a cursor in the session's transaction that still has rows.
        rows: the encoded rows after the limit of the last Execute.
        row_bytes: their approximate size in memory.
        completion: how the statement ended, after it has run.
        encoders: one for each column.
        is_simple: whether it belongs to a `Query`.
        number: how many portals were bound before it.
        kept_bytes: the portal's approximate size in memory, without its rows.
    """

    name: str
    statement: Statement
    parameters: Row = ()
    formats: tuple[int, ...] = ()
    tells_columns: bool = False
    number: int = -1
    is_simple: bool = False
    is_open: bool = False
    rows: deque[bytes] | None = None
    completion: Completion | None = None
    encoders: Sequence[Encode] = ()
    kept_bytes: int = ENTRY_BYTES
    row_bytes: int = 0


class Portals:
    """Runs the portals of one client.

    Attributes:
        running: the portal whose replies are due. `take_reply` must be called until it is None.

    Invariants: `ahead` has the portals that run ahead, in order and at most `AHEAD_AT_MOST`, each with the messages
    before its result. `Exchange.replies` has the messages after the last result, so nothing may be sent before
    `settle`.
    """

    __slots__ = ("_exchange", "_max_rows", "_sent", "_session", "ahead", "running")

    def __init__(self, exchange: Exchange, session: PostgresSession) -> None:
        self._exchange = exchange
        self._session = session
        self.ahead: _Ahead = []
        self.running: Portal | None = None
        self._max_rows = self._sent = 0

    def may_go_on(self, portal: Portal | None) -> bool:
        """Whether `portal`, the one bound last, can be described or run before `settle`."""
        ahead = self.ahead
        return not ahead or (len(ahead) < AHEAD_AT_MOST and ahead[-1][0] is not portal)

    def is_executed(self, portal: Portal) -> bool:
        """Whether `portal`, the one bound last, has run or runs ahead."""
        return portal.completion is not None or (bool(self.ahead) and self.ahead[-1][0] is portal)

    def run_ahead(self, portal: Portal) -> bool:
        """Leave the statement for `settle`, and go on. Returns False if it must run in the usual way.

        Only statements in a transaction run ahead, and only queries and writes.
        """
        if (
            not self._session.is_in_transaction
            or portal.completion is not None
            or portal.is_open
            or not portal.statement.can_run_ahead
        ):
            return False
        self.ahead.append((portal, self._exchange.replies))
        self._exchange.replies = bytearray()
        return True

    async def settle(self) -> None:
        """Run the statements that `run_ahead` has left, and queue their results in order with the other messages.

        Raises the error of the first statement that fails. The messages after it are dropped.
        """
        if not self.ahead:
            return
        ahead, self.ahead = self.ahead, []
        last, self._exchange.replies = self._exchange.replies, bytearray()
        single: _Ahead = []
        for bulk, (*alike,) in groupby(ahead, _bulk_of):
            while bulk is not None and len(alike) > 1:
                await self._run_each(single)
                single, runs = [], await self._run_in_bulk(alike)
                del alike[:runs]
                if runs == 1:
                    break
            single += alike
        await self._run_each(single)
        self._exchange.replies += last

    async def _run_each(self, ahead: _Ahead) -> None:
        for started in batched(ahead, SESSION_INBOX, strict=False):  # The session would refuse more.
            self._check_cancelled(started[0][1])
            for portal, _ in started:
                self._start(portal)
            for portal, before in started:
                self._exchange.replies += before
                await self._receive(portal)

    def _check_cancelled(self, before: bytearray) -> None:
        """Fail the next statement for a cancellation that found none running. `before` precedes its result."""
        try:
            self._session.check_cancelled()
        except QueryCanceledError:
            self._exchange.replies += before
            raise

    async def _run_in_bulk(self, ahead: _Ahead) -> int:
        """Run the first statement, and as many of the others as the session can. Returns how many have run."""
        (first, before), *others = ahead
        self._check_cancelled(before)
        self._start(first, more=tuple([portal.parameters for portal, _ in others]))
        self._exchange.replies += before
        await self._receive(first)
        if (done := first.completion) is None or not done.counts:
            return 1
        words = done.tag.rpartition(" ")[0]
        for (portal, before), count in zip(ahead, done.counts, strict=False):
            if portal is not first:
                self._exchange.replies += before + replies.NO_ROWS if portal.tells_columns else before
            if portal is ahead[done.runs - 1][0]:
                self._exchange.tell(done.notices)
            portal.completion, reply = _counted(words, count)
            portal.tells_columns, portal.parameters = False, ()
            self._exchange.replies += reply
        return done.runs

    def tell_columns(self, columns: Sequence[ColumnInfo], formats: tuple[int, ...]) -> None:
        """Describe the columns of a result to the client, or report that it has none."""
        self._exchange.replies += shape(columns, formats).described if columns else replies.NO_ROWS

    def begin(self, portal: Portal, max_rows: int = 0) -> None:
        """Let the statement run, or continue its cursor, for at most `max_rows` rows. 0 means all.

        The session must be in the right transaction; see `run`.
        """
        session = self._session
        if session.client.is_cancelled:
            session.check_cancelled()
        self.running, self._max_rows, self._sent = portal, max_rows, 0
        if portal.is_open or (max_rows and session.is_in_transaction):
            self._start(portal, PortalRequest(portal.name, max_rows, portal.is_open))
        else:
            statement = portal.statement
            session.start(statement.sql, portal.parameters, statement.parameter_types, statement.known_columns, True)

    async def run(self, portal: Portal, max_rows: int, *, is_last: bool) -> None:
        """Like `begin`, but it enters an implicit transaction if that is needed, and waits for the result."""
        session, statement = self._session, portal.statement
        session.check_cancelled()
        may_enter = (session.is_implicit or not is_last) and not portal.is_open
        if may_enter and await session.enter(
            statement.sql, statement.kind, is_last=is_last, is_simple=portal.is_simple
        ):
            self._take_no_columns(portal)
            self._exchange.replies += replies.command_complete("BEGIN")
        else:
            self.begin(portal, max_rows)
            await self._finish()

    async def _receive(self, portal: Portal) -> None:
        """Wait for the result of a statement that has been started."""
        self.running, self._max_rows, self._sent = portal, 0, 0
        await self._finish()

    async def _finish(self) -> None:
        while self.running is not None:
            if (rest := self.take_reply(self.running)) is not None:
                await rest
            elif self.running is not None and not self._session.replies:
                await self._session.driver.wait()

    async def go_on(self, portal: Portal, max_rows: int) -> None:
        """The statement has run, and only its waiting rows are left."""
        if self._session.status is TransactionStatus.FAILED:
            await self._session.refuse()
        is_query = portal.completion is not None and portal.completion.tag.startswith("SELECT")
        if not (portal.encoders or is_query):
            raise OperationRefusedError(f'portal "{portal.name}" cannot be run again')
        sent = 0
        while portal.rows and (not max_rows or sent < max_rows):
            self._exchange.replies += (row := portal.rows.popleft())
            portal.row_bytes -= len(row) + _ROW_BYTES
            sent += 1
        if is_query:
            portal.completion = Completion(f"SELECT {sent}", sent)
        self._complete(portal, sent, max_rows)

    def _start(self, portal: Portal, request: PortalRequest | None = None, more: tuple[Row, ...] = ()) -> None:
        statement = portal.statement
        self._session.start(
            statement.sql, portal.parameters, statement.parameter_types, statement.known_columns, True, request, more,
            len(more) > 0,
        )  # fmt: skip

    def _complete(self, portal: Portal, sent: int, max_rows: int) -> None:
        if (completion := portal.completion) is None:
            self._exchange.replies += replies.SUSPENDED
            return
        if completion.notices:
            self._exchange.tell(completion.notices)
            portal.completion = replace(completion, notices=())
        # PostgreSQL does not look for more rows either.
        has_more = portal.rows or (max_rows and max_rows == sent and completion.tag.startswith("SELECT"))
        self._exchange.replies += replies.SUSPENDED if has_more else replies.command_complete(completion.tag)

    async def open(self, portal: Portal) -> None:
        """Let a query take its snapshot, before its first `Execute`."""
        await self.settle()
        await self._session.enter(portal.statement.sql, portal.statement.kind, is_last=False)
        self._start(portal, PortalRequest(portal.name, 0, only_opens=True))
        try:
            completion = (await self._session.final_reply()).completion
        except StatementFailed as failed:
            raise failed.in_protocol(is_simple=False) from None
        portal.is_open = completion is not None and completion.tag == "PORTAL"

    async def close(self, name: str) -> None:
        """Close the session's cursor with this name, if it has one. (It replaces an unnamed one by the next.)"""
        if name and name in self._session.client.cursors:
            self._session.start(f"CLOSE {always_quoted(name)}", portal=PortalRequest(name, 0, goes_on=True))
            await self._session.final_reply()

    def take_reply(self, portal: Portal) -> Awaitable[None] | None:
        """Send the next reply of the `running` portal, if it has arrived. Returns what is left to do for it."""
        try:
            reply = self._session.take_reply()
        except StatementFailed as failed:
            self.running = None
            raise failed.in_protocol(is_simple=portal.is_simple) from None
        return None if reply is None else self._send(portal, reply)

    def _send(self, portal: Portal, reply: StatementReply, has_types: bool = False) -> Awaitable[None] | None:
        exchange, rows = self._exchange, reply.rows
        try:
            if columns := reply.columns:
                if (found := shape(columns, portal.formats)).lacks_types and reply.is_final and not has_types:
                    return self._send_with_types(portal, reply, columns)
                if portal.tells_columns:
                    portal.tells_columns, portal.statement.known_columns = False, columns
                    exchange.replies += found.described
                elif (known := portal.statement.known_columns) and known is not columns:
                    check_columns(known, columns)
                portal.encoders = found.encoders
            elif portal.tells_columns:
                self._tell_without_columns(portal, reply)
            if rows:
                if self._max_rows and len(rows) > self._max_rows - self._sent:
                    rows = self._keep_rows(portal, rows, self._max_rows - self._sent)
                self._sent += len(rows)
                if has_long_value(rows):
                    return self._send_long(portal, reply, rows[0])
                exchange.replies += data_rows(portal.encoders, rows)
        except MyNodeError as error:
            self.running = None
            self._session.check_unsent(reply, error)
            raise
        if reply.completion is None:
            return self._after_part(portal)
        self._end(portal, reply.completion)
        return None

    def _end(self, portal: Portal, completion: Completion) -> None:
        self.running = None
        if (self._max_rows or portal.is_open) and completion.tag.startswith("PORTAL"):
            portal.is_open, completion = 0 < self._max_rows == self._sent, _without_portal(completion)
        if not portal.is_open:
            portal.completion, portal.parameters, portal.kept_bytes = completion, (), ENTRY_BYTES
        if not (self._max_rows or completion.notices or completion.counts):
            self._exchange.replies += replies.command_complete(completion.tag)
        elif not completion.counts:  # Otherwise it is bulk, which `_run_in_bulk` reports.
            self._complete(portal, self._sent, self._max_rows)

    async def _send_with_types(self, portal: Portal, reply: StatementReply, columns: tuple[ColumnInfo, ...]) -> None:
        typed = replace(reply, columns=await self._with_types(portal.statement, columns))
        if (rest := self._send(portal, typed, has_types=True)) is not None:
            await rest

    async def _send_long(self, portal: Portal, reply: StatementReply, row: Row) -> None:
        try:
            await send_long(self._exchange, b"D", partial(with_lengths, encoded(portal.encoders, row)))
        except MyNodeError as error:
            self.running = None
            self._session.check_unsent(reply, error)
            raise
        if reply.completion is None:
            await self._after_part(portal)
        else:
            self._end(portal, reply.completion)

    async def _after_part(self, portal: Portal) -> None:
        """The statement is stopped if the client can fetch no further rows."""
        if 0 < self._max_rows == self._sent and not (portal.is_open or self._session.is_in_transaction):
            self.running = None
            await self._session.pass_over()
            self._complete(portal, self._sent, self._max_rows)
        elif portal.row_bytes - _ROW_BYTES * len(portal.rows or ()) > MAX_QUERY_BYTES:
            self.running = None
            await self._session.pass_over()
            raise QueryMemoryError(
                "the rows of a suspended portal do not fit into memory", hint="Execute it without a row limit."
            )
        else:
            await self._exchange.flush_if_large()

    async def _with_types(self, statement: Statement, columns: tuple[ColumnInfo, ...]) -> tuple[ColumnInfo, ...]:
        """The columns of a write outside a transaction, with the types that its stored outcome only names.

        The write is committed, so this must not fail. If the types cannot be found, the values are described as texts.
        """
        if self._session.is_in_transaction:
            return columns
        described = statement.known_columns
        if not described:
            with suppress(StatementFailed, ShuttingDownError):
                described = (await self._session.describe(statement.sql, statement.parameter_types)).columns or ()
        return with_types(columns, described)

    @staticmethod
    def _keep_rows(portal: Portal, rows: Sequence[Row], wanted: int) -> Sequence[Row]:
        """Returns so many rows. The others are beyond the limit."""
        messages = [data_rows(portal.encoders, (row,)) for row in rows[wanted:]]
        portal.rows = portal.rows or deque()
        portal.rows += messages
        portal.row_bytes += sum(map(len, messages)) + _ROW_BYTES * len(messages)
        return rows[:wanted]

    def _tell_without_columns(self, portal: Portal, reply: StatementReply) -> None:
        if reply.rows or (reply.completion is not None and _has_no_columns(portal, reply.completion)):
            portal.tells_columns = False
            self._exchange.replies += replies.columns([])
        elif reply.completion is not None:
            self._take_no_columns(portal)

    def _take_no_columns(self, portal: Portal) -> None:
        if portal.tells_columns:
            portal.tells_columns, portal.statement.known_columns = False, ()
            self._exchange.replies += b"" if portal.is_simple else replies.NO_ROWS


def _bulk_of(ahead: tuple[Portal, bytearray]) -> object:
    """The same for portals that may run as one request; None if this one may not."""
    statement = ahead[0].statement
    return (statement.sql, statement.declared, statement.description) if statement.is_only_write else None


@lru_cache(64)
def _counted(words: str, count: int) -> tuple[Completion, bytes]:
    """The completion of a write, and its message."""
    return Completion(tag := f"{words} {count}", count), replies.command_complete(tag)


def _has_no_columns(portal: Portal, completion: Completion) -> bool:
    """Whether the statement has a result, although with neither columns nor rows, like `SELECT FROM t`."""
    return completion.tag == "SELECT 0" and portal.statement.kind is Kind.QUERY


def _without_portal(completion: Completion) -> Completion:
    """The completion after the last portion, as PostgreSQL reports it: `SELECT 5`."""
    return Completion(f"SELECT {completion.tag.partition(' ')[2]}", completion.rows_affected)
