"""EXPLAIN ANALYZE: runs a statement and measures each of its operators."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sized

from mynode.sql import plan
from mynode.sql.execution.context import Execute, Execution, ExecutionContext, Source, in_batches
from mynode.sql.plan import explain
from mynode.sql.plan.result import Completion


def measured[B: Sized](source: Source[B], node: plan.QueryNode) -> Source[B]:
    """Yields the same rows, and records their number and time for the plan node."""

    def run(context: ExecutionContext) -> Iterator[B]:
        measure = context.measures.setdefault(id(node), explain.Measure())
        measure.loops += 1
        stopwatch = context.stopwatch
        batches = source(context)
        while True:
            started_s = stopwatch()
            batch = next(batches, None)
            measure.seconds += stopwatch() - started_s
            if batch is None:
                return
            measure.rows += len(batch)
            yield batch

    return run


def analyzed(execute: Execute, node: plan.Explain, estimates: Mapping[int, explain.Estimate]) -> Execute:
    """Runs the statement to its end, including its writes, and returns the plan with the measurements."""

    def run(context: ExecutionContext) -> Execution:
        transaction = context.transaction
        recorded_before = transaction.record_reads, transaction.records_searches
        transaction.record_reads = True
        transaction.records_searches |= not recorded_before[0]
        try:
            keys, ranges = _read_set_size(context)
            started_s = context.stopwatch()
            completion = _to_the_end(execute(context))
            seconds = context.stopwatch() - started_s
            new_keys, new_ranges = _read_set_size(context)
        finally:
            transaction.record_reads, transaction.records_searches = recorded_before
        if not isinstance(node.plan, plan.Select):
            context.measures[id(node.plan)] = explain.Measure(max(0, completion.rows_affected), 1, seconds)
        read = f"{_counted(new_keys - keys, 'key')}, {_counted(new_ranges - ranges, 'range')}"
        measures = explain.Measures(estimates, context.measures)
        yield from in_batches(explain.explain(node, measures, explain.Summary(read, seconds)))
        return Completion("EXPLAIN", completion.rows_affected)

    return run


def _to_the_end(execution: Execution) -> Completion:
    while True:
        try:
            next(execution)
        except StopIteration as ended:
            completion: Completion = ended.value
            return completion


def _read_set_size(context: ExecutionContext) -> tuple[int, int]:
    reads = context.transaction.reads
    return len(reads.keys) + len(reads.present), len(reads.ranges)


def _counted(number: int, what: str) -> str:
    return f"{number} {what}{'' if number == 1 else 's'}"
