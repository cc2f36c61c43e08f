"""The keys of all records of the relational layer.

| key                                        | value                                       |
|--------------------------------------------|---------------------------------------------|
| 01 "c"                                     | empty; written by all changes of the catalog|
| 01 "ct"                                    | likewise for temporary tables; nobody reads |
|                                            | it, so they conflict with no catalog query  |
| 01 "g" role id (8) database id (8)         | stored defaults of settings, `defaults`     |
| 01 "l"                                     | empty; see `upgrade.isolation_levels`       |
| 01 "v"                                     | the version, `mvcc.cluster_version`         |
| 01 "w" database id (4) name                | a subscription, `subscriptions`             |
| 01 "e"                                     | the database's `extensions.Additions`       |
| 01 "f" id (4 bytes)                        | a function's record, `routines`             |
| 01 "n"                                     | the next table or index id, msgpack integer |
| 01 "o"                                     | the database's `publications`               |
| 01 "p"                                     | empty; written by all changes of roles and  |
|                                            | of privileges on schemas and databases      |
| 01 "r" name in UTF-8                       | a role's record, `roles`                    |
| 01 "s" name in UTF-8                       | a schema's record, `catalog_codec`; without |
|                                            | a name, that of the database                |
| 01 "t" key in UTF-8                        | a table's or view's record, `catalog_codec`;|
|                                            | for keys see `names`                        |
| 01 "b" name in UTF-8                       | the id of a database, see `database_names`  |
| 01 "d" database id (4) "c"                 | as 01 "c", for the tables of that database  |
| 01 "d" database id (4) "e"                 | as 01 "e"                                   |
| 01 "d" database id (4) "f" id              | as 01 "f" id                                |
| 01 "d" database id (4) "o"                 | as 01 "o"                                   |
| 01 "d" database id (4) "s" name            | as 01 "s" name                              |
| 01 "d" database id (4) "t" key             | as 01 "t" key                               |
| 02 table id (4 bytes) primary key          | the row, see `rows`                         |
| 02 table id (4 bytes) row id (16 bytes)    | the row of a table without a primary key    |
| 03 table id (4) 00000000 ...               | the table's statistics, `statistics.records`|
| 03 table id (4) fffffffe ...               | a value of a row, `long_values`             |
| 03 table id (4) ffffffff and the row's key | the row's note, `mvcc.row_versions`         |
| from its 6th byte on                       |                                             |
| 03 table id (4) index id (4)               | while the index is being built: the key of  |
|                                            | the row with which the build continues      |
| 03 table id (4) index id (4) values        | the row's key; for entries of a unique      |
|                                            | index without NULL                          |
| 03 table id (4) index id (4) values and    | the row's key; for all other entries        |
| the row's key from its 6th byte on         | (an inverted index has a term for values)   |

Integers are big-endian. `values.key_codec` encodes the values of a primary key or an index, so rows and entries are
stored in the order of these values. A row id consists of the statement's time in µs (8 bytes), the number of writes
that the transaction made before the statement (4), and the number of the row in the statement (4). So rows with a row
id are stored in the order of their insertion.
"""

from __future__ import annotations

from enum import Enum
from struct import Struct
from typing import Final

from mynode.base.caches import cached
from mynode.mvcc.keyspace import CATALOG, COLLECTED, FIRST_DATABASE, INDEXES, ROWS, DatabaseId
from mynode.relation.names import TEMPORARY, RelationKey

NEXT_ID: Final = CATALOG + b"n"
DATABASES: Final = CATALOG + b"b"
DATABASES_END: Final = COLLECTED
DEFAULTS: Final = CATALOG + b"g"
DEFAULTS_END: Final = CATALOG + b"h"
LEVELS_EXPECTED: Final = CATALOG + b"l"
ACCESS_CHANGED: Final = CATALOG + b"p"
ROLES: Final = CATALOG + b"r"
ROLES_END: Final = CATALOG + b"s"
SUBSCRIPTIONS: Final = CATALOG + b"w"
SCHEMA_LOCKS: Final = CATALOG + b"~"
"""No record has this prefix. It is for locks on the objects in the catalog."""
_CHANGED: Final = b"c"
_SCHEMAS: Final = b"s"
_TABLES: Final = b"t"
_TABLES_END: Final = b"u"
_DATABASE: Final = Struct(">1s1sI")
CATALOG_END: Final = bytes((CATALOG[0] + 1,))

ABOVE: Final = b"\xff"
"""`prefix + ABOVE` is above every key in which an encoded value follows `prefix`."""

ROW_ID: Final = Struct(">QII")
ROW_ID_STATEMENT: Final = Struct(">QI")
"""The part of a row id that all rows of a statement have in common."""

ROW_PREFIX_BYTES: Final = 5

_LONG_VALUES: Final = 0xFFFF_FFFE
"""No index has this id."""
_TABLE_PREFIX: Final = Struct(">1sI")
_INDEX_PREFIX: Final = Struct(">1sII")


