"""Window functions: computes them partition by partition, from rows that arrive sorted.

An aggregate gets the frames of all rows, one after another. Both ends of a frame only move forwards, so a frame is a
queue of rows. It is aggregated in two parts, as if the queue consisted of two stacks:

    rows      1  2  3  4  5  6  7           sums of the older part       10+3  3  (for the frames from row 2 and row 3)
    values    5 10  3 | 2  8                sum of the newer part        10
    frame       [10 3 | 2  8]               sum of the frame             13 + 10

A new row is added to the newer part. When the older part is used up, the newer one becomes the older one, and the
aggregates from each of its rows to its end are computed, from the end backwards. So each row costs a few steps, however
long the frames are ("Low-Latency Sliding-Window Aggregation in Worst-Case Constant Time", Tangwongsan, Hirzel and
Schneider, DEBS 2017, section 2). Sums of floats and the like cannot be combined without changing their last digits.
Their frames are aggregated from scratch when their first row changes, as in PostgreSQL.

A partition that outgrows `work_mem` is a spool instead of a list, and so is everything that has an item for each row.
"""

from __future__ import annotations

import operator
from collections.abc import Iterator, Sequence
from itertools import chain, compress, count, pairwise
from typing import Any, Final

from mynode.base import intake
from mynode.base.frozen import Frozen
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import MOST_AT_ONCE, between_pauses, empty, pause_if_due, with_pauses
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler, RowsFunction
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.sql.execution.frames import BoundStep, FrameStep, OrderedValue, frame_ends, frames
from mynode.sql.execution.partitions import small_bytes
from mynode.sql.execution.spool import Spool, batches_of
from mynode.sql.functions.function import Aggregate
from mynode.sql.functions.range_offsets import RANGE_OFFSETS
from mynode.sql.functions.windows import Span, WindowFunction
from mynode.sql.plan.expressions import Case, Constant, Expression, PlanColumn, WindowCall
from mynode.sql.syntax.ast.windows import FrameMode
from mynode.values.sizes import estimated_bytes
from mynode.values.types import BOOLEAN, Row, Value

_AT_ONCE: Final = 4_096
"""Values that are aggregated without a pause."""
_STATE_BYTES: Final = 100


class WindowStep(Frozen):
    """A call of a window function.

    Attributes:
        arguments: each computes rows with one value. For an aggregate, there is only one, and its rows have all
            arguments; rows with a NULL are ignored.
    """

    function: Aggregate | WindowFunction
    arguments: Sequence[RowsFunction]
    frame: FrameStep


class _Partition(Frozen):
    """The rows of a partition, as `step` sees them: this implements `functions.windows.Partition`."""

    rows: Sequence[Row]
    peers: Sequence[int]
    step: WindowStep
    context: ExecutionContext

    def frames(self) -> Iterator[Span]:
        return frames(self.step.frame, self.rows, self.peers, self.context)

    def argument(self, number: int, row: int, missing: Value = None) -> Value:
        if number >= len(self.step.arguments):
            return missing
        ((value,),) = self.step.arguments[number](self.rows[row : row + 1], self.context)
        return value


def _step(call: WindowCall, columns: Sequence[PlanColumn]) -> WindowStep:
    def values(*values: Expression) -> RowsFunction:
        return Compiler(columns).rows(None, values)

    arguments = [values(argument) for argument in call.arguments]
    if isinstance(call.function, Aggregate):
        counted = call.arguments or (Constant(True, BOOLEAN),)
        if call.filter is not None:  # rows with a NULL are ignored
            first, *rest = counted
            counted = (Case(None, 0, ((call.filter, first),), Constant(None, first.type), first.type), *rest)
        arguments = [values(*counted)]
    frame, order = call.frame, call.window.order
    start, end = (
        BoundStep(bound.edge, None if bound.offset is None else values(bound.offset))
        for bound in (frame.start, frame.end)
    )
    ordered = None
    if frame.mode is FrameMode.RANGE and (start.offset or end.offset):
        ordered = OrderedValue(values(order[0].value), order[0].descending, RANGE_OFFSETS[order[0].value.type])
    return WindowStep(call.function, arguments, FrameStep(frame.mode, start, end, frame.exclusion, ordered))


