"""Rounds: most clients send a few messages about one statement at once, and then wait for the replies.

| the client sends                                     | for example                                  |
|------------------------------------------------------|----------------------------------------------|
| Bind, Execute and Sync, perhaps with Describe, Close | any driver's prepared statement              |
| the same after Parse of the unnamed statement        | a statement with parameters                  |
| Query with a single statement                        | a statement with literals                    |
| such a Query, and at once the next round             | the BEGIN of JDBC and Npgsql                 |
| Parse, perhaps Describe, and Sync or Flush           | lib/pq and PDO, before each run              |
| the same, but Bind follows at once as the next round | postgres.js                                  |
| Query without a statement                            | a pool's test of the connection              |
| Close of a statement and Sync, or DEALLOCATE         | tokio-postgres and PDO, after each run       |
| several rounds, without waiting in between           | postgres.js, when all connections are busy   |
| a few statements, see `postgres.series`              | asyncpg's pool                               |

This module never reports an error and never waits: it declines whatever is unusual, and `PostgresConnection` then does
the work.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache
from struct import Struct
from struct import error as struct_error
from typing import Final

from mynode.base.caches import cached
from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.limits import PORTION, SHORT_STATEMENT_CHARS
from mynode.postgres import replies
from mynode.postgres.codec import Codec
from mynode.postgres.formats import lacks_types, shape, with_types
from mynode.postgres.portals import Portal, is_suspended
from mynode.postgres.replies import message
from mynode.postgres.requests import Bind, Close, Describe, Execute, Parse, Sync, whole_requests
from mynode.postgres.series import SYNC, Scripts, Series, up_to_sync
from mynode.postgres.session import PostgresSession
from mynode.postgres.statements import DECODERS_KEPT, Statement, is_ordinary
from mynode.session.api import (
    ColumnInfo,
    Completion,
    Row,
    StatementReply,
    StatementRequest,
    TransactionStatus,
    origins_of,
)
from mynode.sql.syntax.tokens import locate_statements
from mynode.values.sizes import has_long_value
from mynode.values.types import SqlType

_BIND, _CLOSE, _PARSE, _QUERY = b"BCPQ"
_DESCRIBE_PORTAL: Final = [Describe(True, "")]
_CLOSE_PORTAL: Final = [Close(True, "")]
_LONGEST_END: Final = 29
_INT32: Final = Struct("!i").unpack_from
_FLUSH: Final = message(b"H")
_PINGS: Final = tuple(message(b"Q", text + b"\0") for text in (b"", b";", b"-- ping"))
_DEALLOCATE: Final = re.compile(r"(?i:deallocate) ([a-z_]{1,30}[0-9][a-z_0-9]{0,30})")
"""With a name as drivers invent them. It is no keyword, and needs no folding."""
_ENDINGS_KEPT: Final = 256
_DECLINED: Final = (MyNodeError, ValueError, struct_error)


class _Preparation(Frozen):
    """A round that only prepares a statement.

    Attributes:
        parse: the bytes of its `Parse` after the name.
        tells_types, has_sync: whether it has a `Describe`, and a `Sync`.
        data: all its bytes.
    """

    name: str
    parse: bytes
    tells_types: bool
    has_sync: bool
    data: bytes


class Rounds:
    """The rounds of one client.

    Args:
        statements: the client's prepared statements, by name.
        keep: counts the memory of a new one.

    Attributes:
        statement: that of the last round that has run one; None before the first, and after `take_portal`.
        rest: the bytes after the last round.
        series: that of the last round, until all its statements are answered.
    """

    __slots__ = (
        "_codec", "_keep", "_offset", "_outcome", "_preparation", "_query", "_scripts", "_session", "_statements",
        "_values", "rest", "series", "statement",
    )  # fmt: skip

    def __init__(
        self,
        session: PostgresSession,
        statements: dict[str, Statement],
        keep: Callable[[Statement], None],
        scripts: Scripts,
    ) -> None:
        self._session = session
        self._statements = statements
        self._keep = keep
        self._scripts = scripts
        self._preparation: _Preparation | None = None
        self._codec = self._query = Codec(b"", tells_columns=True)
        self._values: Row = ()
        self._offset = 0
        self._outcome: tuple[Completion, tuple[ColumnInfo, ...]] | None = None
        self.statement: Statement | None = None
        self.rest = b""
        self.series: Series | None = None

    def request(self, data: bytes) -> StatementRequest | bytes | None:
        """If the bytes begin with a round, its request, which the caller must submit. Otherwise nothing changes.

        A round that needs no session gets its replies instead. The one in its `rest` then needs the session.
        """
        if not 5 < len(data) <= PORTION or self._session.has_signals:
            return None
        try:
            kind = data[0]
            if kind == _BIND:
                return self._bind_prepared(data) or self._split(data)
            if kind == _PARSE:
                return self._parse(data) or self._split(data)
            return self._read_query(data) if kind == _QUERY else self._close(data) if kind == _CLOSE else None
        except _DECLINED:
            return None

    def _bind_prepared(self, data: bytes) -> StatementRequest | None:
        at = data.index(0, 6) + 1
        statement = None if data[5] else self._statements.get(data[6 : at - 1].decode())
        if statement is None:
            return None
        return self._bind(statement, statement.shared or statement, data, at, replies.BOUND)

    def _bind(
        self, statement: Statement, keeper: Statement, data: bytes, at: int, before: bytes
    ) -> StatementRequest | None:
        codec = keeper.codec
        if codec is None or (values := codec.values(data, at)) is None:
            codec = _codec_of(statement, data, before)
            if codec is None or (values := codec.values(data, at)) is None:
                return None
            keeper.codec = codec
        return self._run(statement, codec, values[: statement.used], b"")

    def _run(self, statement: Statement, codec: Codec, values: Row, rest: bytes) -> StatementRequest:
        self.statement, self._codec, self._values, self.rest, self._outcome = statement, codec, values, rest, None
        return self._session.request(statement.sql, values, codec.types, statement.known_columns, codec.max_rows)

    def _parse(self, data: bytes) -> StatementRequest | None:
        end = 1 + _INT32(data, 1)[0]
        if end <= 5:
            return None
        at = data.index(0, 5, end) + 1
        name, parse, following = data[5:at], data[at:end], data[end:]
        if name != b"\0" or following[:1] != b"B":
            return self._prepare(name, parse, following, data) if end <= SHORT_STATEMENT_CHARS else None
        if following[5:7] != b"\0\0" or (shared := _parsed(parse)) is None:
            return None
        statement = Statement(shared.sql, shared.declared)
        request = self._bind(statement, shared, following, 7, replies.PARSED + replies.BOUND)
        if request is not None:
            self._statements[""] = statement
        return request

    def _prepare(self, name_bytes: bytes, parse: bytes, following: bytes, data: bytes) -> StatementRequest | None:
        name, last = name_bytes[:-1].decode(), following.removeprefix(message(b"D", b"S" + name_bytes))
        rest = b"" if last in (SYNC, _FLUSH) else last
        if not last or rest[:1] not in (b"", b"B") or (name and name in self._statements):
            return None
        if (shared := _parsed(parse)) is None:
            return None
        self._preparation = _Preparation(name, parse, last != following, last == SYNC, data.removesuffix(rest))
        self.rest = rest
        return self._session.description_request(shared.sql, shared.declared_types)

    def _read_query(self, data: bytes) -> StatementRequest | bytes | None:
        if (end := _INT32(data, 1)[0]) != data.index(0, 5):
            return None
        text, rest = data[5:end].decode(), data[end + 1 :]
        if ";" in text.rstrip("; \n") and (series := self._scripts.series(text)) is not None:
            return self._begin(series, rest)
        if (located := _only_statement(text)) is None:
            return self._answered_query(replies.EMPTY_QUERY) if data in _PINGS else None
        offset, sql = located
        found = _DEALLOCATE.fullmatch(sql) if sql[:1] in "Dd" else None
        if found and self._session.status is not TransactionStatus.FAILED and self._forget(found[1], rest):
            return self._answered_query(replies.command_complete("DEALLOCATE"), rest)
        return self._run_text(offset, sql, rest) if is_ordinary(sql) else None

    def _run_text(self, offset: int, sql: str, rest: bytes) -> StatementRequest:
        self._offset = offset
        self._statements.pop("", None)
        return self._run(Statement(sql), self._query, (), rest)

    def _answered_query(self, answer: bytes, rest: bytes = b"") -> bytes:
        """Like any `Query`, it ends the unnamed statement and portal."""
        self._statements.pop("", None)
        self.statement, self._codec, self._outcome, self.rest = Statement(""), self._query, None, rest
        return answer + replies.ready(self._session.status)

    def _close(self, data: bytes) -> bytes | None:
        end = data.index(0, 6) + 1
        is_round = data.startswith(message(b"C", b"S" + data[6:end]) + SYNC)
        if is_round and self._forget(data[6 : end - 1].decode(), data[end + len(SYNC) :]):
            return replies.CLOSED + replies.ready(self._session.status)
        return None

    def _forget(self, name: str, rest: bytes) -> bool:
        """A long statement is left to the connection, which counts its memory again."""
        statement = self._statements.get(name)
        if statement is None or len(statement.sql) > SHORT_STATEMENT_CHARS or rest[:1] not in (b"", b"B", b"P"):
            return False
        del self._statements[name]
        self.rest = rest
        return True

    def _split(self, data: bytes) -> StatementRequest | None:
        if (found := up_to_sync(data)) is None:
            return None
        parts, rest = found
        return self._begin(Series(parts=parts), rest) if rest or len(parts) > 1 else None

    def _begin(self, series: Series, rest: bytes) -> StatementRequest | None:
        self._session.client.is_cancelled = False
        if (request := self._next_of(series, rest)) is not None:
            self.series, self.rest = series, rest
        return request

    def go_on(self) -> StatementRequest | None:
        """The next request of the `series`. If None, the caller must run the rest of it."""
        try:
            return self._next_of(self.series or unreachable("a series has begun"), self.rest)
        except _DECLINED:
            return None

    def _next_of(self, series: Series, rest: bytes) -> StatementRequest | None:
        session, left = self._session, len(series.statements) + len(series.parts)
        sql = "" if not left else series.statements[0][1] if series.is_simple else self._text_of(series.parts[0])
        if left and (not is_ordinary(sql) or session.leaves_implicit(sql) or session.client.is_cancelled):
            return None
        series.is_implicit = not left or session.begins_implicit(sql, is_last=left == 1, is_simple=series.is_simple)
        if series.is_implicit:
            self.statement = None if left else self.statement  # Its portal has ended with the last transaction.
            return session.implicit_request()
        if series.is_simple:
            return self._run_text(*series.statements.popleft(), rest)
        data = series.parts[0] + SYNC
        if (request := self._bind_prepared(data) if data[0] == _BIND else self._parse(data)) is not None:
            self.rest = rest
            series.parts.popleft()
        return request

    def _text_of(self, part: bytes) -> str:
        """The statement that a part of a series runs; empty if it is unknown, or the part gives something a name."""
        if part[0] == _BIND:
            statement = self._statements.get(part[6 : part.index(0, 6)].decode())
        else:
            end = 1 + _INT32(part, 1)[0]
            is_bound = end <= SHORT_STATEMENT_CHARS and part[end + 5 : end + 7] == b"\0\0"
            statement = _parsed(part[6:end]) if is_bound else None
        return "" if statement is None or part[5] else statement.sql

    def answer(self, reply: StatementReply) -> bytes | None:
        """All replies to the round, given the statement's first reply. If None, the session still expects it.

        They are empty if the caller must `go_on` first.
        """
        if self._preparation is not None:
            return self._prepared(self._preparation, reply)
        completion, status, statement, codec = reply.completion, reply.transaction, self.statement, self._codec
        if completion is None or completion.notices or status is None:
            return None
        if (series := self.series) is not None and series.is_implicit:
            return self._add(series, b"") if self._session.accept(reply, status) else None
        if statement is None:
            return None
        columns = reply.columns or ()
        if not columns and (reply.rows or completion.tag.startswith("SELECT")):
            return None
        if (known := statement.known_columns) and columns is not known and columns != known:
            if lacks_types(columns):
                columns = with_types(columns, known)
            if not codec.tells_columns and columns is not known:
                return None
        tag: str | None = completion.tag
        if codec.max_rows:
            if len(reply.rows) > codec.max_rows or completion.tag.startswith("PORTAL"):
                return None
            tag = None if is_suspended(completion, len(reply.rows), codec.max_rows) else tag
        if reply.rows and has_long_value(reply.rows):
            return None
        try:
            result = codec.result(columns, reply.rows)
        except MyNodeError:
            return None
        if result is None or not self._session.accept(reply, status):
            return None
        if codec.tells_columns:
            statement.known_columns = columns
        self._outcome = completion, columns
        if series is not None:
            return self._add(series, result + _ending(tag, codec.after, None))
        return result + _ending(tag, codec.after, status)

    def _add(self, series: Series, answer: bytes) -> bytes:
        series.replies += answer
        if series.statements or series.parts or self._session.is_implicit:
            return b""
        self.series = None
        return series.replies + replies.ready(self._session.status)

    def _prepared(self, preparation: _Preparation, reply: StatementReply) -> bytes | None:
        types, columns, status = reply.parameter_types, reply.columns or (), reply.transaction
        if types is None or status is None:
            return None
        try:
            shared, told = _described((preparation.parse, types, columns, origins_of(columns)))
        except MyNodeError:
            return None
        if not self._session.accept(reply, status):
            return None
        statement = Statement(shared.sql, shared.declared, shared.description, shared.used, shared.inferred, columns)
        statement.shared, self._statements[preparation.name], self._preparation = shared, statement, None
        self._keep(statement)
        answer = replies.PARSED + told if preparation.tells_types else replies.PARSED
        return answer + replies.ready(status) if preparation.has_sync else answer

    def take_unread(self) -> bytes:
        """The requests of the last round that the caller must read again, because it has not been answered.

        That is the rest of a `series`, or all of a round that only prepares a statement. For the latter,
        `PostgresSession.describe` then finds the session's reply.
        """
        if self.series is not None:
            return self.series.unread
        preparation, self._preparation = self._preparation, None
        return b"" if preparation is None else preparation.data

    @property
    def is_simple(self) -> bool:
        """Whether the last round was a `Query`."""
        return self._codec is self._query

    @property
    def offset(self) -> int:
        """How many characters of the last round's text come before its statement."""
        return self._offset if self.is_simple else 0

    @property
    def before(self) -> bytes:
        """The replies of the last round that come before its result."""
        return self._codec.before

    @property
    def after(self) -> bytes:
        """See `Codec.after`."""
        return self._codec.after

    @property
    def max_rows(self) -> int:
        """The last round's limit for the rows; 0 for none."""
        return self._codec.max_rows

    def take_portal(self) -> Portal | None:
        """The unnamed portal as the last round has bound it; None if there was no round since the last call."""
        statement, self.statement, codec = self.statement, None, self._codec
        if statement is None:
            return None
        portal = Portal("", statement, self._values, codec.formats, codec.tells_columns)
        if self._outcome is not None:
            portal.has_run(*self._outcome)
        return portal


