"""A small client of PostgreSQL's protocol. It needs no driver and no thread, so the simulation can use it too."""

from __future__ import annotations

import re
import struct
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import aclosing, asynccontextmanager, contextmanager, suppress
from random import Random
from typing import Final, TypeAlias

import trio

from mynode.base.errors import OutcomeUnknownError
from mynode.tools.verification.checkers.history import Level
from mynode.tools.verification.workloads.databases import Call, Database, Execute, NotDone, Rows, Unknown, not_done

Connect: TypeAlias = Callable[[], Awaitable[trio.abc.Stream]]
"""Opens a connection to any node. Raises `OSError`."""

_VERSION: Final = struct.pack("!HH", 3, 0)
_HEADER: Final = struct.Struct("!ci")


class PostgresDatabase(Database):
    """One connection, and a new one after each failure. One task uses it.

    It chooses at random whether it uses the simple or the extended protocol, whether it sends a transaction's
    statements all at once, and whether it sets `statement_timeout` and `lock_timeout` or just hangs up at its deadline.
    """

    def __init__(
        self,
        connect: Connect,
        timeout_s: float,
        random: Random,
        level: Level = Level.SERIALIZABLE,
        *,
        way: str = "PostgreSQL",
    ) -> None:
        self._connect = connect
        self._timeout_s = timeout_s
        self._random = random
        self._stream: trio.abc.Stream | None = None
        self._received = bytearray()
        self._is_idle = True
        self.notifications = []
        self.level = level
        self.name = f"{way}, {level.value}, {timeout_s:g} s"

    @property
    def is_connected(self) -> bool:
        """False if the next statement opens a new session."""
        return self._stream is not None

    async def execute(self, sql: str, *parameters: int | str) -> Rows:
        """See `Database`."""
        await self._prepare()
        return (await self._run([(sql, parameters)], commits=True))[0]

    async def execute_all(self, calls: Sequence[Call]) -> list[Rows]:
        """See `Database`. Statements that are sent at once are a transaction even without BEGIN."""
        if self._random.random() < 0.3:
            return await super().execute_all(calls)
        await self._prepare()
        return await self._run(calls, commits=True)

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[Execute]:
        """See `Database`."""

        async def execute(sql: str, *parameters: int | str) -> Rows:
            return (await self._run([(sql, parameters)], commits=False))[0]

        await self._prepare()
        await execute("BEGIN")
        try:
            yield execute
        except NotDone:
            if self._stream is not None:  # after a savepoint, a failed transaction still holds locks
                with suppress(NotDone):
                    await execute("ROLLBACK")
            raise
        await self._run([("COMMIT", ())], commits=True)

    @asynccontextmanager
    async def session(self) -> AsyncIterator[Execute]:
        """See `Database`."""
        async with aclosing(self):
            yield self.execute

    async def aclose(self) -> None:
        """Close the connection."""
        stream, self._stream = self._stream, None
        self._received.clear()
        if stream is not None:
            await trio.aclose_forcefully(stream)

    async def _prepare(self) -> None:
        """Connect, or roll back a transaction that has failed."""
        if self._stream is None:
            pairs = b"".join(_texts(name, str(value)) for name, value in self._settings().items())
            await self._exchange(_message(b"", _VERSION + pairs + b"\0"), commits=False)
        elif not self._is_idle:
            await self._run([("ROLLBACK", ())], commits=False)

    def _settings(self) -> dict[str, object]:
        return {
            "user": "mynode",
            "default_transaction_isolation": self.level.value,
            "statement_timeout": self._random.choice((0, round(500 * self._timeout_s))),
            "lock_timeout": self._random.choice((0, 0, 0, 30)),
            "deadlock_timeout": self._random.choice((10, 200)),
        }

    async def _run(self, calls: Sequence[Call], *, commits: bool) -> list[Rows]:
        if self._random.random() < 0.5:
            return await self._exchange(_message(b"Q", _texts(";".join(map(_with_literals, calls)))), commits=commits)
        return await self._exchange(b"".join(map(_extended, calls)) + _message(b"S", b""), commits=commits)

    async def _exchange(self, request: bytes, *, commits: bool) -> list[Rows]:
        """Send a request and return each statement's rows. If it `commits`, silence leaves its outcome unknown."""
        try:
            with trio.fail_after(self._timeout_s):
                stream = self._stream = self._stream or await self._connect()
                await stream.send_all(request)
                results, error = await self._read_until_ready(stream)
        except (OSError, trio.BrokenResourceError, trio.TooSlowError) as lost:
            await self.aclose()
            raise (Unknown if commits else NotDone)(repr(lost)) from lost
        if not error:
            return results
        if commits and error["C"] == OutcomeUnknownError.sqlstate:
            raise Unknown(error["M"])
        raise not_done(error["C"], error["M"])

    async def _read_until_ready(self, stream: trio.abc.Stream) -> tuple[list[Rows], dict[str, str]]:
        """The rows of each statement, and the fields of the error, if there is one."""
        results: list[Rows] = []
        rows: list[list[str | None]] = []
        error: dict[str, str] = {}
        while True:
            kind, body = await self._read_message(stream)
            match kind:
                case b"D":
                    rows.append(_row(body))
                case b"C":
                    results.append(rows)
                    rows = []
                case b"A":
                    self.notifications.append(body[4:].decode().split("\0")[1])
                case b"E":
                    error = _error_fields(body)
                case b"W":
                    return results, error
                case b"Z":
                    self._is_idle = body == b"I"
                    return results, error

    async def _read_message(self, stream: trio.abc.Stream) -> tuple[bytes, bytes]:
        kind, length = _HEADER.unpack(await self._read(stream, _HEADER.size))
        return kind, await self._read(stream, length - 4)

    async def _read(self, stream: trio.abc.Stream, length: int) -> bytes:
        while len(self._received) < length:
            if not (data := await stream.receive_some()):
                raise ConnectionResetError("the node has closed the connection")
            self._received += data
        taken = bytes(self._received[:length])
        del self._received[:length]
        return taken


