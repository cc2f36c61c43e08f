"""A replication connection to another server. libpq, through psycopg, does the protocol, TLS and the passwords."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import Final

import trio
lazy import psycopg

from mynode.base.sql_errors import PasswordRequiredError, SourceError
from mynode.loop.threads import NoThreadError, only_in_thread
from mynode.sql.execution.subscriptions.source import Login

type TextRow = tuple[str | None, ...]

_UNLESS_GIVEN: Final = {
    "connect_timeout": "15",
    "keepalives_idle": "20",
    "keepalives_interval": "5",
    "keepalives_count": "4",
}


class SourceConnection:
    """Its methods raise `SourceError`. One task may `send` while another one reads."""

    def __init__(self, raw: psycopg.pq.abc.PGconn) -> None:
        self._raw = raw
        self.version = raw.server_version

    async def query(self, sql: str) -> list[TextRow]:
        """Run a statement or a replication command. After one that starts a COPY, read its data with `take`."""
        with _as_source_error():
            self._raw.send_query(sql.encode())
            await self._flush()
            return await self._result()

    def take(self) -> bytes | None:
        """The next message of a COPY; None if it has not arrived yet. Raises `EOFError` at the end; call `finish`."""
        try:
            size, data = self._raw.get_copy_data(1)
            if size == 0:
                self._raw.consume_input()
                size, data = self._raw.get_copy_data(1)
        except psycopg.Error as error:
            raise _source_error(error) from None
        if size < 0:
            raise EOFError
        return bytes(data) if size else None

    async def readable(self) -> None:
        """Wait for more data, after `take` has returned None."""
        with _as_source_error():
            await trio.lowlevel.wait_readable(self._raw.socket)

    async def finish(self) -> None:
        """Read the result of a COPY that has ended."""
        with _as_source_error():
            await self._result()

    async def send(self, data: bytes) -> None:
        """Send a message during START_REPLICATION."""
        with _as_source_error():
            self._raw.put_copy_data(data)
            await self._flush()

    async def _flush(self) -> None:
        while self._raw.flush():
            await trio.lowlevel.wait_writable(self._raw.socket)

    async def _result(self) -> list[TextRow]:
        raw, status = self._raw, psycopg.pq.ExecStatus
        rows: list[TextRow] = []
        error: SourceError | None = None
        while True:
            while raw.is_busy():
                await trio.lowlevel.wait_readable(raw.socket)
                raw.consume_input()
            result = raw.get_result()
            if result is None or result.status in (status.COPY_OUT, status.COPY_IN, status.COPY_BOTH):
                break
            if result.status == status.FATAL_ERROR:
                error = _source_error(psycopg.errors.error_from_result(result))
                if error.code is None or error.code.startswith("57P"):  # The connection ends without another result.
                    break
            values = ([result.get_value(row, at) for at in range(result.nfields)] for row in range(result.ntuples))
            rows += [tuple(None if value is None else value.decode() for value in row) for row in values]
        if error is not None:
            raise error
        return rows


@asynccontextmanager
async def connected(login: Login) -> AsyncIterator[SourceConnection]:
    """A connection for the block. Raises `SourceError`, or the errors of `Login.check`."""
    try:
        connection = await only_in_thread(partial(_connect, login))
    except NoThreadError as error:
        raise SourceError(f"could not connect to the publisher: {error.strerror}") from error
    try:
        if login.needs_password and not connection.pgconn.used_password:
            raise PasswordRequiredError(
                "password is required", detail="Non-superuser cannot connect if the server does not request a password."
            )
        connection.pgconn.nonblocking = 1
        yield SourceConnection(connection.pgconn)
    finally:
        connection.close()


def _connect(login: Login) -> psycopg.Connection[tuple[object, ...]]:
    """Looking up the host and loading the driver take long, so this runs in a thread."""
    login.check()
    options: dict[str, str | int | None] = {**_UNLESS_GIVEN, "fallback_application_name": login.application_name}
    if login.needs_password:
        options["sslcertmode"] = "disable"
    options |= psycopg.conninfo.conninfo_to_dict(login.conninfo)
    options |= {"replication": "database", "client_encoding": "UTF8"}
    with _as_source_error("could not connect to the publisher"):
        return psycopg.connect(psycopg.conninfo.make_conninfo("", **options), autocommit=True)


@contextmanager
def _as_source_error(what: str = "the publisher has failed") -> Iterator[None]:
    try:
        yield
    except psycopg.Error as error:
        raise _source_error(error, what) from None


def _source_error(error: psycopg.Error, what: str = "the publisher has failed") -> SourceError:
    told = error.diag
    found = SourceError(
        f"{what}: {told.message_primary or ' '.join(str(error).split())}",
        detail=told.message_detail,
        hint=told.message_hint,
    )
    found.code = error.sqlstate
    return found
