"""The data of COPY, cut into pieces anywhere, reads as the rows that were written."""

from __future__ import annotations

import csv
import io
from collections.abc import Sequence
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mynode.base.sql_errors import BadCopyFileFormatError, CharacterNotInRepertoireError
from mynode.server.postgres import by_column
from mynode.server.postgres.binary import decode_int
from mynode.server.postgres.copy_data import BinaryReader, CopyWriter, Fields, TextReader, reader_for
from mynode.server.postgres.replies import copy_data
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse
from mynode.values.output import text_of
from tests.support.examples import IS_SOAK, SEED

COLUMNS = ("a", "b")


def options(text: str = "") -> ast.CopyOptions:
    copy = parse(f"COPY t FROM STDIN {text}")
    assert isinstance(copy, ast.Copy)
    return copy.options


def read(reader: TextReader | BinaryReader, *pieces: bytes) -> list[Fields]:
    found: list[Fields] = []
    for piece in pieces:
        reader.feed(piece)
        found += reader.plain_rows() if isinstance(reader, TextReader) else reader.decoded_rows([bytes] * len(COLUMNS))
        found += reader.rows()
    reader.end()
    return [*found, *reader.rows()]


def rows(data: str, text: str = "") -> list[Fields]:
    return read(reader_for(options(text), COLUMNS), data.encode())


texts = st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\0"), max_size=8) | st.text(
    "\\\",;'\n\r\t.N", max_size=8
)


@given(
    st.lists(st.tuples(st.none() | texts, st.none() | texts), max_size=4),
    st.sampled_from(
        ("", "CSV", "DELIMITER '|' NULL '<null>'", "CSV QUOTE '''' ESCAPE '\\' DELIMITER ';'", "CSV NULL 'N'", "BINARY")
    ),
    st.integers(1, 9),
)
def test_what_is_written_can_be_read(written: list[tuple[str | None, ...]], how: str, size: int) -> None:
    chosen = options(how)
    encoded = [[None if value is None else value.encode() for value in row] for row in written]
    writer = CopyWriter(chosen, COLUMNS)
    data = writer.first + b"".join(map(writer.row, encoded)) + writer.last
    pieces = [data[at : at + size] for at in range(0, len(data), size)]
    expected: Sequence[object] = encoded if chosen.format is ast.CopyFormat.BINARY else written
    assert read(reader_for(chosen, COLUMNS), *pieces) == [tuple(row) for row in expected]


@given(st.lists(st.tuples(texts, texts), max_size=4))
def test_csv_of_other_programs_is_read(written: list[tuple[str, str]]) -> None:
    file = io.StringIO()
    csv.writer(file, quoting=csv.QUOTE_ALL).writerows(written)
    assert rows(file.getvalue(), "CSV") == written


@pytest.mark.parametrize("end", ["\n", "\r", "\r\n"])
@pytest.mark.parametrize("size", [1, 2, 100])
def test_lines_end_as_the_first_row_does(end: str, size: int) -> None:
    data = f'"one\r\n""name""",two{end}"a\rb\nc",d{end}e,f'.encode()
    pieces = [data[at : at + size] for at in range(0, len(data), size)]
    assert read(reader_for(options("CSV HEADER"), COLUMNS), *pieces) == [("a\rb\nc", "d"), ("e", "f")]


@pytest.mark.parametrize("how", ["CSV", "DELIMITER ','"])
@pytest.mark.parametrize("data", ["a,b\nc,d\r\n", "a,b\r\nc,d\n", "a,b\rc,d\n", "a,b\nc,d\re,f\n", "a,b\r\nc,d\re\r\n"])
def test_mixed_line_ends_are_refused(how: str, data: str) -> None:
    with pytest.raises(BadCopyFileFormatError, match="found in data"):
        rows(data, how)


def test_text_has_escapes() -> None:
    assert rows("a\\tb\\\\\tc\\\nd\n\\x41\\102\\q\t\\N\n") == [("a\tb\\", "c\nd"), ("ABq", None)]


