"""The records of the catalog: msgpack maps. A missing field has its default, so new fields can be added at any time.

| record      | fields                                                                                               |
|-------------|------------------------------------------------------------------------------------------------------|
| table       | format (3), id, name, columns, slots; primary_key, shortest_record (default: slots), checks,         |
|             | foreign_keys, referenced_by (keys), indexes, schema (default: public), on_commit                     |
| view        | format (3), name, columns (name, type as below), query, uses; schema (default: public)               |
| use         | only for an older text: name in it, key now, columns (name in the text, slot)                        |
| type        | a map with name, oid, array_oid and labels for an enumerated type, otherwise its name as text        |
|             | a composite type is a map with its name, oids and entries                                            |
| schema      | format (3), id, name; types: name, type; not_null, default, checks (names and conditions);           |
|             | id, base. A column can have such a domain. A record of `public` without a name means it was dropped |
| database    | format (3); its owner and privileges; connection_limit, allows_connections, is_template              |
| sequence    | format (3), sequence: id, counter, name, type, first, start, minimum, maximum; increment, cache      |
|             | (default: 1), cycles (default: false), belongs_to (key, slot), schema (default: public)              |
| column      | name, type (as below), slot; not_null (default: false), default, identity, missing (a record of one  |
|             | value, see `records`; default: NULL), generated;             sequence (a copy), or only the counter   |
|             | and first_number (default: 1) of a usual one (`_usual_sequence`). Tables that are older than         |
|             | sequences have only these                                                                            |
| primary key | name, columns (positions); included (since format 6)                                                 |
| check       | name, condition                                                                                      |
| foreign key | name, columns (positions), table, referenced (names); on_delete, on_update (default: NO ACTION),     |
|             | match_full, deferrable, deferred (default: false). The table is given by its key                     |
| index       | id, name, columns; unique, constraint, building (default: false), condition, included                |
|             | (positions), classes (operator classes), deferred (default: false)                                   |
| key column  | position (-1 for an expression); descending, nulls_first (default: false), expression                |

Tables, views, schemas and databases have an owner (the id of a role; default: 10) and grants (`acl`). By
default there are no grants, but everybody may use `public` and connect to databases. Everything except uses and key
columns can have a comment. Primary keys and indexes can also have a constraint_comment. Tables and views can
have triggers (`routines`). Schemas and databases can have default_grants (creator, kind, grants).

Checks and foreign keys can have not_valid, indexes nulls_are_equal and primary (default: false), and views options.
Checks and foreign keys can have is_enforced (default: true), checks no_inherit and is_retested, and keys and indexes
has_period.
Columns can have null_constraint (name, not_valid, no_inherit, comment) and virtual.
Indexes can also have method (default: btree), inverted (default: false) and searched_with (`extensions`).
Indexes can have options, operators, may_defer, routine_copies and rules (pairs of a subject and a version).
Tables can have options, unlogged and extended_statistics (the fields of `schema.ExtendedStatistics`).
Tables can have partitioning (strategy, keys, revision, rules) and partition (parent, kinds, values).
Tables can have materialized (the fields of a view), unpopulated, row_security, forces_row_security and policies (id,
name, command, permissive, roles, the fields of two views or nil, comment). Views can have defaults (one per column).
Views and composite types can have column_comments (one per column).
Views can have an id, tables and indexes a first_id, and composite types dropped (a count). Enumerated and composite
types have slots, unless these are the ordinals.
"""

from __future__ import annotations

from typing import Any, Final, TypeAlias
from zlib import crc32

import msgpack
from msgspec.structs import astuple

