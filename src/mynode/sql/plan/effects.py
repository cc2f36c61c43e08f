"""Whether an expression or a plan has effects, and whether it can fail. No other module decides this.

A rule that drops, repeats or moves a computation must ask first. The answers come from two attributes of each function,
`Function.volatile` and `Function.failure`:

| if a rule wants to                                    | it needs                     |
|-------------------------------------------------------|------------------------------|
| drop, merge, repeat or move a computation             | not `is_volatile`            |
| compute it for more rows than the statement asked for | not `can_fail_for_some_rows` |
| compute it although a guard such as `$1 <> ''` fails  | `is_safe`                    |
| compute it for rows that a policy or a view hides     | `is_leakproof`               |

Each line also needs those above it. When in doubt, the answer is the one that forbids the change.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import IntEnum
from typing import Final, TypeGuard

from mynode.base.pausing import pause_if_due, with_pauses
from mynode.sql import plan
from mynode.sql.builtins.conversions import CAST_SYMBOL
from mynode.sql.builtins.function import Aggregate, Failure, Function
from mynode.sql.builtins.patterns import cannot_fail
from mynode.sql.builtins.row_locks import LOCKS
from mynode.sql.plan.expressions import (
    AggregateCall,
    Call,
    ColumnValue,
    Constant,
    Contains,
    Expression,
    OuterValue,
    WindowCall,
    children,
    conjuncts,
    is_steady,
    walk,
)
from mynode.sql.plan.expressions import is_volatile as is_volatile
from mynode.sql.plan.parts import expressions, nodes
from mynode.values.types import INTEGERS, NUMERIC, TEXT

_BACKSLASH: Final = Constant("\\", TEXT)

_HARMLESS: Final = ("random", "clock_timestamp", "gen_random_uuid", "lock_row")
"""Volatile functions for which an extra call has no effect that matters."""
_READ_NO_DATA: Final = frozenset(
    (
        "clock_timestamp", "current_date", "current_timestamp", "gen_random_uuid", "localtimestamp", "next number",
        "nextval", "now", "random", "statement_timestamp", "transaction_timestamp",
    )
)  # fmt: skip
"""Other functions that take the context may read any row, or have an effect."""


class _Risk(IntEnum):
    """What can go wrong in an expression. It has the highest risk of its parts."""

    NONE = 0
    NO_ERROR = 1
    """It cannot fail, but its time depends on the values too much for it to be leakproof: `name LIKE 'a%b%'`."""
    NOT_BY_ROW = 2
    """It fails for all rows or for none, as `$1::int` does, or only for values that are too large to handle."""
    BY_ROW = 3


def can_fail(value: Expression) -> bool:
    """Whether any error is possible."""
    return _risk(value) >= _Risk.NOT_BY_ROW


def can_fail_for_some_rows(value: Expression) -> bool:
    """Whether an error can depend on the row or the outer row, as in `1 / a`. Limits of size do not count."""
    return _risk(value) is _Risk.BY_ROW


def is_safe(value: Expression) -> bool:
    """Whether it can neither fail nor have an effect."""
    return not can_fail(value) and not is_volatile(value)


def is_leakproof(value: Expression) -> bool:
    """Whether computing it reveals nothing about a row, except by the result."""
    return _risk(value) is _Risk.NONE and not is_volatile(value)


def can_see_effects(value: Expression) -> bool:
    """Whether its result may depend on what a volatile call has done before, as that of `current_setting` does."""
    return any(each.takes_context and each.failure is not Failure.NEVER for each in _functions(value))


def can_run_routines(value: Expression) -> bool:
    """Whether it may reach a user's function, which could count its calls. A cast to a domain can, for example."""
    in_session = (each for each in _functions(value) if each.takes_context)
    return any(each.routine or (each.parameters and each.name != "current_setting") for each in in_session)


def may_run_ahead(value: Expression) -> bool:
    """Whether it does no harm to compute it for a batch of rows, some of which the query will not return."""
    return not is_volatile(value) or all(not each.volatile or each.name in _HARMLESS for each in _functions(value))


def is_lock(value: Expression) -> TypeGuard[Call]:
    """Whether it is the condition that locks a row for FOR UPDATE."""
    return isinstance(value, Call) and value.function in LOCKS


def has_volatile_test(node: plan.QueryNode) -> TypeGuard[plan.Filter]:
    """Whether it is a filter with a volatile condition of the user's."""
    if not isinstance(node, plan.Filter) or not is_volatile(node.condition):
        return False
    return any(is_volatile(part) and not is_lock(part) for part in conjuncts(node.condition))


def may_change_unseen(function: Function) -> bool:
    """Whether two calls in a statement can differ, even if it is STABLE like `pg_sequence_last_value`."""
    return function.volatile or function.name.startswith("pg_")


def _functions(value: Expression) -> Iterator[Function]:
    return (part.function for part in walk(value) if isinstance(part, Call))


def is_widening(value: Expression) -> TypeGuard[Call]:
    """Whether it is the cast of an integer to a type that has all its values. It keeps order and equality."""
    match value:
        case Call(function, (operand,)) if operand.type in INTEGERS and function.failure is Failure.NEVER:
            return function.name.startswith(CAST_SYMBOL) and (value.type is NUMERIC or value.type in INTEGERS)
    return False


def _risk(value: Expression) -> _Risk:
    risk = _own_risk(value)
    for part in children(value):
        if risk is _Risk.BY_ROW:
            break
        risk = max(risk, _risk(part))
    return risk


