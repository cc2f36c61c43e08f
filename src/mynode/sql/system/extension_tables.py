"""The rows of system tables for extensions, their members, and text search objects.

`pg_depend` marks each member as a part of its extension. So `pg_dump` writes CREATE EXTENSION, and not the members.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from mynode.relation.extensions import Added, Collation, Configuration, Dictionary, Extension
from mynode.relation.routines import Routine
from mynode.relation.schema import Schema
from mynode.sql.builtins.additions import members
from mynode.sql.builtins.extensions.available import AVAILABLE, PLPGSQL, extensions_of
from mynode.sql.builtins.function import Function
from mynode.sql.builtins.text_search.dictionaries import TEMPLATES
from mynode.sql.builtins.text_search.objects import BUILT_IN, PARSER_OID, UNACCENT_OID, configurations, dictionaries
from mynode.sql.builtins.volatility import declared_volatility
from mynode.sql.catalog.collations import all_collations
from mynode.sql.catalog.extension_members import SCRIPTS, dumped_members, script_members
from mynode.sql.catalog.index_methods import CLASSES
from mynode.sql.catalog.objects import SYSTEM_SCHEMAS, TYPE_OID, CatalogObjects
from mynode.sql.catalog.owners import checksum_oids
from mynode.sql.catalog.types import type_rows
from mynode.sql.syntax.keywords import string_literal
from mynode.sql.system.filling import Filling, always
from mynode.sql.system.fixed_tables import FIXED_TABLES
from mynode.sql.system.relation_tables import NAMESPACE_OID
from mynode.values.arrays import Vector
from mynode.values.types import TYPES_OF_EXTENSIONS, ObjectId, Row, SqlType, array_of

_CATALOG: Final = SYSTEM_SCHEMAS[BUILT_IN]
_CLASS_OIDS: Final = {Extension: 3_079, Dictionary: 3_600, Configuration: 3_602, Collation: 3_456}
_FUNCTION_OID, _OPERATOR_CLASS_OID, _FAMILY_OID, _TEMPLATE_OID = 1_255, 2_616, 2_753, 3_764
_RELATION_OID: Final = 1_259
_MEMBER_CLASSES: Final[Mapping[type, int]] = {Schema: NAMESPACE_OID, Routine: _FUNCTION_OID}
_LANGUAGE_C: Final = 13
_PARSER_FUNCTIONS: Final = ("prsd_start", "prsd_nexttoken", "prsd_end", "prsd_headline", "prsd_lextype")
_FIRST_PARSER_FUNCTION: Final = 3_717


def _extensions(objects: CatalogObjects) -> Iterator[Row]:
    for each in extensions_of(objects.catalog.additions):
        dumped = tuple(member.oid for member in dumped_members(each, objects.catalog))
        row = each.id, each.name, each.owner, objects.schemas[each.schema], not _is_fixed(each.name)
        yield *row, AVAILABLE[each.name][0], dumped or None, ("",) * len(dumped) or None


def _is_fixed(name: str) -> bool:
    """Whether the extension must be in `pg_catalog`."""
    return name == PLPGSQL.name or name in SCRIPTS


def _available(objects: CatalogObjects) -> Iterator[Row]:
    installed = {each.name for each in extensions_of(objects.catalog.additions)}
    for name, (version, comment) in AVAILABLE.items():
        yield name, version, version if name in installed else None, comment


def _versions(objects: CatalogObjects) -> Iterator[Row]:
    for name, version, installed, comment in _available(objects):
        is_trusted, schema = name not in SCRIPTS, BUILT_IN if _is_fixed(str(name)) else None
        yield name, version, installed is not None, True, is_trusted, schema is None, schema, comment


def _types_of(extension: Extension) -> tuple[SqlType, ...]:
    singles = TYPES_OF_EXTENSIONS.get(extension.name, ())
    return tuple(each for single in singles for each in (single, array_of(single) or single))


def _types(objects: CatalogObjects) -> Iterator[Row]:
    for extension in objects.catalog.additions.extensions:
        home = objects.schemas[extension.schema], extension.owner
        for row in type_rows(types) if (types := _types_of(extension)) else ():
            yield *row, *home, "b", True, ",", -1, 0, False, None, None, 0


def _members(objects: CatalogObjects) -> Iterator[tuple[int, Extension, Function]]:
    """The functions of all extensions, with their oids."""
    found = {
        (extension.name, function.name, *map(str, function.parameters)): (extension, function)
        for extension in objects.catalog.additions.extensions
        for function in members(extension.name)
        if not function.is_operator
    }
    return ((oid, *found[key]) for key, oid in checksum_oids(iter(found)).items())


def _functions(objects: CatalogObjects) -> Iterator[Row]:
    for oid, extension, function in _members(objects):
        types = Vector(type_.oid for type_ in function.parameters)
        yield (
            oid,
            function.name,
            "f",
            function.strict,
            bool(function.columns),
            declared_volatility(function),
            len(types),
            function.result.oid,
            types,
            function.name,
            objects.schemas[extension.schema],
            extension.owner,
            _LANGUAGE_C,
            1.0,
            "s",
        )


def _dependencies(objects: CatalogObjects) -> Iterator[Row]:
    additions = objects.catalog.additions
    parts = [(_FUNCTION_OID, oid, extension) for oid, extension, _ in _members(objects)]
    for extension in additions.extensions:
        parts += [(TYPE_OID, type_.oid, extension) for type_ in _types_of(extension)]
        classes = [each.oid for each in CLASSES if each.extension == extension.name]
        parts += [(catalog, oid, extension) for oid in classes for catalog in (_OPERATOR_CLASS_OID, _FAMILY_OID)]
        for member in script_members(extension, objects.catalog):
            parts.append((_MEMBER_CLASSES.get(type(member), _RELATION_OID), member.oid, extension))
        if extension.name == "unaccent":
            parts += [
                (_CLASS_OIDS[Dictionary], UNACCENT_OID, extension),
                (_TEMPLATE_OID, TEMPLATES["unaccent"], extension),
            ]
    yield from ((catalog, oid, _CLASS_OIDS[Extension], extension.id, "e") for catalog, oid, extension in parts)
    for each in additions.all():
        yield _CLASS_OIDS[type(each)], each.id, NAMESPACE_OID, objects.schemas[each.schema], "n"
    for configuration in additions.configurations:
        for oid in sorted(
            {each.id for _, listed in configuration.mapping for each in listed if each.schema != BUILT_IN}
        ):
            yield _CLASS_OIDS[Configuration], configuration.id, _CLASS_OIDS[Dictionary], oid, "n"


def _collations(objects: CatalogObjects) -> Iterator[Row]:
    for each in all_collations(objects.catalog.additions):
        locales = (None, None, each.locale) if each.provider != "c" else (each.locale, each.ctype or each.locale, None)
        yield (
            each.id,
            each.name,
            objects.schemas[each.schema],
            each.owner,
            each.provider,
            each.is_deterministic,
            -1,
            *locales,
        )


def class_of(added: Added) -> int:
    """The oid of the system table that lists the object."""
    return _CLASS_OIDS[type(added)]


def _comments(objects: CatalogObjects) -> Iterator[Row]:
    for each in objects.catalog.additions.all():
        if each.comment is not None:
            yield each.id, _CLASS_OIDS[type(each)], 0, each.comment


def _configurations(objects: CatalogObjects) -> Iterator[Row]:
    for each in configurations(objects.catalog.additions):
        yield each.id, each.name, objects.schemas[each.schema], each.owner, PARSER_OID


def _mappings(objects: CatalogObjects) -> Iterator[Row]:
    for configuration in configurations(objects.catalog.additions):
        for kind, listed in configuration.mapping:
            yield from ((configuration.id, kind, number, each.id) for number, each in enumerate(listed, 1))


def _dictionaries(objects: CatalogObjects) -> Iterator[Row]:
    for each in dictionaries(objects.catalog.additions):
        options = ", ".join(f"{name} = {string_literal(value)}" for name, value in each.options)
        yield each.id, each.name, objects.schemas[each.schema], each.owner, TEMPLATES[each.template], options or None


def _templates(objects: CatalogObjects) -> Iterator[Row]:
    yield from (_template(name, _CATALOG) for name in ("simple", "snowball"))
    if (extension := objects.catalog.additions.extension("unaccent")) is not None:
        yield _template("unaccent", objects.schemas[extension.schema])


def _template(name: str, schema: int) -> Row:
    oid = TEMPLATES[name]
    return oid, name, schema, ObjectId(oid - 2, f"d{name}_init"), ObjectId(oid - 1, f"d{name}_lexize")


FILLINGS: Final[Mapping[str, Filling]] = {
    "pg_catalog.pg_extension": Filling(
        "oid extname extowner extnamespace extrelocatable extversion extconfig extcondition", _extensions
    ),
    "pg_catalog.pg_available_extensions": Filling("name default_version installed_version comment", _available),
    "pg_catalog.pg_available_extension_versions": Filling(
        "name version installed superuser trusted relocatable schema comment", _versions
    ),
    "pg_catalog.pg_type": Filling(FIXED_TABLES["pg_catalog.pg_type"].columns, _types),
    "pg_catalog.pg_proc": Filling(
        "oid proname prokind proisstrict proretset provolatile pronargs prorettype proargtypes prosrc pronamespace "
        "proowner prolang procost proparallel",
        _functions,
    ),
    "pg_catalog.pg_depend": Filling("classid objid refclassid refobjid deptype", _dependencies),
    "pg_catalog.pg_description": Filling("objoid classoid objsubid description", _comments),
    "pg_catalog.pg_collation": Filling(f"{FIXED_TABLES['pg_catalog.pg_collation'].columns} colllocale", _collations),
    "pg_catalog.pg_ts_config": Filling("oid cfgname cfgnamespace cfgowner cfgparser", _configurations),
    "pg_catalog.pg_ts_config_map": Filling("mapcfg maptokentype mapseqno mapdict", _mappings),
    "pg_catalog.pg_ts_dict": Filling("oid dictname dictnamespace dictowner dicttemplate dictinitoption", _dictionaries),
    "pg_catalog.pg_ts_template": Filling("oid tmplname tmplnamespace tmplinit tmpllexize", _templates),
    "pg_catalog.pg_ts_parser": Filling(
        "oid prsname prsnamespace prsstart prstoken prsend prsheadline prslextype",
        always(
            (
                PARSER_OID,
                "default",
                _CATALOG,
                *(ObjectId(oid, name) for oid, name in enumerate(_PARSER_FUNCTIONS, _FIRST_PARSER_FUNCTION)),
            )
        ),
    ),
}
