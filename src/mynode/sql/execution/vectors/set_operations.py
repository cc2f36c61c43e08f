"""INTERSECT ALL and EXCEPT ALL for vectors: groups the rows of both sides, and counts them on each side.

    left  a b a a    right  a c    counts  a: 3, 1   b: 1, 0   c: 0, 1    INTERSECT ALL  a    EXCEPT ALL  a a b

Equal rows come together, at the place of the first one, and all have its form.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np

from mynode.base.pausing import pause_if_due
from mynode.sql import plan
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.execution.vectors.aggregation import Aggregation, Call
from mynode.sql.execution.vectors.columns import BATCH_ROWS, Array, Batch, Numbers, Vectors
from mynode.sql.execution.vectors.keys import hashes
from mynode.sql.execution.vectors.kinds import Kind
from mynode.sql.functions.registry import resolve_aggregate
from mynode.sql.plan.expressions import ColumnValue, Not, PlanColumn
from mynode.values.types import BOOLEAN

_IS_LEFT: Final = PlanColumn(-3_000_000, "", BOOLEAN, nullable=False)
_LEFT: Final = _IS_LEFT.id - 1
_RIGHT: Final = _IS_LEFT.id - 2
"""The ids of the counts."""
_FEW_ROWS: Final = 50_000
_PLACES: Final = 2**20


def counted(node: plan.SetOperation, left: Vectors, right: Vectors, *, is_distinct: bool) -> Vectors:
    """The operator for sides that have the node's columns. With `is_distinct`, equal left rows count only once."""
    types = [column.type for column in node.columns]

    def hashed(batch: Batch) -> Array:
        return hashes([batch[column.id] for column in node.columns], types, 0) % _PLACES

    def both(context: ExecutionContext) -> Iterator[Batch]:
        """While the left side has few rows, their hashes tell which right rows can matter."""
        seen, count = np.zeros(_PLACES, bool), 0
        for batch in left(context):
            if (count := count + len(batch)) <= _FEW_ROWS:
                seen[hashed(batch)] = True
            yield _marked(batch, is_left=True)
        for batch in right(context):
            if rows := batch.where(seen.take(hashed(batch))) if count <= _FEW_ROWS else batch:
                yield _marked(rows, is_left=False)

    count, is_left = resolve_aggregate("count", (), 0), ColumnValue(_IS_LEFT)
    keys = {column.id: ColumnValue(column) for column in node.columns}
    groups = Aggregation(both, keys, [Call(count, None, is_left, _LEFT), Call(count, None, Not(is_left), _RIGHT)])

    def run(context: ExecutionContext) -> Iterator[Batch]:
        for batch in groups(context):
            own, other = _counts(batch, _LEFT), _counts(batch, _RIGHT)
            own = np.minimum(own, 1) if is_distinct else own
            common = np.minimum(own, other)
            ends = np.cumsum(common if node.operator is plan.SetOperator.INTERSECT else own - common)
            for start in range(0, int(ends[-1]), BATCH_ROWS):
                pause_if_due()
                rows = np.searchsorted(ends, np.arange(start, min(start + BATCH_ROWS, ends[-1])), "right")
                yield batch.take(rows).beside({}, keys)

    return run


def _marked(batch: Batch, *, is_left: bool) -> Batch:
    return batch.beside({_IS_LEFT.id: Numbers(Kind.BOOLEAN, np.full(len(batch), is_left), None, 1)}, batch.ids)


def _counts(batch: Batch, id_: int) -> Array:
    counts = batch[id_]
    assert isinstance(counts, Numbers)
    return counts.wide