from mynode.base.caches import cached
from mynode.base.frozen import replace
from mynode.base.invariant import invariant, unreachable
from mynode.mvcc.keyspace import DatabaseId
from mynode.relation.extensions import OLDER_STEMMERS, decode_additions, encode_additions
from mynode.relation.names import PUBLIC, RelationKey, name_of, relation_key, schema_of
from mynode.relation.records import decode_record, encode_record
from mynode.relation.roles import SUPERUSER_ID, DefaultGrants, Grant
from mynode.relation.routines import decode_triggers, encode_triggers
from mynode.relation.schema import (
    FIRST_SCHEMA,
    NO_ID,
    Check,
    Column,
    Database,
    ExtendedStatistics,
    ForeignKey,
    Identity,
    Index,
    KeyColumn,
    Locale,
    NotNull,
    OnCommit,
    Partition,
    Partitioning,
    Policy,
    PrimaryKey,
    Published,
    ReferentialAction,
    Schema,
    Sequence,
    Table,
    UserType,
    View,
    ViewColumn,
    ViewUse,
)
from mynode.values.casts import MOST
from mynode.values.types import (
    BIGINT,
    BPCHAR,
    FIXED_COLLATIONS,
    FLOAT,
    INTEGER,
    INTERVAL,
    REAL,
    SMALLINT,
    TIMESTAMP,
    TIMESTAMPTZ,
    VARBIT,
    VARCHAR,
    Category,
    Collating,
    SqlType,
    array_of,
    collated,
    composite_type,
    enum_type,
    is_collatable,
    is_composite,
    keyed,
    multirange_of,
    range_type,
    range_within,
    type_from_text,
    type_of_oid,
    uncollated,
)

_FORMAT: Final = 3

_Fields: TypeAlias = dict[str, Any]


def encode_table(table: Table) -> bytes:
    """The record of a table. Equal tables have equal records."""
    primary_key = table.primary_key
    encoded: bytes = msgpack.packb(
        _without_defaults(
            {
                "format": _FORMAT,
                "id": table.id,
                "name": table.name,
                "columns": [_encode_column(column, table.key) for column in table.columns],
                "slots": table.slots,
                "shortest_record": None if table.shortest_record == table.slots else table.shortest_record,
                "primary_key": primary_key and _encode_primary_key(primary_key),
                "checks": list(map(_encode_check, table.checks)),
                "foreign_keys": [_encode_foreign_key(foreign_key) for foreign_key in table.foreign_keys],
                "referenced_by": table.referenced_by,
                "indexes": [_encode_index(index) for index in table.indexes],
                "comment": table.comment,
                "schema": None if table.schema == PUBLIC else table.schema,
                "on_commit": table.on_commit and table.on_commit.value,
                "ignores_references": table.ignores_references,
                "triggers": encode_triggers(table.triggers),
                "partitioning": table.partitioning and astuple(table.partitioning),
                "partition": table.partition and astuple(table.partition),
                "materialized": table.query and _view_fields(table.query),
                "unpopulated": not table.is_populated,
                "row_security": table.has_row_security,
                "forces_row_security": table.forces_row_security,
                "first_id": table.first_id,
                "replica_identity": table.replica_identity != "d" and table.replica_identity,
                "identity_index": table.identity_index,
                "published": list(map(astuple, table.published)),
                "extended_statistics": list(map(astuple, table.extended_statistics)),
                "options": table.options,
                "unlogged": table.is_unlogged,
                "policies": [_encode_policy(policy) for policy in table.policies],
                **_access(table),
            },
            required=("id", "columns", "slots", *(["shortest_record"] if table.shortest_record < table.slots else [])),
        )
    )
    return encoded


def encode_view(view: View) -> bytes:
    """The record of a view. Equal views have equal records."""
    encoded: bytes = msgpack.packb(_view_fields(view))
    return encoded


def _view_fields(view: View) -> _Fields:
    fields: _Fields = {
        "format": _FORMAT,
        "name": view.name,
        "columns": [(column.name, _encode_type(column.type)) for column in view.columns],
        "query": view.query,
        "uses": [(use.written, use.table, use.columns) for use in view.uses],
    }
    if view.id:
        fields["id"] = view.id
    if view.options:
        fields["options"] = view.options
    if view.schema != PUBLIC:
        fields["schema"] = view.schema
    if view.triggers:
        fields["triggers"] = encode_triggers(view.triggers)
    if any(column.default for column in view.columns):
        fields["defaults"] = [column.default for column in view.columns]
    if any(column.domain for column in view.columns):
        fields["domains"] = [column.domain and _encode_user_type(column.domain) for column in view.columns]
    return _commented(fields, view) | _access(view) | _column_comments(view.columns)


def _column_comments(columns: tuple[ViewColumn, ...]) -> _Fields:
    comments = [column.comment for column in columns]
    return {"column_comments": comments} if any(comments) else {}


