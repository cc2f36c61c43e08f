"""Scripts are UTF-8: what is not is named by its place, and nothing of it runs."""

from __future__ import annotations

import io
import os

import pytest

from mynode.base.sql_errors import CharacterNotInRepertoireError
from mynode.tools.shell.text_reader import TextReader


async def read_all(reader: TextReader) -> str:
    text = ""
    while part := await reader.read():
        text += part
    return text


class Pipe(io.BytesIO):
    """Gives out the chunks one by one, and cannot go back."""

    def __init__(self, *chunks: bytes) -> None:
        super().__init__()
        self._chunks = iter(chunks)

    def seekable(self) -> bool:
        return False

    def read(self, size: int | None = -1, /) -> bytes:
        return next(self._chunks, b"")


@pytest.mark.parametrize("text", ["", "é", "SELECT '€😀';\r\n", "\ufeffSELECT 5", "a\ufeffb"])
async def test_utf_8_is_read_whatever_its_parts(text: str) -> None:
    data = text.encode()
    expected = text.removeprefix("\ufeff")
    assert await read_all(TextReader(io.BytesIO(data))) == expected
    assert await read_all(TextReader(Pipe(*(data[place : place + 1] for place in range(len(data)))))) == expected


WRONG = {
    b"caf\xe9": ("0xe9 at line 1, byte 4", "If it is Latin-1"),
    "é\n\nSELECT 'é".encode() + b"\xff'": ("0xff at line 3, byte 11", "If it is Latin-1"),
    "é".encode()[:1]: ("0xc3 at line 1, byte 1", "If it is Latin-1"),
    "SELECT 1".encode("utf-16"): ("0xff at line 1, byte 1", "It looks like UTF-16;"),
    "SELECT 1".encode("utf-16-le"): ("0x00 at line 1, byte 2", "iconv -f UTF-16LE"),
    "SELECT 1".encode("utf-16-be"): ("0x00 at line 1, byte 1", "iconv -f UTF-16BE"),
    b"a\nb\0": ("0x00 at line 2, byte 2", "If it is Latin-1"),
    b"\xef\xbb\xbf\xe9": ("0xe9 at line 1, byte 4", "If it is Latin-1"),
}


@pytest.mark.parametrize(("data", "told"), WRONG.items())
async def test_the_first_wrong_byte_is_named(data: bytes, told: tuple[str, str]) -> None:
    for file in (io.BytesIO(data), Pipe(data), Pipe(*(bytes([byte]) for byte in data))):
        with pytest.raises(CharacterNotInRepertoireError) as caught:
            await read_all(TextReader(file, "menu.sql"))
        assert f"{told[0]} of menu.sql" in caught.value.message
        assert told[1] in str(caught.value.hint)


async def test_a_file_is_looked_through_first_and_a_pipe_cannot_be() -> None:
    data = b"SELECT 1;\n" * 10_000 + b"\xe9"
    with pytest.raises(CharacterNotInRepertoireError, match="line 10001, byte 1"):
        await TextReader(io.BytesIO(data)).read()
    pipe = TextReader(Pipe(data))
    assert await pipe.read() == data[:-1].decode()
    for _ in range(2):
        with pytest.raises(CharacterNotInRepertoireError, match="line 10001, byte 1"):
            await pipe.read()


async def test_a_real_pipe_is_read_to_its_end() -> None:
    source_end, sink_end = os.pipe()
    with io.FileIO(sink_end, "w") as sink:
        sink.write(b"SELECT 1")
    with io.FileIO(source_end) as source:
        reader = TextReader(source)
        assert [await reader.read() for _ in range(3)] == ["SELECT 1", "", ""]
