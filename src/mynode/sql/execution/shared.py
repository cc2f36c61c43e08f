"""Runs a WITH query once for all its uses. Each use reads the rows computed so far, then asks for more."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, field

from mynode.base.errors import MyNodeError
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.values.compare import exact
from mynode.values.types import Row


@dataclass(slots=True)
class _Run:
    """The shared run for one outer row.

    Attributes:
        outer: the values of the outer row that the query uses.
        rows: the rows returned so far.
    """

    outer: list[Hashable]
    batches: Iterator[list[Row]]
    rows: list[Row] = field(default_factory=list)
    held_bytes: int = 0
    error: MyNodeError | None = None

    def fetch(self, context: ExecutionContext) -> bool:
        """Add the next batch, if there is one. An error is raised for every use, because CASE may ignore the first."""
        if self.error is not None:
            raise self.error.with_traceback(None)
        try:
            batch = next(self.batches, None)
            self.held_bytes += context.memory.keep(batch or ())
        except MyNodeError as error:
            self.error = error
            raise
        self.rows += batch or ()
        return batch is not None


def shared(source: Batches, key: int | None, outer: Sequence[int]) -> Batches:
    """The rows of the source, which runs once for all operators with this key, or once for each outer row.

    Args:
        outer: the ids of the outer columns that the source uses.
    """
    token = object() if key is None else (shared, key)

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        values = [exact(context.outer[column]) for column in outer]
        known: _Run | None = context.kept.get(token)
        if known is None or known.outer != values:
            if known is not None:
                context.memory.release(known.held_bytes)
            known = context.kept[token] = _Run(values, source(context))
            if not outer:
                context.held.append(known.rows)
        rows_read = 0
        while True:
            pause_if_due()
            if rows_read == len(known.rows) and not known.fetch(context):
                return
            portion = known.rows[rows_read : rows_read + ROWS_PER_BATCH]
            rows_read += len(portion)
            yield portion

    return run
