"""GROUP BY and DISTINCT, with a dict of the groups or rows seen so far."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Any, Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import empty, pause_if_due, with_pauses
from mynode.sql.execution.compiler import Accumulate, RowsFunction
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.sql.execution.runtime import canonical
from mynode.sql.execution.sort import SortPass, in_order
from mynode.sql.functions.function import Aggregate
from mynode.values.types import Row, Value

ValuesFunction: TypeAlias = Callable[[Sequence[Row], ExecutionContext], list[Value]]
"""Computes the values of an aggregate's argument for a batch of rows."""

_GROUPED_AT_ONCE: Final = 4_096
"""The number of rows processed without a pause, which takes a few milliseconds."""
_SMALL_GROUP: Final = 32
"""If groups have fewer rows in a batch, adding rows one by one is faster than grouping the batch first."""
_EVERY_ROW: Final[list[Value]] = [True]
_ONLY_GROUP: Final[Row] = ()


class AggregateStep(Frozen):
    """An aggregate of a query.

    Attributes:
        values: computes the values of its argument; None for `count(*)`.
        order: for ORDER BY among its arguments, the sort passes for the rows of a group.
    """

    aggregate: Aggregate
    values: ValuesFunction | None
    distinct: bool
    order: Sequence[SortPass] = ()


class GroupKey(Frozen):
    """How rows are assigned to groups.

    Attributes:
        part: groups the rows of a batch by their keys.
        accumulate: adds the rows of a batch one by one to their groups; None if an aggregate does not support this.
    """

    part: Callable[[Sequence[Row], ExecutionContext], dict[Row, list[Row]]]
    accumulate: Accumulate | None


class _Groups:
    """The states of the aggregates of each group, and the values that aggregates with DISTINCT have seen.

    The state of an aggregate with ORDER BY is a list of the group's rows, until `take_in_order` processes them.
    """

    __slots__ = ("_context", "_hold", "_seen", "_steps", "by_key")

    def __init__(
        self, steps: Sequence[AggregateStep], context: ExecutionContext, hold: Callable[[Sequence[Row]], None]
    ) -> None:
        self.by_key: dict[Row, list[Any]] = {}
        self._steps = steps
        self._context = context
        self._hold = hold
        self._seen: dict[tuple[Row, int], set[Value]] = {}

    def new(self, key: Row) -> list[Any]:
        states = self.by_key[key] = [[] if step.order else step.aggregate.initial for step in self._steps]
        return states

    def add(self, key: Row, rows: Sequence[Row]) -> None:
        states = self.by_key.get(key)
        if states is None:
            states = self.new(key)
        for ordinal, step in enumerate(self._steps):
            if step.order:
                self._hold(rows)
                states[ordinal] += rows
                continue
            values = _EVERY_ROW * len(rows) if step.values is None else step.values(rows, self._context)
            if step.distinct:
                values = _not_seen(values, self._seen.setdefault((key, ordinal), set()))
            if step.distinct or step.aggregate.keeps_values:
                self._hold([(value,) for value in values])
            states[ordinal] = step.aggregate.bound_to(self._context).step(states[ordinal], values)

    def take_in_order(self, states: list[Any]) -> None:
        """Sort the rows for aggregates with ORDER BY, and process them."""
        for ordinal, step in enumerate(self._steps):
            if step.order:
                rows = in_order(states[ordinal], step.order, self._context)
                states[ordinal] = step.aggregate.initial
                seen: set[Value] = set()
                for start in range(0, len(rows), _GROUPED_AT_ONCE):
                    pause_if_due()
                    portion = rows[start : start + _GROUPED_AT_ONCE]
                    values = _EVERY_ROW * len(portion) if step.values is None else step.values(portion, self._context)
                    if step.distinct:
                        values = _not_seen(values, seen)
                    states[ordinal] = step.aggregate.bound_to(self._context).step(states[ordinal], values)


def grouped(
    source: Batches, keys: Sequence[GroupKey], steps: Sequence[AggregateStep], always: Sequence[Row]
) -> Batches:
    """One row for each group: its key, then the results of the aggregates. Without a key, all rows are one group.

    Groups are returned in the order of their first rows.

    Args:
        keys: several if the rows are grouped in several ways. Their groups must have different keys.
        always: the keys of groups that exist even without rows.
    """

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        with context.memory.holder() as hold:
            groups = _Groups(steps, context, hold)
            by_key = groups.by_key
            for key in always:
                groups.new(key)
            try:
                for batch in _larger(source(context)) if keys else source(context):
                    if not keys:
                        groups.add(_ONLY_GROUP, batch)
                    for group_key in keys:
                        pause_if_due()
                        known = len(by_key)
                        _add_by_key(groups, group_key, batch, context, known)
                        hold(list(islice(reversed(by_key), len(by_key) - known)) * (1 + len(steps)))
                yield from _results(groups, steps)
            finally:
                empty(by_key)

    return run


def _add_by_key(groups: _Groups, key: GroupKey, batch: Sequence[Row], context: ExecutionContext, known: int) -> None:
    """Add the rows to their groups. `known` is the number of groups that already exist."""
    if key.accumulate is not None and known * _SMALL_GROUP > len(batch):
        key.accumulate(batch, context, groups.by_key.get, groups.new)
        return
    for group, rows in key.part(batch, context).items():
        pause_if_due()
        groups.add(group, rows)


def _larger(batches: Iterator[list[Row]]) -> Iterator[list[Row]]:
    """The same rows in larger batches, so that each group gets more rows at a time."""
    waiting: list[Row] = []
    for batch in batches:
        waiting += batch
        if len(waiting) >= _GROUPED_AT_ONCE:
            yield waiting
            waiting = []
    yield waiting


def _results(groups: _Groups, steps: Sequence[AggregateStep]) -> Iterator[list[Row]]:
    finish = [step.aggregate.finish for step in steps]
    has_order = any(step.order for step in steps)
    batch: list[Row] = []
    for key, states in groups.by_key.items():
        if has_order:
            groups.take_in_order(states)
        batch.append((*key, *[finish_state(state) for finish_state, state in zip(finish, states, strict=True)]))
        if len(batch) == ROWS_PER_BATCH:
            pause_if_due()
            yield batch
            batch = []
    yield batch


def _not_seen(values: Sequence[Value], seen: set[Value]) -> list[Value]:
    new = [value for value in dict.fromkeys(map(canonical, with_pauses(values))) if value not in seen]
    seen.update(new)
    return new


def distinct(source: Batches, key_of: RowsFunction) -> Batches:
    """The first row with each key."""

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        seen: set[Row] = set()
        with context.memory.holder() as hold:
            try:
                for batch in source(context):
                    new: list[Row] = []
                    for key, row in with_pauses(zip(key_of(batch, context), batch, strict=True)):
                        if key not in seen:
                            seen.add(key)
                            new.append(row)
                    hold(new)
                    yield new
            finally:
                empty(seen)

    return run
