"""The data of COPY: converts bytes to rows, and rows to bytes, without I/O.

| format | a row                                                  | NULL      | the end                      |
|--------|--------------------------------------------------------|-----------|------------------------------|
| text   | `1⇥two words⇥\\N`, with escapes such as `\\t` and `\\\\`  | `\\N`      | the last line, or any `\\.`   |
| csv    | `1,"two, with a comma",`                               | nothing   | the last line; it can be `\\.` |
| binary | count (2 bytes), then each value's length and bytes    | length -1 | the count -1                 |

Lines end with LF, CR or both. As in PostgreSQL, all rows must end as the first does.

Binary data begins with a signature of 11 bytes, 4 bytes of flags, and the length of an extension of the header.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import accumulate, chain, islice
from struct import Struct, error
from typing import Final, NamedTuple, NoReturn, TypeAlias

from mynode.base.limits import LONG_BYTES, MAX_MESSAGE_BYTES, PORTION
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import (
    BadCopyFileFormatError,
    CharacterNotInRepertoireError,
    InvalidTextRepresentationError,
    ProgramLimitExceededError,
    SqlError,
    UndefinedColumnError,
    UntranslatableCharacterError,
)
from mynode.server.postgres.long_values import Pieces, with_lengths
from mynode.sql.syntax import ast
from mynode.values.text import shortened
from mynode.values.types import Row, Value

Fields: TypeAlias = tuple[str | None, ...] | tuple[bytes | None, ...]
"""The values of a row as they are in the data: texts, or bytes in the binary format. None is NULL.

