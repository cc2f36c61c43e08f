"""Runs COPY: the client's data becomes INSERTs with many rows each, and the rows of a query become data.

    client ── CopyData ─► TextReader ── rows ─► INSERT … FOR COPY ($1, $2), for 4,096 rows at a time ─► the session

All rows of a COPY FROM are one transaction: the client's, or one of their own. But if `copy_from_atomic_enabled` is
off, each INSERT is committed at once. The node reports how many rows of an INSERT succeeded. So an error belongs to the
next row, whose line is known, unless it names another (`base.copy_errors`). `session.copying` says how the INSERTs
make one statement.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cached_property, partial
from itertools import chain, islice
from typing import Final

import trio

from mynode.base.copy_errors import GatheredLines, without_copied_row
from mynode.base.errors import MyNodeError, ProtocolViolationError, QueryCanceledError
from mynode.base.invariant import unreachable
from mynode.base.limits import LONG_BYTES, MAX_APPEND_BYTES
from mynode.base.progress import CopyProgress
from mynode.base.sql_errors import SqlError
from mynode.relation.records import StoredRows
from mynode.server.postgres import replies
from mynode.server.postgres.client_stream import RECEIVE_BYTES
from mynode.server.postgres.copy_data import CopyWriter, Fields, TextReader, reader_for
from mynode.server.postgres.exchange import Exchange
from mynode.server.postgres.formats import bound_types, decoder, shape
from mynode.server.postgres.long_values import encoded, send_long
from mynode.server.postgres.long_work import in_turns
from mynode.server.postgres.requests import CopyData, CopyDone, CopyFail, Flush, Sync, SynchronizationLostError
from mynode.server.postgres.rows import data_rows
from mynode.server.postgres.session import PostgresSession, StatementFailed
from mynode.session.api import ColumnInfo, ErrorInfo, Row, TransactionStatus
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import always_quoted, string_literal
from mynode.sql.syntax.outline import Kind
from mynode.sql.syntax.parser import parse
from mynode.values.output import Encode
from mynode.values.sizes import estimated_bytes, has_long_value
from mynode.values.types import Category, Value
lazy from mynode.server.postgres import by_column, copy_rejects, stored_rows

ROWS_AT_ONCE: Final = 4_096
_LONGEST_WAIT_S: Final = 1.0
"""Rows that arrive slowly are inserted this often, so that the node can apply `statement_timeout`."""
_LONGEST_SHOWN: Final = 100
_HEADER_BYTES: Final = 5
"""What a message has besides its data."""
DEFER_REFERENCES: Final = "SET CONSTRAINTS FOR COPY DEFERRED"
CHECK_REFERENCES: Final = "SET CONSTRAINTS FOR COPY IMMEDIATE"
"""These surround the INSERTs, so that a row can refer to a later one; see `sql.runtime.deferral`."""


class Copying:
    """Runs the COPY statements of one client."""

    def __init__(self, exchange: Exchange, session: PostgresSession) -> None:
        self._exchange = exchange
        self._session = session

    async def run(self, sql: str, *, is_last: bool) -> None:
        """Run the statement. For `is_last`, see `PostgresSession.enter`.

        Raises `StatementFailed` or `MyNodeError`. Then the caller must ignore the data that the client still sends.
        """
        try:
            copy = await in_turns(len(sql), partial(parse, sql))
        except SqlError as error:
            raise StatementFailed(ErrorInfo.of(error)) from error
        if not isinstance(copy, ast.Copy):
            raise ProtocolViolationError("not a COPY statement")
        table, schema = ("", None) if copy.table is None else (copy.table.name, copy.table.schema)
        self._session.client.copy = CopyProgress(
            sql[:LONG_BYTES], copy.is_from, table, () if schema is None else (schema,)
        )
        try:
            count = await (self._take(copy, is_last=is_last) if copy.is_from else self._give(copy, is_last=is_last))
            if copy.is_from and is_last:
                self._exchange.tell(await self._session.end_implicit(commits=True))
        finally:
            self._session.client.copy = None
        self._exchange.replies += replies.command_complete(f"COPY {count}")

    def _advance(self, more_bytes: int, rows: int, excluded: int = 0) -> None:
        if (copy := self._session.client.copy) is not None:
            self._session.client.copy = replace(
                copy, size_bytes=copy.size_bytes + more_bytes, rows=rows, excluded=excluded
            )

    async def _names(self, copy: ast.Copy) -> Sequence[str]:
        """See `names_of`."""
        return names_of(copy, () if copy.columns else (await self._session.run(columns_query(copy))).rows[0][0])

    # --- TO ----------------------------------------------------------------------------------------------------------

    async def _give(self, copy: ast.Copy, *, is_last: bool) -> int:
        query = copy.query or select_of(copy, await self._names(copy))
        await self._session.enter(query, Kind.QUERY, is_last=is_last)
        self._session.start(query, takes_records=True)
        out, is_binary = self._exchange, copy.options.format is ast.CopyFormat.BINARY
        writer: CopyWriter | None = None
        count, first = 0, b""
        while True:
            try:
                reply = await self._session.next_reply()
            except StatementFailed as failed:
                raise (failed.moved(copy.query_position - 1) if copy.query else failed.without_position()) from None
            try:
                if writer is None:
                    columns = reply.columns or ()
                    writer = CopyWriter(copy.options, [column.name for column in columns])
                    encoders = shape(columns, (int(is_binary),)).encoders
                    out.replies += replies.copy_out(len(columns), is_binary=is_binary)
                    first = writer.first
                    if first and not is_binary:
                        out.replies += replies.copy_data(first)
                        first = b""
                rows, sent_bytes = reply.rows, 0
                if has_long_value(rows):
                    sent_bytes = estimated_bytes(rows)
                    await send_long(out, b"d", partial(writer.long_row, first, encoded(encoders, rows[0])))
                    first, rows = b"", ()
                start = len(out.replies)
                if plain := None if first else _at_once(writer, encoders, rows, is_binary=is_binary):
                    out.replies += plain
                for row in () if plain else rows:
                    values = [
                        None if value is None else encode(value) for encode, value in zip(encoders, row, strict=True)
                    ]
                    out.replies += replies.copy_data(first + writer.row(values))
                    first = b""
            except MyNodeError as error:
                self._session.check_unsent(reply, error)
                raise
            count += len(reply.rows)
            self._advance(sent_bytes + len(out.replies) - start - _HEADER_BYTES * len(rows), count)
            if reply.completion is not None:
                out.tell(reply.completion.notices)
                break
            await out.flush_if_large()
        if last := first + writer.last:
            out.replies += replies.copy_data(last)
        out.replies += replies.COPY_DONE
        return count

    # --- FROM --------------------------------------------------------------------------------------------------------

    async def _take(self, copy: ast.Copy, *, is_last: bool) -> int:
        session = self._session
        try:
            names = await self._names(copy)
            described = await session.describe(_plain_insert(copy, names))  # A query would need the privilege SELECT.
        except StatementFailed as failed:
            raise failed.without_position() from None
        columns = list(map(ColumnInfo.of, names, described.parameter_types or ()))
        is_binary = copy.options.format is ast.CopyFormat.BINARY
        is_atomic = True
        if is_last and session.status is TransactionStatus.IDLE and not session.is_implicit:
            is_atomic = (await session.run("SHOW copy_from_atomic_enabled")).rows[0] == ("on",)
        if is_atomic:
            await session.enter("COPY", Kind.COPY, is_last=False)
            await session.run(DEFER_REFERENCES)
        insert = _Insert(self._exchange, session, copy, columns)
        if copy.condition:
            await insert.check_condition()
        if copy.options.ignores_errors:
            types = await session.run(copy_rejects.TYPES_QUERY.format(usual_columns(copy)))
            insert.rejects = copy_rejects.Rejects(copy.options, names, types.rows[0][0])
        self._exchange.replies += replies.copy_in(len(columns), is_binary=is_binary)
        while (data := await self._next_data()) is not None:
            session.check_cancelled()
            await insert.take(data)
            self._advance(len(data), insert.count, insert.excluded)
        count = await insert.end()
        if not count and not insert.excluded:  # It must still be allowed, and fire its statement triggers.
            await insert.without_rows(empty_insert_of(copy, names))
        self._advance(0, count, insert.excluded)
        count = await insert.finish() if is_atomic else count
        self._exchange.tell(insert.rejects.summary() if insert.rejects else ())
        return count

    async def _next_data(self) -> bytes | None:
        """The next piece of data, or None at the end. Raises `QueryCanceledError` if the client cancels the COPY.

        After any other request, it is unknown whether the client will go on with data or with requests.
        """
        while True:
            request = await self._exchange.next_request()
            match request:
                case CopyData(data):
                    return b"".join([data, *self._exchange.more_copy_data()])  # Some clients send each line alone.
                case CopyDone():
                    return None
                case CopyFail(reason):
                    raise QueryCanceledError(f"COPY from stdin failed: {reason}")
                case Flush() | Sync():
                    continue  # In the extended protocol, the client sends Sync before it knows that this is a COPY.
                case None:
                    raise SynchronizationLostError("unexpected EOF on client connection with an open transaction")
                case _:
                    name = type(request).__name__
                    raise SynchronizationLostError(f"unexpected message {name} during COPY from stdin")


class _Insert:
    """Inserts the rows of a COPY FROM into the table.

    Attributes:
        count, excluded: how many rows were inserted so far, and how many the condition has left out.
        rejects: set for ON_ERROR ignore.

    Invariant: `_waiting` is emptied whenever `MAX_APPEND_BYTES` have arrived since the last INSERT.
    """

    def __init__(
        self, exchange: Exchange, session: PostgresSession, copy: ast.Copy, columns: Sequence[ColumnInfo]
    ) -> None:
        self._exchange, self._session = exchange, session
        self._table = "" if copy.table is None else copy.table.name
        self._columns = columns
        self._reader = reader_for(copy.options, [column.name for column in columns], number_columns(columns))
        self._types = [column.sql_type for column in columns]
        self._is_binary = copy.options.format is ast.CopyFormat.BINARY
        self._sql = insert_of(copy, [column.name for column in columns])
        self._waiting: list[Row] = []
        self._lines: list[int] = []
        """The line on which each of them ends."""
        self._gathered = GatheredLines()
        self._declared = bound_types(tuple(each.oid for each in self._types)) if self._is_binary else ()
        self._waiting_bytes = 0
        self._inserted_at = trio.current_time()
        self.count = self.excluded = 0
        self.rejects: copy_rejects.Rejects | None = None
        self._sifted = 0
        """How many of `_waiting` have passed `rejects`."""

    async def check_condition(self) -> None:
        """Raises `StatementFailed` if the condition is invalid."""
        try:
            await self._session.describe(self._sql)
        except StatementFailed as failed:
            raise failed.without_position() from None

    async def take(self, data: bytes) -> None:
        """Take the next piece of data. Raises `StatementFailed` with the number of the line."""
        reader = self._reader
        for start in range(0, len(data), RECEIVE_BYTES):
            reader.feed(data[start : start + RECEIVE_BYTES])
            unread_bytes = reader.waiting_bytes
            rows: Sequence[Row]
            if isinstance(reader, TextReader):
                rows, lines = reader.plain_rows(), reader.plain_lines
            else:
                rows = reader.decoded_rows(self._decoders)
                lines = range(reader.line - len(rows) + 1, reader.line + 1)
            if rows:
                self._waiting += rows
                self._lines += lines
                self._waiting_bytes += unread_bytes - reader.waiting_bytes
                while self._is_full():
                    await self._insert()
            if self._is_binary or not rows:  # Starting an incomplete row would disable `plain_rows` for the next piece.
                await self._take_rows()
        if self._waiting and trio.current_time() > self._inserted_at + _LONGEST_WAIT_S:
            await self._insert()

    def _is_full(self) -> bool:
        return len(self._waiting) >= ROWS_AT_ONCE or self._waiting_bytes >= MAX_APPEND_BYTES

    async def end(self) -> int:
        """All data has arrived. Returns the number of rows."""
        self._reader.end()
        await self._take_rows()
        while self._waiting:
            await self._insert()
        return self.count

    async def finish(self) -> int:
        """End the statement, after `end`. Returns the final number of rows. Raises `StatementFailed`."""
        try:
            completion = (await self._session.run(CHECK_REFERENCES)).completion or unreachable("it has succeeded")
        except StatementFailed as failed:
            context, line = self._gathered.of_error(failed.error.context)
            error = replace(failed.error, context=context, position=None)
            raise (StatementFailed(error) if line is None else self._failed(error, line)) from None
        self._exchange.tell(completion.notices)
        return completion.rows_affected if completion.tag.startswith("COPY") else self.count

    async def without_rows(self, sql: str) -> None:
        """Run this INSERT of no rows. Raises `StatementFailed`."""
        try:
            done = await self._session.run(sql)
        except StatementFailed as failed:
            raise failed.without_position() from None
        self._exchange.tell(done.completion.notices if done.completion else ())

    async def _take_rows(self) -> None:
        try:
            rows = self._reader.rows()
            if (waiting_bytes := self._reader.waiting_bytes) > LONG_BYTES:  # The first row is long.
                rows = chain(await in_turns(waiting_bytes, partial(list, islice(rows, 1))), rows)
            for fields in rows:
                self._waiting.append(self._values(fields))
                self._lines.append(self._reader.line)
                self._waiting_bytes += sum([len(field) for field in fields if field is not None])
                while self._is_full():
                    await self._insert()
        except SqlError as error:
            while self._waiting:  # If an earlier line also has an error, report that error instead.
                await self._insert()
            raise self._failed(ErrorInfo.of(error), self._reader.line) from error

    def _values(self, fields: Fields) -> Row:
        if not self._is_binary:
            return fields
        pairs = zip(self._decoders, fields, strict=True)
        return tuple([decode(field) if isinstance(field, bytes) else None for decode, field in pairs])

    @cached_property
    def _decoders(self) -> list[Callable[[bytes], Value]]:
        return [decoder(type_, 1) for type_ in self._types]

    async def _insert(self) -> None:
        """Insert the rows that wait. If the node stops before the last of them, the others keep waiting."""
        self._session.check_cancelled()
        if self.rejects is not None:
            await self._sift(self.rejects)
            if not self._waiting:
                self._waiting_bytes = 0
                return
        more = tuple(self._waiting[1:ROWS_AT_ONCE])
        self._session.start(self._sql, self._waiting[0], more=more, types=self._declared)
        try:
            while (completion := (await self._session.next_reply()).completion) is None:
                pass
        except StatementFailed as failed:
            raise self._located(failed.error) from None
        self._inserted_at = trio.current_time()
        self._exchange.tell(completion.notices)
        await self._exchange.flush_if_large()
        self._gathered.add(completion.tag, self._lines[: completion.runs])
        del self._waiting[: completion.runs], self._lines[: completion.runs]
        self._sifted = len(self._waiting)
        self.count += completion.rows_affected
        self.excluded += completion.runs - completion.rows_affected
        if not self._waiting or self._waiting_bytes < MAX_APPEND_BYTES:  # Otherwise long rows would pile up.
            self._waiting_bytes = 0

    async def _sift(self, rejects: copy_rejects.Rejects) -> None:
        rows, lines = self._waiting[self._sifted :], self._lines[self._sifted :]
        del self._waiting[self._sifted :], self._lines[self._sifted :]
        self._session.start(rejects.query, (rejects.parameter(rows),))
        try:
            for each in rejects.sifted(rows, lines, (await self._session.final_reply()).rows[0][0]):
                if isinstance(each, int):
                    self._waiting.append(rows[each])
                    self._lines.append(lines[each])
                else:
                    self._exchange.tell((each,))
        except StatementFailed as failed:
            raise failed.without_position() from None
        except SqlError as error:
            raise self._failed(ErrorInfo.of(error), rejects.line) from error
        self._sifted = len(self._waiting)
        await self._exchange.flush_if_large()

    def _located(self, error: ErrorInfo) -> StatementFailed:
        context, at = without_copied_row(error.context, len(self._waiting))
        error = replace(error, context=context)
        if at is None:
            return StatementFailed(error).without_position()
        row = self._waiting[at]
        fault = field_at_fault(self._columns, row, error.message)
        column = "" if fault is None else f', column {self._columns[fault].name}: "{str(row[fault])[:_LONGEST_SHOWN]}"'
        return self._failed(error, self._lines[at], column)

    def _failed(self, error: ErrorInfo, line: int, column: str = "") -> StatementFailed:
        return StatementFailed(replace(error, position=None), where=f"COPY {self._table}, line {line}{column}")


def columns_query(copy: ast.Copy) -> str:
    """A query for an array with the table's columns. COPY leaves out generated columns unless it names them."""
    return (
        "SELECT pg_catalog.array_agg(attname::pg_catalog.text ORDER BY attnum) FROM pg_catalog.pg_attribute "
        f"WHERE {usual_columns(copy)}"
    )


