"""The catalog: all schemas, tables and views, and how transactions change them. For the records see `catalog_codec`.

DROP TABLE deletes the table's record only. Its rows become garbage (`mvcc.garbage`). No later table can find
them, because ids are never used again.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import compress, count, repeat
from operator import attrgetter, is_
from typing import Any, Final, Literal, Protocol, TypeAlias

import msgpack

from mynode.base.caches import cached
from mynode.base.frozen import replace
from mynode.base.sql_errors import DuplicateTableError, UndefinedObjectError
from mynode.mvcc.cluster_version import cluster_origin, has_newest_format, keep_version
from mynode.mvcc.garbage import note_garbage
from mynode.mvcc.keyspace import CATALOG, FIRST_DATABASE, DatabaseId
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.acl import Acl, Grants
from mynode.relation.catalog_codec import (
    decode_database,
    decode_relation,
    decode_schema,
    encode_database,
    encode_schema,
    encode_sequence,
    encode_table,
    encode_view,
)
from mynode.relation.catalog_memory import CatalogMemory, unlike
from mynode.relation.counter_records import count_record, counter_key
from mynode.relation.database_names import BUILT_IN, FIRST_NAME, database_ids, is_alias
from mynode.relation.defaults import Defaults, decode_defaults
from mynode.relation.definitions import Record, is_older
from mynode.relation.extensions import (
    NEW_STEMMERS,
    NO_ADDITIONS,
    OLDER_STEMMERS,
    Additions,
    decode_additions,
    encode_additions,
)
from mynode.relation.keys import (
    ACCESS_CHANGED,
    CATALOG_END,
    DATABASES,
    DATABASES_END,
    DEFAULTS,
    DEFAULTS_END,
    NEXT_ID,
    ROLES,
    ROLES_END,
    additions_key,
    changed_key,
    index_prefix,
    index_prefix_of_table,
    publications_key,
    record_kind,
    routine_record_key,
    routines_range,
    row_prefix,
    schema_record_key,
    schemas_range,
    table_record_key,
    tables_range,
    temporary_changed_key,
)
from mynode.relation.names import (
    INTERNAL,
    PUBLIC,
    RelationKey,
    SearchPath,
    is_temporary,
    name_of,
    qualified,
    relation_key,
    schema_of,
)
from mynode.relation.publications import Publication, decode_publications, encode_publications
from mynode.relation.roles import (
    ALWAYS,
    OF_KINDS,
    DefaultGrants,
    Role,
    Roles,
    decode_role,
    encode_role,
    identity,
    old_defaults,
)
from mynode.relation.routines import Routine, decode_routine, encode_routine
from mynode.relation.schema import FIRST_OID as FIRST_OID
from mynode.relation.schema import FIRST_SCHEMA, NO_ID, Database, Index, Schema, Sequence, Table, View
from mynode.values.types import DEFAULT_COLLATION, has_object_ids, is_comparable

CatalogVersion: TypeAlias = int
"""Identifies a state of the catalog: >= 0 if it is committed, < 0 if it includes a transaction's own changes."""

Feature: TypeAlias = Literal[
    "triggers",
    "partitions",
    "relatives",
    "policies",
    "row security",
    "routines in indexes",
    "object ids",
    "extended statistics",
]
"""What only some tables have. `relatives` are a parent or partitions."""

_NEW_STEMMERS_SINCE: Final = 5
"""A format; see `base.versions`."""
_FIRST_ROLE_ID: Final = 16_384
"""Lower ids belong to roles that always exist."""
_uncommitted_versions = count(-1, -1)
new_basis: Final = count(1).__next__
"""Returns a `Catalog.basis` that no catalog has yet."""

_NONE: Final[Mapping[Any, Any]] = {}


class LaterRights(Protocol):
    """See `sql.catalog.hindsight.Hindsight`."""

    def last[T: Table | View | Sequence | Schema | Database | Routine](self, on: T) -> T:
        """The object as it is today, or as it was when it was dropped."""

    def check(self, need: Any, reader: Role) -> None:
        """Raises `InsufficientPrivilegeError` if the query may not use the object of this `Need` any more."""


