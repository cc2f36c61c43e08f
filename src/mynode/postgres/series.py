"""Series: a few statements that a client sends at once, before it waits for the replies to all of them.

| the client sends                               | for example                                    |
|------------------------------------------------|------------------------------------------------|
| Query with several statements                  | asyncpg's pool, after each use of a connection |
| Bind and Execute two or three times, then Sync | the batches of pgx and Npgsql                  |

`postgres.rounds` runs each part of a series like a round of its own.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Sequence
from itertools import repeat
from struct import Struct
from typing import Final, TypeAlias

from mynode.base.caches import Cache
from mynode.base.limits import SHORT_STATEMENT_CHARS
from mynode.base.sql_errors import SqlError
from mynode.postgres.replies import message
from mynode.postgres.session import StatementFailed
from mynode.session.api import ErrorInfo
from mynode.sql.syntax.parser import parse
from mynode.sql.syntax.shapes import shape_of
from mynode.sql.syntax.tokens import locate_statements

Located: TypeAlias = tuple[int, str]
"""A statement, after the number of characters before it."""

SYNC: Final = message(b"S")
_INT32: Final = Struct("!i").unpack_from
_MOST_STATEMENTS: Final = 16
"""Of a `Query`. Its replies wait in memory until the last one has run."""
_PART: Final = re.compile(rb"P?BD?EC?")
_MOST_PARTS: Final = 3
"""A longer pipeline gains from running ahead (`postgres.portals`)."""
_MOST_MESSAGES: Final = 5 * _MOST_PARTS
_TRACE_PARENT: Final = re.compile(r"traceparent='[-0-9a-f]{55}'")


class Series:
    """The rest of a series that has begun.

    Attributes:
        statements: those of a `Query` that have not begun.
        parts: the same for the extended protocol: the messages about each statement, without `Sync`.
        replies: those to the statements that have ended.
        is_implicit: whether the running statement is the BEGIN or COMMIT of an implicit transaction.
    """

    __slots__ = ("is_implicit", "is_simple", "parts", "replies", "statements")

    def __init__(self, statements: Sequence[Located] = (), parts: Sequence[bytes] = ()) -> None:
        self.statements, self.parts, self.is_simple = deque(statements), deque(parts), not parts
        self.replies = b""
        self.is_implicit = False

    @property
    def unread(self) -> bytes:
        """The requests that have not begun."""
        return b"" if self.is_simple else b"".join(self.parts) + SYNC


class Scripts:
    """Splits the texts of a node's clients into statements, and remembers those with several."""

    def __init__(self) -> None:
        self._valid: Cache[str, tuple[str, Sequence[Located]]] = Cache(4)
        """By its shape, the first text that had no syntax error, and its statements."""

    def checked(self, sql: str) -> Sequence[Located]:
        """The statements of a `Query`.

        Raises `StatementFailed` if one of them has a syntax error: then none of them may run. If the error is only in
        the value of a literal, it may come when that statement runs, like those that PostgreSQL finds after parsing.
        """
        statements = _located(sql)
        if len(statements) > 1 and self._valid.get(key := _key_of(sql)) is None:
            for offset, text in statements:
                try:
                    parse(text)
                except SqlError as error:
                    raise StatementFailed(ErrorInfo.of(error)).moved(offset) from error
            if key and len(statements) <= _MOST_STATEMENTS:
                self._valid.put(key, len(sql), (sql, statements))
        return statements

    def series(self, sql: str) -> Series | None:
        """The series for a text; None unless a similar one has been `checked`."""
        if (known := self._valid.get(_key_of(sql))) is None:
            return None
        return Series(statements=known[1] if known[0] == sql else _located(sql))


def up_to_sync(data: bytes) -> tuple[list[bytes], bytes] | None:
    """The parts before the first `Sync`, and the bytes after it; None if they are unusual. Raises `struct.error`."""
    starts, at = [0], 0
    while data[at : at + 1] != b"S":
        (length,) = _INT32(data, at + 1)
        if length < 4 or len(starts) > _MOST_MESSAGES:
            return None
        starts.append(at := at + 1 + length)
    kinds = bytes([data[start] for start in starts[:-1]])
    parts = [data[starts[found.start()] : starts[found.end()]] for found in _PART.finditer(kinds)]
    if not 0 < len(parts) <= _MOST_PARTS or sum(map(len, parts)) != at or not data.startswith(SYNC, at):
        return None
    return parts, data[at + len(SYNC) :]


def _key_of(sql: str) -> str:
    """The same for texts that differ only in their literals; empty for a long text."""
    if len(sql) > SHORT_STATEMENT_CHARS:
        return ""
    shape = shape_of(sql)
    return sql if shape is None else shape.key


def _located(sql: str) -> list[Located]:
    """The statements, each with the `traceparent` of a comment that stands before, between or after them."""
    statements = locate_statements(sql)
    if "traceparent=" not in sql:
        return statements
    starts = [*(offset for offset, _ in statements), len(sql)]
    ends = [0, *(offset + len(text) for offset, text in statements)]
    found = next(filter(None, map(_TRACE_PARENT.search, repeat(sql), ends, starts)), None)
    return statements if found is None else [(offset, f"{text} /*{found[0]}*/") for offset, text in statements]
