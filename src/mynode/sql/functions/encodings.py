"""Functions on BYTEA, and conversions between texts, code points and bytes."""

from __future__ import annotations

import base64
import codecs
import hashlib
from collections.abc import Callable
from functools import cache, partial
from struct import Struct
from typing import Final

from mynode.base.limits import MAX_ROW_BYTES, PORTION
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    CharacterNotInRepertoireError,
    InvalidParameterValueError,
    InvalidTextRepresentationError,
    ProgramLimitExceededError,
    SubstringError,
    UntranslatableCharacterError,
)
from mynode.sql.functions.function import Function
from mynode.sql.functions.normal_forms import normalized
from mynode.sql.syntax.escapes import unescape_unicode
from mynode.values.binary import escaped, from_escaped, from_hexadecimal
from mynode.values.portions import change, find, joined, portions, too_long
from mynode.values.text import check_text, shortened
from mynode.values.types import BIGINT, BYTEA, FLOAT, INTEGER, REAL, SMALLINT, TEXT, UUID

_LONGEST_NAME: Final = 63
_MAX_CODE_POINT: Final = 0x10FFFF
_SURROGATES: Final = range(0xD800, 0xE000)

_LINE_BYTES: Final = 57
_LINE: Final = 76
"""A line of base64 has 76 characters, which encode 57 bytes."""


def encode(value: bytes, form: str) -> str:
    """The bytes as text in the format `hex`, `base64` (in lines of 76 characters) or `escape`."""
    match form[:_LONGEST_NAME].lower():
        case "hex":
            return value.hex()
        case "base64":
            return "".join(map(_in_base64, portions(value, 256 * _LINE_BYTES)))
        case "escape":
            return escaped(value)
    raise _unknown_form(form)


def _in_base64(value: bytes) -> str:
    """Base64 with a line break after each full line, including the last."""
    text = base64.b64encode(value).decode("ascii")
    lines = [text[start : start + _LINE] for start in range(0, len(text), _LINE)]
    return "\n".join(lines) + ("" if len(value) % _LINE_BYTES else "\n")


def decode(text: str, form: str) -> bytes:
    """The inverse of `encode`. Raises `ProgramLimitExceededError` for more bytes than a row can have."""
    match form[:_LONGEST_NAME].lower():
        case "hex":
            return from_hexadecimal(text)
        case "base64":
            return _from_base64(text)
        case "escape":
            found = from_escaped(text)
            if found is None:
                raise InvalidTextRepresentationError(f"invalid input syntax for type {BYTEA}")
            return found
    raise _unknown_form(form)


def _from_base64(text: str) -> bytes:
    try:
        digits = text.encode("ascii").translate(None, b" \t\r\n")
        if b"=" not in digits[:-2]:
            return joined((base64.b64decode(part, validate=True) for part in portions(digits)), b"")
    except ValueError:
        pass
    raise InvalidParameterValueError("invalid base64 end sequence or symbol")


def _unknown_form(form: str) -> InvalidParameterValueError:
    return InvalidParameterValueError(f'unrecognized encoding: "{shortened(form)}"')


def character(number: int) -> str:
    if number == 0:
        raise ProgramLimitExceededError("null character not permitted")
    if number < 0:
        raise InvalidParameterValueError("character number must be positive")
    if number > _MAX_CODE_POINT or number in _SURROGATES:
        raise ProgramLimitExceededError(f"requested character too large for encoding: {number}")
    return chr(number)


def to_hexadecimal(number: int, width: int = 64) -> str:
    """The number in hexadecimal digits; a negative one in two's complement with `width` bits."""
    return f"{number % 2**width:x}"


def substring(value: bytes, start: int, length: int | None = None) -> bytes:
    if length is None:
        return value[max(start - 1, 0) :]
    if length < 0:
        raise SubstringError("negative substring length not allowed")
    return value[max(start - 1, 0) : max(start - 1 + length, 0)]


def concatenate(left: bytes, right: bytes) -> bytes:
    return left + right if len(left) + len(right) <= MAX_ROW_BYTES else too_long()


def _overlay(value: bytes, part: bytes, start: int, length: int | None = None) -> bytes:
    rest = substring(value, start + (len(part) if length is None else length))
    return concatenate(concatenate(substring(value, 1, start - 1), part), rest)


def _trimmed(strip: Callable[[bytes, bytes], bytes], value: bytes, unwanted: bytes) -> bytes:
    return strip(value, bytes(byte for byte in with_pauses(range(256)) if byte in unwanted))


def bit_count(value: bytes) -> int:
    return sum(int.from_bytes(part).bit_count() for part in portions(value))


# --- encodings of texts ---------------------------------------------------------------------------------------------

_CODECS: Final = {
    **dict.fromkeys(("UTF8", "UNICODE"), "utf-8"),
    **dict.fromkeys(("LATIN1", "ISO88591"), "latin-1"),
    **dict.fromkeys(("LATIN9", "ISO885915"), "iso8859-15"),
    "WIN1252": "cp1252",
    "SQLASCII": "ascii",
}
"""Maps PostgreSQL's encoding names, in upper case and without punctuation, to Python's codecs."""


