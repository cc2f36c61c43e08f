"""Runs a LATERAL only once for outer rows with the same values, like a sub-query whose value is its rows.

This one runs once for each currency:

    sale LEFT JOIN LATERAL (SELECT rate FROM rates WHERE currency = sale.currency ORDER BY day DESC LIMIT 1) r ON true
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cache
from math import prod
from typing import Any, Final

from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import portions_of
from mynode.sql import plan
from mynode.sql.execution.batched_subqueries import Build, answers_for
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.sql.execution.digests import Asking
from mynode.sql.execution.joins import Joining
from mynode.sql.execution.subqueries import bindings_of, with_subquery
from mynode.sql.optimizer.estimate import different_values, estimated_rows
from mynode.sql.plan.expressions import ColumnValue, Constant
from mynode.sql.plan.parts import calls_volatile, outer_columns
from mynode.values.types import Row

_MOST_ROWS: Final = 100
"""The highest LIMIT whose rows are kept."""


def remembering(node: plan.LookupJoin, right: Batches, build: Build | None) -> Joining | None:
    """None unless the outer values probably repeat, and each run is known to return few rows.

    Args:
        build: None if the LATERAL must run for one outer row at a time.
    """
    used, most = outer_columns(node.right), _most_rows(node.right)
    if not most or not used.issubset(node.left.columns) or any(column.deferred for column in used):
        return None
    different = prod(different_values(ColumnValue(column), node.left) for column in used)
    if 2 * different > estimated_rows(node.left) or node.kind in plan.ONE_SIDED or calls_volatile(node.right):
        return None
    asked = with_subquery(
        right,
        Asking(most, lambda rows: rows or None, lambda rows, _: rows),
        bindings_of(node.right, node.left.columns, repeatable=True),
        cache(lambda: build and answers_for(node.right, node.left.columns, build, is_whole=True)),
        deferred=False,
        is_lazy=False,
    )
    nulls = [(None,) * len(node.right.columns)] if node.kind is plan.JoinKind.LEFT else []
    step = ROWS_PER_BATCH // most  # So it runs at most one batch ahead of a LIMIT or a cursor.

    def run(left: Iterable[list[Row]], context: ExecutionContext) -> Iterator[list[Row]]:
        for batch in asked((part for whole in left for part in portions_of(whole, step)), context):
            answered: list[Any] = batch
            yield [row[:-1] + other for row in answered for other in row[-1] or nulls]

    return run


def _most_rows(node: plan.QueryNode) -> int | None:
    match node:
        case plan.Project() | plan.Filter() | plan.Sort() | plan.Apply():
            return _most_rows(node.input)
        case plan.Aggregation(keys=(), more_keys=()):
            return 1
        case plan.Limit(limit=Constant(int() as count)) if 0 < count <= _MOST_ROWS:
            return count
    return None