def usual_columns(copy: ast.Copy) -> str:
    """The condition on `pg_attribute` for the columns that a COPY FROM can fill."""
    return (
        f"attrelid OPERATOR(pg_catalog.=) pg_catalog.to_regclass({string_literal(_table(copy))}) "
        "AND attnum OPERATOR(pg_catalog.>) 0 AND NOT attisdropped AND attgenerated OPERATOR(pg_catalog.=) ''"
    )


def names_of(copy: ast.Copy, usual: object) -> Sequence[str]:
    """The columns that a COPY of a table reads or writes. `usual` is the result of `columns_query`."""
    return [column.name for column in copy.columns] or (usual if isinstance(usual, (list, tuple)) else ())


def select_of(copy: ast.Copy, names: Sequence[str]) -> str:
    """The query for these columns of the table."""
    return f"SELECT {', '.join(map(always_quoted, names))} FROM {_table(copy)}"


def number_columns(columns: Sequence[ColumnInfo]) -> list[int]:
    """The ordinals of the columns with numbers."""
    return [at for at, column in enumerate(columns) if column.sql_type.category is Category.NUMBER]


def field_at_fault(columns: Sequence[ColumnInfo], row: Row, message: str) -> int | None:
    """The ordinal of the text whose conversion to its column's type fails with this message, if there is one."""
    for at, (column, field) in enumerate(zip(columns, row, strict=False)):
        if not isinstance(field, str):
            continue
        try:
            decoder(column.sql_type, 0)(field.encode())
        except SqlError as error:
            if error.message == message:
                return at
    return None