def _with_comments(columns: tuple[ViewColumn, ...], comments: tuple[str | None, ...] | None) -> tuple[ViewColumn, ...]:
    if comments is None:
        return columns
    return tuple(replace(column, comment=comment) for column, comment in zip(columns, comments, strict=True))


def _decode_view(fields: _Fields) -> View:
    defaults = fields.get("defaults") or [None] * len(fields["columns"])
    domains = fields.get("domains") or [None] * len(defaults)
    columns = tuple(
        ViewColumn(name, _decode_type(type_), domain and _decode_user_type(domain), default)
        for (name, type_), domain, default in zip(fields["columns"], domains, defaults, strict=True)
    )
    uses = tuple(ViewUse(*use) for use in fields["uses"])
    return View(
        fields["name"],
        _with_comments(columns, fields.get("column_comments")),
        fields["query"],
        uses,
        fields.get("comment"),
        fields.get("schema", PUBLIC),
        **_decode_access(fields),
        options=fields.get("options", ()),
        id=fields.get("id", NO_ID),
        triggers=decode_triggers(fields.get("triggers")),
    )


def _encode_policy(policy: Policy) -> list[object]:
    return [_view_fields(each) if isinstance(each, View) else each for each in astuple(policy)]


def _decode_policy(values: tuple[Any, ...]) -> Policy:
    decoded: list[Any] = [_decode_view(each) if isinstance(each, dict) else each for each in values]
    return Policy(*decoded)


def encode_sequence(sequence: Sequence) -> bytes:
    """The record of a sequence. Equal sequences have equal records."""
    encoded: bytes = msgpack.packb({"format": _FORMAT, "sequence": _sequence_fields(sequence)})
    return encoded


@cached(4, len)
def decode_relation(record: bytes) -> Table | View | Sequence:
    """The table, view or sequence of a record. A change of the schema reads the same records several times."""
    fields: _Fields = msgpack.unpackb(record, use_list=False)
    format_number = fields["format"]
    invariant(format_number == _FORMAT, f"catalog records of format {format_number} are not known")
    if "sequence" in fields:
        return _decode_sequence(fields["sequence"])
    return _decode_view(fields) if "query" in fields else _decode_table(fields)


def _decode_table(fields: _Fields) -> Table:
    primary_key = fields.get("primary_key")
    slots: int = fields["slots"]
    key = relation_key(fields.get("schema", PUBLIC), fields["name"])
    return Table(
        fields["id"],
        fields["name"],
        tuple(_decode_column(column, key) for column in fields["columns"]),
        primary_key and PrimaryKey(**primary_key),
        slots,
        fields.get("shortest_record", slots),
        tuple(Check(**check) for check in fields.get("checks", ())),
        tuple(map(_decode_foreign_key, fields.get("foreign_keys", ()))),
        fields.get("referenced_by", ()),
        tuple(map(_decode_index, fields.get("indexes", ()))),
        fields.get("comment"),
        fields.get("schema", PUBLIC),
        **_decode_access(fields),
        on_commit=OnCommit(fields["on_commit"]) if "on_commit" in fields else None,
        ignores_references=fields.get("ignores_references", False),
        partitioning=Partitioning(*fields["partitioning"]) if "partitioning" in fields else None,
        partition=Partition(*fields["partition"]) if "partition" in fields else None,
        query=_decode_view(fields["materialized"]) if "materialized" in fields else None,
        first_id=fields.get("first_id", NO_ID),
        replica_identity=fields.get("replica_identity", "d"),
        identity_index=fields.get("identity_index", 0),
        published=_decode_published(fields),
        extended_statistics=tuple(ExtendedStatistics(*each) for each in fields.get("extended_statistics", ())),
        options=fields.get("options", ()),
        is_unlogged="unlogged" in fields,
        is_populated="unpopulated" not in fields,
        has_row_security="row_security" in fields,
        forces_row_security="forces_row_security" in fields,
        policies=tuple(map(_decode_policy, fields.get("policies", ()))),
        triggers=decode_triggers(fields.get("triggers")),
    )


def _decode_published(fields: _Fields) -> tuple[Published, ...]:
    return tuple(Published(*each) for each in fields.get("published", ()))