class ReplicationConnection(PostgresDatabase):
    """A connection with `replication=database`. Its methods raise `NotDone`."""

    def _settings(self) -> dict[str, object]:
        return {"user": "mynode", "replication": "database", "wal_sender_timeout": round(1000 * self._timeout_s)}

    async def query(self, sql: str) -> Rows:
        """Run a command or a statement, perhaps within a transaction. After START_REPLICATION, messages follow."""
        if self._stream is None:
            await self._prepare()
        return next(iter(await self._exchange(_message(b"Q", _texts(sql)), commits=False)), ())

    async def next_message(self) -> tuple[int, bytes | None]:
        """A message of the output plugin after its position; or that of a keepalive, and None."""
        with self._open_stream() as stream:
            while (found := await self._read_message(stream))[0] != b"d":
                if found[0] == b"E":
                    error = _error_fields(found[1])
                    raise not_done(error["C"], error["M"])
        body = found[1]
        return int.from_bytes(body[1:9]), body[25:] if body[:1] == b"w" else None

    async def confirm(self, position: int) -> None:
        """Say that all transactions up to this position are applied."""
        with self._open_stream() as stream:
            await stream.send_all(_message(b"d", b"r" + 3 * position.to_bytes(8) + bytes(9)))

    @contextmanager
    def _open_stream(self) -> Iterator[trio.abc.Stream]:
        assert self._stream is not None
        try:
            with trio.fail_after(self._timeout_s):
                yield self._stream
        except (OSError, trio.BrokenResourceError, trio.TooSlowError) as lost:
            raise NotDone(repr(lost)) from lost


def _error_fields(body: bytes) -> dict[str, str]:
    return {field[0]: field[1:] for field in body.decode().split("\0") if field}


def _message(kind: bytes, body: bytes) -> bytes:
    return kind + (len(body) + 4).to_bytes(4) + body


def _texts(*texts: str) -> bytes:
    return b"".join(text.encode() + b"\0" for text in texts)


def _with_literals(call: Call) -> str:
    """The workloads' parameters are numbers or texts of digits, which SQL writes as Python does."""
    sql, parameters = call
    return re.sub(r"\$(\d)", lambda found: repr(parameters[int(found[1]) - 1]), sql)


def _extended(call: Call) -> bytes:
    """Parse, Bind and Execute, without names, and with all values as texts."""
    sql, parameters = call
    values = b"".join(len(text).to_bytes(4) + text.encode() for text in map(str, parameters))
    return (
        _message(b"P", _texts("", sql) + bytes(2))
        + _message(b"B", _texts("", "") + bytes(2) + len(parameters).to_bytes(2) + values + bytes(2))
        + _message(b"E", _texts("") + bytes(4))
    )


def _row(body: bytes) -> list[str | None]:
    values, rest = [], body[2:]
    while rest:
        length = int.from_bytes(rest[:4], signed=True)
        values.append(None if length < 0 else rest[4 : 4 + length].decode())
        rest = rest[4 + max(length, 0) :]
    return values
