"""Keeps the texts in a CSV file from running as formulas when a spreadsheet opens it.

CSV cannot mark a cell as text, and quotes do not help. The usual remedy is an apostrophe before the cell. That changes
the data, so it needs the option `--spreadsheet`; without it, the user only gets a warning.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

_FORMULA: Final = re.compile(r"[\t\r]|\s*+(?![-+]?\d++\.?\d*+(?:[eE][-+]?\d+)?\Z)[-+=@\uff0b\uff0d\uff1d\uff20]")
"""The beginning of a formula, also with the full-width forms of the signs. A number with a sign is harmless."""
_LONGEST_SHOWN: Final = 40


class Formulas:
    """Looks at each cell that is written as CSV.

    Args:
        escapes: whether formulas get an apostrophe.
    """

    def __init__(self, *, escapes: bool = False) -> None:
        self._escapes = escapes
        self._first: str | None = None
        self._has_warned = False

    def cell(self, text: str) -> str:
        """The text to write."""
        if _FORMULA.match(text) is None:
            return text
        if self._escapes:
            return f"'{text}"
        self._first = self._first or text[:_LONGEST_SHOWN]
        return text

    def cells(self, texts: Sequence[str | None]) -> Sequence[str | None]:
        """Like `cell` for each text; None stays None."""
        if all(text[0].isalnum() for text in texts if text):
            return texts
        return [text and self.cell(text) for text in texts]

    def warning(self) -> str | None:
        """The warning, once, if a formula was written as it is."""
        if self._first is None or self._has_warned:
            return None
        self._has_warned = True
        return (
            f"WARNING:  a spreadsheet would run the text {self._first!r} as a formula\n"
            "HINT:  If the CSV is meant for a spreadsheet, add --spreadsheet: it puts ' before such texts."
        )