def encode_schema(schema: Schema | None) -> bytes:
    """The record of a schema. None means that `public` was dropped."""
    fields: _Fields = {"format": _FORMAT}
    if schema is not None:
        access = _access(schema, _usual_grants(schema.name))
        named = {"id": schema.id, "name": schema.name, "comment": schema.comment, **access}
        named["published"] = list(map(astuple, schema.published))
        fields |= _without_defaults({**named, "types": list(map(_encode_user_type, schema.types))}, required=("id",))
    encoded: bytes = msgpack.packb(fields)
    return encoded


def decode_schema(record: bytes) -> Schema | None:
    """The schema of a record. None means that `public` was dropped."""
    fields: _Fields = msgpack.unpackb(record, use_list=False)
    if "name" not in fields:
        return None
    name, types = fields["name"], tuple(map(_decode_user_type, fields.get("types", ())))
    access = _decode_access(fields, _usual_grants(name))
    return Schema(fields["id"], name, fields.get("comment"), types=types, published=_decode_published(fields), **access)


def _encode_user_type(type_: UserType) -> _Fields:
    fields: _Fields = {"name": type_.name, "type": _encode_type(type_.type), "not_null": type_.not_null}
    if type_.owner != SUPERUSER_ID:
        fields["owner"] = type_.owner
    if type_.attributes:
        fields["attributes"] = [
            (each.name, _encode_type(each.type), *([_encode_user_type(each.domain)] if each.domain else []))
            for each in type_.attributes
        ]
        fields |= _column_comments(type_.attributes)
    checks = [
        (check.name, check.condition, *((check.comment, check.not_valid) if check.comment or check.not_valid else ()))
        for check in type_.checks
    ]
    more = {"id": type_.id, "base": type_.base and _encode_user_type(type_.base), "comment": type_.comment}
    fields |= {"is_array": type_.is_array, "dropped": type_.dropped, "not_null_name": type_.not_null_name}
    return _without_defaults({**fields, "default": type_.default, "checks": checks, **more}, required=("name",))


def _decode_user_type(fields: _Fields) -> UserType:
    checks = tuple(Check(*check) for check in fields.get("checks", ()))
    base = _decode_user_type(fields["base"]) if "base" in fields else None
    attributes = tuple(
        ViewColumn(name, _decode_type(type_), _decode_user_type(domain[0]) if domain else None)
        for name, type_, *domain in fields.get("attributes", ())
    )
    attributes = _with_comments(attributes, fields.pop("column_comments", None))
    found = UserType(
        **{**fields, "attributes": attributes, "type": _decode_type(fields["type"]), "checks": checks, "base": base}
    )
    if found.id is None and found.name != found.type.name:  # The first domains were stored without an oid.
        return replace(found, id=crc32(found.name.encode()) | 2**31)
    return found


_DATABASE_OPTIONS: Final = ("connection_limit", "allows_connections", "is_template", "comment", "stemmers")


def encode_database(database: Database) -> bytes:
    """The record of a database, which contains its owner, privileges and options."""
    options = {name: getattr(database, name) for name in _DATABASE_OPTIONS}
    if database.locale != Locale():
        options["locale"] = astuple(database.locale)
    encoded: bytes = msgpack.packb({"format": _FORMAT, **_access(database, Database().grants), **options})
    return encoded


def decode_database(record: bytes, number: DatabaseId, name: str) -> Database:
    """The database with this id and name, and the owner, privileges and options of a record."""
    fields = {"stemmers": OLDER_STEMMERS} | msgpack.unpackb(record)
    options = {name: fields[name] for name in _DATABASE_OPTIONS if name in fields}
    options["locale"] = Locale(*fields.get("locale", ()))
    return Database(number, name, **_decode_access(fields, Database().grants), **options)


def _usual_grants(schema: str) -> tuple[Grant, ...]:
    return FIRST_SCHEMA.grants if schema == PUBLIC else ()


def _access(of: Table | View | Sequence | Schema | Database, usual: tuple[Grant, ...] = ()) -> _Fields:
    """The fields `owner` and `grants`, unless they have their defaults. `usual` holds the default grants."""
    owner = {} if of.owner == SUPERUSER_ID else {"owner": of.owner}
    defaults = {"default_grants": of.default_grants} if isinstance(of, (Schema, Database)) and of.default_grants else {}
    return owner | defaults | ({} if of.grants == usual else {"grants": [grant.encoded for grant in of.grants]})


