"""The text form of values: in quoted literals, in text parameters, and in results."""

from __future__ import annotations

import math
import re
import uuid
from collections.abc import Callable, Sequence
from datetime import UTC, date, datetime, time
from decimal import Decimal
from functools import cache, partial
from itertools import chain, islice
from operator import methodcaller
from types import GenericAlias, UnionType
from typing import Annotated, Any, Final

import msgspec

from mynode.base.identifiers import cut
from mynode.base.invariant import unreachable
from mynode.base.limits import KIB, LONG_BYTES
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    CharacterNotInRepertoireError,
    FeatureNotSupportedError,
    InvalidTextRepresentationError,
    NumericOutOfRangeError,
    SqlError,
)
from mynode.values.arrays import (
    MAX_ELEMENTS,
    Vector,
    elements,
    format_array,
    parse_array,
    short_array_text,
    simple_texts,
    too_large,
)
from mynode.values.binary import format_bytes, parse_bytes
from mynode.values.bit_strings import parse_bits
from mynode.values.citext import Citext
from mynode.values.datetime_texts import parse_date, parse_time, parse_timestamp, parse_timestamptz, parse_timetz
from mynode.values.datetimes import format_in_style, format_time
from mynode.values.documents import Json, Jsonb
from mynode.values.embeddings.classes import Embedding
from mynode.values.inet import Inet, parse_cidr, parse_inet, parse_macaddr
from mynode.values.interval_texts import format_interval, parse_interval
from mynode.values.intervals import Interval
from mynode.values.numeric import DIGITS, format_numeric, parse_based, parse_numeric
from mynode.values.padding import Convert, Padded, for_parts, spelled, speller, with_spaces
from mynode.values.portions import portions, strip
from mynode.values.range_forms import format_range, parse_range
from mynode.values.ranges import Multirange, Range
from mynode.values.reals import exact, nearest_real
from mynode.values.records import Record, format_record, split_record
from mynode.values.row_addresses import parse_address
from mynode.values.styles import styles
from mynode.values.time_zones import to_moment
from mynode.values.types import (
    BIGINT,
    BIT,
    BOOLEAN,
    BOX,
    BPCHAR,
    BYTEA,
    CHAR_BYTE,
    CIDR,
    DATE,
    FLOAT,
    INET,
    INTEGER,
    INTERVAL,
    JSON,
    JSONB,
    JSONPATH,
    MACADDR,
    MAX_BIGINT,
    MAX_INTEGER,
    MAX_OID,
    MAX_SMALLINT,
    NAME,
    NUMERIC,
    OID,
    REAL,
    RECORD,
    SHAPES,
    SMALLINT,
    TEXT,
    TID,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    TIMETZ,
    UUID,
    VARBIT,
    VARCHAR,
    VECTORS,
    Category,
    ObjectId,
    SqlType,
    Value,
    is_extended_type,
)
lazy from mynode.values import json_paths
lazy from mynode.values.embeddings import forms as embedding_forms
lazy from mynode.values.extended import api as extended_types
lazy from mynode.values.extended import shapes