def _only_statement(sql: str) -> tuple[int, str] | None:
    """See `locate_statements`; None unless the text has exactly one."""
    if ";" in sql or "--" in sql or "/*" in sql:
        located = locate_statements(sql)
        return located[0] if len(located) == 1 and "traceparent=" not in sql else None
    text = sql.lstrip(" \t\n")
    return (len(sql) - len(text), text.rstrip()) if text[:1].isalpha() else None


def _lacks_parameters(parse: bytes) -> bool:
    return b"$1" not in parse


@cached(6, len, is_one_off=_lacks_parameters)
def _parsed(parse: bytes) -> Statement | None:
    """The statement for the bytes of a `Parse` after its name. All clients share it, only to keep its codec."""
    match whole_requests(message(b"P", b"\0" + parse)):
        case [Parse(_, sql, declared)] if _only_statement(sql) is not None:
            return Statement.prepared(sql, declared)
    return None


@cached(8, lambda described: len(described[0]), is_one_off=lambda described: _lacks_parameters(described[0]))
def _described(described: tuple[bytes, tuple[SqlType, ...], tuple[ColumnInfo, ...], object]) -> tuple[Statement, bytes]:
    """Like `_parsed`, with a description. Also returns the replies to a `Describe` of the statement."""
    parse, types, columns, _origins = described
    parsed = _parsed(parse) or unreachable("a round prepares one statement")
    shared = Statement(parsed.sql, parsed.declared)
    oids, _ = shared.describe(types, columns)
    return shared, replies.parameter_types(oids) + (shape(columns, ())[0] if columns else replies.NO_ROWS)