@dataclass(frozen=True, slots=True)
class Catalog:
    """An immutable snapshot of all tables, views and sequences of a database, by key.

    Catalogs of the same database with the same `version` are equal.

    Attributes:
        schemas: all schemas that can have tables, by name.
        databases: all databases, by name.
        roles: all roles, by name.
        defaults: the stored defaults of settings.
        routines: all functions and procedures, by id.
        additions: the extensions and text search objects.
        has_row_security: whether any table has. Only then does a plan depend on who runs it.
        internal_tables: those that hold large objects, by name. They are not among `tables`.
        present: a catalog with today's privileges and policies, if these may differ; see `newer_rights`.
        is_past: whether the user has chosen its version. Then its own policies apply besides those of `present`.
        hindsight: in a query of the past, what has become of its objects, and who may still use them.
        is_sandbox: it has only the copies with which an index computes its entries.
        generation: like `version`, but it stays when temporary objects change, or the objects in other databases.
        basis: like `generation`, but it also stays when only tables, views and sequences change. It may differ between
            equal catalogs.
        beside_relations: the records that `basis` stands for.
        derived: a cache for data that other modules compute from this catalog.
        memory: like `derived`, for data that the next catalog can mostly take over.
    """

    version: CatalogVersion
    tables: Mapping[RelationKey, Table]
    views: Mapping[RelationKey, View] = field(default_factory=dict)
    schemas: Mapping[str, Schema] = field(default_factory=lambda: {PUBLIC: FIRST_SCHEMA})
    sequences: Mapping[RelationKey, Sequence] = field(default_factory=dict)
    database: DatabaseId = FIRST_DATABASE
    databases: Mapping[str, Database] = field(default_factory=lambda: {FIRST_NAME: Database()})
    roles: Roles = field(default_factory=lambda: {role.name: role for role in ALWAYS})
    defaults: Defaults = field(default_factory=dict)
    routines: Mapping[int, Routine] = field(default_factory=dict)
    additions: Additions = NO_ADDITIONS
    publications: tuple[Publication, ...] = ()
    has_row_security: bool = False
    internal_tables: Mapping[str, Table] = field(default_factory=dict)
    present: Catalog | None = None
    is_past: bool = False
    hindsight: LaterRights | None = field(default=None, compare=False, repr=False)
    is_sandbox: bool = False
    database_aliases: frozenset[str] = frozenset()
    generation: CatalogVersion = 0
    basis: int = field(default=0, compare=False)
    beside_relations: object = field(default=None, compare=False, repr=False)
    derived: dict[object, Any] = field(default_factory=dict, compare=False, repr=False)
    memory: CatalogMemory = field(default_factory=CatalogMemory, compare=False, repr=False)

    def tables_with(self, feature: Feature) -> list[Table]:
        """The tables with a feature, sorted by key."""
        return self.having(self.tables, _features, feature)

    def _has(self, feature: Feature) -> bool:
        return feature in self.memory.by_term(self.tables, _features)

    @property
    def has_routines(self) -> bool:
        """Whether there are routines or triggers. A trigger can have a built-in function."""
        return bool(self.routines) or self._has("triggers")

    def of_kind(self, kind: str) -> list[Routine]:
        """The routines of this kind."""
        if (Routine, kind) not in self.derived:
            self.derived[Routine, kind] = [each for each in self.routines.values() if each.kind == kind]
        found: list[Routine] = self.derived[Routine, kind]
        return found

    def overloads(self, schema: str, name: str) -> list[Routine]:
        """The functions, procedures and aggregates with this name, sorted by id."""
        by_name: Mapping[tuple[str, str], tuple[Routine, ...]] | None = self.derived.get(Routine)
        if by_name is None:
            by_name = self.derived[Routine] = self.memory.by_term(self.routines, _call_names)
        return sorted(by_name.get((schema, name), ()), key=attrgetter("id"))

    @property
    def database_name(self) -> str:
        """The name of the database to which this catalog belongs."""
        return self.here.name

    @property
    def here(self) -> Database:
        """The database to which this catalog belongs."""
        return next(each for each in self.databases.values() if each.id == self.database)

    @property
    def has_partitions(self) -> bool:
        """Whether any table is partitioned."""
        return self._has("partitions")

    def all_views(self) -> list[View]:
        """The views, and the queries of the materialized views, sorted by key."""
        materialized = filter(None, (table.as_view for table in self.tables.values()))
        return sorted((*self.views.values(), *materialized), key=lambda view: view.key)

    @classmethod
    def load(
        cls, source: ReadView | Transaction, database: DatabaseId = FIRST_DATABASE, *, like: Catalog | None = None
    ) -> Catalog:
        """The catalog as `source` sees it, including a transaction's own changes. This read enters no read set.

        Args:
            database: applies only to a view; a transaction knows its database.
            like: another catalog of the same cluster and database. What is equal in it is not decoded again.
        """
        view, database = (source.view, source.database) if isinstance(source, Transaction) else (source, database)
        like = like if like is not None and like.database == database else None
        memory = CatalogMemory() if like is None else like.memory
        committed = view.newest_in(CATALOG, CATALOG_END)
        version, generation = committed, _generation(view, database)
        if isinstance(source, Transaction) and changes_catalog(source):
            version = generation = next(_uncommitted_versions)

        def records(low: bytes, high: bytes) -> Mapping[bytes, bytes]:
            return _with_writes(memory.stored(view, committed, low, high), source, low, high)

        relations = memory.decoded(records(*tables_range(database)), _decode_relation)
        tables, views = relations.get(Table, _NONE), relations.get(View, _NONE)
        ids = database_ids(source)
        known = {name: _database(source, number, name) for name, number in ids.items() if not is_alias(name, number)}
        schemas, routines = records(*schemas_range(database)), records(*routines_range(database))
        stored_roles, additions = records(ROLES, ROLES_END), _record(source, additions_key(database))
        publications = _record(source, publications_key(database))
        beside = ids, known, schemas, routines, stored_roles, additions, publications
        is_same = like is not None and (generation == like.generation or beside == like.beside_relations)
        return cls(
            version,
            tables,
            views,
            _schemas(memory.decoded(schemas, _decode_schema)),
            _sequences(relations, memory.by_term(tables, _sequence_keys)),
            database,
            known,
            _roles(memory.decoded(stored_roles, _decode_role).get(Role, _NONE).values()),
            defaults=decode_defaults(records(DEFAULTS, DEFAULTS_END)),
            routines=memory.decoded(routines, _decode_routine).get(Routine, _NONE),
            additions=_with_options(decode_additions(additions), known.values(), database),
            publications=decode_publications(publications),
            has_row_security="row security" in memory.by_term(tables, _features),
            internal_tables=relations.get(INTERNAL, _NONE),
            database_aliases=frozenset(ids.keys() - known.keys()),
            generation=generation,
            basis=like.basis if like is not None and is_same else new_basis(),
            beside_relations=beside,
            memory=memory,
        )

    def database_named(self, name: str) -> Database | None:
        """The database with this name or alias."""
        return self.databases.get(FIRST_NAME if name in self.database_aliases else name)

    def relation(self, key: RelationKey) -> Table | View | Sequence | None:
        """The table, view or sequence with this key."""
        return self.tables.get(key) or self.views.get(key) or self.sequences.get(key)

    def oid_of_rows(self, table_id: int) -> int:
        """The oid of the table whose rows have this id in their keys."""
        found = self.having(self.tables, _later_id, table_id)
        return found[0].oid if found else FIRST_OID + table_id

    def having[Term: Hashable, T: (Table, View, Sequence)](
        self, relations: Mapping[Any, T], terms_of: Callable[[T], Iterable[Term]], *terms: Term
    ) -> list[T]:
        """Those of its tables, views or sequences that have one of the terms, sorted by key."""
        found = self.memory.by_term(relations, terms_of)
        by_key = {each.key: each for term in terms for each in found.get(term, ())}
        return [by_key[key] for key in sorted(by_key)]

    def relations(self) -> Iterator[Table | View | Sequence]:
        """All tables, views and sequences."""
        yield from self.tables.values()
        yield from self.views.values()
        yield from self.sequences.values()

    def records(self) -> Mapping[str, Schema | Table | View | Sequence]:
        """All schemas and relations, each under a key of its own."""
        found: dict[str, Any] | None = self.derived.get(Catalog)
        if found is None:
            found = self.derived[Catalog] = {qualified(name, ""): each for name, each in self.schemas.items()}
            for relations in (self.tables, self.views, self.sequences):
                found.update(relations.items())
        return found

    def records_unlike(self, other: Catalog) -> list[Record]:
        """Its schemas, relations and routines that the other catalog lacks, or has in another version."""
        pairs = (self.records(), other.records()), (self.routines, other.routines)
        mappings: tuple[tuple[Mapping[Any, Record], Mapping[Any, Record]], ...] = pairs
        return [each for own, others in mappings for each in unlike(own, others)]

    def older_records(self) -> list[Record]:
        """Those with definitions that are still texts (`mynode.upgrade.definitions`)."""
        records = self.memory.by_term(self.records(), _is_older).get(True, ())
        return [*records, *self.memory.by_term(self.routines, _is_older_routine).get(True, ())]

    def users(self, sequence: Sequence) -> list[Table]:
        """The tables with columns that take their numbers from the sequence."""
        return self.having(self.tables, _sequence_ids, sequence.id)

    def owned_by(self, keys: Iterable[RelationKey]) -> tuple[Sequence, ...]:
        """The sequences that belong to these tables, and are dropped with them. They are sorted by key."""
        return tuple(self.having(self.sequences, _owner, *keys))

    def with_constraint(self, name: str) -> list[Table]:
        """The tables that have a constraint or a constraint trigger with this name."""
        return self.having(self.tables, _constraint_names, name)

    def visible(self, path: SearchPath) -> SearchPath:
        """The schemas of a search path that exist."""
        return tuple(name for name in path if name in self.schemas)

    def index(self, key: RelationKey) -> tuple[Table, Index] | None:
        """The index with this key and its table, if there is one. Primary keys do not count as indexes."""
        found = ((table, table.index(name_of(key))) for table in self.having(self.tables, _index_keys, key))
        return next(((table, index) for table, index in found if index is not None), None)

    def primary_key(self, key: RelationKey) -> Table | None:
        """The table whose primary key has this key in the catalog."""
        name, tables = name_of(key), self.having(self.tables, _index_keys, key)
        return next((table for table in tables if table.primary_key and table.primary_key.name == name), None)

    def has_relation(self, key: RelationKey) -> bool:
        """Whether the key is taken. The relations of a schema, including its primary keys, share one namespace."""
        if key in self.tables or key in self.views or key in self.sequences:
            return True
        return key in self.memory.by_term(self.tables, _index_keys)


