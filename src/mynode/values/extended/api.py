"""Reads, converts, sends and receives values of the extended types."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from mynode.base.identifiers import split_identifiers
from mynode.base.limits import MAX_IDENTIFIER_BYTES
from mynode.base.sql_errors import InvalidNameError
from mynode.values.citext import Citext
from mynode.values.documents import Json, Jsonb
from mynode.values.embeddings import forms as embeddings
from mynode.values.embeddings.classes import BY_NAME
from mynode.values.extended import hstore, ltree, shapes, snapshots, tsquery, tsvector
from mynode.values.extended.collations import collator as collator
from mynode.values.extended.reader import Reader
from mynode.values.inet import parse_macaddr8
from mynode.values.sorted_texts import lsn_of, number_of_lsn
from mynode.values.types import (
    BOX,
    CITEXT,
    EMBEDDINGS,
    HSTORE,
    JSON,
    JSONB,
    LQUERY,
    LTREE,
    LTXTQUERY,
    MACADDR8,
    PG_LSN,
    POINT,
    REGCONFIG,
    REGDICTIONARY,
    SHAPES,
    SNAPSHOTS,
    TEXT_ARRAY,
    TSQUERY,
    TSVECTOR,
    XID8,
    SqlType,
    Value,
)


def _object_name(text: str) -> str:
    """The name of a text search object. Only a statement can look it up, so this checks the syntax alone."""
    parts = split_identifiers(text, ".") if len(text) <= 8 * MAX_IDENTIFIER_BYTES else None
    if not parts or len(parts) > 2 or not all(parts):
        raise InvalidNameError("invalid name syntax")
    return ".".join(map(_written, parts)).removeprefix("pg_catalog.")


def _written(name: str) -> str:
    return name if re.fullmatch(r"[a-z0-9_]+", name) else '"{}"'.format(name.replace('"', '""'))


PARSERS: Final[dict[SqlType, Callable[[str], Value]]] = {
    TSVECTOR: lambda text: tsvector.written(tsvector.parse(text)),
    TSQUERY: lambda text: tsquery.written(tsquery.parse(text)),
    HSTORE: hstore.canonical,
    CITEXT: Citext.of,
    **{each: partial(embeddings.parse, BY_NAME[each.name]) for each in EMBEDDINGS},
    MACADDR8: parse_macaddr8,
    PG_LSN: snapshots.parse_lsn,
    XID8: snapshots.parse_xid8,
    **dict.fromkeys(SNAPSHOTS, snapshots.canonical_snapshot),
    **{each: partial(shapes.parse, each) for each in SHAPES},
    LTREE: ltree.parse_path,
    LQUERY: ltree.parse_pattern,
    LTXTQUERY: ltree.parse_search,
    REGCONFIG: _object_name,
    REGDICTIONARY: _object_name,
}
"""Each raises an `SqlError` or returns None for invalid text."""

CONVERTERS: Final[dict[tuple[SqlType, SqlType], Callable[[Any], Value]]] = {
    (HSTORE, JSON): lambda text: Json(hstore.as_json(text)),
    (HSTORE, JSONB): lambda text: Jsonb.parse(hstore.as_json(text)),
    (TEXT_ARRAY, HSTORE): hstore.of_array,
    (BOX, POINT): lambda box: str(shapes.Box.of(box).center),
}
"""The explicit casts that do not go through the text form."""


def _eight_bytes(type_: SqlType, data: bytes) -> bytes:
    if len(data) != type_.length:
        raise Reader(data, type_.name).invalid()
    return data


def _versioned(type_: SqlType, data: bytes) -> str:
    reader = Reader(data, type_.name)
    if reader.number(1) != 1:
        raise reader.invalid()
    return reader.text(len(data) - 1)


BINARY: Final[dict[SqlType, tuple[Callable[[Any], bytes], Callable[[bytes], Value]]]] = {
    TSVECTOR: (tsvector.send, tsvector.receive),
    TSQUERY: (tsquery.send, tsquery.receive),
    HSTORE: (hstore.send, hstore.receive),
    **{each: (embeddings.send, partial(embeddings.receive, BY_NAME[each.name])) for each in EMBEDDINGS},
    MACADDR8: (lambda text: bytes.fromhex(text.replace(":", "")), lambda data: _eight_bytes(MACADDR8, data).hex(":")),
    PG_LSN: (
        lambda lsn: number_of_lsn(lsn).to_bytes(8),
        lambda data: lsn_of(int.from_bytes(_eight_bytes(PG_LSN, data))).text,
    ),
    XID8: (lambda number: number.to_bytes(8), lambda data: str(int.from_bytes(_eight_bytes(XID8, data)))),
    **{each: (shapes.send, partial(shapes.receive, each)) for each in SHAPES},
    **dict.fromkeys(SNAPSHOTS, (snapshots.send_snapshot, snapshots.receive_snapshot)),
    **{
        type_: (lambda value: f"\1{value}".encode(), partial(_versioned, type_)) for type_ in (LTREE, LQUERY, LTXTQUERY)
    },
}
"""PostgreSQL's binary formats: from a value, and to a text or an embedding. Other types are sent as texts."""
