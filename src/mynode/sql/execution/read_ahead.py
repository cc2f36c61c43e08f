"""Tells a scan how many rows a LIMIT or an EXISTS above it needs, so that its first batch has no more.

    SELECT * FROM shop, LATERAL (SELECT * FROM sale WHERE shop_id = shop.id ORDER BY id DESC LIMIT 1) AS last

fetches one sale for each shop. The number is only a hint: if a filter rejects the rows, further batches follow.
"""

from __future__ import annotations

from collections.abc import Iterator
from types import NoneType

from mynode.base.limits import ROWS_PER_BATCH
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.scan import FIRST_LOOKUPS, FirstRows
from mynode.sql.execution.sort import rows_wanted
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.optional_conditions import is_of_parameters
from mynode.sql.plan.expressions import Constant, Expression
from mynode.values.types import BIGINT


def first_rows_below(node: plan.QueryNode) -> Iterator[tuple[int, FirstRows]]:
    """The `id()` of the scan that this node may stop early, if there is one, and the size of its first batch."""
    counts: tuple[Expression | None, Expression | None] = Constant(1, BIGINT), None
    match node:
        case plan.Limit(below, limit, offset):
            counts = limit, offset
        case plan.Apply(subquery=below, question=plan.AnyRow()):
            pass
        case plan.LookupJoin(kind, right=below) if kind in plan.ONE_SIDED:
            pass
        case _:
            return
    most, is_filtered = ROWS_PER_BATCH, False
    while isinstance(below, (plan.Project, plan.Filter, plan.Apply, plan.Barrier, plan.LookupJoin)):
        if isinstance(below, plan.LookupJoin):
            if below.kind not in plan.ONE_SIDED and estimated_rows(below.right) > 1:
                most = FIRST_LOOKUPS  # One of its left rows may be enough.
            below = below.left
        else:
            below, is_filtered = below.input, is_filtered or isinstance(below, plan.Filter)
    if not isinstance(below, plan.Scan) or (is_filtered and (below.path is None or below.path.is_primary)):
        return  # A further batch costs more than a few rows in the order of their table.
    if all(isinstance(each, (Constant, NoneType)) for each in counts):
        size = min(rows_wanted(tuple(each.value if isinstance(each, Constant) else None for each in counts)) or 0, most)
        yield id(below), lambda _: size
    elif all(isinstance(each, (Constant, NoneType)) or is_of_parameters(each) for each in counts):
        numbers = Compiler().row_counts(*counts)
        yield id(below), lambda context: min(rows_wanted(numbers(context)) or 0, most)
