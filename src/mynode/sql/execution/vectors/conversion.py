"""Turns batches of vectors into rows, and rows into vectors."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence, Set
from itertools import repeat
from typing import Final

import numpy as np

from mynode.base.limits import MIB, ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due
from mynode.sql.execution.vectors.columns import PYTHON_ROWS, Batch, portions, vector_of
from mynode.sql.plan.expressions import PlanColumn
from mynode.values.sizes import estimated_bytes
from mynode.values.types import Row

_CONVERTED_BYTES: Final = 2 * MIB


def to_rows(batches: Iterable[Batch], columns: Sequence[PlanColumn]) -> Iterator[list[Row]]:
    """Rows with these columns. Those that the batches lack are NULL."""
    for batch in batches:
        vectors = batch.vectors()
        for ordinals in portions(np.arange(len(batch))):
            lists = [
                vectors[column.id].take(ordinals).to_list() if column.id in vectors else repeat(None, len(ordinals))
                for column in columns
            ]
            rows: list[Row] = list(zip(*lists, strict=True)) if lists else [()] * len(ordinals)
            for start in range(0, len(rows), ROWS_PER_BATCH):
                pause_if_due()
                yield rows[start : start + ROWS_PER_BATCH]


def from_rows(batches: Iterable[list[Row]], columns: Sequence[PlanColumn], wanted: Set[PlanColumn]) -> Iterator[Batch]:
    """The wanted columns of rows that have these columns."""

    def batch_of(rows: list[Row]) -> Batch:
        lists = [(column, [row[at] for row in rows]) for at, column in enumerate(columns) if column in wanted]
        vectors = {each.id: vector_of(v, each.type) for each, v in lists}
        return Batch(len(rows), vectors)

    waiting: list[Row] = []
    size_bytes = 0
    for rows in batches:
        waiting += rows
        size_bytes += estimated_bytes(rows)
        if len(waiting) >= 2 * PYTHON_ROWS or size_bytes > _CONVERTED_BYTES:
            yield batch_of(waiting)
            waiting, size_bytes = [], 0
    if waiting:
        yield batch_of(waiting)
