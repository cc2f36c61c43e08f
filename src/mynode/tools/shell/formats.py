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
import re
from collections.abc import Iterator, Sequence
from decimal import Decimal
from itertools import batched
from typing import Any, Final, Literal, TypeAlias

from mynode.client.result import Result
from mynode.session.api import Value
from mynode.tools.shell.spreadsheets import Formulas
from mynode.tools.shell.values import column_texts, value_text

Format: TypeAlias = Literal["table", "csv", "json", "markdown"]

_ROWS_AT_ONCE: Final = 1_000
_NEEDS_QUOTES: Final = re.compile(r'[,"\n\r]')


def csv_lines(result: Result, formulas: Formulas | None = None) -> Iterator[str]:
    """CSV by RFC 4180, but with line feeds only. Fields are quoted only where necessary. `formulas` sees them."""
    yield ",".join(_csv_fields([column.name for column in result.columns], formulas))
    for rows in batched(result.rows, _ROWS_AT_ONCE, strict=False):
        columns = [_csv_fields(column_texts(values), formulas) for values in zip(*rows, strict=True)]
        yield from map(",".join, zip(*columns, strict=True))


def _csv_fields(texts: Sequence[str | None], formulas: Formulas | None) -> list[str]:
    if formulas is not None:
        texts = formulas.cells(texts)
    if "" in texts or _NEEDS_QUOTES.search("".join(filter(None, texts))):
        return ["" if text is None else _csv_field(text) for text in texts]
    return [text or "" for text in texts]


def _csv_field(text: str) -> str:
    return text if text and not _NEEDS_QUOTES.search(text) else '"' + text.replace('"', '""') + '"'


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
