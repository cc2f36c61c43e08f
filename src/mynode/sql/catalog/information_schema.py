"""`information_schema`, as in the SQL standard."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from mynode.base.frozen import Frozen
from mynode.relation.catalog import Catalog
from mynode.relation.names import RelationKey, is_temporary, name_of, relation_key, schema_of
from mynode.relation.roles import SUPERUSER_ID
from mynode.relation.schema import ForeignKey, Identity, Table
from mynode.sql.catalog.definitions import columns_in, default_of, stored_text
from mynode.sql.catalog.filling import Filling
from mynode.sql.catalog.objects import SYSTEM_SCHEMAS, CatalogObjects, objects_of
from mynode.sql.catalog.system_tables import PG_CATALOG
from mynode.sql.catalog.types import facts_of
from mynode.sql.catalog.view_definition import view_definition
from mynode.values.types import DATE, FLOAT, INTEGERS, NUMERIC, REAL, TEXTS, Category, Row, SqlType, Value


def _of(catalog: Catalog, key: RelationKey) -> Row:
    """The standard's three names for an object: its catalog, its schema, and its own name."""
    return (catalog.database_name, schema_of(key), name_of(key))


def _yes(condition: bool) -> Value:
    return "YES" if condition else "NO"


def _tables(catalog: Catalog) -> list[Table]:
    return [catalog.tables[key] for key in sorted(catalog.tables)]


# --- tables and columns ----------------------------------------------------------------------------------------------


def _schemata(catalog: Catalog) -> Iterator[Row]:
    for name in sorted({*SYSTEM_SCHEMAS, *catalog.schemas}):
        owner = catalog.schemas[name].owner if name in catalog.schemas else SUPERUSER_ID
        yield (catalog.database_name, name, objects_of(catalog).role_name(owner))


def _table_rows(catalog: Catalog) -> Iterator[Row]:
    for name in sorted({*catalog.tables, *catalog.views}):
        kind = "LOCAL TEMPORARY" if is_temporary(schema_of(name)) else "BASE TABLE"
        yield (*_of(catalog, name), *(("VIEW", "NO") if name in catalog.views else (kind, "YES")))


def _view_use_rows(catalog: Catalog) -> Iterator[Row]:
    for name in sorted(catalog.views):
        for used in sorted({use.table for use in catalog.views[name].uses}):
            yield (*_of(catalog, name), *_of(catalog, used))


def _view_rows(catalog: Catalog) -> Iterator[Row]:
    for name in sorted(catalog.views):
        yield (*_of(catalog, name), view_definition(catalog.views[name], catalog), "NONE", "NO")


def _column_rows(catalog: Catalog) -> Iterator[Row]:
    for name in sorted({*catalog.tables, *catalog.views}):
        view = catalog.views.get(name)
        if view is not None:
            for ordinal, shown in enumerate(view.columns, 1):
                described = (shown.name, ordinal, None, "YES", *_type_columns(catalog, shown.type))
                yield (*_of(catalog, name), *described, "NO", None, "NEVER", None, "NO", str(ordinal), "NO", None)
            continue
        for ordinal, column in enumerate(catalog.tables[name].columns, 1):
            identity, value = _IDENTITY.get(column.identity), default_of(column)
            value = value and stored_text(value, catalog.tables[name])
            default, generation = (value, None) if column.generated is None else (None, value)
            yield (
                *(
                    *_of(catalog, name),
                    column.name,
                    ordinal,
                    default,
                    _yes(not column.not_null),
                ),
                *(
                    *_type_columns(catalog, column.type),
                    _yes(identity is not None),
                    identity,
                    "NEVER" if generation is None else "ALWAYS",
                    generation,
                    "YES" if generation is None else "NO",
                    str(ordinal),
                    "NO",
                    column.domain.name if column.domain else None,
                ),
            )


_IDENTITY: Final[Mapping[Identity | None, str]] = {Identity.ALWAYS: "ALWAYS", Identity.BY_DEFAULT: "BY DEFAULT"}
_PRECISIONS: Final[Mapping[SqlType, Row]] = {
    **{type_: (8 * type_.length, 2, 0) for type_ in INTEGERS},
    NUMERIC: (None, 10, None),
    REAL: (24, 2, None),
    FLOAT: (53, 2, None),
}
"""The precision, radix and scale of each numeric type."""
_MICROSECONDS: Final = 6


