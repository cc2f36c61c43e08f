"""Saves work in a join without keys, which tests every pair of rows.

    posts LEFT JOIN tags ON posts.tags LIKE '%<' || tags.name || '>%'

- A value that depends on only one side, like this pattern, is computed once for each row instead of each pair.
- A search without a call, for the pattern's longest run or in a set of an array's elements, rejects most pairs.
- Left rows with the same values, as an earlier join repeats them, share their partners.

The first two apply only to the first part of an AND, which can spare the others most pairs.
This computes some values that the plain loop would not need. So after an error, that loop takes over and decides.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cache
from operator import contains
from typing import Any, Final, TypeAlias

from mynode.base.limits import MIB, ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import SqlError
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import ExecutionContext, in_batches
from mynode.sql.execution.joins import MANY_PAIRED_ROWS, Match, Probed
from mynode.sql.execution.recalled import EXACT_TYPES
from mynode.sql.execution.runtime import members
from mynode.sql.functions.function import Function
from mynode.sql.functions.patterns import ilike, like, required_run
from mynode.sql.optimizer.rewriting import column_for
from mynode.sql.physical import nodes as physical
from mynode.sql.plan.expressions import (
    And,
    Call,
    CaseValue,
    ColumnValue,
    Expression,
    Not,
    Or,
    OuterValue,
    PlanColumn,
    PreviousValue,
    children,
    columns_in,
    conjuncts,
    is_built_in,
    is_volatile,
    walk,
    with_children,
)
from mynode.values.arrays import elements
from mynode.values.compare import exact
from mynode.values.portions import lower
from mynode.values.sizes import value_bytes
from mynode.values.types import BOOLEAN, DATE, RECORD, TEXT, Row

_Found: TypeAlias = tuple[Row, list[Row] | None]

_MOST_BYTES: Final = 16 * MIB
"""For the right rows with their values."""
_ROW_BYTES: Final = 64
_MOST_SHARED: Final = 2**16
"""So many partners are remembered for later rows."""
_FOR_EACH_SEARCH: Final = 64
"""A semi join may need only its first partners. So it computes the values of no more than these for each left row."""
_MOST_PARTS: Final = 400
_PLAIN_TYPES: Final = EXACT_TYPES | {DATE}


def _members(array: Any) -> Any:
    return members(elements(array), with_nan=False)


_LOWER: Final = Function("lower", (TEXT,), TEXT, lower)
_RUN: Final = Function("required_run", (TEXT, TEXT), TEXT, required_run)
_FOLDED_RUN: Final = Function("folded_run", (TEXT, TEXT), TEXT, lambda *given: required_run(*given, folds=True))
_HAS_RUN: Final = Function("has_run", (TEXT, TEXT), BOOLEAN, contains, inline="({1} in {0})")
_MEMBERS: Final = Function("members", (RECORD,), RECORD, _members)
_HAS_MEMBER: Final = Function("has_member", (RECORD, RECORD), BOOLEAN, contains, inline="({1} in {0})")


def matching(node: physical.HashJoin, plain: Match, unconditional: Callable[[], Match]) -> Match:
    """For an inner, left, semi or anti join with a condition.

    Args:
        plain: tests the condition for each pair.
        unconditional: builds the same for partners that are known to pass.
    """
    condition, finish = node.condition, cache(unconditional)
    if condition is None or not _is_repeatable(condition):
        return plain
    loop = _Loop(node, condition)

    def match(batch: Probed, context: ExecutionContext) -> Iterator[list[Row]]:
        rest = list(batch.rows)
        if len(rest) >= MANY_PAIRED_ROWS and type(partners := rest[0][1]) is list:
            for found in loop.found([row for row, _ in rest], partners, context):
                yield from finish()(Probed(found, max(len(each or ()) for _, each in found)), context)
                del rest[: len(found)]
        if rest:
            yield from plain(Probed(rest, batch.most), context)

    return match


def _is_repeatable(condition: Expression) -> bool:
    return not is_volatile(condition) and is_built_in(condition) and sum(1 for _ in walk(condition)) <= _MOST_PARTS


class _Side:
    """The values that are computed once for each row of a side, and become further columns."""

    def __init__(self, columns: Sequence[PlanColumn]) -> None:
        self.own = columns
        self.values: dict[Expression, PlanColumn] = {}
        self.compute = cache(lambda: Compiler(columns).rows(None, list(self.values)))

    def has(self, value: Expression) -> bool:
        """Whether the value needs this side, and nothing else that can change in an execution."""
        used = columns_in(value)
        is_whole = not any(isinstance(part, (CaseValue, PreviousValue, OuterValue)) for part in walk(value))
        return bool(used) and used.issubset(self.own) and is_whole

    def column_for(self, value: Expression) -> ColumnValue | None:
        """None unless the side has the value, and computing it takes a call."""
        if not self.has(value) or all(part.function.inline for part in walk(value) if isinstance(part, Call)):
            return None
        return ColumnValue(self.values.setdefault(value, column_for(value)))


class _Loop:
    def __init__(self, node: physical.HashJoin, condition: Expression) -> None:
        self._kind = node.kind
        self._left, self._right = left, right = _Side(node.left.columns), _Side(node.right.columns)
        first, *guarded = conjuncts(condition)
        test = And((*map(self._with_columns, (*self._searches(first), first)), *guarded))
        columns = ((*side.own, *side.values.values()) for side in (left, right))
        self._passing = Compiler(*columns).partners(test)
        used = [column for column in left.own if column in columns_in(condition)]
        self._keys_of = Compiler(left.own).rows(None, list(map(ColumnValue, used)))
        self._has_plain_keys = all(column.type.base in _PLAIN_TYPES for column in used)

    def _with_columns(self, value: Expression) -> Expression:
        """With columns for the values of one side, except in parts that few pairs may need."""
        column = self._left.column_for(value) or self._right.column_for(value)
        if column is not None or not isinstance(value, (Call, Not, Or)):
            return column or value
        return with_children(value, list(map(self._with_columns, children(value))))

    def _searches(self, test: Expression) -> Iterator[Expression]:
        """A quick condition that is TRUE if the test is, where this compares the two sides."""
        if not isinstance(test, Call) or len(test.arguments) < 2:
            return
        function, (value, *others) = test.function, test.arguments
        sides = (self._left, self._right), (self._right, self._left)
        if not any(one.has(value) and other.has(others[0]) for one, other in sides):
            return
        if function.implementation is like:
            yield Call(_HAS_RUN, (value, Call(_RUN, tuple(others))))
        elif function.implementation is ilike:
            yield Call(_HAS_RUN, (Call(_LOWER, (value,)), Call(_FOLDED_RUN, tuple(others))))
        elif function.name == "= ANY" and {value.type.base, function.parameters[0]} <= _PLAIN_TYPES:
            yield Call(_HAS_MEMBER, (Call(_MEMBERS, tuple(others)), value))

    def found(self, rows: list[Row], partners: list[Row], context: ExecutionContext) -> Iterator[list[_Found]]:
        """The first rows, each with its partners that pass. It stops at an error, or at once if it cannot save work."""
        saves_work = self._left.values or self._right.values or self._kind is not plan.JoinKind.INNER
        if not saves_work and len(partners) < ROWS_PER_BATCH:
            return
        if self._kind in plan.ONE_SIDED and self._right.values and len(partners) > _FOR_EACH_SEARCH * len(rows):
            return
        keys: Sequence[object] = self._keys_of(rows, context)
        keys = keys if self._has_plain_keys else list(map(exact, keys))
        if not saves_work and 2 * len(set(with_pauses(keys))) > len(keys):
            return
        if not (portions := self._portions(partners, context)):
            return
        known: dict[object, list[Row]] = {}
        waiting: list[_Found] = []
        shared = pairs = 0
        try:
            for key, row in zip(keys, rows, strict=True):
                pause_if_due()
                if (passed := known.get(key)) is None:
                    if shared > _MOST_SHARED:
                        known, shared = {}, 0
                    passed = known[key] = self._partners(row, portions, context)
                    shared, pairs = shared + len(passed), pairs + len(partners)
                waiting.append((row, passed or None))
                if pairs > _MOST_SHARED:
                    yield waiting
                    waiting, pairs = [], 0
        except SqlError:
            pass  # perhaps in a value, or a pair, that does not count
        if waiting:
            yield waiting

    def _portions(self, partners: list[Row], context: ExecutionContext) -> list[list[Row]]:
        """The right rows with their values. A statement keeps those of only one join, which bounds the memory."""
        if not self._right.values:
            return list(in_batches(partners))
        last: tuple[list[Row], list[list[Row]]] | None = context.kept.get(_Loop)
        if last is None or last[0] is not partners:
            last = context.recall(_Loop, (partners, list(in_batches(self._with_values(partners, context)))))
        return last[1]

    def _with_values(self, partners: list[Row], context: ExecutionContext) -> list[Row]:
        """Empty if a value fails, or if they need too much memory."""
        compute, rows, size_bytes = self._right.compute(), list[Row](), 0
        for row in with_pauses(partners):
            try:
                (values,) = compute((row,), context)
            except SqlError:
                return []
            rows.append(row + values)
            size_bytes += _ROW_BYTES + sum(map(value_bytes, rows[-1]))
            if size_bytes > _MOST_BYTES:
                return []
        return rows

    def _partners(self, row: Row, portions: list[list[Row]], context: ExecutionContext) -> list[Row]:
        """Those that pass. For a semi or anti join, only the first few."""
        whole = row + self._left.compute()((row,), context)[0] if self._left.values else row
        found: list[Row] = []
        for portion in portions:
            pause_if_due()
            passed = self._passing(whole, portion, context)
            found += [each[: len(self._right.own)] for each in passed] if self._right.values else passed
            if found and self._kind in plan.ONE_SIDED:
                break
        return found
