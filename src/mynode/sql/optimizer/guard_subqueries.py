"""Lets a sub-query in an aggregate or in the key of a sort run only for the rows that need it.

    SELECT count(*) FILTER (WHERE state = 'late' AND EXISTS (SELECT FROM claim WHERE claim.order_id = o.id)) FROM o

A sub-query can wait until its value is used only if no row keeps that value, and both nodes may keep their input
rows. So a projection below them computes the values that contain such sub-queries. EXPLAIN does not show it.
"""

from __future__ import annotations

from functools import partial
from typing import Final, TypeAlias

from msgspec.structs import replace

from mynode.sql import plan
from mynode.sql.optimizer.rewriting import change_expressions, new_column, with_first_input
from mynode.sql.plan.expression_text import describe
from mynode.sql.plan.expressions import (
    AggregateCall,
    ColumnValue,
    Expression,
    PlanColumn,
    children,
    columns_in,
    columns_of,
    is_nullable,
    is_volatile,
    only_if,
    substitute,
    with_children,
)
from mynode.sql.plan.parts import expressions, inputs, outer_columns

_PASSING: Final = (plan.Apply, plan.Limit, plan.TiedLimit, plan.FirstOfEach, plan.Windowed, plan.Filter)
_Computed: TypeAlias = dict[Expression, PlanColumn]


def guard_subqueries(node: plan.QueryNode) -> plan.QueryNode:
    if isinstance(node, plan.Project):
        return _for_sort(node)
    return _for_aggregation(node) if isinstance(node, plan.Aggregation) else node


def _for_aggregation(node: plan.Aggregation) -> plan.Aggregation:
    if node.more_keys or any(map(is_volatile, expressions(node))):
        return node
    computed: _Computed = {}
    below = partial(_below, computed)

    def with_parts_below(call: AggregateCall) -> AggregateCall:
        changed = with_children(
            call, [below(part, None if part is call.filter else call.filter) for part in children(call)]
        )
        assert isinstance(changed, AggregateCall)
        return changed

    keys, calls = tuple(map(below, node.keys)), tuple(map(with_parts_below, node.aggregates))
    return replace(node, input=_computing(node.input, computed), keys=keys, aggregates=calls) if computed else node


def _for_sort(top: plan.Project) -> plan.QueryNode:
    """The nodes between the projection and its sort use the computed keys, too. They must need no other such value."""
    above: list[plan.QueryNode] = [top]
    while isinstance(sort := inputs(above[-1])[0], _PASSING):
        above.append(sort)
    if not isinstance(sort, plan.Sort) or any(
        is_volatile(each) for node in (*above, sort) for each in expressions(node)
    ):
        return top
    computed: _Computed = {}
    keys = tuple(replace(key, value=_below(computed, key.value)) for key in sort.keys)
    known: dict[Expression, Expression] = {value: ColumnValue(column) for value, column in computed.items()}
    rows: plan.QueryNode = replace(sort, input=_computing(sort.input, computed), keys=keys)
    dropped = set(sort.columns).difference(rows.columns)
    for node in reversed(above):
        rows = change_expressions(with_first_input(node, rows), lambda value: substitute(value, known.get))
        if not dropped.isdisjoint(columns_of(expressions(rows)).union(*map(outer_columns, inputs(rows)[1:]))):
            return top
    return rows if computed else top


def _below(computed: _Computed, value: Expression, guard: Expression | None = None) -> Expression:
    if not any(column.deferred for column in columns_in(value)):
        return value
    column = new_column(describe(value), value.type, nullable=guard is not None or is_nullable(value))
    return ColumnValue(computed.setdefault(value if guard is None else only_if(guard, value), column))


def _computing(rows: plan.QueryNode, computed: _Computed) -> plan.Project:
    plain = tuple(column for column in rows.columns if not column.deferred)
    return plan.Project(rows, (*map(ColumnValue, plain), *computed), (*plain, *computed.values()))
