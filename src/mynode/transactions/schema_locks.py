"""Decides which changes of the catalog interfere with each other. All others can run and commit side by side.

A record of the catalog *provides* objects, each with a set of facts, and *uses* the objects of other records. A table
provides its name, with its columns and unique keys as facts, and the names of its indexes. It uses its database, its
schema, its roles, the types of its columns, and whatever its definitions use.

The *locks* of a change follow from its records before and after, so no statement has to declare any:

| the change has                                                    | lock                  |
|-------------------------------------------------------------------|-----------------------|
| written a record                                                  | exclusive, its key    |
| created or dropped an object, or taken one of its facts away      | exclusive, the object |
| written a record that uses an object                              | shared, the object    |

So CREATE VIEW v AS SELECT a FROM t interferes with DROP TABLE t, with DROP COLUMN and with CREATE SEQUENCE v, but not
with CREATE TABLE u. The locks serve twice: the later change waits for them, and a `SchemaGuard`
compares them with the locks of whatever others have committed.

Invariants:

1. A statement turns a consistent catalog into a consistent one: names are unique, and used objects exist with the facts
   that their users rely on. Two such changes of one catalog whose locks do not conflict are consistent together.
2. A transaction moves to a newer view, and proposes its entry, only if its guard holds there. The entry has read the
   whole catalog of that view. So the catalog stays consistent without any lock.
3. A guard fails only where locks would have conflicted, and COMMIT takes the catalog's fence before it checks the
   guard. So only a lost lock makes it fail, or a new cluster version during a catalog's very first change.

Validating the whole catalog from the start would be simpler, but then any two changes conflict.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping, Set
from typing import TypeAlias

import msgpack

from mynode.base.caches import cached
from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due
from mynode.mvcc.cluster_version import KEY as VERSION_KEY
from mynode.mvcc.cluster_version import replaces_version
from mynode.mvcc.keyspace import CATALOG, DatabaseId
from mynode.mvcc.locks import CONFLICTS, FOR_SHARE, FOR_UPDATE, Locks
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import Write, WriteSet
from mynode.relation.acl import roles_in
from mynode.relation.catalog import FIRST_OID
from mynode.relation.catalog_codec import decode_database, decode_relation, decode_schema
from mynode.relation.defaults import decode_defaults
from mynode.relation.definitions import Record, definitions_in, uses_in
from mynode.relation.extensions import Additions, decode_additions
from mynode.relation.keys import ACCESS_CHANGED, CATALOG_END, SCHEMA_LOCKS, RecordKind, record_kind
from mynode.relation.names import PUBLIC, RelationKey, is_temporary, name_of, schema_of
from mynode.relation.publications import Publication, decode_publications
from mynode.relation.roles import EVERYBODY, SUPERUSER_ID, decode_role
from mynode.relation.routines import Routine, decode_routine
from mynode.relation.schema import FIRST_SCHEMA, Database, Schema, Sequence, Table, UserType, View
from mynode.values.types import SqlType
lazy from mynode.relation.subscriptions import decode_subscription

_Change: TypeAlias = tuple[bytes, bytes | None, bytes | None]
"""The key of a record, its old value and its new value."""


def schema_locks_of(view: ReadView, writes: Iterable[Write]) -> Locks:
    """The locks of these writes to the catalog in the view, in the order in which they are locked."""
    return dict(sorted(_own_locks((key, view.get(key), value) for key, value in writes).items()))


class SchemaGuard:
    """The catalog on which a transaction has based its changes of the schema."""

    __slots__ = ("_records", "_version")

    def __init__(self, view: ReadView) -> None:
        self._version = view.version
        self._records: ReadView | dict[bytes, bytes] = view

    def copy_records(self) -> dict[bytes, bytes]:
        """The catalog's records, which it keeps instead of the view from now on. Many tombstones make this slow."""
        if isinstance(self._records, ReadView):
            self._records = self._records.records(CATALOG, CATALOG_END)
        return self._records

    def locks(self, writes: WriteSet) -> Locks:
        """The locks of all changes among the writes."""
        return _own_locks((key, self._records.get(key), value) for key, value in writes.in_range(CATALOG, CATALOG_END))

    def at(self, view: ReadView, writes: WriteSet) -> SchemaGuard | None:
        """The guard for a newer view; None if a change since then interferes with the writes."""
        if view.version <= self._version:
            return self
        newer = SchemaGuard(view)
        if not view.newest_exceeds(CATALOG, CATALOG_END, self._version):
            return newer
        if replaces_version(writes, view):
            return None
        own = self.locks(writes)
        changed = {key for key, _ in self.copy_records().items() ^ newer.copy_records().items()}
        if view.newest_exceeds(ACCESS_CHANGED, ACCESS_CHANGED + b"\0", self._version):  # Its value never changes.
            changed.add(ACCESS_CHANGED)
        others = _locks((key, self._records.get(key), newer._records.get(key)) for key in changed)
        return None if any(CONFLICTS[modes] & own.get(key, 0) for key, modes in others.items()) else newer


