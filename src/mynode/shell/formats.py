"""Output formats for programs: csv, json and markdown. (`tables` has the format for people.)

| | csv | json | markdown |
|---|---|---|---|
| a result | a header, then one line for each row | one line: an array of objects, with column names as keys | a table |
| NULL | nothing between the commas | `null` | an empty cell |
| an empty string | `""` | `""` | an empty cell |
| binary data | `\\x` and hexadecimal digits | the same, as a string | the same |
| times | as in SQL | the same, as a string | the same |
"""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterator, Sequence
from decimal import Decimal
from typing import Any, Final, Literal, TypeAlias

from mynode.client.result import Result
from mynode.session.api import Value
from mynode.shell.values import value_text

Format: TypeAlias = Literal["table", "csv", "json", "markdown"]


def csv_lines(result: Result, cell: Callable[[str], str] = str) -> Iterator[str]:
    """CSV by RFC 4180, but with line feeds only. Fields are quoted only where necessary.

    `cell` can change their texts.
    """
    yield ",".join(_csv_field(cell(column.name)) for column in result.columns)
    for row in result.rows:
        yield ",".join("" if value is None else _csv_field(cell(value_text(value))) for value in row)


def _csv_field(text: str) -> str:
    if text and not any(character in text for character in ',"\n\r'):
        return text
    return '"' + text.replace('"', '""') + '"'


def json_lines(result: Result) -> Iterator[str]:
    """JSON: one line for the whole result."""
    names = unique_names([column.name for column in result.columns])
    keys = [f"{json.dumps(name, ensure_ascii=False)}: " for name in names]
    objects = (
        "{" + ", ".join(key + _json_text(value) for key, value in zip(keys, row, strict=True)) + "}"
        for row in result.rows
    )
    yield f"[{', '.join(objects)}]"


def unique_names(names: Sequence[str]) -> list[str]:
    """The names, with `_2`, `_3`, … appended to repeated ones, so that a JSON object has all columns."""
    taken: set[str] = set()
    unique = []
    for name in names:
        candidate, number = name, 1
        while candidate in taken:
            number += 1
            candidate = f"{name}_{number}"
        taken.add(candidate)
        unique.append(candidate)
    return unique


def _json_text(value: Value | list[Any]) -> str:
    """The value in JSON. Binary data, times, NaN and infinity become strings; a NUMERIC keeps all its digits."""
    match value:
        case None | bool() | int() | str():
            return json.dumps(value, ensure_ascii=False)
        case float() if math.isfinite(value):
            return json.dumps(value)
        case Decimal() if value.is_finite():
            return value_text(value)
        case list():
            return f"[{', '.join(map(_json_text, value))}]"
    return json.dumps(value_text(value), ensure_ascii=False)


def markdown_lines(result: Result) -> Iterator[str]:
    """A table in GitHub's Markdown, with numbers aligned to the right."""
    yield _markdown_row([column.name for column in result.columns])
    marks = ["---:" if is_number(column.type_name) else "---" for column in result.columns]
    yield f"| {' | '.join(marks)} |"
    for row in result.rows:
        yield _markdown_row([value_text(value) for value in row])


def _markdown_row(cells: Sequence[str]) -> str:
    escaped = (cell.replace("\\", "\\\\").replace("|", "\\|").replace("\n", "<br>") for cell in cells)
    return f"| {' | '.join(escaped)} |"


_NUMBERS: Final = frozenset(("smallint", "integer", "bigint", "real", "double precision", "numeric", "oid"))


def is_number(type_name: str) -> bool:
    """Whether the type is numeric, so that its values are aligned to the right."""
    return type_name.partition("(")[0] in _NUMBERS
