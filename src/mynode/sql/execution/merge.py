"""MERGE: reads the join of its source and its table once, and takes one row after another.

Routines can tell in which order rows are written. So with them, each row is written before the next is looked at.
Otherwise the rows are collected, and written in batches: first deleted, then updated, then inserted. A unique value
then only has to be free at the end, as in an UPDATE.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import CardinalityError
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.writeset import KeySet
from mynode.sql.execution.changes import RowWriter, finish
from mynode.sql.execution.context import Batches, Execute, Execution, ExecutionContext, PerRow
from mynode.sql.execution.output import KeptBatches, Returning
from mynode.sql.execution.row_checks import RowCheck
from mynode.sql.execution.spool import Backlog
from mynode.sql.execution.with_changes import as_one_statement, claim, is_claimed
from mynode.sql.plan.result import Completion
from mynode.sql.syntax.ast import Match
from mynode.values.types import Row
lazy from mynode.sql.routines import api as routines

_EVENTS: Final = "INSERT", "UPDATE", "DELETE"
"""In the order in which their BEFORE statement triggers fire."""
_COLLECTED: Final = object()
"""The key in `ExecutionContext.kept` for the rows of each event."""


class Clause(Frozen):
    """A compiled `plan.MergeClause`."""

    match: Match
    condition: PerRow | None
    event: str | None
    row: PerRow


def _actions(source: Batches, clauses: Sequence[Clause], context: ExecutionContext) -> Iterator[tuple[str, Row, Row]]:
    """The event and the row of each action, and the row of the join. Each is computed when it is asked for."""
    context.transaction.notes.is_merge = True
    matched, of_source, of_target = ([each for each in clauses if each.match is kind] for kind in Match)
    touched = KeySet(context.transaction.writes)
    for batch in source(context.before_statement()):
        for row in batch:
            pause_if_due()
            key, rows = row[0], (row,)
            for clause in of_source if key is None else of_target if of_target and row[1] is None else matched:
                if clause.condition is not None and not clause.condition(rows, context):
                    continue
                if clause.event is not None and isinstance(key, bytes):
                    if key in touched or is_claimed(context, key):
                        raise CardinalityError(
                            "MERGE command cannot affect row a second time",
                            hint="Ensure that not more than one source row matches any one target row.",
                        )
                    touched.add(key)
                if clause.event is not None:
                    yield clause.event, clause.row(rows, context)[0], row
                break
    claim(context, touched)


def row_by_row(
    source: Batches,
    clauses: Sequence[Clause],
    writer_for: Callable[[ExecutionContext], RowWriter | routines.ViewWriter],
    guard: RowCheck | None,
    returning: Returning | None,
    *,
    is_alone: bool,
) -> Execute:
    """A MERGE that writes each row in its turn. `guard` checks the rows that were inserted or updated.

    Unless it `is_alone`, it is a part of a statement with WITH.
    """
    events = [event for event in _EVENTS if any(each.event == event for each in clauses)]

    def run(context: ExecutionContext) -> Execution:
        returned = KeptBatches()
        with as_one_statement(context) if is_alone else nullcontext(context.before or context.transaction) as before:
            writer, count = writer_for(context), 0
            for event in events:
                writer.begin(event)
            for event, row, joined in _actions(source, clauses, context):
                if (done := _written(writer, event, row, before)) is None:
                    continue
                count += 1
                if guard is not None and event != "DELETE":
                    guard([done], context)
                if returning is not None:
                    new = (None,) * len(done) if event == "DELETE" else done
                    returning.add(returned, [(*done, *new, event, *joined)], context)
            writer.end()
        yield from finish(None, returned)
        return Completion(f"MERGE {count}", count)

    return run


def _written(writer: RowWriter | routines.ViewWriter, event: str, row: Row, before: Transaction) -> Row | None:
    if isinstance(writer, routines.ViewWriter):
        return writer.write(event, row)
    if event == "INSERT":
        return writer.insert(row)
    key = row[-1] if isinstance(row[-1], bytes) else unreachable("a matched row has its key")
    record = before.read_again(key)
    return writer.delete(key, record) if event == "DELETE" else writer.update(key, record, row[:-1])


def collected(event: str) -> Batches:
    """The input of one of the changes of `in_batches`."""
    return lambda context: filter(None, context.kept[_COLLECTED][event].drain_batches())


def in_batches(source: Batches, clauses: Sequence[Clause], changes: Sequence[Execute]) -> Execute:
    """A MERGE without routines."""

    def run(context: ExecutionContext) -> Execution:
        rows = context.kept[_COLLECTED] = {event: Backlog(context.memory) for event in _EVENTS}
        count = 0
        with as_one_statement(context):
            for event, row, _ in _actions(source, clauses, context):
                rows[event].append(row)
            for change in changes:
                count += (yield from change(context)).rows_affected
        return Completion(f"MERGE {count}", count)

    return run
