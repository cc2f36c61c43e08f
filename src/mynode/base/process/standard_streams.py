"""Prepares standard input, output and error, so that they are open and can show every character."""

from __future__ import annotations

import codecs
import os
import sys
from io import TextIOWrapper
from typing import Final

ESCAPES: Final = "mynode.escapes"
"""An error handler for encodings: writes missing characters as `\\uXXXX`, or as two of these, like JSON."""


def _escaped(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    units = error.object[error.start : error.end].encode("utf-16-be", "surrogatepass")
    pairs = zip(units[::2], units[1::2], strict=True)
    return "".join(f"\\u{high:02x}{low:02x}" for high, low in pairs), error.end


codecs.register_error(ESCAPES, _escaped)


def prepare_streams() -> None:
    """Make writing work with any encoding, and replace closed streams by /dev/null.

    Otherwise the next opened file, perhaps a database file, would get the number of the closed stream, and with it the
    output for that stream.
    """
    for number in range(3):
        try:
            os.fstat(number)
        except OSError:
            os.open(os.devnull, os.O_RDWR)  # gets the lowest free number, which is this one
    sys.stdin = sys.stdin or os.fdopen(0)
    sys.stdout = sys.stdout or os.fdopen(1, "w")
    sys.stderr = sys.stderr or os.fdopen(2, "w")
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors=ESCAPES)


def flush_streams() -> None:
    """Write buffered output. After an `OSError`, the rest goes to /dev/null, so that Python's flush does not fail."""
    failures = []
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except OSError as error:
            failures.append(error)
            null = os.open(os.devnull, os.O_WRONLY)
            os.dup2(null, stream.fileno())
            os.close(null)
    if failures:
        raise failures[0]
