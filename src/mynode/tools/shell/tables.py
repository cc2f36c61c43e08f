"""Results for people: tables in rich's style, or each column on its own line after `\\x`.

This does not use rich's own tables, which take 0.2 ms per row and cannot be cancelled. Results are drawn in parts, some
of them empty, so that the caller can give other tasks a turn in between.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NoReturn, TextIO, TypeAlias

from rich import box
from rich.cells import cell_len, chop_cells
from rich.console import Console
from rich.text import Text
lazy from rich.table import Table

from mynode.base.process.standard_streams import ESCAPES
from mynode.client.result import Result
from mynode.session.api import Value
from mynode.tools.shell.formats import is_number
from mynode.tools.shell.values import column_texts, value_text, visible

NULL_TEXT = "NULL"
ROWS_PER_PART: Final = 1_000

_ENDLESS_WIDTH = 1_000_000
_BOLD: Final = "1"
_DIM: Final = "2"
_DIM_ITALIC: Final = "2;3"

_Cell: TypeAlias = str | None
"""A value as text; None for NULL, which is styled differently from the text 'NULL'."""


class _Console(Console):
    def on_broken_pipe(self) -> NoReturn:
        """Raise instead of rich's default, which exits the program."""
        raise BrokenPipeError


def make_console(stream: TextIO) -> Console:
    """A console that writes to `stream`. Lines are only wrapped on a terminal, not in a pipe or file."""
    if stream.isatty():
        return _Console(file=stream, markup=False, emoji=False)
    return _Console(file=stream, markup=False, emoji=False, width=_ENDLESS_WIDTH)


def table_parts(console: Console, result: Result) -> Iterator[str]:
    """The result as a table. If it is wider than the terminal, long cells are wrapped."""
    spell = _speller(console)
    names = [spell(column.name) for column in result.columns]
    widths = [_width(name) for name in names]
    rows: list[Sequence[_Cell]] = []
    for start in range(0, len(result.rows), ROWS_PER_PART):
        part = zip(*result.rows[start : start + ROWS_PER_PART], strict=True)
        columns = [[text and spell(text) for text in column_texts(values)] for values in part]
        widths = [max(width, *map(_width, column)) for width, column in zip(widths, columns, strict=True)]
        rows += zip(*columns, strict=True)
        yield ""
    drawing = _Drawing(
        console, _fitted(widths, console.width), [is_number(column.type_name) for column in result.columns]
    )
    yield drawing.head(names)
    for start in range(0, len(rows), ROWS_PER_PART):
        yield "".join(map(drawing.row, rows[start : start + ROWS_PER_PART]))
    yield drawing.foot()
    yield _styled(console, row_count(len(rows)), _DIM) + "\n"


def record_parts(console: Console, result: Result) -> Iterator[str]:
    """Each row as a block, with each column on its own line."""
    spell = _speller(console)
    line, bar = "-|" if console.options.ascii_only else "─│"
    names = [spell(column.name) for column in result.columns]
    width = max(map(_width, names), default=0)
    labels = [_styled(console, _padded(name, width, to_right=False), _BOLD) for name in names]
    null = _styled(console, NULL_TEXT, _DIM_ITALIC)
    for start in range(0, len(result.rows), ROWS_PER_PART):
        lines = []
        for number, row in enumerate(result.rows[start : start + ROWS_PER_PART], start + 1):
            lines.append(_styled(console, f"{line}[ row {number} ]{line}", _DIM))
            for label, value in zip(labels, row, strict=True):
                lines.append(f"{label} {bar} {null if value is None else _cell(value, spell)}")
        yield "\n".join(lines) + "\n"
    yield _styled(console, row_count(len(result.rows)), _DIM) + "\n"


def row_count(rows: int) -> str:
    """The last line of a result, such as `(2 rows)`."""
    return f"({rows} row{'' if rows == 1 else 's'})"


