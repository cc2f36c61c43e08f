"""Reads the fields of a value in one of PostgreSQL's binary formats."""

from __future__ import annotations

from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import InvalidBinaryRepresentationError


class Reader:
    """All methods raise `InvalidBinaryRepresentationError` if the data does not fit."""

    def __init__(self, data: bytes, type_name: str) -> None:
        self._data = data
        self._type_name = type_name
        self._offset = 0

    def invalid(self) -> InvalidBinaryRepresentationError:
        """The error for bad data."""
        return InvalidBinaryRepresentationError(f'invalid external "{self._type_name}" value')

    def number(self, size: int, *, signed: bool = False) -> int:
        """Take an integer of `size` bytes."""
        return int.from_bytes(self._take(size), signed=signed)

    def text(self, size: int) -> str:
        """Take `size` bytes of UTF-8."""
        try:
            text = self._take(size).decode()
        except UnicodeDecodeError:
            raise self.invalid() from None
        if "\0" in text:
            raise self.invalid()
        return text

    def word(self) -> str:
        """Take a text that is not empty, and the zero byte after it."""
        text = self.text(self._data.find(b"\0", self._offset) - self._offset)
        if not text:
            raise self.invalid()
        self._offset += 1
        return text

    def end(self) -> None:
        """Check that nothing is left."""
        if self._offset != len(self._data):
            raise self.invalid()

    def _take(self, size: int) -> bytes:
        pause_if_due()
        if not 0 <= size <= len(self._data) - self._offset:
            raise self.invalid()
        self._offset += size
        return self._data[self._offset - size : self._offset]
