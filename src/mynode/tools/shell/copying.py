"""COPY in the shell. MyNode's own protocol has no COPY, so the shell turns it into statements with parameters."""

from __future__ import annotations

import codecs
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Generator, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from itertools import chain
from pathlib import Path
from typing import Final

import trio

from mynode.base.copy_errors import GatheredLines, without_copied_row
from mynode.base.errors import ConfigError, MyNodeError
from mynode.base.frozen import Frozen, replace
from mynode.base.ids import Version
from mynode.base.own_settings import EQUALS
from mynode.base.sql_errors import InsufficientPrivilegeError, SqlError
from mynode.client.execute_many import Repetition
from mynode.client.result import Result
from mynode.client.session import Session
from mynode.session.api import ColumnInfo, Row, TransactionStatus
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.tokens import split_statements
from mynode.tools.shell.spreadsheets import Formulas
from mynode.values.arrays import BoundedList, with_bounds
from mynode.values.output import text_of
from mynode.values.types import Value
lazy from mynode.server.postgres.copy_data import CopyWriter, Fields, reader_for
lazy from mynode.server.postgres.copy_rejects import TYPES_QUERY, Rejects
lazy from mynode.server.postgres.copying import (
    CHECK_REFERENCES,
    DEFER_REFERENCES,
    columns_query,
    empty_insert_of,
    field_at_fault,
    insert_of,
    names_of,
    number_columns,
    select_of,
    usual_columns,
)
lazy from mynode.sql.syntax.outline import Kind, kind_of
lazy from mynode.sql.syntax.parser import parse
lazy from mynode.tools.shell.file_layout import DateOrder, Layout, Problem, hint_for_value

_COMMAND: Final = re.compile(
    r"(?P<what>\(.*\)|.*?)\s+(?P<way>from|to)\s+(?P<file>'(?:[^']|'')+'|[^\s;']+)(?P<options>.*)",
    re.IGNORECASE | re.DOTALL,
)
_CHUNK_BYTES: Final = 1024 * 1024
_HAS_DATE_ORDER: Final = (
    f"SELECT NOT source {EQUALS} 'default' FROM pg_catalog.pg_settings WHERE name {EQUALS} 'DateStyle'"
)
_TYPES: Final = f"""WITH RECURSIVE typed (number, name, type, modifier, brackets) AS (
        SELECT attnum, attname::pg_catalog.text, atttypid, atttypmod, '' FROM pg_catalog.pg_attribute WHERE {{}}
    UNION ALL
        SELECT number, name, CASE WHEN typtype {EQUALS} 'd' THEN typbasetype ELSE typelem END,
            greatest(modifier, typtypmod), CASE WHEN typtype {EQUALS} 'd' THEN brackets ELSE '[]' END
        FROM typed JOIN pg_catalog.pg_type ON oid {EQUALS} type WHERE typtype {EQUALS} 'd' OR typcategory {EQUALS} 'A')
    SELECT name, pg_catalog.concat(pg_catalog.format_type(type, modifier), brackets)
    FROM typed JOIN pg_catalog.pg_type ON oid {EQUALS} type
    WHERE NOT (typtype {EQUALS} 'd' OR typcategory {EQUALS} 'A') ORDER BY number"""
"""The names and types of columns. As in a query's result, a domain has its base type."""
_NOT_SQL: Final = "!"
"""The node does not know of errors that the shell finds in the data. A syntax error fails the transaction for them."""
_FAILING_S: Final = 2.0
_ROW_NUMBER: Final = re.compile(r" \(with rows? [^()]* of the parameters\)$")


class CopyData(Frozen):
    """A part of the lines that follow the COPY FROM `sql` in a script."""

    sql: str
    text: str
    is_last: bool


def awaits_data(text: str) -> bool:
    """Whether the last statement in `text` is a COPY FROM STDIN, so that its data follows."""
    if "copy" not in text.lower():
        return False
    statements = split_statements(text)
    return bool(statements) and _is_copy_from(statements[-1])


def _is_copy_from(sql: str) -> bool:
    if kind_of(sql) is not Kind.COPY:
        return False
    try:
        copy = parse(sql)
    except MyNodeError:
        return False
    return isinstance(copy, ast.Copy) and copy.is_from


