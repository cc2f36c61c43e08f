"""ALTER TABLE and TRUNCATE: they write new catalog records. Existing rows are only checked, and rarely rewritten."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from mynode.base.errors import InvariantViolation
from mynode.base.frozen import replace
from mynode.base.sql_errors import FeatureNotSupportedError
from mynode.mvcc.events import encode
from mynode.mvcc.keyspace import after_prefix
from mynode.mvcc.locks import ACCESS_EXCLUSIVE
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import (
    change_sequence,
    create_sequence,
    current_sequence,
    current_table,
    discard,
    drop_sequence,
    link,
    new_id,
    put_sequence,
    put_table,
    restarted,
    table_exists,
    with_new_sequences,
)
from mynode.relation.composites import packed
from mynode.relation.computed import with_own_rules
from mynode.relation.events import Truncated
from mynode.relation.index_build import create_index
from mynode.relation.keys import row_prefix, table_record_key
from mynode.relation.names import RelationKey, is_temporary
from mynode.relation.rows import TableRows, prefixes_of
from mynode.relation.schema import NO_ID, Column, Table
from mynode.relation.statistics.records import statistics_of
from mynode.sql import plan
from mynode.sql.builtins.sequences import continued
from mynode.sql.commands.ddl.existing_rows import check_rows, refuse_nulls
from mynode.sql.execution.modify.storage import microseconds
from mynode.sql.execution.row_checks import completed
from mynode.sql.plan.compiler import Compiler
from mynode.sql.plan.expressions import ColumnValue, columns_of
from mynode.sql.runtime.context import Execute, ExecutionContext, without_rows
from mynode.sql.runtime.deferral import Restart
from mynode.sql.runtime.result import Completion
from mynode.values.types import Value, has_object_ids
lazy from mynode.sql.analysis.partitions import tree as partition_tree

_FEW_KEYS: Final = 200
"""Including tombstones, so that these cannot pile up."""


def alter_table(node: plan.AlterTable) -> Execute:
    """ALTER TABLE.

    The execution raises `CheckViolationError`, `NotNullViolationError`, `ForeignKeyViolationError`,
    `UniqueViolationError` or `IndexTooBigError`.
    """
    before, after = node.table, node.alteration
    if before is None or after is None:
        return _nothing(node)
    if any(sequence.id == NO_ID for sequence in after.dropped_sequences):
        raise FeatureNotSupportedError(
            "one ALTER TABLE cannot both add and drop a serial column or an identity", hint="Use two statements."
        )
    values = Compiler().values([value for _, value in after.missing])
    rewrite = None if after.rewrite is None else _rewriting(before, after.rewrite, after.rules)

    def run(context: ExecutionContext) -> Completion:
        transaction = context.transaction
        if rewrite is not None:
            _lock_first(before, context)
        record = table_record_key(before.key, transaction.database)
        is_committed = transaction.writes.find(record) is None
        are_enforced = after.only_validates and is_committed and not transaction.notes.keeps_view
        missing = dict(zip([slot for slot, _ in after.missing], values(context), strict=True))
        columns = tuple(
            _with_missing(column, missing[column.slot]) if column.slot in missing else column
            for column in after.table.columns
        )
        table = with_new_sequences(transaction, replace(after.table, columns=columns))
        _create_detached_sequences(transaction, after)
        if rewrite is not None:
            table = emptied(transaction, table)
            table = replace(table, indexes=tuple(with_own_rules(table, index) for index in table.indexes))
        _put(transaction, before, table, after)
        for parent in (*after.new_parents, *(key.table for key in after.foreign_keys if not are_enforced)):
            put_table(transaction, _current(transaction, parent))  # Its open writers have not checked the key.
        if rewrite is not None:
            rewrite(TableRows(table, is_rewrite=True), context)
        for draft in after.indexes:
            online = after.is_alone and rewrite is None and transaction.notes.builds_online
            create_index(transaction, _current(transaction, table.key), draft, online=online)
        if (after.not_null and rewrite is None) or after.rules.checks or after.foreign_keys:
            check_rows(context, table, after, are_enforced=are_enforced)
        for altered in after.altered_sequences:
            _alter_sequence(altered, context)
        return Completion(node.tag, -1)

    return without_rows(run)


def _lock_first(table: Table, context: ExecutionContext) -> None:
    """Keep writers out of a table and its partitions before they are rewritten. Without rows, there is no hurry."""
    transaction = context.transaction
    below = partition_tree.node_of(table, context.unrecorded_catalog()).descendants() if table.partitioning else None
    prefixes = [row_prefix(each.id) for each in ([table] if below is None else [node.table for node in below])]
    has_rows = any(transaction.view.tree.newest_exceeds(low, after_prefix(low), 0) for low in prefixes)
    if has_rows and transaction.notes.scopes is not None:
        transaction.notes.scopes.lock_first(transaction, prefixes)


def alter_sequence(node: plan.AlterSequence) -> Execute:
    """ALTER SEQUENCE, and ALTER TABLE for nothing but the sequence of an identity column."""

    def run(context: ExecutionContext) -> Completion:
        _alter_sequence(node, context)
        return Completion(node.tag, -1)

    return without_rows(run)


def _alter_sequence(node: plan.AlterSequence, context: ExecutionContext) -> None:
    transaction, numbers, sequence = context.transaction, context.numbers, node.sequence
    if node.restart is not None:
        before = current_sequence(transaction, sequence)
        if context.deferral is not None and not is_temporary(before.schema) and numbers.is_kept(before, transaction):
            context.deferral.restarts += (Restart(before, numbers.state(before, transaction)),)
        sequence = restarted(transaction, sequence, node.restart)
    elif node.continues:
        sequence = continued(context, sequence)
    change_sequence(transaction, sequence, node.users)


def _create_detached_sequences(transaction: Transaction, after: plan.Alteration) -> None:
    """A new serial column numbers the existing rows, even if a later action has replaced its default."""
    slots = {column.slot for column in after.table.columns}
    for column in filter(None, after.added):
        draft = column.sequence if column.slot in slots else None
        if draft and current_sequence(transaction, draft).id == NO_ID:
            create_sequence(transaction, draft)


def _nothing(node: plan.AlterTable) -> Execute:
    def run(context: ExecutionContext) -> Completion:
        table_exists(context.transaction, node.key)  # adds the name to the read set, because the result depends on it
        return Completion(node.tag, -1)

    return without_rows(run)


def _with_missing(column: Column, value: Value) -> Column:
    """The catalog would keep only the name of a `regclass`."""
    return replace(column, missing=packed(column.type, value) if has_object_ids(column.type) else value)


def _put(transaction: Transaction, before: Table, table: Table, after: plan.Alteration) -> None:
    """Write all changed catalog records, including those of tables that the table refers to, or referred to before."""
    put_table(transaction, table)
    discard(transaction, before, table)
    for other in after.others:
        put_table(transaction, other)
    for sequence in after.sequences:
        put_sequence(transaction, sequence)
    for sequence in after.dropped_sequences:
        drop_sequence(transaction, sequence)
    parents = {foreign_key.table for foreign_key in (*before.foreign_keys, *table.foreign_keys)} | {table.key}
    for key in sorted(parents):
        link(transaction, key, [each.key for each in (table, *after.others)])


def _current(transaction: Transaction, key: RelationKey) -> Table:
    table = current_table(transaction, key)
    if table is None:
        raise InvariantViolation("an altered table exists")
    return table


def emptied(transaction: Transaction, table: Table) -> Table:
    """The table with a new id, under which it has no rows. The old rows are deleted in the background."""
    columns = tuple(replace(column, missing=None) for column in table.columns)
    first_id = table.first_id or table.id
    return replace(table, id=new_id(transaction), first_id=first_id, columns=columns, shortest_record=table.slots)


def _rewriting(
    before: Table, node: plan.Rewrite, rules: plan.RowRules
) -> Callable[[TableRows, ExecutionContext], None]:
    """A function that writes all rows of a table again, with new values.

    It raises the `SqlError` of a value, and `ProgramLimitExceededError`.
    """
    old = TableRows(before)
    compute = Compiler(node.columns).rows(None, node.values)
    complete = completed(rules) if rules.generated else None

    def rewrite(new: TableRows, context: ExecutionContext) -> None:
        transaction, table = context.transaction, new.table
        not_null = [
            ordinal for ordinal, column in enumerate(table.columns) if column.not_null and not column.is_virtual
        ]
        row_id = None if table.primary_key else new.row_ids(transaction, microseconds(context.now))
        count, decode = 1, old.decoder(_only_copied(node, new) if complete is None else set())
        for keys, records in old.batches(transaction, "rewriting table"):
            batch = compute(decode(records), context)
            batch = batch if complete is None else complete(batch, context)
            refuse_nulls(table, batch, not_null)
            ids = None if row_id is None else list(map(row_id, range(count, count + len(keys))))
            new.insert_all(transaction, batch, ids)
            count += len(keys)

    return rewrite


def _only_copied(node: plan.Rewrite, new: TableRows) -> set[int]:
    """The ordinals of the old columns whose values nothing looks at, so that they can stay encoded."""
    keyed = new.keyed_columns()
    needed = [value for at, value in enumerate(node.values) if at in keyed or not isinstance(value, ColumnValue)]
    used = columns_of(needed)
    return {ordinal for ordinal, column in enumerate(node.columns) if column not in used}


def truncate(node: plan.Truncate) -> Execute:
    """Gives the tables new ids, under which they have no rows.

    A few rows are deleted instead. Then the catalog stays the same, and so do all plans: tests truncate all the time.
    """

    def run(context: ExecutionContext) -> Completion:
        transaction = context.transaction
        if transaction.recorded_events() is not None:
            ids = [_current(transaction, table.key).id for table in node.tables]
            transaction.writes.record(encode(Truncated(ids, node.options)))
        for table in node.tables:
            before = _current(transaction, table.key)
            if (ranges := _few_keys(transaction, before)) is not None:
                transaction.notes.ask(row_prefix(before.id), ACCESS_EXCLUSIVE)
                for key in [key for low, high in ranges for key, _ in transaction.scan(low, high)]:
                    transaction.delete(key)
                continue
            empty = emptied(transaction, before)
            put_table(transaction, empty)
            discard(transaction, before, empty)
        for sequence, users in node.restarts:
            current = current_sequence(transaction, sequence)
            change_sequence(transaction, restarted(transaction, current, current.start), users)
        return Completion("TRUNCATE TABLE", -1)

    return without_rows(run)


def _few_keys(transaction: Transaction, table: Table) -> list[tuple[bytes, bytes]] | None:
    """The ranges of the table's keys, if TRUNCATE can delete these one by one.

    It cannot if rows that it does not see would make it fail, or if a statement that has called it must notice.
    Nor can it while events are recorded: an empty table would leave no write, and so no commit for its event.
    """
    if transaction.notes.keeps_view or transaction.notes.statements > 1 or transaction.writes.events is not None:
        return None
    ranges = [(prefix, after_prefix(prefix)) for prefix in prefixes_of(table)]
    if statistics_of(transaction, table.id) is not None or not all(index.is_ready for index in table.indexes):
        return None
    count = sum([transaction.view.tree.estimated_count(*each) for each in ranges])
    return None if count > _FEW_KEYS or any(transaction.has_written_in(*each) for each in ranges) else ranges