def _decode_access(fields: _Fields, usual: tuple[Grant, ...] = ()) -> _Fields:
    grants = tuple(Grant(*each) for each in fields["grants"]) if "grants" in fields else usual
    found = {"owner": fields.get("owner", SUPERUSER_ID), "grants": grants}
    if "default_grants" in fields:
        found["default_grants"] = tuple(
            DefaultGrants(creator, kind, tuple(Grant(*each) for each in given))
            for creator, kind, given in fields["default_grants"]
        )
    return found


def _encode_column(column: Column, table: RelationKey) -> _Fields:
    sequence = column.sequence
    usual = sequence and _usual_sequence(table, column, sequence.counter, sequence.first)
    return _without_defaults(
        {
            "name": column.name,
            "type": _encode_type(column.type),
            "slot": column.slot,
            "not_null": column.not_null,
            "default": column.default,
            "identity": column.identity and column.identity.value,
            "counter": sequence and sequence == usual and sequence.counter,
            "missing": None if column.missing is None else encode_record((column.missing,)),
            "comment": column.comment,
            "domain": column.domain and _encode_user_type(column.domain),
            "first_number": sequence and sequence == usual and sequence.first != 1 and sequence.first,
            "sequence": sequence and sequence != usual and _sequence_fields(sequence),
            "generated": column.generated,
            "virtual": column.is_virtual,
            "null_constraint": column.null_constraint and astuple(column.null_constraint),
            "spaces": BPCHAR in uncollated(column.type).parts() and not column.drops_spaces,
        },
        required=("slot",),
    )


def _with_older_collation(type_: SqlType, name: str | None) -> SqlType:
    """Before 0.4.0, "C" and its aliases were a field of the column, and any type could have them."""
    return collated(type_, FIXED_COLLATIONS[name]) if name in FIXED_COLLATIONS and is_collatable(type_) else type_


def _decode_column(fields: _Fields, table: RelationKey) -> Column:
    identity, missing = fields.get("identity"), fields.get("missing")
    column = Column(
        fields["name"],
        _with_older_collation(_decode_type(fields["type"]), fields.get("collation")),
        fields.get("not_null", False),
        fields["slot"],
        fields.get("default"),
        identity and Identity(identity),
        None,
        None if missing is None else decode_record(missing)[0],
        fields.get("comment"),
        fields.get("generated"),
        null_constraint=NotNull(*fields["null_constraint"]) if "null_constraint" in fields else None,
        is_virtual="virtual" in fields,
    )
    if "spaces" not in fields and BPCHAR in uncollated(column.type).parts():
        column = replace(column, drops_spaces=True)
    if "domain" in fields:
        column = replace(column, domain=_decode_user_type(fields["domain"]))
    if "sequence" in fields:
        return replace(column, sequence=_decode_sequence(fields["sequence"]))
    if "counter" in fields:
        first = fields.get("first_number", 1)
        return replace(column, sequence=_usual_sequence(table, column, fields["counter"], first))
    return column


def _usual_sequence(table: RelationKey, column: Column, counter: int, first: int) -> Sequence | None:
    """The sequence of a column whose record stores only these two numbers; None if it is not an integer column."""
    if column.type not in MOST:
        return None
    name, most = f"{name_of(table)}_{column.name}_seq", MOST[column.type]
    usual = Sequence(counter, name, column.type, counter, first, 1, 1, most, schema=schema_of(table))
    return replace(usual, belongs_to=(table, column.slot))


def _sequence_fields(sequence: Sequence) -> _Fields:
    fields: _Fields = {field: getattr(sequence, field) for field in _SEQUENCE_FIELDS}
    fields |= {"type": _encode_type(sequence.type), "schema": None if sequence.schema == PUBLIC else sequence.schema}
    fields |= {"owner": None, "grants": None} | _access(sequence)
    for field in ("increment", "cache"):
        if fields[field] == 1:
            del fields[field]
    return _without_defaults(fields, required=("first", "start", "minimum", "maximum"))