_INTEGER_FORM: Final = re.compile(f"[+-]?{DIGITS}")
_FLOAT_FORM: Final = re.compile(r"[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)(e[+-]?[0-9]+)?", re.ASCII | re.IGNORECASE)
_UUID_FORM: Final = re.compile(r"\{(?:[0-9a-f]{4}-?){7}[0-9a-f]{4}\}|(?:[0-9a-f]{4}-?){7}[0-9a-f]{4}", re.IGNORECASE)
_FLOAT_WORDS: Final = {"nan": math.nan, "inf": math.inf, "infinity": math.inf}
_BOOLEAN_WORDS: Final = {
    **dict.fromkeys(("t", "tr", "tru", "true", "y", "ye", "yes", "on", "1"), True),
    **dict.fromkeys(("f", "fa", "fal", "fals", "false", "n", "no", "of", "off", "0"), False),
}
_MOST_CHARS: Final = 64 * KIB
"""The length of the longest text form, except for texts, bytes, JSON and arrays. Spaces around it do not count."""
_OF_ANY_LENGTH: Final = frozenset((BYTEA, BPCHAR, NAME, CHAR_BYTE, JSON, JSONB, BIT, VARBIT, TID))
_SHORTEST_OUT_OF_RANGE: Final = 400
_SPACES: Final = " \t\n\r\f\v"
_MAX_INTEGER_DIGITS: Final = 4_000
"""Python refuses to convert longer digit strings. None of them fits 64 bits, unless it begins with zeros."""
SURE_CHARS: Final = {SMALLINT: 4, INTEGER: 9, BIGINT: 18}
"""A number with so many digits fits the type."""
_MOST_INTEGERS: Final = {SMALLINT: MAX_SMALLINT, INTEGER: MAX_INTEGER, BIGINT: MAX_BIGINT}
_DAY: Final = "[0-9]{4}-[0-9]{2}-[0-9]{2}"
_CLOCK: Final = r"[0-9]{2}:[0-9]{2}(?::[0-9]{2}(?:\.[0-9]{1,6}|)|)"
_OFFSET: Final = "(?:Z|[+-](?:0[0-9]|1[0-4])(?::?[0-5][0-9]|)|)"
_FIXED_POINT: Final = r"(?:-(?=[0.]*+[1-9]))?[0-9]{1,30}+(?:\.[0-9]{1,30}+)?"
_FLOATING_POINT: Final = _FIXED_POINT + "(?:e[+-][0-9]{1,2}+|)"
_USUAL_FORMS: Final[dict[SqlType, tuple[str, Callable[[str], Any]]]] = {
    **dict.fromkeys(_MOST_INTEGERS, ("-?[0-9]{1,19}+", int)),
    NUMERIC: (_FIXED_POINT, Decimal),
    FLOAT: (_FLOATING_POINT, float),
    REAL: (
        _FLOATING_POINT,
        lambda text: nearest_real(float(text), text) if text[REAL_DIGITS:] or "e" in text else float(text),
    ),
    BOOLEAN: ("(?:[tf01]|[tT]rue|[fF]alse|TRUE|FALSE)", {"t", "1", "true", "True", "TRUE"}.__contains__),
    UUID: ("[-0-9a-fA-F]{32,36}+", partial(msgspec.convert, type=uuid.UUID)),
    DATE: (_DAY, date.fromisoformat),
    TIME: (f"(?!24){_CLOCK}", time.fromisoformat),
    INET: (
        r"(?:(?:0|[1-9][0-9]{0,2})\.){3}(?:0|[1-9][0-9]{0,2})",
        lambda text: Inet.of(bytes(map(int, text.split("."))), 32),
    ),
    TIMESTAMP: (f"{_DAY}(?:[ T]{_CLOCK}|)", datetime.fromisoformat),
    TIMESTAMPTZ: (
        f"{_DAY}(?:[ T]{_CLOCK}{_OFFSET}|)",
        lambda text: found.astimezone(UTC) if (found := datetime.fromisoformat(text)).tzinfo else to_moment(found),
    ),
}
"""Patterns of texts that Python's own functions read as SQL does, or reject. `(?:a|)` is faster than `(?:a)?`."""
_FLOATS_AT_ONCE: Final = 4_096
_SHORTEST_FIXED_EXPONENT: Final = -4
FLOAT_DIGITS: Final = 15
REAL_DIGITS: Final = 6


def check_text(text: str) -> str:
    """Returns `text` if it can be stored: it is valid UTF-8 without NUL. Raises `CharacterNotInRepertoireError`."""
    if "\0" in text:
        raise CharacterNotInRepertoireError('invalid byte sequence for encoding "UTF8": 0x00')
    if not text.isascii():
        try:
            for part in portions(text):
                part.encode()
        except UnicodeEncodeError as error:
            code = ord(error.object[error.start])
            raise CharacterNotInRepertoireError(f"text contains a lone surrogate, U+{code:04X}") from None
    return text


