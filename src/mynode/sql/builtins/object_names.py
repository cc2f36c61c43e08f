"""Converts names of catalog objects to numbers and back: `'city'::regclass`, `16384::regclass`, `to_regtype('int')`.

Types named by keywords are known without the catalog. All other objects are looked up in `ExecutionContext.facts`.
"""

from __future__ import annotations

import re
from functools import cache, partial
from typing import Final, Protocol

from mynode.base.identifiers import split_identifiers
from mynode.base.sql_errors import (
    AmbiguousFunctionError,
    FeatureNotSupportedError,
    InvalidNameError,
    InvalidSchemaNameError,
    InvalidTextRepresentationError,
    NumericOutOfRangeError,
    SqlError,
    SqlSyntaxError,
    UndefinedFunctionError,
    UndefinedObjectError,
    UndefinedTableError,
    UndefinedTypeError,
)
from mynode.sql.builtins.function import Function, Implementation
from mynode.values.text import parse_oid
from mynode.values.types import (
    REGCLASS,
    REGISTERED,
    REGNAMESPACE,
    REGOPER,
    REGOPERATOR,
    REGPROC,
    REGPROCEDURE,
    REGROLE,
    REGTYPE,
    TEXT,
    TYPE_KEYWORDS,
    ObjectId,
    SqlType,
    extension_of,
    type_from_text,
    type_of_oid,
)
lazy from mynode.sql.runtime.facts import ObjectNames


class _Context(Protocol):
    def facts(self) -> ObjectNames: ...


_MISSING: Final[dict[SqlType, tuple[type[SqlError], str]]] = {
    REGCLASS: (UndefinedTableError, 'relation "{}" does not exist'),
    REGTYPE: (UndefinedTypeError, 'type "{}" does not exist'),
    REGNAMESPACE: (InvalidSchemaNameError, 'schema "{}" does not exist'),
    REGOPER: (UndefinedFunctionError, "operator does not exist: {}"),
    REGOPERATOR: (UndefinedFunctionError, "operator does not exist: {}"),
    REGPROC: (UndefinedFunctionError, 'function "{}" does not exist'),
    REGPROCEDURE: (UndefinedFunctionError, 'function "{}" does not exist'),
}
_SIGNATURE: Final = re.compile(r'((?>(?:"[^"]*+"|[^"(])+))\((.*)\)\s*', re.DOTALL)
_ARGUMENT: Final = re.compile(r'(?>(?:"[^"]*+"|\([^)]*+\)|[^,"(])+)')
_ARRAY_BOUNDS: Final = re.compile(r"(?>(?:\s*+\[[0-9]*+\])+)$")
_PADDING: Final = re.compile(r" (?=[(,)])|(?<=[(,]) ")
_LONGEST_NAME: Final = 1_000
"""In characters, with the quotes and the name of the schema."""
_NONE: Final = "-"
"""The text for 0, which means no object."""


def read_name(text: str) -> tuple[str | None, str] | None:
    """The schema, if it is given, and the name in a text such as `public."City"`. None if the text is not a name."""
    match _parts_of(text):
        case [name]:
            return None, name
        case [schema, name]:
            return schema, name
    return None


def _parts_of(text: str) -> list[str]:
    """Empty if the text is not a name."""
    return (len(text) <= _LONGEST_NAME and split_identifiers(text, ".")) or []


def find_object(context: _Context, kind: SqlType, text: str) -> ObjectId | None:
    """The object with this name or number; None if there is none. Raises `SqlError`."""
    if text == _NONE:
        return ObjectId(0, _NONE)
    if text.isascii() and text.isdigit() and (number := parse_oid(text)) is not None:
        return named_object(context, kind, number)
    if len(text) > _LONGEST_NAME:
        raise InvalidNameError("invalid name syntax")
    if kind is REGTYPE:
        return _find_type(context, text)
    if kind in (REGPROC, REGPROCEDURE) and (own := context.facts().routine_oid(text)) is not None:
        return named_object(context, kind, own)
    if kind in (REGPROCEDURE, REGOPERATOR) and (signature := _SIGNATURE.fullmatch(text)):
        types = tuple(
            0 if kind is REGOPERATOR and each.strip().lower() == "none" else existing_object(REGTYPE, context, each).oid
            for each in _ARGUMENT.findall(signature[2].strip())
        )
        find = context.facts().function_oid if kind is REGPROCEDURE else context.facts().operator_oid
        oid = find(*_own_name(context, signature[1]), types)
    elif kind is REGOPERATOR:
        raise InvalidTextRepresentationError("expected a left parenthesis")
    elif kind in (REGNAMESPACE, REGROLE) and len(_parts_of(text)) > 1:
        raise InvalidNameError("invalid name syntax")
    else:
        oid = context.facts().find(kind, *_own_name(context, text))
    return None if oid is None else named_object(context, kind, int(oid))


