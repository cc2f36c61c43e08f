"""Reads scripts, which must be valid UTF-8: wrongly decoded text would be stored and noticed too late."""

from __future__ import annotations

import codecs
from io import BytesIO, FileIO
from typing import Final

import trio

from mynode.base.sql_errors import CharacterNotInRepertoireError

_CHUNK_BYTES: Final = 64 * 1024
_MARK: Final = "\ufeff"
"""The byte order mark, with which Windows editors begin UTF-8 files."""
_UTF16: Final = {(1, 0xFF): "UTF-16", (1, 0xFE): "UTF-16", (1, 0): "UTF-16BE", (2, 0): "UTF-16LE"}
"""Recognizes UTF-16 by the first invalid byte of a text, as (its column, its value).

The byte belongs to a byte order mark or, without a mark, is the zero half of an ASCII letter.
"""


class TextReader:
    """Reads an unbuffered file or pipe in parts. Reading happens in a thread, so that Trio's tasks continue.

    A file is checked completely before the first part is returned, so that a script in another encoding does not run at
    all. Statements from a pipe run until the first invalid byte arrives.

    Args:
        name: the file's name in messages.

    Invariants: `_rest` begins with an incomplete character or an invalid byte, whose line and byte within the line,
    both counted from 1, are `_line` and `_column`.
    """

    def __init__(self, file: FileIO | BytesIO, name: str = "the input") -> None:
        self._file = file
        self._name = name
        self._is_checked = not file.seekable()
        self._begin()

    def _begin(self) -> None:
        self._rest = b""
        self._line = self._column = 1
        self._error: CharacterNotInRepertoireError | None = None

    async def read(self) -> str:
        """The next part; empty at the end. Raises `CharacterNotInRepertoireError` at the first invalid byte."""
        if not self._is_checked:
            await trio.to_thread.run_sync(self._check, abandon_on_cancel=True)
            self._is_checked = True
        return await trio.to_thread.run_sync(self._next, abandon_on_cancel=True)

    def _check(self) -> None:
        start = self._file.tell()
        while self._next():
            pass
        self._file.seek(start)
        self._begin()

    def _next(self) -> str:
        while self._error is None:
            chunk = self._file.read(_CHUNK_BYTES)
            text = self._decode(chunk)
            if text or not (chunk or self._error):
                return text
        raise self._error

    def _decode(self, chunk: bytes) -> str:
        """The text that the chunk completes, up to the first invalid byte, for which `_error` is then set.

        An empty chunk marks the end.
        """
        data = self._rest + chunk
        text, used, is_wrong = _split(data, is_last=not chunk)
        is_first = self._line == self._column == 1
        if lines := data.count(b"\n", 0, used):
            self._line += lines
            self._column = used - data.rfind(b"\n", 0, used)
        else:
            self._column += used
        self._rest = data[used:]
        if is_wrong:
            self._error = self._wrong()
        return text.removeprefix(_MARK) if is_first else text

    def _wrong(self) -> CharacterNotInRepertoireError:
        byte = self._rest[0]
        utf16 = _UTF16.get((self._column, byte)) if self._line == 1 else None
        guess = f"It looks like {utf16}; convert" if utf16 else "If it is Latin-1, convert"
        return CharacterNotInRepertoireError(
            f'invalid byte sequence for encoding "UTF8": 0x{byte:02x} at line {self._line}, byte {self._column} of '
            f"{self._name}",
            hint=f"{guess} it first: iconv -f {utf16 or 'LATIN1'} -t UTF-8",
        )


def _split(data: bytes, *, is_last: bool) -> tuple[str, int, bool]:
    """The valid text at the beginning of `data`, its length in bytes, and whether an invalid byte follows."""
    try:
        text, used = codecs.utf_8_decode(data, "strict", is_last)
        is_wrong = False
    except UnicodeDecodeError as error:
        text, used, is_wrong = data[: error.start].decode(), error.start, True
    if "\0" in text:  # valid in UTF-8 but not in SQL: this is UTF-16 or binary data
        text = text.partition("\0")[0]
        return text, len(text.encode()), True
    return text, used, is_wrong
