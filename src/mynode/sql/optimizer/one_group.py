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
    columns_in,
    conjuncts,
    is_built_in,
    only_if,
)
from mynode.sql.plan.parts import below_filter, calls_volatile, outer_columns
from mynode.values.types import BIGINT, INTEGERS

_COUNT: Final = AggregateCall(resolve_aggregate("count", [], 0), None, distinct=False)


def one_group(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Apply) or not isinstance(node.question, (plan.OnlyValue, plan.AnyRow)):
        return node
    row = _unlimited(node.subquery)
    if not isinstance(row, plan.Project):
        return node
    passing = _unlimited(row.input)
    groups, having = below_filter(passing), passing.condition if isinstance(passing, plan.Filter) else None
    if not isinstance(groups, plan.Aggregation) or not groups.aggregates or not _has_fixed_keys(groups):
        return node
    is_test = isinstance(node.question, plan.AnyRow)
    value = having if is_test else row.values[0] if having is None else only_if(having, row.values[0])
    if value is None or not outer_columns(groups) or calls_volatile(node.subquery):
        return node
    totals = plan.Aggregation(groups.input, (), groups.aggregates, groups.columns[len(groups.keys) :])
    if not columns_in(value) <= set(totals.columns):
        return node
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