def _decode_sequence(fields: _Fields) -> Sequence:
    return Sequence(**{**fields, "type": _decode_type(fields["type"]), **_decode_access(fields)})


_SEQUENCE_FIELDS: Final = Sequence.__struct_fields__


_TYPE_NAMES: Final = {
    SMALLINT: "INT2",
    INTEGER: "INT4",
    BIGINT: "INTEGER",
    REAL: "FLOAT4",
    FLOAT: "FLOAT",
    BPCHAR: "CHAR",
    VARBIT: "VARBIT",
    VARCHAR: "VARCHAR",
    TIMESTAMP: "TIMESTAMP",
    TIMESTAMPTZ: "TIMESTAMP WITH TIME ZONE",
}
"""The types that have a different name in catalog records.

Early versions had only 64-bit integers (INTEGER) and 64-bit floats (FLOAT). In records these names keep that meaning,
so that equal tables have equal records whichever version wrote them.
"""
_TYPES: Final = {"INTEGER": BIGINT, "FLOAT": FLOAT, "BPCHAR": BPCHAR}


@cached(500)
def _encode_type(type_: SqlType) -> str | _Fields:
    single = type_.element or type_
    if type_.collation is not None:
        kind = "collation" if type_.is_keyed else "unkeyed"
        return {kind: type_.collation[:2], "of": _encode_type(uncollated(type_))}
    slots = {} if single.slots == tuple(range(len(single.slots))) else {"slots": single.slots}
    if single.category is Category.ENUM:
        fields = {field: getattr(single, field) for field in ("name", "oid", "array_oid", "labels")}
        return {"enum": fields | slots, "array": type_.element is not None}
    if is_composite(single):
        entries = [(name, _encode_type(entry)) for name, entry in single.fields]
        parts = single.name, single.oid, single.array_oid, entries
        return {"composite": parts, "array": type_.element is not None, **slots}
    if (own := range_within(type_)) is not None and own.subtype is not None and type_of_oid(own.oid) is None:
        bounds = own.name, own.oid, own.array_oid, _encode_type(own.subtype), own.multirange
        return {"range": bounds, "multirange": own is not single, "array": type_.element is not None}
    if type_.element is not None:
        return f"{_encode_type(type_.element)}[]"
    if type_.base is INTERVAL:
        return type_.name.upper()
    name = _TYPE_NAMES.get(type_.base, type_.base.name.upper())
    if not type_.modifiers:
        return "BPCHAR" if type_ is BPCHAR else name
    first, space, rest = name.strip('"').partition(" ")
    return f"{first}({','.join(map(str, type_.modifiers))}){space}{rest}"


def _decode_type(text: str | _Fields) -> SqlType:
    if not isinstance(text, str):
        if "collation" in text:
            return keyed(_decode_type(text["of"]), Collating(*text["collation"]))
        if "unkeyed" in text:
            return collated(_decode_type(text["of"]), Collating(*text["unkeyed"]))
        if "composite" in text:
            name, oid, array_oid, entries = text["composite"]
            fields = tuple((field, _decode_type(each)) for field, each in entries)
            own = composite_type(name, oid, array_oid, fields, text.get("slots", ()))
        elif "range" in text:
            name, oid, array_oid, subtype, multirange = text["range"]
            own = range_type(name, oid, array_oid, _decode_type(subtype), multirange)
            own = multirange_of(own) if text["multirange"] else own
        else:
            own = enum_type(**text["enum"])
        return (array_of(own) or own) if text["array"] else own
    name = text.removesuffix("[]")
    found = _TYPES.get(name) or type_from_text(name)
    if found is not None and name != text:
        found = array_of(found)
    return found or unreachable(f"a catalog record has the unknown type {text}")


def _encode_check(check: Check) -> _Fields:
    flags = {field: True for field in ("not_valid", "no_inherit", "is_retested") if getattr(check, field)}
    return _commented({"name": check.name, "condition": check.condition}, check) | flags | _unless_enforced(check)


def _unless_enforced(constraint: Check | ForeignKey) -> _Fields:
    return {} if constraint.is_enforced else {"is_enforced": False}


