"""INSERT, UPDATE and DELETE during which routines run: triggers, or functions in any of their expressions.

A routine can read and write the table between two rows. So unlike in `execution.changes`, the rows to change are found
first, each is written with all its index entries before the next, and a row that a routine has changed meanwhile is an
error. As in PostgreSQL, `SET id = id + 1` can therefore collide with the next row.

A VOLATILE function must see the rows that the statement has written before its call, as when it makes unique names. So
with such a function, computing and writing are *interleaved*. The scans then read a snapshot; see `activation`.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Mapping, Sequence

from mynode.base.invariant import unreachable
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.locks import FOR_NO_KEY_UPDATE
from mynode.mvcc.writeset import KeySet
from mynode.relation.references import Reference
from mynode.relation.rows import TableRows
from mynode.sql import plan
from mynode.sql.execution.changes import changed_by_routine, finish, microseconds
from mynode.sql.execution.context import Batches, Execute, Execution, ExecutionContext, PerRow
from mynode.sql.execution.foreign_keys import CascadedTable, Consequences, ForeignKeys
from mynode.sql.execution.insert_or import changed_twice, conflict_finder, replace_row
from mynode.sql.execution.output import KeptBatches, Returning
from mynode.sql.execution.row_checks import RowCheck, row_check
from mynode.sql.execution.spool import Backlog, Spool
from mynode.sql.execution.with_changes import claim
from mynode.sql.plan.result import Completion
from mynode.sql.routines.activation import running_in
from mynode.sql.routines.triggers import Firing
from mynode.values.records import Record
from mynode.values.types import Row


class _Writer:
    """Writes single rows of one table, with their triggers."""

    __slots__ = ("_check", "_check_changed", "_consequences", "_context", "_row_ids", "_rows")

    def __init__(
        self,
        rows: TableRows,
        check: RowCheck,
        consequences: Consequences | None,
        context: ExecutionContext,
        check_changed: RowCheck | None = None,
    ) -> None:
        self._check_changed = check_changed or check
        self._rows = rows
        self._check = check
        self._consequences = consequences
        self._context = context
        self._row_ids: Iterator[bytes] = iter(())

    def checked(self, row: Row) -> Row:
        """The row with its generated columns. Raises the errors of its constraints."""
        return self._check([row], self._context)[0]

    def insert(self, row: Row, firing: Firing) -> bytes:
        """Write a checked row. Returns its key."""
        rows, transaction = self._rows, self._context.transaction
        if rows.table.primary_key is not None:
            key = rows.insert(transaction, row)
        else:
            key = next(self._row_ids, b"")
            if not key or transaction.read_again(key) is not None:  # A nested INSERT can have taken the same ids.
                self._row_ids = map(rows.row_ids(transaction, microseconds(self._context.now)), itertools.count())
                key = next(self._row_ids)
            rows.insert_at(transaction, key, row)
        if self._consequences is not None:
            self._consequences.inserted(rows.table.id, key, row)
        firing.after(None, row)
        return key

    def change(self, key: bytes, record: bytes | None, new: Row | None, firing: Firing) -> tuple[bytes, Row] | None:
        """Update the row that had this record, or delete it if `new` is None.

        Returns the key and the row that was written or deleted; None if a trigger skips it.
        """
        rows, transaction, consequences = self._rows, self._context.transaction, self._consequences
        old = rows.decode(self._unchanged(key, record, new))
        transaction.notes.need(key, FOR_NO_KEY_UPDATE)  # A trigger acts on the old values, even if it skips the row.
        row = firing.before(old, new)
        if row is None:
            return None
        row = row if new is None else self._check_changed([row], self._context)[0]
        self._unchanged(key, record, new)
        if new is None:
            rows.remove(transaction, key)
            if consequences is not None:
                consequences.deleted(rows.table.id, old)
        else:
            key = replace_row(rows, transaction, key, row)
            if consequences is not None:
                consequences.updated(rows.table.id, key, old, row)
        firing.after(old, None if new is None else row)
        return key, row

    def _unchanged(self, key: bytes, record: bytes | None, new: Row | None) -> bytes:
        own = self._context.transaction.writes.find(key)  # The view cannot have changed.
        if record is None or (own and own[0] != record):
            raise changed_by_routine("deleted" if new is None else "updated")
        return record


def change(
    node: plan.ChangePlan,
    rows: TableRows | None,
    source: Batches,
    foreign_keys: ForeignKeys | None,
    returning: Returning | None,
    on_conflict: PerRow | None,
    guards: Mapping[plan.Moment, RowCheck],
    *,
    is_interleaved: bool,
) -> Execute:
    """The function that executes the change. `rows` is None for a view; `on_conflict` computes DO UPDATE."""
    event = type(node).__name__.upper()
    assigned = node.assigned if isinstance(node, plan.Update) else ()
    check, check_changed = (
        (lambda given, _: given) if isinstance(node, plan.Delete) else row_check(node.rules, guards.get(moment))
        for moment in (plan.Moment.INSERTED, plan.Moment.UPDATED)
    )

    def batches(context: ExecutionContext) -> Iterator[list[Row]]:
        for batch in source(context):
            yield batch if rows is None or event == "INSERT" else _with_records(batch, node, context)

    def run(context: ExecutionContext) -> Execution:
        if is_interleaved:
            return (yield from write(itertools.chain.from_iterable(batches(context)), context))
        found: Spool[Row] = Spool(context.memory)
        with found:
            for batch in batches(context):
                found.add(batch)
            return (yield from write(found, context))

    def write(found: Iterable[Row], context: ExecutionContext) -> Execution:
        consequences = None if foreign_keys is None else foreign_keys.begin(context)
        if rows is None:
            written = _instead(node, found, Firing(node.table, event, assigned, context), _is_copy(context))
        elif isinstance(node, plan.Insert):
            written = _inserted(
                node, found, rows, _Writer(rows, check, consequences, context, check_changed), on_conflict, context
            )
        else:
            written = _changed(node, found, _Writer(rows, check, consequences, context, check_changed), context)
        count, returned = 0, KeptBatches()
        for row in written:
            count += 1
            if returning is not None:
                returning.add(returned, [row], context)
        yield from finish(consequences, returned)
        return Completion(f"INSERT 0 {count}" if event == "INSERT" else f"{event} {count}", count)

    return run


def _inserted(
    node: plan.Insert,
    found: Iterable[Row],
    rows: TableRows,
    writer: _Writer,
    on_conflict: PerRow | None,
    context: ExecutionContext,
) -> Iterator[Row]:
    clause, transaction = node.on_conflict, context.transaction
    inserting = Firing(node.table, "INSERT", (), context)
    updating = Firing(node.table, "UPDATE", clause.update.assigned, context) if clause and clause.update else None
    find = clause and conflict_finder(rows, clause.constraints, only_whether=on_conflict is None)
    touched = KeySet(transaction.writes)
    claim(context, touched)
    for proposed in found:
        pause_if_due()
        row = inserting.before(None, proposed)
        if row is None:
            continue
        row = writer.checked(row)
        present = find(transaction, row) if find else None
        if present is None:
            touched.add(writer.insert(row, inserting))
            yield row if node.xmax is None else (*row, 0)
        elif on_conflict is not None and updating is not None:
            if present in touched:
                raise changed_twice()
            transaction.notes.need(present, FOR_NO_KEY_UPDATE)
            record = transaction.get(present)
            for new in on_conflict([(*rows.read_again(transaction, present), *row)], context):
                if (done := writer.change(present, record, new, updating)) is not None:
                    touched.add(present)
                    touched.add(done[0])
                    yield done[1] if node.xmax is None else (*done[1], 1)


def _changed(
    node: plan.Update | plan.Delete, found: Iterable[Row], writer: _Writer, context: ExecutionContext
) -> Iterator[Row]:
    width, is_update = len(node.table.columns), isinstance(node, plan.Update)
    assigned = node.assigned if isinstance(node, plan.Update) else ()
    firing = Firing(node.table, "UPDATE" if is_update else "DELETE", assigned, context)
    for row in found:
        pause_if_due()
        record = row[-1] if isinstance(row[-1], bytes) else None
        if (done := writer.change(_key(row, width), record, row[:width] if is_update else None, firing)) is not None:
            yield done[1] + row[width:-1]


def _with_records(batch: Sequence[Row], node: plan.ChangePlan, context: ExecutionContext) -> list[Row]:
    """Each row, and then its record from before the first trigger."""
    read, width = (context.before or context.transaction).read_again, len(node.table.columns)
    return [(*row, read(_key(row, width))) for row in with_pauses(batch)]


def _key(row: Row, width: int) -> bytes:
    return key if isinstance(key := row[width], bytes) else unreachable("it is a key")


def _is_copy(context: ExecutionContext) -> bool:
    """Whether the statement is the INSERT of a COPY, and not a statement of one of its routines."""
    return context.deferral is not None and context.deferral.is_copying and not running_in(context).activation.frames


def _instead(node: plan.ChangePlan, found: Iterable[Row], firing: Firing, is_copy: bool) -> Iterator[Row]:
    """The rows that the INSTEAD OF triggers of a view return. A row has its old values in the place of a key.

    As in PostgreSQL, a COPY also counts the rows for which they return NULL.
    """
    width = len(node.table.columns)
    for row in found:
        pause_if_due()
        old = row[width] if len(row) > width else None
        new = None if isinstance(node, plan.Delete) else row[:width]
        if (returned := firing.before(old.values if isinstance(old, Record) else None, new)) is not None:
            yield returned + row[width:]
        elif is_copy:
            yield row


def cascade(
    context: ExecutionContext,
    consequences: Consequences,
    table: CascadedTable,
    reference: Reference,
    changes: Iterable[tuple[bytes, Row | None]],
) -> None:
    """Carry out the action of a foreign key on a table with triggers. A change has the key, and the new row if any."""
    noted, event = Backlog(context.memory), ""
    for key, new in changes:  # The records are from before the first trigger.
        noted.append((key, context.transaction.read_again(key), *(new or ())))
        event = "DELETE" if new is None else "UPDATE"
    if not event:
        return
    writer = _Writer(table.rows, table.check, consequences, context)
    firing = Firing(table.rows.table, event, reference.child_columns, context)
    for each in noted.drain():
        match each:
            case (bytes(key), bytes() | None as record, *values):
                writer.change(key, record, tuple(values) or None, firing)
