"""The operator that reads the rows of a `plan.KeyGrid`. A node imports it on first use."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice

from mynode.base.pausing import with_pauses
from mynode.relation.grids import ANY, Cuts, Grid
from mynode.relation.keys import ABOVE
from mynode.relation.paths import AccessPath, Bound
from mynode.relation.rows import TableRows
from mynode.relation.schema import KeyColumn
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.sql.execution.scan import Given, rows_between, rows_of
from mynode.values.key_codec import column_encoder
from mynode.values.types import Row, Value


def grid_scan(rows: TableRows, path: AccessPath, access: plan.KeyGrid, give: Given) -> Batches:
    """The rows of the grid, in its order."""
    operands = Compiler().value_rows([(each,) for test in filter(None, access.tests) for each in test.operands])
    counts = [len(test.operands) if test else 0 for test in access.tests]

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        values = (row[0] for row in operands(context))
        tests = zip(path.columns, access.tests, counts, strict=False)
        cuts = [_cuts(path, column, test, list(islice(values, count))) for column, test, count in tests]
        if not all(cuts):
            return
        grid = Grid(path, cuts, access.listed, access.merged, access.distinct)
        transaction = context.transaction.for_scan(is_locked=give.is_locked)
        if grid.is_plain:
            for _, (low, high) in with_pauses(grid.ranges(reverse=give.reverse)):
                yield from rows_between(rows, low, high, give, context)
        else:
            items = grid.items(transaction, reverse=give.reverse, is_exact=give.reads_exactly(transaction))
            yield from rows_of(rows, items, give, transaction, give.first_rows(context))

    return run


def _cuts(path: AccessPath, column: KeyColumn, test: plan.KeyTest | None, values: Sequence[Value]) -> Cuts:
    """Empty if no value passes the test."""
    if test is None:
        return ANY
    if test.values:
        encode = column_encoder(descending=column.descending, nulls_first=column.nulls_first)
        keys = sorted({encode(value) for value in with_pauses(values) if value is not None or test.is_null})
        return [cut for key in keys for cut in (key, key + ABOVE)]
    if any(value is None for value in values):
        return ()
    ends = iter(values)
    low, high = (None if bound is None else Bound(next(ends), bound.inclusive) for bound in (test.low, test.high))
    start, end = path.between(b"", column, low, high)
    return (start, end) if start < end else ()