def _own_locks(changes: Iterable[_Change]) -> Locks:
    """None at all for changes of a session's temporary objects that use nothing else: nobody else creates those."""
    listed = list(changes)
    is_private = all(_record(key, value).is_private for key, *values in listed for value in values if value is not None)
    return {} if is_private else _locks(listed)


def _locks(changes: Iterable[_Change]) -> Locks:
    locks: Locks = {}
    for key, old_value, new_value in changes:
        pause_if_due()
        if record_kind(key)[0] is RecordKind.MARK:
            continue
        old, new = _record(key, old_value), _record(key, new_value)
        for name in new.uses:
            locks.setdefault(name, FOR_SHARE)
        locks.update(dict.fromkeys((key, *(old.provides.keys() ^ new.provides.keys())), FOR_UPDATE))
        locks.update(
            (name, FOR_UPDATE) for name, facts in old.provides.items() if facts - new.provides.get(name, facts)
        )
    return locks


# --- what records provide and use -------------------------------------------------------------------------------------


class _Record(Frozen):
    """Objects are given by the keys of their locks."""

    provides: Mapping[bytes, Set[Hashable]]
    uses: Set[bytes]
    is_private: bool


@cached(4)
def _record(key: bytes, value: bytes | None) -> _Record:
    kind, database, name = record_kind(key)
    reader = _Reader(database)
    if value is None:
        if kind is RecordKind.SCHEMA and name == PUBLIC.encode():
            reader.schema(FIRST_SCHEMA)
    elif kind is RecordKind.RELATION:
        reader.relation(decode_relation(value))
    elif kind is RecordKind.ROUTINE:
        reader.routine(decode_routine(value))
    elif kind is RecordKind.SCHEMA and not name:
        reader.access(decode_database(value, database, ""))
    elif kind is RecordKind.SCHEMA and (schema := decode_schema(value)) is not None:
        reader.schema(schema)
    elif kind is RecordKind.ADDITIONS:
        reader.additions(decode_additions(value))
    elif kind is RecordKind.PUBLICATIONS:
        reader.publications(decode_publications(value))
    elif kind is RecordKind.DATABASE and (number := msgpack.unpackb(value)) is not None:
        reader.provides[_object("database", number)] = set()
    elif kind is RecordKind.ROLE:
        reader.provides[_object("role", decode_role(value).id)] = set()
    elif kind is RecordKind.SUBSCRIPTION:
        subscription = decode_subscription(value)
        reader.uses |= {_object("role", subscription.owner), _object("database", subscription.database)}
    elif kind is RecordKind.DEFAULTS:
        for scope in decode_defaults({key: value}):
            reader.uses |= {_object("role", scope.role), _object("database", scope.database)}
    is_mark = kind is RecordKind.MARK and key != VERSION_KEY  # Whoever writes the version needs a guard.
    is_private = is_mark or (reader.is_temporary and reader.uses <= reader.temporary)
    return _Record(reader.provides, {*reader.uses, _object("database", database)}, is_private)


def _object(kind: str, *name: int | str) -> bytes:
    packed: bytes = msgpack.packb((kind, *name))
    return SCHEMA_LOCKS + packed


