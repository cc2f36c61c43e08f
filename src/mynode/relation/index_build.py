"""Creates, fills and drops indexes.

An index gets its entries in the transaction that creates it, which locks the table against writers. Outside a
transaction block, the index of a big table can instead be built *online*, while others go on writing:

1. A small transaction adds the index to the table's record as *building*. No query uses the index yet, but every change
   of a row maintains it. Writers that planned their statement before have the table's record in their read set, so they
   conflict and plan again.
2. Batches, each a transaction of its own, add the entries of the existing rows. A batch has read these rows, so a
   concurrent change of one of them conflicts, and the batch runs again. Rows that already have their entry do not enter
   the read set, because whoever changes them maintains it. As every change of a row adds its entry, a row that changes
   all the time delays a batch only once.
3. A small transaction marks the index as *ready*.

For example, an index on `color` of a table with the rows 1 red, 2 blue, 3 green and 4 red, in batches of two rows:

| transaction                        | entries of the index                       | progress |
|------------------------------------|--------------------------------------------|----------|
| add the index as building          |                                            | row 1    |
| a client changes row 3 to pink     | pink 3                                     | row 1    |
| first batch                        | blue 2, pink 3, red 1                      | row 3    |
| second batch; row 3 has its entry  | blue 2, pink 3, red 1, red 4               | the end  |
| mark the index as ready            | the same                                   |          |

The progress is a record of its own, written with each batch. So another node can continue a build after the first one
has died, and if two nodes build at the same time, they conflict instead of doing the work twice. An unfinished index
that nobody continues costs writers its maintenance; it can be dropped like any other.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import pairwise
from operator import add
from typing import Final

from mynode.base.invariant import unreachable
from mynode.base.limits import MAX_TRANSACTION_BYTES, ROWS_INDEXED_AT_ONCE
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.progress import Progress, report
from mynode.mvcc.keyspace import TABLE_BYTES
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.writeset import WriteSet
from mynode.relation.catalog import discard, new_id, put_table
from mynode.relation.computed import with_own_rules
from mynode.relation.indexes import IndexEntries, IndexTooBigError, entries_of
from mynode.relation.rows import TableRows
from mynode.relation.schema import Index, Table

SCANNING: Final = "building index: scanning table"
LOADING: Final = "building index: loading tuples in tree"
"""The phases of a build, with PostgreSQL's names."""
_ROWS_AT_ONCE: Final = 2_048
_MOST_BYTES: Final = MAX_TRANSACTION_BYTES // 4


def add_index(transaction: Transaction, table: Table, draft: Index) -> Table:
    """Add an index to the table's record; returns the new table, in which the index has its id."""
    index = with_own_rules(table, replace(draft, id=new_id(transaction)))
    return _put(transaction, replace(table, indexes=(*table.indexes, index)))


def make_ready(transaction: Transaction, table: Table, index: Index) -> Table:
    """Let queries use an index that has all its entries."""
    transaction.delete(entries_of(table, index).prefix)
    ready = replace(index, is_ready=True)
    indexes = tuple(ready if other is index else other for other in table.indexes)
    return _put(transaction, replace(table, indexes=indexes))


def drop_index(transaction: Transaction, table: Table, index: Index) -> Table:
    """Remove an index from the table's record. Its entries become garbage."""
    without = replace(table, indexes=tuple(other for other in table.indexes if other.id != index.id))
    discard(transaction, table, without)
    return _put(transaction, without)


def _put(transaction: Transaction, table: Table) -> Table:
    put_table(transaction, table)
    return table


def create_index(transaction: Transaction, table: Table, draft: Index, *, online: bool) -> None:
    """Add an index with all its entries to a table; or, if it was built in batches, mark it as ready.

    Raises:
        UniqueViolationError: two rows have the same values.
        IndexTooBigError: the index must be built in batches first: it is unfinished, or the table is big and `online`.
    """
    index = unfinished(table, draft)
    if index is not None:
        if not is_filled(transaction, table, index):
            raise IndexTooBigError(table, draft)
        make_ready(transaction, table, index)
        return
    table = add_index(transaction, table, draft)
    rows, entries = TableRows(table), entries_of(table, table.indexes[-1])
    is_sorted = entries.takes_batches and draft.is_unique
    target, count, wanted = transaction.writes.sibling() if is_sorted else transaction.writes, 0, 0
    gathering = entries.gathering(target)  # Nobody else can write to the index yet, so it needs no locks.
    for keys, records in rows.batches(transaction, SCANNING, entries.index.id, entries.inputs):
        count += len(keys)
        if online and (count > ROWS_INDEXED_AT_ONCE or target.size_bytes > _MOST_BYTES):
            raise IndexTooBigError(table, draft)
        batch = rows.indexed_values(records)
        if gathering is None:
            for key, row in zip(keys, with_pauses(batch), strict=True):
                entries.add_existing(transaction, row, key)
        else:
            wanted += gathering.add(batch, keys)
            if online:  # The size of the entries decides.
                gathering.flush()
    if gathering is not None:
        gathering.flush()
    if is_sorted and _add_in_order(transaction, entries, target, wanted) < wanted:
        _report_duplicate(transaction, rows, entries, target)
    if is_sorted:
        target.close()


