"""The steps of a change, for one execution: route, triggers, checks, write, and note the events.

An UPDATE that takes a row out of its partition deletes it there and inserts it into another, and fires the row triggers
of these two events. Foreign keys that refer to a table above both partitions see an update.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING

from msgspec import Struct

from mynode.base.invariant import unreachable
from mynode.base.limits import LONG_BYTES, ROWS_PER_BATCH
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import FeatureNotSupportedError, SqlError
from mynode.mvcc.locks import FOR_NO_KEY_UPDATE, FOR_UPDATE
from mynode.mvcc.writeset import KeySet
from mynode.relation.long_values import whole_bytes
from mynode.relation.rows import FEWEST_BATCHED
from mynode.relation.schema import Table
from mynode.sql.execution.modify.storage import TableStorage, changed_by_routine, keys_at
from mynode.sql.execution.modify.targets import DELETE, INSERT, UPDATE, Leaf, Target
from mynode.sql.execution.modify.with_changes import claim
from mynode.sql.runtime.context import ExecutionContext
from mynode.values.sizes import value_bytes
from mynode.values.types import Row, Value
lazy from mynode.sql.execution.modify import triggers as modify_triggers
lazy from mynode.sql.execution.modify.conflicts import changed_twice
lazy from mynode.sql.execution.modify.queued_references import consequences_of

if TYPE_CHECKING:
    from mynode.sql.execution.modify.consequences import Consequences
    from mynode.sql.execution.modify.routing import Group, Router
    from mynode.sql.execution.modify.triggers import Firing


class Writer(Struct, eq=False):
    """Writes the rows of one execution to a table, whether it is plain or partitioned.

    Call `begin`, then `write` any number of times, then `end`. The action of a foreign key repeats this for each event.

    Attributes:
        consequences: what its foreign keys must still do. The caller settles them after `end`.
    """

    target: Target
    context: ExecutionContext
    consequences: Consequences | None = None
    _plain: TableStorage | None = None
    _partitions: dict[Leaf, TableStorage] = {}
    _firings: dict[str, Firing] = {}
    """The triggers of the named table. Of a partitioned one, only those for statements."""
    _row_firings: dict[tuple[Leaf, str], Firing | None] = {}
    _upserted: KeySet | None = None
    """The rows that ON CONFLICT DO UPDATE has written."""
    _has_waiting: bool = False
    """Whether a row may wait for `TableStorage.finish`."""

    def begin(self) -> None:
        """Fire the BEFORE statement triggers. Those of partitions do not fire."""
        target = self.target
        if (leaf := target.leaf) is not None and self._plain is None:
            self._plain = TableStorage(leaf, self.context) if leaf.reach is None else self._opened(leaf)
        if target.table.triggers and target.change.runs_routines:
            table = target.table if target.router is None else _with_triggers(target.table, for_each_row=False)
            for event in target.change.events:
                if event not in self._firings or self._firings[event].is_closed:
                    self._firings[event] = modify_triggers.Firing(table, event, target.change.assigned, self.context)

    def write(self, event: str, given: Sequence[Row]) -> Sequence[Row]:
        """Insert, update or delete rows. Raises `SqlError`.

        Args:
            given: the new values, or for DELETE the old ones. An existing row continues with its key, and with any
                other values. If routines run, the last of these is its record from when the statement found it.

        Returns:
            The rows as they were written, in the same order and form, but without those that were skipped. For a new
            row, see `Change.returns_keys`. Unless the change `returns`, only their number is right.
        """
        step = self._update if event == UPDATE else self._insert if event == INSERT else self._delete
        if len(given) == 1:
            return () if (row := step(given[0])) is None else (row,)
        if given and (write := self.prepare(event, given)) is not None:
            return write()
        return [row for row in map(step, with_pauses(given)) if row is not None]

    def end(self) -> None:
        """Write the rows that have waited, and queue the AFTER statement triggers."""
        if self._has_waiting:
            for table in self._partitions.values() if self._plain is None else (self._plain,):
                table.finish()
            if self.consequences is not None:
                self.consequences.end_exchange()
            self._has_waiting = False
        if self._plain is not None:
            self._plain.tally()
        else:
            for table in self._partitions.values():
                table.tally()
        if self._firings:
            for firing in reversed(self._firings.values()):
                firing.end()

    @property
    def keeps_order(self) -> bool:
        """Whether something can tell in which order rows are written, so that a batch must not be regrouped."""
        return self._is_watched or self.context.transaction.recorded_events() is not None

    @property
    def _is_watched(self) -> bool:
        """Whether each row must be written whole before the next; see `storage`."""
        return self.target.change.runs_routines or (self.consequences is not None and self.consequences.is_ordered)

    # --- route --------------------------------------------------------------------------------------------------------

    @property
    def _router(self) -> Router:
        return self.target.router or unreachable("the table is partitioned")

    def _opened(self, leaf: Leaf) -> TableStorage:
        if leaf.reach is not None and self.consequences is None:
            self.consequences = consequences_of(leaf.reach, self.target.change, self.context)
        return TableStorage(leaf, self.context)

    def _partition(self, leaf: Leaf) -> TableStorage:
        if (table := self._partitions.get(leaf)) is None:
            (leaf.partition or unreachable("it was routed to")).enter(self.context)
            table = self._partitions[leaf] = self._opened(leaf)
        return table

    # --- one row ------------------------------------------------------------------------------------------------------

    def _insert(self, given: Row) -> Row | None:
        if (table := self._plain) is None:
            leaf, given = self._router.route(given[: len(self.target.table.columns)])
            table = self._partition(leaf)
        leaf = table.leaf
        if self.target.change.runs_routines:
            if (proposed := self._proposed(leaf, given)) is None:
                return None
            given = proposed
        done = self._add(table, leaf.check_inserted((given,), self.context)[0])
        return done if leaf.partition is None or done is None else leaf.to_root(done)

    def _proposed(self, leaf: Leaf, row: Row) -> Row | None:
        """A new row after its BEFORE triggers; None if they skip it."""
        changed = self._before(leaf, INSERT, None, row)
        if changed is not None and changed is not row and leaf.partition is not None and _leaves(leaf, changed):
            leaf.partition.refuse_moved(changed)
        return changed

    def _add(self, table: TableStorage, row: Row, gathered: dict[bytes, Row] | None = None) -> Row | None:
        """Write a checked new row, unless it conflicts. For `gathered`, see `_upsert`."""
        leaf, change = table.leaf, self.target.change
        if (
            leaf.find_conflict is not None
            and (present := leaf.find_conflict(self.context.transaction, row)) is not None
        ):
            return None if change.upsert is None else self._upsert(table, present, row, gathered)
        key = self._arrive(table, row, None) if change.inserts_wait else table.insert(row)
        if leaf.outgoing or change.runs_routines:
            self._written(leaf, INSERT, key, None, row)
        return self._inserted(key, row) if change.returns_keys or change.upsert is not None else row

    def _arrive(self, table: TableStorage, row: Row, origin: bytes | None) -> bytes:
        """Insert a row that can wait for a later one."""
        if self.target.change.has_one_row or not table.is_blocked(row):
            return table.insert(row, origin)
        self._begin_exchange()
        return table.postpone_insert(row, origin)

    def _inserted(self, key: bytes, row: Row) -> Row:
        """The result for a new row."""
        change = self.target.change
        if change.upsert is not None:
            self._note_upserted(key)
        done = (*row, key) if change.returns_keys else row
        return (*done, 0, *(None,) * (len(row) + 1)) if change.returns_replaced else done

    def _note_upserted(self, key: bytes) -> None:
        if self.target.change.has_one_row and self.context.unsettled is None:  # Nothing will ask for it.
            return
        if self._upserted is None:
            self._upserted = KeySet(self.context.transaction.writes)
            claim(self.context, self._upserted)
        self._upserted.add(key)

    def _is_written(self, key: bytes) -> bool:
        """Whether this upsert, another part of its statement, or one of their routines has written the row."""
        if self._upserted is not None and key in self._upserted:
            return True
        before = self.context.before
        return before is not None and self.context.transaction.writes.has_written_since(before.writes, key)

    def _upsert(self, table: TableStorage, key: bytes, proposed: Row, gathered: dict[bytes, Row] | None) -> Row | None:
        """ON CONFLICT DO UPDATE. Short rows go to `gathered`, if that is given, and the caller writes them."""
        leaf, change, transaction = table.leaf, self.target.change, self.context.transaction
        upsert = change.upsert or unreachable("the change has DO UPDATE")
        if self._is_written(key):
            raise changed_twice()
        transaction.notes.need(key, FOR_UPDATE if leaf.updating.sets_key else FOR_NO_KEY_UPDATE)
        record = transaction.get(key) or unreachable("a conflicting row exists")
        old = leaf.rows.row_of(transaction, record)
        if not (computed := upsert([leaf.to_root(old) + leaf.to_root(proposed)], self.context)):
            return None
        new = leaf.from_root(computed[0])
        if change.runs_routines:
            self._check_unchanged(key, record, "updated")
            if (changed := self._before(leaf, UPDATE, old, new)) is None:
                return None
            new = changed
        if leaf.updating.may_leave and _leaves(leaf, new):
            raise FeatureNotSupportedError(
                "invalid ON UPDATE specification",
                detail="The result tuple would appear in a different partition than the original tuple.",
            )
        (new,) = leaf.check_updated((new,), self.context)
        if change.runs_routines:
            self._check_unchanged(key, record, "updated")
        if (
            gathered is not None
            and _is_short(record, new, leaf.assigned)
            and not (leaf.updating.moves and leaf.rows.key_of(new) != key)
        ):
            new_key, gathered[key] = key, new
        else:
            new_key = table.update(key, new)
        self._note_upserted(key)
        if new_key != key:
            self._note_upserted(new_key)
        if change.runs_routines or leaf.updating.concerns_keys:
            self._written(leaf, UPDATE, new_key, old, new)
        done = (*new, new_key) if change.returns_keys else new
        return (*done, 1, *leaf.to_root(old), key) if change.returns_replaced else done

    def _update(self, given: Row) -> Row | None:
        change, width = self.target.change, len(self.target.table.columns)
        key = given[width]
        if not isinstance(key, bytes):
            unreachable("a changed row has its key")
        table = self._plain or self._partition(self._router.leaf_at(key))
        leaf, old = table.leaf, None
        new = leaf.from_root(given[:width])
        if change.runs_routines:
            old = leaf.rows.row_of(self.context.transaction, self._found(key, given[-1], "updated"))
            if (changed := self._before(leaf, UPDATE, old, new)) is None:
                return None
            new = changed
        if leaf.updating.may_leave and _leaves(leaf, new):
            moved = self._move(table, key, given[-1], old, new)
            return moved and moved + given[width + 1 :]
        (new,) = leaf.check_updated((new,), self.context)
        if old is not None:
            self._check_unchanged(key, given[-1], "updated")
        new_key = self._replace(table, key, old, new)
        return (*leaf.to_root(new), new_key, *given[width + 1 :]) if change.returns else given

    def _replace(self, table: TableStorage, key: bytes, old: Row | None, new: Row) -> bytes:
        """Write a checked row over an existing one. `old` is given if routines run. Returns the new key."""
        leaf = table.leaf
        if old is None and leaf.updating.concerns_keys:
            old = leaf.rows.keys_again(self.context.transaction, key)
        if not leaf.updating.may_wait:
            new_key = table.update(key, new)
        elif old is None or not self._is_watched:
            new_key, self._has_waiting = table.release(key, new), True
        else:
            new_key = table.update_unless_blocked(key, old, new) or self._postpone(table, key, new)
        if old is not None:
            self._written(leaf, UPDATE, new_key, old, new)
        return new_key

    def _postpone(self, table: TableStorage, key: bytes, new: Row) -> bytes:
        self._begin_exchange()
        return table.postpone_update(key, new)

    def _move(self, source: TableStorage, key: bytes, record: Value, old: Row | None, new: Row) -> Row | None:
        """Update a row that leaves its partition. Returns it with the columns of the named table, and its key."""
        leaf, runs_routines = source.leaf, self.target.change.runs_routines
        if old is None:  # Then only foreign keys look at it.
            old = leaf.rows.keys_again(self.context.transaction, key) if leaf.incoming else ()
        if runs_routines:
            if self._before(leaf, DELETE, old, None) is None:
                return None
            self._check_unchanged(key, record, "updated")
        origin = source.take_out(key)
        if runs_routines and (firing := self._row_firing(leaf, DELETE)) is not None:
            firing.after(old, None)
        arrival, own = self._router.route(leaf.to_root(new))
        table, consequences = self._partition(arrival), self.consequences
        if (proposed := self._proposed(arrival, own) if runs_routines else own) is None:
            if consequences is not None:
                consequences.written(leaf, key, old, None)
            return None
        (row,) = arrival.check_updated((proposed,), self.context)
        new_key, moved = self._arrive(table, row, origin), arrival.to_root(row)
        if arrival.outgoing or runs_routines:
            self._written(arrival, INSERT, new_key, None, row, is_move=True)
        if consequences is not None and arrival.partition is not None and leaf.incoming:
            consequences.left(leaf, old, leaf.from_root(moved), arrival.partition.tables_above())
        if UPDATE in self._firings:
            self._firings[UPDATE].after(leaf.to_root(old), moved)
        return *moved, new_key

    def _begin_exchange(self) -> None:
        self._has_waiting = True
        if self.consequences is not None:
            self.consequences.begin_exchange()

    def _delete(self, given: Row) -> Row | None:
        runs_routines, width = self.target.change.runs_routines, len(self.target.table.columns)
        key = given[width]
        if not isinstance(key, bytes):
            unreachable("a changed row has its key")
        table = self._plain or self._partition(self._router.leaf_at(key))
        leaf = table.leaf
        if not (runs_routines or leaf.incoming):
            table.delete(key)
            return given
        old = leaf.from_root(given[:width])
        if runs_routines:
            self._found(key, given[-1], "deleted")
            if self._before(leaf, DELETE, old, None) is None:
                return None
            self._check_unchanged(key, given[-1], "deleted")
        table.delete(key)
        self._written(leaf, DELETE, key, old, None)
        return given

    def _found(self, key: bytes, record: Value, action: str) -> bytes:
        """The record of a row whose turn has come. It is locked even if a trigger skips it, which has acted on it."""
        transaction = self.context.transaction
        if not isinstance(record, bytes) or ((own := transaction.writes.find(key)) and own[0] != record):
            raise changed_by_routine(action)
        transaction.notes.need(key, FOR_NO_KEY_UPDATE)
        return record

    def _check_unchanged(self, key: bytes, record: Value, action: str) -> None:
        own = self.context.transaction.writes.find(key)  # The view cannot have changed.
        if own and own[0] != record:
            raise changed_by_routine(action)

    # --- triggers and events ------------------------------------------------------------------------------------------

    def _row_firing(self, leaf: Leaf, event: str) -> Firing | None:
        """The row triggers of a partition."""
        if (leaf, event) not in self._row_firings:
            table, firing = _with_triggers(leaf.rows.table, for_each_row=True), None
            if table.may_fire(event):
                firing = modify_triggers.Firing(table, event, leaf.assigned, self.context)
            self._row_firings[leaf, event] = firing
        return self._row_firings[leaf, event]

    def _before(self, leaf: Leaf, event: str, old: Row | None, new: Row | None) -> Row | None:
        """Fire the BEFORE row triggers. Returns the row to write or delete; None to skip it."""
        firing = self._firings.get(event) if leaf.partition is None else self._row_firing(leaf, event)
        return firing.before(old, new) if firing is not None else old if new is None else new

    def _written(
        self, leaf: Leaf, event: str, key: bytes, old: Row | None, new: Row | None, *, is_move: bool = False
    ) -> None:
        """Queue the events of a row that is now at this key: its AFTER triggers and its foreign keys."""
        consequences, firing = self.consequences, self._firings.get(event)
        if leaf.partition is not None and self.target.change.runs_routines:
            if firing is not None and not is_move:  # for the transition tables
                firing.after(old and leaf.to_root(old), new and leaf.to_root(new))
            firing = self._row_firing(leaf, event)
        if firing is not None and firing.follows_rows:
            firing.after(old, new, None if consequences is None else partial(consequences.written, leaf, key, old, new))
        elif consequences is not None:
            consequences.written(leaf, key, old, new)

    # --- batches ------------------------------------------------------------------------------------------------------

    def prepare(self, event: str, given: Sequence[Row]) -> Callable[[], Sequence[Row]] | None:
        """Route and check a batch. Returns a function that does the rest of `write`, a table at a time.

        None if the rows must take turns. That includes a batch with an invalid row, so that the error is the first's.
        """
        if self.target.change.runs_routines:
            return None
        write = self._update_all if event == UPDATE else self._insert_all if event == INSERT else self._delete_all
        if self._plain is not None:
            checked = self._checked(event, self._plain.leaf, given)
            return None if checked is None else partial(write, self._plain, checked)
        if (groups := self._groups(event, given)) is None:
            return None
        batches = [self._checked(event, leaf, rows) for leaf, _, rows in with_pauses(groups)]

        def write_groups() -> Sequence[Row]:
            done = list(given)
            for (leaf, ordinals, _), rows in zip(with_pauses(groups), batches, strict=True):
                written = write(self._partitions[leaf], rows or ())
                for at, row in zip(ordinals, written, strict=True) if self.target.change.returns else ():
                    done[at] = leaf.to_root(row)
            return done

        return None if None in batches else write_groups

    def _groups(self, event: str, given: Sequence[Row]) -> list[Group] | None:
        if self.target.change.on_conflict is not None:
            return None
        groups = self._router.route_all(given) if event == INSERT else self._router.leaves_at(given)
        if groups is None or (event == UPDATE and any(leaf.updating.may_leave for leaf, _, _ in groups)):
            return None
        for leaf, _, _ in groups:
            self._partition(leaf)
        if self.keeps_order and list(chain.from_iterable(each[1] for each in groups)) != list(range(len(given))):
            return None
        return groups

    def _checked(self, event: str, leaf: Leaf, rows: Sequence[Row]) -> Sequence[Row] | None:
        if event == DELETE:
            return rows
        try:
            return (leaf.check_inserted if event == INSERT else leaf.check_updated)(rows, self.context)
        except SqlError:  # It is raised again when the row has its turn.
            return None

    def _insert_all(self, table: TableStorage, rows: Sequence[Row]) -> Sequence[Row]:
        leaf, change = table.leaf, self.target.change
        if leaf.find_conflict is None and not change.inserts_wait:
            keys: Sequence[bytes] | None = table.insert_all(rows)
        else:
            keys = table.insert_if_new(rows) if self._may_all_be_new(leaf, rows) else None
        if keys is None:
            return self._add_each(table, rows)
        if self.consequences is not None and leaf.outgoing:
            for key, row in zip(keys, rows, strict=True):
                self.consequences.written(leaf, key, None, row)
        if change.returns_keys or change.upsert is not None:
            return list(map(self._inserted, keys, with_pauses(rows), strict=True))
        return rows

    def _may_all_be_new(self, leaf: Leaf, rows: Sequence[Row]) -> bool:
        """Whether `insert_if_new` is worth a try, and would notice each conflict before it writes."""
        if len(rows) < FEWEST_BATCHED:
            return False
        if (find := leaf.find_conflict) is None:
            return all(index.takes_batches for index in leaf.rows.indexes if index.is_checked_at_once)
        takes_batches = all(index.takes_batches for index in leaf.rows.indexes if index.index.name in leaf.arbiters)
        return takes_batches and find(self.context.transaction, rows[0]) is None

    def _add_each(self, table: TableStorage, rows: Sequence[Row]) -> list[Row]:
        """Updates that change no unique index cannot decide a later row's conflict, so they are written together."""
        is_free = all(index.takes_changes for index in table.leaf.updating.indexes)
        gathered: dict[bytes, Row] | None = {} if is_free and len(rows) >= FEWEST_BATCHED else None
        gathered = None if self.keeps_order else gathered
        done = [added for row in with_pauses(rows) if (added := self._add(table, row, gathered)) is not None]
        if gathered:
            table.update_all(list(gathered), list(gathered.values()))
        return done

    def _update_all(self, table: TableStorage, rows: Sequence[Row]) -> Sequence[Row]:
        leaf, width, consequences = table.leaf, len(self.target.table.columns), self.consequences
        keys, updating = keys_at(rows, width), leaf.updating
        if not updating.takes_batches or (updating.indexes and len(rows) < FEWEST_BATCHED):
            new_keys = [
                self._replace(table, key, None, row[:width]) for key, row in zip(with_pauses(keys), rows, strict=True)
            ]
            if new_keys == keys or not self.target.change.returns:
                return rows
            return [(*row[:width], key, *row[width + 1 :]) for key, row in zip(new_keys, rows, strict=True)]
        if consequences is not None and updating.concerns_keys:
            for key, row in zip(with_pauses(keys), rows, strict=True):
                consequences.written(leaf, key, leaf.rows.keys_again(self.context.transaction, key), row[:width])
        table.update_all(keys, rows)
        return rows

    def _delete_all(self, table: TableStorage, rows: Sequence[Row]) -> Sequence[Row]:
        width = len(self.target.table.columns)
        keys, old = keys_at(rows, width), [row[:width] for row in rows]
        table.delete_all(keys, old)
        if self.consequences is not None and table.leaf.incoming:
            for key, row in zip(with_pauses(keys), old, strict=True):
                self.consequences.written(table.leaf, key, row, None)
        return rows


def _with_triggers(table: Table, *, for_each_row: bool) -> Table:
    return replace(table, triggers=tuple(each for each in table.triggers if each.for_each_row is for_each_row))


def _leaves(leaf: Leaf, row: Row) -> bool:
    return leaf.partition is not None and not leaf.partition.node.contains(row)


def _is_short(record: bytes, row: Row, assigned: Sequence[int]) -> bool:
    return whole_bytes(record) + sum([value_bytes(row[at]) for at in assigned]) <= LONG_BYTES // ROWS_PER_BATCH