def _codec(name: str) -> str:
    plain = "".join(filter(str.isalnum, name[:_LONGEST_NAME])).upper()
    codec = _CODECS.get(plain)
    if codec is None:
        raise InvalidParameterValueError(f'invalid encoding name "{shortened(name)}"')
    return codec


def convert_from(value: bytes, encoding: str) -> str:
    """Decode bytes in this encoding."""
    decoder = codecs.getincrementaldecoder(_codec(encoding))()
    try:
        text = "".join([*map(decoder.decode, portions(value)), decoder.decode(b"", final=True)])
    except UnicodeDecodeError as error:
        wrong = " ".join(f"0x{byte:02x}" for byte in error.object[error.start : error.end])
        raise CharacterNotInRepertoireError(f'invalid byte sequence for encoding "{encoding}": {wrong}') from None
    return check_text(text)


def convert_to(text: str, encoding: str) -> bytes:
    """The inverse of `convert_from`. Raises `ProgramLimitExceededError` for more bytes than a row may have."""
    codec = _codec(encoding)
    try:
        return joined((part.encode(codec) for part in portions(text)), b"")
    except UnicodeEncodeError as error:
        raise UntranslatableCharacterError(
            f'character U+{ord(error.object[error.start]):04X} has no equivalent in encoding "{encoding}"'
        ) from None


def unescaped(text: str) -> str:
    """The text with the escapes `\\XXXX`, `\\uXXXX`, `\\+XXXXXX` and `\\UXXXXXXXX` replaced by their characters."""
    return check_text(unescape_unicode(text, "\\", None, letters=True))


_empty_hash: Final = cache(partial(hashlib.new, usedforsecurity=False))


def _digest(name: str, value: bytes) -> bytes:
    found = _empty_hash(name).copy()
    for part in (value,) if len(value) <= PORTION else portions(value):
        found.update(part)
    return found.digest()


def _md5_of_text(text: str) -> str:
    return _digest("md5", change(text, str.encode, b"")).hex()


ENCODINGS: Final = (
    Function("||", (BYTEA, BYTEA), BYTEA, concatenate, is_operator=True),
    Function("btrim", (BYTEA, BYTEA), BYTEA, partial(_trimmed, bytes.strip)),
    Function("ltrim", (BYTEA, BYTEA), BYTEA, partial(_trimmed, bytes.lstrip)),
    Function("rtrim", (BYTEA, BYTEA), BYTEA, partial(_trimmed, bytes.rstrip)),
    *(Function("overlay", (BYTEA, BYTEA, *(INTEGER,) * count), BYTEA, _overlay) for count in (1, 2)),
    *(
        Function(f"{name}send", (type_,), BYTEA, Struct(code).pack)
        for name, type_, code in (
            ("int2", SMALLINT, ">h"),
            ("int4", INTEGER, ">i"),
            ("int8", BIGINT, ">q"),
            ("float4", REAL, ">f"),
            ("float8", FLOAT, ">d"),
        )
    ),
    Function("uuid_send", (UUID,), BYTEA, lambda value: value.bytes),
    Function("length", (BYTEA,), INTEGER, len, "len({0})"),
    Function("octet_length", (BYTEA,), INTEGER, len, "len({0})"),
    Function("bit_length", (BYTEA,), INTEGER, lambda value: 8 * len(value)),
    *(
        Function(name, types, BYTEA, substring)
        for name in ("substr", "substring")
        for types in ((BYTEA, INTEGER), (BYTEA, INTEGER, INTEGER))
    ),
    Function("bit_count", (BYTEA,), BIGINT, bit_count),
    Function("position", (BYTEA, BYTEA), INTEGER, lambda value, part: find(value, part) + 1),
    Function("encode", (BYTEA, TEXT), TEXT, encode),
    Function("decode", (TEXT, TEXT), BYTEA, decode),
    Function("convert_from", (BYTEA, TEXT), TEXT, convert_from),
    Function("convert_to", (TEXT, TEXT), BYTEA, convert_to),
    Function("normalize", (TEXT,), TEXT, normalized),
    Function("normalize", (TEXT, TEXT), TEXT, normalized),
    Function("unistr", (TEXT,), TEXT, unescaped),
    Function("md5", (TEXT,), TEXT, _md5_of_text),
    Function("md5", (BYTEA,), TEXT, lambda value: _digest("md5", value).hex()),
    *(Function(name, (BYTEA,), BYTEA, partial(_digest, name)) for name in ("sha224", "sha256", "sha384", "sha512")),
    Function("ascii", (TEXT,), INTEGER, lambda text: ord(text[0]) if text else 0),
    Function("chr", (INTEGER,), TEXT, character),
    Function("to_hex", (INTEGER,), TEXT, partial(to_hexadecimal, width=32)),
    Function("to_hex", (BIGINT,), TEXT, to_hexadecimal),
)
