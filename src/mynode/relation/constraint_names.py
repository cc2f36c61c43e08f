"""Default names of constraints, which are the same as in PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import count

from mynode.base.limits import MAX_IDENTIFIER_BYTES


def default_name(table_name: str, column_names: Sequence[str], ending: str) -> str:
    """The name `table_columns_ending`, such as `book_author_fkey`.

    If it is too long, the longer of the first two parts is shortened, or the second if both have the same length.
    PostgreSQL's `makeObjectName` does the same, and migrations rely on these names.
    """
    parts = [part.encode() for part in (table_name, "_".join(column_names)) if part]
    room = MAX_IDENTIFIER_BYTES - len(ending) - len(parts)
    while sum(map(len, parts)) > room:
        longest = max(reversed(range(len(parts))), key=lambda ordinal: len(parts[ordinal]))
        parts[longest] = parts[longest][:-1]
    return "_".join([*(part.decode(errors="ignore") for part in parts), ending])  # drops half a character at the end


def default_names(table_name: str, column_names: Sequence[str], ending: str) -> Iterator[str]:
    """Candidate names: the default name, then that name with the suffix 1, 2, 3, and so on."""
    yield default_name(table_name, column_names, ending)
    for number in count(1):
        yield default_name(table_name, column_names, f"{ending}{number}")
