"""`pg_depend` and `pg_rewrite`. From them, pg_dump learns in which order it must create objects.

As in PostgreSQL, it is not a view that depends on tables, but its rule `_RETURN`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from mynode.base.pausing import pause_if_due
from mynode.relation.catalog import FIRST_OID
from mynode.relation.schema import Check, ForeignKey, Identity, Index, Table, View
from mynode.sql.binding.dependencies import Kind, names_in
from mynode.sql.binding.late import extensions
from mynode.sql.catalog.bound_views import bound_view
from mynode.sql.catalog.definitions import columns_of, default_of
from mynode.sql.catalog.filling import Filling
from mynode.sql.catalog.objects import CatalogObjects
from mynode.sql.catalog.relation_tables import CLASS_OID, CONSTRAINT_OID, TYPE_OID, constrained
from mynode.sql.catalog.row_types import row_types
from mynode.sql.catalog.user_types import domain_checks, user_types
from mynode.values.types import Row

_DEFAULT_OID: Final = 2_604
_FUNCTION_OID: Final = 1_255
_RULE_OID: Final = 2_618
_NORMAL: Final = "n"
_AUTOMATIC: Final = "a"
"""The object is dropped with the other one, even without CASCADE."""
_INTERNAL: Final = "i"
"""The object is a part of the other one."""


def _rules(objects: CatalogObjects) -> Iterator[Row]:
    for view in objects.catalog.all_views():
        yield objects.rule_oid(view), "_RETURN", objects.oid_of(view.key), "1", "O", True, "<>", view.query


def _dependencies(objects: CatalogObjects) -> Iterator[Row]:
    for rows in (_of_types, _of_row_types, _of_columns, _of_constraints, _of_indexes):
        yield from rows(objects)
    for view in objects.catalog.all_views():
        yield _RULE_OID, objects.rule_oid(view), 0, CLASS_OID, objects.oid_of(view.key), 0, _INTERNAL
        yield from ((_RULE_OID, objects.rule_oid(view), 0, *needed) for needed in needed_by_query(view, objects))


def named_objects(text: str | None, objects: CatalogObjects) -> Iterator[Row]:
    """The objects that a stored text names: the catalog and the oid of each, 0 for no column, and the kind."""
    pause_if_due()
    if text and objects.catalog.additions:
        yield from ((*named, 0, _NORMAL) for named in extensions.search_objects_in(text, objects.catalog.additions))
    for name in names_in(text or ""):
        schema = objects.catalog.schemas.get(name.schema)
        types = [each for each in schema.types if each.name == name.name] if schema and name.kind is Kind.TYPE else []
        if name.kind is Kind.FUNCTION:
            yield from (
                (_FUNCTION_OID, FIRST_OID + each.id, 0, _NORMAL)
                for each in objects.catalog.overloads(name.schema, name.name)
            )
        elif types:
            yield TYPE_OID, types[0].oid, 0, _NORMAL
        elif schema is not None and (relation := objects.relation(name.schema, name.name)) is not None:
            yield CLASS_OID, relation.oid, 0, _NORMAL


def _of_types(objects: CatalogObjects) -> Iterator[Row]:
    for _, type_ in user_types(objects.catalog):
        for single in (each.domain or each.type.element or each.type for each in type_.attributes):
            if single.oid >= FIRST_OID:
                yield TYPE_OID, type_.oid, 0, TYPE_OID, single.oid, 0, _NORMAL
        if not type_.is_domain and type_.type.multirange is None and type_.type.subtype is not None:
            yield TYPE_OID, type_.oid, 0, TYPE_OID, type_.type.subtype.oid, 0, _INTERNAL
        if type_.is_domain:
            yield TYPE_OID, type_.oid, 0, TYPE_OID, (type_.base or type_.type.element or type_.type).oid, 0, _NORMAL
            yield from ((TYPE_OID, type_.oid, 0, *needed) for needed in named_objects(type_.default, objects))
    for oid, (_, domain, check) in domain_checks(objects).items():
        yield CONSTRAINT_OID, oid, 0, TYPE_OID, domain.oid, 0, _AUTOMATIC
        yield from ((CONSTRAINT_OID, oid, 0, *needed) for needed in named_objects(check.condition, objects))


def _of_row_types(objects: CatalogObjects) -> Iterator[Row]:
    for relation, type_ in row_types(objects).items():
        if relation >= FIRST_OID:
            yield TYPE_OID, type_.oid, 0, CLASS_OID, relation, 0, _INTERNAL
            yield TYPE_OID, type_.array_oid, 0, TYPE_OID, type_.oid, 0, _INTERNAL


def _of_columns(objects: CatalogObjects) -> Iterator[Row]:
    """A column depends on its type, a default on its column, and a sequence on the column that owns it."""
    for oid, table, ordinal in objects.defaults():
        column = table.columns[ordinal]
        yield (
            _DEFAULT_OID,
            oid,
            0,
            CLASS_OID,
            objects.oid_of(table.key),
            ordinal + 1,
            _INTERNAL if column.generated else _AUTOMATIC,
        )
        yield from ((_DEFAULT_OID, oid, 0, *needed) for needed in named_objects(default_of(column), objects))
    for table in objects.catalog.tables.values():
        oid = objects.oid_of(table.key)
        for number, column in enumerate(table.columns, 1):
            if column.domain is not None or column.type.oid >= FIRST_OID:
                yield CLASS_OID, oid, number, TYPE_OID, (column.domain or column.type).oid, 0, _NORMAL
    for sequence in objects.catalog.sequences.values():
        owner = objects.catalog.tables.get(sequence.belongs_to[0]) if sequence.belongs_to else None
        for number, column in enumerate(() if owner is None else owner.columns, 1):
            if owner is not None and sequence.belongs_to == (owner.key, column.slot):
                kind = _AUTOMATIC if column.identity in (None, Identity.SERIAL) else _INTERNAL
                yield CLASS_OID, objects.oid_of(sequence.key), 0, CLASS_OID, objects.oid_of(owner.key), number, kind


def _of_constraints(objects: CatalogObjects) -> Iterator[Row]:
    for oid, constraint in objects.constraints.items():
        table, of = objects.oid_of(constraint.table.key), constraint.of
        for ordinal in (
            columns_of(constraint.table, of)
            if isinstance(of, Index) and of.operators
            else constrained(of, constraint.table)
        ):
            yield CONSTRAINT_OID, oid, 0, CLASS_OID, table, ordinal + 1, _AUTOMATIC
        if isinstance(of, Check):
            yield from ((CONSTRAINT_OID, oid, 0, *needed) for needed in named_objects(of.condition, objects))
        elif isinstance(of, ForeignKey):
            parent = objects.catalog.tables[of.table]
            for number, column in enumerate(parent.columns, 1):
                if column.name in of.referenced:
                    yield CONSTRAINT_OID, oid, 0, CLASS_OID, objects.oid_of(of.table), number, _NORMAL
            yield CONSTRAINT_OID, oid, 0, CLASS_OID, constraint.index, 0, _NORMAL
        else:
            yield CLASS_OID, constraint.index, 0, CONSTRAINT_OID, oid, 0, _INTERNAL
            for text in of.expressions if isinstance(of, Index) else ():
                yield from ((CONSTRAINT_OID, oid, 0, *needed) for needed in named_objects(text, objects))


def _of_indexes(objects: CatalogObjects) -> Iterator[Row]:
    for oid, relation in objects.relations.items():
        table, index = relation.of, relation.index
        if isinstance(table, Table) and isinstance(index, Index) and not index.is_constraint:
            for ordinal in sorted(columns_of(table, index)):
                yield CLASS_OID, oid, 0, CLASS_OID, objects.oid_of(table.key), ordinal + 1, _AUTOMATIC
            for text in index.expressions:
                yield from ((CLASS_OID, oid, 0, *needed) for needed in named_objects(text, objects))


def needed_by_query(view: View, objects: CatalogObjects) -> Iterator[Row]:
    """Like `named_objects`, for a stored query with the tables and columns that it uses."""
    yield from named_objects(view.query, objects)
    catalog = objects.catalog
    bound = bound_view(view, catalog) if any(use.table in catalog.tables for use in view.uses) else None
    for key in sorted(filter(catalog.has_relation, {use.table for use in view.uses})):
        oid, table = objects.oid_of(key), catalog.tables.get(key)
        columns = enumerate(() if table is None else table.columns, 1)
        numbers = [number for number, column in columns if bound and (key, column.slot) in bound.columns]
        yield from ((CLASS_OID, oid, number, _NORMAL) for number in numbers or (0,))
        if table is not None and table.primary_key is not None and bound and oid in bound.notes.keys:
            yield CONSTRAINT_OID, objects.constraint_oid(table, table.primary_key.name), 0, _NORMAL


DEPENDENCY_TABLES: Final[Mapping[str, Filling]] = {
    "pg_catalog.pg_depend": Filling("classid objid objsubid refclassid refobjid refobjsubid deptype", _dependencies),
    "pg_catalog.pg_rewrite": Filling("oid rulename ev_class ev_type ev_enabled is_instead ev_qual ev_action", _rules),
}
