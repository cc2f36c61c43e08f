"""The order in which a filter tests the parts of an AND.

PostgreSQL tests cheap parts first, and programs rely on that: `value::int > 5 AND kind = 'number'` never casts a word.
Here only parts that cannot fail for any row move forward, so the written order protects what it seems to protect.

| part | for example | moves |
|---|---|---|
| a few comparisons of columns | `kind IN ($1, $2)`, `at > now()` | to the front |
| patterns, JSON members and the like | `value ~ '^[0-9]+$'` | before the first part that `_is_risky` |
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice
from typing import Final

from mynode.base.pausing import with_pauses
from mynode.sql.binding.row_values import COMPARISONS
from mynode.sql.functions.conversions import CAST_SYMBOL
from mynode.sql.optimizer.implied_conditions import is_plain, is_widening
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Expression,
    OuterValue,
    columns_in,
    is_steady,
    is_volatile,
    walk,
)
from mynode.values.types import DATE, FLOAT, INTEGERS, JSON, JSONB, REAL, TEXTS, TIMESTAMP, TIMESTAMPTZ

_NAMES: Final = """~~ ~~* !~~ !~~* like ilike ~ ~* !~ !~* starts_with lower upper btrim left right substr split_part
    length char_length cardinality % -> ->> #> #>> ? ?| ?& @> <@ && json_typeof jsonb_typeof"""
_NEVER_FAIL: Final = frozenset((*_NAMES.split(), "= ANY", "<> ALL", "similar to"))
"""Not for any value of their first argument."""
_DAYS: Final = (DATE, TIMESTAMP, TIMESTAMPTZ)
_ALWAYS_CAST: Final = {FLOAT: (REAL, *INTEGERS), **dict.fromkeys(_DAYS, _DAYS)}
_FEW_COLUMNS: Final = 4
_MOST_NODES: Final = 200


def in_order(conditions: Sequence[Expression]) -> Sequence[Expression]:
    """The parts in the order of their tests."""
    if len(conditions) < 2:
        return conditions
    may_guard = any(map(_may_guard, with_pauses(conditions)))
    ranked: list[list[Expression]] = [[], [], []]
    for part in with_pauses(conditions):
        nodes = list(islice(walk(part), _MOST_NODES))
        calls = [each for each in nodes if isinstance(each, Call) and not _is_quick(each, may_guard)]
        columns = [each.column for each in nodes if isinstance(each, ColumnValue | OuterValue)]
        if len(nodes) < _MOST_NODES and all(map(_never_fails, calls)) and not any(each.deferred for each in columns):
            rank = 1 if calls or len(columns) > _FEW_COLUMNS else 0
        else:
            rank = 2 if ranked[2] or any(map(_is_risky, calls)) else 1
        ranked[rank].append(part)
    return [part for parts in ranked for part in parts]


def _may_guard(part: Expression) -> bool:
    """Whether a later value such as `$1::int` or `current_setting('a.b')` may depend on it."""
    return not is_plain(part) and (is_volatile(part) or not columns_in(part))


def _is_quick(call: Call, may_guard: bool) -> bool:
    """Whether it compares, or has one value for all rows."""
    function = call.function
    if function.routine or function.is_query:
        return False
    compares = function.is_operator and function.name in COMPARISONS
    return compares or function.inline == "{0}" or is_widening(call) or (not may_guard and is_steady(call))


def _never_fails(call: Call) -> bool:
    function = call.function
    is_cast = function.name.startswith(CAST_SYMBOL) and call.arguments[0].type in _ALWAYS_CAST.get(call.type, ())
    is_known = is_cast or function.name in _NEVER_FAIL
    return is_known and not function.routine and all(map(is_steady, call.arguments[1:]))


def _is_risky(call: Call) -> bool:
    """Whether it divides by a column, parses one, or passes one to a routine."""
    if call.function.name in ("/", "%"):
        return bool(columns_in(call.arguments[-1]))
    given = [each.type for each in call.arguments if columns_in(each)]
    parses = any(each in (*TEXTS, JSON, JSONB) for each in given) and not _never_fails(call)
    return parses or (bool(given) and call.function.routine is not None)
