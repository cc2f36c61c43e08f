"""INSERT, UPDATE and DELETE: they hand the rows of a source to a `Writer`, and collect those of RETURNING.

The plan ensures that the source does not read rows that the statement has written; see `physical.lower_statements`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import with_pauses
from mynode.base.progress import Progress, report
from mynode.mvcc.writeset import KeySet
from mynode.sql.execution.modify.storage import keys_at
from mynode.sql.execution.modify.targets import DELETE, INSERT, UPDATE, Target
from mynode.sql.execution.modify.writer import Writer
from mynode.sql.execution.output import KeptBatches, Returning
from mynode.sql.runtime.context import Batches, Execute, Execution, ExecutionContext, PerRow
from mynode.sql.runtime.result import Completion
from mynode.values.types import Row
lazy from mynode.sql.execution.modify.views import ViewWriter

_PHASES: Final = {INSERT: "inserting rows", UPDATE: "updating rows", DELETE: "deleting rows"}


class BulkInsert(Frozen):
    """An INSERT of one row of VALUES, for many rows of parameters at once.

    Attributes:
        compute: makes the table's rows from rows of parameters.
        insert: inserts such rows.
    """

    compute: PerRow
    insert: Callable[[list[Row]], Execute]


def writer_class(target: Target) -> type[Writer]:
    """The kind of writer that the table needs."""
    return ViewWriter if target.leaf is None and target.router is None else Writer


def modify_table(target: Target, source: Batches, returning: Returning | None) -> Execute:
    """The execution of a change. The source has the rows that `Writer.write` takes. It raises `SqlError`."""
    change, new_writer = target.change, writer_class(target)
    event = change.events[0]
    tag, phase = "INSERT 0" if event == INSERT else event, _PHASES[event]
    few = Completion(f"{tag} 0", 0), Completion(f"{tag} 1", 1)
    may_be_copy = event == INSERT and not (change.runs_routines or change.on_conflict)

    def run(context: ExecutionContext) -> Execution:
        if may_be_copy:
            context.transaction.notes.is_copy = context.deferral is not None and context.deferral.is_copying
        writer, count, returned = new_writer(target, context), 0, KeptBatches()
        writer.begin()
        for batch in source(context):
            done = writer.write(event, batch)
            count += len(done)
            if count > ROWS_PER_BATCH and (len(done) > 1 or not count % ROWS_PER_BATCH):
                report(Progress(phase, count))
            if returning is not None:
                returning.add(returned, done, context)
        writer.end()
        if writer.consequences is not None:
            writer.consequences.settle()
        if returned.size_bytes:
            yield from returned
        return few[count] if count <= 1 else Completion(f"{tag} {count}", count)

    return run


def with_records(source: Batches, key_ordinal: int) -> Batches:
    """Each row, and then its record from before the statement's first trigger."""

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        read = (context.before or context.transaction).read_again
        for batch in source(context):
            keys = keys_at(batch, key_ordinal)
            yield [(*row, read(key)) for row, key in zip(batch, with_pauses(keys), strict=True)]

    return run


def once_each(source: Batches, key_ordinal: int) -> Batches:
    """The first row with each key. A row of the table can appear several times if it is joined with others."""

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        keys = KeySet(context.transaction.writes)
        for batch in source(context):
            first: list[Row] = []
            for row, key in zip(batch, keys_at(batch, key_ordinal), strict=True):
                if key not in keys:
                    keys.add(key)
                    first.append(row)
            yield first

    return run
