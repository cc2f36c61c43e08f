"""The text and binary formats of values in messages, by type oid."""

from __future__ import annotations

import re
import uuid
from collections.abc import Callable, Sequence
from contextvars import Context
from functools import partial
from typing import Any, Final, NoReturn

import msgspec

from mynode.base.caches import Cache, cached
from mynode.base.errors import ProtocolViolationError
from mynode.base.frozen import Frozen
from mynode.base.sql_errors import (
    CharacterNotInRepertoireError,
    FeatureNotSupportedError,
    InvalidBinaryRepresentationError,
)
from mynode.relation.catalog import FIRST_OID
from mynode.server.postgres import binary, replies
from mynode.server.postgres.replies import WireColumn
from mynode.session.api import ColumnInfo, TypeNames, origins_of
from mynode.values.arrays import change_elements
from mynode.values.bit_strings import bits_of
from mynode.values.datetime_texts import names_now
from mynode.values.inet import Inet
from mynode.values.output import Encode, text_encoder, text_of
from mynode.values.range_forms import format_range
from mynode.values.reals import shortest
from mynode.values.records import Record
from mynode.values.row_addresses import decode_address, encode_address
from mynode.values.text import SURE_CHARS, format_text, parse_text, text_parser
from mynode.values.types import (
    BIT,
    BOOLEAN,
    BPCHAR,
    BYTEA,
    CHAR_BYTE,
    CIDR,
    DATE,
    EXTENDED_TYPES,
    FLOAT,
    INET,
    INTEGERS,
    INTERVAL,
    JSON,
    JSONB,
    JSONPATH,
    LOOSE_TEXTS,
    MACADDR,
    NUMERIC,
    OID,
    REAL,
    RECORD,
    REGISTERED,
    SAME_AS_TEXT,
    TEXT,
    TEXT_ARRAY,
    TEXTS,
    TID,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    TIMETZ,
    UNKNOWN,
    UUID,
    VARBIT,
    VARCHAR,
    VECTORS,
    VOID,
    Category,
    ObjectId,
    SqlType,
    Value,
    has_rows,
    is_extended_type,
    python_types,
    range_within,
    type_from_text,
    type_of_oid,
    type_of_python,
)
lazy from mynode.values.extended import api as extended_types

UNKNOWN_OID: Final = UNKNOWN.oid
_LOOSE: Final = {
    **dict.fromkeys((RECORD.oid, RECORD.array_oid, *(type_.oid for type_ in SAME_AS_TEXT))),
    **{type_.oid: name for name, type_ in LOOSE_TEXTS.items()},
}


class _Binary(Frozen):
    """The binary format of a type."""

    encode: Encode
    decode: Callable[[bytes], Value]


