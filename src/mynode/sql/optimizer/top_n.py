"""Tells a sort below a LIMIT how many rows are wanted, so that it keeps only that many in memory.

    SELECT * FROM t ORDER BY a LIMIT 2

    before  Limit: 2                      after  Limit: 2
              ->  Sort                             ->  Top-N Sort
                    Sort Key: a                          Sort Key: a
                    ->  Seq Scan on t                    ->  Seq Scan on t

With an OFFSET, the sort also keeps the rows that will be skipped. Below a limit with ties, it keeps those of its
first key.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.selectivity import known

_COMMON: Final = 0.1
"""If this share of the rows can tie, sorting all rows is faster."""


def top_n(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Limit(input=plan.Sort() as sort, limit=limit, offset=offset) if limit is not None:
            return replace(node, input=replace(sort, first=(limit, offset)))
    return _with_ties(node) if isinstance(node, plan.TiedLimit) else node


def _with_ties(node: plan.TiedLimit) -> plan.TiedLimit:
    if not isinstance(sort := node.input, plan.Sort) or node.limit is None or node.is_dense:
        return node
    column = known(key := sort.keys[0].value, (sort,))
    if key not in node.keys or (column is not None and column.statistics.greatest_share >= _COMMON):
        return node
    return replace(node, input=replace(sort, first=(node.limit, node.offset), has_ties=True))