def _type_columns(catalog: Catalog, type_: SqlType) -> Row:
    """The type's name, the length of a text, the precision, radix and scale of a number, the digits of a time, and the
    type's short name.
    """
    kind, arguments = _type_parts(type_)
    length = arguments[0] if arguments and type_.base in TEXTS else None
    number = _PRECISIONS.get(type_.base, (None, None, None))
    if type_.base is NUMERIC and arguments:
        number = (arguments[0], 10, arguments[1])
    digits = None
    if type_.base.category in (Category.TIME, Category.INTERVAL):
        digits = 0 if type_.base is DATE else min((_MICROSECONDS, *arguments[-1:]))
    return (kind, length, *number, digits, catalog.database_name, PG_CATALOG, facts_of(type_).name)


def _type_parts(type_: SqlType) -> tuple[str, tuple[int, ...]]:
    """The type's name as in messages, or ARRAY, and the numbers in its parentheses."""
    if type_.category is Category.ENUM:
        return "USER-DEFINED", ()
    return ("ARRAY", ()) if type_.element is not None else (str(type_.base), type_.modifiers)


# --- constraints -----------------------------------------------------------------------------------------------------


class _Constraint(Frozen):
    """A constraint of a table.

    Attributes:
        columns: the ordinals of its columns, if it is a key.
        used: the table and the columns that it needs.
    """

    table: Table
    name: str
    kind: str
    columns: tuple[int, ...]
    used: tuple[RelationKey, tuple[str, ...]]
    foreign_key: ForeignKey | None = None
    condition: str | None = None

    @property
    def key(self) -> RelationKey:
        """The constraint's name, in the schema of its table."""
        return relation_key(self.table.schema, self.name)

    @property
    def key_names(self) -> tuple[str, ...]:
        return tuple(self.table.columns[ordinal].name for ordinal in self.columns)


def _sequence_rows(catalog: Catalog) -> Iterator[Row]:
    for key in sorted(catalog.sequences):
        sequence = catalog.sequences[key]
        numbers = (str(sequence.start), str(sequence.minimum), str(sequence.maximum), str(sequence.increment))
        yield (*_of(catalog, key), str(sequence.type), 8 * sequence.type.length, 2, 0, *numbers, _yes(sequence.cycles))


def _constraints(catalog: Catalog) -> Iterator[_Constraint]:
    for table in _tables(catalog):
        key = table.primary_key
        if key is not None:
            yield _key(table, key.name, "PRIMARY KEY", key.columns)
        for index in table.indexes:
            if index.is_constraint:
                yield _key(table, index.name, "UNIQUE", tuple(column.ordinal for column in index.columns))
        for foreign in table.foreign_keys:
            used = (foreign.table, foreign.referenced)
            yield _Constraint(table, foreign.name, "FOREIGN KEY", foreign.columns, used, foreign_key=foreign)
        for check in table.checks:
            used = (table.key, tuple(table.columns[ordinal].name for ordinal in columns_in(check.condition, table)))
            yield _Constraint(table, check.name, "CHECK", (), used, condition=check.condition)


def _key(table: Table, name: str, kind: str, columns: tuple[int, ...]) -> _Constraint:
    return _Constraint(
        table, name, kind, columns, (table.key, tuple(table.columns[ordinal].name for ordinal in columns))
    )


def _table_constraint_rows(catalog: Catalog) -> Iterator[Row]:
    for constraint in _constraints(catalog):
        of = constraint.table.index(constraint.name) if constraint.kind == "UNIQUE" else constraint.foreign_key
        modes = ("NO", "NO") if of is None else (_yes(of.deferrable), _yes(of.deferred))
        yield (*_of(catalog, constraint.key), *_of(catalog, constraint.table.key), constraint.kind, *modes, "YES")


