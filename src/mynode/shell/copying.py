"""COPY in the shell. MyNode's own protocol has no COPY, so the shell turns it into statements with parameters."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Iterable, Sequence
from pathlib import Path
from typing import Final

from mynode.base.errors import ConfigError, MyNodeError
from mynode.base.frozen import Frozen
from mynode.client.plain_values import plain_value
from mynode.client.repetition import Repetition
from mynode.client.session import Session
from mynode.postgres.copy_data import CopyWriter, Fields, reader_for
from mynode.postgres.copying import insert_of, is_copy
from mynode.postgres.formats import text_of
from mynode.session.api import ColumnInfo, Row, TransactionStatus
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.parser import parse
from mynode.sql.syntax.tokens import split_statements
from mynode.values.types import Value

_COMMAND: Final = re.compile(
    r"(?P<what>\(.*\)|.*?)\s+(?P<way>from|to)\s+(?P<file>'(?:[^']|'')+'|[^\s;']+)(?P<options>.*)",
    re.IGNORECASE | re.DOTALL,
)
_CHUNK_BYTES: Final = 1024 * 1024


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
    if not is_copy(sql):
        return False
    try:
        copy = parse(sql)
    except MyNodeError:
        return False
    return isinstance(copy, ast.Copy) and copy.is_from


def copy_statement(sql: str) -> ast.Copy | None:
    """The statement, if it is a COPY. Raises the `SqlError` of an invalid one."""
    copy = parse(sql) if is_copy(sql) else None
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


def query_of(copy: ast.Copy) -> str:
    """The query whose rows a COPY TO writes."""
    return copy.query or f"SELECT {_names(copy) or '*'} FROM {_table(copy)}"


class RowWriter:
    """Converts rows from a client to the data of a COPY TO."""

    def __init__(self, options: ast.CopyOptions, columns: Iterable[ColumnInfo]) -> None:
        self._writer = CopyWriter(options, [column.name for column in columns])
        self.first = self._writer.first

    def data(self, rows: Iterable[Row]) -> bytes:
        """The data of these rows."""
        write = self._writer.row
        return b"".join([write([None if value is None else _encoded(value) for value in row]) for row in rows])


def _encoded(value: Value) -> bytes:
    # Clients get arrays as lists.
    return text_of(plain_value(value) if isinstance(value, list) else value)


# --- FROM ------------------------------------------------------------------------------------------------------------


class Incoming:
    """A COPY FROM that takes its data in pieces. All rows are one transaction, unless the session has one already."""

    def __init__(self, session: Session, copy: ast.Copy, columns: Sequence[ColumnInfo]) -> None:
        """Use `begin`."""
        self._session = session
        self._table = _table(copy)
        self._reader = reader_for(copy.options, [column.name for column in columns])
        self._insert = insert_of(copy, columns)
        self._is_own_transaction = session.transaction_status is TransactionStatus.IDLE
        self._count = 0

    @classmethod
    async def begin(cls, session: Session, copy: ast.Copy) -> Incoming:
        """Prepare for the data. Raises the error of a table or column that does not exist."""
        if copy.options.format is ast.CopyFormat.BINARY:
            raise ConfigError("the shell cannot copy binary data", hint="Use the format text or csv.")
        described = await session.execute(f"SELECT {_names(copy) or '*'} FROM {_table(copy)} LIMIT 0")
        incoming = cls(session, copy, described.columns)
        if incoming._is_own_transaction:
            await session.begin()
        return incoming

    async def take(self, data: bytes) -> None:
        """Insert the rows that this data completes. An error rolls back the transaction, if the COPY began it."""
        self._reader.feed(data)
        await self._insert_rows()

    async def end(self) -> int:
        """All data has arrived: commit. Returns the number of rows."""
        self._reader.end()
        await self._insert_rows()
        if self._is_own_transaction:
            await self._session.commit()
        return self._count

    async def _insert_rows(self) -> None:
        lines: list[int] = []

        def rows() -> Iterable[Fields]:
            for fields in self._reader.rows():
                lines.append(self._reader.line)
                yield fields

        repetition = Repetition(self._insert, rows())
        is_done = False
        try:
            while (call := repetition.next_call()) is not None:
                repetition.ran(await self._session.execute_call(call))
            is_done = True
        except MyNodeError as error:
            done = repetition.result.runs
            line = lines[done] if done < len(lines) else self._reader.line
            error.message += f" (COPY {self._table}, line {line})"
            error.position = None
            raise
        finally:
            if self._is_own_transaction and not is_done:
                self._session.abandon()
        self._count += repetition.result.rows_affected


async def file_data(path: Path) -> AsyncIterator[bytes]:
    """The content of a file in pieces. Raises `ConfigError` if it cannot be read."""
    try:
        with path.open("rb") as file:
            while data := file.read(_CHUNK_BYTES):
                yield data
    except OSError as error:
        raise ConfigError(f"cannot read {path}: {error.strerror}") from error


def _names(copy: ast.Copy) -> str:
    return ", ".join(quoted(column.name) for column in copy.columns)


def _table(copy: ast.Copy) -> str:
    table = copy.table
    if table is None:
        raise AssertionError("a COPY of a query has no table")
    return quoted(table.name) if table.schema is None else f"{quoted(table.schema)}.{quoted(table.name)}"
