"""Reads the rows that a search of inverted indexes leaves, in the order of the table."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from math import inf

from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due
from mynode.relation.keys import index_prefix
from mynode.relation.postings import Search, matching_share
from mynode.relation.rows import TableRows
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.sql.execution.scan import Given, rechecked
from mynode.sql.plan.knowledge import SearchTest
from mynode.values.types import Row


def searched(rows: TableRows, node: plan.IndexSearch, whole_table: Batches, give: Given) -> Batches:
    """The candidates. If the values allow all rows, as in `tags @> '{}'`, `whole_table` reads them."""
    prefixes = _prefixes(rows.table, node)
    if len(prefixes) < len(node.indexes):  # The search was planned for a parent of this table.
        return whole_table
    values = Compiler().values(node.values)

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        transaction = context.transaction.for_scan(is_locked=give.is_locked)
        search: Search = node.search(iter(values(context)), prefixes, context)
        if search.size(transaction) == inf:
            yield from whole_table(context)
            return
        candidates, step = search.rows(transaction), 1
        while keys := list(islice(candidates, step)):
            batch: list[Row] = []
            for key in keys:
                pause_if_due()
                if (record := transaction.get(key)) is not None:  # The statement may have deleted the row.
                    batch.append((*rows.decode(record), key) if give.with_key else rows.decode(record))
            yield rechecked(batch, transaction) if give.is_locked else batch
            if not give.reads_exactly(transaction):  # Each batch doubles, so that a LIMIT reads few unused rows.
                step = min(2 * step, ROWS_PER_BATCH)

    return run


def search_test(table: Table, node: plan.IndexSearch, rows: float, least: float) -> SearchTest:
    """The test for a table with so many rows. Shares below `least` count as 0, so that they share a plan."""
    prefixes = _prefixes(table, node)

    def estimate(values: Row, context: ExecutionContext) -> float:
        share = matching_share(node.search(iter(values), prefixes, context), context.transaction, rows)
        return share if share >= least else 0

    return SearchTest(table.id, node.condition, node.values, estimate)


def _prefixes(table: Table, node: plan.IndexSearch) -> dict[str, bytes]:
    return {name: index_prefix(table.id, index.id) for name in node.indexes if (index := table.index(name))}