def copy_statement(sql: str) -> ast.Copy | None:
    """The statement, if it is a COPY. Raises the `SqlError` of an invalid one."""
    copy = parse(sql) if "copy" in sql.lower() and (kind_of(sql) is Kind.COPY) else None
    return copy if isinstance(copy, ast.Copy) else None


def split_command(argument: str) -> tuple[ast.Copy, Path]:
    r"""The statement and the file of `\copy t FROM 'file' csv`.

    Raises:
        ConfigError: the command is not complete.
        SqlError: the statement is invalid.
    """
    found = _COMMAND.fullmatch(argument)
    if found is None:
        raise ConfigError(r"\copy needs a table and a file", hint=r"Write \copy TABLE FROM 'FILE' CSV, or TO.")
    stream = "STDIN" if found["way"].lower() == "from" else "STDOUT"
    copy = copy_statement(f"COPY {found['what']} {found['way']} {stream}{found['options']}")
    if copy is None:
        raise ConfigError(r"\copy needs a table and a file")
    file = found["file"]
    return copy, Path(file[1:-1].replace("''", "'") if file.startswith("'") else file)


# --- TO --------------------------------------------------------------------------------------------------------------


async def query_of(execute: Callable[[str], Awaitable[Result]], copy: ast.Copy) -> str:
    """The query for the rows that a COPY TO writes, or for the columns that a COPY FROM fills."""
    if copy.options.format is ast.CopyFormat.BINARY:
        raise ConfigError("the shell cannot copy binary data", hint="Use the format text or csv.")
    if copy.query:
        return copy.query
    return select_of(copy, names_of(copy, () if copy.columns else (await execute(columns_query(copy))).rows[0][0]))


class RowWriter:
    """Converts rows from a client to the data of a COPY TO. `formulas` sees every cell of CSV."""

    def __init__(self, options: ast.CopyOptions, columns: Iterable[ColumnInfo], formulas: Formulas) -> None:
        self._cell = formulas.cell if options.format is ast.CopyFormat.CSV else None
        names = [column.name for column in columns]
        self._writer = CopyWriter(options, names)
        self.first = self._writer.first and self.data([tuple(names)])

    def data(self, rows: Iterable[Row]) -> bytes:
        """The data of these rows."""
        write = self._writer.row
        return b"".join([write([None if value is None else self._encoded(value) for value in row]) for row in rows])

    def _encoded(self, value: Value) -> bytes:
        data = text_of(_as_array(value) if isinstance(value, list) else value)
        return data if self._cell is None else self._cell(data.decode()).encode()


def _as_array(elements: list[Value]) -> Value:
    """Clients get arrays as lists."""
    array = tuple([_as_array(each) if isinstance(each, list) else each for each in elements])
    return with_bounds(array, elements.lower_bounds) if isinstance(elements, BoundedList) else array


# --- FROM ------------------------------------------------------------------------------------------------------------


async def _columns_to_fill(session: Session, copy: ast.Copy) -> Sequence[ColumnInfo]:
    """A query of the table has them, but needs the privilege SELECT.

    The catalog is the second choice, since a transaction that reads it conflicts with every change of the schema.
    """
    query, is_open = await query_of(session.execute, copy), session.transaction_status is TransactionStatus.OPEN
    if is_open:
        await session.execute("SAVEPOINT mynode_copy")
    try:
        columns: Sequence[ColumnInfo] = (await session.execute(f"{query} LIMIT 0")).columns
    except InsufficientPrivilegeError:
        if is_open:
            await session.execute("ROLLBACK TO mynode_copy")
        columns = await _columns_in_catalog(session, copy)
    if is_open:
        await session.execute("RELEASE mynode_copy")
    return columns


async def _columns_in_catalog(session: Session, copy: ast.Copy) -> list[ColumnInfo]:
    found = await session.execute(_TYPES.format(usual_columns(copy)))
    types = {str(name): str(type_name) for name, type_name in found.rows}
    names = names_of(copy, list(types))
    await session.execute(f"EXPLAIN {empty_insert_of(copy, names)}")  # It checks the names and the privilege INSERT.
    return [ColumnInfo(name, types.get(name, "text")) for name in names]


