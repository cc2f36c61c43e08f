"""Converts names of catalog objects to numbers and back: `'city'::regclass`, `16384::regclass`, `to_regtype('int')`.

Types are known without the catalog. All other objects are looked up in `ExecutionContext.facts`.
"""

from __future__ import annotations

import re
from functools import cache
from typing import Final, Protocol

from mynode.base.sql_errors import (
    InvalidNameError,
    InvalidSchemaNameError,
    SqlError,
    UndefinedFunctionError,
    UndefinedObjectError,
    UndefinedTableError,
    UndefinedTypeError,
)
from mynode.sql.functions.function import Function, Implementation
from mynode.values.types import (
    REGCLASS,
    REGISTERED,
    REGNAMESPACE,
    REGPROC,
    REGPROCEDURE,
    REGTYPE,
    TEXT,
    ObjectId,
    SqlType,
    type_from_text,
    type_of_oid,
)


class ObjectNames(Protocol):
    """Finds objects in the catalog. `kind` is one of the types in `values.types.REGISTERED`."""

    def find(self, kind: SqlType, schema: str | None, name: str) -> int | None:
        """The oid of the object with this name, in the schema or on the search path."""

    def routine_oid(self, text: str) -> int | None:
        """The oid of the user-defined function or procedure with this name or signature."""

    def name_of(self, kind: SqlType, oid: int) -> str | None:
        """The current name in SQL: quoted if necessary, and with its schema if this is not on the search path."""


class _Context(Protocol):
    def facts(self) -> ObjectNames: ...


_MISSING: Final[dict[SqlType, tuple[type[SqlError], str]]] = {
    REGCLASS: (UndefinedTableError, 'relation "{}" does not exist'),
    REGTYPE: (UndefinedTypeError, 'type "{}" does not exist'),
    REGNAMESPACE: (InvalidSchemaNameError, 'schema "{}" does not exist'),
    REGPROC: (UndefinedFunctionError, 'function "{}" does not exist'),
    REGPROCEDURE: (UndefinedFunctionError, 'function "{}" does not exist'),
}
_PART: Final = r'"(?:[^"]|"")+"|[^".\s]+'
_NAME: Final = re.compile(rf"\s*(?:({_PART})\s*\.\s*)?({_PART})\s*")
_PSEUDO_TYPES: Final = {"record": 2249, "void": 2278, "trigger": 2279}
"""Types that only declarations of functions have."""
_PSEUDO_TYPE_NAMES: Final = {oid: name for name, oid in _PSEUDO_TYPES.items()}
_LONGEST_NAME: Final = 1_000
"""In characters, with the quotes and the name of the schema."""
_NONE: Final = "-"
"""The text for 0, which means no object."""


def _unquoted(part: str) -> str:
    return part[1:-1].replace('""', '"') if part.startswith('"') else part.lower()


def read_name(text: str) -> tuple[str | None, str] | None:
    """The schema, if it is given, and the name in a text such as `public."City"`. None if the text is not a name."""
    parts = _NAME.fullmatch(text) if len(text) <= _LONGEST_NAME else None
    if parts is None:
        return None
    schema, name = parts.groups()
    return schema and _unquoted(schema), _unquoted(name)


def find_object(context: _Context, kind: SqlType, text: str) -> ObjectId | None:
    """The object with this name or number; None if there is none. Raises `InvalidNameError`."""
    if text == _NONE:
        return ObjectId(0, _NONE)
    if text.isascii() and text.isdigit():
        return named_object(context, kind, int(text))
    if kind is REGTYPE:
        name = text.strip().removeprefix("pg_catalog.")
        if name in _PSEUDO_TYPES:
            return ObjectId(_PSEUDO_TYPES[name], name)
        found = type_from_text(name)
        if found is not None or read_name(text) is None:
            return None if found is None else ObjectId(found.oid, str(found.base))
    if kind in (REGPROC, REGPROCEDURE):
        if (own := context.facts().routine_oid(text[:_LONGEST_NAME])) is not None:
            return named_object(context, kind, own)
        if "(" in text:
            return None
    parts = read_name(text)
    if parts is None:
        raise InvalidNameError("invalid name syntax")
    oid = context.facts().find(kind, *parts)
    return None if oid is None else named_object(context, kind, oid)


def named_object(context: _Context, kind: SqlType, oid: int) -> ObjectId:
    """The number with the name of its object. Without an object, it is shown as a number."""
    if not oid:
        return ObjectId(0, _NONE)
    known = type_of_oid(oid) or _PSEUDO_TYPE_NAMES.get(oid) if kind is REGTYPE else None
    name = context.facts().name_of(kind, oid) if known is None else str(known)
    return ObjectId(oid, name or str(oid))


@cache
def object_reader(kind: SqlType, source: SqlType) -> Implementation:
    """The cast of a text or a number to a type of `REGISTERED`. Its first argument is the context."""
    if source.category is not TEXT.category:
        return lambda context, oid: named_object(context, kind, oid)
    error, message = _MISSING.get(kind, (UndefinedObjectError, '"{}" does not exist'))

    def read(context: _Context, text: str) -> ObjectId:
        found = find_object(context, kind, text)
        if found is None:
            raise error(message.format(text))
        return found

    return read


def _finder(kind: SqlType) -> Implementation:
    return lambda context, text: find_object(context, kind, text)


OBJECT_NAMES: Final = tuple(
    Function(f"to_{kind}", (TEXT,), kind, _finder(kind), nullable=True, takes_context=True) for kind in REGISTERED
)