def _generation(view: ReadView, database: DatabaseId) -> CatalogVersion:
    keys = (changed_key(database), schema_record_key("", database), ACCESS_CHANGED)
    ranges = [(DATABASES, DATABASES_END), (ROLES, ROLES_END), *((key, key + b"\0") for key in keys)]
    return max(view.newest_in(low, high) for low, high in ranges)


def _features(table: Table) -> Iterable[Feature]:
    has: dict[Feature, object] = {
        "triggers": table.triggers,
        "partitions": table.partitioning,
        "relatives": table.partitioning or table.partition,
        "policies": table.policies,
        "extended statistics": table.extended_statistics,
        "object ids": any(column.is_converted and has_object_ids(column.type) for column in table.columns),
        "row security": table.has_row_security,
        "routines in indexes": any(index.routine_copies for index in table.indexes),
    }
    return filter(has.get, has)


def _later_id(table: Table) -> Iterable[int]:
    return [table.id] if table.first_id else []


def _is_older(record: Record) -> Iterable[bool]:
    return [True] if is_older(record) else []


def _is_older_routine(routine: Routine) -> Iterable[bool]:
    return _is_older(routine)  # `by_term` remembers one mapping for each function.


def _call_names(routine: Routine) -> Iterable[tuple[str, str]]:
    return [(routine.schema, routine.name)] if routine.is_called else []


