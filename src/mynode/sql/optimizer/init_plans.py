"""Turns a sub-query in a condition into a value like a parameter, if it is the same for all rows.

    SELECT * FROM job JOIN step ON job_id = job.id WHERE job.id = (SELECT max(job_id) FROM worker)

    before  Hash Join                       after  Nested Loop
              Filter: (id = (InitPlan 1))            ->  Index Scan using job_pkey on job
              ->  Seq Scan on job                          Index Cond: (id = (InitPlan 1))
              ->  Seq Scan on step                   ->  Index Scan using step_job_id_idx on step
              InitPlan 1                             InitPlan 1
              ->  Aggregate                          ->  Aggregate

The sub-query moves to an `InitPlan` at the top, and the condition calls it like a STABLE function. So the other rules
can move the condition, and use it for an index. The sub-query runs when its value is first needed. If it uses the row
of a query farther out, these columns are the arguments of the call. An IN that has not become a join, as in
`a = 1 OR b IN (SELECT ...)`, is called with `b`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

from mynode.sql import plan
from mynode.sql.functions.function import Function
from mynode.sql.optimizer.estimate import table_rows
from mynode.sql.optimizer.join_subqueries import only_locks
from mynode.sql.optimizer.rewriting import change_expressions, rewrite_query
from mynode.sql.optimizer.selectivity import origin
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Expression,
    OuterValue,
    PlanColumn,
    is_volatile,
    substitute,
    walk,
)
from mynode.sql.plan.parts import expressions, is_volatile_plan, nodes, outer_columns
from mynode.values.types import SHORT_TYPES, Value

_MOST_VALUES: Final = 100_000
_ONE_ROW: Final = plan.ValueRows(((),), ())


def init_plans(top: plan.QueryNode) -> plan.QueryNode:
    """Takes a whole plan."""
    if not any(isinstance(node, plan.Apply) for node in nodes(top)):
        return top
    only_tested = _only_in_conditions(top)
    calls: dict[Expression, Call] = {}
    results: list[tuple[plan.Apply, Function, tuple[PlanColumn, ...]]] = []

    def detach(node: plan.QueryNode) -> plan.QueryNode:
        if isinstance(node, (plan.Filter, plan.Join)) and calls:
            return change_expressions(node, lambda condition: substitute(condition, calls.get))
        if not isinstance(node, plan.Apply) or node.column not in only_tested or not _is_same_for_all_rows(node):
            return node
        if ColumnValue(node.column) not in calls:
            outer = tuple(sorted(outer_columns(node.subquery), key=lambda column: column.id))
            question, arguments = node.question, tuple[Expression, ...](map(OuterValue, outer))
            if isinstance(node.question, plan.AnyMatch):
                question, arguments = plan.Membership(), node.question.operands
            call = calls[ColumnValue(node.column)] = Call(_function(node.column, arguments), arguments)
            # No error need be deferred, because the sub-query runs only if its value is used.
            result = plan.Apply(_ONE_ROW, node.subquery, question, replace(node.column, deferred=False))
            results.append((result, call.function, outer))
        return node.input

    top = rewrite_query(top, detach)
    for result, function, outer in reversed(results):  # A sub-query can call those that were found before it.
        top = plan.InitPlan(top, result, function, outer)
    return top


def _only_in_conditions(top: plan.QueryNode) -> set[PlanColumn]:
    tested: set[PlanColumn] = set()
    otherwise: set[PlanColumn] = set()
    for node in nodes(top):
        for part in (part for expression in expressions(node) for part in walk(expression)):
            if isinstance(part, (ColumnValue, OuterValue)):
                is_tested = isinstance(node, (plan.Filter, plan.Join)) and isinstance(part, ColumnValue)
                (tested if is_tested else otherwise).add(part.column)
    return tested - otherwise


def _is_same_for_all_rows(node: plan.Apply) -> bool:
    outer = outer_columns(node.subquery)
    if isinstance(node.question, plan.AnyMatch):
        return not outer and _is_small_set(node.subquery, node.question)
    is_repeatable = not outer or not is_volatile_plan(node.subquery) or only_locks(node.subquery)
    return is_repeatable and outer.isdisjoint(node.input.columns)


def _is_small_set(subquery: plan.QueryNode, question: plan.AnyMatch) -> bool:
    """Whether this is an IN whose values fit into memory, however wrong the estimates are."""
    if [compare.name for compare in question.compare] != ["="] or is_volatile(question.operands[0]):
        return False
    found = origin(ColumnValue(subquery.columns[0]), (subquery,))
    if found is None or found[0].table.partitioning is not None:
        return False
    return subquery.columns[0].type in SHORT_TYPES and table_rows(found[0]) <= _MOST_VALUES


class _Value:
    """Calls what its `InitPlan` keeps under this object."""

    def __call__(self, context: Any, *arguments: Value) -> Value:
        found: Value = context.kept[self](context, arguments)
        return found


def _function(result: PlanColumn, arguments: Sequence[Expression]) -> Function:
    types, nullable = tuple(argument.type for argument in arguments), result.nullable
    return Function(
        result.name, types, result.type, _Value(), strict=False, nullable=nullable, takes_context=True, is_query=True
    )
