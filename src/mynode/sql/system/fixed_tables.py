"""The tables of `pg_catalog` whose rows are the same in every database. The oids are those of PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import permutations
from typing import Final

from mynode.base.pausing import pause_if_due
from mynode.sql.builtins.additions import members
from mynode.sql.builtins.conversions import is_same_value
from mynode.sql.builtins.function import Aggregate
from mynode.sql.builtins.large_object_functions import LARGE_OBJECTS
from mynode.sql.builtins.table import AGGREGATES, all_functions
from mynode.sql.builtins.volatility import declared_volatility, volatility_by_name
from mynode.sql.catalog.index_methods import CLASSES, METHODS, VECTOR_METHODS, OperatorClass, inverted_class
from mynode.sql.catalog.objects import (
    DEFAULT_TABLESPACE,
    FIRST_DATABASE_OID,
    OWNER,
    SYSTEM_SCHEMAS,
    CatalogObjects,
    user_types,
)
from mynode.sql.catalog.owners import checksum_oids
from mynode.sql.catalog.row_types import no_row_types, table_type_rows
from mynode.sql.catalog.system_tables import PG_CATALOG
from mynode.sql.catalog.types import (
    COLLATIONS,
    DEFAULT_COLLATION,
    conversion_functions,
    facts_of,
    kind_of,
    missing_type_rows,
    pseudo_type_rows,
    type_rows,
)
from mynode.sql.system.access_tables import access_list
from mynode.sql.system.filling import Filling, always
from mynode.sql.system.user_types import label_rows, user_type_rows
from mynode.values.arrays import Vector
from mynode.values.casts import CastLevel, find_cast
from mynode.values.types import (
    ANY,
    ARRAYS,
    BOX,
    RANGE_NAMES,
    RANGES,
    REGISTERED,
    STORED_TYPES,
    TEXTS,
    ObjectId,
    Row,
    SqlType,
    Value,
)

HEAP: Final = 2
BTREE: Final = METHODS["btree"]
_HANDLERS: Final = {"btree": "bt", "hash": "hash", "gist": "gist", "gin": "gin", "spgist": "spg", "brin": "brin"}
"""How the names of the methods' handlers begin, in the order of their oids."""
_FIRST_HANDLER: Final = 330
_CATALOG: Final = SYSTEM_SCHEMAS[PG_CATALOG]
_UTF8: Final = 6
_FIRST_CAST: Final = 14_000
_FIRST_OPERATOR: Final = 15_500

_OPERATOR_CLASSES: Final = (
    (1978, "int4_ops", 1976, 23, True),
    (1979, "int2_ops", 1976, 21, True),
    (1981, "oid_ops", 1989, 26, True),
    (3122, "date_ops", 434, 1082, True),
    (3123, "float8_ops", 1970, 701, True),
    (3124, "int8_ops", 1976, 20, True),
    (3125, "numeric_ops", 1988, 1700, True),
    (3126, "text_ops", 1994, 25, True),
    (3127, "timestamptz_ops", 434, 1184, True),
    (3128, "timestamp_ops", 434, 1114, True),
    (4217, "text_pattern_ops", 2095, 25, False),
    (4218, "varchar_pattern_ops", 2095, 25, False),
    (4219, "bpchar_pattern_ops", 2097, 1042, False),
    (10000, "array_ops", 397, 2277, True),
    (10003, "bool_ops", 424, 16, True),
    (10004, "bpchar_ops", 426, 1042, True),
    (10006, "bytea_ops", 428, 17, True),
    (10007, "char_ops", 429, 18, True),
    (10012, "float4_ops", 1970, 700, True),
    (10028, "name_ops", 1994, 19, True),
    (10044, "varchar_ops", 1994, 25, False),
    (10065, "uuid_ops", 2968, 2950, True),
    (10076, "range_ops", 3901, 3831, True),
    (10080, "multirange_ops", 4199, 4537, True),
)
"""The operator classes of B-trees: oid, name, family, type, and whether it is the default for the type."""
_CLASS_OF_NAME: Final = {name: oid for oid, name, *_ in _OPERATOR_CLASSES}
_CLASS_OF_TYPE: Final = {type_: oid for oid, _, _, type_, is_default in _OPERATOR_CLASSES if is_default}
_OF_TEXTS: Final = 3126
_OF_ARRAYS: Final = 10000
HASHED_ENUMS: Final = 10070
"""pg_dump looks for this class in partition keys, and then loads the rows through the partitioned table."""
_FAMILY_OF_ENUMS: Final = 3523
_ANY_ENUM: Final = 3500
_FAMILIES: Final = {
    397: "array_ops",
    424: "bool_ops",
    426: "bpchar_ops",
    428: "bytea_ops",
    429: "char_ops",
    434: "datetime_ops",
    1970: "float_ops",
    1976: "integer_ops",
    1988: "numeric_ops",
    1989: "oid_ops",
    1994: "text_ops",
    2095: "text_pattern_ops",
    2097: "bpchar_pattern_ops",
    2968: "uuid_ops",
    3901: "range_ops",
    4199: "multirange_ops",
}


