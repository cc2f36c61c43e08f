"""Computes an aggregate over all rows in a sub-query of its own, so that a page of the rows need not hold them all.

    SELECT *, count(*) OVER () FROM t WHERE a > 1 ORDER BY id LIMIT 20

becomes

    SELECT *, (SELECT count(*) FROM t WHERE a > 1) FROM t WHERE a > 1 ORDER BY id LIMIT 20

The table is read twice. But the total needs few columns, and the page can use an index for its order.
"""

from __future__ import annotations

from typing import Final

from mynode.sql import plan
from mynode.sql.functions.function import Aggregate
from mynode.sql.optimizer.copies import copied, is_plain, new_columns, renamed
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.rewriting import column_for
from mynode.sql.plan.expressions import DEFAULT_FRAME, AggregateCall, Window
from mynode.sql.plan.parts import is_volatile_plan, outer_columns

_LEAST_ROWS: Final = 2_000


def total_apart(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Windowed) or len(node.calls) > 1 or not is_plain(node.input, tuple(plan.JoinKind)):
        return node
    (call,), rows = node.calls, node.input
    if call.window != Window((), ()) or call.frame != DEFAULT_FRAME or len(call.arguments) > 1:
        return node
    if not isinstance(call.function, Aggregate) or call.function.merge is None:  # The order of the rows could matter.
        return node
    if estimated_rows(rows) < _LEAST_ROWS or is_volatile_plan(node) or outer_columns(node):
        return node
    columns, argument = new_columns(rows), call.arguments[0] if call.arguments else None
    argument, condition = (each and renamed(each, columns) for each in (argument, call.filter))
    total = AggregateCall(call.function, argument, distinct=False, filter=condition)
    subquery = plan.Aggregation(copied(rows, columns), (), (total,), (column_for(total),))
    return plan.Apply(rows, subquery, plan.OnlyValue(), node.results[0])
