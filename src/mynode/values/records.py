"""Row values: `SELECT t FROM t` returns each row of `t` as one value, which knows the names of its entries.

The text form is PostgreSQL's: `(1,"a b",)`. An entry that is NULL is empty. An entry is in double quotes if it is empty
text, or contains a space, a comma, a parenthesis, a quote or a backslash. Quotes and backslashes are doubled.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import InvalidTextRepresentationError
from mynode.values.portions import contains, in_quotes, joined

_NOT_PLAIN: Final = re.compile(r'[\s,()"\\]', re.ASCII)


class Record:
    """A row value. It equals others with equal entries, whatever their names are."""

    __slots__ = ("names", "values")

    def __init__(self, names: tuple[str, ...], values: tuple[Any, ...]) -> None:
        self.names = names
        self.values = values

    def __getitem__(self, ordinal: int) -> Any:
        return self.values[ordinal]

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Record) and self.values == other.values

    def __hash__(self) -> int:
        return hash(self.values)

    def __sizeof__(self) -> int:
        size: int = sum([value.__sizeof__() for value in self.values])
        return size


def format_record(record: Record, format_value: Callable[[Any], str]) -> str:
    """The text form. `format_value` formats one entry."""

    def shown(value: Any) -> str:
        if value is None:
            return ""
        if isinstance(value, bool):
            return "t" if value else "f"
        text = format_value(value)
        return in_quotes(text, '""') if not text or contains(text, _NOT_PLAIN) else text

    return f"({joined(map(shown, with_pauses(record.values)), ',')})"


_ENTRY_PIECE: Final = re.compile(r"""\\(?s:.)|"+|[,)]|[^\\",)]{1,10000}""")


def split_record(text: str, count: int) -> list[str | None]:
    """The texts of the `count` entries in a text form. Raises `InvalidTextRepresentationError`."""
    body = text.strip()
    entries: list[str | None] = []
    pieces: list[str] = []
    is_quoted, end = False, 0
    for match in with_pauses(_ENTRY_PIECE.finditer(body, 1) if body.startswith("(") else ()):
        piece = match[0]
        if piece in (",", ")") and not is_quoted:
            entries.append(joined(pieces, "") if pieces else None)
            pieces = []
            if piece == ")":
                end = match.end()
                break
            if len(entries) > count:
                end = len(body)
                break
        elif piece[0] == '"':
            inside = len(piece) - (not is_quoted)  # Inside quotes, a pair stands for one, and an odd one ends them.
            pieces.append('"' * (inside // 2))
            is_quoted = inside % 2 == 0
        else:
            pieces.append(piece.removeprefix("\\"))
    if end and end == len(body) and len(entries) == count:
        return entries
    detail = f"Too {'few' if len(entries) < count else 'many'} columns." if end == len(body) > 0 else None
    raise InvalidTextRepresentationError(f'malformed record literal: "{text[:60]}"', detail=detail)