def parse_text(text: str, target: SqlType, now: datetime | None = None) -> Value:
    """The value of type `target` with this text form.

    Args:
        now: the time in UTC, for texts such as `tomorrow`. Without it, they are rejected.

    Raises `InvalidTextRepresentationError`, `NumericOutOfRangeError`, `CharacterNotInRepertoireError`,
    `InvalidDatetimeError`, `DatetimeOverflowError` or `InvalidParameterValueError`.
    """
    check_text(text)
    parse = _PARSERS.get(target)
    if target.category is Category.ENUM and text not in target.labels:
        raise InvalidTextRepresentationError(f'invalid input value for enum {target}: "{shortened(text)}"')
    if parse is None:
        if target.subtype is not None:
            found = parse_range(text, target, lambda bound, type_: parse_text(bound, type_, now))
            if found is None:
                kind = "range" if target.multirange else "multirange"
                raise InvalidTextRepresentationError(f'malformed {kind} literal: "{shortened(text)}"')
            return found
        if target.element is None and target.base.collation is not None:
            return extended_types.collator(target.base.collation.rules)(text)
        if target.element is None and is_extended_type(target):
            if (extended := extended_types.PARSERS[target.base](text)) is None:
                raise _bad_text(text, target)
            return extended
        if target is RECORD:
            raise FeatureNotSupportedError("input of anonymous composite types is not implemented")
        if target.fields:
            entries = zip(split_record(text, len(target.fields)), target.fields, strict=True)
            values = [None if entry is None else parse_text(entry, type_, now) for entry, (_, type_) in entries]
            return Record(tuple(name for name, _ in target.fields), tuple(values))
        return text if target.element is None else _parse_array(text, target, now)
    if len(text) > _MOST_CHARS and target not in _OF_ANY_LENGTH:
        text = strip(text, _SPACES)
        if len(text) > _MOST_CHARS:
            raise _too_long(text, target)
    value = parse(text, now) if target.category is Category.TIME else parse(text)
    if value is None:
        raise _bad_text(text, target)
    return value


def text_parser(target: SqlType) -> Callable[[str], Value]:
    """`parse_text` for one type. This is faster for integers and texts."""
    if target in (TEXT, VARCHAR):
        return check_text
    if target is BPCHAR:
        return lambda text: with_spaces(check_text(text))
    most = SURE_CHARS.get(target)
    if most is None:
        return lambda text: parse_text(text, target)

    def parse(text: str) -> Value:
        is_plain = len(text) <= most and text.isascii() and text.removeprefix("-").isdecimal()
        return int(text) if is_plain else parse_text(text, target)

    return parse


def parse_texts(texts: Sequence[str | None], target: SqlType, now: datetime | None = None) -> list[Value]:
    """`parse_text` for each text; None stays None. This is many times faster if all texts have the usual form."""
    present = list(filter(None, texts))
    if len(present) < len(texts):
        present = [text for text in texts if text is not None]
    values = _parse_integers(present, target) or _parse_usual(present, target) or _parse_arrays(present, target, now)
    if values is None:
        values = [parse_text(text, target, now) for text in with_pauses(present)]
    if len(values) == len(texts):
        return values
    each = iter(values)
    return [None if text is None else next(each) for text in texts]


def _parse_integers(texts: list[str], target: SqlType) -> list[Value] | None:
    """What JSON accepts as an integer, SQL does too. Its decoder needs a fifth of the time of `int` and the checks."""
    if (most := _MOST_INTEGERS.get(target)) is None:
        return None
    try:
        values = _integers_decoder(most).decode(f"[{','.join(texts)}]")
    except ValueError:
        return None
    return values if len(values) == len(texts) else None


@cache
def _integers_decoder(most: int) -> msgspec.json.Decoder[list[Value]]:
    return msgspec.json.Decoder(GenericAlias(list, Annotated[int, msgspec.Meta(ge=-most - 1, le=most)]))


def _parse_usual(texts: list[str], target: SqlType) -> list[Value] | None:
    if target not in _USUAL_FORMS and target not in (TEXT, VARCHAR):
        return None
    joined = "\0".join([*texts, ""])
    if joined.count("\0") != len(texts):
        return None
    try:
        if target not in _USUAL_FORMS:
            joined.encode()
            return [*texts]
        form, convert = _USUAL_FORMS[target]
        if not re.fullmatch(f"(?:{form}\0)*+", joined):
            return None
        values = list(map(convert, texts))
    except ValueError, OverflowError, SqlError:  # `parse_text` knows what is wrong.
        return None
    most = _MOST_INTEGERS.get(target)
    return values if most is None or -most - 1 <= min(values, default=0) <= max(values, default=0) <= most else None


