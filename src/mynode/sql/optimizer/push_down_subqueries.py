"""Moves a sub-query and its condition to the one side of a join that they need, if it then runs less often.

    SELECT * FROM t JOIN u ON u.id = (SELECT max(id) FROM u WHERE t_id = t.id)

    before  Nested Loop                             after  Nested Loop
              Filter: (id = (SubPlan 1))                     ->  Seq Scan on t
              ->  Seq Scan on t                                    SubPlan 1
              ->  Seq Scan on u                              ->  Index Scan using u_pkey on u
              SubPlan 1                                            Index Cond: (id = (SubPlan 1))

That holds below a join without a condition, a left join, and a LATERAL. Any other join can remove most rows, so the
sub-query stays above it.
"""

from __future__ import annotations

from dataclasses import replace

from mynode.sql import plan
from mynode.sql.optimizer.normalize.push_down_filters import push_down_filters
from mynode.sql.plan.expressions import Expression, columns_in, columns_of, is_volatile
from mynode.sql.plan.parts import expressions, is_volatile_plan, outer_columns


def push_down_subqueries(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Filter(plan.Apply(plan.Join() | plan.LookupJoin()) as apply, condition):
            if not is_volatile(condition) and not is_volatile_plan(apply.subquery):
                return _lowered(apply, condition, is_filtered_above=False) or node
    return node


def _lowered(apply: plan.Apply, condition: Expression, *, is_filtered_above: bool) -> plan.QueryNode | None:
    """The filter and the sub-query inside the join that is their input; None if they are better off above it.

    Args:
        is_filtered_above: they have passed an inner join, so only saving a cross product is worth it.
    """
    join = apply.input
    if not isinstance(join, (plan.Join, plan.LookupJoin)) or join.kind not in (plan.JoinKind.INNER, plan.JoinKind.LEFT):
        return None
    needed = (outer_columns(apply.subquery) | columns_of(expressions(apply))).intersection(join.columns)
    tested = needed | columns_in(condition) - {apply.column}
    on_left, on_right = replace(apply, input=join.left), replace(apply, input=join.right)
    if isinstance(join, plan.LookupJoin) or join.kind is plan.JoinKind.LEFT:
        if not tested.issubset(join.left.columns):
            return None
        left = _lowered(on_left, condition, is_filtered_above=is_filtered_above)
        if left is None and not is_filtered_above:
            left = plan.Filter(on_left, condition)
        return left and replace(join, left=left)
    if tested.issubset(join.left.columns) and (left := _lowered(on_left, condition, is_filtered_above=True)):
        return replace(join, left=left)
    if tested.issubset(join.right.columns) and (right := _lowered(on_right, condition, is_filtered_above=True)):
        return replace(join, right=right)
    if join.condition is None and needed.issubset(join.left.columns):
        return push_down_filters(replace(join, left=on_left, condition=condition))
    if join.condition is None and needed.issubset(join.right.columns):
        return push_down_filters(replace(join, right=on_right, condition=condition))
    return None
