"""Loads: below SERIALIZABLE, a transaction inserts any number of rows into a table without locking all of it.

Beyond `limits.MAX_ROW_LOCKS`, or `limits.MAX_COPIED_LOCKS` for a COPY, new keys get no locks. They could only conflict
with the same keys of somebody else, and the write set knows them all. So one guard stands for them: nobody else has
written a key that this transaction writes. Its cost grows with what the others have changed, and COMMIT checks it
behind the table's fence.

Of two transactions with the same unlocked key, the first to commit wins. The other gets 23505 from its COMMIT, or
from an earlier statement whose view has that key. There, the winner's index entries would lead to the loser's row.

A lock on the table would keep loaders from working side by side, and deadlock those that have begun with row locks.
Locks on ranges would do the same for keys that interleave, as those from one sequence do.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from mynode.mvcc.history import historic_view, is_complete
from mynode.mvcc.keyspace import ROWS, after_prefix, table_of
from mynode.mvcc.locks import Predicate
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet
from mynode.relation.catalog import Catalog
from mynode.relation.keys import index_prefix, row_prefix
from mynode.relation.rows import TableRows
from mynode.relation.schema import Table
from mynode.transactions.guards import Guard
from mynode.transactions.needed_locks import shared_tables


def own_keys(table: Table, writes: WriteSet) -> Iterator[Predicate]:
    """The predicates that guard the keys which are written to the table, now or later."""

    def is_own(key: bytes, value: bytes | None) -> bool:
        return value is not None and writes.find(key) is not None

    unique = [index_prefix(table.id, index.id) for index in table.indexes if index.is_unique]
    for prefix in (row_prefix(table.id), *unique):
        yield Predicate(prefix, after_prefix(prefix), is_own)


def check_duplicates(guards: Iterable[Guard], writes: WriteSet, newest: ReadView, committed: Catalog) -> None:
    """Raises `UniqueViolationError` if a guard fails because somebody else has inserted a key that is written here."""
    tables = shared_tables(committed)
    for guard in guards:
        then: ReadView | None = None
        for key in guard.changed_keys(newest) if is_complete(newest, guard.version) else ():
            if table_of(key) in tables and writes.find(key) is not None:
                then = then or historic_view(newest, guard.version)
                if then.get(key) is None:
                    _insert_again(TableRows(tables[table_of(key)][0]), key, newest)


def _insert_again(rows: TableRows, key: bytes, view: ReadView) -> None:
    """Raise the error for a second row like the one that this key leads to."""
    row_key = key if key[:1] == ROWS else view.get(key)
    if row_key is None or (record := view.get(row_key)) is None:
        return
    row = rows.row_of(trial := Transaction(view), record)
    if key == row_key and rows.table.primary_key is not None:
        rows.insert(trial, row)
    for index in rows.indexes:
        if key.startswith(index.prefix):
            index.add(trial, row, b"")