def _parse_arrays(texts: list[str], target: SqlType, now: datetime | None) -> list[Value] | None:
    """Parse the elements of all arrays together."""
    if target.element is None or target.element is BOX or target in VECTORS or sum(map(len, texts)) > LONG_BYTES:
        return None
    simple: list[Sequence[str | None]] = []
    for text in with_pauses(texts):
        if (array := () if text == "{}" else simple_texts(check_text(text))) is None:
            return None
        simple.append(array)
    elements = iter(parse_texts(list(chain.from_iterable(simple)), target.element.base, now))
    return [tuple(islice(elements, len(array))) for array in simple]


class Real(float):
    """A REAL in a place where only the value can tell its type, as in a row that is being shown."""

    __slots__ = ()


class BoxText(str):
    """Likewise, a BOX. The elements of its arrays have another delimiter."""

    __slots__ = ()


def in_texts(single: SqlType) -> Convert | None:
    """For `padding.for_parts`: what makes `format_text` show a value as its type requires."""
    if single.base in SHAPES:
        return shapes.shown
    return Real if single.base is REAL else Inet.with_prefix if single.base is CIDR else speller(single)


def format_text(value: Value) -> str:
    """The text form of a value that is not NULL. A cast to TEXT returns the same."""
    kind: type = type(value)
    return _writer(kind)(value)


def format_texts(values: Sequence[Value]) -> list[str | None]:
    """`format_text` for each value of a column; None stays None."""
    kinds: set[type] = set(map(type, values)) - {type(None)}
    write = _writer(*kinds) if len(kinds) == 1 else format_text
    return [None if value is None else write(value) for value in values]


def _array_text(array: tuple[Any, ...]) -> str:
    if text := short_array_text(array) or _float_array(FLOAT_DIGITS, array):
        return text
    first = next((each for each in elements(array) if each is not None), None)
    return format_array(array, format_text, ";" if type(first) is BoxText else ",")


@cache
def _writer(kind: type) -> Callable[[Any], str]:
    writers: list[tuple[type | UnionType, Callable[[Any], str]]] = [
        (bool, ("false", "true").__getitem__),
        (date, format_in_style),
        (Decimal, format_numeric),
        (Real, format_real),
        (float, format_float),
        (uuid.UUID, lambda value: msgspec.json.encode(value)[1:-1].decode()),
        (int | Inet | Citext | Json | ObjectId, str),
        (Padded, spelled),
        (str, lambda text: text),
        (bytes, format_bytes),
        (time, format_time),
        (Interval, format_interval),
        (Record, lambda value: format_record(value, format_text)),
        (Range | Multirange, lambda value: format_range(value, format_text)),
        (tuple, _array_text),
        (Embedding, embedding_forms.text_of),
    ]
    found = next((write for kinds, write in writers if issubclass(kind, kinds)), None)
    return found or unreachable(f"no text form of {kind.__name__}")


def formatter(type_: SqlType) -> Callable[[Any], str]:
    """`format_text` for the values of a type. Only its type tells a REAL from a float, or the length of a CHAR(n)."""
    if type_.element is not None:
        write = formatter(type_.element)
        if type_.element.base is REAL:
            return lambda value: _float_array(REAL_DIGITS, value) or format_array(value, write)
        delimiter = _delimiter(type_.element)
        return format_text if write is format_text else lambda value: format_array(value, write, delimiter)
    if type_.base in SHAPES:
        return shapes.shown
    if type_.fields and (convert := for_parts(type_, in_texts)) is not None:
        return lambda row: format_text(convert(row))
    if type_.base is BPCHAR and type_.modifiers:
        return methodcaller("ljust", type_.modifiers[0])
    return format_real if type_.base is REAL else Inet.with_prefix if type_ is CIDR else format_text


def _delimiter(element: SqlType) -> str:
    return ";" if element.base is BOX else ","


def format_real(value: float) -> str:
    """The text form of a REAL."""
    return format_float(value if styles().float_digits > 0 else exact(value), REAL_DIGITS)


