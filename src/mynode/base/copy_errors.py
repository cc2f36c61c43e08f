"""Tells the sender of a COPY's rows which of them has failed, if that need not be the first of its request.

This is the last line of the error's context. Over gRPC, the context ends the detail.
"""

from __future__ import annotations

import re
from array import array
from bisect import bisect_right
from collections.abc import Sequence
from typing import Final

_LAST_LINE: Final = re.compile(r"COPY batch(?:, row ([1-9][0-9]{0,8}))?")


def with_copied_row(context: str | None, ordinal: int | None) -> str:
    """The context with that line. The ordinal is None for an error that belongs to no row, as of an AFTER trigger."""
    line = "COPY batch" if ordinal is None else f"COPY batch, row {ordinal + 1}"
    return f"{context}\n{line}" if context else line


def without_copied_row(context: str | None, count: int) -> tuple[str | None, int | None]:
    """The reverse, for a request with so many rows."""
    rest, _, last = (context or "").rpartition("\n")
    if (found := _LAST_LINE.fullmatch(last)) is None or int(found[1] or 0) > count:
        return context, 0
    return rest or None, int(found[1]) - 1 if found[1] else None


class GatheredLines:
    """The line of each row that the node inserts only at the end of the COPY. Consecutive lines take no memory."""

    def __init__(self) -> None:
        self._count = 0
        self._starts, self._offsets = array("q"), array("q")
        """From each of these rows on, the line is so much higher than the ordinal."""

    def add(self, tag: str, lines: Sequence[int]) -> None:
        """Note the lines of a request's rows, if its command tag says that they wait."""
        for line in lines if tag.startswith("COPY") else ():
            if not self._offsets or self._offsets[-1] != line - self._count:
                self._starts.append(self._count)
                self._offsets.append(line - self._count)
            self._count += 1

    def of_error(self, context: str | None) -> tuple[str | None, int | None]:
        """Like `without_copied_row` for the last statement of the COPY, but it returns the line."""
        rest, at = without_copied_row(context, self._count)
        return rest, None if at is None or rest == context else at + self._offsets[bisect_right(self._starts, at) - 1]
