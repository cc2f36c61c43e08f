"""The objects of a catalog by their oids, the numbers by which the tables of `pg_catalog` refer to each other.

An oid is the same on every node, and stays the same as long as the object has its name:

| oid                     | object |
|-------------------------|--------|
| below 16,384            | built-in objects, with PostgreSQL's oids |
| from 16,384             | tables, indexes, sequences and schemas: their ids, which are never used again |
| from 2 ** 30 to 2 ** 31 | views, row types, primary keys, constraints and defaults, which have no id: a checksum |

If two checksums collide, the object that sorts first keeps the number, and the other takes the next.
"""

from __future__ import annotations

from collections import abc
from collections.abc import Callable, Hashable, Iterator
from typing import Any, Final, TypeVar
from zlib import crc32

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due
from mynode.relation.catalog import FIRST_OID, Catalog
from mynode.relation.names import RelationKey, name_of, real_schema, relation_key, schema_of, search_path
from mynode.relation.schema import (
    Check,
    Column,
    ForeignKey,
    Identity,
    Index,
    KeyColumn,
    PrimaryKey,
    Sequence,
    Table,
    UserType,
    View,
)
from mynode.sql.catalog.system_tables import INFORMATION_SCHEMA, PG_CATALOG, SystemTable, system_tables

FIRST_ID: Final = FIRST_OID
_FIRST_CHECKSUM: Final = 2**30

_PUBLIC_OID: Final = 2_200
FIRST_DATABASE_OID: Final = 5
SYSTEM_SCHEMAS: Final = {PG_CATALOG: 11, INFORMATION_SCHEMA: 13_207}
"""The oids of the schemas that every database has, apart from `public`."""

T = TypeVar("T")


class Relation(Frozen):
    """An object with a row in `pg_class`.

    Attributes:
        kind: `r` for a table, `v` for a view, `m` for a materialized view, `i` for an index, `S` for a sequence, `c`
            for a composite type.
        of: the table, view, sequence or system table. For an index, its table.
        index: the index, if it is one.
        type: the oid of the composite type that it describes, or 0.
    """

    oid: int
    kind: str
    schema: str
    name: str
    of: Table | View | Sequence | SystemTable
    index: Index | PrimaryKey | None = None
    type: int = 0


class Constraint(Frozen):
    """An object with a row in `pg_constraint`.

    Attributes:
        kind: `p` for a primary key, `u` for UNIQUE, `x` for EXCLUDE, `f` for a foreign key, `c` for CHECK.
        index: the oid of its index; for a foreign key, the unique index on the referenced columns; 0 for none.
    """

    oid: int
    kind: str
    table: Table
    index: int
    of: PrimaryKey | Index | ForeignKey | Check


