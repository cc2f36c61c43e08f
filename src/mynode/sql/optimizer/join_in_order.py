"""Starts a join with the table that has the wanted order, if only the first rows are wanted.

    SELECT * FROM post JOIN author ON author.id = post.author_id ORDER BY post.id DESC LIMIT 10

    before  Limit: 10                               after  Limit: 10
              ->  Top-N Sort                                 ->  Nested Loop
                    Sort Key: id DESC                              ->  Index Scan Backward using post_pkey on post
                    ->  Hash Join                                  ->  Index Scan using author_pkey on author
                          ...                                            Index Cond: (id = post.author_id)

Look-ups keep the order of their left side, so the join stops after its rows. That is slow if few rows have a partner.
So the rule needs statistics, and applies only if it costs less. DISTINCT keeps that order, too, also without a join.
"""

from __future__ import annotations

from dataclasses import replace

from mynode.sql import plan
from mynode.sql.optimizer.bets import bet, rows_worth
from mynode.sql.optimizer.choose_joins import lookup_join
from mynode.sql.optimizer.costs import UNEVEN, cost_of, wanted_rows
from mynode.sql.optimizer.estimate import estimated_rows, has_statistics
from mynode.sql.optimizer.order_joins import collect_inner_joins
from mynode.sql.optimizer.selectivity import known
from mynode.sql.optimizer.sort_by_index import sort_by_index
from mynode.sql.optimizer.trial import final_cost
from mynode.sql.plan.expressions import (
    ColumnValue,
    Constant,
    Expression,
    columns_in,
    columns_of,
    conjunction,
    is_volatile,
    substitute,
)
from mynode.values.types import BIGINT


def join_in_order(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Limit(input=plan.Sort(input=plan.Join() as joins) as sort, limit=limit) if limit is not None:
            ordered = _in_order(joins, sort, wanted_rows(limit, node.offset))
            return node if ordered is None else replace(node, input=ordered)
        case plan.Limit(input=plan.Sort(input=plan.Distinct(input=plan.Project() as chosen) as rows) as sort):
            values: dict[Expression, Expression] = dict(
                zip(map(ColumnValue, chosen.columns), chosen.values, strict=True)
            )
            if node.limit is None or any(map(is_volatile, chosen.values)):
                return node
            keys = tuple(replace(key, value=substitute(key.value, values.get)) for key in sort.keys)
            if (first := known(keys[0].value, (chosen.input,))) is not None and first.statistics.is_skewed:
                return node  # One of the first values may have most of the rows.
            wanted = wanted_rows(node.limit, node.offset) * estimated_rows(chosen) / max(1, estimated_rows(rows))
            ordered = _in_order(chosen.input, plan.Sort(chosen.input, keys), wanted)
            return node if ordered is None else replace(node, input=plan.Distinct(replace(chosen, input=ordered)))
    return node


def _in_order(joins: plan.QueryNode, sort: plan.Sort, wanted: float) -> plan.QueryNode | None:
    inner: plan.QueryNode = joins
    one_sided: list[plan.Join] = []
    while isinstance(inner, plan.Join) and inner.kind in plan.ONE_SIDED:
        one_sided.append(inner)
        inner = inner.left
    inputs, conditions = collect_inner_joins(inner)
    used = columns_of(key.value for key in sort.keys)
    first = next((each for each in inputs if used <= set(each.columns)), None)
    scan = first.input if isinstance(first, plan.Filter) else first
    if first is None or not isinstance(scan, plan.Scan) or not has_statistics(scan):
        return None
    part = UNEVEN * wanted / max(1, estimated_rows(joins))
    if part >= 1:
        return None
    needed = Constant(round(part / UNEVEN * estimated_rows(first)), BIGINT)
    start = sort_by_index(plan.Sort(first, sort.keys, (needed, None)))
    if isinstance(start, plan.Sort):
        return None
    joined = _looked_up(start, [each for each in inputs if each is not first], conditions)
    for join in reversed(one_sided):
        joined = joined and _joined(replace(join, left=joined))
    if joined is None or cost_of(joined) * part >= (sorted_cost := final_cost(sort)):
        return None
    return bet(joined, rows_worth(joined, sorted_cost))


def _looked_up(
    joined: plan.QueryNode, inputs: list[plan.QueryNode], conditions: list[Expression]
) -> plan.QueryNode | None:
    """Adds the inputs by look-ups, first those that leave the fewest rows. None if an input has no index for that."""
    while inputs:
        choices: list[tuple[float, int, plan.LookupJoin]] = []
        for number, right in enumerate(inputs):
            columns = {*joined.columns, *right.columns}
            condition = conjunction(tuple(each for each in conditions if columns_in(each) <= columns))
            if (lookup := _joined(plan.Join(plan.JoinKind.INNER, joined, right, condition))) is not None:
                choices.append((estimated_rows(lookup), number, lookup))
        if not choices:
            return None
        _, number, joined = min(choices)
        del inputs[number]
        conditions = [each for each in conditions if not columns_in(each) <= set(joined.columns)]
    return joined


def _joined(join: plan.Join) -> plan.LookupJoin | None:
    if join.condition is None:
        return None
    return lookup_join(replace(join, rows=estimated_rows(join)), join.condition)
