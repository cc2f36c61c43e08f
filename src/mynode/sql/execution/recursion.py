"""Runs WITH RECURSIVE: the query runs again for the rows that it found last, until it finds no more."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from mynode.base.pausing import empty, pause_if_due
from mynode.sql.execution.compiler import RowsFunction
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.sql.execution.grouping import first_rows
from mynode.sql.execution.spool import Spool
from mynode.values.types import Row


@dataclass(eq=False, slots=True)
class FoundRows:
    """The rows that a query has found, as one value.

    It compares by identity, because it is part of the cache key of sub-query results. Its rows are removed after the
    next round, so the cache does not keep them alive.
    """

    rows: Sequence[Row]

    def __iter__(self) -> Iterator[Row]:
        return iter(self.rows)


def recursive(first: Batches, following: Batches, last: int, key_of: RowsFunction | None) -> Batches:
    """The rows of `first`, then the rows of `following`, which is repeated until it returns none.

    Only the last round's rows are kept, in a spool (with a key, also all distinct rows). So an endless recursion does
    not need endless memory. It ends when the caller stops reading, or at the statement's deadline.

    Args:
        last: the id of the outer column with which `following` reads the last rows.
        key_of: returns the key of a row. Rows with a known key are ignored.
    """

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        seen: set[Row] = set()
        source, known, found = first, Spool[Row](context.memory), Spool[Row](context.memory)
        with context.memory.holder() as hold, known, found:
            try:
                while True:
                    pause_if_due()
                    context.outer[last] = given = (FoundRows(known.readable()),)
                    for batch in source(context):
                        new = batch if key_of is None else first_rows(batch, key_of(batch, context), seen)
                        if key_of is not None:
                            hold(new)
                        found.add(new)
                        yield new
                        context.outer[last] = given  # The consumer may have run this recursion again in the meantime.
                    if not found:
                        return
                    known.close()
                    source, known, found = following, found, known
            finally:
                empty(seen)

    return run
