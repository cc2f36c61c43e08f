"""Recognizes the conditions that compare an expression with values, which indexes and statistics can answer."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due
from mynode.sql.plan.expressions import Call, Constant, Expression, InList, IsNull, is_fixed

_MIRRORED: Final = {"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
"""Operators that mean the same with swapped operands: `5 < a` is `a > 5`."""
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
    """The condition as a comparison, if it is one."""
    pause_if_due()
    match condition:
        case Call(function, (left, right)) if function.is_operator and function.name in _MIRRORED:
            if is_fixed(right):
                return Comparison(left, function.name, (right,), condition)
            if is_fixed(left):
                return Comparison(right, _MIRRORED[function.name], (left,), condition)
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