@lru_cache(_ENDINGS_KEPT)
def _ending(tag: str | None, after: bytes, status: TransactionStatus | None) -> bytes:
    ready = b"" if status is None else replies.ready(status)
    return (replies.SUSPENDED if tag is None else replies.command_complete(tag)) + after + ready


def _codec_of(statement: Statement, data: bytes, before: bytes) -> Codec | None:
    """The codec for a round that begins with `Bind`; None if it is not a round."""
    end = 1 + _INT32(data, 1)[0]
    if len(data) - end > _LONGEST_END:
        return None
    requests = whole_requests(data)
    if closes := requests[-2:-1] == _CLOSE_PORTAL:
        del requests[-2]
    match requests:
        case [Bind(portal="") as bind, *others, Execute("", max_rows), Sync()] if others in ([], _DESCRIBE_PORTAL):
            codec = Codec(before, replies.CLOSED if closes else b"", tells_columns=bool(others))
        case _:
            return None
    is_wide = len(bind.values) + len(bind.result_formats) > DECODERS_KEPT
    if is_wide or not is_ordinary(statement.sql) or statement.needs_description(bind):
        return None
    at = data.index(0, 6) + 1
    codec.head = data[at : at + 4 + 2 * len(bind.formats)]
    codec.tail, codec.rest_bytes = data[end - 2 - 2 * len(bind.result_formats) :], len(data) - end
    codec.decoders, codec.types = statement.decoders_for(bind), statement.parameter_types
    codec.formats, codec.max_rows = bind.result_formats, max_rows
    return codec