def plain_table(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> Table:
    """A table without borders, for lists such as the nodes. Numeric columns are aligned to the right."""
    table = Table(box=None, header_style="bold", pad_edge=False)
    for index, column in enumerate(columns):
        cells = [row[index] for row in rows if row[index]]
        is_numeric = bool(cells) and all(cell.isdigit() for cell in cells)
        table.add_column(column, justify="right" if is_numeric else "left")
    for row in rows:
        table.add_row(*(Text(visible(cell)) for cell in row))
    return table


class _Drawing:
    """Draws the lines of one table. `widths` are the column widths, in terminal cells."""

    def __init__(self, console: Console, widths: list[int], to_right: list[bool]) -> None:
        self._console = console
        self._widths = widths
        self._to_right = to_right
        self._box = (box.ROUNDED if console.is_terminal else box.ASCII2).substitute(console.options)

    def head(self, names: list[str]) -> str:
        padded = [width + 2 for width in self._widths]
        names_row = self._lines([self._folded(name, width) for name, width in self._sized(names)], _BOLD)
        return f"{self._box.get_top(padded)}\n{names_row}{self._box.get_row(padded, 'head')}\n"

    def row(self, cells: Sequence[_Cell]) -> str:
        """One row of the table: several lines if a cell is wrapped or contains line ends."""
        return self._lines([self._folded(cell, width) for cell, width in self._sized(cells)], None)

    def foot(self) -> str:
        return self._box.get_bottom([width + 2 for width in self._widths]) + "\n"

    def _sized(self, cells: Sequence[_Cell]) -> Iterator[tuple[_Cell, int]]:
        return zip(cells, self._widths, strict=True)

    def _folded(self, cell: _Cell, width: int) -> list[_Cell]:
        if cell is None or ("\n" not in cell and (len(cell) <= width and cell.isascii())):
            return [cell]
        return [piece for line in cell.split("\n") for piece in chop_cells(line, width) or [""]]

    def _lines(self, columns: list[list[_Cell]], style: str | None) -> str:
        height = max(map(len, columns), default=1)
        return "".join(
            self._line([column[line] if line < len(column) else "" for column in columns], style)
            for line in range(height)
        )

    def _line(self, cells: Sequence[_Cell], style: str | None) -> str:
        columns = zip(cells, self._widths, self._to_right, strict=True)
        shown = [self._shown(cell, width, to_right, style) for cell, width, to_right in columns]
        return f"{self._box.mid_left} {f' {self._box.mid_vertical} '.join(shown)} {self._box.mid_right}\n"

    def _shown(self, cell: _Cell, width: int, to_right: bool, style: str | None) -> str:
        padded = _padded(NULL_TEXT if cell is None else cell, width, to_right=to_right)
        if cell is None:
            style = _DIM_ITALIC
        return padded if style is None else _styled(self._console, padded, style)


def _speller(console: Console) -> Callable[[str], str]:
    """A function that converts a text to what the console will show, so that its width can be computed.

    It escapes control characters, and characters that the console's encoding does not have.
    """
    if not console.options.ascii_only:
        return visible
    encoding = console.encoding
    return lambda text: visible(text).encode(encoding, ESCAPES).decode(encoding)


def _cell(value: Value, spell: Callable[[str], str]) -> _Cell:
    return None if value is None else spell(value_text(value))


def _width(cell: _Cell) -> int:
    """The width in terminal cells, of the longest line if there are several."""
    if cell is None:
        return len(NULL_TEXT)
    if "\n" in cell:
        return max(map(_width, cell.split("\n")))
    return len(cell) if cell.isascii() else cell_len(cell)


def _padded(text: str, width: int, *, to_right: bool) -> str:
    room = " " * (width - _width(text))
    return room + text if to_right else text + room


def _fitted(widths: list[int], room: int) -> list[int]:
    """Reduce the largest widths to a common limit, so that lines are at most `room` cells long, if possible.

    For example, widths of 3, 30 and 50 in 60 cells become 3, 23 and 23: borders and padding take 10 cells.
    """
    for_cells = room - 3 * len(widths) - 1
    if sum(widths) <= for_cells:
        return widths
    low, high = 2, max(widths)  # 2: no character is wider
    while low < high:
        middle = (low + high + 1) // 2
        if sum(min(width, middle) for width in widths) <= for_cells:
            low = middle
        else:
            high = middle - 1
    return [min(width, low) for width in widths]


def _styled(console: Console, text: str, style: str) -> str:
    """The text in this style (an ANSI code), if the console supports styles."""
    return text if console.color_system is None else f"\x1b[{style}m{text}\x1b[0m"