def test_lines_may_end_as_on_windows_and_the_last_one_not_at_all() -> None:
    assert rows("1\t2\r\n3\t4") == [("1", "2"), ("3", "4")]


def test_the_end_marker_ends_the_data() -> None:
    assert rows("1\t2\n\\.\nwhatever\n") == [("1", "2")]


def test_the_end_marker_of_csv_is_data_unless_it_is_last() -> None:
    data = b"a\n\\.\nb\n\\.\n"
    assert read(reader_for(options("CSV"), ["only"]), data) == [("a",), ("\\.",), ("b",)]


def test_null_is_what_the_options_say() -> None:
    assert rows('x,"x"\n', "CSV NULL 'x'") == [(None, "x")]
    assert rows('x,"x"\n', "(FORMAT csv, NULL 'x', FORCE_NULL (b), FORCE_NOT_NULL (a))") == [("x", None)]


@pytest.mark.parametrize(
    ("data", "how", "message", "line"),
    [
        ("1\t2\n3\n", "", 'missing data for column "b"', 2),
        ("1,2,3\n", "CSV", "extra data after last expected column", 1),
        ('1,2\n3,"4\n', "CSV", "unterminated CSV quoted field", 2),
        (
            "a,c\n",
            "(FORMAT csv, HEADER match)",
            'column name mismatch in header line field 2: got "c", expected "b"',
            1,
        ),
    ],
)
def test_errors_come_with_their_line(data: str, how: str, message: str, line: int) -> None:
    reader = reader_for(options(how), COLUMNS)
    with pytest.raises(BadCopyFileFormatError) as caught:
        read(reader, data.encode())
    assert (caught.value.message, reader.line) == (message, line)


def test_bytes_that_are_no_text_are_refused() -> None:
    with pytest.raises(CharacterNotInRepertoireError):
        read(reader_for(options(), COLUMNS), b"\xff\t1\n")
    with pytest.raises(CharacterNotInRepertoireError):
        rows("\\xff\t1\n")


@pytest.mark.parametrize(
    "data", [b"PGCOPX", b"PGCOPY\n\xff\r\n\0" + bytes(8) + b"\0\3", b"PGCOPY\n\xff\r\n\0" + bytes(8) + b"\0"]
)
def test_broken_binary_data_is_refused(data: bytes) -> None:
    with pytest.raises(BadCopyFileFormatError):
        read(reader_for(options("BINARY"), COLUMNS), data)


def test_force_quote_leaves_the_header_alone() -> None:
    writer = CopyWriter(parse("COPY t TO STDOUT (FORMAT csv, HEADER, FORCE_QUOTE *)").options, ["a", "b"])
    assert writer.first + writer.row([b"1", None]) == b'a,b\n"1",\n'


@pytest.mark.parametrize("text", ["", "CSV", "CSV NULL 'N' FORCE NOT NULL a", "NULL ''"])
def test_plain_rows_are_read_like_other_rows(text: str) -> None:
    chosen = options(text)

    def outcome(*pieces: bytes) -> object:
        reader = reader_for(chosen, COLUMNS)
        try:
            return read(reader, *pieces), reader.line
        except (BadCopyFileFormatError, CharacterNotInRepertoireError) as error:
            return error.message, reader.line

    for line in (b"a,", b"N,N", b"\\N,\\N", b"a\\N,b", b'"a",""', b"a", b"a,b,c", b"\\.", b"a,b\r", b"a,\xff", b"a,\\"):
        first, rest = (each.replace(b",", options(text).delimiter.encode()) for each in (b"x,y\n", line + b"\nv,w\n"))
        assert outcome(first, rest) == outcome(first + rest)


