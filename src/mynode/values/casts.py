"""Casts between SQL types: which ones exist, when they happen without CAST, and how they convert a value.

| from → to                                        | happens         | how                                    |
|--------------------------------------------------|-----------------|----------------------------------------|
| UNKNOWN → any                                    | implicitly      | the text form is read                  |
| SMALLINT → INTEGER → BIGINT                      | implicitly      | the same                               |
| BIGINT → INTEGER → SMALLINT                      | on assignment   | the same, 22003 if it is too large     |
| integers → NUMERIC, REAL, FLOAT, OID             | implicitly      | exact; the nearest float               |
| NUMERIC → REAL, FLOAT                            | implicitly      | the nearest float, 22003 if this is infinite |
| REAL → FLOAT                                     | implicitly      | exact                                  |
| FLOAT → REAL                                     | on assignment   | the nearest, 22003 if this is infinite |
| DATE → TIMESTAMP, TIMESTAMPTZ                    | implicitly      | midnight                               |
| TIMESTAMP → TIMESTAMPTZ                          | implicitly      | it is a time in the session's zone     |
| TIME → INTERVAL, TIMETZ                          | implicitly      | since midnight; in the session's zone  |
| REAL, FLOAT → NUMERIC                            | on assignment   | 6, 15 significant digits               |
| REAL, FLOAT → integers                           | on assignment   | rounded half to even, 22003            |
| NUMERIC → integers                               | on assignment   | rounded half away from zero, 22003     |
| OID → INTEGER, BIGINT                            | on assignment   | the same, 22003 if it is too large     |
| TIMESTAMP → DATE; TIMESTAMPTZ → DATE, TIMESTAMP  | on assignment   | the day and time in the session's zone |
| texts (TEXT, VARCHAR, BPCHAR …) → one another    | implicitly      | the same; a BPCHAR loses its padding |
| any → texts                                      | on assignment   | the text form                          |
| TIMESTAMP, TIMETZ, INTERVAL → TIME; TIMESTAMPTZ → TIME, TIMETZ | on assignment | the time of day          |
| BOOLEAN ↔ integers                               | explicitly      | false is 0, true is 1; every other number true |
| texts → any                                      | explicitly      | the text form is read                  |
| CIDR → INET; INET → CIDR                         | implicitly; on assignment | the same; the network        |
| MACADDR ↔ MACADDR8; XID8 → BIGINT                | implicitly      | with FF:FE in the middle; the same     |
| BIT → INTEGER, BIGINT; integers ↔ BYTEA          | explicitly      | two's complement                       |
| JSON ↔ JSONB                                     | on assignment   | the canonical text; the same           |
| JSONB → BOOLEAN, numbers                         | explicitly      | a document that is such a value, or null |
| enumerated types → texts; texts → enumerated types | on assignment; explicitly | the label |
| range → multirange                               | explicitly      | the same values                        |
| array → array                                    | as their elements are | element by element               |
| REGCLASS, REGTYPE … ↔ OID                        | implicitly      | the same number                        |
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from datetime import date, datetime, time
from decimal import Decimal
from enum import IntEnum
from functools import cache, partial
from operator import methodcaller
from typing import Final, TypeAlias

from mynode.base.caches import cached
from mynode.base.frozen import Frozen
from mynode.base.identifiers import cut
from mynode.base.interned import interned
from mynode.base.invariant import unreachable
from mynode.base.sql_errors import (
    DatetimeOverflowError,
    FeatureNotSupportedError,
    InvalidParameterValueError,
    NumericOutOfRangeError,
)
from mynode.values.arrays import Array, change_elements, like
from mynode.values.bit_strings import number_of
from mynode.values.citext import Citext
from mynode.values.datetimes import (
    MICROSECOND,
    after_midnight,
    in_session_zone,
    midnight,
    since_midnight,
    with_offset,
    without_zone,
)
from mynode.values.documents import Json, Jsonb
from mynode.values.inet import Inet, narrowed_macaddr, widened_macaddr
from mynode.values.intervals import InfiniteInterval, Interval
from mynode.values.json_texts import kind_of
from mynode.values.numeric import from_float, round_to_integer
from mynode.values.padding import with_spaces
from mynode.values.ranges import Multirange
from mynode.values.reals import exact, nearest_real, to_real
from mynode.values.records import Record
from mynode.values.text import (
    format_text,
    formatter,
    parse_text,
    shortened,
    text_parser,
    to_char_byte,
)
from mynode.values.time_zones import offset_at, to_local, to_moment
from mynode.values.types import (
    ARRAYS,
    BIGINT,
    BIT,
    BOOLEAN,
    BOX,
    BPCHAR,
    BYTEA,
    CHAR_BYTE,
    CIDR,
    CITEXT,
    DATE,
    FLOAT,
    INET,
    INTEGER,
    INTEGERS,
    INTERVAL,
    JSON,
    JSONB,
    MACADDR,
    MACADDR8,
    MAX_BIGINT,
    MAX_INTEGER,
    MAX_OID,
    MAX_SMALLINT,
    NAME,
    NUMERIC,
    OID,
    POINT,
    REAL,
    RECORD,
    RECORD_ARRAY,
    REGCLASS,
    REGISTERED,
    REGPROC,
    REGPROCEDURE,
    REGTYPE,
    SEARCH_NAMES,
    SHAPES,
    SMALLINT,
    STORED_TYPES,
    TEXT,
    TEXTS,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    TIMETZ,
    VARBIT,
    VARCHAR,
    VECTORS,
    VOID,
    XID8,
    Category,
    Collating,
    SqlType,
    Value,
    has_rows,
    is_extended_type,
    range_within,
    record_of,
    uncollated,
)
lazy from mynode.values.embeddings import forms as embedding_forms
lazy from mynode.values.extended import api as extended_types

Converter: TypeAlias = Callable[..., Value]
"""Converts one value that is not NULL."""


class CastLevel(IntEnum):
    """When a cast happens. Each level includes the levels below it."""

    IMPLICIT = 0
    ASSIGNMENT = 1
    EXPLICIT = 2


class Cast(Frozen, weakref=True):
    """The conversion of values of one type to another.

    Attributes:
        level: the lowest level at which it happens.
    """

    source: SqlType
    target: SqlType
    level: CastLevel
    convert: Converter


MOST: Final = {SMALLINT: MAX_SMALLINT, INTEGER: MAX_INTEGER, BIGINT: MAX_BIGINT}
"""The greatest value of each integer type. The least value is `-MOST - 1`."""
_MOST_INTEGER_DIGITS: Final = 20
_OIDS: Final = (OID, INTEGER, BIGINT)


@cache
def integer_check(target: SqlType) -> Callable[[int], int]:
    """A function that returns its argument if this fits the type, or raises `NumericOutOfRangeError`."""
    most = MOST[target]
    least = -most - 1

    def check(value: int) -> int:
        if least <= value <= most:
            return value
        raise NumericOutOfRangeError(f"{target} out of range")

    return check


check_integer: Final = integer_check(INTEGER)
check_bigint: Final = integer_check(BIGINT)


def check_oid(value: int) -> int:
    """Returns the value if it fits an OID. Raises `NumericOutOfRangeError`."""
    if 0 <= value <= MAX_OID:
        return value
    raise NumericOutOfRangeError("OID out of range")


def float_to_integer(value: float, target: SqlType) -> int:
    """The nearest integer, with ties rounded to even: 2.5 becomes 2.

    Raises `NumericOutOfRangeError` for NaN, infinities and numbers that do not fit the type.
    """
    if not math.isfinite(value):
        raise NumericOutOfRangeError(f"{target} out of range")
    return integer_check(target)(round(value))


def numeric_to_integer(value: Decimal, target: SqlType) -> int:
    """The nearest integer, with ties rounded away from zero: 2.5 becomes 3. Raises `NumericOutOfRangeError`."""
    if not value.is_finite():
        raise FeatureNotSupportedError(f"cannot convert {'NaN' if value != value else 'infinity'} to {target}")
    if value.adjusted() > _MOST_INTEGER_DIGITS:
        raise NumericOutOfRangeError(f"{target} out of range")
    return integer_check(target)(round_to_integer(value))


def numeric_to_float(value: Decimal) -> float:
    """The nearest float. Raises `NumericOutOfRangeError`."""
    nearest = float(value)
    if value.is_finite() and (nearest in (math.inf, -math.inf) or (nearest == 0 and value)):
        raise NumericOutOfRangeError(f'"{shortened(format_text(value))}" is out of range for type {FLOAT}')
    return nearest


def _real_to_integer(value: float, target: SqlType) -> int:
    return float_to_integer(exact(value), target)


def real_to_numeric(value: float) -> Decimal:
    """The REAL as a NUMERIC, rounded to the 6 significant digits that a REAL guarantees."""
    return from_float(value, 6)


def _time_of_interval(value: Interval) -> time:
    if isinstance(value, InfiniteInterval):
        raise DatetimeOverflowError("cannot convert infinite interval to time")
    return after_midnight(value.parts[2] * MICROSECOND)


def _first_moment(value: date) -> datetime:
    return to_moment(midnight(value))


_TO_TEXTS: Final[dict[SqlType, Converter]] = {
    BPCHAR: lambda value: with_spaces(format_text(value)),
    NAME: lambda value: cut(format_text(value)),
    CHAR_BYTE: lambda value: to_char_byte(format_text(value)),
}
"""The converters to text types that restrict their values."""


def _needs_catalog(value: Value) -> Value:
    unreachable(f"{value!r} can be looked up only by a statement")


_NOT_TEXTS: Final = (*(type_ for type_ in STORED_TYPES if type_ not in TEXTS), *ARRAYS, *VECTORS, VOID)


def _same(value: Value) -> Value:
    return value


def _between_integers() -> Iterator[Cast]:
    for ordinal, narrow in enumerate(INTEGERS):
        for wide in INTEGERS[ordinal + 1 :]:
            yield Cast(narrow, wide, CastLevel.IMPLICIT, _same)
            yield Cast(wide, narrow, CastLevel.ASSIGNMENT, integer_check(narrow))


def _with_integers() -> Iterator[Cast]:
    """The casts between integers and other types."""
    for type_ in INTEGERS:
        yield Cast(type_, NUMERIC, CastLevel.IMPLICIT, Decimal)
        yield Cast(type_, REAL, CastLevel.IMPLICIT, _bigint_to_real if type_ is BIGINT else to_real)
        yield Cast(type_, FLOAT, CastLevel.IMPLICIT, float)
        yield Cast(type_, OID, CastLevel.IMPLICIT, check_oid)
        yield Cast(type_, BOOLEAN, CastLevel.EXPLICIT, bool)
        yield Cast(NUMERIC, type_, CastLevel.ASSIGNMENT, partial(numeric_to_integer, target=type_))
        yield Cast(REAL, type_, CastLevel.ASSIGNMENT, partial(_real_to_integer, target=type_))
        yield Cast(FLOAT, type_, CastLevel.ASSIGNMENT, partial(float_to_integer, target=type_))
        yield Cast(BOOLEAN, type_, CastLevel.EXPLICIT, int)
        yield Cast(type_, BYTEA, CastLevel.EXPLICIT, methodcaller("to_bytes", type_.length, signed=True))
        yield Cast(BYTEA, type_, CastLevel.EXPLICIT, partial(_from_bytes, target=type_))


def _from_bytes(value: bytes, target: SqlType) -> int:
    if len(value) > target.length:
        raise NumericOutOfRangeError(f"{target} out of range")
    return int.from_bytes(value.rjust(target.length, b"\0"), signed=True)


def _of_object_ids() -> Iterator[Cast]:
    """The casts of OIDs. Casts between catalog names and oids are in `sql.builtins.object_names`."""
    yield Cast(REGPROC, REGPROCEDURE, CastLevel.IMPLICIT, _needs_catalog)
    for type_ in REGISTERED:
        yield Cast(type_, OID, CastLevel.IMPLICIT, int)
        yield Cast(OID, type_, CastLevel.IMPLICIT, _needs_catalog)
        for integer in (INTEGER, BIGINT):
            yield Cast(type_, integer, CastLevel.ASSIGNMENT, int)
            yield Cast(integer, type_, CastLevel.IMPLICIT, _needs_catalog)
        for text in TEXTS:
            yield Cast(type_, text, CastLevel.ASSIGNMENT, str)
            level = {REGCLASS: CastLevel.IMPLICIT, REGTYPE: CastLevel.ASSIGNMENT}.get(type_, CastLevel.EXPLICIT)
            yield Cast(text, type_, level, _needs_catalog)


def _of_documents() -> Iterator[Cast]:
    yield Cast(JSON, JSONB, CastLevel.ASSIGNMENT, lambda value: Jsonb.parse(value.text))
    yield Cast(JSONB, JSON, CastLevel.ASSIGNMENT, lambda value: Json(value.text))
    yield Cast(JSONB, BOOLEAN, CastLevel.EXPLICIT, partial(_from_document, target=BOOLEAN, convert=_same))
    yield Cast(JSONB, NUMERIC, CastLevel.EXPLICIT, partial(_from_document, target=NUMERIC, convert=_same))
    to_integers: Iterable[tuple[SqlType, Converter]] = (
        (type_, partial(numeric_to_integer, target=type_)) for type_ in INTEGERS
    )
    for type_, convert in (*to_integers, (REAL, _numeric_to_real), (FLOAT, numeric_to_float)):
        yield Cast(JSONB, type_, CastLevel.EXPLICIT, partial(_from_document, target=type_, convert=convert))


def _from_document(value: Jsonb, target: SqlType, convert: Converter) -> Value:
    if (kind := kind_of(value.text)) == "null":
        return None
    if kind != ("boolean" if target is BOOLEAN else "number"):
        shown = "numeric" if kind == "number" else kind
        raise InvalidParameterValueError(f"cannot cast jsonb {shown} to type {target}")
    return value.text == "true" if target is BOOLEAN else convert(Decimal(value.text))


def _bigint_to_real(value: int) -> float:
    return nearest_real(float(value), str(value))


def _numeric_to_real(value: Decimal) -> float:
    return nearest_real(numeric_to_float(value), value)


_CASTS: Final = (
    *_between_integers(),
    *_with_integers(),
    *_of_object_ids(),
    *_of_documents(),
    Cast(XID8, BIGINT, CastLevel.IMPLICIT, _same),  # Stored definitions have `pg_current_xact_id()` as a BIGINT.
    Cast(MACADDR, MACADDR8, CastLevel.IMPLICIT, widened_macaddr),
    Cast(MACADDR8, MACADDR, CastLevel.IMPLICIT, narrowed_macaddr),
    Cast(POINT, BOX, CastLevel.ASSIGNMENT, lambda point: f"{point},{point}"),
    Cast(CIDR, INET, CastLevel.IMPLICIT, _same),
    Cast(INET, CIDR, CastLevel.ASSIGNMENT, Inet.as_network),
    Cast(BIT, VARBIT, CastLevel.IMPLICIT, _same),
    Cast(VARBIT, BIT, CastLevel.IMPLICIT, _same),
    *(Cast(BIT, each, CastLevel.EXPLICIT, partial(number_of, width=8 * each.length)) for each in (INTEGER, BIGINT)),
    Cast(OID, BIGINT, CastLevel.ASSIGNMENT, _same),
    Cast(OID, INTEGER, CastLevel.ASSIGNMENT, check_integer),
    Cast(NUMERIC, REAL, CastLevel.IMPLICIT, _numeric_to_real),
    Cast(NUMERIC, FLOAT, CastLevel.IMPLICIT, numeric_to_float),
    Cast(REAL, FLOAT, CastLevel.IMPLICIT, exact),
    Cast(FLOAT, REAL, CastLevel.ASSIGNMENT, to_real),
    Cast(REAL, NUMERIC, CastLevel.ASSIGNMENT, real_to_numeric),
    Cast(FLOAT, NUMERIC, CastLevel.ASSIGNMENT, from_float),
    Cast(DATE, TIMESTAMP, CastLevel.IMPLICIT, midnight),
    Cast(DATE, TIMESTAMPTZ, CastLevel.IMPLICIT, _first_moment),
    Cast(TIMESTAMP, TIMESTAMPTZ, CastLevel.IMPLICIT, to_moment),
    Cast(TIMESTAMPTZ, TIMESTAMP, CastLevel.ASSIGNMENT, to_local),
    Cast(TIME, INTERVAL, CastLevel.IMPLICIT, lambda value: Interval(0, 0, since_midnight(value) // MICROSECOND)),
    Cast(TIME, TIMETZ, CastLevel.IMPLICIT, in_session_zone),
    Cast(TIMETZ, TIME, CastLevel.ASSIGNMENT, without_zone),
    Cast(INTERVAL, TIME, CastLevel.ASSIGNMENT, _time_of_interval),
    Cast(TIMESTAMP, TIME, CastLevel.ASSIGNMENT, methodcaller("time")),
    Cast(TIMESTAMPTZ, TIME, CastLevel.ASSIGNMENT, lambda value: to_local(value).time()),
    Cast(
        TIMESTAMPTZ, TIMETZ, CastLevel.ASSIGNMENT, lambda value: with_offset(to_local(value).time(), offset_at(value))
    ),
    Cast(TIMESTAMP, DATE, CastLevel.ASSIGNMENT, methodcaller("date")),
    Cast(TIMESTAMPTZ, DATE, CastLevel.ASSIGNMENT, lambda value: to_local(value).date()),
    *(
        Cast(source, target, CastLevel.IMPLICIT, _TO_TEXTS.get(target, str))
        for source in TEXTS
        for target in TEXTS
        if source is not target
    ),
)

_BY_TYPES: Final = {(cast.source, cast.target): cast for cast in _CASTS}


@cached(200)
@interned
def _built_in(source: SqlType, target: SqlType) -> Cast | None:
    """The hundreds of casts to and from texts are made on demand."""
    if target in TEXTS and (source in _NOT_TEXTS or source in (RECORD, RECORD_ARRAY)):
        write = Inet.with_prefix if source is INET else formatter(source)
        return Cast(source, target, CastLevel.ASSIGNMENT, _TO_TEXTS.get(target, write))
    if source in TEXTS and target in _NOT_TEXTS:
        return Cast(source, target, CastLevel.EXPLICIT, text_parser(target))
    return _BY_TYPES.get((source, target))


def widened_row(first: SqlType, second: SqlType) -> SqlType:
    """The first type. If it is an unnamed row, its numbers and times are widened to hold those of the second too."""
    if first is second or first.oid != RECORD.oid or not 0 < len(first.fields) == len(second.fields):
        return first

    def wider(ours: SqlType, theirs: SqlType) -> SqlType:
        are_alike = ours is not theirs and ours.category is theirs.category in (Category.NUMBER, Category.TIME)
        return theirs if are_alike and find_cast(ours, theirs, CastLevel.IMPLICIT) else widened_row(ours, theirs)

    pairs = zip(first.fields, second.fields, strict=True)
    fields = tuple((name, wider(ours, theirs)) for (name, ours), (_, theirs) in pairs)
    return first if fields == first.fields else record_of(fields, first.origin, first.slots)


def find_cast(source: SqlType, target: SqlType, level: CastLevel) -> Cast | None:
    """The cast between two different, known types, if there is one that happens at this level."""
    if source.fields and (target.fields or target is RECORD):
        return _between_rows(source, target)
    cast = _built_in(RECORD if source.fields else source, target)
    if cast is None and source.element is not None and target.element is not None:
        cast = _between_arrays(source, target)
    if cast is None and (range_within(source) or range_within(target)):
        cast = _of_ranges(source, target)
    if cast is None and (is_extended_type(source) or is_extended_type(target)):
        cast = _of_late_type(source, target)
    is_enum = Category.ENUM in ((source.element or source).category, (target.element or target).category)
    if cast is None and (is_enum or has_rows(source) or has_rows(target)):
        cast = _of_enum(source, target)
    return cast if cast is not None and cast.level <= level else None


@cached(200)
@interned
def _of_ranges(source: SqlType, target: SqlType) -> Cast | None:
    if source.multirange and target.subtype is source:
        return Cast(source, target, CastLevel.EXPLICIT, lambda value: Multirange(value.parts))
    return _of_enum(source, target)


@cached(200)
@interned
def _of_late_type(source: SqlType, target: SqlType) -> Cast | None:
    """Like the text types, CITEXT can be cast to and from every type by its text form."""
    if source.collation or target.collation:
        return _with_collations(source, target)
    if (convert := extended_types.CONVERTERS.get((source, target))) is not None:
        return Cast(source, target, CastLevel.EXPLICIT, convert)
    if (of_embeddings := embedding_forms.converter(source, target)) is not None:
        return Cast(source, target, CastLevel.IMPLICIT if of_embeddings[1] else CastLevel.ASSIGNMENT, of_embeddings[0])
    if (source in SEARCH_NAMES and target in _OIDS) or (source in _OIDS and target in SEARCH_NAMES):
        level = CastLevel.ASSIGNMENT if target in INTEGERS else CastLevel.IMPLICIT
        return Cast(source, target, level, _needs_catalog)
    if CITEXT not in (source, target) or source in REGISTERED or target in (*REGISTERED, *SEARCH_NAMES):
        return _of_enum(source, target)
    if target is CITEXT:
        write = formatter(source)
        return Cast(source, target, CastLevel.ASSIGNMENT, lambda value: Citext.of(write(value)))
    if target in TEXTS:
        level = CastLevel.IMPLICIT if target in (TEXT, VARCHAR) else CastLevel.ASSIGNMENT
        return Cast(source, target, level, _TO_TEXTS.get(target, str))
    return Cast(source, target, CastLevel.EXPLICIT, lambda value: parse_text(value.text, target))


def _with_collations(source: SqlType, target: SqlType) -> Cast | None:
    """A text with a collation has the casts of the plain text."""
    old, new = uncollated(source), uncollated(target)
    cast = Cast(old, new, CastLevel.IMPLICIT, _same) if old is new else find_cast(old, new, CastLevel.EXPLICIT)
    if cast is None or cast.convert is _needs_catalog:
        return None
    before, convert, after = _recollator(source, None), cast.convert, _recollator(target, target.collation)
    return Cast(source, target, cast.level, lambda value: after(convert(before(value))))


def _recollator(type_: SqlType, collation: Collating | None) -> Converter:
    """What gives the texts in a value of this type a collation, or takes it off."""
    if type_.collation is None:
        return _same
    change = str if collation is None else extended_types.collator(collation.rules)
    return change if type_.element is None else partial(change_elements, change=change)


@cached(200)
@interned
def _of_enum(source: SqlType, target: SqlType) -> Cast | None:
    """The cast between a text and a type without other casts, such as an enumerated type or a row type."""
    if target in TEXTS:
        write = formatter(source) if (source.element or source) in SHAPES else format_text
        return Cast(source, target, CastLevel.ASSIGNMENT, _TO_TEXTS.get(target, write))
    return Cast(source, target, CastLevel.EXPLICIT, partial(parse_text, target=target)) if source in TEXTS else None


@cached(200)
@interned
def _between_rows(source: SqlType, target: SqlType) -> Cast | None:
    """The cast between row values, entry by entry."""
    if target is RECORD:
        return Cast(source, target, CastLevel.IMPLICIT, _same)
    casts = [
        cast
        for (_, old), (_, new) in zip(source.fields, target.fields, strict=False)
        if (
            cast := Cast(old, new, CastLevel.IMPLICIT, _same) if old is new else find_cast(old, new, CastLevel.EXPLICIT)
        )
    ]
    if not len(casts) == len(source.fields) == len(target.fields) or any(
        cast.convert is _needs_catalog for cast in casts
    ):
        return None
    names = tuple(name for name, _ in target.fields)

    def convert(row: Record) -> Record:
        pairs = zip(casts, row.values, strict=True)
        return Record(names, tuple([None if value is None else cast.convert(value) for cast, value in pairs]))

    return Cast(source, target, max(cast.level for cast in casts), convert)


@cached(200)
@interned
def _between_arrays(source: SqlType, target: SqlType) -> Cast | None:
    """The cast between arrays whose elements can be cast."""
    if source.element is None or target.element is None or target in VECTORS or target is RECORD_ARRAY:
        return None
    pair = source.element.base, target.element.base
    if pair[0] is pair[1] or (source is RECORD_ARRAY and has_rows(target)):
        return Cast(source, target, CastLevel.IMPLICIT, _same_elements if source in VECTORS else _same)
    cast = find_cast(*pair, CastLevel.EXPLICIT)
    if cast is None or (cast.convert is _needs_catalog and cast.target not in REGISTERED):
        return None
    convert: Converter = _same_elements if cast.convert is _same else partial(change_elements, change=cast.convert)
    return Cast(source, target, cast.level, convert)


def _same_elements(array: Array) -> Array:
    return like(array, tuple(array))