With the option DEFAULT, a second half follows: `t` for each value that is its marker, and None for the others.
"""

_DEFAULT: Final = "\0default"
"""Stands for the marker of the option DEFAULT while a row is split. It is compared by identity."""
_SIGNATURE: Final = b"PGCOPY\n\xff\r\n\0"
_HEADER: Final = Struct("!11sii")
_COUNT: Final = Struct("!h")
_LENGTH: Final = Struct("!i")
_END: Final = _COUNT.pack(-1)

_ESCAPED: Final = re.compile(rb"\\(?:([0-7]{1,3})|x([0-9A-Fa-f]{1,2})|([\0-\xff])|$)")
_MEANT: Final = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"v": b"\v"}
_WRITTEN: Final = {meant: b"\\" + letter for letter, meant in _MEANT.items()}
_NUMBERS: Final = {
    mark: re.compile(
        rf"\s*([-+]?)(\d*|\d{{1,3}}(?:[{other}' \u00a0\u202f]\d{{3}})+)(?:[{mark}](\d*))?([eE][-+]?\d+)?\s*"
    )
    for mark, other in (",.", ".,")
}
"""For each decimal mark, a number whose digits may be in groups of three."""
_LINE_ENDS: Final = {"\n": "LF", "\r": "CR", "\r\n": "CR LF"}


def reader_for(
    options: ast.CopyOptions, columns: Sequence[str], numbers: Collection[int] = (), *, skips_blank: bool = False
) -> TextReader | BinaryReader:
    """The reader for the data of a COPY FROM into these columns. See `TextReader`. Raises `UndefinedColumnError`."""
    if options.format is ast.CopyFormat.BINARY:
        return BinaryReader(len(columns))
    return TextReader(options, columns, numbers, skips_blank=skips_blank)


class TextReader:
    """Reads rows from text or CSV that arrives in pieces of any size.

        reader.feed(data)
        for fields in reader.rows():
            ...  # `reader.line` is the line on which this row ends

    Args:
        numbers: the ordinals of the columns to which the option DECIMAL applies.
        skips_blank: whether to skip blank lines. With a single column they are rows, and stay.

    Attributes:
        line: the number of the last line that was read, from 1.
        plain_lines: the lines on which the last `plain_rows` end.

    Invariant: it contains at most one incomplete line or quoted value, and the lines that `rows` has not returned yet.
    """

    def __init__(
        self,
        options: ast.CopyOptions,
        columns: Sequence[str],
        numbers: Collection[int] = (),
        *,
        skips_blank: bool = False,
    ) -> None:
        self.line = 0
        self.plain_lines: Sequence[int] = ()
        self._numbers = numbers if options.decimal else ()
        self._skips_blank = skips_blank and len(columns) > 1
        self._header_rows = options.header_rows
        self._options = options
        self._columns = columns
        self._is_csv = options.format is ast.CopyFormat.CSV
        self._data = bytearray()
        self._searched = 0
        """How much of `_data` is known to have no line end. Searching it for every piece would take quadratic time."""
        self._is_at_end = False
        self._has_ended = False
        self._may_have_ended = False
        """Whether the last line of CSV was `\\.`. It is data if more follows; psql before 18 sends it at the end."""
        self._line_end = ""
        """How the first row ends; empty until that is known."""
        self._is_first_open = False
        """Whether `_searched` is inside quotes, until then."""
        self._is_unended = False
        """Whether the line is the last, and has no line end."""
        self._blanks = " \r".replace(options.delimiter, "")
        self._begun: list[str] = []
        """The first lines of a row that continues, because a line end in it is quoted or escaped."""
        self._begun_bytes = 0
        self._not_null = _chosen(options.force_not_null, columns)
        self._quoted_null = _chosen(options.force_null, columns)
        if self._is_csv:
            quote, escape, delimiter = (re.escape(each) for each in (options.quote, options.escape, options.delimiter))
            other = f"{quote}{quote}" if quote == escape else f"{escape}[{quote}{escape}]|{escape}"
            self._piece = re.compile(f"{quote}((?:[^{quote}{escape}]++|{other})*+){quote}|([^{quote}{delimiter}]++)")
            self._escaped = re.compile(f"{escape}([{quote}{escape}])")
        else:
            delimiter = re.escape(options.delimiter)
            self._piece = re.compile(rf"((?:[^\\{delimiter}]++|\\.)*+)", re.DOTALL)

    @property
    def waiting_bytes(self) -> int:
        """How much has arrived that is not a row yet."""
        return len(self._data) + self._begun_bytes

    def feed(self, data: bytes) -> None:
        """Add the next piece of data."""
        if not self._has_ended:
            self._data += data

    def end(self) -> None:
        """All data has arrived. What is left is the last line, even without a line end."""
        self._is_at_end = True

    def plain_rows(self) -> list[Fields]:
        """The complete rows at once, unless one is invalid or needs a rare option. Then `rows` has them.

        Quoted texts are taken out before the lines are split. A quote stays as a placeholder: `1,"a,b"` becomes `1,"`.
        """
        options, count = self._options, len(self._columns)
        if (end := self._plain_end()) < 0:
            return []
        try:
            text = whole = self._data[: end + 1].decode(options.encoding)
        except UnicodeDecodeError:
            return []
        quote, escape, quoted = options.quote, options.escape, list[str]()
        if self._is_csv and quote in text:
            pieces = text.split(quote)
            has_escapes = quote != escape and (escape in text or quote * 2 in text)
            if has_escapes or self._quoted_null or quote in "\\.\r\n" or len(pieces) % 2 == 0:
                return []
            text, quoted = quote.join(pieces[::2]), pieces[1::2]
        delimiter, lines = options.delimiter, text.count("\n")
        if self._line_end == "\r\n":
            if text.count("\r\n") < lines:
                return []
            text = text.replace("\r\n", "\n")
        if "\r" in text or "\\.\n" in text:
            return []
        texts = text.replace("\n", f"{delimiter}\n{delimiter}").split(delimiter)  # Line ends become fields.
        if len(texts) != lines * (count + 1) + 1 or texts[count :: count + 1] != ["\n"] * lines:
            return []
        del texts[-1], texts[count :: count + 1]
        if (fields := self._plain_fields(text, texts, iter(quoted))) is None:
            return []
        del self._data[: end + 1]
        self.plain_lines = range(self.line + 1, self.line + lines + 1)
        if quoted and whole.count("\n") > lines:
            quotes = accumulate([line.count(quote) for line in whole[:-1].split("\n")])
            self.plain_lines = [line for line, seen in enumerate(quotes, self.line + 1) if seen % 2 == 0]
        self.line, self._searched = self.plain_lines[-1], 0
        return list(zip(*[iter(fields)] * count, strict=True))

    def _plain_end(self) -> int:
        """Where the last LF after an even number of quotes is; -1 if `plain_rows` cannot be used."""
        data, quote = self._data, self._options.quote.encode()
        is_simple = not (self._header_rows or self._begun or self._numbers or self._skips_blank or self._not_null)
        is_simple &= self._options.default is None and not self._may_have_ended
        end = data.rfind(b"\n", self._searched) if self._line_end.endswith("\n") and is_simple else -1
        if not 0 <= end <= LONG_BYTES:
            return -1
        quotes = data.count(quote, 0, end) if self._is_csv else 0
        while quotes % 2:
            earlier = data.rfind(b"\n", 0, data.rfind(quote, 0, end))
            quotes, end = quotes - data.count(quote, earlier + 1, end), earlier
        return end

    def _plain_fields(self, lines: str, texts: list[str], quoted: Iterator[str]) -> Sequence[str | None] | None:
        """The fields for the texts between the delimiters. None if an escape is invalid, or a backslash ends a text."""
        null, quote, delimiter = self._options.null, self._options.quote, self._options.delimiter
        nulls = texts.count(null) if null in lines else 0
        fields: Sequence[str | None] = [None if each == null else each for each in texts] if nulls else texts
        if self._is_csv and quote in lines:
            return [
                next(quoted) if each == quote else _filled(each, quote, quoted) if each and quote in each else each
                for each in fields
            ]
        if self._is_csv or lines.count("\\") == (nulls if null == "\\N" else 0):
            return fields
        if "\\\n" in lines or f"\\{delimiter}" in lines:
            return None
        try:
            return [_unescaped(each) if each and "\\" in each else each for each in fields]
        except CharacterNotInRepertoireError:  # `rows` raises it again, and knows the line.
            return None

    def rows(self) -> Iterator[Fields]:
        """The complete rows. Raises `BadCopyFileFormatError` or `CharacterNotInRepertoireError`."""
        lines = self._without_last_marker(self._lines()) if self._is_csv else self._lines()
        for fields in map(self._row_ended_by, lines):  # No variable holds a long line meanwhile.
            if self._has_ended:
                return
            if fields is not None:
                yield fields
        if self._is_at_end and self._begun:
            self.line -= len(self._begun) - 1
            raise BadCopyFileFormatError("unterminated CSV quoted field")

    def _without_last_marker(self, lines: Iterator[str]) -> Iterator[str]:
        while held := list(islice(lines, 1)):  # The list hands a long line over without keeping it.
            if self._may_have_ended:
                self.line -= 1
                yield "\\." + "\r" * (self._line_end == "\r\n")
                self.line += 1
            self._may_have_ended = not self._begun and held[0] in ("\\.", "\\.\r")
            if not self._may_have_ended:
                yield held.pop()

    def _row_ended_by(self, line: str) -> Fields | None:
        if not (self._begun or self._is_csv) and line in ("\\.", "\\.\r"):
            self._has_ended = True
            self._data.clear()
            return None
        if (row := self._whole(line)) is None:
            return None
        if self._line_end == "\r\n":
            row = row.removesuffix("\r") if row.endswith("\r") or self._is_unended else self._wrong_end("\n")
        if self._header_rows:
            self._header_rows -= 1
            if not self._header_rows:
                self._check_header(self._split(row))
            return None
        return self._checked(self._split(row)) if not self._skips_blank or row.strip(self._blanks) else None

    def _long_line(self, end: int) -> str:
        """Take the line that ends here, with a single copy."""
        data, self._data, self._searched = self._data, self._data[end + 1 :], 0
        del data[end:]
        self.line += 1
        line = _decoded(data, self._options.encoding)
        pause_if_due()
        return line

    def _lines(self) -> Iterator[str]:
        """The complete lines, without their LF, or without their CR if rows end with CR alone."""
        self._line_end = self._line_end or self._first_line_end()
        last = self._line_end[-1:].encode()
        if last and len(self._data) > LONG_BYTES and (end := self._data.find(last, self._searched)) >= 0:
            yield self._long_line(end)
        end = self._data.rfind(last, self._searched) + 1 if last else 0
        data = bytes(self._data[:end])
        del self._data[:end]
        if last:
            self._searched = len(self._data)
        if len(self._data) > MAX_MESSAGE_BYTES:
            self.line += 1
            raise ProgramLimitExceededError(f"a line of the COPY data has more than {MAX_MESSAGE_BYTES:,} bytes")
        for line in data.split(last)[:-1] if data else ():
            self.line += 1
            yield _decoded(line, self._options.encoding)
        if self._is_at_end and self._data:
            self.line += 1
            self._is_unended = True
            data, self._data = bytes(self._data), bytearray()
            yield _decoded(data, self._options.encoding)

    def _first_line_end(self) -> str:
        """The first line end that is neither quoted nor escaped; empty if more data is needed to tell."""
        data, quote = self._data, self._options.quote.encode() if self._is_csv else b""
        escape = self._options.escape.encode() if self._is_csv else b"\\"
        special = re.compile(b"[\r\n" + re.escape(quote + escape) + b"]")
        while (found := special.search(data, self._searched)) is not None:
            at, byte, following = found.start(), bytes(found[0]), bytes(data[found.end() : found.end() + 1])
            if not following and not self._is_at_end and byte != b"\n":
                self._searched = at
                return ""
            self._searched = at + 1
            if byte == escape and (not self._is_csv or (self._is_first_open and following in (quote, escape))):
                self._searched += 1
            elif byte == quote:
                self._is_first_open = not self._is_first_open
            elif byte in b"\r\n" and not self._is_first_open:
                self._searched = 0
                return "\r\n" if byte + following == b"\r\n" else byte.decode()
        self._searched = 0 if self._is_at_end else max(self._searched, len(data))
        return "\n" if self._is_at_end else ""

    def _wrong_end(self, found: str) -> NoReturn:
        what = "carriage return" if found == "\r" else "newline"
        remedy = "put the field in quotes" if self._is_csv else f"write it as {found.encode('unicode_escape').decode()}"
        raise BadCopyFileFormatError(
            f"{'unquoted' if self._is_csv else 'literal'} {what} found in data",
            hint=f"All lines must end as the first one does, with {_LINE_ENDS[self._line_end]}. "
            f"If this is data, {remedy}.",
        )

    def _check_ends(self, plain: str) -> None:
        """Check that a part of a row that is neither quoted nor escaped has no line end."""
        if "\r" in plain or "\n" in plain:
            self._wrong_end("\r" if "\r" in plain else "\n")

    def _whole(self, line: str) -> str | None:
        """The row that ends with this line; None if it continues on the next one."""
        goes_on = self._is_open(line) if self._is_csv else _ends_escaped(line)
        if not goes_on and not self._begun:
            return line
        self._begun.append(line)
        self._begun_bytes += len(line)
        if not goes_on:
            whole = self._line_end[-1].join(self._begun)
            self._begun.clear()
            self._begun_bytes = 0
            return whole
        if self._begun_bytes > MAX_MESSAGE_BYTES:
            raise ProgramLimitExceededError(f"a row of the COPY data has more than {MAX_MESSAGE_BYTES:,} bytes")
        return None

    def _is_open(self, line: str) -> bool:
        """Whether a quoted value continues after this line."""
        is_open, quote, escape = bool(self._begun), self._options.quote, self._options.escape
        if quote == escape or escape not in line:
            return is_open ^ bool(line.count(quote) % 2)
        at = 0
        while at < len(line):
            if is_open and line[at] == escape and line[at + 1 : at + 2] in (quote, escape) and at + 1 < len(line):
                at += 1
            elif line[at] == quote:
                is_open = not is_open
            at += 1
        return is_open

    # --- one row -----------------------------------------------------------------------------------------------------

    def _split(self, row: str) -> list[str | None]:
        return self._split_csv(row) if self._is_csv else self._split_text(row)

    def _split_text(self, row: str) -> list[str | None]:
        delimiter, null, default = self._options.delimiter, self._options.null, self._options.default
        if "\r" in row or "\n" in row:
            self._check_ends(re.sub(r"(?s)\\.", "", row))
        pause_if_due()
        fields = row.split(delimiter)
        pause_if_due()
        if "\\" not in row:
            return [None if field == null else _DEFAULT if field == default else field for field in fields]
        if "\\" + delimiter in row:
            fields, at = [], 0
            while True:
                found = self._piece.match(row, at)
                end = at if found is None else found.end()
                fields.append(row[at:end])
                if end >= len(row):
                    break
                at = end + 1
        return [
            None if field == null else _DEFAULT if field == default else _unescaped(field) if "\\" in field else field
            for field in fields
        ]

    def _split_csv(self, row: str) -> list[str | None]:
        delimiter, quote, null = self._options.delimiter, self._options.quote, self._options.null
        if quote not in row and self._options.default is None:
            self._check_ends(row)
            return [
                None if field == null and index not in self._not_null else field
                for index, field in enumerate(row.split(delimiter))
            ]
        fields: list[str | None] = []
        at = 0
        while True:
            text, is_quoted = "", False
            while (found := self._piece.match(row, at)) is not None:
                quoted, plain = found.groups()
                if quoted is None:
                    self._check_ends(plain)
                elif quote == self._options.escape:
                    plain = quoted.replace(quote + quote, quote)
                else:
                    plain = self._escaped.sub(r"\1", quoted)
                text += plain
                is_quoted |= quoted is not None
                at = found.end()
            index = len(fields)
            may_be_null = index in self._quoted_null if is_quoted else index not in self._not_null
            is_default = text == self._options.default and not is_quoted
            fields.append(None if text == null and may_be_null else _DEFAULT if is_default else text)
            if at >= len(row):
                return fields
            at += 1

    def _checked(self, fields: list[str | None]) -> Fields:
        wanted = len(self._columns)
        if not wanted and fields in ([""], [None]):
            return ()
        if len(fields) > wanted:
            raise BadCopyFileFormatError("extra data after last expected column")
        if len(fields) < wanted:
            raise BadCopyFileFormatError(f'missing data for column "{self._columns[len(fields)]}"')
        if self._options.default is not None:
            marked = ["t" if field is _DEFAULT else None for field in fields]
            fields = [*(None if field is _DEFAULT else field for field in fields), *marked]
        for at in self._numbers:
            fields[at] = self._number(fields[at], self._columns[at])
        return tuple(fields)

    def _number(self, text: str | None, column: str) -> str | None:
        """A number in the notation of the option DECIMAL, as SQL writes it."""
        if text is None:
            return text
        mark = self._options.decimal
        if (found := _NUMBERS[mark].fullmatch(text)) is not None:
            sign, whole, fraction, exponent = found.groups()
            return f"{sign}{''.join(filter(str.isdecimal, whole))}{f'.{fraction}' if fraction else ''}{exponent or ''}"
        if "." in text or "," in text:
            raise InvalidTextRepresentationError(
                f'"{shortened(text)}" in column "{column}" is not a number with the decimal mark "{mark}"'
            )
        return text

    def _check_header(self, names: list[str | None]) -> None:
        if self._options.header is not ast.CopyHeader.MATCH:
            return
        if len(names) != len(self._columns):
            raise BadCopyFileFormatError(
                f"wrong number of fields in header line: got {len(names)}, expected {len(self._columns)}"
            )
        for number, (name, wanted) in enumerate(zip(names, self._columns, strict=True), 1):
            if name != wanted:
                shown = "null value" if name is None else f'"{name}"'
                raise BadCopyFileFormatError(
                    f'column name mismatch in header line field {number}: got {shown}, expected "{wanted}"'
                )


class BinaryReader:
    """Like `TextReader`, for the binary format. `line` is the number of the row."""

    def __init__(self, column_count: int) -> None:
        self.line = 0
        self._column_count = column_count
        self._data = bytearray()
        self._has_begun = False
        self._has_ended = False
        self._is_at_end = False

    @property
    def waiting_bytes(self) -> int:
        """How much has arrived that is not a row yet."""
        return len(self._data)

    def feed(self, data: bytes) -> None:
        """Add the next piece of data."""
        self._data += data

    def end(self) -> None:
        """All data has arrived. Raises `BadCopyFileFormatError` if it is incomplete."""
        self._is_at_end = True

    def decoded_rows(self, decoders: Sequence[Callable[[bytes], Value]]) -> list[Row]:
        """The values of the rows up to the first that is incomplete or invalid. `rows` has the rest."""
        if not self._has_begun or self._has_ended or len(self._data) > LONG_BYTES:
            return []
        data, head, length_at = bytes(self._data), _COUNT.pack(self._column_count), _LENGTH.unpack_from
        rows: list[Row] = []
        taken, end = 0, len(data)
        with suppress(SqlError, error):
            while data.startswith(head, taken):
                at = taken + 2
                values: list[Value] = []
                for decode in decoders:
                    (length,) = length_at(data, at)
                    start = at = at + 4
                    if length >= 0 and (at := at + length) <= end:
                        values.append(decode(data[start:at]))
                    elif length == -1:
                        values.append(None)
                    else:
                        raise error
                rows.append(tuple(values))
                taken = at
        del self._data[:taken]
        self.line += len(rows)
        return rows

    def rows(self) -> Iterator[Fields]:
        """The complete rows. Raises `BadCopyFileFormatError`."""
        if not self._has_begun and not self._take_header():
            return
        data, at = self._data, 0
        try:
            while not self._has_ended and (found := self._row(data, at)) is not None:
                fields, at = found
                if at > LONG_BYTES:
                    del data[:at]
                    at = 0
                yield fields
        finally:
            del data[:at]
        if self._is_at_end and not self._has_ended and data:
            raise BadCopyFileFormatError("unexpected EOF in COPY data")

    def _take_header(self) -> bool:
        data = self._data
        if not data.startswith(_SIGNATURE[: len(data)]) or (self._is_at_end and len(data) < _HEADER.size):
            raise BadCopyFileFormatError("COPY file signature not recognized")
        if len(data) < _HEADER.size:
            return False
        _, flags, more = _HEADER.unpack_from(data)
        if flags & ~0xFFFF or more < 0:
            raise BadCopyFileFormatError("unrecognized critical flags in COPY file header")
        if len(data) < _HEADER.size + more:
            return False
        del data[: _HEADER.size + more]
        self._has_begun = True
        return True

    def _row(self, data: bytearray, at: int) -> tuple[Fields, int] | None:
        """The row that begins at byte `at`, and where it ends; None if it is incomplete, or if no more rows follow."""
        if len(data) < at + _COUNT.size:
            return None
        (count,) = _COUNT.unpack_from(data, at)
        if count == -1:
            self._has_ended = True
            return None
        self.line += 1
        if count != self._column_count:
            raise BadCopyFileFormatError(f"row field count is {count}, expected {self._column_count}")
        at += _COUNT.size
        fields: list[bytes | None] = []
        end, length_at, length_bytes = len(data), _LENGTH.unpack_from, _LENGTH.size
        for _ in range(count):
            if (start := at + length_bytes) > end:
                break
            (length,) = length_at(data, at)
            if length == -1:
                fields.append(None)
                at = start
            elif not 0 <= length <= MAX_MESSAGE_BYTES:
                raise BadCopyFileFormatError("invalid field size")
            elif (at := start + length) > end:
                break
            else:
                fields.append(bytes((data if length <= PORTION else memoryview(data))[start:at]))
        if len(fields) == count:
            return tuple(fields), at
        self.line -= 1
        return None


def _chosen(names: Sequence[str] | None, columns: Sequence[str]) -> frozenset[int]:
    """The indexes of the named columns. None means all of them."""
    if names is None:
        return frozenset(range(len(columns)))
    for name in names:
        if name not in columns:
            raise UndefinedColumnError(f'column "{name}" is not among those that are copied')
    return frozenset(columns.index(name) for name in names)


def _decoded(line: bytes | bytearray, encoding: str = "utf-8") -> str:
    try:
        return line.decode(encoding)
    except UnicodeDecodeError as error:
        raise CharacterNotInRepertoireError(
            f'invalid byte sequence for encoding "{encoding.upper().replace("-", "")}": 0x{line[error.start]:02x}',
            hint="Name the encoding of the data, for example with the option ENCODING 'WIN1252'.",
        ) from None


def _filled(field: str, quote: str, quoted: Iterator[str]) -> str:
    """The field with the next quoted texts in place of its quotes. Between two that touch, a quote was doubled."""
    if not field.strip(quote):
        return quote.join(islice(quoted, len(field)))
    first, *inner, last = field.split(quote)
    return "".join([first, *[next(quoted) + (plain or quote) for plain in inner], next(quoted), last])


def _ends_escaped(line: str) -> bool:
    """Whether the line end belongs to the data: the backslash before it is not escaped itself."""
    return line.endswith("\\") and (len(line) - len(line.rstrip("\\"))) % 2 == 1


def _unescaped(field: str) -> str:
    if len(field) <= PORTION:
        usual = field.replace("\\\\", "\0").replace("\\n", "\n").replace("\\r", "\r").replace("\\t", "\t")
        if "\\" not in usual and "\0" not in field:
            return usual.replace("\0", "\\")
        return _decoded(_ESCAPED.sub(_meant, field.encode()))
    pause_if_due()
    if field.startswith("\\\\") and field.find("\\", 2) < 0:  # a BYTEA
        return field[1:]
    plain, start = bytearray(), 0
    while start < len(field):
        pause_if_due()
        end = field.find("\\", start + PORTION)
        part = field[start:] if end < 0 else field[start : end + _ends_escaped(field[start:end])]
        plain += _ESCAPED.sub(_meant, part.encode())
        start += len(part)
    return _decoded(plain)


def _meant(found: re.Match[bytes]) -> bytes:
    octal, hexadecimal, letter = found.groups()
    if octal is not None:
        return bytes((int(octal, 8) & 0xFF,))
    if hexadecimal is not None:
        return bytes((int(hexadecimal, 16),))
    return b"\\" if letter is None else _MEANT.get(letter, letter)


# --- writing ---------------------------------------------------------------------------------------------------------


_NEED_ESCAPES: Final = b"\\\b\f\n\r\t\v"


class TextFormat(NamedTuple):
    """How COPY writes a line of text or CSV.

    Attributes:
        special: a value without these bytes is written as it is. So is an empty one, unless `null` is empty too.
        fields: writes values that are not NULL, with their escapes or quotes.
    """

    delimiter: bytes
    null: bytes
    special: bytes
    fields: Callable[[list[bytes]], list[bytes]]


class CopyWriter:
    """Converts rows of encoded values to the data of a COPY TO. Each row is a piece of its own, as clients expect.

    Args:
        columns: the names of the columns.
        header: whether to write these names first, if the options ask for it.
    """

    def __init__(self, options: ast.CopyOptions, columns: Sequence[str]) -> None:
        self._options = options
        self._null = options.null.encode()
        self._delimiter = options.delimiter.encode()
        self._is_binary = options.format is ast.CopyFormat.BINARY
        self._always_quoted = _chosen(options.force_quote, columns)
        self._is_alone = len(columns) == 1
        quote, escape = options.quote.encode(), options.escape.encode()
        is_text = options.format is ast.CopyFormat.TEXT
        self._special_bytes = (_NEED_ESCAPES if is_text else b"\r\n" + quote) + self._delimiter
        self._special = re.compile(b"[" + re.escape(self._special_bytes) + b"]")
        self._quote, self._escape = quote, escape
        self.first = self._first([name.encode() for name in columns])
        """The data before the rows.

        In the binary format, it must be in one piece with the first row, or with `last`.
        """

    def _first(self, names: list[bytes]) -> bytes:
        if self._is_binary:
            return _HEADER.pack(_SIGNATURE, 0, 0)
        return b"" if self._options.header is ast.CopyHeader.NONE else self.row(names, is_header=True)

    @property
    def last(self) -> bytes:
        """The data after the rows."""
        return _END if self._is_binary else b""

    def row(self, values: Sequence[bytes | None], *, is_header: bool = False) -> bytes:
        """The data of one row. FORCE_QUOTE does not apply to the header."""
        if self._is_binary:
            parts = [_LENGTH.pack(-1) if value is None else _LENGTH.pack(len(value)) + value for value in values]
            return _COUNT.pack(len(values)) + b"".join(parts)
        written = self._in_csv if self._options.format is ast.CopyFormat.CSV else self._in_text
        numbered = enumerate(values, -len(values) if is_header else 0)
        return self._in_encoding(self._delimiter.join([written(index, value) for index, value in numbered]) + b"\n")

    def long_row(self, before: bytes, values: Sequence[Pieces | None]) -> Pieces:
        """Like `row`, in pieces, after some other data. Can pause."""
        if self._is_binary:
            body = with_lengths(values)
            return lambda: chain((before,), body())
        fields = [self._long_field(index, pieces) for index, pieces in enumerate(values)]

        def line() -> Iterator[bytes]:
            for number, field in enumerate(fields, 1):
                yield from field()
                yield self._delimiter if number < len(fields) else b"\n"

        return lambda: chain((before,), map(self._in_encoding, line()))

    def _long_field(self, index: int, pieces: Pieces | None) -> Pieces:
        is_csv = self._options.format is ast.CopyFormat.CSV
        if pieces is None or not any(size > PORTION for size in accumulate(map(len, pieces()))):
            short = (self._in_csv if is_csv else self._in_text)(index, None if pieces is None else b"".join(pieces()))
            return lambda: (short,)
        if not is_csv:
            return lambda: map(partial(self._in_text, index), pieces())
        if index not in self._always_quoted and not any(map(self._special.search, pieces())):
            return pieces
        return lambda: chain((self._quote,), map(self._in_quotes, pieces()), (self._quote,))

    def _in_encoding(self, line: bytes) -> bytes:
        try:
            return line if self._options.encoding == "utf-8" else line.decode().encode(self._options.encoding)
        except UnicodeEncodeError as error:
            raise UntranslatableCharacterError(
                f'character "{error.object[error.start]}" has no equivalent in the encoding of this COPY'
            ) from None

    @property
    def text_format(self) -> TextFormat | None:
        """None unless the options ask for lines in UTF-8, and treat all columns alike."""
        if self._is_binary or self._options.encoding != "utf-8":
            return None
        if self._always_quoted:  # Every byte counts as special, so the text for NULL must have none.
            is_alike = self._options.force_quote is None and not self._null
            return TextFormat(self._delimiter, b"", bytes(range(1, 256)), self._all_in_quotes) if is_alike else None
        if self._options.format is ast.CopyFormat.TEXT:
            return TextFormat(self._delimiter, self._null, self._special_bytes, self._all_in_text)
        ambiguous = self._null[:1] + b"\\" * self._is_alone  # A value may look like NULL, or like the end of the data.
        return TextFormat(self._delimiter, self._null, self._special_bytes + ambiguous, self._all_in_csv)

    def _all_in_csv(self, values: list[bytes]) -> list[bytes]:
        return [self._in_csv(0, value) for value in values]

    def _all_in_quotes(self, values: list[bytes]) -> list[bytes]:
        quote, joined = self._quote, self._in_quotes(b"\0".join(values))
        return (quote + joined.replace(b"\0", quote + b"\0" + quote) + quote).split(b"\0")

    def _all_in_text(self, values: list[bytes]) -> list[bytes]:
        return self._in_text(0, b"\0".join(values)).split(b"\0")  # No text contains NUL.

    def _in_text(self, _: int, value: bytes | None) -> bytes:
        if value is None:
            return self._null
        for code in self._special_bytes if self._special.search(value) else b"":  # The backslash comes first.
            if code in value:
                byte = bytes((code,))
                value = value.replace(byte, _WRITTEN.get(byte, b"\\" + byte))
        return value

    def _in_csv(self, index: int, value: bytes | None) -> bytes:
        if value is None:
            return self._null
        if (
            index not in self._always_quoted
            and value != self._null
            and not self._special.search(value)
            and not (self._is_alone and value == b"\\.")
        ):
            return value
        return self._quote + self._in_quotes(value) + self._quote

    def _in_quotes(self, value: bytes) -> bytes:
        quote, escape = self._quote, self._escape
        if escape != quote:
            value = value.replace(escape, escape + escape)
        return value.replace(quote, escape + quote)
