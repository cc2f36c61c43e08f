"""The built-in collations, and the look-up of all collations by name or by oid."""

from __future__ import annotations

from typing import Final

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import DatatypeMismatchError, FeatureNotSupportedError, UndefinedObjectError
from mynode.relation.extensions import Additions, Collation
from mynode.relation.names import INTERNAL, full_path, real_schema
from mynode.sql.collations.locales import rules_of
from mynode.sql.functions.formatting import quote_identifier
from mynode.sql.functions.late import current_additions
from mynode.sql.syntax import ast
from mynode.values.types import TEXT, TEXTS, VARCHAR, Collating, SqlType, collated, uncollated

_FIRST_OID: Final = 12_400
_NAMES: Final = (
    "C.utf8", "C.UTF-8", "unicode", "und-x-icu", "en-x-icu", "de-x-icu", "fr-x-icu", "it-x-icu", "nl-x-icu",
    "pt-x-icu",
    *(
        name
        for locale in ("en_US", "en_GB", "de_DE", "fr_FR", "it_IT", "nl_NL", "pt_PT", "pt_BR")
        for name in (locale, f"{locale}.utf8", f"{locale}.UTF-8", f"{locale.replace('_', '-')}-x-icu")
    ),
)  # fmt: skip
"""Their oids follow from their order, and are stored. Add names only at the end."""


def _built_in(oid: int, name: str) -> Collation:
    locale = "und" if name == "unicode" else name.removesuffix("-x-icu")
    provider = "c" if locale == name else "i"
    return Collation(oid, INTERNAL, name, provider, locale, rules_of(locale, is_deterministic=True))


_BUILT_IN: Final = tuple(_built_in(*each) for each in enumerate(_NAMES, _FIRST_OID))


def all_collations(additions: Additions) -> tuple[Collation, ...]:
    """All but "C" and its aliases."""
    return *_BUILT_IN, *additions.collations


def look_up(additions: Additions, name: ast.CollationName) -> Collation | None:
    """The collation with this name, if there is one in its schema or on the search path."""
    schemas = full_path() if name.schema is None else (real_schema(name.schema),)
    named = {each.schema: each for each in all_collations(additions) if each.name == name.name}
    return next(filter(None, map(named.get, schemas)), None)


def find_collation(name: ast.CollationName) -> Collation:
    """Like `look_up`, for the running statement. Raises `UndefinedObjectError`."""
    found = look_up(current_additions(), name)
    if found is None:
        raise UndefinedObjectError(
            f'collation "{name.name}" for encoding "UTF8" does not exist',
            position=name.position,
            hint="pg_collation lists the collations.",
        )
    return found


def collation_of(type_: SqlType, additions: Additions) -> Collation:
    """The collation of a type that has one."""
    oid = (type_.collation or unreachable(f"{type_} has no collation")).oid
    return next(each for each in all_collations(additions) if each.id == oid)


def shown_name(collation: Collation) -> str:
    """The name in a definition: with its schema, unless the search path finds it."""
    name = quote_identifier(collation.name)
    found = look_up(current_additions(), ast.CollationName(None, collation.name, 0))
    return name if found and found.id == collation.id else f"{quote_identifier(collation.schema)}.{name}"


def collated_as(type_: SqlType, name: ast.CollationName) -> SqlType:
    """The type with the named collation. Raises an `SqlError` if it cannot have one."""
    found, plain = find_collation(name), uncollated(type_)
    single = (plain.element or plain).base
    if single not in TEXTS:
        raise DatatypeMismatchError(f"collations are not supported by type {type_}", position=name.position)
    if single not in (TEXT, VARCHAR) or plain.element is not None:
        raise FeatureNotSupportedError(
            f'collations other than "C" are not supported for type {type_}',
            position=name.position,
            hint="Use TEXT or VARCHAR.",
        )
    return collated(plain, Collating(found.id, found.rules))
