"""The functions about replication slots, positions and publications.

As in PostgreSQL, slots are outside of transactions: a rollback undoes nothing that these functions have done.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from hashlib import blake2b
from itertools import product
from typing import Final

from mynode.base.sql_errors import (
    ActiveTransactionError,
    CharacterNotInRepertoireError,
    FeatureNotSupportedError,
    InvalidParameterValueError,
    NullValueNotAllowedError,
    PrerequisiteStateError,
    UndefinedObjectError,
)
from mynode.mvcc.events import encode
from mynode.mvcc.keyspace import EMITTERS
from mynode.mvcc.slots import Position, Slot, check_valid, current_position
from mynode.relation.composites import OBJECT_NAMER
from mynode.relation.events import Emitted
from mynode.relation.publications import identity_key, is_replicable
from mynode.relation.schema import Table
from mynode.sql.builtins.function import Function
from mynode.sql.builtins.series import returning
from mynode.sql.builtins.slots import (
    Creator,
    Slots,
    awaited,
    check_may_drop,
    check_may_replicate,
    check_plugin,
    check_readable,
    node_slots,
)
from mynode.sql.catalog.names import use_types
from mynode.sql.catalog.objects import objects_of
from mynode.sql.catalog.privileges import current_role
from mynode.sql.catalog.publications import published_tables
from mynode.sql.runtime.context import ExecutionContext
from mynode.values.arrays import Vector
from mynode.values.citext import Citext
from mynode.values.records import Record
from mynode.values.sorted_texts import lsn_of, number_of_lsn
from mynode.values.types import (
    BOOLEAN,
    BYTEA,
    INT2VECTOR,
    INTEGER,
    NAME,
    OID,
    PG_LSN,
    REGCLASS,
    TEXT,
    VOID,
    ObjectId,
    Row,
    SqlType,
    record_of,
)

_SEGMENT_BYTES: Final = 2**24


def _slots(context: ExecutionContext, *, changes: bool = True) -> Slots:
    check_may_replicate(current_role(context.unrecorded_catalog()))
    if context.backend().newest_view() is None:
        raise FeatureNotSupportedError("replication slots are available only on a node")
    if changes and context.settings is not None:
        context.settings.forbid_replay()
    return node_slots()


def _create(context: ExecutionContext, name: str, plugin: str, is_temporary: bool = False, *_: bool) -> Record:
    """Its last two arguments ask for prepared transactions, which do not exist, and for what all slots do: failover."""
    check_plugin(plugin)
    slots, transaction = _slots(context), context.transaction
    if transaction.lasting_writes.lacks_events:
        raise ActiveTransactionError("cannot create logical replication slot in transaction that has performed writes")
    slot = awaited(slots.create, name, transaction.database, plugin, Creator(context.backend().pid, is_temporary))
    return Record(("slot_name", "lsn"), (name, lsn_of(slot.position)))


def _free_slot(context: ExecutionContext, name: str, *, changes: bool = True) -> tuple[Slots, Slot]:
    slot = awaited((slots := _slots(context, changes=changes)).find, name)
    awaited(slots.check_free, slot, context.backend().pid)
    return slots, slot


def _drop(context: ExecutionContext, name: str) -> str:
    slots, slot = _free_slot(context, name)
    check_may_drop(current_role(context.unrecorded_catalog()), slot)
    awaited(slots.drop, slot)
    return ""


def _advance(context: ExecutionContext, name: str, lsn: Citext) -> Record:
    (slots, slot), position = _free_slot(context, name), number_of_lsn(lsn)
    if slot.database is None:
        raise FeatureNotSupportedError(f'replication slot "{name}" belongs to the cluster, which advances it itself')
    if position < slot.position:
        raise PrerequisiteStateError(f"cannot advance replication slot to {lsn}, minimum is {lsn_of(slot.position)}")
    return Record(("slot_name", "end_lsn"), (name, lsn_of(awaited(slots.confirm, slot, position).position)))


def _emit(context: ExecutionContext, is_transactional: bool, prefix: str, content: str | bytes, *_: bool) -> Citext:
    """Its last argument asks to flush, which always happens. Without a slot, nobody could read the message."""
    transaction = context.writer or context.transaction
    if context.backend().newest_view() is None:
        return lsn_of(_position(context))
    if not transaction.view.feed.has_readers:
        awaited(node_slots().fresh_view)  # A statement that writes may run before its node knows of a new slot.
    if not transaction.view.feed.has_readers:
        return lsn_of(_position(context))
    data = content.encode() if isinstance(content, str) else bytes(content)
    message = Emitted(transaction.database, prefix, data, is_transactional)
    if not is_transactional:
        if context.settings is not None:
            context.settings.forbid_replay()
        subject = blake2b(encode(message), digest_size=16).digest()
        return lsn_of(transaction.once(subject, None, partial(awaited, node_slots().emit, message)))
    if not (transaction.record_reads or context.backend().is_in_block):
        raise FeatureNotSupportedError(
            "this query cannot emit a transactional message, because it runs as a plain read",
            hint="Run it in a transaction.",
        )
    transaction.recorded_events()
    transaction.lasting_writes.record(encode(message))
    transaction.lasting_writes.put(EMITTERS + context.backend().pid.to_bytes(4), b"")
    return lsn_of(_position(context))


def _changes(
    context: ExecutionContext,
    name: str | None,
    lsn: Citext | None,
    most: int | None,
    *pairs: str | None,
    consumes: bool,
    is_binary: bool,
) -> Iterator[Row]:
    """The slot moves after the last row, so a query that stops early consumes nothing."""
    if name is None or None in pairs:
        raise NullValueNotAllowedError("the slot name and the options must not be null")
    if len(pairs) % 2:
        raise InvalidParameterValueError("the options must be pairs of a name and a value")
    if consumes:
        _check_runs_once(context)
    slots, slot = _free_slot(context, name, changes=consumes)
    check_readable(check_valid(slot, slot), context.transaction.database)
    view, namer = slots.newest_view(), OBJECT_NAMER.get()
    until, end = view.version, min(current_position(view), number_of_lsn(lsn) if lsn else 2**64)
    del view
    options = dict(zip(map(str, pairs[::2]), pairs[1::2], strict=True))
    decoder = context.services().decoder(slots.reader(), slot, options, slots.read_older)
    if decoder.is_binary and not is_binary:
        raise FeatureNotSupportedError(
            f'logical decoding output plugin "{slot.plugin}" produces binary output, but this function expects text',
            hint="Call the function with binary_changes in its name.",
        )
    try:
        for count, (position, number, data) in enumerate(decoder.messages(until, end), 1):
            yield lsn_of(position), number % 2**32, data if is_binary else _text_of(data)
            if position == decoder.position and 0 < (most or 0) <= count:
                break
    finally:
        use_types(context.unrecorded_catalog())
        OBJECT_NAMER.set(namer)
    if consumes:
        awaited(slots.confirm, slot, decoder.position)


def _text_of(data: bytes) -> str:
    """The content of a message can be any bytes."""
    with suppress(UnicodeDecodeError):
        if b"\0" not in data:
            return data.decode()
    raise CharacterNotInRepertoireError(
        'invalid byte sequence for encoding "UTF8"', hint="Call the function with binary_changes in its name."
    )


def _check_runs_once(context: ExecutionContext) -> None:
    """A statement that writes is run again after a conflict, and would not get the same changes again."""
    if context.routines is not None or context.transaction.notes.intents:
        raise FeatureNotSupportedError(
            "only a plain query can consume the changes of a replication slot",
            hint="Peek at the changes, and call pg_replication_slot_advance after your COMMIT.",
        )


def _current_lsn(context: ExecutionContext) -> Citext:
    return lsn_of(current_position(context.backend().fresh_view() or context.transaction.view))


def _position(context: ExecutionContext) -> Position:
    return current_position(context.backend().newest_view() or context.transaction.view)


def _file_name(lsn: Citext) -> str:
    """There are no such files, but monitoring queries ask."""
    high, low = divmod(number_of_lsn(lsn), 2**32)
    return f"{1:08X}{high:08X}{low // _SEGMENT_BYTES:08X}"


def _publication_tables(context: ExecutionContext, *names: str) -> Iterator[Row]:
    catalog = context.catalog()
    known = {each.name: each for each in catalog.publications}
    if missing := [name for name in names if name not in known]:
        raise UndefinedObjectError(f'publication "{missing[0]}" does not exist')
    for publication, table, _, columns, condition in published_tables([known[name] for name in names], catalog):
        yield publication.oid, table.oid, Vector(map(table.number_of, columns)) or None, condition


def _table_with(context: ExecutionContext, oid: ObjectId) -> Table | None:
    relation = objects_of(context.catalog()).relation_with(oid.oid)
    return relation.of if relation and relation.index is None and isinstance(relation.of, Table) else None


def _identity_index(context: ExecutionContext, oid: ObjectId) -> ObjectId | None:
    table = _table_with(context, oid)
    key = table and identity_key(table)
    index = table and key and objects_of(context.catalog()).relation(table.schema, key.name)
    return ObjectId(index.oid, context.facts().name_of(REGCLASS, index.oid) or index.name) if index else None


def _is_publishable(context: ExecutionContext, oid: ObjectId) -> bool | None:
    if objects_of(context.catalog()).relation_with(oid.oid) is None:
        return None
    return (table := _table_with(context, oid)) is not None and is_replicable(table)


def _slot_and(position: str) -> SqlType:
    return record_of((("slot_name", NAME), (position, PG_LSN)))


def _reading_functions() -> Iterator[Function]:
    for verb, is_binary in product(("get", "peek"), (False, True)):
        name = f"pg_logical_slot_{verb}_{'binary_' * is_binary}changes"
        columns = ("lsn", PG_LSN), ("xid", OID), ("data", BYTEA if is_binary else TEXT)
        rows = partial(_changes, consumes=verb == "get", is_binary=is_binary)
        plain = returning(name, (NAME, PG_LSN, INTEGER), columns, rows, takes_context=True)
        plain = replace(plain, strict=False, volatile=True)
        yield from (plain, replace(plain, parameters=(*plain.parameters, TEXT), variadic=True))


_WITH_CONTEXT: Final = partial(Function, takes_context=True)
_VOLATILE: Final = partial(_WITH_CONTEXT, volatile=True)
_OF_PUBLICATION: Final = ("pubid", OID), ("relid", OID), ("attrs", INT2VECTOR), ("qual", TEXT)
FUNCTIONS: Final = (
    *(
        _VOLATILE("pg_create_logical_replication_slot", (NAME, NAME, *[BOOLEAN] * more), _slot_and("lsn"), _create)
        for more in range(4)
    ),
    *(
        _VOLATILE("pg_logical_emit_message", (BOOLEAN, TEXT, content, *[BOOLEAN] * more), PG_LSN, _emit)
        for content, more in product((TEXT, BYTEA), range(2))
    ),
    _VOLATILE("pg_drop_replication_slot", (NAME,), VOID, _drop),
    _VOLATILE("pg_replication_slot_advance", (NAME, PG_LSN), _slot_and("end_lsn"), _advance),
    *_reading_functions(),
    *(
        _WITH_CONTEXT(f"pg_current_wal_{kind}lsn", (), PG_LSN, _current_lsn, volatile=True)
        for kind in ("", "insert_", "flush_")
    ),
    *(
        Function(f"pg_last_wal_{kind}_lsn", (), PG_LSN, lambda: None, nullable=True, stable=True)
        for kind in ("receive", "replay")
    ),
    Function("pg_walfile_name", (PG_LSN,), TEXT, _file_name),
    replace(
        returning("pg_get_publication_tables", (TEXT,), _OF_PUBLICATION, _publication_tables, takes_context=True),
        variadic=True,
    ),
    _WITH_CONTEXT("pg_get_replica_identity_index", (REGCLASS,), REGCLASS, _identity_index, nullable=True),
    _WITH_CONTEXT("pg_relation_is_publishable", (REGCLASS,), BOOLEAN, _is_publishable, nullable=True),
)
