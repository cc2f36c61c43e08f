"""The tables of `pg_catalog` for tables, views, indexes, constraints and sequences."""

from __future__ import annotations

from collections import abc
from collections.abc import Iterator, Mapping
from functools import cache, partial
from typing import Final

from mynode.base.pausing import pause_if_due
from mynode.relation.names import is_temporary
from mynode.relation.publications import identity_key
from mynode.relation.schema import (
    Check,
    Column,
    ForeignKey,
    Identity,
    Index,
    NotNull,
    PrimaryKey,
    ReferentialAction,
    RowConstraint,
    Sequence,
    Table,
    View,
    ViewColumn,
)
from mynode.sql.analysis.binding.bound_trees import own_columns
from mynode.sql.builtins.sequences import SEQUENCE_STATE
from mynode.sql.catalog.index_methods import METHODS
from mynode.sql.catalog.objects import CLASS_OID, OWNER, TYPE_OID, CatalogObjects, Relation, key_columns
from mynode.sql.catalog.owners import has_default
from mynode.sql.catalog.privileges import access_of
from mynode.sql.catalog.row_types import row_types
from mynode.sql.catalog.system_tables import SystemTable, system_tables
from mynode.sql.catalog.types import facts_of
from mynode.sql.system.access_tables import access_list, column_access_lists
from mynode.sql.system.filling import Filling, by_name, by_oid
from mynode.sql.system.fixed_tables import HEAP, operator_class
from mynode.sql.system.user_types import domain_checks
from mynode.values.arrays import Vector
from mynode.values.types import ObjectId, Row
lazy from mynode.sql.analysis.binding.index_expressions import column_names, column_types
lazy from mynode.sql.system.deparse import view_definition
lazy from mynode.sql.system.deparse.definitions import (
    default_of,
    index_definition,
    index_expressions,
    is_unique,
    method_of,
    pattern_classes,
)

NAMESPACE_OID: Final = 2_615
CONSTRAINT_OID: Final = 2_606
_ACTIONS: Final = {
    ReferentialAction.NO_ACTION: "a",
    ReferentialAction.RESTRICT: "r",
    ReferentialAction.CASCADE: "c",
    ReferentialAction.SET_NULL: "n",
    ReferentialAction.SET_DEFAULT: "d",
}
_IDENTITIES: Final = {None: "", Identity.ALWAYS: "a", Identity.BY_DEFAULT: "d", Identity.SERIAL: ""}


# --- relations and their columns -------------------------------------------------------------------------------------


def _classes(objects: CatalogObjects) -> Iterator[Row]:
    types = row_types(objects)
    for relation in objects.relations.values():
        pause_if_due()
        of, kind = relation.of, relation.kind
        table = of if isinstance(of, Table) and kind in "rm" else None
        yield (
            relation.oid,
            relation.name,
            objects.schemas[relation.schema],
            OWNER if isinstance(of, SystemTable) else of.owner,
            HEAP * (kind in "rm") if relation.index is None else METHODS[method_of(relation.index)],
            relation.oid,
            -1.0,
            table is not None and bool(table.primary_key or table.indexes),
            _persistence(relation, objects),
            kind,
            _count(relation),
            len(table.checks) if table else 0,
            kind in "vm",
            _has_triggers(of) and kind != "i",
            table is None or table.is_populated,
            table.replica_identity if table else "n",
            *((table.has_row_security, table.forces_row_security) if table else (False, False)),
            None if isinstance(of, SystemTable) or kind == "i" else access_list(of, objects),
            (own.options or None) if isinstance(own := relation.index or of, (Table, View, Index)) else None,
            types[relation.oid].oid if relation.oid in types else relation.type,
        )


def _persistence(relation: Relation, objects: CatalogObjects) -> str:
    """An index and a sequence of an unlogged table are unlogged too."""
    of = relation.of
    whole = objects.catalog.tables.get(of.belongs_to[0]) if isinstance(of, Sequence) and of.belongs_to else None
    is_unlogged = any(each.is_unlogged for each in (of, whole) if isinstance(each, (Table, Sequence)))
    return "t" if is_temporary(relation.schema) else "u" if is_unlogged else "p"


def _has_triggers(of: object) -> bool:
    """PostgreSQL has triggers for foreign keys, too. Clients look for either only if this is true."""
    has_references = isinstance(of, Table) and bool(of.foreign_keys or of.referenced_by)
    return has_references or (isinstance(of, (Table, View)) and bool(of.triggers))