def _add_in_order(transaction: Transaction, entries: IndexEntries, sorter: WriteSet, rows: int) -> int:
    """Fill a unique index, and return the number of its entries. That is less than `rows` if there are duplicates.

    Looking for a duplicate of each row would need a search in the file.
    """
    done = 0
    for keys, row_keys in sorter.chunks(entries.prefix, None) or ():
        for start in range(0, len(keys), _ROWS_AT_ONCE):
            report(Progress(LOADING, done + start, rows, entries.table.id, entries.index.id))
            pause_if_due()
            transaction.writes.put_all(keys[start : start + _ROWS_AT_ONCE], row_keys[start : start + _ROWS_AT_ONCE])
        done += len(keys)
    return done


def _report_duplicate(transaction: Transaction, rows: TableRows, entries: IndexEntries, sorter: WriteSet) -> None:
    """Raise `UniqueViolationError` for the lowest values that several rows have, as PostgreSQL does.

    With the key of its row after each entry, duplicates are neighbours.
    """
    sorter.forget(entries.prefix[:TABLE_BYTES])
    for keys, records in rows.batches(transaction, SCANNING, entries.index.id, entries.inputs):
        if (batch := entries.batch(rows.indexed_values(records), keys)).keys:
            sorter.put_all(list(map(add, *batch)), batch.row_keys)
    found = (item for chunk in sorter.chunks(entries.prefix, None) or () for item in zip(*chunk, strict=True))
    for (first, first_row), (second, second_row) in with_pauses(pairwise(found)):
        if first_row and second_row and (entry := first.removesuffix(first_row)) == second.removesuffix(second_row):
            transaction.put(entry, first_row)
            entries.add_existing(transaction, rows.read_again(transaction, second_row), second_row)
    unreachable("an index with fewer entries than rows has a duplicate")


def unfinished(table: Table, draft: Index) -> Index | None:
    """The table's unfinished index that matches `draft`, if there is one."""
    index = table.index(draft.name)
    if index is None or index.is_ready:
        return None
    same = replace(draft, id=index.id, comment=index.comment, constraint_comment=index.constraint_comment)
    return index if building(replace(same, rules=index.rules)) == index else None


def building(draft: Index) -> Index:
    """The draft, marked as being built."""
    return replace(draft, is_ready=False)


def is_filled(transaction: Transaction, table: Table, index: Index) -> bool:
    """Whether an index that is being built has all its entries."""
    return progress(transaction, table, index) == TableRows(table).high


def progress(transaction: Transaction, table: Table, index: Index) -> bytes:
    """The key of the row with which the build continues; `TableRows.high` if the index has all its entries."""
    return transaction.get(entries_of(table, index).prefix) or TableRows(table).low


def add_batch(transaction: Transaction, table: Table, index: Index, low: bytes, most_rows: int) -> None:
    """Add the entries of the rows from `low` on, and record the progress. The transaction must have no other writes.

    The range after the last row does not enter the read set: whoever inserts a row there adds its entry.

    Raises:
        UniqueViolationError: two rows have the same values.
    """
    rows, entries = TableRows(table), entries_of(table, index)
    reached = rows.high
    first_unread: bytes | None = None
    found = transaction.view.scan(low, rows.high)
    for count, (key, record) in enumerate(found):
        pause_if_due()
        if count == most_rows or transaction.writes.size_bytes > _MOST_BYTES:
            reached = key
            break
        row = rows.keys_of(transaction, record)
        wanted = entries.keys(row, key)
        if wanted and all(transaction.view.get(entry) == key for entry in wanted):
            first_unread = None
        else:
            first_unread = first_unread or key
            transaction.reads.add_range(first_unread, key + b"\0")
            entries.add_existing(transaction, row, key)
    transaction.put(entries.prefix, reached)
