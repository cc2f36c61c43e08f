"""Finds out why a file that a person has saved does not fit its `\\copy`, and which option helps.

Nothing is guessed: the file is read with the options that were given, or not at all.
"""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from mynode.base.sql_errors import BadCopyFileFormatError, InvalidDatetimeError, SqlError
from mynode.server.postgres.copy_data import Fields
from mynode.session.api import ColumnInfo
from mynode.sql.syntax import ast

_SAMPLE_BYTES: Final = 64 * 1024
_SAMPLE_ROWS: Final = 30
_DELIMITERS: Final = {",": "','", ";": "';'", "\t": "E'\\t'", "|": "'|'"}
"""The usual separators, and how SQL writes them."""
_NUMERIC_DATE: Final = re.compile(r"\s*(\d\d?)([-/.])(\d\d?)\2\d\d", re.ASCII)
_DECIMAL_COMMA: Final = re.compile(r"\s*[-+]?[\d.' \u00a0\u202f]*,\d+\s*")
_GROUPED: Final = re.compile(r"\s*[-+]?\d{1,3}(?:[,' \u00a0\u202f]\d{3})+(?:\.\d+)?\s*")
_ORDER_HINT: Final = "If the day comes first, run SET datestyle = 'ISO, DMY' before; if the month, 'ISO, MDY'."


class Problem(NamedTuple):
    """An error, and the line of the file that it is about."""

    line: int
    error: SqlError


class _Row(NamedTuple):
    """A row that is not blank. `number` counts rows as HEADER does; `line` is the line on which it ends."""

    number: int
    line: int
    fields: list[str]


class Layout:
    """What the beginning of a file says about its separator and its header.

    Attributes:
        problem: why the file must not be read with these options, although it might load without an error.
        warning: what is probably a mistake.
    """

    def __init__(self, beginning: bytes, options: ast.CopyOptions, names: Sequence[str]) -> None:
        self.problem: Problem | None = None
        self.warning: str | None = None
        self._header: _Row | None = None
        """The row that looks like the header, if the options would read it as data."""
        text = beginning[:_SAMPLE_BYTES].decode(options.encoding, "replace")
        if len(beginning) > _SAMPLE_BYTES:
            text = text[: max(text.rfind("\n"), text.rfind("\r"), 0)]
        found = {each: list(_rows(text, options, each)) for each in dict.fromkeys((options.delimiter, *_DELIMITERS))}
        fitting = {each: [row for row in rows if len(row.fields) == len(names)] for each, rows in found.items()}
        best = max(found, key=lambda each: len(fitting[each])) if len(names) > 1 else options.delimiter
        wanted = list(map(_plain, names))
        named = next((row for row in fitting[best] if sorted(map(_plain, row.fields)) == sorted(wanted)), None)
        header = named or next((row for row in fitting[best] if sum(map(bool, row.fields)) > 1), None)
        if header is not None and header.number > options.header_rows:
            self._header = header
        if best != options.delimiter:
            option = f"{'' if options.format is ast.CopyFormat.CSV else 'CSV '}DELIMITER {_DELIMITERS[best]}"
            cause = f"the fields are separated by {best!r}, not by {options.delimiter!r}"
            also = f" {self._header_hint()}" if named is not None and self._header is not None else ""
            self.problem = Problem(fitting[best][0].line, BadCopyFileFormatError(cause, hint=f"Add {option}.{also}"))
        elif named is not None and self._header is not None and options.header_rows and len(names) > 1:
            cause = "the header is on this line, below a title"
            self.problem = Problem(named.line, BadCopyFileFormatError(cause, hint=self._header_hint()))
        elif named is not None and self._header is not None:
            self.warning = (
                f"line {named.line} has the names of the columns, and was read as data. {self._header_hint()}"
            )
        elif named is not None and list(map(_plain, named.fields)) != wanted:
            self.warning = (
                f"the header on line {named.line} has the columns in another order, but fields are read by position. "
                "Name the columns after the table, in the file's order."
            )

    def hint_for(self, line: int) -> str | None:
        """A hint for an error on this line, if the line may be a title or the header."""
        return self._header_hint() if self._header is not None and line <= self._header.line else None

    def _header_hint(self) -> str:
        assert self._header is not None
        number = self._header.number
        option = "HEADER" if number == 1 else f"HEADER {number}"
        return f"If line {self._header.line} is the header, use {option}, which skips everything up to there."


def _rows(text: str, options: ast.CopyOptions, delimiter: str) -> Iterator[_Row]:
    is_csv = options.format is ast.CopyFormat.CSV
    escape = (None if options.escape == options.quote else options.escape) if is_csv else "\\"
    if delimiter in (options.quote, escape):
        return
    reader = csv.reader(
        io.StringIO(text, newline=""),
        delimiter=delimiter,
        quotechar=options.quote,
        escapechar=escape,
        quoting=csv.QUOTE_MINIMAL if is_csv or delimiter != options.delimiter else csv.QUOTE_NONE,
    )
    for number, fields in enumerate(islice(reader, _SAMPLE_ROWS), 1):
        if fields:
            yield _Row(number, reader.line_num, fields)


def _plain(name: str) -> str:
    return "".join(filter(str.isalnum, name.lower()))


def hint_for_value(text: str, *, is_number: bool) -> str | None:
    """The option that helps with a text which is not valid for its column, if there is one."""
    if not is_number:
        return _ORDER_HINT if _NUMERIC_DATE.match(text) else None
    hints = [
        *(["If the comma is the decimal mark, add DECIMAL ','."] if _DECIMAL_COMMA.fullmatch(text) else []),
        *(["If the digits are in groups of three, add DECIMAL '.'."] if _GROUPED.fullmatch(text) else []),
    ]
    return " ".join(hints) or None


class DateOrder:
    """Notices a file whose dates can all be read both ways, such as 03/04/2026.

    A single date such as 03/25/2026 shows that the month comes first. One such as 25/03/2026 fails by itself.
    """

    def __init__(self, columns: Sequence[ColumnInfo]) -> None:
        self._ordinals = [at for at, column in enumerate(columns) if column.type_name.startswith(("date", "timestamp"))]
        self.problem: Problem | None = None

    def look_at(self, fields: Fields, line: int) -> None:
        """Take the next row."""
        for at in self._ordinals:
            text = fields[at]
            if not isinstance(text, str) or (found := _NUMERIC_DATE.match(text)) is None:
                continue
            if int(found[3]) > 12:
                self._ordinals, self.problem = [], None
                return
            if self.problem is None and int(found[1]) != int(found[3]):
                cause = f'the date "{text}" can be read day first or month first'
                self.problem = Problem(line, InvalidDatetimeError(cause, hint=_ORDER_HINT))