def _columns(relation: Relation) -> abc.Sequence[Column]:
    """The columns of any kind of relation, described like those of a table."""
    of, index = relation.of, relation.index
    if isinstance(of, Sequence):
        return [Column(name, type_, True, 0) for name, type_ in SEQUENCE_STATE.columns]
    if isinstance(of, SystemTable):
        return _system_columns(of.full_name)
    if isinstance(of, View):
        return of.as_table.columns
    if isinstance(index, Index):
        types = [*column_types(of, index), *(of.columns[ordinal].type for ordinal in index.included)]
        return [Column(name, type_, False, 0) for name, type_ in zip(column_names(of, index), types, strict=True)]
    if index is not None:
        return [Column(of.columns[at].name, of.columns[at].type, False, 0) for at in (*index.columns, *index.included)]
    return of.columns


def _numbered[C](relation: Relation, columns: abc.Sequence[C]) -> Iterator[tuple[int, C]]:
    """Its columns with their numbers. Those of dropped columns are left out."""
    return zip((slot + 1 for slot in relation.slots or range(len(columns))), columns, strict=True)


def _count(relation: Relation) -> int:
    """How many columns it has, with the dropped ones."""
    return relation.dropped + len(_columns(relation))


def _dropped_attribute(relation: Relation, number: int) -> Row:
    """pg_dump expects a row for each number."""
    name = f"........pg.dropped.{number}........"
    return relation.oid, name, 0, 4, number, 0, -1, True, "i", "p", False, False, "", "", True, 0, None, True


@cache
def _system_columns(name: str) -> list[Column]:
    return [Column(column.name, column.type, column.not_null, 0) for column in system_tables()[name].columns]


def _attributes(objects: CatalogObjects) -> Iterator[Row]:
    for relation in objects.relations.values():
        pause_if_due()
        of = relation.of
        lists = column_access_lists(of, objects) if isinstance(of, (Table, View)) and relation.index is None else {}
        if relation.dropped:
            gone = (slot for slot in range(_count(relation)) if slot not in relation.slots)
            yield from (_dropped_attribute(relation, slot + 1) for slot in gone)
        for number, column in _numbered(relation, _columns(relation)):
            type_, known = column.type, facts_of(column.type)
            oid, modifier = (type_.oid, type_.modifier) if column.domain is None else (column.domain.used_oid, -1)
            yield (
                relation.oid,
                column.name,
                oid,
                type_.length,
                number,
                int(type_.element is not None),
                modifier,
                known.by_value,
                known.alignment,
                known.storage,
                column.refuses_null,
                has_default(column),
                _IDENTITIES[column.identity],
                "" if column.generated is None else "v" if column.is_virtual else "s",
                True,
                known.collation,
                lists.get(column.slot),
                False,
            )


def _defaults(objects: CatalogObjects) -> Iterator[Row]:
    for oid, table, ordinal in objects.defaults():
        yield oid, objects.oid_of(table.key), table.number_of(ordinal), default_of(table.columns[ordinal])


def _views(objects: CatalogObjects) -> Iterator[Row]:
    for _, view in sorted(objects.catalog.views.items()):
        yield view.schema, view.name, objects.role_name(view.owner)


def _tables(objects: CatalogObjects) -> Iterator[Row]:
    for table in objects.listed(Table):
        if table.query is None:
            has_triggers = bool(table.foreign_keys or table.referenced_by)
            has_indexes, owner = bool(table.indexes or table.primary_key), objects.role_name(table.owner)
            yield table.schema, table.name, owner, has_indexes, False, has_triggers, table.has_row_security


def _materialized_views(objects: CatalogObjects) -> Iterator[Row]:
    for _, table in sorted(objects.catalog.tables.items()):
        if (view := table.as_view) is not None:
            owner, definition = (
                objects.role_name(table.owner),
                view_definition.view_definition(view, objects.catalog),
            )
            yield table.schema, table.name, owner, bool(table.indexes), table.is_populated, definition


# --- indexes and constraints -----------------------------------------------------------------------------------------


def _of_indexes(objects: CatalogObjects) -> Iterator[tuple[Relation, Table, Index | PrimaryKey]]:
    for relation in objects.relations.values():
        pause_if_due()
        if relation.index is not None and isinstance(relation.of, Table):
            yield relation, relation.of, relation.index


