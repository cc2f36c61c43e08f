"""Records the changes of a table's rows as events (`relation.events`). `TableRows` reports each before it writes it."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import zip_longest

from mynode.base.pausing import with_pauses
from mynode.mvcc.events import Events, encode
from mynode.mvcc.transaction import Transaction
from mynode.relation.events import Changed
from mynode.relation.long_values import POINTING, any_pointing
from mynode.relation.swaps import Change, Swaps
lazy from mynode.relation.rows import TableRows


class Recorder:
    """The changes of one table in one transaction. Its methods can pause, and raise a `DiskError`."""

    __slots__ = ("_events", "_rows", "_transaction")

    def __init__(self, rows: TableRows, transaction: Transaction, events: Events) -> None:
        self._rows, self._transaction, self._events = rows, transaction, events

    def insert(self, keys: Sequence[bytes], records: Sequence[bytes]) -> None:
        """These new rows are about to be written."""
        self._record((), (), keys, records)

    def delete(self, keys: Sequence[bytes]) -> None:
        """The rows at these keys are about to be deleted."""
        self._record(keys, self._records_at(keys), (), ())

    def update(self, keys: Sequence[bytes], records: Sequence[bytes]) -> None:
        """The rows at these keys are about to get these records. They keep their keys and their unique values."""
        self._record(keys, self._records_at(keys), keys, records)

    def reassign(self, key: bytes, new_key: bytes, record: bytes) -> None:
        """Like `update` for one row, which may take unique values that other rows have not given up yet."""
        self._record_one(key, self._transaction.read_again(key), new_key, record, may_collide=True)

    def _records_at(self, keys: Sequence[bytes]) -> list[bytes]:
        read = self._transaction.read_again
        return [read(key) or b"" for key in with_pauses(keys)]

    def _record(
        self, old_keys: Sequence[bytes], old: Sequence[bytes], new_keys: Sequence[bytes], new: Sequence[bytes]
    ) -> None:
        if any_pointing(old) or self._events.holds_back:
            for change in zip_longest(with_pauses(old_keys), old, new_keys, new):
                self._record_one(*change, may_collide=False)
        elif old or new:
            self._transaction.writes.record(encode(Changed(self._rows.table.id, old, new)))

    def _record_one(
        self, old_key: bytes | None, old: bytes | None, new_key: bytes | None, new: bytes | None, *, may_collide: bool
    ) -> None:
        transaction, events = self._transaction, self._events
        if old is not None and old[0] == POINTING:
            inlined = self._rows.long_values.with_own_values
            old, new = inlined(transaction, old), new and inlined(transaction, new)
        change = Change(self._rows.table.id, old_key, old, new_key, new)
        is_waiting = events.holds_back
        if not (may_collide or is_waiting):
            return self._add(change)
        before, after = self._unique_values(old_key, old), self._unique_values(new_key, new)
        given, taken = [each for each in before if each not in after], [each for each in after if each not in before]
        occupied = [value for value in taken if may_collide and transaction.read_again(value) is not None]
        if not (occupied or is_waiting):
            return self._add(change)
        return Swaps(transaction.writes, events, self._add).add(change, given, taken, occupied)

    def _unique_values(self, key: bytes | None, record: bytes | None) -> Collection[bytes]:
        """The key of the row, and those of its entries in the indexes that a consumer checks row by row."""
        if key is None or record is None:
            return ()
        indexes = [each for each in self._rows.indexes if each.index.is_unique and each.takes_batches]
        row = self._rows.keys_of(self._transaction, record) if indexes else ()
        return [key, *(entry for index in indexes for entry in index.keys(row, key))]

    def _add(self, change: Change) -> None:
        old, new = [change.old] if change.old else [], [change.new] if change.new else []
        self._transaction.writes.record(encode(Changed(change.table, old, new)))
