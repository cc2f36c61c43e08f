"""Removes the sub-queries of a view whose values nothing uses, so that the other rules see only the view's tables.

    SELECT id FROM (SELECT id, (SELECT count(*) FROM u WHERE u.t_id = t.id) AS n FROM t) AS v   becomes
    SELECT id FROM (SELECT id, NULL AS n FROM t) AS v

`prune_columns` would remove them too, but only after joins, sorts and limits have been planned around them.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.rewriting import rewrite_query
from mynode.sql.plan.expressions import Constant, Expression, PlanColumn, columns_in, columns_of, is_volatile
from mynode.sql.plan.parts import calls_volatile, expressions, inputs, nodes, outer_columns

_USE_WHOLE_ROWS: Final = (plan.Distinct, plan.SetOperation, plan.Recursion, plan.Shared, plan.With)


def drop_subqueries(top: plan.QueryNode) -> plan.QueryNode:
    used = _used_columns(top)
    if all(each.column in used for each in nodes(top) if isinstance(each, plan.Apply)):
        return top

    def or_null(value: Expression) -> Expression:
        return value if columns_in(value) <= used else Constant(None, value.type)

    def changed(node: plan.QueryNode) -> plan.QueryNode:
        if isinstance(node, plan.Project):
            return replace(node, values=tuple(map(or_null, node.values)))
        return node.input if isinstance(node, plan.Apply) and node.column not in used else node

    return rewrite_query(top, changed)


def _used_columns(top: plan.QueryNode) -> set[PlanColumn]:
    """The columns on which the result or a volatile call depends."""
    used, waiting = set(top.columns), [top]
    for node in waiting:  # the list grows during the loop, so each node comes after its users
        if isinstance(node, plan.Apply):
            has_effects = calls_volatile(node.subquery) or any(map(is_volatile, expressions(node)))
            if node.column not in used and not has_effects:
                waiting.append(node.input)
                continue
            used.update((node.column, *node.subquery.columns))
        if isinstance(node, plan.Project):
            pairs = zip(node.columns, node.values, strict=True)
            used |= columns_of(value for column, value in pairs if column in used or is_volatile(value))
        else:
            used |= columns_of(expressions(node)).union(*map(outer_columns, inputs(node)[1:]))
        if isinstance(node, _USE_WHOLE_ROWS):
            used.update(column for below in inputs(node) for column in below.columns)
        waiting += inputs(node)
    return used