def _index_keys(table: Table) -> Iterable[RelationKey]:
    return [relation_key(table.schema, each.name) for each in (table.primary_key, *table.indexes) if each is not None]


def _constraint_names(table: Table) -> Iterable[str]:
    return [*table.constraint_names(), *(trigger.name for trigger in table.triggers if trigger.is_constraint)]


def _sequence_keys(table: Table) -> Iterable[RelationKey]:
    return [column.sequence.key for column in table.columns if column.sequence is not None]


def _sequence_ids(table: Table) -> Iterable[int]:
    return [column.sequence.id for column in table.columns if column.sequence is not None]


def _owner(sequence: Sequence) -> Iterable[RelationKey]:
    return (sequence.belongs_to or ())[:1]


def _decode_relation(_: bytes, record: bytes) -> tuple[Hashable, str, object]:
    relation = decode_relation(record)
    if isinstance(relation, Table) and relation.schema == INTERNAL:
        return INTERNAL, relation.name, relation
    return type(relation), relation.key, relation


def _decode_schema(key: bytes, record: bytes) -> tuple[Hashable, str, object]:
    """The record without a name is about the database itself."""
    name = record_kind(key)[2].decode()
    return (Schema, name, decode_schema(record)) if name else (Database, name, None)


def _decode_role(key: bytes, record: bytes) -> tuple[Hashable, bytes, object]:
    return Role, key, decode_role(record)


def _decode_routine(_: bytes, record: bytes) -> tuple[Hashable, int, object]:
    routine = decode_routine(record)
    return Routine, routine.id, routine


def _sequences(
    relations: Mapping[Hashable, Mapping[RelationKey, Any]], users: Mapping[RelationKey, tuple[Table, ...]]
) -> Mapping[RelationKey, Sequence]:
    """All sequences by key, including those of old columns, which have no sequence record."""
    own = relations.get(Sequence, _NONE)
    old = {
        key: column.sequence
        for key in sorted(users.keys() - own.keys())
        if not any(key in others for others in relations.values())
        for table in sorted(users[key], key=lambda user: user.key)
        for column in table.columns
        if column.sequence is not None and column.sequence.key == key
    }
    return {**old, **own} if old else own


