"""Computes the select list of a view after a join that rejects most of the view's rows.

    SELECT * FROM (SELECT shop_id, to_char(day, 'Dy') FROM sale) AS v JOIN shop ON id = shop_id WHERE city = 'Graz'

calls `to_char` only for the sales in that city. Only the larger side's list moves, because a hash table of the smaller
side would have to hold the operands, which can be long. For sub-queries, see `inner_first` and `reduce_groups`.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows, has_statistics
from mynode.sql.optimizer.inner_first import MOVING, projected_later
from mynode.sql.plan.expressions import children, is_volatile
from mynode.sql.plan.parts import expressions, table_scans

_LEAST_ROWS: Final = 1_000
_KEPT: Final = 0.5
"""The join may keep at most this share of the rows."""


def compute_late(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Join) or node.kind not in MOVING or any(map(is_volatile, expressions(node))):
        return node
    join = node
    if node.kind is plan.JoinKind.INNER and estimated_rows(node.left) < estimated_rows(node.right):
        join = replace(node, left=node.right, right=node.left)
    rows = estimated_rows(join.left)
    if rows < _LEAST_ROWS or estimated_rows(node) > _KEPT * rows or not all(map(has_statistics, table_scans(node))):
        return node
    return _before_values(join) or node


def _before_values(join: plan.Join) -> plan.QueryNode | None:
    """A guarded sub-query stays right below its projection, which decides whether it runs."""
    if not isinstance(left := join.left, plan.Project) or any(column.deferred for column in left.input.columns):
        return None
    computes = any(map(children, left.values))
    return projected_later(join, left, lambda below: _before_values(below) or (below if computes else None))
