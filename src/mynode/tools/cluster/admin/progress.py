"""Shows the progress of a long command on standard error."""

from __future__ import annotations

import sys
from time import monotonic
from typing import Final

from mynode.base.limits import MIB

_INTERVAL_S: Final = 0.5
_INTERVAL_IN_FILE_S: Final = 10.0
"""Without a terminal, each message is a line of its own, so there are fewer."""


class Progress:
    """Counts records and bytes, and shows them from time to time.

    Args:
        what: the beginning of each line, for example `copied`.
        total: the number of records to be expected; 0 if it is not known.
    """

    def __init__(self, what: str, total: int = 0) -> None:
        self._what = what
        self._total = total
        self._is_terminal = sys.stderr.isatty()
        self._interval_s = _INTERVAL_S if self._is_terminal else _INTERVAL_IN_FILE_S
        self._shown_s = monotonic()
        self._has_shown = False
        self.records = 0
        self.bytes = 0

    def add(self, records: int, size: int) -> None:
        """Add these records and bytes to the progress."""
        self.records += records
        self.bytes += size
        if monotonic() - self._shown_s >= self._interval_s:
            self._shown_s = monotonic()
            self._has_shown = True
            sys.stderr.write(("\r" if self._is_terminal else "") + str(self) + ("" if self._is_terminal else "\n"))
            sys.stderr.flush()

    def end(self) -> None:
        """Remove the line from the terminal."""
        if self._has_shown and self._is_terminal:
            sys.stderr.write("\r\033[K")
            sys.stderr.flush()

    def __str__(self) -> str:
        of = f" of {self._total:,}" if self._total else ""
        return f"{self._what} {self.records:,}{of} records, {self.bytes / MIB:,.1f} MiB"
