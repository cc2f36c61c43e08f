"""Look-ups in a table with a volatile condition, such as `item JOIN orders ON … WHERE try_claim(orders.id)`.

Like PostgreSQL, the search uses them only if they spare most rows of the table their test. Several items can lead to
one order, so the look-ups remember each row's result, and no order is claimed twice.
"""

from __future__ import annotations

from typing import Final

from mynode.sql import plan
from mynode.sql.builtins.function import Function
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.plan.effects import has_volatile_test, is_lock
from mynode.sql.plan.expressions import (
    And,
    Call,
    Coalesce,
    ColumnValue,
    IsTruth,
    PlanColumn,
    conjunction,
    conjuncts,
    is_volatile,
)
from mynode.sql.plan.parts import inputs, unfiltered
from mynode.sql.plan.rewriting import with_first_input, with_key
from mynode.sql.runtime.context import ExecutionContext
from mynode.values.types import BOOLEAN, BYTEA

_ROWS_PER_LOOKUP: Final = 4
_ENTRY_BYTES: Final = 100


def may_look_up(node: plan.QueryNode, lookups: float) -> bool:
    """Whether a filter with a volatile condition is on a table, and so many look-ups reach only a small part of it."""
    table = unfiltered(node)
    return isinstance(table, plan.Scan) and (lookups <= 1 or _ROWS_PER_LOOKUP * lookups <= estimated_rows(table))


def _with_key(node: plan.QueryNode) -> tuple[plan.QueryNode, PlanColumn]:
    if isinstance(node, plan.Scan):
        return with_key(node)
    rows, key = _with_key(inputs(node)[0])  # It is a policy's filter or barrier.
    return with_first_input(node, rows), key


def once_for_each_row(node: plan.QueryNode) -> plan.QueryNode:
    """For `may_look_up`: the node with conditions that remember their result for each row."""
    if not has_volatile_test(node):
        return node
    parts = conjuncts(node.condition)
    tests = tuple(part for part in parts if is_volatile(part) and not is_lock(part))
    table, key = _with_key(node.input)
    results = object()

    def recall(context: ExecutionContext, row: bytes) -> bool | None:
        known: dict[bytes, bool] = context.kept.setdefault(results, {})
        return known.get(row)

    def remember(context: ExecutionContext, row: bytes, result: bool) -> bool:
        context.memory.take(_ENTRY_BYTES + len(row))
        context.kept[results][row] = result
        return result

    known = Function("known_result", (BYTEA,), BOOLEAN, recall, nullable=True, takes_context=True, volatile=True)
    new = Function("new_result", (BYTEA, BOOLEAN), BOOLEAN, remember, takes_context=True, volatile=True)
    row, test = ColumnValue(key), IsTruth(And(tests) if tests[1:] else tests[0], True)
    once = Coalesce((Call(known, (row,)), Call(new, (row, test))), BOOLEAN)
    kept = (once if part is tests[0] else part for part in parts if part is tests[0] or part not in tests)
    return plan.Filter(table, conjunction(tuple(kept)) or once)