class _Reader:
    """Collects what one record provides and uses.

    Attributes:
        is_temporary: the record belongs to a temporary schema.
        temporary: the objects in such schemas that it has named.
    """

    def __init__(self, database: DatabaseId) -> None:
        self._database = database
        self.provides: dict[bytes, set[Hashable]] = {}
        self.uses: set[bytes] = set()
        self.is_temporary = False
        self.temporary: set[bytes] = set()

    def schema(self, schema: Schema) -> None:
        self.provides[self._named("schema", schema.name)] = self.provides[self._numbered(schema.oid)] = {schema.id}
        self.is_temporary = is_temporary(schema.name)
        self.access(schema)
        self.uses.update(self._numbered(FIRST_OID + each.publication) for each in schema.published)
        for each in schema.types:
            numbers = each.oid, each.array_oid
            for name in (self._named("name", schema.name, each.name), *(self._numbered(oid) for oid in numbers)):
                self.provides[name] = {each}
            self._role(each.owner)
            self._user_type(each)
        self._definitions(schema)

    def relation(self, relation: Table | View | Sequence) -> None:
        self._in_schema(relation)
        facts = self.provides[self._relation(relation.key)] = {type(relation)}
        self.provides[self._numbered(relation.oid)] = facts
        self._definitions(relation)
        if isinstance(relation, Sequence):
            facts.add(relation.copy)
            self.uses.update(map(self._relation, (relation.belongs_to or ())[:1]))
            return
        for column in relation.columns:
            self._type(column.type)
        for trigger in relation.triggers:
            self._oid(FIRST_OID + trigger.function)
        if isinstance(relation, View):
            facts.update((relation.query, *enumerate(relation.columns)))
        else:
            self._table(relation, facts)

    def _table(self, table: Table, facts: set[Hashable]) -> None:
        for column in table.columns:
            facts.add((column.name, column.slot, column.type))
            if column.sequence is not None:
                self.uses.add(self._relation(column.sequence.key))
            if column.domain is not None:
                self._user_type(column.domain)
        if table.primary_key is not None:
            facts.add(tuple(table.columns[ordinal].slot for ordinal in table.primary_key.columns))
            self.provides[self._named("name", table.schema, table.primary_key.name)] = set()
        for index in table.indexes:
            if index.is_unique:
                facts.add(index.id)
            self.provides[self._named("name", table.schema, index.name)] = self.provides[self._numbered(index.oid)] = (
                set()
            )
        self.uses.update(self._relation(foreign_key.table) for foreign_key in table.foreign_keys)
        self.uses.update(self._numbered(FIRST_OID + each.publication) for each in table.published)
        for role in (role for policy in table.policies for role in policy.roles):
            self._role(role)
        for statistics in table.live_statistics:
            self.provides[self._named("statistics", statistics.schema, statistics.name)] = set()
            self.uses.add(self._named("schema", statistics.schema))
            self._role(statistics.owner)

    def additions(self, additions: Additions) -> None:
        self.provides.update({self._numbered(each.id): set() for each in additions.all()})
        for each in additions.all():
            self._role(each.owner)
            if each.schema != "pg_catalog":
                self.uses.add(self._named("schema", each.schema))

    def publications(self, publications: Iterable[Publication]) -> None:
        for each in publications:
            self.provides[self._numbered(each.oid)] = set()
            self._role(each.owner)

    def routine(self, routine: Routine) -> None:
        self._in_schema(routine)
        self._definitions(routine)
        for part in routine.parts:
            self._oid(FIRST_OID + part)
        facts = (routine.id, routine.parameters, routine.result, routine.returns_set, routine.volatility)
        for name in (self._named("function", routine.schema, routine.name), self._numbered(routine.oid)):
            self.provides[name] = {facts}
        for reference in (routine.result, *(parameter.type for parameter in routine.parameters)):
            if isinstance(reference, tuple):
                self.uses.add(self._relation(RelationKey(reference[0])))
            else:
                self._oid(reference)

    def access(self, owned: Table | View | Sequence | Routine | Schema | Database) -> None:
        roles = [owned.owner, *roles_in(owned.grants)]
        for default in owned.default_grants if isinstance(owned, (Schema, Database)) else ():
            roles += [default.creator, *roles_in(default.grants)]
        for role in roles:
            self._role(role)

    def _role(self, role: int) -> None:
        if role not in (SUPERUSER_ID, EVERYBODY):
            self.uses.add(_object("role", role))

    def _in_schema(self, member: Table | View | Sequence | Routine) -> None:
        self.uses.add(self._named("schema", member.schema))
        self.is_temporary = is_temporary(member.schema)
        self.access(member)

    def _definitions(self, record: Record) -> None:
        for use in {use for each in definitions_in(record) for use in uses_in(each.text)}:
            self._oid(use.oid)

    def _user_type(self, type_: UserType) -> None:
        self._type(type_.type)
        for each in type_.lineage():
            self._oid(each.oid)

    def _type(self, type_: SqlType) -> None:
        for each in type_.parts():
            self._oid(each.oid if each.collation is None else each.collation.oid)

    def _oid(self, oid: int) -> None:
        if oid >= FIRST_OID:
            self.uses.add(self._numbered(oid))

    def _numbered(self, oid: int) -> bytes:
        return _object("oid", self._database, oid)

    def _relation(self, key: RelationKey) -> bytes:
        return self._named("name", schema_of(key), name_of(key))

    def _named(self, kind: str, schema: str, name: str = "") -> bytes:
        """Relations, indexes and types share the kind `name`."""
        found = _object(kind, self._database, schema, name)
        if is_temporary(schema):
            self.temporary.add(found)
        return found