def _key_column_rows(catalog: Catalog) -> Iterator[Row]:
    for constraint in _constraints(catalog):
        for ordinal, column in enumerate(constraint.key_names, 1):
            referenced = None
            if constraint.foreign_key is not None:
                key = _referenced_key(catalog, constraint.foreign_key)
                name = constraint.foreign_key.referenced[ordinal - 1]
                referenced = None if key is None else key.key_names.index(name) + 1
            yield (*_of(catalog, constraint.key), *_of(catalog, constraint.table.key), column, ordinal, referenced)


def _constraint_column_rows(catalog: Catalog) -> Iterator[Row]:
    for constraint in _constraints(catalog):
        table, columns = constraint.used
        for column in columns:
            yield (*_of(catalog, table), column, *_of(catalog, constraint.key))


def _referential_rows(catalog: Catalog) -> Iterator[Row]:
    for constraint in _constraints(catalog):
        foreign = constraint.foreign_key
        if foreign is None:
            continue
        key = _referenced_key(catalog, foreign)
        unique: Row = (None, None, None) if key is None else _of(catalog, key.key)
        match = "FULL" if foreign.match_full else "NONE"
        yield (*_of(catalog, constraint.key), *unique, match, foreign.on_update.value, foreign.on_delete.value)


def _referenced_key(catalog: Catalog, foreign: ForeignKey) -> _Constraint | None:
    """The constraint that makes the referenced columns unique; None if this is only a unique index."""
    table = catalog.tables.get(foreign.table)
    if table is None:
        return None
    keys = _constraints(Catalog(0, {table.key: table}))
    wanted = set(foreign.referenced)
    return next((key for key in keys if key.kind in ("PRIMARY KEY", "UNIQUE") and set(key.key_names) == wanted), None)


def _check_rows(catalog: Catalog) -> Iterator[Row]:
    for constraint in _constraints(catalog):
        if constraint.condition is not None:
            yield (*_of(catalog, constraint.key), f"({stored_text(constraint.condition, constraint.table)})")


# --- the list of tables ----------------------------------------------------------------------------------------------

_TABLE: Final = "table_catalog table_schema table_name"
_CONSTRAINT: Final = "constraint_catalog constraint_schema constraint_name"
_FILLED: Final = {
    "schemata": ("catalog_name schema_name schema_owner", _schemata),
    "tables": (f"{_TABLE} table_type is_insertable_into", _table_rows),
    "views": (f"{_TABLE} view_definition check_option is_updatable", _view_rows),
    "view_table_usage": (f"view_catalog view_schema view_name {_TABLE}", _view_use_rows),
    "columns": (
        f"{_TABLE} column_name ordinal_position column_default is_nullable data_type character_maximum_length "
        "numeric_precision numeric_precision_radix numeric_scale datetime_precision udt_catalog udt_schema udt_name "
        "is_identity identity_generation is_generated generation_expression is_updatable dtd_identifier "
        "is_self_referencing domain_name",
        _column_rows,
    ),
    "sequences": (
        "sequence_catalog sequence_schema sequence_name data_type numeric_precision numeric_precision_radix "
        "numeric_scale start_value minimum_value maximum_value increment cycle_option",
        _sequence_rows,
    ),
    "table_constraints": (
        f"{_CONSTRAINT} {_TABLE} constraint_type is_deferrable initially_deferred enforced",
        _table_constraint_rows,
    ),
    "key_column_usage": (
        f"{_CONSTRAINT} {_TABLE} column_name ordinal_position position_in_unique_constraint",
        _key_column_rows,
    ),
    "constraint_column_usage": (f"{_TABLE} column_name {_CONSTRAINT}", _constraint_column_rows),
    "referential_constraints": (
        f"{_CONSTRAINT} unique_constraint_catalog unique_constraint_schema unique_constraint_name match_option "
        "update_rule delete_rule",
        _referential_rows,
    ),
    "check_constraints": (f"{_CONSTRAINT} check_clause", _check_rows),
}


def _of_catalog(rows: Callable[[Catalog], Iterator[Row]]) -> Callable[[CatalogObjects], Iterator[Row]]:
    return lambda objects: rows(objects.catalog)


INFORMATION_TABLES: Final[Mapping[str, Filling]] = {
    f"information_schema.{name}": Filling(columns, _of_catalog(rows)) for name, (columns, rows) in _FILLED.items()
}
