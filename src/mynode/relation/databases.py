"""Databases: each has tables and views of its own, and all share the cluster's raft log, transactions and users.

A database is a namespace for tables. Their ids are unique in the whole cluster, so rows and indexes need not know which
database they belong to. Oids are unique only within a database, because a copy keeps them (`database_copy`). A
transaction resolves names in its `Transaction.database`.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import count
from typing import Final

import msgpack

from mynode.base.ids import Version
from mynode.base.sql_errors import (
    DuplicateDatabaseError,
    InvalidCatalogNameError,
    InvalidParameterValueError,
    PrerequisiteStateError,
)
from mynode.mvcc.cluster_version import keep_version
from mynode.mvcc.history import historic_view
from mynode.mvcc.keyspace import FIRST_DATABASE, DatabaseId
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import (
    Catalog,
    current_table,
    discard,
    drop_relation,
    drop_sequence,
    mark_access_changed,
    mark_changed,
    put_additions,
    put_database,
    put_object,
    put_publications,
    put_role,
    relation_keys,
    roles,
)
from mynode.relation.catalog_codec import encode_database
from mynode.relation.database_names import FIRST_NAME, database_ids, id_of_database, is_alias, remove_name
from mynode.relation.defaults import drop_defaults
from mynode.relation.extensions import NEW_STEMMERS, NO_ADDITIONS, OLDER_STEMMERS, STEMMERS_SETTING
from mynode.relation.keys import (
    DATABASES,
    DATABASES_END,
    database_key,
    routines_range,
    schema_record_key,
    schemas_range,
)
from mynode.relation.names import PUBLIC, is_temporary
from mynode.relation.roles import DATABASE_OWNER, SUPERUSER_ID, old_defaults
from mynode.relation.schema import FIRST_SCHEMA, Database, Schema

_NEW_PUBLIC: Final = Schema(FIRST_SCHEMA.id, PUBLIC, owner=DATABASE_OWNER, grants=FIRST_SCHEMA.grants)


def find_database(transaction: Transaction, name: str) -> DatabaseId:
    """The id of a database. The read enters the read set. Raises `InvalidCatalogNameError`."""
    if (found := id_of_database(transaction, name)) is None:
        raise InvalidCatalogNameError(
            f'database "{name}" does not exist',
            hint=f'Create it with CREATE DATABASE. The database "{FIRST_NAME}" always exists.',
        )
    return found


def was_dropped(view: ReadView, database: DatabaseId, since: Version) -> bool:
    """Whether the database that had this id at an older version is gone. Another one may have the id now."""
    if database == FIRST_DATABASE or not view.newest_exceeds(DATABASES, DATABASES_END, since):
        return False
    keys = [database_key(name) for name, number in database_ids(view).items() if number == database]
    return all(view.newest_exceeds(key, key + b"\0", since) for key in keys)


def outlasts(view: ReadView, database: DatabaseId, since: Version) -> bool:
    """Like `not was_dropped`, but a new name does not count as a drop. The view must have the history since then."""
    while was_dropped(view, database, since):
        keys = [database_key(name) for name, number in database_ids(view).items() if number == database]
        if not keys:
            return False
        view = historic_view(view, view.newest_in(keys[0], keys[0] + b"\0") - 1)  # A new one takes only a free id.
    return True


def create_database(transaction: Transaction, draft: Database) -> DatabaseId:
    """Create an empty database like the draft, and return its id. Raises `DuplicateDatabaseError`."""
    taken = set(database_ids(transaction).values())
    free = next(number for number in count(1) if number not in taken)
    _add_name(transaction, draft.name, free)
    if draft.owner != SUPERUSER_ID:
        mark_access_changed(transaction)
    transaction.put(schema_record_key("", free), encode_database(draft))
    return free


def give_public_to_owner(transaction: Transaction, database: DatabaseId) -> None:
    """Let `public` in a new, empty database belong to whoever owns that database, as in PostgreSQL.

    In older databases, it stays with the superuser: an upgrade must not give anybody more rights.
    """
    with transaction.in_database(database):
        put_object(transaction, _NEW_PUBLIC)


def rename_database(transaction: Transaction, database: Database, name: str) -> None:
    """Give a database other than the first another name. Raises `DuplicateDatabaseError`.

    Concurrent transactions in it conflict, as after a drop.
    """
    _add_name(transaction, name, database.id)
    remove_name(transaction, database.name)
    put_database(transaction, database)  # A built-in one has had its options from its name.


def choose_stemmers(transaction: Transaction, database: Database, text: str | None) -> None:
    """Give a database the set of stemmers with this name; None is that of new databases.

    Raises:
        InvalidParameterValueError: there is no such set.
        PrerequisiteStateError: the database has a table, whose rows and indexes may hold stems of its present set.
    """
    if text not in (None, str(OLDER_STEMMERS), str(NEW_STEMMERS)):
        raise InvalidParameterValueError(
            f'invalid value for parameter "{STEMMERS_SETTING}": "{text}"',
            hint=f"Available values: {OLDER_STEMMERS}, {NEW_STEMMERS}.",
        )
    if (stemmers := int(text or NEW_STEMMERS)) == database.stemmers:
        return
    with transaction.in_database(database.id):
        if any(current_table(transaction, key) is not None for key in relation_keys(transaction)):
            raise PrerequisiteStateError(
                f'cannot change the stemmers of database "{database.name}" because it has tables',
                hint="Set this in a new database, and load the tables there.",
            )
        mark_changed(transaction)
    put_database(transaction, replace(database, stemmers=stemmers))


def _add_name(transaction: Transaction, name: str, database: DatabaseId) -> None:
    if id_of_database(transaction, name) is not None:
        raise DuplicateDatabaseError(f'database "{name}" already exists')
    keep_version(transaction)
    transaction.put(database_key(name), msgpack.packb(database))


def is_empty(catalog: Catalog) -> bool:
    """Whether the database has only what a new one has. Temporary objects do not count."""
    lasting = {name: schema for name, schema in catalog.schemas.items() if not is_temporary(name)}
    objects = (catalog.tables, catalog.views, catalog.sequences, catalog.routines, catalog.internal_tables)
    return (
        lasting in ({PUBLIC: FIRST_SCHEMA}, {PUBLIC: _NEW_PUBLIC})
        and not (catalog.additions.all() or catalog.publications or catalog.here.default_grants)
        and all(is_temporary(each.schema) for kind in objects for each in kind.values())
    )


def move_old_defaults(transaction: Transaction) -> None:
    """Give each database and schema its own copy of the default privileges that an older release has stored.

    Those records do not say for which database they were meant, and have applied to all. So they go on applying to all
    that exist. Call this before a change that must not reach the others, or before a name can be used again.
    """
    known = roles(transaction)
    if not any(role.defaults for role in known.values()):
        return
    for role in known.values():
        if role.defaults:
            put_role(transaction, replace(role, defaults=()))
    for number in sorted(set(database_ids(transaction).values())):
        with transaction.in_database(number):
            mark_changed(transaction)
            catalog = Catalog.load(transaction)
            places: list[Schema | Database] = [catalog.here, *catalog.schemas.values()]
            for place in places:
                if old := old_defaults(known, place.name if isinstance(place, Schema) else None):
                    merged = {(each.creator, each.kind): each for each in (*place.default_grants, *old)}
                    put_object(transaction, replace(place, default_grants=tuple(merged.values())))


def drop_database(transaction: Transaction, name: str) -> None:
    """Drop an alias, or a database other than the first and everything in it. Raises `InvalidCatalogNameError`.

    Concurrent transactions in that database conflict, because each has read its record.
    """
    database = find_database(transaction, name)
    keep_version(transaction)
    if is_alias(name, database):
        remove_name(transaction, name)
        return
    with transaction.in_database(database):
        for records in (schemas_range(database), routines_range(database)):
            for key, _ in transaction.scan(*records):
                transaction.delete(key)
        put_additions(transaction, NO_ADDITIONS)
        put_publications(transaction, ())
        for sequence in Catalog.load(transaction).sequences.values():
            drop_sequence(transaction, sequence)
        for relation in relation_keys(transaction):
            table = current_table(transaction, relation)
            if table is not None:
                discard(transaction, table, None)
            drop_relation(transaction, relation)
        mark_changed(transaction)
    drop_defaults(transaction, database=database)
    remove_name(transaction, name)
