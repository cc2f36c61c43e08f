"""Moves a sort below projections, left joins, sub-queries and barriers, where an index can replace it.

    SELECT * FROM t LEFT JOIN u ON u.t_id = t.id ORDER BY t.id DESC

    before  Sort                                    after  Hash Left Join
              Sort Key: id DESC                              Hash Cond: (t.id = u.t_id)
              ->  Hash Left Join                             ->  Index Scan Backward using t_pkey on t
                    Hash Cond: (t.id = u.t_id)               ->  Seq Scan on u
                    ->  Seq Scan on t
                    ->  Seq Scan on u

All these nodes keep the order of their input. A LIMIT can follow the sort (see `push_down_limits`), so that the join
sees only the rows that are wanted.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from mynode.sql import plan
from mynode.sql.optimizer.rewriting import merged_projections, replaced, would_swell
from mynode.sql.plan.expressions import ColumnValue, Constant, Expression, columns_of, is_volatile
from mynode.sql.plan.parts import below_filter, is_plain_left_join


def push_down_sorts(node: plan.QueryNode) -> plan.QueryNode:
    if isinstance(node, plan.Sort) and node.first is None and not any(is_volatile(key.value) for key in node.keys):
        return _sorted(node.input, node.keys)
    return node


def _sorted(node: plan.QueryNode, keys: Sequence[plan.SortKey]) -> plan.QueryNode:
    """The node with a stable sort by the keys, as far down as possible."""
    used = columns_of(key.value for key in keys)
    match node:
        case plan.Project() if not any(map(is_volatile, node.values)):
            below = keys_below(keys, node)
            if all(isinstance(key.value, ColumnValue) or _is_indexed(key.value, node.input) for key in below):
                return replace(node, input=_sorted(node.input, below)) if below else node
        case plan.Barrier() if all(isinstance(key.value, ColumnValue) for key in keys):
            return replace(node, input=_sorted(node.input, keys))
        case plan.Apply() if node.column not in used:
            return replace(node, input=_sorted(node.input, keys))
        case plan.Join() | plan.LookupJoin() if is_plain_left_join(node) and used <= frozenset(node.left.columns):
            return replace(node, left=_sorted(node.left, keys))
        case plan.Distinct(input=plan.Project() as outer) if merged := merged_projections(outer):
            # The rules for a page of distinct rows look for one projection above the joins.
            return _sorted(plan.Distinct(merged), keys)
    return plan.Sort(node, tuple(keys))


def keys_below(keys: Sequence[plan.SortKey], node: plan.Project) -> tuple[plan.SortKey, ...]:
    """The keys for the input of the projection. Constants, such as the rank of a branch of UNION ALL, are left out."""
    below = (replace(key, value=replaced(key.value, node.columns, node.values)) for key in keys)
    return tuple(key for key in below if not isinstance(key.value, Constant))


def keys_of_branch(
    keys: Sequence[plan.SortKey], union: plan.SetOperation, branch: plan.QueryNode
) -> tuple[plan.SortKey, ...]:
    """The keys for one side of the UNION ALL."""
    in_branch = list(map(ColumnValue, branch.columns))
    return tuple(replace(key, value=replaced(key.value, union.columns, in_branch)) for key in keys)


def _is_indexed(value: Expression, node: plan.QueryNode) -> bool:
    """Whether an index has this expression. Any other would only be computed twice."""
    if isinstance(node := below_filter(node), plan.Project) and not would_swell(value, node):
        return _is_indexed(replaced(value, node.columns, node.values), node.input)
    return isinstance(node, plan.Scan) and any(value in path.keys for path in node.computed)