def operator_class(method: str, type_: SqlType, declared: str | None) -> int:
    """The oid of the declared operator class, or of the default for this type."""
    if (inverted := inverted_class(method, type_, declared)) is not None:
        return inverted.oid
    if type_.subtype is not None:
        return _CLASS_OF_NAME["range_ops" if type_.multirange else "multirange_ops"]
    if declared in _CLASS_OF_NAME:
        return _CLASS_OF_NAME[declared]
    return _OF_ARRAYS if type_.base in ARRAYS else _CLASS_OF_TYPE.get(type_.oid, _OF_TEXTS)


def _inverted_classes(objects: CatalogObjects) -> Iterator[tuple[OperatorClass, Row]]:
    """The classes that the database has, each with its method, schema and owner. Each is a family of its own."""
    for each in CLASSES:
        if each.extension is None:
            yield each, (METHODS[each.method], _CATALOG, OWNER)
        elif (extension := objects.catalog.additions.extension(each.extension)) is not None:
            yield each, (METHODS[each.method], objects.schemas[extension.schema], OWNER)


def _access_methods(objects: CatalogObjects) -> Iterator[Row]:
    yield HEAP, "heap", ObjectId(3, "heap_tableam_handler"), "t"
    for oid, (name, handler) in enumerate(_HANDLERS.items(), _FIRST_HANDLER):
        yield METHODS[name], name, ObjectId(oid, f"{handler}handler"), "i"
    for name, oid in VECTOR_METHODS.items() if objects.catalog.additions.extension("vector") else ():
        yield oid, name, ObjectId(oid + len(VECTOR_METHODS), f"{name}handler"), "i"


def _operator_classes(objects: CatalogObjects) -> Iterator[Row]:
    yield from ((*row, BTREE, _CATALOG, OWNER) for row in _OPERATOR_CLASSES)
    yield HASHED_ENUMS, "enum_ops", _FAMILY_OF_ENUMS, _ANY_ENUM, True, METHODS["hash"], _CATALOG, OWNER
    for each, home in _inverted_classes(objects):
        yield each.oid, each.name, each.oid, each.type.oid, each.is_default, *home


def _operator_families(objects: CatalogObjects) -> Iterator[Row]:
    yield from ((oid, name, BTREE, _CATALOG, OWNER) for oid, name in _FAMILIES.items())
    yield _FAMILY_OF_ENUMS, "enum_ops", METHODS["hash"], _CATALOG, OWNER
    yield from ((each.oid, each.name, *home) for each, home in _inverted_classes(objects))