def roles(source: ReadView | Transaction) -> dict[str, Role]:
    """All roles by name. This read enters no read set."""
    view = source if isinstance(source, ReadView) else source.view
    return _roles(map(decode_role, _with_writes(view.records(ROLES, ROLES_END), source, ROLES, ROLES_END).values()))


def _roles(stored: Iterable[Role]) -> dict[str, Role]:
    return {role.name: role for role in (*ALWAYS, *stored)}


def _with_writes(
    stored: Mapping[bytes, bytes], source: ReadView | Transaction, low: bytes, high: bytes
) -> Mapping[bytes, bytes]:
    """The stored records of a range with a transaction's own changes. Enters no read set."""
    keys, values = ([], []) if isinstance(source, ReadView) else source.writes.chunk(low, high)
    if not keys:
        return stored
    records: dict[bytes, Any] = {**stored}
    records.update(zip(keys, values, strict=True))
    for key in compress(keys, map(is_, values, repeat(None))):
        del records[key]
    return records


def _schemas(decoded: Mapping[Hashable, Mapping[str, Schema | None]]) -> dict[str, Schema]:
    """`public` needs no record, so its record can say that it was dropped."""
    found: dict[str, Any] = {PUBLIC: FIRST_SCHEMA, **decoded.get(Schema, _NONE)}
    if found[PUBLIC] is None:
        del found[PUBLIC]
    return found


def _record(source: ReadView | Transaction, key: bytes) -> bytes | None:
    return source.get(key) if isinstance(source, ReadView) else source.read_again(key)


def _database(source: ReadView | Transaction, number: DatabaseId, name: str) -> Database:
    if (record := _record(source, schema_record_key("", number))) is not None:
        return decode_database(record, number, name)
    is_older = cluster_origin(source if isinstance(source, ReadView) else source.view) < _NEW_STEMMERS_SINCE
    return replace(BUILT_IN.get(name, Database(number, name)), stemmers=OLDER_STEMMERS if is_older else NEW_STEMMERS)


def changes_catalog(transaction: Transaction) -> bool:
    """Whether the transaction has changed the catalog so far."""
    written = transaction.writes.values
    return bool(written) and not written.keys().isdisjoint(_changed_keys(transaction.database))


@cached(100)
def _changed_keys(database: DatabaseId) -> tuple[bytes, bytes]:
    return changed_key(database), temporary_changed_key(database)


def read_catalog(transaction: Transaction) -> None:
    """Make the transaction conflict with any catalog change, because its result depends on the absence of a name."""
    if transaction.record_reads:
        transaction.reads.add_key(changed_key(transaction.database))


def mark_changed(transaction: Transaction, schema: str = PUBLIC) -> None:
    """Note a change of the catalog, so that those who have read all of it conflict. Temporary schemas are exempt.

    `transactions.schema_locks` decides which changes conflict with each other.
    """
    keep_version(transaction)
    if is_temporary(schema):
        transaction.put(temporary_changed_key(transaction.database), b"")
        return
    transaction.put(changed_key(transaction.database), b"")


def new_id(transaction: Transaction) -> int:
    """A new id for a table, index or sequence. Ids are never reused."""
    if transaction.take_id is not None:
        return transaction.take_id()
    stored = transaction.get(NEXT_ID)
    next_id: int = 1 if stored is None else msgpack.unpackb(stored)
    transaction.put(NEXT_ID, msgpack.packb(next_id + 1))
    return next_id


def create_table(transaction: Transaction, draft: Table) -> Table:
    """Write the record of a new table: the draft with ids. Raises `DuplicateTableError`."""
    if transaction.get(table_record_key(draft.key, transaction.database)) is not None:
        raise DuplicateTableError(f'relation "{draft.name}" already exists')
    table_id = new_id(transaction)
    indexes = tuple(replace(index, id=new_id(transaction)) for index in draft.indexes)
    _need_temporary(transaction, draft.schema)
    table = with_new_sequences(transaction, with_owner(transaction, replace(draft, id=table_id, indexes=indexes)))
    statistics = tuple(replace(each, id=new_id(transaction), owner=table.owner) for each in draft.extended_statistics)
    put_table(transaction, table := replace(table, extended_statistics=statistics))
    for parent in sorted({foreign_key.table for foreign_key in table.foreign_keys}):
        link(transaction, parent, [table.key])
    return table


def with_new_sequences(transaction: Transaction, table: Table) -> Table:
    """Create the new sequences of the table's columns, and return the updated table. Raises `DuplicateTableError`."""
    columns = tuple(
        replace(column, sequence=create_sequence(transaction, column.sequence).copy)
        if column.sequence is not None and column.sequence.id == NO_ID
        else column
        for column in table.columns
    )
    return replace(table, columns=columns)


