"""Turns the sub-queries of a WHERE into joins: EXISTS and IN into semi joins, NOT EXISTS and NOT IN into anti joins.

    SELECT * FROM t WHERE EXISTS (SELECT 1 FROM u WHERE u.t_id = t.id)

    before  Seq Scan on t                         after  Hash Semi Join
              Filter: EXISTS(SubPlan 1)                    Hash Cond: (t.id = u.t_id)
              SubPlan 1                                    ->  Seq Scan on t
              ->  Seq Scan on u                            ->  Seq Scan on u
                    Filter: (t_id = t.id)

With 1,000 rows in each table, the sub-query runs 1,000 times and tests 1,000,000 rows. The join reads 2,000 rows.
`uncorrelate` explains how the condition `u.t_id = t.id` moves from the sub-query into the join.
A simple `JOIN LATERAL` becomes an ordinary join, too.

These sub-queries stay as they are:

- EXISTS that uses no column of `t`: it runs only once anyway;
- those with a volatile function, except for an IN that runs only once, like `IN (SELECT … ORDER BY random() LIMIT 5)`;
- sub-queries below an OR or a CASE, because a join would drop rows that the rest of the condition keeps;
- a correlated IN whose values could fail, like `IN (SELECT 1 / u.b …)`;
- NOT IN with values that can be NULL: an anti join would treat `1 NOT IN (NULL)` as TRUE, but it is NULL;
- `> ANY`, `< ALL` and the like: `execution.digests` computes them from the least and greatest value.
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from dataclasses import replace
from itertools import takewhile

from mynode.sql import plan
from mynode.sql.binding.row_values import COMPARISONS
from mynode.sql.functions.row_locks import LOCKS
from mynode.sql.optimizer import uncorrelate
from mynode.sql.optimizer.comparisons import equated, equated_sides
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.rewriting import materialized, merged_projections
from mynode.sql.plan.effects import is_safe
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Constant,
    Expression,
    IsTruth,
    Not,
    PlanColumn,
    as_inner,
    columns_of,
    conjunction,
    conjuncts,
    is_nullable,
    is_volatile,
    walk,
)
from mynode.sql.plan.parts import expressions, is_volatile_plan, nodes, outer_columns


def join_subqueries(node: plan.QueryNode) -> plan.QueryNode:
    if isinstance(node, plan.Apply) and isinstance(node.question, plan.AnyRow):
        return _unsorted(node)
    if isinstance(node, plan.LookupJoin) and node.kind is plan.JoinKind.INNER:
        return _lateral_as_join(node) or node
    if not isinstance(node, plan.Filter) or not isinstance(node.input, plan.Apply):
        return node
    conditions: list[Expression] = []
    results = set(node.input.columns).difference(_below_subqueries(node.input).columns)
    tests = (_plain_test(each, results) for each in conjuncts(node.condition))
    for condition in tests:  # the same sub-query written twice has one result: test it once
        result = condition.operand if isinstance(condition, Not) else condition
        if condition not in conditions or not isinstance(result, ColumnValue):
            conditions.append(condition)
    joined = _joined(node.input, conditions, set())
    rest = conjunction(tuple(conditions))
    return joined if rest is None else plan.Filter(joined, rest)


def _below_subqueries(node: plan.QueryNode) -> plan.QueryNode:
    while isinstance(node, plan.Apply):
        node = node.input
    return node


def _plain_test(condition: Expression, results: Set[PlanColumn]) -> Expression:
    """`EXISTS (…) = FALSE` as `NOT EXISTS (…)`, and the like. A filter treats NULL as FALSE."""
    match condition:
        case IsTruth(ColumnValue(column) as result, truth) if column in results:
            return result if truth else Not(result)
        case Call() if (pair := equated(condition)) and condition.function.routine is None:
            match pair:
                case (ColumnValue(column) as result, Constant(bool(truth))) if column in results:
                    return result if truth else Not(result)
    return condition


def _lateral_as_join(node: plan.LookupJoin) -> plan.QueryNode | None:
    """For a LATERAL that only compares the columns of one table. As a join, it can also start from that table."""
    right = node.right
    while isinstance(right, plan.Project) and (picked := merged_projections(right)) is not None:
        right = picked
    if not isinstance(right, plan.Project) or not isinstance(right.input, plan.Filter) or is_volatile_plan(right):
        return None
    outer, scan, condition = frozenset(node.left.columns), right.input.input, right.input.condition
    calls = (part for part in walk(condition) if isinstance(part, Call))
    if not isinstance(scan, plan.Scan) or not all(call.function.name in COMPARISONS for call in calls):
        return None
    condition, own = as_inner(condition, outer), frozenset(scan.columns)
    if not any(equated_sides(part, outer, own) for part in conjuncts(condition)):
        return None  # A join would not look up an open range.
    values = (*map(ColumnValue, node.left.columns), *(as_inner(value, outer) for value in right.values))
    return plan.Project(plan.Join(node.kind, node.left, scan, condition), values, node.columns)


def _joined(node: plan.QueryNode, conditions: list[Expression], used_above: set[PlanColumn]) -> plan.QueryNode:
    """Turn as many of the chained sub-queries as possible into joins, and remove their conditions from the list."""
    if not isinstance(node, plan.Apply):
        return node
    compared = columns_of(node.question.operands) if isinstance(node.question, plan.AnyMatch) else set()
    needs = compared | outer_columns(node.subquery)
    below = _joined(node.input, conditions, used_above | needs)
    node = plan.Apply(below, node.subquery, node.question, node.column)
    result = ColumnValue(node.column)
    for condition in conditions:
        others = [other for other in conditions if other is not condition]
        if condition in (result, Not(result)) and node.column not in used_above | columns_of(others):
            joined = _join(node, negated=isinstance(condition, Not))
            if joined is not None:
                conditions.remove(condition)
                return joined
    return node


def _join(node: plan.Apply, *, negated: bool) -> plan.Join | None:
    outer = frozenset(node.input.columns)
    is_correlated = bool(outer_columns(node.subquery) & outer)
    if node.column.in_branch:
        return None
    if is_volatile_plan(node.subquery) and (is_correlated or not only_locks(node.subquery)):
        if negated or outer_columns(node.subquery):
            return None
        node = replace(
            node, subquery=materialized(node.subquery, estimated_rows(node.subquery))
        )  # Later rules leave it whole.
    tests: tuple[Expression, ...] = ()
    source = only_existence(node.subquery)
    if isinstance(node.question, plan.AnyMatch):
        values: tuple[Expression, ...] = tuple(map(ColumnValue, node.subquery.columns))
        source = node.subquery
        if is_correlated and isinstance(source, plan.Distinct):
            source = source.input
        if isinstance(source, plan.Project):
            values, source = tuple(as_inner(value, outer) for value in source.values), source.input
        equalities = _equalities(node.question, values, negated=negated)
        if equalities is None or (is_correlated and not all(map(is_safe, values))):
            return None  # A join computes the values for all rows, and an unrelated one could fail.
        tests = equalities
    elif not is_correlated or not isinstance(node.question, plan.AnyRow):
        return None
    found = uncorrelate.uncorrelated(source, outer, only_existence=True)
    if found is None:
        return None
    right, conditions = found
    kind = plan.JoinKind.ANTI if negated else plan.JoinKind.SEMI
    return plan.Join(kind, node.input, right, conjunction((*tests, *conditions)))


def only_locks(node: plan.QueryNode) -> bool:
    """Whether nothing in the sub-query is volatile but its FOR UPDATE, which returns the same rows in each run."""
    calls = (each for part in nodes(node) for top in expressions(part) for each in walk(top) if isinstance(each, Call))
    return all(call.function in LOCKS or not call.function.volatile for call in calls) and not any(
        isinstance(part, plan.FunctionRows) for part in nodes(node)
    )


def _equalities(question: plan.AnyMatch, values: Sequence[Expression], *, negated: bool) -> tuple[Call, ...] | None:
    """The comparisons `operand = value` of an IN; None for other operators, and for a NOT IN that can meet a NULL."""
    tests = tuple(
        Call(compare, (operand, value))
        for operand, value, compare in zip(question.operands, values, question.compare, strict=True)
    )
    are_equal = all(test.function.name == "=" for test in tests) and not (negated and any(map(is_nullable, tests)))
    return tests if are_equal and not any(map(is_volatile, question.operands)) else None  # A join tests each pair.


def _unsorted(node: plan.Apply) -> plan.Apply:
    """An EXISTS that can stop at its first row, even if it does not become a join."""
    source = only_existence(node.subquery)
    dropped = takewhile(lambda below: below is not source, nodes(node.subquery))
    if not any(isinstance(below, plan.Sort) for below in dropped) or is_volatile_plan(node.subquery):
        return node
    return replace(node, subquery=plan.Project(source, (), ()))


def only_existence(node: plan.QueryNode) -> plan.QueryNode:
    """The sub-query of an EXISTS without its SELECT list, and the clauses that cannot affect the result."""
    match node:
        case plan.Project() | plan.Sort() | plan.Distinct():
            return only_existence(node.input)
        case plan.Aggregation(keys=(_, *_), aggregates=(), more_keys=()):
            return only_existence(node.input)
        case plan.Limit(limit=Constant(value=int() as limit), offset=None) if limit > 0:
            return only_existence(node.input)
    return node