class Incoming:
    """A COPY FROM that takes its data in pieces. All rows are one transaction, unless the session has one already.

    After an error, no row stays: its own transaction is rolled back, and the session's has failed. But outside a
    transaction, `copy_from_atomic_enabled` can be off; then the rows before the error are committed.

    Attributes:
        count: how many rows were inserted so far.
        warning: what is probably wrong with the file, although it was loaded.
    """

    def __init__(
        self,
        session: Session,
        copy: ast.Copy,
        columns: Sequence[ColumnInfo],
        tell: Callable[[Result], None],
        *,
        is_file: bool,
    ) -> None:
        """Use `begin`."""
        self.warning: str | None = None
        self._session = session
        self._tell = tell
        self._copy = copy
        self._columns = columns
        self._names = [column.name for column in columns]
        self._reader = reader_for(copy.options, self._names, number_columns(columns), skips_blank=is_file)
        self._insert = insert_of(copy, self._names)
        self._is_own_transaction = self._has_rows = False
        self._is_file = is_file
        self._layout: Layout | None = None
        self._dates = DateOrder(())
        self._gathered = GatheredLines()
        self._rejects: Rejects | None = None
        self.count = 0

    @classmethod
    async def begin(
        cls, session: Session, copy: ast.Copy, tell: Callable[[Result], None], *, is_file: bool = False
    ) -> Incoming:
        """Prepare for the data. Raises the error of a table or column that does not exist.

        Args:
            tell: gets each result that can have notices, such as those of triggers.
            is_file: whether the data is a file that a person may have saved; see `file_layout`.
        """
        try:
            columns = await _columns_to_fill(session, copy)
        except MyNodeError as error:
            error.position = None  # The user has not written these statements.
            raise
        incoming = cls(session, copy, columns, tell, is_file=is_file)
        if is_file and (await session.execute(_HAS_DATE_ORDER)).rows[0] == (False,):
            incoming._dates = DateOrder(columns)
        if copy.options.ignores_errors:
            types = await session.execute(TYPES_QUERY.format(usual_columns(copy)))
            incoming._rejects = Rejects(copy.options, incoming._names, types.rows[0][0])
        if session.transaction_status is TransactionStatus.IDLE:
            if (await session.execute("SHOW copy_from_atomic_enabled")).rows[0] == ("off",):
                return incoming
            incoming._is_own_transaction = True
            await session.begin()
        async with incoming.all_or_nothing():
            await session.execute(DEFER_REFERENCES)
        return incoming

    @asynccontextmanager
    async def all_or_nothing(self) -> AsyncIterator[None]:
        """If the block fails, make sure that the rows so far cannot be committed."""
        try:
            yield
        except BaseException:
            session = self._session
            if session.transaction_status is TransactionStatus.OPEN and not self._is_own_transaction:
                with trio.move_on_after(_FAILING_S, shield=True), suppress(MyNodeError):
                    await session.execute(_NOT_SQL)
            if self._is_own_transaction or session.transaction_status is TransactionStatus.OPEN:
                session.abandon()
            raise

    async def take(self, data: bytes) -> None:
        """Insert the rows that this data completes."""
        async with self.all_or_nothing():
            if self._is_file and self._layout is None:
                self._layout = Layout(data, self._copy.options, self._names)
                self.warning = self._layout.warning
                self._refuse(self._layout.problem)
            self._reader.feed(data)
            await self._insert_rows()

    async def end(self) -> int:
        """All data has arrived: commit. Returns the number of rows."""
        async with self.all_or_nothing():
            self._reader.end()
            await self._insert_rows()
            if not self._has_rows:  # It must still be allowed, and fire its statement triggers.
                self._tell(await self._session.execute(empty_insert_of(self._copy, self._names)))
            if self._session.transaction_status is not TransactionStatus.IDLE:
                self._refuse(self._dates.problem)
                await self._finish()
            elif (doubt := self._dates.problem) is not None:
                self.warning = f"line {doubt.line}: {doubt.error.message}, and was read month first"
        if self._rejects is not None:
            self._tell(Result((), [], "COPY", -1, Version(0), notices=self._rejects.summary()))
        if self._is_own_transaction:
            self._tell(await self._session.commit())
        return self.count

    async def _finish(self) -> None:
        try:
            self._tell(result := await self._session.execute(CHECK_REFERENCES))
        except MyNodeError as error:
            error.detail, line = self._gathered.of_error(error.detail)
            if line is not None:
                self._explain(error, line)
            raise
        if result.tag.startswith("COPY"):
            self.count = result.rows_affected

    async def _insert_rows(self) -> None:
        rows: list[Fields] = []
        lines: list[int] = []
        unreadable = None
        try:
            for fields in self._reader.rows():
                self._dates.look_at(fields, self._reader.line)
                if self._is_file and self.warning is None and len(fields) > 1 and not any(fields):
                    self.warning = (
                        f"line {self._reader.line} has only empty fields, and was read as a row. "
                        f"To leave such rows out, add WHERE {quoted(self._names[0])} IS NOT NULL."
                    )
                rows.append(fields)
                lines.append(self._reader.line)
        except SqlError as error:
            unreadable = Problem(self._reader.line, error)  # An earlier line may have an error, too.
        if self._rejects is not None and rows:
            good = await self._good_ordinals(self._rejects, rows, lines)
            rows, lines = [rows[at] for at in good], [lines[at] for at in good]
        repetition = Repetition(self._insert, rows)
        try:
            while (call := repetition.next_call()) is not None:
                repetition.ran(result := await self._session.execute_call(call))
                self._gathered.add(result.tag, lines[repetition.result.runs - result.runs : repetition.result.runs])
                self._tell(result)
                self._has_rows = True
        except MyNodeError as error:
            done = repetition.result.runs
            error.detail, at = without_copied_row(error.detail, len(rows) - done)
            if at is not None:
                self._explain(error, lines[done + at], rows[done + at])
            raise
        self._refuse(unreadable)
        self.count += repetition.result.rows_affected

    async def _good_ordinals(self, rejects: Rejects, rows: Sequence[Fields], lines: Sequence[int]) -> list[int]:
        result, good = await self._session.execute(rejects.query, (rejects.parameter(rows),)), list[int]()
        try:
            for each in rejects.sifted(rows, lines, result.rows[0][0]):
                if isinstance(each, int):
                    good.append(each)
                else:
                    self._tell(replace(result, notices=(each,)))
        except SqlError as error:
            self._refuse(Problem(rejects.line, error))
        return good

    def _refuse(self, problem: Problem | None) -> None:
        if problem is not None:
            self._explain(problem.error, problem.line)
            raise problem.error

    def _explain(self, error: MyNodeError, line: int, row: Fields | None = None) -> None:
        """Add the line and the column to the error, and the option that may help."""
        at = None if row is None else field_at_fault(self._columns, row, error.message)
        column = "" if at is None else f", column {self._names[at]}"
        error.message = f"{_ROW_NUMBER.sub('', error.message)} (COPY {self._copy.table}, line {line}{column})"
        error.position = None
        if row is not None and at is not None:
            error.hint = hint_for_value(str(row[at]), is_number=at in number_columns(self._columns)) or error.hint
        if error.hint is None and self._layout is not None:
            error.hint = self._layout.hint_for(line)


def file_data(path: Path, encoding: str) -> Generator[bytes]:
    """The content of a file in pieces, without a byte order mark. If the mark says so, it is converted from UTF-16.

    Raises `ConfigError` if it cannot be read.
    """
    try:
        with path.open("rb") as file:
            data = file.read(_CHUNK_BYTES)
            pieces = chain([data.removeprefix(codecs.BOM_UTF8)], iter(lambda: file.read(_CHUNK_BYTES), b""))
            if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
                pieces = chain(text.encode(encoding) for text in codecs.iterdecode(pieces, "utf-16"))
            yield from pieces
    except OSError as error:
        raise ConfigError(f"cannot read {path}: {error.strerror}") from error
    except UnicodeError as error:
        raise ConfigError(f"cannot read {path} as UTF-16: {error}") from error
