"""Rounds: most clients send one statement with all its messages at once, and then wait for its result.

| the client sends                                     | for example                       |
|------------------------------------------------------|-----------------------------------|
| Bind, Execute and Sync, perhaps with Describe        | any driver's prepared statement   |
| the same after Parse of the unnamed statement        | a statement with parameters       |
| Query with a single statement                        | a statement with literals         |
| such a Query, and at once the next round             | the BEGIN of JDBC and Npgsql      |

From one round of a statement to the next, only the values of its parameters change. So a `Codec` is made once. It
compares the bytes around these values, instead of reading them as messages. This module never reports an error and
never waits: it declines whatever is unusual, and `PostgresConnection` then does the work.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache
from struct import Struct
from struct import error as struct_error
from typing import Final

from mynode.base.errors import MyNodeError
from mynode.base.limits import PORTION, SHORT_STATEMENT_CHARS
from mynode.postgres import replies
from mynode.postgres.formats import Encode, shape
from mynode.postgres.portals import Portal, is_suspended, lacks_types
from mynode.postgres.requests import Bind, Describe, Execute, Parse, Request, RequestReader, Sync
from mynode.postgres.rows import data_rows
from mynode.postgres.session import PostgresSession
from mynode.postgres.statements import DECODERS_KEPT, Statement, is_ordinary
from mynode.session.api import ColumnInfo, Completion, Row, StatementReply, StatementRequest, TransactionStatus, Value
from mynode.sql.syntax.tokens import locate_statements
from mynode.values.sizes import has_long_value

_BIND, _PARSE, _QUERY = b"BPQ"
_INT32: Final = Struct("!i").unpack_from
_DESCRIBE: Final = [Describe(True, "")]
_LONGEST_END: Final = 22
_KEPT: Final = 256
_DECLINED: Final = (MyNodeError, ValueError, struct_error)


class Codec:
    """Reads the rounds of one statement that have the same formats, and writes their replies.

    Attributes:
        head: the bytes of `Bind` between its length and its first value.
        tail: all bytes after its last value.
        rest_bytes: how many of these come after `Bind`.
        formats: those of the result.
        tells_columns: whether the client asks for the columns.
        max_rows: its limit for the rows; 0 for none.
        before: the replies that come before the result.
    """

    __slots__ = (
        "_columns", "_encoders", "_opening",
        "before", "decoders", "formats", "head", "max_rows", "rest_bytes", "tail", "tells_columns", "types",
    )  # fmt: skip

    def __init__(self, before: bytes, *, tells_columns: bool) -> None:
        self.before, self.tells_columns = before, tells_columns
        self.head = self.tail = b""
        self.rest_bytes = self.max_rows = 0
        self.decoders: Sequence[Callable[[bytes], Value]] = ()
        self.types: tuple[str | None, ...] = ()
        self.formats: tuple[int, ...] = ()
        self._columns: tuple[ColumnInfo, ...] | None = None
        self._encoders: Sequence[Encode] = ()
        self._opening = b""

    @classmethod
    def of(cls, statement: Statement, data: bytes, before: bytes) -> Codec | None:
        """The codec for a round that begins with `Bind`; None if it is not a round."""
        end = 1 + _INT32(data, 1)[0]
        if len(data) - end > _LONGEST_END:
            return None
        match _requests(data):
            case [Bind(portal="") as bind, *others, Execute("", max_rows), Sync()] if others in ([], _DESCRIBE):
                codec = cls(before, tells_columns=bool(others))
            case _:
                return None
        is_wide = len(bind.values) + len(bind.result_formats) > DECODERS_KEPT
        if is_wide or not is_ordinary(statement.sql) or statement.needs_description(bind):
            return None
        codec.head = data[5 : data.index(0, 6) + 5 + 2 * len(bind.formats)]
        codec.tail, codec.rest_bytes = data[end - 2 - 2 * len(bind.result_formats) :], len(data) - end
        codec.decoders, codec.types = statement.decoders_for(bind), statement.parameter_types
        codec.formats, codec.max_rows = bind.result_formats, max_rows
        return codec

    def values(self, data: bytes) -> Row | None:
        """The parameters; None if the round is not like the first. Raises one of `_DECLINED` for an invalid one."""
        if not data.startswith(self.head, 5) or _INT32(data, 1)[0] + 1 + self.rest_bytes != len(data):
            return None
        at = 5 + len(self.head)
        values: list[Value] = []
        for decode in self.decoders:
            (length,) = _INT32(data, at)
            at += 4
            if length >= 0:
                values.append(decode(data[at : at + length]))
                at += length
            elif length == -1:
                values.append(None)
            else:
                return None
        return tuple(values) if data[at:] == self.tail else None

    def result(self, columns: tuple[ColumnInfo, ...], rows: Sequence[Row]) -> bytes | None:
        """All replies up to the last row. Raises what the encoders raise."""
        if columns is not self._columns:
            if lacks_types(columns):
                return None
            described, self._encoders = shape(columns, self.formats)
            if not columns:
                described = replies.NO_ROWS if self.before else b""
            self._columns, self._opening = columns, self.before + (described if self.tells_columns else b"")
        return self._opening + data_rows(self._encoders, rows) if rows else self._opening


class Rounds:
    """The rounds of one client.

    Args:
        statements: the client's prepared statements, by name.

    Attributes:
        statement: that of the last round; None before the first, and after `take_portal`.
        rest: the bytes after the last round.
    """

    __slots__ = ("_codec", "_offset", "_outcome", "_query", "_session", "_statements", "_values", "rest", "statement")

    def __init__(self, session: PostgresSession, statements: dict[str, Statement]) -> None:
        self._session = session
        self._statements = statements
        self._codec = self._query = Codec(b"", tells_columns=True)
        self._values: Row = ()
        self._offset = 0
        self._outcome: tuple[Completion, tuple[ColumnInfo, ...]] | None = None
        self.statement: Statement | None = None
        self.rest = b""

    def request(self, data: bytes) -> StatementRequest | None:
        """If the bytes begin with a round, its request, which the caller must submit. Otherwise nothing changes."""
        if not 5 < len(data) <= PORTION or self._session.has_signals:
            return None
        try:
            if data[0] == _BIND:
                statement = self._statements.get(data[6 : data.index(0, 6)].decode())
                is_round = statement is not None and self._bind(statement, statement, data, replies.BOUND)
            else:
                is_round = (data[0] == _QUERY and self._read_query(data)) or (data[0] == _PARSE and self._parse(data))
        except _DECLINED:
            return None
        statement, codec = self.statement, self._codec
        if not is_round or statement is None:
            return None
        self._outcome = None
        known = () if codec.tells_columns else statement.known_columns
        return self._session.request(statement.sql, self._values, codec.types, known, codec.formats, codec.max_rows)

    def _bind(self, statement: Statement, keeper: Statement, data: bytes, before: bytes) -> bool:
        codec = keeper.codec
        if codec is None or (values := codec.values(data)) is None:
            codec = Codec.of(statement, data, before)
            if codec is None or (values := codec.values(data)) is None:
                return False
            keeper.codec = codec
        self.statement, self._codec, self._values, self.rest = statement, codec, values[: statement.used], b""
        return True

    def _parse(self, data: bytes) -> bool:
        end = 1 + _INT32(data, 1)[0]
        if not 5 < end <= SHORT_STATEMENT_CHARS or data[end : end + 1] != b"B" or data[end + 5 : end + 7] != b"\0\0":
            return False
        if (first := _unnamed(data[:end])) is None:
            return False
        statement = Statement(first.sql, first.declared)
        if not self._bind(statement, first, data[end:], replies.PARSED + replies.BOUND):
            return False
        self._statements[""] = statement
        return True

    def _read_query(self, data: bytes) -> bool:
        if (end := _INT32(data, 1)[0]) != data.index(0, 5):
            return False
        located = _only_statement(data[5:end].decode())
        if located is None or not is_ordinary(located[1]):
            return False
        self._offset, sql = located
        self._statements.pop("", None)
        self.statement, self._codec, self._values, self.rest = Statement(sql), self._query, (), data[end + 1 :]
        return True

    def answer(self, reply: StatementReply) -> bytes | None:
        """All replies to the round, given the statement's first reply. If None, the session still expects it."""
        completion, status, statement, codec = reply.completion, reply.transaction, self.statement, self._codec
        if completion is None or completion.notices or status is None or statement is None:
            return None
        columns = reply.columns or ()
        if not columns and (reply.rows or completion.tag.startswith("SELECT")):
            return None
        if not (codec.tells_columns or columns == (statement.known_columns or columns)):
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
        return result + _ending(tag, status)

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


def _requests(data: bytes) -> list[Request]:
    """The requests in these bytes, unless the last is incomplete."""
    reader = RequestReader()
    reader.feed(data)
    found = list(reader.requests())
    return found if reader.is_between_requests else []


def _only_statement(sql: str) -> tuple[int, str] | None:
    """See `locate_statements`; None unless the text has exactly one."""
    if ";" in sql or "--" in sql or "/*" in sql:
        located = locate_statements(sql)
        return located[0] if len(located) == 1 and "traceparent=" not in sql else None
    text = sql.lstrip(" \t\n")
    return (len(sql) - len(text), text.rstrip()) if text[:1].isalpha() else None


@lru_cache(_KEPT)
def _unnamed(data: bytes) -> Statement | None:
    """The statement of this `Parse`, if it has no name. All clients share it, only to keep its codec."""
    match _requests(data):
        case [Parse("", sql, declared)] if _only_statement(sql) is not None:
            return Statement.prepared(sql, declared)
    return None


@lru_cache(_KEPT)
def _ending(tag: str | None, status: TransactionStatus) -> bytes:
    return (replies.SUSPENDED if tag is None else replies.command_complete(tag)) + replies.ready(status)