def _own_risk(value: Expression) -> _Risk:
    match value:
        case Call():
            return _risk_of_call(value)
        case ColumnValue() | OuterValue() if value.column.is_conditional:
            return _Risk.BY_ROW
        case AggregateCall():
            return _risk_of_aggregate(value.aggregate)
        case WindowCall(function, arguments, frame=frame):
            if frame.start.offset is not None or frame.end.offset is not None:
                return _Risk.BY_ROW
            if isinstance(function, Aggregate):
                return _risk_of_aggregate(function)
            return _Risk.BY_ROW if arguments else _Risk.NONE
    return _Risk.NONE


def _risk_of_aggregate(aggregate: Aggregate) -> _Risk:
    return _Risk.BY_ROW if aggregate.failure is Failure.ANY else _Risk.NOT_BY_ROW


def _risk_of_call(call: Call) -> _Risk:
    match call.function.failure, call.arguments:
        case Failure.NEVER, _:
            return _Risk.NONE
        case Failure.AT_LIMITS, _:
            return _Risk.NOT_BY_ROW
        case Failure.BY_LIKE_PATTERN, (_, Constant(str(pattern)), *escape) if escape in ([], [_BACKSLASH]):
            return _Risk.NO_ERROR if cannot_fail(pattern) else _Risk.BY_ROW
        case Failure.BY_PATTERN | Failure.BY_LIKE_PATTERN, (_, *pattern) if all(map(is_steady, pattern)):
            return _Risk.NOT_BY_ROW
    return _Risk.NOT_BY_ROW if is_steady(call) and call.function.routine is None else _Risk.BY_ROW


# --- plans ------------------------------------------------------------------------------------------------------------


def plan_is_volatile(query: plan.QueryNode) -> bool:
    """Whether the plan may have effects, so that it must be neither shared, repeated nor dropped."""
    return any(map(_node_is_volatile, nodes(query)))


def writes_by_key(node: plan.Plan) -> bool:
    """Whether it is an INSERT of values, or a change of the row with one primary key, and returns only a count.

    If such a statement writes, it has read nothing but its catalog, the written rows and what constraints check.
    """
    if not isinstance(node, (plan.Insert, plan.Update, plan.Delete)) or node.returning is not None:
        return False
    if isinstance(node, plan.Insert) and node.on_conflict is not None:
        return False
    if node.table.partitioning or (node.foreign_keys and node.foreign_keys.cascaded):
        return False
    return (isinstance(node, plan.Delete) or not node.guards) and all(map(_is_by_key, nodes(node.input)))


def _is_by_key(node: plan.QueryNode) -> bool:
    match node:
        case plan.PathScan(is_locked=True, path=path, access=plan.KeyPoints(keys=(key,))) if path is not None:
            if not (path.is_primary and len(key) == len(path.columns) and node.key is not None):
                return False
        case plan.Project() | plan.Filter() | plan.ValueRows():
            pass
        case _:
            return False
    called = (part.function for value in expressions(node) for part in walk(value) if isinstance(part, Call))
    return all(each.name in _READ_NO_DATA or not (each.takes_context or each.volatile) for each in called)


def computes_volatile(query: plan.QueryNode) -> bool:
    """Like `plan_is_volatile`, without functions in FROM. As in PostgreSQL, the plan decides how often these run."""
    return any(map(_has_volatile_value, nodes(query)))


def only_locks(query: plan.QueryNode) -> bool:
    """Whether the plan has no effects except for the row locks of FOR UPDATE."""
    parts = (part for node in nodes(query) for value in expressions(node) for part in walk(value))
    functions = (part.function for part in parts if isinstance(part, Call))
    return all(each in LOCKS or not each.volatile for each in functions) and not any(
        map(has_volatile_source, nodes(query))
    )


def has_volatile_source(node: plan.QueryNode) -> TypeGuard[plan.FunctionRows]:
    """Whether the node gets its rows from a volatile function."""
    return isinstance(node, plan.FunctionRows) and any(function.volatile for function in node.functions)


def _node_is_volatile(node: plan.QueryNode) -> bool:
    return _has_volatile_value(node) or has_volatile_source(node)


def _has_volatile_value(node: plan.QueryNode) -> bool:
    pause_if_due()
    return bool([value for value in expressions(node) if value.contains & Contains.VOLATILE_CALL])


def plan_can_fail_for_some_rows(query: plan.QueryNode) -> bool:
    """Whether running the plan for more rows, or for more outer rows, could raise an error."""
    return any(map(node_can_fail_for_some_rows, with_pauses(nodes(query))))


def node_can_fail_for_some_rows(node: plan.QueryNode) -> bool:
    """Like `plan_can_fail_for_some_rows`, for the node's own work without that of its inputs."""
    match node:
        case plan.FunctionRows() if not plan.returns_last_rows(node):
            return True
        case plan.Recursion():  # It may not end.
            return True
        case plan.Limit(limit=limit, offset=offset) | plan.TiedLimit(limit=limit, offset=offset):
            if not all(count is None or is_steady(count) for count in (limit, offset)):  # It may be negative.
                return True
        case plan.Apply(question=plan.OnlyValue() | plan.OnlyRow()) if not _has_at_most_one_row(node.subquery):
            return True
    return any(map(can_fail_for_some_rows, expressions(node)))


def _has_at_most_one_row(query: plan.QueryNode) -> bool:
    match query:
        case plan.Aggregation(keys=()) | plan.Limit(limit=Constant(0 | 1)) | plan.ValueRows(() | (_,)):
            return True
        case plan.Project() | plan.Filter() | plan.Sort() | plan.Limit() | plan.Distinct() | plan.Apply():
            return _has_at_most_one_row(query.input)
    return False
