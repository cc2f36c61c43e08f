"""Starts a statement again with another plan, when its first one has lost a bet (`optimizer.bets`).

Invariants:
    - A plan gives up only before its statement has returned or written a row, or fired a trigger.
    - Until then, its only effects are reads and notes of row locks. The reads stay, and the notes are taken back.

While a plan may give up, its `Knowledge` is a key of `ExecutionContext.kept`. It leads to the number of rows that each
`Stake` has counted.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from functools import cache
from typing import TYPE_CHECKING, Final

from mynode.base.limits import MIB
from mynode.base.sql_errors import SqlError
from mynode.sql import plan
from mynode.sql.execution.context import Batches, Execute, Execution, ExecutionContext
from mynode.sql.execution.operators import gathered
from mynode.sql.plan.knowledge import Knowledge
from mynode.sql.plan.parts import inputs
from mynode.sql.plan.result import Completion
from mynode.values.sizes import estimated_bytes
from mynode.values.types import Row

if TYPE_CHECKING:
    Sieve = Callable[[Sequence[Row], ExecutionContext], list[int]]

_CAREFUL_RUNS: Final = 15
_NARROW: Final = 0.2
"""A scan of the whole table is worth a stake of more than this share of its rows."""
_MOST_HELD_BYTES: Final = 4 * MIB
"""Of the rows that are held back while a plan may give up."""


class _BetLostError(Exception):
    """An operator has returned more rows than its stake."""


def hedged(bold: Execute, node: plan.Plan, knowledge: Knowledge, planned: Callable[[Knowledge], Execute]) -> Execute:
    """Runs a statement by the bold plan. If that loses a bet in time, the other one runs.

    The same values would probably lose again. So they get the other plan at once, for the next `_CAREFUL_RUNS` runs.

    Args:
        node, knowledge: the bold plan and what it knows. A query with a limit holds its batches back, so that it can
            give up until the end.
        planned: makes the other plan.
    """
    careful = cache(lambda: planned(knowledge.without_bets()))
    held_bytes = _MOST_HELD_BYTES if isinstance(node, plan.Select) and _is_page(node.input) else 0
    loser, careful_runs = 0, 0

    def run(context: ExecutionContext) -> Execution:
        nonlocal loser, careful_runs
        if careful_runs and hash(context.parameters) == loser:
            careful_runs -= 1
            return (yield from careful()(context))
        kept, held = context.kept.copy(), len(context.held)
        take_back = context.transaction.notes.undoer()
        execution = bold(context)
        context.kept[knowledge] = defaultdict(int)
        try:
            first = _first_batches(execution, held_bytes)
        except _BetLostError:
            first = None
        finally:
            context.kept.pop(knowledge, None)
        if first is None:
            loser, careful_runs = hash(context.parameters), _CAREFUL_RUNS
            context.kept = kept  # Both plans would find the rows of a WITH under the same key.
            del context.held[held:]
            take_back()
            return (yield from careful()(context))
        batches, end = first
        if isinstance(end, Completion):
            yield from batches
            return end
        with closing(execution):
            yield from batches
            if end is not None:
                raise end
            return (yield from execution)

    return run


def _is_page(node: plan.QueryNode) -> bool:
    while not isinstance(node, (plan.Limit, plan.TiedLimit)) or node.limit is None:
        if not inputs(node):
            return False
        node = inputs(node)[0]
    return True


def _first_batches(execution: Execution, most_bytes: int) -> tuple[list[list[Row]], Completion | SqlError | None]:
    """At least one batch, and how the execution has ended, if it has. A cursor may never reach a row's error."""
    batches: list[list[Row]] = []
    size = 0
    try:
        while not batches or (most_bytes and (size := size + estimated_bytes(batches[-1])) < most_bytes):
            batches.append(next(execution))
    except StopIteration as stop:
        return batches, stop.value
    except SqlError as error:
        if not batches or not error.is_due_to_data:
            raise
        return batches, error
    return batches, None


class Stake:
    """Makes a `hedged` plan give up after so many rows in all runs of one operator."""

    __slots__ = ("_knowledge", "_most")

    def __init__(self, most: int, knowledge: Knowledge | None) -> None:
        self._most = most
        self._knowledge = knowledge

    def counted(self, source: Batches, *, is_read_whole: bool = False) -> Batches:
        """The operator, with its rows counted.

        If all rows are needed, it counts the first ones before it returns any. A bet is then lost early and cheaply.
        """

        def run(context: ExecutionContext) -> Iterator[list[Row]]:
            held: list[list[Row]] = []
            seen_bytes = 0
            for batch in source(context):
                held.append(batch)
                may_hold = is_read_whole and self._knowledge in context.kept
                if not may_hold or (seen_bytes := seen_bytes + estimated_bytes(batch)) > _MOST_HELD_BYTES:
                    yield from held
                    held.clear()
                self._spend(len(batch), context)
            yield from held

        return run

    def counting(self, sieve: Sieve, table_rows: float) -> Sieve:
        """The sieve of an index scan, with the rows counted that it drops.

        Not for SKIP LOCKED at SERIALIZABLE, unless the stake shows that the other plan reads few rows. A worker had
        better pass many finished jobs slowly than read the whole queue, and so conflict with every new job.
        """
        is_other_narrow = self._most < _NARROW * table_rows

        def passing(rows: Sequence[Row], context: ExecutionContext) -> list[int]:
            found = sieve(rows, context)
            if is_other_narrow or not context.transaction.notes.reads_exactly:
                self._spend(len(rows) - len(found), context)
            return found

        return passing

    def _spend(self, rows: int, context: ExecutionContext) -> None:
        if (spent := context.kept.get(self._knowledge)) is not None:
            spent[self] += rows
            if spent[self] > self._most:
                raise _BetLostError


def before_writes(source: Batches, knowledge: Knowledge, *, has_bets: bool) -> Batches:
    """The rows for a change, all read before the first is returned. From then on, the plan can no longer give up.

    Args:
        has_bets: whether it can still give up while it reads them.
    """

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        if has_bets:
            yield from source(context)
        context.kept.pop(knowledge, None)
        if not has_bets:
            yield from source(context)

    return gathered(run)
