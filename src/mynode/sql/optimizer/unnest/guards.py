"""Finds the rows for which an expression reaches a sub-query. The others must not run it.

    CASE WHEN a < 0 THEN 0 WHEN b OR (SELECT …) THEN 1 END      has the guard      a < 0 IS NOT TRUE AND b IS NOT TRUE

The binder marks the column of such a sub-query as one that `is_conditional`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from mynode.sql import plan
from mynode.sql.plan.expressions import (
    AggregateCall,
    And,
    Case,
    Coalesce,
    ColumnValue,
    Constant,
    Expression,
    IsNull,
    IsTruth,
    Not,
    Or,
    PlanColumn,
    WindowCall,
    as_inner,
    children,
    conjunction,
    conjuncts,
    outer_columns_of,
    without_operand,
)
from mynode.sql.plan.parts import expressions, nodes, outer_columns
from mynode.values.types import BOOLEAN

ALWAYS: Final = Constant(True, BOOLEAN)

_MOST_CONDITIONS: Final = 16
"""Each guard repeats the conditions before it, so a long CASE would take quadratic time."""

type _Way = tuple[Expression, ...]
"""The conditions that hold on the way to one use of a column. It is cut off after one too many."""


class Guards:
    """The guards of the conditional sub-queries in a plan."""

    def __init__(self, top: plan.QueryNode) -> None:
        self._ways: defaultdict[PlanColumn, list[_Way | None]] = defaultdict(list)
        results = {node.column for node in nodes(top) if isinstance(node, plan.Apply)}
        for node in nodes(top):  # The users of a sub-query come before it.
            for start in self._ways.get(node.column, [()]) if isinstance(node, plan.Apply) else [()]:
                for column, way in _uses(node, start or ()):
                    if column not in results:
                        continue
                    is_known = start is not None and len(way) <= _MOST_CONDITIONS
                    own = () if not column.is_conditional else way if is_known else None
                    self._ways[column].append(None if isinstance(node, plan.Join) else own)

    def of(self, column: PlanColumn) -> Expression | None:
        """The condition under which the column is used; None if it is too long, or is about the pairs of a join."""
        ways = list(dict.fromkeys(self._ways.get(column, [()])))
        if () in ways or None in ways:
            return ALWAYS if () in ways else None
        known = {way for way in ways if way}  # A use behind another one adds no rows: `(SELECT …) BETWEEN 1 AND 9`.
        first = [way for way in ways if way and known.isdisjoint(way[:end] for end in range(len(way)))]
        guards = tuple(conjunction(way) or ALWAYS for way in first)
        return Or(guards) if guards[1:] else guards[0]


def _uses(node: plan.QueryNode, start: _Way) -> Iterator[tuple[PlanColumn, _Way]]:
    waiting: list[tuple[Expression, _Way]]
    match node:
        case plan.Filter():
            parts = conjuncts(node.condition)
            waiting = list(_in_turn(parts, parts, start))
        case plan.Project():  # A column that is only passed on is not used yet.
            pairs = zip(node.values, node.columns, strict=True)
            waiting = [(value, start) for value, column in pairs if value != ColumnValue(column)]
        case plan.LookupJoin():  # The arguments of a function in FROM, or the counts of a LIMIT.
            left, values = set(node.left.columns), (value for each in nodes(node.right) for value in expressions(each))
            waiting = [(as_inner(value, left), start) for value in values if left & outer_columns_of([value])]
        case _:
            waiting = [(value, start) for value in expressions(node)]
    if isinstance(node, plan.Apply):
        yield from ((column, start) for column in outer_columns(node.subquery))
    for value, way in waiting:  # the list grows during the loop
        if isinstance(value, ColumnValue):
            yield value.column, way
        else:
            waiting += _parts(value, way)


def _parts(value: Expression, way: _Way) -> Iterator[tuple[Expression, _Way]]:
    """The children of an expression, each with the conditions under which it is computed."""
    match value:
        case And(operands) | Or(operands):
            decides = isinstance(value, Or)
            yield from _in_turn(operands, [Not(IsTruth(each, decides)) for each in operands], way)
        case Coalesce(operands):
            yield from _in_turn(operands, list(map(IsNull, operands)), way)
        case Case():
            for test, result in (value if value.operand is None else without_operand(value)).branches:
                yield test, way
                yield result, _further(way, test)
                way = _further(way, Not(IsTruth(test, True)))
            yield value.otherwise, way
        case AggregateCall() | WindowCall() if value.filter is not None:
            own = value.arguments if isinstance(value, WindowCall) else children(value)
            for part in children(value):
                is_filtered = part is not value.filter and any(part is each for each in own)
                yield part, _further(way, value.filter) if is_filtered else way
        case _:
            yield from ((part, way) for part in children(value))


def _in_turn(
    parts: Sequence[Expression], goes_on: Sequence[Expression], way: _Way
) -> Iterator[tuple[Expression, _Way]]:
    for part, condition in zip(parts, goes_on, strict=True):
        yield part, way
        way = _further(way, condition)


def _further(way: _Way, condition: Expression) -> _Way:
    return way if len(way) > _MOST_CONDITIONS else (*way, condition)