def put_table(transaction: Transaction, table: Table) -> None:
    """Write the table's record; it replaces a record with the same key.

    Raises `UndefinedObjectError` if a key has a type whose values cannot be compared.
    """
    keys = [index.columns for index in table.indexes]
    ordinals = {column.ordinal for key in keys for column in key if column.expression is None}
    for ordinal in ordinals.union(() if table.primary_key is None else table.primary_key.columns):
        type_ = table.columns[ordinal].type
        if not is_comparable(type_):
            raise UndefinedObjectError(
                f'data type {type_} has no default operator class for access method "btree"',
                hint="You must specify an operator class for the index or define a default operator class "
                "for the data type.",
            )
    if (primary := table.primary_key) is not None and primary.included and not has_newest_format(transaction.view):
        table = replace(table, primary_key=replace(primary, included=()))  # The last release forgot them, too.
    transaction.put(table_record_key(table.key, transaction.database), encode_table(table))
    mark_changed(transaction, table.schema)


def current_table(transaction: Transaction, key: RelationKey) -> Table | None:
    """The table with this key, if there is one, as the transaction sees it now. The read enters the read set."""
    record = transaction.get(table_record_key(key, transaction.database))
    found = None if record is None else decode_relation(record)
    return found if isinstance(found, Table) else None


def table_exists(transaction: Transaction, key: RelationKey) -> bool:
    """Whether there is a table or view with this key. The read enters the read set."""
    return transaction.get(table_record_key(key, transaction.database)) is not None


def relation_keys(transaction: Transaction) -> list[RelationKey]:
    """The keys of all tables and views, in code-point order. The read enters the read set."""
    low, high = tables_range(transaction.database)
    return [
        RelationKey(key[len(low) :].decode())
        for key, record in transaction.scan(low, high)
        if not isinstance(decode_relation(record), Sequence)
    ]


def put_view(transaction: Transaction, view: View, replaced: View | None) -> None:
    """Write the record of a new view, or of one that replaces `replaced`. Raises `DuplicateTableError`."""
    record = transaction.get(table_record_key(view.key, transaction.database))
    if record is not None and (replaced is None or record != encode_view(replaced)):
        raise DuplicateTableError(f'relation "{view.name}" already exists')
    if replaced is None:
        _need_temporary(transaction, view.schema)
        change_view(transaction, with_owner(transaction, replace(view, id=new_id(transaction))))
    else:
        kept = replace(view, id=replaced.id, owner=replaced.owner, grants=replaced.grants, triggers=replaced.triggers)
        change_view(transaction, kept)


def change_view(transaction: Transaction, view: View) -> None:
    """Write the view's record; it replaces a record with the same key."""
    transaction.put(table_record_key(view.key, transaction.database), encode_view(view))
    mark_changed(transaction, view.schema)


def drop_relation(transaction: Transaction, key: RelationKey) -> None:
    """Delete the record of a table or view, and nothing else."""
    transaction.delete(table_record_key(key, transaction.database))
    mark_changed(transaction, schema_of(key))


def drop_table(transaction: Transaction, table: Table) -> None:
    """Delete the table's record, and the foreign keys of other tables that refer to it. Its rows become garbage."""
    for key in table.referenced_by:
        child = current_table(transaction, key)
        if child is not None and key != table.key:
            kept = tuple(foreign for foreign in child.foreign_keys if foreign.table != table.key)
            put_table(transaction, replace(child, foreign_keys=kept))
    drop_relation(transaction, table.key)
    discard(transaction, table, None)
    for parent in sorted({foreign_key.table for foreign_key in table.foreign_keys}):
        link(transaction, parent)


def discard(transaction: Transaction, before: Table, after: Table | None) -> None:
    """Discard the rows and index entries that `before` needed and `after` does not.

    `after` is the table's new definition, or None if the table is dropped. If it has another id, all rows are
    discarded.
    """
    if after is None or after.id != before.id:
        note_garbage(transaction, row_prefix(before.id))
        note_garbage(transaction, index_prefix_of_table(before.id))
    else:
        kept = {index.id for index in after.indexes}
        for index in before.indexes:
            if index.id not in kept:
                note_garbage(transaction, index_prefix(before.id, index.id))


def link(transaction: Transaction, key: RelationKey, children: Iterable[RelationKey] = ()) -> None:
    """Update `Table.referenced_by` in the record of the table `key`, after foreign keys that refer to it changed.

    Nothing enters the read set: whoever else changes that list writes the same record.

    Args:
        children: the tables that may have a new foreign key.
    """

    def read(wanted: RelationKey) -> Table | None:
        record = transaction.read_again(table_record_key(wanted, transaction.database))
        found = None if record is None else decode_relation(record)
        return found if isinstance(found, Table) else None

    if (table := read(key)) is None:
        return
    found = filter(None, map(read, dict.fromkeys((*table.referenced_by, *children))))
    referring = tuple(child.key for child in found if any(foreign.table == key for foreign in child.foreign_keys))
    if referring != table.referenced_by:
        put_table(transaction, replace(table, referenced_by=referring))