@pytest.mark.parametrize("text", ["", "CSV", "CSV NULL 'N'", "CSV ESCAPE 'N'", "(FORMAT csv, FORCE_NULL (a))"])
@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_random_lines_are_read_alike_at_once_and_one_by_one(text: str, end: str) -> None:
    chosen = options(text)

    def outcome(*pieces: bytes) -> object:
        reader = reader_for(chosen, COLUMNS)
        try:
            return read(reader, *pieces), reader.line
        except BadCopyFileFormatError as error:
            return error.message, reader.line

    random, delimiter = Random(SEED + 1), chosen.delimiter
    parts = [*'""""""aN,', '""', '"a,b"', '"N"', "\\.", "\n", "\r", "\0", "é", "\\", "\\n"]
    for _ in range(1_000 if IS_SOAK else 400):
        line = ",".join("".join(random.choices(parts, k=random.randrange(4))) for _ in COLUMNS)
        first, rest = (each.replace(",", delimiter).encode() for each in (f"x,y{end}", f"{line}{end}v,w{end}"))
        assert outcome(first, rest) == outcome(first + rest), line


def test_quotes_and_windows_line_ends_are_read_at_once() -> None:
    reader = reader_for(options("CSV"), COLUMNS)
    reader.feed(b"x,y\r\n")
    assert list(reader.rows()) == [("x", "y")]
    reader.feed(b'"a,""b""",\r\n"",c\r\nd')
    assert reader.plain_rows() == [('a,"b"', None), ("", "c")]


@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_quoted_line_ends_are_read_at_once_and_counted(end: str) -> None:
    reader = reader_for(options("CSV"), COLUMNS)
    reader.feed(f"x,y{end}".encode())
    assert list(reader.rows()) == [("x", "y")]
    reader.feed(f'"a\r\n\\.\n",b{end}c,d{end}"e\n","f\n\n'.encode())
    assert (reader.plain_rows(), reader.plain_lines) == ([("a\r\n\\.\n", "b"), ("c", "d")], [4, 5])
    reader.feed(f'"{end}'.encode())
    assert (reader.plain_rows(), reader.plain_lines) == ([("e\n", "f\n\n")], [9])


def test_escapes_are_read_at_once_up_to_an_invalid_one() -> None:
    reader = reader_for(options(), COLUMNS)
    reader.feed(b"x\ty\n")
    assert list(reader.rows()) == [("x", "y")]
    reader.feed(b"a\\r\\n\\\\n\\\\\\t\t\\N\n\\\\N\t\\101\\x41\\\\\0\n")
    assert reader.plain_rows() == [("a\r\n\\n\\\t", None), ("\\N", "AA\\\0")]
    with pytest.raises(CharacterNotInRepertoireError):
        read(reader, b"x\ty\n\\xff\ty\n")
    assert reader.line == 5


def test_decoding_at_once_leaves_the_first_invalid_row_for_its_error() -> None:
    writer, reader = CopyWriter(options("BINARY"), COLUMNS), BinaryReader(2)
    reader.feed(writer.first)
    assert list(reader.rows()) == []
    reader.feed(b"".join(map(writer.row, [(b"\0\7", None), (b"\0\1", b"\1"), (b"\0\2", b"\0\3")])))
    assert reader.decoded_rows([decode_int(2)] * 2) == [(7, None)]
    assert (next(reader.rows()), reader.line) == ((b"\0\1", b"\1"), 2)


@pytest.mark.parametrize("text", ["", "NULL ''", "CSV", "CSV NULL 'N'", "CSV FORCE QUOTE *"])
@pytest.mark.parametrize("width", [1, 2])
def test_many_rows_are_written_like_single_ones(text: str, width: int) -> None:
    writer = CopyWriter(parse(f"COPY t TO STDOUT {text}").options, COLUMNS[:width])
    for value in ("", "N", "a,b", "a\tb", '"', "\\N", "\\.", "\n", "é", None):
        rows = [(value, "b")[:width], ("a", None)[:width]]
        lines = [writer.row([None if each is None else each.encode() for each in row]) for row in rows]
        assert by_column.copy_data([text_of] * width, rows, writer.text_format) == b"".join(map(copy_data, lines))
