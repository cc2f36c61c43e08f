"""UNION ALL, INTERSECT ALL and EXCEPT ALL."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from mynode.base.pausing import empty, with_pauses
from mynode.sql.execution.compiler import RowsFunction
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.values.types import Row


def appended(left: Batches, right: Batches) -> Batches:
    """The rows of the left side, then those of the right."""

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        yield from left(context)
        yield from right(context)

    return run


def matched(left: Batches, right: Batches, left_key: RowsFunction, right_key: RowsFunction, *, keep: bool) -> Batches:
    """INTERSECT ALL if `keep`, else EXCEPT ALL: each row of the right side matches at most one row of the left side."""

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        partners: Counter[Row] = Counter()
        with context.memory.holder() as hold:
            try:
                for batch in right(context):
                    keys = right_key(batch, context)
                    hold([key for key in with_pauses(keys) if key not in partners])
                    partners.update(with_pauses(keys))
                for batch in left(context):
                    output: list[Row] = []
                    for key, row in with_pauses(zip(left_key(batch, context), batch, strict=True)):
                        has_partner = partners[key] > 0 if key in partners else False
                        if has_partner:
                            partners[key] -= 1
                        if has_partner is keep:
                            output.append(row)
                    yield output
            finally:
                empty(partners)

    return run
