"""Derives the locks of a statement, and its guard, from what it has written, read and noted.

| the statement has                   | lock on the key          | lock on the table |
|-------------------------------------|--------------------------|-------------------|
| inserted or updated a row           | FOR NO KEY UPDATE        | ROW EXCLUSIVE     |
| deleted a row, or changed its keys  | FOR UPDATE               | ROW EXCLUSIVE     |
| found the parent of a foreign key   | FOR KEY SHARE            | ROW SHARE         |
| any other guarded read of a key     | FOR SHARE                | ROW SHARE         |
| FOR UPDATE and the like             | as it says               | ROW SHARE         |
| written a record of the catalog     | FOR UPDATE               | ACCESS EXCLUSIVE  |

Nobody else sees a temporary table or one that is not committed yet, so these need no locks.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.limits import MAX_ROW_LOCKS
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.keyspace import CATALOG, INDEXES, ROWS, TABLE_BYTES, table_of
from mynode.mvcc.locks import (
    ACCESS_EXCLUSIVE,
    EXCLUSIVE,
    FOR_KEY_SHARE,
    FOR_NO_KEY_UPDATE,
    FOR_SHARE,
    FOR_UPDATE,
    NOWAIT,
    ROW_EXCLUSIVE,
    ROW_SHARE,
    SHARE,
    Locks,
    covers,
)
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog
from mynode.relation.keys import (
    ACCESS_CHANGED,
    DATABASES,
    NEXT_ID,
    changed_key,
    row_prefix,
    table_record_key,
    temporary_changed_key,
)
from mynode.relation.names import is_temporary
from mynode.relation.rows import TableRows
from mynode.relation.schema import Table
from mynode.transactions.guards import Guard

_SHARED: Final = FOR_KEY_SHARE | FOR_SHARE


class Needs(Frozen):
    """What one run of a statement needs.

    Attributes:
        locks: in the order in which they are requested: the catalog, tables, rows with NOWAIT, other rows.
        guard: what must be unchanged when they are granted.
    """

    locks: Locks
    guard: Guard


def shared_tables(catalog: Catalog) -> Mapping[bytes, tuple[Table, bytes]]:
    """The tables that other sessions can use, each with the key of its record, by the key of its lock."""
    found: dict[bytes, tuple[Table, bytes]] | None = catalog.derived.get(shared_tables)
    if found is None:
        found = catalog.derived[shared_tables] = {
            row_prefix(table.id): (table, table_record_key(table.key, catalog.database))
            for table in catalog.tables.values()
            if not is_temporary(table.schema)
        }
    return found


def needs_of(
    statement: Transaction, written: Collection[bytes], committed: Catalog, held: Locks, *, escalates: bool
) -> Needs:
    """The locks and the guard of a statement that has run.

    Args:
        written: the keys that it has written.
        committed: the catalog without the changes of its transaction.
        held: the transaction's locks so far.
        escalates: lock whole tables instead of rows. This also happens beyond `limits.MAX_ROW_LOCKS`.
    """
    known, notes, values = shared_tables(committed), statement.notes, statement.writes.values
    rows, records = notes.wanted.copy(), []
    tables: Locks = {}
    for key in written:
        pause_if_due()
        if key[:1] == ROWS:
            rows[key] = rows.get(key, 0) | (FOR_UPDATE if values[key] is None else FOR_NO_KEY_UPDATE)
            tables[key[:TABLE_BYTES]] = ROW_EXCLUSIVE
        elif key[:1] == CATALOG:
            records.append(key)
    reads = ReadSet(is_exact=True)
    if not statement.records_searches:
        _add_rows(reads, statement.reads)
        rows.update((key, FOR_SHARE) for key in with_pauses(reads.keys) if key not in rows)
        for low in [low for low, _ in reads.ranges] + [each.low for each in notes.predicates]:
            tables.setdefault(table_of(low), ROW_SHARE)
    catalog = _catalog_locks(records, statement, known, tables, reads) if records else {}
    escalates |= len(held) + len(rows) > MAX_ROW_LOCKS
    rows = _row_locks(rows, known, tables, reads, escalates=escalates)
    tables = {table: modes for table, modes in sorted(tables.items()) if table in known}
    for table in tables:
        reads.add_key(known[table][1])
    whole = {table for table, modes in tables.items() if covers(held.get(table, 0) | modes, EXCLUSIVE)}
    keys = sorted(rows)
    if notes.is_explicit:
        keys.sort(key=lambda key: not rows[key] & NOWAIT)
    locks = catalog | tables
    for key in keys:
        pause_if_due()
        if not whole or table_of(key) not in whole:
            locks[key] = rows[key]
    return Needs(locks, Guard(statement.version, reads, notes.predicates))


def _add_rows(guarded: ReadSet, reads: ReadSet) -> None:
    """Add the reads of rows and index entries. Definitions are guarded only for tables that are locked."""
    for key in reads.keys:
        pause_if_due()
        if key[:1] in (ROWS, INDEXES):
            guarded.add_key(key)
    for key in reads.present:
        pause_if_due()
        guarded.add_present(key)
    for low, high in reads.ranges:
        pause_if_due()
        if low[:1] in (ROWS, INDEXES):
            guarded.add_range(low, high)


def _row_locks(wanted: Locks, known: Collection[bytes], tables: Locks, reads: ReadSet, *, escalates: bool) -> Locks:
    """The locks on rows that others can see. Adds their tables to `tables`, and the rows to `reads`."""
    rows: Locks = {}
    for key, modes in wanted.items():
        pause_if_due()
        table = table_of(key)
        if key == table:
            tables[table] = tables.get(table, 0) | modes
        elif table in known:
            (reads.add_present if modes & ~NOWAIT == FOR_KEY_SHARE else reads.add_key)(key)
            if escalates and not modes & NOWAIT:
                tables[table] = tables.get(table, 0) | (EXCLUSIVE if modes & ~_SHARED else SHARE)
            else:
                tables.setdefault(table, ROW_SHARE)
                rows[key] = modes
    return rows


def _catalog_locks(
    records: list[bytes],
    statement: Transaction,
    known: Mapping[bytes, tuple[Table, bytes]],
    tables: Locks,
    reads: ReadSet,
) -> Locks:
    """The locks for a change of the catalog. Adds the changed tables to `tables`, and what it has read to `reads`."""
    changed, own = changed_key(statement.database), statement.reads
    written = set(records) - {NEXT_ID, temporary_changed_key(statement.database)}
    if temporary_changed_key(statement.database) in records and changed not in written:
        return {}
    tables.update((table, ACCESS_EXCLUSIVE) for table, (_, record) in known.items() if record in written)
    for key in own.keys:
        if key[:1] == CATALOG and (key != ACCESS_CHANGED or key in written):
            reads.add_key(key)
    if ACCESS_CHANGED in written or any(key.startswith(DATABASES) for key in written):
        for low, high in own.ranges:  # Roles and databases belong to the whole cluster.
            if low[:1] == CATALOG:
                reads.add_range(low, high)
    return dict.fromkeys(sorted(written, key=lambda key: (key != changed, key)), FOR_UPDATE)


def keys_of_rows(rows: Iterable[bytes], statement: Transaction, committed: Catalog) -> set[bytes]:
    """The keys of these rows and of their index entries."""
    known, found = shared_tables(committed), set(rows)
    access: dict[bytes, TableRows] = {}
    for key in list(found):
        table, record = key[:TABLE_BYTES], statement.view.get(key)
        if record is not None and table in known and known[table][0].indexes:
            each = access.get(table) or access.setdefault(table, TableRows(known[table][0]))
            row = each.decode(record)
            found.update(entry for index in each.indexes if (entry := index.key(row, key)) is not None)
    return found
