"""The order in which a filter tests the parts of an AND.

PostgreSQL tests cheap parts first, and programs rely on that: `value::int > 5 AND kind = 'number'` never casts a word.
Here a part moves forward only if no row can make it fail, so that the written order still protects the other parts.

| part | for example | moves |
|---|---|---|
| a few comparisons of columns | `kind IN ($1, $2)`, `at > now()` | to the front |
| any comparisons, beside a call of a routine | `claim(id) AND id IN (…)` | to the front |
| a quick test of a text | `lower(kind) = 'number'` | before a cast of a text, or a division by a column |
| a slow test | `value ~ '^[0-9]+$'` | likewise, if both use the same column |
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

from mynode.base.pausing import with_pauses
from mynode.sql.binding.collating import changes_keys, without_variant
from mynode.sql.binding.row_values import COMPARISONS
from mynode.sql.functions.conversions import CAST_SYMBOL
from mynode.sql.functions.row_locks import IS_FREE
from mynode.sql.optimizer.costs import routine_calls
from mynode.sql.optimizer.implied_conditions import compared, is_like, is_plain, is_widening
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Constant,
    Expression,
    OuterValue,
    ParameterValue,
    PlanColumn,
    columns_of,
    is_steady,
    walk,
)
from mynode.values.types import FLOAT, JSON, JSONB, TEXTS, Category

_QUICK_TESTS: Final = ("~~", "!~~", "like", "starts_with", "lower", "upper", "length", "= ANY", "<> ALL")
_SLOW_TESTS: Final = ("~~*", "ilike", "->", "->>", "#>", "#>>", "?", "@>", "jsonb_typeof")
_SEARCHES: Final = ("~", "~*", "!~", "!~*")
"""They are slow, too, and fail if they take too long."""
_FEW_COLUMNS: Final = 4
_MOST_NODES: Final = 2_000


def in_order(conditions: Sequence[Expression]) -> Sequence[Expression]:
    """The parts in the order of their tests."""
    if len(conditions) < 2:
        return conditions
    if any(map(routine_calls, conditions)):
        conditions = sorted(conditions, key=_goes_before_routines, reverse=True)
    first, middle, last = list[Expression](), list[Expression](), list[Expression]()
    at_risk: set[PlanColumn] = set()
    for part in with_pauses(conditions):
        if isinstance(part, Call) and part.function in IS_FREE.values():  # It notes the rows that SKIP LOCKED skips.
            first, middle, last = [*first, *middle, *last, part], [], []
            continue
        nodes = list(islice(walk(part), _MOST_NODES))
        calls = [each for each in nodes if isinstance(each, Call) and not _is_trivial(each)]
        columns = [each.column for each in nodes if isinstance(each, (ColumnValue, OuterValue))]
        names = _QUICK_TESTS if at_risk.isdisjoint(columns) else (*_QUICK_TESTS, *_SLOW_TESTS, *_SEARCHES)
        is_safe = len(nodes) < _MOST_NODES and not any(column.deferred for column in columns)
        if is_safe and all(_is_test(call, names) for call in calls):
            (middle if calls or len(columns) > _FEW_COLUMNS else first).append(part)
        else:
            at_risk |= columns_of(call.arguments[-1] for call in calls if _is_risky(call))
            (last if at_risk else middle).append(part)
    return first + middle + last


def _goes_before_routines(part: Expression) -> bool:
    """A LIKE with a parameter goes where it would with a constant, so that a shared plan gives the same result."""
    return all(is_plain(each) or _is_like_parameter(each) for each in compared(part))


def _is_like_parameter(test: Expression) -> bool:
    match test:
        case Call(function, (ColumnValue(), ParameterValue()) | (ColumnValue(), ParameterValue(), Constant())):
            return is_like(function)
    return False


def early_parts(parts: Iterable[Expression], can_be_early: Callable[[Expression], bool]) -> Iterator[Expression]:
    """Those that can be tested before the others. A slow one stays behind any other, which may spare it most rows."""
    is_guarded = False
    for part in parts:
        calls = (each for each in walk(part) if isinstance(each, Call))
        if not can_be_early(part):
            is_guarded = True
        elif not is_guarded or all(each.function.inline or _is_quick(each) for each in calls):
            yield part


def is_safe_test(call: Call) -> bool:
    """Whether it is a test such as LIKE, or a part of one such as `lower`. Only an invalid pattern makes it fail."""
    return _is_test(call, (*_QUICK_TESTS, *_SLOW_TESTS))


def _is_quick(call: Call) -> bool:
    return _is_trivial(call) or _is_test(call, _QUICK_TESTS)


def _is_trivial(call: Call) -> bool:
    """Whether it compares, keeps a value, or is like `now() - $1` or `$1::float8` for a number."""
    function = call.function
    if function.routine or function.is_query:
        return False
    if (function.is_operator and function.name in COMPARISONS) or function.inline == "{0}" or is_widening(call):
        return True
    if changes_keys(call):
        return True
    types = {call.type.category, *(each.type.category for each in call.arguments)}
    is_rounded = function.name == f"{CAST_SYMBOL}{FLOAT}" and types == {Category.NUMBER}
    return (not call.arguments or is_rounded or types <= {Category.TIME, Category.INTERVAL}) and is_steady(call)


def _is_test(call: Call, names: Sequence[str]) -> bool:
    """Reading a member of JSON, unlike one of JSONB, can fail."""
    is_known = (
        without_variant(call.function.name) in names
        and not call.function.routine
        and call.arguments[0].type is not JSON
    )
    return is_known and all(map(is_steady, call.arguments[1:]))


def _is_risky(call: Call) -> bool:
    """Whether it fails for ordinary values of its last argument."""
    if call.function.name.startswith(CAST_SYMBOL):
        return call.arguments[-1].type in (*TEXTS, JSONB) and call.type not in TEXTS
    return call.function.name in ("/", "%")
