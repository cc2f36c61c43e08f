r"""The escapes in `E'...'` and `U&'...'` strings, as in PostgreSQL (sections 4.1.2.2 and 4.1.2.3 of its manual).

| in `E'...'` | means |
|---|---|
| `\b \f \n \r \t` | a control character |
| `\0` to `\377`, `\x0` to `\xFF` | one byte, octal or hexadecimal; consecutive bytes must be valid UTF-8 |
| `\u0041`, `\U00000041` | a code point; two consecutive surrogates are one code point |
| a backslash and any other character | that character |
"""

from __future__ import annotations

import codecs
import re
import string
import sys
from typing import Final

from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import InvalidEscapeSequenceError, SqlSyntaxError
from mynode.values.portions import portions
from mynode.values.portions import unescape as unescape_doubled

_ESCAPES: Final = re.compile(
    r"""
      (?P<bytes> (?>(?: \\x[0-9a-fA-F]{1,2} | \\[0-7]{1,3} )+) )
    | (?P<code_points> (?>(?: \\u[0-9a-fA-F]{4} | \\U[0-9a-fA-F]{8} )+) )
    | (?P<malformed> \\[uU] )
    | \\(?P<character> . )
    | (?P<quote> '' )
    """,
    re.VERBOSE | re.DOTALL,
)
_CODE: Final = re.compile(r"[0-9a-fA-F]{4}|\+[0-9a-fA-F]{6}")
_LETTERED_CODE: Final = re.compile(rf"{_CODE.pattern}|u[0-9a-fA-F]{{4}}|U[0-9a-fA-F]{{8}}")
_SURROGATES: Final = range(0xD800, 0xE000)
_CONTROLS: Final = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t"}


def unescape(body: str, position: int) -> str:
    """The value of an `E'...'` string.

    Args:
        body: the text between the quotes.
        position: the position of its first character in the statement, for errors.

    Raises:
        SqlSyntaxError, InvalidEscapeSequenceError: an escape is malformed or is not a character.
    """

    def replace(match: re.Match[str]) -> str:
        pause_if_due()
        kind = match.lastgroup
        written = match.group()
        if kind == "quote":
            return "'"
        if kind == "character":
            return _CONTROLS.get(written[1], written[1])
        if kind == "malformed":
            raise InvalidEscapeSequenceError(
                "invalid Unicode escape",
                position=position + match.start(),
                hint=r"Unicode escapes must be \uXXXX or \UXXXXXXXX.",
            )
        value = None
        if kind == "bytes":
            value = _from_bytes(written)
        elif kind == "code_points":
            value = _from_code_points(written)
        if value is None or "\0" in value:
            raise SqlSyntaxError(
                f'invalid escape "{written[:40]}" in a string',
                position=position + match.start(),
                hint=r"Escapes are \n, \t, \\, \', \xHH and \NNN (bytes of UTF-8), \uXXXX and \UXXXXXXXX.",
            )
        return value

    return _ESCAPES.sub(replace, body)


def unescape_unicode(body: str, escape: str, position: int | None, *, letters: bool = False) -> str:
    r"""The value of a `U&'...'` string, in which `\XXXX` and `\+XXXXXX` are code points, and `\\` is a backslash.

    Args:
        body: the text between the quotes.
        escape: the escape character, which UESCAPE can change from the backslash.
        position: the position of the string in the statement, for errors.
        letters: whether `\uXXXX` and `\UXXXXXXXX` are code points, too.

    Raises:
        SqlSyntaxError: the escape character is invalid, or an escape is not a character.
    """
    if escape in "+'\"" or escape in string.hexdigits or escape.isspace():
        raise SqlSyntaxError("invalid Unicode escape character", position=position)
    invalid = SqlSyntaxError(
        "invalid Unicode escape",
        position=position,
        hint=f"Unicode escapes must be {escape}XXXX or {escape}+XXXXXX.",
    )
    form = _LETTERED_CODE if letters else _CODE
    has_surrogates = False

    def decode(part: str) -> str:
        nonlocal has_surrogates
        match = form.match(part)
        code = int(match.group().lstrip("+uU"), 16) if match else 0
        if match is None or not 0 < code <= sys.maxunicode:
            raise invalid
        has_surrogates = has_surrogates or code in _SURROGATES
        return chr(code) + part[match.end() :]

    value = unescape_doubled(body, escape, decode)
    if value is None:
        raise invalid
    if not has_surrogates:
        return value
    try:
        return _with_pairs_joined(value)
    except UnicodeDecodeError:
        raise invalid from None


def _with_pairs_joined(text: str) -> str:
    """The text with each surrogate pair as one character. Raises `UnicodeDecodeError` for half a pair."""
    decoder = codecs.getincrementaldecoder("utf-16-le")()
    parts = [decoder.decode(part.encode("utf-16-le", "surrogatepass")) for part in portions(text)]
    return "".join([*parts, decoder.decode(b"", final=True)])


def _from_bytes(written: str) -> str | None:
    codes = [int(part[1:], 16) if part[0] == "x" else int(part, 8) for part in with_pauses(written.split("\\")[1:])]
    try:
        return bytes(codes).decode()
    except ValueError:
        return None


def _from_code_points(written: str) -> str | None:
    return _joined([int(part[1:], 16) for part in with_pauses(written.split("\\")[1:])])


def _joined(codes: list[int]) -> str | None:
    """The text for the code points, with surrogate pairs joined; None if a surrogate is unpaired."""
    try:
        joined = "".join(map(chr, with_pauses(codes)))
        return joined.encode("utf-16", "surrogatepass").decode("utf-16")
    except ValueError, OverflowError:
        return None
