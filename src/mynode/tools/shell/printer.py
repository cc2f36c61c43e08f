"""Prints results to standard output, in the chosen format, and errors to standard error."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Final, TextIO

import trio
from rich.text import Text
lazy from rich.table import Table

from mynode.base.errors import MyNodeError
from mynode.client.result import Result
from mynode.session.signals import Notification
from mynode.sql.syntax.caret import caret
from mynode.tools.shell.formats import Format, csv_lines, json_lines, markdown_lines
from mynode.tools.shell.spreadsheets import Formulas
from mynode.tools.shell.tables import ROWS_PER_PART, make_console, record_parts, table_parts
from mynode.tools.shell.values import visible

_ERASE_LINE: Final = "\r\x1b[K"


class Printer:
    """Prints results, errors and notes.

    Attributes:
        format: the format of results. Only `table` also shows command tags; the others are for programs.
        is_expanded: show each column on its own line instead of tables.
        formulas: sees every cell that the shell writes as CSV.
        shows_status: whether errors go to a terminal that can erase a line.
    """

    def __init__(self, output: TextIO, errors: TextIO, *, output_format: Format, for_spreadsheet: bool = False) -> None:
        self.format = output_format
        self.is_expanded = False
        self.formulas = Formulas(escapes=for_spreadsheet)
        self._output = output
        self._console = make_console(output)
        self._errors = make_console(errors)
        self.shows_status = errors.isatty() and not self._errors.is_dumb_terminal
        self._has_status = False

    def status(self, text: str) -> None:
        """Replace the line about running work; an empty text erases it. Erase it before printing anything else."""
        if self.shows_status and (text or self._has_status):
            self._errors.file.write(f"{_ERASE_LINE}{visible(text)[: self._errors.width - 1]}")
            self._errors.file.flush()
            self._has_status = bool(text)

    def notices(self, result: Result | MyNodeError) -> None:
        """Print the notices of a result, or those that came before an error."""
        for notice in result.notices:
            self.status("")
            lines = [f"{notice.severity}:  {notice.message}", *([f"DETAIL:  {notice.detail}"] if notice.detail else [])]
            self._errors.print(Text(visible("\n".join(lines))), soft_wrap=True)

    async def result(self, result: Result) -> None:
        """Print the result in parts, between which printing can be cancelled."""
        self.notices(result)
        if not result.columns:
            if self.format == "table":
                self.note(result.tag)
            return
        for part in self._parts(result):
            self._output.write(part)
            await trio.lowlevel.checkpoint()
        self._output.flush()
        self.warn_of_formulas()

    def warn_of_formulas(self) -> None:
        """Print the warning of `formulas`, if it has one."""
        if (warning := self.formulas.warning()) is not None:
            self.error_note(warning)

    def _parts(self, result: Result) -> Iterator[str]:
        if self.format == "table":
            return (record_parts if self.is_expanded else table_parts)(self._console, result)
        if self.format == "csv":
            lines = csv_lines(result, self.formulas)
        else:
            lines = (json_lines if self.format == "json" else markdown_lines)(result)
        slices = iter(lambda: list(islice(lines, ROWS_PER_PART)), [])
        return ("\n".join(part) + "\n" for part in slices)

    def error(self, error: MyNodeError, sql: str = "") -> None:
        """Print the error as psql does, with its position in `sql` if it has one."""
        self.notices(error)
        self._errors.print(Text(error_text(error, sql), style="red"), soft_wrap=True)

    def error_note(self, text: str) -> None:
        """Print a line about earlier errors, where the errors went."""
        self._errors.print(Text(visible(text)), soft_wrap=True)

    def data(self, data: str) -> None:
        """Write COPY data unchanged."""
        self._output.write(data)
        self._output.flush()

    def notification(self, found: Notification) -> None:
        """Print a notification as psql does. It stays out of formats that programs read."""
        payload = f' with payload "{found.payload}"' if found.payload else ""
        text = (
            f'Asynchronous notification "{found.channel}"{payload} received from server process with PID {found.pid}.'
        )
        (self._console if self.format == "table" else self._errors).print(Text(visible(text)), soft_wrap=True)

    def note(self, text: str) -> None:
        """Print text for a person."""
        self._console.print(Text(visible(text)), soft_wrap=True)

    def table(self, table: Table) -> None:
        """Print a table, such as the list of nodes."""
        self._console.print(table)


def error_text(error: MyNodeError, sql: str = "") -> str:
    """The error in psql's form: `ERROR:`, then `LINE n:` with a caret, `DETAIL:` and `HINT:` where they exist."""
    lines = [f"ERROR:  {visible(error.message)} (SQLSTATE {error.sqlstate})"]
    if error.position is not None and sql:
        lines.append(caret(sql, error.position))
    if error.detail is not None:
        lines.append(f"DETAIL:  {visible(error.detail)}")
    if error.hint is not None:
        lines.append(f"HINT:  {visible(error.hint)}")
    return "\n".join(lines)