def _types(objects: CatalogObjects) -> Iterator[Row]:
    kinds: dict[Value, str] = {each.oid: kind_of(each) for each in RANGE_NAMES.values()}
    for row in (*type_rows(), *missing_type_rows()):
        delimiter = ";" if row[0] in (BOX.oid, BOX.array_oid) else ","
        yield *row, _CATALOG, OWNER, kinds.get(row[0], "b"), True, delimiter, -1, 0, False, None, None, 0
    yield from ((*row, _CATALOG, OWNER, "p", True, ",", -1, 0, False, None, None, 0) for row in pseudo_type_rows())
    yield from user_type_rows(objects)
    yield from table_type_rows(objects)


def _ranges(objects: CatalogObjects) -> Iterator[Row]:
    for single in (*RANGES, *(each.type for _, each in user_types(objects.catalog) if not each.is_domain)):
        if single.subtype is not None and single.multirange is not None:
            bound = single.subtype
            yield (
                single.oid,
                bound.oid,
                single.multirange[1],
                facts_of(bound).collation,
                operator_class("btree", bound, None),
            )


def _functions(_: CatalogObjects) -> Iterator[Row]:
    """The functions that read and write values of types, and those that SQL can call."""
    for oid, (name, parameters, result) in sorted(conversion_functions().items()):
        yield oid, name, "f", True, False, volatility_by_name(name), len(parameters), result, Vector(parameters), name
    called = {
        (function.name, *map(str, function.parameters)): function
        for function in (*all_functions(), *members(None))
        if not function.is_operator
    }
    aggregates = {(aggregate.name, *map(str, _parameters(aggregate))): aggregate for aggregate in AGGREGATES}
    oids = checksum_oids(iter(called.keys() | aggregates.keys()))
    oids |= {(each.name, *map(str, each.parameters)): oid for oid, each in LARGE_OBJECTS.items()}
    for key, function in called.items():
        pause_if_due()
        types = Vector(type_.oid for type_ in function.parameters)
        yield (
            oids[key],
            function.name,
            "f",
            function.strict,
            bool(function.columns),
            declared_volatility(function),
            len(types),
            function.result.oid,
            types,
            function.name,
        )
    for key, aggregate in aggregates.items():
        types = Vector(type_.oid for type_ in _parameters(aggregate))
        name, volatility = aggregate.name, volatility_by_name(aggregate.name)
        yield oids[key], name, "a", False, False, volatility, len(types), aggregate.result.oid, types, name


def built_in_oid(name: str, objects: CatalogObjects) -> int:
    """The oid of a built-in function with this name."""
    oids = objects.kept(built_in_oid, lambda: {each: int(str(oid)) for oid, each, *_ in _functions(objects)})
    return oids[name]


def _parameters(aggregate: Aggregate) -> tuple[SqlType, ...]:
    return (aggregate.parameter or ANY, *(() if aggregate.second is None else (aggregate.second,)))


def _aggregates(objects: CatalogObjects) -> Iterator[Row]:
    return ((ObjectId(int(str(oid)), str(name)), "n") for oid, name, kind, *_ in _functions(objects) if kind == "a")


def _operators(_: CatalogObjects) -> Iterator[Row]:
    """Their oids are below those of users' objects, or pg_dump would write them. The same holds for casts."""
    symbols = {
        (function.name, tuple(type_.oid for type_ in function.parameters)): function.result.oid
        for function in all_functions()
        if function.is_operator and len(function.parameters) <= 2 and not function.name[0].isalpha()
    }
    for oid, ((name, types), result) in enumerate(sorted(symbols.items()), _FIRST_OPERATOR):
        yield oid, name, _CATALOG, OWNER, "b" if len(types) == 2 else "l", *(0, *types)[-2:], result


def _casts(_: CatalogObjects) -> Iterator[Row]:
    """As in PostgreSQL, the casts that only read or write a value's text are not listed."""
    types = (*STORED_TYPES, *REGISTERED)
    for oid, (source, target) in enumerate(permutations(types, 2), _FIRST_CAST):
        pause_if_due()
        cast = find_cast(source, target, CastLevel.EXPLICIT)
        if cast is not None and (source in TEXTS) == (target in TEXTS):
            yield oid, source.oid, target.oid, cast.level.name[0].lower(), "b" if is_same_value(cast) else "f"


