"""Tells the sender of a COPY's rows which of them has failed, if that need not be the first of its request.

This is the last line of the error's context. Over gRPC, the context ends the detail.
"""

from __future__ import annotations

import re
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
