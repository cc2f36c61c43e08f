"""Runs a statement once for each of several rows of parameters, like `executemany` in Python.

All runs are in one transaction, and each sees what those before it wrote. They end before the first run that fails:
what this run wrote is undone, and the completion says how many runs succeeded. Then the client sends the other rows
again, beginning with the failed one. If the first run fails, its error is the error of the statement:

    rows 1 2 3 4 5, where 4 is wrong ──► "3 runs"        rows 4 5 ──► the error of row 4

The node may also stop early for other reasons, for example when the request has written enough.

A single-row INSERT is executed for many rows at once, which is much faster. If that fails, it is undone, and the rows
are run one by one to find the row at fault.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from mynode.base.limits import MAX_APPEND_BYTES, MAX_STORED_RESULT_BYTES, STAGED_PART_WRITES
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import SqlError
from mynode.mvcc.writeset import WriteSet
from mynode.session.api import Completion, Row
from mynode.sql.execution.context import Execution, ExecutionContext, in_batches
from mynode.sql.functions.system import settings_of
from mynode.sql.plan.result import Notice
from mynode.values.sizes import estimated_bytes

LONGEST: Final = timedelta(seconds=1)
"""No run begins later than this: each run can take as long as any other statement."""


def repeated(
    first: Execution,
    every: Sequence[Row],
    begin: Callable[[Row], Execution] | None,
    begin_all: Callable[[Sequence[Row]], Execution | None],
    context: ExecutionContext,
    clock: Callable[[], datetime],
) -> Execution:
    """All runs as one execution, which returns the rows and notices of all. Raises what the first run raises.

    Args:
        first: the run for the first row of parameters.
        every: all rows of parameters.
        begin: begins a run for one of the other rows; None if they must not run one by one.
        begin_all: begins one execution for several rows; see `PreparedStatement.run_for_all`.
        context: that of the first run. All runs share its transaction and its session.
        clock: the wall clock.
    """
    writes, session = context.transaction.writes, settings_of(context)
    end, most_bytes = clock() + LONGEST, writes.size_bytes + MAX_APPEND_BYTES

    def is_enough() -> bool:
        return writes.size_bytes > most_bytes or clock() > end

    done = count = 0
    notices: tuple[Notice, ...] = ()
    while done < len(every) and not (done and (notices or is_enough())):
        portion = every[done : done + STAGED_PART_WRITES]
        if (result := _run_all(begin_all, portion, writes)) is None:
            break
        done, count, notices = done + len(portion), count + result.rows_affected, result.notices
    if done:
        return Completion(f"INSERT 0 {count}", count, done, notices)
    if begin is None:
        return (yield from first)
    end = clock() + LONGEST  # Otherwise a slow batch would fail again after each row.
    rows: list[Row] = []
    completion = _run(first, rows)
    size = estimated_bytes(rows) + _bytes_of_notices(completion)
    for parameters in every[1:]:
        pause_if_due()
        if is_enough():
            break
        savepoint, returned, mark = writes.savepoint(), len(rows), session.mark()
        result = _run_if_good(begin, parameters, rows)
        size += estimated_bytes(rows[returned:]) + (_bytes_of_notices(result) if result and result.notices else 0)
        if result is None or size > MAX_STORED_RESULT_BYTES // 2:
            writes.rollback_to(savepoint)
            writes.release(savepoint)
            del rows[returned:]
            if session.rollback_to(mark):
                session.set_variables()
            break
        writes.release(savepoint)
        count, notices = completion.rows_affected + result.rows_affected, completion.notices + result.notices
        completion = Completion(result.tag, count, completion.runs + 1, notices)
    yield from in_batches(rows)
    words, _, _ = completion.tag.rpartition(" ")
    return replace(completion, tag=f"{words} {completion.rows_affected}")


def _bytes_of_notices(completion: Completion) -> int:
    return sum([estimated_bytes((notice.packed(),)) for notice in completion.notices])


def _run_all(
    begin_all: Callable[[Sequence[Row]], Execution | None], portion: Sequence[Row], writes: WriteSet
) -> Completion | None:
    """Run the statement for these rows at once. If it returns None, nothing has changed."""
    savepoint = writes.savepoint()
    try:
        run = begin_all(portion)
        return None if run is None else _run(run, [])
    except SqlError:
        writes.rollback_to(savepoint)
        return None
    finally:
        writes.release(savepoint)


def _run_if_good(begin: Callable[[Row], Execution], parameters: Row, rows: list[Row]) -> Completion | None:
    """Returns None if the run fails."""
    try:
        return _run(begin(parameters), rows)
    except SqlError:
        return None


def _run(run: Execution, rows: list[Row]) -> Completion:
    """Run to the end, and add the returned rows to `rows`."""
    while True:
        try:
            rows += next(run)
        except StopIteration as stop:
            completion: Completion = stop.value
            return completion