class RecordKind(Enum):
    """The kinds of records in the catalog, by their letters. A mark defines nothing."""

    DATABASE = b"b"
    ADDITIONS = b"e"
    ROUTINE = b"f"
    DEFAULTS = b"g"
    PUBLICATIONS = b"o"
    ACCESS = b"p"
    ROLE = b"r"
    SCHEMA = b"s"
    RELATION = b"t"
    SUBSCRIPTION = b"w"
    MARK = b"c"


_KINDS: Final = {kind.value: kind for kind in RecordKind}


def record_kind(key: bytes) -> tuple[RecordKind, DatabaseId, bytes]:
    """For a key in the catalog: the kind of its record, its database, and the rest of the key."""
    database, start = (_DATABASE.unpack_from(key)[2], _DATABASE.size) if key[1:2] == b"d" else (FIRST_DATABASE, 1)
    return _KINDS.get(key[start : start + 1], RecordKind.MARK), database, key[start + 1 :]


def database_key(name: str) -> bytes:
    """The key of the record of a database."""
    return DATABASES + name.encode()


def _names(database: DatabaseId) -> bytes:
    """The key prefix of a database's named objects. Table ids need none: they are unique in the cluster."""
    return CATALOG if database == FIRST_DATABASE else _DATABASE.pack(CATALOG, b"d", database)


def database_range(database: DatabaseId) -> tuple[bytes, bytes]:
    """The half-open key range of all records of a database other than the first."""
    return _names(database), _names(database) + ABOVE


def in_database(key: bytes, database: DatabaseId) -> bytes:
    """The key that a record of one database has in another."""
    kind, _, name = record_kind(key)
    return _names(database) + kind.value + name


def changed_key(database: DatabaseId) -> bytes:
    """The key that all changes of the database's catalog write."""
    return _names(database) + _CHANGED


def temporary_changed_key(database: DatabaseId) -> bytes:
    """The key that changes of temporary tables write instead of `changed_key`."""
    return changed_key(database) + b"t"


def tables_range(database: DatabaseId) -> tuple[bytes, bytes]:
    """The half-open key range of a database's table and view records."""
    prefix = _names(database)
    return prefix + _TABLES, prefix + _TABLES_END


@cached(4)
def table_record_key(key: RelationKey, database: DatabaseId) -> bytes:
    """The key of the record of a table or view."""
    return _names(database) + _TABLES + key.encode()


def schemas_range(database: DatabaseId) -> tuple[bytes, bytes]:
    """The half-open key range of a database's schema records."""
    prefix = _names(database)
    return prefix + _SCHEMAS, prefix + _TABLES


def shared_schemas_ranges(database: DatabaseId) -> tuple[tuple[bytes, bytes], ...]:
    """Like `schemas_range`, without the schemas of temporary tables."""
    (low, high), temporary = schemas_range(database), schema_record_key(f"{TEMPORARY}_", database)
    return (low, temporary), (temporary + ABOVE, high)


def schema_record_key(name: str, database: DatabaseId) -> bytes:
    """The key of the record of a schema."""
    return _names(database) + _SCHEMAS + name.encode()


def additions_key(database: DatabaseId) -> bytes:
    """The key of the record with a database's extensions and text search objects."""
    return _names(database) + b"e"


def publications_key(database: DatabaseId) -> bytes:
    """The key of the record with a database's publications."""
    return _names(database) + b"o"


def routines_range(database: DatabaseId) -> tuple[bytes, bytes]:
    """The half-open key range of a database's functions and procedures."""
    prefix = _names(database)
    return prefix + b"f", prefix + b"g"


def routine_record_key(routine_id: int, database: DatabaseId) -> bytes:
    """The key of the record of a function or procedure."""
    return _names(database) + b"f" + routine_id.to_bytes(4)


def row_prefix(table_id: int) -> bytes:
    """The prefix of the keys of the table's rows, 5 bytes."""
    return _TABLE_PREFIX.pack(ROWS, table_id)


def index_prefix_of_table(table_id: int) -> bytes:
    """The prefix of the keys of all index entries of the table, 5 bytes."""
    return _TABLE_PREFIX.pack(INDEXES, table_id)


def index_prefix(table_id: int, index_id: int) -> bytes:
    """The prefix of the keys of the index's entries, 9 bytes."""
    return _INDEX_PREFIX.pack(INDEXES, table_id, index_id)


def long_value_prefix(table_id: int) -> bytes:
    """The prefix of the keys of the values that are stored apart from the table's rows, 9 bytes."""
    return index_prefix(table_id, _LONG_VALUES)


def is_long_value(key: bytes) -> bool:
    """Whether the key has a `long_value_prefix`."""
    return key.startswith(INDEXES) and key.startswith(_LONG_VALUES.to_bytes(4), ROW_PREFIX_BYTES)