def _encode_foreign_key(foreign_key: ForeignKey) -> _Fields:
    fields: _Fields = {
        "name": foreign_key.name,
        "columns": foreign_key.columns,
        "table": foreign_key.table,
        "referenced": foreign_key.referenced,
    }
    for field, action in (("on_delete", foreign_key.on_delete), ("on_update", foreign_key.on_update)):
        if action is not ReferentialAction.NO_ACTION:
            fields[field] = action.value
    for field in ("match_full", "deferrable", "deferred", "not_valid", "set_on_delete", "has_period"):
        if value := getattr(foreign_key, field):
            fields[field] = value
    return _commented(fields, foreign_key) | _unless_enforced(foreign_key)


def _decode_foreign_key(fields: _Fields) -> ForeignKey:
    on_delete, on_update = (
        ReferentialAction(fields.get(field, ReferentialAction.NO_ACTION)) for field in ("on_delete", "on_update")
    )
    return ForeignKey(
        fields["name"],
        fields["columns"],
        fields["table"],
        fields["referenced"],
        on_delete,
        on_update,
        fields.get("match_full", False),
        fields.get("comment"),
        fields.get("deferrable", False),
        fields.get("deferred", False),
        fields.get("not_valid", False),
        fields.get("set_on_delete", ()),
        fields.get("is_enforced", True),
        fields.get("has_period", False),
    )


def _encode_primary_key(key: PrimaryKey) -> _Fields:
    fields = _commented({"name": key.name, "columns": key.columns}, key)
    fields = {**fields, "included": key.included} if key.included else fields
    return fields if key.constraint_comment is None else {**fields, "constraint_comment": key.constraint_comment}


def _encode_index(index: Index) -> _Fields:
    return _without_defaults(
        {
            "id": index.id,
            "name": index.name,
            "columns": [
                _without_defaults(
                    {
                        "position": column.ordinal,
                        "descending": column.descending,
                        "nulls_first": column.nulls_first,
                        "expression": column.expression,
                    },
                    required=("position",),
                )
                for column in index.columns
            ],
            "unique": index.is_unique,
            "constraint": index.is_constraint,
            "building": not index.is_ready,
            "comment": index.comment,
            "constraint_comment": index.constraint_comment,
            "condition": index.condition,
            "included": index.included,
            "classes": index.classes,
            "deferred": index.deferred,
            "nulls_are_equal": index.nulls_are_equal,
            "primary": index.is_primary,
            "method": index.method != "btree" and index.method,
            "inverted": index.is_inverted,
            "operators": index.operators,
            "may_defer": index.may_defer,
            "options": index.options,
            "unattached": index.unattached,
            "has_period": index.has_period,
            "first_id": index.first_id,
            "routine_copies": index.routine_copies,
            "rules": index.rules,
            "searched_with": encode_additions(index.searched_with),
        },
        required=("id",),
    )


def _decode_index(fields: _Fields) -> Index:
    return Index(
        fields["id"],
        fields["name"],
        tuple(KeyColumn(column.pop("position"), **column) for column in fields["columns"]),
        fields.get("unique", False),
        fields.get("constraint", False),
        not fields.get("building", False),
        fields.get("comment"),
        fields.get("constraint_comment"),
        fields.get("condition"),
        fields.get("included", ()),
        fields.get("classes", ()),
        fields.get("deferred", False),
        fields.get("nulls_are_equal", False),
        fields.get("primary", False),
        method=fields.get("method", "btree"),
        is_inverted=fields.get("inverted", False),
        operators=fields.get("operators", ()),
        first_id=fields.get("first_id", NO_ID),
        may_defer=fields.get("may_defer", False),
        options=fields.get("options", ()),
        unattached=fields.get("unattached", ()),
        has_period=fields.get("has_period", False),
        routine_copies=fields.get("routine_copies", b""),
        rules=fields.get("rules", ()),
        searched_with=decode_additions(fields.get("searched_with")),
    )


def _commented(fields: _Fields, of: PrimaryKey | Check | ForeignKey | View) -> _Fields:
    return fields if of.comment is None else {**fields, "comment": of.comment}


def _without_defaults(fields: _Fields, *, required: tuple[str, ...]) -> _Fields:
    """The fields without those that are None, False, 0 or empty, unless they are required."""
    return {name: value for name, value in fields.items() if value or name in required}
