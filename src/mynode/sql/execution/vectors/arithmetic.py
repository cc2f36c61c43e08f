"""The functions that have a form for `Numbers`.

Such a **kernel** never raises an error and never rounds differently from the function. If it cannot be sure of that for
all rows, it returns None, and the function itself computes the batch. Its operands have a value for each row, or a
single value for all rows.
"""

from __future__ import annotations

import operator
from collections.abc import Callable
from dataclasses import replace
from decimal import Decimal
from functools import partial
from math import floor
from typing import Any, Final, TypeAlias

import numpy as np

from mynode.sql.execution.vectors.columns import (
    EPOCH_DAY,
    LIMIT,
    MOST_DIGITS,
    Array,
    Kind,
    Numbers,
    Objects,
    Vector,
    either,
    kind_of,
    may_be_infinite,
)
from mynode.sql.functions.conversions import CAST_SYMBOL
from mynode.sql.functions.function import Function
from mynode.values.casts import MOST
from mynode.values.numeric import EXACT

Kernel: TypeAlias = Callable[..., Numbers | None]
_Operator: TypeAlias = Callable[[Any, Any], Any]

COMPARISONS: Final[dict[str, _Operator]] = {
    "=": operator.eq,
    "<>": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
_OPERATORS: Final[dict[str, _Operator]] = {"+": operator.add, "-": operator.sub, "*": operator.mul}
_MICROSECONDS_PER_DAY: Final = 86_400_000_000
_EXACT_FLOAT: Final = 2**53


def kernel_of(function: Function) -> Kernel | None:
    """The kernel of a built-in function, if it has one."""
    name, result, kinds = function.name, kind_of(function.result), [kind_of(type_) for type_ in function.parameters]
    if function.routine is not None or not kinds or kinds[0] is None or result is None:
        return None
    if name == f"{CAST_SYMBOL}{function.result}" and len(kinds) == 1 and not function.result.modifiers:
        return _within(function, _CASTS.get((kinds[0], result)))
    if not function.is_operator or kinds != [kinds[0]] * 2:
        return None
    if name in COMPARISONS:
        return partial(_compared, COMPARISONS[name])
    if result is not kinds[0]:
        return None
    if result is Kind.FLOAT:
        return partial(_of_floats, _OPERATORS[name]) if name in _OPERATORS else None
    if name in _OPERATORS and result in (Kind.INTEGER, Kind.NUMERIC):
        return _within(function, _product if name == "*" else partial(_sum, _OPERATORS[name]))
    if name in ("/", "%") and result is Kind.INTEGER:
        return _within(function, _quotient if name == "/" else _remainder)
    return None


def _within(function: Function, kernel: Kernel | None) -> Kernel | None:
    """The kernel, for results that fit into the function's integer type."""
    if kernel is None or function.result not in MOST:
        return kernel
    most = MOST[function.result]

    def checked(*operands: Numbers) -> Numbers | None:
        found = kernel(*operands)
        if found is not None and found.most > most:
            found = Numbers.of(found.kind, found.data, found.nulls)
        return found if found is not None and found.most <= most else None

    return checked


def _nulls(left: Numbers, right: Numbers) -> Array | None:
    nulls = either(left.nulls, right.nulls)
    return None if nulls is None else np.broadcast_to(nulls, max(len(left), len(right)))


def _aligned(left: Numbers, right: Numbers) -> tuple[Numbers, Numbers] | None:
    scale = max(left.scale, right.scale)
    first, second = left.at_scale(scale), right.at_scale(scale)
    return None if first is None or second is None else (first, second)


def _compared(compare: _Operator, left: Numbers, right: Numbers) -> Numbers | None:
    if (pair := _aligned(left, right)) is None:
        return None
    first, second = (each.data.item() if len(each) == 1 else each.data for each in pair)  # No array gets wider.
    return Numbers(Kind.BOOLEAN, np.atleast_1d(compare(first, second)), _nulls(left, right), 1)


def shortened(vector: Vector, other: Vector) -> Vector:
    """An operand that compares with `other` as `vector` does. One long NUMERIC, such as an average, gets fewer digits.

    Beside values with two decimals, 1.335 stands for 1.33333333333333333333, at whose scale they would overflow.
    """
    is_single = len(vector.values if isinstance(vector, Objects) else vector) == 1
    if not (is_single and isinstance(other, Numbers) and len(other) > 1):
        return vector
    (value,) = vector.take(slice(1)).to_list()
    if not isinstance(value, Decimal) or not value.is_finite() or value.adjusted() + other.scale + 2 > MOST_DIGITS:
        return vector
    exact = value.scaleb(other.scale, EXACT)
    below, is_between = floor(exact), exact != floor(exact)
    digits = 10 * below + 5 if is_between else below
    return Numbers.of(Kind.NUMERIC, np.array([digits]), scale=other.scale + is_between)


def _scales(combine: _Operator, left: Numbers, right: Numbers) -> Array | None:
    if left.scales is None and right.scales is None:
        return None
    found: Array = combine(left.shown_scales, right.shown_scales)
    return found


def _sum(operate: _Operator, left: Numbers, right: Numbers) -> Numbers | None:
    if (pair := _aligned(left, right)) is None or (most := pair[0].most + pair[1].most) >= LIMIT:
        return None
    data = operate(pair[0].wide, pair[1].wide)
    return Numbers(left.kind, data, _nulls(left, right), most, pair[0].scale, _scales(np.maximum, left, right))


def _product(left: Numbers, right: Numbers) -> Numbers | None:
    most, scale = left.most * right.most, left.scale + right.scale
    if most >= LIMIT or scale > MOST_DIGITS:
        return None
    return Numbers(left.kind, left.wide * right.wide, _nulls(left, right), most, scale, _scales(np.add, left, right))


def _remainder(left: Numbers, right: Numbers) -> Numbers | None:
    divisors = right.wide if right.nulls is None else np.where(right.nulls, 1, right.wide)
    if not divisors.all() or left.most >= LIMIT:
        return None
    return Numbers(Kind.INTEGER, np.fmod(left.wide, divisors), _nulls(left, right), min(left.most, right.most + 1))


def _quotient(left: Numbers, right: Numbers) -> Numbers | None:
    if (rest := _remainder(left, right)) is None:
        return None
    divisors = right.wide if right.nulls is None else np.where(right.nulls, 1, right.wide)
    return Numbers(Kind.INTEGER, (left.wide - rest.data) // divisors, rest.nulls, left.most)


def _of_floats(operate: _Operator, left: Numbers, right: Numbers) -> Numbers | None:
    with np.errstate(all="ignore"):
        data = operate(left.data, right.data)
    has_underflow = operate is operator.mul and ((data == 0) & (left.data != 0) & (right.data != 0)).any()
    return Numbers(Kind.FLOAT, data, _nulls(left, right)) if np.isfinite(data).all() and not has_underflow else None


def _as_float(number: Numbers) -> Numbers | None:
    """Both operands of the division are exact as floats, so its result is the nearest float."""
    return Numbers(Kind.FLOAT, number.wide / 10.0**number.scale, number.nulls) if number.most < _EXACT_FLOAT else None


def _midnight(day: Numbers) -> Numbers | None:
    if may_be_infinite(day):
        return None
    return Numbers.of(Kind.TIMESTAMP, (day.wide - EPOCH_DAY) * _MICROSECONDS_PER_DAY, day.nulls)


def _day(time: Numbers) -> Numbers | None:
    if may_be_infinite(time):
        return None
    return Numbers.of(Kind.DATE, time.wide // _MICROSECONDS_PER_DAY + EPOCH_DAY, time.nulls)


_CASTS: Final[dict[tuple[Kind, Kind], Kernel]] = {
    (Kind.INTEGER, Kind.INTEGER): lambda number: number,
    (Kind.INTEGER, Kind.NUMERIC): lambda number: replace(number, kind=Kind.NUMERIC),
    (Kind.INTEGER, Kind.FLOAT): _as_float,
    (Kind.NUMERIC, Kind.FLOAT): _as_float,
    (Kind.DATE, Kind.TIMESTAMP): _midnight,
    (Kind.TIMESTAMP, Kind.DATE): _day,
}