def _own_name(context: _Context, text: str) -> tuple[str | None, str]:
    """Like `read_name`, but the current database may come first. Raises `SqlError`."""
    match _parts_of(text):
        case [database, schema, name]:
            if database != context.facts().database_name():
                raise FeatureNotSupportedError(f'cross-database references are not implemented: "{text}"')
            return schema, name
        case [_, _, _, _, *_]:
            raise SqlSyntaxError(f"improper qualified name (too many dotted names): {text}")
    parts = read_name(text)
    if parts is None:
        raise InvalidNameError("invalid name syntax")
    return parts


def _find_type(context: _Context, text: str) -> ObjectId | None:
    """The type with this name in SQL, such as `double precision[]`, or in `pg_type`, such as `pg_catalog._float8`."""
    name, brackets = _ARRAY_BOUNDS.subn("", text.strip())
    spelled = _PADDING.sub("", " ".join(name.split()))
    found = type_from_text(spelled.removeprefix("pg_catalog.") + "[]" * brackets)
    can_be_hidden = spelled.isidentifier() and spelled.lower() not in TYPE_KEYWORDS
    if found is not None and extension_of(found) is None and not can_be_hidden:
        return ObjectId(found.oid, _name_of_built_in(context, found.base))
    if not _parts_of(name):
        return None
    schema, own = _own_name(context, name)
    oid = context.facts().find(REGTYPE, schema, own)
    if oid is None and found is not None and extension_of(found) is None:
        return ObjectId(found.oid, _name_of_built_in(context, found.base))
    if brackets and oid is not None:
        oid = context.facts().array_oid(oid)
    return None if oid is None else named_object(context, REGTYPE, oid)


def named_object(context: _Context, kind: SqlType, oid: int) -> ObjectId:
    """The number with the name of its object. Without an object, it is shown as a number."""
    if not oid:
        return ObjectId(0, _NONE)
    known = type_of_oid(oid) if kind is REGTYPE else None
    if known is not None and not extension_of(known):
        return ObjectId(oid, _name_of_built_in(context, known))
    return ObjectId(oid, context.facts().name_of(kind, oid) or str(oid))


def _name_of_built_in(context: _Context, type_: SqlType) -> str:
    shown = context.facts().format_type(type_.oid, None)
    return shown if shown.startswith("pg_catalog.") else str(type_)


@cache
def object_reader(kind: SqlType, source: SqlType) -> Implementation:
    """The cast of a text or a number to a type of `REGISTERED`. Its first argument is the context."""
    if source.category is not TEXT.category:
        return lambda context, oid: named_object(context, kind, int(oid))
    return partial(existing_object, kind)


def existing_object(kind: SqlType, context: _Context, text: str) -> ObjectId:
    found = find_object(context, kind, text)
    if found is None:
        error, message = _MISSING.get(kind, (UndefinedObjectError, '"{}" does not exist'))
        raise error(message.format(text))
    return found


def _finder(kind: SqlType) -> Implementation:
    def find(context: _Context, text: str) -> ObjectId | None:
        try:
            return find_object(context, kind, text)
        except NumericOutOfRangeError, InvalidNameError, AmbiguousFunctionError:  # It names none, or several.
            return None

    return find


OBJECT_NAMES: Final = tuple(
    Function(f"to_{kind}", (TEXT,), kind, _finder(kind), nullable=True, takes_context=True) for kind in REGISTERED
)
