"""Reads the parameters of a round (`postgres.rounds`), and writes its result.

From one round of a statement to the next, only the values of its parameters change. So a `Codec` is made once. It
compares the bytes around these values, instead of reading them as messages.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from struct import Struct
from typing import Final

from mynode.postgres import replies
from mynode.postgres.formats import lacks_types, shape
from mynode.postgres.rows import data_rows
from mynode.session.api import ColumnInfo, Row, Value
from mynode.values.output import Encode

_INT32: Final = Struct("!i").unpack_from


class Codec:
    """Reads the rounds of one statement that have the same formats, and writes their replies.

    Attributes:
        head: the bytes of `Bind` between the name of its statement and its first value.
        tail: all bytes after its last value.
        rest_bytes: how many of these come after `Bind`.
        formats: those of the result.
        tells_columns: whether the client asks for the columns.
        max_rows: its limit for the rows; 0 for none.
        before: the replies that come before the result.
        after: the reply that follows it if the client closes the portal; otherwise empty.
    """

    __slots__ = (
        "_columns", "_encoders", "_opening", "after",
        "before", "decoders", "formats", "head", "max_rows", "rest_bytes", "tail", "tells_columns", "types",
    )  # fmt: skip

    def __init__(self, before: bytes, after: bytes = b"", *, tells_columns: bool) -> None:
        self.before, self.after, self.tells_columns = before, after, tells_columns
        self.head = self.tail = b""
        self.rest_bytes = self.max_rows = 0
        self.decoders: Sequence[Callable[[bytes], Value]] = ()
        self.types: tuple[str | None, ...] = ()
        self.formats: tuple[int, ...] = ()
        self._columns: tuple[ColumnInfo, ...] | None = None
        self._encoders: Sequence[Encode] = ()
        self._opening = b""

    def values(self, data: bytes, at: int) -> Row | None:
        """The parameters; None if the round is not like the first.

        Raises `MyNodeError`, `ValueError` or `struct.error` if it is invalid.

        Args:
            at: where the names in its `Bind` end.
        """
        if not data.startswith(self.head, at) or _INT32(data, 1)[0] + 1 + self.rest_bytes != len(data):
            return None
        at += len(self.head)
        values: list[Value] = []
        for decode in self.decoders:
            (length,) = _INT32(data, at)
            at += 4
            if length >= 0:
                values.append(decode(data[at : at + length]))
                at += length
            elif length == -1:
                values.append(None)
            else:
                return None
        return tuple(values) if data[at:] == self.tail else None

    def result(self, columns: tuple[ColumnInfo, ...], rows: Sequence[Row]) -> bytes | None:
        """All replies up to the last row. Raises what the encoders raise."""
        if columns is not self._columns:
            if lacks_types(columns):
                return None
            described, self._encoders = shape(columns, self.formats)
            if not columns:
                described = replies.NO_ROWS if self.before else b""
            self._columns, self._opening = columns, self.before + (described if self.tells_columns else b"")
        return self._opening + data_rows(self._encoders, rows) if rows else self._opening
