"""In a report, tests a sub-query on its own table, if the joins would repeat each of that table's rows many times.

    SELECT c.name, sum(i.price) FROM customer c JOIN sale s ON … JOIN item i ON …
    WHERE c.balance > (SELECT avg(balance) FROM customer WHERE land = c.land) GROUP BY 1

tests each customer once, instead of each item, and the joins see only the customers that pass. The same holds for the
semi or anti join of an EXISTS.

Statistics must show that no join leaves far fewer of the table's rows. The test may now see rows without a partner, so
nothing in it may fail, apart from the overflow of a sum. A page without groups keeps its order of work, because it may
need only the first joined rows.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.estimate import has_statistics
from mynode.sql.optimizer.join_aggregates import fails_for_no_row
from mynode.sql.optimizer.join_graph import JoinGraph
from mynode.sql.optimizer.order_joins import MOST_EXACT, collect_inner_joins, is_inner
from mynode.sql.optimizer.rewriting import change_inputs, with_first_input
from mynode.sql.optimizer.single_rows import is_unique
from mynode.sql.plan.effects import is_safe
from mynode.sql.plan.expressions import Constant, PlanColumn, columns_of
from mynode.sql.plan.parts import calls_volatile, expressions, inputs, nodes, outer_columns, table_scans

_REPEATS: Final = 3
_LEAST_ROWS: Final = 2_000
"""For fewer joined rows, it is better to read little, and so to conflict with few writers."""
_FEWER: Final = 0.5


def filter_first(node: plan.QueryNode) -> plan.QueryNode:
    return node if outer_columns(node) or calls_volatile(node) else change_inputs(node, _with_early_tests)


def _with_early_tests(node: plan.QueryNode) -> plan.QueryNode:
    if is_inner(node) or not isinstance(node, (plan.Project, plan.Filter, plan.Apply, plan.Join)):
        return node
    node = with_first_input(node, _with_early_tests(inputs(node)[0]))
    steps, joins = _test_at(node)
    if not steps or not is_inner(joins):
        return node
    used = (columns_of(expressions(each)).union(*map(outer_columns, inputs(each)[1:])) for each in steps)
    table = _repeated_input(joins, set(joins.columns).intersection(set().union(*used)))
    if table is None:
        return node
    tested = table
    for each in reversed(steps):
        tested = with_first_input(each, tested)
    return _with_input(joins, table, tested)


def _test_at(node: plan.QueryNode) -> tuple[list[plan.QueryNode], plan.QueryNode]:
    """The nodes of a test that cannot fail, from the top down, and its input."""
    if isinstance(node, plan.Join) and node.kind in plan.ONE_SIDED:
        is_harmless = all(map(is_safe, expressions(node))) and _cannot_fail(node.right)
        return [node] if is_harmless else [], node.left
    steps: list[plan.QueryNode] = []
    if isinstance(node, plan.Filter) and isinstance(node.input, plan.Apply) and is_safe(node.condition):
        steps, node = [node], node.input
        while isinstance(node, plan.Apply) and _is_safe(node):
            steps, node = [*steps, node], node.input
    return steps, node


def _is_safe(node: plan.Apply) -> bool:
    may_have_too_many = isinstance(node.question, (plan.OnlyValue, plan.OnlyRow)) and not is_unique(node.subquery)
    return not may_have_too_many and all(map(is_safe, expressions(node))) and _cannot_fail(node.subquery)


def _cannot_fail(query: plan.QueryNode) -> bool:
    """Whether it fails for no outer row. Functions, windows, limits and percentiles can reject their arguments."""
    counts = (
        each for node in nodes(query) if isinstance(node, (plan.Limit, plan.TiedLimit)) for each in expressions(node)
    )
    has_functions = any(isinstance(node, (plan.FunctionRows, plan.Windowed)) for node in nodes(query))
    calls = (call for node in nodes(query) if isinstance(node, plan.Aggregation) for call in node.aggregates)
    has_functions |= any(call.aggregate.keeps_values for call in calls)
    return not has_functions and all(isinstance(each, Constant) for each in counts) and fails_for_no_row(query)


def _repeated_input(joins: plan.QueryNode, needed: Set[PlanColumn]) -> plan.QueryNode | None:
    """The input with these columns, if the joins multiply its rows, in whatever order."""
    parts, conditions = collect_inner_joins(joins)
    number = next((number for number, each in enumerate(parts) if needed and needed <= set(each.columns)), None)
    if number is None or len(parts) > MOST_EXACT or not all(map(has_statistics, table_scans(joins))):
        return None
    graph, everything = JoinGraph(parts, conditions), (1 << len(parts)) - 1
    if graph.rows_of(everything) < max(_LEAST_ROWS, _REPEATS * graph.rows[number]):
        return None
    fewest = min(graph.rows_of(joined) for joined in range(everything) if joined >> number & 1)
    return parts[number] if fewest >= _FEWER * graph.rows[number] else None


def _with_input(joins: plan.QueryNode, old: plan.QueryNode, new: plan.QueryNode) -> plan.QueryNode:
    if joins is old:
        return new
    return change_inputs(joins, lambda side: _with_input(side, old, new)) if is_inner(joins) else joins
