"""The text of a `Query`, which can have several statements."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mynode.base.caches import Cache
from mynode.base.limits import SHORT_STATEMENT_CHARS
from mynode.base.sql_errors import SqlError
from mynode.server.postgres.session import StatementFailed
from mynode.session.api import ErrorInfo
from mynode.sql.syntax.outline import Located, statements_of
from mynode.sql.syntax.parser import parse
from mynode.sql.syntax.shapes import shape_of

_MOST_STATEMENTS: Final = 16


class Scripts:
    """Splits the texts of a node's clients into statements, and remembers those with several."""

    def __init__(self) -> None:
        self._valid: Cache[str, bool] = Cache(4)
        """The shapes of the texts that had no syntax error."""

    def checked(self, sql: str) -> Sequence[Located]:
        """The statements of a `Query`.

        Raises `StatementFailed` if one of them has a syntax error: then none of them may run. If the error is only in
        the value of a literal, it may come when that statement runs, like those that PostgreSQL finds after parsing.
        """
        statements = statements_of(sql)
        if len(statements) > 1 and self._valid.get(key := _key_of(sql)) is None:
            for offset, text in statements:
                try:
                    parse(text)
                except SqlError as error:
                    raise StatementFailed(ErrorInfo.of(error)).moved(offset) from error
            if key and len(statements) <= _MOST_STATEMENTS:
                self._valid.put(key, len(sql), True)
        return statements


def _key_of(sql: str) -> str:
    """The same for texts that differ only in their literals; empty for a long text."""
    if len(sql) > SHORT_STATEMENT_CHARS:
        return ""
    shape = shape_of(sql)
    return sql if shape is None else shape.key