class CatalogObjects:
    """The objects of one catalog, and what has been computed from them.

    Attributes:
        schemas: their oids, by name.
        relations: by their oids.
        constraints: by their oids.
        defaults: for each column with a default, its table and ordinal, by the default's oid.
    """

    __slots__ = ("_by_name", "_checksums", "_kept", "catalog", "constraints", "defaults", "relations", "schemas")

    def __init__(self, catalog: Catalog) -> None:
        self.catalog = catalog
        self.schemas = SYSTEM_SCHEMAS | {
            name: FIRST_ID + schema.id if schema.id else _PUBLIC_OID for name, schema in sorted(catalog.schemas.items())
        }
        self._checksums = checksum_oids(_without_ids(catalog))
        self._kept: dict[Hashable, Any] = {}
        found = [*_system_relations(), *self._found_relations()]
        self.relations = {relation.oid: relation for relation in found}
        self._by_name = {(relation.schema, relation.name): relation for relation in reversed(found)}
        self.constraints = {constraint.oid: constraint for constraint in self._found_constraints()}
        self.defaults = {
            self._checksums["default", table.key, column.name]: (table, ordinal)
            for table in _with_defaults(catalog)
            for ordinal, column in enumerate(table.columns)
            if has_default(column)
        }

    def kept(self, key: Hashable, make: Callable[[], T], valid_for: Hashable = None) -> T:
        """The result of `make`, which is called only once for each key, and again if `valid_for` changes."""
        known = self._kept.get(key)
        if known is None or known[0] != valid_for:
            known = self._kept[key] = valid_for, make()
        found: T = known[1]
        return found

    def role_name(self, oid: int) -> str:
        """The name of a role, or PostgreSQL's placeholder for an unknown oid."""
        names = self.kept("roles", lambda: {role.id: role.name for role in self.catalog.roles.values()})
        return names.get(oid, f"unknown (OID={oid})")

    def relation(self, schema: str | None, name: str) -> Relation | None:
        """The relation with this name. Without a schema, it is looked up on the session's search path."""
        schemas = (PG_CATALOG, *search_path()) if schema is None else (real_schema(schema),)
        return next((found for searched in schemas if (found := self._by_name.get((searched, name)))), None)

    def is_visible(self, relation: Relation) -> bool:
        """Whether the relation's unqualified name resolves to this relation."""
        return self.relation(None, relation.name) is relation

    def oid_of(self, key: RelationKey) -> int:
        """The oid of an existing table, view or index."""
        return self._by_name[schema_of(key), name_of(key)].oid

    def rule_oid(self, view: View) -> int:
        """The oid of the rule that holds a view's query in PostgreSQL."""
        return self._checksums["rule", view.key]

    def _found_relations(self) -> Iterator[Relation]:
        for table in self.catalog.tables.values():
            pause_if_due()
            schema = table.schema
            yield Relation(FIRST_ID + table.id, "r" if table.query is None else "m", schema, table.name, table)
            if table.primary_key is not None:
                name = table.primary_key.name
                oid = self._checksums["key", relation_key(schema, name)]
                yield Relation(oid, "i", schema, name, table, table.primary_key)
            for index in table.indexes:
                yield Relation(FIRST_ID + index.id, "i", schema, index.name, table, index)
        for view in self.catalog.views.values():
            yield Relation(self._checksums["view", view.key], "v", view.schema, view.name, view)
        for home, type_ in _composites(self.catalog):  # Its relation is described like a view.
            attributes = View(type_.name, type_.attributes, "", (), schema=home, owner=type_.owner)
            yield Relation(self._checksums["type", str(type_.oid)], "c", home, type_.name, attributes, type=type_.oid)
        for sequence in self.catalog.sequences.values():
            yield Relation(FIRST_ID + sequence.id, "S", sequence.schema, sequence.name, sequence)

    def _found_constraints(self) -> Iterator[Constraint]:
        for table in self.catalog.tables.values():
            pause_if_due()
            if table.primary_key is not None:
                key = table.primary_key
                yield Constraint(
                    self.constraint_oid(table, key.name),
                    "p",
                    table,
                    self.oid_of(relation_key(table.schema, key.name)),
                    key,
                )
            for index in table.indexes:
                if index.is_constraint:
                    oid = self.constraint_oid(table, index.name)
                    yield Constraint(
                        oid,
                        "p" if index.is_primary else "x" if index.operators else "u",
                        table,
                        FIRST_ID + index.id,
                        index,
                    )
            for foreign in table.foreign_keys:
                unique = self._unique_index(foreign)
                yield Constraint(self.constraint_oid(table, foreign.name), "f", table, unique, foreign)
            for check in table.checks:
                yield Constraint(self.constraint_oid(table, check.name), "c", table, 0, check)

    def constraint_oid(self, table: Table, name: str) -> int:
        """The oid of a table's constraint."""
        return self._checksums["constraint", table.key, name]

    def _unique_index(self, foreign: ForeignKey) -> int:
        """The oid of the index that makes the referenced columns unique."""
        table = self.catalog.tables[foreign.table]
        wanted = {table.ordinal_of(name) for name in foreign.referenced}
        if table.primary_key is not None and set(table.primary_key.columns) == wanted:
            return self.oid_of(relation_key(table.schema, table.primary_key.name))
        for index in table.indexes:
            if index.is_unique and {column.ordinal for column in index.columns} == wanted:
                return FIRST_ID + index.id
        return 0


def objects_of(catalog: Catalog) -> CatalogObjects:
    """The objects of this catalog. They are computed only once."""
    found: CatalogObjects | None = catalog.derived.get(CatalogObjects)
    if found is None:
        found = catalog.derived[CatalogObjects] = CatalogObjects(catalog)
    return found


def has_default(column: Column) -> bool:
    """Whether `pg_attrdef` has the column. It has `serial` and generated columns, but not identity columns."""
    return column.default is not None or column.generated is not None or column.identity is Identity.SERIAL


def key_columns(index: Index | PrimaryKey) -> abc.Sequence[KeyColumn]:
    """The columns of an index or of a primary key."""
    return index.columns if isinstance(index, Index) else [KeyColumn(ordinal) for ordinal in index.columns]


def _system_relations() -> Iterator[Relation]:
    for table in system_tables().values():
        yield Relation(table.oid, table.kind, table.schema, table.name, table)


def _composites(catalog: Catalog) -> Iterator[tuple[str, UserType]]:
    return ((name, type_) for name, schema in catalog.schemas.items() for type_ in schema.types if type_.attributes)


def _without_ids(catalog: Catalog) -> Iterator[tuple[str, ...]]:
    """For each object without an id, the texts for its checksum."""
    for view in catalog.all_views():
        yield "view", view.key
        yield "rule", view.key
    yield from (("type", str(type_.oid)) for _, type_ in _composites(catalog))
    for table in catalog.tables.values():
        pause_if_due()
        if table.primary_key is not None:
            yield "key", relation_key(table.schema, table.primary_key.name)
        for name in table.constraint_names():
            yield "constraint", table.key, name
    for table in _with_defaults(catalog):
        yield from (("default", table.key, column.name) for column in table.columns if has_default(column))


def _with_defaults(catalog: Catalog) -> Iterator[Table]:
    """The tables, and the views whose columns have defaults."""
    yield from catalog.tables.values()
    yield from (view.as_table for view in catalog.views.values() if any(each.default for each in view.columns))


def checksum_oids(keys: Iterator[tuple[str, ...]]) -> dict[tuple[str, ...], int]:
    """A different number for each key."""
    found: dict[tuple[str, ...], int] = {}
    taken: set[int] = set()
    for key in sorted(keys):
        pause_if_due()
        number = _FIRST_CHECKSUM + crc32("\0".join(key).encode()) % _FIRST_CHECKSUM
        while number in taken:
            number += 1
        taken.add(number)
        found[key] = number
    return found