def format_floats(sure_digits: int, values: Sequence[float]) -> list[str] | None:
    """Like `format_float` for each value, but by the JSON encoder where that agrees. None if the session rounds."""
    if styles().float_digits <= 0:
        return None
    joined, limit = f",{msgspec.json.encode(values)[1:-1].decode()},", 10.0**sure_digits
    texts = joined.replace(".0,", ",")[1:-1].split(",")
    if not any(part in joined for part in ("e", "null", ",0.0000", "-0.0000")) and max(map(abs, values)) < limit:
        return texts
    return [
        text if 1e-4 <= abs(value) < limit else format_float(value, sure_digits)
        for text, value in zip(texts, values, strict=True)
    ]


def _float_array(sure_digits: int, array: tuple[Any, ...]) -> str | None:
    """A quick way to the text form of an array that has only floats, such as an embedding."""
    is_quick = type(array) is tuple and len(array) <= _FLOATS_AT_ONCE and set(map(type, array)) == {float}
    return f"{{{','.join(texts)}}}" if is_quick and (texts := format_floats(sure_digits, array)) else None


def format_float(value: float, sure_digits: int = FLOAT_DIGITS) -> str:
    """The shortest text that reads back as the same number, unless the session wants it rounded.

    Args:
        sure_digits: how many digits the type always keeps. A number with more of them has an exponent.
    """
    if (extra := styles().float_digits) < 1 and math.isfinite(value):
        return f"{value:.{max(1, sure_digits + extra)}g}"
    return shortest_float(value, sure_digits)


def shortest_float(value: float, sure_digits: int = FLOAT_DIGITS) -> str:
    """`format_float`, whatever the session wants."""
    if 1e-4 <= abs(value) < 10.0**sure_digits:  # Python writes no exponent for these either.
        return repr(value).removesuffix(".0")
    if value != value:
        return "NaN"
    if math.isinf(value):
        return "Infinity" if value > 0 else "-Infinity"
    sign = "-" if math.copysign(1.0, value) < 0 else ""
    mantissa, _, exponent_text = repr(abs(value)).partition("e")
    whole, _, fraction = mantissa.partition(".")
    digits = (whole + fraction).lstrip("0")
    exponent = int(exponent_text or 0) + len(whole) - 1
    if whole == "0":
        exponent -= len(fraction) + 1 - len(digits)
    digits = digits.rstrip("0")
    if not digits:
        return f"{sign}0"
    if exponent < _SHORTEST_FIXED_EXPONENT or exponent >= sure_digits:
        tail = f".{digits[1:]}" if len(digits) > 1 else ""
        return f"{sign}{digits[0]}{tail}e{'-' if exponent < 0 else '+'}{abs(exponent):02d}"
    if exponent < 0:
        return f"{sign}0.{'0' * (-exponent - 1)}{digits}"
    whole, fraction = digits[: exponent + 1].ljust(exponent + 1, "0"), digits[exponent + 1 :]
    return f"{sign}{whole}.{fraction}" if fraction else f"{sign}{whole}"


def _parse_array(text: str, target: SqlType, now: datetime | None) -> Value:
    element = (target.element or TEXT).base
    if target in VECTORS:
        if len(parts := text.split(maxsplit=MAX_ELEMENTS)) > MAX_ELEMENTS:
            raise too_large()
        return Vector([parse_text(part, element) for part in with_pauses(parts)])
    parse_all = partial(parse_texts, target=element, now=now)
    # Without the type, `format_text` writes boxes as texts: in quotes, with commas between them.
    is_untyped = element is BOX and ";" not in text and ('"' in text or "NULL" in text)
    delimiter = "," if is_untyped else _delimiter(element)
    return parse_array(text, lambda part: parse_text(part, element, now), parse_all, delimiter)


def _parse_boolean(text: str) -> bool | None:
    return _BOOLEAN_WORDS.get(text.strip(_SPACES).lower())


def _parse_integer(text: str, target: SqlType, least: int, most: int) -> int | None:
    stripped = text.strip(_SPACES)
    if not _INTEGER_FORM.fullmatch(stripped):
        if (value := parse_based(stripped)) is None:
            return None
    else:
        value = int(stripped) if len(stripped) <= _MAX_INTEGER_DIGITS else most + 1
    if least <= value <= most:
        return value
    raise NumericOutOfRangeError(f'value "{shortened(text)}" is out of range for type {target}')