def windowed(node: plan.Windowed, source: Batches) -> Batches:
    """Each row of the source, followed by the results of the window functions."""
    columns, window = node.input.columns, node.calls[0].window
    partition_of = Compiler(columns).keys(window.partition)
    peers_of = Compiler(columns).keys([key.value for key in window.order])
    steps = [_step(call, columns) for call in node.calls]

    def results(rows: Sequence[Row], peers: Sequence[int], context: ExecutionContext) -> Iterator[Row]:
        columns = [
            _aggregated(partition, step.function)
            if isinstance(step.function, Aggregate)
            else step.function.values(partition)
            for step in steps
            for partition in (_Partition(rows, peers, step, context),)
        ]
        return map(operator.add, rows, zip(*columns, strict=True))

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        partitions = _partitions(source, partition_of, peers_of, context)
        found = chain.from_iterable(results(rows, peers, context) for rows, peers in partitions)
        yield from intake.merged(between_pauses(found), ROWS_PER_BATCH - MOST_AT_ONCE)

    return run


def _partitions(
    source: Batches, partition_of: RowsFunction, peers_of: RowsFunction, context: ExecutionContext
) -> Iterator[tuple[Sequence[Row], Sequence[int]]]:
    """The rows of each partition, and where its groups of peers begin. Only one partition is held at a time."""
    rows: list[Row] = []
    peers: list[int] = []
    last_partition: Row | None = None
    last_peer: Row | None = None
    memory, held_bytes = context.memory, 0
    stored_rows: Spool[Row] = Spool(memory, spills=True)
    stored_peers: Spool[int] = Spool(memory, small_bytes, spills=True)
    stored = 0

    def store() -> None:
        stored_rows.add(rows)
        stored_peers.add(peers)
        empty(rows)
        empty(peers)

    def whole() -> tuple[Sequence[Row], Sequence[int]]:
        peers.append(stored + len(rows))
        if not stored:
            return rows, peers
        store()
        return stored_rows, stored_peers

    try:
        for batch in filter(None, source(context)):
            batch_bytes = memory.keep(batch)
            held_bytes += batch_bytes
            partitions, keys = partition_of(batch, context), peers_of(batch, context)
            begins_partition, begins_peers = _changes(last_partition, partitions), _changes(last_peer, keys)
            last_partition, last_peer = partitions[-1], keys[-1]
            for start, end in pairwise([0, *compress(count(1), begins_partition[1:]), len(batch)]):
                if begins_partition[start] and (rows or stored):
                    pause_if_due()
                    yield whole()
                    empty(rows)
                    empty(peers)
                    if stored:
                        stored_rows.close()
                        stored_peers.close()
                        stored = 0
                    memory.release(held_bytes - batch_bytes)
                    held_bytes = batch_bytes
                begins_peers[start] |= begins_partition[start]
                peers += compress(count(stored + len(rows)), begins_peers[start:end])
                rows += batch[start:end]
            if stored or memory.must_spill(held_bytes):
                memory.release(held_bytes)
                stored, held_bytes = stored + len(rows), 0
                store()
        if rows or stored:
            yield whole()
    finally:
        memory.release(held_bytes)
        empty(rows)
        stored_rows.close()
        stored_peers.close()


def _changes(before: Row | None, keys: list[Row]) -> list[bool]:
    """For each key, whether it differs from the one before it."""
    return list(map(operator.ne, [before, *keys], keys))


# --- aggregates -----------------------------------------------------------------------------------------------------


