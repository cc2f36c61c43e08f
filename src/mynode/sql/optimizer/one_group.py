"""Turns a sub-query with at most one group into a plain aggregate, which `join_aggregates` can compute for all rows.

    (SELECT count(*) FROM u WHERE u.t_id = t.id GROUP BY u.t_id)
    EXISTS (SELECT FROM u WHERE u.t_id = t.id HAVING sum(b) > 5)

become

    (SELECT CASE WHEN count(*) > 0 THEN count(*) END FROM u WHERE u.t_id = t.id)
    (SELECT (sum(b) > 5) IS TRUE FROM u WHERE u.t_id = t.id)

Django writes all aggregates in sub-queries with such a GROUP BY.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.functions.registry import resolve_aggregate, resolve_operator
from mynode.sql.optimizer.comparisons import comparisons
from mynode.sql.optimizer.rewriting import new_column
from mynode.sql.plan.expressions import (
    AggregateCall,
    Call,
    ColumnValue,
    Constant,
    Expression,
    IsTruth,
    columns_of,
    conjuncts,
    is_built_in,
    only_if,
)
from mynode.sql.plan.parts import calls_volatile, outer_columns
from mynode.values.types import BIGINT, BOOLEAN, INTEGERS

_COUNT: Final = AggregateCall(resolve_aggregate("count", [], 0), None, distinct=False)


def one_group(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Apply) or not isinstance(node.question, plan.OnlyValue | plan.AnyRow):
        return node
    row = _unlimited(node.subquery)
    if not isinstance(row, plan.Project):
        return node
    groups, having = _unlimited(row.input), list[Expression]()
    if isinstance(groups, plan.Filter):
        having, groups = [groups.condition], groups.input
    if not isinstance(groups, plan.Aggregation) or not groups.aggregates or not _has_fixed_keys(groups):
        return node
    is_test = isinstance(node.question, plan.AnyRow)
    is_plain = not groups.keys and row is node.subquery and groups is row.input
    if (not having and (is_test or is_plain)) or not outer_columns(groups) or calls_volatile(node.subquery):
        return node
    value = Constant(True, BOOLEAN) if is_test else row.values[0]
    totals = plan.Aggregation(groups.input, (), groups.aggregates, groups.columns[len(groups.keys) :])
    if not columns_of([value, *having]) <= set(totals.columns):
        return node
    for condition in having:
        value = condition if is_test else only_if(condition, value)
    if groups.keys and not _is_null_without_rows(value, totals):
        totals, has_rows = _counting(totals)
        value = only_if(has_rows, value)
    value = IsTruth(value, True) if is_test else value
    column = new_column("?column?", value.type, nullable=not is_test)
    return replace(node, subquery=plan.Project(totals, (value,), (column,)), question=plan.OnlyValue())


def _unlimited(node: plan.QueryNode) -> plan.QueryNode:
    """Without the clauses that leave a single row alone."""
    match node:
        case plan.Sort() | plan.Distinct():
            return _unlimited(node.input)
        case plan.Limit(limit=Constant(value=int() as limit), offset=None) if limit > 0:
            return _unlimited(node.input)
    return node


def _has_fixed_keys(groups: plan.Aggregation) -> bool:
    """Whether WHERE allows only one value for each key. If the types differ, several keys can equal it."""
    where = conjuncts(groups.input.condition) if isinstance(groups.input, plan.Filter) else ()
    fixed = {
        test.operand
        for test in comparisons(filter(is_built_in, where))
        if test.operator == "="
        and (test.operand.type is test.values[0].type or {test.operand.type, test.values[0].type} <= set(INTEGERS))
    }
    return not groups.more_keys and fixed.issuperset(groups.keys)


def _is_null_without_rows(value: Expression, totals: plan.Aggregation) -> bool:
    if not isinstance(value, ColumnValue):
        return False
    aggregate = totals.aggregates[totals.columns.index(value.column)].aggregate
    return aggregate.finish(aggregate.initial) is None


def _counting(totals: plan.Aggregation) -> tuple[plan.Aggregation, Expression]:
    """The aggregation with a `count(*)`, and the condition that this is not 0."""
    if _COUNT not in totals.aggregates:
        count = new_column("count", BIGINT, nullable=False)
        totals = replace(totals, aggregates=(*totals.aggregates, _COUNT), columns=(*totals.columns, count))
    count = totals.columns[totals.aggregates.index(_COUNT)]
    return totals, Call(resolve_operator(">", [BIGINT, BIGINT], 0), (ColumnValue(count), Constant(0, BIGINT)))
