"""Computes an aggregate over all rows in a sub-query of its own, so that a page of the rows need not hold them all.

    SELECT *, count(*) OVER () FROM t WHERE a > 1 ORDER BY id LIMIT 20

becomes

    SELECT *, (SELECT count(*) FROM t WHERE a > 1) FROM t WHERE a > 1 ORDER BY id LIMIT 20

The table is read twice, which can double the time of a costly filter. But the total needs few columns, and the page can
use an index for its order.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.functions.function import Aggregate
from mynode.sql.optimizer import copies
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.rewriting import change_inputs, column_for
from mynode.sql.plan.expressions import DEFAULT_FRAME, AggregateCall, Window, WindowCall
from mynode.sql.plan.parts import is_volatile_plan, outer_columns

_LEAST_ROWS: Final = 2_000
_MOST_TOTALS: Final = 2
"""Each one reads the table again."""


def total_apart(node: plan.QueryNode) -> plan.QueryNode:
    return change_inputs(node, _for_page) if isinstance(node, plan.Limit) and node.limit is not None else node


def _for_page(node: plan.QueryNode) -> plan.QueryNode:
    if isinstance(node, (plan.Project, plan.Sort, plan.Apply)):
        below = _for_page(node.input)
        return node if below is node.input else replace(node, input=below)
    if not isinstance(node, plan.Windowed) or not all(map(_is_total, node.calls)) or not copies.is_plain(node.input):
        return node
    if len(node.calls) > _MOST_TOTALS or estimated_rows(node.input) < _LEAST_ROWS:
        return node
    if is_volatile_plan(node) or outer_columns(node):
        return node
    rows = node.input
    for call, result in zip(node.calls, node.results, strict=True):
        assert isinstance(call.function, Aggregate)
        columns = copies.new_columns(node.input)
        argument = copies.renamed(call.arguments[0], columns) if call.arguments else None
        condition = call.filter and copies.renamed(call.filter, columns)
        total = AggregateCall(call.function, argument, distinct=False, filter=condition)
        subquery = plan.Aggregation(copies.copied(node.input, columns), (), (total,), (column_for(total),))
        rows = plan.Apply(rows, subquery, plan.OnlyValue(), result)
    return rows


def _is_total(call: WindowCall) -> bool:
    """Whether it is an aggregate of all rows, for which their order does not matter."""
    is_exact = isinstance(call.function, Aggregate) and call.function.merge is not None and len(call.arguments) < 2
    return is_exact and call.window == Window((), ()) and call.frame == DEFAULT_FRAME