def _indexes(objects: CatalogObjects) -> Iterator[Row]:
    for relation, table, index in _of_indexes(objects):
        columns = key_columns(index)
        is_key = isinstance(index, PrimaryKey) or index.is_primary
        included = index.included
        if isinstance(index, PrimaryKey):
            types, is_ready = [table.columns[ordinal].type for ordinal in index.columns], True
        else:
            types, is_ready = column_types(table, index), index.is_ready
        yield (
            relation.oid,
            objects.oid_of(table.key),
            len(columns) + len(included),
            len(columns),
            is_unique(index),
            isinstance(index, Index) and index.is_exclusion,
            is_key,
            isinstance(index, PrimaryKey) or not index.deferrable,
            is_ready,
            True,
            True,
            Vector(map(table.number_of, (*(column.ordinal for column in columns), *included))),
            Vector(facts_of(type_).collation for type_ in types),
            Vector(map(partial(operator_class, method_of(index)), types, pattern_classes(table, index))),
            Vector(column.descending + 2 * column.nulls_first for column in columns),
            index_expressions(index),
            index.condition if isinstance(index, Index) else None,
            isinstance(index, Index) and index.nulls_are_equal,
            table.replica_identity == "i" and identity_key(table) is index,
        )


def _index_texts(objects: CatalogObjects) -> Iterator[Row]:
    for relation, table, index in sorted(_of_indexes(objects), key=lambda found: (found[1].key, found[2].name)):
        yield table.schema, table.name, index.name, index_definition(relation)


def _constraints(objects: CatalogObjects) -> Iterator[Row]:
    for constraint in objects.constraints.values():
        pause_if_due()
        table, of = constraint.table, constraint.of
        is_valid = isinstance(of, (PrimaryKey, Index)) or not of.not_valid
        yield (
            constraint.oid,
            of.name,
            objects.schemas[table.schema],
            constraint.kind,
            is_valid,
            objects.oid_of(table.key),
            constraint.index,
            *_referenced(of, objects),
            True,
            not isinstance(of, (Check, NotNull)) or of.no_inherit,
            tuple(map(table.number_of, constrained(of, table))),
            of.condition if isinstance(of, Check) else None,
            *((of.deferrable, of.deferred) if isinstance(of, (ForeignKey, Index)) else (False, False)),
            0,
            not isinstance(of, (Check, ForeignKey)) or of.is_enforced,
            isinstance(of, (ForeignKey, Index)) and of.has_period,
        )
    for oid, (schema, domain, check) in domain_checks(objects).items():
        yield (
            oid, check.name, objects.schemas[schema.name], "c" if check.condition else "n", not check.not_valid, 0, 0,
            *_referenced(check, objects),
            True, False, None, check.condition or None, False, False, domain.oid, True, False,
        )  # fmt: skip


def constrained(of: PrimaryKey | Index | RowConstraint, table: Table) -> tuple[int, ...]:
    """The ordinals of the constraint's columns."""
    if isinstance(of, Check):
        return own_columns(of.condition, table)
    if isinstance(of, NotNull):
        return tuple(ordinal for ordinal, each in table.not_nulls().items() if each == of)
    return tuple(column.ordinal for column in of.columns) if isinstance(of, Index) else of.columns


def _referenced(of: PrimaryKey | Index | RowConstraint, objects: CatalogObjects) -> Row:
    """For a foreign key, the referenced table, the actions, MATCH, and the numbers of the referenced columns."""
    if not isinstance(of, ForeignKey):
        return 0, " ", " ", " ", None
    parent = objects.catalog.tables[of.table]
    numbers = tuple(parent.number_of(parent.ordinal_of(name) or 0) for name in of.referenced)
    match_type = "f" if of.match_full else "s"
    return objects.oid_of(of.table), _ACTIONS[of.on_update], _ACTIONS[of.on_delete], match_type, numbers


# --- comments --------------------------------------------------------------------------------------------------------


def comments_on(relation: Relation) -> dict[int, str]:
    """The comments on the relation's columns by their numbers, and its own at 0."""
    of, index = relation.of, relation.index
    if isinstance(of, SystemTable):
        return {}
    if index is not None:
        return {} if index.comment is None else {0: index.comment}
    own = {} if of.comment is None else {0: of.comment}
    columns: abc.Sequence[Column | ViewColumn] = () if isinstance(of, Sequence) else of.columns
    return own | {number: column.comment for number, column in _numbered(relation, columns) if column.comment}