def _decode_text(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        byte = data[error.start]
        raise CharacterNotInRepertoireError(f'invalid byte sequence for encoding "UTF8": 0x{byte:02x}') from None


def _decode_uuid(data: bytes) -> uuid.UUID:
    return msgspec.convert(binary.of_size(data, 16), uuid.UUID)


_FAMILIES: Final = {4: 2, 16: 3}
"""PostgreSQL's numbers for IPv4 and IPv6, by the size of an address."""


def _encode_inet(value: Inet, *, is_cidr: bool = False) -> bytes:
    return bytes((_FAMILIES[value.size], value.bits, is_cidr, value.size)) + value.address


def _decode_inet(data: bytes) -> Inet:
    size = len(data) - 4
    if size not in _FAMILIES or (data[0], data[3]) != (_FAMILIES[size], size) or data[1] > 8 * size:
        raise InvalidBinaryRepresentationError('invalid external "inet" value')
    return Inet.of(data[4:], data[1])


def _decode_cidr(data: bytes) -> Inet:
    found = _decode_inet(data)
    if found.address != found.network:
        raise InvalidBinaryRepresentationError('invalid external "cidr" value')
    return found


def _decode_macaddr(data: bytes) -> str:
    if len(data) != MACADDR.length:
        raise InvalidBinaryRepresentationError('invalid external "macaddr" value')
    return data.hex(":")


def _encode_bits(bits: str) -> bytes:
    """The number of bits, then the bits, filled up to whole bytes."""
    return len(bits).to_bytes(4) + (int(bits or "0", 2) << -len(bits) % 8).to_bytes((len(bits) + 7) // 8)


def _decode_bits(data: bytes) -> str:
    length = int.from_bytes(data[:4])
    if len(data) != 4 + (length + 7) // 8:
        raise InvalidBinaryRepresentationError("invalid length in external bit string")
    return bits_of(int.from_bytes(data[4:]) >> -length % 8, length)


def _refuse_record(_: object) -> NoReturn:
    raise FeatureNotSupportedError(
        "the types in this record are unknown, so it has no binary format",
        hint="Give the function OUT parameters, or cast to text.",
    )


def _encode_record(value: Record | str) -> bytes:
    """A row whose types only its values tell. The format names the type of each entry."""
    if not isinstance(value, Record):  # The stored outcome of a write has only its text.
        _refuse_record(value)
    types = map(_type_of_entry, value.values)
    return binary.encode_record([(type_.oid, _binary(type_).encode) for type_ in types])(value)


def _type_of_entry(value: Value) -> SqlType:
    if value is None or isinstance(value, Record):
        return TEXT if value is None else RECORD
    return type_of_python(python_types((value,))[0]) or _refuse_record(value)


def _decode_versioned(data: bytes) -> str:
    if not data.startswith(binary.VERSION):
        raise InvalidBinaryRepresentationError(f"unsupported jsonb version number {data[0] if data else 0}")
    return _decode_text(data[1:])


_TEXT_BINARY: Final = _Binary(str.encode, _decode_text)
_BINARY: Final[dict[SqlType, _Binary]] = {
    BOOLEAN: _Binary(binary.encode_boolean, binary.decode_boolean),
    **{type_: _Binary(binary.encode_int(type_.length), binary.decode_int(type_.length)) for type_ in INTEGERS},
    NUMERIC: _Binary(binary.encode_numeric, binary.decode_numeric),
    REAL: _Binary(binary.encode_float(4), lambda data: shortest(binary.decode_float(4)(data))),
    FLOAT: _Binary(binary.encode_float(8), binary.decode_float(8)),
    **dict.fromkeys((*TEXTS, UNKNOWN, VOID), _TEXT_BINARY),
    # One byte, even if there is no character.
    CHAR_BYTE: _Binary(lambda value: value.encode() or b"\0", lambda data: _decode_text(data.rstrip(b"\0"))),
    BYTEA: _Binary(bytes, bytes),
    DATE: _Binary(binary.encode_date, binary.decode_date),
    TIMESTAMP: _Binary(binary.encode_timestamp, binary.decode_timestamp),
    TIMESTAMPTZ: _Binary(binary.encode_timestamptz, binary.decode_timestamptz),
    TIME: _Binary(binary.encode_time, binary.decode_time),
    TIMETZ: _Binary(binary.encode_timetz, binary.decode_timetz),
    INTERVAL: _Binary(binary.encode_interval, binary.decode_interval),
    UUID: _Binary(binary.encode_uuid, _decode_uuid),
    INET: _Binary(_encode_inet, _decode_inet),
    CIDR: _Binary(partial(_encode_inet, is_cidr=True), _decode_cidr),
    MACADDR: _Binary(lambda value: bytes.fromhex(value.replace(":", "")), _decode_macaddr),
    **dict.fromkeys((BIT, VARBIT), _Binary(_encode_bits, _decode_bits)),
    TID: _Binary(encode_address, decode_address),
    RECORD: _Binary(_encode_record, _refuse_record),
    JSON: _Binary(binary.encode_json, _decode_text),
    JSONB: _Binary(binary.encode_jsonb, _decode_versioned),
    JSONPATH: _Binary(lambda value: binary.VERSION + value.encode(), _decode_versioned),
    OID: _Binary(binary.encode_oid, binary.decode_oid),
}


@cached(500)
def _binary(type_: SqlType) -> _Binary:
    if type_ in REGISTERED:
        return _Binary(_encode_object, binary.decode_oid)
    if type_.category is Category.ENUM:
        return _TEXT_BINARY
    if type_.subtype is not None:  # A statement takes ranges only as texts.
        bound = _binary((type_.subtype.subtype or type_.subtype).base)
        encode_ranges, decode = binary.encode_ranges(bound.encode), binary.decode_ranges(type_, bound.decode)
        return _Binary(encode_ranges, lambda data: format_range(decode(data), _exact_text))
    if type_.fields:
        entries = [((entry.domain or entry).oid, _encoder(entry)) for _, entry in type_.fields]
        encode = binary.encode_record(entries)
        return _Binary(lambda value: encode(_record(value, type_)), partial(_record_text, type_))
    if type_.element is None and is_extended_type(type_):
        return _Binary(*extended_types.BINARY.get(type_, (text_of, _decode_text)))
    if type_.element is None:
        return _BINARY[type_]
    decode_element = _binary(type_.element.base).decode
    encode_array = binary.encode_array((type_.element.domain or type_.element).oid, _encoder(type_.element))
    return _Binary(encode_array, binary.decode_array(decode_element))


def _encoder(whole: SqlType) -> Encode:
    """For the binary format, in which rows and arrays name the types of their parts."""
    if whole.base is BPCHAR:
        return text_encoder(whole)
    return _binary(whole if whole.fields or whole.element else whole.base).encode


def _encode_object(value: ObjectId | str) -> bytes:
    if isinstance(value, str):
        raise FeatureNotSupportedError(
            "a retried write cannot return a regclass or a similar type in binary", hint="Cast it to oid."
        )
    return binary.encode_oid(value.oid)


_ENTRY: Final = re.compile(r'[(,](?:"((?:[^"]|"")*+)"|([^,)]++))?')
_DOUBLED: Final = re.compile(r'(["\\])\1')


def _record(value: Record | str, type_: SqlType) -> Record:
    """The row value. The stored outcome of a write has only its text."""
    if isinstance(value, Record):
        return value
    entries: list[Any] = []
    for found, (_, entry) in zip(_ENTRY.finditer(value), type_.fields, strict=True):
        text = found[2] if found[1] is None else _DOUBLED.sub(r"\1", found[1])
        read_as = entry.base
        if has_rows(entry) or (entry.element or entry).category in (Category.ENUM, Category.UNKNOWN):
            read_as = TEXT if entry.element is None else TEXT_ARRAY  # An enum can have new labels by now.
        entries.append(None if text is None else parse_text(text, read_as))
    return Record(tuple(name for name, _ in type_.fields), tuple(entries))


def _with_records(value: Any, type_: SqlType) -> Any:
    """The value, with a `_record` in the place of each text of a row, at any depth."""
    if value is None or not has_rows(type_):
        return value
    if type_.element is not None:
        return change_elements(value, partial(_with_records, type_=type_.element))
    if isinstance(value, Record):
        return value
    row = _record(value, type_)
    return Record(row.names, tuple(map(_with_records, row.values, [entry for _, entry in type_.fields])))


def _record_text(type_: SqlType, data: bytes) -> str:
    """The text of a row value that was sent in binary. A statement takes row values only as texts."""
    entries = binary.decode_record([_binary(entry.base).decode for _, entry in type_.fields], data)
    return _exact_text(Record(tuple(name for name, _ in type_.fields), entries))


def _exact_text(value: Any) -> str:
    """The text with the default settings, which means the same with any others."""
    return Context().run(format_text, value)


# --- results ---------------------------------------------------------------------------------------------------------


def binary_encoder(type_: SqlType) -> Encode:
    """Writes the values of this type, other than NULL, in the binary format."""
    return text_encoder(type_) if type_ is TEXT else _encoder(type_)


def _text_encoder(type_: SqlType) -> Encode:
    encode = text_encoder(type_)
    return (lambda value: encode(_with_records(value, type_))) if has_rows(type_) else encode


class Shape(Frozen):
    """How the rows of a result are sent.

    Attributes:
        described: the message that describes the columns.
        encoders: one for each column.
        lacks_types: whether a column only names a type that is not built in, as those of a stored outcome do.
    """

    described: bytes
    encoders: Sequence[Encode]
    lacks_types: bool


_RECENT: Final[Cache[tuple[int, tuple[int, ...]], tuple[object, Shape]]] = Cache(300)
"""By the identity of the columns, which each entry keeps. Hashing them takes as long as sending a row."""


def shape(columns: Sequence[ColumnInfo], formats: tuple[int, ...]) -> Shape:
    """The shape of a result with these columns.

    Args:
        formats: 0 for text and 1 for binary; see `spread`.

    Raises `ProtocolViolationError` for a wrong number of formats.
    """
    if (found := _RECENT.get((id(columns), formats))) is None:
        found = columns, _shape((tuple(columns), origins_of(columns), formats))
        _RECENT.put((id(columns), formats), len(columns), found)
    return found[1]


@cached(300, lambda result: len(result[0]))
def _shape(
    result: tuple[tuple[ColumnInfo, ...], tuple[tuple[int, int], ...], tuple[int, ...]],
) -> Shape:
    columns, origins, formats = result
    described: list[WireColumn] = []
    encoders: list[Encode] = []
    for column, origin, each in zip(columns, origins, spread(formats, len(columns), "result"), strict=True):
        type_ = column.sql_type
        described.append(WireColumn(column.name, type_.oid, type_.length, type_.modifier, bool(each), *origin))
        encoders.append(binary_encoder(type_) if each else _text_encoder(type_))
    lacks_types = any(column.type is None and type_from_text(column.type_name) is None for column in columns)
    return Shape(replies.columns(described), encoders, lacks_types)


def spread(formats: Sequence[int], count: int, what: str) -> Sequence[int]:
    """A format for each value. An empty list means text for all values, and one format applies to all of them."""
    if len(formats) == count:
        return formats
    if len(formats) > 1:
        raise ProtocolViolationError(f"bind message has {len(formats)} {what} formats but {count} values")
    return (formats[0] if formats else 0,) * count


# --- parameters ------------------------------------------------------------------------------------------------------


def type_name_of(oid: int) -> str | None:
    """What the session calls the type with this oid (see `TypeNames`); None for 0, which lets the statement decide.

    Raises `FeatureNotSupportedError` for a built-in type of PostgreSQL that MyNode does not have.
    """
    if oid in (0, UNKNOWN_OID):
        return None
    if oid >= FIRST_OID:
        return str(oid)
    found = type_of_oid(oid)
    if found is None:
        raise FeatureNotSupportedError(
            f"parameters of the type with oid {oid} are not supported", hint="Send it as text, with type 0."
        )
    return found.name


@cached(16, len)
def bound_types(oids: tuple[int, ...]) -> TypeNames:
    """The names of the types that parameters are bound to. A text can also stand for a value of another type."""
    found = tuple([_LOOSE[oid] if oid in _LOOSE else type_name_of(oid) for oid in oids])
    return found if any(found) else ()


@cached(300)
def decoder(type_: SqlType, format_: int) -> Callable[[bytes], Value]:
    """What reads a value of this type that is not NULL, in the format 0 (text) or 1 (binary). It raises an `SqlError`.

    The text of a parameter with an unknown type stays text, because the statement determines its type.

    Parameters travel to the leader's batcher, and from a proxy to its node. So `values.packing` must keep all of the
    value. Any other text also stays text, and the statement reads it by the declared type.
    """
    if format_:
        return _binary(type_.base).decode
    if type_.base in _AS_THEY_ARE or (type_.element or type_).base in _LOST_IN_PACKING or range_within(type_):
        return _decode_text
    parse = text_parser(type_.base)
    if (type_.element or type_).category is Category.TIME:  # Only the statement knows what time `now` is.
        return lambda data: text if names_now(text := _decode_text(data)) else parse(text)
    if (most := SURE_CHARS.get(type_.base)) is not None:
        return lambda data: int(data) if len(data) <= most and data.isdigit() else parse(_decode_text(data))
    return lambda data: parse(_decode_text(data))


@cached(300)
def early_decoder(type_: SqlType, format_: int) -> Callable[[bytes], Value]:
    """Like `decoder`, but its values do not depend on the session's settings. The statement reads what does."""
    if not format_ and (type_.element or type_).category in (Category.TIME, Category.INTERVAL):
        return _decode_text
    return decoder(type_, format_)


_AS_THEY_ARE: Final = (TEXT, VARCHAR, JSON, JSONB, JSONPATH, UNKNOWN, *VECTORS)
"""The types whose values stay text here. JSON is read when the statement runs, because that can be slow."""
_LOST_IN_PACKING: Final = (BPCHAR, *EXTENDED_TYPES)
"""These stay text even in arrays."""


def with_types(columns: tuple[ColumnInfo, ...], described: tuple[ColumnInfo, ...]) -> tuple[ColumnInfo, ...]:
    """The described columns, if those of a stored outcome name the same types; otherwise the latter."""
    return described if [ColumnInfo(each.name, each.type_name) for each in described] == [*columns] else columns
