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
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from mynode.base.limits import MAX_APPEND_BYTES, MAX_STORED_RESULT_BYTES, STAGED_PART_WRITES
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import SqlError
from mynode.base.tape import Tape
from mynode.mvcc.writeset import WriteSet
from mynode.session.api import Completion, Row
from mynode.sql.builtins.system import settings_of
from mynode.sql.runtime.context import Execution, ExecutionContext, in_batches
from mynode.sql.runtime.result import Notice
from mynode.values.sizes import estimated_bytes

LONGEST: Final = timedelta(seconds=1)
"""No run begins later than this: each run can take as long as any other statement."""
_ONE_BY_ONE: Final = "one by one"


def repeated(
    first: Execution,
    every: Sequence[Row],
    begin: Callable[[Row], Execution],
    begin_all: Callable[[Sequence[Row]], Execution | None],
    context: ExecutionContext,
    clock: Callable[[], datetime],
    tape: Tape | None,
) -> Execution:
    """All runs as one execution, which returns the rows and notices of all. Raises what the first run raises.

    Args:
        first: the run for the first row of parameters.
        every: all rows of parameters.
        begin: begins a run for one of the other rows.
        begin_all: begins one execution for several rows; see `PreparedStatement.run_for_all`.
        context: that of the first run. All runs share its transaction and its session.
        clock: the wall clock.
        tape: that of a session that can move.
    """
    writes = context.transaction.writes
    end, most_bytes = clock() + LONGEST, writes.size_bytes + MAX_APPEND_BYTES

    def is_enough() -> bool:
        return writes.size_bytes > most_bytes or clock() > end

    done = count = 0
    notices: tuple[Notice, ...] = ()
    while done < len(every) and not (done and (notices or is_enough())):
        portion = every[done : done + STAGED_PART_WRITES]
        if (result := _run_all(begin_all, portion, writes, None if done else tape)) is None:
            break
        done, count, notices = done + len(portion), count + result.rows_affected, result.notices
    if done:
        return Completion(f"INSERT 0 {count}", count, done, notices)
    end = clock() + LONGEST  # Otherwise a slow batch would fail again after each row.
    rows: list[Row] = []
    completion = _run(first, rows)
    size = _bytes_of(rows, completion)

    def fits(returned: list[Row], result: Completion) -> bool:
        nonlocal size
        size += _bytes_of(returned, result)
        return size <= MAX_STORED_RESULT_BYTES // 2

    for parameters in every[1:]:
        if is_enough() or (result := _run_or_undo(begin, parameters, context, rows, fits)) is None:
            break
        count, notices = completion.rows_affected + result.rows_affected, completion.notices + result.notices
        completion = Completion(result.tag, count, completion.runs + 1, notices)
    yield from in_batches(rows)
    words, _, _ = completion.tag.rpartition(" ")
    return replace(completion, tag=f"{words} {completion.rows_affected}")


def in_bulk(
    first: Execution,
    every: Sequence[Row],
    begin: Callable[[Row], Execution],
    begin_all: Callable[[Sequence[Row]], Execution | None] | None,
    context: ExecutionContext,
    limit_ms: int | None,
    tape: Tape | None,
) -> Execution:
    """Like `repeated`, for writes that a client has sent as statements of their own, and that return no rows.

    The completion has the count of each run, and only the last run can have notices. The runs share one request for
    locks, but do not wait together, because applications avoid deadlocks by the order of their statements. If a lock is
    busy, only the first one runs.

    Args:
        begin_all: given only if each run inserts one row.
        limit_ms: the `statement_timeout`. The last run must get nearly all of it.
    """
    writes = context.transaction.writes
    if begin_all is not None and (inserted := _run_all(begin_all, every, writes, tape)) is not None:
        return replace(inserted, runs=len(every), counts=(1,) * len(every))
    end = context.present() + min(timedelta(milliseconds=limit_ms) if limit_ms else LONGEST, LONGEST) / 20
    scopes, session = context.transaction.notes.scopes, settings_of(context)
    meaning = session.meaning()
    last = yield from first
    counts = [last.rows_affected]
    for parameters in every[1:]:
        if scopes is None or scopes.is_eager or last.notices or context.present() > end:
            break
        if session.meaning() is not meaning:  # The next run may need another plan, or lack a privilege.
            break
        scopes.only_try()
        if (result := _run_or_undo(begin, parameters, context, [])) is None:
            break
        counts.append((last := result).rows_affected)
    return replace(last, rows_affected=sum(counts), runs=len(counts), counts=tuple(counts))


def _bytes_of(rows: list[Row], completion: Completion) -> int:
    return estimated_bytes(rows) + sum([estimated_bytes((notice.packed(),)) for notice in completion.notices])


def _run_all(
    begin_all: Callable[[Sequence[Row]], Execution | None], portion: Sequence[Row], writes: WriteSet, tape: Tape | None
) -> Completion | None:
    """Run the statement for these rows at once. If it returns None, nothing has changed.

    A replay lacks the row at fault. It must still run the others one by one, or they would get other random values.
    """
    if tape is None:
        return _try_all(begin_all, portion, writes)
    mark = tape.mark()
    if tape.original(_ONE_BY_ONE) or (result := _try_all(begin_all, portion, writes)) is None:
        tape.rewind(mark)
        tape.note(_ONE_BY_ONE, (True,))
        return None
    return result


def _try_all(
    begin_all: Callable[[Sequence[Row]], Execution | None], portion: Sequence[Row], writes: WriteSet
) -> Completion | None:
    savepoint = writes.savepoint()
    try:
        run = begin_all(portion)
        return None if run is None else _run(run, [])
    except SqlError:
        writes.rollback_to(savepoint)
        return None
    finally:
        writes.release(savepoint)


def _run_or_undo(
    begin: Callable[[Row], Execution],
    parameters: Row,
    context: ExecutionContext,
    rows: list[Row],
    fits: Callable[[list[Row], Completion], bool] | None = None,
) -> Completion | None:
    """Like `_run`. Returns None if the run fails, or if its result does not fit. Then nothing has changed."""
    pause_if_due()
    writes, session = context.transaction.writes, settings_of(context)
    savepoint, mark, returned = writes.savepoint(), session.mark(), list[Row]()
    try:
        with suppress(SqlError):
            result = _run(begin(parameters), returned)
            if fits is None or fits(returned, result):
                rows += returned
                return result
        writes.rollback_to(savepoint)
    finally:
        writes.release(savepoint)
    if session.rollback_to(mark):
        session.set_variables()
    return None


def _run(run: Execution, rows: list[Row]) -> Completion:
    """Run to the end, and add the returned rows to `rows`."""
    while True:
        try:
            rows += next(run)
        except StopIteration as stop:
            completion: Completion = stop.value
            return completion
