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
from collections.abc import Sequence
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
from mynode.postgres import replies
from mynode.postgres.exchange import Exchange
from mynode.postgres.formats import lacks_types, shape, with_types
from mynode.postgres.kept_memory import ENTRY_BYTES
from mynode.postgres.long_values import encoded, send_long, with_lengths
from mynode.postgres.rows import data_rows
from mynode.postgres.session import PostgresSession, StatementFailed
from mynode.postgres.statements import Statement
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
_ALL_SENT = Completion("SELECT 0", 0)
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
        number: how many portals were bound before it.
        kept_bytes: the portal's approximate size in memory, without its rows.
    """

    name: str
    statement: Statement
    parameters: Row = ()
    formats: tuple[int, ...] = ()
    tells_columns: bool = False
    is_open: bool = False
    rows: deque[bytes] | None = None
    completion: Completion | None = None
    encoders: Sequence[Encode] = ()
    kept_bytes: int = ENTRY_BYTES
    number: int = -1
    row_bytes: int = 0


class Portals:
    """Runs the portals of one client.

    Invariants: `ahead` has the portals that run ahead, in order and at most `AHEAD_AT_MOST`, each with the messages
    before its result. `Exchange.replies` has the messages after the last result, so nothing may be sent before
    `settle`.
    """

    def __init__(self, exchange: Exchange, session: PostgresSession) -> None:
        self._exchange = exchange
        self._session = session
        self.ahead: _Ahead = []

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
                self._complete(portal, await self._receive(portal, 0, is_simple=False), 0)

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
        await self._receive(first, 0, is_simple=False)
        if (done := first.completion) is None or not done.counts:
            self._complete(first, 0, 0)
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

    def tell_columns(self, columns: Sequence[ColumnInfo], formats: Sequence[int]) -> Sequence[Encode]:
        """Describe the columns of a result to the client, or report that it has none. Returns their encoders."""
        if not columns:
            self._exchange.replies += replies.NO_ROWS
            return ()
        described, encoders = shape(columns, formats)
        self._exchange.replies += described
        return encoders

    async def run(self, portal: Portal, max_rows: int, *, is_last: bool, is_simple: bool = False) -> None:
        """Run or continue the statement, and send at most `max_rows` rows. 0 means all."""
        session = self._session
        if portal.completion is not None:
            return await self._go_on(portal, max_rows)
        if session.client.is_cancelled:
            session.check_cancelled()
        if (session.is_implicit or not is_last) and not portal.is_open:
            sql, kind = portal.statement.sql, portal.statement.kind
            if await session.enter(sql, kind, is_last=is_last, is_simple=is_simple):
                self._take_columns(portal, (), is_simple=is_simple)
                self._exchange.replies += replies.command_complete("BEGIN")
                return None
        is_cursor = portal.is_open or (max_rows and session.is_in_transaction)
        self._start(portal, PortalRequest(portal.name, max_rows, portal.is_open) if is_cursor else None)
        self._complete(portal, await self._receive(portal, max_rows, is_simple=is_simple), max_rows)

    async def _go_on(self, portal: Portal, max_rows: int) -> None:
        """The statement has run, and only its waiting rows are left."""
        if self._session.status is TransactionStatus.FAILED:
            await self._session.refuse()
        if not portal.encoders and portal.completion is not _ALL_SENT:
            raise OperationRefusedError(f'portal "{portal.name}" cannot be run again')
        sent = 0
        while portal.rows and (not max_rows or sent < max_rows):
            self._exchange.replies += (row := portal.rows.popleft())
            portal.row_bytes -= len(row) + _ROW_BYTES
            sent += 1
        if portal.completion is _ALL_SENT:
            portal.completion = Completion(f"SELECT {sent}", sent)
        self._complete(portal, sent, max_rows)

    def _start(self, portal: Portal, request: PortalRequest | None = None, more: tuple[Row, ...] = ()) -> None:
        statement = portal.statement
        self._session.start(
            statement.sql, portal.parameters, more=more, is_bulk=bool(more), portal=request,
            types=statement.parameter_types, known_columns=statement.known_columns, takes_records=True,
        )  # fmt: skip

    def _complete(self, portal: Portal, sent: int, max_rows: int) -> None:
        if (completion := portal.completion) is None:
            self._exchange.replies += replies.SUSPENDED
            return
        if completion.notices:
            self._exchange.tell(completion.notices)
            portal.completion = replace(completion, notices=())
        is_query = completion.tag.startswith("SELECT")
        has_more = portal.rows or (0 < max_rows == sent and is_query)  # PostgreSQL does not look for more rows either.
        self._exchange.replies += replies.SUSPENDED if has_more else replies.command_complete(completion.tag)
        if is_query:
            portal.completion = _ALL_SENT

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

    async def _receive(self, portal: Portal, max_rows: int, *, is_simple: bool) -> int:
        """Take the replies of the running statement, and send their rows up to the limit.

        Returns how many were sent.
        """
        sent = waiting_bytes = 0
        while True:
            try:
                reply = await self._session.next_reply()
            except StatementFailed as failed:
                raise failed.in_protocol(is_simple=is_simple) from None
            if reply.columns and lacks_types(reply.columns) and reply.is_final:
                reply = replace(reply, columns=await self._with_types(portal.statement, reply.columns))
            try:
                if reply.columns is not None or portal.tells_columns:
                    self._tell_of_columns(portal, reply, is_simple=is_simple)
                if rows := reply.rows:
                    if max_rows and len(rows) > max_rows - sent:
                        waiting_bytes += self._keep_rows(portal, rows[max_rows - sent :])
                        rows = rows[: max_rows - sent]
                    if has_long_value(rows):
                        await send_long(self._exchange, b"D", partial(with_lengths, encoded(portal.encoders, rows[0])))
                    else:
                        self._exchange.replies += data_rows(portal.encoders, rows)
                    sent += len(rows)
            except MyNodeError as error:
                self._session.check_unsent(reply, error)
                raise
            if (completion := reply.completion) is not None:
                portal.is_open = (is_portal := completion.tag.startswith("PORTAL")) and 0 < max_rows == sent
                if not portal.is_open:
                    portal.completion = _without_portal(completion) if is_portal else completion
                    portal.parameters, portal.kept_bytes = (), ENTRY_BYTES
                return sent
            if max_rows and sent == max_rows and not (portal.is_open or self._session.is_in_transaction):
                await self._session.pass_over()
                return sent
            if waiting_bytes > MAX_QUERY_BYTES:
                await self._session.pass_over()
                raise QueryMemoryError(
                    "the rows of a suspended portal do not fit into memory", hint="Execute it without a row limit."
                )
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
    def _keep_rows(portal: Portal, rows: Sequence[Row]) -> int:
        """These are beyond the limit. Returns their size."""
        messages = [data_rows(portal.encoders, (row,)) for row in rows]
        portal.rows = portal.rows or deque()
        portal.rows += messages
        portal.row_bytes += (size_bytes := sum(map(len, messages))) + _ROW_BYTES * len(messages)
        return size_bytes

    def _tell_of_columns(self, portal: Portal, reply: StatementReply, *, is_simple: bool) -> None:
        if reply.columns is not None:
            self._take_columns(portal, reply.columns, is_simple=is_simple)
        elif reply.rows or (reply.completion is not None and _has_no_columns(portal, reply.completion)):
            portal.tells_columns = False
            self._exchange.replies += replies.columns([])
        elif reply.completion is not None:
            self._take_columns(portal, (), is_simple=is_simple)

    def _take_columns(self, portal: Portal, columns: tuple[ColumnInfo, ...], *, is_simple: bool) -> None:
        if not portal.tells_columns:
            if (known := portal.statement.known_columns) and known is not columns:
                check_columns(known, columns)
            portal.encoders = shape(columns, portal.formats)[1]
            return
        portal.tells_columns = False
        portal.statement.known_columns = columns
        if columns or not is_simple:
            portal.encoders = self.tell_columns(columns, portal.formats)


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