def parse_oid(text: str) -> int | None:
    """A negative number stands for the oid with the same bits."""
    value = _parse_integer(text, OID, -MAX_INTEGER - 1, MAX_OID)
    return None if value is None else value % (MAX_OID + 1)


def _parse_float(text: str) -> float | None:
    stripped = text.strip(_SPACES)
    word = stripped.lower().lstrip("+-")
    if word in _FLOAT_WORDS and len(stripped) - len(word) <= 1:
        return -_FLOAT_WORDS[word] if stripped.startswith("-") else _FLOAT_WORDS[word]
    if not _FLOAT_FORM.fullmatch(stripped):
        return None
    value = float(stripped)
    underflows = value == 0 and any(digit in "123456789" for digit in stripped.lower().partition("e")[0])
    if math.isinf(value) or underflows:
        raise NumericOutOfRangeError(f'"{shortened(text)}" is out of range for type {FLOAT}')
    return value


def _parse_real(text: str) -> float | None:
    try:
        value = _parse_float(text)
        return None if value is None else nearest_real(value, text)
    except NumericOutOfRangeError:
        raise NumericOutOfRangeError(f'"{shortened(text)}" is out of range for type {REAL}') from None


def to_char_byte(text: str) -> str:
    """A text as a `"char"`: its first character, or the one that a backslash and three octal digits stand for."""
    if len(text) != 4 or text[0] != "\\" or text[1:].strip("01234567"):
        return text[:1]
    if not (character := chr(int(text[1:], 8))).isascii():
        raise FeatureNotSupportedError(f'the byte {text} is not supported in a "char"', hint="Use bytea or smallint.")
    return character.strip("\0")


def _parse_uuid(text: str) -> uuid.UUID | None:
    try:
        return msgspec.convert(text, uuid.UUID)  # This is much faster for the usual forms.
    except ValueError:
        return uuid.UUID(text) if _UUID_FORM.fullmatch(text) else None


def _parse_path(text: str) -> str:
    return json_paths.parse_path(text)  # A table that named this function would load its module.


_PARSERS: Final[dict[SqlType, Callable[..., Value]]] = {
    BOOLEAN: _parse_boolean,
    **{
        target: partial(_parse_integer, target=target, least=least, most=most)
        for target, least, most in (
            (SMALLINT, -MAX_SMALLINT - 1, MAX_SMALLINT),
            (INTEGER, -MAX_INTEGER - 1, MAX_INTEGER),
            (BIGINT, -MAX_BIGINT - 1, MAX_BIGINT),
        )
    },
    OID: parse_oid,
    NUMERIC: parse_numeric,
    REAL: _parse_real,
    FLOAT: _parse_float,
    BYTEA: parse_bytes,
    DATE: parse_date,
    TIMESTAMP: parse_timestamp,
    TIMESTAMPTZ: parse_timestamptz,
    TIME: parse_time,
    TIMETZ: parse_timetz,
    INTERVAL: parse_interval,
    UUID: _parse_uuid,
    INET: parse_inet,
    CIDR: parse_cidr,
    MACADDR: parse_macaddr,
    BIT: parse_bits,
    VARBIT: parse_bits,
    TID: parse_address,
    JSON: Json.parse,
    JSONB: Jsonb.parse,
    JSONPATH: _parse_path,
    BPCHAR: with_spaces,
    NAME: cut,
    CHAR_BYTE: to_char_byte,
}
"""Each parser returns None for invalid text. Parsers of times also take the current time. TEXT needs no parser."""


def _too_long(text: str, target: SqlType) -> SqlError:
    """The error for a text that is longer than all values of its type."""
    if target.category is Category.NUMBER and text[1:_SHORTEST_OUT_OF_RANGE].replace(".", "", 1).isdigit():
        return NumericOutOfRangeError(f'value "{shortened(text)}" is out of range for type {target}')
    return _bad_text(text, target)


def _bad_text(text: str, target: SqlType) -> InvalidTextRepresentationError:
    return InvalidTextRepresentationError(f'invalid input syntax for type {target}: "{shortened(text)}"')


def shortened(text: str, length: int = 60) -> str:
    """The beginning of a text, for a message."""
    return text if len(text) <= length else text[: length - 1] + "…"