def _aggregated(partition: _Partition, aggregate: Aggregate) -> Iterator[Value]:
    """The aggregate over the frame of each row."""
    (arguments,), rows, context = partition.step.arguments, partition.rows, partition.context
    aggregate, frame = aggregate.bound_to(context), partition.step.frame
    if frame.starts_first and len(rows) <= _AT_ONCE and isinstance(rows, list):  # Spools would cost more than the work.
        values = _cells(aggregate, arguments(rows, context))
        yield from _running(aggregate, values, frame_ends(frame, rows, partition.peers, context))
        return
    cells: Spool[Any] = Spool(context.memory, spills=isinstance(rows, Spool))
    older: Spool[Any] = Spool(context.memory, _states_bytes, spills=cells.spills)
    with cells, older:
        for batch in batches_of(rows):
            computed = arguments(batch, context)
            cells.add(_cells(aggregate, computed), estimated_bytes(computed) // 2)
        if frame.starts_first:
            yield from _running(aggregate, cells.readable(), frame_ends(frame, rows, partition.peers, context))
        else:
            yield from _results(_Queue(aggregate, cells.readable(), older), aggregate, partition.frames())


def _cells(aggregate: Aggregate, arguments: list[Row]) -> list[Any]:
    is_single = aggregate.second is None
    return [None if None in row else row[0] if is_single else row for row in arguments]


def _states_bytes(states: Sequence[Any]) -> int:
    return _STATE_BYTES * len(states)


def _results(queue: _Queue, aggregate: Aggregate, frames: Iterator[Span]) -> Iterator[Value]:
    last: Span | None = None
    result: Value = None
    for frame in frames:
        if frame != last:
            last = frame
            result = aggregate.finish(queue.moved_to(frame[0]) if len(frame) == 1 else queue.of_parts(frame))
        yield result


def _running(aggregate: Aggregate, cells: Sequence[Any], ends: Iterator[int]) -> Iterator[Value]:
    """The results for frames that all start at the first row, from the ends of these frames."""
    state: Any = aggregate.initial
    result, done = aggregate.finish(state), 0
    for end in ends:
        if end > done:
            if end > done + 1:
                state = _added(aggregate, state, cells, done, end)
            elif cells[done] is not None:
                state = aggregate.step(state, cells[done:end])
            result, done = aggregate.finish(state), end
        yield result


def _added(aggregate: Aggregate, state: Any, cells: Sequence[Any], start: int, end: int) -> Any:
    """The state after these rows are added."""
    for at in range(start, end, _AT_ONCE):
        pause_if_due()
        values = [cell for cell in cells[at : min(at + _AT_ONCE, end)] if cell is not None]
        state = aggregate.step(state, values)
    return state


class _Queue:
    """The state of an aggregate over a frame that moves forwards.

    Attributes:
        older: the states over the last row before `middle`, the last two rows, and so on; in `spool` if they are many.
        newer: the state over the rows from `middle` to `stop`.
    """

    __slots__ = ("_aggregate", "_cells", "_middle", "_newer", "_older", "_spool", "_start", "_stop")

    def __init__(self, aggregate: Aggregate, cells: Sequence[Any], spool: Spool[Any]) -> None:
        self._spool = spool
        self._aggregate = aggregate
        self._cells = cells
        self._older: Sequence[Any] = []
        self._newer: Any = aggregate.initial
        self._start = self._middle = self._stop = 0

    def moved_to(self, frame: range) -> Any:
        """The state over the frame."""
        start, merge = frame.start, self._aggregate.merge
        moves_back = start < self._start or frame.stop < self._stop  # only with EXCLUDE
        if start >= self._stop or moves_back or (merge is None and start > self._start):
            self._older, self._newer = [], self._aggregate.initial
            self._middle = self._stop = start
        self._newer = _added(self._aggregate, self._newer, self._cells, self._stop, frame.stop)
        self._start, self._stop = start, frame.stop
        if start > self._middle:
            self._turn_over()
        if start == self._middle or merge is None:
            return self._newer
        return merge(self._older[self._middle - start - 1], self._newer)

    def of_parts(self, parts: Span) -> Any:
        """The state over several ranges, computed from the start."""
        state: Any = self._aggregate.initial
        for part in parts:
            state = _added(self._aggregate, state, self._cells, part.start, part.stop)
        return state

    def _turn_over(self) -> None:
        """Make the newer part the older one."""
        aggregate, merge = self._aggregate, self._aggregate.merge
        state: Any = aggregate.initial
        older: list[Any] = []
        self._spool.close()
        self._newer, self._middle = aggregate.initial, self._stop
        for ordinal in with_pauses(range(self._stop - 1, self._start - 1, -1)):
            if merge is not None and (cell := self._cells[ordinal]) is not None:
                state = merge(aggregate.step(aggregate.initial, (cell,)), state)
            older.append(state)
            if len(older) == _AT_ONCE:
                self._spool.add(older)
                older = []
        if self._stop - self._start >= _AT_ONCE:
            self._spool.add(older)
        self._older = self._spool.readable() or older
