"""Writes single rows of a table, with their triggers."""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterator
from functools import partial

from mynode.mvcc.locks import FOR_NO_KEY_UPDATE
from mynode.relation.rows import TableRows
from mynode.sql.execution.changes import changed_by_routine, microseconds
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.execution.foreign_keys import Consequences
from mynode.sql.execution.insert_or import replace_row
from mynode.sql.execution.row_checks import RowCheck
from mynode.sql.routines.triggers import Firing
from mynode.values.types import Row


class TableWriter:
    """The `RowWriter` of a table without partitions.

    Args:
        checks: complete and check inserted rows, and updated rows.
        assigned: the ordinals of the columns that updates set.
    """

    __slots__ = ("_assigned", "_checks", "_consequences", "_context", "_firings", "_row_ids", "_rows")

    def __init__(
        self,
        rows: TableRows,
        checks: tuple[RowCheck, RowCheck],
        assigned: Collection[int],
        consequences: Consequences | None,
        context: ExecutionContext,
    ) -> None:
        self._rows = rows
        self._checks = checks
        self._assigned = assigned
        self._consequences = consequences
        self._context = context
        self._firings: dict[str, Firing] = {}
        self._row_ids: Iterator[bytes] = iter(())

    def begin(self, event: str) -> None:
        """See `RowWriter.begin`."""
        if event not in self._firings or self._firings[event].is_closed:
            self._firings[event] = Firing(self._rows.table, event, self._assigned, self._context)

    def end(self) -> None:
        """See `RowWriter.end`."""
        if self._consequences is not None:
            self._consequences.settle()
        for firing in reversed(self._firings.values()):
            firing.end()

    def proposed(self, row: Row) -> Row | None:
        """A new row after its triggers and checks; None if a trigger skips it."""
        changed = self._firings["INSERT"].before(None, row)
        return None if changed is None else self._checks[0]([changed], self._context)[0]

    def insert(self, proposed: Row) -> Row | None:
        """See `RowWriter.insert`."""
        row = self.proposed(proposed)
        return None if row is None else (*row, self.add(row))

    def add(self, row: Row) -> bytes:
        """Write a row that `proposed` has returned. Returns its key."""
        rows, transaction, consequences = self._rows, self._context.transaction, self._consequences
        if rows.table.primary_key is not None:
            key = rows.insert(transaction, row)
        else:
            key = next(self._row_ids, b"")
            if not key or transaction.read_again(key) is not None:  # A nested INSERT can have taken the same ids.
                self._row_ids = map(rows.row_ids(transaction, microseconds(self._context.now)), itertools.count())
                key = next(self._row_ids)
            rows.insert_at(transaction, key, row)
        self._firings["INSERT"].after(
            None, row, None if consequences is None else partial(consequences.inserted, rows.table.id, key, row)
        )
        return key

    def update(self, key: bytes, record: bytes | None, given: Row) -> Row | None:
        """See `RowWriter.update`."""
        rows, consequences, firing = self._rows, self._consequences, self._firings["UPDATE"]
        old = self._found(key, record, "updated")
        if (row := firing.before(old, given)) is None:
            return None
        row = self._checks[1]([row], self._context)[0]
        self._unchanged(key, record, "updated")
        key = replace_row(rows, self._context.transaction, key, row)
        firing.after(
            old, row, None if consequences is None else partial(consequences.updated, rows.table.id, key, old, row)
        )
        return *row, key

    def delete(self, key: bytes, record: bytes | None) -> Row | None:
        """See `RowWriter.delete`."""
        rows, consequences, firing = self._rows, self._consequences, self._firings["DELETE"]
        old = self._found(key, record, "deleted")
        if firing.before(old, None) is None:
            return None
        self._unchanged(key, record, "deleted")
        rows.remove(self._context.transaction, key)
        firing.after(old, None, None if consequences is None else partial(consequences.deleted, rows.table.id, old))
        return *old, key

    def _found(self, key: bytes, record: bytes | None, action: str) -> Row:
        old = self._rows.row_of(self._context.transaction, self._unchanged(key, record, action))
        self._context.transaction.notes.need(key, FOR_NO_KEY_UPDATE)  # A trigger acts on it, even if it skips the row.
        return old

    def _unchanged(self, key: bytes, record: bytes | None, action: str) -> bytes:
        own = self._context.transaction.writes.find(key)  # The view cannot have changed.
        if record is None or (own and own[0] != record):
            raise changed_by_routine(action)
        return record
