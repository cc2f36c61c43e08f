"""Tells the recursive term of a WITH RECURSIVE how many rows it gets in a round: about as many as the first term has.

    WITH RECURSIVE t AS (SELECT id FROM post WHERE parent IS NULL UNION ALL SELECT p.id FROM t JOIN post p ON ...)

A walk from a few rows looks up their partners. One from thousands of rows is faster with hash joins, and so are the
joins with its result. Without statistics, the few rows are assumed, because look-ups conflict with fewer writers.
"""

from __future__ import annotations

from dataclasses import replace

from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows, has_statistics
from mynode.sql.optimizer.rewriting import rewrite_query
from mynode.sql.plan.parts import nodes, outer_columns


def first_round(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Recursion):
        return node
    if not all(has_statistics(each) for each in nodes(node.left) if isinstance(each, plan.Scan)):
        return node
    count, last = round(estimated_rows(node.left)), node.last

    def counted(each: plan.QueryNode) -> plan.QueryNode:
        if isinstance(each, plan.FunctionRows) and last in outer_columns(each) and count > estimated_rows(each):
            return replace(each, count=count)
        return each

    return replace(node, right=rewrite_query(node.right, counted))