# --- sequences --------------------------------------------------------------------------------------------------------


def create_sequence(transaction: Transaction, draft: Sequence) -> Sequence:
    """Write the record of a new sequence: the draft with its id and counter. Raises `DuplicateTableError`."""
    if transaction.get(table_record_key(draft.key, transaction.database)) is not None:
        raise DuplicateTableError(f'relation "{draft.name}" already exists')
    _need_temporary(transaction, draft.schema)
    sequence_id = new_counter(transaction)
    sequence = with_owner(transaction, replace(draft, id=sequence_id, counter=sequence_id))
    put_sequence(transaction, sequence)
    return sequence


def put_sequence(transaction: Transaction, sequence: Sequence) -> None:
    """Write the sequence's record, and nothing else."""
    transaction.put(table_record_key(sequence.key, transaction.database), encode_sequence(sequence))
    mark_changed(transaction, sequence.schema)


def change_sequence(transaction: Transaction, sequence: Sequence, users: Iterable[Table]) -> None:
    """Write the sequence's record, and its copies in the tables that use it. It has the same id as before."""
    put_sequence(transaction, sequence)
    for user in users:
        table = current_table(transaction, user.key)
        if table is not None:
            put_table(transaction, with_sequence(table, sequence.id, sequence))


def with_sequence(table: Table, sequence_id: int, sequence: Sequence | None) -> Table:
    """The table with a sequence's definition replaced. With None, its columns stop using the sequence."""
    columns = tuple(
        replace(column, sequence=sequence and sequence.copy, identity=column.identity if sequence else None)
        if column.sequence and column.sequence.id == sequence_id
        else column
        for column in table.columns
    )
    return replace(table, columns=columns)


def current_sequence(transaction: Transaction, sequence: Sequence) -> Sequence:
    """The sequence as the transaction sees it now."""
    record = transaction.get(table_record_key(sequence.key, transaction.database))
    found = None if record is None else decode_relation(record)
    return found if isinstance(found, Sequence) else sequence


def restarted(transaction: Transaction, sequence: Sequence, first: int, *, is_called: bool = False) -> Sequence:
    """The sequence with a new counter, so that it continues on every node with `first`, or after it if `is_called`."""
    transaction.delete(counter_key(sequence.counter))
    return replace(sequence, counter=new_counter(transaction, is_called=is_called), first=first)


def new_counter(transaction: Transaction, *, is_called: bool = False) -> int:
    """Write the first record of a counter. Until COMMIT, the transaction takes its numbers from there."""
    counter = new_id(transaction)
    while transaction.view.get(counter_key(counter)):  # Older versions drew numbers for ids that were rolled back.
        counter = new_id(transaction)
    transaction.put(counter_key(counter), count_record(2 if is_called else 1))
    return counter


def drop_sequence(transaction: Transaction, sequence: Sequence) -> None:
    """Delete the sequence's record and counter. Its copies in tables stay."""
    assert sequence.counter != NO_ID, "that is the counter of all ids"
    transaction.delete(counter_key(sequence.counter))
    drop_relation(transaction, sequence.key)


# --- schemas ----------------------------------------------------------------------------------------------------------


def put_schema(transaction: Transaction, schema: Schema) -> None:
    """Write the record of a schema. A new schema gets its id here."""
    if schema.id == NO_ID and schema.name != PUBLIC:
        schema = replace(schema, id=new_id(transaction))
    transaction.put(schema_record_key(schema.name, transaction.database), encode_schema(schema))
    mark_changed(transaction, schema.name)


def _need_temporary(transaction: Transaction, schema: str) -> None:
    """If this is a session's temporary schema and it does not exist yet, create it. The superuser owns it."""
    if is_temporary(schema) and transaction.get(schema_record_key(schema, transaction.database)) is None:
        put_schema(transaction, Schema(NO_ID, schema))


def drop_schema(transaction: Transaction, name: str) -> None:
    """Delete the record of a schema, and nothing else. For `public`, which needs no record, note that it is gone."""
    key = schema_record_key(name, transaction.database)
    if name == PUBLIC:
        transaction.put(key, encode_schema(None))
    else:
        transaction.delete(key)
    mark_changed(transaction, name)


# --- owners and roles -------------------------------------------------------------------------------------------------