def _comments(objects: CatalogObjects) -> Iterator[Row]:
    for relation in objects.relations.values():
        pause_if_due()
        yield from ((relation.oid, CLASS_OID, number, text) for number, text in comments_on(relation).items())
    for oid, (_, _, check) in domain_checks(objects).items():
        if check.comment is not None:
            yield oid, CONSTRAINT_OID, 0, check.comment
    for name, schema in objects.catalog.schemas.items():
        yield from ((type_.oid, TYPE_OID, 0, type_.comment) for type_ in schema.types if type_.comment is not None)
        if schema.comment is not None:
            yield objects.schemas[name], NAMESPACE_OID, 0, schema.comment
    for constraint in objects.constraints.values():
        part = constraint.of
        comment = part.constraint_comment if isinstance(part, (Index, PrimaryKey)) else part.comment
        if comment is not None:
            yield constraint.oid, CONSTRAINT_OID, 0, comment


# --- sequences -------------------------------------------------------------------------------------------------------


def _sequences(objects: CatalogObjects) -> Iterator[Row]:
    for sequence in objects.catalog.sequences.values():
        numbers = sequence.start, sequence.increment, sequence.maximum, sequence.minimum, sequence.cache
        yield objects.oid_of(sequence.key), sequence.type.oid, *numbers, sequence.cycles


def _sequence_texts(objects: CatalogObjects) -> Iterator[Row]:
    for _, sequence in sorted(objects.catalog.sequences.items()):
        numbers = (
            sequence.start,
            sequence.minimum,
            sequence.maximum,
            sequence.increment,
            sequence.cycles,
            sequence.cache,
        )
        owner = objects.role_name(access_of(sequence, objects.catalog).owner)
        yield sequence.schema, sequence.name, owner, ObjectId(sequence.type.oid, str(sequence.type)), *numbers


RELATION_TABLES: Final[Mapping[str, Filling]] = {
    "pg_catalog.pg_class": Filling(
        "oid relname relnamespace relowner relam relfilenode reltuples relhasindex relpersistence relkind relnatts "
        "relchecks relhasrules relhastriggers relispopulated relreplident relrowsecurity relforcerowsecurity "
        "relacl reloptions reltype",
        _classes,
        {"oid": by_oid, "relname": by_name},
    ),
    "pg_catalog.pg_attribute": Filling(
        "attrelid attname atttypid attlen attnum attndims atttypmod attbyval attalign attstorage "
        "attnotnull atthasdef attidentity attgenerated attislocal attcollation attacl attisdropped",
        _attributes,
        {"attrelid": by_oid},
    ),
    "pg_catalog.pg_attrdef": Filling("oid adrelid adnum adbin", _defaults, {"oid": by_oid, "adrelid": by_oid}),
    "pg_catalog.pg_index": Filling(
        "indexrelid indrelid indnatts indnkeyatts indisunique indisexclusion indisprimary indimmediate indisvalid "
        "indisready indislive indkey indcollation indclass indoption indexprs indpred indnullsnotdistinct "
        "indisreplident",
        _indexes,
        {"indexrelid": by_oid, "indrelid": by_oid},
    ),
    "pg_catalog.pg_constraint": Filling(
        "oid conname connamespace contype convalidated conrelid conindid confrelid confupdtype confdeltype "
        "confmatchtype confkey conislocal connoinherit conkey conbin condeferrable condeferred contypid "
        "conenforced conperiod",
        _constraints,
        {"oid": by_oid, "conrelid": by_oid},
    ),
    "pg_catalog.pg_sequence": Filling(
        "seqrelid seqtypid seqstart seqincrement seqmax seqmin seqcache seqcycle", _sequences
    ),
    "pg_catalog.pg_description": Filling("objoid classoid objsubid description", _comments, {"objoid": by_oid}),
    "pg_catalog.pg_tables": Filling(
        "schemaname tablename tableowner hasindexes hasrules hastriggers rowsecurity", _tables, {"tablename": by_name}
    ),
    "pg_catalog.pg_views": Filling(
        "schemaname viewname viewowner",
        _views,
        on_demand={"definition": lambda objects, row: view_definition.kept_definition(objects, *row[:2])},
    ),
    "pg_catalog.pg_matviews": Filling(
        "schemaname matviewname matviewowner hasindexes ispopulated definition", _materialized_views
    ),
    "pg_catalog.pg_indexes": Filling("schemaname tablename indexname indexdef", _index_texts, {"tablename": by_name}),
    "pg_catalog.pg_sequences": Filling(
        "schemaname sequencename sequenceowner data_type start_value min_value max_value increment_by cycle cache_size",
        _sequence_texts,
    ),
}
