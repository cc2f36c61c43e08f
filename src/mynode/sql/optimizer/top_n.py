"""Tells a sort below a LIMIT how many rows are wanted, so that it keeps only that many in memory.

    SELECT * FROM t ORDER BY a LIMIT 2

    before  Limit: 2                      after  Limit: 2
              ->  Sort                             ->  Top-N Sort
                    Sort Key: a                          Sort Key: a
                    ->  Seq Scan on t                    ->  Seq Scan on t

With an OFFSET, the sort also keeps the rows that will be skipped.
"""

from __future__ import annotations

from dataclasses import replace

from mynode.sql import plan


def top_n(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Limit(input=plan.Sort() as sort, limit=limit, offset=offset) if limit is not None:
            return replace(node, input=replace(sort, first=(limit, offset)))
    return node
