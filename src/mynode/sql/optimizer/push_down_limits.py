"""Copies a LIMIT to the inputs of a node that returns at least one row for each input row.

    SELECT * FROM t LEFT JOIN u ON u.id = t.a LIMIT 2

    before  Limit: 2                                after  Limit: 2
              ->  Hash Left Join                             ->  Nested Loop Left Join
                    Hash Cond: (t.a = u.id)                        ->  Limit: 2
                    ->  Seq Scan on t                                    ->  Seq Scan on t
                    ->  Seq Scan on u                              ->  Index Scan using u_pkey on u
                                                                         Index Cond: (id = t.a)

Two rows of `t` are enough for two rows of the left join, so they can look up their partners. With `LIMIT 2 OFFSET 1`
the lower limit is 3. The rule applies to projections, sub-queries, the left side of a left join, both sides of a join
without a condition, and the branches of UNION ALL. For `(... UNION ALL ...) ORDER BY a LIMIT 2`, each branch is sorted,
too.
"""

from __future__ import annotations

from dataclasses import replace

from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.plan.expressions import ColumnValue, Constant, Expression, substitute
from mynode.values.types import BIGINT


def push_down_limits(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Limit) or node.limit is None:
        return node
    below = node.input
    match below:
        case plan.Project() | plan.Apply():
            return replace(below, input=push_down_limits(replace(node, input=below.input)))
        case plan.Join() | plan.SetOperation() | plan.Sort():
            rows = _first_rows(node.limit, node.offset)
            return node if rows is None else replace(node, input=_with_limits(below, rows))
    return node


def _first_rows(limit: Expression, offset: Expression | None) -> Expression | None:
    """The limit of an input: limit + offset. None if an offset is added and they are not both constants."""
    if offset is None:
        return limit
    match limit, offset:
        case Constant(value=int() as most), Constant(value=int() as skipped) if most >= 0 and skipped >= 0:
            return Constant(most + skipped, BIGINT)
    return None


def _with_limits(node: plan.Join | plan.SetOperation | plan.Sort, rows: Expression) -> plan.QueryNode:
    match node:
        case plan.Join(kind=plan.JoinKind.LEFT):
            return replace(node, left=_limited(node.left, rows))
        case plan.Join(kind=plan.JoinKind.INNER, condition=None):
            return replace(node, left=_limited(node.left, rows), right=_limited(node.right, rows))
        case plan.SetOperation(operator=plan.SetOperator.UNION):
            return replace(node, left=_limited(node.left, rows), right=_limited(node.right, rows))
        case plan.Sort(input=plan.SetOperation(operator=plan.SetOperator.UNION) as union, first=None):
            left, right = (_limited(_sorted_like(node, union, side), rows) for side in (union.left, union.right))
            return replace(node, input=replace(union, left=left, right=right))
    return node


def _sorted_like(sort: plan.Sort, union: plan.SetOperation, side: plan.QueryNode) -> plan.Sort:
    """A branch of a UNION ALL, sorted by the keys of the whole union."""
    branch_columns = dict(zip(union.columns, side.columns, strict=True))

    def in_branch(expression: Expression) -> Expression | None:
        return ColumnValue(branch_columns[expression.column]) if isinstance(expression, ColumnValue) else None

    return plan.Sort(side, tuple(replace(key, value=substitute(key.value, in_branch)) for key in sort.keys))


def _limited(node: plan.QueryNode, rows: Expression) -> plan.QueryNode:
    most = rows.value if isinstance(rows, Constant) and isinstance(rows.value, int) else 1
    return node if estimated_rows(node) <= most else push_down_limits(plan.Limit(node, rows, None))
