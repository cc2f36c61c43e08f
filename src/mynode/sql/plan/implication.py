"""Whether a condition of a query implies the condition of a partial index, so that the index has all wanted rows.

For example, `status = 'open' AND size > 9` implies each of these:

    status = 'open'        size > 5        size IS NOT NULL        status IN ('open', 'new')        size <> 3

Like PostgreSQL, this only knows simple cases. In all others the index is not used. Values of parameters are not known.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from mynode.base.pausing import with_pauses
from mynode.sql.plan.expressions import (
    And,
    Call,
    Constant,
    Expression,
    InList,
    IsNull,
    IsTruth,
    Not,
    Or,
    conjuncts,
    walk,
)

_LOWER: Final = (">", ">=")
_UPPER: Final = ("<", "<=")
_STRICTLY: Final = ("<", ">")
_COMPARISONS: Final = ("=", "<>", *_LOWER, *_UPPER)


def all_imply(conditions: Iterable[Expression], wanted: Expression) -> bool:
    """Whether `wanted` is TRUE for each row for which all the conditions are."""
    known = list(conditions)
    return all(any(implies(condition, part) for condition in with_pauses(known)) for part in conjuncts(wanted))


def implies(given: Expression, wanted: Expression) -> bool:
    """Whether `wanted` is TRUE for each row for which `given` is."""
    given, wanted = _plain(given), _plain(wanted)
    if given == wanted:
        return True
    match given, wanted:
        case _, And(operands):
            return all(implies(given, operand) for operand in operands)
        case Or(operands), _:
            return all(implies(operand, wanted) for operand in operands)
        case And(), _:
            return all_imply(conjuncts(given), wanted)
        case _, Or(operands):
            return any(implies(given, operand) for operand in operands)
        case _, Not(IsNull(operand)):
            return _is_never_null(operand, given)
        case InList(operand, items), _:
            return all(isinstance(item, Constant) and _fits(operand, item, wanted) for item in with_pauses(items))
    compared = _comparison(given)
    if compared is None:
        return False
    symbol, operand, value = compared
    return _fits(operand, value, wanted) if symbol == "=" else _range_implies(given, wanted)


def _plain(condition: Expression) -> Expression:
    """Simplify `done = true` and `done IS TRUE` to `done`, and `done = false` and `done IS FALSE` to `NOT done`."""
    match condition:
        case Call(function, (operand, Constant(value=bool() as truth))) if (
            function.is_operator and function.name == "="
        ):
            return operand if truth else Not(operand)
        case IsTruth(operand, truth):
            return operand if truth else Not(operand)
    return condition


def _comparison(condition: Expression) -> tuple[str, Expression, Constant] | None:
    """The operator, the operand and the constant of a comparison such as `size > 5`."""
    match condition:
        case Call(function, (operand, Constant() as value)) if function.is_operator and function.name in _COMPARISONS:
            return function.name, operand, value
    return None


def _is_never_null(operand: Expression, given: Expression) -> bool:
    """Whether the condition can be TRUE only if the operand is not NULL."""
    match given:
        case InList(tested):
            return _is_never_null(operand, tested)
        case Not(tested) if not isinstance(tested, IsNull):
            return _is_never_null(operand, tested)
        case Call(function, arguments) if function.strict:
            return any(_is_never_null(operand, argument) for argument in arguments)
    return given == operand


def _fits(operand: Expression, value: Constant, wanted: Expression) -> bool:
    """Whether the condition is TRUE if the operand has this value."""
    if isinstance(wanted, InList):
        return wanted.operand == operand and value in wanted.items
    compared = _comparison(wanted)
    if compared is None or compared[1] != operand or compared[2].type is not value.type:
        return False
    return _holds(wanted, value, compared[2])


def _range_implies(given: Expression, wanted: Expression) -> bool:
    """For example, `size > 9` implies `size > 5`, `size >= 9` and `size <> 3`."""
    first, second = _comparison(given), _comparison(wanted)
    if first is None or second is None or first[1] != second[1] or first[2].type is not second[2].type:
        return False
    (symbol, _, value), (wanted_symbol, _, limit) = first, second
    if wanted_symbol == "<>":
        return not _holds(given, limit, value)
    if not any(symbol in side and wanted_symbol in side for side in (_LOWER, _UPPER)):
        return False
    return _holds(wanted, value, limit) or (value == limit and symbol in _STRICTLY)


def _holds(comparison: Expression, left: Constant, right: Constant) -> bool:
    """Whether the comparison's operator is TRUE for `left` and `right`."""
    functions = [node.function for node in walk(comparison) if isinstance(node, Call)]
    return None not in (left.value, right.value) and functions[0].implementation(left.value, right.value) is True
