"""Reads, converts, sends and receives values of the extended types."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final

from mynode.base.limits import MAX_IDENTIFIER_BYTES
from mynode.base.sql_errors import InvalidNameError
from mynode.values.citext import Citext
from mynode.values.documents import Json, Jsonb
from mynode.values.extended import hstore, tsquery, tsvector
from mynode.values.extended.collations import collator as collator
from mynode.values.types import (
    CITEXT,
    HSTORE,
    JSON,
    JSONB,
    REGCONFIG,
    REGDICTIONARY,
    TEXT_ARRAY,
    TSQUERY,
    TSVECTOR,
    SqlType,
    Value,
)

_PART: Final = r'"(?:[^"]|"")+"|[^".\s]+'
_NAME: Final = re.compile(rf"\s*(?:({_PART})\s*\.\s*)?({_PART})\s*")


def _object_name(text: str) -> str:
    """The name of a text search object. Only a statement can look it up, so this checks the syntax alone."""
    found = _NAME.fullmatch(text) if len(text) <= 8 * MAX_IDENTIFIER_BYTES else None
    if found is None:
        raise InvalidNameError("invalid name syntax")
    parts = [part if part[0] == '"' else part.lower() for part in found.groups() if part]
    return ".".join(parts).removeprefix("pg_catalog.")


PARSERS: Final[dict[SqlType, Callable[[str], Value]]] = {
    TSVECTOR: lambda text: tsvector.written(tsvector.parse(text)),
    TSQUERY: lambda text: tsquery.written(tsquery.parse(text)),
    HSTORE: lambda text: hstore.written(hstore.parse(text)),
    CITEXT: Citext.of,
    REGCONFIG: _object_name,
    REGDICTIONARY: _object_name,
}

CONVERTERS: Final[dict[tuple[SqlType, SqlType], Callable[[Any], Value]]] = {
    (HSTORE, JSON): lambda text: Json(hstore.as_json(text)),
    (HSTORE, JSONB): lambda text: Jsonb.parse(hstore.as_json(text)),
    (TEXT_ARRAY, HSTORE): hstore.of_array,
}
"""The explicit casts that do not go through the text form."""

BINARY: Final[dict[SqlType, tuple[Callable[[str], bytes], Callable[[bytes], Value]]]] = {
    TSVECTOR: (tsvector.send, tsvector.receive),
    TSQUERY: (tsquery.send, tsquery.receive),
    HSTORE: (hstore.send, hstore.receive),
}
"""PostgreSQL's binary formats. The other extended types are sent as texts."""