def insert_of(copy: ast.Copy, names: Sequence[str]) -> str:
    """The INSERT for one row of data of a COPY FROM; see `ast.CopiedRow`."""
    insert = f"{_into(copy, names)} FOR COPY{' AS OWNER' * copy.options.as_owner} ({_parameters(names)})"
    if copy.options.default is not None:
        insert += f" DEFAULT ({_parameters(names, len(names))})"
    return f"{insert} WHERE {copy.condition}" if copy.condition else insert


def empty_insert_of(copy: ast.Copy, names: Sequence[str]) -> str:
    """An INSERT of no rows into these columns."""
    return f"{_into(copy, names)} SELECT {', '.join(['NULL'] * len(names))} WHERE false"


def _plain_insert(copy: ast.Copy, names: Sequence[str]) -> str:
    """An INSERT whose parameters have the types of the columns."""
    return f"{_into(copy, names)} {f'VALUES ({_parameters(names)})' if names else 'DEFAULT VALUES'}"


def _parameters(names: Sequence[str], before: int = 0) -> str:
    return ", ".join(f"${before + number}" for number in range(1, len(names) + 1))


def _into(copy: ast.Copy, names: Sequence[str]) -> str:
    listed = ", ".join(map(always_quoted, names))
    return f"INSERT INTO {_table(copy)}" + (f" ({listed}) OVERRIDING SYSTEM VALUE" if names else "")


def _table(copy: ast.Copy) -> str:
    table = copy.table
    if table is None:
        raise AssertionError("a COPY of a query has no table")
    return ".".join(always_quoted(part) for part in (table.database, table.schema, table.name) if part is not None)


def _at_once(writer: CopyWriter, encoders: Sequence[Encode], rows: Sequence[Row], *, is_binary: bool) -> bytes | None:
    """The messages for these rows; None if they must be written one by one."""
    if is_binary:
        return data_rows(encoders, rows, b"d")
    if (form := writer.text_format) is None or not (rows and encoders):
        return None
    from_records = stored_rows.copy_data(encoders, rows, form) if type(rows) is StoredRows else None
    return from_records or by_column.copy_data(encoders, rows, form)