def with_owner[Owned: (Table, View, Sequence, Schema, Routine)](transaction: Transaction, new: Owned) -> Owned:
    """A new object with its owner, and with the privileges that this role gives by ALTER DEFAULT PRIVILEGES."""
    owner = roles(transaction).get(identity().role)
    if owner is None:
        return new
    kind, schema = ("n", None) if isinstance(new, Schema) else ("r", new.schema)
    kind = "S" if isinstance(new, Sequence) else "f" if isinstance(new, Routine) else kind
    usual, own = new.grants, OF_KINDS[kind]
    of_database, of_schema = _default_grants(transaction, schema)
    everywhere: list[Grants] = [each.grants for each in of_database if each[:2] == (owner.id, kind)]
    in_schema: list[Grants] = [each.grants for each in of_schema if each[:2] == (owner.id, kind)]
    if not everywhere and not in_schema:
        return replace(new, owner=owner.id)
    acl = Acl(everywhere[0] if everywhere else usual, owner.id, own)
    for grants in (*everywhere[1:], *in_schema):
        acl.add_all(grants)
    acl.sort()
    return replace(new, owner=owner.id, grants=usual if acl.equals(usual) else acl.stored())


def _default_grants(transaction: Transaction, schema: str | None) -> tuple[list[DefaultGrants], list[DefaultGrants]]:
    """The default privileges of all creators in the transaction's database, and those in this schema."""
    known, here = roles(transaction), _database(transaction, transaction.database, "")
    record = None if schema is None else transaction.read_again(schema_record_key(schema, transaction.database))
    around = None if record is None else decode_schema(record)
    in_schema = [*(around.default_grants if around else ()), *(old_defaults(known, schema) if schema else ())]
    return [*here.default_grants, *old_defaults(known, None)], in_schema


def put_role(transaction: Transaction, role: Role) -> None:
    """Write the record of a role."""
    transaction.put(ROLES + role.name.encode(), encode_role(role))
    mark_access_changed(transaction)


def new_role_id(transaction: Transaction) -> int:
    """A new role id. Ids are never reused."""
    return _FIRST_ROLE_ID + new_id(transaction)


def drop_role(transaction: Transaction, name: str) -> None:
    """Delete the record of a role, and nothing else."""
    transaction.delete(ROLES + name.encode())
    mark_access_changed(transaction)


def put_database(transaction: Transaction, database: Database) -> None:
    """Write the owner and the options of a database, and the privileges on it."""
    transaction.put(schema_record_key("", database.id), encode_database(database))
    mark_access_changed(transaction)


def put_object(transaction: Transaction, changed: Table | View | Sequence | Schema | Database | Routine) -> None:
    """Write the record of an object; it replaces the one with the same name."""
    match changed:
        case Table():
            put_table(transaction, changed)
        case View():
            change_view(transaction, changed)
        case Sequence():
            put_sequence(transaction, changed)
        case Schema():
            put_schema(transaction, changed)
        case Database():
            put_database(transaction, changed)
        case Routine():
            _need_temporary(transaction, changed.schema)
            transaction.put(routine_record_key(changed.id, transaction.database), encode_routine(changed))
            mark_changed(transaction, changed.schema)


def drop_routine(transaction: Transaction, routine: Routine) -> None:
    """Delete the record of a function or procedure, and nothing else."""
    transaction.delete(routine_record_key(routine.id, transaction.database))
    mark_changed(transaction, routine.schema)


def _with_options(additions: Additions, databases: Iterable[Database], own: DatabaseId) -> Additions:
    here = next((each for each in databases if each.id == own), Database())
    additions, rules = replace(additions, stemmers=here.stemmers), here.locale.rules
    return additions if rules == DEFAULT_COLLATION.rules else replace(additions, default=rules)


def put_additions(transaction: Transaction, additions: Additions) -> None:
    """Write the database's extensions and text search objects."""
    key, record = additions_key(transaction.database), encode_additions(replace(additions, stemmers=OLDER_STEMMERS))
    if transaction.get(key) != record:
        transaction.writes.put(key, record)
        mark_changed(transaction)


def put_publications(transaction: Transaction, publications: Iterable[Publication]) -> None:
    """Write the database's publications."""
    key, record = publications_key(transaction.database), encode_publications(publications)
    if transaction.get(key) != record:
        transaction.writes.put(key, record)
        mark_changed(transaction)


def mark_access_changed(transaction: Transaction) -> None:
    """Make concurrent transactions conflict, since their roles may lose a privilege. The first superuser is exempt.

    Table privileges do not need this: they are in the table's record, which every transaction using the table reads.
    """
    transaction.get(ACCESS_CHANGED)
    transaction.put(ACCESS_CHANGED, b"")
    mark_changed(transaction)
