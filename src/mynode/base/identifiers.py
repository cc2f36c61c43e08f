"""How a written name becomes the name of an object. SQL and every text that contains names follow these rules."""

from __future__ import annotations

import re
from typing import Final, Literal

from mynode.base.limits import MAX_IDENTIFIER_BYTES
from mynode.base.pausing import pause_if_due

_SPACES: Final = " \t\n\r\f\v"
_ITEMS: Final = {
    separator: re.compile(rf'\s*+("(?:[^"]++|"")*+"|[^"{separator}\s][^{separator}\s]*+)\s*+([{separator}]|\Z)', re.A)
    for separator in ",."
}


def fold(word: str) -> str:
    """The word with its ASCII letters in lower case. Other letters keep their case, as in PostgreSQL with UTF-8."""
    return word.encode().lower().decode()


def cut(name: str) -> str:
    """The name, cut to the maximum length between two characters. Migrations rely on that."""
    if len(name) < MAX_IDENTIFIER_BYTES // 4:
        return name
    return name[:MAX_IDENTIFIER_BYTES].encode()[:MAX_IDENTIFIER_BYTES].decode(errors="ignore")


def read_identifier(written: str) -> str:
    """The name that a word, or a text in double quotes, stands for."""
    return cut(written[1:-1].replace('""', '"')) if written.startswith('"') else fold(cut(written))


def split_identifiers(text: str, separator: Literal[",", "."]) -> list[str] | None:
    """The names in a list such as `a, "B"`, or the parts of `a."B"`. None if the syntax is invalid.

    It accepts what PostgreSQL's `SplitIdentifierString` does: a word ends only at a space or at the separator.
    """
    names: list[str] = []
    start = 0
    while item := _ITEMS[separator].match(text, start):
        pause_if_due()
        names.append(read_identifier(item[1]))
        if not item[2]:
            return names
        start = item.end()
    return None if text.strip(_SPACES) else names
