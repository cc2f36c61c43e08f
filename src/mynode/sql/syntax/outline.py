"""What a protocol must know of a statement before the session has parsed it. This takes far less time than parsing."""

from __future__ import annotations

import re
from enum import Enum, auto
from itertools import islice, repeat
from typing import Final, TypeAlias

from mynode.base.limits import MAX_STATEMENT_BYTES
from mynode.base.sql_errors import SqlError
from mynode.sql.syntax.tokens import locate_statements, tokenize

Located: TypeAlias = tuple[int, str]
"""A statement, after the number of characters before it."""


class Kind(Enum):
    """The kinds of statements, by their first word."""

    EMPTY = auto()
    QUERY = auto()
    """It may be a WITH that changes rows."""
    CHANGE = auto()
    COPY = auto()
    TRANSACTION_END = auto()
    """Also ROLLBACK TO. Only these can run in a failed transaction."""
    TRANSACTION_CONTROL = auto()
    MAINTENANCE = auto()
    """It may be one that `runs_alone`."""
    OTHER = auto()


_KINDS: Final = {
    word: kind
    for kind, words in {
        Kind.QUERY: "SELECT VALUES WITH TABLE (",
        Kind.CHANGE: "INSERT UPDATE DELETE",
        Kind.COPY: "COPY",
        Kind.TRANSACTION_END: "ABORT COMMIT END ROLLBACK",
        Kind.TRANSACTION_CONTROL: "BEGIN START SAVEPOINT RELEASE",
        Kind.MAINTENANCE: "ALTER CREATE DISCARD DROP REINDEX VACUUM",
    }.items()
    for word in words.split()
}
_WORD: Final = re.compile(r"\s*+([A-Za-z]++)(?![\w$])").match
_RETURNING: Final = re.compile("returning", re.IGNORECASE).search
_TRACE_PARENT: Final = re.compile(r"traceparent='[-0-9a-f]{55}'").search


def kind_of(text: str) -> Kind:
    """The kind of one statement. An invalid one may be of any kind."""
    if (word := _WORD(text)) is not None:
        kind = _KINDS.get(word[1].upper(), Kind.OTHER)
    elif not text.strip():
        return Kind.EMPTY
    else:
        kind = _KINDS.get(next(iter(_first_words(text, 1)), ""), Kind.OTHER)
    return Kind.OTHER if kind is Kind.COPY and len(text) > MAX_STATEMENT_BYTES else kind


def _first_words(text: str, count: int) -> list[str]:
    try:
        return [token.text.upper() for token in islice(tokenize(text), count)]
    except SqlError:
        return []


def may_return_rows(change: str) -> bool:
    """False if this INSERT, UPDATE or DELETE certainly has no RETURNING."""
    return _RETURNING(change) is not None


def may_lack_parameter(text: str, number: int) -> bool:
    """False if the statement names this parameter, even if only in a comment or a string."""
    return f"${number}" not in text


def runs_alone(text: str) -> bool:
    """Whether PostgreSQL refuses the statement in a transaction block."""
    words = _first_words(text, 4)
    is_global = words[1:2] in (["ALL"], ["DATABASE"], ["SYSTEM"]) and words[:2] != ["ALTER", "DATABASE"]
    return is_global or words[:1] == ["VACUUM"] or "CONCURRENTLY" in words


def statements_of(text: str) -> list[Located]:
    """Like `locate_statements`. Each gets the `traceparent` of a comment that stands before, between or after them."""
    statement = text.rstrip("; \n")
    if statement[:1].isalpha() and ";" not in statement and "--" not in statement and "/*" not in statement:
        return [(0, statement)]
    statements = locate_statements(text)
    if "traceparent=" not in text:
        return statements
    starts = [*(offset for offset, _ in statements), len(text)]
    ends = [0, *(offset + len(each) for offset, each in statements)]
    found = next(filter(None, map(_TRACE_PARENT, repeat(text), ends, starts)), None)
    return statements if found is None else [(offset, f"{each} /*{found[0]}*/") for offset, each in statements]
