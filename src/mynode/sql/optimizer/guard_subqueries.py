"""Lets a sub-query in an aggregate run only for the rows that need it.

    SELECT count(*) FILTER (WHERE state = 'late' AND EXISTS (SELECT FROM claim WHERE claim.order_id = o.id)) FROM o

A sub-query can wait until its value is used only if no row keeps that value, and an aggregation may keep its input
rows. So a projection below it computes the values that contain such sub-queries. EXPLAIN does not show it.
"""

from __future__ import annotations

from msgspec.structs import replace

from mynode.sql import plan
from mynode.sql.optimizer.rewriting import new_column
from mynode.sql.plan.expression_text import describe
from mynode.sql.plan.expressions import (
    AggregateCall,
    ColumnValue,
    Expression,
    PlanColumn,
    children,
    columns_in,
    is_nullable,
    is_volatile,
    only_if,
    with_children,
)
from mynode.sql.plan.parts import expressions


def guard_subqueries(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Aggregation) or node.more_keys or any(map(is_volatile, expressions(node))):
        return node
    computed: dict[Expression, PlanColumn] = {}

    def below(value: Expression, guard: Expression | None = None) -> Expression:
        if not any(column.deferred for column in columns_in(value)):
            return value
        column = new_column(describe(value), value.type, nullable=guard is not None or is_nullable(value))
        return ColumnValue(computed.setdefault(value if guard is None else only_if(guard, value), column))

    def with_parts_below(call: AggregateCall) -> AggregateCall:
        changed = with_children(
            call, [below(part, None if part is call.filter else call.filter) for part in children(call)]
        )
        assert isinstance(changed, AggregateCall)
        return changed

    keys, calls = tuple(map(below, node.keys)), tuple(map(with_parts_below, node.aggregates))
    if not computed:
        return node
    plain = tuple(column for column in node.input.columns if not column.deferred)
    project = plan.Project(node.input, (*map(ColumnValue, plain), *computed), (*plain, *computed.values()))
    return replace(node, input=project, keys=keys, aggregates=calls)
