"""Recognizes the conditions that compare an expression with values, which indexes and statistics can answer."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Set
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due
from mynode.sql.builtins.comparison import MIRRORED
from mynode.sql.plan.expressions import (
    Call,
    Constant,
    Expression,
    InList,
    IsNull,
    PlanColumn,
    columns_in,
    is_fixed,
    is_volatile,
)
from mynode.values.compare import sorts_like_its_key

_ANSWERED: Final = MIRRORED.keys() - {"<>"}
EQUALITIES: Final = ("=", "IN")
IS_NULL: Final = "IS NULL"
IS_NOT_NULL: Final = "IS NOT NULL"
"""Only `loose_bounds` uses this operator, with no value."""


class Comparison(Frozen):
    """A comparison of a column, or another expression, with values that do not depend on the row.

    Attributes:
        operator: `=`, `<`, `<=`, `>` or `>=` with one value; `IN` with several; or `IS NULL` with the value NULL.
        source: the expression that it was read from.
    """

    operand: Expression
    operator: str
    values: tuple[Expression, ...]
    source: Expression


def comparison(condition: Expression) -> Comparison | None:
    """The condition as a comparison, if it is one that keys can answer."""
    pause_if_due()
    match condition:
        case Call(function, (left, right)) if function.is_operator and function.name in _ANSWERED:
            if function.name != "=" and not sorts_like_its_key(left.type):
                return None
            if is_fixed(right):
                return Comparison(left, function.name, (right,), condition)
            if is_fixed(left):
                return Comparison(right, MIRRORED[function.name], (left,), condition)
        case InList(operand, items) if all(map(is_fixed, items)):
            return Comparison(operand, "IN", items, condition)
        case IsNull(operand):
            return Comparison(operand, IS_NULL, (Constant(None, operand.type),), condition)
    return None


def comparisons(conditions: Iterable[Expression]) -> Iterator[Comparison]:
    """Those of the conditions that are comparisons."""
    return filter(None, map(comparison, conditions))


def equated(condition: Expression) -> tuple[Expression, Expression] | None:
    """The two operands, if the condition is an `=`."""
    match condition:
        case Call(function, (left, right)) if function.is_operator and function.name == "=":
            return left, right
    return None


def equated_sides(
    condition: Expression, left: Set[PlanColumn], right: Set[PlanColumn]
) -> tuple[Expression, Expression] | None:
    """The operands of an equality between the two inputs of a join, with the left input's operand first.

    None if the condition is something else, or if an operand does not use the columns of exactly one input.
    """
    pair = equated(condition)
    if pair is None or is_volatile(condition):
        return None
    for of_left, of_right in (pair, pair[::-1]):
        left_used, right_used = columns_in(of_left), columns_in(of_right)
        if left_used and right_used and left_used <= left and right_used <= right:
            return of_left, of_right
    return None