def _databases(objects: CatalogObjects) -> Iterator[Row]:
    for database in objects.catalog.databases.values():
        yield (
            FIRST_DATABASE_OID + database.id,
            database.name,
            database.owner,
            _UTF8,
            {"libc": "c", "icu": "i", "builtin": "b"}[database.locale.provider],
            database.is_template,
            database.allows_connections,
            database.connection_limit,
            DEFAULT_TABLESPACE,
            database.locale.collate,
            database.locale.ctype,
            database.locale.builtin or database.locale.icu,
            access_list(database, objects),
        )


def _schemas(objects: CatalogObjects) -> Iterator[Row]:
    for name, oid in objects.schemas.items():
        schema = objects.catalog.schemas.get(name)
        yield (oid, name, OWNER, None) if schema is None else (oid, name, schema.owner, access_list(schema, objects))


FIXED_TABLES: Final[Mapping[str, Filling]] = {
    "pg_catalog.pg_namespace": Filling("oid nspname nspowner nspacl", _schemas),
    "pg_catalog.pg_type": Filling(
        "oid typname typlen typbyval typcategory typispreferred typelem typarray typinput typoutput typreceive typsend "
        "typalign typstorage typcollation typnamespace typowner typtype typisdefined typdelim typtypmod "
        "typbasetype typnotnull typdefaultbin typdefault typrelid",
        _types,
        {"oid": no_row_types, "typname": no_row_types},
    ),
    "pg_catalog.pg_range": Filling("rngtypid rngsubtype rngmultitypid rngcollation rngsubopc", _ranges),
    "pg_catalog.pg_enum": Filling("oid enumtypid enumsortorder enumlabel", label_rows),
    "pg_catalog.pg_proc": Filling(
        "oid proname prokind proisstrict proretset provolatile pronargs prorettype proargtypes prosrc pronamespace "
        "proowner prolang procost proparallel",
        lambda objects: ((*row, _CATALOG, OWNER, 12, 1.0, "s") for row in _functions(objects)),
    ),
    "pg_catalog.pg_aggregate": Filling("aggfnoid aggkind", _aggregates),
    "pg_catalog.pg_operator": Filling(
        "oid oprname oprnamespace oprowner oprkind oprleft oprright oprresult", _operators
    ),
    "pg_catalog.pg_cast": Filling("oid castsource casttarget castcontext castmethod", _casts),
    "pg_catalog.pg_am": Filling("oid amname amhandler amtype", _access_methods),
    "pg_catalog.pg_opclass": Filling(
        "oid opcname opcfamily opcintype opcdefault opcmethod opcnamespace opcowner",
        _operator_classes,
    ),
    "pg_catalog.pg_opfamily": Filling(
        "oid opfname opfmethod opfnamespace opfowner",
        _operator_families,
    ),
    "pg_catalog.pg_collation": Filling(
        "oid collname collnamespace collowner collprovider collisdeterministic collencoding collcollate collctype",
        always(
            (DEFAULT_COLLATION, "default", _CATALOG, OWNER, "d", True, -1, None, None),
            *((oid, name, _CATALOG, OWNER, "c", True, -1, "C", "C") for name, oid in COLLATIONS.items()),
        ),
    ),
    "pg_catalog.pg_database": Filling(
        "oid datname datdba encoding datlocprovider datistemplate datallowconn datconnlimit dattablespace datcollate "
        "datctype datlocale datacl",
        _databases,
    ),
    "pg_catalog.pg_tablespace": Filling(
        "oid spcname spcowner", always((DEFAULT_TABLESPACE, "pg_default", OWNER), (1664, "pg_global", OWNER))
    ),
    "pg_catalog.pg_language": Filling(
        "oid lanname lanowner lanispl lanpltrusted",
        always(
            (12, "internal", OWNER, False, False),
            (13, "c", OWNER, False, False),
            (14, "sql", OWNER, False, True),
            (13_560, "plpgsql", OWNER, True, True),
        ),
    ),
}
